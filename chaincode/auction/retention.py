"""Dropping a market's old, final records from the state, one day (UTC) at a time (from rules 2 on).

A day's first order, request or offer sets one timer. So a market in which nobody trades sets none.
What homes have traded stays in the events of the blocks that settled it; see `results`.
Queries still find the records on a node that keeps them (`State.drop`).
"""

from collections.abc import Iterator
from itertools import islice

from chaincode.api import Context
from chaincode.api import keys as api_keys
from chaincode.api.records import decode
from chaincode.api.versions import OLD_RECORDS_DROPPED
from chaincode.auction import keys
from chaincode.auction.errors import SlotDropped
from chaincode.auction.messages import MarketDay
from chaincode.auction.records import KEPT_DAYS, DayStatus, LastDropped, Slot, SlotStatus, TradingDay
from wattloom import DAY_S

DROPPED_PER_BLOCK = 2_000
DROP_WORK = 2
"""Units of timer work that dropping one record takes."""

BY_SLOT = ("order", "sealed", "worst", "exposure", "rates", "slot", "batch_index", "order_batch")
"""The kinds of record, other than requests, whose keys have the form `<kind>/<market>/<slot>`."""


def note_day(ctx: Context, market_id: str, slot_start_s: int) -> None:
    """Schedule the dropping of a slot's day, before the day's first exposure is written.

    A day that was begun under rules 1 stays, because no events tell its results.
    """
    day = slot_start_s // DAY_S
    if ctx.rules_version < OLD_RECORDS_DROPPED or ctx.state.exists(keys.day(market_id, day)):
        return
    if not _has_any(ctx, "exposure", market_id, day):
        ctx.state.put(keys.day(market_id, day), TradingDay(status=DayStatus.KEPT))
        ctx.schedule((day + 1 + KEPT_DAYS) * DAY_S, "drop_day", MarketDay(market_id=market_id, day=day))


def require_kept(ctx: Context, market_id: str, slot_start_s: int) -> None:
    """Raise `SlotDropped` if any of a slot's records were dropped and this node has no copy of them."""
    day = slot_start_s // DAY_S
    if _is_dropped(ctx.without_dropped(), market_id, day) and not ctx.recalls(keys.day(market_id, day)):
        raise SlotDropped(slot_start_s=slot_start_s, kept_days=KEPT_DAYS)


def note_lost_offers(ctx: Context, market_id: str, *, found_any: bool) -> None:
    """Flag the query if its list of offers might lack dropped ones, so that the client tries other nodes."""
    state = ctx.without_dropped().state
    last = state.find(keys.last_dropped(market_id), LastDropped)
    if last is not None and (not found_any or state.exists(keys.day(market_id, last.day))):
        ctx.recalls()


def _is_dropped(ctx: Context, market_id: str, day: int) -> bool:
    known = ctx.state.find(keys.day(market_id, day), TradingDay)
    if known is not None:
        return known.status is DayStatus.DROPPING
    last = ctx.state.find(keys.last_dropped(market_id), LastDropped)
    return last is not None and day <= last.day and not _has_any(ctx, "exposure", market_id, day)


def drop_day(ctx: Context, due: MarketDay) -> None:
    """Drop up to 2,000 records of a day's slots, and go on in the next block until none is left.

    After a long standstill a book or a request may still be open; then the day waits for another day.
    """
    # READ
    key = keys.day(due.market_id, due.day)
    last_key = keys.last_dropped(due.market_id)
    has_begun = ctx.state.get(key, TradingDay).status is DayStatus.DROPPING
    last = ctx.state.find(last_key, LastDropped) or LastDropped(day=due.day)
    # CHECK
    if not has_begun and not _is_final(ctx, due):
        ctx.schedule(ctx.block_time_s + DAY_S, "drop_day", due)
        return
    dropped = list(islice(_keys_of(ctx, due), DROPPED_PER_BLOCK))
    ctx.take_work(DROP_WORK * len(dropped))
    # WRITE
    for dropped_key in dropped:
        ctx.state.drop(dropped_key)
    ctx.state.put(last_key, LastDropped(day=max(last.day, due.day)))
    if has_begun:
        ctx.state.delete(key)
    else:
        ctx.state.drop(key)  # a node that keeps this first dropped record keeps all of the day's
    if len(dropped) == DROPPED_PER_BLOCK:
        ctx.state.put(key, TradingDay(status=DayStatus.DROPPING))
        ctx.schedule(ctx.block_time_s, "drop_day", due)


def _is_final(ctx: Context, due: MarketDay) -> bool:
    """Tell whether all order books of a day are settled and all of its requests are closed."""
    slots = (decode(value, Slot) for _, value in _of_day(ctx, "slot", due.market_id, due.day))
    is_open = any(slot.demand_wh or (slot.scheduled and slot.status is SlotStatus.OPEN) for slot in slots)
    return not is_open and not _has_any(ctx, "batch", due.market_id, due.day)


def _keys_of(ctx: Context, due: MarketDay) -> Iterator[str]:
    """Yield the keys of a day's records. Offers come before their request, which is needed to find them."""
    for request, _ in _of_day(ctx, "request", due.market_id, due.day):
        offers = api_keys.prefix_range("offer", due.market_id, request.rpartition(api_keys.SEPARATOR)[2])
        yield from (key for key, _ in ctx.state.scan(*offers))
        yield request
    for kind in BY_SLOT:
        yield from (key for key, _ in _of_day(ctx, kind, due.market_id, due.day))
    if ctx.state.exists(paid := keys.paid(due.market_id, due.day * DAY_S)):
        yield paid


def _has_any(ctx: Context, kind: str, market_id: str, day: int) -> bool:
    return next(_of_day(ctx, kind, market_id, day), None) is not None


def _of_day(ctx: Context, kind: str, market_id: str, day: int) -> Iterator[tuple[str, bytes]]:
    start, stop = (api_keys.join(kind, market_id, api_keys.number(each * DAY_S)) for each in (day, day + 1))
    return ctx.state.scan(start, stop)
