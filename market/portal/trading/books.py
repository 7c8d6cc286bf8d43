"""The figures of a home's orders: the books of the next slots, and how a home's own orders have ended."""

from datetime import timedelta
from enum import StrEnum
from itertools import takewhile
from typing import Final

import msgspec

from chaincode.api import NotFound
from chaincode.auction.errors import NoTariff
from chaincode.auction.messages import ExposureRef, Interval, OrderRef, OrderView, SlotRef, Suggestion
from chaincode.auction.records import Exposure, Order, Side, Slot
from market.agents.forecast.sharing_prices import STEP_NANO_PER_WH, SharingEstimate
from market.households.household import Household
from market.portal.context import Portal
from market.portal.market_kind import is_peer_to_peer_on
from market.portal.signing import reader_of
from market.portal.trading.depth import BookState, cleared_books, slot_book
from market.portal.trading.expected_price import leading_limits, same_time_books, stated_prices
from market.portal.trading.sharing import sharing_estimates
from market.service.order_books import find_misfit
from market.users.placed_orders import Placed
from network.client import Client, ClientError, Refused
from wattloom import DAY_S

SLOTS: Final = 8
"""Number of upcoming slots that take orders here."""

MARGIN_S: Final = 60
"""Time for the user to decide and for the order to arrive, s."""

SHOWN_S: Final = 7 * DAY_S
SHOWN_ORDERS: Final = 20
"""Number of orders whose results are shown; each costs a ledger query."""


class SuggestedPrice(msgspec.Struct, frozen=True, kw_only=True):
    """A suggested ask and bid price for a slot, within the prices of the home's tariff.

    It follows the clearing prices at the slot's time of day, or else those of the last 24 hours. Without
    either, it follows the ledger's suggestion, which starts from the middle of the grid's prices. It is never
    worse than what sharing would probably pay or cost. In a peer-to-peer market, the limits are instead just
    beyond those of all agents, so that the order is served first, at the clearing price.

    Fields
    ------
    ledger_nano_per_wh, sold_wh : the answer of `auction:suggest_price`, and the energy that it follows
    sell_nano_per_wh, buy_nano_per_wh : an ask and a bid; the bid includes the grid fee
    same_time_wh : the energy traded at this time of day on the seven days before
    last_day_wh : the energy traded in the last 24 hours; zero if the price follows `same_time_wh`
    follows_sharing : whether the usual price would lose against sharing, and was moved
    usual_nano_per_wh : the mean price of the trades that it follows; None if there were none
    """

    ledger_nano_per_wh: int
    sold_wh: int
    sell_nano_per_wh: int
    buy_nano_per_wh: int
    same_time_wh: int = 0
    last_day_wh: int = 0
    follows_sharing: bool = False
    usual_nano_per_wh: int | None = None


class OpenBook(msgspec.Struct, frozen=True, kw_only=True):
    """An open order book of one slot: its total bids and asks, and the home's own orders.

    Fields
    ------
    closes_s : until when
    utility_nano_per_wh, feed_in_nano_per_wh : prices of orders lie between them
    by_agent : the ids of those in `own` that nobody has placed in the portal
    suggested : None if the day has no prices yet, or no trade could gain
    sharing : the probable prices without an order; None if the day is not open yet
    """

    slot_start_s: int
    closes_s: int
    utility_nano_per_wh: int
    feed_in_nano_per_wh: int
    wanted_wh: int
    offered_wh: int
    own: list[Order]
    by_agent: list[str]
    suggested: SuggestedPrice | None = None
    sharing: SharingEstimate | None = None


class OrderStatus(StrEnum):
    """The status of an order."""

    OPEN = "open"
    TRADED = "traded"
    """All of it, or a part."""
    UNMATCHED = "unmatched"
    WITHDRAWN = "withdrawn"
    REMOVED = "removed"
    """Better orders took its place in a full book, or another program withdrew it."""


class UntradedReason(StrEnum):
    """Why an order has not traded, or not in full."""

    VOID = "void"
    """Delivery began before the book was matched."""
    NO_COUNTERPART = "no-counterpart"
    """The other side of the book was empty."""
    NO_MATCH = "no-match"
    """No orders matched; the comparison price is the best price on the other side of the book."""
    PRICE = "price"
    """The order's limit did not allow the clearing price."""
    SOLD_OUT = "sold-out"
    """The limit allowed the clearing price, but the other side had too little energy at that price."""


class Untraded(msgspec.Struct, frozen=True, kw_only=True):
    """Why an order did not trade, and the price to compare its limit with (for a buyer, with grid fee)."""

    reason: UntradedReason
    price_nano_per_wh: int | None = None


