"""A run of invoices: months that are over, their corrections, and the bank's files.

The service, the page and the command share it. A preview makes the same invoices and stores nothing. A run
that is interrupted has lost nothing: the next one writes what is missing, under the next numbers.
"""

import asyncio
from collections.abc import Callable, Sequence
from datetime import date
from typing import Final

from msgspec.structs import replace
from sqlalchemy.exc import OperationalError

from market.billing.bank import next_files, renewing
from market.billing.bank.account_terms import follow_setting
from market.billing.bank.collection import even_out
from market.billing.bank.order_lookup import orders_of
from market.billing.bank.reserves import reserve_for_run
from market.billing.customers import Customers
from market.billing.index import comparing_once
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.meter_weights import read_weights, weights_in
from market.billing.invoicing.months import months_later
from market.billing.invoicing.numbering import note_written, require_resumed, writing
from market.corrections.amounts.late_amounts import LateCorrection
from market.endpoint import Endpoint
from market.office.changes.change_log import SERVICE, author_of, follow_files, log_invoice_run
from market.office.customers.lookup import customers_of, payout_limit_of
from market.office.invoice_runs.changed_months import note_invoiced
from market.office.invoice_runs.drafts import forget_drafts
from market.office.invoice_runs.months import InvoiceRunContext, read_known_accounts
from market.office.invoice_runs.old_records import note_last_invoice
from market.office.invoice_runs.passed_checks import save_passed_checks
from market.office.invoice_runs.report import CHANGED, RunReport, keep_run, last_change, last_run
from market.office.invoice_runs.run_plan import Progress, make_plan, price_late_corrections
from market.office.invoice_runs.single_documents import finish_reissue
from market.office.invoice_runs.uneven_accounts import book_void_bills
from market.office.invoice_runs.waiting_days import bill_waiting_days
from market.office.invoice_runs.year_end import require_year_end
from market.readings.inbox import waiting_files
from market.storage.agenda import DONE, INCOMPLETE, Duty, DutyResult, Event
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor
from wattloom.health import reason_of
from wattloom.logs import log
from wattloom.messages import Message, joined, prefixed

FROM_CUT_RUN: Final = Message("is from a run that was interrupted; hand it in only once")

Drafts = Callable[[Sequence[IssuedInvoice]], None]
"""A callback that gets the invoices of a preview."""


async def clerks_run(
    town: Town,
    records: Records,
    ledger: Endpoint,
    *,
    is_preview: bool,
    progress: Progress = lambda *_: None,
    drafts: Drafts = lambda _: None,
    account: str = "",
    at_year_end: bool = False,
) -> RunReport:
    """Preview or write a run for a clerk, and note a written one in the journal; raises as `write_run`.

    The change log names the portal's `account`, or else the user of this process.
    """
    now_s = _now_s(town, records, ledger)
    if at_year_end:  # refuse it before any day is billed
        require_year_end(town.invoices, town.settings.calendar.day(now_s))
    if not is_preview:
        await bill_waiting_days(town, records, town.settings.calendar.day(now_s))
    async with ledger.client(town.member("utility")) as utility:
        office = InvoiceRunContext(
            town, records, utility, utility.acting_as(town.member("bank")), now_s, at_year_end
        )
        if is_preview:
            preview = await preview_run(office, progress=progress, drafts=drafts)
            if not (preview.invoices or preview.held) and (last := last_run(town)):
                note_invoiced(town, records, last.through)  # what has changed needs no correction
            return _with_waiting_files(preview, town)
        run = await write_run(office, progress=progress, by=author_of(account))
    try:
        note_run(records, run.duty_result())
    except OperationalError as error:
        # Only warn: the run is already written, and no later run would report its bank files.
        log.warning("the journal lacks this run", reason=reason_of(error))
    return _with_waiting_files(run, town)


async def list_late_corrections(
    town: Town, records: Records, ledger: Callable[[], Endpoint]
) -> list[LateCorrection]:
    """Return the open late corrections. Unknown amounts are computed first; that raises as `write_run`."""
    if any(each.amounts is None for each in records.open_corrections()):
        endpoint = ledger()
        now_s = _now_s(town, records, endpoint)
        async with endpoint.client(town.member("utility")) as utility:
            office = InvoiceRunContext(town, records, utility, utility.acting_as(town.member("bank")), now_s)
            await price_late_corrections(office, customers_of(town, records), _last_month(office))
    return records.open_corrections()


