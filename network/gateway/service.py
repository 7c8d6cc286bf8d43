"""The methods of `wattloom.gateway.v1.Gateway`, and the feed that brings them the engine's blocks."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from functools import partial
from hashlib import sha256
from importlib.metadata import version
from math import inf
from platform import python_version
from time import perf_counter, time

import msgspec

from chaincode.api.errors import ChaincodeError
from chaincode.governance.records import Rules
from chaincode.governance.seats import member_organisations
from chaincode.registry.records import Client
from network.application.queries import Question
from network.application.rules import RuleBook, WrongRules
from network.block_records import committed_transaction
from network.engine import Engine, NewBlock
from network.gateway.callers import Caller, Callers, MemberNames, Reader
from network.gateway.errors import (
    BadRequest,
    FollowerTooSlow,
    HeightNotKept,
    LedgerBehind,
    NotKeptHere,
    OtherHistory,
    Recovering,
    Stopping,
    Withheld,
)
from network.gateway.home_access import (
    header_only,
    hide_bills_total,
    is_own_sums,
    may_ask,
    may_prove,
    may_see,
)
from network.gateway.load import BUNDLE_BYTES, MAX_WAIT_MS, MESSAGE_BYTES, Limits, Metrics, TimerMetrics
from network.gateway.payloads import answer_with_payloads, payload_status, store_payload
from network.gateway.programs import Programs
from network.gateway.submissions import Submissions, SubmissionStream
from network.gateway.trials import TrialQueue
from network.transactions import SignedTransaction
from network.wire import gateway_pb2 as wire
from network.wire.ledger_pb2 import BlockRecord
from wattloom.rpc.border import Receive, Send
from wattloom.rpc.calls import CALL, AnswerUnread, Turns

AWAITED_S = 1.0
"""A stream waits this long before it wakes the ledger. It is also the least time between two wake-ups."""

STALL_LOOK_S = 5.0
"""Interval at which a waiting stream checks whether its node is stalled, if its reader has other gateways, s.
"""


class Waker:
    """Wakes an idle ledger for members, at most once every `AWAITED_S` seconds for all of them."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._loop = asyncio.get_running_loop()
        self._pausing: asyncio.TimerHandle | None = None
        self._waiting = b""

    def wake(self, reader: bytes) -> None:
        """Wake the ledger, now or after the rate limit's pause; do nothing if `reader` is unsigned."""
        self._waiting = reader or self._waiting
        if self._pausing is None:
            self._wake_now()

    def stop(self) -> None:
        """Cancel any wake-up that is waiting for the pause to end."""
        self._waiting = b""

    def _wake_now(self) -> None:
        reader, self._waiting, self._pausing = self._waiting, b"", None
        if reader:
            self._pausing = self._loop.call_later(AWAITED_S, self._wake_now)
            self._engine.wake_for(reader)


