"""The client of Home Assistant against servers that are something else."""

import ssl
import threading
import time
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from identity.tls import TlsAuthority
from market.agents.ports import DeviceError
from market.devices.home_assistant.api import HomeAssistant
from wattloom.ports import LOOPBACK

RUNNING = b'{"state": "RUNNING", "unit_system": {"temperature": "K"}}'


@contextmanager
def answering(status, body, tls=None):
    """Give the URL of a server with one answer, and the paths that it was asked for."""
    asked = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            asked.append(self.path)
            self.send_response(status)
            self.send_header("Location", "/elsewhere")
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    with HTTPServer((LOOPBACK, 0), Handler) as server:
        if tls is not None:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"http{'s' * (tls is not None)}://{LOOPBACK}:{server.server_port}", asked
        finally:
            server.shutdown()


@pytest.fixture
def token(tmp_path):
    (tmp_path / "token").write_text("hunter2")
    return tmp_path / "token"


@pytest.mark.parametrize(
    ("status", "body", "sentence", "requests"),
    [
        (302, b"", "HTTP status 302", 2),
        (500, b"Bearer hunter2", "HTTP status 500", 2),
        (200, b"<html>hunter2</html>", "does not answer as Home Assistant does", 2),
        (200, RUNNING.replace(b"RUNNING", b"STARTING"), "is starting or stopping", 2),
        (401, b"", "refuses the token", 1),
    ],
)
def test_a_wrong_answer_is_named_and_neither_followed_nor_quoted(token, status, body, sentence, requests):
    with answering(status, body) as (url, asked), closing(HomeAssistant(url, token)) as api:
        for _ in range(2):
            with pytest.raises(DeviceError, match=sentence) as refusal:
                api.check()
    assert asked == ["/api/config"] * requests
    assert "hunter2" not in str(refusal.value)


def test_the_supervisors_path_is_kept_and_that_of_a_dashboard_is_refused(token):
    with answering(200, RUNNING) as (url, asked), closing(HomeAssistant(f"{url}/core/", token)) as api:
        assert api.check() == "K"
    assert asked == ["/core/api/config"]
    with pytest.raises(DeviceError, match="has more than scheme, host and port"):
        HomeAssistant(f"{url}/lovelace/0", token)


def test_the_token_goes_only_to_a_server_with_a_trusted_certificate(token, tmp_path):
    authority = TlsAuthority.create("Test", not_before_s=int(time.time()) - 60)
    server = authority.issue_server([LOOPBACK], not_before_s=int(time.time()) - 60)
    (tmp_path / "server.pem").write_bytes(server.key_pem + server.certificate_pem)
    (tmp_path / "ca.pem").write_bytes(authority.ca_pem)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "server.pem")
    with answering(200, RUNNING, tls) as (url, asked):
        with closing(HomeAssistant(url, token)) as api, pytest.raises(DeviceError, match="is not trusted"):
            api.check()
        assert asked == []
        with closing(HomeAssistant(url, token, tmp_path / "ca.pem")) as api:
            assert api.check() == "K"


def test_a_start_is_not_sent_again_when_the_connection_breaks_before_the_answer(token):
    posted = []

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"  # so that the client has a connection to reuse

        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Length", str(len(RUNNING)))
            self.end_headers()
            self.wfile.write(RUNNING)

        def do_POST(self):
            posted.append(self.path)
            self.close_connection = True

    with HTTPServer((LOOPBACK, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        api = HomeAssistant(f"http://{LOOPBACK}:{server.server_port}", token)
        try:
            api.check()
            with pytest.raises(DeviceError):
                api.call_once("button.press", {"entity_id": "button.washer"})
        finally:
            api.close()
            server.shutdown()
    assert posted == ["/api/services/button/press"]
