"""Queries for a server whose requests ask the same things: over one connection, and once for each block."""

import threading
import weakref
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from copy import copy
from dataclasses import dataclass, field
from typing import Any, Final

from chaincode.api.records import encode
from network.client._answers import Description
from network.client._failover import RetryBudget
from network.client._steps import Arguments, Call, ClientSteps, Clock, Pause, Steps
from network.client._sync import Client
from network.client.errors import NotAnswered
from network.transactions import Signer
from network.wire import gateway_pb2 as wire

MAX_ANSWERS: Final = 20_000
MAX_ANSWER_BYTES: Final = 16 << 20
"""Limits of the cache. Once it is full, further answers are not stored until the next block."""


@dataclass(slots=True)
class _BlockAnswers:
    """The answers from the state after one block, by the caller's certificate, function and arguments."""

    genesis_hash: bytes
    height: int
    answers: dict[tuple[str, str, bytes], wire.EvaluateResponse] = field(default_factory=dict)
    size_bytes: int = 0


class _Cache:
    """Keeps the answers of the block that a gateway has reported last.

    `introduced` has the certificates that the ledger did not know, and that queries must therefore attach.
    """

    def __init__(self) -> None:
        self.introduced: set[str] = set()
        self._block = _BlockAnswers(b"", -1)

    def at(self, genesis_hash: bytes, height: int) -> _BlockAnswers:
        block = self._block
        if (block.genesis_hash, block.height) != (genesis_hash, height):
            block = self._block = _BlockAnswers(genesis_hash, height)
        return block


class _CachingSteps(ClientSteps):
    """Asks for the ledger's height before its first query, and then reuses the answers of that height."""

    cache: _Cache
    block: _BlockAnswers | None = None

    def describe(self) -> Steps[Description]:
        found = yield from super().describe()
        self._chain_id = found.chain_id
        self.block = self.cache.at(found.genesis_hash, found.height)
        return found

    def _evaluate(
        self, function: str, arguments: Arguments, budget: RetryBudget, *, introduce: bool
    ) -> Steps[wire.EvaluateResponse]:
        while (block := self.block) is None:
            yield from self.describe()
        caller = "" if self._identity is None else self._identity.client_id
        key = caller, function, b"" if arguments is None else encode(arguments)
        if (found := block.answers.get(key)) is not None:
            return found
        if introduce:
            self.cache.introduced.add(caller)
        introduce = caller in self.cache.introduced
        found = yield from super()._evaluate(function, arguments, budget, introduce=introduce)
        has_room = len(block.answers) < MAX_ANSWERS and block.size_bytes < MAX_ANSWER_BYTES
        if found.height != block.height:
            self.block = None  # there is a new block, or another gateway has answered
        elif has_room and not found.may_lack_dropped:
            block.answers[key] = found
            block.size_bytes += len(found.data)
        return found


class _Connection(Client):
    """A client whose copies use its connections."""

    borrowers = 0

    def for_member(self, identity: Signer, cache: _Cache, *, patience_s: float, clock: Clock) -> Client:
        steps = _CachingSteps(
            identity, chain_id=None, patience_s=patience_s, gateways=len(self._stubs), clock=clock
        )
        steps.cache = cache
        member = copy(self)
        member._steps = steps  # noqa: SLF001 - another of the same class
        return member

    def _perform(self, step: Call | Pause) -> Any:  # noqa: ANN401 - as in `Client`
        if isinstance(step, Call) and isinstance(step.request, wire.SubmitRequest):
            raise TypeError("a shared connection is only for queries; submit with a `Client`")
        return super()._perform(step)


class SharedQueries:
    """Lends clients that share a connection and a cache of answers. It is thread-safe.

    A query's answer follows from the newest block and the caller alone. Each client asks the gateway for the
    height first, so it sees every block that was committed before its `with` began. Keep that `with` short.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._connections: dict[tuple[tuple[str, ...], bytes], _Connection] = {}
        self._cache = _Cache()
        weakref.finalize(self, _retire_all, self._connections)

    @contextmanager
    def client(
        self,
        addresses: Sequence[str],
        *,
        ca_certificate: bytes,
        identity: Signer,
        patience_s: float,
        clock: Clock,
    ) -> Iterator[Client]:
        """Yield a member's client, which cannot submit; the parameters are those of `Client`."""
        place = tuple(addresses), ca_certificate
        with self._lock:
            if place not in self._connections:
                _retire_all(self._connections)  # the ledger has moved, or has a new root certificate
                self._connections[place] = _Connection(addresses, ca_certificate=ca_certificate)
            connection = self._connections[place]
            connection.borrowers += 1
        try:
            yield connection.for_member(identity, self._cache, patience_s=patience_s, clock=clock)
        except NotAnswered:
            # The connection may be broken without a sign, so the next client gets a new one.
            with self._lock:
                if self._connections.get(place) is connection:
                    _retire_all(self._connections)
            raise
        finally:
            with self._lock:
                connection.borrowers -= 1
                if not connection.borrowers and self._connections.get(place) is not connection:
                    connection.close()


def _retire_all(connections: dict[Any, _Connection]) -> None:
    """Stop lending the connections. One that is in use stays open until its last borrower returns it."""
    while connections:
        _, connection = connections.popitem()
        if not connection.borrowers:
            connection.close()
