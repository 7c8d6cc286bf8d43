"""The attempts to submit one transaction. They stay open until the call ends, and any of them can end it."""

from collections import deque
from collections.abc import Callable
from time import monotonic
from typing import Final, Protocol

from network.client._failover import Effect, Failure
from network.wire import gateway_pb2 as wire

Answer = wire.SubmitResponse | Failure

LATE: Final = Failure(
    Effect.UNKNOWN, retryable=True, code="DEADLINE_EXCEEDED", sentence="no answer in time", details={}
)

LONGEST_CALL_S: Final = 86_400.0
"""The longest timeout of one attempt, s. gRPC takes an endless or huge timeout for one that has passed."""


class Stream(Protocol):
    """A stream that numbers its submissions; `committed_number` is the highest that a block holds."""

    committed_number: int


class Attempt:
    """One copy of a transaction that was sent to a gateway.

    Attributes
    ----------
    release : frees what waits for the answer; the sender sets it
    has_arrived : whether the gateway is taken to have this copy, so that another one would only add load
    """

    __slots__ = ("_number", "_owner", "_seen_number", "_stream", "gateway", "has_arrived", "release")

    def __init__(self, owner: "Attempts", gateway: int) -> None:
        self.gateway = gateway
        self.has_arrived = True
        self.release: Callable[[], object] = _nothing
        self._owner = owner
        self._stream: Stream | None = None
        self._number = self._seen_number = 0

    def enter_stream(self, stream: Stream, number: int) -> None:
        """Note the attempt's place in a stream."""
        self._stream = stream
        self._number = number
        self._seen_number = stream.committed_number

    def settle(self, answer: Answer) -> None:
        """Hand the gateway's answer to the call. Any thread may do this."""
        self._owner.answers.append((self, answer))
        self._owner.wake()

    def has_advanced(self) -> bool:
        """Tell whether earlier transactions of its stream, and no later one, were committed meanwhile."""
        if self._stream is None:
            return False
        before = self._seen_number
        self._seen_number = self._stream.committed_number
        return before < self._seen_number < self._number


class Attempts:
    """The open attempts of one call. A gateway that still owes an answer gets no second copy.

    Attributes
    ----------
    ends_s : when the call's patience ends, by `time.monotonic`
    wake : is called after each answer; the client that waits sets it
    """

    __slots__ = ("answers", "ends_s", "gateways", "open", "wake")

    def __init__(self, *, ends_s: float, gateways: int) -> None:
        self.ends_s = ends_s
        self.gateways = gateways
        self.open: list[Attempt] = []
        self.answers: deque[tuple[Attempt, Answer]] = deque()
        self.wake: Callable[[], object] = _nothing

    def begin(self, gateway: int) -> Attempt:
        """Return a new attempt, for the caller to send."""
        attempt = Attempt(self, gateway)
        self.open.append(attempt)
        return attempt

    def at(self, gateway: int) -> Attempt | None:
        """Return the attempt that a gateway has yet to answer."""
        for attempt in self.open:
            if attempt.gateway == gateway and attempt.has_arrived:
                return attempt
        return None

    def take_answer(self, gateway: int) -> Answer | None:
        """Return any attempt's result or refusal, or a failure at the gateway in use; None if none came."""
        while self.answers:
            attempt, answer = self.answers.popleft()
            self.open.remove(attempt)
            attempt.release()
            is_outcome = not isinstance(answer, Failure) or answer.effect is Effect.REFUSED
            if is_outcome or (attempt.gateway == gateway and attempt.has_arrived):
                return answer
        return None

    def left_s(self) -> float:
        """Return how much of the call's patience is left, as a timeout."""
        return min(max(self.ends_s - monotonic(), 0.001), LONGEST_CALL_S)

    def is_worth_waiting(self, gateway: int) -> bool:
        """Tell whether to wait on for a late gateway, because it is only busy or no other one is left."""
        attempt = self.at(gateway)
        if attempt is None or monotonic() >= self.ends_s:
            return False
        return attempt.has_advanced() or all(map(self.at, range(self.gateways)))

    def end(self) -> None:
        """Give up the attempts that are still open."""
        while self.open:
            self.open.pop().release()


def _nothing() -> None:
    pass
