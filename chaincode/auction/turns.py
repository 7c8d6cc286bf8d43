"""Limit the number of timers that one home's requests can have due at the same time (from rules 3 on).

The auction's timers run oldest first. Without a limit, a home with thousands of small requests could delay
its neighbours' requests, and could delay order books until they are void. Requests above the limit wait in a
queue, and get their timers when the home's earlier requests close.
"""

from itertools import islice

from chaincode.api import Context
from chaincode.api import keys as api_keys
from chaincode.api.versions import REQUESTS_CLOSE_IN_TURN
from chaincode.auction import keys
from chaincode.auction.messages import RequestRef
from chaincode.auction.records import MAX_ORDERS_OF_HOME, Request


def schedule_closing(ctx: Context, asked: Request, due: RequestRef) -> None:
    """Set the timer that closes a request, or queue the request if its home has too many timers."""
    if ctx.rules_version < REQUESTS_CLOSE_IN_TURN:
        ctx.schedule(asked.until_s, "close_request", due)
    elif _has_turn(ctx, asked):
        _set_timer(ctx, asked, due)
    else:
        ctx.state.put(keys.queued(asked.party_id, asked.until_s, asked.request_id), due)


def pass_turn(ctx: Context, closed: Request) -> None:
    """After a request has closed, set the timer for the first request in the same home's queue."""
    key = keys.timed(closed.party_id, closed.until_s, closed.request_id)
    # A request that was made under earlier rules has no such key.
    if ctx.rules_version < REQUESTS_CLOSE_IN_TURN or not ctx.state.exists(key):
        return
    ctx.state.delete(key)
    if (first := next(ctx.state.range(RequestRef, "queued", closed.party_id), None)) is not None:
        key, due = first
        asked = ctx.state.get(keys.request(due.market_id, due.slot_start_s, due.request_id), Request)
        if _has_turn(ctx, asked):
            ctx.state.delete(key)
            _set_timer(ctx, asked, due)


def _has_turn(ctx: Context, asked: Request) -> bool:
    """Tell whether the home has fewer than `MAX_ORDERS_OF_HOME` timers due by the request's timeout."""
    start, _ = api_keys.prefix_range("timed", asked.party_id)
    earlier = ctx.state.scan(
        start, api_keys.join("timed", asked.party_id, api_keys.number(asked.until_s + 1))
    )
    return next(islice(earlier, MAX_ORDERS_OF_HOME - 1, None), None) is None


def _set_timer(ctx: Context, asked: Request, due: RequestRef) -> None:
    ctx.state.put(keys.timed(asked.party_id, asked.until_s, asked.request_id), due)
    # If the timeout has passed, the timer runs in the next block, after the timers that are already due.
    ctx.schedule(max(asked.until_s, ctx.block_time_s - 1), "close_request", due)
