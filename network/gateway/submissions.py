"""Tracks submitted transactions, single or streamed, and answers each once its block is durable."""

import asyncio
from collections import Counter
from collections.abc import Callable
from functools import partial
from itertools import count
from time import perf_counter

from google.rpc.status_pb2 import Status

from chaincode.api.errors import ChaincodeError
from chaincode.registry.errors import CertificateExpired, ClientRevoked
from network import engine
from network.block_records import committed_transaction
from network.engine import Engine, EngineStopped, NewBlock
from network.gateway.callers import MemberNames
from network.gateway.errors import Busy, LargeCallsBusy, MemberBusy, OutcomeUnknown, RefusedForGood, status_of
from network.gateway.load import LARGE_CALL_BYTES, MESSAGE_BYTES, Limits, Metrics
from network.gateway.trials import TrialQueue
from network.transactions import SignedTransaction, TransactionExpired, decode
from network.wire import gateway_pb2 as wire
from network.wire.gateway_pb2 import CommitStatusResponse, Committed
from wattloom.logs import log
from wattloom.rpc.border import Receive, Send
from wattloom.rpc.calls import CALL, Turns

OFFICER_ROLES = frozenset(
    (
        "consortium-admin",
        "consortium-voter",
        "coordinator",
        "meter-agent",
        "registrar",
        "settlement-agent",
        "utility",
    )
)
"""The roles in which an organisation runs its market and votes."""

Outcome = Committed | Exception
"""The outcome of a submission: its position and result, or an exception.

This is a `ChaincodeError` or `RefusedForGood` if no block can execute the transaction any more, and
`OutcomeUnknown` if the engine stopped in the meantime.
"""

Waiter = Callable[[Outcome], None]
"""A callback that receives a transaction's outcome once. A future would cost extra event loop iterations."""


