"""Serves an application to a CometBFT node over a socket, each connection from a thread of its own."""

import contextlib
import socket
import threading
import time
import traceback
from collections.abc import Callable
from dataclasses import dataclass

import structlog

from network.abci.address import forget, listen
from network.abci.application import AbciApplication
from network.abci.connection import Caller, Connection


@dataclass(frozen=True, slots=True)
class Limits:
    """A server's limits; the defaults fit any CometBFT node.

    Attributes
    ----------
    message_bytes : longest request; a node's blocks have at most 100 MiB
    connections : concurrent connections; a node has four
    stop_s : timeout of `stop` for calls in progress
    """

    message_bytes: int = 128 * 1024 * 1024
    connections: int = 16
    stop_s: float = 30.0


DEFAULT_LIMITS = Limits()


ACCEPT_S = 1.0
"""How often the listening thread checks for a stop, s; on some systems a shutdown does not wake it."""

CUT_S = 1.0
"""How long a thread may take to end once its connection is cut."""

log = structlog.get_logger(__name__)


class AbciServer:
    """Serves an ABCI application: `with AbciServer(application, address) as server: server.wait()`.

    The server ends by itself when a call raises: the node is told, and stops. `on_end` then gets what was
    raised, once. `on_hang_up` is called when the last of the node's connections has closed, because the node
    has ended; the server goes on and waits for another. Both are called from a thread of the server's.
    """

    def __init__(
        self,
        application: AbciApplication,
        address: str,
        *,
        limits: Limits = DEFAULT_LIMITS,
        on_end: Callable[[BaseException], None] | None = None,
        on_hang_up: Callable[[], None] | None = None,
    ) -> None:
        self.address = address
        self._limits = limits
        self._caller = Caller(application)
        self._on_end = on_end
        self._on_hang_up = on_hang_up
        self._lock = threading.Lock()
        self._threads: dict[threading.Thread, Connection] = {}
        self._listener: socket.socket | None = None
        self._accepting: threading.Thread | None = None
        self._closed = False
        self._ended = threading.Event()
        self._error: BaseException | None = None

    def start(self) -> None:
        """Start listening, or raise `AbciNotStarted`. For port 0, `address` gets the chosen port."""
        listener, self.address = listen(self.address)
        self._listener = listener
        self._accepting = threading.Thread(
            target=self._accept, args=(listener,), name="abci-accept", daemon=True
        )
        self._accepting.start()

    def stop(self) -> None:
        """Shut down gracefully: accept nothing new, finish the calls in progress, and close."""
        self._close()
        if self._accepting not in (None, threading.current_thread()):
            self._accepting.join()
        self._join(self._limits.stop_s)
        for connection in self._others().values():
            log.warning("cut an ABCI connection whose call did not end", waited_s=self._limits.stop_s)
            connection.cut()
        self._join(CUT_S)
        self._ended.set()

    def wait(self, timeout_s: float | None = None) -> BaseException | None:
        """Wait for the application to raise, and return its error; None after `stop` or the timeout."""
        self._ended.wait(timeout_s)
        return self._error

    def __enter__(self) -> "AbciServer":
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def _accept(self, listener: socket.socket) -> None:
        listener.settimeout(ACCEPT_S)
        with listener:
            while not self._closed:
                try:
                    peer, _ = listener.accept()
                except TimeoutError:
                    continue
                except OSError as error:
                    if not self._closed:
                        self._fail(error)
                    return
                self._welcome(peer)

    def _welcome(self, peer: socket.socket) -> None:
        with self._lock:
            if self._closed or len(self._threads) >= self._limits.connections:
                peer.close()
                return
            if peer.family != socket.AF_UNIX:
                peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection = Connection(peer, self._caller, message_bytes_limit=self._limits.message_bytes)
            thread = threading.Thread(
                target=self._run, args=(connection,), name="abci-connection", daemon=True
            )
            self._threads[thread] = connection
            thread.start()

    def _run(self, connection: Connection) -> None:
        connection.run(self._fail)
        with self._lock:
            del self._threads[threading.current_thread()]
            was_last = not any(other.was_used for other in self._threads.values())
            tells = connection.was_used and was_last and not self._closed
        if tells and self._on_hang_up:
            self._on_hang_up()

    def _fail(self, error: BaseException) -> None:
        # As text, because some formatters of exceptions would show local variables.
        log.critical(
            "the application failed; the server ends", exception="".join(traceback.format_exception(error))
        )
        with self._lock:
            is_first = self._error is None
            self._error = self._error or error
        self._close()
        self._ended.set()
        if is_first and self._on_end:
            self._on_end(error)

    def _close(self) -> None:
        """Take no more connections and calls."""
        with self._lock:
            self._closed = True
            listener, self._listener = self._listener, None
            if listener is not None:
                forget(self.address)  # before closing, or we might remove a successor's socket file
                with contextlib.suppress(OSError):
                    listener.shutdown(socket.SHUT_RDWR)  # wakes `accept`
        for connection in self._others().values():
            connection.hang_up()

    def _others(self) -> dict[threading.Thread, Connection]:
        """Return the open connections by thread, except that of the calling thread."""
        with self._lock:
            return {
                thread: connection
                for thread, connection in self._threads.items()
                if thread is not threading.current_thread()
            }

    def _join(self, timeout_s: float) -> None:
        deadline = time.monotonic() + timeout_s
        for thread in self._others():
            thread.join(max(0.0, deadline - time.monotonic()))


def serve(application: AbciApplication, address: str, *, limits: Limits = DEFAULT_LIMITS) -> None:
    """Serve until interrupted; raise `AbciNotStarted`, or what the application raised."""
    with AbciServer(application, address, limits=limits) as server:
        error = server.wait()
    if error is not None:
        raise error
