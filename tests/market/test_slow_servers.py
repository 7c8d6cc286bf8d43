"""No client waits without end for a server that answers byte by byte."""

import re
import socket
import threading
from base64 import b64encode
from contextlib import closing, contextmanager, nullcontext, suppress
from decimal import Decimal
from hashlib import sha1

import pytest

from identity.credentials import SigningKey
from market.agents import pairing
from market.devices.evcc_link import Evcc
from market.devices.home_assistant.api import HomeAssistant
from market.devices.settings import EvccSettings
from market.grid.openadr.server import VtnClient
from market.home_app.utility import PortalClient
from market.office import mail
from market.storage.settings import MailSettings
from market.tariffs.sources import PriceSource
from market.tariffs.spot import Spot
from tests.market.tariffs.spot_samples import JUNE, VIENNA
from wattloom.errors import WattloomError


def prices(url, folder):
    spot = Spot(prices=f"{url}/{{day}}", fallback_cents_per_kwh=Decimal(10))
    PriceSource(spot, folder, zone=VIENNA, currency="EUR").of_day(JUNE)


def openadr(url, _):
    VtnClient(url, "ven", "secret").all_of("events", object)


def portal(url, _):
    nothing = pairing.PortalProblem(error="")
    PortalClient(url, SigningKey.generate()).call("/", nothing, pairing.PortalProblem, timeout_s=20)


def evcc(url, folder):
    Evcc(EvccSettings(url=url), folder).set_mode("hold")


def open_home_assistant(url, folder):
    (folder / "token").write_text("secret")
    (folder / "token").chmod(0o600)
    return closing(HomeAssistant(url, folder / "token"))


def home_assistant(url, folder):
    with open_home_assistant(url, folder) as api:
        api._request("GET", "/api/", object)


@contextmanager
def dripping(begin):
    """Yield the port of a server that calls `begin` with its connection, and then sends single spaces."""
    done, has_outlasted = threading.Event(), threading.Event()

    def drip():
        with suppress(OSError), server.accept()[0] as connection:
            begin(connection)
            for _ in range(3_000):
                if done.wait(0.01):
                    return
                connection.sendall(b" ")
            has_outlasted.set()

    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(30)
        (thread := threading.Thread(target=drip)).start()
        try:
            yield server.getsockname()[1]
        finally:
            done.set()
            thread.join()
    assert not has_outlasted.is_set()


@pytest.mark.parametrize(
    "start", [b"HTTP/1.1 200 OK\r\nWait:", b"HTTP/1.1 200 OK\r\n\r\n"], ids=["head", "body"]
)
@pytest.mark.parametrize("ask", [prices, openadr, portal, evcc, home_assistant])
def test_an_answer_without_end_is_given_up(ask, start, tmp_path, monkeypatch):
    monkeypatch.setattr("wattloom.timely.longest_s", lambda _: 0.05)
    with (
        dripping(lambda connection: connection.sendall(start)) as port,
        pytest.raises(WattloomError, match=r"too slow|no answer in time"),
    ):
        ask(f"http://127.0.0.1:{port}", tmp_path)


def limit_answer(number, monkeypatch):
    """Give only the answer with this number a short time, so that a busy machine fails no earlier one."""
    limits_s = iter([30] * number + [0.05])
    monkeypatch.setattr("wattloom.timely.longest_s", lambda _: next(limits_s, 0.05))


@pytest.mark.parametrize("answered", range(3), ids=["sign-in", "command", "close"])
def test_a_websocket_message_without_end_is_given_up(answered, tmp_path, monkeypatch):
    limit_answer(answered, monkeypatch)

    def begin(connection):
        key = re.search(rb"Key: (\S+)", connection.recv(4_096))[1] + b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
        head = (
            b"HTTP/1.1 101 \r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: %b\r\n\r\n"
        )
        connection.sendall(head % b64encode(sha1(key, usedforsecurity=False).digest()))
        for text in [b"{}", b'{"type": "auth_ok"}', b'{"success": true}'][: 1 + answered]:
            connection.sendall(bytes([0x81, len(text)]) + text)
        connection.sendall(b"\x81\x7e\xff\xff")  # 65,535 bytes are to follow

    def ask(api):
        with api.commands() as command:
            command("ping")

    with (
        dripping(begin) as port,
        open_home_assistant(f"http://127.0.0.1:{port}", tmp_path) as api,
        pytest.raises(WattloomError, match="no answer in time") if answered < 2 else nullcontext(),
    ):
        ask(api)


REPLIES = [b"220 hello", b"250 ehlo", b"250 sender", b"250 recipient", b"354 go on", b"250 taken", b"221 bye"]


@pytest.mark.parametrize(
    ("answered", "outcome"), [(0, mail.NoMailServer), (3, mail.NotSent), (5, mail.MailError), (6, None)]
)
def test_a_mail_reply_without_end_is_given_up_as_a_lost_connection(answered, outcome, tmp_path, monkeypatch):
    limit_answer(answered, monkeypatch)
    start, failure = b"\r\n".join(REPLIES[: answered + 1]), None
    with dripping(lambda connection: connection.sendall(start)) as port:
        settings = MailSettings(host="127.0.0.1", port=port, security="none", sender="energy@example.org")
        try:
            with mail.connected(settings, tmp_path) as server:
                mail.send(server, sender=settings.sender, to="ann@example.org", subject="Bill", text="Hello")
        except mail.MailError as error:
            failure = type(error)
    assert failure is outcome
