"""Classifies failed calls, chooses the next gateway, and limits the time spent on retries.

This is the only place where gRPC exceptions are converted to a `Failure`.
"""

import random
from asyncio import CancelledError
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from enum import Enum, auto
from time import monotonic
from typing import Final

import grpc
from google.protobuf.message import DecodeError
from google.rpc.error_details_pb2 import ErrorInfo, RetryInfo
from google.rpc.status_pb2 import Status
from grpc_status import rpc_status

from chaincode.api.execution import Refusal
from chaincode.api.records import MalformedRecord, decode
from network.wire.gateway_pb2 import RefusalDetail
from wattloom.messages import Message
from wattloom.rpc import DOMAIN

FOREIGN: Final = (grpc.RpcError, grpc.aio.UsageError, ValueError)
"""The exceptions that a gRPC call may raise; the last two mean that the channel was closed."""

BEHIND: Final = "LEDGER_BEHIND"

NOT_TAKEN_REASONS: Final = frozenset(
    {
        "BUSY",
        "MEMBER_BUSY",
        BEHIND,
        "STOPPING",
        "TOO_MANY_STREAMS",
        "TOO_MANY_QUESTIONS",
        "FOLLOWER_TOO_SLOW",
    }
)
"""Error reasons which mean that the gateway did not process the call, and that a retry may succeed."""

NEVER_CONNECTED: Final = "failed to connect to all addresses"
"""The message by which gRPC reports that a call was never sent. If gRPC changes it, the client only becomes
more cautious.
"""


class Effect(Enum):
    """What a failed call may have done."""

    REFUSED = auto()
    """The ledger or a contract refused the call permanently."""
    NOT_TAKEN = auto()
    """The call had no effect."""
    UNKNOWN = auto()
    """The call may or may not have taken effect."""


@dataclass(frozen=True, slots=True)
class Failure:
    """A call that brought no answer.

    Attributes
    ----------
    retryable : whether the same call may fare better, at another gateway or later
    code : the refusal's, or gRPC's
    retry_after_s : the gateway's hint
    for_good : whether the gateway knows that no block has executed the transaction, and none can
    ask_archive : whether it is a query's refusal that a node with more dropped records may not give
    """

    effect: Effect
    retryable: bool
    code: str
    sentence: str
    details: dict[str, int | str]
    retry_after_s: float | None = None
    for_good: bool = False
    ask_archive: bool = False

    @property
    def reason(self) -> Message:
        """Why the call has failed, without gRPC's own words."""
        if self.code in ("UNAVAILABLE", "DEADLINE_EXCEEDED"):
            return Message("no gateway answers (%(code)s)", code=self.code)
        return Message("the gateway has not completed the call (%(code)s)", code=self.code)


CLOSED: Final = Failure(
    Effect.NOT_TAKEN, retryable=False, code="CLOSED", sentence="the client is closed", details={}
)

_CODES: Final[dict[grpc.StatusCode, tuple[Effect, bool]]] = {
    grpc.StatusCode.OK: (Effect.UNKNOWN, False),
    grpc.StatusCode.CANCELLED: (Effect.UNKNOWN, True),
    grpc.StatusCode.UNKNOWN: (Effect.UNKNOWN, True),
    grpc.StatusCode.INVALID_ARGUMENT: (Effect.NOT_TAKEN, False),
    grpc.StatusCode.DEADLINE_EXCEEDED: (Effect.UNKNOWN, True),
    grpc.StatusCode.NOT_FOUND: (Effect.NOT_TAKEN, False),
    grpc.StatusCode.ALREADY_EXISTS: (Effect.NOT_TAKEN, False),
    grpc.StatusCode.PERMISSION_DENIED: (Effect.NOT_TAKEN, False),
    grpc.StatusCode.RESOURCE_EXHAUSTED: (Effect.UNKNOWN, True),
    grpc.StatusCode.FAILED_PRECONDITION: (Effect.NOT_TAKEN, False),
    grpc.StatusCode.ABORTED: (Effect.UNKNOWN, True),
    grpc.StatusCode.OUT_OF_RANGE: (Effect.NOT_TAKEN, False),
    grpc.StatusCode.UNIMPLEMENTED: (Effect.NOT_TAKEN, False),
    grpc.StatusCode.INTERNAL: (Effect.UNKNOWN, True),
    grpc.StatusCode.UNAVAILABLE: (Effect.UNKNOWN, True),
    grpc.StatusCode.DATA_LOSS: (Effect.UNKNOWN, False),
    grpc.StatusCode.UNAUTHENTICATED: (Effect.NOT_TAKEN, False),
}
"""The effect and retryability of each status that lacks our `ErrorInfo`. Such a status comes from the
transport, or from a proxy before the gateway.
"""


_BY_NUMBER: Final = {code.value[0]: code for code in grpc.StatusCode}

CANCELLED: Final = Failure(
    Effect.UNKNOWN, retryable=False, code="CANCELLED", sentence="the call was given up", details={}
)
"""The failure for a call that the client itself has cancelled."""


def failure_of(error: BaseException) -> Failure:
    """Convert an exception from a gRPC call to a `Failure`."""
    if isinstance(error, CancelledError):
        return CANCELLED
    if not isinstance(error, grpc.Call | grpc.aio.AioRpcError):
        return CLOSED
    return _failure(error.code(), error.details() or "", _details(error))


