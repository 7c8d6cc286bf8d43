import dataclasses
import re
from datetime import date

import pytest
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.ledger import StandaloneLedger
from market.agents.main_loop import step
from market.agents.ports import DeviceError, Telemetry
from market.agents.simulated import SimulatedDevices, Surroundings
from market.devices.plausibility import Plausibility
from market.home_app.balance_link import BalanceStatus
from market.home_app.page.status import SessionDay
from market.households.devices import CarWish, HomeCar
from market.households.household import Household
from market.households.readings import Source
from market.tariffs.files import read_tariff
from market.tariffs.invoice_share import InvoiceShare
from market.transactive.participant import Standing
from tests.market.home_app.page.family import CALENDAR, DAY, Family, at, reading
from tests.market.simulation.replay.days import TARIFF as DEAR_EVENINGS
from wattloom.messages import message_of

GERMAN = {"Accept-Language": "de"}


@pytest.fixture
def family():
    return Family().lived()


@pytest.fixture
def browser(family):
    return family.browser()


def row(page, time):
    return re.findall("<td>(.*?)</td>", re.search(f'<th scope="row">{time}</th>.*', page)[0])


def test_the_flow_shows_car_and_heat_pump_apart_and_adds_up(browser):
    now = browser.get("/today.json").json["now"]
    assert (now["use_w"], now["car_w"], now["heat_pump_w"]) == (4_200, 3_000, 700)
    assert now["sun_w"] + now["grid_w"] == now["use_w"] + now["charge_w"]
    page = browser.get("/", follow_redirects=True).text
    nodes = {name: kw for kw, name in re.findall(r'>([^>]*)</text>\s*<text class="name"[^>]*>(.*?)<', page)}
    assert (nodes["Home"], nodes["Car"], nodes["Heating"]) == ("0.5 kW", "3.0 kW", "0.7 kW")
    assert "Your home uses 0.5 kW. On top of that, it needs 3.0 kW for the car and 0.7 kW for the" in page
    assert "Charges with sun that you have to spare." in page


def test_an_unknown_period_is_refused_with_the_known_ones(browser):
    for path in ("/today", "/today.json"):
        refused = browser.get(f"{path}?period=year")
        assert refused.status_code == 400
        assert "one of these: day, week, month." in refused.text


def test_the_table_has_car_and_heat_pump_as_measured_and_then_as_planned(browser):
    page = browser.get("/today").text
    assert row(page, "11:00")[1:4] == ["0.5 kW", "2.0 kW", "0.3 kW"]
    assert row(page, "13:00")[1:4] == ["0.5 kW", "3.0 kW", "0.7 kW"]


def test_devices_show_their_set_points_and_a_dry_run_says_that_they_are_not_sent(family, browser):
    page = browser.get("/today").text
    assert "It is set to charge with 1.0 kW." in page
    assert "It is set to keep the rooms at 21.0 °C." in page
    assert "Dry run" not in page
    family.report(dry_run=True, telemetry=replace(family.status.telemetry, by_hand=("heat_pump",)))
    page = browser.get("/today").text
    assert "Dry run" in page
    assert "It would be set to charge with 1.0 kW." in page
    assert "It is set to" not in page
    assert "Somebody has set it by hand" in page
    assert "keep the rooms" not in page


@pytest.mark.parametrize(
    ("watts", "sentence"),
    [(-5_000, "But it discharges with 5.0 kW."), (4_100, "But it charges with 4.1 kW."), (0, "But no power")],
)
def test_a_device_that_misses_its_set_point_is_shown_with_what_it_does(family, browser, watts, sentence):
    assert "kW. But " not in browser.get("/today").text
    family.report(measured_w={"battery": watts})
    assert f"It is set to charge with 1.0 kW. {sentence}" in browser.get("/today").text


def test_a_fault_is_shown_as_text(family, browser):
    family.report(telemetry=None, set_points=None, faults=["sensor.<b>grid</b> does not exist"])
    page = browser.get("/today").text
    assert "sensor.&lt;b&gt;grid&lt;/b&gt; does not exist" in page
    assert "Your agent has no reading of your devices now" in page
    assert "no reading of the charger" in page


