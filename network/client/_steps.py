"""The logic of each client call, as a generator that both the blocking and the asyncio client run.

A generator yields a `Call` and is sent its response or its `Failure`, or yields a `Pause`. It decides
everything: what is safe to repeat, and which error the caller sees.
"""

import secrets
import time
import warnings
from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass, replace
from functools import partial
from hashlib import sha256
from importlib.metadata import version
from typing import Any, ClassVar, Final, TypeAlias, TypeVar, cast

import msgspec
from google.protobuf.message import Message

from chaincode.api.errors import (
    Forbidden,
    HistoryUnavailable,
    NotFound,
    PluginBlockFull,
    PrivateDataUnavailable,
    ResultTooLarge,
    UnknownFunction,
)
from chaincode.api.private import Payload, require_sealed, salts_of, seal
from chaincode.api.records import Record, encode
from chaincode.api.versions import NEWEST_RULES
from chaincode.governance.rules import LATER_NAMES, OWN_NAMES
from chaincode.registry.errors import UnknownCreator
from network.client import _answers as records
from network.client._answers import Description, Receipt, TransactionStatus
from network.client._attempts import Attempts
from network.client._failover import BEHIND, Effect, Failure, RetryBudget
from network.client._schemas import require_sealed_by_schema
from network.client.errors import CommitUnknown, NotAnswered, NotSubmitted, Refused
from network.transactions import (
    MAX_VALIDITY_S,
    READING,
    LedgerRefusal,
    SignedTransaction,
    Signer,
    TransactionExpired,
    decode,
    sign,
)
from network.wire import gateway_pb2 as wire
from wattloom.messages import message_of

Arguments = Record | Mapping[str, object] | None

Clock = Callable[[], float]
"""Returns the time in Unix seconds: the machine's, or that of a test ledger with a manual clock."""


def sign_offline(
    identity: Signer,
    *,
    chain_id: str,
    function: str,
    arguments: Arguments = None,
    valid_for_s: int = 60,
    introduce: bool = True,
    clock: Clock = time.time,
) -> SignedTransaction:
    """Sign a transaction, or a query, that somebody else may send.

    Parameters
    ----------
    valid_for_s : 1 to 600 by `clock`; the ledger judges by its block time, and a refusal because
        the validity has passed or ends too far ahead has both times in its details
    introduce : whether to attach the certificate chain; the ledger needs it on a certificate's first use
    """
    if not 1 <= valid_for_s <= MAX_VALIDITY_S:
        raise ValueError(f"valid_for_s is between 1 and {MAX_VALIDITY_S}, this is {valid_for_s}")
    data = b"" if arguments is None else encode(arguments)
    require_sealed(arguments, data)
    return sign(
        identity,
        chain_id=chain_id,
        function=function,
        arguments=data,
        valid_until_s=int(clock()) + valid_for_s,
        introduce=introduce,
    )


T = TypeVar("T")
M = TypeVar("M", bound=Message)


@dataclass(frozen=True, slots=True)
class Call:
    """A step that calls `method` on the current gateway, or on the one `further` places after it.

    With `gateway`, the call goes to that place in the client's list, whichever gateway is the current one.
    All steps that submit the same transaction have the same `attempts`.
    """

    method: str
    request: Message
    timeout_s: float
    further: int = 0
    gateway: int | None = None
    attempts: Attempts | None = None


@dataclass(frozen=True, slots=True)
class Pause:
    """A step that tells the client to wait for `seconds`."""

    seconds: float


CLOCK_LAG_S: Final = 0.5
"""How long a clock that follows a replay's blocks may take to learn of a jump, s."""

Steps: TypeAlias = Generator[Call | Pause, Any, T]


