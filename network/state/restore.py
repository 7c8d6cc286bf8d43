"""Restores a whole state from a snapshot's rows. None can be read until the state root is verified.

The rows come in canonical order and are written as they come, through many transactions, behind a mark; while
that stands, or after a crash before the end, there is no state. The buckets follow when all rows are there.
Memory is needed for the keys of one pass over the rows, not for all of them.
"""

from collections.abc import Callable, Iterator, Sequence

from chaincode.api.state import MAX_VALUE_BYTES
from network import failpoints
from network.state.buckets import (
    BUCKET_BITS,
    BUCKETS_PER_CONTRACT,
    MAX_KEY_BYTES,
    SECRET_ROW,
    Bucket,
    bucket_of,
    encode,
    entry_hash,
    store_name,
)
from network.state.errors import RestoreRejected, StateInUse
from network.state.history import SEPARATOR, StateVersion, read_version, write_step
from network.state.store import BUCKETS, LATER_TABLES, META, OWN_TABLES, STATE, Store
from network.state.trees import Row as Row
from network.state.trees import StateTrees, build_trees, root_over
from network.state.views import Batch, View

KEYS_AT_ONCE = 1 << 18
"""The average number of keys that one pass over a contract's rows sorts into buckets; about 40 MB."""

_UNFINISHED = b"state/unfinished_restore"
_RESTORED_HEIGHT = b"state/restored_height"


class Restore:
    """A state restore in progress; `contracts` are those that the rows and the state root cover.

    It begins with an empty store, whatever that held.

    Raises
    ------
    StateInUse : the store holds blocks that were executed here
    """

    def __init__(self, store: Store, contracts: tuple[str, ...]) -> None:
        self._store = store
        self._contracts = contracts
        self._counts = dict.fromkeys(contracts, 0)
        self._last = b""
        with store.batch() as batch:
            _require_replaceable(batch)
            _empty(batch)
            batch.put(META, _UNFINISHED, b"")
        failpoints.reach("restore begun")

    def add(self, rows: Sequence[Row]) -> None:
        """Write rows that follow the ones before in canonical order.

        Raises
        ------
        RestoreRejected : they do not, or are no rows of these contracts; nothing of them was written
        """
        encoded = [self._encode(contract, key, value) for contract, key, value in rows]
        with self._store.batch() as batch:
            batch.append(STATE, encoded)
        for contract, _, _ in rows:
            self._counts[contract] += 1
        failpoints.reach("rows restored")

    def finish(
        self, height: int, root: bytes, known: Sequence[str], write_more: Callable[[Batch], None]
    ) -> tuple[StateVersion, StateTrees]:
        """Verify the rows and commit them as `height`, with `write_more`; return version and trees.

        Raises
        ------
        RestoreRejected : the rows do not make this root
        """
        for contract in self._contracts:
            self._write_buckets(contract)
        failpoints.reach("buckets restored")
        with self._store.snapshot() as view:
            forest = build_trees(known, view.items(BUCKETS))
        version = StateVersion(height, root, self._contracts)
        if root_over(forest, self._contracts) != root:
            raise RestoreRejected(f"its rows do not make the state root of height {height}")
        with self._store.batch() as batch:
            write_step(batch, version, None, kept_heights=0)
            batch.put(META, _RESTORED_HEIGHT, b"%d" % height)
            batch.delete(META, _UNFINISHED)
            write_more(batch)
            failpoints.reach("restore written")
        return version, forest

    def abandon(self) -> None:
        """Abandon the restore, and leave the store empty."""
        with self._store.batch() as batch:
            _empty(batch)

    def _encode(self, contract: str, key: str, value: bytes) -> tuple[bytes, bytes]:
        if contract not in self._counts:
            raise RestoreRejected(f"there is no contract {contract[:40]!r} under its root")
        row = f"{contract}{SEPARATOR}{key}".encode()
        if len(row) > MAX_KEY_BYTES or len(value) > MAX_VALUE_BYTES:
            raise RestoreRejected(f"{contract}:{key[:40]}... is longer than a key or value may be")
        if row <= self._last:
            raise RestoreRejected(f"{contract}:{key[:40]} is not in order")
        self._last = row
        return row, value

    def _write_buckets(self, contract: str) -> None:
        passes = _passes(self._counts[contract])
        for number in range(passes):
            with self._store.snapshot() as view:
                buckets = _collect(view, contract, number, passes)
            with self._store.batch() as batch:
                batch.append(BUCKETS, _records(contract, buckets))


def discard_unfinished(store: Store) -> None:
    """Empty a store whose restore was interrupted."""
    with store.snapshot() as view:
        unfinished = view.get(META, _UNFINISHED) is not None
    if unfinished:
        with store.batch() as batch:
            _empty(batch)


def _require_replaceable(view: View) -> None:
    """Raise `StateInUse` unless the state is a genesis or a restored snapshot, which can be recovered."""
    version = read_version(view)
    if version is None or version.height == 0:
        return
    if view.get(META, _RESTORED_HEIGHT) != b"%d" % version.height:
        raise StateInUse(version.height)


def _empty(batch: Batch) -> None:
    for table in (*OWN_TABLES, *LATER_TABLES):
        batch.clear(table)


def _passes(keys: int) -> int:
    """Return the number of passes for `keys` keys: a power of two, so buckets divide evenly."""
    return min(BUCKETS_PER_CONTRACT, 1 << (keys // KEYS_AT_ONCE).bit_length())


def _collect(view: View, contract: str, number: int, passes: int) -> dict[int, Bucket]:
    """Return the buckets of one pass; keys come in their order, so they are appended."""
    stem = contract.encode() + SEPARATOR.encode()
    secret = view.get(STATE, SECRET_ROW)
    buckets: dict[int, Bucket] = {}
    for row, value in view.scan(STATE, stem, contract.encode() + b"\x01"):
        key = row[len(stem) :]
        at = bucket_of(key)
        if at * passes >> BUCKET_BITS == number:
            bucket = buckets.setdefault(at, Bucket([], b""))
            bucket.keys.append(key)
            bucket.hashes += entry_hash(key, value, secret)
    return buckets


def _records(contract: str, buckets: dict[int, Bucket]) -> Iterator[tuple[bytes, bytes]]:
    for number in sorted(buckets):
        record = encode(buckets.pop(number))
        if record is not None:
            yield store_name(contract, number), record
