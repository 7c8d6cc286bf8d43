"""Bank files: download them, see which payments wait and why, and renew a file that the bank never got."""

import io
import re
import zipfile
from contextlib import suppress
from datetime import date, timedelta

from flask import Blueprint, Response, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.billing.bank.bookkeeping import Export
from market.billing.bank.payment_orders import FILE, read_file
from market.billing.bank.renewing import BankFile
from market.billing.bank.summaries import files_to_hand_in
from market.billing.bills.key import BillingError
from market.billing.index import stamp_of
from market.billing.invoicing.numbering import BANK
from market.office.bank import bank_files as office
from market.office.bank.bank_files import BankFilesState
from market.office.bank.bookkeeping import export_month, tables_of
from market.office.documents.invoice_list import sent_invoices
from market.office.documents.yearly_statements import yearly_statements
from market.portal import responses
from market.portal.console.words import ConsoleError
from market.portal.context import the_account, the_portal
from market.portal.home.visits import CUSTOMER, note_visits
from market.portal.language import gettext, language
from market.portal.office.message_words import answer_text, faulty_field_name
from market.portal.responses import PageResponse, download

bp = Blueprint("bank_files", __name__)
bp.add_app_template_global(faulty_field_name)
bp.add_app_template_global(lambda: the_portal().today(), "bank_today")


@bp.get("/office/bank-files", endpoint="show")
@bp.get("/office/bank-files.json", endpoint="as_json")
def bank_files() -> PageResponse[BankFilesState]:
    """Show the files for the bank, and the payments that are in none."""
    portal = the_portal()
    figures = office.state_of(portal.town, portal.records, portal.today(), say=answer_text)
    return responses.show("bank_files.html", figures, remedies=_remedies())


@bp.post("/office/bank-files")
def write() -> ResponseReturnValue:
    """Write bank files for the ready payments, or `release` a held payment.

    With `confirms`, note that the bank has got the files `handed_in`.
    """
    portal = the_portal()
    today = the_portal().today()
    by = the_account().name
    written = list[str]()
    if "confirms" in request.form:
        if not (names := request.form.getlist("handed_in")):
            raise ConsoleError(gettext("Tick at least one line."))
        office.hand_in(portal.town, portal.records, names, today, by=by)
    elif numbers := request.form.getlist("release", type=int):
        office.release(portal.town, numbers, by=by)
    else:
        written = office.as_bank(
            portal.town,
            portal.ledger(),
            lambda client: office.write_ready(portal.town, portal.records, client, today, by=by),
        )
    if "ask" in request.form and not written:
        return redirect(url_for("office.approvals.show"), 303)
    return redirect(url_for(".show", written=written), 303)


@bp.get("/office/bank-files/<name>.xml")
def file(name: str) -> Response:
    """Return a file for the bank."""
    path = the_portal().town.invoices / BANK / f"{name}.xml"
    if not (FILE.fullmatch(name) and path.is_file()):
        raise ConsoleError(gettext("There is no such bank file."), 404)
    with suppress(BillingError):  # a damaged file can still be downloaded
        numbers = {each.number for each in read_file(path)}
        note_visits({it.home for it in sent_invoices(the_portal().town, numbers)}, CUSTOMER)
    return download(path.read_bytes(), path.name, "application/xml")


@bp.route("/office/bank-files/<name>/renew", methods=("GET", "POST"))
def renew(name: str) -> ResponseReturnValue:
    """Show a file with new dates, and write it once the clerk confirms that the bank does not have it."""
    portal = the_portal()
    by = the_account().name
    is_sent = request.method == "POST"
    if is_sent and not request.form.get("not_handed_in"):
        raise ConsoleError(gettext("Confirm that the bank does not have this file."))
    renewed = office.as_bank(
        portal.town,
        portal.ledger(),
        lambda client: office.renew(
            portal.town,
            portal.records,
            client,
            f"{name}.xml",
            portal.today(),
            write=is_sent,
            by=by,
            say=answer_text,
        ),
    )
    if is_sent:
        return redirect(url_for(".show", written=[renewed.name]), 303)
    return render_template("bank_file_renewal.html", renewed=renewed, remedies=_remedies())


