"""Clearing a slot's order book: a timer matches it in one block, and settles it in one or more blocks.

The ledger bounds the work of a block's timers; what is due beyond that waits for the next block.
"""

from collections.abc import Iterable, Iterator, Sequence

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.accounts import transfers
from chaincode.api import Context
from chaincode.api import keys as api_keys
from chaincode.api.context import WORK_PER_BLOCK
from chaincode.api.versions import BOOK_FEES_RECORDED, BOOK_RESULTS_ANNOUNCED, ORDER_BATCHES
from chaincode.auction import batches, guests, keys, markets, prices, results, slots, standby
from chaincode.auction.late_settlement import without_billed_trades
from chaincode.auction.matching import Trade, match_orders
from chaincode.auction.merit import Quote
from chaincode.auction.messages import BookCleared, BookSettled, ClearSlot
from chaincode.auction.records import (
    Batch,
    BatchedPart,
    Fill,
    HomeSettlement,
    Market,
    Order,
    SealedOrder,
    Side,
    Slot,
    SlotStatus,
)
from chaincode.metering.firm_trades import Prepaid

OFFER_WORK = 3
"""Units of timer work that closing a request takes for each of its offers."""

BATCH_WORK = WORK_PER_BLOCK // 4
"""Units of timer work that settling one batch of homes takes."""


def quote_of(order: Order) -> Quote:
    """Return an order as a quote; a bid's price is what remains for the seller after the grid fee."""
    terms, connection = order.terms, order.connection
    return Quote(
        price_nano_per_wh=terms.price_nano_per_wh - order.fee_nano_per_wh,
        energy_wh=terms.energy_wh,
        position=order.position,
        party_id=order.party_id,
        zone=connection.zone,
        green=connection.green and terms.side is Side.SELL,
        green_only=terms.green_only,
        local_only=terms.local_only,
        partner=terms.partner or "",
    )


def bill_trades(
    bids: Sequence[Order], asks: Sequence[Order], trades: Iterable[Trade]
) -> list[HomeSettlement]:
    """Return every home's settlement: buyers pay price and fee, sellers are paid the price."""
    bought = [0] * len(bids)
    paid = [0] * len(bids)
    sold = [0] * len(asks)
    earned = [0] * len(asks)
    for bid, ask, energy_wh, price_nano_per_wh in trades:
        bought[bid] += energy_wh
        sold[ask] += energy_wh
        paid[bid] += energy_wh * (price_nano_per_wh + bids[bid].fee_nano_per_wh)
        earned[ask] -= energy_wh * price_nano_per_wh
    return [*_by_home(bids, bought, paid), *_by_home(asks, sold, earned)]


def _with_fees(dues: Iterable[HomeSettlement], bids: Iterable[Order]) -> list[HomeSettlement]:
    """Return the settlements with the grid fee noted in each buyer's fill, for the bill to deduct later."""
    fees = {bid.order_id: bid.fee_nano_per_wh for bid in bids}

    def named(fill: Fill) -> Fill:
        return replace(fill, fee_nano=fill.energy_wh * fees.get(fill.order_id, 0) or UNSET)

    return [replace(due, fills=list(map(named, due.fills))) if due.side is Side.BUY else due for due in dues]


def bill_forfeits(
    sealed: Iterable[SealedOrder], *, forfeit_nano: int, owes_nano: int
) -> list[HomeSettlement]:
    """Return the settlements of homes that have not revealed their orders."""
    return [
        HomeSettlement(
            party_id=order.party_id,
            side=None,
            ordered_wh=0,
            traded_wh=0,
            unlock_nano=order.cover_nano + forfeit_nano,
            owes_nano=owes_nano,
            fills=[Fill(order_id=order.order_id, energy_wh=0, amount_nano=owes_nano)],
        )
        for order in sealed
    ]


def payers_first(dues: Iterable[HomeSettlement]) -> list[HomeSettlement]:
    """Sort payers before payees, and homes by their ids."""
    return sorted(dues, key=lambda due: (due.owes_nano < 0, due.party_id))


def _by_home(
    orders: Sequence[Order], energy_wh: Sequence[int], amount_nano: Sequence[int]
) -> list[HomeSettlement]:
    """Sum the orders and fills of one side of the book into one settlement per home."""
    places: dict[str, list[int]] = {}
    for place, order in enumerate(orders):
        places.setdefault(order.party_id, []).append(place)
    return [
        HomeSettlement(
            party_id=party_id,
            side=orders[own[0]].terms.side,
            ordered_wh=sum(orders[at].terms.energy_wh for at in own),
            traded_wh=sum(energy_wh[at] for at in own),
            unlock_nano=sum(orders[at].terms.cost_nano for at in own),
            owes_nano=sum(amount_nano[at] for at in own),
            fills=[
                Fill(order_id=orders[at].order_id, energy_wh=energy_wh[at], amount_nano=amount_nano[at])
                for at in own
            ],
        )
        for party_id, own in places.items()
    ]


