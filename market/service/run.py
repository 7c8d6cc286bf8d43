"""The service's main loop: it works through the agenda, and after a restart resumes where it stopped."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from contextlib import AsyncExitStack, suppress
from dataclasses import replace
from typing import Final

from market.meter_files.reader_process import ReaderAway
from market.readings.inbox import take_again
from market.service.duties.completed_days import bill_completed_days
from market.service.duties.gate_orders import ORDERING, keep_ordering, order_before
from market.service.duties.grid_limits import check_limits
from market.service.duties.joint_session import SessionAwaited
from market.service.duties.late_days import mark_missed_days_due
from market.service.duties.monthly_invoices import write_held_back, write_invoices
from market.service.duties.morning import run_morning
from market.service.duties.opening import keep_up, open_days, prepare
from market.service.duties.registration import gather
from market.service.duties.sessions import agree_on_day
from market.service.duties.slots import live_slot
from market.service.duties.spot_prices import PricesAwaited, await_prices, set_prices
from market.service.market import Market
from market.service.payments import count_payments
from market.service.schedule import agenda, events_of
from market.storage.agenda import WAITS, Duty, DutyResult, Event, NoteKind
from market.storage.clock import LiveClock
from market.storage.early_session import (
    EarlySession,
    read_early_session,
    take_bills_request,
    write_early_session,
)
from market.storage.ledger import extend_certificate
from market.storage.outages import note_outage
from market.transactive.sessions import SessionCoordinator
from network.client import Refused
from wattloom.errors import WattloomError
from wattloom.health import Part, is_foreseen, reason_of
from wattloom.logs import log
from wattloom.messages import Message, Text, message_of, prefixed
from wattloom.processes import check_stop
from wattloom.supervision import Task, running

RETRY_S: Final = 10
LONGEST_PAUSE_S: Final = 600
"""Upper limit of the pause before a failed duty is retried, s; it starts at `RETRY_S` and doubles."""

MAX_LAG_S, LOOK_AGAIN_S, LOOKS = 30, 0.25, 80
"""A late duty waits for the ledger if the ledger's time lags by more than `MAX_LAG_S`. It polls every
`LOOK_AGAIN_S`, up to `LOOKS` times.
"""

TOO_LATE: Final = Message("it was too late")
SKIPPED: Final = f"skipped: {TOO_LATE}"

AGENDA: Final = Task(
    Part.MARKET,
    "agenda",
    "All homes: plans, orders, bills and invoices wait.",
    "Remove the cause that the check names. The service then makes up for what it has missed.",
    does="does each duty at its time",
)

DutyCallback = Callable[[Event, str], None]
"""A callback that gets each event and its note once the event is done."""


async def run(
    market: Market,
    *,
    from_s: int | None = None,
    until_s: int | None = None,
    told: DutyCallback = lambda *_: None,
    only: Callable[[Event], bool] | None = None,
    takes_requests: bool = False,
) -> None:
    """Do all duties at their times, until one would be due after `until_s`.

    Missed events are caught up until their deadline, and then recorded in the journal as skipped. A duty
    that fails, such as for a mistake in a file, holds up no other. With an empty journal the agenda begins
    after `from_s`, or now. If the database is down this raises, and can be called again. A simulation may
    do `only` some events. A service `takes_requests` of `wattloom market session`.
    """
    await market.tasks.wait_while_paused()
    last = market.records.last_entry()
    if last:
        note_outage(market.town, last.at_s, int(market.clock.seconds()))
    await prepare(market)
    await set_prices(market)
    await _find_awaited_readings(market)
    await _count_payments(market)
    await market.meters.keep_up()
    market.tasks.works(AGENDA)
    after = (
        (last.at_s, last.duty) if last else await _first_start(market, from_s or int(market.clock.seconds()))
    )
    log.info("duties begin", after_s=after[0])
    events = filter(only, agenda(market.settings, after=after))
    async with AsyncExitStack() as stack:
        if isinstance(market.clock, LiveClock):
            await stack.enter_async_context(
                running(market.tasks.keep(ORDERING, lambda: keep_ordering(market)))
            )
        await _work_through(market, events, until_s, told, takes_requests=takes_requests)


async def _work_through(
    market: Market, events: Iterable[Event], until_s: int | None, told: DutyCallback, *, takes_requests: bool
) -> None:
    gate_s = 60 * market.settings.trading.gate_closure_minutes - 1
    for event in events:
        if until_s is not None and event.at_s > until_s:
            return
        await asyncio.sleep(0)  # else ticks and a stop would wait while many late duties are skipped
        if not isinstance(market.clock, LiveClock):  # a simulation does one thing at a time
            await order_before(market, event.at_s)
        if takes_requests:
            await _plan_on_request(market, until_s=event.at_s)
        await market.clock.wait_until(event.at_s - gate_s)  # a clock that jumps must close books first
        await market.clock.wait_until(event.at_s)
        together = (event, *_waiting(market))
        for due_event in sorted(together, key=lambda one: (one.duty, one.at_s)):  # slots must run in order
            patience_s = market.settings.slot_s if due_event is event else 0
            note = await _perform(market, due_event, until_s=event.at_s + patience_s)
            market.tasks.works(AGENDA)  # a failure is in the journal by now
            told(due_event, note)


async def _plan_on_request(market: Market, *, until_s: int) -> None:
    """While no duty is due, hold tomorrow's session if an operator asks for it, or bill for a load test."""
    while (now_s := int(market.clock.seconds())) < until_s:
        asked = read_early_session(market.town)
        if asked is not None and asked.note is None and not market.tasks.is_paused():
            write_early_session(market.town, await _answer(market, asked, now_s))
        if take_bills_request(market.town):
            [due] = [each for each in events_of(market.settings, market.day(now_s)) if each.duty is Duty.BILL]
            await _perform(market, replace(due, at_s=now_s), until_s=now_s)
        await market.clock.wait_until(min(until_s, now_s + market.clock.pace))


