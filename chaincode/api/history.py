"""The history of a key: how calls are recorded in an index outside the state, and how a page is read from it.

A row's key is the first part of the record's key, the SHA-256 of the whole key, and the call's position
counted backwards. A page is therefore one short scan, which starts at the newest change.
"""

import re
from collections.abc import Callable, Container, Iterator, Mapping
from hashlib import sha256
from itertools import chain
from typing import Final

import msgspec

from chaincode.api import keys
from chaincode.api.context import Context
from chaincode.api.contract import Contract
from chaincode.api.errors import HistoryUnavailable, InvalidArgument
from chaincode.api.records import encode
from chaincode.api.state import MAX_PAGE, MAX_PAGE_BYTES, Change, HistoryRequest, Page, Reader

HISTORY_QUERY: Final = "ledger:history"
"""The query that returns the history of any plug-in's key. The node answers it; no contract has it."""

Rows = dict[str, dict[str, bytes | None]]
"""New rows of the index, by contract and row key."""

_LARGEST: Final = 10**10 - 1
_INDEX_OFFSET: Final = 10**9
"""Added to a position's index, which is negative for timers."""
_POSITION: Final = re.compile("[0-9]{20}")


def prefix_of(key: str) -> str:
    """Return the first part of a key."""
    return key.partition(keys.SEPARATOR)[0]


def height_of(row_key: str) -> int:
    """Return the height of the block that has written a row."""
    return _LARGEST - int(row_key[-20:-10])


def _stem(key: str) -> str:
    return f"{prefix_of(key)}/{sha256(key.encode()).hexdigest()}/"


def _position(height: int, index: int) -> str:
    return keys.number(_LARGEST - height) + keys.number(_LARGEST - _INDEX_OFFSET - index)


_GENESIS: Final = _position(0, 0)


class Journal:
    """Collects the calls of one block that have written to some contracts.

    Only some nodes keep a journal, so `note` must never fail. All further work is left to `rows`.
    """

    def __init__(self, prefixes: Mapping[str, Container[str] | None]) -> None:
        """Take the prefixes to record by contract; None stands for all keys."""
        self._prefixes = prefixes
        self._calls: list[tuple[Context, str]] = []

    def note(self, ctx: Context, function: str) -> None:
        """Remember a call that has succeeded; its overlay holds just its own writes."""
        if not self._prefixes.keys().isdisjoint(ctx.overlay.changes):
            self._calls.append((ctx, function))

    def rows(self) -> Rows:
        """Return a row for each recorded key that a call has written or deleted."""
        rows: Rows = {}
        for ctx, function in self._calls:
            position = _position(ctx.position.height, ctx.position.index)
            for contract, key, value in _recorded(ctx.overlay.changes, self._prefixes):
                change = Change(
                    height=ctx.position.height,
                    index=ctx.position.index,
                    time_s=ctx.block_time_s,
                    tx_id=ctx.tx_id,
                    function=function,
                    caller=ctx.caller.party_id,
                    value=None if value is None else msgspec.Raw(value),
                )
                rows.setdefault(contract, {})[_stem(key) + position] = encode(change)
        return rows


def carried_rows(state: Rows, prefixes: Mapping[str, frozenset[str]], *, time_s: int) -> Rows:
    """Return the first rows of a ledger that continues another one from its `state`.

    Each prefix also gets a row of its own, which stands for the keys that had no record at that time.
    """

    def row(value: bytes | None) -> bytes:
        raw = None if value is None else msgspec.Raw(value)
        return encode(Change(height=0, time_s=time_s, value=raw, is_carried_over=True))

    rows: Rows = {name: {f"{each}/{_GENESIS}": row(None) for each in prefixes[name]} for name in prefixes}
    for contract, key, value in _recorded(state, prefixes):
        rows[contract][_stem(key) + _GENESIS] = row(value)
    return rows


def _recorded(
    changes: Rows, prefixes: Mapping[str, Container[str] | None]
) -> Iterator[tuple[str, str, bytes | None]]:
    for contract, wanted in prefixes.items():
        for key, value in changes.get(contract, {}).items():
            if wanted is None or prefix_of(key) in wanted:
                yield contract, key, value


def read_page(
    contracts: Mapping[str, Contract],
    index: Reader,
    is_complete: Callable[[str, str], bool],
    request: HistoryRequest,
) -> bytes:
    """Return the JSON of a `Page` of changes. `is_complete` takes a contract and a prefix.

    Raises
    ------
    InvalidArgument : the contract declares no history for this key, or the limit or bookmark is wrong
    HistoryUnavailable : the index may lack changes of this key
    """
    prefix = prefix_of(request.key)
    declared = contracts[request.contract].history if request.contract in contracts else ()
    if prefix not in declared:
        known = f"only of keys under {', '.join(declared)}" if declared else "of no key"
        raise InvalidArgument(reason=f"{request.contract[:64]} declares the history {known}")
    if not 1 <= request.limit <= MAX_PAGE:
        raise InvalidArgument(reason=f"limit is between 1 and {MAX_PAGE}")
    if not is_complete(request.contract, prefix):
        raise HistoryUnavailable(contract=request.contract, prefix=prefix)
    stem = _stem(request.key)
    if request.key.endswith(keys.SEPARATOR) and not any(index.scan(request.contract, stem, stem + "~")):
        raise InvalidArgument(reason=f"a history belongs to one whole key, such as {prefix}/NAME")
    items: list[msgspec.Raw] = []
    size_bytes = 0
    for position, row in _changes(index, request):
        size_bytes += len(row)
        if len(items) == request.limit or (items and size_bytes > MAX_PAGE_BYTES):
            return encode(Page(items=items, bookmark=position))  # type: ignore[type-var]
        items.append(msgspec.Raw(row))
    return encode(Page(items=items))  # type: ignore[type-var]


def _changes(index: Reader, request: HistoryRequest) -> Iterator[tuple[str, bytes]]:
    """Return the positions and rows of a key from its bookmark on, which is the position of the first."""
    contract, stem, bookmark = request.contract, _stem(request.key), request.bookmark
    carried = index.get(contract, stem + _GENESIS) or index.get(
        contract, f"{prefix_of(request.key)}/{_GENESIS}"
    )
    oldest = {} if carried is None else {_GENESIS: carried}
    is_known = _POSITION.fullmatch(bookmark) and (bookmark in oldest or index.get(contract, stem + bookmark))
    if bookmark and not is_known:
        raise InvalidArgument(reason="the bookmark belongs to another key, or this node is behind")
    rows = index.scan(contract, stem + bookmark, stem + _GENESIS)
    return chain(((row_key.removeprefix(stem), row) for row_key, row in rows), oldest.items())
