"""Import and export of homes: staff upload a table, preview its changes, and confirm."""

from contextlib import suppress
from typing import Final

import msgspec
from flask import Blueprint, Response, g, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue
from markupsafe import Markup

from market.meter_files.reader_process import ReaderAway
from market.meter_files.tables.code_pages import CODE_PAGES, UnclearEncoding
from market.meter_files.tables.table import DataError
from market.office.cells import CellProblem
from market.office.current_day import market_now_s
from market.office.customers.home_table import HEADINGS, MAX_ROWS, HomeTable, read_home_table
from market.office.homes.importing import ImportResult, Remark, export_homes, import_homes, template
from market.office.homes.roster import METERS
from market.portal.console.words import ConsoleError
from market.portal.context import the_account, the_author, the_portal
from market.portal.home.visits import CUSTOMER, note_visits
from market.portal.language import gettext, language, translated
from market.portal.office.uploads import LARGEST_MB, uploaded
from market.portal.remedy_links import link_to
from market.portal.responses import PageResponse, download, show
from market.readings.inbox import take_again
from market.users.permissions import PRICES
from wattloom.messages import Message, Remedy, join_messages

bp = Blueprint("importing", __name__)

SHOWN: Final = 500
"""Rows of each list in a preview; the command prints all."""


class ImportPage(msgspec.Struct, frozen=True, kw_only=True):
    """The columns that a file of homes may have, and its limits."""

    columns: list[str] = msgspec.field(default_factory=lambda: list(HEADINGS))
    most_rows: int = MAX_ROWS
    largest_mb: int = LARGEST_MB


@bp.get("/office/import", endpoint="show")
@bp.get("/office/import.json", endpoint="as_json")
def form() -> PageResponse[ImportPage]:
    """Ask for a file of homes."""
    return show("import.html", ImportPage())


@bp.post("/office/import")
def upload() -> ResponseReturnValue:
    """Preview a file's changes, or apply them if the request has the digest of that preview."""
    sent = uploaded()
    encoding = request.form.get("encoding", "")
    if encoding and encoding not in CODE_PAGES:
        raise ConsoleError(gettext("Choose one of the answers."))
    try:
        with sent.as_file() as file:
            table = read_home_table(
                file, by_point=the_portal().town.mode.has_metering_points, encoding=encoding
            )
    except UnclearEncoding as question:
        offers = [(name, translated(CODE_PAGES[name]), names) for name, names in question.names.items()]
        return render_template("import.html", figures=ImportPage(), upload=sent, offers=offers), 422
    except (CellProblem, DataError) as fault:
        why = translated(fault.message) if isinstance(fault, CellProblem) else _unreadable(fault)
        return render_template("import.html", figures=ImportPage(), problem=f"{sent.name}: {why}"), 422
    except ReaderAway as away:
        return render_template("import.html", figures=ImportPage(), problem=translated(away)), 503
    result = preview_or_apply(table)
    page = render_template("import.html", figures=ImportPage(), result=result, upload=sent, most=SHOWN)
    return page, status_of(result)


@bp.get("/office/import/template.csv")
def template_as_csv() -> Response:
    """Return an empty table to fill in."""
    by_point = the_portal().town.mode.has_metering_points
    return download(template(separator=separator(), by_point=by_point), "homes-template.csv", "text/csv")


@bp.get("/office/homes.csv")
def export() -> Response:
    """Return all homes and customers; each home sees this as a visit."""
    portal = the_portal()
    data = export_homes(portal.town, portal.records, separator=separator())
    note_visits([each.home for each in portal.records.households()], CUSTOMER)
    return download(data, "homes.csv", "text/csv")


def preview_or_apply(table: HomeTable) -> ImportResult:
    """Return the changes that a table makes; apply them if the form confirms a preview."""
    digest = request.form.get("digest")
    skips = "skip_bad_rows" in request.form
    return import_table(table, apply=digest is not None, digest=digest, skip_bad_rows=skips)


def import_table(
    table: HomeTable, *, apply: bool, digest: str | None = None, skip_bad_rows: bool = False
) -> ImportResult:
    """Call `import_homes` as the request's author.

    Meter files that have waited for these changes are then read again, and `g.files_read` has their names.
    """
    portal = the_portal()
    result = import_homes(
        portal.town,
        portal.records,
        table,
        today=portal.today(),
        now_s=market_now_s(portal.town, portal.records),
        apply=apply,
        skip_bad_rows=skip_bad_rows,
        digest=digest,
        say=translated,
        by=the_author(),
        may_set_prices=PRICES.is_met_by(the_account().permissions),
    )
    columns = {field.column for each in (*result.new, *result.changed) for field in each.fields}
    if (
        result.is_applied
        and not portal.town.mode.has_metering_points
        and columns & {*METERS, "connection_kw"}
    ):
        with suppress(ReaderAway):  # the change is saved, and the service reads the files later
            g.files_read = take_again(portal.town, portal.records, has_new_meters=bool(columns & {*METERS}))
    return result


