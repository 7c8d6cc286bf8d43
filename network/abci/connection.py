"""Handles one ABCI connection: parses the requests, calls the application, and answers in order."""

import contextlib
import socket
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import structlog
from google.protobuf.message import DecodeError, Message

from network.abci import abci_pb2 as wire
from network.abci.application import AbciApplication, PeerRefused

LENGTH_BYTES_LIMIT = 5
"""The longest length prefix, in bytes. At seven bits per byte, it covers any length below 32 GiB."""


class Frames:
    """Splits a byte stream into length-prefixed messages, which may arrive in arbitrary pieces.

    An unfinished message takes the memory of the bytes that did arrive, whatever its length claims.
    """

    def __init__(self, *, message_bytes_limit: int) -> None:
        self._limit = message_bytes_limit
        self._kept = bytearray()
        self._wanted = 0

    def feed(self, data: bytes) -> Iterator[bytes]:
        """Add `data` and yield each complete message; raise `PeerRefused` if one is too long."""
        if self._kept:
            self._kept += data
            if len(self._kept) < self._wanted:
                return
            data = bytes(self._kept)
            self._kept.clear()
        at = 0
        size = len(data)
        while at < size:
            start, end = self._bounds(data, at)
            if end > size:
                break
            yield data[start:end]
            at = end
        if at < size:
            self._kept += data[at:]
            self._wanted = end - at

    def _bounds(self, data: bytes, at: int) -> tuple[int, int]:
        """Return the start and end of the message at `at`; past the data if its prefix is cut off."""
        length = shift = 0
        for place in range(at, min(at + LENGTH_BYTES_LIMIT, len(data))):
            byte = data[place]
            length |= (byte & 0x7F) << shift
            if byte < 0x80:
                if length > self._limit:
                    raise PeerRefused(f"a message of {length} bytes; at most {self._limit} are taken")
                return place + 1, place + 1 + length
            shift += 7
        if len(data) - at >= LENGTH_BYTES_LIMIT:
            raise PeerRefused(f"the length of a message takes more than {LENGTH_BYTES_LIMIT} bytes")
        return len(data), len(data) + 1


def delimited(message: Message) -> bytes:
    """Serialize a message with a varint length prefix."""
    body = message.SerializeToString()
    length = len(body)
    head = bytearray()
    while length > 0x7F:
        head.append(length & 0x7F | 0x80)
        length >>= 7
    head.append(length)
    return bytes(head) + body


ABCI_MAJOR_VERSION = "2"
BLOCK_VERSION = 11
"""The block protocol version of CometBFT v0.34 to v0.39."""

_NOT_FOR_APPLICATIONS = {"exception", "echo", "flush"}

CALLS: dict[str, type[Message]] = {
    field.name: type(getattr(wire.Response(), field.name))
    for field in wire.Response.DESCRIPTOR.fields
    if field.name not in _NOT_FOR_APPLICATIONS
}
"""The calls that an application answers, and the message that answers each."""


class CallFailed(Exception):
    """The application raised an exception or returned the wrong message type; see `cause`."""

    def __init__(self, call: str, cause: BaseException) -> None:
        super().__init__(f"{call}: {type(cause).__name__}: {cause}")
        self.call = call
        self.cause = cause


class Caller:
    """Decodes ABCI requests and dispatches them to the application's methods.

    Raises
    ------
    PeerRefused : the bytes are no request, or the node speaks another version
    CallFailed : the application raised
    """

    def __init__(self, application: AbciApplication) -> None:
        self._methods: dict[str, Callable[[Any], Message]] = {
            name: getattr(application, name) for name in CALLS
        }

    def call(self, raw: bytes) -> wire.Response:
        """Return the answer to one request."""
        try:
            request = wire.Request.FromString(raw)
        except DecodeError:
            raise PeerRefused("a message that is not an ABCI request") from None
        name = request.WhichOneof("value")
        if name is None:
            raise PeerRefused("a call that ABCI 2.0 does not have")
        if name == "flush":
            return wire.Response(flush=wire.ResponseFlush())
        if name == "echo":
            return wire.Response(echo=wire.ResponseEcho(message=request.echo.message))
        if name == "info":
            check_versions(request.info)
        return self._ask(name, getattr(request, name))

    def _ask(self, name: str, request: Message) -> wire.Response:
        try:
            answer = self._methods[name](request)
            if type(answer) is not CALLS[name]:
                raise TypeError(f"answered {type(answer).__name__} in place of {CALLS[name].__name__}")
            return wire.Response(**{name: answer})  # type: ignore[arg-type]
        except BaseException as error:
            raise CallFailed(name, error) from error


