"""The chart of the next 24 hours, its advice, and the reason why a device is not steered."""

import dataclasses
import html
import re
from datetime import timedelta
from types import SimpleNamespace

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.services.records import Call
from market.agents.agent import Agent
from market.agents.control.levels import Levels
from market.agents.control.targets import BatteryTargets, SlotTargets
from market.agents.forecast.sharing_prices import SharingEstimate
from market.agents.grid.promises import AgentPromise
from market.agents.ports import Weather
from market.agents.store import Plan
from market.home_app.alone.tariff import OwnFacts, OwnTariff
from market.home_app.page.status import SessionDay
from market.households.readings import Reading, Source
from market.tariffs.errors import NoPrice
from market.transactive.participant import Standing
from tests.market.agents.grid_promises import RESERVE, grid_of
from tests.market.home_app.page.family import DAY, HOUSEHOLD, Family, at
from tests.market.portal.walks import mentions_of_sharing, text_of

TOMORROW = DAY + timedelta(days=1)


def spot_tariff(cents_by_hour, *, published_until):
    """Return a tariff of 20 cents plus a spot price that is the same on each day."""

    def expected(_day):
        return np.repeat(cents_by_hour, 4) * 10_000

    def of_day(day):
        if day > published_until:
            raise NoPrice("not yet")
        return expected(day)

    own = OwnTariff(
        time_zone="Europe/Berlin",
        cents_per_kwh=20,
        feed_in_cents_per_kwh=8,
        spot_source="./spot.json",
        spot_vat_percent=0,
    )
    return OwnFacts(own).tariff.with_spot(SimpleNamespace(of_day=of_day, expected=expected))


def planning_family(published_until=TOMORROW):
    """At 12:30, the battery is to charge from the sun until 14:00, and from the grid from 02:00 to 04:00."""
    family = Family().lived()
    family.tariff = spot_tariff([0] * 5 + [10] * 12 + [25] * 3 + [8] * 4, published_until=published_until)
    levels = BatteryTargets(
        battery=HOUSEHOLD.battery,
        export_w=0,
        **dict.fromkeys(("buying", "feeding_in", "taking", "giving"), Levels(0, 0)),
    )
    plan = Plan(
        from_s=at(12),
        net_wh=[0] * 14 + [4_500] * 2 + [300] * 8,
        stored_wh=[7_000, 8_000, *range(7_500, 1_500, -500), 5_800, 9_600, *[9_600] * 8],
        car_wh=[0] * 24,
        indoor_c=[21.0] * 24,
        course=SlotTargets(start_s=at(12), end_s=at(13), connection_w=14_000, peak_w=14_000, battery=levels),
    )
    family.store.put_plans({"ours": plan})
    return family


def test_the_chart_reaches_into_the_night_and_shows_only_charging_that_the_sun_does_not_cover():
    browser = planning_family().browser()
    ahead, page = browser.get("/today.json").json["ahead"], browser.get("/today").text
    assert (ahead["start_s"], ahead["slots"], ahead["known_prices"]) == (at(12), 24, 24)
    assert ahead["price_nano_per_wh"][11:13] == [280_000, 200_000]
    assert ahead["battery_from_grid_w"] == [0] * 14 + [4_000] * 2 + [0] * 8  # 3,800 Wh are stored at 95 %
    assert "Battery charges from the grid" in page
    assert "Car charges from the grid" not in page
    assert "02:00\N{EN DASH}03:00</th><td>20.0 ct</td><td></td><td>58%</td><td>4.0 kWh" in page.replace(
        "\xa0", " "
    )


def advice_of(family, language="en"):
    page = family.browser().get("/today", headers={"Accept-Language": language}).text
    return re.search("<p>(.*?)</p>", page.partition('id="advice"')[2])[1]


def without_sun(family, cents_by_hour, published_until=TOMORROW):
    family.tariff = spot_tariff(cents_by_hour, published_until=published_until)
    for midnight in (at(0) - 86_400, at(0)):
        family.store.put_readings(
            midnight, {"ours": Reading(net_wh=[500], load_wh=[500])}, source=Source.LIVE
        )
    family.report(telemetry=None)
    return family


NIGHT_AND_PEAK = [0] * 5 + [10] * 12 + [25] * 3 + [8] * 4