class OwnOrder(msgspec.Struct, frozen=True, kw_only=True):
    """An order that was placed in the portal, the energy that it has traded, and what the home paid.

    `untraded` is None unless the book is matched, some of the order is left, and the read model shows why.
    """

    placed: Placed
    outcome: OrderStatus
    traded_wh: int = 0
    paid_nano: int = 0
    untraded: Untraded | None = None


class OpenBooks(msgspec.Struct, frozen=True, kw_only=True):
    """The next slots, and the last orders placed in the portal.

    Fields
    ------
    is_reached : whether the ledger answers
    misfit : why another utility's books take no orders of this market's homes; empty if they do
    """

    is_reached: bool
    books: list[OpenBook]
    orders: list[OwnOrder]
    misfit: str = ""


def ledger_now_s(portal: Portal, client: Client) -> int:
    """Return the time by which books close. In a replay the portal's own time moves only once a slot."""
    return max(int(portal.now_s()), client.describe().block_time_s if portal.town.is_simulated else 0)


def open_slots(portal: Portal, household: Household, now_s: int) -> list[int]:
    """Return the start times of the next slots that take the home's orders; it must be billed for them."""
    return _unclosed_slots(portal, household, now_s)[:SLOTS]


def order_slots(portal: Portal, household: Household, now_s: int) -> list[int]:
    """Return the `open_slots`. A simulation adds the next lively ones, so that visitors can order at night.

    A real market does not, because an agent's private sales allow only for the orders of the next hours.
    """
    starts = _unclosed_slots(portal, household, now_s)
    later = lively_slots(portal, starts) if portal.town.is_simulated else []
    return sorted({*starts[:SLOTS], *later[:SLOTS]})


def lively_slots(portal: Portal, starts: list[int]) -> list[int]:
    """Return those of a peer-to-peer market's ascending slots at whose time it traded a day earlier."""
    if not starts or not is_peer_to_peer_on(portal, portal.local(starts[0]).date()):
        return []
    books = cleared_books(portal, starts[0] - DAY_S, starts[-1] - DAY_S + 1)
    lively = {book.slot_start_s + DAY_S for book in books if book.volume_wh}
    return [start_s for start_s in starts if start_s in lively]


def _unclosed_slots(portal: Portal, household: Household, now_s: int) -> list[int]:
    settings = portal.town.settings
    today = portal.local(now_s).date()
    days = takewhile(household.takes_part, (today, today + timedelta(days=1)))
    both = [start_s for day in days for start_s in portal.slots_of(day)]
    wait_s = 60 * settings.trading.gate_closure_minutes + MARGIN_S
    return [start_s for start_s in both if start_s - wait_s > now_s]


def open_books(portal: Portal, household: Household, *, with_prices: bool = True) -> OpenBooks:
    """Return the next slots' order books and the home's own orders, and `with_prices` the suggestions."""
    party_id = portal.town.party(household.home)
    placed = portal.accounts.orders.since(household.home, int(portal.now_s()) - SHOWN_S)
    by_people = {each.order_id for each in placed}
    try:
        with reader_of("auditor") as client:  # the home's key may be in a browser
            starts = order_slots(portal, household, ledger_now_s(portal, client))
            misfit = str(find_misfit(client, portal.town.settings, starts[0])) if starts else ""
            sharing = sharing_estimates(portal, starts, household) if with_prices else {}
            books = [
                _open_book(portal, client, party_id, each, by_people, sharing.get(each))
                for each in ([] if misfit else starts)
            ]
            orders = [_followed_up(portal, client, each) for each in placed[:SHOWN_ORDERS]]
    except ClientError:
        return OpenBooks(is_reached=False, books=[], orders=[])
    return OpenBooks(is_reached=True, books=books, orders=orders, misfit=misfit)


def suggest(
    portal: Portal, client: Client, start_s: int, sharing: SharingEstimate | None
) -> SuggestedPrice | None:
    """Return the suggested price of a slot. May raise `ClientError`."""
    settings = portal.town.settings
    prices = portal.book_prices(start_s)
    asked = Interval(market_id=settings.market_id, start_s=start_s, duration_s=settings.slot_s)
    try:
        found = client.evaluate("auction:suggest_price", asked, Suggestion)
    except Refused as refusal:
        if refusal.code != NoTariff.code:
            raise
        return None
    fee = int(prices.neighbours[0])
    lowest = int(prices.feed_in[0])
    highest = int(prices.utility[0]) - fee
    if lowest > highest or sharing is None:
        return None
    earlier = same_time_books(portal, start_s)
    same_time_wh = sum(each.volume_wh for each in earlier)
    if not same_time_wh:
        earlier = cleared_books(portal, int(portal.now_s()) - DAY_S, start_s)
    traded_wh = sum(each.volume_wh for each in earlier)
    paid_nano = sum(each.volume_wh * each.price_nano_per_wh for each in earlier)
    usual = paid_nano / traded_wh if traded_wh else found.price_nano_per_wh
    price = min(max(round(usual / STEP_NANO_PER_WH) * STEP_NANO_PER_WH, lowest), highest)
    sell, buy = sharing.nearest_prices(price)
    follows_sharing = sell != price or buy != price
    if sharing.kind == "peer-to-peer" and (stated := stated_prices(portal, start_s)) is not None:
        sell, buy = leading_limits(stated)
    return SuggestedPrice(
        ledger_nano_per_wh=found.price_nano_per_wh,
        sold_wh=found.energy_wh,
        sell_nano_per_wh=sell,
        buy_nano_per_wh=buy + fee,
        same_time_wh=same_time_wh,
        last_day_wh=traded_wh - same_time_wh,
        follows_sharing=follows_sharing,
        usual_nano_per_wh=price if traded_wh else None,
    )


