"""The expected price of a further kWh, and the preview of an order, compared with real bills."""

import asyncio
import re
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta

import numpy as np
import pytest
from flask import Flask

from chaincode.metering.billing import Billing, sums_of
from chaincode.metering.prices import Prices
from chaincode.metering.slot_bill import SlotTerms
from chaincode.metering.stand_ins import Pools, PoolTerms
from market.agents.forecast.area_sun import AreaSun
from market.agents.forecast.sharing_prices import SharingEstimate
from market.portal.today.billed_prices import pooled_levels
from market.portal.today.expected_prices import BilledLevels
from market.portal.trading.gains import SlotOutlook
from market.portal.trading.recent_terms import recent_terms
from market.simulation.replay.run import replay
from market.simulation.replay.town import open_town
from tests.market.portal.conftest import copy_of, with_ledger
from tests.market.portal.walks import text_of
from tests.market.simulation.replay.days import JUNE, TARIFF
from wattloom import DAY_S

SELLER, BUYER = "home0001", "home0004"
NOON = 12
CENT = 10_000
"""One cent per kWh, in nano per Wh."""

FLAT_TARIFF = re.sub(".*16:00-21:00.*\n", "", TARIFF)


def write_street(folder):
    """Write three roofs that have 2 kW to spare from 10:00 to 15:00, and three homes whose use alternates."""
    rows = ["slot_start,home_id,load_kwh,pv_kwh"]
    for number in range(6):
        for at in (JUNE + timedelta(hours=hour) for hour in range(24 * 11)):
            use = 0.3 if number < 3 else 0.3 + 0.6 * ((at.day + number) % 3)
            sun = 2.3 if number < 3 and 10 <= at.hour < 15 else 0
            rows.append(f"{at.isoformat()},h{number},{use:.3f},{sun:.3f}")
    (folder / "homes.csv").write_text("\n".join(rows) + "\n")
    (folder / "tariff.yaml").write_text(FLAT_TARIFF)


