"""The page states only what is known now, whichever of its sources is away."""

import dataclasses
import re

import pytest
from msgspec.structs import replace

from market.agents.plan.reasons import Action, ActionReason
from market.agents.ports import SetPoints
from market.agents.store import MemoryStore
from market.households.readings import Source
from market.tariffs.tariff import NoPrice
from market.transactive.participant import Standing
from tests.market.home_app.page.family import Family, at, reading

CLAIMS = {
    "level": "<b>55%</b>",
    "battery's doing": "It is keeping sun",
    "battery's power": "1.0 kW into the battery",
    "use": "Your home uses 0.5 kW",
    "sun": "5.4 kW from the sun",
    "car's power": "3.0 kW for the car",
    "heating's power": "0.7 kW for the heat pump",
    "room": "20.5 °C",
    "battery's plan": "to have energy for later",
    "car's plan": "Charges with sun that you have to spare",
    "set point": "It is set to charge with 1.0 kW",
    "bill": "€2.40",
    "session": Standing.PLANNED.sentence,
}
READINGS = {
    "level",
    "battery's doing",
    "battery's power",
    "use",
    "sun",
    "car's power",
    "heating's power",
    "room",
}
PLANS = {"battery's plan", "car's plan"}
OF_BATTERY = {"battery's doing", "battery's plan", "set point"}


@pytest.fixture
def family():
    family = Family().lived()
    plan = family.store.plans()["ours"]
    times = {"from_s": at(14), "until_s": at(16)}
    charges = Action(device="battery", reason=ActionReason.PRICE, energy_wh=2_000, nano_per_wh=1, **times)
    family.store.put_plans({"ours": replace(plan, actions=[*plan.actions, charges])})
    return family


def without_sensor(field, *, unsteered=(), placeholder=None):
    def take(family):
        seen = replace(family.status.telemetry, **{field: placeholder}, unavailable=(field,))
        points = replace(family.status.set_points, **{f"{device}_w": None for device in unsteered})
        family.report(telemetry=seen, set_points=points, unsteered=unsteered)

    return take


def without_link(family):
    family.report(telemetry=None, set_points=None)


def without_steps(family):
    family.at_s += 3 * 3_600


def with_expired_set_points(family):
    family.report(set_points=SetPoints(until_s=family.at_s - 1, battery_w=1_000))


def without_consent(family):
    family.change(consents=())


def without_store(family):
    family.source = dataclasses.replace(family.source, store=MemoryStore([family.household]))


def without_market(family):
    family.bills = []
    family.report(sessions=[])


def without_prices(family):
    class Unpriced(type(family.tariff)):
        def prices(self, *_):
            raise NoPrice("the spot prices have not arrived")

    fields = {name: getattr(family.tariff, name) for name in family.tariff.__struct_fields__}
    family.tariff = Unpriced(**fields)


LOST_WITH = {
    "nothing": (lambda _: None, set()),
    "level": (without_sensor("stored_wh", unsteered=("battery",)), {"level", *OF_BATTERY}),
    "battery": (without_sensor("battery_w", unsteered=("battery",)), {"battery's power", "use", *OF_BATTERY}),
    "sun": (without_sensor("sun_w", placeholder=0.0), {"sun", "use", "battery's doing"}),
    "car": (without_sensor("car_w", unsteered=("car",)), {"car's power", "use", "car's plan"}),
    "heat pump": (without_sensor("heat_pump_w"), {"heating's power", "use"}),
    "room": (without_sensor("indoor_c"), {"room"}),
    "link": (without_link, {*READINGS, *PLANS, "set point"}),
    "steps": (without_steps, {*READINGS, *PLANS, "set point"}),
    "set points": (with_expired_set_points, {"set point"}),
    "consent": (without_consent, {*READINGS, *PLANS, "set point"}),
    "store": (without_store, PLANS),
    "market": (without_market, {"bill", "session"}),
    "prices": (without_prices, set()),
}


@pytest.mark.parametrize("source", LOST_WITH)
def test_a_source_that_is_away_takes_its_own_claims_with_it_and_leaves_no_zero(family, source):
    take, lost = LOST_WITH[source]
    take(family)
    browser = family.browser()
    page = browser.get("/today").text.replace("\xa0", " ")
    assert {name for name, words in CLAIMS.items() if words not in page} == lost
    assert not re.search(r"It is empty|<b>0%</b>|uses 0\.0 kW|>0\.0 kW</text>|None", page)
    assert browser.get("/today", headers={"Accept-Language": "de"}).status_code == 200
    if "battery's plan" in lost:
        assert browser.get("/today.json").json["curve"]["planned_wh"] == []


def test_an_unknown_level_is_named_and_is_null_for_programs(family):
    without_sensor("stored_wh")(family)
    browser = family.browser()
    assert "<b>unknown</b>" in browser.get("/today").text
    figures = browser.get("/today.json").json
    assert figures["now"]["stored_wh"] is None
    assert figures["battery"] == {"does": "unknown", "stored_wh": None, "capacity_wh": 10_000}


def test_the_cost_of_steering_is_unknown_on_a_day_with_a_gap(family):
    browser = family.browser()
    assert browser.get("/today.json").json["bill"]["saved_nano"] == 250_000_000
    gappy = replace(reading(24), quality=[0] + [1] * 23)
    family.store.put_readings(at(0) - 86_400, {"ours": gappy}, source=Source.LIVE)
    bill = browser.get("/today.json").json["bill"]
    assert bill["devices_nano"] is None
    assert bill["saved_nano"] is None
    assert "€2.40" in browser.get("/today").text


def test_devices_that_a_replays_meter_does_not_count_change_no_gain(family):
    alone = reading(24)
    for hour in (20, 21, 22):
        alone.net_wh[hour] -= 800  # without the community, the battery would have covered the home's use
    family.store.put_readings(at(0) - 86_400, {"ours": alone}, source=Source.ALONE)
    assert "worse off" in family.browser().get("/today").text
    family.source = dataclasses.replace(family.source, is_replayed=True)
    browser = family.browser()
    assert browser.get("/today.json").json["bill"]["devices_nano"] is None
    assert "worse off" not in browser.get("/today").text