@pytest.mark.parametrize(
    ("cents", "hour", "published_until", "sentence"),
    [
        (NIGHT_AND_PEAK, 3, TOMORROW, "Run appliances now. Until 05:00, a kWh costs 20.0 ct."),
        (NIGHT_AND_PEAK, 17, DAY, "Best time for appliances: 20:00 to 00:00, at 28.0 ct per kWh."),
        (NIGHT_AND_PEAK, 21, TOMORROW, "tomorrow, 00:00 to 05:00, at 20.0 ct per kWh."),
        (NIGHT_AND_PEAK, 21, DAY, "We expect no cheaper hours, so run appliances whenever you like."),
        (
            [0] * 17 + [15] * 3 + [0] * 4,
            9,
            DAY,
            "Run appliances before 17:00, when the price rises to 35.0 ct.",
        ),
        ([0, 1] * 12, 9, TOMORROW, "We expect no cheaper hours, so run appliances whenever you like."),
        ([-30] * 14 + [-20] * 10, 15, TOMORROW, "tomorrow, 00:00 to 14:00, at -10.0 ct per kWh."),
        ([10] * 9 + [4] + [0] * 5 + [10] * 9, 8, DAY, "appliances: 10:00 to 15:00, at 20.0 ct per kWh."),
    ],
)
def test_the_advice_follows_the_published_prices(cents, hour, published_until, sentence):
    family = without_sun(Family(), cents, published_until)
    family.at_s = at(hour, 30)
    assert advice_of(family).endswith(sentence)
    assert ("price not published yet" in family.browser().get("/today").text) == (published_until == DAY)


def test_the_bars_are_coloured_by_their_distance_from_the_median_price():
    family = without_sun(Family(), NIGHT_AND_PEAK)
    bars = re.findall('<path class="bar (\\w+)', family.browser().get("/today").text)
    assert bars == ["usual"] * 5 + ["high"] * 3 + ["usual"] * 4 + ["low"] * 5 + ["usual"] * 7


@pytest.mark.parametrize(("sell_cents", "is_advised"), [(9, True), (28, False)])
def test_spare_sun_is_advised_unless_selling_it_earns_more_than_a_later_hour_costs(sell_cents, is_advised):
    family = planning_family()
    estimate = SharingEstimate(
        sell_nano_per_wh=10_000 * sell_cents, buy_nano_per_wh=270_000, fee_nano_per_wh=0, days=7
    )
    family.source = dataclasses.replace(family.source, sharing=lambda starts: dict.fromkeys(starts, estimate))
    family.report(telemetry=replace(family.status.telemetry, grid_w=-2_000, sun_w=7_200))
    assert ("a kWh costs about 9 ct" in advice_of(family)) is is_advised
    family.at_s = at(6, 30)
    family.report(telemetry=None)
    assert ("Best time for appliances: 08:00" in advice_of(family)) is is_advised


def test_in_the_evening_a_solar_home_is_told_of_tomorrows_surplus():
    family = planning_family()
    family.at_s = at(20, 10)
    family.report(telemetry=None)
    sentence = advice_of(family)
    assert re.search(r"tomorrow, \d\d:00 to \d\d:00, at about 8 ct per kWh", sentence)
    assert "This is an estimate, with VAT. On a dark day, expect" in sentence


def test_panels_that_show_a_dark_day_take_back_the_surplus_for_the_rest_of_it():
    family = planning_family()
    dark = Reading(net_wh=[500] * 12, load_wh=[500] * 12, sun_wh=[0] * 12)
    family.store.put_readings(at(0), {"ours": dark}, source=Source.LIVE)
    family.report(telemetry=replace(family.status.telemetry, grid_w=500, sun_w=0))
    ahead = family.browser().get("/today.json").json["ahead"]
    costs = [price["cost_nano_per_wh"] for price in ahead["expected"]]
    assert costs[:12] == ahead["price_nano_per_wh"][:12]
    assert costs[23] == 80_000, "tomorrow may be sunny again"


