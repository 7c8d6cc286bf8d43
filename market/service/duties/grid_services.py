"""The utility's duties for services to the grid: it fixes baselines, and proves what homes have delivered.

Both are safe to repeat after a crash. Baselines are stored before their hash goes to the ledger, and the
ledger accepts only one proof of an event.
"""

import asyncio
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from datetime import date, timedelta
from typing import Final

from msgspec.structs import replace

from chaincode.api.records import split_party
from chaincode.api.versions import SERVICES_COUNT_ALL_HOMES
from chaincode.metering.records import Quality as Vouching
from chaincode.services.delivery import calls_of, due
from chaincode.services.errors import ReadingsAwaited
from chaincode.services.messages import Delivery, FixBaselines, Prove
from chaincode.services.records import BASELINE_AGE_S, PROOF_S, READINGS_S, Baselines, GridEvent, Promise
from identity.errors import KeyFileError
from market.billing.bills.archive import WithArchive
from market.billing.bills.billed import read_billed
from market.endpoint import LedgerClient
from market.grid.baselines import OLDEST_DAYS, Baseline, digest_of, make_baseline, own_baseline
from market.grid.delivery_proofs import make_proof
from market.grid.operator import GridError, list_events, list_promises, read_board, read_event, read_rules
from market.households.household import Household
from market.local_time import local_time
from market.meter_files.curves.quality import Quality
from market.readings.day_readings import readings_of
from market.service.market import Market
from market.service.outages import note_absence
from market.storage.agenda import AHEAD, INCOMPLETE, DutyResult
from market.storage.outages import after_running, read_outages
from market.storage.records import Records
from market.storage.settings import MarketSettings
from market.units import NANO, WH_PER_KWH
from network.client import ClientError, Refused
from wattloom import DAY_S
from wattloom.logs import log
from wattloom.messages import Message, day_and_time, figure
from wattloom.processes import check_stop

STALE_S: Final = 2 * DAY_S
"""Age at which baselines are fixed again after a slot, s; normally each morning fixes them."""

KEPT_S: Final = 400 * DAY_S
"""Retention of an event's baselines for auditors, s."""

LOST_WAIT_S: Final = 7 * DAY_S
"""How long after an event the service waits for the readings from which it can recompute lost baselines that
match the ledger's hash, s.
"""

LONGEST_WAIT_S: Final = PROOF_S - 2 * DAY_S
"""Maximum time after an event to wait for readings, even if there were outages, s. Two mornings later the
event would be void.
"""


async def refresh_baselines(market: Market) -> None:
    """Compute new baselines if a grid programme lacks recent ones; a ledger failure is only logged."""
    try:
        board = await read_board(market.reader, market.settings.organisation)
        is_stale = board.baselines is None or board.baselines.fixed_s < market.clock.seconds() - STALE_S
        if board.programmes and is_stale:
            await fix_baselines(market)
    except ClientError as error:
        log.warning("baselines are not up to date", reason=str(error))


async def skip_for_absent(market: Market, households: Sequence[Household]) -> None:
    """Withdraw homes from the grid events that fall on a day on which they do not take part.

    Their agents may have stopped, and a broken promise would reduce and delay their neighbours' pay. A ledger
    failure is only logged.
    """
    now_s = int(market.clock.seconds())
    days = market.day(now_s), market.day(now_s) + timedelta(days=AHEAD)
    absent = {
        market.town.party(each.home): each for each in households if not all(map(each.takes_part, days))
    }
    if not absent:
        return
    try:
        for event in (await read_board(market.reader, market.settings.organisation)).events:
            for promise in await list_promises(market.reader, event.ref) if now_s < event.gate_s else ():
                home = absent.get(promise.party_id)
                if home and promise.power_w and not home.takes_part(market.day(event.start_s)):
                    await _skip(market, home.home, event)
    except ClientError as error:
        log.warning("promises of homes that have left are not checked", reason=str(error))


async def _skip(market: Market, home: str, event: GridEvent) -> None:
    # Also try the agent's key, because the home's own key may be in a browser.
    for client_of in (market.member, market.agent):
        with suppress(Refused, KeyFileError):
            await client_of(home).submit("services:skip", event.ref)
            return
    log.warning("a home that has left keeps its promise", home=home, programme=event.programme_id)


async def serve_grid(market: Market) -> list[DutyResult]:
    """Prove delivery for the grid events of past days, and renew baselines; return each event's result."""
    note_absence(market)
    board = await read_board(market.utility, market.settings.organisation)
    now_s = market.clock.seconds()
    results = []
    for event in board.events:
        remade = await _remake_lost(market, event.baselines)
        if market.slots_of(market.day(event.start_s)).stop <= now_s:
            results.append(await _prove(market, event, remade if now_s > event.end_s + LOST_WAIT_S else {}))
    if board.programmes:
        await fix_baselines(market)
    return results


