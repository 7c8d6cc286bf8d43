"""Contract state in three layers: typed records, a buffer of pending writes, and committed bytes.

A contract sees `State` alone; readers and overlays are for whoever executes it.
"""

from bisect import bisect_left, insort
from collections.abc import Iterator
from typing import Any, Generic, Protocol, TypeVar, overload

from chaincode.api import keys
from chaincode.api.errors import InvalidArgument, NotFound
from chaincode.api.records import Record, decode, encode

LEDGER = "ledger"
"""The part of the state that belongs to the ledger itself: timers, transaction ids seen, rule versions."""


class Reader(Protocol):
    """Read access to committed or pending values, as bytes, by contract and key."""

    def get(self, contract: str, key: str) -> bytes | None:
        """Return the value, or None."""
        ...

    def scan(self, contract: str, start: str, stop: str) -> Iterator[tuple[str, bytes]]:
        """Yield keys and values of the half-open range in key order."""
        ...


class CallJournal(Protocol):
    """Collects the calls of a block for the histories of keys; see `history.Journal`."""

    def note(self, ctx: Any, function: str) -> None:  # noqa: ANN401 - a `Context`, which has an overlay
        """Remember a call that has succeeded."""
        ...

    def rows(self) -> dict[str, dict[str, bytes | None]]:
        """Return the new rows of the index."""
        ...


class Overlay:
    """A write buffer over a reader: writes are visible at once, and are dropped or merged as a whole.

    `changes` maps contract to key to the new value, None where the key is deleted. `dropped` has, by
    contract and key, the last values of deleted records that queries may still ask for.
    """

    journal: CallJournal | None = None
    """Notes the calls that are merged into a block's overlay, on nodes that keep the histories of keys."""

    def __init__(self, base: Reader) -> None:
        self.base = base
        self.changes: dict[str, dict[str, bytes | None]] = {}
        self.dropped: dict[tuple[str, str], bytes] = {}

    def get(self, contract: str, key: str) -> bytes | None:
        """Return the buffered value, or else the underlying one."""
        layer: Reader = self
        while isinstance(layer, Overlay):  # a call's overlay is three layers deep
            changes = layer.changes
            if contract in changes and key in changes[contract]:
                return changes[contract][key]
            layer = layer.base
        return layer.get(contract, key)

    def put(self, contract: str, key: str, value: bytes | None) -> None:
        """Write a value; None deletes."""
        self.changes.setdefault(contract, {})[key] = value

    def scan(self, contract: str, start: str, stop: str) -> Iterator[tuple[str, bytes]]:
        """Yield a range of the underlying state, merged with the buffered writes."""
        pending = self.changes.get(contract, {})
        fresh = sorted([key for key in pending if start <= key < stop])
        at = 0
        for key, value in self.base.scan(contract, start, stop):
            while at < len(fresh) and fresh[at] < key:
                yield from self._present(pending, fresh[at])
                at += 1
            if at < len(fresh) and fresh[at] == key:
                yield from self._present(pending, key)
                at += 1
            else:
                yield key, value
        for key in fresh[at:]:
            yield from self._present(pending, key)

    @staticmethod
    def _present(pending: dict[str, bytes | None], key: str) -> Iterator[tuple[str, bytes]]:
        value = pending[key]
        if value is not None:
            yield key, value

    def merge_into(self, below: "Overlay") -> None:
        """Apply all buffered writes to the underlying overlay."""
        for contract, pending in self.changes.items():
            below.changes.setdefault(contract, {}).update(pending)
        below.dropped.update(self.dropped)


class MemoryReader:
    """A reader over a dictionary, for tests and simulations that need no engine.

    Keys are kept in order, so that a range costs its own size and not that of the whole state.
    """

    def __init__(self) -> None:
        self.values: dict[str, dict[str, bytes]] = {}
        self._keys: dict[str, list[str]] = {}

    def get(self, contract: str, key: str) -> bytes | None:
        """Return the value, or None."""
        return self.values.get(contract, {}).get(key)

    def scan(self, contract: str, start: str, stop: str) -> Iterator[tuple[str, bytes]]:
        """Yield the range in key order."""
        values = self.values.get(contract, {})
        ordered = self._keys.get(contract, [])
        for key in ordered[bisect_left(ordered, start) : bisect_left(ordered, stop)]:
            yield key, values[key]

    def apply(self, changes: dict[str, dict[str, bytes | None]]) -> None:
        """Apply an overlay's changes to the stored values."""
        for contract, pending in changes.items():
            values = self.values.setdefault(contract, {})
            ordered = self._keys.setdefault(contract, [])
            for key, value in pending.items():
                if value is not None:
                    if key not in values:
                        insort(ordered, key)
                    values[key] = value
                elif values.pop(key, None) is not None:
                    del ordered[bisect_left(ordered, key)]


T = TypeVar("T", bound=Record)

MAX_VALUE_BYTES = 1 << 20
MAX_PAGE = 1_000
MAX_PAGE_BYTES = 1_000_000
"""Maximum total size of a page's records, so that the page fits into a result and needs little memory."""


class Page(Record, Generic[T], frozen=True, kw_only=True):
    """Part of a range: the records, and the bookmark that asks for the rest (empty at the end)."""

    items: list[T]
    bookmark: str = ""


V = TypeVar("V")


class Change(Record, Generic[V], frozen=True, kw_only=True):
    """One entry of a key's history: a call that has written or deleted the record.

    Fields
    ------
    index : the transaction's place in its block; negative for a timer
    tx_id, caller : the transaction, and the party that has signed it; empty for a timer
    value : the record after the call; None if it was deleted
    is_carried_over : this is no call, but the value with which the ledger began. It continues another ledger,
        which has the earlier changes
    """

    height: int
    index: int = 0
    time_s: int
    tx_id: str = ""
    function: str = ""
    caller: str = ""
    value: V | None
    is_carried_over: bool = False


