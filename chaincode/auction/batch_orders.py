"""A utility places the orders of many homes in one transaction (from rules 7 on).

Each order is checked as if the home's agent had signed it, and locks the same money and capacity. Only the
storage differs: one record holds all orders and their results; see `batches`.
"""

from collections.abc import Sequence
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from chaincode.accounts import transfers
from chaincode.api import AlreadyExists, ChaincodeError, Context, Forbidden, InvalidArgument, Record
from chaincode.api.records import Name
from chaincode.auction import batches, keys, markets, order_ids, prices, slots
from chaincode.auction.batch_records import (
    FIRST_INDEX,
    INDEX_LIMIT,
    MAX_BATCHED_ORDERS,
    MAX_BATCHES,
    MAX_ORDERS_OF_ROW,
    BatchIds,
    BatchRef,
    BatchResult,
    OrderBatch,
    PlaceBatch,
    RowOrder,
    RowRefusal,
)
from chaincode.auction.errors import BookFull, OtherSide, TooManyOrders, WrongForm
from chaincode.auction.records import (
    MAX_ORDER_WH,
    MAX_ORDERS_OF_HOME,
    MAX_PRICE,
    Connection,
    Exposure,
    Market,
    Side,
)
from chaincode.registry.delegations import find_delegating_agent


class NextOrderIndex(Record, frozen=True, kw_only=True):
    """The first unused index for batched orders in the block of this height."""

    height: int
    index: int = FIRST_INDEX


class _Home(NamedTuple):
    """A row's home: a context whose caller is its agent, its single orders, and its accepted orders."""

    ctx: Context
    connection: Connection
    exposure: Exposure
    accepted: list[RowOrder]


def place_batch(ctx: Context, request: PlaceBatch) -> BatchResult:
    """Place the orders of homes whose agents have delegated that to the calling utility.

    The result lists refused orders with the codes of `place_order`. A row gets `FORBIDDEN` without a valid
    delegation, and `ALREADY_EXISTS` if its home has a row in this book, so a repeated batch orders nothing.

    Raises
    ------
    NotFound : no such market
    BookClosed, BookFull : the slot takes no more orders, or no more batches of this organisation
    Forbidden, WrongForm, NoTariff, InvalidArgument : see `place_order`
    """
    # READ
    market = markets.load_market(ctx, request.market_id)
    earlier = batches.load_batches(ctx, request.market_id, request.slot_start_s, ctx.caller.organisation)
    # CHECK
    require_open_for_batch(ctx, market, request.slot_start_s, earlier=len(earlier))
    batch = NewBatch(ctx, market, request.slot_start_s, earlier)
    # WRITE
    for row, (name, orders) in enumerate(request.rows):
        batch.add_row(row, name, orders)
    if batch.placed:
        ids = reserve_ids(ctx, batch.placed)
        order_ids.require_unused_in_batch(ctx, request.market_id, request.slot_start_s, ids)
        batch.save(ids)
    return BatchResult(placed=batch.placed, refusals=batch.refusals)


def require_open_for_batch(ctx: Context, market: Market, slot_start_s: int, *, earlier: int) -> None:
    """Raise unless a book takes another batch of an organisation that has sent `earlier` ones."""
    if market.sealing is not None:
        raise WrongForm(needed="sealed")
    slots.require_gate_open(ctx, market, slot_start_s)
    if earlier >= MAX_BATCHES:
        raise BookFull(limit=MAX_BATCHES)


def require_name(name: str) -> None:
    """Raise unless a row's first value can be a home's name."""
    try:
        msgspec.convert(name, Name)
    except msgspec.ValidationError:
        raise InvalidArgument(reason="a row begins with a home's name") from None


