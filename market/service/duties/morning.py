"""The morning's duty: import meter files, estimate what is missing, bill, and archive. See `STEPS`."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from functools import partial
from typing import Final

from chaincode.metering.records import Missed, PeriodRef
from market.corrections.amounts.deadline import CORRECT_S
from market.corrections.decisions.late_invoicing import add_late_correction, mark_outdated, unmark
from market.holds.declarations import PrivateTrade
from market.local_time import named_days
from market.office.invoice_runs.report import note_change
from market.readings.estimates import estimate_day, estimated_on
from market.readings.inbox import import_inbox
from market.readings.incomplete_days import lacks_readings, load_incomplete_days, save_incomplete_days
from market.readings.signed import apply_signed
from market.service.duties.archive import archive_days
from market.service.duties.bills import MARGIN_S, TOO_LATE, bill_day, bills_on_ledger
from market.service.duties.credit_limits import follow_invoice_periods
from market.service.duties.erasure import erase_due
from market.service.duties.grid_services import serve_grid
from market.service.duties.joint_sharing import mark_matched_days_due, offer_complete_days
from market.service.duties.late_days import mark_missed_days_due
from market.service.duties.private_trades import days_to_bill_again, declared_trades, still_paid
from market.service.duties.savings import estimate_savings
from market.service.duties.spot_prices import PricesAwaited, fetch_late_prices, set_prices
from market.service.market import Market
from market.storage.agenda import INCOMPLETE, Duty, DutyResult, Event, NoteKind
from market.storage.meter_periods import LATE_DAYS
from network.client import Refused, whole
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.logs import log
from wattloom.messages import Message, joined, prefixed

RECENT_DAYS: Final = 3
"""Number of mornings, once a day's estimates are due, on which even its billed homes are checked for gaps."""

CLOSED_DURING_STOP: Final = Message(
    "the ledger closed during a stop; invoices bill new readings by the tariff"
)


@dataclass(slots=True)
class Morning:
    """The state that the steps of one morning share.

    Attributes
    ----------
    private_trades : those that homes have declared to the hold node; a step reads them for later steps
    """

    market: Market
    event: Event
    private_trades: Sequence[PrivateTrade] = ()

    @property
    def today(self) -> date:
        """The day on which the duty is due; after a stop it may be in the past."""
        return self.market.day(self.event.at_s)

    @property
    def yesterday(self) -> date:
        """The day before `today`, which this morning bills for the first time."""
        return self.market.day(self.event.subject_s)


Step = Callable[[Morning], Awaitable[list[DutyResult] | None]]
"""A step of the morning; it returns its results for the journal, if it has any."""


async def _import_meter_files(morning: Morning) -> list[DutyResult]:
    market = morning.market
    notes = await asyncio.to_thread(import_inbox, market.town, market.records, int(market.clock.seconds()))
    return list(map(DutyResult, notes))


async def apply_signed_readings(morning: Morning) -> None:
    """Replace readings from files with the readings that certified meters have signed."""
    market = morning.market
    now_s = int(morning.market.clock.seconds())
    if market.records.certified_meters():
        await market.meters.before_bills()
        for start_s in market.records.due_days():
            await asyncio.to_thread(
                apply_signed, market.town, market.records, market.day(start_s), now_s=now_s
            )


async def _erase_homes(morning: Morning) -> list[DutyResult]:
    notes = await asyncio.to_thread(erase_due, morning.market.town, morning.market.records, morning.today)
    return list(map(DutyResult, notes))


async def _set_spot_prices(morning: Morning) -> list[DutyResult]:
    """Before billing, set the spot prices left open by downtime, and fetch those that arrived late."""
    notes = [*await set_prices(morning.market), *await fetch_late_prices(morning.market)]
    return list(map(DutyResult, notes))


async def _estimate_savings(morning: Morning) -> None:
    """Estimate yesterday's savings. A live service does that beside the agenda."""
    market, day = morning.market, morning.yesterday
    if market.due_estimates is not None:
        market.due_estimates.add(day)
        return
    try:
        await estimate_savings(market, market.homes, day)
    except WattloomError as error:  # a missing estimate must not block the bills
        log.warning("a day has no estimate of savings", day=str(day), reason=str(error))