def ask_until_answered(
    method: str,
    request: Message,
    answer: type[M],
    budget: RetryBudget,
    *,
    wait_s: float = 0.0,
    further: int = 0,
) -> Steps[M]:
    """Retry a read-only call until a gateway answers; `wait_s` extends the timeout of each try.

    Raises
    ------
    Refused, NotAnswered
    """
    if isinstance(request, wire.EvaluateRequest | wire.DescribeRequest):
        request.unless_stalled = budget.gateways > 1
    while True:
        found = yield Call(method, request, budget.attempt_s() + wait_s, further)
        if isinstance(found, Failure) and found.code == BEHIND:
            found = yield from _ask_current(method, request, budget)
        if _lacks_dropped(found):
            found = yield from _ask_archives(method, request, budget, found)
        if isinstance(found, answer):
            return found
        if found.effect is Effect.REFUSED:
            raise Refused(found.code, found.details, found.sentence)
        pause_s = budget.pause_s(found) if found.retryable else None
        if pause_s is None:
            raise NotAnswered(found.reason, detail=f"{method}: {found.code}: {found.sentence}")
        yield Pause(pause_s)


def _ask_current(method: str, request: Any, budget: RetryBudget) -> Steps[Any]:  # noqa: ANN401 - two types
    """After a gateway has reported a stalled node, try each of the other gateways.

    If none is up to date, the whole ledger has stopped, and the answer of a stalled node is accepted. Each
    failure switches to the next gateway, so the round ends at the gateway where it began. The tries are
    short, to leave time for that last call.
    """
    for _ in range(1, budget.gateways):
        found = yield Call(method, request, budget.attempt_s() / budget.gateways)
        if not (isinstance(found, Failure) and found.retryable):
            return found
    request.unless_stalled = False
    return (yield Call(method, request, budget.attempt_s()))


ARCHIVE_ATTEMPT_S = 3.0
"""Timeout for asking another gateway for a dropped record, s. It is short, so that an unreachable gateway
does not long delay the answer that is already known.
"""

_UNAVAILABLE = (PrivateDataUnavailable.code, HistoryUnavailable.code)


def _is_contracts_refusal(found: Failure) -> bool:
    """Tell whether a node has refused a query although it had all that the query needs."""
    return found.effect is Effect.REFUSED and not found.ask_archive and found.code != UnknownFunction.code


def _lacks_dropped(found: Message | Failure) -> bool:
    if isinstance(found, Failure):
        return found.ask_archive
    return isinstance(found, wire.EvaluateResponse) and found.may_lack_dropped


def _ask_archives(method: str, request: Message, budget: RetryBudget, first: Message | Failure) -> Steps[Any]:
    """Ask each other gateway once for a dropped record; return `first` if none has it.

    The gateway in use stays, so that an archive does not get all other calls too. A gateway of an earlier
    release marks nothing; it is known by giving the same answer. If the first gateway lacks a payload or a
    history, no answer is known yet, so the others get the usual time, and their refusals count.
    """
    is_unanswered = isinstance(first, Failure) and first.code in _UNAVAILABLE
    for further in range(1, budget.gateways):
        if budget.is_spent():
            break
        timeout_s = budget.attempt_s() if is_unanswered else min(budget.attempt_s(), ARCHIVE_ATTEMPT_S)
        found = yield Call(method, request, timeout_s, further)
        if isinstance(found, Failure):
            if found.effect is Effect.NOT_TAKEN and found.retry_after_s is not None:
                first = found if isinstance(first, Failure) else first  # it may know, and says when
            elif found.code in (NotFound.code, Forbidden.code, ResultTooLarge.code) or (
                is_unanswered and _is_contracts_refusal(found)
            ):
                return found
        elif not _lacks_dropped(found) and found.data != getattr(first, "data", None):
            return found
    return first


def submit_until_settled(tx: SignedTransaction, budget: RetryBudget) -> Steps[wire.Committed]:
    """Resend the same signed transaction until it is committed or refused, or the time runs out.

    Sending again also asks for the result, because a gateway answers for an id that it knows. Once an attempt
    may have been taken, a refusal by a gateway that knows nothing of it proves nothing, unless a block's
    time is past the validity, or the certificate is refused for good.

    Raises
    ------
    NotSubmitted, Refused, CommitUnknown
    """
    attempts = Attempts(ends_s=budget.ends_s, gateways=budget.gateways)
    try:
        return (yield from _attempt_until_settled(tx, budget, attempts))
    finally:
        attempts.end()


