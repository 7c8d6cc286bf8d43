"""The Orders page, where people buy and sell energy by hand, signing with their agent's or their own key."""

from decimal import Decimal
from typing import Final

import msgspec
from flask import Blueprint, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from chaincode.auction.messages import OrderRef, PlaceOrder
from chaincode.auction.records import Order, OrderTerms, Side
from market.agents.forecast.sharing_prices import SharingEstimate
from market.households.household import Household
from market.portal import signing
from market.portal.answers import PageResponse, show
from market.portal.context import Portal, own_household, the_portal
from market.portal.form_fields import KWH, read_number, read_price
from market.portal.formats import cent_name, cent_price, clock
from market.portal.home.custody import custody_of
from market.portal.language import gettext
from market.portal.ledger_refusals import refusal_in_words
from market.portal.money.page import exact_energy
from market.portal.signing import FormRefused
from market.portal.trading.books import (
    OpenBooks,
    SuggestedPrice,
    Untraded,
    UntradedReason,
    ledger_now_s,
    open_books,
    open_slots,
    suggest,
)
from market.portal.trading.placed import Placed
from market.portal.trading.sharing import sharing_estimates
from market.town.order_books import find_misfit
from market.units import NANO, WH_PER_KWH
from network.client import ClientError, Refused

bp = Blueprint("orders", __name__)

MOST_KWH: Final = 1_000
MOST_PRICE: Final = 100_000
CENT_NANO: Final = NANO // 100


class Draft(msgspec.Struct, frozen=True, kw_only=True):
    """An order that is not placed yet; `worst_nano` is the most that it can cost, in whole cents."""

    slot_start_s: int
    side: Side
    energy_wh: int
    price_nano_per_wh: int
    worst_nano: int
    sharing: SharingEstimate | None


@bp.get("/market/orders", endpoint="show")
@bp.get("/market/orders.json", endpoint="as_json")
def orders() -> PageResponse[OpenBooks]:
    """Show the books of the next slots."""
    return show(
        "orders.html", open_books(the_portal(), own_household()), trading=the_portal().town.settings.trading
    )


