"""Closes those connections of the engine that are dead, or that the engine has forgotten.

CometBFT v0.39 handles its ping timeout in the routine that also writes to the socket. If a peer vanishes
while blocks are made, the socket's buffer fills, the write blocks, and the timeout is never handled. The dead
connection then stays until TCP gives up after about 15 minutes, and the peer's new connections are refused as
duplicates. Source: `p2p/conn/connection.go`, `sendRoutine`, and `p2p/switch.go`, `filterPeer`.

The engine has no setting for this, and a restart would take a working validator away. So the node, which is
the engine's parent process, sets `TCP_USER_TIMEOUT` on the engine's sockets. See tcp(7) and pidfd_getfd(2).
"""

import ctypes
import errno
import os
import socket
import sys
import time
from collections.abc import Container, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

UNACKNOWLEDGED_S: Final = 30
"""A connection is closed once data or a keep-alive probe has been unacknowledged for this many seconds."""

UNLISTED_S: Final = 20
"""A connection that the engine does not list is closed after this many seconds. Handshakes end sooner."""

PIDFD_OPEN, PIDFD_GETFD = 434, 438
"""Numbers of the system calls. Python has no function for the second, and some builds lack the first."""


def limit_silence(pid: int, *, except_ports: Container[int]) -> None:
    """Set the timeout on a child process's TCP sockets, except for those on some local ports.

    Raises
    ------
    OSError : the process has ended, or the system does not allow this, as in Docker's default profile
    """
    for copy in _tcp_sockets(pid):
        if copy.getsockname()[1] not in except_ports:
            copy.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, UNACKNOWLEDGED_S * 1_000)


class ForgottenLinks:
    """Closes the connections that are still open, although the engine does not list them among its peers.

    If two nodes dial each other at once, one can remove the surviving connection from its list in place of
    the refused one, because both have the same ID. It then sends no announcements on that connection, and the
    other node refuses all new ones as duplicates. Source: `p2p/peer_set.go`, `Remove`.
    """

    def __init__(self) -> None:
        self._unlisted_since_s: dict[int, float] = {}  # by the socket's inode

    def close(self, pid: int, *, peer_ports: Container[int], listed: Iterable[str]) -> list[str]:
        """Close the links whose IP address has not been `listed` for `UNLISTED_S`; return these addresses.

        A link is a connection that has one of the `peer_ports` at either end. Raises as `limit_silence` does.
        """
        known = set(map(_plain_address, listed))
        now_s = time.monotonic()
        before, closed = self._unlisted_since_s, []
        self._unlisted_since_s = {}
        for copy in _tcp_sockets(pid):
            with suppress(OSError):  # it listens, or its connection has just ended
                host, port = copy.getpeername()[:2]
                is_link = port in peer_ports or copy.getsockname()[1] in peer_ports
                if is_link and _plain_address(host) not in known:
                    inode = os.fstat(copy.fileno()).st_ino
                    self._unlisted_since_s[inode] = since_s = before.get(inode, now_s)
                    if now_s - since_s > UNLISTED_S:
                        copy.shutdown(socket.SHUT_RDWR)
                        closed.append(_plain_address(host))
        return closed


def _plain_address(host: str) -> str:
    """Return an IP address without its zone, and as IPv4 if it is one."""
    return host.partition("%")[0].removeprefix("::ffff:")


def _tcp_sockets(pid: int) -> Iterator[socket.socket]:
    """Yield a copy of each TCP socket of a child process. A copy is closed when the next one is asked for."""
    if sys.platform != "linux":
        raise OSError(errno.ENOSYS, "this needs Linux")
    process = _system_call(PIDFD_OPEN, pid, 0)
    try:
        for number in _socket_numbers(pid):
            if (copy := _copy_of(process, number)) is not None:
                with copy:
                    if copy.family in (socket.AF_INET, socket.AF_INET6) and copy.type == socket.SOCK_STREAM:
                        yield copy
    finally:
        os.close(process)


def _socket_numbers(pid: int) -> list[int]:
    numbers = []
    for path in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):
            if path.readlink().name.startswith("socket:"):
                numbers.append(int(path.name))
    return numbers


def _copy_of(process: int, number: int) -> socket.socket | None:
    """Return a copy of a process's socket, or None if the process has closed it meanwhile."""
    try:
        descriptor = _system_call(PIDFD_GETFD, process, number, 0)
    except OSError as error:
        if error.errno != errno.EBADF:
            raise
        return None
    try:
        return socket.socket(fileno=descriptor)
    except OSError:  # the number has been reused for a file
        os.close(descriptor)
        return None


def _system_call(number: int, *arguments: int) -> int:
    result: int = ctypes.CDLL(None, use_errno=True).syscall(*map(ctypes.c_long, (number, *arguments)))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result