@pytest.fixture(scope="module", params=["peer-to-peer", "sharing"])
def replayed(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp(request.param)
    write_street(folder)
    made = open_town(
        folder / "town",
        folder / "homes.csv",
        days=3,
        tariff=str(folder / "tariff.yaml"),
        most_homes=10,
        kind=request.param,
        battery_kwh=0,
        meter_only=True,
    )
    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        thread.submit(asyncio.run, replay(made, speed=0, on_duty=lambda *_: None)).result()
    return made.town


@pytest.fixture
def town(replayed, tmp_path):
    return copy_of(replayed, tmp_path)


def billed_further_kwh(portal, home, day):
    """Return what 1 kWh more at noon adds to an invoice, per Wh, by billing the whole street again."""
    slots = portal.slots_of(day)
    period = portal.views.period(slots.start)
    statements = portal.records.statements(slots.start, slots.start + 1)
    street = {
        each.party_id: each.energy(portal.views.firm_trades(each.party_id, slots)) for each in statements
    }
    party = portal.town.party(home)
    amounts_nano = []
    for more_wh in (0, 1_000):
        metered_wh = [wh + more_wh * (hour == NOON) for hour, wh in enumerate(street[party].metered_wh)]
        homes = street | {party: street[party]._replace(metered_wh=metered_wh)}
        bill = Billing(period, sums_of(period, list(homes.values()))).slots(homes[party])[NOON]
        taxed_nano = bill.total_nano - bill.charge_nano + bill.compensation_nano
        amounts_nano.append(bill.total_nano + 0.2 * taxed_nano * (metered_wh[NOON] > 0))
    return (amounts_nano[1] - amounts_nano[0]) / 1_000


def expected_at(browser, portal, hour):
    ahead = browser.get("/today.json").json["ahead"]
    place = (portal.slots_of(portal.today())[hour] - ahead["start_s"]) // ahead["slot_s"]
    return ahead["expected"][place]["cost_nano_per_wh"]


@pytest.mark.parametrize("home", [BUYER, SELLER])
def test_a_further_kwh_at_noon_is_expected_at_what_the_last_bills_would_have_charged(sign_in, portal, home):
    days = [portal.today() - timedelta(days=ago) for ago in (1, 2, 3)]
    billed = sum(billed_further_kwh(portal, home, day) for day in days) / len(days)
    assert billed < 20 * CENT, "the tariff is 24 cents"
    assert expected_at(sign_in(home), portal, NOON) == pytest.approx(billed, rel=0.1)


def advice_of(browser, path="/today"):
    return re.search("Our advice (.*?) This is an estimate", text_of(browser.get(path)))[1]


def test_today_and_appliances_name_the_sunny_hours_even_in_the_evening(sign_in, portal, app):
    browser = sign_in(BUYER)
    assert advice_of(browser).startswith("Best time for appliances: 10:00 to 15:00, at about")
    assert advice_of(browser, "/home/appliances") == advice_of(browser)
    assert "On a dark day, expect 24.0 ct." in text_of(browser.get("/today"))
    evening_s = portal.slots_of(portal.today())[20]
    replace(portal, now_s=lambda: evening_s).attach(app)
    assert advice_of(browser).startswith("Best time for appliances: tomorrow, 10:00 to 15:00, at about")


@pytest.mark.parametrize("home", [BUYER, SELLER])
def test_no_saving_is_expected_if_the_weather_forecast_is_dark(sign_in, portal, monkeypatch, home):
    midnight_s = portal.slots_of(portal.today()).start
    area = AreaSun(
        start_s=midnight_s - 7 * DAY_S,
        w_per_m2=(600.0,) * 7 * 24 + (50.0,) * 48,
        expires_s=midnight_s + DAY_S,
    )
    monkeypatch.setattr("market.portal.today.hosted.load_area_sun", lambda _town: area)
    browser = sign_in(home)
    assert expected_at(browser, portal, NOON) == 24 * CENT
    assert "Best time" not in browser.get("/today").text


def test_a_home_whose_agent_stops_ordering_can_expect_only_the_tariff(sign_in, portal):
    portal.records.choose_orders(BUYER, allowed=False)
    is_tariff = expected_at(sign_in(BUYER), portal, NOON) == 24 * CENT
    assert is_tariff is (portal.town.settings.trading.kind == "peer-to-peer")


def test_if_a_single_kwh_is_never_cheaper_the_advice_names_the_hours_for_a_habit(sign_in, monkeypatch):
    def levels(portal, _household, ahead, _rates):
        is_sunny = {start_s: 10 <= portal.local(start_s).hour < 15 for start_s in ahead.starts}
        return {start_s: BilledLevels(1, 1, 1, 0, 0.5 if sunny else 1) for start_s, sunny in is_sunny.items()}

    monkeypatch.setattr("market.portal.today.hosted.billed_levels", levels)
    assert advice_of(sign_in(BUYER)).startswith("Best time for regular use: 10:00 to 15:00, at about 15 ct")


@pytest.mark.parametrize(
    ("level_at_11", "period"),
    [(0.6, "10:00 to 14:00, at about 14 ct"), (0.9, "10:00 to 11:00, at about 11 ct")],
)
def test_only_an_hour_near_the_tariff_interrupts_the_advised_period(
    sign_in, monkeypatch, level_at_11, period
):
    """Between 6 and 24 ct, the four sunny hours cost 11.4, then 16.8 or 22.2, and twice 13.2 ct."""
    by_hour = {10: 0.3, 11: level_at_11, 12: 0.4, 13: 0.4}

    def levels(portal, _household, ahead, _rates):
        costs = {start_s: by_hour.get(portal.local(start_s).hour, 1) for start_s in ahead.starts}
        return {start_s: BilledLevels(cost, cost, cost, 0, cost) for start_s, cost in costs.items()}

    monkeypatch.setattr("market.portal.today.hosted.billed_levels", levels)
    assert advice_of(sign_in(BUYER)) == f"Best time for appliances: {period} per kWh."


@pytest.mark.parametrize(("level_at_10", "waits"), [(0.45, False), (0.1, True)])
def test_waiting_a_day_is_advised_only_if_it_saves_much(
    sign_in, portal, app, monkeypatch, level_at_10, waits
):
    """At noon a kWh costs 18.6 ct. Tomorrow at 10:00 it costs 14.1 ct, or 7.8 ct."""
    by_hour = {10: level_at_10, 11: 0.7, 12: 0.7}

    def levels(portal, _household, ahead, _rates):
        costs = {start_s: by_hour.get(portal.local(start_s).hour, 1) for start_s in ahead.starts}
        return {start_s: BilledLevels(cost, cost, cost, 0, cost) for start_s, cost in costs.items()}

    monkeypatch.setattr("market.portal.today.hosted.billed_levels", levels)
    browser = sign_in(BUYER)
    at_11_s = portal.slots_of(portal.today())[11]
    replace(portal, now_s=lambda: at_11_s).attach(app)
    assert ("tomorrow, 10:00" in advice_of(browser)) is waits


@pytest.mark.parametrize(("days", "expected"), [(1, 0.4), (3, 0.4), (4, 1)])
def test_one_expensive_hour_of_a_few_days_does_not_count_but_the_sunset_does(days, expected):
    day = np.ones(96)
    day[4 * 9 : 4 * 18] = 0.4
    day[4 * 15 : 4 * 16] = 1
    [[pooled, *_], *_] = pooled_levels(np.tile(day, (days, 3, 1)))
    assert pooled[4 * 15 + 2] == expected
    assert list(pooled[4 * 18 - 1 : 4 * 18 + 1]) == [0.4, 1]


def test_a_suggested_start_is_asked_for_with_the_expected_prices(sign_in, portal):
    browser = sign_in(BUYER)
    browser.post("/home/appliances/dryer", data={"minutes": "60", "energy_kwh": "1"})
    browser.post("/home/appliances/dryer/run", data={"ready_by": "20:00"})
    [run] = portal.records.appliance_runs([BUYER])[BUYER]
    expected = browser.get("/today.json").json["ahead"]["expected"]
    assert list(run.expected_nano_per_wh) == [price["cost_nano_per_wh"] for price in expected]


def test_previews_know_the_charges_of_the_last_peer_to_peer_days(portal):
    found = recent_terms(portal, portal.town.party(BUYER), portal.slots_of(portal.today())[NOON])
    days = [portal.slots_of(portal.today() - timedelta(days=ago)) for ago in (1, 2, 3)]
    sums = [portal.views.latest_sums(day.start, day.stop)[0].stand_ins for day in days]
    charges = [each.buyers.charge_nano_per_kwh[NOON] for each in sums if each]
    assert [terms.pools.buyers.charge_nano_per_kwh for terms in found] == charges
    assert any(charges) is (portal.town.settings.trading.kind == "peer-to-peer")


@pytest.mark.parametrize("replayed", ["peer-to-peer"], indirect=True)
def test_an_orders_gain_follows_from_the_price_that_market_names(sign_in, portal, app):
    wish = {"side": "buy", "slot": portal.slots_of(portal.today())[NOON], "energy_kwh": "0.2"}
    with with_ledger(portal) as connected:
        connected.attach(app)
        shown = text_of(sign_in(BUYER).get("/market", query_string=wish))
    way = re.search(
        r"([\d.]+) ct gain 0.2 kWh at \S+ ct/kWh or better This result assumes a price of (\S+)", shown
    )
    gain_cents, price_cents = map(float, way.groups())
    assert gain_cents == pytest.approx(0.2 * (24 - price_cents), abs=0.1)


@pytest.mark.parametrize(
    ("charge_cents", "is_private", "expected_cents"),
    [(2, False, 2 * 3 - 2), (2, True, 2 * 3 - 13), (0, False, 2 * 3 - 13)],
    ids=["neighbours stand in", "a private trade is in no pool", "nobody has missed yet"],
)
def test_a_sale_beyond_the_surplus_expects_the_recent_charge_beside_the_worst(
    charge_cents, is_private, expected_cents
):
    """A home sells 3 kWh at 9 ct, and has 2. Each gains 3 ct, and a missed one costs at worst 22 - 9 ct."""
    pool = PoolTerms(charge_nano_per_kwh=charge_cents * CENT * 1_000, usual_margin=3 * CENT * 1_000)
    prices = Prices(22 * CENT, 6 * CENT, 9 * CENT, 0)
    tariff = SharingEstimate(
        sell_nano_per_wh=6 * CENT, buy_nano_per_wh=22 * CENT, fee_nano_per_wh=0, days=0, is_tariff=True
    )
    outlook = SlotOutlook(
        buys=False,
        sharing=tariff,
        own_wh=2_000,
        utility_nano_per_wh=22 * CENT,
        feed_in_nano_per_wh=6 * CENT,
        fee_nano_per_wh=0,
        is_billed_by_meter=True,
        recent=[SlotTerms(prices, pools=Pools(pool, pool, at_usual_price=True))],
    )
    with Flask(__name__).app_context():
        gain = outlook.gain(3_000, 9 * CENT, is_private=is_private)
    assert gain.expected_with_vat_nano == expected_cents * 10**7
    assert gain.least_with_vat_nano == (2 * 3 - 13) * 10**7
