"""Cursors that let a stream resume at another gateway, and a stream that carries many submissions."""

import asyncio
from collections.abc import Iterator, Sequence
from functools import partial
from itertools import count
from typing import Any, Final, Protocol, TypeVar

import grpc
from google.protobuf.message import DecodeError
from google.rpc.status_pb2 import Status

from network.client import _answers as records
from network.client._answers import Event, LedgerBlock
from network.client._attempts import Answer, Attempt
from network.client._failover import (
    FOREIGN,
    Effect,
    Failure,
    RetryBudget,
    Route,
    failure_of,
    failure_of_status,
)
from network.client._steps import ClientSteps
from network.client.errors import NotAnswered, Refused
from network.transactions import MAX_TRANSACTION_BYTES
from network.wire import cometbft_pb2
from network.wire import gateway_pb2 as wire
from network.wire.gateway_pb2_grpc import GatewayStub

T_co = TypeVar("T_co", covariant=True)

NOT_KEPT: Final = "HEIGHT_NOT_KEPT"


class Cursor(Protocol[T_co]):
    """A position in a stream, used to resume the stream and to skip messages already received."""

    @property
    def method(self) -> str:
        """The name of the method."""
        ...

    def request(self, reader: bytes) -> wire.EventsRequest | wire.BlocksRequest:
        """Return the request that resumes the stream; `reader` is the signed read request."""
        ...

    def accept(self, message: Any, /) -> Sequence[T_co]:  # noqa: ANN401 - of the method's type
        """Advance past a message and return its content; nothing if it is a duplicate or only a part."""
        ...


class EventCursor:
    """A position in the event stream: a block's height and hash, and a sequence number within the block."""

    method = "Events"

    def __init__(
        self, from_height: int, *, to_height: int, contract: str, name: str, block_hash: str = ""
    ) -> None:
        self._last = (from_height, -1)
        self._block_hash = bytes.fromhex(block_hash)
        self._to_height = to_height
        self._contract = contract
        self._name = name

    def request(self, reader: bytes) -> wire.EventsRequest:
        return wire.EventsRequest(
            from_height=self._last[0],
            to_height=self._to_height,
            contract=self._contract,
            name=self._name,
            block_hash=self._block_hash,
            reader=reader,
            accepts_bundles=True,
        )

    def accept(self, message: wire.EventsResponse) -> list[Event]:
        new = [each for each in (message, *message.more) if (each.height, each.sequence) > self._last]
        if new:
            self._last = (new[-1].height, new[-1].sequence)
            self._block_hash = message.block_hash
        return [records.read_event(each) for each in new]


class BlockCursor:
    """A position in the block stream: the height of the next block."""

    method = "Blocks"

    def __init__(self, from_height: int, *, to_height: int, lets_rest: bool = False) -> None:
        self._next = from_height
        self._to_height = to_height
        self._lets_rest = lets_rest
        self._last: LedgerBlock | None = None
        self._is_resumed = False
        self._earlier_results: list[wire.Committed] = []

    def request(self, reader: bytes) -> wire.BlocksRequest:
        self._earlier_results = []  # a new stream begins the block again
        self._is_resumed = True
        return wire.BlocksRequest(
            from_height=self._next,
            to_height=self._to_height,
            reader=reader,
            lets_rest=self._lets_rest,
            accepts_parts=True,
        )

    def accept(self, message: wire.BlocksResponse) -> list[LedgerBlock]:
        if message.continues:
            self._earlier_results += message.results
            return []
        block = records.read_block(message, self._earlier_results)
        self._earlier_results = []
        if block.height < self._next:
            return []
        if self._is_resumed and self._last is not None:
            _require_child(self._last, block)
        self._is_resumed = False
        self._last = block
        self._next = block.height + 1
        return [block]


def _require_child(parent: LedgerBlock, block: LedgerBlock) -> None:
    """Raise `Refused`, as a gateway does for events, if a block continues another history."""
    seen = cometbft_pb2.Commit.FromString(parent.commit).block_id.hash
    if cometbft_pb2.Block.FromString(block.block).header.last_block_id.hash != seen:
        sentence = f"the ledger has another block {parent.height} now, so it was restored from a backup"
        raise Refused("OTHER_HISTORY", {"height": parent.height}, sentence)


