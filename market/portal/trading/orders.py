"""Orders: people buy and sell energy for the next hours themselves; their agent's key signs, or their own."""

from datetime import timedelta
from itertools import takewhile
from typing import Final

import msgspec
from flask import Blueprint, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from chaincode.auction.messages import ExposureRef, OrderRef, OrderView, PlaceOrder, SlotRef
from chaincode.auction.records import Exposure, Order, OrderTerms, Side, Slot
from market.portal import signing
from market.portal.answers import Answer, own_household, read_number, show
from market.portal.context import Portal, the_portal
from market.portal.formats import clock
from market.portal.home.custody import custody_of
from market.portal.language import gettext
from market.portal.money.page import exact_energy
from market.units import NANO, WH_PER_KWH
from network.client import Client, ClientError, Refused

bp = Blueprint("orders", __name__)

SLOTS: Final = 8
"""So many of the next slots take orders here."""

MARGIN_S: Final = 60
"""For people to think, and for the order to arrive."""

MOST_KWH: Final = 1_000
CENT_NANO: Final = NANO // 100


class OpenBook(msgspec.Struct, frozen=True, kw_only=True):
    """A slot that takes orders: what is asked for and offered in it, and the home's own orders.

    Fields
    ------
    closes_s : until when
    utility_nano_per_wh, feed_in_nano_per_wh : prices of orders lie between them
    """

    slot_start_s: int
    closes_s: int
    utility_nano_per_wh: int
    feed_in_nano_per_wh: int
    wanted_wh: int
    offered_wh: int
    own: list[Order]


class OpenBooks(msgspec.Struct, frozen=True, kw_only=True):
    """The next slots; `is_reached` tells whether the ledger answers."""

    is_reached: bool
    books: list[OpenBook]


class Draft(msgspec.Struct, frozen=True, kw_only=True):
    """An order that is not placed yet; `worst_nano` is the most that it can cost, in whole cents."""

    slot_start_s: int
    side: Side
    energy_wh: int
    price_nano_per_wh: int
    worst_nano: int


@bp.get("/market/orders", endpoint="show")
@bp.get("/market/orders.json", endpoint="as_json")
def orders() -> Answer[OpenBooks]:
    """Show the books of the next slots."""
    return show("orders.html", _open_books(the_portal()))


@bp.post("/market/orders")
def place() -> ResponseReturnValue:
    """Say what an order can cost at worst; place it once that is confirmed."""
    portal, household = the_portal(), own_household()
    start_s, side = request.form.get("slot", ""), request.form.get("side", "")
    energy, price = read_number("energy_kwh"), read_number("price")
    if side not in list(Side) or start_s not in map(str, _slots(portal)):
        return _refuse(gettext("This time takes no more orders. Choose a later one."))
    if energy is None or not 1 / WH_PER_KWH <= energy <= MOST_KWH:
        return _refuse(gettext("Give the energy in kWh, such as 0.5."))
    if price is None or not 0 <= price <= 1_000:
        return _refuse(gettext("Give the price of a kWh, such as 0.20."))
    wh, nano_per_wh = round(energy * WH_PER_KWH), round(price * NANO / WH_PER_KWH)
    draft = _draft(portal, int(start_s), Side(side), wh, nano_per_wh)
    terms = OrderTerms(side=draft.side, energy_wh=draft.energy_wh, price_nano_per_wh=draft.price_nano_per_wh)
    order = PlaceOrder(market_id=portal.town.settings.market_id, slot_start_s=draft.slot_start_s, terms=terms)
    call, key = signing.Call("auction:place_order", order), custody_of(portal, household.home).browser
    if "confirmed" not in request.form:
        return render_template("order.html", draft=draft, ticket=signing.ticket_for(call, key))
    if key is not None and request.form.get("signature"):
        signing.send(signing.signed_by_browser(call, key))
    else:
        signing.send(signing.signed_by_portal(call, portal.town.agent(household.home)))
    return redirect(url_for("orders.show"), code=303)


@bp.post("/market/orders/withdraw")
def withdraw() -> ResponseReturnValue:
    """Withdraw one of the home's orders."""
    portal, household = the_portal(), own_household()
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
    call, custody = signing.Call("auction:cancel_order", order), custody_of(portal, household.home)
    if custody.hosted is not None:
        signing.submit(call, portal.town.agent(household.home))
    elif custody.browser is None:  # a revoked agent has left the order behind
        signing.submit(call, portal.town.member(household.home))
    elif "confirmed" in request.form:
        signing.send(signing.signed_by_browser(call, custody.browser))
    else:
        title = gettext("Withdraw the order for %(time)s", time=clock(order.slot_start_s))
        fields = {name: request.form[name] for name in ("slot", "order")}
        return signing.ask_to_confirm(call, custody.browser, title, [], **fields)
    return redirect(url_for("orders.show"), code=303)


