"""An agent of release 0.7.0 shows the right amount for a meter with both registers, and disputes no bill."""

import json
import threading

import pytest
from werkzeug.serving import make_server

from tests.market.at_home.harness import pairing_code
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.request_street import CENT_NANO, TARIFF, request_street
from tests.market.service.town import FIRST, morning_after, write_registers
from tests.releases.installations import Installation, SharedClock
from wattloom.ports import LOOPBACK

pytestmark = pytest.mark.long

AGENT = """
import asyncio, json, sys
from pathlib import Path
from chaincode.api.records import MalformedRecord, decode
from market.at_home.folder import HomeFolder
from market.at_home.link import MarketLink
from market.billing.bills.statement import Statement, check_bill

async def main():
    folder = HomeFolder(Path("home"))
    link = MarketLink(folder, folder.settings())
    await link.ask_ledger()
    await link.ask_portal()
    try:
        checked = (await check_bill(link.client, decode(sys.argv[1].encode(), Statement))).wrong
    except MalformedRecord:
        checked = "unknown field"
    await link.close()
    print(json.dumps([link.bills[0].on_invoice.total_nano, checked]))

asyncio.run(main())
"""


@pytest.mark.parametrize(
    ("setting", "cents", "checked"), [("false", -3 * 6, []), ("true", 2 * 24 - 5 * 6, "unknown field")]
)
def test_an_earlier_agent_reads_its_bill(tmp_path, exported, monkeypatch, setting, cents, checked):
    monkeypatch.setattr("tests.market.at_home.harness.PASSWORD", PASSWORD)
    old = Installation(exported("8be2667"), SharedClock(tmp_path))
    with request_street(tmp_path / "town", tariff=f"{TARIFF}bill_both_registers: {setting}") as street:
        write_registers(street.market.town.inbox / "registers.csv", FIRST, BOB=(2, 5))
        street._follow(morning_after(street.market, FIRST))
        statement = street.browser("bob").get(f"/money/day/{FIRST}/statement").text
        server = make_server(LOOPBACK, 0, street.app)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            url = f"http://{LOOPBACK}:{server.port}"
            old.run(
                f"home init home --portal {url} --code {pairing_code(url, street.portal.accounts, 'bob')}"
            )
            printed = old.python("-c", AGENT, statement)
        finally:
            server.shutdown()
    assert json.loads(printed.splitlines()[-1]) == [cents * CENT_NANO, checked]