async def fix_baselines(market: Market) -> None:
    """Compute each home's baseline from past days, store them, and put their hash on the ledger.

    A home's habits carry over from the last baselines, and are learnt afresh only after five weeks without a
    programme. So no home can inflate its baseline for the next programme while it earns in this one.
    """
    now_s = int(market.clock.seconds())
    events = await _kept_events(market)
    last = (await read_board(market.utility, market.settings.organisation)).baselines
    is_recent = last is not None and last.fixed_s >= now_s - OLDEST_DAYS * DAY_S
    before = {}
    if last and is_recent:
        is_lost = _is_lost(market, last)
        before = _last_stored(market, now_s) if is_lost else market.records.baselines(last.digest)
    made = await asyncio.to_thread(_make_baselines, market, market.day(now_s), events, before)
    digest = digest_of(made)
    market.records.put_baselines(digest, made, made_s=now_s)
    await market.utility.submit("services:fix_baselines", FixBaselines(digest=digest))
    used = {each.baselines.digest for each in events}
    market.records.forget_baselines(before_s=now_s - BASELINE_AGE_S - DAY_S, but=used)


async def _kept_events(market: Market) -> list[GridEvent]:
    from_s = int(market.clock.seconds()) - KEPT_S
    return [each async for each in list_events(market.utility, market.settings.organisation, from_s=from_s)]


def _is_lost(market: Market, fixed: Baselines) -> bool:
    """Tell whether the ledger refers to baselines that the records lack, as after a restore on a network."""
    return fixed.digest != digest_of({}) and not market.records.baselines(fixed.digest)


def _last_stored(market: Market, at_s: int) -> dict[str, Baseline]:
    return market.records.last_baselines(at_s - OLDEST_DAYS * DAY_S, at_s)


async def _remake_lost(market: Market, fixed: Baselines) -> dict[str, Baseline]:
    """Recompute lost baselines from the preceding days, and store them if they match the ledger's hash."""
    if not _is_lost(market, fixed):
        return {}
    events = await _kept_events(market)
    before = _last_stored(market, fixed.fixed_s)
    made = await asyncio.to_thread(_make_baselines, market, market.day(fixed.fixed_s), events, before)
    if digest_of(made) == fixed.digest:
        market.records.put_baselines(fixed.digest, made, made_s=fixed.fixed_s)
    return made


def _make_baselines(
    market: Market, today: date, events: Sequence[GridEvent], before: Mapping[str, Baseline]
) -> dict[str, Baseline]:
    town, settings = market.town, market.settings
    measured: dict[str, dict[date, list[int]]] = defaultdict(dict)
    for day in (today - timedelta(days=back) for back in range(1, OLDEST_DAYS + 1)):
        check_stop()
        for home, reading in readings_of(town, market.records, day).known.items():
            if min(reading.quality) == Quality.MEASURED:  # a home's own files and devices are estimates
                measured[home][day] = reading.net_wh
    calls = [call for event in events for call in calls_of(event)]
    called = {at_s for call in calls for at_s in range(call.start_s, call.end_s, settings.slot_s)}
    made = {}
    homes = {each.home: each for each in market.records.households()}
    for home, days in measured.items():
        check_stop()
        salt = town.secret_of(f"baseline/{home}/{today}")
        last = before.get(home)
        if found := make_baseline(
            days,
            called=called,
            zone=settings.zone,
            slot_s=settings.slot_s,
            salt=salt,
            before=last if home in homes and own_baseline(last, homes[home].takes_part) else None,
        ):
            made[home] = found
    return made


async def proof_of(
    client: LedgerClient,
    records: Records,
    settings: MarketSettings,
    event: GridEvent,
    remade: Mapping[str, Baseline] | None = None,
    *,
    awaited: Collection[str] = (),
) -> Prove:
    """Build the proof of each home's delivery in a grid event, from its baseline and its billed readings.

    The client must be the utility or an auditor. If the stored baselines are lost, the recomputed baselines
    in `remade` are used.

    Raises
    ------
    GridError : the records lack these baselines
    ReadingsAwaited : one of the `awaited` homes would count in the proof, and has no measured reading
    """
    baselines = records.baselines(event.baselines.digest) or remade or {}
    if not baselines and digest_of(baselines) != event.baselines.digest:
        raise GridError(
            "its baselines are not in the records; deliver the meter files since the backup again"
        )
    statements = records.statements(event.period_start_s, event.period_start_s + 1)
    metered_wh = {
        each.statement.home: each.statement.metered_wh.values
        for each in await read_billed(client, statements)
        if each.bill.quality is not Vouching.STATED and each.bill.digest == each.statement.digest
    }
    promises = await list_promises(client, event.ref)
    rules = await read_rules(client, event.ref)
    promising = {_home(each) for each in promises if each.power_w}
    counted = baselines.keys() if rules >= SERVICES_COUNT_ALL_HOMES else promising
    if event.homes and ((counted & baselines.keys()) - metered_wh.keys()).intersection(awaited):
        raise ReadingsAwaited(until_s=event.end_s + READINGS_S)
    return make_proof(event, promises, baselines, metered_wh, settings.zone, rules_version=rules)