def _now_s(town: Town, records: Records, ledger: Endpoint) -> int:
    town.clock_guard().require()
    last = records.last_entry()
    if last is not None and town.is_simulated and town.settings.ledger.gateways:
        return last.at_s  # a simulated network's endpoint has the machine's time, which may be months later
    return max(int(ledger.clock()), 0 if last is None else last.at_s)  # a test ledger's time runs ahead


def _with_waiting_files(run: RunReport, town: Town) -> RunReport:
    """Add a warning if the inbox has meter files, whose readings the run therefore lacks."""
    names = waiting_files(town)
    if not names:
        return run
    shown = ", ".join(names[:3]) + (", ..." if len(names) > 3 else "")
    warning = Message(
        "these files in readings/ are not imported yet: %(files)s; wait until the service has "
        "imported them, or upload them in the console",
        files=shown,
    )
    return replace(run, warnings=[run.keep(warning), *run.warnings])


async def preview_run(
    office: InvoiceRunContext, *, progress: Progress = lambda *_: None, drafts: Drafts = lambda _: None
) -> RunReport:
    """Return the run that `write_run` would write now, without changing or locking anything."""
    customers = await asyncio.to_thread(customers_of, office.town, office.records)
    with comparing_once():
        plan = await make_plan(office, customers, _last_month(office), progress)
        new = [each.issued for each in plan.new]
        run = await _with_payments(replace(plan.run, is_preview=True), office, customers, new)
    await asyncio.to_thread(drafts, new)
    return run


async def write_run(
    office: InvoiceRunContext,
    *,
    through: date | None = None,
    progress: Progress = lambda *_: None,
    by: ChangeAuthor = SERVICE,
) -> RunReport:
    """Write all new invoices up to the month that begins on `through`; by default, up to last month.

    Raises
    ------
    InvoicesBusy, InvoicesHeld : another process is writing invoices, or invoicing is on hold after a restore;
        nothing has changed
    BillingError, TariffError : a file has a mistake, or invoices are lost
    ClientError : the ledger does not answer
    """
    # The PDF libraries take a second to import, which nothing else should wait for.
    from market.billing.bank.files import book_payouts
    from market.billing.invoicing.documents import remove_unsent, write_document, write_invoice
    from market.office.approval_requests.payout_requests import write_guarded

    town, folder = office.town, office.town.invoices
    town.clock_guard().require()
    await asyncio.to_thread(follow_files, town, office.records)  # the service may be away
    customers = await asyncio.to_thread(customers_of, town, office.records)
    with writing(folder), comparing_once():
        require_resumed(folder)
        follow_setting(folder, set_off=town.settings.accounts.set_off)
        change = last_change(town)
        # (1) Finish what a restore or a crash has left, so that payouts are booked on the accounts.
        remove_unsent(folder)
        finish_reissue(folder, customers)
        await book_payouts(folder, office.bank)
        unnamed = _files_of_cut_run(town)
        through = through or _last_month(office)
        await asyncio.to_thread(_note_unbanked, office, through)
        earlier = await write_guarded(town, office.records, office.bank, office.today, customers)
        names = [*unnamed, *(file.name for file in earlier.written if file.suffix == ".xml")]
        # (2) Make all invoices, and say that the run has begun.
        for _ in range(2):  # plan again if a home has meanwhile given away money that the first plan pays out
            plan = await make_plan(office, customers, through, progress, settles=True)
            if await reserve_for_run(office.bank, (each.issued for each in plan.new), plan.accounts):
                break
        plan.prices.store()
        await book_void_bills(office, plan.void)
        # After a restore, bills by the official split are on the ledger only from this point.
        unbooked = await book_payouts(folder, office.bank)
        # After a crash, a late correction is still open, and brings its month back for its own home only.
        written = {month for each in plan.new for month in each.issued.months} - plan.late_months
        months = sorted({*plan.run.open_months, *written})
        keep_run(town, replace(plan.run, is_finished=False, open_months=months, bank_files=names))
        if plan.new:
            note_last_invoice(town, office.records, plan.new[-1].issued.number)
            log_invoice_run(office.records, by, [each.issued for each in plan.new])
        # (3) Write them in the order of their numbers, then the bank's files.
        for done, new in enumerate(plan.new):
            progress(True, done, len(plan.new))
            if months := new.issued.months:
                await asyncio.to_thread(write_invoice, folder, new, plan.tariffs[months[0]])
            else:
                await asyncio.to_thread(write_document, folder, new.issued)
        office.records.replace_corrections(plan.late)
        later = await write_guarded(town, office.records, office.bank, office.today, customers)
        note_written(folder)
        await _even_out_meters(office, through)

        names += [file.name for file in later.written if file.suffix == ".xml"]
        listed = await asyncio.to_thread(renewing.list_files, folder, today=office.today) if names else []
        run = replace(await _with_payments(plan.run, office, customers, ()), bank_files=names)
        if numbers := joined(unbooked):
            run.add_note(
                Message("accounts lack what these invoices have paid out: %(numbers)s", numbers=numbers)
            )
        run.add_warning(*(prefixed(name, FROM_CUT_RUN) for name in unnamed))
        run.add_warning(*(one.message for each in listed if each.name in names for one in each.notices))
        keep_run(town, run)
        await asyncio.to_thread(note_invoiced, town, office.records, run.through)
        save_passed_checks(town, plan.checks)
        if plan.new:
            forget_drafts(town)
        if last_change(town) == change:
            (folder / CHANGED).unlink(missing_ok=True)
    return run


