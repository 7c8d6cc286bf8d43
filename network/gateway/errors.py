"""The gateway's own refusals, and the one table from every refusal to its gRPC status.

ChaincodeError
+-- GatewayRefusal           this gateway does not serve this call; `status` says how gRPC names it
    |-- BadRequest           the call's own fields do not fit
    |-- Busy                 every place for a pending transaction is taken; nothing was taken
    |   |-- TrialBusy        no worker has tried a plug-in's call or query; nothing was taken (same code)
    |   |-- Fetching         the node is still fetching private data: ask again (same code)
    |   +-- Recovering       the node has just begun to recover dropped records: ask again (same code)
    |-- MemberBusy           the member's own places are taken; nothing was taken
    |-- NotAReader           this node holds no private data for any of a payload's readers
    |-- LedgerBehind         block time has not reached the present after a stop; nothing was taken
    |-- ReaderUnknown        blocks, events and proofs are for members, and nobody has signed the request
    |-- Withheld             a home has asked for a record that is neither public nor its own
    |-- TooManyStreams       every place for a follower is taken: follow again later
    |-- TooManyQuestions     so many queries and proofs of the caller are under way
    |-- Stopping             the gateway or its engine takes nothing more: go to another gateway
    |-- OutcomeUnknown       the engine stopped while a transaction waited: ask again, here or elsewhere
    |-- FollowerTooSlow      a follower left a message unread for too long: follow on from its height
    |-- OtherHistory         the ledger does not have the block that a follower has seen
    +-- HeightNotKept        this node has no such block (any more)
"""

from collections.abc import Sequence
from typing import ClassVar, Final

from google.rpc.status_pb2 import Status
from grpc import StatusCode

from chaincode.api import errors as rules
from chaincode.api.errors import ChaincodeError
from chaincode.api.execution import refused
from chaincode.registry.errors import MembershipRefusal
from network import engine, transactions
from network.wire.gateway_pb2 import RefusalDetail
from wattloom.rpc.border import FAILED, error_status


class GatewayRefusal(ChaincodeError):
    """The gateway does not serve the call; `retry_after_s` hints when it may."""

    status: ClassVar[StatusCode]
    retry_after_s: ClassVar[float | None] = None


class BadRequest(GatewayRefusal):
    """A field of the request is invalid."""

    code, status = "BAD_REQUEST", StatusCode.INVALID_ARGUMENT

    def __init__(self, *, field: str, reason: str) -> None:
        super().__init__(f"{field} {reason}", field=field, reason=reason)


class Busy(GatewayRefusal):
    """The queue of pending transactions is full; the transaction was not accepted."""

    code, status, retry_after_s = "BUSY", StatusCode.RESOURCE_EXHAUSTED, 0.1

    def __init__(self) -> None:
        super().__init__("the ledger's queue is full: send the same bytes again later")


class TrialBusy(Busy):
    """The workers that try the calls of plug-ins are busy, or one has just ended."""

    retry_after_s = 0.5

    def __init__(self, *, function: str, reason: str) -> None:
        sentence = f"{function} could not be tried, because {reason}: send the same bytes again later"
        GatewayRefusal.__init__(self, sentence, function=function)


class LargeCallsBusy(Busy):
    """The pending large calls of plug-ins have reached their total size; this one was not accepted."""

    retry_after_s = 1.0

    def __init__(self) -> None:
        sentence = "too many large calls of plug-ins are pending: send the same bytes again later"
        GatewayRefusal.__init__(self, sentence)


class Recovering(Busy):
    """The node has just begun to recover the dropped records or the history that a query needs."""

    retry_after_s = 0.25

    def __init__(self) -> None:
        GatewayRefusal.__init__(self, "this node is executing its old blocks again: ask again in a moment")


class Fetching(Busy):
    """The node is still fetching private data that a query needs."""

    retry_after_s = 0.25

    def __init__(self) -> None:
        GatewayRefusal.__init__(self, "this node is fetching the private data: ask again in a moment")


class Paused(Busy):
    """A solo ledger waits for its machine's clock; the transaction was not accepted."""

    retry_after_s = 1.0

    def __init__(self) -> None:
        GatewayRefusal.__init__(self, "the ledger pauses because its clock has leapt: tell its operator")


