"""Requests for energy from neighbours, and answers to them, which the contract calls offers."""

from datetime import date
from typing import TypeVar

import msgspec
from flask import Blueprint, abort, redirect, request, url_for
from flask.typing import ResponseReturnValue

from chaincode.api import Record
from chaincode.auction.messages import OfferRef, PlaceOffer, RequestEnergy, RequestRef
from chaincode.auction.records import Offer, Request, RequestStatus, Side
from market.portal import signing
from market.portal.context import own_household, the_portal
from market.portal.form_fields import FormError, read_price
from market.portal.formats import cent_price
from market.portal.language import gettext
from market.portal.responses import PageResponse, show
from market.portal.trading import order_forms
from market.portal.trading.books import ledger_now_s, open_slots
from market.portal.trading.desk_wording import decimals
from market.portal.trading.page import render_market
from market.portal.trading.request_board import RequestBoard, offers_s, request_board
from market.portal.trading.trades_page import render_trades
from market.service.order_books import find_misfit
from market.units import NANO, WH_PER_KWH
from network.client import ClientError, Refused

bp = Blueprint("requests", __name__)

RecordT = TypeVar("RecordT", bound=Record)

bp.add_url_rule("/market/requests", "show", render_trades)


@bp.get("/market/requests.json", endpoint="as_json")
def board() -> PageResponse[RequestBoard]:
    """Show the home's requests with their offers and results, and its neighbours' open requests."""
    return show("trades.html", request_board(the_portal(), own_household()))


@bp.post("/market/requests")
def publish() -> ResponseReturnValue:
    """Show what a request can cost, and publish it once the user confirms."""
    portal = the_portal()
    household = own_household()
    settings = portal.town.settings
    start_s = request.form.get("slot", 0, type=int)
    with signing.client_of(portal.town.member("auditor")) as client:
        if start_s not in open_slots(portal, household, ledger_now_s(portal, client) + offers_s(portal)):
            raise FormError(_reason("TOO_LATE_TO_BID"))
        if find_misfit(client, settings, start_s):
            raise FormError(_reason("NO_TARIFF"))
    sharing = order_forms.sharing_in(portal, start_s)
    price = read_price("price")
    if order_forms.takes_suggestion() and sharing is not None:
        price = sharing.cautious().buy_nano_per_wh * WH_PER_KWH / NANO
    draft = order_forms.read_draft(portal, household, start_s, Side.BUY, price)
    prices = portal.book_prices(start_s)
    if draft.price_nano_per_wh < (lowest := int(prices.feed_in[0] + prices.neighbours[0])):
        raise FormError(
            gettext(
                "No neighbour may answer at this price. With the grid fee, the lowest is %(price)s.",
                price=cent_price(lowest),
            )
        )
    need = RequestEnergy(
        market_id=settings.market_id,
        start_s=start_s,
        duration_s=settings.slot_s,
        need_wh=draft.energy_wh,
        offers_s=offers_s(portal),
        max_price_nano_per_wh=draft.price_nano_per_wh,
    )
    call = signing.ContractCall("auction:request_energy", need)
    if "confirmed" not in request.form:
        grid = int(prices.utility[0])
        return order_forms.ask_to_confirm(
            "request.html",
            call,
            draft,
            need=need,
            grid_nano_per_wh=grid,
            buys_rest=settings.market_id == settings.organisation and grid >= 0,
        )
    order_forms.send_confirmed(call, Request)
    return redirect(url_for("trades.show", done="published"), code=303)