def failure_of_status(status: Status) -> Failure:
    """Convert a gRPC status message to a `Failure`; raise `DecodeError` for unreadable details."""
    code = _BY_NUMBER.get(status.code, grpc.StatusCode.UNKNOWN)
    return _failure(code, status.message, _unpack(status))


def _failure(code: grpc.StatusCode, sentence: str, told: "_Details | None") -> Failure:
    effect, retryable = _CODES[code]
    if told is not None and told.info.domain == DOMAIN:
        not_taken = told.info.reason in NOT_TAKEN_REASONS
        if not_taken or effect is Effect.NOT_TAKEN:
            effect, retryable = (Effect.NOT_TAKEN, True) if not_taken else (Effect.REFUSED, False)
        marks = {name: told.info.metadata.get(name) == "true" for name in ("for_good", "ask_archive")}
        return Failure(
            effect, retryable, told.info.reason, sentence, told.exact(), told.retry_after_s, **marks
        )
    if sentence.startswith(NEVER_CONNECTED):
        effect = Effect.NOT_TAKEN
    return Failure(effect, retryable, code.name, sentence, {})


@dataclass(slots=True)
class _Details:
    info: ErrorInfo
    refusal: RefusalDetail
    retry_after_s: float | None

    def exact(self) -> dict[str, int | str]:
        """Return the refusal's details with their types, or as strings if the gateway sent only those."""
        try:
            return decode(self.refusal.data, Refusal).details
        except MalformedRecord:
            return dict(self.info.metadata)


def _details(error: "grpc.Call | grpc.aio.AioRpcError") -> _Details | None:
    try:
        status = rpc_status.from_call(error)
        return None if status is None else _unpack(status)
    except (DecodeError, ValueError):  # the details are malformed, so they are not from our gateway
        return None


def _unpack(status: Status) -> _Details:
    details = _Details(ErrorInfo(), RefusalDetail(), None)
    delay = RetryInfo()
    for detail in status.details:
        if detail.Unpack(delay):
            details.retry_after_s = delay.retry_delay.ToTimedelta() / timedelta(seconds=1)
        else:
            detail.Unpack(details.info)
            detail.Unpack(details.refusal)
    return details


ATTEMPT_S = 10.0
LEAST_ATTEMPT_S = 0.1
"""Minimum timeout of a try, s. A shorter one would rarely get an answer, and would only leave the outcome
unknown.
"""

FIRST_PAUSE_S = 0.05
LONGEST_PAUSE_S = 2.0


class RetryBudget:
    """The time limit and retry schedule of one call that may use several gateways.

    After the first failure at a gateway, the next gateway is tried at once. Once all have failed, the pauses
    between tries double. Each pause is shortened by a random amount, so that many clients do not retry at the
    same moment, but it is never shorter than a gateway has asked for. With several gateways, one try takes at
    most half of the time limit, so a gateway that hangs leaves time for the next.
    """

    def __init__(self, patience_s: float, *, gateways: int) -> None:
        self.ends_s = monotonic() + patience_s
        self.gateways = gateways
        self._failures = 0
        self._attempt_s = min(ATTEMPT_S, patience_s / 2) if gateways > 1 else ATTEMPT_S

    def attempt_s(self) -> float:
        """Return the time limit of the next try."""
        return max(min(self._attempt_s, self.ends_s - monotonic()), 0.001)

    def is_spent(self) -> bool:
        """Tell whether no time is left for another try."""
        return monotonic() + LEAST_ATTEMPT_S > self.ends_s

    def pause_s(self, failure: Failure) -> float | None:
        """Count a failure and return how long to wait before the next try; None ends the call."""
        self._failures += 1
        rounds, within = divmod(self._failures, self.gateways)
        pause_s = 0.0
        if within == 0:
            whole = min(FIRST_PAUSE_S * 2 ** (rounds - 1), LONGEST_PAUSE_S)
            pause_s = whole * random.uniform(0.5, 1.0)  # noqa: S311 - spreads, and keeps no secret
        pause_s = max(pause_s, failure.retry_after_s or 0.0)
        return None if monotonic() + pause_s + LEAST_ATTEMPT_S > self.ends_s else pause_s


OPTIONS: Final = (
    ("grpc.enable_http_proxy", 0),  # connect directly, even if the environment names a proxy
    ("grpc.max_receive_message_length", 64 << 20),
    ("grpc.keepalive_time_ms", 25_000),
    ("grpc.keepalive_timeout_ms", 10_000),
    ("grpc.http2.ping_timeout_ms", 10_000),  # what newer releases of gRPC go by; a minute unless it is set
    ("grpc.http2.max_pings_without_data", 0),  # or a client that only reads soon stops pinging
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 2_000),
)


class Route:
    """The gateway addresses and the one in use; after a failure, all calls switch to the next one."""

    def __init__(self, addresses: Sequence[str], *, ca_certificate: bytes) -> None:
        if isinstance(addresses, str) or not addresses:
            raise ValueError("addresses: name at least one gateway in a list, such as ['localhost:7051']")
        self.addresses = tuple(addresses)
        self.credentials = grpc.ssl_channel_credentials(root_certificates=ca_certificate)
        self.current = 0

    def leave(self, gateway: int, failure: Failure) -> None:
        """Move on from a gateway that failed, unless another call already has."""
        helps = failure.retryable and failure.effect is not Effect.REFUSED
        if helps and self.current == gateway:
            self.current = (gateway + 1) % len(self.addresses)
