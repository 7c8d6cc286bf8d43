"""The page on which a family sees and changes its postal address, e-mail address and bank account."""

from typing import Final

import msgspec
import stdnum.iban
from flask import Blueprint, abort, current_app, redirect, request, url_for
from flask.typing import ResponseReturnValue
from itsdangerous import BadData, URLSafeTimedSerializer
from werkzeug.exceptions import ServiceUnavailable

from market.billing.bills.key import BillingError
from market.billing.customers import Customer, Mandate
from market.office.approvals import own_details
from market.office.customers.lookup import customer_of, customers_in_file
from market.office.homes.importing import ImportResult
from market.office.mail import MailError
from market.portal.context import own_household, the_account, the_portal
from market.portal.form_fields import FormError
from market.portal.form_results import refuse_in_form
from market.portal.language import gettext, translated
from market.portal.notices.page import send_link
from market.portal.office.importing import column_name
from market.portal.people.passwords import require_password
from market.portal.responses import PageResponse, show
from market.storage.records.change_log import ChangeSubject, LoggedChange
from market.users.subscriptions import CONFIRM_WITHIN_S
from market.users.user_accounts import Role
from wattloom.logs import log

bp = Blueprint("details", __name__)

SALT: Final = "new e-mail address"


class OwnDetails(msgspec.Struct, frozen=True, kw_only=True):
    """What the utility has stored about a home's customer.

    Fields
    ------
    name : empty if the utility has entered no customer yet
    requested_iban : a new IBAN that waits for the utility's approval
    utility, contact : whom to ask for other changes
    creditor_id : the utility's SEPA creditor ID; empty if it collects no direct debits
    """

    name: str
    address: tuple[str, ...]
    email: str
    iban: str
    account_holder: str
    mandate: Mandate | None
    requested_iban: str
    utility: str
    contact: list[str]
    creditor_id: str


@bp.before_request
def _residents_only() -> None:
    if the_account().role is not Role.HOME:
        abort(403)


@bp.get("/account/details", endpoint="show")
@bp.get("/account/details.json", endpoint="as_json")
def details() -> PageResponse[OwnDetails]:
    """Show the home's postal address, e-mail address and bank account; only to its residents."""
    return _page()


@bp.post("/account/details/address")
def change_address() -> ResponseReturnValue:
    """Change the postal address of invoices and letters."""
    require_password()
    address = request.form.get("address", "").replace("\r\n", "\n").strip()
    if not address:
        raise FormError(gettext("Give the street in one line, and the postcode and town in the next."))
    # The line break keeps a line with a comma whole. Banks then take the town from the new last line.
    _change({"address": f"{address}\n", "town_for_bank": ""})
    return _done("address")


@bp.post("/account/details/email")
def ask_for_email() -> ResponseReturnValue:
    """Send a link to a new e-mail address. The address changes only when that link is used."""
    mail = the_portal().town.mail or abort(404)
    require_password()
    preview = _change({"email": request.form.get("email", "")}, apply=False)
    address = next((field.after for home in preview.changed for field in home.fields), "")
    if not address:
        raise FormError(gettext("Give a new e-mail address, such as name@example.org."))
    link = url_for(".show", code=_email_codes().dumps(address), _external=True)
    text = gettext("Open this link within a day to get your invoices here. If you did not ask, do nothing.")
    try:
        send_link(mail, address, text, link)
    except MailError as error:
        log.warning("a link is not sent", reason=str(error))
        problem = gettext("The e-mail could not be sent. Check the address, or try again later.")
        raise FormError(problem) from error
    return _done("link")


@bp.post("/account/details/email/confirm")
def confirm_email() -> ResponseReturnValue:
    """Change the e-mail address to the one that the link's `code` was sent to."""
    if not (address := _email_of(request.form.get("code", ""))):
        raise FormError(gettext("This link is used, too old, or of another account. Ask for a new one."))
    _change({"email": address})
    return _done("email")