async def _answer(market: Market, asked: EarlySession, now_s: int) -> EarlySession:
    [due] = [each for each in events_of(market.settings, market.day(now_s)) if each.duty is Duty.SESSION]
    if market.day(due.subject_s) != asked.day or now_s > due.latest_s:
        return EarlySession(day=asked.day, note=str(TOO_LATE), has_failed=True)
    event = replace(due, at_s=now_s)  # a restart resumes after the journal's latest time
    homes_of_today = market.homes
    try:
        await keep_up(market)
        await gather(market, asked.day)
        result = await _session_duty(market, event)
    except Exception as error:  # noqa: BLE001 - the operator reads it, and the agenda goes on
        check_stop()
        market.on_duty_failure(event, error, str(reason_of(error)))
        return EarlySession(day=asked.day, note=str(reason_of(error)), has_failed=True)
    finally:
        market.homes = homes_of_today
    market.records.note(event, result.status, result.note, result.kind, result.detail)
    return EarlySession(day=asked.day, note=str(result.note))


async def _first_start(market: Market, now_s: int) -> tuple[int, Duty]:
    """Return the time and duty after which a market with an empty journal starts its agenda.

    This is now, or if a stop has interrupted today's session, just before that session.
    """
    for event in events_of(market.settings, market.day(now_s)):
        if event.duty is Duty.SESSION and event.at_s <= now_s:
            with suppress(Refused):
                session_id = market.town.session_of(market.day(event.subject_s))
                await SessionCoordinator(market.member("coordinator")).read(session_id)
                return event.at_s, Duty(Duty.SESSION - 1)
    return now_s, max(Duty)


def _waiting(market: Market) -> list[Event]:
    """Return the failed duties to retry. Bills and invoices are left out while an invoice run is active."""
    is_writing = market.invoicing is not None and market.invoicing.is_busy
    return [
        event
        for entry in market.records.entries(WAITS)
        if not (is_writing and entry.duty in (Duty.BILL, Duty.INVOICES))
        for event in events_of(market.settings, market.day(entry.at_s))
        if (event.at_s, event.duty) == (entry.at_s, entry.duty)
    ]


