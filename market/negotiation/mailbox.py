"""A home's backbone client for one key: it keeps the key registered, and sends and receives messages."""

import asyncio
import random
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any, Final

import grpc

from identity.digests import HASH_BYTES
from market.negotiation import backbone_pb2 as wire
from market.negotiation.backbone_pb2_grpc import BackboneStub
from market.negotiation.errors import BackboneError, BackboneSilent, BadAddress, Refused, Unreadable
from market.negotiation.routing import Backbone
from market.negotiation.sealing import NegotiationKey, Registration, check_registration, inbox_statement
from market.negotiation.server import OPTIONS, registration_from_wire, registration_to_wire
from wattloom.logs import log
from wattloom.rpc.border import reason_of

REGISTERED_S: Final = 3_000
"""Lifetime of a registration, s; below the servers' maximum, to allow for clock skew."""
RENEWED_AFTER_S: Final = 1_000.0
CALL_S: Final = 6.0
"""Timeout of a call, s, during which a server may ask two others."""
PAUSE_S: Final = 1.0


class Mailbox:
    """A key's connection to the backbone: `async with Mailbox(backbone, key) as mailbox`.

    Parameters
    ----------
    via : name of the server to call first; otherwise one by chance. Raise `BadAddress` if there is none
    """

    def __init__(self, backbone: Backbone, key: NegotiationKey, *, via: str | None = None) -> None:
        if via is not None and via not in backbone.addresses:
            raise BadAddress(
                f"{via[:80]}: is not a server of this backbone; choose from {', '.join(backbone.addresses)}"
            )
        self._backbone = backbone
        self._key = key
        others = [name for name in backbone.addresses if name != via]
        self._route = [*([via] if via else []), *random.sample(others, len(others))]
        self._stubs: dict[str, Any] = {}  # gRPC's type hints treat async stubs as synchronous
        self._channels: list[grpc.aio.Channel] = []
        self._found: dict[bytes, Registration] = {}
        self._sealed: dict[bytes, tuple[bytes, bytes]] = {}
        self._arrived = asyncio.Queue[tuple[bytes, asyncio.Event]]()
        self._readers: list[asyncio.Task[None]] = []

    async def __aenter__(self) -> "Mailbox":
        """Register with the nearest servers; raise `BackboneError` if none of them takes the key."""
        credentials = grpc.ssl_channel_credentials(self._backbone.ca_certificate)
        for name, address in self._backbone.addresses.items():
            channel = grpc.aio.secure_channel(address, credentials, options=OPTIONS)
            self._channels.append(channel)
            self._stubs[name] = BackboneStub(channel)
        nearest = self._backbone.nearest(self._key.place)
        try:
            results = await asyncio.gather(*map(self._register, nearest), return_exceptions=True)
            failures = [each for each in results if isinstance(each, BaseException)]
            if len(failures) == len(nearest):
                raise failures[0]
        except BaseException:
            await self.__aexit__()
            raise
        self._readers = [asyncio.create_task(self._read(name)) for name in nearest]
        return self

    async def __aexit__(self, *_: object) -> None:
        for reader in self._readers:
            reader.cancel()
        await asyncio.gather(*self._readers, return_exceptions=True)
        for channel in self._channels:
            await channel.close()

    async def find(self, place: bytes) -> Registration:
        """Fetch and verify the registration of the key whose SHA-256 is `place`; raise as `send` does."""
        found = self._found.get(place)
        if found is None or found.expires_at_s <= time.time():
            answer = await self._call("Find", wire.FindRequest(place=place))
            found = registration_from_wire(answer.registration)
            check_registration(found, place, at_s=int(time.time()))
            self._found[place] = found
        return found

    async def send(self, place: bytes, content: bytes) -> None:
        """Encrypt a message for the key whose SHA-256 is `place`, and deliver it to that key's inbox.

        The same content is sealed once, so that a server that has it already keeps no second one.

        Raises
        ------
        BackboneSilent, Refused : it may have arrived, and can be sent again
        RegistrationRefused : a server lied about the recipient's key
        """
        known, sealed = self._sealed.get(place, (b"", b""))
        if known != content:
            sealed = (await self.find(place)).seal(content)
            self._sealed[place] = content, sealed
        await self._call("Deliver", wire.DeliverRequest(place=place, sealed=sealed))

    @asynccontextmanager
    async def next_content(self) -> AsyncIterator[bytes]:
        """Wait for the next message, and yield its decrypted content; a message may arrive twice.

        A message waits at its server until the context is left. After an error it is the next one again.
        """
        content, taken = arrived = await self._arrived.get()
        try:
            yield content
        except BaseException:
            self._arrived.put_nowait(arrived)
            raise
        taken.set()

    async def _call(self, method: str, request: object) -> Any:  # noqa: ANN401 - the method's own answer
        """Call the servers in turn until one answers."""
        failure: BackboneError = BackboneSilent("no server of the backbone answers")
        for name in self._route:
            try:
                return await getattr(self._stubs[name], method)(request, timeout=CALL_S)
            except grpc.aio.AioRpcError as error:
                failure = _translated(error)
                if isinstance(failure, Refused):
                    raise failure from None
        raise failure

    async def _register(self, name: str) -> None:
        registration = self._key.register(int(time.time()) + REGISTERED_S)
        request = wire.RegisterRequest(registration=registration_to_wire(registration))
        try:
            await self._stubs[name].Register(request, timeout=CALL_S)
        except grpc.aio.AioRpcError as error:
            raise _translated(error) from None

    async def _read(self, name: str) -> None:
        """Receive from one server for ever, and register there again before the registration expires."""
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(RENEWED_AFTER_S):
                    await self._receive(name)
                    await asyncio.sleep(PAUSE_S)
            with suppress(BackboneError):
                await self._register(name)

    async def _receive(self, name: str) -> None:
        """Take messages until the server ends the call."""
        signature = self._key.signing.sign(inbox_statement(name))
        call = self._stubs[name].ReadInbox()
        try:
            await call.write(wire.ReadInboxRequest(place=self._key.place, signature=signature))
            while (received := await call.read()) is not grpc.aio.EOF:
                await self._hand_over(received.sealed)
                await call.write(wire.ReadInboxRequest(taken=received.number))
        except (grpc.aio.AioRpcError, asyncio.InvalidStateError) as error:
            # InvalidStateError means a write after the call ended. Either may hide that this task is
            # cancelled.
            task = asyncio.current_task()
            if task is not None and task.cancelling():
                raise asyncio.CancelledError from error
            log.info("inbox closed by its server", server=name, reason=type(error).__name__)

    async def _hand_over(self, sealed: bytes) -> None:
        """Decrypt and queue a message, and wait until `next_content` has handled it; drop a bad one."""
        try:
            content = self._key.unseal(sealed)
        except Unreadable as error:
            log.debug("message dropped", reason=str(error))
            return
        taken = asyncio.Event()
        self._arrived.put_nowait((content, taken))
        await taken.wait()


async def silent_servers(backbone: Backbone) -> list[str]:
    """Return the names of the servers that do not answer a call."""
    credentials = grpc.ssl_channel_credentials(backbone.ca_certificate)

    async def answers(address: str) -> bool:
        async with grpc.aio.secure_channel(address, credentials, options=OPTIONS) as channel:
            stub: Any = BackboneStub(channel)
            try:
                await stub.Find(wire.FindRequest(place=bytes(HASH_BYTES), passed_on=True), timeout=CALL_S)
            except grpc.aio.AioRpcError as error:
                return isinstance(_translated(error), Refused)  # nobody has this key
        return True

    found = await asyncio.gather(*map(answers, backbone.addresses.values()))
    return [name for name, answer in zip(backbone.addresses, found, strict=True) if not answer]


def _translated(error: grpc.aio.AioRpcError) -> BackboneError:
    reason = reason_of(error)
    if reason:
        return Refused(reason, error.details() or reason)
    return BackboneSilent(f"the backbone does not answer: {error.details()}")