@pytest.mark.parametrize("is_tariff", [True, False])
def test_only_a_market_with_sharing_promises_a_rebate(is_tariff):
    estimate = SharingEstimate(
        sell_nano_per_wh=90_000, buy_nano_per_wh=270_000, fee_nano_per_wh=0, days=0, is_tariff=is_tariff
    )
    family = planning_family()
    family.source = dataclasses.replace(
        family.source, bills=tuple, sharing=lambda starts: dict.fromkeys(starts, estimate)
    )
    for sessions in ([], [SessionDay(day=DAY, standing=Standing.TOO_FEW)]):
        family.report(sessions=sessions)
        page = text_of(family.browser().get("/today"))
        assert ("You still get your rebate." in page) is not is_tariff
        assert bool(mentions_of_sharing([("today", page)])) is not is_tariff


def test_in_a_market_the_bars_are_the_familys_own_price():
    def estimate(start_s):
        buy = 140_000 if at(13) <= start_s < at(15) else 270_000
        ranges = {"buy_between": (buy - 10_000, buy + 10_000)}
        return SharingEstimate(
            sell_nano_per_wh=90_000, buy_nano_per_wh=buy, fee_nano_per_wh=0, days=7, **ranges
        )

    family = without_sun(Family(), NIGHT_AND_PEAK)
    family.source = dataclasses.replace(
        family.source, sharing=lambda starts: {s: estimate(s) for s in starts}
    )
    page = family.browser().get("/today").text.replace("\xa0", " ")
    assert "14:00</th><td>14.0 ct</td><td>13.0\N{EN DASH}15.0 ct</td><td>9.0 ct</td>" in page
    assert re.findall('<path class="bar (\\w+)', page) == ["usual", "low", "low"] + ["usual"] * 21


@pytest.mark.parametrize(
    ("lacking", "told"),
    [
        ("stored_wh", "the battery is not steered, because nothing reports its level"),
        ("car_is_plugged_in", "the car is not steered, because nothing reports whether it is plugged in"),
        ("indoor_c", "the heat pump is not steered, because nothing reports the room temperature"),
        ("outdoor_c", "nothing reports the outdoor temperature (from a sensor or a weather entity)"),
    ],
)
def test_the_reading_is_named_that_a_device_lacks(lacking, told):
    family = Family().lived()
    agent = Agent(HOUSEHOLD, None, family.store)
    agent.plan, agent.telemetry = None, replace(family.status.telemetry, outdoor_c=0.0)
    assert agent.faults == []
    agent.telemetry = replace(agent.telemetry, **{lacking: None})
    family.report(faults=[each.sentence for each in agent.faults])
    assert told in html.unescape(family.browser().get("/today").text).lower()
    agent.weather = Weather(outdoor_c=((at(12), 4.0),))
    assert bool(agent.faults) == (lacking != "outdoor_c")


def test_a_device_that_is_only_read_says_so():
    family = Family().lived()
    family.report(read_only=("car",))
    assert "read it, but not steer it" in family.browser().get("/today").text


def sunny_family(*, firm_w=0, pledges=()):
    """Return a family that feeds in 2 kW of solar power."""
    family = planning_family()
    plan = family.store.plans()["ours"]
    course = replace(plan.course, start_s=family.source.calendar.start_of(family.at_s), firm_w=firm_w)
    family.store.put_plans({"ours": replace(plan, course=course, pledges=list(pledges))})
    family.report(telemetry=replace(family.status.telemetry, grid_w=-2_000, sun_w=7_200))
    return family


def test_solar_power_that_is_sold_is_not_advised():
    assert "Run appliances now" in advice_of(sunny_family(firm_w=-500))
    sold = advice_of(sunny_family(firm_w=-7_000))
    assert "Best time for appliances: 13:00" in sold
    assert "is promised to neighbours" in sold


@pytest.mark.parametrize(("hour", "power_w", "waits"), [(12, 900, True), (12, 0, False), (14, 900, False)])
def test_appliances_wait_for_the_end_of_a_call_on_the_homes_promise(hour, power_w, waits):
    span = {"start_s": at(hour), "end_s": at(15)}
    event = replace(grid_of(RESERVE, range(hour, 15)).event, **span, calls=[Call(**span)])
    sentence = advice_of(sunny_family(pledges=[AgentPromise(event=event, power_w=power_w, most_w=900)]))
    assert ("wait until 15:00, because your home has promised" if waits else "Run appliances now") in sentence