class StreamRoute:
    """Decides where and when one stream resumes after a failure.

    A stream uses the client's current gateway. If that node lacks a block, the stream alone moves on, so
    that an archive does not get all other calls too. It stays there until it breaks.
    """

    def __init__(self, route: Route, steps: ClientSteps) -> None:
        self._route = route
        self._steps = steps
        self._budget: RetryBudget | None = None  # starts at a failure, however long the stream was idle
        self._archive: int | None = None
        self._refusals: dict[int, Refused] = {}  # by gateway, since one has lacked the next block

    @property
    def gateway(self) -> int:
        """The index of the gateway to read from."""
        return self._route.current if self._archive is None else self._archive

    def note_message(self) -> None:
        """Forget earlier failures, because the stream has delivered a message."""
        self._budget = None
        self._refusals.clear()

    def pause_after(self, gateway: int, failure: Failure) -> float:
        """Return the delay before resuming the stream; raise `Refused` or `NotAnswered` to end it.

        If no gateway gave a block and some did not answer, the refusal has a `NotAnswered` as its cause.
        """
        if failure.effect is Effect.REFUSED:
            refusal = Refused(failure.code, failure.details, failure.sentence)
            if failure.code != NOT_KEPT and not self._refusals:
                raise refusal
            self._refusals[gateway] = refusal
            self._archive = self._next_candidate(gateway)
            return 0.0
        self._budget = self._steps.budget_after(failure, self._budget)
        pause_s = self._budget.pause_s(failure) if failure.retryable else None
        if pause_s is None:
            unanswered = NotAnswered(failure.reason, detail=f"{failure.code}: {failure.sentence}")
            if self._refusals and failure.retryable:
                raise self._first_refusal() from unanswered
            raise unanswered
        self._archive = self._next_candidate(gateway) if self._refusals else None
        return pause_s

    def _next_candidate(self, gateway: int) -> int:
        """Return the next gateway that may have the block; raise `Refused` if all have refused."""
        gateways = len(self._route.addresses)
        for further in range(1, gateways + 1):
            candidate = (gateway + further) % gateways
            if candidate not in self._refusals:
                return candidate
        raise self._first_refusal()

    def _first_refusal(self) -> Refused:
        return next(iter(self._refusals.values()))


ENDED: Final = Failure(
    Effect.UNKNOWN, retryable=True, code="UNAVAILABLE", sentence="the gateway ended the call", details={}
)


class SubmissionStream:
    """One SubmitStream call; after its end the client opens another."""

    def __init__(self, stub: GatewayStub) -> None:
        open_call: Any = stub.SubmitStream  # the stubs know only the blocking form
        self._call = open_call()
        self._numbers = count(1)
        self._open: dict[int, Attempt] = {}
        self._unsent: list[wire.Submission] = []
        self._news = asyncio.Event()
        self._writing = asyncio.create_task(self._write())
        self._reading = asyncio.create_task(self._read())
        self.ended = False
        self.committed_number = 0

    def send(self, raw: bytes, attempt: Attempt) -> None:
        """Send a transaction; the attempt gets the answer that Submit would give."""
        number = next(self._numbers)
        attempt.enter_stream(self, number)
        attempt.release = partial(self._open.pop, number, None)
        self._open[number] = attempt
        self._unsent.append(wire.Submission(number=number, transaction=raw))
        self._news.set()

    async def close(self) -> None:
        """Cancel the call; submissions still waiting for an answer get a failure."""
        self._call.cancel()
        await asyncio.wait([self._reading])

    async def _write(self) -> None:
        try:
            while True:
                await self._news.wait()
                self._news.clear()
                unsent, self._unsent = self._unsent, []
                for message in split_submissions(unsent):
                    await self._call.write(message)
        except FOREIGN:
            return  # reading ends with the reason

    async def _read(self) -> None:
        failure = ENDED
        try:
            while (response := await self._call.read()) is not grpc.aio.EOF:
                for submitted in response.submitted:
                    self._settle(submitted)
        except (*FOREIGN, asyncio.CancelledError) as error:
            failure = failure_of(error)
        finally:
            self.ended = True
            self._writing.cancel()
            for attempt in self._open.values():
                attempt.settle(failure)

    def _settle(self, submitted: wire.Submitted) -> None:
        if not submitted.refusal:
            self.committed_number = max(self.committed_number, submitted.number)
        if (attempt := self._open.pop(submitted.number, None)) is not None:
            attempt.settle(read_answer(submitted))


def split_submissions(submissions: Sequence[wire.Submission]) -> Iterator[wire.SubmitStreamRequest]:
    """Group submissions, in order, into messages no larger than the maximum transaction size.

    A gateway takes twice that, which leaves room for the framing, and ends the stream at a larger message.
    """
    first = size_bytes = 0
    for at, submission in enumerate(submissions):
        own_bytes = submission.ByteSize()
        if at > first and size_bytes + own_bytes > MAX_TRANSACTION_BYTES:
            yield wire.SubmitStreamRequest(submissions=submissions[first:at])
            first, size_bytes = at, 0
        size_bytes += own_bytes
    yield wire.SubmitStreamRequest(submissions=submissions[first:])


def read_answer(submitted: wire.Submitted) -> Answer:
    """Return a stream's answer to one transaction, as Submit would have given it."""
    if not submitted.refusal:
        return wire.SubmitResponse(committed=submitted.committed)
    try:
        return failure_of_status(Status.FromString(submitted.refusal))
    except DecodeError:
        return ENDED
