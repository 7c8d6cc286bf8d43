"""A hosted family turns the learning of its house on and off, and sees what was learned."""

import json

import pytest

from market.agents.store import Plan
from market.households.devices import HeatPump
from market.households.house import FitVerdict, HouseFit, HouseModel
from market.households.household import Household
from tests.market.portal.support import exported

HOME = Household(home="warm", meter="warm", heat_pump=HeatPump())
MODEL = HouseModel(capacity_kwh_per_k=5, resistance_k_per_kw=5, sun_gain_kw=1.5)
LEARNED = HouseFit(verdict=FitVerdict.LEARNED, hours=333, model=MODEL, error_k=0.2, average_error_k=0.7)


@pytest.fixture
def browser(sign_in, portal):
    portal.records.put_households([HOME])
    return sign_in("warm")


def press(browser, answer):
    return browser.post("/home/devices/learns_house", data={"learn": answer}, follow_redirects=True)


def report(portal, fit):
    portal.records.put_plans({"warm": Plan(from_s=0, net_wh=[], stored_wh=[], house=fit)})


def test_the_page_says_what_was_learned_until_the_family_turns_learning_off(browser, portal):
    assert "an average house, which loses 0.3 °C an hour" in browser.get("/home/devices").text
    assert "begins to learn your house" in press(browser, "yes").text
    assert portal.records.household("warm").has_house_to_learn
    report(portal, LEARNED)
    page = browser.get("/home/devices").text
    for words in ("lose 0.8 °C an hour", "a difference of 1.1 °C", "sunshine adds 0.3 °C"):
        assert words in page
    assert browser.get("/home/devices.json").json["house"]["fit"]["model"]["sun_gain_kw"] == 1.5
    assert "which loses 0.3 °C" in press(browser, "no").text
    assert portal.records.household("warm") == HOME


def test_the_page_says_why_nothing_is_learned(browser, portal):
    press(browser, "yes")
    for verdict, words in {
        FitVerdict.TOO_FEW_READINGS: "Until last midnight it had 30",
        FitVerdict.TOO_STEADY: "has hardly run",
        FitVerdict.IMPLAUSIBLE: "fit no usual house",
        FitVerdict.NO_BETTER: "does not predict your rooms well enough",
    }.items():
        report(portal, HouseFit(verdict=verdict, hours=30))
        assert words in browser.get("/home/devices").text


def test_a_wrong_answer_changes_nothing(browser, portal):
    for form in ({"learn": "perhaps"}, {"remove": "1"}):
        answer = browser.post("/home/devices/learns_house", data=form)
        assert (answer.status_code, answer.text.count('role="alert"')) == (422, 1)
    assert portal.records.household("warm") == HOME


def test_the_learned_house_is_in_the_familys_data_and_is_erased_with_it(browser, portal):
    report(portal, LEARNED)
    assert json.loads(exported(browser)["plan.json"])["warm"]["house"]["model"]["capacity_kwh_per_k"] == 5
    portal.records.erase("warm")
    assert portal.records.plans("warm") == {}
