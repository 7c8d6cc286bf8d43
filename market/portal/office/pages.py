"""The office's pages and its guard. A new page is a blueprint here, and a line in `permissions.NEEDED`."""

from typing import Final

from flask import Blueprint, g
from flask.typing import ResponseReturnValue
from werkzeug.exceptions import RequestEntityTooLarge

from market.billing.bills.key import BillingError
from market.office.approval_requests.store import ApprovalNeeded
from market.office.customers.lookup import customers_in_file
from market.portal.console.ledger import unanswered
from market.portal.console.pages import refusal
from market.portal.console.words import ConsoleError
from market.portal.context import the_portal
from market.portal.customer_names import customer_name, home_label
from market.portal.language import gettext
from market.portal.office import (
    accounts,
    approvals,
    backup,
    bank,
    bank_files,
    certified_meters,
    changes,
    community,
    customer,
    documents,
    grid_fee,
    held_readings,
    importing,
    invitations,
    invoices,
    late_corrections_page,
    letters,
    mail_settings,
    members,
    moves,
    other_meters,
    price_correction,
    prices,
    readings,
    split,
    tariff,
    tokens,
    users,
)
from market.portal.office.message_words import for_clerks
from market.portal.office.uploads import is_upload, limit_request, too_large
from market.portal.people.access import require_office
from market.portal.remedy_links import link_to, with_remedy
from market.storage.records.points import MeteringPoint
from network.client import ClientError
from wattloom.errors import WattloomError
from wattloom.messages import message_of

PAGES: Final[tuple[Blueprint, ...]] = (
    community.bp,
    customer.bp,
    members.bp,
    moves.bp,
    readings.bp,
    split.bp,
    certified_meters.bp,
    importing.bp,
    other_meters.bp,
    backup.bp,
    invitations.bp,
    invoices.bp,
    documents.bp,
    held_readings.bp,
    late_corrections_page.bp,
    bank.bp,
    bank_files.bp,
    prices.bp,
    price_correction.bp,
    tariff.bp,
    grid_fee.bp,
    letters.bp,
    mail_settings.bp,
    accounts.bp,
    users.bp,
    tokens.bp,
    changes.bp,
    approvals.bp,
)

bp = Blueprint("office", __name__, template_folder="templates")
bp.before_request(require_office)
bp.before_request(limit_request)
bp.register_error_handler(ApprovalNeeded, approvals.show_request)
bp.add_app_template_filter(with_remedy)
bp.add_app_template_filter(for_clerks)
bp.add_app_template_global(link_to)
bp.add_app_template_global(customer_name)
bp.add_app_template_global(home_label)
for page in PAGES:
    bp.register_blueprint(page)


@bp.app_template_global()
def community_name() -> str:
    """Return the name on the community's invoices; empty while it is not entered or cannot be read."""
    try:
        written = customers_in_file(the_portal().town)
    except BillingError:
        return ""
    return written.utility.name if written else ""


@bp.app_template_global()
def metering_points(home: str) -> list[MeteringPoint]:
    """Return a member's metering points."""
    return the_portal().records.points().get(home, [])


@bp.errorhandler(ClientError)
def _ledger_away(error: ClientError) -> ResponseReturnValue:
    return refusal(unanswered(error), 503)


@bp.errorhandler(WattloomError)
def _refused(error: WattloomError) -> ResponseReturnValue:
    return refusal(message_of(error), 422)


@bp.errorhandler(ConsoleError)
def _explain(error: ConsoleError) -> ResponseReturnValue:
    return refusal(str(error), error.status)


@bp.errorhandler(RequestEntityTooLarge)
def _too_large(error: RequestEntityTooLarge) -> ResponseReturnValue:
    if g.get("account") is None:  # the console's page, with its menu, is only for those who have signed in
        return error
    if is_upload():
        return _explain(too_large())
    return _explain(ConsoleError(gettext("The form is too large. Send fewer entries at once."), 413))
