"""Stores batched orders, and shows them as the same `Order`, `Fill` and `Exposure` that single orders have.

The stored exposures, and a stored slot's counts of orders, cover only single orders, requests and offers.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import accumulate, chain
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import Context
from chaincode.api import keys as api_keys
from chaincode.api.records import encode, split_party
from chaincode.api.versions import ORDER_BATCHES
from chaincode.auction import guests, keys
from chaincode.auction.batch_records import FIRST_INDEX, BatchFills, BatchIndex, OrderBatch, order_id_after
from chaincode.auction.messages import OrderRef
from chaincode.auction.records import (
    BatchedPart,
    Connection,
    Exposure,
    Fill,
    HomeSettlement,
    Market,
    Order,
    OrderTerms,
    Side,
    Slot,
)

NO_CONNECTION = Connection()


class StoredRow(NamedTuple):
    """A home in a stored batch, and the places of its orders in the batch's columns."""

    batch: OrderBatch
    name: str
    places: range

    @property
    def party_id(self) -> str:
        """The home."""
        return f"{self.batch.organisation}.{self.name}"

    def orders(self) -> Iterator[tuple[int, Order]]:
        """Yield the home's orders that have not left the batch, each after its place."""
        batch = self.batch
        party_id = self.party_id
        connection = batch.connections.get(self.name, NO_CONNECTION)
        for place in self.places:
            if energy_wh := batch.energy_wh[place]:
                order = Order(
                    order_id=order_id_after(batch.first_order_id, place),
                    party_id=party_id,
                    terms=terms_of(energy_wh, batch.price_nano_per_wh[place]),
                    position=f"{batch.position}.{place:04d}",
                    connection=connection,
                    fee_nano_per_wh=batch.fees_nano_per_wh[connection.zone] if energy_wh > 0 else 0,
                )
                yield place, order

    def added_to(self, exposure: Exposure) -> Exposure:
        """Return the home's stored exposure with these orders, and with their results if there are any."""
        orders = dict(self.orders())
        if not orders:
            return exposure
        if self.batch.fills is None:
            fills = []
            promised_wh = sum(order.terms.energy_wh for order in orders.values())
        else:
            fills = [_fill_of(self.batch.fills, place, order) for place, order in orders.items()]
            promised_wh = sum(fill.energy_wh for fill in fills)
        side = orders[min(orders)].terms.side
        return Exposure(
            party_id=exposure.party_id,
            buying_wh=exposure.buying_wh + (promised_wh if side is Side.BUY else 0),
            selling_wh=exposure.selling_wh + (promised_wh if side is Side.SELL else 0),
            side=side,
            orders=exposure.orders + [order.order_id for order in orders.values()],
            fills=exposure.fills + fills,
        )


class BatchedOrder(NamedTuple):
    """An order, its batch, and its place in the batch's columns."""

    order: Order
    batch: OrderBatch
    place: int


def terms_of(energy_wh: int, price_nano_per_wh: int) -> OrderTerms:
    """Return the terms of a batched order, whose energy is negative if it sells."""
    side = Side.BUY if energy_wh > 0 else Side.SELL
    return OrderTerms(side=side, energy_wh=abs(energy_wh), price_nano_per_wh=price_nano_per_wh)


def load_index(ctx: Context, market_id: str, slot_start_s: int) -> BatchIndex:
    """Return the index of a book's batches; it is empty if there is none."""
    if ctx.rules_version < ORDER_BATCHES:
        return BatchIndex()
    return ctx.state.find(keys.batch_index(market_id, slot_start_s), BatchIndex) or BatchIndex()


def load_batches(ctx: Context, market_id: str, slot_start_s: int, organisation: str = "") -> list[OrderBatch]:
    """Return a book's batches in ledger order: all of them, or those of one organisation."""
    known = load_index(ctx, market_id, slot_start_s).positions
    positions = known.get(organisation, []) if organisation else sorted(chain(*known.values()))
    batch_keys = [keys.order_batch(market_id, slot_start_s, position) for position in positions]
    return [ctx.state.get(key, OrderBatch) for key in batch_keys]


