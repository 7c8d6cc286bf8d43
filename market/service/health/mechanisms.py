"""Say whether each of the market's three mechanisms is ready, and otherwise what it lacks."""

from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Final, Literal

import msgspec

from market.households.household import Household
from market.smart_meter.receipt_messages import ReceiptState
from market.storage.agenda import Duty, moment_s
from market.storage.folder import Town
from market.storage.own_servers import offers_private_trades
from market.storage.records import Records
from market.storage.settings import MOST_ADMM_HOMES
from wattloom.health import Check, State
from wattloom.messages import Message, Remedy, Text, join_messages, message_of

Name = Literal["planning", "auction", "private_trades"]

SESSION_TAKES_S: Final = 900

SERVERS: Final = ("market.hold_nodes", "market.backbone")
"""The checks that a running service always has if it offers private trades."""

MUST_BE_OK: Final[dict[Name, tuple[str, ...]]] = {
    "planning": (),
    "auction": (),
    "private_trades": (*SERVERS, "market.private-trades", "holds.declared_trades", "holds.duties"),
}
MUST_NOT_FAIL: Final[dict[Name, tuple[str, ...]]] = {
    "planning": ("market.service", "market.tariff", "market.days"),
    "auction": ("market.service", "market.tariff", "market.days", "market.order_books", "market.ordering"),
    "private_trades": ("market.service",),
}
"""The checks whose warnings concern only the past or the far future."""


class Mechanism(msgspec.Struct, frozen=True, kw_only=True):
    """One mechanism's readiness; `sentence` and `message` say how it runs, or what it lacks."""

    name: Name
    state: Literal["ready", "not ready", "off"]
    sentence: str
    message: Message


def mechanisms(
    town: Town, records: Records, households: Sequence[Household], checks: Sequence[Check], now_s: int
) -> list[Mechanism]:
    """Return the readiness of planning, the auction and private trades; nothing if the market has none."""
    if not town.settings.has_agenda:
        return []
    by_key = {each.key: each for each in checks}
    tomorrow = town.settings.calendar.day(now_s) + timedelta(days=1)
    homes = [each for each in households if each.trades_on(tomorrow)]
    return [
        _planning(town, records, by_key, homes, now_s),
        _auction(town, by_key, homes),
        _private_trades(town, records, by_key, households),
    ]


def _planning(
    town: Town, records: Records, checks: Mapping[str, Check], homes: Sequence[Household], now_s: int
) -> Mechanism:
    settings = town.settings
    if settings.trading.coordination == "none":
        return _off("planning", 'coordination = "auto"')
    is_peer_to_peer = settings.trading.kind == "peer-to-peer"
    planning = [each for each in homes if each.agent_orders or not is_peer_to_peer]
    lacks = _faults("planning", town, checks)
    if len(planning) < 2:
        lacks.append(_too_few(town, homes, planning))
    elif _is_unplanned(town, records, planning, now_s):
        remedy = Remedy("plan it now", command=["wattloom", "market", "session", town.path])
        lacks.append(Message("tomorrow is not planned yet", remedy=remedy))
    at = settings.day.session
    if settings.trading.coordination == "second-order":
        runs = Message("the service plans at %(time)s, and ADMM on the ledger checks the plans", time=at)
    elif settings.trading.coordination == "admm":
        runs = Message("ADMM on the ledger plans at %(time)s", time=at)
    else:
        runs = Message(
            "ADMM on the ledger plans at %(time)s; above %(most)s hosted homes with devices, the service "
            "prepares the plans",
            time=at,
            most=MOST_ADMM_HOMES,
        )
    return _judged("planning", lacks, runs)


def _auction(town: Town, checks: Mapping[str, Check], homes: Sequence[Household]) -> Mechanism:
    settings = town.settings
    if settings.trading.kind != "peer-to-peer" and not settings.trading.market:
        return _off("auction", 'kind = "peer-to-peer"')
    ordering = [each for each in homes if each.agent_orders]
    lacks = _faults("auction", town, checks)
    if len(ordering) < (1 if settings.trading.market else 2):
        lacks.append(_too_few(town, homes, ordering))
    runs = Message(
        "the agents of %(count)s homes order in the books of %(market)s",
        count=len(ordering),
        market=settings.market_id,
    )
    return _judged("auction", lacks, runs)


