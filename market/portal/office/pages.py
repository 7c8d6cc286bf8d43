"""The office's pages and its guard. A new page is a blueprint here."""

from typing import Final

from flask import Blueprint, request
from flask.typing import ResponseReturnValue
from werkzeug.exceptions import RequestEntityTooLarge

from market.portal.console.ledger import unanswered
from market.portal.console.pages import refusal
from market.portal.console.words import Problem
from market.portal.office import bank, bank_files, customer, importing, invitations, invoices, moves, readings
from market.portal.office.uploads import LONGEST_UPLOAD, too_large
from market.portal.people.access import require_office
from network.client import ClientError
from wattloom.errors import WattloomError

PAGES: Final[tuple[Blueprint, ...]] = (
    customer.bp,
    moves.bp,
    readings.bp,
    importing.bp,
    invitations.bp,
    invoices.bp,
    bank.bp,
    bank_files.bp,
)

bp = Blueprint("office", __name__, template_folder="templates")
bp.before_request(require_office)
for page in PAGES:
    bp.register_blueprint(page)


@bp.before_request
def _allow_uploads() -> None:
    request.max_content_length = request.max_form_memory_size = LONGEST_UPLOAD


@bp.errorhandler(ClientError)
def _ledger_away(error: ClientError) -> ResponseReturnValue:
    return refusal(unanswered(error), 503)


@bp.errorhandler(WattloomError)
def _refused(error: WattloomError) -> ResponseReturnValue:
    return refusal(str(error), 422)


@bp.errorhandler(Problem)
def _explain(error: Problem) -> ResponseReturnValue:
    return refusal(str(error), error.status)


@bp.errorhandler(RequestEntityTooLarge)
def _too_large(_error: RequestEntityTooLarge) -> ResponseReturnValue:
    return _explain(too_large())