@bp.post("/market/orders")
def place() -> ResponseReturnValue:
    """Show an order's worst-case cost, and place the order once the user confirms."""
    portal, household = the_portal(), own_household()
    draft = _read_draft(portal, household)
    terms = OrderTerms(side=draft.side, energy_wh=draft.energy_wh, price_nano_per_wh=draft.price_nano_per_wh)
    order = PlaceOrder(market_id=portal.town.settings.market_id, slot_start_s=draft.slot_start_s, terms=terms)
    call, key = signing.ContractCall("auction:place_order", order), custody_of(portal, household.home).browser
    if "confirmed" not in request.form:
        price = f"{Decimal(draft.price_nano_per_wh * WH_PER_KWH) / NANO:f}"  # a suggestion may move meanwhile
        return render_template(
            "order.html", draft=draft, typed_price=price, ticket=signing.ticket_for(call, key)
        )
    if key is not None and request.form.get("signature"):
        transaction = signing.signed_by_browser(call, key)
    else:
        transaction = signing.signed_by_portal(call, portal.town.agent(household.home))
    with signing.client_of() as client:
        placed = client.send(transaction.raw, Order).result
    portal.accounts.orders.add(household.home, draft.slot_start_s, placed)
    return redirect(url_for("orders.show", done="placed"), code=303)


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
    call, custody = signing.ContractCall("auction:cancel_order", order), custody_of(portal, household.home)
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
    portal.accounts.orders.mark_withdrawn(household.home, order.order_id)
    return redirect(url_for("orders.show", done="withdrawn"), code=303)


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
            UntradedReason.NO_COUNTERPART: gettext("Nobody offered energy for this time."),
            UntradedReason.NO_MATCH: gettext(
                "No ask matched your bid. The cheapest would have cost you %(price)s."
            ),
            UntradedReason.PRICE: gettext("Buyers paid %(price)s, which is more than you bid."),
            UntradedReason.SOLD_OUT: gettext(
                "Too little energy was offered at %(price)s. The highest bids were served first."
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
    return sentences[untraded.reason] % {"price": cent_price(untraded.price_nano_per_wh or 0)}


@bp.errorhandler(ClientError)
@bp.errorhandler(FormRefused)
def explain(error: ClientError | FormRefused) -> ResponseReturnValue:
    """Say why an order was not placed or withdrawn."""
    return _refuse(_reason(error.code) if isinstance(error, Refused) else signing.problem_of(error))


def _reason(code: str) -> str:
    """Say in words why the ledger refuses an order."""
    if code == "CLIENT_REVOKED" and not own_household().is_hosted:
        return gettext(
            "Your agent runs at home, so the portal has no key that trades. To place orders, keep your "
            "home's key in this browser, under Home, Keys."
        )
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
    return reasons.get(code) or refusal_in_words(code)


def _refuse(problem: str) -> ResponseReturnValue:
    figures, trading = open_books(the_portal(), own_household()), the_portal().town.settings.trading
    return render_template("orders.html", figures=figures, trading=trading, problem=problem), 422


def _read_draft(portal: Portal, household: Household) -> Draft:
    """Parse and validate the form's order; raise `FormRefused` if the ledger would refuse it."""
    slot, side = request.form.get("slot", ""), request.form.get("side", "")
    energy, price = read_number("energy_kwh", KWH), read_price("price")
    settings = portal.town.settings
    with signing.client_of(portal.town.member("auditor")) as client:
        starts = open_slots(portal, household, ledger_now_s(portal, client))
        if side not in list(Side) or slot not in map(str, starts):
            raise FormRefused(_reason("BOOK_CLOSED"))
        if find_misfit(client, settings, int(slot)):
            raise FormRefused(_reason("NO_TARIFF"))
        sharing = sharing_estimates(portal, [int(slot)]).get(int(slot))
        if "suggested" in request.form:
            price = _suggested_price(suggest(portal, client, int(slot), sharing), Side(side))
    if energy is None or not 1 / WH_PER_KWH <= energy <= MOST_KWH:
        raise FormRefused(gettext("Give the energy in kWh, such as 0.5."))
    if price is None or abs(price) > MOST_PRICE:
        raise FormRefused(gettext("Give the price of a kWh in %(cents)s, such as 20.", cents=cent_name()))
    if energy > household.connection_kw * settings.slot_s / 3600:
        raise FormRefused(_reason("BEYOND_CAPACITY"))
    if portal.local(int(slot)).date() in portal.town.spot_prices.waiting_days():
        raise FormRefused(
            gettext("This day's prices are not known yet. They come at about 13:00 the day before.")
        )
    wh, nano_per_wh = round(energy * WH_PER_KWH), round(price * NANO / WH_PER_KWH)
    prices = portal.tariff.prices([int(slot)])
    lowest, highest = int(prices.feed_in[0]), int(prices.utility[0])
    _check_price(nano_per_wh, lowest, highest)
    # At worst the energy is bought and not used, or sold and not there.
    worst = nano_per_wh - min(lowest, 0) if side == Side.BUY else max(highest, 0) - nano_per_wh
    return Draft(
        slot_start_s=int(slot),
        side=Side(side),
        energy_wh=wh,
        price_nano_per_wh=nano_per_wh,
        worst_nano=-(-wh * worst // CENT_NANO) * CENT_NANO,
        sharing=sharing,
    )


def _suggested_price(found: SuggestedPrice | None, side: Side) -> float:
    """Return the price of a kWh as a person would type it."""
    if found is None:
        raise FormRefused(gettext("There is no suggested price for this time. Give your own."))
    return (found.buy_nano_per_wh if side is Side.BUY else found.sell_nano_per_wh) * WH_PER_KWH / NANO


def _check_price(nano_per_wh: int, lowest: int, highest: int) -> None:
    if lowest > highest:
        raise FormRefused(gettext("At this time your utility pays more than it asks, so no order can gain."))
    if lowest <= nano_per_wh <= highest:
        return
    problem = gettext(
        "Choose a price between %(lowest)s and %(highest)s.",
        lowest=cent_price(lowest),
        highest=cent_price(highest),
    )
    in_other_unit = nano_per_wh * 100 if "price_ct" in request.form else nano_per_wh // 100
    if lowest <= in_other_unit <= highest:
        problem += " " + gettext("Did you mean %(price)s?", price=cent_price(in_other_unit))
    raise FormRefused(problem)
