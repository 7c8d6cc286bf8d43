"""The blocking client for a program whose threads submit much, such as for many homes."""

import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import Future
from copy import copy
from itertools import count

from network.client._failover import CLOSED, FOREIGN, Failure, failure_of
from network.client._steps import Call, Clock, Pause
from network.client._streams import ENDED, LATE, Answer, read_answer, split_submissions
from network.client._sync import Client
from network.transactions import Signer
from network.wire import gateway_pb2 as wire
from network.wire.gateway_pb2_grpc import GatewayStub


class StreamingClient(Client):
    """A `Client` whose transactions share one stream to a gateway, as those of `AsyncClient` do.

    That halves the gateway's work where many threads submit at a time. An open stream keeps three threads
    until `close`, so `Client` suits a program that submits now and then.
    """

    def __init__(
        self,
        addresses: Sequence[str],
        *,
        ca_certificate: bytes,
        identity: Signer | None = None,
        chain_id: str | None = None,
        patience_s: float = 30.0,
        clock: Clock = time.time,
    ) -> None:
        super().__init__(
            addresses,
            ca_certificate=ca_certificate,
            identity=identity,
            chain_id=chain_id,
            patience_s=patience_s,
            clock=clock,
        )
        self._streams: dict[int, ThreadedStream] = {}
        self._opening = threading.Lock()

    def acting_as(self, identity: Signer) -> "StreamingClient":
        """Return a client for another member over the same connections; closing either closes both."""
        other = copy(self)
        other._steps = self._steps.of(identity)  # noqa: SLF001 - another of the same class
        return other

    def _perform(self, step: Call | Pause) -> object:
        if isinstance(step, Pause) or not isinstance(step.request, wire.SubmitRequest):
            return super()._perform(step)
        if self._closed.is_set():
            return CLOSED
        gateway = self._route.current
        try:
            found = self._stream(gateway).submit(step.request.transaction, step.timeout_s)
        except FOREIGN as error:
            found = failure_of(error)
        return self._leave(gateway, found) if isinstance(found, Failure) else found

    def _stream(self, gateway: int) -> "ThreadedStream":
        with self._opening:
            stream = self._streams.get(gateway)
            if stream is None or stream.end is not None:
                stream = self._streams[gateway] = ThreadedStream(self._stubs[gateway])
            return stream


class ThreadedStream:
    """One SubmitStream call for any thread; it ends with its channel.

    Attributes
    ----------
    end : why the call has ended; None while it is open
    """

    def __init__(self, stub: GatewayStub) -> None:
        self.end: Failure | None = None
        self._changed = threading.Condition()
        self._numbers = count(1)
        self._open: dict[int, Future[Answer]] = {}
        self._unsent: list[wire.Submission] = []
        responses = stub.SubmitStream(self._requests())
        threading.Thread(target=self._read, args=[responses], name="submissions", daemon=True).start()

    def submit(self, raw: bytes, timeout_s: float) -> Answer:
        """Send a transaction and return its answer, as Submit would."""
        answer: Future[Answer] = Future()
        with self._changed:
            if self.end is not None:
                return self.end
            number = next(self._numbers)
            self._open[number] = answer
            self._unsent.append(wire.Submission(number=number, transaction=raw))
            self._changed.notify()
        try:
            return answer.result(timeout_s)
        except TimeoutError:
            with self._changed:
                self._open.pop(number, None)
            return LATE

    def _requests(self) -> Iterator[wire.SubmitStreamRequest]:
        """Run in a thread of gRPC; what has come while a message was sent goes into the next."""
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._unsent or self.end is not None)
                if self.end is not None:
                    return
                unsent, self._unsent = self._unsent, []
            yield from split_submissions(unsent)

    def _read(self, responses: Iterator[wire.SubmitStreamResponse]) -> None:
        failure = ENDED
        try:
            for response in responses:
                with self._changed:
                    for submitted in response.submitted:
                        if (answer := self._open.pop(submitted.number, None)) is not None:
                            answer.set_result(read_answer(submitted))
        except FOREIGN as error:
            failure = failure_of(error)
        finally:
            with self._changed:
                self.end = failure
                for answer in self._open.values():
                    answer.set_result(failure)
                self._changed.notify()
