"""Committed state through a view of the store: the present, and what each kept height replaced."""

from collections.abc import Iterator
from typing import TypeVar

import msgspec

from network.state.buckets import bucket_of
from network.state.errors import HeightUnavailable, StateCorrupt
from network.state.store import META, STATE, UNDO
from network.state.trees import Changes, PastHashes
from network.state.views import Batch, Snapshot, View

T = TypeVar("T")

Entry = tuple[str, str, bytes | None]

PRUNED_PER_COMMIT = 4
"""More than one, so that a window that was made smaller is reached in the end."""

_VERSION = b"state/version"


class StateVersion(msgspec.Struct, frozen=True, array_like=True):
    """Where a state stands: its height, its root, and the contracts that the root covers."""

    height: int
    root: bytes
    contracts: tuple[str, ...]


class UndoHashes(msgspec.Struct, frozen=True, array_like=True):
    """One height's way back as far as proofs need it: where the state stood before, and the trees' hashes."""

    before: StateVersion
    hashes: dict[str, PastHashes]


class Undo(UndoHashes, frozen=True, array_like=True):
    """One height's way back with every value that it replaced."""

    entries: list[Entry]

    def put_back(self, changes: Changes) -> None:
        """Add what was replaced to changes that lead from newer heights to this one."""
        for contract, key, old in self.entries:
            changes.setdefault(contract, {})[key] = old


_encode = msgspec.msgpack.Encoder().encode
_version_decoder = msgspec.msgpack.Decoder(StateVersion)
_undo_decoder = msgspec.msgpack.Decoder(Undo)
_hashes_decoder = msgspec.msgpack.Decoder(UndoHashes)


def read_version(view: View) -> StateVersion | None:
    """Return where the state stands in a view; None before the first commit."""
    record = view.get(META, _VERSION)
    return None if record is None else _decode(_version_decoder, record, "the record of the height")


def has_version(view: View) -> bool:
    """Tell whether the state stands at a height in a view."""
    return view.get(META, _VERSION) is not None


def write_step(batch: Batch, version: StateVersion, undo: bytes | None, *, kept_heights: int) -> None:
    """Write a height's version and its way back, and drop the ways back that are no longer kept."""
    batch.put(META, _VERSION, _encode(version))
    if undo is not None:
        batch.put(UNDO, _key(version.height), undo)
    passed = batch.scan(UNDO, b"", _key(max(0, version.height - kept_heights + 1)))
    for key in [key for (key, _), _ in zip(passed, range(PRUNED_PER_COMMIT), strict=False)]:
        batch.delete(UNDO, key)


def encode_undo(before: StateVersion, hashes: dict[str, PastHashes], entries: list[Entry]) -> bytes:
    """Return the record of a height's way back."""
    return _encode(Undo(before, hashes, entries))


def oldest_kept(view: View, latest: int, *, kept_heights: int) -> int:
    """Return the oldest height whose state can still be read."""
    return max(oldest_recorded(view, latest), latest - kept_heights)


def oldest_recorded(view: View, latest: int) -> int:
    """Return the oldest height that ways back lead to."""
    first = next(view.items(UNDO), None)
    return latest if first is None else int.from_bytes(first[0], "big") - 1


def steps_back(view: View, latest: int, height: int) -> Iterator[tuple[int, Undo]]:
    """Yield the ways back from `latest` to `height`, newest first, with the height that each leaves."""
    for step, record in _records_back(view, latest, height):
        yield step, _decode(_undo_decoder, record, _place(step))


def go_back(view: View, height: int, *, kept_heights: int) -> Changes:
    """Return what has to be put back in the view for a height; raise `HeightUnavailable`."""
    version = require_kept(view, height, latest=None, kept_heights=kept_heights)
    changes: Changes = {}
    for _, undo in steps_back(view, version.height, height):
        undo.put_back(changes)
    return changes