def settle_homes(ctx: Context, market: Market, slot: Slot, dues: Sequence[HomeSettlement]) -> Slot:
    """Settle homes through the utility's locked money, and return the slot with the amount now held.

    Payers come first, in this block and over all blocks, so the utility never lacks money.
    """
    payments = [transfers.Obligation(due.party_id, due.unlock_nano, due.owes_nano) for due in dues]
    held_nano = transfers.settle_obligations(ctx, payments, clearing_house=market.utility)
    for due in dues:
        _settle_home(ctx, market, slot, due)
    bought = [(due.party_id, _bought_wh(due)) for due in dues]
    slots.exchange_energy(ctx, market, market.slot(slot.slot_start_s), bought)
    return replace(slot, held_nano=slot.held_nano + held_nano)


def _bought_wh(due: HomeSettlement) -> int:
    return due.traded_wh if due.side is Side.BUY else -due.traded_wh


def finish_settlement(ctx: Context, market: Market, slot: Slot) -> Slot:
    """Unlock fees and forfeits for the utility, and return the slot as settled."""
    transfers.unlock(ctx, market.utility, slot.held_nano)
    results.announce_book(ctx, market.market_id, slot.slot_start_s)
    ctx.emit("book_settled", BookSettled(market_id=market.market_id, slot_start_s=slot.slot_start_s))
    status = SlotStatus.SETTLED if slot.status is SlotStatus.SETTLING else slot.status
    return replace(slot, status=status, held_nano=0)


def _settle_home(ctx: Context, market: Market, slot: Slot, due: HomeSettlement) -> None:
    flow = market.slot(slot.slot_start_s)
    batched = due.batched or BatchedPart()
    unsold_wh = due.ordered_wh - due.traded_wh
    if due.side is not None and unsold_wh:
        slots.promise(ctx, due.party_id, flow, due.side, -unsold_wh)
    if due.fills:
        held = slots.load_exposure(ctx, market.market_id, slot.slot_start_s, due.party_id)
        if due.side is not None:
            held = slots.reduce_exposure(held, due.side, unsold_wh - batched.unsold_wh)
        held = replace(held, fills=[*held.fills, *due.fills])
        slots.save_exposure(ctx, market.market_id, slot.slot_start_s, held)
    if due.traded_wh:
        fee_nano = batched.fee_nano + sum(fill.fee_nano or 0 for fill in due.fills)
        slots.record_trade(ctx, due.party_id, flow, _bought_wh(due), paid_nano=due.owes_nano)
        slots.record_prepaid(ctx, market, due.party_id, flow, Prepaid(paid_nano=fee_nano))


HOMES_PER_BLOCK = 1_000
"""How many homes one block settles; the others wait for the next blocks."""

ORDERS_PER_BATCH = 5_000
"""Maximum number of orders in one batch of settlements, so that the batch fits into one record."""


