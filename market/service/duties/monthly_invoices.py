"""Write invoices each month, and on mornings whose bills complete or correct a month."""

from datetime import date
from functools import partial

from msgspec.structs import replace

from market.billing.invoicing.numbering import InvoicesBusy
from market.office.customers.lookup import CUSTOMERS
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.report import invoiced_through, last_change, last_run
from market.office.invoice_runs.run import note_run, write_run
from market.service.market import Market
from market.storage.agenda import INCOMPLETE, UNDER_WAY, WAITS, Duty, DutyResult, Event, NoteKind
from wattloom.errors import WattloomError
from wattloom.logs import log
from wattloom.messages import Message, message_of


async def write_invoices(market: Market, event: Event) -> DutyResult:
    """Write the invoices of the month that begins at `subject_s`, and corrections of earlier months.

    Raises as `write_run` does. A live service only starts the run; the journal says that the duty waits until
    the run has ended.
    """
    if market.invoicing is None or not _has_customers(market):
        return await _write(market, market.day(event.subject_s))
    waiting = market.records.entries(WAITS, from_s=event.at_s, without=[NoteKind.UNDER_WAY])
    failures = [
        each.message or each.note for each in waiting if each.at_s == event.at_s and each.duty is event.duty
    ]
    market.invoicing.begin(partial(_write_and_note, market, event))
    # A failure's note stays until a run succeeds.
    return DutyResult(failures[0], WAITS) if failures else DutyResult(UNDER_WAY, WAITS, NoteKind.UNDER_WAY)


async def _write_and_note(market: Market, event: Event) -> None:
    try:
        result = await _write(market, market.day(event.subject_s), due_on=market.day(event.at_s))
    except (WattloomError, OSError) as error:
        log.warning("duty fails", duty="invoices", reason=str(error))
        result = DutyResult(message_of(error), WAITS)
    market.records.note(event, result.status, result.note, result.kind)


async def write_held_back(market: Market, bills: Event) -> None:
    """After a morning's bills, write corrections and the invoices that were held back or interrupted."""
    today = market.day(int(market.clock.seconds()))
    if market.day(bills.at_s) < today or today.day == market.settings.day.invoices_on:
        return  # a later duty writes them, once all missed days are billed
    if market.invoicing is None:
        await _write_unfinished(market)
    else:
        market.invoicing.begin(partial(_write_unfinished, market))


async def _write_unfinished(market: Market) -> None:
    try:
        through = invoiced_through(market.town, market.records)
        if through is None or not _is_unfinished(market):
            return
        result = await _write(market, through)
    except InvoicesBusy:
        return  # a clerk's run is in progress
    except WattloomError as error:  # the bills are done all the same
        result = DutyResult(message_of(error), INCOMPLETE)
    note_run(market.records, result)


def _is_unfinished(market: Market) -> bool:
    entry = market.records.last_of(Duty.INVOICES)
    last = last_run(market.town)
    return (
        (entry is not None and entry.outcome == INCOMPLETE)
        or (last is not None and (bool(last.held) or not last.is_finished))
        or last_change(market.town) is not None
    )


def _has_customers(market: Market) -> bool:
    return (market.town.path / CUSTOMERS).is_file()


async def _write(market: Market, through: date, *, due_on: date = date.max) -> DutyResult:
    """Write an invoice run, and return the result for the journal.

    If there is nothing new, and an earlier run for the same month took place on or after `due_on`, that run's
    invoices are reported, because its journal entry was lost.
    """
    if not _has_customers(market):
        return DutyResult(
            Message("no invoices: there is no %(file)s", file=CUSTOMERS), kind=NoteKind.NO_INVOICES
        )
    now_s = int(market.clock.seconds())  # not the duty's time: payment terms run from the real date
    earlier = last_run(market.town)
    if market.invoicing is None:
        office = InvoiceRunContext(market.town, market.records, market.utility, market.member("bank"), now_s)
        run = await write_run(office, through=through)
    else:
        run = await market.invoicing.write_run(through, now_s)
    for warning in run.warnings:
        log.warning(warning)
    if earlier and earlier.through == through and earlier.today >= due_on and not run.invoices:
        run = replace(run, invoices=earlier.invoices)
    return run.duty_result()