def _home(promise: Promise) -> str:
    return split_party(promise.party_id)[1]


def _without_losses(proof: Prove, event: GridEvent, promises: Sequence[Promise]) -> Prove:
    """Return a proof without the deliveries of homes whose penalty would exceed their earnings.

    These homes are then neither paid nor charged.
    """
    stated = {each.party_id: each.delivered_wh for each in proof.deliveries}
    total_wh = sum(map(sum, stated.values()))
    for promise in promises:
        if delivered_wh := stated.get(promise.party_id):
            earned_nano, penalty_nano = due(event, promise.power_w, delivered_wh)
            if proof.relief_wh < total_wh:  # netting reduces the pay, but not the penalty
                earned_nano = earned_nano * proof.relief_wh // total_wh
            if penalty_nano > earned_nano:
                stated[promise.party_id] = []
    return replace(
        proof,
        deliveries=[Delivery(party_id=party_id, delivered_wh=wh) for party_id, wh in stated.items()],
        relief_wh=min(proof.relief_wh, sum(map(sum, stated.values()))),
    )


async def audit_event(
    client: LedgerClient, records: Records, settings: MarketSettings, event: GridEvent
) -> list[str]:
    """Recompute a settled event from the records, and return a sentence for each difference."""
    if digest_of(records.baselines(event.baselines.digest)) != event.baselines.digest:
        return ["the baselines in the records do not have the ledger's hash: one is changed, or erased"]
    client = WithArchive(client, records)
    proof = await proof_of(client, records, settings, event)
    made = {each.party_id: each.delivered_wh for each in proof.deliveries}
    wrong = [
        f"{each.party_id} was paid for {sum(each.delivered_wh)} Wh, its reading makes {sum(delivered_wh)}"
        if each.delivered_wh
        else f"{each.party_id} was not charged, as after an outage of the service; "
        f"its reading makes {sum(delivered_wh)} Wh"
        for each in await list_promises(client, event.ref)
        if (delivered_wh := made.get(each.party_id, [0] * len(each.delivered_wh))) != each.delivered_wh
    ]
    if proof.relief_wh != event.relief_wh:
        wrong.append(f"the relief was stated as {event.relief_wh} Wh, the readings make {proof.relief_wh}")
    return wrong


async def _prove(market: Market, event: GridEvent, remade: Mapping[str, Baseline]) -> DutyResult:
    start = day_and_time(local_time(event.start_s, market.settings.zone))
    named = Message("%(programme)s of %(start)s", programme=event.programme_id, start=start)
    outages = read_outages(market.town)
    awaits_s = min(after_running(outages, event.end_s, READINGS_S), event.end_s + LONGEST_WAIT_S)
    homes = market.records.households() if market.clock.seconds() < awaits_s else []
    awaited = {each.home for each in homes if each.takes_part(market.day(event.start_s))}
    try:
        event = await read_event(market.utility, event.ref)  # complete, unlike those on the board
        proof = await proof_of(
            market.utility, market.records, market.settings, event, remade, awaited=awaited
        )
        # If the event overlaps an outage, hosted agents have not controlled their devices, or a restore has
        # lost the calls and skips that homes relied on.
        if any(each.from_s < event.end_s and event.start_s < each.until_s for each in outages):
            proof = _without_losses(proof, event, await list_promises(market.utility, event.ref))
        done = (await market.utility.submit("services:prove", proof, GridEvent)).result
    except (GridError, Refused, ReadingsAwaited) as error:
        if not isinstance(error, GridError) and error.code == ReadingsAwaited.code:
            return DutyResult(Message("%(event)s waits for measured readings", event=named))
        return DutyResult(
            Message("%(event)s is not proven: %(reason)s", event=named, reason=error), INCOMPLETE
        )
    delivered_kwh, asked_kwh = done.delivered_wh / WH_PER_KWH, done.asked_wh / WH_PER_KWH
    return DutyResult(
        Message(
            "%(event)s: %(delivered)s of %(asked)s kWh delivered, %(paid)s paid",
            event=named,
            delivered=figure(delivered_kwh, ".1f"),
            asked=figure(asked_kwh, ".1f"),
            paid=figure(done.paid_nano / NANO, ".2f"),
        )
    )
