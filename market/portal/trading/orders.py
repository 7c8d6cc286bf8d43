"""Orders that people place and withdraw by hand, signing with their agent's or their own key."""

import msgspec
from flask import Blueprint, abort, redirect, request, url_for
from flask.typing import ResponseReturnValue

from chaincode.auction.messages import OrderRef, PlaceOrder
from chaincode.auction.records import Order, OrderTerms, Side
from market.households.household import Household
from market.portal import signing
from market.portal.context import Portal, own_household, the_portal
from market.portal.form_fields import FormError, read_price
from market.portal.formats import clock, kwh_price
from market.portal.language import gettext
from market.portal.money.page import exact_energy
from market.portal.real_prices import with_vat
from market.portal.responses import PageResponse, show
from market.portal.trading import order_forms
from market.portal.trading.books import (
    SHOWN_S,
    OpenBooks,
    OrderStatus,
    SuggestedPrice,
    Untraded,
    UntradedReason,
    ledger_now_s,
    open_books,
    order_slots,
    suggest,
)
from market.portal.trading.order_forms import Draft
from market.portal.trading.page import render_market
from market.portal.trading.trades_page import render_trades
from market.service.order_books import find_misfit
from market.units import NANO, WH_PER_KWH
from market.users.placed_orders import Placed
from network.client import ClientError, Refused

bp = Blueprint("orders", __name__)

bp.add_url_rule("/market/orders", "show", render_trades)


@bp.get("/market/orders.json", endpoint="as_json")
def orders() -> PageResponse[OpenBooks]:
    """Show the books of the next slots."""
    return show("trades.html", open_books(the_portal(), own_household()))


@bp.post("/market/orders")
def place() -> ResponseReturnValue:
    """Show an order's worst-case cost, and place the order once the user confirms."""
    portal = the_portal()
    household = own_household()
    draft = _read_draft(portal, household)
    terms = OrderTerms(side=draft.side, energy_wh=draft.energy_wh, price_nano_per_wh=draft.price_nano_per_wh)
    order = PlaceOrder(market_id=portal.town.settings.market_id, slot_start_s=draft.slot_start_s, terms=terms)
    call = signing.ContractCall("auction:place_order", order)
    if "confirmed" not in request.form:
        return order_forms.ask_to_confirm("order.html", call, draft)
    placed = order_forms.send_confirmed(call, Order)
    portal.accounts.orders.add(household.home, draft.slot_start_s, placed)
    # A confirmation that is sent again gets the ledger's first answer, whatever has happened since.
    known = portal.accounts.orders.since(household.home, draft.slot_start_s)
    is_withdrawn = any(each.order_id == placed.order_id and each.is_withdrawn for each in known)
    return redirect(url_for("trades.show", done="withdrawn" if is_withdrawn else "placed"), code=303)


@bp.post("/market/orders/withdraw")
def withdraw() -> ResponseReturnValue:
    """Withdraw one of the home's orders."""
    portal = the_portal()
    household = own_household()
    try:
        order = msgspec.convert(
            {
                "market_id": portal.town.settings.market_id,
                "slot_start_s": int(request.form.get("slot", "")),
                "order_id": request.form.get("order", ""),
            },
            OrderRef,
        )
    except ValueError:
        abort(404)
    if abs(order.slot_start_s - portal.now_s()) > SHOWN_S:  # the time may lie beyond any calendar
        abort(404)
    title = gettext("Withdraw the order for %(time)s", time=clock(order.slot_start_s))
    call = signing.ContractCall("auction:cancel_order", order)
    try:
        if question := order_forms.withdraw(call, title, ("slot", "order")):
            return question
    except Refused as refusal:
        if refusal.code not in ("BOOK_CLOSED", "NOT_FOUND"):
            raise
        _require_withdrawn(portal, household, order.order_id, refusal.code)
    portal.accounts.orders.mark_withdrawn(household.home, order.order_id)
    return redirect(url_for("trades.show", done="withdrawn"), code=303)