class Submissions:
    """Checks and queues transactions, and waits for their blocks, on the gateway's event loop.

    `settle` must be called on that loop once per block. A caller that resends a transaction waits for the
    same outcome, or gets the recorded one. A transaction stays queued even if its caller stops waiting.
    """

    def __init__(self, engine: Engine, limits: Limits, trials: TrialQueue) -> None:
        self._trials = trials
        self._engine = engine
        self._limits = limits
        self._loop = asyncio.get_running_loop()
        self._pending: dict[bytes, SignedTransaction] = {}
        self._plugin_calls: set[bytes] = set()
        self._names = MemberNames(engine)
        self._senders: dict[bytes, str] = {}
        self._places_taken: Counter[str] = Counter()
        self._large_call_bytes: Counter[str] = Counter()
        self._waiting: dict[bytes, list[Waiter]] = {}
        self._block_time_s = 0
        self._overdue: set[bytes] = set()

    def __len__(self) -> int:
        return len(self._pending)

    def submit(self, raw: bytes) -> bytes | Committed | SignedTransaction:
        """Queue a transaction and return its ID to wait for, or its result if it is already committed.

        A call of a plug-in is returned itself instead, and needs `submit_after_trial`.

        Raises
        ------
        ChaincodeError, RefusedForGood : refused before it was ordered
        Busy, MemberBusy, engine.Busy, EngineStopped : nothing was taken
        """
        try:
            tx = self._engine.check(raw)
        except ChaincodeError as refusal:
            return self._known(raw, refusal)
        if tx.tx_id not in self._pending:
            if self._engine.needs_trial(tx):
                self._require_room_for_call(tx)  # a trial would be wasted
                return tx
            self._take(tx)
        return tx.tx_id

    async def submit_after_trial(self, tx: SignedTransaction) -> bytes | Committed:
        """Try a call of a plug-in, and then do the same as `submit`."""
        try:
            await self._trials.try_transaction(tx, self._names.of(tx.creator))
            self._engine.check(tx.raw)  # a block may have taken it from another gateway meanwhile
        except ChaincodeError as refusal:
            return self._known(tx.raw, refusal)
        if tx.tx_id not in self._pending:
            self._take(tx)
        return tx.tx_id

    def watch(self, tx_id: bytes, waiter: Waiter) -> None:
        """Register `waiter` to be called with a transaction's outcome."""
        self._waiting.setdefault(tx_id, []).append(waiter)

    def abandon(self, tx_id: bytes, waiter: Waiter) -> None:
        """Unregister a waiter, so that it is not called."""
        waiting = self._waiting.get(tx_id, [])
        if waiter in waiting:
            waiting.remove(waiter)
        if not waiting:
            self._waiting.pop(tx_id, None)

    async def committed(self, tx_id: bytes) -> Committed:
        """Wait for a transaction's block and return its result; raise if its outcome is an exception."""
        answer: asyncio.Future[Committed] = self._loop.create_future()
        waiter = partial(_resolve, answer)
        self.watch(tx_id, waiter)
        try:
            return await answer
        finally:
            self.abandon(tx_id, waiter)

    async def status(self, tx_id: bytes, *, wait_s: float) -> CommitStatusResponse:
        """Tell what became of a transaction, after waiting for it if it is not there yet."""
        if wait_s and self._engine.committed(tx_id) is None:
            try:
                async with asyncio.timeout(wait_s):
                    await self.committed(tx_id)
            except (TimeoutError, ChaincodeError, RefusedForGood):
                pass  # the state below says the rest
        # Time first: "unknown" at a time past its validity then means that no block ever holds it.
        _, time_s = self._engine.latest()
        committed = self._engine.committed(tx_id)
        state = CommitStatusResponse.STATE_UNKNOWN
        if committed is not None:
            state = CommitStatusResponse.STATE_COMMITTED
        elif tx_id in self._pending:
            state = CommitStatusResponse.STATE_PENDING
        return CommitStatusResponse(state=state, committed=committed, latest_block_time_s=time_s)

    def settle(self, block: NewBlock) -> None:
        """Answer all callers that wait for a transaction of this block."""
        for index, result in enumerate(block.record.results):
            self._release(result.tx_id)
            waiting = self._waiting.pop(result.tx_id, ())
            if waiting:
                committed = committed_transaction(block.record, block.height, index)
                committed.sentence = block.refusal_texts.get(result.tx_id, "")
                for waiter in waiting:
                    waiter(committed)
        for tx_id, refusal in block.dropped.items():
            self._give_up(tx_id, refusal)
        _, time_s = self._engine.latest()  # transactions expire by block time
        if time_s != self._block_time_s:
            self._block_time_s = time_s
            self._expire(time_s)
            self._refuse_overdue()

    def fail(self) -> None:
        """Answer all waiting callers that the engine stopped."""
        for tx_id in list(self._waiting):
            for waiter in self._waiting.pop(tx_id):
                waiter(OutcomeUnknown())
        self._pending.clear()
        self._plugin_calls.clear()
        self._senders.clear()
        self._places_taken.clear()
        self._large_call_bytes.clear()

    def _require_room_for_call(self, tx: SignedTransaction) -> None:
        """Refuse a call of a plug-in that would take the places or bytes that are kept for others."""
        if 2 * len(self._plugin_calls) >= self._limits.pending:
            raise Busy
        if not _counted_bytes(tx):
            return
        own_bytes = self._large_call_bytes[self._names.of(tx.creator)]
        limit_bytes = self._limits.large_call_bytes
        if 4 * own_bytes >= limit_bytes or self._large_call_bytes.total() >= limit_bytes:
            raise LargeCallsBusy

    def _take(self, tx: SignedTransaction) -> None:
        excess = len(self._pending) - self._limits.pending
        if excess >= 0 and excess >= self._reserved_for(tx):
            raise Busy
        is_plugin_call = self._engine.is_plugin_call(tx)
        if is_plugin_call:
            self._require_room_for_call(tx)
        sender = self._names.of(tx.creator)
        if self._places_taken[sender] >= self._limits.pending_per_member:
            raise MemberBusy(limit=self._limits.pending_per_member)
        try:
            self._engine.enqueue(tx)
        except EngineStopped:
            self.fail()
            raise
        self._pending[tx.tx_id], self._senders[tx.tx_id] = tx, sender
        self._places_taken[sender] += 1
        if is_plugin_call:
            self._plugin_calls.add(tx.tx_id)
            self._large_call_bytes[sender] += _counted_bytes(tx)

    def _reserved_for(self, tx: SignedTransaction) -> int:
        """Return how many places a sender may use in a full gateway, so that a flood does not lock it out."""
        if not self._engine.organisation:
            return 0
        try:  # the second call is for a certificate's first transaction
            client = self._engine.find_client(tx.creator) or self._engine.require_member(tx)
        except ChaincodeError:
            return 0
        if client.organisation != self._engine.organisation:
            return 0
        is_officer = client.role in OFFICER_ROLES and client.mandate is None
        return self._limits.reserved if is_officer else self._limits.reserved // 2

    def _known(self, raw: bytes, refusal: ChaincodeError) -> bytes | Committed:
        """Return a refused transaction's ID or result if it is pending or committed; else raise."""
        try:
            tx = decode(raw)
        except ChaincodeError:
            raise refusal from None
        if tx.tx_id in self._pending:
            return tx.tx_id
        may_last = isinstance(refusal, ClientRevoked | CertificateExpired)
        lasting = self._engine.lasting_refusal(tx) if may_last else None
        recorded = self._engine.committed(tx.tx_id)
        if recorded is None:
            raise refusal if lasting is None else RefusedForGood(lasting)
        return recorded

    def _release(self, tx_id: bytes) -> None:
        tx = self._pending.pop(tx_id, None)
        if tx is None:
            return
        sender = self._senders.pop(tx_id)
        if tx_id in self._plugin_calls:
            self._plugin_calls.remove(tx_id)
            self._large_call_bytes[sender] -= _counted_bytes(tx)
        self._places_taken[sender] -= 1
        if not self._places_taken[sender]:
            del self._places_taken[sender]
            self._large_call_bytes.pop(sender, None)

    def _give_up(self, tx_id: bytes, refusal: ChaincodeError | RefusedForGood) -> None:
        self._release(tx_id)
        for waiter in self._waiting.pop(tx_id, ()):
            waiter(self._engine.committed(tx_id) or refusal)

    def _expire(self, time_s: int) -> None:
        """Fail the pending transactions that have expired without a report from the engine."""
        expired = [tx for tx in self._pending.values() if tx.valid_until_s < time_s]
        for tx in expired:
            self._give_up(tx.tx_id, TransactionExpired(valid_until_s=tx.valid_until_s, block_time_s=time_s))

    def _refuse_overdue(self) -> None:
        """Fail pending transactions that can never be executed, which a mempool drops silently.

        Only those already pending at the previous block time are checked, and only one of each sender that
        passes.
        """
        in_good_standing: set[bytes] = set()
        for tx in [tx for tx in self._pending.values() if tx.tx_id in self._overdue]:
            if tx.creator in in_good_standing:
                continue
            if (refusal := self._engine.lasting_refusal(tx)) is None:
                in_good_standing.add(tx.creator)
            else:
                self._give_up(tx.tx_id, RefusedForGood(refusal))
        self._overdue = set(self._pending)


