"""No HTTP client waits without end for a server that answers byte by byte."""

import socket
import threading
from contextlib import closing, suppress
from decimal import Decimal

import pytest

from identity.credentials import SigningKey
from market.agents import pairing
from market.at_home.utility import PortalClient
from market.devices.evcc_link import Evcc
from market.devices.home_assistant.api import HomeAssistant
from market.devices.settings import EvccSettings
from market.grid.openadr.server import VtnClient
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


def home_assistant(url, folder):
    (folder / "token").write_text("secret")
    (folder / "token").chmod(0o600)
    with closing(HomeAssistant(url, folder / "token")) as api:
        api._request("GET", "/api/", object)


@pytest.mark.parametrize(
    "start", [b"HTTP/1.1 200 OK\r\nWait:", b"HTTP/1.1 200 OK\r\n\r\n"], ids=["head", "body"]
)
@pytest.mark.parametrize("ask", [prices, openadr, portal, evcc, home_assistant])
def test_an_answer_without_end_is_given_up(ask, start, tmp_path, monkeypatch):
    monkeypatch.setattr("wattloom.timely_http.longest_s", lambda _: 0.05)
    done = threading.Event()

    def drip():
        with suppress(OSError), server.accept()[0] as connection:
            connection.sendall(start)
            while not done.wait(0.01):
                connection.sendall(b" ")

    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(30)
        (thread := threading.Thread(target=drip)).start()
        try:
            with pytest.raises(WattloomError, match=r"too slow|no answer in time"):
                ask(f"http://127.0.0.1:{server.getsockname()[1]}", tmp_path)
        finally:
            done.set()
            thread.join()
