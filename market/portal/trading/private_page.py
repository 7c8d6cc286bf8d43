"""The routes of private trades that only the portal has: their figures, and paying for a purse."""

from flask import Blueprint, redirect, request, url_for
from flask.blueprints import BlueprintSetupState
from flask.typing import ResponseReturnValue

from chaincode.api import AlreadyExists
from chaincode.escrow.statements import purpose_of
from market.portal import signing
from market.portal.context import own_household, the_portal
from market.portal.form_fields import FormError
from market.portal.formats import money
from market.portal.home import custody
from market.portal.language import gettext
from market.portal.people.passwords import require_password
from market.portal.responses import PageResponse, show
from market.portal.signing import ContractCall
from market.portal.trading.desk_figures import SITE, the_site
from market.portal.trading.private_trades import PrivateTrades, asked_order, portal_site, private_figures
from market.portal.trading.trades_page import render_trades
from market.service.private_trading import desk_of
from network.client import ClientError, Refused

bp = Blueprint("private_trades", __name__)

bp.add_url_rule("/market/private", "show", render_trades)


@bp.get("/market/private.json", endpoint="as_json")
def private_trades() -> PageResponse[PrivateTrades]:
    """Show neighbours' offers, and the home's negotiated trades with their state."""
    return show("trades.html", private_figures(the_site()))


@bp.post("/market/private/purse")
def confirm_purse() -> ResponseReturnValue:
    """Pay for the purse that the agent has ordered, with the home's key in the portal or the browser."""
    portal = the_portal()
    household = own_household()
    home = household.home
    asked = asked_order(portal, household)
    if asked is None or request.form.get("order", order_id := purpose_of(asked.order)) != order_id:
        raise FormError(gettext("Your agent does not need this purse any more."))
    call = ContractCall("escrow:order_purses", asked.order)
    browser = custody.custody_of(portal, home).browser
    if "confirmed" not in request.form:
        sentence = gettext(
            "%(amount)s go from your account into a purse.", amount=money(asked.order.total_nano)
        )
        return signing.ask_to_confirm(call, browser, gettext("Confirm the purse"), [sentence], order=order_id)
    if browser is None:
        require_password()
        transaction = signing.signed_by_portal(call, portal.town.member(home))
    else:
        transaction = signing.signed_by_browser(call, browser)
    try:
        signing.send(transaction)
    except Refused as refusal:
        if refusal.code != AlreadyExists.code:
            raise
    desk_of(portal.town, home).ask_to_order(custody.agent_client_id(portal, household), None)
    return redirect(url_for("private_trades.show"), code=303)


@bp.errorhandler(ClientError)
@bp.errorhandler(FormError)
def refuse(error: ClientError | FormError) -> ResponseReturnValue:
    """Say why a purse was not paid for."""
    return render_trades(signing.problem_of(error)), 422


@bp.record_once
def _attach(state: BlueprintSetupState) -> None:
    state.app.extensions[SITE] = portal_site