class NewBatch:
    """Collects the rows of one transaction. A refused order writes nothing."""

    def __init__(
        self, ctx: Context, market: Market, slot_start_s: int, earlier: Sequence[OrderBatch]
    ) -> None:
        self.placed = 0
        self.refusals: list[RowRefusal] = []
        self._ctx = ctx
        self._market = market
        self._start_s = slot_start_s
        self._rates = prices.order_rates(ctx, market, slot_start_s)
        self._earlier_names = {name for batch in earlier for name in batch.homes}
        self._free_places = MAX_BATCHED_ORDERS - sum(len(batch.energy_wh) for batch in earlier)
        self._homes: dict[str, _Home] = {}

    def add_row(self, row: int, name: str, orders: Sequence[RowOrder]) -> None:
        """Accept those of a home's orders that `place_order` would accept one after another."""
        try:
            home = self._load_home(name, orders)
        except ChaincodeError as error:
            self.refusals.append(RowRefusal(row=row, orders=len(orders), code=error.code))
            return
        try:
            self._accept(home, orders)  # most rows are valid, and then each record is written only once
        except ChaincodeError:
            for order in orders:
                try:
                    self._accept(home, [order])
                except ChaincodeError as error:
                    self.refusals.append(RowRefusal(row=row, orders=1, code=error.code))
        if home.accepted:
            self._homes[name] = home

    def _load_home(self, name: str, orders: Sequence[RowOrder]) -> _Home:
        require_name(name)
        if not 1 <= len(orders) <= MAX_ORDERS_OF_ROW:
            raise InvalidArgument(reason=f"a row has 1 to {MAX_ORDERS_OF_ROW} orders")
        party_id = f"{self._ctx.caller.organisation}.{name}"
        if name in self._earlier_names or name in self._homes:
            raise AlreadyExists(key=party_id)
        agent = find_delegating_agent(self._ctx, party_id)
        if agent is None:
            raise Forbidden(needed="a delegation by the home's agent")
        ctx = replace(self._ctx, caller=agent.caller())
        markets.require_home(ctx, self._market)
        connection = markets.load_connection(ctx, self._market, party_id)
        exposure = slots.load_exposure(ctx, self._market.market_id, self._start_s, party_id)
        return _Home(ctx, connection, exposure, [])

    def _accept(self, home: _Home, orders: Sequence[RowOrder]) -> None:
        """Lock money and capacity for all of these orders, or raise and change nothing."""
        # READ
        agent = home.ctx.caller
        account = transfers.load_account(home.ctx, agent.party_id)
        wanted = [batches.terms_of(*order) for order in orders]
        first = batches.terms_of(*home.accepted[0]) if home.accepted else wanted[0]
        side = home.exposure.side or first.side
        # CHECK
        for terms in wanted:
            if not 1 <= terms.energy_wh <= MAX_ORDER_WH:
                raise InvalidArgument(reason=f"an order has 1 to {MAX_ORDER_WH} Wh")
            self._rates.check(terms.price_nano_per_wh)
            if abs(terms.price_nano_per_wh) > MAX_PRICE:
                raise InvalidArgument(reason=f"a price is at most {MAX_PRICE} nano per Wh")
            agent.require_price(terms.price_nano_per_wh, buying=terms.side is Side.BUY)
            if terms.side is not side:
                raise OtherSide(side=str(side))
        if self.placed + len(orders) > self._free_places:
            raise BookFull(limit=MAX_BATCHED_ORDERS)
        if len(home.exposure.orders) + len(home.accepted) + len(orders) > MAX_ORDERS_OF_HOME:
            raise TooManyOrders(limit=MAX_ORDERS_OF_HOME)
        cost_nano = sum(terms.cost_nano for terms in wanted)
        account = account.lock(cost_nano)
        # WRITE; the promise comes first, because it can still be refused
        energy_wh = sum(terms.energy_wh for terms in wanted)
        slots.promise(home.ctx, agent.party_id, self._market.slot(self._start_s), side, energy_wh)
        if cost_nano:
            transfers.save_account(home.ctx, account)
        home.accepted.extend(orders)
        self.placed += len(orders)

    def save(self, ids: BatchIds) -> None:
        """Store and announce the accepted orders, of which there is at least one."""
        ctx = self._ctx
        market_id = self._market.market_id
        batch = self._record(ids)
        batches.add_batch(ctx, market_id, self._start_s, batch)
        slot = slots.load_slot(ctx, market_id, self._start_s)
        slot = slots.add_energy(slot, Side.BUY, sum(wh for wh in batch.energy_wh if wh > 0))
        slot = slots.add_energy(slot, Side.SELL, sum(-wh for wh in batch.energy_wh if wh < 0))
        slots.save_open_slot(ctx, self._market, slot, has_orders=True)
        placed = BatchRef(market_id=market_id, slot_start_s=self._start_s, position=batch.position)
        ctx.emit("batch_placed", placed)

    def _record(self, ids: BatchIds) -> OrderBatch:
        ctx = self._ctx
        homes = self._homes
        orders = [order for home in homes.values() for order in home.accepted]
        zones = sorted({home.connection.zone for home in homes.values()})
        return OrderBatch(
            organisation=ctx.caller.organisation,
            position=ids.position,
            first_order_id=ids.first_order_id,
            homes=list(homes),
            counts=[len(home.accepted) for home in homes.values()],
            energy_wh=[energy_wh for energy_wh, _ in orders],
            price_nano_per_wh=[price for _, price in orders],
            connections={
                name: home.connection
                for name, home in homes.items()
                if home.connection != batches.NO_CONNECTION
            },
            fees_nano_per_wh={
                zone: self._rates.fee + prices.zone_fee(ctx, self._market, zone) for zone in zones
            },
        )


def reserve_ids(ctx: Context, count: int) -> BatchIds:
    """Reserve `count` consecutive order IDs for the batch of this transaction."""
    unused = ctx.state.find(keys.NEXT_ORDER_INDEX, NextOrderIndex)
    if unused is None or unused.height != ctx.position.height:
        unused = NextOrderIndex(height=ctx.position.height)
    if unused.index + count > INDEX_LIMIT:
        raise InvalidArgument(reason="this block has too many batched orders: send the batch again")
    ctx.state.put(keys.NEXT_ORDER_INDEX, replace(unused, index=unused.index + count))
    first_id = keys.order_id(replace(ctx.position, index=unused.index))
    return BatchIds(position=keys.order_id(ctx.position), first_order_id=first_id, count=count)
