"""Invoices: preview a run, start it and see how far it is; find and download what was sent."""

import tempfile
from contextlib import ExitStack
from datetime import date
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
from flask import Blueprint, Response, redirect, request, send_file, url_for
from flask.typing import ResponseReturnValue

from market.billing.bank.claims import OpenItem
from market.billing.bank.open_books import open_books
from market.billing.bills.key import BillingError
from market.billing.index import folder_stamps, stamp_of
from market.billing.invoicing.numbering import InvoicesBusy, last_number
from market.billing.invoicing.table_files import read_table
from market.office.bank.bank_files import plan_payments
from market.office.customers.lookup import customers_of
from market.office.customers.search import customers_version
from market.office.documents.invoice_list import (
    Listed,
    Sent,
    find_invoices,
    name_by_customer,
    pack,
    read_listed,
    sent_invoice,
    stored_name,
)
from market.office.invoice_runs.drafts import draft_pdf, read_draft
from market.office.invoice_runs.process import start_job
from market.office.invoice_runs.progress import Job, forget_preview, latest_job
from market.office.invoice_runs.report import LAST_RUN, RunReport, last_run
from market.office.invoice_runs.waiting_days import ask_for_bills, waiting_days
from market.office.invoice_runs.year_end import year_end
from market.portal import responses
from market.portal.console.words import ConsoleError
from market.portal.context import Portal, the_account, the_portal
from market.portal.home.visits import CUSTOMER, note_visit, note_visits
from market.portal.language import gettext
from market.portal.paging import page_of
from market.portal.people.access import may_open
from market.portal.responses import PageResponse, download
from market.storage.on_demand import is_asked, read_rounds

bp = Blueprint("invoices", __name__)

PAGE: Final = 50

MAX_PACKED: Final = 50_000
"""PDFs in one ZIP file: a month of 30,000 homes, with corrections."""

WAIT_S: Final = 5.0
"""Time that a request waits for its job, s, so that a small market sees no progress bar."""


class InvoicesPage(msgspec.Struct, frozen=True, kw_only=True):
    """The latest preview or run that a clerk started, the last written run, and a page of search results.

    A job's preview is left out once the day is over, or an invoice has been written since.

    Fields
    ------
    waiting_days, is_billing, billing_notes : of a market that bills on demand: the days to bill,
        whether the service is billing them, and what it has left undone the last time
    payments : the payment status of the listed invoices by number, for staff who may see the bank's pages
    year_end : last year's 31 December, while new documents may bear that date
    """

    job: Job | None
    last_run: RunReport | None
    found: int
    page: int
    pages: int
    listed: list[Listed]
    waiting_days: list[date] = []
    is_billing: bool = False
    billing_notes: list[str] = []
    year_end: date | None = None
    payments: dict[int, OpenItem] = {}


@bp.get("/office/invoices", endpoint="show")
@bp.get("/office/invoices.json", endpoint="as_json")
def invoices() -> PageResponse[InvoicesPage]:
    """Show the run of invoices, and a `page` of those that fit the words in `q`.

    The answer has the progress or preview of a run, the last run, and up to 50 invoices.
    """
    town = the_portal().town
    found = _found()
    page = page_of(found, size=PAGE)
    listed = read_listed(town, page.rows)
    items = open_items_of(listed)
    rounds = read_rounds(town.path)
    figures = InvoicesPage(
        is_billing=is_asked(town.path),
        waiting_days=waiting_days(town, the_portal().records, the_portal().today()),
        billing_notes=rounds.notes,
        year_end=year_end(town.invoices, the_portal().today()),
        job=_job(),
        last_run=cached_last_run(the_portal()),
        found=len(found),
        page=page.number,
        pages=page.pages,
        listed=listed,
        payments=items if may_open("office.bank.show") else {},
    )
    answer = responses.show(
        "invoices.html",
        figures,
        billing_notes=rounds.messages or rounds.notes,
        items=items,
        count_waiting=_count_waiting,
        most_packed=MAX_PACKED,
    )
    if figures.is_billing or (figures.job is not None and figures.job.is_running):
        answer.headers["Refresh"] = "2"
    return answer


@bp.post("/office/invoices")
def start() -> ResponseReturnValue:
    """Start a preview; with `write`, the run that the latest preview has shown.

    With `year_end`, a preview dates the documents 31 December.
    With `bill`, have the service bill the days that wait.
    """
    if "bill" in request.form and the_portal().town.mode.bills_days_on_request:
        ask_for_bills(the_portal().town)
        forget_preview(the_portal().town)
        return redirect(url_for(".show"), 303)
    portal = the_portal()
    job = _job()
    is_preview = "write" not in request.form
    if job is None or not job.is_running:  # else the button was pressed twice
        # Only the page's own form asks for this check, because programs could always write after an import.
        is_outdated = job is not None and job.is_outdated and "check_preview" in request.form
        if job is not None and "check_preview" in request.form:
            is_outdated |= job.at_year_end != ("year_end" in request.form)  # the preview has another date
        if not is_preview and (job is None or job.preview is None or is_outdated):
            raise ConsoleError(gettext("This preview is out of date. Make a new one."), 409)
        at_year_end = "year_end" in request.form if is_preview else bool(job and job.at_year_end)
        try:
            start_job(
                portal.town,
                portal.ledger(),
                is_preview=is_preview,
                wait_s=WAIT_S,
                account=the_account().name,
                at_year_end=at_year_end,
            )
        except InvoicesBusy:
            raise ConsoleError(
                gettext("Somebody else has just started a run. Wait until it ends."), 409
            ) from None
    return redirect(url_for(".show"), 303)


