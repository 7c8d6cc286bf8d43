"""How the blocking clients send transactions to one gateway: by single calls, or over a shared stream."""

import queue
import threading
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import count
from math import inf
from time import monotonic
from typing import Final

from network.client._failover import FOREIGN, Effect, Failure, failure_of
from network.client._streams import ENDED, LATE, Answer, read_answer, split_submissions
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


class Submitter:
    """Sends the transactions of any number of threads to one gateway; without a policy, by single calls."""

    def __init__(self, stub: GatewayStub, policy: StreamPolicy | None) -> None:
        self._stub = stub
        self._policy = policy
        self._choosing = threading.Lock()
        self._stream: ThreadedStream | None = None
        self._begun_s = -inf
        self._last_was_committed = False

    def submit(self, request: wire.SubmitRequest, timeout_s: float) -> Answer:
        """Make one attempt to submit a transaction; raise `FOREIGN` as a single call does."""
        ends_s = monotonic() + timeout_s
        stream = self._choose_stream()
        answer = None if stream is None else stream.submit(request.transaction, timeout_s)
        try:
            if answer is None:
                answer = self._stub.Submit(request, timeout=max(ends_s - monotonic(), 0.001))
        finally:
            self._last_was_committed = isinstance(answer, wire.SubmitResponse)
        return answer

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
    """

    def __init__(self, stub: GatewayStub, policy: StreamPolicy) -> None:
        self.is_open = True
        self.failed_s = -inf
        self._policy = policy
        # A lock and queues take far less CPU time than a condition and futures, above all under gevent.
        self._lock = threading.Lock()
        self._news: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._numbers = count(1)
        self._waiting: dict[int, queue.SimpleQueue[Answer | None]] = {}
        self._unsent: list[wire.Submission] = []
        self._call = stub.SubmitStream(self._requests())
        threading.Thread(target=self._read, name="submissions", daemon=True).start()

    def submit(self, raw: bytes, timeout_s: float) -> Answer | None:
        """Return a transaction's answer as Submit would, or None if the gateway certainly did not take it."""
        answer: queue.SimpleQueue[Answer | None] = queue.SimpleQueue()
        with self._lock:
            if not self.is_open or len(self._waiting) >= self._policy.max_under_way:
                return None
            number = next(self._numbers)
            self._waiting[number] = answer
            self._unsent.append(wire.Submission(number=number, transaction=raw))
            if len(self._unsent) == 1:
                self._news.put(None)
        try:
            return answer.get(timeout=max(timeout_s, 0.0))
        except queue.Empty:
            self._fail()  # the gateway counts the transaction against this stream until the stream ends
            return LATE
        finally:
            with self._lock:
                self._waiting.pop(number, None)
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
        failure: Failure | None = ENDED
        has_answered = False
        try:
            for response in self._call:
                has_answered = True
                with self._lock:
                    for submitted in response.submitted:
                        if (answer := self._waiting.pop(submitted.number, None)) is not None:
                            answer.put(read_answer(submitted))
            failure = None  # a gateway ends a stream in order only after it has answered all that it took
        except FOREIGN as error:
            failure = _for_unanswered(failure_of(error), has_answered=has_answered)
        finally:
            self._fail()
            with self._lock:
                unsent = {submission.number for submission in self._unsent}
                for number, answer in self._waiting.items():
                    answer.put(None if number in unsent else failure)
                self._unsent = []


def _for_unanswered(failure: Failure, *, has_answered: bool) -> Failure | None:
    """Return what a stream's failure means for a transaction that was sent; None if it was not taken."""
    if failure.effect is Effect.UNKNOWN:
        return failure
    # A status such as UNIMPLEMENTED turns away a new stream. Later on, it says nothing about what was taken.
    return replace(failure, effect=Effect.UNKNOWN, retryable=True, for_good=False) if has_answered else None
