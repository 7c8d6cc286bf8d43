"""A backbone server, which keeps the inboxes of the keys it is responsible for and forwards other calls.

A message passes at most two: the one that its sender calls, and one that has the recipient's registration.
"""

import asyncio
import signal
import time
from collections.abc import Callable
from typing import Any, Final, TypeVar

import grpc
from prometheus_client import CollectorRegistry, Counter

from identity.digests import HASH_BYTES
from identity.errors import IdentityRejected
from identity.signatures import VerifyingKey
from market.negotiation import backbone_pb2 as wire
from market.negotiation.backbone_pb2_grpc import BackboneStub
from market.negotiation.errors import (
    BadRegistration,
    InboxFull,
    NotNearest,
    NotRegistered,
    Unreachable,
    WrongLength,
)
from market.negotiation.inboxes import DEFAULT_LIMITS, Clock, Inbox, Inboxes, Limits
from market.negotiation.routing import Backbone
from market.negotiation.sealing import SEALED_BYTES, Registration, inbox_statement
from wattloom.rpc.border import FAILED, Receive, Send, reason_of
from wattloom.rpc.calls import CALL, CallRefusal
from wattloom.rpc.rates import RateLimiter
from wattloom.rpc.server import Listening, RpcServer, TlsSource

SERVICE: Final = wire.DESCRIPTOR.services_by_name["Backbone"]
MAX_REQUEST_BYTES: Final = 8_192
PEER_S: Final = 2.0
"""How long another server may take to answer, before the next nearest is asked."""
GRACE_S: Final = 1.0
OPTIONS: Final = (
    ("grpc.enable_http_proxy", 0),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1_000),
    ("grpc.keepalive_time_ms", 20_000),
    ("grpc.keepalive_timeout_ms", 10_000),
    ("grpc.http2.ping_timeout_ms", 10_000),
)

Answer = TypeVar("Answer")