def _private_trades(
    town: Town, records: Records, checks: Mapping[str, Check], homes: Sequence[Household]
) -> Mechanism:
    if not offers_private_trades(town):
        return _off("private_trades", "private_trades = true")
    lacks = _faults("private_trades", town, checks)
    receipts = checks.get("market.meter_receipts")
    meters = "" if receipts is None else receipts.text
    if not _has_buyer(records, homes):
        remedy = Remedy(
            "enrol certified meters",
            command=["wattloom", "market", "enrol-meter", town.path, "CERTIFICATE"],
            page="office.meters.show",
        )
        lacks.append(meters or Message("no home has a certified meter, so none can buy", remedy=remedy))
    runs = join_messages([Message("families can trade privately on their pages"), meters])
    return _judged("private_trades", lacks, message_of(runs))


def _has_buyer(records: Records, homes: Sequence[Household]) -> bool:
    """Tell whether any home's meter can sign a receipt. An agent at home asks its meter itself."""
    at_home = {each.meter for each in homes if not each.is_hosted}
    in_use = (each for each in records.certified_meters() if each.revoked_s is None)
    return any(each.readiness.state is ReceiptState.READY or each.meter in at_home for each in in_use)


def _faults(name: Name, town: Town, checks: Mapping[str, Check]) -> list[Text]:
    if not town.is_simulated and not town.is_served():
        remedy = Remedy("start it", command=["wattloom", "market", "serve", town.path])
        return [Message("the service is not running", remedy=remedy)]
    if name == "private_trades" and not town.is_simulated and not checks.keys() >= set(SERVERS):
        return [
            Message("the service has not started its servers yet; restart it if you have changed a setting")
        ]
    failing = [
        each for key in MUST_NOT_FAIL[name] if (each := checks.get(key)) and each.state is State.FAILING
    ]
    not_ok = [each for key in MUST_BE_OK[name] if (each := checks.get(key)) and each.state is not State.OK]
    return [each.text for each in (*failing, *not_ok)]


def _is_unplanned(town: Town, records: Records, planning: Sequence[Household], now_s: int) -> bool:
    """Tell whether the time of today's session has passed without a plan for tomorrow."""
    settings = town.settings
    today = settings.calendar.day(now_s)
    if town.is_simulated or now_s < moment_s(today, settings.day.session, settings) + SESSION_TAKES_S:
        return False
    start_s = settings.slots_of(today + timedelta(days=1)).start
    if any(each.is_hosted for each in planning):
        return not records.has_day_plans(start_s)
    last = records.last_of(Duty.SESSION)
    return last is None or last.subject_s < start_s


def _too_few(town: Town, homes: Sequence[Household], willing: Sequence[Household]) -> Message:
    if len(homes) < 2:
        remedy = Remedy(
            "add homes", command=["wattloom", "market", "import-homes", town.path, "FILE"], page="homes.show"
        )
        return Message("fewer than two homes take part tomorrow", remedy=remedy)
    return Message(
        "only %(willing)s of %(all)s families have agreed that their agent orders",
        willing=len(willing),
        all=len(homes),
        remedy=Remedy(
            "invite them to the portal, which asks them",
            command=["wattloom", "market", "invite-homes", town.path],
            page="homes.show",
        ),
    )


def _off(name: Name, line: str) -> Mechanism:
    message = Message("to turn it on, write %(line)s under [trading] in market.toml", line=line)
    return Mechanism(name=name, state="off", sentence=str(message), message=message)


def _judged(name: Name, lacks: Sequence[Text], runs: Text) -> Mechanism:
    message = message_of(join_messages(lacks) or runs)
    return Mechanism(
        name=name, state="not ready" if lacks else "ready", sentence=str(message), message=message
    )
