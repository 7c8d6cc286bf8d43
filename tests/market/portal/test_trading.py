import asyncio
import json
import re
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import date

import pytest

from market.billing.bills.proof import check_proof
from market.billing.bills.statement import audit
from market.office.documents.bill_proofs import prove_bills, stored_genesis_hash
from market.portal.app import create_app
from tests.market.firm_days import firm_trades
from tests.market.portal.conftest import billed_town, with_ledger
from tests.market.portal.support import exported
from wattloom import DAY_S


@pytest.fixture(scope="module")
def town(tmp_path_factory):
    """A town whose sessions have made firm trades, as those of earlier releases could."""
    with firm_trades():
        return billed_town(tmp_path_factory.mktemp("firm"))


@pytest.fixture
def days_later():
    """How long after the day that was traded it is."""
    return 0


@pytest.fixture
def portal(portal, days_later):
    """The portal at noon."""
    [bill] = portal.views.bills(portal.town.party("home0001"), 0, 2**40)
    return replace(portal, now_s=lambda: bill.slot_start_s + 12 * 3600 + days_later * DAY_S)


@pytest.fixture
def app(portal):
    return create_app(portal)


@pytest.mark.parametrize(("home", "words"), [("home0001", "You sold at"), ("home0002", "You bought at")])
def test_today_shows_the_real_price_of_the_running_slots_trade(sign_in, portal, home, words):
    noon_s = int(portal.now_s())
    trades = portal.views.firm_trades(portal.town.party(home), range(noon_s, noon_s + 3_600, 3_600))
    cents = trades.paid_nano[0] / trades.energy_wh[0] / 10_000
    real_cents = 1.2 * cents if home == "home0002" else cents  # only the buyer pays VAT
    assert f"{words} <b>{real_cents:.1f} ct" in sign_in(home).get("/today").text


@pytest.mark.parametrize(("home", "has_panels"), [("home0001", True), ("home0002", False)])
def test_only_a_home_that_can_feed_in_is_told_what_a_kwh_earns(sign_in, portal, home, has_panels):
    battery = portal.records.household(home).battery
    portal.records.change_household(home, battery=None)
    try:
        page = sign_in(home).get("/market").text
    finally:
        portal.records.change_household(home, battery=battery)  # the file's tests share the town
    assert "One more kWh now costs you about" in page
    assert ("or earns you" in page) is has_panels
    assert ('<li class="gets">' in page) is has_panels


def test_a_home_sees_what_it_trades_today(sign_in, portal):
    browser = sign_in("home0001")
    today = browser.get("/market.json").json["today"]
    party, slots = portal.town.party("home0001"), portal.slots_of(portal.local(portal.now_s()).date())
    trades = portal.views.trades(party, slots)
    for name in ("energy_wh", "paid_nano"):
        paid = getattr(trades.session, name) + getattr(trades.orders, name)
        assert sum(each[name] for each in today["trades"]) == sum(paid) != 0
    assert len(today["session"]["prices_nano_per_wh"]) == today["slots"] == 24
    exported_trades = json.loads(exported(browser)["trades.json"])["2024-06-09"]
    assert exported_trades["session"]["energy_wh"] == list(trades.session.energy_wh)
    page = browser.get("/market").text
    assert not today["is_plan"]
    sharing = browser.get("/market.json").json["sharing"]
    assert today["feed_in_nano_per_wh"][12] < sharing["sell_nano_per_wh"] < today["utility_nano_per_wh"][12]
    assert f"earns you about {round(sharing['sell_nano_per_wh'], -3) / 10_000:.1f} ct." in page
    assert "Planning session" not in page + browser.get("/market?period=week").text

    automatic = browser.get("/market/trades.json").json["automatic"]
    both_days = today["trades"] + browser.get("/market.json").json["tomorrow"]["trades"]
    for name in ("energy_wh", "paid_nano"):
        assert sum(each[name] for each in automatic) == sum(each[name] for each in both_days)
    listed = browser.get("/market/trades").text
    assert "Traded automatically" in listed
    assert "kWh sold" in listed
    assert 'href="/money/day/2024-06-09"' in listed


def test_a_bill_names_firm_trades_and_leads_to_their_place_on_the_ledger(sign_in, portal):
    browser, session = sign_in("home0001"), portal.views.sessions(0, 2**40)[0]
    bill, page = (browser.get(f"/money/day/2024-06-09{kind}") for kind in (".json", ""))
    assert {line["way"] for line in bill.json["lines"]} >= {"agreed", "utility"}
    assert sum(line["amount_nano"] for line in bill.json["lines"]) == bill.json["total_nano"]
    on_tariff_nano = bill.json["tariff_nano"] - bill.json["rebate_nano"] - bill.json["total_nano"]
    gained = bill.json["trading_gain_nano"] / 1e9
    assert gained < on_tariff_nano / 1e9, "sharing would have brought a part of that too"
    words = "better" if gained > 0 else "worse"
    shown = re.search(f"By trading: <b[^>]*>€([\\d.]+) {words} off", page.text)
    assert float(shown[1]) == pytest.approx(abs(gained), abs=0.005)  # this home only sells, without VAT
    assert 'href="#agreed"' in page.text
    assert f"Block {session.ended.height}" in page.text.partition('id="agreed"')[2]


@pytest.mark.parametrize("days_later", [1])
def test_before_the_session_the_page_says_nothing_of_tomorrow(sign_in):
    browser = sign_in("home0002")
    assert browser.get("/market.json").json["tomorrow"]["session"] is None
    assert "homes have agreed" not in browser.get("/market").text


@pytest.mark.parametrize("path", ["/market", "/market/trades", "/market/orders", "/market/requests"])
def test_without_a_ledger_the_page_says_what_goes_on(sign_in, path):
    assert "The market cannot be reached" in sign_in("home0002").get(path).text


def test_a_past_day_with_firm_trades_is_proven_and_audited(portal):
    town, slots = portal.town, portal.slots_of(date(2024, 6, 9))
    assert any(portal.views.trades(town.party("home0002"), slots).session.paid_nano)
    statements = portal.records.statements(slots.start, slots.stop)

    async def audited(endpoint):
        async with endpoint.client(town.member("auditor")) as auditor:
            return await audit(auditor, statements)

    with with_ledger(portal) as running, ThreadPoolExecutor(1) as thread:  # Playwright may have this loop
        proof = prove_bills(town, running.ledger(), statements[1:2])
        checks = thread.submit(asyncio.run, audited(running.ledger())).result()
    assert [check.wrong for check in checks] == [[]] * 3
    assert check_proof(proof, stored_genesis_hash(town)).wrong == []