@bp.get("/office/invoices/<int:number>.pdf", endpoint="pdf", defaults={"suffix": ".pdf"})
@bp.get("/office/invoices/<int:number>.csv", endpoint="table", defaults={"suffix": ".csv"})
def file(number: int, suffix: str) -> Response:
    """Return an invoice as it was sent, or its table of slots."""
    sent = sent_invoice(the_portal().town, number)
    read, media_type = (Path.read_bytes, "application/pdf") if suffix == ".pdf" else (read_table, "text/csv")
    if sent is None or (content := read(sent.pdf)) is None:
        raise ConsoleError(gettext("There is no such invoice."), 404)
    note_visit(sent.home, CUSTOMER)
    return download(content, sent.pdf.with_suffix(suffix).name, media_type)


@bp.get("/office/invoices/drafts/<int:number>.pdf")
def draft(number: int) -> Response:
    """Return a draft of the invoice that has this number in the latest preview."""
    portal = the_portal()
    job = _job()
    planned = read_draft(portal.town, number) if job and job.preview else None
    if planned is None:
        raise ConsoleError(gettext("This preview is out of date. Make a new one."), 404)
    note_visit(planned.home, CUSTOMER)
    name, pdf = draft_pdf(portal.town, planned, customers_of(portal.town, portal.records).utility)
    return download(pdf, name, "application/pdf")


@bp.get("/office/invoices.zip")
def packed() -> Response:
    """Return the PDFs of the invoices that match the search `q`, for printing.

    With `names=customer`, each file is named by its printed number and its customer.
    """
    found = _found()
    if not 0 < len(found) <= MAX_PACKED:
        raise ConsoleError(
            gettext("Search for 1 to %(most)s invoices, such as those of one month.", most=MAX_PACKED)
        )
    note_visits({each.home for each in found}, CUSTOMER)
    with ExitStack() as stack:
        archive = stack.enter_context(tempfile.TemporaryFile(dir=the_portal().town.invoices))
        is_by_customer = request.args.get("names") == "customer"
        pack(found, archive, partial(name_by_customer, the_portal().town) if is_by_customer else stored_name)
        archive.seek(0)
        name = "invoices-by-customer.zip" if is_by_customer else "invoices.zip"
        answer = send_file(archive, "application/zip", as_attachment=True, download_name=name)
        stack.pop_all()  # the answer closes it
    return answer


def cached_last_run(portal: Portal) -> RunReport | None:
    """Return the report of the last run, which has a line for each home. Do not change it."""
    stamp = stamp_of(portal.town.invoices / LAST_RUN)
    return portal.by_size.until_changed("last run", stamp, partial(last_run, portal.town))


def _found() -> list[Sent]:
    portal = the_portal()
    return find_invoices(portal.town, portal.records, request.args.get("q", "")[:130], portal.by_size)


def _job() -> Job | None:
    portal = the_portal()
    job = latest_job(portal.town)
    if job is None or job.preview is None:
        return job
    is_today = job.preview.today >= portal.today()
    return job if is_today and job.after_number == last_number(portal.town.invoices) else None


@bp.app_template_global()
def open_items_of(listed: list[Listed]) -> dict[int, OpenItem]:
    """Return the present state of some documents, by number."""
    if not listed:
        return {}
    numbers = {each.number for each in listed}
    homes = {each.home for each in listed}
    try:
        items = open_books(the_portal().town.invoices, including=numbers, homes=homes).items()
    except BillingError:  # the page Bank says why; invoices can still be found
        return {}
    return {each.number: each for each in items if each.number in numbers}


def _count_waiting(run: RunReport) -> int:
    """Return the number of payments that are in no bank file."""
    portal = the_portal()
    town = portal.town
    inputs = folder_stamps(town.invoices), customers_version(town, portal.records), portal.today()
    make_plan = partial(plan_payments, town, portal.records, portal.today())
    try:
        plan = portal.by_size.until_changed("payments", inputs, make_plan)
    except BillingError:  # the page Bank files says why; invoices can still be found
        return len(run.payments_waiting)
    return len(plan.waiting) + len(plan.ready)


@bp.app_template_global()
def months_without_values(run: RunReport) -> list[date]:
    """Return the months whose invoices are held because no meter values have arrived for any member."""
    town = the_portal().town
    records = the_portal().records
    return town.mode.months_without_values(town, records, (each.month for each in run.held))