def go_back_in_bucket(
    view: View, version: StateVersion, height: int, contract: str, bucket: int
) -> tuple[StateVersion, list[dict[str, PastHashes]], dict[str, bytes | None]]:
    """Return where the state stood at a height, the hashes that trees have lost since, and a bucket's values.

    The hashes come newest first. Values are read from the few heights that changed the bucket.
    """
    lost: list[dict[str, PastHashes]] = []
    values: dict[str, bytes | None] = {}
    for step, record in _records_back(view, version.height, height):
        undo = _decode(_hashes_decoder, record, _place(step))
        version = undo.before
        lost.append(undo.hashes)
        if contract in undo.hashes and undo.hashes[contract].has(bucket):
            values |= {
                key: old
                for changed, key, old in _decode(_undo_decoder, record, _place(step)).entries
                if changed == contract and bucket_of(key.encode()) == bucket
            }
    return version, lost, values


def require_kept(view: View, height: int, *, latest: int | None, kept_heights: int) -> StateVersion:
    """Return where the state of a view stands.

    Raises
    ------
    HeightUnavailable : the height is not kept, or it is above `latest` (None: the view's own height)
    """
    version = read_version(view)
    if version is None:
        raise HeightUnavailable(height, oldest=0, latest=0)
    newest = version.height if latest is None else latest
    oldest = oldest_kept(view, version.height, kept_heights=kept_heights)
    if not oldest <= height <= newest:
        raise HeightUnavailable(height, oldest=oldest, latest=newest)
    return version


def _records_back(view: View, latest: int, height: int) -> Iterator[tuple[int, bytes]]:
    read = view.getter(UNDO)
    for step in range(latest, height, -1):
        record = read(_key(step))
        if record is None:
            raise StateCorrupt(_place(step), "it is missing")
        yield step, record


def _place(height: int) -> str:
    return f"the undo record of height {height}"


def _decode(decoder: msgspec.msgpack.Decoder[T], record: bytes, place: str) -> T:
    try:
        return decoder.decode(record)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise StateCorrupt(place, str(error)) from error


def _key(height: int) -> bytes:
    return height.to_bytes(8, "big")


SEPARATOR = "\0"
"""Below every character of a contract's name, so that rows stand in the order of contract, then key."""

REMEMBERED_VALUES, REMEMBERED_BYTES = 4_096, 4_096


class StateReader:
    """Values by contract and key, as a view has them; it keeps the view open for as long as it lives.

    Rows that stand at no height yet are a restore that is not finished: they cannot be read.
    """

    def __init__(self, view: View) -> None:
        self._view = view
        self._stands = has_version(view)
        self._get = view.getter(STATE) if self._stands else _nothing

    def get(self, contract: str, key: str) -> bytes | None:
        """Return the value, or None."""
        return self._get(f"{contract}{SEPARATOR}{key}".encode())

    def scan(self, contract: str, start: str, stop: str) -> Iterator[tuple[str, bytes]]:
        """Yield keys and values of the half-open range in key order."""
        if not self._stands:
            return
        skipped = len(contract.encode()) + 1
        for raw, value in self._view.scan(STATE, state_key(contract, start), state_key(contract, stop)):
            yield raw[skipped:].decode(), value


class SnapshotReader(StateReader):
    """A reader that asks the store once for each key: a block's transactions share most of what they read.

    Each question to the store also hands the interpreter to any thread that waits for it.
    """

    def __init__(self, snapshot: Snapshot) -> None:
        super().__init__(snapshot)
        self._known: dict[tuple[str, str], bytes | None] = {}

    def get(self, contract: str, key: str) -> bytes | None:
        """Return the value, or None."""
        name, known = (contract, key), self._known
        if name in known:
            return known[name]
        if len(known) >= REMEMBERED_VALUES:
            known.clear()
        value = self._get(f"{contract}{SEPARATOR}{key}".encode())
        if value is None or len(value) <= REMEMBERED_BYTES:
            known[name] = value
        return value


def _nothing(_: bytes) -> None:
    return None


def state_key(contract: str, key: str) -> bytes:
    """Return the row of a contract's key."""
    return f"{contract}{SEPARATOR}{key}".encode()


def all_rows(view: View) -> Iterator[tuple[str, str, bytes]]:
    """Yield contract, key and value of the whole state in canonical order."""
    for raw, value in view.items(STATE):
        contract, _, key = raw.decode().partition(SEPARATOR)
        yield contract, key, value
