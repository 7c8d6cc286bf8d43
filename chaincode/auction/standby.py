"""Batches of bids that stand by until the gate closes, and enter the book only if it has a seller (rules 9).

At night nobody sells, and a bid would only lock its home's money and unlock it again. A batch on standby is
one record, and touches no home. Because the ledger holds it, even an ask of the last second finds its buyers.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from chaincode.api import Caller, ChaincodeError, Context, InvalidArgument, Record
from chaincode.api import keys as api_keys
from chaincode.api.versions import STANDBY_BATCHES
from chaincode.auction import batches, keys, markets, order_ids, prices, slots
from chaincode.auction.batch_orders import NewBatch, require_name, require_open_for_batch, reserve_ids
from chaincode.auction.batch_records import (
    MAX_BATCHED_ORDERS,
    MAX_ORDERS_OF_ROW,
    MAX_ROWS,
    BatchIds,
    PlaceBatch,
    Row,
    RowOrder,
)
from chaincode.auction.errors import BookFull
from chaincode.auction.records import Market, Order, Side

ROW_WORK = 8
"""Units of timer work that placing one home's orders takes."""


class StandbyBatch(Record, frozen=True, kw_only=True):
    """A utility's rows as it has sent them. Their IDs rank them by the time at which they were sent."""

    utility: Caller
    ids: BatchIds
    rows: list[Row]


def place_standby_batch(ctx: Context, request: PlaceBatch) -> None:
    """Store a batch of bids that is placed when the gate closes, if the book has a seller then.

    Until then the bids lock nothing, and no query shows them. They are checked as in `place_batch` when they
    are placed, and a refused one is left out. They rank as if they had been placed now. A bid that a home
    places by itself in the meantime replaces as much energy of its row.

    Raises
    ------
    NotFound : no such market
    InvalidArgument : a row lacks a home's name or one to three bids, or no slot begins then
    BookClosed, BookFull : the slot takes no more orders, or no more of this organisation on standby
    Forbidden, WrongForm, NoTariff : see `place_order`
    """
    # READ
    start_s = request.slot_start_s
    market = markets.load_market(ctx, request.market_id)
    waiting = _waiting(ctx, market, start_s)
    earlier = [batch for batch in waiting if batch.utility.organisation == ctx.caller.organisation]
    count = sum(len(orders) for _, orders in request.rows)
    # CHECK
    require_open_for_batch(ctx, market, start_s, earlier=len(earlier))
    prices.order_rates(ctx, market, start_s)
    for name, orders in request.rows:
        require_name(name)
        if not 1 <= len(orders) <= MAX_ORDERS_OF_ROW or any(energy_wh < 1 for energy_wh, _ in orders):
            raise InvalidArgument(reason=f"a row on standby has 1 to {MAX_ORDERS_OF_ROW} bids")
    if count + sum(batch.ids.count for batch in earlier) > MAX_BATCHED_ORDERS:
        raise BookFull(limit=MAX_BATCHED_ORDERS)
    key = keys.standby(market.market_id, start_s, keys.order_id(ctx.position))
    order_ids.require_unused(ctx, key)
    # WRITE
    ctx.state.put(key, StandbyBatch(utility=ctx.caller, ids=reserve_ids(ctx, count), rows=request.rows))
    slots.save_open_slot(ctx, market, slots.load_slot(ctx, market.market_id, start_s), has_orders=True)


def call_up(ctx: Context, market: Market, slot_start_s: int) -> bool:
    """Place a closed book's batches on standby, or delete them if nothing can be traded.

    One call places up to `MAX_ROWS` rows. Return whether more are waiting.
    """
    if ctx.rules_version < STANDBY_BATCHES:
        return False
    can_trade = ctx.block_time_s < slot_start_s and _has_seller(ctx, market, slot_start_s)
    placed_rows = 0
    for batch in _waiting(ctx, market, slot_start_s):
        if can_trade:
            placed_rows += len(batch.rows)
            if placed_rows > MAX_ROWS:
                return True
            ctx.take_work(ROW_WORK * len(batch.rows))
            _place(replace(ctx, caller=batch.utility), market, slot_start_s, batch)
        ctx.state.delete(keys.standby(market.market_id, slot_start_s, batch.ids.position))
    return False


def _waiting(ctx: Context, market: Market, slot_start_s: int) -> list[StandbyBatch]:
    found = ctx.state.range(StandbyBatch, "standby", market.market_id, api_keys.number(slot_start_s))
    return [batch for _, batch in found]


def _has_seller(ctx: Context, market: Market, slot_start_s: int) -> bool:
    single = slots.load_slot(ctx, market.market_id, slot_start_s)
    batched = batches.load_index(ctx, market.market_id, slot_start_s)
    return single.orders > single.bids or batched.orders > batched.bids


def _place(ctx: Context, market: Market, slot_start_s: int, waiting: StandbyBatch) -> None:
    earlier = batches.load_batches(ctx, market.market_id, slot_start_s, ctx.caller.organisation)
    try:
        order_ids.require_unused_in_batch(ctx, market.market_id, slot_start_s, waiting.ids)
        batch = NewBatch(ctx, market, slot_start_s, earlier)
    except ChaincodeError:  # one refused batch must not keep the book from clearing
        return
    for row, (name, orders) in enumerate(waiting.rows):
        own_wh = _later_bids_wh(ctx, market, slot_start_s, name, after=waiting.ids.position)
        if still_needed := _reduced(orders, own_wh):
            batch.add_row(row, name, still_needed)
    if batch.placed:
        batch.save(waiting.ids)


def _later_bids_wh(ctx: Context, market: Market, slot_start_s: int, name: str, *, after: str) -> int:
    """Return the energy for which a home has bid by itself while it could not see its bids on standby."""
    party_id = f"{ctx.caller.organisation}.{name}"
    exposure = slots.load_exposure(ctx, market.market_id, slot_start_s, party_id)
    if exposure.side is not Side.BUY:
        return 0
    later_ids = [order_id for order_id in exposure.orders if order_id > after]
    later = (ctx.state.find(keys.order(market.market_id, slot_start_s, each), Order) for each in later_ids)
    return sum(order.terms.energy_wh for order in later if order is not None)


def _reduced(orders: Sequence[RowOrder], by_wh: int) -> list[RowOrder]:
    """Take some energy from a home's bids, beginning with the first one."""
    left = []
    for energy_wh, price_nano_per_wh in orders:
        taken_wh = min(energy_wh, by_wh)
        by_wh -= taken_wh
        if taken_wh < energy_wh:
            left.append((energy_wh - taken_wh, price_nano_per_wh))
    return left
