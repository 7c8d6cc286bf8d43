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
from collections import Counter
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

    The engine lists only the IP address of each peer. If several peers share an address, the forgotten
    connection cannot be told from theirs, so all of them are closed. The nodes then dial each other again.
    """

    def __init__(self) -> None:
        self._suspect_since_s: dict[int, float] = {}  # by the inode of the socket

    def close(self, pid: int, *, peer_ports: Container[int], listed: Iterable[str]) -> list[str]:
        """Close the links to each IP address that has had more links than peers for `UNLISTED_S`.

        A link is a connection that has one of the `peer_ports` at either end. `listed` has one address for
        each peer. Return the addresses whose links were closed. Raises as `limit_silence` does.
        """
        peer_counts = Counter(map(_plain_address, listed))
        addresses = {_inode(link): address for link, address in _links(pid, peer_ports)}
        surplus = Counter(addresses.values()) - peer_counts
        now_s = time.monotonic()
        self._suspect_since_s = {
            inode: self._suspect_since_s.get(inode, now_s)
            for inode, address in addresses.items()
            if address in surplus
        }

        # Only lasting connections count, so that a series of handshakes cannot get working links closed.
        lasting = {inode for inode, since_s in self._suspect_since_s.items() if now_s - since_s > UNLISTED_S}
        forgotten = Counter(addresses[inode] for inode in lasting) - peer_counts
        if forgotten:
            for link, address in _links(pid, peer_ports):
                if address in forgotten and _inode(link) in lasting:
                    with suppress(OSError):  # its connection has just ended
                        link.shutdown(socket.SHUT_RDWR)
        return list(forgotten)


def _links(pid: int, peer_ports: Container[int]) -> Iterator[tuple[socket.socket, str]]:
    """Yield a copy of each connection between the engine and another node, with the address of that node."""
    for copy in _tcp_sockets(pid):
        try:
            host, port = copy.getpeername()[:2]
        except OSError:  # it listens, or its connection has just ended
            continue
        if port in peer_ports or copy.getsockname()[1] in peer_ports:
            yield copy, _plain_address(host)


def _inode(link: socket.socket) -> int:
    return os.fstat(link.fileno()).st_ino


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