class BlockFeed:
    """Receives new blocks from the engine, and lets streams wait for a height.

    A stream requests one height at a time, from storage or from the cached newest block. Catching up and
    following live therefore use the same code, no block is missed or repeated, and a slow stream uses no
    extra memory.
    """

    def __init__(
        self, engine: Engine, on_block: Callable[[NewBlock], None], on_stop: Callable[[], None]
    ) -> None:
        self._engine = engine
        self._on_block = on_block
        self._loop = asyncio.get_running_loop()
        self._newest: NewBlock | None = None
        self._changed = asyncio.Event()
        self._stopping = False
        self._on_stop = on_stop
        self.waker = Waker(engine)
        self._end = engine.follow(self._hand_over, self._hand_over_stop)
        self.height, _ = engine.latest()

    def end_streams(self) -> None:
        """End all current and future streams with `Stopping`."""
        self._stopping = True
        self._changed.set()

    def stop(self) -> None:
        """Stop listening for the engine's blocks."""
        self._end()
        self.waker.stop()

    async def blocks(
        self,
        from_height: int,
        to_height: int,
        turns: Turns,
        *,
        wakes_for: bytes = b"",
        unless_stalled: bool = False,
    ) -> AsyncIterator[tuple[int, BlockRecord]]:
        """Yield the heights and blocks, with their commits, from `from_height` to `to_height`.

        A `from_height` of 0 means the next block, and a `to_height` of 0 means no end. Reads from storage
        wait for the caller's `turns`. If `wakes_for` is a member's signed read request, waiting for a block
        wakes an idle ledger.

        Raises
        ------
        BadRequest, HeightNotKept, Stopping
        LedgerBehind : `unless_stalled` is set, and the node is stalled while the stream waits
        """
        async for height in self._heights(from_height, to_height, wakes_for, inf, unless_stalled):
            record = self._in_hand(height)
            if record is None or not record.commit:
                async with turns.next():
                    record = await asyncio.to_thread(self._engine.block, height)
            if record is None:
                raise HeightNotKept(height=height)
            yield height, record

    async def results(
        self,
        from_height: int,
        to_height: int,
        turns: Turns,
        *,
        wakes_for: bytes = b"",
        unless_stalled: bool = False,
    ) -> AsyncIterator[tuple[int, BlockRecord]]:
        """Like `blocks`, but yield each block's results and events, possibly without the block.

        An empty block has no events. So a stream without end wakes the ledger only until its first block is
        the next one.
        """
        last = to_height or from_height - 1
        async for height in self._heights(from_height, to_height, wakes_for, last, unless_stalled):
            record = self._in_hand(height)
            if record is None:
                async with turns.next():
                    record = self._engine.results(height)
            if record is None:
                raise HeightNotKept(height=height)
            yield height, record

    async def _heights(
        self, from_height: int, to_height: int, reader: bytes, wakes_until: float, unless_stalled: bool
    ) -> AsyncIterator[int]:
        """Yield each height once it is durable; wake an idle ledger until it reaches `wakes_until`."""
        if from_height < 0 or (to_height and to_height < from_height):
            raise BadRequest(field="from_height", reason="is negative, or above to_height")
        height = from_height or self._engine.latest()[0] + 1
        while not to_height or height <= to_height:
            while self.height < height or self._stopping:
                if self._stopping:
                    raise Stopping
                wakes = reader and self.height < wakes_until
                try:
                    async with asyncio.timeout(
                        AWAITED_S if wakes else STALL_LOOK_S if unless_stalled else None
                    ):
                        await self._changed.wait()
                except TimeoutError:
                    if wakes:
                        self.waker.wake(reader)
                    if unless_stalled:
                        _require_current(self._engine)
            yield height
            height += 1

    def _in_hand(self, height: int) -> BlockRecord | None:
        newest = self._newest
        return newest.record if newest is not None and newest.height == height else None

    def _hand_over(self, block: NewBlock) -> None:
        """Pass a new block from the engine's thread to the event loop."""
        self._loop.call_soon_threadsafe(self._receive, block)

    def _hand_over_stop(self) -> None:
        """Tell the event loop, from the engine's thread, that the engine has stopped."""
        self._loop.call_soon_threadsafe(self._on_stop)

    def _receive(self, block: NewBlock) -> None:
        self.height, self._newest = block.height, block
        self._on_block(block)
        self._changed.set()
        self._changed = asyncio.Event()


