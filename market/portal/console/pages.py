"""The console's pages and its guard. A new page is a blueprint here, and a line in `navigation.py`."""

from typing import Final

from flask import Blueprint, jsonify, render_template, request
from flask.typing import ResponseReturnValue

from market.portal.console import (
    block_list,
    charters,
    contracts,
    escrow,
    explorer,
    grid,
    key_history,
    network,
    organisations,
    overview,
    proposals,
    savings,
    session,
    utilities,
    voting,
    words,
)
from market.portal.console.ledger import unanswered
from market.portal.console.navigation import console_navigation
from market.portal.console.words import ConsoleError
from market.portal.form_results import refuse_in_form
from market.portal.people.access import require_office
from market.portal.remedy_links import with_remedy
from network.client import ClientError
from wattloom.messages import Text, message_of

PAGES: Final = (
    overview.bp,
    savings.bp,
    network.bp,
    explorer.bp,
    key_history.bp,
    session.bp,
    block_list.bp,
    contracts.bp,
    escrow.bp,
    organisations.bp,
    utilities.bp,
    charters.bp,
    proposals.bp,
    voting.bp,
    grid.bp,
)

bp = Blueprint("console", __name__, template_folder="templates")
bp.before_request(require_office)
for page in PAGES:
    bp.register_blueprint(page)
for word in words.WORDS:
    bp.add_app_template_global(word)
bp.add_app_template_global(console_navigation)


@bp.errorhandler(ClientError)
def _ledger_away(error: ClientError) -> ResponseReturnValue:
    return refusal(unanswered(error), 503)


@bp.errorhandler(ConsoleError)
def _explain(error: ConsoleError) -> ResponseReturnValue:
    return refusal(message_of(error), error.status)


def refusal(problem: Text, status: int) -> ResponseReturnValue:
    """Return an error for operators, as HTML or JSON. A browser is shown a form's error in that form."""
    if request.path.endswith(".json"):
        return jsonify(error=str(problem)), status
    refuse_in_form(with_remedy(problem))
    return render_template("refusal.html", problem=problem), status