@bp.app_template_global()
def order_name(terms: OrderTerms | Draft) -> str:
    """Say what an order is for."""
    energy = exact_energy(terms.energy_wh)
    if terms.side is Side.BUY:
        return gettext("You buy %(energy)s", energy=energy)
    return gettext("You sell %(energy)s", energy=energy)


@bp.errorhandler(ClientError)
@bp.errorhandler(signing.FormRefused)
def explain(error: ClientError | signing.FormRefused) -> ResponseReturnValue:
    """Say why an order was not placed or withdrawn."""
    return _refuse(_reason(error.code) if isinstance(error, Refused) else signing.problem_of(error))


def _reason(code: str) -> str:
    """Say in words why the ledger refuses an order."""
    reasons = {
        "BOOK_CLOSED": gettext("This time takes no more orders. Choose a later one."),
        "PRICE_OUT_OF_BOUNDS": gettext("Choose a price between what your utility pays and what it asks."),
        "OTHER_SIDE": gettext("Your home has orders the other way round at this time. Withdraw them first."),
        "BEYOND_CAPACITY": gettext("This is more than your connection carries, or your agent may trade."),
        "INSUFFICIENT_FUNDS": gettext("Your account does not cover this order."),
        "BEYOND_MANDATE": gettext("This price is beyond your agent's limits. Change them under Home, Keys."),
        "CLIENT_REVOKED": gettext("Your agent's key is revoked. Let it trade again under Home, Keys."),
        "NO_TARIFF": gettext("The market is not open on this day. Try again tomorrow."),
        "NOT_FOUND": gettext("This order is not there any more."),
    }
    return reasons.get(code, gettext("The market refuses this order: %(code)s.", code=code))


def _refuse(problem: str) -> ResponseReturnValue:
    return render_template("orders.html", figures=_open_books(the_portal()), problem=problem), 422


def _slots(portal: Portal) -> list[int]:
    """Return when the next slots begin that take the home's orders: it must be billed for them."""
    settings, now_s = portal.town.settings, portal.now_s()
    today = portal.local(int(now_s)).date()
    days = takewhile(own_household().takes_part, (today, today + timedelta(days=1)))
    both = [start_s for day in days for start_s in portal.slots_of(day)]
    wait_s = 60 * settings.trading.gate_closure_minutes + MARGIN_S
    return [start_s for start_s in both if start_s - wait_s > now_s][:SLOTS]


def _draft(portal: Portal, start_s: int, side: Side, energy_wh: int, price_nano_per_wh: int) -> Draft:
    """Return an order with its worst case: bought and not used, or sold and not there."""
    prices = portal.tariff.prices([start_s])
    worst = price_nano_per_wh if side is Side.BUY else max(0, int(prices.utility[0]) - price_nano_per_wh)
    return Draft(
        slot_start_s=start_s,
        side=side,
        energy_wh=energy_wh,
        price_nano_per_wh=price_nano_per_wh,
        worst_nano=-(-energy_wh * worst // CENT_NANO) * CENT_NANO,
    )


def _open_books(portal: Portal) -> OpenBooks:
    home = own_household().home
    try:
        with signing.client_of(portal.town.member("auditor")) as client:  # the home's key may be in a browser
            books = [
                _open_book(portal, client, portal.town.party(home), start_s) for start_s in _slots(portal)
            ]
    except ClientError:
        return OpenBooks(is_reached=False, books=[])
    return OpenBooks(is_reached=True, books=books)


def _open_book(portal: Portal, client: Client, party_id: str, start_s: int) -> OpenBook:
    """Return what the ledger tells a home of a slot."""
    settings, prices = portal.town.settings, portal.tariff.prices([start_s])
    slot = client.evaluate(
        "auction:read_slot", SlotRef(market_id=settings.market_id, slot_start_s=start_s), Slot
    )
    exposed = ExposureRef(market_id=settings.market_id, slot_start_s=start_s, party_id=party_id)
    own = [
        client.evaluate(
            "auction:read_order",
            OrderRef(market_id=settings.market_id, slot_start_s=start_s, order_id=order_id),
            OrderView,
        )
        for order_id in client.evaluate("auction:read_exposure", exposed, Exposure).orders
    ]
    return OpenBook(
        slot_start_s=start_s,
        closes_s=start_s - 60 * settings.trading.gate_closure_minutes,
        utility_nano_per_wh=int(prices.utility[0]),
        feed_in_nano_per_wh=int(prices.feed_in[0]),
        wanted_wh=slot.demand_wh,
        offered_wh=slot.supply_wh,
        own=[each.order for each in own if each.order is not None],
    )
