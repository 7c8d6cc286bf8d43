"""Keeps an ID from being given out twice. IDs come from block heights, which begin again on a new chain."""

from typing import Final

from chaincode.api import Context, InvalidArgument
from chaincode.api.versions import IDS_NOT_REUSED
from chaincode.auction import batches, keys
from chaincode.auction.batch_records import BatchIds, OrderBatch, order_id_after

_TAKEN: Final = "this ID was given out before the ledger moved to a new chain: send the transaction again"


def require_unused(ctx: Context, key: str) -> None:
    """Refuse a new order, request or offer that would replace the record under `key`."""
    if ctx.rules_version >= IDS_NOT_REUSED and ctx.state.exists(key):
        raise InvalidArgument(reason=_TAKEN)


def require_unused_in_batch(ctx: Context, market_id: str, slot_start_s: int, ids: BatchIds) -> None:
    """Refuse a new batch that shares its position or an order's ID with a batch of its book."""
    if ctx.rules_version < IDS_NOT_REUSED:
        return
    require_unused(ctx, keys.order_batch(market_id, slot_start_s, ids.position))
    height = ids.position.partition(".")[0]
    last_id = order_id_after(ids.first_order_id, ids.count - 1)
    for positions in batches.load_index(ctx, market_id, slot_start_s).positions.values():
        for position in positions:
            if position.partition(".")[0] != height:
                continue
            other = ctx.state.get(keys.order_batch(market_id, slot_start_s, position), OrderBatch)
            if ids.first_order_id <= _last_id(other) and other.first_order_id <= last_id:
                raise InvalidArgument(reason=_TAKEN)


def _last_id(batch: OrderBatch) -> str:
    return order_id_after(batch.first_order_id, len(batch.energy_wh) - 1)