class BackboneServer:
    """A backbone server. It runs on the current event loop, and can be started only once.

    Parameters
    ----------
    tls : its key and certificate
    address : host:port to listen on, if not the one by which the others reach it
    """

    def __init__(
        self,
        backbone: Backbone,
        name: str,
        *,
        tls: TlsSource,
        address: str | None = None,
        limits: Limits = DEFAULT_LIMITS,
        clock: Clock = time.time,
    ) -> None:
        self._backbone = backbone
        self._name = name
        self._limits = limits
        self._inboxes = Inboxes(limits, clock)
        self._limiter = RateLimiter(per_second=limits.per_second, burst=limits.burst)
        self._channels: dict[str, grpc.aio.Channel] = {}
        registry = CollectorRegistry()
        self._rpc = RpcServer(
            SERVICE,
            self,
            Listening(
                tls=tls,
                address=address or backbone.addresses[name],
                max_request_bytes=MAX_REQUEST_BYTES,
                idle_calls=limits.idle_calls,
                grace_s=GRACE_S,
            ),
            calls=Counter("calls", "Calls ended.", ["method", "code"], registry=registry),
            status_of=lambda _: FAILED,
            registry=registry,
        )

    @property
    def address(self) -> str:
        """The server's address as host:port, available once it is listening."""
        return self._rpc.address

    async def start(self) -> None:
        """Open channels to the other servers, and start listening. May raise `ServerNotStarted`."""
        credentials = grpc.ssl_channel_credentials(self._backbone.ca_certificate)
        self._channels = {
            name: grpc.aio.secure_channel(address, credentials, options=OPTIONS)
            for name, address in self._backbone.addresses.items()
            if name != self._name
        }
        await self._rpc.start()

    async def stop(self) -> None:
        """Let running calls finish, and close the server."""
        self._rpc.announce_end()
        await self._rpc.stop()
        for channel in self._channels.values():
            await channel.close()

    async def Register(self, request: wire.RegisterRequest) -> wire.RegisterResponse:  # noqa: N802 - the method's name
        """Register or renew a key, if this is one of the servers responsible for it."""
        self._limiter.require()
        registration = registration_from_wire(request.registration)
        nearest = self._backbone.nearest(registration.place)
        if self._name not in nearest:
            raise NotNearest(nearest=" or ".join(nearest))
        _verified(registration.verify)
        self._inboxes.register(registration, CALL.get().host)
        return wire.RegisterResponse()

    async def Find(self, request: wire.FindRequest) -> wire.FindResponse:  # noqa: N802
        """Return a key's registration."""

        def find(request: wire.FindRequest) -> wire.FindResponse:
            found = self._inboxes.find(request.place).registration
            return wire.FindResponse(registration=registration_to_wire(found))

        return await self._answer("Find", request, find)

    async def Deliver(self, request: wire.DeliverRequest) -> wire.DeliverResponse:  # noqa: N802
        """Take a sealed message to a server that has the recipient's registration."""
        _require_length("sealed", request.sealed, SEALED_BYTES)

        def keep(request: wire.DeliverRequest) -> wire.DeliverResponse:
            self._inboxes.put(request.place, request.sealed)
            return wire.DeliverResponse()

        return await self._answer("Deliver", request, keep)

    async def ReadInbox(self, requests: Receive, send: Send) -> None:  # noqa: N802
        """Stream a key's messages to its holder, and delete those that it acknowledges."""
        opening = await anext(aiter(requests), None)
        if opening is None:
            return
        self._limiter.require()
        inbox = self._inboxes.find(opening.place)
        key = VerifyingKey(inbox.registration.public_key)
        _verified(lambda: key.verify(opening.signature, inbox_statement(self._name)))
        parts = [
            asyncio.create_task(self._hand_out(inbox, send)),
            asyncio.create_task(_forget_taken(inbox, requests)),
        ]
        try:
            ended, _ = await asyncio.wait(parts, return_when=asyncio.FIRST_COMPLETED)
            for part in ended:
                part.result()
        finally:
            for part in parts:
                part.cancel()
            await asyncio.gather(*parts, return_exceptions=True)

    async def _hand_out(self, inbox: Inbox, send: Send) -> None:
        sent = 0
        while True:
            changed = inbox.changed
            for number, _, sealed in list(inbox.messages):
                if number > sent:
                    await send(wire.ReadInboxResponse(number=number, sealed=sealed))
                    sent = number
            await self._inboxes.wait(inbox, changed)

    async def _answer(self, method: str, request: Any, answer: Callable[[Any], Answer]) -> Answer:  # noqa: ANN401
        """Answer from this server's inboxes, or ask the nearest servers in turn.

        What another server passes on is answered here or nowhere. Anybody can claim to be one and gains
        nothing, because an inbox takes no more for it.
        """
        _require_length("place", request.place, HASH_BYTES)
        if request.passed_on:
            return answer(request)
        self._limiter.require()
        request.passed_on = True
        refusals: list[CallRefusal] = []
        for name in self._backbone.nearest(request.place):
            try:
                if name == self._name:
                    return answer(request)
                call = getattr(BackboneStub(self._channels[name]), method)
                answered: Answer = await call(request, timeout=PEER_S)
                return answered
            except CallRefusal as refusal:
                refusals.append(refusal)
            except grpc.aio.AioRpcError as error:
                refusals.append(_refusal_of(error))
        raise next((each for each in refusals if not isinstance(each, NotRegistered)), refusals[0])


def _refusal_of(error: grpc.aio.AioRpcError) -> CallRefusal:
    """Map another server's gRPC error to the refusal for our caller; `Unreachable` by default."""
    known = {refusal.code: refusal for refusal in (NotRegistered, InboxFull)}
    return known.get(reason_of(error), Unreachable)()


async def _forget_taken(inbox: Inbox, requests: Receive) -> None:
    async for request in requests:
        inbox.forget(request.taken)


def _verified(verify: Callable[[], None]) -> None:
    try:
        verify()
    except IdentityRejected as error:
        raise BadRegistration(str(error)) from None


def _require_length(field: str, value: bytes, expected: int) -> None:
    if len(value) != expected:
        raise WrongLength(field=field, length=len(value), expected=expected)


def registration_to_wire(registration: Registration) -> wire.Registration:
    """Return a registration as protobuf."""
    return wire.Registration(
        public_key=registration.public_key,
        sealing_key=registration.sealing_key,
        expires_at_s=registration.expires_at_s,
        signature=registration.signature,
    )


def registration_from_wire(message: wire.Registration) -> Registration:
    """Read a registration, which is not verified here."""
    return Registration(
        message.public_key, message.sealing_key, max(0, message.expires_at_s), message.signature
    )


async def serve_backbone(server: BackboneServer, on_ready: Callable[[str], None]) -> None:
    """Serve until SIGINT or SIGTERM; `on_ready` receives the address. Raise `ServerNotStarted`."""
    stop_requested = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, stop_requested.set)
    await server.start()
    on_ready(server.address)
    await stop_requested.wait()
    await server.stop()
