"""Makes Linux close those connections of the engine on which the other side no longer acknowledges data.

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
from collections.abc import Container
from contextlib import suppress
from pathlib import Path
from typing import Final

UNACKNOWLEDGED_S: Final = 30
"""A connection is closed once data or a keep-alive probe has been unacknowledged for this many seconds."""

PIDFD_OPEN, PIDFD_GETFD = 434, 438
"""Numbers of the system calls. Python has no function for the second, and some builds lack the first."""


def limit_silence(pid: int, *, except_ports: Container[int]) -> None:
    """Set the timeout on a child process's TCP sockets, except for those on some local ports.

    Raises
    ------
    OSError : the process has ended, or the system does not allow this, as in Docker's default profile
    """
    if sys.platform != "linux":
        raise OSError(errno.ENOSYS, "this needs Linux")
    process = _system_call(PIDFD_OPEN, pid, 0)
    try:
        for number in _socket_numbers(pid):
            try:
                copy = _system_call(PIDFD_GETFD, process, number, 0)
            except OSError as error:
                if error.errno != errno.EBADF:  # it may have been closed meanwhile
                    raise
            else:
                _set_timeout(copy, except_ports)
    finally:
        os.close(process)


def _socket_numbers(pid: int) -> list[int]:
    numbers = []
    for path in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):
            if path.readlink().name.startswith("socket:"):
                numbers.append(int(path.name))
    return numbers


def _set_timeout(descriptor: int, except_ports: Container[int]) -> None:
    """Set the timeout if the descriptor is a TCP socket, and close this copy of it."""
    try:
        copy = socket.socket(fileno=descriptor)
    except OSError:  # the number has been reused for a file
        os.close(descriptor)
        return
    with copy:
        is_tcp = copy.family in (socket.AF_INET, socket.AF_INET6) and copy.type == socket.SOCK_STREAM
        if is_tcp and copy.getsockname()[1] not in except_ports:
            copy.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, UNACKNOWLEDGED_S * 1_000)


def _system_call(number: int, *arguments: int) -> int:
    result: int = ctypes.CDLL(None, use_errno=True).syscall(*map(ctypes.c_long, (number, *arguments)))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result