@bp.get("/office/bookkeeping")
@bp.get("/office/bookkeeping.json", endpoint="bookkeeping_as_json")
def bookkeeping() -> PageResponse[Export]:
    """Show the export of a `month` for bookkeeping, such as 2026-05 or 2026; by default, last month."""
    return responses.show("bookkeeping.html", _export())


@bp.get("/office/bookkeeping/<any(invoices, bank, sums):table>.csv")
@bp.get("/office/bookkeeping/write-offs.csv", defaults={"table": "write-offs"})
@bp.get("/office/bookkeeping/deposits.csv", defaults={"table": "deposits"})
def bookkeeping_as_csv(table: str) -> Response:
    """Return one table of a `month`'s export."""
    export = _export()
    content = tables_of(export, semicolons=language() == "de").get(table) or abort(404)
    return download(content, f"{export.month}-{table}.csv", "text/csv")


@bp.get("/office/bookkeeping/statements.zip")
def statements() -> Response:
    """Return the yearly statements of all customers for a `year`, as PDFs."""
    portal = the_portal()
    year = request.args.get("year", 0, type=int)
    content = io.BytesIO()
    homes = set[str]()
    with zipfile.ZipFile(content, "w") as archive:
        for statement in (
            yearly_statements(portal.town, portal.records, year, portal.today())
            if 2000 <= year <= portal.today().year
            else ()
        ):
            archive.writestr(statement.name, statement.pdf)
            homes.add(statement.home)
    if not homes:
        raise ConsoleError(gettext("No customer has invoices or payments in this year."), 404)
    note_visits(homes, CUSTOMER)
    return download(content.getvalue(), f"statements-{year}.zip", "application/zip")


@bp.app_template_global()
def waiting_bank_files() -> list[BankFile]:
    """Return the files that nobody has handed to the bank; none if the books are damaged."""
    portal = the_portal()
    folder, today = portal.town.invoices, portal.today()
    try:
        waiting = portal.by_size.until_changed(
            "files to hand in",
            (stamp_of(folder / BANK), today),
            lambda: files_to_hand_in(folder, today) if (folder / BANK).is_dir() else [],
        )
    except BillingError:  # the page Bank files says why
        return []
    return [each.file for each in waiting]


def _export() -> Export:
    month = request.args.get(
        "month", f"{the_portal().today().replace(day=1) - timedelta(days=1):%Y-%m}"
    ).strip()
    return export_of(month)


def export_of(month: str) -> Export:
    """Return the export of a month such as 2026-05, or a year; raise `ConsoleError` for another text."""
    if not re.fullmatch(r"[12]\d{3}(-(0[1-9]|1[0-2]))?", month, re.ASCII):
        raise ConsoleError(gettext("Write the month as 2026-05."))
    first = date.fromisoformat(f"{month}-01-01"[:10])
    return export_month(
        the_portal().town, the_portal().ledger(), first, whole_year="-" not in month, say=answer_text
    )


def _remedies() -> dict[str, str]:
    """Return the remedy for each faulty field; the fault's own message has the details."""
    return {
        "iban": gettext("Enter an IBAN in SEPA."),
        "bic": gettext("Enter the BIC: the bank is outside the EEA."),
        "account_holder": gettext("Enter the account holder in Latin letters."),
        "address": gettext("Enter street and town: the bank is outside the EEA."),
        "mandate": gettext("Enter a valid mandate, or ask the customer to transfer the amount."),
        "iban.returned": gettext("An earlier payment came back because of the account. Enter another IBAN."),
        "approval": gettext("Two people must approve this payout."),
        "iban.new": gettext("The IBAN is new. A second person must approve it."),
        "mandate.returned": gettext("An earlier debit came back because of the mandate. Enter a new one."),
        "utility": gettext("Correct your own details on the page Community."),
        "amount": gettext("Settle this amount by hand."),
        "customer": gettext("Enter the home's customer again, so that a second person can approve the IBAN."),
        "erased": gettext("Settle this amount by hand."),
        "account": gettext("The home has spent this money on the ledger. It is paid out once it is back."),
        "mark-paid": gettext(
            "It pays back an invoice that was marked as paid. Check that this money has come."
        ),
        "restore": gettext(
            "Held since the restore. Look in your online banking whether the bank has got it."
        ),
    }