def test_a_fault_of_the_devices_is_german_on_the_page_and_english_text_for_programs(family, browser):
    with pytest.raises(DeviceError) as refusal:
        Plausibility().check(Telemetry(at_s=family.at_s, grid_w=-1_250_000), family.household)
    fault = message_of(refusal.value)
    family.report(telemetry=replace(family.status.telemetry, notes=(fault,)), faults=[fault])
    page = browser.get("/today", headers=GERMAN).text
    assert "Die Netzleistung beträgt -1.250.000 W und liegt damit außerhalb von" in page
    assert "das sieht aus wie W, die als kW angegeben sind, korrigieren Sie also die Einheit.</p>" in page
    status = browser.get("/today.json").json["agent"]
    assert status["faults"] == status["telemetry"]["notes"] == [str(fault)]
    assert str(fault).startswith("grid power reads -1,250,000 W, outside of")


def test_old_telemetry_is_not_shown_as_now(family, browser):
    family.at_s += 3 * 3600
    assert browser.get("/today.json").json["now"] is None
    page = browser.get("/today").text
    assert "has made no plan since Wednesday, 10 June, 12:00" in page
    assert "It is set to" not in page


@pytest.mark.parametrize("standing", Standing)
def test_the_family_is_told_whether_it_took_part_in_either_language(family, browser, standing):
    family.report(sessions=[SessionDay(day=DAY, standing=standing)])
    first_words = standing.sentence.partition("'")[0]
    assert first_words in browser.get("/today").text
    assert first_words not in browser.get("/today", headers=GERMAN).text
    family.at_s += 86_400
    assert "in no joint plan for today" in browser.get("/today").text


def test_the_newest_bill_and_the_sum_of_rebates_are_shown(browser):
    page = browser.get("/today").text
    assert re.search("Your energy cost, before VAT.*€2.40", page)  # all that an older utility tells
    assert "includes a rebate of €0.25 " in page
    assert "Your rebates since Monday, 8 June add up to €0.75, before VAT." in page


def card_of(browser, name):
    page = browser.get("/today").text
    return re.split("</section>|<details", page.partition(f'id="{name}"')[2])[0]


def test_the_day_leads_with_its_gain_and_what_it_adds_to_the_invoice(family, browser):
    parts = {"energy_nano": 24 * 10**8, "services_nano": 0, "fixed_nano": 10**8, "vat_nano": 5 * 10**8}
    share = InvoiceShare(total_nano=3 * 10**9, rebate_nano=3 * 10**8, **parts)
    family.bills = [replace(each, on_invoice=share) for each in family.bills]
    assert re.findall(r"€[\d.]+", card_of(browser, "gain")) == ["€0.30", "€3.00"]


def test_the_months_gain_counts_days_with_trades_only_if_the_utility_has_told_their_gain(family, browser):
    assert "€0.89 " in card_of(browser, "month-gain")  # rebates of 0.75, with 19 % VAT
    family.bills[0] = replace(family.bills[0], tariff_nano=4 * 10**9)
    assert "not known yet" in card_of(browser, "month-gain")
    family.bills[0] = replace(family.bills[0], gain_nano=1_002_000_000, gain_by_trading_nano=-(10**8))
    assert "€1.60 " in card_of(browser, "month-gain")
    assert re.search(
        "trading: .*€0.10 worse off.*else: .*€1.10 better off", card_of(browser, "gain"), re.DOTALL
    )


def test_the_saving_counts_earnings_by_services(family, browser):
    before = browser.get("/today.json").json["bill"]["saved_nano"]
    family.bills = [replace(each, services_nano=-(10**9)) for each in family.bills]
    assert browser.get("/today.json").json["bill"]["saved_nano"] == before + 10**9
    assert re.search("Services to the grid</dt>.*you get €1.00", browser.get("/today").text)


def test_the_saving_counts_what_steering_has_cost_and_is_left_out_on_a_day_with_trades(family, browser):
    alone = reading(24)
    alone.net_wh[20] -= 800  # alone, the battery would have given 0.8 kWh, and worn by 0.8 ct
    family.store.put_readings(at(0) - 86_400, {"ours": alone}, source=Source.ALONE)
    assert browser.get("/today.json").json["bill"]["saved_nano"] == 250_000_000 - 800 * 294_118 + 8_000_000
    page = browser.get("/today").text
    assert "€0.03 <small>better off" in page  # with VAT on the rebate and on the 0.8 kWh
    assert "€0.23 that your devices cost you" in page
    family.bills = [replace(each, tariff_nano=each.tariff_nano + 10**9) for each in family.bills]
    assert browser.get("/today.json").json["bill"]["saved_nano"] is None


