import socket
import subprocess
import sys
from contextlib import ExitStack

import pytest

from network.cometbft.socket_timeouts import UNACKNOWLEDGED_S, limit_silence


def test_a_child_s_tcp_sockets_get_the_timeout_except_on_the_named_ports():
    with ExitStack() as stack:
        peer, rpc, own = (stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3))
        unix = stack.enter_context(socket.socket(socket.AF_UNIX))
        shared = [each.fileno() for each in (peer, rpc, unix)]
        command = [sys.executable, "-S", "-c", "import sys; sys.stdin.read()"]
        child = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, pass_fds=shared))
        try:
            limit_silence(child.pid, except_ports=[rpc.getsockname()[1]])
        except PermissionError:
            pytest.skip("this system does not let a process reach its child's sockets")
        timeouts = [each.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) for each in (peer, rpc, own)]
    assert timeouts == [UNACKNOWLEDGED_S * 1_000, 0, 0]
