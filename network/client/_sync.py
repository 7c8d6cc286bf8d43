"""The client for programs with threads."""

import sys
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any, TypeVar, overload

import grpc

from chaincode.api.history import HISTORY_QUERY
from chaincode.api.state import Change, HistoryRequest, Page
from network.chain.validators import Commit, ValidatorSet
from network.client import _answers
from network.client._answers import Description, Event, LedgerBlock, ProvenValue, Receipt, TransactionStatus
from network.client._failover import CLOSED, FOREIGN, OPTIONS, Failure, Route, failure_of
from network.client._proofs import prove_state, read_commit, read_snapshot_headers
from network.client._steps import Arguments, Call, ClientSteps, Clock, Pause, Steps
from network.client._streams import BlockCursor, Cursor, EventCursor, StreamRoute
from network.client._submitter import WHILE_BUSY, Submitter
from network.client.errors import CommitUnknown
from network.proofs import Lineage, StateProof
from network.transactions import Signer
from network.wire.gateway_pb2 import SubmitRequest
from network.wire.gateway_pb2_grpc import GatewayStub

T = TypeVar("T")


class Client:
    """A thread-safe client of a ledger, with failover between gateways.

    Transactions that follow each other closely share a gRPC stream, which costs the gateway less than a call
    for each. The stream closes by itself when the client is idle.

    Parameters
    ----------
    addresses : host:port of each gateway, the preferred one first
    ca_certificate : the gateways' TLS root certificate (PEM)
    identity : the member who signs; without one, only unsigned calls work
    chain_id : the expected chain ID; by default that of the first gateway that answers
    patience_s : timeout of a call, including retries
    clock : source of the current time for a transaction's expiry, in Unix seconds
    own_calls : make a call for each transaction, and never open a stream for them
    """

    _stream_policy = WHILE_BUSY

    def __init__(
        self,
        addresses: Sequence[str],
        *,
        ca_certificate: bytes,
        identity: Signer | None = None,
        chain_id: str | None = None,
        patience_s: float = 30.0,
        clock: Clock = time.time,
        own_calls: bool = False,
    ) -> None:
        self._route = Route(addresses, ca_certificate=ca_certificate)
        self._steps = ClientSteps(
            identity, chain_id=chain_id, patience_s=patience_s, gateways=len(addresses), clock=clock
        )
        self._channels = [
            grpc.secure_channel(address, self._route.credentials, options=OPTIONS)
            for address in self._route.addresses
        ]
        self._stubs = [GatewayStub(channel) for channel in self._channels]
        policy = None if own_calls else self._stream_policy
        self._submitters = [Submitter(gateway, stub, policy) for gateway, stub in enumerate(self._stubs)]
        self._closed = threading.Event()

    def close(self) -> None:
        """Cancel all calls and streams, and close the connections."""
        self._closed.set()
        if sys.is_finalizing():  # gRPC would wait for a stream's daemon thread, which no longer runs
            return
        for channel in self._channels:
            channel.close()

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @overload
    def submit(
        self, function: str, arguments: Arguments = None, *, valid_for_s: int = 60
    ) -> Receipt[None]: ...
    @overload
    def submit(
        self, function: str, arguments: Arguments, result_type: type[T], *, valid_for_s: int = 60
    ) -> Receipt[T]: ...
    def submit(
        self,
        function: str,
        arguments: Arguments = None,
        result_type: type[Any] | None = None,
        *,
        valid_for_s: int = 60,
    ) -> Receipt[Any]:
        """Sign and submit a transaction, and return once a durable block holds it.

        Raises
        ------
        NotSubmitted : the ledger has not received it, so it is safe to submit again
        Refused : the ledger or the contract has refused it
        CommitUnknown : it may still take effect; find out with `resolve`
        UnexpectedAnswer : committed, with a result of another type
        """
        return self._run(self._steps.submit(function, arguments, result_type, valid_for_s))

    @overload
    def send(self, raw: bytes) -> Receipt[None]: ...
    @overload
    def send(self, raw: bytes, result_type: type[T]) -> Receipt[T]: ...
    def send(self, raw: bytes, result_type: type[Any] | None = None) -> Receipt[Any]:
        """Submit a transaction that was signed elsewhere, or send one again; raise as `submit` does."""
        return self._run(self._steps.send(raw, result_type))

    def evaluate(self, function: str, arguments: Arguments, result_type: type[T]) -> T:
        """Run a query on committed state. May raise `Refused`, `NotAnswered` or `UnexpectedAnswer`.

        Fields that `result_type` does not know are passed over. With `whole(result_type)` they raise
        `ReleaseTooOld`: ask so for all that you hash, sign, bill or prove.
        """
        return self._run(self._steps.evaluate(function, arguments, result_type))

    def history(
        self, contract: str, key: str, kind: type[Any] = Any, *, limit: int = 100, bookmark: str = ""
    ) -> Page[Change[Any]]:
        """Return a page of the changes of a plug-in's key, newest first, with values of `kind` or as dicts.

        The member needs one of the plug-in's `history_roles`. Raises as `evaluate` does; the refusal is
        `HISTORY_UNAVAILABLE` if no gateway has the whole history.
        """
        request = HistoryRequest(contract=contract, key=key, limit=limit, bookmark=bookmark)
        return self.evaluate(HISTORY_QUERY, request, Page[Change[kind]])  # type: ignore[valid-type]

    def status(self, tx_id: str, *, wait_s: float = 0.0) -> TransactionStatus:
        """Return a transaction's status, waiting for its commit up to `wait_s` (at most 30)."""
        return self._run(self._steps.status(tx_id, wait_s))

    @overload
    def resolve(self, unknown: CommitUnknown) -> Receipt[None]: ...
    @overload
    def resolve(self, unknown: CommitUnknown, result_type: type[T]) -> Receipt[T]: ...
    def resolve(self, unknown: CommitUnknown, result_type: type[Any] | None = None) -> Receipt[Any]:
        """Find out whether a transaction that raised `CommitUnknown` was committed; return its receipt.

        Raises
        ------
        Refused : a block records its refusal
        NotSubmitted : no block holds it, and none ever will
        CommitUnknown : the outcome is still unknown after the timeout `patience_s`
        """
        return self._run(self._steps.resolve(unknown, result_type))

    def describe(self) -> Description:
        """Describe the ledger."""
        return self._run(self._steps.describe())

    def payload_state(self, payload_id: str) -> str:
        """Ask the gateway what has become of a private field's value on its node's disk.

        The answer is `unknown`, `not a reader`, `missing`, `held`, `erasing` or `erased`.
        """
        return self._run(self._steps.payload_state(payload_id))

    def describe_node(self) -> _answers.NodeDescription | None:
        """Describe the gateway's node; None if the client has no identity, or the node is too old."""
        return self._run(self._steps.describe_node())

    def declare(self, program: str) -> Description:
        """As a utility, declare the release of its `service` or `portal`, and describe the ledger."""
        return self._run(self._steps.declare(program))

    def prove(self, contract: str, key: str, *, validators: ValidatorSet, height: int = 0) -> ProvenValue:
        """Return a value of the state, verified up to the signatures of trusted validators.

        Parameters
        ----------
        height : of the state; 0 is the last one whose root stands in a signed header

        Raises
        ------
        ProofRefused : the gateway's proof is invalid
        Refused, NotAnswered : there is none
        """
        answer = self._run(self._steps.prove(contract, key, height))
        chain_id = self._run(self._steps.chain_id())
        return _answers.verify_value_proof(
            answer, contract=contract, key=key, height=height, chain_id=chain_id, validators=validators
        )

    def prove_state(self, keys: Iterable[tuple[str, str]], known: Lineage | None = None) -> StateProof:
        """Return values of the newest state with a proof that `network.proofs.verify_state` checks offline.

        Parameters
        ----------
        keys : contract and key of each value; those without a value are left out
        known : the lineage of an earlier proof, whose changes of validators the gateway may have pruned

        Raises
        ------
        ProofRefused : the gateway's proof is invalid
        Refused, NotAnswered : there is none
        """
        return self._run(prove_state(self._steps, keys, known))

    def commit(self, height: int) -> Commit:
        """Return the votes for a block as the gateway reports them; raise as `prove_state` does."""
        return self._run(read_commit(self._steps, height))

    def snapshot_headers(self) -> tuple[StateProof, bytes] | None:
        """Return what a new node needs for the gateway's newest snapshot, or None if there is no snapshot.

        Verify the proof against a trusted genesis before you trust its header. Raises as `prove_state` does.
        """
        return self._run(read_snapshot_headers(self._steps))

    def events(
        self,
        from_height: int = 0,
        *,
        to_height: int = 0,
        contract: str = "",
        name: str = "",
        block_hash: str = "",
    ) -> Iterator[Event]:
        """Stream events, up to a height or indefinitely.

        Height 1 replays all events. Height 0 skips the past, and starts after the first `next`.
        A ledger at rest makes the blocks up to `to_height`, about one a second. Without an end, it may rest.
        A broken stream resumes where it stopped, and a node that lacks a block is passed over. Raises
        `Refused` if no gateway gives a height, and `NotAnswered` once none has answered for `patience_s`.

        To resume at a checkpoint, pass its event's `height` and `block_hash`. If the ledger has lost that
        block, as after a restore, this raises `Refused` with the code `OTHER_HISTORY`. A broken stream makes
        the same check with its last event.
        """
        from_height = from_height or self._run(self._steps.next_height())
        self._run(self._steps.warn_of_unknown(contract))
        cursor = EventCursor(
            from_height, to_height=to_height, contract=contract, name=name, block_hash=block_hash
        )
        yield from self._follow(cursor)

    def blocks(
        self, from_height: int = 0, *, to_height: int = 0, lets_rest: bool = False
    ) -> Iterator[LedgerBlock]:
        """Stream blocks, in the same way as `events`.

        While a member waits for the next block, the ledger makes one every second, work or not. A program
        that follows the ledger for long says `lets_rest`.
        """
        from_height = from_height or self._run(self._steps.next_height())
        yield from self._follow(BlockCursor(from_height, to_height=to_height, lets_rest=lets_rest))

    def _run(self, steps: Steps[T]) -> T:
        answer: object = None
        try:
            while True:
                answer = self._perform(steps.send(answer))
        except StopIteration as end:
            return end.value  # type: ignore[no-any-return]
        finally:
            steps.close()  # an interrupted call gives up its attempts

    def _perform(self, step: Call | Pause) -> object:
        if isinstance(step, Pause):
            self._closed.wait(step.seconds)
            return None
        gateway = step.gateway
        if gateway is None:
            gateway = (self._route.current + step.further) % len(self._route.addresses)
        try:
            if step.attempts is None or not isinstance(step.request, SubmitRequest):
                return getattr(self._stubs[gateway], step.method)(step.request, timeout=step.timeout_s)
            if self._closed.is_set():
                return CLOSED
            answer = self._submitters[gateway].submit(step.request, step.timeout_s, step.attempts)
        except FOREIGN as error:
            return self._failed(gateway, error)
        return self._leave(gateway, answer) if isinstance(answer, Failure) else answer

    def _follow(self, cursor: Cursor[T]) -> Iterator[T]:
        route = StreamRoute(self._route, self._steps)
        call: Any = None
        try:
            while True:
                reader = b"" if call else self._run(self._steps.reader())
                if call is None:
                    gateway = route.gateway
                try:
                    call = call or getattr(self._stubs[gateway], cursor.method)(
                        self._steps.to_follow(cursor.request(reader))
                    )
                    message = next(call)
                except StopIteration:
                    return
                except FOREIGN as error:
                    failure = self._steps.of_reading(self._failed(gateway, error))
                    call = None
                    self._closed.wait(route.pause_after(gateway, failure))
                    continue
                route.note_message()
                yield from cursor.accept(message)
        finally:
            if call is not None:
                call.cancel()

    def _failed(self, gateway: int, error: Exception) -> Failure:
        return self._leave(gateway, failure_of(error))

    def _leave(self, gateway: int, failure: Failure) -> Failure:
        if self._closed.is_set():
            return replace(failure, retryable=False)
        self._route.leave(gateway, failure)
        return failure


def connect(
    addresses: Sequence[str],
    *,
    ca_certificate: bytes,
    identity: Signer | None = None,
    chain_id: str | None = None,
    patience_s: float = 30.0,
) -> Client:
    """Return a client that has reached a gateway; see `Client`. Raise `NotAnswered`."""
    client = Client(
        addresses,
        ca_certificate=ca_certificate,
        identity=identity,
        chain_id=chain_id,
        patience_s=patience_s,
    )
    try:
        client.describe()
    except BaseException:
        client.close()
        raise
    return client