async def read_private_trades(morning: Morning) -> None:
    """Read the declared private trades for the later steps."""
    with declared_trades(morning.market.town) as declared:
        trades = declared.list_complete() if declared else []
    morning.private_trades = await still_paid(morning.market, trades)


async def _mark_private_trades_due(morning: Morning) -> None:
    """Mark the days whose bills differ from the declared private trades for billing again."""
    market = morning.market
    for day_start_s in await days_to_bill_again(market, morning.private_trades, at_s=morning.event.at_s):
        market.records.make_due(day_start_s)


async def _mark_missed_trades_due(morning: Morning) -> None:
    """Mark earlier days for billing if another organisation has since reported missed trades on them."""
    market = morning.market
    if not market.settings.ledger.gateways:
        return
    for back in range(1, LATE_DAYS):
        period = await market.period(morning.yesterday - timedelta(days=back))
        if period is None or not period.by_meter:
            continue
        ref = PeriodRef(organisation=period.organisation, slot_start_s=period.slot_start_s)
        if (await market.utility.evaluate("metering:read_missed", ref, whole(Missed))).changes_bills:
            market.records.make_due(period.slot_start_s)


async def _mark_matched_days_due(morning: Morning) -> None:
    await mark_matched_days_due(morning.market, morning.yesterday)


async def _mark_missed_days_due(morning: Morning) -> None:
    await mark_missed_days_due(morning.market)


async def _estimate_silent_meters(morning: Morning) -> None:
    """Estimate the readings that are overdue, also on days that were never opened."""
    market, today = morning.market, morning.today
    settings, records = market.settings, market.records
    opened = min(market.town.tariffs.first_days(), default=today)
    homes = records.households()
    due = records.due_days()
    for day in (today - timedelta(days=back) for back in range(LATE_DAYS, 0, -1)):
        waited = (today - estimated_on(settings, day)).days
        if not settings.readings.estimate or day < opened or waited < 0:
            continue
        start_s = market.slots_of(day).start
        unbilled = {each.home for each in homes if each.takes_part(day)} - records.billed_homes(start_s)
        # A home with a statement may have lost its readings to a change of meters.
        if unbilled or start_s in due or waited < RECENT_DAYS:
            on_ledger = await bills_on_ledger(market, day) if unbilled else {}
            lost = {home for home in unbilled if market.town.party(home) in on_ledger}  # in a restore
            await asyncio.to_thread(estimate_day, market.town, records, day, but=lost)


async def _delete_unassigned_readings(morning: Morning) -> None:
    """Delete the readings that are kept by meter and not by home, once they are too old for any bill."""
    before_s = morning.event.at_s - CORRECT_S
    # A clerk who corrects a late move before confirming it needs the readings that it has set aside.
    waiting = {day for each in morning.market.records.open_corrections() for day in each.days}
    waiting_s = [morning.market.slots_of(day).start for day in waiting]
    morning.market.records.forget_set_aside(before_s=before_s, but_s=waiting_s)
    morning.market.records.forget_signed(before_s=before_s)


async def _bill_due_days(morning: Morning) -> list[DutyResult]:
    """Bill yesterday and each day that is marked for billing, and list the days that still lack readings."""
    market = morning.market
    starts_s = {*market.records.due_days(), morning.event.subject_s}
    results = await bill_days(morning, starts_s)
    days = {*load_incomplete_days(market.town), *map(market.day, starts_s)}
    open_days = [day for day in days if 0 < (morning.today - day).days <= LATE_DAYS]
    is_incomplete = partial(lacks_readings, market.town, market.records)
    await asyncio.to_thread(save_incomplete_days, market.town, filter(is_incomplete, open_days))
    return results