class GatewayService:
    """Implements the gateway's gRPC methods for one engine, all on a single event loop."""

    def __init__(self, engine: Engine, limits: Limits, *, open_reading: bool) -> None:
        self._engine = engine
        self._limits = limits
        self._open_reading = open_reading
        self._names = MemberNames(engine)
        self._callers = Callers(limits, self._names)
        self._refusals = Turns()
        self._programs = Programs()
        self.trials = TrialQueue(engine)
        self._submissions = Submissions(engine, limits, self.trials)
        self.feed = BlockFeed(engine, self._new_block, self._engine_stopped)
        self.engine_stopped = asyncio.Event()
        self.metrics = Metrics(
            pending=lambda: len(self._submissions), height=lambda: self.feed.height, time_s=engine.time_s
        )
        for collector in (*engine.collectors, TimerMetrics(engine.suspended_timers)):
            self.metrics.registry.register(collector)
        self._senders: set[SubmissionStream] = set()
        self._version = version("wattloom")
        self._describe_contracts(*engine.rules())

    async def Evaluate(self, request: wire.EvaluateRequest) -> wire.EvaluateResponse:  # noqa: N802 - the method's name
        """Run a query.

        It runs on the loop: most take well under a millisecond, which a thread would only add to. A plug-in's
        query runs in a worker.
        """
        if request.unless_stalled:
            _require_current(self._engine)
        question = self._engine.admit_query(request.transaction)
        if question.client and not may_ask(question.client, question.function) and not self._is_public():
            raise Withheld
        caller = self._callers.member(question.creator)
        self._count_question(caller)
        is_recovering = self._engine.backfill.hurries  # first: it may end while the query runs
        run = partial(self._answer, question, caller)
        try:
            data, height = await answer_with_payloads(self._engine.payloads, run, question.missed_payloads)
        except ChaincodeError as refusal:
            if not question.recall.missed:
                raise
            if is_recovering:
                raise Recovering from None
            raise NotKeptHere(refusal, self._engine.where_to_ask()) from None
        if question.recall.missed and is_recovering:
            raise Recovering
        return wire.EvaluateResponse(data=data, height=height, may_lack_dropped=question.recall.missed)

    async def _answer(self, question: Question, caller: Caller) -> tuple[bytes, int]:
        if question.run_in is not None:
            return await self.trials.run_query(
                question.run_in, question.function, self._names.of(question.creator)
            )
        async with caller.turns.next():
            return question.run()

    async def Submit(self, request: wire.SubmitRequest) -> wire.SubmitResponse:  # noqa: N802
        """Submit a transaction and wait until it is in a durable block."""
        started = perf_counter()
        found = self._submissions.submit(request.transaction)
        CALL.get().works()
        if isinstance(found, SignedTransaction):
            found = await self._submissions.submit_after_trial(found)
        committed = await self._submissions.committed(found) if isinstance(found, bytes) else found
        self.metrics.committed(committed.status, perf_counter() - started)
        return wire.SubmitResponse(committed=committed)

    async def SubmitStream(self, requests: Receive, send: Send) -> None:  # noqa: N802
        """Submit transactions as they arrive, and answer each once its block is durable."""
        stream = SubmissionStream(self._submissions, self.metrics, self._limits, self._refusals)
        self._senders.add(stream)
        try:
            await stream.serve(requests, send)
        finally:
            self._senders.discard(stream)

    def _engine_stopped(self) -> None:
        self._submissions.fail()
        self.end_streams()
        self.engine_stopped.set()

    def end_streams(self) -> None:
        """End all block and event streams, and stop reading from submission streams."""
        self.feed.end_streams()
        for stream in self._senders:
            stream.end()

    async def CommitStatus(self, request: wire.CommitStatusRequest) -> wire.CommitStatusResponse:  # noqa: N802
        """Tell what became of a transaction."""
        if len(request.tx_id) != 32:
            raise BadRequest(field="tx_id", reason="has 32 bytes")
        if request.wait_ms > MAX_WAIT_MS:
            raise BadRequest(field="wait_ms", reason=f"is at most {MAX_WAIT_MS}")
        status = await self._submissions.status(request.tx_id, wait_s=request.wait_ms / 1_000)
        may_have_billed = b'"homes":' in status.committed.data  # saves reading the block for other results
        if may_have_billed and not self._is_public():
            record = self._engine.results(status.committed.height)
            if record is None:  # it was pruned a moment ago
                raise HeightNotKept(height=status.committed.height)
            hide_bills_total(status.committed, record)
        return status

    async def Events(self, request: wire.EventsRequest, send: Send) -> None:  # noqa: N802
        """Send the events of every block of a range of heights."""
        reader = self._count_stream(request.reader)
        turns = reader.caller.turns
        results = self.feed.results(
            request.from_height,
            request.to_height,
            turns,
            wakes_for=request.reader,
            unless_stalled=request.unless_stalled,
        )
        # A node of a network may only be behind, so its stream waits for the block.
        if (
            request.block_hash
            and self._engine.name == "solo"
            and self._engine.latest()[0] < request.from_height
        ):
            raise OtherHistory(height=request.from_height)
        async for height, record in results:
            reader.check()
            if height == request.from_height and request.block_hash not in (b"", record.hash):
                raise OtherHistory(height=height)
            events = _events(height, record, request, reader.home)
            for message in _in_bundles(events) if request.accepts_bundles else events:
                await self._send(send, message, height)

    async def Blocks(self, request: wire.BlocksRequest, send: Send) -> None:  # noqa: N802
        """Send every block of a range of heights."""
        reader = self._count_stream(request.reader)
        turns = reader.caller.turns
        wakes_for = b"" if request.lets_rest else request.reader
        blocks = self.feed.blocks(
            request.from_height,
            request.to_height,
            turns,
            wakes_for=wakes_for,
            unless_stalled=request.unless_stalled,
        )
        async for height, record in blocks:
            reader.check()
            if reader.home is not None:
                await self._send(send, header_only(record), height)
                continue
            for message in _block_messages(height, record, in_parts=request.accepts_parts):
                await self._send(send, message, height)

    async def Prove(self, request: wire.ProveRequest) -> wire.ProveResponse:  # noqa: N802
        """Return a value with its proof."""
        if request.height < 0:
            raise BadRequest(field="height", reason="is negative")
        reader = self._reader(request.reader)
        caller = reader.caller
        self._count_question(caller)
        if reader.home is not None and not self._may_prove(reader.home, request.contract, request.key):
            raise Withheld
        if request.height >= self._engine.latest()[0]:  # the next header holds this height's root
            self.feed.waker.wake(request.reader)
        async with caller.turns.next():
            return await asyncio.to_thread(self._engine.prove, request.contract, request.key, request.height)

    async def Signers(self, request: wire.SignersRequest) -> wire.SignersResponse:  # noqa: N802
        """Return a height's signed header and its validators."""
        if request.height < 0:
            raise BadRequest(field="height", reason="is negative")
        caller = self._reader(request.reader).caller
        self._count_question(caller)
        if request.height > self._engine.latest()[0]:
            self.feed.waker.wake(request.reader)
        async with caller.turns.next():
            if request.of_snapshot:
                return await asyncio.to_thread(self._engine.snapshot_signers)
            return await asyncio.to_thread(self._engine.signers, request.height)

    async def Describe(self, request: wire.DescribeRequest) -> wire.DescribeResponse:  # noqa: N802
        """Describe the ledger; to a member who signs, also the node and the utilities' programs."""
        if request.unless_stalled:
            _require_current(self._engine)
        if request.reader or request.HasField("program"):
            reader = self._reader(request.reader)
            self._count_question(reader.caller)
            if request.HasField("program"):
                self._programs.declare(reader.member(), request.program)
        time_s = self._engine.time_s()
        height, newest_s = self._engine.latest()
        if request.wake and newest_s < time_s - 1:
            self.feed.waker.wake(request.reader)
        clock = self._engine.market_clock()
        rules, known = self._engine.rules()
        shown = int if clock is None else clock.market_s
        return wire.DescribeResponse(
            chain_id=self._engine.chain_id,
            height=height,
            block_time_s=shown(max(time_s, newest_s)),
            newest_block_s=shown(newest_s),
            engine=self._engine.name,
            version=self._version,
            python=python_version(),
            hash_secret=self._engine.hash_secret,
            behind_blocks=self._engine.behind_blocks(),
            genesis_hash=self._engine.genesis_hash,
            contracts_json=self._contracts(request, rules, known),
            rules_version=rules.version,
            known_rules=known.versions,
            plugins=[
                wire.Plugin(
                    name=name,
                    version=version,
                    digest=digest,
                    package_digest=known.packages[name, version],
                    uses=known.uses_of(name, version),
                    risks=known.reviews[name, version].risks if version > rules.plugins.get(name, 0) else (),
                )
                for (name, version), digest in known.plugins.items()
            ],
            market_clock=None if clock is None else wire.MarketClock(**msgspec.structs.asdict(clock)),
            node=self._engine.node() if request.reader else None,
            programs=self._programs.recent() if request.reader else (),
            activity=self.metrics.recent.summary() if request.reader else None,
            closed_to_homes=not self._is_public(),
        )

    async def PayloadStatus(self, request: wire.PayloadStatusRequest) -> wire.PayloadStatusResponse:  # noqa: N802
        """Tell a member whose private data this node holds, and what has become of one payload."""
        self._count_question(self._reader(request.reader).caller)
        return payload_status(self._engine, request.payload_id)

    async def StorePayload(self, request: wire.StorePayloadRequest) -> wire.StorePayloadResponse:  # noqa: N802
        """Store the payload of a signed transaction's private field, and answer once it is durable."""
        tx = self._engine.check(request.transaction)
        self._count_question(self._callers.member(tx.creator))
        await asyncio.to_thread(store_payload, self._engine, request, tx, self._names.of(tx.creator))
        return wire.StorePayloadResponse()

    async def FetchPayloads(self, request: wire.FetchPayloadsRequest) -> wire.FetchPayloadsResponse:  # noqa: N802
        """Give another reader's node the payloads that its organisation may read."""
        caller = self._callers.stranger()
        self._count_question(caller)
        async with caller.turns.next():
            payloads = await asyncio.to_thread(self._engine.payloads.answer_fetch, request)
        return wire.FetchPayloadsResponse(payloads=payloads)

    def _new_block(self, block: NewBlock) -> None:
        with self._engine.committed_state() as state:  # before any stream can send this block
            self._callers.members = member_organisations(state)
        self.metrics.recent.count_block(len(block.record.results))
        self._submissions.settle(block)

    def _contracts(self, request: wire.DescribeRequest, rules: Rules, known: RuleBook) -> bytes:
        """Return the contracts' metadata as JSON, or nothing if the caller has it or does not want it."""
        if request.without_contracts:
            return b""
        if self._described_rules != rules:
            try:
                self._describe_contracts(rules, known)
            except WrongRules:
                return b"[]"
        return b"" if request.known_contracts == self._contracts_hash else self._contracts_json

    def _describe_contracts(self, rules: Rules, known: RuleBook) -> None:
        self._contracts_json = msgspec.json.encode(known.describe(rules))
        self._contracts_hash = sha256(self._contracts_json).digest()
        self._described_rules = rules

    def _reader(self, signed: bytes) -> Reader:
        return Reader(signed, self._engine, self._callers, is_public=self._is_public)

    def _may_prove(self, home: Client, contract: str, key: str) -> bool:
        if may_prove(home, contract, key):
            return True
        with self._engine.committed_state() as state:
            return is_own_sums(home, contract, key, state)

    def _is_public(self) -> bool:
        return self._open_reading or self._engine.anybody_may_read()

    def _count_stream(self, signed: bytes) -> Reader:
        """Authenticate a stream's reader, and count the stream against its limit until the call ends."""
        reader = self._reader(signed)
        call = CALL.get()
        call.enter_context(self._callers.stream(reader.caller))
        call.works()
        return reader

    def _count_question(self, caller: Caller) -> None:
        """Count a query against its caller's limit; an anonymous call still counts as idle."""
        call = CALL.get()
        call.enter_context(self._callers.question(caller))
        if caller.is_member:
            call.works()

    async def _send(
        self, send: Send, message: wire.EventsResponse | wire.BlocksResponse, height: int
    ) -> None:
        try:
            await send(message)
        except AnswerUnread:
            raise FollowerTooSlow(height=height, stall_s=self._limits.stall_s) from None