async def _perform(market: Market, event: Event, *, until_s: int) -> str:
    """Perform a duty, retrying failures until `until_s`; record the result, and return its note."""
    pause_s = RETRY_S
    reason: Text = ""
    await market.tasks.wait_while_paused()
    while market.clock.seconds() <= event.latest_s:
        try:
            await _await_ledger(market, event)
            await keep_up(market)
            await gather(market, market.day(event.subject_s))
            result = await DUTIES[event.duty](market, event)
        except PricesAwaited as awaited:
            market.records.note(event, WAITS, message_of(awaited), NoteKind.AWAITS_PRICES)
            return str(awaited)
        except SessionAwaited as awaited:
            market.records.note(event, WAITS, message_of(awaited), NoteKind.AWAITS_SESSION)
            return str(awaited)
        except Exception as error:  # noqa: BLE001 - a flaw in one duty must not end the market
            check_stop()  # a clean-up that fails hides the cancellation
            is_flaw = not is_foreseen(error)
            reason = prefixed(type(error).__name__, error) if is_flaw else reason_of(error)
            market.on_duty_failure(event, error, str(reason))
            again_s = int(market.clock.seconds()) + pause_s * market.clock.pace
            if again_s > event.latest_s:
                break
            if again_s > until_s:
                market.records.note(event, WAITS, reason)
                return str(reason)
            market.tasks.report(
                AGENDA.failing(
                    Message("%(duty)s is tried again: %(reason)s", duty=event.duty.label, reason=reason)
                )
            )
            await market.clock.wait_until(again_s)
            pause_s = min(2 * pause_s, LONGEST_PAUSE_S)
        else:
            market.records.note(event, result.status, result.note, result.kind, result.detail)
            return str(result.note)
    return _skip(market, event, reason)


def _skip(market: Market, event: Event, reason: Text) -> str:
    """Record that an event has missed its deadline, with its last failure or what it has waited for."""
    has_failed = bool(reason)
    detail = ""
    if not reason and (entry := market.records.entry_of(event)) and entry.outcome == WAITS:
        kind, detail = market.records.kind_of(entry)
        has_failed = kind is NoteKind.OTHER
        reason = "" if kind is NoteKind.UNDER_WAY else entry.message or entry.note
    note = Message("it was too late; before that: %(reason)s", reason=reason) if reason else TOO_LATE
    market.records.note(event, "skipped", note, NoteKind.OTHER if has_failed else NoteKind.ONLY_LATE, detail)
    return f"skipped: {note}"


async def _await_ledger(market: Market, event: Event) -> None:
    """Before a late duty, give the ledger some blocks to catch up with a clock that has jumped.

    After the machine has slept or its clock was set, the ledger would refuse what is signed for the new time.
    """
    lag_s = MAX_LAG_S * market.clock.pace
    if market.clock.seconds() - event.at_s < lag_s:
        return
    for _ in range(LOOKS):
        if (await market.utility.describe()).block_time_s > market.clock.seconds() - lag_s:
            return
        await asyncio.sleep(LOOK_AGAIN_S)


async def _session_duty(market: Market, event: Event) -> DutyResult:
    extend_certificate(market.town)
    notes = await open_days(market)
    notes += await await_prices(market, market.day(event.subject_s))
    agreed = await agree_on_day(market, event)
    return DutyResult.join([agreed, *map(DutyResult, [*await check_limits(market, event.at_s), *notes])])


async def _slot_duty(market: Market, event: Event) -> DutyResult:
    if market.lacks_days:  # a tariff that comes on the last evening is still in time
        await open_days(market)
    notes = await set_prices(market)
    with market.slot_work.timing():
        ordered = await live_slot(market, event)
    await market.meters.keep_up()
    await check_limits(market, event.at_s)
    await bill_completed_days(market)
    return DutyResult.join([ordered, *map(DutyResult, notes)])


async def _find_awaited_readings(market: Market) -> None:
    """After an upgrade, find the readings for which invoices must wait, before a clerk can start a run."""
    if not market.records.has_checked_notes():
        with suppress(ReaderAway, OSError):  # the morning tries again, and reports it
            await asyncio.to_thread(take_again, market.town, market.records)
    await mark_missed_days_due(market)


async def _count_payments(market: Market) -> None:
    """Reconcile the bank journal with the ledger. A failure is logged, and retried the next morning."""
    try:
        await count_payments(market)
    except (WattloomError, OSError) as error:
        log.warning("payments are not counted", reason=reason_of(error))


async def _bill_duty(market: Market, event: Event) -> DutyResult:
    if market.invoicing is not None:
        await market.invoicing.ended()  # bills would change what a run reads
    result = await run_morning(market, event)
    await _count_payments(market)
    await write_held_back(market, event)
    return result


DUTIES: Final[dict[Duty, Callable[[Market, Event], Awaitable[DutyResult]]]] = {
    Duty.SLOT: _slot_duty,
    Duty.SESSION: _session_duty,
    Duty.BILL: _bill_duty,
    Duty.INVOICES: write_invoices,
}
"""The function that performs each duty; `market.service.duties` says how to add one."""
