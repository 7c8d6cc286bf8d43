"""The form of the family's buttons, and its warnings."""

import dataclasses
from datetime import date, timedelta
from decimal import Decimal
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from market.agents.control.override import Button, Override
from market.agents.grid.promises import AgentPromise
from market.agents.private.desk import PrivateTradeStore
from market.agents.private.trade_messages import letter_of, take_letter
from market.households.appliances import Appliance, ApplianceKind, ApplianceRun
from market.negotiation.terms import Side
from market.portal.trading.desk_figures import DeskSite
from market.tariffs.charges import Peak
from tests.market.agents.grid_promises import RESPONSE, grid_of
from tests.market.home_app.page.family import CALENDAR, DAY, HOUSEHOLD, TARIFF, Family, at
from wattloom.errors import WattloomError

PATH, PROGRAM = "/today/override", {"Authorization": "Bearer x"}


@pytest.mark.parametrize(
    ("button", "told"),
    [("charge", "charges at any price"), ("hold", "keeps its energy"), ("pause", "agent pauses")],
)
def test_a_button_lasts_until_its_time_and_can_be_ended(button, told):
    browser = (family := Family().lived()).browser()
    page = browser.post(PATH, data={"button": button, "until": "07:00"}, follow_redirects=True).text
    until_s = at(7, day=DAY + timedelta(days=1))
    assert family.status.override == Override(button=Button(button), from_s=family.at_s, until_s=until_s)
    assert f"{told} until 07:00 tomorrow" in page
    assert ("Charges with sun" in page) == (button != "pause")  # the car's part of the plan
    browser.post(PATH, data={"button": "none"})
    assert family.status.override is None


def test_a_pause_names_the_appliance_that_is_still_started():
    family = Family().lived()
    dryer = Appliance(kind=ApplianceKind.DRYER, started_by="button.dryer")
    family.report(waiting_runs=[ApplianceRun(appliance=dryer, pressed_s=family.at_s, ready_by_s=at(18))])
    page = family.browser().post(PATH, data={"button": "pause", "until": "20:00"}, follow_redirects=True).text
    assert "Dryer: your agent still sends the start that is waiting." in page


def test_a_button_lasts_at_most_24_hours_on_the_day_when_clocks_go_back():
    family = Family()
    family.at_s = at(12, 30, day=date(2026, 10, 24))
    family.browser().post(PATH, data={"button": "pause", "until": "12:29"})
    assert family.status.override.until_s == family.at_s + 86_400


@pytest.mark.parametrize(
    "form",
    [{"button": "pause", "until": "25:00"}, {"button": "pause"}, {"button": "hold", "until": "13:00"}, {}],
)
def test_a_wrong_form_changes_nothing(form):
    family = Family(replace(HOUSEHOLD, battery=None))
    assert family.browser().post(PATH, data=form).status_code == 422
    assert (family.browser().post(PATH, data=form, headers=PROGRAM).json.keys(), family.status.override) == (
        {"error"},
        None,
    )


@pytest.mark.parametrize(
    ("traded_slots", "told"),
    [
        (lambda: [at(15)], "traded energy from 15:00 on"),
        (Mock(side_effect=WattloomError("away")), "cannot look up"),
    ],
)
def test_a_button_that_may_break_a_trade_needs_a_confirmation(traded_slots, told):
    family, form = Family().lived(), {"button": "hold", "until": "16:00"}
    family.traded_slots = traded_slots
    answer = family.browser().post(PATH, data=form)
    assert answer.status_code == 409
    assert told in answer.text
    assert family.status.override is None
    assert family.browser().post(PATH, data=form | {"confirmed": "yes"}).status_code == 303
    assert family.status.override.until_s == at(16)


@pytest.mark.parametrize(("until", "code"), [("18:00", 303), ("18:15", 409)])
def test_a_button_that_reaches_into_a_promise_needs_a_confirmation(until, code):
    family = Family().lived()
    event = replace(grid_of(RESPONSE, range(18, 20)).event, start_s=at(18), end_s=at(20))
    pledge = AgentPromise(event=event, power_w=1_000, most_w=1_000)
    family.store.put_plans({"ours": replace(family.store.plans()["ours"], pledges=[pledge])})
    answer = family.browser().post(PATH, data={"button": "charge", "until": until})
    assert answer.status_code == code
    assert ("promised the grid operator 1.0" in answer.text) == (code == 409)


def test_the_rest_of_a_planned_period_is_still_listed_after_a_short_pause():
    browser = Family().lived().browser()
    browser.post(PATH, data={"button": "pause", "until": "13:00"})
    [action] = browser.get("/today.json").json["why"]["actions"]
    assert (action["from_s"], action["until_s"], action["energy_wh"]) == (at(13), at(14), 3_000)


def with_private_sale(family, folder, delivery):
    """Let the family accept a neighbour's offer to buy its energy."""
    ours, theirs = PrivateTradeStore(folder / "ours"), PrivateTradeStore(folder / "theirs")
    terms = {"energy_wh": 1_000, "price_nano_per_wh": 150_000, "delivery": delivery, "at_s": family.at_s}
    offer = theirs.offer(ours.new_code(), Side.BUYER, **terms)
    letter, key = letter_of(offer, theirs.key(offer.key), None), ours.code_key()
    got = take_letter(ours, key, ours.key(key), letter, family.at_s)
    ours.accept(got.trade_id, answers=got.answers, at_s=family.at_s)
    site = DeskSite(
        desk=ours,
        household=HOUSEHOLD,
        store=family.store,
        calendar=CALENDAR,
        tariff=lambda: TARIFF,
        now_s=family.at_s,
        amounts_nano=[],
        balance_nano=lambda: None,
        has_meter=False,
        may_trade=True,
        may_change=True,
        portal_url="",
    )
    family.source = dataclasses.replace(family.source, private=lambda: site)
    return family


@pytest.mark.parametrize(("until", "code"), [("15:00", 303), ("15:15", 409)])
def test_a_button_that_reaches_into_a_private_sale_needs_a_confirmation(tmp_path, until, code):
    family = with_private_sale(Family().lived(), tmp_path, range(at(15), at(16)))
    answer = family.browser().post(PATH, data={"button": "charge", "until": until})
    assert answer.status_code == code
    assert ("traded energy from 15:00 on" in answer.text) == (code == 409)


@pytest.mark.parametrize(("until", "code"), [("23:00", 303), ("02:00", 409)])
def test_a_button_needs_a_confirmation_on_days_with_a_charge_on_the_monthly_peak(until, code):
    family = Family().lived()
    peak = Peak(name="Capacity", per_kw_month=Decimal(4), valid_from=DAY + timedelta(days=1))
    family.tariff = replace(TARIFF, peak=(peak,))
    answer = family.browser().post(PATH, data={"button": "charge", "until": until})
    assert answer.status_code == code
    assert ("highest power of the month" in answer.text) == (code == 409)


def test_the_card_says_why_the_battery_may_not_charge_although_its_button_is_pressed():
    browser = (family := Family().lived()).browser()

    def card():
        return browser.get("/today").text.partition('id="buttons"')[2].partition("</section>")[0]

    browser.post(PATH, data={"button": "charge", "until": "16:00"})
    assert "another battery" not in card()
    family.report(telemetry=replace(family.status.telemetry, other_batteries_w=-600))
    assert "while another battery supplies your home" in card()
    family.report(unsteered=("battery",), faults=["the inverter does not answer"])
    assert "does not steer it now" in card()
