"""An agent at home answers a neighbour's request, through the portal's HTTP API and the ledger's gateway."""

import threading

import pytest
from werkzeug.serving import make_server

from market.agents.control.override import Button, Override
from market.agents.store import Plan
from market.home_app.folder import HomeFolder
from market.home_app.link import MarketLink
from market.home_app.run import HomeProcess
from market.portal.app import create_app
from tests.market.home_app.harness import pairing_code, wattloom_home
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.key_forms import KNOWN, confirm
from tests.market.portal.request_street import CENT_NANO, DAY, NOON_S, ask, offers_by_request, request_street
from wattloom.ports import LOOPBACK


@pytest.fixture
def street(tmp_path):
    with request_street(tmp_path / "town") as street:
        yield street


@pytest.fixture
def folder(street, tmp_path, monkeypatch):
    """Return the folder of Bob's agent, which has moved to his home."""
    monkeypatch.setattr("tests.market.home_app.harness.PASSWORD", PASSWORD)
    limits = {"limit_kwh": "3", "highest": "0.30", "lowest": "0.05"}
    confirm(street.browser("bob"), "/home/keys/limits", limits, **KNOWN)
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


def look_for_requests(street, folder, button=None):
    """Start the agent's process with a plan to feed in 4 kWh at noon, and run its job for requests once."""

    async def work():
        link = MarketLink(folder, folder.settings())
        try:
            link.store.put_plans({"bob": Plan(from_s=NOON_S, net_wh=[-4_000], stored_wh=[], order_wh=0)})
            process = HomeProcess(link, dry_run=False)
            process._agent.override = button
            await link.ask_ledger()
            await link.ask_portal()
            process._first_answer.set()
            await process._answer_requests()
        finally:
            await link.close()

    street.wait(work())


def test_an_agent_at_home_answers_each_request_once_within_its_mandate_and_is_paid(street, folder):
    ann, bob = street.browser("ann"), street.browser("bob")
    street.go_on_until(9)
    ask(ann, "1", "18")
    street.go_on_until(10)
    ask(ann, "4", "18")  # closes more than a slot from now, when the forecast will be better
    look_for_requests(street, folder)
    assert offers_by_request(ann) == [[], []], "the family has not turned it on"

    assert "At home, your agent learns of this choice" in bob.get("/market/requests").text
    bob.post("/market/requests/agent", data={"agent_answers": "1"})
    paused = Override(button=Button.PAUSE, from_s=NOON_S - 7_200, until_s=NOON_S + 60)
    look_for_requests(street, folder, paused)
    assert offers_by_request(ann) == [[], []], "a paused agent would not deliver"

    for _ in range(2):  # as after a restart
        look_for_requests(street, folder)
    assert offers_by_request(ann) == [[(1_000, 10, 0)], []]
    street.go_on_until(11)
    look_for_requests(street, folder)
    street.go_on_until(12)
    # Halfway between the 6 ct of sharing and the limit of 18 ct less the fee, and 3 kWh in all.
    assert offers_by_request(ann) == [[(1_000, 10, 1_000)], [(2_000, 10, 2_000)]]
    street.bill(DAY, ann=5, bob=-3)
    assert bob.get(f"/money/day/{DAY}.json").json["total_nano"] == -3 * 10 * CENT_NANO