def _open_book(
    portal: Portal,
    client: Client,
    party_id: str,
    start_s: int,
    by_people: set[str],
    sharing: SharingEstimate | None,
) -> OpenBook:
    settings = portal.town.settings
    prices = portal.book_prices(start_s)
    slot = client.evaluate(
        "auction:read_slot", SlotRef(market_id=settings.market_id, slot_start_s=start_s), Slot
    )
    exposed = ExposureRef(market_id=settings.market_id, slot_start_s=start_s, party_id=party_id)
    ids = client.evaluate("auction:read_exposure", exposed, Exposure).orders
    own = [_read_order(portal, client, start_s, order_id) for order_id in ids]
    return OpenBook(
        slot_start_s=start_s,
        closes_s=start_s - 60 * settings.trading.gate_closure_minutes,
        utility_nano_per_wh=int(prices.utility[0]),
        feed_in_nano_per_wh=int(prices.feed_in[0]),
        wanted_wh=slot.demand_wh,
        offered_wh=slot.supply_wh,
        own=[each.order for each in own if each.order is not None],
        by_agent=[order_id for order_id in ids if order_id not in by_people],
        suggested=None if sharing is None else suggest(portal, client, start_s, sharing),
        sharing=sharing,
    )


def _followed_up(portal: Portal, client: Client, placed: Placed) -> OwnOrder:
    if placed.is_withdrawn:
        return OwnOrder(placed=placed, outcome=OrderStatus.WITHDRAWN)
    found = _read_order(portal, client, placed.slot_start_s, placed.order_id)
    if found.order is None:
        return OwnOrder(placed=placed, outcome=OrderStatus.REMOVED)
    if found.fill is None:
        return OwnOrder(placed=placed, outcome=OrderStatus.OPEN)
    outcome = OrderStatus.TRADED if found.fill.energy_wh else OrderStatus.UNMATCHED
    is_filled = found.fill.energy_wh == found.order.terms.energy_wh
    return OwnOrder(
        placed=placed,
        outcome=outcome,
        traded_wh=found.fill.energy_wh,
        paid_nano=found.fill.amount_nano,
        untraded=None if is_filled else _why_untraded(portal, placed.slot_start_s, found.order),
    )


def _why_untraded(portal: Portal, start_s: int, order: Order) -> Untraded | None:
    book = slot_book(portal, start_s)
    limit = order.terms.price_nano_per_wh
    buys = order.terms.side is Side.BUY
    if book.state is BookState.VOID:
        return Untraded(reason=UntradedReason.VOID)
    if book.clearing is not None:
        price = book.clearing.price_nano_per_wh + order.fee_nano_per_wh
        is_allowed = price <= limit if buys else price >= limit
        reason = UntradedReason.SOLD_OUT if is_allowed else UntradedReason.PRICE
        return Untraded(reason=reason, price_nano_per_wh=price)
    own_side, other_side = (book.bids, book.asks) if buys else (book.asks, book.bids)
    if book.state is not BookState.CLEARED or not own_side:  # the read model lags, or lacks the orders
        return None
    if not other_side:
        return Untraded(reason=UntradedReason.NO_COUNTERPART)
    best = other_side[0].price_nano_per_wh + (order.fee_nano_per_wh if buys else -(book.fee_nano_per_wh or 0))
    return Untraded(reason=UntradedReason.NO_MATCH, price_nano_per_wh=best)


def _read_order(portal: Portal, client: Client, start_s: int, order_id: str) -> OrderView:
    """Return an order with its result; an empty view if it has left its book."""
    asked = OrderRef(market_id=portal.town.settings.market_id, slot_start_s=start_s, order_id=order_id)
    try:
        return client.evaluate("auction:read_order", asked, OrderView)
    except Refused as refusal:
        if refusal.code != NotFound.code:
            raise
        return OrderView()