class HistoryRequest(Record, frozen=True, kw_only=True):
    """Asks for one page of a key's history."""

    contract: str
    key: str
    limit: int = 100
    bookmark: str = ""


class HistoryReader(Protocol):
    """A query's access to the histories of keys; see `recall.Recall`."""

    def read_history(self, request: HistoryRequest) -> bytes:
        """Return the JSON of a page of changes."""
        ...


class State:
    """Typed reading and writing of one contract's records; the only way a rule touches the ledger."""

    __slots__ = ("_contract", "_overlay", "_read_only", "_recall")

    def __init__(
        self, overlay: Overlay, contract: str, *, read_only: bool, recall: HistoryReader | None = None
    ) -> None:
        self._overlay = overlay
        self._contract = contract
        self._read_only = read_only
        self._recall = recall

    def find(self, key: str, kind: type[T]) -> T | None:
        """Return the record, or None where there is none."""
        value = self._overlay.get(self._contract, key)
        return None if value is None else decode(value, kind)

    def get(self, key: str, kind: type[T]) -> T:
        """Return the record; raise `NotFound`."""
        record = self.find(key, kind)
        if record is None:
            raise NotFound(key=f"{self._contract}:{key}")
        return record

    def exists(self, key: str) -> bool:
        """Tell whether there is a record."""
        return self._overlay.get(self._contract, key) is not None

    def put(self, key: str, record: Record) -> None:
        """Write a record."""
        value = encode(record)
        if len(value) > MAX_VALUE_BYTES:
            raise InvalidArgument(
                reason=f"{key} would hold {len(value)} bytes, the limit is {MAX_VALUE_BYTES}"
            )
        self._write(key, value)

    def delete(self, key: str) -> None:
        """Delete a record; deleting a missing record is a bug of the caller."""
        if not self.exists(key):
            raise KeyError(f"{self._contract}:{key}")
        self._write(key, None)

    def drop(self, key: str) -> None:
        """Remove an old record from the state. Queries still find it on solo ledgers and archive nodes."""
        value = self._overlay.get(self._contract, key)
        if value is None:
            raise KeyError(f"{self._contract}:{key}")
        self._write(key, None)
        self._overlay.dropped[self._contract, key] = value

    def range(self, kind: type[T], *parts: str) -> Iterator[tuple[str, T]]:
        """Yield `(key, record)` pairs under a key prefix, in key order; an empty prefix yields all."""
        start, stop = self._prefix_range(*parts)
        for key, value in self._overlay.scan(self._contract, start, stop):
            yield key, decode(value, kind)

    def scan(self, start: str, stop: str) -> Iterator[tuple[str, bytes]]:
        """Yield keys and undecoded values of a half-open range of keys, in their order."""
        return self._overlay.scan(self._contract, start, stop)

    def page(self, kind: type[T], *parts: str, limit: int, bookmark: str = "") -> Page[T]:
        """Return up to `limit` records under a key prefix, after the previous page's bookmark.

        The first page has the bookmark `""`, and the last one returns it. Large records make a shorter page.
        """
        if not 1 <= limit <= MAX_PAGE:
            raise InvalidArgument(reason=f"limit is between 1 and {MAX_PAGE}")
        start, stop = self._prefix_range(*parts)
        if len(bookmark) > keys.MAX_KEY_BYTES or (bookmark and not start <= bookmark < stop):
            raise InvalidArgument(reason="the bookmark belongs to another range")
        items: list[T] = []
        last, size_bytes = "", 0
        for key, value in self._overlay.scan(self._contract, bookmark + "\x00" if bookmark else start, stop):
            size_bytes += len(value)
            if len(items) == limit or (items and size_bytes > MAX_PAGE_BYTES):
                return Page(items=items, bookmark=last)
            items.append(decode(value, kind))
            last = key
        return Page(items=items)

    @overload
    def history(self, key: str, *, limit: int = ..., bookmark: str = ...) -> Page[Change[dict[str, Any]]]: ...
    @overload
    def history(
        self, key: str, kind: type[T], *, limit: int = ..., bookmark: str = ...
    ) -> Page[Change[T]]: ...
    def history(self, key: str, kind: Any = Any, *, limit: int = 100, bookmark: str = "") -> Any:
        """Return up to `limit` changes of a key, newest first. Only a query can do this.

        The contract must declare the key's first part in its `history`. Without `kind`, values are dicts.

        Raises
        ------
        HistoryUnavailable : this node does not have the whole history
        InvalidArgument : the key's history is not declared, or the limit or the bookmark is wrong
        """
        asked = {"contract": self._contract, "key": key, "limit": limit, "bookmark": bookmark}
        request = decode(encode(asked), HistoryRequest)  # a wrong type fails here, and not in the node
        return decode(self._read_history(request), Page[Change[kind]])

    def _read_history(self, request: HistoryRequest) -> bytes:
        if self._recall is None:
            raise TypeError(f"only a query can read the history of {self._contract}:{request.key}")
        return self._recall.read_history(request)

    def _prefix_range(self, *parts: str) -> tuple[str, str]:
        return keys.prefix_range(*parts)

    def _write(self, key: str, value: bytes | None) -> None:
        if self._read_only:
            raise TypeError(f"a query writes {self._contract}:{key}")
        if not key or len(key) > keys.MAX_KEY_BYTES:
            raise ValueError(f"a key has 1 to {keys.MAX_KEY_BYTES} bytes: {key!r}")
        self._overlay.put(self._contract, key, value)
