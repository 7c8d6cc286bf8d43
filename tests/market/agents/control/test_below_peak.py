"""A car keeps below its home's monthly peak, which counts the mean of a quarter hour."""

import pytest
from msgspec.structs import replace

from market.households.devices import CarWish, HomeCar
from market.households.household import HomeBattery, Household
from tests.market.agents.control.peak_night import BASE_W, KETTLE_W, QUARTER_S, TICK_S, Night

HOUR_S = 3_600
HOME = Household(home="home", meter="home", car=HomeCar(need_kwh=25, power_kw=11))
THREE_PHASES = replace(HOME, car=replace(HOME.car, min_power_kw=4.14))

KETTLES_S = [HOUR_S + 60, 2 * HOUR_S + 400, 3 * HOUR_S + 700, 4 * HOUR_S + 820, 8 * HOUR_S + 300]
"""At the beginning, in the middle and at the end of a quarter hour, and across two."""

OVEN_S = range(5 * HOUR_S, 6 * HOUR_S)

FULL_KWH = pytest.approx(25.25, abs=0.25)


def test_a_car_gives_way_to_a_kettle_and_uses_only_cheap_hours():
    night = Night(HOME, peak_kw=4, kettles_s=KETTLES_S).lived()
    assert 3_850 < night.peak_w <= 4_000
    assert night.charged_kwh == FULL_KWH
    assert not any(night.car_w[: HOUR_S // TICK_S])
    assert night.writes <= 2 * len(KETTLES_S) + 8


def test_a_car_raises_a_low_peak_just_enough_for_the_cheap_hours():
    night = Night(HOME, peak_kw=2.5, kettles_s=KETTLES_S).lived()
    assert night.peak_w == pytest.approx(25_000 / 8 + BASE_W, rel=0.05)
    assert night.charged_kwh == FULL_KWH


def test_a_car_that_needs_the_whole_night_is_ready_before_the_guard_charges_it_at_full_power():
    night = Night(HOME, peak_kw=2.5, kettles_s=KETTLES_S, periods=()).lived()
    assert night.peak_w == pytest.approx(25_000 / 9 + BASE_W, rel=0.05)
    assert night.charged_kwh == FULL_KWH


def test_a_car_uses_a_peak_that_is_paid_for_and_is_ready_early():
    night = Night(HOME, peak_kw=9).lived()
    assert 8_800 < night.peak_w <= 9_000
    assert sum(night.car_w[: 4 * HOUR_S // TICK_S]) * TICK_S / 3.6e6 == pytest.approx(25, abs=0.05)


def test_three_phases_pause_for_an_oven_and_at_most_once_for_each_kettle():
    night = Night(THREE_PHASES, peak_kw=4.6, kettles_s=KETTLES_S, oven_s=OVEN_S).lived()
    assert night.peak_w <= 4_600
    assert night.charged_kwh == FULL_KWH
    assert len(night.pauses_s) <= len(KETTLES_S) + 2
    assert min(night.pauses_s) >= 180


def test_three_phases_raise_a_low_peak_only_to_their_minimum_and_the_usual_load():
    night = Night(THREE_PHASES, peak_kw=2.5, kettles_s=KETTLES_S).lived()
    assert night.peak_w == pytest.approx(4_140 + BASE_W, abs=100)
    assert night.charged_kwh == FULL_KWH


@pytest.mark.parametrize("min_power_kw", [0, 1.38])
def test_a_charger_does_not_follow_an_oven_that_switches_every_minute(min_power_kw):
    home = replace(HOME, car=replace(HOME.car, need_kwh=15, min_power_kw=min_power_kw))
    oven_s = [at_s for at_s in range(HOUR_S, 2 * HOUR_S) if at_s // 60 % 2 == 0]
    night = Night(home, peak_kw=2.5, oven_s=oven_s).lived()
    assert len(night.pauses_s) <= HOUR_S // QUARTER_S + 1
    assert night.charged_kwh == pytest.approx(15.25, abs=0.3)


def test_a_charger_with_few_writes_is_not_left_at_a_low_power():
    kettles_s = range(HOUR_S + 100, 8 * HOUR_S, 1_300)
    night = Night(HOME, peak_kw=4, kettles_s=kettles_s, writes_per_day=48).lived()
    assert night.peak_w < 4_000 + KETTLE_W * 180 / QUARTER_S
    assert night.charged_kwh == FULL_KWH


def test_a_battery_that_charges_at_night_leaves_room_for_a_kettle():
    home = Household(home="home", meter="home", battery=HomeBattery(capacity_kwh=15, power_kw=5))
    night = Night(home, peak_kw=2.5, kettles_s=KETTLES_S).lived()
    assert 1_000 < night.peak_w <= 2_500


@pytest.mark.parametrize(("at_once", "hours", "peak_w"), [(True, 3, 11_000 + BASE_W), (False, 4, 7_030)])
def test_a_wish_comes_before_the_peak(at_once, hours, peak_w):
    until_s = Night(HOME, peak_kw=4).ticks_s.start + hours * HOUR_S
    wish = CarWish(until_s=until_s, need_wh=25_000, at_once=at_once)
    night = Night(replace(HOME, car_wish=wish), peak_kw=4).lived()
    assert sum(night.car_w[: hours * HOUR_S // TICK_S]) * TICK_S / 3.6e6 >= 24.9  # simulated devices round
    assert night.peak_w == pytest.approx(peak_w, rel=0.03)