def check_versions(info: wire.RequestInfo) -> None:
    """Raise `PeerRefused` unless the node speaks ABCI 2 over blocks of version 11."""
    if info.abci_version.partition(".")[0] != ABCI_MAJOR_VERSION or info.block_version != BLOCK_VERSION:
        raise PeerRefused(
            f"the node (version {info.version or 'unknown'}) speaks ABCI {info.abci_version or 'unknown'}"
            f" over blocks of version {info.block_version}, the application ABCI {ABCI_MAJOR_VERSION}.x over"
            f" blocks of version {BLOCK_VERSION}: use CometBFT v0.38 or v0.39"
        )


READ_BYTES = 64 * 1024
"""The number of bytes read per system call; enough for about ninety transactions of 700 bytes."""

GATHER_BYTES = 64 * 1024
"""Buffered responses are sent once they exceed this size, even if more requests are waiting."""

FLUSH = wire.Request(flush=wire.RequestFlush()).SerializeToString()
FLUSHED = delimited(wire.Response(flush=wire.ResponseFlush()))

PARTING_S = 10.0
"""How long a peer that receives an exception may take to flush, to read it and to close."""

log = structlog.get_logger(__name__)


class Connection:
    """Answers one connection, in a thread of its own, until the peer leaves or `hang_up` is called.

    Requests are pipelined: one read brings what there is, and one send takes the answers; `flush` forces it.
    """

    def __init__(self, peer: socket.socket, caller: Caller, *, message_bytes_limit: int) -> None:
        self._peer = peer
        self._caller = caller
        self._frames = Frames(message_bytes_limit=message_bytes_limit)
        self._leaving = threading.Event()
        self._answers = bytearray()
        self.was_used = False

    def hang_up(self) -> None:
        """Finish the current call, then close the connection. Any thread may call this."""
        if not self._leaving.is_set():
            self._leaving.set()
            with contextlib.suppress(OSError):  # the peer has left
                self._peer.shutdown(socket.SHUT_RD)

    def cut(self) -> None:
        """Close the connection at once, even during a call. Any thread may call this."""
        self._leaving.set()
        with contextlib.suppress(OSError):  # the peer has left
            self._peer.shutdown(socket.SHUT_RDWR)

    def run(self, on_failure: Callable[[BaseException], None]) -> None:
        """Serve until the end, and close; `on_failure` receives what the application raised."""
        requests = self._requests()
        try:
            self._serve(requests)
        except PeerRefused as error:
            log.error("refused an ABCI peer", reason=str(error))
            self._tell(str(error))
            self._let_it_read()
        except CallFailed as error:
            self._skip_to_flush(requests)
            self._tell(str(error))
            on_failure(error.cause)
            self._let_it_read()
        except OSError:
            pass  # the peer disconnected abruptly, or `cut` was called
        finally:
            self._peer.close()

    def _requests(self) -> Iterator[bytes]:
        while not self._leaving.is_set() and (data := self._peer.recv(READ_BYTES)):
            self.was_used = True
            yield from self._frames.feed(data)
            self._send()

    def _serve(self, requests: Iterator[bytes]) -> None:
        for raw in requests:
            if raw == FLUSH:  # every second request of a mempool: not worth decoding
                self._answers += FLUSHED
                self._send()
            else:
                self._answer(self._caller.call(raw))
            if self._leaving.is_set():
                self._send()
                return

    def _answer(self, response: wire.Response) -> None:
        self._answers += delimited(response)
        if len(self._answers) > GATHER_BYTES or response.HasField("flush"):
            self._send()

    def _send(self) -> None:
        if self._answers:
            answers = self._answers
            self._answers = bytearray()
            self._peer.sendall(answers)

    def _skip_to_flush(self, requests: Iterator[bytes]) -> None:
        """After a failed call, read up to the next flush; CometBFT may hang if the error comes first."""
        self._peer.settimeout(PARTING_S)
        limit = time.monotonic() + PARTING_S
        with contextlib.suppress(PeerRefused, OSError):
            for raw in requests:
                if raw == FLUSH or time.monotonic() > limit:
                    return

    def _tell(self, reason: str) -> None:
        """Send the buffered responses, then the exception that makes the node stop."""
        self._leaving.set()
        self._peer.settimeout(PARTING_S)
        self._answers += delimited(wire.Response(exception=wire.ResponseException(error=reason)))
        with contextlib.suppress(OSError):  # the peer has left
            self._send()

    def _let_it_read(self) -> None:
        """Wait for the peer to close: if it is still writing, closing first would lose the exception."""
        limit = time.monotonic() + PARTING_S
        with contextlib.suppress(OSError):
            self._peer.shutdown(socket.SHUT_WR)
            while self._peer.recv(READ_BYTES) and time.monotonic() < limit:
                pass
