"""Statements between utilities: what the members owe each other for a month, and the booking of a payment."""

from datetime import timedelta
from functools import partial

from flask import Blueprint, Response, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.billing.bills.key import BillingError
from market.billing.customers import Language
from market.billing.wording import Wording
from market.office.changes.change_log import log_statement
from market.office.invoice_runs.single_documents import DocumentService
from market.office.partners import utilities as office
from market.office.partners.partner_invoices import invoice_statement, require_no_open_invoice, with_documents
from market.office.partners.shared_energy_tables import reconciliation, shared_csv
from market.office.partners.utilities import UtilitiesError, UtilitiesMonth
from market.portal import signing
from market.portal.console.ledger import read_ledger, unanswered
from market.portal.console.words import ConsoleError
from market.portal.context import the_account, the_author, the_portal
from market.portal.formats import month_name
from market.portal.language import gettext, language
from market.portal.people.access import guests_too
from market.portal.responses import PageResponse, download, show
from network.client import ClientError
from wattloom.logs import log
from wattloom.messages import message_of

bp = Blueprint("utilities", __name__)


@bp.get("/console/utilities", endpoint="show")
@bp.get("/console/utilities.json", endpoint="as_json")
def utilities() -> PageResponse[UtilitiesMonth]:
    """Show the statements of a `month`, such as 2026-06; by default of the running one."""
    found = _read(request.args.get("month", ""))
    return show("utilities.html", found, **_words(found))


@bp.get("/console/utilities.csv")
def as_csv() -> Response:
    """Download the shared energy of a `month`, by delivery day and partner."""
    found = _read_from_ledger(request.args.get("month", ""))
    return download(shared_csv(found).encode(), f"shared-energy-{found.month}.csv", "text/csv")


@bp.post("/console/utilities")
@guests_too  # as the console only reads; `permissions.NEEDED` decides
def book() -> ResponseReturnValue:
    """Book the `amount` that a `partner` has paid for a `month`; a second time changes nothing."""
    town = the_portal().town
    month = request.form.get("month", "")
    partner = request.form.get("partner", "")
    try:
        first = office.parse_month(month)
        cents = office.parse_cents(request.form.get("amount", ""))
        require_no_open_invoice(town, partner)
        with signing.client_of(town.member("bank")) as bank:
            office.book_payment(bank, town.settings.organisation, first, partner, cents)
    except UtilitiesError as error:
        found = _read(month)
        return render_template("utilities.html", figures=found, refusal=error, **_words(found)), 422
    log_statement(the_portal().records, the_author(), first, partner, cents)
    log.info("statement booked", partner=partner, month=month, cents=cents, by=the_account().name)
    return redirect(url_for(".show", month=month, done="booked"), 303)


@bp.post("/console/utilities/invoice")
@guests_too  # as above
def invoice() -> ResponseReturnValue:
    """Preview the document for the statement of a `month` with a `partner`, or `write` it."""
    portal = the_portal()
    month = request.form.get("month", "")
    write = "write" in request.form
    desk = DocumentService(portal.town, portal.records, portal.today(), by=the_account().name)
    try:
        first = office.parse_month(month)
        with read_ledger() as reader:
            draft = invoice_statement(
                reader.client, desk, first, request.form.get("partner", ""), write=write
            )
    except (UtilitiesError, BillingError) as error:
        found = _read(month)
        return render_template("utilities.html", figures=found, refusal=error, **_words(found)), 422
    if write:
        return redirect(url_for(".show", month=month), 303)
    found = _read(month)
    say = Wording(Language(language()), "").say
    return render_template("utilities.html", figures=found, draft=draft, say=say, **_words(found))


def _read(month: str) -> UtilitiesMonth:
    portal = the_portal()
    own = portal.town.settings.organisation
    try:
        return _read_from_ledger(month)
    except ClientError as error:
        month = month or f"{portal.today():%Y-%m}"
        return UtilitiesMonth(own=own, month=month, is_final=False, statements=[], problem=unanswered(error))


def _read_from_ledger(month: str) -> UtilitiesMonth:
    try:
        first = office.parse_month(month) if month else None
        with read_ledger() as reader:
            found = office.read_itemised_month(reader.client, the_portal().town, first)
        return with_documents(found, the_portal().town)
    except UtilitiesError as error:
        raise ConsoleError(message_of(error)) from error


def _words(found: UtilitiesMonth) -> dict[str, object]:
    first = office.parse_month(found.month)
    before = first - timedelta(days=1)
    after = office.month_after(first)
    return {
        "before": f"{before:%Y-%m}",
        "after": f"{after:%Y-%m}",
        "name_of": lambda month: month_name(office.parse_month(month)),
        "office": office,
        "reconciliation": partial(reconciliation, gettext=gettext),
    }