@bp.post("/market/requests/offer")
def offer() -> ResponseReturnValue:
    """Show what an offer for a neighbour's request can cost, and place it once the user confirms."""
    portal = the_portal()
    household = own_household()
    ref = _read_reference(RequestRef)
    settings = portal.town.settings
    with signing.client_of(portal.town.member("auditor")) as client:
        asked = client.evaluate("auction:read_request", ref, Request)
        now_s = ledger_now_s(portal, client)
    if asked.party_id == portal.town.party(household.home):
        raise FormError(_reason("OWN_REQUEST"))
    if asked.status is not RequestStatus.BIDDING or asked.until_s < now_s:
        raise FormError(_reason("BIDDING_CLOSED"))
    if not household.takes_part(settings.calendar.day(asked.start_s)):
        raise FormError(gettext("Your home does not take part on that day."))
    draft = order_forms.read_draft(portal, household, asked.slot_start_s, Side.SELL, read_price("price"))
    if draft.price_nano_per_wh > (highest := asked.max_price_nano_per_wh - asked.fee_nano_per_wh):
        raise FormError(gettext("Your neighbour pays at most %(price)s.", price=cent_price(highest)))
    if draft.energy_wh > asked.need_wh:
        need = f"{decimals(asked.need_wh / WH_PER_KWH)} kWh"  # a rounded figure may be above the limit
        raise FormError(gettext("Your neighbour needs only %(energy)s.", energy=need))
    terms = PlaceOffer(
        **msgspec.structs.asdict(ref), energy_wh=draft.energy_wh, price_nano_per_wh=draft.price_nano_per_wh
    )
    call = signing.ContractCall("auction:place_offer", terms)
    if "confirmed" not in request.form:
        return order_forms.ask_to_confirm("request_offer.html", call, draft)
    placed = order_forms.send_confirmed(call, Offer)
    # A confirmation that is sent again gets the ledger's first answer, whatever has happened since.
    is_withdrawn = _is_withdrawn(OfferRef(**msgspec.structs.asdict(ref), offer_id=placed.offer_id))
    return redirect(url_for("trades.show", done="answer-withdrawn" if is_withdrawn else "answered"), code=303)


def _is_withdrawn(offer: OfferRef) -> bool:
    """Tell whether the ledger has forgotten an offer; False if it does not answer."""
    try:
        with signing.client_of(the_portal().town.member("auditor")) as client:
            client.evaluate("auction:read_offer", offer, Offer)
    except ClientError as error:
        return isinstance(error, Refused) and error.code == "NOT_FOUND"
    return False


@bp.post("/market/requests/withdraw")
def withdraw() -> ResponseReturnValue:
    """Withdraw one of the home's offers."""
    ref = _read_reference(OfferRef, offer_id=request.form.get("offer", ""))
    title = gettext("Withdraw your answer")
    call = signing.ContractCall("auction:withdraw_offer", ref)
    question = order_forms.withdraw(call, title, ("slot", "request", "offer"))
    return question or redirect(url_for("trades.show", done="answer-withdrawn"), code=303)


@bp.post("/market/requests/agent")
def choose_answers() -> ResponseReturnValue:
    """Let the agent answer requests if the box is ticked, and else none."""
    answers = "agent_answers" in request.form or msgspec.UNSET
    the_portal().records.change_household(own_household().home, agent_answers=answers)
    return redirect(url_for("trades.show", done="saved"), code=303)


@bp.app_template_global()
def has_traded_by_request(day: date) -> bool:
    """Tell whether a request or an offer for one has traded energy for the home on a day."""
    portal = the_portal()
    return any(
        portal.views.request_trades(portal.town.party(own_household().home), portal.slots_of(day)).energy_wh
    )


@bp.errorhandler(ClientError)
@bp.errorhandler(FormError)
def explain(error: ClientError | FormError) -> ResponseReturnValue:
    """Say why a request or an offer was not made."""
    problem = _reason(error.code) if isinstance(error, Refused) else signing.problem_of(error)
    render = render_trades if request.endpoint == "requests.withdraw" else render_market
    return render(problem), 422


def _reason(code: str) -> str:
    """Say in words why the ledger refuses a request or an offer."""
    closed = gettext("This request takes no more answers.")
    if request.endpoint == "requests.withdraw":
        closed = gettext("It is too late to withdraw this answer. If it is taken, it is binding.")
    reasons = {
        "TOO_LATE_TO_BID": gettext("This time is too near for neighbours to answer. Choose a later one."),
        "OWN_REQUEST": gettext("This is your own request."),
        "BIDDING_CLOSED": closed,
        "SLOT_DROPPED": closed,
        "NOT_FOUND": gettext("This request or answer is not there any more."),
        "INSUFFICIENT_FUNDS": gettext("Your account does not cover this."),
    }
    return reasons.get(code) or order_forms.reason(code)


def _read_reference(kind: type[RecordT], **more: str) -> RecordT:
    """Read the form's reference to a request or an offer; one that is malformed gives a 404."""
    fields = {
        "market_id": the_portal().town.settings.market_id,
        "slot_start_s": request.form.get("slot", type=int),
        "request_id": request.form.get("request", ""),
    }
    try:
        return msgspec.convert(fields | more, kind)
    except msgspec.ValidationError:
        abort(404)