def test_a_day_before_pairing_has_no_estimate(family):
    family.source = dataclasses.replace(family.source, handed_over_s=at(0) - 86_400)
    assert family.browser().get("/today.json").json["bill"]["saved_nano"] is None


def test_the_first_plan_of_a_new_agent_is_shown_from_now_on(family, browser):
    family.store.put_readings(at(0), {"ours": reading(0)}, source=Source.LIVE)
    page = browser.get("/today").text
    assert [row(page, time)[4] for time in ("03:00", "12:00", "13:00")] == ["", "60%", "70%"]


@pytest.mark.parametrize("following", BalanceStatus)
def test_the_page_says_in_both_languages_what_the_live_balance_asks(family, browser, following):
    family.report(balance=following)
    assert following.sentence in browser.get("/today").text
    assert following.sentence not in browser.get("/today", headers=GERMAN).text


def test_a_new_home_without_devices_has_a_page():
    family = Family(Household(home="ours", meter="ours"))
    assert "Nothing has come from your home" in family.browser().get("/today").text
    family.report(has_link=False)
    page = family.browser().get("/today").text
    assert "only shares" in page
    assert "Charge now" not in page
    assert family.browser().post("/today/car", data={"wish": "none"}).status_code == 404


def test_without_prices_the_page_says_so_and_still_shows_the_devices(family, browser):
    family.tariff = replace(family.tariff, valid_until=date(2026, 6, 9))
    page = browser.get("/today").text
    assert "no prices for today" in page
    assert "It is set to charge" in page
    answers = [browser.get(f"/evcc/{kind}") for kind in ("grid", "feedin")]
    assert [(each.status_code, each.json) for each in answers] == [(200, [])] * 2  # or evcc gives up for good


def test_charge_now_adds_to_what_the_car_has_taken_and_lapses(family, browser):
    page = browser.post(
        "/today/car", data={"wish": "now", "energy_kwh": "10 kWh"}, follow_redirects=True
    ).text
    taken_wh = 2_000 + 3_000 // 2
    assert family.household.car_wish == CarWish(until_s=at(17), need_wh=taken_wh + 10_000, at_once=True)
    assert "Still to charge: 10 kWh, at once and at any price. Your wish ends by 17:00." in page
    family.at_s = at(17)
    assert browser.get("/today.json").json["car"]["wish"] is None


def test_ready_by_means_the_next_such_time_and_can_be_withdrawn(family, browser):
    def until_s(time):
        browser.post("/today/car", data={"wish": "ready-by", "energy_kwh": "7,5", "time": time})
        return family.household.car_wish.until_s

    assert [until_s("18:15"), until_s("6:30")] == [at(18, 15), at(6, 30) + 86_400]
    assert "Still to charge: 7.5 kWh, by 06:30 tomorrow." in browser.get("/today").text
    family.at_s = at(22, day=date(2026, 10, 24))  # that night is an hour longer
    assert until_s("07:00") - family.at_s == 10 * 3600
    browser.post("/today/car", data={"wish": "none"})
    assert family.household.car_wish is None


@pytest.mark.parametrize(
    ("form", "told"),
    [
        ({"wish": "now", "energy_kwh": "8000"}, "from 0.1 to 200"),
        ({"wish": "now", "energy_kwh": "11 kW"}, "from 0.1 to 200"),
        ({"wish": "now", "energy_kwh": "nan"}, "from 0.1 to 200"),
        ({"wish": "ready-by", "energy_kwh": "8", "time": "25:00"}, "such as 07:30"),
        ({"wish": "ready-by", "energy_kwh": "8"}, "such as 07:30"),
        ({"energy_kwh": "8"}, "Choose whether"),
    ],
)
def test_a_wrong_wish_is_named_and_changes_nothing(family, browser, form, told):
    family.change(car_wish=(wish := CarWish(until_s=at(20), need_wh=5_000)))
    answer = browser.post("/today/car", data=form)
    assert answer.status_code == 422
    assert family.household.car_wish == wish
    assert told in answer.text
    assert f'value="{form["energy_kwh"]}"' in answer.text


