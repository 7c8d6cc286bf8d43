"""The timers of a home's requests: from rules 3 on, it has only a few that are due by any time.

The auction's timers run oldest first. So a home with thousands of small requests could delay its neighbours'
requests, and books until they are void. Its further requests queue, and get their timers as its others close.
"""

from itertools import islice

from chaincode.api import Context
from chaincode.api import keys as api_keys
from chaincode.auction import keys
from chaincode.auction.messages import RequestRef
from chaincode.auction.records import MAX_ORDERS_OF_HOME, Request


def schedule_closing(ctx: Context, asked: Request, due: RequestRef) -> None:
    """Set the timer that closes a request, or queue the request behind its home's others."""
    if ctx.rules_version < 3:
        ctx.schedule(asked.until_s, "close_request", due)
    elif _has_turn(ctx, asked):
        _set_timer(ctx, asked, due)
    else:
        ctx.state.put(keys.queued(asked.party_id, asked.until_s, asked.request_id), due)


def pass_turn(ctx: Context, closed: Request) -> None:
    """Give the timer of a closed request to the first in its home's queue."""
    key = keys.timed(closed.party_id, closed.until_s, closed.request_id)
    if ctx.rules_version < 3 or not ctx.state.exists(key):  # it was made under earlier rules
        return
    ctx.state.delete(key)
    if (first := next(ctx.state.range(RequestRef, "queued", closed.party_id), None)) is not None:
        key, due = first
        asked = ctx.state.get(keys.request(due.market_id, due.slot_start_s, due.request_id), Request)
        if _has_turn(ctx, asked):
            ctx.state.delete(key)
            _set_timer(ctx, asked, due)


def _has_turn(ctx: Context, asked: Request) -> bool:
    """Tell whether few of the home's timers are due by a request's timeout; else they pass their turn on."""
    start, _ = api_keys.prefix_range("timed", asked.party_id)
    earlier = ctx.state.scan(
        start, api_keys.join("timed", asked.party_id, api_keys.number(asked.until_s + 1))
    )
    return next(islice(earlier, MAX_ORDERS_OF_HOME - 1, None), None) is None


def _set_timer(ctx: Context, asked: Request, due: RequestRef) -> None:
    ctx.state.put(keys.timed(asked.party_id, asked.until_s, asked.request_id), due)
    # A late one is due in the next block, behind the timers that have waited meanwhile.
    ctx.schedule(max(asked.until_s, ctx.block_time_s - 1), "close_request", due)