def _require_current(engine: Engine) -> None:
    if engine.is_stalled():
        raise LedgerBehind(behind_s=int(time()) - engine.latest()[1])


def _events(
    height: int, record: BlockRecord, wanted: wire.EventsRequest, home: Client | None = None
) -> Iterator[wire.EventsResponse]:
    found = [
        sequence
        for sequence, event in enumerate(record.events)
        if wanted.contract in ("", event.contract) and wanted.name in ("", event.name)
    ]
    if home is not None:
        found = [sequence for sequence in found if may_see(home, record.events[sequence])]
    for sequence in found:
        event = record.events[sequence]
        yield wire.EventsResponse(
            height=height,
            block_time_s=record.time_s,
            tx_id=event.tx_id if home is None else b"",  # CommitStatus tells anybody the result of an ID
            contract=event.contract,
            name=event.name,
            payload=event.payload,
            sequence=sequence,
            is_last=sequence == found[-1],
            block_hash=record.hash,
        )


def _in_bundles(events: Iterator[wire.EventsResponse]) -> Iterator[wire.EventsResponse]:
    """Join a block's events into messages of at most `BUNDLE_BYTES`. A larger event is sent alone."""
    bundle = next(events, None)
    if bundle is None:
        return
    size_bytes = bundle.ByteSize()
    for event in events:
        size_bytes += event.ByteSize()
        if size_bytes <= BUNDLE_BYTES:
            bundle.more.append(event)
        else:
            yield bundle
            bundle = event
            size_bytes = event.ByteSize()
    yield bundle


def _block_messages(height: int, record: BlockRecord, *, in_parts: bool) -> Iterator[wire.BlocksResponse]:
    results: list[wire.Committed] = []
    size_bytes = 0
    for index in range(len(record.results)):
        if in_parts and size_bytes >= MESSAGE_BYTES:
            yield wire.BlocksResponse(results=results, continues=True)
            results = []
            size_bytes = 0
        results.append(committed_transaction(record, height, index))
        size_bytes += len(results[-1].data)
    yield wire.BlocksResponse(block=record.block, commit=record.commit, results=results)