async def _even_out_meters(office: InvoiceRunContext, through: date) -> None:
    """Bring the ledger accounts of split meters to zero, because their members pay for them by invoice."""
    split = weights_in(read_weights(office.town.invoices), through)
    for account in (await read_known_accounts(office, split)).values():
        await even_out(office.bank, account, f"members-{office.now_s}-{abs(account.balance_nano)}")


def note_run(records: Records, result: DutyResult) -> None:
    """Record the result of an extra run in the journal entry of the last monthly duty."""
    entry = records.last_of(Duty.INVOICES)
    if entry is not None and entry.outcome in (DONE, INCOMPLETE):  # one that waits is tried again
        event = Event(entry.at_s, entry.duty, entry.subject_s, entry.at_s)
        records.note(event, result.status, result.note, result.kind)


def _files_of_cut_run(town: Town) -> list[str]:
    """Return the bank files that an interrupted run has written but never reported to the clerk."""
    if (last := last_run(town)) is None:
        return []
    names = set[str]()
    numbers = set(last.bank_numbers or ())
    if not last.is_finished:
        names.update(last.bank_files)
        numbers.update(each.number for each in last.invoices)
    orders = orders_of(town.invoices, numbers)
    return sorted(names | {each.file for each in orders if each.attempt == 1})


def _note_unbanked(office: InvoiceRunContext, through: date) -> None:
    """Record which earlier invoices are about to get bank files.

    If this run is interrupted, the next run can then still report those files.
    """
    numbers = {each.number for each in next_files.unbanked(office.town.invoices)}
    if numbers := numbers - {each.number for each in orders_of(office.town.invoices, numbers)}:
        last = last_run(office.town) or RunReport(today=office.today, through=through, is_finished=False)
        keep_run(office.town, replace(last, bank_numbers=sorted(numbers.union(last.bank_numbers or ()))))


def _last_month(office: InvoiceRunContext) -> date:
    return months_later(office.today, -1)


async def _with_payments(
    run: RunReport, office: InvoiceRunContext, customers: Customers, new: Sequence[IssuedInvoice]
) -> RunReport:
    """Add the payments that are in no bank file, including payouts that the ledger has just refused.

    A preview also gets the payments that are ready for a bank file.
    """
    folder, today = office.town.invoices, office.today
    limit = payout_limit_of(office.town)
    plan = await asyncio.to_thread(
        next_files.preview, folder, today=today, customers=customers, new=new, guard=limit
    )
    held = {each.invoice.number for each in plan.waiting}
    invoices = [
        replace(each, way=each.way.when_held) if each.way and each.number in held else each
        for each in run.invoices
    ]
    waiting = [run.keep(each.message) for each in plan.waiting]
    ready = {each.invoice.number for each in plan.ready} - held if run.is_preview else set()
    return replace(run, invoices=invoices, payments_waiting=waiting, payments_ready=sorted(ready))
