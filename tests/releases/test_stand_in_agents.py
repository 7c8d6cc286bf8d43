"""An agent of release 0.7.0 keeps trading where neighbours stand in, and disputes no bill."""

import json
import threading

import pytest
from werkzeug.serving import make_server

from chaincode.api.records import encode
from chaincode.auction.messages import ExposureRef
from chaincode.auction.records import Exposure
from market.portal.app import create_app
from tests.market.at_home.harness import pairing_code
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.request_street import DAY, NOON_S, request_street
from tests.market.service.town import FIRST, start_s
from tests.releases.installations import Installation, SharedClock
from wattloom.ports import LOOPBACK

pytestmark = pytest.mark.long

AGENT = """
import asyncio, json, sys
from datetime import timedelta
from pathlib import Path
from msgspec.structs import replace
from chaincode.api.records import decode
from market.agents.batch import step
from market.at_home.folder import HomeFolder
from market.at_home.link import MarketLink
from market.at_home.run import HomeProcess
from market.billing.bills.statement import Statement, check_bill
from network.client import ReleaseTooOld

async def main():
    folder = HomeFolder(Path("home"))
    link = MarketLink(folder, folder.settings())
    process = HomeProcess(link, dry_run=False)
    await link.ask_ledger()
    await process._ask_portal()
    bill = link.bills[0]
    link.bills = [  # an agent needs three days of readings
        replace(bill, day=bill.day - timedelta(days=ago), start_s=bill.start_s - ago * 86_400)
        for ago in (2, 1, 0)
    ]
    await step([process._agent], link.clock.now_s())
    await process._place_orders()
    statement = decode(sys.argv[1].encode(), Statement)
    try:
        checked = (await check_bill(process._agent.ledger.client, statement)).wrong
    except ReleaseTooOld:
        checked = "needs an update"
    await link.close()
    print(json.dumps([str(bill.day), checked]))

asyncio.run(main())
"""


def test_an_agent_of_the_earlier_release_reads_its_bill_and_orders(tmp_path, exported, monkeypatch):
    monkeypatch.setattr("tests.market.at_home.harness.PASSWORD", PASSWORD)
    old = Installation(exported("8be2667"), SharedClock(tmp_path))
    with request_street(tmp_path / "town", kind="peer-to-peer", stand_ins=True) as street:
        assert street.wait(street.market.period(DAY)).stand_ins
        [statement] = street.portal.records.statements(start_s(FIRST), start_s(FIRST) + 1, home="bob")
        server = make_server(LOOPBACK, 0, create_app(street.portal))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            url = f"http://{LOOPBACK}:{server.port}"
            code = pairing_code(url, street.portal.accounts, "bob")
            old.run(f"home init home --portal {url} --code {code}")
            street.portal.records.choose_orders("bob", allowed=True)
            street.go_on_until(11)
            street.wait(street.market.clock.wait_until(NOON_S - 420))
            printed = old.python("-c", AGENT, encode(statement).decode())
        finally:
            server.shutdown()
        own = ExposureRef(market_id="town", slot_start_s=NOON_S, party_id="town.bob")
        ordered = street.wait(street.market.utility.evaluate("auction:read_exposure", own, Exposure))
    assert json.loads(printed.splitlines()[-1]) == [str(FIRST), "needs an update"]
    assert ordered.selling_wh == 4_000
    assert "market/agents/orders/ladder.py" in old.loaded()
