"""What a node keeps of each executed block, by height and transaction id, and which genesis it began with.

Both engines write the same record. The solo engine keeps block and commit in it; CometBFT keeps these itself.
"""

import struct
from itertools import islice
from typing import TYPE_CHECKING

from network.state.errors import StateCorrupt
from network.state.history import read_version
from network.state.store import META, Store
from network.state.views import Batch, View
from network.wire import gateway_pb2, ledger_pb2

if TYPE_CHECKING:
    from network.application.execution import BlockResult, DecidedBlock

BLOCKS = "blocks"
TRANSACTIONS = "transactions"
TABLES = (BLOCKS, TRANSACTIONS)

PRUNED_PER_COMMIT = 100
"""The most block records pruned per commit. It is high, as an idle ledger makes few commits to prune in."""

PRUNED_RESULTS_PER_COMMIT = 2_000
"""A commit stops pruning after this many transaction results, so that pruning does not delay a block."""

_GENESIS_HASH = b"origin/genesis_hash"
_HEIGHT = struct.Struct(">Q")
_PLACE = struct.Struct(">QI")


def read_genesis_hash(store: Store) -> bytes | None:
    """Return the hash of the genesis document that a store was started from; None if it is new."""
    with store.snapshot() as snapshot:
        return snapshot.get(META, _GENESIS_HASH)


def write_genesis_hash(batch: Batch, genesis_hash: bytes) -> None:
    """Write which genesis document a store starts from."""
    batch.put(META, _GENESIS_HASH, genesis_hash)


def height_key(height: int) -> bytes:
    """Return a height as a key, so that key order is height order."""
    return _HEIGHT.pack(height)


def place(height: int, index: int) -> bytes:
    """Encode a transaction's block height and index, as they are stored under its ID."""
    return _PLACE.pack(height, index)


def make_record(
    block: "DecidedBlock", result: "BlockResult", *, encoded_block: bytes = b"", commit: bytes = b""
) -> ledger_pb2.BlockRecord:
    """Return the record of an executed block; the solo engine adds the encoded block and its commit."""
    record = ledger_pb2.BlockRecord(block=encoded_block, commit=commit, time_s=result.time_s, hash=block.hash)
    add_result, add_event = record.results.add, record.events.add
    for tx_id, outcome in zip(result.tx_ids, result.outcomes, strict=True):
        add_result(tx_id=tx_id, status=outcome.status, data=outcome.data)
    for emitted in result.events:
        event = emitted.event
        add_event(tx_id=emitted.tx_id, contract=event.contract, name=event.name, payload=event.payload)
    return record


def write_record(batch: Batch, height: int, record: ledger_pb2.BlockRecord) -> None:
    """Store a block's record, and index its transactions by ID. Malformed transactions have no ID.

    Raises
    ------
    StateCorrupt : the height has a record already; no block is ever replaced
    """
    if not batch.insert(BLOCKS, height_key(height), record.SerializeToString()):
        raise StateCorrupt(f"block {height}", "it is stored already, and is never replaced")
    for index, result in enumerate(record.results):
        if result.tx_id:
            batch.put(TRANSACTIONS, result.tx_id, place(height, index))


def read_record(view: View, height: int) -> ledger_pb2.BlockRecord | None:
    """Return the record of a height; None if the node does not have it (any more, or yet)."""
    value = view.get(BLOCKS, height_key(height))
    return None if value is None else ledger_pb2.BlockRecord.FromString(value)


def find_transaction(view: View, tx_id: bytes) -> gateway_pb2.Committed | None:
    """Return a transaction's height, index and result, or None if no stored block contains it."""
    found = view.get(TRANSACTIONS, tx_id)
    if found is None:
        return None
    height, index = _PLACE.unpack(found)
    record = read_record(view, height)
    return None if record is None else committed_transaction(record, height, index)


def committed_transaction(record: ledger_pb2.BlockRecord, height: int, index: int) -> gateway_pb2.Committed:
    """Return the position and result of a block's transaction, as the gateway's message."""
    result = record.results[index]
    return gateway_pb2.Committed(
        tx_id=result.tx_id,
        height=height,
        index=index,
        status=result.status,
        data=result.data,
        block_time_s=record.time_s,
    )


def oldest_height(view: View) -> int | None:
    """Return the oldest height that has a record, or None."""
    first = next(view.items(BLOCKS), None)
    return None if first is None else int.from_bytes(first[0], "big")


def require_no_later_block(store: Store) -> None:
    """Raise `StateCorrupt` if a store holds blocks above the height of its state."""
    with store.snapshot() as view:
        version = read_version(view)
        last = view.last(BLOCKS)
    height = 0 if version is None else version.height
    if last is not None and (stored := int.from_bytes(last[0], "big")) > height:
        raise StateCorrupt(f"height {height} of {store.path}", f"blocks are stored up to height {stored}")


def prune_records(
    batch: Batch, below: int, *, before_s: int | None = None, limit: int = PRUNED_PER_COMMIT
) -> int:
    """Remove the oldest records below a height and before a time, at most `limit`, and return how many."""
    due: dict[bytes, ledger_pb2.BlockRecord] = {}
    results = 0
    for key, value in islice(batch.scan(BLOCKS, b"", height_key(max(0, below))), limit):
        record = ledger_pb2.BlockRecord.FromString(value)
        if results >= PRUNED_RESULTS_PER_COMMIT or (before_s is not None and record.time_s >= before_s):
            break
        due[key] = record
        results += len(record.results)
    for key, record in due.items():
        _remove_places(batch, key, record)
        batch.delete(BLOCKS, key)
    return len(due)


def remove_record(batch: Batch, height: int) -> None:
    """Remove a network node's results of a block. CometBFT keeps the block itself."""
    record = read_record(batch, height)
    if record is not None:
        _remove_places(batch, height_key(height), record)
        batch.delete(BLOCKS, height_key(height))


def _remove_places(batch: Batch, key: bytes, record: ledger_pb2.BlockRecord) -> None:
    """Delete a block's entries from the transaction index, unless they now point to a later block."""
    height = int.from_bytes(key, "big")
    for index, result in enumerate(record.results):
        if batch.get(TRANSACTIONS, result.tx_id) == place(height, index):
            batch.delete(TRANSACTIONS, result.tx_id)
