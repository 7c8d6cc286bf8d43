"""The client for asyncio programs: the same calls as `Client` has, with the same arguments and errors."""

import asyncio
import time
from collections.abc import AsyncIterator, Iterable, Sequence
from copy import copy
from dataclasses import replace
from typing import Any, TypeVar, overload

import grpc

from chaincode.api.history import HISTORY_QUERY
from chaincode.api.state import Change, HistoryRequest, Page
from network.chain.validators import ValidatorSet
from network.client import _answers
from network.client._answers import Description, Event, LedgerBlock, ProvenValue, Receipt, TransactionStatus
from network.client._attempts import LATE, Answer, Attempts
from network.client._failover import CANCELLED, CLOSED, FOREIGN, OPTIONS, Failure, Route, failure_of
from network.client._proofs import prove_state
from network.client._steps import Arguments, Call, ClientSteps, Clock, Pause, Steps
from network.client._streams import BlockCursor, Cursor, EventCursor, StreamRoute, SubmissionStream
from network.client.errors import CommitUnknown
from network.proofs import Lineage, StateProof
from network.transactions import Signer
from network.wire.gateway_pb2 import SubmitRequest
from network.wire.gateway_pb2_grpc import GatewayStub

T = TypeVar("T")


class AsyncClient:
    """An asyncio client of a ledger, with failover between gateways; parameters as for `Client`."""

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
        self._route = Route(addresses, ca_certificate=ca_certificate)
        self._steps = ClientSteps(
            identity, chain_id=chain_id, patience_s=patience_s, gateways=len(addresses), clock=clock
        )
        self._channels = [
            grpc.aio.secure_channel(address, self._route.credentials, options=OPTIONS)
            for address in self._route.addresses
        ]
        self._stubs = [GatewayStub(channel) for channel in self._channels]
        self._streams: dict[int, SubmissionStream] = {}
        self._closed = asyncio.Event()

    def acting_as(self, identity: Signer) -> "AsyncClient":
        """Return a client for another member that shares this client's connections and lifetime."""
        other = copy(self)
        other._steps = self._steps.of(identity)  # noqa: SLF001 - another of the same class
        return other

    async def close(self) -> None:
        """Cancel all calls and streams, and close the connections."""
        self._closed.set()
        for stream in self._streams.values():
            await stream.close()
        for channel in self._channels:
            await channel.close()

    async def __aenter__(self) -> "AsyncClient":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    @overload
    async def submit(
        self, function: str, arguments: Arguments = None, *, valid_for_s: int = 60
    ) -> Receipt[None]: ...
    @overload
    async def submit(
        self, function: str, arguments: Arguments, result_type: type[T], *, valid_for_s: int = 60
    ) -> Receipt[T]: ...
    async def submit(
        self,
        function: str,
        arguments: Arguments = None,
        result_type: type[Any] | None = None,
        *,
        valid_for_s: int = 60,
    ) -> Receipt[Any]:
        """Sign and submit a transaction, and return once a durable block holds it; see `Client.submit`."""
        return await self._run(self._steps.submit(function, arguments, result_type, valid_for_s))

    @overload
    async def send(self, raw: bytes) -> Receipt[None]: ...
    @overload
    async def send(self, raw: bytes, result_type: type[T]) -> Receipt[T]: ...
    async def send(self, raw: bytes, result_type: type[Any] | None = None) -> Receipt[Any]:
        """Submit a transaction that was signed elsewhere, or send one again; see `Client.send`."""
        return await self._run(self._steps.send(raw, result_type))

    async def evaluate(self, function: str, arguments: Arguments, result_type: type[T]) -> T:
        """Run a query on committed state; see `Client.evaluate`."""
        return await self._run(self._steps.evaluate(function, arguments, result_type))

    async def history(
        self, contract: str, key: str, kind: type[Any] = Any, *, limit: int = 100, bookmark: str = ""
    ) -> Page[Change[Any]]:
        """Return a page of a key's changes, newest first; see `Client.history`."""
        request = HistoryRequest(contract=contract, key=key, limit=limit, bookmark=bookmark)
        return await self.evaluate(HISTORY_QUERY, request, Page[Change[kind]])  # type: ignore[valid-type]

    async def status(self, tx_id: str, *, wait_s: float = 0.0) -> TransactionStatus:
        """Return a transaction's status, waiting for its commit up to `wait_s` (at most 30)."""
        return await self._run(self._steps.status(tx_id, wait_s))

    @overload
    async def resolve(self, unknown: CommitUnknown) -> Receipt[None]: ...
    @overload
    async def resolve(self, unknown: CommitUnknown, result_type: type[T]) -> Receipt[T]: ...
    async def resolve(self, unknown: CommitUnknown, result_type: type[Any] | None = None) -> Receipt[Any]:
        """Find out the outcome of a transaction after `CommitUnknown`; see `Client.resolve`."""
        return await self._run(self._steps.resolve(unknown, result_type))

    async def describe(self) -> Description:
        """Describe the ledger."""
        return await self._run(self._steps.describe())

    async def payload_state(self, payload_id: str) -> str:
        """Ask what has become of a private field's value on a node; see `Client.payload_state`."""
        return await self._run(self._steps.payload_state(payload_id))

    async def prove(
        self, contract: str, key: str, *, validators: ValidatorSet, height: int = 0
    ) -> ProvenValue:
        """Return a value of the state, verified up to trusted validators' signatures; see `Client.prove`."""
        answer = await self._run(self._steps.prove(contract, key, height))
        chain_id = await self._run(self._steps.chain_id())
        return _answers.verify_value_proof(
            answer, contract=contract, key=key, height=height, chain_id=chain_id, validators=validators
        )

    async def prove_state(self, keys: Iterable[tuple[str, str]], known: Lineage | None = None) -> StateProof:
        """Return values of the newest state with a proof from the genesis on; see `Client.prove_state`."""
        return await self._run(prove_state(self._steps, keys, known))

    async def events(
        self,
        from_height: int = 0,
        *,
        to_height: int = 0,
        contract: str = "",
        name: str = "",
        block_hash: str = "",
    ) -> AsyncIterator[Event]:
        """Stream events, up to a height or indefinitely; see `Client.events`."""
        from_height = from_height or await self._run(self._steps.next_height())
        await self._run(self._steps.warn_of_unknown(contract))
        cursor = EventCursor(
            from_height, to_height=to_height, contract=contract, name=name, block_hash=block_hash
        )
        async for event in self._follow(cursor):
            yield event

    async def blocks(
        self, from_height: int = 0, *, to_height: int = 0, lets_rest: bool = False
    ) -> AsyncIterator[LedgerBlock]:
        """Stream blocks, up to a height or indefinitely; see `Client.blocks`."""
        from_height = from_height or await self._run(self._steps.next_height())
        async for block in self._follow(BlockCursor(from_height, to_height=to_height, lets_rest=lets_rest)):
            yield block

    async def _run(self, steps: Steps[T]) -> T:
        answer: object = None
        try:
            while True:
                answer = await self._perform(steps.send(answer))
        except StopIteration as end:
            return end.value  # type: ignore[no-any-return]
        finally:
            steps.close()  # a cancelled call gives up its attempts

    async def _perform(self, step: Call | Pause) -> object:
        if isinstance(step, Pause):
            await self._pause(step.seconds)
            return None
        gateway = step.gateway
        if gateway is None:
            gateway = (self._route.current + step.further) % len(self._route.addresses)
        if step.attempts is not None and isinstance(step.request, SubmitRequest):
            found = await self._submit(gateway, step.request.transaction, step.timeout_s, step.attempts)
            if isinstance(found, Failure):
                self._route.leave(gateway, found)
            return found
        try:
            return await getattr(self._stubs[gateway], step.method)(step.request, timeout=step.timeout_s)
        except (*FOREIGN, asyncio.CancelledError) as error:
            return self._failed(gateway, error)

    async def _submit(self, gateway: int, raw: bytes, timeout_s: float, attempts: Attempts) -> Answer:
        """Send a transaction unless the gateway has it already, and wait for an answer to any attempt."""
        news = asyncio.Event()
        attempts.wake = news.set
        while (answer := attempts.take_answer(gateway)) is None:
            if attempts.at(gateway) is None:
                if self._closed.is_set():
                    return CLOSED
                self._stream_to(gateway).send(raw, attempts.begin(gateway))
            news.clear()
            try:
                async with asyncio.timeout(min(timeout_s, attempts.left_s())):
                    await news.wait()
            except TimeoutError:
                if not attempts.answers and not attempts.is_worth_waiting(gateway):
                    return LATE
        return answer

    def _stream_to(self, gateway: int) -> SubmissionStream:
        stream = self._streams.get(gateway)
        if stream is None or stream.ended:
            stream = self._streams[gateway] = SubmissionStream(self._stubs[gateway])
        return stream

    async def _follow(self, cursor: Cursor[T]) -> AsyncIterator[T]:
        route = StreamRoute(self._route, self._steps)
        call: Any = None
        try:
            while True:
                reader = b"" if call else await self._run(self._steps.reader())
                if call is None:
                    gateway = route.gateway
                try:
                    call = call or getattr(self._stubs[gateway], cursor.method)(
                        self._steps.to_follow(cursor.request(reader))
                    )
                    message = await call.read()
                except (*FOREIGN, asyncio.CancelledError) as error:
                    failure = self._steps.of_reading(self._failed(gateway, error))
                    call = None
                    await self._pause(route.pause_after(gateway, failure))
                    continue
                if message is grpc.aio.EOF:
                    return
                route.note_message()
                for found in cursor.accept(message):
                    yield found
        finally:
            if call is not None:
                call.cancel()

    async def _pause(self, seconds: float) -> None:
        try:
            async with asyncio.timeout(seconds):
                await self._closed.wait()
        except TimeoutError:
            pass

    def _failed(self, gateway: int, error: BaseException) -> Failure:
        failure = failure_of(error)
        if self._closed.is_set():
            return replace(failure, retryable=False)
        if failure is CANCELLED:  # whoever awaits this call gave it up
            raise error
        self._route.leave(gateway, failure)
        return failure


async def connect_async(
    addresses: Sequence[str],
    *,
    ca_certificate: bytes,
    identity: Signer | None = None,
    chain_id: str | None = None,
    patience_s: float = 30.0,
) -> AsyncClient:
    """Return a client that has reached a gateway; see `Client`. Raise `NotAnswered`."""
    client = AsyncClient(
        addresses,
        ca_certificate=ca_certificate,
        identity=identity,
        chain_id=chain_id,
        patience_s=patience_s,
    )
    try:
        await client.describe()
    except BaseException:
        await client.close()
        raise
    return client
