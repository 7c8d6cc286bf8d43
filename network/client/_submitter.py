"""How the blocking clients send transactions to one gateway: by single calls, or over a shared stream."""

import queue
import threading
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from itertools import count
from math import inf
from time import monotonic
from typing import Any, Final

from network.client._attempts import LATE, Answer, Attempt, Attempts
from network.client._failover import FOREIGN, Effect, Failure, failure_of
from network.client._streams import ENDED, read_answer, split_submissions
from network.wire import gateway_pb2 as wire
from network.wire.gateway_pb2_grpc import GatewayStub


@dataclass(frozen=True, slots=True)
class StreamPolicy:
    """When a client uses a stream. A transaction that does not go over the stream gets a call of its own.

    Attributes
    ----------
    opens_within_s : a transaction opens a stream if it begins within this time of the one before, and the
        last attempt was committed; None opens it for the first transaction
    closes_after_s : a stream closes after this time without a new transaction, once all are answered; None
        keeps it open
    max_under_way : the most transactions that wait for their answers on the stream
    """

    opens_within_s: float | None
    closes_after_s: float | None
    max_under_way: float


WHILE_BUSY: Final = StreamPolicy(opens_within_s=0.5, closes_after_s=2.0, max_under_way=256)
"""Below about two transactions a second, a stream's threads cost the client more than the gateway saves.

A gateway stops reading a stream that has a member's limit of 1,024 transactions under way, whereas it
refuses a single call with `MEMBER_BUSY`. Staying well below that limit keeps the refusal.
"""

ALWAYS: Final = StreamPolicy(opens_within_s=None, closes_after_s=None, max_under_way=inf)

AFTER_FAILURE_S: Final = 60.0
"""How long single calls are used after a stream has failed. The gateway may be of the first release, which
has no streams, or stand behind a proxy that does not pass them.
"""

UNTAKEN: Final = replace(ENDED, effect=Effect.NOT_TAKEN)
"""A stream's answer if the gateway certainly did not take the transaction, which then gets its own call."""


class Submitter:
    """Sends the transactions of any number of threads to one gateway; without a policy, by single calls."""

    def __init__(self, gateway: int, stub: GatewayStub, policy: StreamPolicy | None) -> None:
        self._gateway = gateway
        self._stub = stub
        self._policy = policy
        self._choosing = threading.Lock()
        self._stream: ThreadedStream | None = None
        self._begun_s = -inf
        self._last_was_committed = False

    def submit(self, request: wire.SubmitRequest, timeout_s: float, attempts: Attempts) -> Answer:
        """Send a transaction unless the gateway has it already, and wait for an answer to any attempt.

        This may raise `FOREIGN`, as a single call does.
        """
        answer: Answer | None = None
        try:
            answer = self._submit(request, timeout_s, attempts)
        finally:
            self._last_was_committed = isinstance(answer, wire.SubmitResponse)
        return answer

    def _submit(self, request: wire.SubmitRequest, timeout_s: float, attempts: Attempts) -> Answer:
        news: queue.SimpleQueue[None] = queue.SimpleQueue()
        attempts.wake = partial(news.put, None)
        stream = None
        while (answer := attempts.take_answer(self._gateway)) is None or answer is UNTAKEN:
            attempt = attempts.at(self._gateway)
            if attempt is None:
                stream = None if answer is UNTAKEN else self._choose_stream()
                if stream is None and (call_s := _timeout_of_plain_call(attempts, timeout_s)):
                    return self._stub.Submit(request, timeout=call_s)
                attempt = attempts.begin(self._gateway)
                if stream is None:
                    self._begin_call(request, attempt, attempts.left_s())
                else:
                    stream.send(request.transaction, attempt)
            try:
                news.get(timeout=min(timeout_s, attempts.left_s()))
            except queue.Empty:
                if stream is not None:
                    stream.note_late(attempt)
                if not attempts.answers and not attempts.is_worth_waiting(self._gateway):
                    return LATE
        return answer

    def _begin_call(self, request: wire.SubmitRequest, attempt: Attempt, timeout_s: float) -> None:
        """Start a single call that goes on while other gateways are tried."""

        def settle(call: Any) -> None:  # noqa: ANN401 - a future, a call and an exception in one
            if not call.cancelled():
                attempt.settle(call.result() if call.exception() is None else failure_of(call))

        call = self._stub.Submit.future(request, timeout=timeout_s)
        attempt.release = call.cancel
        call.add_done_callback(settle)

    def _choose_stream(self) -> "ThreadedStream | None":
        with self._choosing:
            policy = self._policy
            last = self._stream
            now_s = monotonic()
            gap_s, self._begun_s = now_s - self._begun_s, now_s
            if last is not None and last.is_open:
                return last
            # Python may refuse to start threads once the main thread has ended, as in an `atexit` handler.
            if policy is None or not threading.main_thread().is_alive():
                return None
            if policy.opens_within_s is not None:
                has_failed = last is not None and now_s < last.failed_s + AFTER_FAILURE_S
                if has_failed or not self._last_was_committed or gap_s > policy.opens_within_s:
                    return None
            self._stream = ThreadedStream(self._stub, policy)
            return self._stream