def _attempt_until_settled(
    tx: SignedTransaction, budget: RetryBudget, attempts: Attempts
) -> Steps[wire.Committed]:
    request = wire.SubmitRequest(transaction=tx.raw)
    in_doubt = False
    while True:
        found = yield Call("Submit", request, budget.attempt_s(), attempts=attempts)
        if isinstance(found, wire.SubmitResponse):
            return found.committed
        in_doubt = in_doubt or found.effect is Effect.UNKNOWN
        is_final = not in_doubt or found.for_good or found.code == TransactionExpired.code
        if found.effect is Effect.REFUSED and is_final:
            raise Refused(found.code, found.details, found.sentence, tx_id=tx.tx_id.hex())
        retryable = found.retryable or (in_doubt and found.effect is Effect.REFUSED)
        pause_s = budget.pause_s(found) if retryable else None
        if pause_s is None:
            raise _unsettled(tx, found, in_doubt=in_doubt)
        yield Pause(pause_s)


def _unsettled(tx: SignedTransaction, last: Failure, *, in_doubt: bool) -> NotSubmitted | CommitUnknown:
    reason = f"{last.code}: {last.sentence}"
    if not in_doubt:
        return NotSubmitted(last.reason, detail=reason)
    return CommitUnknown(reason, tx_id=tx.tx_id.hex(), raw=tx.raw, valid_until_s=tx.valid_until_s)


def _why_undelivered(payload: Payload, failures: list[Failure]) -> str:
    readers = " or ".join(payload.readers)
    if failures:
        return (
            f"no gateway of {readers} has taken the private data: {failures[0].code}: {failures[0].sentence}"
        )
    return (
        f"the private data was not sent, because none of this client's gateways reads for {readers}: connect "
        "to one that does, or ask its operator to run `wattloom network declare-readers`"
    )


def _contracts_by_name(ledger: Description) -> dict[str, dict[str, Any]]:
    return {contract["contract"]: contract for contract in ledger.contracts}


MAX_WAIT_S = 30.0
DESCRIPTION_KEPT_S = 60.0
BUILT_IN_NAMES = OWN_NAMES.union(dict(LATER_NAMES))

READING_FOR_S = MAX_VALIDITY_S // 2
"""How long a signed read request is valid, s; clocks may be minutes off. It is renewed at half time."""


