"""The estimate against the inverter's own mode, on days that can be worked out by hand."""

import dataclasses
import re
from datetime import date, timedelta
from itertools import accumulate
from operator import add
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from market.agents.ledger import StandaloneLedger
from market.agents.main_loop import close_slots, live_through, observe, plan_slot
from market.agents.ports import Telemetry
from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.store import MemoryStore
from market.home_app.alone.process import LearningAgent
from market.home_app.alone.saving import DaySaving, OwnSavings, SavingsBook
from market.home_app.alone.tariff import OwnTariff, PricePeriod
from market.home_app.store import HomeStore
from market.households.devices import DeviceState, HomeCar
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar
from tests.market.home_app.page.family import DAY, Family

NIGHT = PricePeriod(hours="00:00-06:00", cents_per_kwh=20)
FIXED = OwnTariff(time_zone="Europe/Berlin", cents_per_kwh=40, feed_in_cents_per_kwh=8)
TARIFF = replace(FIXED, periods=(NIGHT,)).as_tariff()
CALENDAR = SlotCalendar(TARIFF.zone, 3_600)
BATTERY = HomeBattery(capacity_kwh=10, power_kw=5, efficiency=1, wear_per_kwh=0.01)
FIRST, CENT = date(2026, 1, 12), 10_000_000
SECOND, THIRD = (FIRST + timedelta(days=more) for more in (1, 2))


class Days:
    """A home that uses 1 kWh in each hour, and has no sun."""

    def __init__(self, folder, battery=BATTERY, level_wh=0):
        self.store = HomeStore(folder / "home.db", Household(home="home", meter="home", battery=battery))
        self.level_wh = level_wh
        self.live(FIRST - timedelta(days=1), {}, is_steered=False, quality=[0] * 13 + [1] * 11)

    def book(self, tariff=TARIFF):
        return SavingsBook(self.store, CALENDAR, tariff)

    def live(self, day, charged_wh, *, is_steered=True, **fields):
        """Store a day on which the battery took so much in some hours."""
        flows, levels = [charged_wh.get(hour, 0) for hour in range(24)], []
        for each in flows:
            self.level_wh += each
            levels.append(self.level_wh)
        net_wh = [1_000 + each for each in flows]
        reading = Reading(net_wh=net_wh, load_wh=[1_000] * 24, sun_wh=[0] * 24, stored_wh=levels, **fields)
        self.store.put_readings(CALENDAR.slots_of(day).start, {"home": reading}, source=Source.LIVE)
        if is_steered:
            self.book().note_steering(day)

    def saved_cents(self, today, tariff=TARIFF):
        self.book(tariff).estimate_before(today)
        return [each.saved_nano / CENT for each in self.book(tariff).recent(today).days]


def test_cheap_energy_for_the_evening_saves_the_difference_less_wear_and_a_new_tariff_changes_no_old_day(
    tmp_path,
):
    days = Days(tmp_path)
    days.live(FIRST, {3: 2_000, 18: -1_000, 19: -1_000})
    assert days.saved_cents(SECOND) == [2 * (40 - 20) - 4]
    assert days.book().recent(SECOND).days[0].cost_nano == (8 * 20 + 16 * 40) * CENT
    assert days.saved_cents(SECOND, FIXED.as_tariff()) == [36]


def test_a_loss_is_shown_as_a_loss(tmp_path):
    days = Days(tmp_path)
    days.live(FIRST, {12: 1_000, 13: -1_000})
    assert days.saved_cents(SECOND) == [-2]


def test_energy_that_is_kept_over_midnight_counts_once(tmp_path):
    days = Days(tmp_path)
    days.live(FIRST, {3: 2_000})
    days.live(SECOND, {18: -1_000, 19: -1_000})
    assert days.saved_cents(THIRD) == [-2, 38]
    assert days.book().recent(THIRD).total_nano == 36 * CENT


def test_what_the_inverter_takes_from_below_the_reserve_is_no_saving(tmp_path):
    days = Days(tmp_path, replace(BATTERY, reserve_share=0.3), level_wh=3_000)
    days.live(FIRST, {0: -1_000, 1: -1_000})
    assert days.saved_cents(SECOND) == [0]


def test_a_day_without_steering_saves_nothing_and_one_that_lacks_most_hours_is_left_out(tmp_path):
    days = Days(tmp_path)
    days.live(FIRST, {3: 1_000, 18: -1_000}, is_steered=False)
    days.live(SECOND, {3: 1_000, 18: -1_000}, quality=[1] * 11 + [0] * 13)
    assert days.saved_cents(THIRD) == [0]