@bp.app_template_global()
def order_name(terms: OrderTerms | Draft | Placed) -> str:
    """Return an order's label, such as "You buy 0.50 kWh"."""
    energy = exact_energy(terms.energy_wh)
    if terms.side is Side.BUY:
        return gettext("You buy %(energy)s", energy=energy)
    return gettext("You sell %(energy)s", energy=energy)


@bp.app_template_global()
def untraded_sentence(side: Side, untraded: Untraded) -> str:
    """Say why an order has not traded, or not in full."""
    if side is Side.BUY:
        sentences = {
            UntradedReason.NO_COUNTERPART: gettext("Nobody wanted to sell at this time."),
            UntradedReason.NO_MATCH: gettext(
                "No ask matched your bid. The cheapest would have cost you %(price)s."
            ),
            UntradedReason.PRICE: gettext("Buyers paid %(price)s, which is more than you bid."),
            UntradedReason.SOLD_OUT: gettext(
                "Too little energy was for sale at %(price)s. The highest bids were served first."
            ),
        }
    else:
        sentences = {
            UntradedReason.NO_COUNTERPART: gettext("Nobody bid for energy at this time."),
            UntradedReason.NO_MATCH: gettext(
                "No bid matched your ask. The highest would have paid you %(price)s."
            ),
            UntradedReason.PRICE: gettext("The book cleared at %(price)s, which is less than you asked."),
            UntradedReason.SOLD_OUT: gettext(
                "Too little energy was wanted at %(price)s. The lowest asks were served first."
            ),
        }
    sentences[UntradedReason.VOID] = gettext(
        "Delivery began before the ledger could match this book, so nothing was traded."
    )
    price = with_vat(untraded.price_nano_per_wh or 0, buys=side is Side.BUY)
    return sentences[untraded.reason] % {"price": kwh_price(price)}


@bp.errorhandler(ClientError)
@bp.errorhandler(FormError)
def explain(error: ClientError | FormError) -> ResponseReturnValue:
    """Say why an order was not placed or withdrawn."""
    problem = order_forms.reason(error.code) if isinstance(error, Refused) else signing.problem_of(error)
    render = render_trades if request.endpoint == "orders.withdraw" else render_market
    return render(problem), 422


def _require_withdrawn(portal: Portal, household: Household, order_id: str, code: str) -> None:
    """Raise `FormError` with the reason why an order cannot be withdrawn, unless that is done already."""
    outcomes = {each.placed.order_id: each.outcome for each in open_books(portal, household).orders}
    outcome = outcomes.get(order_id)
    if outcome is OrderStatus.WITHDRAWN:
        return
    if outcome is OrderStatus.TRADED:
        raise FormError(gettext("This order has traded, and is binding."))
    if outcome is OrderStatus.UNMATCHED:
        raise FormError(gettext("This order has ended without a trade, so there is nothing to withdraw."))
    if code == "BOOK_CLOSED":
        raise FormError(gettext("It is too late to withdraw this order. Whatever it trades is binding."))
    raise FormError(order_forms.reason(code))


def _read_draft(portal: Portal, household: Household) -> Draft:
    """Parse and validate the form's order; raise `FormError` if the ledger would refuse it."""
    slot = request.form.get("slot", "")
    side = request.form.get("side", "")
    settings = portal.town.settings
    price = read_price("price")
    with signing.client_of(portal.town.member("auditor")) as client:
        starts = order_slots(portal, household, ledger_now_s(portal, client))
        if side not in list(Side) or slot not in map(str, starts):
            raise FormError(order_forms.reason("BOOK_CLOSED"))
        if find_misfit(client, settings, int(slot)):
            raise FormError(order_forms.reason("NO_TARIFF"))
        if order_forms.takes_suggestion():
            sharing = order_forms.sharing_in(portal, int(slot))
            price = _suggested_price(suggest(portal, client, int(slot), sharing), Side(side))
    return order_forms.read_draft(portal, household, int(slot), Side(side), price)


def _suggested_price(found: SuggestedPrice | None, side: Side) -> float:
    """Return the price of a kWh as a person would type it."""
    if found is None:
        raise FormError(gettext("There is no suggested price for this time. Give your own."))
    return (found.buy_nano_per_wh if side is Side.BUY else found.sell_nano_per_wh) * WH_PER_KWH / NANO