class ThreadedStream:
    """One SubmitStream call for any thread. It keeps three daemon threads, two of them gRPC's, until it ends.

    Attributes
    ----------
    is_open : whether it takes transactions; a stream never opens again
    failed_s : when it broke or left a transaction unanswered, by `time.monotonic`
    has_answered : whether any answer has come over it
    """

    def __init__(self, stub: GatewayStub, policy: StreamPolicy) -> None:
        self.is_open = True
        self.failed_s = -inf
        self.has_answered = False
        self.committed_number = 0
        self._policy = policy
        # A lock and queues take far less CPU time than a condition and futures, above all under gevent.
        self._lock = threading.Lock()
        self._news: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._numbers = count(1)
        self._waiting: dict[int, Attempt] = {}
        self._unsent: list[wire.Submission] = []
        self._call = stub.SubmitStream(self._requests())
        threading.Thread(target=self._read, name="submissions", daemon=True).start()

    def send(self, raw: bytes, attempt: Attempt) -> None:
        """Send a transaction; the attempt gets the answer that Submit would give, or `UNTAKEN`."""
        with self._lock:
            if not self.is_open or len(self._waiting) >= self._policy.max_under_way:
                attempt.settle(UNTAKEN)
                return
            number = next(self._numbers)
            attempt.enter_stream(self, number)
            attempt.release = partial(self._release, number)
            self._waiting[number] = attempt
            self._unsent.append(wire.Submission(number=number, transaction=raw))
            if len(self._unsent) == 1:
                self._news.put(None)

    def note_late(self, attempt: Attempt) -> None:
        """Let single calls take over if the stream has never answered, because a proxy may hold it back."""
        if not self.has_answered and self._policy.opens_within_s is not None:
            attempt.has_arrived = False
            self._fail()

    def _release(self, number: int) -> None:
        with self._lock:
            is_unanswered = self._waiting.pop(number, None) is not None
        if is_unanswered:
            self._fail()  # the gateway counts the transaction against this stream until the stream ends
        with self._lock:
            is_abandoned = not self._waiting and not self.is_open
        if is_abandoned:
            self._call.cancel()

    def _fail(self) -> None:
        """Take no more transactions; those under way may still be answered."""
        with self._lock:
            if self.is_open:
                self.failed_s = monotonic()
                self.is_open = False
                self._news.put(None)

    def _requests(self) -> Iterator[wire.SubmitStreamRequest]:
        """Run in a thread of gRPC; what has come while a message was sent goes into the next."""
        is_open = True
        while is_open:
            with suppress(queue.Empty):
                self._news.get(timeout=self._policy.closes_after_s)
            with self._lock:
                if not self._unsent and not self._waiting and self._policy.closes_after_s is not None:
                    self.is_open = False
                unsent, self._unsent, is_open = self._unsent, [], self.is_open
            if unsent:
                yield from split_submissions(unsent)

    def _read(self) -> None:
        failure = ENDED
        try:
            for response in self._call:
                self.has_answered = True
                with self._lock:
                    for submitted in response.submitted:
                        self._settle(submitted)
            failure = UNTAKEN  # a gateway ends a stream in order only after it has answered all that it took
        except FOREIGN as error:
            failure = _for_unanswered(failure_of(error), has_answered=self.has_answered)
        finally:
            self._fail()
            with self._lock:
                unsent = {submission.number for submission in self._unsent}
                for number, attempt in self._waiting.items():
                    attempt.settle(UNTAKEN if number in unsent else failure)
                self._unsent = []

    def _settle(self, submitted: wire.Submitted) -> None:
        if not submitted.refusal:
            self.committed_number = max(self.committed_number, submitted.number)
        if (attempt := self._waiting.pop(submitted.number, None)) is not None:
            attempt.settle(read_answer(submitted))


def _timeout_of_plain_call(attempts: Attempts, timeout_s: float) -> float | None:
    """Return the timeout of a call that blocks its thread, or None if the call must run in the background.

    A call in the background costs a thread of gRPC. It is needed only if another attempt may answer first.
    """
    if attempts.gateways == 1 and not attempts.open:
        return attempts.left_s()
    return None if threading.main_thread().is_alive() else timeout_s


def _for_unanswered(failure: Failure, *, has_answered: bool) -> Failure:
    """Return what a stream's failure means for a transaction that was sent."""
    if failure.effect is Effect.UNKNOWN:
        return failure
    # A status such as UNIMPLEMENTED turns away a new stream. Later on, it says nothing about what was taken.
    return (
        replace(failure, effect=Effect.UNKNOWN, retryable=True, for_good=False) if has_answered else UNTAKEN
    )
