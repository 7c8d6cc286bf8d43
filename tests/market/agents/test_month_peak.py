"""The month's peak follows the bill's definition, and reaches the plans."""

from datetime import date

import numpy as np
import pytest
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.ledger import StandaloneLedger
from market.agents.month_peak import month_peak
from market.agents.pairing import SettledDay
from market.agents.plan.peak_prices import own_tariffs, with_daily_peak_price
from market.agents.plan.planning import plan_on
from market.agents.store import MemoryStore
from market.home_app.store import HomeStore
from market.households.devices import CarWish, DeviceState, HomeCar, Outlook
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar, time_zone
from market.meter_files.curves.quality import Quality
from market.tariffs.files import read_tariff
from tests.market.simulation.replay.days import TARIFF

CALENDAR = SlotCalendar(time_zone("+01:00"), 900)
HOME = Household(home="ann", meter="AT1", car=HomeCar(need_kwh=25, power_kw=11))
PEAK = "peak: [{name: Capacity, per_kw_month: 3, least_kw: 2.5}]\n"


def june(day):
    return CALENDAR.slots_of(date(2024, 6, day))


@pytest.fixture
def tariff_with(tmp_path):
    def read(text=PEAK):
        (tmp_path / "tariff.yaml").write_text(TARIFF + text)
        return read_tariff(tmp_path / "tariff.yaml")

    return read


def put(store, slots, source, noon_wh, *, missing=()):
    """Store a day of 100 Wh in each quarter hour, except in the one that begins at noon."""
    net_wh = [noon_wh if place == 48 else 100 for place in range(96)]
    quality = [Quality.MISSING if place in missing else Quality.MEASURED for place in range(96)]
    store.put_readings(slots.start, {"ann": Reading(net_wh=net_wh, quality=quality)}, source=source)


def test_the_peak_is_a_quarter_hours_mean_and_costs_its_price_with_vat(tariff_with):
    store = MemoryStore([HOME])
    put(store, june(1), Source.LIVE, 1_250)
    peak = month_peak(HOME, store, CALENDAR, tariff_with(), june(2).start)
    assert (peak.power_w, peak.start_s, peak.billed_w) == (5_000, june(1)[48], 5_000)
    assert (peak.charge_nano, peak.nano_per_kw) == (18 * 10**9, 36 * 10**8)
    assert (peak.is_billed, peak.has_gaps) == (False, False)


def test_the_peak_and_the_plans_have_the_tariffs_interval(tariff_with):
    tariff = tariff_with("peak: [{name: Capacity, per_kw_month: 3, interval_minutes: 60}]\n")
    store = MemoryStore([HOME])
    put(store, june(1), Source.LIVE, 1_250)
    peak = month_peak(HOME, store, CALENDAR, tariff, june(2).start)
    [planned] = own_tariffs([Agent(HOME, StandaloneLedger(CALENDAR, tariff), store, None)], june(2))
    assert (peak.power_w, peak.start_s, peak.slot_s) == (1_550, june(1)[48], 3_600)
    assert planned.peak_so_far_kw == 1.55


@pytest.mark.parametrize(("setting", "power_w"), [("", 4_000), ("bill_both_registers: false\n", 3_000)])
def test_the_peak_of_a_day_without_a_bill_follows_the_tariffs_netting(tariff_with, setting, power_w):
    tariff = tariff_with(PEAK + setting)
    store = MemoryStore([HOME])
    reading = Reading.of_meter([750] * 96, [Quality.MEASURED] * 96, [250] * 96)
    store.put_readings(june(1).start, {"ann": reading}, source=Source.METER)
    [planned] = own_tariffs([Agent(HOME, StandaloneLedger(CALENDAR, tariff), store, None)], june(2))
    assert month_peak(HOME, store, CALENDAR, tariff, june(2).start).power_w == power_w
    assert planned.peak_so_far_kw == power_w / 1_000
    assert planned.is_netted == bool(setting)


@pytest.mark.parametrize(
    ("readings", "power_w"),
    [
        ([(Source.LIVE, 2_000, ()), (Source.METER, 1_000, ())], 4_000),
        ([(Source.LIVE, 0, (48,)), (Source.METER, 1_000, ())], 4_000),
        ([(Source.LIVE, 2_000, ()), (Source.METER, 0, (48,))], 8_000),
        ([(Source.LIVE, 2_000, (48,))], 400),
        ([(Source.LIVE, 99_000, ())], 14_000),
        ([(Source.METER, 2_000, ()), (Source.BILLED, 500, ())], 2_000),
        ([(Source.ALONE, 2_000, ())], 0),
    ],
)
def test_a_bill_counts_before_the_meter_and_the_meter_before_the_devices(tariff_with, readings, power_w):
    store = MemoryStore([HOME])
    for source, noon_wh, missing in readings:
        put(store, june(1), source, noon_wh, missing=missing)
    assert month_peak(HOME, store, CALENDAR, tariff_with(), june(2).start).power_w == power_w


