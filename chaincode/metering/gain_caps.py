"""Caps on gains: a utility's choice, for each period, that its credit buys energy alone.

Bills of such a period follow `by_meter.cap_gain`. Sessions also move money that is no price of energy, and
ask `creditor_of` whether credit may pay that.
"""

from chaincode.api import Context
from chaincode.api.records import organisation_of
from chaincode.metering import keys
from chaincode.metering.kept import require_kept
from chaincode.metering.records import Creditor, GainCap, Period, PeriodRef


def record(ctx: Context, period: Period, cap: GainCap | None) -> None:
    """Keep the cap of a period that is being opened; sessions follow an organisation's latest choice."""
    latest = keys.creditor(period.organisation)
    if cap is not None:
        ctx.state.put(keys.gain_cap(period.organisation, period.slot_start_s), cap)
        ctx.state.put(latest, Creditor(utility=period.utility))
    elif ctx.rules_version >= 3 and ctx.state.exists(latest):
        ctx.state.delete(latest)


def forget(ctx: Context, period: Period) -> None:
    """Delete the cap of a cancelled period."""
    key = keys.gain_cap(period.organisation, period.slot_start_s)
    if ctx.rules_version >= 3 and ctx.state.exists(key):
        ctx.state.delete(key)


def read_gain_cap(ctx: Context, request: PeriodRef) -> GainCap:
    """Show the cap on what trades gain in a period.

    Raises
    ------
    NotFound, Archived : the period has none, or it has been dropped
    """
    require_kept(ctx, request.organisation, request.slot_start_s)
    return ctx.state.get(keys.gain_cap(request.organisation, request.slot_start_s), GainCap)


def creditor_of(ctx: Context, party_id: str) -> str | None:
    """Return a home's utility if the period that it has opened last caps gains; for any context."""
    if ctx.rules_version < 3:
        return None
    found = ctx.within("metering").state.find(keys.creditor(organisation_of(party_id)), Creditor)
    return None if found is None else found.utility


def is_billed_at_once(ctx: Context, party_id: str, slots: range) -> bool:
    """Tell whether a period of a home's utility begins with the slots and has them all; for any context."""
    period = ctx.within("metering").state.find(keys.period(organisation_of(party_id), slots.start), Period)
    return period is not None and slots.stop <= period.end_s
