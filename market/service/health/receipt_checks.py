"""Checks of whether certified meters run, and can sign the receipts of private purchases."""

from collections.abc import Iterator, Sequence
from typing import Final

from market.households.household import Household
from market.readings.meter_enrolment import homes_of_meters
from market.service.health.moment import CheckMoment, some_of
from market.smart_meter.receipt_messages import ReceiptState
from market.storage.own_servers import offers_private_trades
from market.storage.records import Records
from market.storage.records.certified_meters import CertifiedMeter
from wattloom.health import Check, CheckDefinition, Part
from wattloom.messages import Message, Remedy, join_messages

STOPPED: Final = CheckDefinition(
    Part.MARKET,
    "stopped_meters",
    "The homes named cannot buy privately, and their meters may miss readings.",
    "See that `wattloom meter run` runs for each, and can reach the identity service.",
)
RECEIPTS: Final = CheckDefinition(
    Part.MARKET,
    "meter_receipts",
    "The homes named can sell privately, but not buy.",
    "Do what the check says for each home.",
)


def check_receipts(moment: CheckMoment, records: Records, homes: Sequence[Household]) -> Iterator[Check]:
    """Yield the checks of the certified meters that homes have now."""
    in_use = [each for each in records.certified_meters() if each.revoked_s is None]
    if moment.town.is_simulated:  # its meters report as soon as it runs, so there is nothing to remedy
        in_use = [each for each in in_use if each.readiness.state is not ReceiptState.UNHEARD]
    owners = homes_of_meters(homes, moment.today) if in_use else {}
    meters = {owners[each.meter].home: each for each in in_use if each.meter in owners}
    if not meters:
        return
    if stopped := [home for home, each in meters.items() if each.readiness.state is ReceiptState.STOPPED]:
        yield STOPPED.warning(_stopped(some_of(stopped)))
    else:
        yield STOPPED.ok(Message("no certified meter has stopped"))
    # An agent at home gets its receipts from the meter itself, so the market does not know about them.
    hosted = {home: each for home, each in meters.items() if owners[each.meter].is_hosted}
    if hosted and offers_private_trades(moment.town):
        yield _check_hosted(moment, hosted)


def _check_hosted(moment: CheckMoment, meters: dict[str, CertifiedMeter]) -> Check:
    """Count the meters that can sign, and name the others by cause. Waiting for keys is no fault."""
    causes: dict[tuple[ReceiptState, int | None, bool], list[str]] = {}
    for home, meter in meters.items():
        state = meter.readiness.state
        if state is not ReceiptState.READY:
            cause = state, meter.readiness.keys_from_s, bool(meter.installed_for)
            causes.setdefault(cause, []).append(home)
    ready = len(meters) - sum(map(len, causes.values()))
    count = Message("%(ready)s of %(all)s meters can sign receipts", ready=ready, all=len(meters))
    reasons = [_reason(moment, meters[names[0]], some_of(names)) for names in causes.values()]
    sentence = join_messages([count, *reasons])
    if all(state is ReceiptState.AWAITS_KEYS for state, _, _ in causes):
        return RECEIPTS.ok(sentence)
    return RECEIPTS.warning(sentence)


def _reason(moment: CheckMoment, meter: CertifiedMeter, homes: Message) -> Message:
    """Say why the meters of some homes cannot sign; they are all in the state of `meter`."""
    state = meter.readiness.state
    if (from_s := meter.readiness.keys_from_s) is not None:
        return Message(
            "keys for %(homes)s are expected from %(time)s", homes=homes, time=moment.shown(from_s)
        )
    if state is ReceiptState.STOPPED:
        return _stopped(homes)
    if state is ReceiptState.AWAITS_WITNESSES:
        return Message(
            "the ledger has too few meters to confirm the keys of %(homes)s",
            homes=homes,
            remedy=Remedy(
                "run at least three under the default rules; a meter counts about a minute after its start",
                page="office.meters.show",
            ),
        )
    if state is ReceiptState.DECLINES:
        return Message(
            "the meters of %(homes)s refuse the market's requests",
            homes=homes,
            remedy=Remedy("remove receipts_for_market from their meter.toml"),
        )
    return Message(
        "the meters of %(homes)s have not connected yet",
        homes=homes,
        remedy=Remedy("start each", command=["wattloom", "meter", "run", "FOLDER"]),
    )


def _stopped(homes: Message) -> Message:
    return Message(
        "the meters of %(homes)s have stopped calling the market",
        homes=homes,
        remedy=Remedy("start each", command=["wattloom", "meter", "run", "FOLDER"]),
    )
