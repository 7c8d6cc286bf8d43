"""Billing periods that are opened after delivery, as after a long stop or for past readings."""

from typing import Final

from chaincode.api import Context, InvalidArgument
from chaincode.api.records import decode
from chaincode.metering import keys
from chaincode.metering.archive_records import Archive
from chaincode.metering.errors import NotYetDelivered, PeriodOverlaps
from chaincode.metering.kept import closes_s, load_period
from chaincode.metering.periods import check_terms, own_period, period_of
from chaincode.metering.records import MAX_SLOTS, Period, PeriodRef
from chaincode.metering.split_records import LateWindow, OfficialSplit, OpenLatePeriod, ReopenPeriod
from chaincode.registry.organisations import require_before_leaving
from wattloom import DAY_S

OLDEST_S: Final = 5 * 366 * DAY_S
"""How long after its start a period can still be opened."""


def open_late_period(ctx: Context, request: OpenLatePeriod) -> Period:
    """Open a period that lies in the past. The deadline for its readings and bills counts from now.

    Raises
    ------
    NotYetDelivered : it is not over
    PeriodOverlaps : the organisation has, or has had, a period in its slots
    InvalidArgument : it began more than five years ago, or is provisional; or as in `open_period`
    Forbidden, PriceTooHigh, NotFound : as in `open_period`
    """
    # READ
    period = period_of(ctx, request, previous_end_s=0)
    # CHECK
    require_past_and_free(ctx, period.slot_start_s, period.end_s)
    require_before_leaving(ctx, period.slot_start_s)
    if request.provisional:
        raise InvalidArgument(reason="a period that is over has final prices")
    check_terms(ctx, period)
    # WRITE
    ctx.state.put(keys.period(period.organisation, period.slot_start_s), period)
    if request.gain_cap:  # private trades can exist for a time that had no period
        ctx.state.put(keys.gain_cap(period.organisation, period.slot_start_s), request.gain_cap)
    window = LateWindow(closes_s=ctx.block_time_s + max(period.correct_s, request.window_s))
    ctx.state.put(keys.late(period.organisation, period.slot_start_s), window)
    ctx.emit("period_opened", period)
    return period


def reopen_period(ctx: Context, request: ReopenPeriod) -> LateWindow:
    """Give a period that was never billed a new deadline, which counts from now.

    Raises
    ------
    NotFound, Archived : no such period, or it has been dropped
    Forbidden : the caller is not its utility
    InvalidArgument : it has sums, is archived, is not over, or began more than five years ago
    """
    # READ
    period = own_period(ctx, request.slot_start_s)
    place = period.organisation, period.slot_start_s
    # CHECK
    if ctx.state.exists(keys.versions(*place)) or ctx.state.exists(keys.archive(*place)):
        raise InvalidArgument(reason="the period has sums or is archived, so its deadline stays")
    if not period.end_s <= ctx.block_time_s <= period.slot_start_s + OLDEST_S:
        raise InvalidArgument(reason="the period is not over, or began more than five years ago")
    # WRITE
    window = LateWindow(closes_s=max(closes_s(ctx, period), ctx.block_time_s + period.correct_s))
    ctx.state.put(keys.late(*place), window)
    return window


def read_window(ctx: Context, request: PeriodRef) -> LateWindow:
    """Show the deadline for submitting a period's readings and bills.

    Raises
    ------
    NotFound, Archived : no such period, or it has been dropped
    """
    return LateWindow(closes_s=closes_s(ctx, load_period(ctx, request.organisation, request.slot_start_s)))


def require_past_and_free(ctx: Context, start_s: int, end_s: int) -> None:
    """Refuse a time span unless it is over and overlaps no period of the caller's organisation."""
    if ctx.block_time_s < end_s:
        raise NotYetDelivered(end_s=end_s, block_time_s=ctx.block_time_s)
    if start_s < ctx.block_time_s - OLDEST_S:
        raise InvalidArgument(reason="slot_start_s is more than five years ago: check the date")
    organisation = ctx.caller.organisation
    earliest_s = max(start_s - MAX_SLOTS * 3_600, 0)
    for key, kind in ((keys.period, Period), (keys.archive, Archive), (keys.split, OfficialSplit)):
        for _, value in list(ctx.state.scan(key(organisation, earliest_s), key(organisation, end_s)))[-1:]:
            other: Period | Archive | OfficialSplit = decode(value, kind)  # type: ignore[assignment]
            if other.end_s > start_s:
                raise PeriodOverlaps(latest_end_s=other.end_s)
