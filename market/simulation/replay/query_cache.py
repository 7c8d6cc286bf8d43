"""A query cache for replays: each slot repeats the same queries, and most slots have no new block."""

from collections.abc import AsyncIterator, Callable
from typing import Any, Final, TypeVar

from chaincode.api import Record
from chaincode.api.errors import NotFound
from chaincode.api.records import encode
from market.endpoint import LedgerClient
from network.client import Event, Receipt, Refused

T = TypeVar("T", bound=Record)

PUBLIC_QUERIES: Final = frozenset({"metering:read_period", "auction:read_slot"})
"""Frequent queries to which all of a utility's agents get the same answer."""


class QueryCache:
    """A `LedgerClient` that sends each query once per block. Callers share an answer, and must not change it.

    An answer follows from the newest block alone. `height` tells the ledger's height without delay, so a
    transaction that has been answered is always seen. The `PUBLIC_QUERIES` go to `shared`, if there is one.
    """

    def __init__(
        self, client: LedgerClient, height: Callable[[], int], shared: LedgerClient | None = None
    ) -> None:
        self._shared = shared
        self._client = client
        self._height = height
        self._kept_height = 0
        self._kept: dict[tuple[str, bytes, type], Any] = {}

    async def submit(self, function: str, arguments: Record, result_type: type[T], /) -> Receipt[T]:
        """Submit a transaction to the ledger."""
        return await self._client.submit(function, arguments, result_type)

    def events(self, from_height: int, /, *, contract: str, name: str) -> AsyncIterator[Event]:
        """Yield the ledger's events."""
        return self._client.events(from_height, contract=contract, name=name)

    async def evaluate(self, function: str, arguments: Record, result_type: type[T], /) -> T:
        """Return the answer to a query; `NOT_FOUND` is the only error that is cached."""
        if self._shared is not None and function in PUBLIC_QUERIES:
            return await self._shared.evaluate(function, arguments, result_type)
        if (height := self._height()) != self._kept_height:
            self._kept_height, self._kept = height, {}
        kept = self._kept  # an answer that arrives after a new block must not be cached for that block
        key = (function, encode(arguments), result_type)
        if key not in kept:
            try:
                kept[key] = await self._client.evaluate(function, arguments, result_type)
            except Refused as refusal:
                if refusal.code != NotFound.code:
                    raise
                kept[key] = refusal
        answer: T | Refused = kept[key]
        if isinstance(answer, Refused):
            raise answer.with_traceback(None)
        return answer