class MemberBusy(GatewayRefusal):
    """The member has reached its limit of pending transactions; this one was not accepted."""

    code, status, retry_after_s = "MEMBER_BUSY", StatusCode.RESOURCE_EXHAUSTED, 0.1

    def __init__(self, *, limit: int) -> None:
        sentence = f"{limit} transactions of this member are pending already: send the same bytes again later"
        super().__init__(sentence, limit=limit)


class NotAReader(GatewayRefusal):
    """The node is not declared for any of a payload's readers; the payload was not stored."""

    code, status = "NOT_A_READER", StatusCode.FAILED_PRECONDITION

    def __init__(self, *, readers: Sequence[str]) -> None:
        organisations = " or ".join(readers)[:300]
        super().__init__(f"this node holds no private data for {organisations}")


class LedgerBehind(GatewayRefusal):
    """The node's last block is too old to accept a transaction, or a request with `unless_stalled`."""

    code, status, retry_after_s = "LEDGER_BEHIND", StatusCode.UNAVAILABLE, 0.1

    def __init__(self, *, behind_s: int) -> None:
        sentence = (
            f"this node's last block is {behind_s} s old: send the same bytes again once it has caught up, "
            "and the network makes blocks"
        )
        super().__init__(sentence, behind_s=behind_s)


class NoStateYet(LedgerBehind):
    """The node is still waiting for a snapshot or its first block."""

    def __init__(self) -> None:
        GatewayRefusal.__init__(self, "this node has no state yet: use another one until it has caught up")


class ReaderUnknown(GatewayRefusal):
    """Blocks, events and proofs are for members, and nobody has signed the request."""

    code, status = "READER_UNKNOWN", StatusCode.UNAUTHENTICATED

    def __init__(self) -> None:
        super().__init__("only members read this ledger: connect with a member's key and certificate")


class Withheld(GatewayRefusal):
    """A home has asked for a record that is neither public nor its own."""

    code, status = "WITHHELD", StatusCode.PERMISSION_DENIED

    def __init__(self) -> None:
        super().__init__("this gateway shows a home only its own records and the public ones")


class TooManyStreams(GatewayRefusal):
    """The limit of concurrent streams is reached."""

    code, status, retry_after_s = "TOO_MANY_STREAMS", StatusCode.RESOURCE_EXHAUSTED, 1.0

    def __init__(self, *, limit: int, whose: str) -> None:
        sentence = f"{limit} streams of {whose} are open already: follow again later"
        super().__init__(sentence, limit=limit, whose=whose)


class TooManyQuestions(GatewayRefusal):
    """The caller has reached its limit of concurrent queries and proofs."""

    code, status, retry_after_s = "TOO_MANY_QUESTIONS", StatusCode.RESOURCE_EXHAUSTED, 0.1

    def __init__(self, *, limit: int) -> None:
        sentence = f"{limit} queries and proofs of this caller are under way: ask again later"
        super().__init__(sentence, limit=limit)


class Stopping(GatewayRefusal):
    """The gateway or its engine is shutting down."""

    code, status = "STOPPING", StatusCode.UNAVAILABLE

    def __init__(self) -> None:
        super().__init__("this gateway is stopping: use another one, or retry later")


class OutcomeUnknown(GatewayRefusal):
    """The engine stopped while a transaction waited for its block."""

    code, status = "OUTCOME_UNKNOWN", StatusCode.UNAVAILABLE

    def __init__(self) -> None:
        super().__init__(
            "the ledger stopped before it answered: send the same bytes again, or ask for its status"
        )


class FollowerTooSlow(GatewayRefusal):
    """A stream timed out because its client left a message unread."""

    code, status = "FOLLOWER_TOO_SLOW", StatusCode.RESOURCE_EXHAUSTED

    def __init__(self, *, height: int, stall_s: float) -> None:
        sentence = f"nothing was read for {stall_s:g} s: follow on from height {height}, and read faster"
        super().__init__(sentence, height=height)


