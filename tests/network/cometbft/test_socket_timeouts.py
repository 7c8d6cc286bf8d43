import errno
import socket
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace

import pytest

from network.cometbft import socket_timeouts
from network.cometbft.socket_timeouts import UNACKNOWLEDGED_S, UNLISTED_S, ForgottenLinks, limit_silence

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux shares a child's sockets")


@contextmanager
def skipped_if_unsupported():
    try:
        yield
    except OSError as error:
        if error.errno not in (errno.EPERM, errno.EACCES, errno.ENOSYS):
            raise
        pytest.skip("this system does not let a process reach its child's sockets")


def test_a_child_s_tcp_sockets_get_the_timeout_except_on_the_named_ports():
    with ExitStack() as stack:
        peer, rpc, own = (stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3))
        unix = stack.enter_context(socket.socket(socket.AF_UNIX))
        shared = [each.fileno() for each in (peer, rpc, unix)]
        command = [sys.executable, "-S", "-c", "import sys; sys.stdin.read()"]
        child = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, pass_fds=shared))
        with skipped_if_unsupported():
            limit_silence(child.pid, except_ports=[rpc.getsockname()[1]])
        timeouts = [each.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) for each in (peer, rpc, own)]
    assert timeouts == [UNACKNOWLEDGED_S * 1_000, 0, 0]


def test_only_a_link_that_stays_unlisted_is_closed(monkeypatch):
    clock = SimpleNamespace(monotonic=lambda: 0)
    monkeypatch.setattr(socket_timeouts, "time", clock)
    with ExitStack() as stack:
        peer, rpc = (stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(2))
        far, near = {}, []
        for host, server in (("127.0.0.2", peer), ("127.0.0.3", peer), ("127.0.0.4", rpc)):
            far[host] = stack.enter_context(socket.create_connection(server.getsockname(), 60, (host, 0)))
            near.append(stack.enter_context(server.accept()[0]))
        command = [sys.executable, "-S", "-c", "import sys; sys.stdin.read()"]
        shared = [each.fileno() for each in (peer, *near)]
        child = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, pass_fds=shared))
        links = ForgottenLinks()

        def closed_at(now_s, *listed):
            clock.monotonic = lambda: now_s
            return links.close(child.pid, peer_ports=[peer.getsockname()[1]], listed=listed)

        with skipped_if_unsupported():
            assert closed_at(0) == []
        assert closed_at(5, "127.0.0.3") == []
        assert closed_at(UNLISTED_S + 1) == ["127.0.0.2"]
        assert far["127.0.0.2"].recv(1) == b""
        for host, end in (("127.0.0.3", near[1]), ("127.0.0.4", near[2])):
            end.sendall(b"x")
            assert far[host].recv(1) == b"x"


def test_links_that_share_an_address_are_closed_only_if_more_of_them_last_than_are_listed(monkeypatch):
    clock = SimpleNamespace(monotonic=lambda: 0)
    monkeypatch.setattr(socket_timeouts, "time", clock)
    with ExitStack() as stack:
        server = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        far = [stack.enter_context(socket.create_connection(server.getsockname(), 60)) for _ in range(2)]
        near = [stack.enter_context(server.accept()[0]) for _ in far]
        handshakes = [stack.enter_context(socket.socket()) for _ in range(2)]
        command = [sys.executable, "-S", "-c", "import sys; sys.stdin.read()"]
        shared = [end.fileno() for end in (*near, *handshakes)]
        child = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, pass_fds=shared))
        links = ForgottenLinks()

        def closed_at(now_s, *, peers):
            clock.monotonic = lambda: now_s
            return links.close(child.pid, peer_ports=[server.getsockname()[1]], listed=["127.0.0.1"] * peers)

        handshakes[0].connect(server.getsockname())
        with skipped_if_unsupported():
            assert closed_at(0, peers=2) == []
        server.accept()[0].close()
        handshakes[0].shutdown(socket.SHUT_RDWR)
        handshakes[1].connect(server.getsockname())
        assert closed_at(UNLISTED_S + 1, peers=2) == []

        assert closed_at(UNLISTED_S + 2, peers=1) == ["127.0.0.1"]
        assert [end.recv(1) for end in far] == [b"", b""]
