"""Caps on gains: a utility can choose for each period that homes may use its credit only for energy.

Bills of such a period follow `by_meter.cap_gain`. Sessions also move money that is not a price of energy, so
they call `creditor_of` to learn whether credit may pay for that. A seller's earnings stay held until it is
billed by a measured reading. The cap is applied in the bill of the home that gains, so a firm trade needs a
cap on both sides or on neither.
"""

from collections.abc import Collection, Sequence

from chaincode.api import Context
from chaincode.api.records import decode, organisation_of
from chaincode.api.versions import GAINS_CAPPED
from chaincode.metering import keys
from chaincode.metering.kept import closes_s, require_kept
from chaincode.metering.records import MAX_SLOTS, Creditor, GainCap, HomeBill, Period, PeriodRef, Quality
from wattloom import DAY_S


def record(ctx: Context, period: Period, cap: GainCap | None) -> None:
    """Store the cap of a period that is being opened, and note it as the organisation's latest choice.

    Sessions follow the latest choice.
    """
    latest = keys.creditor(period.organisation)
    if cap is not None:
        ctx.state.put(keys.gain_cap(period.organisation, period.slot_start_s), cap)
        ctx.state.put(latest, Creditor(utility=period.utility))
    elif ctx.rules_version >= GAINS_CAPPED and ctx.state.exists(latest):
        ctx.state.delete(latest)


def forget(ctx: Context, period: Period) -> None:
    """Delete the cap of a cancelled period."""
    key = keys.gain_cap(period.organisation, period.slot_start_s)
    if ctx.rules_version >= GAINS_CAPPED and ctx.state.exists(key):
        ctx.state.delete(key)


def read_gain_cap(ctx: Context, request: PeriodRef) -> GainCap:
    """Show the cap on the gains from trades in a period.

    Raises
    ------
    NotFound, Archived : the period has none, or it has been dropped
    """
    require_kept(ctx, request.organisation, request.slot_start_s)
    return ctx.state.get(keys.gain_cap(request.organisation, request.slot_start_s), GainCap)


def creditor_of(ctx: Context, party_id: str) -> str | None:
    """Return a home's utility if its most recently opened period caps gains, or None otherwise.

    Any contract may call this with its own context.
    """
    if ctx.rules_version < GAINS_CAPPED:
        return None
    found = ctx.within("metering").state.find(keys.creditor(organisation_of(party_id)), Creditor)
    return None if found is None else found.utility


def caps_differ(ctx: Context, organisations: Collection[str], slots: range) -> bool:
    """Tell whether some of the organisations cap gains during the slots while others do not.

    For slots in which an organisation has not opened a period yet, its latest choice counts. Any contract may
    call this with its own context.
    """
    if ctx.rules_version < GAINS_CAPPED or len(organisations) < 2:
        return False
    metering = ctx.within("metering")
    return len({each for name in sorted(organisations) for each in _has_caps(metering, name, slots)}) > 1


def _has_caps(ctx: Context, organisation: str, slots: range) -> list[bool]:
    """Return, for each of an organisation's periods during the slots, whether the period caps gains."""
    found = _periods_during(ctx, organisation, slots.start, slots.stop)
    caps = [keys.gain_cap(organisation, each.slot_start_s) for each in found if each.end_s > slots.start]
    if not found or found[-1].end_s < slots.stop:
        caps.append(keys.creditor(organisation))
    return [ctx.state.exists(key) for key in caps]


def is_billed_at_once(ctx: Context, party_id: str, slots: range) -> bool:
    """Tell whether one period of the home's utility starts with the first slot and covers all the slots.

    Any contract may call this with its own context.
    """
    period = ctx.within("metering").state.find(keys.period(organisation_of(party_id), slots.start), Period)
    return period is not None and slots.stop <= period.end_s


def bill_awaited_until_s(ctx: Context, party_id: str, traded: Sequence[range]) -> int | None:
    """Return until when a period that caps gains can still bill a home's trades by a measured reading.

    Returns None if no such bill is awaited. If the home was billed by an estimate, the correction is still
    awaited. `traded` holds the delivery times of the trades, in order and within one day.
    """
    organisation = organisation_of(party_id)
    ends_s = []
    for period in _periods_during(ctx, organisation, traded[0].start, traded[-1].stop) if traded else ():
        start_s = period.slot_start_s
        has_trades = any(each.start < period.end_s and start_s < each.stop for each in traded)
        if has_trades and ctx.state.exists(keys.gain_cap(organisation, start_s)):
            bill = ctx.state.find(keys.bill(party_id, start_s), HomeBill)
            if bill is None or bill.scheduled or bill.quality is Quality.STATED:
                ends_s.append(closes_s(ctx, period))
    return min((each for each in ends_s if each >= ctx.block_time_s), default=None)


def _periods_during(ctx: Context, organisation: str, start_s: int, end_s: int) -> list[Period]:
    """Return the periods that begin between `start_s` and `end_s`, and the last period before them."""
    first = keys.period(organisation, start_s + 1)
    stop = keys.period(organisation, end_s)
    for back_s in (2 * DAY_S, MAX_SLOTS * 3_600):  # most periods are days
        if begun := list(ctx.state.scan(keys.period(organisation, max(start_s - back_s, 0)), first))[-1:]:
            break
    return [decode(value, Period) for _, value in (*begun, *ctx.state.scan(first, stop))]
