"""Ranking in a full order book: a better new order displaces the one that is worth least to others.

An order's worth is its energy times the distance of its price from the least attractive price allowed. So
many small orders, or orders at useless prices, cannot shut others out. Each side of the book is guaranteed
half of the places. Sealed orders show only their homes, so the home with the most of them gives way.

Once a book has been full, its worst orders are kept on a list. The whole book is read again only when all of
those have left, which takes a hundred transactions.
"""

from bisect import insort
from collections import Counter

from chaincode.api import Context
from chaincode.api import keys as api_keys
from chaincode.auction import keys, prices
from chaincode.auction.errors import BookFull
from chaincode.auction.records import MAX_ORDERS, Market, Order, Place, SealedOrder, Side, Slot, WorstPlaces
from chaincode.auction.slots import HomeSlot

LISTED = 100
"""How many of the worst orders are listed for each group: bids, asks and sealed orders."""

SEALED = "sealed"


def find_worst(ctx: Context, home: HomeSlot, order: Order | SealedOrder) -> str | None:
    """Return the ID of the order that a new order displaces, or None if the book has room.

    Raises
    ------
    BookFull : no order offers less
    """
    slot = home.slot
    group = _group(order)
    if slot.orders < MAX_ORDERS:
        return None
    worst = ctx.state.get(keys.worst(home.market.market_id, slot.slot_start_s), WorstPlaces).places
    if group != SEALED and 2 * _count(slot, group) < MAX_ORDERS:
        return worst[Side.SELL if group == Side.BUY else Side.BUY][-1].order_id
    if _merit(_place(ctx, home, order)) > _merit(worst[group][-1]):
        raise BookFull(limit=MAX_ORDERS)
    return worst[group][-1].order_id


def update(ctx: Context, home: HomeSlot, order: Order | SealedOrder, *, stays: bool = True) -> None:
    """Update the list of worst orders. Call this after saving or deleting an order, its home and slot."""
    slot = home.slot
    group = _group(order)
    key = keys.worst(home.market.market_id, slot.slot_start_s)
    worst = ctx.state.find(key, WorstPlaces)
    if worst is None:
        if slot.orders >= MAX_ORDERS:
            ctx.state.put(key, WorstPlaces(places=_read_worst(ctx, home.market, slot.slot_start_s)))
        return
    places = [each for each in worst.places[group] if each.order_id != order.order_id]
    if stays:
        place = _place(ctx, home, order)
        all_listed = len(places) + 1 == _count(slot, group)
        if all_listed or (places and _merit(place) > _merit(places[0])):
            insort(places, place, key=_merit)
    if not places and _count(slot, group):
        places = _read_worst(ctx, home.market, slot.slot_start_s)[group]
    if places != worst.places[group]:
        ctx.state.put(key, WorstPlaces(places={**worst.places, group: places[-LISTED:]}))


def _group(order: Order | SealedOrder) -> str:
    return SEALED if isinstance(order, SealedOrder) else order.terms.side


def _place(ctx: Context, home: HomeSlot, order: Order | SealedOrder) -> Place:
    if isinstance(order, SealedOrder):
        return _sealed_place(order, [*home.exposure.orders, order.order_id].index(order.order_id))
    return _open_place(order, prices.slot_rates(ctx, home.market, home.slot.slot_start_s))


def _open_place(order: Order, rates: prices.Rates) -> Place:
    better_by = order.terms.price_nano_per_wh - order.fee_nano_per_wh - rates.feed_in
    if order.terms.side is Side.SELL:
        better_by = rates.grid - order.terms.price_nano_per_wh
    offers = order.terms.energy_wh * max(better_by, 0)
    return Place(order_id=order.order_id, position=order.position, offers=offers)


def _sealed_place(order: SealedOrder, earlier: int) -> Place:
    """Return a sealed order's rank, which falls with the number of earlier orders of its home."""
    return Place(order_id=order.order_id, position=order.order_id, offers=-earlier)


def _merit(place: Place) -> tuple[int, str]:
    """Return a sort key that puts the best order first, and the earlier of two equal orders."""
    return -place.offers, place.position


def _count(slot: Slot, group: str) -> int:
    if group == SEALED:
        return slot.orders
    return slot.bids if group == Side.BUY else slot.orders - slot.bids


def _read_worst(ctx: Context, market: Market, slot_start_s: int) -> dict[str, list[Place]]:
    """Read the whole order book, and return its lowest-ranked bids, asks and sealed orders."""
    where = (market.market_id, api_keys.number(slot_start_s))
    places: dict[str, list[Place]] = {Side.BUY: [], Side.SELL: [], SEALED: []}
    rates = prices.slot_rates(ctx, market, slot_start_s)
    homes = Counter[str]()
    for _, order in ctx.state.range(Order, "order", *where):
        places[order.terms.side].append(_open_place(order, rates))
    for _, sealed in ctx.state.range(SealedOrder, "sealed", *where):
        places[SEALED].append(_sealed_place(sealed, homes[sealed.party_id]))
        homes[sealed.party_id] += 1
    return {group: sorted(found, key=_merit)[-LISTED:] for group, found in places.items()}