def add_batch(ctx: Context, market_id: str, slot_start_s: int, batch: OrderBatch) -> None:
    """Store a new batch, and enter it in its book's index."""
    before = load_index(ctx, market_id, slot_start_s)
    own_positions = [*before.positions.get(batch.organisation, []), batch.position]
    index = BatchIndex(
        positions=before.positions | {batch.organisation: own_positions},
        orders=before.orders + len(batch.energy_wh),
        bids=before.bids + sum(energy_wh > 0 for energy_wh in batch.energy_wh),
    )
    ctx.state.put(keys.batch_index(market_id, slot_start_s), index)
    ctx.state.put(keys.order_batch(market_id, slot_start_s, batch.position), batch)


def rows_of(batches: Iterable[OrderBatch]) -> Iterator[StoredRow]:
    """Yield the rows of batches in their order."""
    for batch in batches:
        for name, count, end in zip(batch.homes, batch.counts, accumulate(batch.counts), strict=True):
            yield StoredRow(batch, name, range(end - count, end))


def with_batched(ctx: Context, market_id: str, slot_start_s: int, stored: Exposure) -> Exposure:
    """Return a home's whole exposure in a slot, given the stored one."""
    organisation, name = split_party(stored.party_id)
    quoted_name = encode(name)
    for position in load_index(ctx, market_id, slot_start_s).positions.get(organisation, []):
        # Every single order asks this, so decode only a batch that may hold the home.
        key = keys.order_batch(market_id, slot_start_s, position)
        value = ctx.overlay.get(ctx.contract, key)  # None if it has been dropped
        if value is not None and quoted_name not in value:
            continue
        batch = ctx.state.get(key, OrderBatch)
        if name in batch.homes:
            row = batch.homes.index(name)
            first = sum(batch.counts[:row])
            return StoredRow(batch, name, range(first, first + batch.counts[row])).added_to(stored)
    return stored


def all_exposures(ctx: Context, market_id: str, slot_start_s: int) -> list[Exposure]:
    """Return all homes' whole exposures in a slot, sorted by party ID."""
    stored = ctx.state.range(Exposure, "exposure", market_id, api_keys.number(slot_start_s))
    found = {exposure.party_id: exposure for _, exposure in stored}
    for row in rows_of(load_batches(ctx, market_id, slot_start_s)):
        party_id = row.party_id
        found[party_id] = row.added_to(found.get(party_id) or Exposure(party_id=party_id))
    return [found[party_id] for party_id in sorted(found)]


def find_order(ctx: Context, ref: OrderRef) -> BatchedOrder | None:
    """Return an order if it is in a batch."""
    height, _, index = ref.order_id.partition(".")
    if int(index) < FIRST_INDEX:
        return None
    positions = chain(*load_index(ctx, ref.market_id, ref.slot_start_s).positions.values())
    of_block = [
        ctx.state.get(keys.order_batch(ref.market_id, ref.slot_start_s, position), OrderBatch)
        for position in sorted(positions)
        if position.startswith(height)
    ]
    begun = [batch for batch in of_block if batch.first_order_id <= ref.order_id]
    for row in rows_of(begun[-1:]):
        if ref.order_id < order_id_after(row.batch.first_order_id, row.places.stop):
            own = {order.order_id: BatchedOrder(order, row.batch, place) for place, order in row.orders()}
            return own.get(ref.order_id)
    return None


def remove_order(ctx: Context, ref: OrderRef, found: BatchedOrder) -> None:
    """Take an order out of its batch. The row stays, so the utility cannot send the order again."""
    energy_wh = list(found.batch.energy_wh)
    energy_wh[found.place] = 0
    batch = replace(found.batch, energy_wh=energy_wh)
    index = load_index(ctx, ref.market_id, ref.slot_start_s)
    index = replace(index, orders=index.orders - 1, bids=index.bids - (found.order.terms.side is Side.BUY))
    ctx.state.put(keys.batch_index(ref.market_id, ref.slot_start_s), index)
    ctx.state.put(keys.order_batch(ref.market_id, ref.slot_start_s, batch.position), batch)


