# ruff: noqa: F811 - fixtures of other files
"""Pages beside a market that goes on."""

import re
from contextlib import closing
from dataclasses import replace
from datetime import date

import pytest
from msgspec import UNSET, structs

from market.holds.database import DeclaredTrades
from market.holds.declarations import PrivateTrade
from market.holds.folder import HoldFolder, HoldSettings
from market.households.readings import Source
from market.service.duties.erasure import erase_due
from market.users.user_accounts import Role
from tests.market.portal.conftest import hidden_fields
from tests.market.portal.living import living_town
from tests.market.portal.living_portal import SUNDAY, go_on, living, portal  # noqa: F401 - fixtures
from tests.market.portal.support import ERASE, FORMS, exported, files_with


def test_the_home_lives_by_the_departure_and_the_comfort_band_that_its_people_set(sign_in, portal, go_on):
    browser = sign_in("home0002")
    for name in ("car", "heat_pump"):
        browser.post(f"/home/devices/{name}", data=FORMS[name])
    go_on(1)
    page = browser.get("/today").text
    assert "would otherwise be colder than 22.0 °C" in page
    assert "Charges while a kWh costs only 19.2 ct" in page  # with VAT
    assert "kälter als 22,0 °C" in browser.get("/today", headers={"Accept-Language": "de"}).text
    assert browser.get("/today.json").json["curve"]["expected_use_w"][23] > 1_000  # 430 W without them
    go_on(18)
    midnight = portal.slots_of(SUNDAY).start
    night = portal.records.readings(midnight, midnight + 1, source=Source.LIVE)[midnight]["home0002"]
    assert night.car_wh[2:] == [6_000, 0, 0]
    assert 22 <= min(night.indoor_c) <= max(night.indoor_c) <= 23.5
    assert night.net_wh == pytest.approx(night.load_wh, abs=1)


