"""Pages of a book's orders and exposures, in which single and batched orders stand together."""

from collections.abc import Iterable
from itertools import islice
from typing import TypeVar

from msgspec.structs import replace

from chaincode.api import Context, Page, Record
from chaincode.api import keys as api_keys
from chaincode.api.state import MAX_PAGE, Overlay, State
from chaincode.auction import batches, slots
from chaincode.auction.batch_records import order_id_after
from chaincode.auction.messages import PageOfSlot
from chaincode.auction.records import Exposure, Order

T = TypeVar("T", bound=Record)


def page_of_orders(ctx: Context, request: PageOfSlot) -> Page[Order]:
    """Return a page of a book's open orders, sorted by their IDs."""
    where = (request.market_id, request.slot_start_s)
    last_id = request.bookmark.rpartition(api_keys.SEPARATOR)[2]
    unread = [
        batch
        for batch in batches.load_batches(ctx, *where)
        if order_id_after(batch.first_order_id, len(batch.energy_wh)) > last_id
    ]
    orders = (order for row in batches.rows_of(unread) for _, order in row.orders())
    following = ((order.order_id, order) for order in orders if order.order_id > last_id)
    return _page(ctx, request, Order, "order", following)


def page_of_exposures(ctx: Context, request: PageOfSlot) -> Page[Exposure]:
    """Return a page of the homes' exposures in a slot, sorted by party ID."""
    where = (request.market_id, request.slot_start_s)
    last_id = request.bookmark.rpartition(api_keys.SEPARATOR)[2]
    rows = {row.party_id: row for row in batches.rows_of(batches.load_batches(ctx, *where))}
    following = (
        (party_id, rows[party_id].added_to(slots.load_exposure(ctx, *where, party_id)))
        for party_id in sorted(rows)
        if party_id > last_id
    )
    return _page(ctx, request, Exposure, "exposure", following)


def _page(
    ctx: Context, request: PageOfSlot, kind: type[T], prefix: str, batched: Iterable[tuple[str, T]]
) -> Page[T]:
    """Return the page that the state would give if it held the batched records under these IDs."""
    parts = (prefix, request.market_id, api_keys.number(request.slot_start_s))
    scratch = Overlay(ctx.overlay)
    state = State(scratch, ctx.contract, read_only=False)
    count = min(max(request.limit, 0), MAX_PAGE) + 1  # one more shows that another page follows
    for record_id, record in islice(batched, count):
        state.put(api_keys.join(*parts, record_id), record)
    return replace(ctx, overlay=scratch).state.page(
        kind, *parts, limit=request.limit, bookmark=request.bookmark
    )