def load_orders(ctx: Context, market_id: str, slot_start_s: int) -> list[tuple[OrderBatch, dict[int, Order]]]:
    """Return each of a book's batches with its orders by their places."""
    return [
        (batch, dict(chain.from_iterable(row.orders() for row in rows_of([batch]))))
        for batch in load_batches(ctx, market_id, slot_start_s)
    ]


def save_fills(
    ctx: Context,
    market: Market,
    slot: Slot,
    batched: Sequence[tuple[OrderBatch, dict[int, Order]]],
    dues: Sequence[HomeSettlement],
) -> list[HomeSettlement]:
    """Store the results of batched orders in their batches, and return the settlements without them."""
    fills = {fill.order_id: fill for due in dues for fill in due.fills}
    ordered_wh = {}
    for batch, orders in batched:
        results = BatchFills(
            traded_wh=[0] * len(batch.energy_wh),
            price_nano_per_wh=slot.price_nano_per_wh,
            extra_nano=[],
            includes_fees=not guests.is_guest(ctx, market, next(rows_of([batch])).party_id),
        )
        extra_nano = [0] * len(batch.energy_wh)
        for place, order in orders.items():
            fill = fills[order.order_id]
            ordered_wh[order.order_id] = order.terms.energy_wh
            if fill.energy_wh:
                results.traded_wh[place] = fill.energy_wh
                extra_nano[place] = fill.amount_nano - _fill_of(results, place, order).amount_nano
        if any(extra_nano):
            results = replace(results, extra_nano=extra_nano)
        key = keys.order_batch(market.market_id, slot.slot_start_s, batch.position)
        ctx.state.put(key, replace(batch, fills=results))
    return [_without_batched_fills(due, ordered_wh) for due in dues]


def cancel_fills(ctx: Context, market_id: str, slot_start_s: int, owed_nano: Mapping[str, int]) -> None:
    """Note that some homes' matched orders have traded nothing. Each home's first order gets its amount."""
    for batch in load_batches(ctx, market_id, slot_start_s):
        rows = [row for row in rows_of([batch]) if row.party_id in owed_nano]
        if not rows or batch.fills is None:
            continue
        traded_wh = list(batch.fills.traded_wh)
        extra_nano = list(batch.fills.extra_nano) or [0] * len(traded_wh)
        for row in rows:
            for number, (place, _) in enumerate(row.orders()):
                traded_wh[place] = 0
                extra_nano[place] = 0 if number else owed_nano[row.party_id]
        fills = replace(batch.fills, traded_wh=traded_wh, extra_nano=extra_nano)
        ctx.state.put(keys.order_batch(market_id, slot_start_s, batch.position), replace(batch, fills=fills))


def _without_batched_fills(due: HomeSettlement, ordered_wh: dict[str, int]) -> HomeSettlement:
    single_fills = []
    unsold_wh = fee_nano = 0
    for fill in due.fills:
        if fill.order_id in ordered_wh:
            unsold_wh += ordered_wh[fill.order_id] - fill.energy_wh
            fee_nano += fill.fee_nano or 0
        else:
            single_fills.append(fill)
    if len(single_fills) == len(due.fills):
        return due
    return replace(due, fills=single_fills, batched=BatchedPart(unsold_wh=unsold_wh, fee_nano=fee_nano))


def _fill_of(results: BatchFills, place: int, order: Order) -> Fill:
    traded_wh = results.traded_wh[place]
    bought_wh = traded_wh if order.terms.side is Side.BUY else -traded_wh
    fee_nano = traded_wh * order.fee_nano_per_wh if results.includes_fees else 0
    extra_nano = results.extra_nano[place] if results.extra_nano else 0
    amount_nano = bought_wh * results.price_nano_per_wh + fee_nano + extra_nano
    return Fill(
        order_id=order.order_id, energy_wh=traded_wh, amount_nano=amount_nano, fee_nano=fee_nano or UNSET
    )
