"""Keeps records that contracts have dropped, outside the state root, on solo ledgers and archive nodes.

A block's dropped records are written in the batch of its state. `Kept` says up to which height none is
missing. It falls behind while a release runs that knows no such table, and then nothing here is read.
"""

import zlib
from collections.abc import Iterable, Iterator, Mapping

import msgspec

from network.state.errors import StateCorrupt
from network.state.history import read_version, state_key
from network.state.store import DROPPED, DROPPED_KEPT
from network.state.views import Batch, View

_KEPT = b"kept"
_HEIGHT_BYTES = 8


class Kept(msgspec.Struct, frozen=True, array_like=True):
    """The `height` up to which dropped records are complete; not `is_whole` if a predecessor dropped some."""

    height: int
    is_whole: bool


def read_kept(view: View) -> Kept | None:
    """Return how far the table of dropped records is complete; None if it never was."""
    row = view.get(DROPPED_KEPT, _KEPT) if view.has(DROPPED_KEPT) else None
    try:
        return None if row is None else msgspec.msgpack.decode(row, type=Kept)
    except msgspec.DecodeError:
        return None  # the table is then filled again


def kept_now(view: View) -> Kept | None:
    """Return `read_kept` if the table is complete up to the height of the state."""
    kept = read_kept(view)
    version = read_version(view)
    return kept if kept is not None and version is not None and kept.height == version.height else None


def write_kept(batch: Batch, kept: Kept) -> None:
    """Record how far the table of dropped records is complete."""
    batch.put(DROPPED_KEPT, _KEPT, msgspec.msgpack.encode(kept))


def write_dropped(batch: Batch, height: int, records: Mapping[tuple[str, str], bytes]) -> None:
    """Keep what a block has dropped, by contract and key."""
    stamp = height.to_bytes(_HEIGHT_BYTES, "big")
    for (contract, key), value in sorted(records.items()):
        batch.put(DROPPED, state_key(contract, key), stamp + zlib.compress(value))
    kept = read_kept(batch)
    if kept is not None and kept.height == height - 1:
        write_kept(batch, Kept(height, kept.is_whole))


def roll_back_dropped(batch: Batch, height: int) -> None:
    """Forget what the last block has dropped."""
    for key in [key for key, row in batch.items(DROPPED) if _height_of(row) == height]:
        batch.delete(DROPPED, key)
    kept = read_kept(batch)
    if kept is not None and kept.height == height:
        write_kept(batch, Kept(height - 1, kept.is_whole))


def copy_dropped(batch: Batch, rows: Iterable[tuple[bytes, bytes]], *, up_to: int) -> None:
    """Copy in rows dropped up to height `up_to`, but keep any key that a later block dropped again."""
    for key, row in rows:
        own = batch.get(DROPPED, key)
        if own is None or _height_of(own) <= up_to:
            batch.put(DROPPED, key, row)


def forget_dropped(batch: Batch) -> None:
    """Delete all dropped records, and the note of how far they were complete."""
    batch.clear(DROPPED)
    batch.clear(DROPPED_KEPT)


def plain_rows(view: View, *, after: int) -> Iterator[tuple[bytes, bytes]]:
    """Yield the rows dropped after a height, decompressed, as zlib versions compress differently."""
    for key, row in view.items(DROPPED):
        if not 0 < _height_of(row) <= after:
            try:
                yield key, row[:_HEIGHT_BYTES] + _value_of(key, row)
            except StateCorrupt:
                yield key, b""


class DroppedReader:
    """Reads dropped records by contract and key; raises `StateCorrupt` for a damaged one."""

    def __init__(self, view: View) -> None:
        self._view = view

    def get(self, contract: str, key: str) -> bytes | None:
        """Return the value, or None."""
        name = state_key(contract, key)
        row = self._view.get(DROPPED, name)
        return None if row is None else _value_of(name, row)

    def scan(self, contract: str, start: str, stop: str) -> Iterator[tuple[str, bytes]]:
        """Yield keys and values of the half-open range in key order."""
        skipped = len(state_key(contract, ""))
        for name, row in self._view.scan(DROPPED, state_key(contract, start), state_key(contract, stop)):
            yield name[skipped:].decode(), _value_of(name, row)


def _height_of(row: bytes) -> int:
    return int.from_bytes(row[:_HEIGHT_BYTES], "big")


def _value_of(key: bytes, row: bytes) -> bytes:
    try:
        return zlib.decompress(row[_HEIGHT_BYTES:])
    except zlib.error as error:
        raise StateCorrupt(f"the dropped record {key!r}", str(error)) from error