async def bill_days(morning: Morning, starts_s: Collection[int]) -> list[DutyResult]:
    """Bill the days that begin at `starts_s`, the oldest first, and clear their marks."""
    market, yesterday_s = morning.market, morning.event.subject_s
    due = market.records.due_days()
    results = list[DutyResult]()
    closed: list[tuple[Message, list[date]]] = [(TOO_LATE, []), (CLOSED_DURING_STOP, [])]
    for start_s in sorted(starts_s):
        day = market.day(start_s)
        if market.slots_of(day).stop > market.clock.seconds():
            continue  # a file has the first hours of a day that is not over
        try:
            result = await bill_day(market, start_s, morning.private_trades)
            if result.kind is NoteKind.DAY_CLOSED:
                result = await asyncio.to_thread(_leave_to_invoices, morning, day)
        except Refused as refusal:
            log.warning("bills refused", day=str(day), reason=str(refusal))
            market.records.make_due(start_s)
            note = Message(
                "the ledger refuses the bills: %(code)s; they are tried again tomorrow", code=refusal.code
            )
            result = DutyResult(note, INCOMPLETE)
        except PricesAwaited as awaited:
            market.records.make_due(start_s)
            result = DutyResult(
                Message("no bills: %(reason)s; they are tried again tomorrow", reason=awaited), INCOMPLETE
            )
        else:
            if start_s in due:
                note_change(market.town, market.records, day)
                market.records.settle_day(start_s, due[start_s])
        if start_s == yesterday_s:
            results.append(result)
        elif result.kind is NoteKind.DAY_CLOSED:
            next(days for note, days in closed if note == result.note).append(day)
        else:
            results.append(DutyResult(prefixed(day, result.note), result.status))
    for note, days in closed:
        if days:  # insert next to the newest day, because the journal truncates long notes
            results.insert(-1, DutyResult(prefixed(joined(named_days(days)), note), INCOMPLETE))
    return results


def _leave_to_invoices(morning: Morning, day: date) -> DutyResult:
    """Record a changed day that the ledger has closed, so that invoices correct it."""
    market = morning.market
    after_stop = _was_in_time(morning, day)
    if after_stop:
        add_late_correction(market.town, day)
        unmark(market.records, day)  # after a long stop, the import takes such readings for late ones
    mark_outdated(market.town, market.records, day, after_stop=after_stop)
    return DutyResult(CLOSED_DURING_STOP if after_stop else TOO_LATE, INCOMPLETE, NoteKind.DAY_CLOSED)


def _was_in_time(morning: Morning, day: date) -> bool:
    """Tell whether the ledger would have corrected a day on the first morning that the service missed."""
    last = morning.market.records.last_performed(Duty.BILL)  # after a long stop, old mornings are skipped
    missed_s = min(morning.event.at_s, last.at_s + DAY_S) if last else morning.event.at_s
    return missed_s + MARGIN_S <= morning.market.slots_of(day).stop + CORRECT_S


async def _offer_to_joint_community(morning: Morning) -> list[DutyResult]:
    return await offer_complete_days(morning.market, morning.yesterday)


async def _settle_grid_events(morning: Morning) -> list[DutyResult]:
    return await serve_grid(morning.market)


async def _archive_closed_days(morning: Morning) -> list[DutyResult]:
    return await archive_days(morning.market)


async def _follow_invoice_periods(morning: Morning) -> list[DutyResult]:
    return await follow_invoice_periods(morning.market)


STEPS: Final[Sequence[Step]] = (
    _import_meter_files,
    apply_signed_readings,
    _erase_homes,
    _set_spot_prices,
    _estimate_savings,
    read_private_trades,
    _mark_private_trades_due,
    _mark_missed_trades_due,
    _mark_matched_days_due,
    _mark_missed_days_due,
    _estimate_silent_meters,
    _delete_unassigned_readings,
    _follow_invoice_periods,
    _bill_due_days,
    _offer_to_joint_community,
    _settle_grid_events,
    _archive_closed_days,
)
"""The morning's steps, in order. After a failure all run again, so each must be safe to repeat."""


async def run_morning(market: Market, event: Event) -> DutyResult:
    """Run all `STEPS`, and join their results."""
    morning = Morning(market, event)
    results = list[DutyResult]()
    async with market.billing:
        for step in STEPS:
            results += await step(morning) or []
            if step is _bill_due_days:
                results.reverse()  # the journal cuts long notes, so the newest day's bills come first
    return DutyResult.join(results)
