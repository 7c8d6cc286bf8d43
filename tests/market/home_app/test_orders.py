"""An agent at home orders in a peer-to-peer market, through the portal's API and the ledger's gateway."""

import threading
from datetime import timedelta

import pytest
from werkzeug.serving import make_server

from chaincode.auction.messages import PageOfSlot
from chaincode.auction.records import Order, Side
from market.agents.main_loop import step
from market.agents.pairing import SettledDay
from market.home_app.folder import HomeFolder
from market.home_app.link import MarketLink
from market.home_app.run import HomeProcess
from market.portal.app import create_app
from network.client import list_all_async
from tests.market.home_app.harness import pairing_code, wattloom_home
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.request_street import DAY, NOON_S, request_street
from tests.market.service.town import start_s
from wattloom.ports import LOOPBACK


@pytest.fixture
def street(tmp_path):
    with request_street(tmp_path / "town", kind="peer-to-peer") as street:
        yield street


@pytest.fixture
def folder(street, tmp_path, monkeypatch):
    """Return the folder of Bob's agent, which has moved to his home and has no devices."""
    monkeypatch.setattr("tests.market.home_app.harness.PASSWORD", PASSWORD)
    server = make_server(LOOPBACK, 0, create_app(street.portal))
    threading.Thread(target=server.serve_forever, args=(0.01,)).start()
    try:
        url = f"http://{LOOPBACK}:{server.port}"
        code = pairing_code(url, street.portal.accounts, "bob")
        done = wattloom_home("init", tmp_path / "home", "--portal", url, "--code", code)
        assert done.exit_code == 0, done.output
        yield HomeFolder(tmp_path / "home")
    finally:
        server.shutdown()


def bill_of(day):
    """Return the bill of a day on which Bob fed in 2 kWh at noon."""
    metered_wh = [-2_000 * (hour == 12) for hour in range(24)]
    amounts = {"tariff_nano": 0, "total_nano": [0] * 24, "rebate_nano": [0] * 24}
    return SettledDay(day=day, mark="", start_s=start_s(day), metered_wh=metered_wh, **amounts)


def orders_after_a_start(street, folder):
    """Start the agent's process, let it plan and look for its time to order, and return the book of noon."""

    async def work():
        link = MarketLink(folder, folder.settings())
        try:
            process = HomeProcess(link, dry_run=False)
            await link.ask_ledger()
            await process._ask_portal()
            link.bills = [bill_of(DAY - timedelta(days=ago)) for ago in (4, 3, 2)]
            await step([process._agent], link.clock.now_s())
            await process._place_orders()
        finally:
            await link.close()
        page = PageOfSlot(market_id="town", slot_start_s=NOON_S)
        book = list_all_async(street.market.utility, "auction:list_orders", page, Order)
        return [(each.party_id, each.terms.side, each.terms.energy_wh) async for each in book]

    return street.wait(work())


def test_an_agent_at_home_orders_once_before_the_gate_if_its_family_has_agreed(street, folder):
    street.go_on_until(11)
    street.wait(street.market.clock.wait_until(NOON_S - 420))
    assert orders_after_a_start(street, folder) == []

    street.portal.records.choose_orders("bob", allowed=True)
    for _ in range(2):  # as after a restart
        assert orders_after_a_start(street, folder) == [("town.bob", Side.SELL, 2_000)]
