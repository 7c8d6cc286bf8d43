"""The depth of order books: each slot's bids and asks summed by price, from the read model."""

from collections.abc import Sequence
from enum import StrEnum

import msgspec

from chaincode.auction.matching import Pricing, match_orders
from chaincode.auction.merit import Quote
from chaincode.auction.records import Side
from market.portal.context import Portal
from market.read_model.records import BookRecord, OrderLevel
from market.tariffs.errors import NoPrice
from wattloom import DAY_S


class BookState(StrEnum):
    """Whether a book takes orders, has stopped taking them, or has been matched."""

    OPEN = "open"
    CLOSED = "closed"
    """It waits to be matched, or has no orders."""
    CLEARED = "cleared"
    VOID = "void"
    """Delivery began before it was matched."""


class PriceLevel(msgspec.Struct, frozen=True, kw_only=True):
    """The orders of one side at one price; `total_wh` includes the energy at all better prices."""

    price_nano_per_wh: int
    orders: int
    energy_wh: int
    total_wh: int


class Clearing(msgspec.Struct, frozen=True, kw_only=True):
    """The price that sellers are paid, and the energy that is traded."""

    price_nano_per_wh: int
    volume_wh: int


class SlotBook(msgspec.Struct, frozen=True, kw_only=True):
    """A slot's order book. A cleared book keeps the orders as they stood when it was matched.

    Fields
    ------
    bids, asks : the best price first; a bid's price includes the grid fee
    sealed : the number of orders whose terms have not been revealed
    fee_nano_per_wh : the grid fee of this utility's tariff; None if the tariff has no price for the slot
    spread_nano_per_wh : the best ask plus the fee, less the best bid; zero or negative if they can trade
    clearing : the ledger's result; None unless energy was traded
    indicative : what the orders so far would trade, ignoring their wishes and other utilities' fees
    """

    slot_start_s: int
    closes_s: int
    state: BookState
    bids: list[PriceLevel]
    asks: list[PriceLevel]
    sealed: int
    fee_nano_per_wh: int | None
    spread_nano_per_wh: int | None
    clearing: Clearing | None
    indicative: Clearing | None


def cleared_books(portal: Portal, from_s: int, until_s: int) -> list[BookRecord]:
    """Return the matched books of the market in which the utility's homes order, the oldest first."""
    market_id = portal.town.settings.market_id
    return [each for each in portal.views.books(from_s, until_s) if each.market_id == market_id]


def last_traded_book(portal: Portal) -> BookRecord | None:
    """Return the latest book in which energy was traded; None if there was none in the last 24 hours."""
    now_s = int(portal.now_s())
    books = cleared_books(portal, now_s - DAY_S, now_s + DAY_S)
    return next((book for book in reversed(books) if book.volume_wh), None)


def slot_book(portal: Portal, start_s: int) -> SlotBook:
    """Return the book of the slot that begins at a time."""
    settings = portal.town.settings
    closes_s = start_s - 60 * settings.trading.gate_closure_minutes
    cleared = next(iter(cleared_books(portal, start_s, start_s + 1)), None)
    levels = portal.views.order_levels(settings.market_id, start_s)
    bids = _accumulated([each for each in reversed(levels) if each.side is Side.BUY])
    asks = _accumulated([each for each in levels if each.side is Side.SELL])
    sealed = sum(each.orders for each in levels if each.side is None)
    fee = _grid_fee(portal, start_s)
    spread = clearing = indicative = None
    if bids and asks and fee is not None:
        spread = asks[0].price_nano_per_wh + fee - bids[0].price_nano_per_wh
        indicative = None if cleared or sealed else _indicative(bids, asks, fee)
    if cleared is None:
        state = BookState.OPEN if portal.now_s() <= closes_s else BookState.CLOSED
    else:
        state = BookState.VOID if cleared.is_void else BookState.CLEARED
        if cleared.volume_wh:
            clearing = Clearing(price_nano_per_wh=cleared.price_nano_per_wh, volume_wh=cleared.volume_wh)
    return SlotBook(
        slot_start_s=start_s,
        closes_s=closes_s,
        state=state,
        bids=bids,
        asks=asks,
        sealed=sealed,
        fee_nano_per_wh=fee,
        spread_nano_per_wh=spread,
        clearing=clearing,
        indicative=indicative,
    )


def _accumulated(best_first: Sequence[OrderLevel]) -> list[PriceLevel]:
    levels, total_wh = [], 0
    for level in best_first:
        total_wh += level.energy_wh
        levels.append(
            PriceLevel(
                price_nano_per_wh=level.price_nano_per_wh,
                orders=level.orders,
                energy_wh=level.energy_wh,
                total_wh=total_wh,
            )
        )
    return levels


def _grid_fee(portal: Portal, start_s: int) -> int | None:
    try:
        return int(portal.book_prices(start_s).neighbours[0])
    except NoPrice:
        return None


def _indicative(bids: Sequence[PriceLevel], asks: Sequence[PriceLevel], fee: int) -> Clearing | None:
    """Compute the indicative clearing with the contract's own matching function and uniform pricing."""
    trades = match_orders(
        [Quote(each.price_nano_per_wh - fee, each.energy_wh, position="") for each in bids],
        [Quote(each.price_nano_per_wh, each.energy_wh, position="") for each in asks],
        Pricing.UNIFORM,
    )
    if not trades:
        return None
    volume_wh = sum(each.energy_wh for each in trades)
    return Clearing(price_nano_per_wh=trades[0].price_nano_per_wh, volume_wh=volume_wh)