@pytest.mark.parametrize(
    ("gap", "saved_cents", "cost_cents"),
    [
        ({8}, 36, 8 * 20 + 15 * 40),
        ({0, 1, 23}, 36, 6 * 20 + 15 * 40),
        ({19}, 36, 8 * 20 + 16 * 40),
        ({3}, 2 * (40 - 20), 5 * 20 + 16 * 40),
    ],
    ids=["idle", "both ends", "discharging", "charging"],
)
def test_a_gap_costs_the_saving_only_its_own_time(tmp_path, gap, saved_cents, cost_cents):
    """2 kWh cost 20 cents, and replace 40. From a gap, the simulated battery gets them for the night."""
    days = Days(tmp_path)
    days.live(FIRST, {3: 2_000, 18: -1_000, 19: -1_000}, quality=[int(hour not in gap) for hour in range(24)])
    assert days.saved_cents(SECOND) == [saved_cents]
    [day] = days.book().recent(SECOND).days
    assert day.cost_nano == cost_cents * CENT
    assert day.missing_s == len(gap) * 3_600


def test_the_lines_of_the_saving_add_up_to_its_total():
    family = Family().lived()
    amounts = {"saved_nano": 2_404_000_000, "peak_nano": 1_576_000_000, "cost_nano": 4_130_000_000}
    day = DaySaving(day=DAY - timedelta(days=1), is_steered=True, missing_s=900, **amounts)
    family.source = dataclasses.replace(family.source, own_savings=lambda: OwnSavings(days=[day]))
    card = family.browser().get("/today").text.partition('id="saving"')[2].partition("</section>")[0]
    assert '<span class="big">€2.40</span>' in card
    assert re.findall("<dd>(.*?)</dd>", card) == ["€0.82", "€1.58"]
    assert "cost €4.13" in card
    assert "leave out 15 minutes" in card


@pytest.mark.parametrize(
    ("saved_nano", "is_steered", "amount", "sentence"),
    [
        (420_000_000, True, "€0.42", "about that much less"),
        (-110_000_000, True, "-€0.11", "That is a loss"),
        (3_000_000, True, "€0.00", "would have cost the same"),
        (0, False, "€0.00", "steered no battery"),
    ],
)
def test_the_page_says_what_was_saved_and_nothing_of_a_market(saved_nano, is_steered, amount, sentence):
    family = Family().lived()
    day = DaySaving(day=DAY - timedelta(days=1), cost_nano=0, saved_nano=saved_nano, is_steered=is_steered)
    savings = OwnSavings(days=[day], total_nano=saved_nano)
    family.source = dataclasses.replace(family.source, own_savings=lambda: savings, portal_url="")
    page = family.browser().get("/today").text
    assert f'<span class="big">{amount}</span>' in page
    assert sentence in page
    assert [
        word for word in ("your neighbours", ">Neighbours<", "rebate", "invoice", "bill") if word in page
    ] == []
    assert family.browser().get("/today.json").json["alone"]["total_nano"] == saved_nano


def test_a_new_home_leaves_its_battery_to_the_inverter_until_it_has_seen_a_whole_day():
    home = Household(home="home", meter="home", battery=BATTERY)
    slots = range(CALENDAR.slots_of(FIRST)[15], CALENDAR.slots_of(THIRD)[3], 3_600)
    hours = [(15 + each) % 24 for each in range(len(slots))]
    around = Surroundings(slots, TARIFF.zone, [600] * len(slots), [2_500 * (9 <= h < 15) for h in hours])

    devices = SimulatedDevices(home, around, state=DeviceState(), at_s=slots.start)
    agent, steered_s = (
        LearningAgent(home, StandaloneLedger(CALENDAR, FIXED.as_tariff()), MemoryStore([home]), devices),
        [],
    )
    observe([agent], slots.start)
    for start_s in slots:
        plan_slot([agent], start_s)
        steered_s += [start_s] * (agent.targets.battery is not None)
        live_through([agent], start_s)
        close_slots([agent], start_s + 3_600)
    assert CALENDAR.day(steered_s[0]) == THIRD


@pytest.mark.parametrize(("sun_w", "battery_w", "car_w"), [(0, -4_600, 0), (4_600, 0, 4_000)])
def test_the_car_of_a_new_home_takes_spare_sun_but_does_not_empty_the_battery(sun_w, battery_w, car_w):
    home = Household(home="home", meter="home", battery=BATTERY, car=HomeCar(need_kwh=8, power_kw=4))
    at_s = CALENDAR.slots_of(FIRST)[18]  # the night is cheaper, so the plan waits
    powers = {"grid_w": 0, "sun_w": sun_w, "battery_w": battery_w, "car_w": 4_000}
    seen = Telemetry(at_s=at_s, stored_wh=5_000, car_is_plugged_in=True, **powers)
    devices = Mock(["read", "apply"], read=lambda _at_s: seen)
    agent = LearningAgent(home, StandaloneLedger(CALENDAR, TARIFF), MemoryStore([home]), devices)
    observe([agent], at_s)
    plan_slot([agent], at_s)
    agent.steer(at_s)
    assert (agent.set_points.battery_w, round(agent.set_points.car_w)) == (None, car_w)


