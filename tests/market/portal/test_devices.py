import pytest
from msgspec.structs import replace

from market.agents.plan.reasons import Action
from market.agents.store import Plan
from market.devices.settings import BrokerSettings
from market.households.cooling import Cooling
from market.households.devices import HeatPump
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from tests.market.portal.support import FORMS

BARE = Household(home="bare", meter="bare")


@pytest.fixture
def browser(sign_in, portal):
    portal.records.put_households([BARE])
    return sign_in("bare")


def test_devices_are_added_and_removed(browser, portal):
    for name, form in FORMS.items():
        assert "Saved." in browser.post(f"/home/devices/{name}", data=form, follow_redirects=True).text
    home = portal.records.household("bare")
    assert (home.battery.capacity_kwh, home.battery.power_kw, home.battery.reserve_share) == (7.5, 3.1, 0.2)
    assert (str(home.car.leaves), home.heat_pump.high_c, home.boldness) == ("06:30:00", 23.5, "careful")
    assert "Electric car: not in the plan" in browser.get("/today").text
    for name in FORMS:
        browser.post(f"/home/devices/{name}", data={"remove": "1", "boldness": "bold"})
    assert portal.records.household("bare") == BARE


def test_nonsense_in_any_field_changes_nothing_and_is_explained(browser, portal):
    nonsense = ("", "much", "nan", "-1", "1e9", "25:00")
    wrong = [(name, field, value) for name, form in FORMS.items() for field in form for value in nonsense]
    for name, field, value in [*wrong, ("heat_pump", "high_c", "21")]:
        answer = browser.post(f"/home/devices/{name}", data=FORMS[name] | {field: value})
        assert (answer.status_code, answer.text.count('role="alert"')) == (422, 1), (field, value)
    assert browser.post("/home/devices/until", data={"remove": "1"}).status_code == 404
    assert portal.records.household("bare") == BARE


@pytest.mark.parametrize("numbers", [{"efficiency": 1e-300}, {"capacity_kwh": float("nan")}])
def test_a_family_sees_and_mends_a_stored_battery_that_is_out_of_bounds(browser, portal, numbers):
    stored = HomeBattery(**{"capacity_kwh": 5, "power_kw": 2} | numbers)
    portal.records.change_household("bare", battery=stored)
    assert {browser.get(page).status_code for page in ("/today", "/home", "/home/devices")} == {200}
    browser.post("/home/devices/battery", data=FORMS["battery"])
    mended = HomeBattery(capacity_kwh=7.5, power_kw=3.1, reserve_share=0.2)
    assert portal.records.household("bare").battery == mended


def test_cooling_is_turned_on_for_a_heat_pump_and_outlasts_a_change_of_the_heating(browser, portal):
    form = {"low_c": "21", "preferred_c": "23,5", "high_c": "25", "comfort": "steady"}
    assert browser.post("/home/devices/cooling", data=form).status_code == 404
    browser.post("/home/devices/heat_pump", data=FORMS["heat_pump"])
    for wrong in ({"low_c": "5"}, {"high_c": "21"}, {"preferred_c": "26"}, {"comfort": "much"}):
        answer = browser.post("/home/devices/cooling", data=form | wrong)
        assert (answer.status_code, answer.text.count('role="alert"')) == (422, 1), wrong
    assert browser.get("/home/devices.json").json["cooling"] is None
    browser.post("/home/devices/cooling", data=form)
    browser.post("/home/devices/heat_pump", data=FORMS["heat_pump"])
    cooling = Cooling(low_c=21, preferred_c=23.5, high_c=25, comfort="steady")
    assert portal.records.household("bare").heat_pump.cooling == cooling
    browser.post("/home/devices/cooling", data={"remove": "1"})
    assert not portal.records.household("bare").heat_pump.cooling


def test_an_existing_home_is_offered_a_preferred_temperature_and_keeps_what_it_chooses(browser, portal):
    form = {"low_c": "20", "high_c": "22", "power_kw": "2"}
    browser.post("/home/devices/heat_pump", data=form | {"comfort": "saving"})
    assert portal.records.household("bare").heat_pump == HeatPump()
    assert "saves by a lower temperature" in browser.get("/home/devices").text
    choice = {"preferred_c": "21,5", "comfort": "balanced"}
    for wrong in ({"preferred_c": "23"}, {"preferred_c": ""}, {"comfort": "much"}):
        assert browser.post("/home/devices/heat_pump", data=form | choice | wrong).status_code == 422
    browser.post("/home/devices/heat_pump", data=form | choice)
    assert browser.post("/home/devices/heat_pump", data=form).status_code == 422
    assert "On average, your rooms have 21.5" in browser.get("/home/devices").text
    browser.post("/home/devices/heat_pump", data=form | choice | {"comfort": "saving"})
    assert portal.records.household("bare").heat_pump == HeatPump()


def test_the_day_of_a_cooled_home_speaks_of_cooling(browser, portal):
    portal.records.change_household("bare", heat_pump=HeatPump(cooling=Cooling()))
    now_s = int(portal.now_s()) // 3_600 * 3_600
    times = {"from_s": now_s, "until_s": now_s + 3_600}
    action = Action(device="heat_pump", reason="sun", energy_wh=900, nano_per_wh=1, is_cooling=True, **times)
    plan = Plan(from_s=now_s, net_wh=[0], stored_wh=[0], indoor_c=[23], actions=[action], is_cooling=True)
    portal.records.put_plans({"bare": plan})
    midnight_s = portal.slots_of(portal.today()).start
    told = Reading(net_wh=[0] * ((now_s - midnight_s) // 3_600))
    portal.records.put_readings(midnight_s, {"bare": told}, source=Source.LIVE)
    page = browser.get("/today").text
    assert "Cools ahead with sun" in page
    assert "Heating" not in page


def test_the_tariff_is_shown_by_time_of_day(browser):
    prices = browser.get("/home/devices.json").json["prices"]
    told = [((each["until_s"] - each["from_s"]) // 3600, each["utility_nano_per_wh"]) for each in prices]
    assert told == [(16, 200_000), (5, 350_000), (3, 200_000)]


def test_a_family_says_whether_its_devices_have_a_solar_sensor(browser, portal, monkeypatch):
    browser.post("/home/devices/battery", data=FORMS["battery"])
    assert "Solar sensor" not in browser.get("/home/devices").text
    settings = replace(portal.town.settings, mqtt=BrokerSettings(host="127.0.0.1"))
    monkeypatch.setattr(portal.town, "settings", settings)
    assert browser.post("/home/devices/has_sun", data={"remove": "1"}).status_code == 422
    for answer in ("yes", "no"):
        page = browser.post("/home/devices/has_sun", data={"has_sun": answer}, follow_redirects=True)
        assert f'name="has_sun" value="{answer}" checked' in page.text
        assert portal.records.household("bare").has_sun is (answer == "yes")


@pytest.mark.parametrize("time", ["6:30", "03:00"])
def test_a_car_cannot_be_back_when_it_leaves(browser, portal, time):
    answer = browser.post("/home/devices/car", data=FORMS["car"] | {"returns": time})
    assert answer.status_code == 422
    assert "cannot be back at the time at which it leaves" in answer.text
    assert portal.records.household("bare") == BARE


def test_the_portal_does_not_judge_the_price_of_a_home_whose_agent_knows_it_better(browser, portal):
    def price_card():
        return browser.get("/today").text.partition('id="price-now"')[2].partition("</section>")[0]

    assert 'class="level' in price_card()
    portal.records.change_household("bare", own_agent="ab")
    assert 'class="level' not in price_card()
    assert "page at home also counts your own sun" in price_card()