class ClientSteps:
    """One member's calls to a ledger; remembers the chain id, and whether the ledger knows the certificate.

    A certificate travels with the first transactions until one has committed, and with queries only after the
    ledger has asked for it. Plain flags do under many threads: at worst a certificate is sent once too often.
    """

    _known_contracts: ClassVar[tuple[bytes, bytes]] = b"", b""
    """The SHA-256 and the JSON of the contracts that this process received last, from any gateway."""

    def __init__(
        self,
        identity: Signer | None,
        *,
        chain_id: str | None,
        patience_s: float,
        gateways: int,
        clock: Clock,
    ) -> None:
        self._identity = identity
        self._chain_id = chain_id
        self._patience_s = patience_s
        self._gateways = gateways
        self._clock = clock
        self._introduces = {wire.SubmitRequest: True, wire.EvaluateRequest: False}
        self._reader: SignedTransaction | None = None
        self._description: Description | None = None
        self._described_s = 0.0

    def of(self, identity: Signer) -> "ClientSteps":
        """Return a `ClientSteps` with the same settings for another member."""
        return ClientSteps(
            identity,
            chain_id=self._chain_id,
            patience_s=self._patience_s,
            gateways=self._gateways,
            clock=self._clock,
        )

    def budget(self) -> RetryBudget:
        """Return the retry budget for a new call."""
        return RetryBudget(self._patience_s, gateways=self._gateways)

    def submit(
        self, function: str, arguments: Arguments, result_type: type[T] | None, valid_for_s: int
    ) -> Steps[Receipt[T | None]]:
        """Sign, send, and return the receipt; sign again while blocks are too full to run the call."""
        budget = self.budget()
        payloads: list[Payload] = []
        if arguments is not None and self._identity is not None:
            client_id = self._identity.client_id
            data, payloads = seal(
                arguments, function=function, client_id=client_id, draw_salt=secrets.token_bytes
            )
            require_sealed(arguments, data)
            if isinstance(arguments, Mapping):
                yield from self._require_sealed_mapping(function, data, budget)
            arguments = cast("Record", msgspec.Raw(data))
        while True:
            try:
                committed = yield from self._commit(function, arguments, payloads, valid_for_s, budget)
            except CommitUnknown as unknown:
                unknown.salts = salts_of(payloads)
                raise
            try:
                receipt = records.read_receipt(committed, result_type)
                return replace(receipt, salts=salts_of(payloads)) if payloads else receipt
            except Refused as refused:
                if refused.code != PluginBlockFull.code or budget.is_spent():
                    raise
            yield Pause(0.0)  # a pause precedes every retry, and load tests count them

    def _require_sealed_mapping(self, function: str, data: bytes, budget: RetryBudget) -> Steps[None]:
        """Check a dict against the ledger's description, because it does not say which fields are private."""
        try:
            plugin = yield from self._find_plugin(function, budget)
        except NotAnswered as error:
            raise NotSubmitted(message_of(error), detail=str(error)) from error
        if plugin is not None:
            require_sealed_by_schema(plugin, function, data)

    def _find_plugin(self, function: str, budget: RetryBudget) -> Steps[dict[str, Any] | None]:
        """Return the metadata of a function's plug-in, from a description that is at most a minute old."""
        name = function.partition(":")[0]
        if name in BUILT_IN_NAMES:
            return None
        ledger = self._description
        is_old = time.monotonic() > self._described_s + DESCRIPTION_KEPT_S
        if ledger is None or is_old or name not in _contracts_by_name(ledger):
            ledger = yield from self._describe(budget)
        return _contracts_by_name(ledger).get(name)

    def warn_of_unknown(self, contract: str) -> Steps[None]:
        """Warn if a stream of events names no contract. That is no error, because a vote may still add it."""
        if contract and contract not in BUILT_IN_NAMES:
            ledger = yield from self.describe()
            names = list(_contracts_by_name(ledger))
            if contract not in [*names, *(name for name, _ in ledger.plugins)]:
                warnings.warn(
                    f"the ledger has no contract {contract!r}, only {', '.join(names)}", stacklevel=4
                )

    def _commit(
        self,
        function: str,
        arguments: Arguments,
        payloads: list[Payload],
        valid_for_s: int,
        budget: RetryBudget,
    ) -> Steps[wire.Committed]:
        introduces = self._introduces[wire.SubmitRequest] or bool(payloads)
        try:
            tx = yield from self._signed(function, arguments, valid_for_s, introduce=introduces)
            # In one order, so that two calls do not wait for each other's places at two gateways.
            for payload in sorted(payloads, key=lambda payload: payload.readers):
                yield from self._deliver(tx, payload, budget)
        except NotAnswered as error:
            raise NotSubmitted(message_of(error), detail=str(error)) from error
        try:
            committed = yield from submit_until_settled(tx, budget)
        except Refused as refused:
            if introduces or refused.code != UnknownCreator.code:
                raise
            self._introduces[wire.SubmitRequest] = True
            tx = yield from self._signed(function, arguments, valid_for_s, introduce=True)
            committed = yield from submit_until_settled(tx, budget)
        self._introduces = dict.fromkeys(self._introduces, False)
        return committed

    def _deliver(self, tx: SignedTransaction, payload: Payload, budget: RetryBudget) -> Steps[None]:
        """Store a payload at the first gateway that belongs to one of its readers, and show it to no other.

        Raises
        ------
        NotSubmitted, Refused
        """
        while True:
            failures = []
            for gateway in range(self._gateways):
                found = yield from self._offer(tx, payload, gateway, budget)
                if isinstance(found, wire.StorePayloadResponse):
                    return
                if isinstance(found, Failure) and (found.retryable or found.effect is Effect.REFUSED):
                    failures.append(found)
            if refusal := next((each for each in failures if each.effect is Effect.REFUSED), None):
                raise Refused(refusal.code, refusal.details, refusal.sentence, tx_id=tx.tx_id.hex())
            pause_s = budget.pause_s(failures[0]) if failures else None
            if pause_s is None:
                raise NotSubmitted(_why_undelivered(payload, failures))
            yield Pause(pause_s)

    def _offer(
        self, tx: SignedTransaction, payload: Payload, gateway: int, budget: RetryBudget
    ) -> Steps[Message | Failure]:
        """Ask a gateway whose it is, and send it the payload only if it is a reader's."""
        question = wire.PayloadStatusRequest(reader=(yield from self.reader()))
        found: Message | Failure = yield Call("PayloadStatus", question, budget.attempt_s(), gateway=gateway)
        if isinstance(found, wire.PayloadStatusResponse) and (
            found.reads_for_all or found.organisation in payload.readers
        ):
            request = wire.StorePayloadRequest(
                transaction=tx.raw, readers=payload.readers, payload=payload.content
            )
            found = yield Call("StorePayload", request, budget.attempt_s(), gateway=gateway)
        return found

    def payload_state(self, payload_id: str) -> Steps[str]:
        """Ask the current gateway what has become of a payload on its node."""
        request = partial(wire.PayloadStatusRequest, payload_id=payload_id)
        found = yield from self.read("PayloadStatus", request, wire.PayloadStatusResponse)
        return found.state

    def send(self, raw: bytes, result_type: type[T] | None) -> Steps[Receipt[T | None]]:
        """Send a transaction that was signed elsewhere."""
        try:
            tx = decode(raw)
        except LedgerRefusal as refusal:
            raise Refused(refusal.code, refusal.details, str(refusal)) from refusal
        committed = yield from submit_until_settled(tx, self.budget())
        return records.read_receipt(committed, result_type)

    def evaluate(self, function: str, arguments: Arguments, result_type: type[T]) -> Steps[T]:
        """Sign a query, ask it, and return its result."""
        budget = self.budget()
        introduces = self._introduces[wire.EvaluateRequest]
        try:
            found = yield from self._evaluate(function, arguments, budget, introduce=introduces)
        except Refused as refused:
            if introduces or refused.code != UnknownCreator.code:
                raise
            self._introduces[wire.EvaluateRequest] = True
            found = yield from self._evaluate(function, arguments, budget, introduce=True)
        return records.read_result(found.data, result_type)

    def status(self, tx_id: str, wait_s: float) -> Steps[TransactionStatus]:
        """Ask what became of a transaction."""
        response = yield from self._ask_status(bytes.fromhex(tx_id), wait_s, self.budget())
        return records.read_status(response)

    def resolve(self, unknown: CommitUnknown, result_type: type[T] | None) -> Steps[Receipt[T | None]]:
        """Poll a transaction's status until its outcome is known or `patience_s` has passed.

        Raises
        ------
        Refused : a block records its refusal
        NotSubmitted : a block's time has passed its validity without it, so that no block ever holds it
        CommitUnknown : still
        """
        ends_s = time.monotonic() + self._patience_s
        while True:
            wait_s = min(max(ends_s - time.monotonic(), 0.0), 1.0)
            response = yield from self._ask_status(bytes.fromhex(unknown.tx_id), wait_s, self.budget())
            if response.state == wire.CommitStatusResponse.STATE_COMMITTED:
                return replace(records.read_receipt(response.committed, result_type), salts=unknown.salts)
            if response.latest_block_time_s > unknown.valid_until_s:
                raise NotSubmitted(f"no block holds {unknown.tx_id}, and none will: its validity has passed")
            if wait_s == 0.0:
                raise unknown
            if self._clock() > unknown.valid_until_s + 1:
                yield from self._wake()

    def _wake(self) -> Steps[None]:
        """Ask the ledger once for a new block; an idle ledger would otherwise wait for its heartbeat."""
        request = wire.DescribeRequest(reader=(yield from self.reader()), wake=True, without_contracts=True)
        yield Call("Describe", request, self.budget().attempt_s())

    def describe(self) -> Steps[Description]:
        """Ask a gateway for the ledger's description."""
        return (yield from self._describe(self.budget()))

    def _describe(self, budget: RetryBudget) -> Steps[Description]:
        known_hash, known_json = ClientSteps._known_contracts
        request = wire.DescribeRequest(known_contracts=known_hash)
        found = yield from ask_until_answered("Describe", request, wire.DescribeResponse, budget)
        self._described_s = time.monotonic()
        self._description = self._read_description(found, known_json)
        return self._description

    def _describe_briefly(self) -> Steps[wire.DescribeResponse]:
        request = wire.DescribeRequest(without_contracts=True)
        return (yield from ask_until_answered("Describe", request, wire.DescribeResponse, self.budget()))

    @staticmethod
    def _read_description(found: wire.DescribeResponse, known_json: bytes) -> Description:
        """Read a description; a gateway leaves out the contracts if they equal `known_json`."""
        if sent_json := found.contracts_json:
            ClientSteps._known_contracts = sha256(sent_json).digest(), sent_json
        return records.read_description(found, sent_json or known_json)

    def describe_node(self) -> Steps[records.NodeDescription | None]:
        """Ask for the description of the gateway's node, with a signed request."""
        request = partial(wire.DescribeRequest, without_contracts=True)
        found = yield from self.read("Describe", request, wire.DescribeResponse)
        if not found.HasField("node"):
            return None
        programs = tuple(
            records.Program(each.organisation, each.name, each.newest_rules, each.release)
            for each in found.programs
        )
        node = found.node
        activity = records.read_activity(found)
        validators = tuple(map(records.read_validator_health, node.validators))
        return records.NodeDescription(
            node.name, node.disk_free_bytes, node.disk_total_bytes, programs, activity, validators
        )

    def declare(self, name: str) -> Steps[Description]:
        """Tell the gateway which release a utility's program runs."""
        program = wire.Program(name=name, release=version("wattloom"), newest_rules=NEWEST_RULES)
        known_hash, known_json = ClientSteps._known_contracts
        request = partial(wire.DescribeRequest, program=program, known_contracts=known_hash)
        found = yield from self.read("Describe", request, wire.DescribeResponse)
        return self._read_description(found, known_json)

    def prove(self, contract: str, key: str, height: int) -> Steps[wire.ProveResponse]:
        """Ask for a value with its proof."""
        request = partial(wire.ProveRequest, contract=contract, key=key, height=height)
        return (yield from self.read("Prove", request, wire.ProveResponse))

    def read(self, method: str, request: Callable[..., Message], answer: type[M]) -> Steps[M]:
        """Call a members-only method; `request` builds the message from a signed read request."""

        def signed() -> Steps[Message]:
            return request(reader=(yield from self.reader()))

        return (yield from self._ask_signed(method, signed, answer, self.budget()))

    def to_follow(self, request: wire.EventsRequest | wire.BlocksRequest) -> Message:
        """Prepare a stream's request so that a stalled node ends the stream if there is another gateway."""
        request.unless_stalled = self._gateways > 1
        return request

    def budget_after(self, failure: Failure, budget: RetryBudget | None) -> RetryBudget:
        """Return the retry budget for a stream after a failure.

        The answer of a stalled node renews the budget, so a stream survives however long the ledger stalls.
        """
        return self.budget() if budget is None or failure.code == BEHIND else budget

    def of_reading(self, failure: Failure) -> Failure:
        """Return a stream's failure, marked as retryable if the read request only needs a new signature."""
        if self._expired_on_its_way(failure):
            return replace(failure, effect=Effect.NOT_TAKEN, retryable=True)
        return failure

    def reader(self) -> Steps[bytes]:
        """Return a signed read request, or empty bytes if the client has no identity."""
        if self._identity is None:
            return b""
        reader = self._reader
        renew_s = int(self._clock()) + READING_FOR_S // 2
        if reader is None or not renew_s <= reader.valid_until_s <= renew_s + READING_FOR_S:
            reader = self._reader = yield from self._signed(READING, None, READING_FOR_S, introduce=True)
        return reader.raw

    def chain_id(self) -> Steps[str]:
        """Return the chain id that was given, or that of the first gateway."""
        if self._chain_id is None:
            found = yield from self._describe_briefly()
            self._chain_id = found.chain_id
        return self._chain_id

    def next_height(self) -> Steps[int]:
        """Return the height of the next block."""
        found = yield from self._describe_briefly()
        return found.height + 1

    def _evaluate(
        self, function: str, arguments: Arguments, budget: RetryBudget, *, introduce: bool
    ) -> Steps[wire.EvaluateResponse]:
        def signed() -> Steps[Message]:
            query = yield from self._signed(function, arguments, 60, introduce=introduce)
            return wire.EvaluateRequest(transaction=query.raw)

        return (yield from self._ask_signed("Evaluate", signed, wire.EvaluateResponse, budget))

    def _ask_signed(
        self, method: str, signed: Callable[[], Steps[Message]], answer: type[M], budget: RetryBudget
    ) -> Steps[M]:
        """Send a signed read-only request, and sign it again if it expires in transit."""
        while True:
            request = yield from signed()
            try:
                return (yield from ask_until_answered(method, request, answer, budget))
            except Refused as refused:
                if refused.code == TransactionExpired.code and not self._expired_on_its_way(refused):
                    yield Pause(CLOCK_LAG_S)
                if budget.is_spent() or not self._expired_on_its_way(refused):
                    raise

    def _expired_on_its_way(self, refusal: Refused | Failure) -> bool:
        """Tell whether a request has expired by our own clock too, because that clock has jumped.

        If it has not, our clock differs from the ledger's, and signing again would not help.
        """
        until_s = refusal.details.get("valid_until_s")
        return (
            refusal.code == TransactionExpired.code and isinstance(until_s, int) and self._clock() > until_s
        )

    def _ask_status(
        self, tx_id: bytes, wait_s: float, budget: RetryBudget
    ) -> Steps[wire.CommitStatusResponse]:
        wait_s = min(wait_s, MAX_WAIT_S)
        request = wire.CommitStatusRequest(tx_id=tx_id, wait_ms=int(wait_s * 1_000))
        return (
            yield from ask_until_answered(
                "CommitStatus", request, wire.CommitStatusResponse, budget, wait_s=wait_s
            )
        )

    def _signed(
        self, function: str, arguments: Arguments, valid_for_s: int, *, introduce: bool
    ) -> Steps[SignedTransaction]:
        if self._identity is None:
            raise NotSubmitted(
                "this client has no identity to sign with: connect with one, or `send` signed bytes"
            )
        chain_id = yield from self.chain_id()
        try:
            return sign_offline(
                self._identity,
                chain_id=chain_id,
                function=function,
                arguments=arguments,
                valid_for_s=valid_for_s,
                introduce=introduce,
                clock=self._clock,
            )
        except LedgerRefusal as refusal:
            raise Refused(refusal.code, refusal.details, str(refusal)) from refusal