@pytest.mark.parametrize(
    ("noon_cents", "limit", "exported_wh", "saved_cents"),
    [
        (8, {}, 3_000, -6),
        (8, {"export_limit_kw": 3}, 3_000, 24 - 6),
        (-10, {}, 3_000, 24 - 6 + 30),
        (-10, {}, 0, 24 - 6),
    ],
)
def test_the_simulated_day_counts_no_export_that_would_have_been_curtailed(
    tmp_path, noon_cents, limit, exported_wh, saved_cents
):
    """The real battery sells 3 kWh at night for 24 cents, and takes them back at noon. Wear costs 6 cents."""
    days, noon = Days(tmp_path, level_wh=10_000), PricePeriod(hours="12:00-13:00", cents_per_kwh=noon_cents)
    days.store.known = replace(days.store.known, **limit)
    sun_wh, net_wh = [0] * 24, [-3_000] + [0] * 23
    sun_wh[12], net_wh[12] = exported_wh + 3_000, -exported_wh
    day = Reading(net_wh=net_wh, load_wh=[0] * 24, sun_wh=sun_wh, stored_wh=[7_000] * 12 + [10_000] * 12)
    days.store.put_readings(CALENDAR.slots_of(FIRST).start, {"home": day}, source=Source.LIVE)
    days.book().note_steering(FIRST)
    assert days.saved_cents(SECOND, replace(FIXED, feed_in_periods=(noon,)).as_tariff()) == [saved_cents]


PEAK = replace(FIXED, peak_per_kw_month=4, peak_least_kw=0.5).as_tariff()


def test_the_days_of_a_month_add_up_to_the_difference_in_the_peak_charge(tmp_path):
    """Without the agent, the home would draw 1 kW at most. Only wear and the peak differ at a fixed price."""
    days = Days(tmp_path)
    days.live(FIRST, {3: 2_000, 18: -1_000, 19: -1_000})
    days.live(SECOND, {3: 1_000, 18: -1_000})
    days.live(THIRD, {3: 2_500, 18: -1_000, 19: -1_000, 20: -500})
    assert days.saved_cents(THIRD + timedelta(days=1), PEAK) == [-2 * 400 - 4, -2, -0.5 * 400 - 5]


def test_a_shaved_peak_is_a_saving_until_a_day_without_steering_reaches_it(tmp_path):
    days = Days(tmp_path)
    load_wh = [3_000 if hour == 18 else 1_000 for hour in range(24)]
    flows_wh = [500 * (hour in (2, 3, 4, 5)) - 2_000 * (hour == 18) for hour in range(24)]
    shaved = Reading(
        net_wh=list(map(add, load_wh, flows_wh)),
        load_wh=load_wh,
        sun_wh=[0] * 24,
        stored_wh=list(accumulate(flows_wh)),
    )
    unsteered = replace(shaved, net_wh=load_wh, stored_wh=[0] * 24)
    for day, reading in ((FIRST, shaved), (SECOND, unsteered)):
        days.store.put_readings(CALENDAR.slots_of(day).start, {"home": reading}, source=Source.LIVE)
    days.book().note_steering(FIRST)
    assert days.saved_cents(THIRD, PEAK) == [1.5 * 400 - 4, -1.5 * 400]


def test_a_new_month_does_not_take_back_the_last_ones_peak_charge(tmp_path):
    days = Days(tmp_path)
    last, first = date(2026, 1, 31), date(2026, 2, 1)
    days.live(last - timedelta(days=1), {}, is_steered=False)
    days.live(last, {3: 2_000, 18: -1_000, 19: -1_000})
    days.live(first, {})
    assert days.saved_cents(first + timedelta(days=1), PEAK) == [0, -2 * 400 - 4, 0]


@pytest.mark.parametrize(("second_wh", "is_taken_back"), [(3_200, True), (4_500, False)])
def test_a_higher_peak_takes_a_gain_back_and_is_a_loss_only_above_the_simulated_one(
    tmp_path, second_wh, is_taken_back
):
    days = Days(tmp_path)
    load_wh = [4_000 if hour == 18 else 1_000 for hour in range(24)]
    for day, peak_wh in ((FIRST, 2_900), (SECOND, second_wh)):
        flows_wh = [(peak_wh - 4_000) * ((hour == 18) - (hour == 3)) for hour in range(24)]
        stored_wh = [1_000 * (peak_wh > 4_000) + each for each in accumulate(flows_wh)]
        reading = Reading(
            net_wh=list(map(add, load_wh, flows_wh)), load_wh=load_wh, sun_wh=[0] * 24, stored_wh=stored_wh
        )
        days.store.put_readings(CALENDAR.slots_of(day).start, {"home": reading}, source=Source.LIVE)
        days.book().note_steering(day)
    days.book(PEAK).estimate_before(THIRD)
    family = Family().lived()
    family.source = dataclasses.replace(family.source, own_savings=lambda: days.book(PEAK).recent(THIRD))
    card = family.browser().get("/today").text.partition('id="saving"')[2].partition("</section>")[0]
    assert ("takes back what an earlier day had gained" in card) == is_taken_back
    assert ("would have been cheaper" in card) != is_taken_back
    assert f"was {second_wh / 1_000} kW, against 4.0 kW in self-consumption mode" in card
    assert "it would have cost €10.80" in card, "27 kWh at 40 cents"