def _counted_bytes(call: SignedTransaction) -> int:
    """Return the size of a large call. Small ones count as 0, because their number limits them enough."""
    return len(call.raw) if len(call.raw) > LARGE_CALL_BYTES else 0


def _resolve(answer: asyncio.Future[Committed], outcome: Outcome) -> None:
    if answer.done():
        return
    if isinstance(outcome, Committed):
        answer.set_result(outcome)
    else:
        answer.set_exception(outcome)


FORESEEN = (ChaincodeError, RefusedForGood, engine.Busy, engine.EngineStopped)

BEGUN_AT_ONCE = 16
"""How many transactions of a message are checked before other callers have their turn."""


class SubmissionStream:
    """One client's SubmitStream call: its pending transactions, and the answers not yet sent.

    Answers that become ready together, as those of one block do, travel in one message. A sender that does
    not read its answers is not read from either once `limits.pending_per_member` of them are open. The call
    idles while nothing is under way.

    Parameters
    ----------
    refusals : turns that all senders of refused transactions share, because strangers can send any number
    """

    def __init__(self, submissions: Submissions, metrics: Metrics, limits: Limits, refusals: Turns) -> None:
        self._submissions = submissions
        self._metrics = metrics
        self._limits = limits
        self._refusals = refusals
        self._call = CALL.get()
        self._under_way: dict[int, tuple[bytes, Waiter]] = {}
        self._on_trial: set[asyncio.Task[None]] = set()
        self._places = count()  # a sender may repeat its own numbers
        self._ready: list[wire.Submitted] = []
        self._news = asyncio.Event()
        self._room = asyncio.Event()
        self._reading: asyncio.Task[None] | None = None

    async def serve(self, requests: Receive, send: Send) -> None:
        """Read transactions until the client finishes or `end` is called, and answer all of them."""
        self._reading = asyncio.create_task(self._read(requests))
        self._reading.add_done_callback(lambda _: self._news.set())
        try:
            while self._ready or self._under_way or self._on_trial or not self._reading.done():
                if not self._ready:
                    await self._news.wait()
                    self._news.clear()
                    continue
                ready = self._take_ready()
                self._room.set()
                await send(wire.SubmitStreamResponse(submitted=ready))
            if not self._reading.cancelled():
                await self._reading  # Re-raise the reading task's exception.
        finally:
            for task in (self._reading, *self._on_trial):
                task.cancel()
            for tx_id, waiter in self._under_way.values():
                self._submissions.abandon(tx_id, waiter)

    def _take_ready(self) -> list[wire.Submitted]:
        """Take as many answers as fit into one message."""
        ready = []
        size_bytes = 0
        for submitted in self._ready:
            ready.append(submitted)
            size_bytes += len(submitted.committed.data)
            if size_bytes >= MESSAGE_BYTES:
                break
        del self._ready[: len(ready)]
        return ready

    def end(self) -> None:
        """Stop reading transactions; those already accepted are still answered."""
        if self._reading is not None:
            self._reading.cancel()

    async def _read(self, requests: Receive) -> None:
        async for request in requests:
            for at, submission in enumerate(request.submissions):
                while self._open_count() >= self._limits.pending_per_member:
                    self._room.clear()
                    await self._room.wait()
                try:
                    self._begin(submission)
                except FORESEEN as error:
                    async with self._refusals.next():
                        self._refuse(submission.number, status_of(error))
                if at % BEGUN_AT_ONCE == BEGUN_AT_ONCE - 1:
                    await asyncio.sleep(0)

    def _open_count(self) -> int:
        return len(self._on_trial) + len(self._under_way) + len(self._ready)

    def _begin(self, submission: wire.Submission) -> None:
        started_s = perf_counter()
        found = self._submissions.submit(submission.transaction)
        if not isinstance(found, SignedTransaction):
            self._follow(submission.number, started_s, found)
            return
        # A trial has its own task, so that the payments behind it in this stream do not wait.
        task = asyncio.create_task(self._try(submission.number, started_s, found))
        self._on_trial.add(task)
        task.add_done_callback(self._end_trial)
        self._call.works()

    async def _try(self, number: int, started_s: float, tx: SignedTransaction) -> None:
        try:
            self._follow(number, started_s, await self._submissions.submit_after_trial(tx))
        except Exception as error:
            if not isinstance(error, FORESEEN):
                log.exception("a trial failed", function=tx.function)
            self._refuse(number, status_of(error))

    def _end_trial(self, task: asyncio.Task[None]) -> None:
        self._on_trial.discard(task)
        self._news.set()
        self._room.set()
        if not (self._under_way or self._on_trial):
            self._call.idles()

    def _follow(self, number: int, started_s: float, found: bytes | Committed) -> None:
        if isinstance(found, Committed):
            self._answer(number, started_s, found)
            return
        place = next(self._places)
        waiter = partial(self._finish, place, number, started_s)
        self._under_way[place] = found, waiter
        self._submissions.watch(found, waiter)
        self._call.works()

    def _finish(self, place: int, number: int, started_s: float, outcome: Outcome) -> None:
        del self._under_way[place]
        if not (self._under_way or self._on_trial):
            self._call.idles()
        self._answer(number, started_s, outcome)

    def _answer(self, number: int, started_s: float, outcome: Outcome) -> None:
        if isinstance(outcome, Exception):
            self._refuse(number, status_of(outcome))
            return
        self._metrics.committed(outcome.status, perf_counter() - started_s)
        self._tell(wire.Submitted(number=number, committed=outcome))

    def _refuse(self, number: int, status: Status) -> None:
        self._tell(wire.Submitted(number=number, refusal=status.SerializeToString()))

    def _tell(self, submitted: wire.Submitted) -> None:
        self._ready.append(submitted)
        self._news.set()