class OtherHistory(GatewayRefusal):
    """The ledger does not have the block that a follower has seen, because it was restored or replaced."""

    code, status = "OTHER_HISTORY", StatusCode.FAILED_PRECONDITION

    def __init__(self, *, height: int) -> None:
        super().__init__(
            f"the ledger does not have the block {height} that you have seen, so it was restored from a "
            "backup or replaced: undo what you did for its lost blocks, and follow on from before them",
            height=height,
        )


class HeightNotKept(GatewayRefusal):
    """The node does not have this block, or has pruned it."""

    code, status = "HEIGHT_NOT_KEPT", StatusCode.OUT_OF_RANGE

    def __init__(self, *, height: int) -> None:
        super().__init__(f"this node does not keep block {height}: ask an archive node", height=height)


class RefusedForGood(Exception):
    """A permanent refusal that every node would give, even if another gateway accepted the transaction."""

    def __init__(self, refusal: ChaincodeError) -> None:
        super().__init__(str(refusal))
        self.refusal = refusal


class NotKeptHere(Exception):
    """A query's refusal for lack of a dropped record or a history; `where` says which node may have it."""

    def __init__(self, refusal: ChaincodeError, where: str) -> None:
        super().__init__(f"{refusal}; {where}")
        self.refusal = refusal


MAX_DETAIL_BYTES: Final = 4_000
"""The size limit of error details. They are sent in HTTP/2 trailers, which clients limit to about 8 kB."""

STATUSES: Final[dict[str, StatusCode]] = {
    rules.InvalidArgument.code: StatusCode.INVALID_ARGUMENT,
    rules.WrongKind.code: StatusCode.INVALID_ARGUMENT,
    transactions.MalformedTransaction.code: StatusCode.INVALID_ARGUMENT,
    transactions.TransactionTooLarge.code: StatusCode.INVALID_ARGUMENT,
    transactions.WrongChain.code: StatusCode.INVALID_ARGUMENT,
    rules.NotFound.code: StatusCode.NOT_FOUND,
    rules.UnknownFunction.code: StatusCode.NOT_FOUND,
    engine.ProofUnavailable.code: StatusCode.NOT_FOUND,
    rules.AlreadyExists.code: StatusCode.ALREADY_EXISTS,
    transactions.DuplicateTransaction.code: StatusCode.ALREADY_EXISTS,
    rules.Forbidden.code: StatusCode.PERMISSION_DENIED,
    transactions.SignatureRefused.code: StatusCode.UNAUTHENTICATED,
    transactions.JudgementFailed.code: StatusCode.INTERNAL,
    **{each.code: StatusCode.UNAUTHENTICATED for each in MembershipRefusal.__subclasses__()},
}
"""The gRPC status for each refusal code. Any other refusal by the rules is a FAILED_PRECONDITION."""


def status_of(error: Exception) -> Status:
    """Return the status that a caller receives for an error; unforeseen errors give no details."""
    match error:
        case GatewayRefusal():
            return _status(error.status, error, error.retry_after_s)
        case RefusedForGood(refusal=refusal):
            return _status(STATUSES[refusal.code], refusal, None, for_good="true")
        case NotKeptHere(refusal=refusal):
            return _status(StatusCode.FAILED_PRECONDITION, refusal, None, str(error), ask_archive="true")
        case rules.PrivateDataUnavailable():  # the mark makes a client ask its other gateways
            return _status(StatusCode.FAILED_PRECONDITION, error, None, ask_archive="true")
        case engine.Behind():
            return status_of(LedgerBehind(behind_s=error.behind_s))
        case engine.Paused():
            return status_of(Paused())
        case engine.Busy():
            return status_of(Busy())
        case engine.Joining():
            return status_of(NoStateYet())
        case engine.EngineStopped():
            return status_of(Stopping())
        case ChaincodeError():
            return _status(STATUSES.get(error.code, StatusCode.FAILED_PRECONDITION), error, None)
    return FAILED


def _status(
    code: StatusCode, error: ChaincodeError, retry_after_s: float | None, sentence: str = "", **marks: str
) -> Status:
    exact = refused(error).data
    return error_status(
        code,
        sentence or str(error),
        reason=error.code,
        facts={**error.details, **marks},
        more=[RefusalDetail(data=exact)] if len(exact) <= MAX_DETAIL_BYTES else (),
        retry_after_s=retry_after_s,
    )
