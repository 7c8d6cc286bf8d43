"""TLS clients accept a CA from a plain `openssl req -x509` on every version of Python."""

import re
import ssl
import subprocess
import threading
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
import requests
from urllib3.util import create_urllib3_context

from market.portal.people.provider_session import ProviderSession
from wattloom.loaded_certificates import loaded_ends_s
from wattloom.tls import client_context

pytestmark = pytest.mark.long  # they need the program openssl

ROOT = Path(__file__).parents[2]


class Empty(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(204)
        self.end_headers()


@pytest.fixture
def port(tmp_path):
    """The port of a server for 127.0.0.1, whose CA in `ca.pem` lacks keyUsage."""
    request = "openssl req -x509 -config /dev/null -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc"
    for words in (
        "-subj /CN=ca -keyout ca.key -out ca.pem -addext basicConstraints=critical,CA:TRUE",
        "-subj /CN=server -keyout key -out pem -CA ca.pem -CAkey ca.key -addext subjectAltName=IP:127.0.0.1",
    ):
        subprocess.run(f"{request} {words}".split(), cwd=tmp_path, check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "pem", tmp_path / "key")
    with HTTPServer(("127.0.0.1", 0), Empty) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield server.server_port
        server.shutdown()
        thread.join()


def strictly(create):
    """Return a function that makes contexts as `create` does from Python 3.13 on."""

    def create_strict(*arguments, **options):
        context = create(*arguments, **options)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    return create_strict


def status_of(host, port, context):
    connection = HTTPSConnection(host, port, context=context)
    try:
        connection.request("GET", "/")
        return connection.getresponse().status
    finally:
        connection.close()


def test_a_private_ca_is_accepted_but_host_name_and_issuer_are_still_verified(port, tmp_path, monkeypatch):
    monkeypatch.setattr("ssl.create_default_context", strictly(ssl.create_default_context))
    ca = tmp_path / "ca.pem"
    assert status_of("127.0.0.1", port, client_context(ca)) == 204
    for host, context in [
        ("127.0.0.1", ssl.create_default_context(cafile=ca)),
        ("127.0.0.1", client_context()),
        ("localhost", client_context(ca)),
    ]:
        with pytest.raises(ssl.SSLCertVerificationError):
            status_of(host, port, context)


def test_single_sign_on_accepts_a_private_ca_only_if_it_is_named(port, tmp_path, monkeypatch):
    monkeypatch.setattr("urllib3.connection.create_urllib3_context", strictly(create_urllib3_context))
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    url = f"https://127.0.0.1:{port}/"
    with ProviderSession() as session:
        with pytest.raises(requests.exceptions.SSLError):
            session.get(url, withhold_token=True)
        monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(tmp_path / "ca.pem"))
        assert session.get(url, withhold_token=True).status_code == 204
    assert str(tmp_path / "ca.pem") in loaded_ends_s()


def test_no_client_of_the_market_uses_pythons_default_context():
    default = re.compile(r"create_default_context|HTTPSHandler\(\)|urlopen\(")
    files = {file.name for file in ROOT.glob("market/**/*.py") if default.search(file.read_text())}
    assert files <= {"cluster.py"}, "use wattloom.tls.client_context"  # that one only checks Dask's files
