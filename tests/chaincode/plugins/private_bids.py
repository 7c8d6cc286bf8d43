"""A plug-in that replaces private bids in all the ways that an author might choose."""

from chaincode.api import Context, Contract, Private, Record

bids = Contract("bids", summary="Private bids.", history=["bid"])


class Price(Record, frozen=True, kw_only=True):
    nano: int


class Lot(Record, frozen=True, kw_only=True):
    key: str = "bid/a"


class Bid(Lot, frozen=True, kw_only=True):
    prices: list[Private[Price]]
    erase_at_s: int | None = None
    erase_earlier_at_s: int | None = None


class Progress(Record, frozen=True, kw_only=True):
    is_done: bool


@bids.transaction()
def store(ctx: Context, bid: Bid) -> Bid:
    if bid.erase_at_s is not None:
        bid.prices[0].erase(ctx, at_s=bid.erase_at_s)
    ctx.state.put(bid.key, bid)
    return bid


@bids.transaction()
def revise(ctx: Context, bid: Bid) -> Bid:
    if before := ctx.state.find(bid.key, Bid):
        before.prices[0].erase(ctx, at_s=bid.erase_earlier_at_s)
    return store(ctx, bid)


@bids.transaction()
def overwrite(ctx: Context, bid: Bid) -> None:
    store(ctx, bid)
    Private.erase_overwritten(ctx, bid.key)


@bids.transaction()
def withdraw(ctx: Context, bid: Bid) -> None:
    if before := ctx.state.find(bid.key, Bid):
        before.prices[0].erase(ctx)
        ctx.state.delete(bid.key)


@bids.transaction()
def purge(ctx: Context, lot: Lot) -> Progress:
    if ctx.state.exists(lot.key):
        ctx.state.delete(lot.key)
    return Progress(is_done=Private.erase_overwritten(ctx, lot.key))


@bids.transaction()
def archive(ctx: Context, lot: Lot) -> None:
    bid = ctx.state.get(lot.key, Bid)
    purge(ctx, lot)
    ctx.state.put("bid/archived", bid)


@bids.query()
def read(ctx: Context, lot: Lot) -> Price:
    return ctx.state.get(lot.key, Bid).prices[0].read(ctx, Price)


def bid_of(*nanos, salt=bytes(range(32)), **fields):
    return Bid(
        prices=[Private.of(Price(nano=nano), readers=["north"], salt=salt) for nano in nanos], **fields
    )