def to_saved_home(name: str, result: ImportResult) -> ResponseReturnValue:
    """Redirect to the page of a home, which then says whether a form has changed anything."""
    saved = int(bool(result.new or result.changed))
    files = len(g.get("files_read", ())) or None
    return redirect(url_for("office.customer.show", name=name, saved=saved, files=files), code=303)


def status_of(result: ImportResult) -> int:
    """Return the HTTP status code for a preview or an import."""
    if result.is_applied:
        return 200
    if result.faults:
        return 422
    return 409 if "digest" in request.form else 200


def separator() -> str:
    """Return the CSV separator that spreadsheets expect in the user's language."""
    return ";" if language() == "de" else ","


@bp.app_template_global()
def column_name(column: str) -> str:
    """Return the display name of a column of the table of homes."""
    names = {
        "meter": gettext("Meter ID"),
        "metering_point": gettext("Metering point"),
        "feed_in_meter": gettext("Feed-in meter ID"),
        "connection_kw": gettext("Connection limit in kW"),
        "since": gettext("First day"),
        "resident_since": gettext("Has lived there since"),
        "until": gettext("Last day"),
        "name": gettext("Name"),
        "address": gettext("Postal address"),
        "country": gettext("Country code"),
        "language": gettext("Language of invoices"),
        "email": gettext("E-mail address"),
        "iban": "IBAN",
        "bic": "BIC",
        "account_holder": gettext("Account holder"),
        "town_for_bank": gettext("Town, for banks outside the EEA"),
        "mandate_reference": gettext("Mandate reference"),
        "mandate_signed_on": gettext("Mandate signed on"),
        "mandate_last_used_on": gettext("Last debit by an earlier system"),
        "customer_number": gettext("Customer or member number"),
        "logo": gettext("Logo"),
        "opening_text": gettext("Opening text"),
        "closing_text": gettext("Closing text"),
        "legal_footer": gettext("Legal notices"),
        "portal_url": gettext("Address of this portal"),
        "vat_id": gettext("VAT ID"),
        "owes_vat": gettext("Owes VAT on sold energy"),
        "vat_since": gettext("VAT status since"),
        "vat_treatment": gettext("VAT on the energy that it gives"),
        "vat_treatment_since": gettext("This VAT from the first of a month"),
        "vat_treatment_before": gettext("VAT before that"),
        "member_tariff": gettext("The member's tariff"),
        "member_tariff_since": gettext("This tariff from the first of a month"),
        "member_tariff_before": gettext("Tariffs before that"),
        "tariff": gettext("Tariff"),
        "feed_in_cents_per_kwh": gettext("Own feed-in price, cents per kWh"),
        "shares": gettext("Shares and trades with neighbours"),
        "tariff_since": gettext("These prices from"),
        "tariff_before": gettext("Tariffs before that"),
        "joining_fee_paid": gettext("Joining fee paid elsewhere"),
        "direction": gettext("Direction"),
        "mail_host": gettext("Mail server"),
        "mail_port": gettext("Port"),
        "mail_security": gettext("Encryption"),
        "mail_user": gettext("User name"),
        "mail_password": gettext("Password"),
        "mail_sender": gettext("Sender's address"),
        "mail_invoices_from": gettext("Send new invoices and reminders from this day on"),
        "contact": gettext("Contact"),
        "creditor_id": gettext("Creditor ID"),
        "qr_iban": "QR-IBAN",
        "pay_within_days": gettext("Days until an invoice is due"),
        "notice_days": gettext("Days of notice before a direct debit"),
        "invoice_prefix": gettext("Prefix of invoice numbers"),
        "credit_note_prefix": gettext("Prefix of credit note numbers"),
        "complaints": gettext("Where members can complain"),
        "vat_treatments": gettext("VAT of the community"),
        "town": gettext("Town, for banks outside the EEA"),
        "carry_below_cents": gettext("Corrections below this many cents wait for the next invoice"),
        "payouts_in_chf": gettext("Payouts in francs"),
        "former_meters": gettext("Former meter"),
        "way": gettext("Sent by"),
        "user": gettext("Account"),
        "link": gettext("Open link"),
        "invited_by": gettext("Invited by"),
        "meter_file": gettext("Meter file"),
        "read_as": gettext("Read as"),
        "uploaded_bytes": gettext("Bytes uploaded"),
        "late_correction": gettext("Late correction"),
        "changed_days": gettext("Days changed"),
        "certified_meter": gettext("Certified meter"),
        "distrust_from": gettext("Signed readings are void from"),
        "invoice_period": gettext("Invoice period"),
        "instalment": gettext("Monthly instalment, with VAT"),
        "amount": gettext("Amount"),
        "transfer": gettext("ID of the transfer"),
        "paid_by": gettext("Paid by"),
        "month": gettext("Month"),
        "role": gettext("Role"),
        "backup_made": gettext("Backup made on"),
        "token": gettext("API token"),
        "request": gettext("Request"),
        "decision": gettext("Decision"),
        "permissions": gettext("Permissions"),
        "lost_account": gettext("The link resets the account"),
        "agent": gettext("Key of the agent"),
        "agent_orders": gettext("The agent places orders"),
        "manufacturers": gettext("Trusted manufacturers"),
        "certificate": gettext("Certificate's fingerprint"),
        "authority": gettext("Authority's fingerprint"),
        "keys_end": gettext("Certificates end on"),
        "taken_back": gettext("Acts through the market's key again"),
        "joined_with": gettext("Shares its account with"),
        "action": gettext("Action"),
        "invoices": gettext("Invoices"),
        "movements": gettext("Bank movements"),
        "bank_file": gettext("Bank file"),
        "document": gettext("Document"),
        "inside_cents_per_kwh": gettext("Price of the community's own energy"),
        "meter_weights": gettext("Weights"),
        "mail_sender_name": gettext("Sender's name"),
        "mail_text": gettext("Text of the e-mail"),
        "earlier_prices": gettext("Earlier prices of the community's own energy"),
        "inside_percent": gettext("Price of the community's own energy") + ", %",
        "corrected_price": gettext("Corrected price"),
        "corrects_example": gettext("Invoices at the example's prices are corrected"),
        "rounds": gettext("Rounds of the sharing key"),
        "sharing_part": gettext("Fixed part in the sharing key"),
        "programme": gettext("Programme"),
        "group": gettext("Group"),
        "start": gettext("Start"),
        "end": gettext("End"),
        "minutes": gettext("Minutes"),
        "kw": "kW",
        "import_kw": gettext("Import limit, kW"),
        "export_kw": gettext("Export limit, kW"),
        "test": gettext("Test"),
        "meter_fees": gettext("Fee per metering point and month"),
        "joining_fees": gettext("Joining fee"),
        "shared_fees": gettext("Monthly fee that all members share"),
        "discounts": gettext("Discount on received energy"),
        "grid_prices": gettext("Grid operator's price"),
        "tariffs": gettext("Further tariffs"),
        "vat_percent": gettext("VAT in percent"),
        "earlier_vat": gettext("VAT before that"),
        "includes_suppliers_vat": gettext("Prices include the supplier's VAT"),
        "confirmed_cents": gettext("Confirmed prices"),
        "bill_both_registers": gettext("Import and export are billed separately"),
        "valid_from": gettext("First day"),
        "valid_until": gettext("Last day"),
        "source": gettext("Source"),
        "currency": gettext("Currency"),
        "time_zone": gettext("Time zone"),
    }
    return names.get(column, column)


def _unreadable(fault: DataError) -> str:
    remedy = Message("save it again as CSV or xlsx") if fault.line is None else fault.remedy
    return translated(join_messages([fault.within_file(), remedy]))


@bp.app_template_global()
def remedy_link(remark: Remark) -> Markup:
    """Return a link to the form that solves a problem of an import; empty if there is none."""
    home = {"name": remark.home}
    remedies = {"community": Remedy("Community", page="office.community.show")}
    # The home may be a new one from another row of the same file.
    if remark.home and the_portal().records.household(remark.home) is not None:
        remedies |= {
            "move": Remedy("Enter a move", page="office.moves.move", arguments=home),
            "change-meter": Remedy("Change a meter", page="office.moves.meter", arguments=home),
            "points": Remedy("Change metering points", page="office.members.points", arguments=home),
            "customer": Remedy("Change the customer", page="office.customer.show", arguments=home),
        }
    link = link_to(remedies.get(remark.remedy))
    return Markup("· {}").format(link) if link else link