def test_evcc_gets_the_sessions_prices_and_never_worse_ones_than_the_tariff(browser):
    tariff, charges = 0.294118, 0.12206  # the sums of the tariff's file
    bought, sold = browser.get("/evcc/grid").json, browser.get("/evcc/feedin").json
    assert (bought[0]["start"], bought[-1]["end"]) == ("2026-06-10T10:00:00Z", "2026-06-11T22:00:00Z")
    assert [bought[at]["value"] for at in (0, 4, -1)] == pytest.approx([0.05 + charges, tariff, tariff])
    assert [sold[at]["value"] for at in (0, 4, -1)] == pytest.approx([0.05, tariff - charges, 0])


@pytest.mark.long
async def test_a_real_agent_obeys_the_wishes_of_the_page(tmp_path):
    family = Family(Household(home="ours", meter="ours", car=HomeCar(need_kwh=8, power_kw=4)))
    (tmp_path / "tariff.yaml").write_text(DEAR_EVENINGS)
    family.tariff = read_tariff(tmp_path / "tariff.yaml")
    family.at_s, starts = at(18), range(at(0), at(0) + 2 * 86_400, 3600)
    around = Surroundings(starts, CALENDAR.zone, [500] * 48, [0] * 48)
    devices = SimulatedDevices(family.household, around, at_s=family.at_s)
    agent = Agent(family.household, StandaloneLedger(CALENDAR, family.tariff), family.store, devices)

    async def after(**form):
        family.browser().post("/today/car", data=form)
        family.at_s += 30
        await step([agent], family.at_s)
        family.report(telemetry=agent.telemetry, set_points=agent.set_points)
        return agent.set_points.car_w, family.browser().get("/today").text

    assert (await after(wish="none"))[0] == 0
    car_w, page = await after(wish="now", energy_kwh="6")
    assert car_w == 4_000
    assert "Begins at once, because you asked for it." in page
    car_w, page = await after(wish="ready-by", energy_kwh="30", time="20:00")
    assert car_w == pytest.approx(4_000, abs=10)
    assert "will not have enough by 20:00" in page
    assert (await after(wish="none"))[0] == 0


@pytest.mark.parametrize(
    ("fault", "shown"),
    [
        ("the car must pass `wattloom <home>`", "The car must pass <code>wattloom &lt;home&gt;</code>."),
        ("sun_w has no value", "sun_w has no value."),
        ("evcc has stopped.", "evcc has stopped."),
    ],
)
def test_a_fault_is_a_sentence_in_which_names_keep_their_spelling(family, browser, fault, shown):
    family.report(faults=[fault])
    assert f'<p class="problem">{shown}</p>' in browser.get("/today").text


@pytest.mark.parametrize(("battery_w", "words"), [(1_000, "Charges until"), (0, "Plans to charge by")])
def test_a_battery_is_said_to_charge_only_while_it_does(family, browser, battery_w, words):
    plan = family.store.plans()["ours"]
    charges = replace(plan.actions[0], device="battery")
    family.store.put_plans({"ours": replace(plan, actions=[charges])})
    family.report(telemetry=replace(family.status.telemetry, battery_w=battery_w))
    assert f'<span class="action">{words} 14:00' in browser.get("/today").text


def test_all_devices_are_out_of_the_plan_while_the_agent_reads_none(family, browser):
    family.at_s += 5 * 3_600
    family.report(telemetry=None, set_points=None)
    assert "Not in the plan: Battery, Electric car, Heat pump." in browser.get("/today").text


@pytest.mark.parametrize(("days_later", "title"), [(0, "This month"), (30, "Last month"), (60, "June 2026")])
def test_the_gain_is_titled_with_its_own_month(family, browser, days_later, title):
    family.at_s += days_later * 86_400
    assert f"<h2>{title}</h2>" in browser.get("/today").text


def test_a_cars_energy_keeps_its_tenths(family, browser):
    family.change(car=replace(family.household.car, need_kwh=12.5))
    assert "Its usual plan is 12.5 kWh" in browser.get("/today").text