def clear(ctx: Context, due: ClearSlot) -> None:
    """Match an order book and settle its first batch of homes; on later calls, settle the next batch.

    If delivery has begun, the book is void and all money is unlocked.
    """
    market = markets.load_market(ctx, due.market_id)
    if due.batch == 0 and standby.call_up(ctx, market, due.slot_start_s):
        ctx.schedule(ctx.block_time_s - 1, "clear", due)  # due at once
        return
    slot = slots.load_slot(ctx, due.market_id, due.slot_start_s)
    following = replace(due, batch=due.batch + 1)
    following_key = keys.batch(due.market_id, due.slot_start_s, following.batch)
    announces = ctx.rules_version >= BOOK_RESULTS_ANNOUNCED and not ctx.state.exists(following_key)
    orders = slot.orders + batches.load_index(ctx, due.market_id, due.slot_start_s).orders
    ctx.take_work(orders if due.batch == 0 else BATCH_WORK + announces * orders // 4)
    if due.batch == 0:
        slot, dues = _matched(ctx, market, slot)
        dues = _postpone(
            ctx, market, slot, dues, homes_now=HOMES_PER_BLOCK if orders <= WORK_PER_BLOCK else 0
        )
    else:
        key = keys.batch(due.market_id, due.slot_start_s, due.batch)
        dues = ctx.state.get(key, Batch).dues
        ctx.state.delete(key)
        dues = without_billed_trades(ctx, market, slot, dues)
    slot = settle_homes(ctx, market, slot, dues)
    if ctx.state.exists(following_key):
        is_due_at_once = ctx.rules_version >= ORDER_BATCHES  # also in a block of the same second
        ctx.schedule(ctx.block_time_s - is_due_at_once, "clear", following)
    else:
        slot = finish_settlement(ctx, market, slot)
    slots.save_slot(ctx, due.market_id, slot)


def _matched(ctx: Context, market: Market, slot: Slot) -> tuple[Slot, list[HomeSettlement]]:
    """Match a slot's order book, and return the updated slot and each home's settlement."""
    void = ctx.block_time_s >= slot.slot_start_s
    where = (market.market_id, api_keys.number(slot.slot_start_s))
    orders = [order for _, order in ctx.state.range(Order, "order", *where)]
    batched = batches.load_orders(ctx, market.market_id, slot.slot_start_s)
    orders += [order for _, by_place in batched for order in by_place.values()]
    bids = [order for order in orders if order.terms.side is Side.BUY]
    asks = [order for order in orders if order.terms.side is Side.SELL]
    trades = [] if void else _match(market, bids, asks)
    bids = [  # a guest's fee has lowered its bid, and comes with its own utility's bill
        replace(bid, fee_nano_per_wh=0) if guests.is_guest(ctx, market, bid.party_id) else bid for bid in bids
    ]
    dues = bill_trades(bids, asks, trades)
    if ctx.rules_version >= BOOK_FEES_RECORDED:
        dues = _with_fees(dues, bids)
    dues = [*dues, *_forfeited(ctx, market, where, void=void)]
    slot = _closed(slot, bids, asks, trades, void=void)
    if batched:
        dues = batches.save_fills(ctx, market, slot, batched, dues)
    cleared = BookCleared(
        market_id=market.market_id,
        slot_start_s=slot.slot_start_s,
        void=void,
        trades=slot.trades,
        volume_wh=slot.volume_wh,
        price_nano_per_wh=slot.price_nano_per_wh,
    )
    ctx.emit("book_cleared", cleared)
    return slot, payers_first(dues)


def _match(market: Market, bids: Sequence[Order], asks: Sequence[Order]) -> list[Trade]:
    bid_quotes = map(quote_of, bids)
    ask_quotes = map(quote_of, asks)
    return match_orders(list(bid_quotes), list(ask_quotes), market.pricing)


def _forfeited(ctx: Context, market: Market, where: tuple[str, str], *, void: bool) -> list[HomeSettlement]:
    """Return the settlements that charge the forfeit for unrevealed orders; it is waived in a void book."""
    if market.sealing is None:
        return []
    forfeit_nano = market.sealing.forfeit_nano
    sealed = [order for _, order in ctx.state.range(SealedOrder, "sealed", *where)]
    return bill_forfeits(sealed, forfeit_nano=forfeit_nano, owes_nano=0 if void else forfeit_nano)


def _closed(
    slot: Slot, bids: Sequence[Order], asks: Sequence[Order], trades: Sequence[Trade], *, void: bool
) -> Slot:
    return replace(
        slot,
        status=SlotStatus.VOID if void else SlotStatus.SETTLING,
        demand_wh=slot.demand_wh - sum(bid.terms.energy_wh for bid in bids),
        supply_wh=slot.supply_wh - sum(ask.terms.energy_wh for ask in asks),
        trades=len(trades),
        volume_wh=sum(trade.energy_wh for trade in trades),
        price_nano_per_wh=prices.mean_price((each.price_nano_per_wh, each.energy_wh) for each in trades),
    )


def _postpone(
    ctx: Context, market: Market, slot: Slot, dues: list[HomeSettlement], *, homes_now: int
) -> list[HomeSettlement]:
    """Return the settlements for this block, and store the rest in batches for the following blocks."""
    for number, waiting in enumerate(_batches(dues[homes_now:]), start=1):
        key = keys.batch(market.market_id, slot.slot_start_s, number)
        ctx.state.put(key, Batch(dues=waiting))
    return dues[:homes_now]


def _batches(dues: Sequence[HomeSettlement]) -> Iterator[list[HomeSettlement]]:
    """Split settlements into batches of at most `HOMES_PER_BLOCK` homes and `ORDERS_PER_BATCH` orders."""
    batch: list[HomeSettlement] = []
    orders = 0
    for due in dues:
        orders += len(due.fills)
        if len(batch) == HOMES_PER_BLOCK or orders > ORDERS_PER_BATCH:
            yield batch
            batch = []
            orders = len(due.fills)
        batch.append(due)
    if batch:
        yield batch