def test_the_examples_washing_machine_runs_once_and_its_dishwasher_gets_a_suggestion(sign_in, portal, go_on):
    [home] = [each.home for each in portal.records.households() if each.appliances]
    browser, midnight = sign_in(home), portal.slots_of(portal.today()).start
    for kind in ("washing_machine", "dishwasher"):
        browser.post(f"/home/appliances/{kind}/run", data={"ready_by": "15:00"})
    go_on(1)
    page = browser.get("/home/appliances").text
    assert "Your agent sent the start at" in page
    assert "The best start is at" in page
    go_on(4)
    assert "The best start" not in browser.get("/home/appliances").text
    start_s = browser.get("/home/appliances.json").json["runs"][1]["start_s"]
    day = portal.records.readings(midnight, midnight + 1, source=Source.LIVE)[midnight][home]
    assert start_s == midnight + 11 * 3_600
    assert [each // 500 for each in day.unsteered_wh[10:15]] == [0, 1, 1, 0, 0]  # 500 Wh more in two hours


def test_a_home_without_a_plan_reads_why_and_is_steered_no_more(sign_in, portal, go_on):
    portal.records.change_household("home0001", connection_kw=0.01, battery=None)
    go_on(1)
    assert "No plan was found, so devices stay in their normal mode" in sign_in("home0001").get("/today").text
    assert [each.course is None for each in portal.records.plans().values()].count(True) == 1


def test_a_careful_agent_agrees_on_less(tmp_path):
    bought_wh = {}
    for boldness in ("bold", "careful"):
        with living_town(tmp_path / boldness) as (portal, go_on):
            portal.records.change_household("home0001", car=None, heat_pump=None)
            portal.records.change_household("home0002", boldness=boldness)
            go_on(2)
            bought_wh[boldness] = portal.records.day_plans(portal.slots_of(SUNDAY).start)["home0002"][12]
    assert 0 < bought_wh["careful"] == pytest.approx(bought_wh["bold"] / 2, abs=2)


def declare(portal, home, energy_wh):
    """Give the utility a hold node that has taken a home's word on the same trade, on Sunday at noon."""
    town, noon = portal.town, portal.slots_of(SUNDAY)[12]
    if not town.settings.trading.hold_node:
        access = HoldSettings(chain_id="town", gateways=["h:1"], gateway_ca="-", member="-", address="h:2")
        HoldFolder.create(town.path / "node", access)
        town.settings = structs.replace(
            town.settings, trading=structs.replace(town.settings.trading, hold_node="node")
        )
    trade = PrivateTrade(
        party_id=town.party(home),
        commitment_id="ab" * 32,
        purse=f"town.purse-{energy_wh}",
        partner="town",
        term=1,
        energy_wh=energy_wh,
        starts_at_s=noon,
        ends_at_s=noon + 3600,
    )
    with closing(HoldFolder(town.path / "node").database()) as database:
        DeclaredTrades(database).add(trade)


@pytest.mark.long
def test_a_private_trade_leaves_the_bill_once_both_have_declared_it_and_names_no_partner(
    sign_in, portal, go_on
):
    buyer = sign_in("home0002")
    # The seller's surplus must reach its meter, and be sold only once.
    portal.records.change_household("home0001", agent_orders=False, battery=None, car=None, heat_pump=None)
    declare(portal, "home0002", 300)
    go_on(46)
    before = buyer.get(f"/money/day/{SUNDAY}.json").json
    assert "until the other side declares it" in buyer.get("/market/private").text
    declare(portal, "home0001", -300)
    go_on(24)
    after = buyer.get(f"/money/day/{SUNDAY}.json").json
    assert "Your bill leaves this energy out" in buyer.get("/market/private").text
    fee_nano = 300 * 45_000
    line = {"way": "private", "energy_wh": 300, "amount_nano": fee_nano, "private_nano_per_wh": None}
    assert line in after["lines"], "these declarations state no price"
    assert sum(each["amount_nano"] for each in after["lines"]) == after["total_nano"] < before["total_nano"]
    assert not any(word in buyer.get("/market/private.json").text for word in ("home0001", "purse", "abab"))
    assert sign_in("home0003").get("/market/private.json").json["trades"] == []


def test_a_homes_private_trades_are_exported_and_erased_and_its_partners_stay(sign_in, portal):
    declare(portal, "home0001", -300)
    declare(portal, "home0002", 300)
    browser = sign_in("home0001")
    found = exported(browser)
    assert "-300" in found["private_trades.json"]
    assert "leaves_at_weekends" in found["home.json"]
    browser.post("/home/erasure", data=ERASE)
    assert list(map(str, erase_due(portal.town, portal.records, date(2025, 1, 1)))) == ["home0001 is erased"]
    assert files_with(portal.town.path / "node", "home0001") == []
    assert sign_in("home0002").get("/market/private.json").json["trades"][0]["is_complete"]


def test_pages_say_what_is_missing_and_since_when(sign_in, portal, app):
    browser, tariff = sign_in("home0001"), portal.town.path / "tariff.yaml"
    assert "so your utility vouches for its readings" in browser.get("/home/meter").text
    assert "Readings are missing between 00:00 and 09:00" in browser.get("/today").text
    assert "has made no plan" not in browser.get("/today").text
    replace(portal, now_s=lambda: portal.now_s() + 4 * 3600).attach(app)
    assert "has made no plan since Saturday, 8 June, 10:00" in browser.get("/today").text
    [kept], prices = portal.town.tariffs.path.glob("*.yaml"), tariff.read_text()
    tariff.write_text(f"{prices}valid_until: 2024-06-07\n")
    assert browser.get("/today.json").status_code == 200  # pages go by the tariff in force
    tariff.replace(kept)
    assert "The last day of your tariff is 7 June 2024" in browser.get("/today").text
    assert [browser.get(path).status_code for path in ("/today.json", "/money")] == [503, 200]
    portal.town.tariffs.take_back(*portal.town.tariffs.first_days())
    replace(portal).attach(app)
    assert "Prices are missing" in browser.get("/today").text
    tariff.write_text(prices)
    assert browser.get("/today").status_code == 200


def test_a_home_lets_its_agent_order_and_tells_those_orders_from_its_own(sign_in, portal, go_on):
    seller, buyer = sign_in("home0001"), sign_in("home0002")

    def order(browser, slot, side, kwh, price):
        form = {"slot": slot, "side": side, "energy_kwh": kwh, "price": price}
        browser.post("/market/orders", data=hidden_fields(browser.post("/market/orders", data=form)))

    def books():
        return buyer.get("/market/orders.json").json["books"]

    for home in ("home0001", "home0003"):
        portal.records.change_household(home, agent_orders=False)
    go_on(13)  # the market's first day begins in an hour
    late, later = (book["slot_start_s"] for book in books()[2:4])
    order(seller, late, "sell", "0.3", "0.09")
    order(buyer, late, "buy", "0.5", "0.16")
    order(buyer, later, "buy", "0.1", "0.16")
    assert sign_in("home0002", Role.GUEST).post("/home/orders", data={"agent_orders": "1"}).status_code == 403
    go_on(5)
    assert not any(book["own"] for book in books())
    page = buyer.get("/market/orders").text
    assert "0.30 kWh of 0.50 kWh were traded." in page
    assert re.search(r"Not traded</summary>\s*<p>Nobody wanted to sell at this time.", page)
    assert re.search(r"(?s)\+</span>[23]\.\d ct</b>.*?Traded in full", seller.get("/market/trades").text)
    assert str(late) in exported(buyer)["accounts.json"]

    portal.records.change_household("home0002", agent_orders=True, orders_follow_sharing=UNSET)  # as in 0.4.0
    assert "still orders at a fixed price" in buyer.get("/home").text
    saved = buyer.post("/home/orders", data={"agent_orders": "1"}, follow_redirects=True)
    assert "still orders at a fixed price" not in saved.text
    assert 'name="agent_orders" value="1" checked' in saved.text
    go_on(1)
    assert "Your agent buys" in buyer.get("/market/orders").text
    assert buyer.get("/market/trades").text.count(">Purchase<") == 2
    buyer.post("/home/orders")
    assert not portal.records.household("home0002").agent_orders
    page = buyer.get("/market/orders").text
    assert "A program buys" in page
    assert "Your agent buys" not in page
