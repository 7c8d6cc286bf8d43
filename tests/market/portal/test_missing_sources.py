"""Each card of a family's pages withdraws what it claims when a source of that claim is taken away."""

from contextlib import closing
from dataclasses import replace
from datetime import timedelta

import pytest
from msgspec import structs

from market.agents.plan.reasons import Action, ActionReason
from market.agents.store import Plan
from market.households.appliances import Appliance, ApplianceKind, ApplianceRun
from market.households.devices import CarWish, HeatPump, HomeCar
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.portal.home.custody import agent_client_id
from tests.market.portal.conftest import copy_of
from tests.market.portal.walks import text_of

HOME = "home0001"
HOUR_S = 3_600
SAVED = "/home/devices?saved=battery"

LIVE = {"consent to devices", "link", "last slot"}
PLANNED = LIVE | {"plan"}
CLAIMS = [
    ("/today", "Your home uses", LIVE),
    ("/today", "It is powering your home", LIVE | {"battery level"}),
    ("/today", "23.5 °C", LIVE | {"thermometer"}),
    ("/today", "Discharges until", PLANNED | {"battery level"}),
    ("/today", "Heats until", PLANNED | {"heat pump's link"}),
    ("/today", "at once and at any price", PLANNED | {"charger's link", "car"}),
    ("/today", "Begins at once", PLANNED | {"charger's link", "car"}),
    ("/home", "It trades for you", {"consent to trading", "key", "membership"}),
    (SAVED, "next plan follows this", {"consent to devices"}),
    ("/home/appliances", "Your agent plans to start it", {"consent to devices"}),
]
"""A page, what it says of a home that has everything, and the sources on which that rests."""

REASONS = {
    "nothing": ("/today", "Still to charge"),
    "consent to devices": (SAVED, "no effect until you give your consent again"),
    "consent to trading": ("/home", "you have withdrawn your consent"),
    "key": ("/home", "It has no valid key"),
    "membership": ("/home", "does not take part today"),
    "link": ("/today", "Nothing has come from your home since"),
    "last slot": ("/today", "Nothing has come from your home since"),
    "battery level": ("/today", "What it does is unknown"),
    "thermometer": ("/today", "Heat pump \N{EN DASH}"),
    "plan": ("/today", "has made no plan since"),
    "heat pump's link": ("/today", "Heat pump: not in the plan"),
    "charger's link": ("/today", "cannot steer the car now"),
    "car": ("/today", "The car is not plugged in."),
}
"""Each source, and where a page says that it is away."""


@pytest.fixture
def portal(portal, tmp_path):
    """At noon, with records that a test may change."""
    noon_s = portal.slots_of(portal.today())[12]
    with closing(copy_of(portal.town, tmp_path).records()) as records:
        yield replace(portal, records=records, now_s=lambda: noon_s)


def reading_without(source):
    slots = 9 if source == "link" else 12
    return Reading(
        net_wh=[200] * slots,
        load_wh=[900] * slots,
        sun_wh=[0] * slots,
        stored_wh=[] if source == "battery level" else [3_000] * slots,
        indoor_c=[] if source == "thermometer" else [23.5] * slots,
        quality=[Quality.MEASURED] * 11 + [Quality.MISSING] if source == "last slot" else [],
    )


def plan_without(source, now_s):
    def action(device, energy_wh):
        times = {"from_s": now_s, "until_s": now_s + HOUR_S}
        return Action(device=device, reason=ActionReason.PRICE, energy_wh=energy_wh, nano_per_wh=1, **times)

    return Plan(
        from_s=now_s - 4 * HOUR_S if source == "plan" else now_s,
        net_wh=[0] * 6,
        stored_wh=[2_000] * 6,
        car_wh=[] if source == "charger's link" else [1_000] * 6,
        indoor_c=[] if source == "heat pump's link" else [23.0] * 6,
        actions=[action("battery", -700), action("car", 1_000), action("heat_pump", 500)],
        is_car_away=source == "car",
    )


def home_without(source, portal, browser):
    now_s, records = portal.now_s(), portal.records
    dryer = Appliance(kind=ApplianceKind.DRYER, started_by="mqtt")
    household = records.change_household(
        HOME,
        car=HomeCar(),
        heat_pump=HeatPump(),
        appliances=(dryer,),
        car_wish=CarWish(until_s=now_s + 3 * HOUR_S, need_wh=9_000, at_once=True),
        until=portal.today() - timedelta(days=1) if source == "membership" else None,
    )
    run = ApplianceRun(appliance=dryer, pressed_s=now_s, ready_by_s=now_s + 6 * HOUR_S)
    assert records.swap_appliance_run(HOME, None, structs.replace(run, start_s=now_s + HOUR_S))
    records.put_readings(now_s - 12 * HOUR_S, {HOME: reading_without(source)}, source=Source.LIVE)
    records.put_plans({HOME: plan_without(source, now_s)})
    if source == "key":
        portal.mandates.note(agent_client_id(portal, household), holds=False)
    purposes = [each for each in ("devices", "trading", "support") if source != f"consent to {each}"]
    assert browser.post("/home/consent", data={"purpose": purposes}).status_code == 303


@pytest.mark.parametrize("source", REASONS)
def test_a_claim_is_shown_exactly_while_all_its_sources_are_there(portal, sign_in, source):
    browser = sign_in(HOME)
    home_without(source, portal, browser)
    pages = {path: text_of(browser.get(path)) for path, _, _ in CLAIMS}
    shown = [claim for path, claim, _ in CLAIMS if claim in pages[path]]
    assert shown == [claim for _, claim, sources in CLAIMS if source not in sources]
    path, reason = REASONS[source]
    assert reason in pages[path]


@pytest.mark.parametrize("source", sorted(PLANNED))
def test_a_withdrawn_plan_is_not_in_the_figures_either(portal, sign_in, source):
    browser = sign_in(HOME)
    home_without(source, portal, browser)
    figures = browser.get("/today.json").json
    assert figures["why"]["actions"] == []
    assert figures["curve"]["planned_wh"] == []
    assert figures["ahead"]["stored_wh"] == []


def test_a_suggested_start_that_has_passed_is_no_longer_advised(portal, sign_in):
    now_s = portal.now_s()
    washer = Appliance(kind=ApplianceKind.WASHING_MACHINE, minutes=120)
    portal.records.change_household(HOME, appliances=(washer,))
    run = ApplianceRun(appliance=washer, pressed_s=now_s - 2 * HOUR_S, ready_by_s=now_s + 6 * HOUR_S)
    portal.records.swap_appliance_run(HOME, None, structs.replace(run, start_s=now_s - HOUR_S))
    page = sign_in(HOME).get("/home/appliances").text
    assert "The best start is at" not in page
    assert "The suggested start at 11:00 has passed" in page