@bp.post("/account/details/bank")
def ask_for_bank_account() -> ResponseReturnValue:
    """Ask the utility to approve a new bank account. A home that has a `mandate` must give a new one."""
    portal = the_portal()
    form = request.form
    require_password()
    known = _details()
    gives_mandate = "mandate" in form and bool(known.creditor_id)
    if known.mandate and known.creditor_id and not gives_mandate:
        raise FormError(gettext("Tick the new mandate, because your present one names the old account."))
    iban, holder, bic = (form.get(name, "") for name in ("iban", "account_holder", "bic"))
    cells = own_details.bank_cells(iban, holder, bic, mandate_on=portal.today() if gives_mandate else None)
    preview = _change(cells, apply=False)
    changed = {field.column: field.after for home in preview.changed for field in home.fields}
    if not changed.get("iban"):
        raise FormError(gettext("Give the IBAN of your new account."))
    own_details.request_bank_account(portal.records, the_account().home, cells, preview)
    return _done("bank")


@bp.post("/account/details/bank/withdraw")
def withdraw_bank_account() -> ResponseReturnValue:
    """Withdraw the request for a new bank account."""
    own_details.withdraw_bank_account(the_portal().records, the_account().home)
    return _done("withdrawn")


@bp.errorhandler(FormError)
def _refuse(error: FormError) -> ResponseReturnValue:
    refuse_in_form(str(error))
    return _page(problem=str(error)), 422


@bp.errorhandler(BillingError)
def _file_damaged(error: BillingError) -> ResponseReturnValue:
    """Tell a family nothing of a mistake in `customers.yaml`, because it may quote a neighbour's data."""
    log.error("a family's details cannot be read", reason=str(error))
    return current_app.handle_http_exception(ServiceUnavailable())


def _change(cells: dict[str, str], *, apply: bool = True) -> ImportResult:
    """Change or preview the customer's cells; raise `FormError` if they cannot be used."""
    portal = the_portal()
    home = own_household().home
    if _customer() is None:
        abort(404)
    if not portal.detail_changes.allows(home):
        raise FormError(gettext("You have asked for many changes. Try again in an hour."))
    portal.records.require_writable()
    result = own_details.change_details(
        portal.town, portal.records, home, cells, today=portal.today(), say=translated, apply=apply
    )
    if result.faults:
        fault = result.faults[0]
        raise FormError(f"{column_name(fault.column)}: {fault.sentence}")
    return result


def _email_codes() -> URLSafeTimedSerializer:
    """Return the signer of links. They end when the address changes, and with the account's sessions."""
    account = the_account()
    # The address alone would not do, because it may be changed back.
    with the_portal().records.change_log() as changes:
        entries = changes.entries(home=account.home)
    changed = [entry.number for entry in entries if _changes_email(entry)]
    state = [account.home, account.name, account.sessions, _details().email, changed[:1]]
    salt = msgspec.json.encode([SALT, *state])
    return URLSafeTimedSerializer(current_app.config["SECRET_KEY"], salt=salt)


def _changes_email(entry: LoggedChange) -> bool:
    return entry.subject is ChangeSubject.CUSTOMER and any(each.column == "email" for each in entry.fields)


def _email_of(code: str) -> str:
    """Return the address to which a link's code was sent; empty if the code is not valid."""
    try:
        return str(_email_codes().loads(code, max_age=CONFIRM_WITHIN_S))
    except BadData:
        return ""


def _customer() -> Customer | None:
    return customer_of(the_portal().town, the_portal().records, own_household().home)


def _details() -> OwnDetails:
    portal = the_portal()
    customer = _customer() or Customer(name="")
    written = customers_in_file(portal.town)
    utility = written.utility if written else None
    requested = own_details.requested_bank_account(portal.records, the_account().home)
    return OwnDetails(
        name=customer.name,
        address=customer.address,
        email=customer.email,
        iban=stdnum.iban.format(customer.iban),
        account_holder=customer.account_holder or customer.name,
        mandate=customer.mandate,
        requested_iban=stdnum.iban.format(requested.cells["iban"]) if requested else "",
        utility=utility.name if utility else portal.town.settings.organisation,
        contact=list(filter(None, (*utility.address, utility.contact))) if utility else [],
        creditor_id=utility.creditor_id if utility else "",
    )


def _page(problem: str = "") -> PageResponse[OwnDetails]:
    new_email = _email_of(request.args["code"]) if "code" in request.args else None
    has_mail = the_portal().town.mail is not None
    return show("details.html", _details(), problem=problem, new_email=new_email, has_mail=has_mail)


def _done(change: str) -> ResponseReturnValue:
    return redirect(url_for(".show", done=change), code=303)