def test_earlier_months_and_days_before_the_home_joined_do_not_count_and_a_gap_is_named(tariff_with):
    store = MemoryStore([HOME])
    put(store, CALENDAR.slots_of(date(2024, 5, 31)), Source.METER, 3_000)
    put(store, june(1), Source.METER, 2_000)
    put(store, june(3), Source.METER, 200)
    whole = month_peak(HOME, store, CALENDAR, tariff_with(), june(4).start)
    joined = month_peak(replace(HOME, since=date(2024, 6, 3)), store, CALENDAR, tariff_with(), june(4).start)
    assert (whole.power_w, whole.has_gaps) == (8_000, True)
    assert (joined.power_w, joined.billed_w, joined.has_gaps) == (800, 2_500, False)


def test_a_charge_that_begins_within_a_month_counts_from_the_next_one(tariff_with):
    tariff = tariff_with(PEAK.replace("}]", ", valid_from: 2024-06-10}]"))
    july = CALENDAR.slots_of(date(2024, 7, 1))
    agent = Agent(HOME, StandaloneLedger(CALENDAR, tariff), MemoryStore([HOME]))
    assert month_peak(HOME, agent.store, CALENDAR, tariff, june(20).start) is None
    assert [own_tariffs([agent], slots)[0].peak_price_per_kw for slots in (june(20), july)] == [0, 3]


def test_an_agent_at_home_takes_the_peak_from_its_bills(tmp_path, tariff_with):
    store = HomeStore(tmp_path / "home.db", HOME)
    put(store, june(1), Source.LIVE, 0, missing=[48])
    rows = {"metered_wh": [1_500] * 96, "total_nano": [], "rebate_nano": []}
    bill = SettledDay(day=date(2024, 6, 1), mark="1", start_s=june(1).start, tariff_nano=0, **rows)
    store.put_bills([bill])
    assert month_peak(HOME, store, CALENDAR, tariff_with(), june(2).start).power_w == 6_000
    store.put_bills([replace(bill, peak_wh=[1_000] * 96)])
    assert month_peak(HOME, store, CALENDAR, tariff_with(), june(2).start).power_w == 4_000


def test_plans_learn_of_todays_peak_and_of_late_and_corrected_readings_and_begin_each_month_anew(tariff_with):
    store = MemoryStore([HOME])
    agent = Agent(HOME, StandaloneLedger(CALENDAR, tariff_with()), store)
    seen_kw = [own_tariffs([agent], june(30))[0].peak_so_far_kw]
    for day, source, noon_wh in [
        (30, Source.LIVE, 1_000),
        (2, Source.METER, 2_000),
        (2, Source.METER, 1_500),
    ]:
        put(store, june(day), source, noon_wh)
        seen_kw.append(own_tariffs([agent], june(30))[0].peak_so_far_kw)
    seen_kw.append(own_tariffs([agent], CALENDAR.slots_of(date(2024, 7, 1)))[0].peak_so_far_kw)
    assert seen_kw == [2.5, 4, 8, 6, 2.5]


@pytest.mark.parametrize(
    ("home", "day", "price_per_kw"),
    [
        (HOME, 1, 0.1),
        (HOME, 30, 3),
        (replace(HOME, car=None), 1, 3),
        (replace(HOME, car_wish=CarWish(until_s=june(2).start, need_wh=1_000)), 1, 3),
    ],
)
def test_only_a_cars_usual_need_spreads_the_price_over_the_rest_of_the_month(
    tariff_with, home, day, price_per_kw
):
    [tariff] = StandaloneLedger(CALENDAR, tariff_with()).tariffs([home], june(day))
    spread = with_daily_peak_price(tariff, home, Outlook(june(day), CALENDAR.zone))
    assert spread.peak_price_per_kw == pytest.approx(price_per_kw)


@pytest.mark.parametrize(("energy_from", "is_even"), [("any", True), ("utility", False)])
def test_a_plan_counts_energy_from_neighbours_if_the_charge_does(tariff_with, energy_from, is_even):
    tariff = tariff_with(PEAK.replace("}]", f", energy_from: {energy_from}}}]"))
    starts = range(june(4).start, june(5).start, 900)
    trades_wh = np.array([[400] * 8 + [0] * 88])
    [plan] = plan_on(
        [HOME],
        StandaloneLedger(CALENDAR, tariff).tariffs([HOME], starts),
        Outlook(starts, CALENDAR.zone),
        load_kwh=np.full((1, 96), 0.5),
        sun_kwh=np.zeros((1, 96)),
        trades_wh=trades_wh,
        states=[DeviceState(car_is_plugged_in=True)],
    )
    assert (abs(plan.steered_wh[0] - plan.steered_wh[10]) < 20) == is_even
