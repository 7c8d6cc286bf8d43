"""HTTP clients, and time limits for a server's complete response.

A socket's timeout applies to each single read, so a server that sends one byte at a time could block its
caller for ever.
"""

import errno
import io
import socket
import ssl
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection, HTTPResponse, HTTPSConnection
from typing import Any
from urllib.error import URLError
from urllib.parse import urlsplit
from urllib.request import (
    AbstractHTTPHandler,
    HTTPHandler,
    HTTPSHandler,
    OpenerDirector,
    ProxyHandler,
    Request,
)

from wattloom.messages import Message, system_reason


def longest_s(timeout_s: float) -> float:
    """Return the time limit for a complete response, given the timeout for a single read."""
    return timeout_s + 20


@contextmanager
def answer_in_time(sock: socket.socket) -> Iterator[None]:
    """Shut the socket down and raise `TimeoutError`, if the block takes longer than `longest_s`."""
    is_late = threading.Event()

    def cut() -> None:
        is_late.set()
        with suppress(OSError):
            # The TLS socket's own `shutdown` would remove the TLS layer in the middle of a read.
            socket.socket.shutdown(sock, socket.SHUT_RDWR)

    timer = threading.Timer(longest_s(sock.gettimeout() or 0), cut)
    timer.daemon = True
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
        if is_late.is_set():  # the data read so far is truncated, even if it looks complete
            raise TimeoutError(Message("its answer is too slow"))


class HttpClient:
    """A client that makes one connection for each request, and limits the time of each response.

    It follows no redirect, so that a token or a signature goes only to the named server.

    Parameters
    ----------
    tls : the context for `https://`; None if the client is used only for `http://`
    use_proxy : whether to use the proxy that the environment names
    """

    def __init__(self, tls: ssl.SSLContext | None, *, use_proxy: bool) -> None:
        self._opener = OpenerDirector()
        self._opener.add_handler(ProxyHandler(None if use_proxy else {}))
        self._opener.add_handler(_HTTPHandler())
        if tls is not None:
            self._opener.add_handler(_HTTPSHandler(context=tls))

    def open(
        self, url: str, body: bytes | None = None, headers: dict[str, str] | None = None, *, timeout_s: float
    ) -> closing[HTTPResponse]:
        """Send a GET request, or POST with a body, and return the response, whatever its status.

        Raises
        ------
        OSError, HTTPException, ValueError : see `reason_of`
        """
        request = Request(url, body, headers or {})  # noqa: S310 - the opener knows only HTTP
        return closing(self._opener.open(request, timeout=timeout_s))


def reason_of(error: Exception) -> BaseException | str:
    """Return the cause of a failed request, without urllib's wrapper."""
    return error.reason if isinstance(error, URLError) else error


def cause_of(error: Exception) -> Message:
    """Say why a server cannot be reached, in words for a page."""
    reason = reason_of(error)
    if isinstance(reason, ConnectionRefusedError):
        return Message("the connection is refused")
    if isinstance(reason, ConnectionError):
        return Message("the connection has broken off")
    if isinstance(reason, TimeoutError):
        return Message("no answer in time")
    if isinstance(reason, socket.gaierror):
        return Message("its name is not found")
    if isinstance(reason, ssl.SSLCertVerificationError):
        return Message("its certificate is not trusted: %(reason)s", reason=distrust_of(reason))
    if getattr(reason, "errno", None) in (errno.ENETUNREACH, errno.EHOSTUNREACH):
        return Message("the network has no route to it")
    if isinstance(reason, ssl.SSLError):
        return Message("no encrypted connection can be made")
    if isinstance(reason, OSError):
        return Message("the connection fails: %(reason)s", reason=system_reason(reason))
    return Message("its answer cannot be read")


def distrust_of(error: ssl.SSLCertVerificationError) -> Message:
    """Say why a server's certificate is refused, by OpenSSL's code."""
    match error.verify_code:
        case 9 | 10:
            return Message("it has expired, or is not valid yet")
        case 62 | 64:
            return Message("it is for another host name or address")
        case 18 | 19 | 20 | 21:
            return Message("it is self-signed, or its issuer is unknown")
    return Message("OpenSSL's code %(code)s", code=error.verify_code)


def direct_connection(url: str, tls: ssl.SSLContext | None, *, timeout_s: float) -> HTTPConnection:
    """Return a reusable connection to a URL's host that uses no proxy, and limits each response's time."""
    address = urlsplit(url).netloc
    if tls is None:
        return timely(HTTPConnection(address, timeout=timeout_s))
    return timely(HTTPSConnection(address, timeout=timeout_s, context=tls))


def timely(connection: HTTPConnection) -> HTTPConnection:
    """Make a connection's responses raise `TimeoutError` on any read after `longest_s`, and return it."""
    connection.response_class = _Response
    return connection


class _Response(HTTPResponse):
    def __init__(self, sock: socket.socket, *given: Any, **named: Any) -> None:  # noqa: ANN401 - passed on
        super().__init__(sock, *given, **named)
        self.fp = io.BufferedReader(_Limited(self.fp.detach(), longest_s(sock.gettimeout() or 0)))


class _Limited(io.RawIOBase):
    def __init__(self, raw: io.RawIOBase, within_s: float) -> None:
        self._raw = raw
        self._until_s = time.monotonic() + within_s

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int | None:  # noqa: ANN401 - any writable buffer
        if time.monotonic() > self._until_s:
            raise TimeoutError(Message("its answer is too slow"))
        return self._raw.readinto(buffer)

    def close(self) -> None:
        self._raw.close()
        super().close()


class _Handler(AbstractHTTPHandler):
    def do_open(self, http_class: Any, req: Any, **options: Any) -> HTTPResponse:  # noqa: ANN401 - passed on
        return super().do_open(lambda *given, **named: timely(http_class(*given, **named)), req, **options)


class _HTTPHandler(_Handler, HTTPHandler):
    """A urllib handler for `http://` that limits the time of the complete response; see `timely`."""


class _HTTPSHandler(_Handler, HTTPSHandler):
    """A urllib handler for `https://` that limits the time of the complete response; see `timely`."""
