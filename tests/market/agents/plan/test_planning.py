"""One home plans from noon to noon; a slot's number is the hours since noon."""

from concurrent.futures import ThreadPoolExecutor
from datetime import date, time

import numpy as np
import pytest

from market.agents.plan.planning import plan_on
from market.homes.home import SlotTariff
from market.households.devices import DeviceState, HeatPump, HomeCar
from market.households.household import HomeBattery, Household
from tests.market.agents.plan.support import CHEAP_FROM_TWO_TO_SIX, MONDAY, NOTHING, during, outlook, plan


@pytest.mark.parametrize(
    ("given", "slots", "reason"),
    [
        ({}, range(14, 18), "price"),
        ({"car": HomeCar(leaves=time(1, 30))}, range(5, 13), "deadline"),
        ({"sun_kwh": during(2, 8, 4.0)}, range(5, 8), "sun"),
        ({"trades_wh": during(8, 12, 2_300)}, range(8, 12), "neighbours"),
    ],
)
def test_a_car_takes_the_cheapest_energy_before_it_leaves_and_says_why(given, slots, reason):
    planned = plan(**{"car": HomeCar()} | given)
    assert np.flatnonzero(planned.steered_wh).tolist() == list(slots)
    assert [(each.reason, each.energy_wh) for each in planned.actions] == [(reason, 8_000)]


def test_a_car_that_cannot_be_filled_takes_what_the_connection_carries():
    [action] = plan(car=HomeCar(need_kwh=200, power_kw=100, returns=time(5))).actions
    assert (action.reason, action.energy_wh) == ("too-little-time", 2 * 13_700)


def test_a_car_goes_on_from_what_it_has_taken_and_no_more_when_energy_is_paid_for():
    planned = plan(
        car=HomeCar(returns=time(11), leaves=time(20)), state=DeviceState(car_wh=5_000), prices=-0.1
    )
    assert sum(planned.steered_wh[:8]) == pytest.approx(3_000, abs=4)


def test_a_car_leaves_later_at_weekends_by_a_clock_that_has_changed():
    at_home = [np.count_nonzero(HomeCar().departures(outlook(date(2026, 3, day)))) for day in (26, 27, 28)]
    assert at_home == [14, 17, 16]


def test_a_car_is_away_in_the_slots_in_which_it_returns_and_leaves():
    car = HomeCar(returns=time(17, 10), leaves=time(6, 50))
    assert np.flatnonzero(car.departures(outlook(MONDAY))).tolist() == list(range(6, 18))


def test_a_plan_without_actions_is_otherwise_the_same():
    explained = plan(car=HomeCar())
    explained.actions.clear()
    assert plan(car=HomeCar(), with_actions=False) == explained


def test_a_plan_depends_neither_on_earlier_plans_nor_on_other_threads():
    cars = [HomeCar(need_kwh=need_kwh, min_power_kw=3.0) for need_kwh in range(4, 12)]
    in_turn = [plan(car=car) for car in cars]
    with ThreadPoolExecutor(2) as pool:
        backwards = list(pool.map(lambda car: plan(car=car), reversed(cars)))
    assert backwards[::-1] == in_turn


@pytest.mark.parametrize("currency", [1, 400])
def test_a_heat_pump_keeps_its_band_and_a_wider_one_is_cheaper(currency):
    prices = currency * CHEAP_FROM_TWO_TO_SIX
    narrow, wide = (plan(heat_pump=HeatPump(low_c=21, high_c=high), prices=prices) for high in (21.5, 24))
    assert (min(narrow.indoor_c), max(narrow.indoor_c)) == (21, 21.5)
    assert prices @ wide.steered_wh < prices @ narrow.steered_wh
    assert [each.reason for each in wide.actions[:2]] == ["comfort", "price"]


def test_a_battery_says_for_whom_it_charges_and_gives():
    battery = HomeBattery(capacity_kwh=10, power_kw=5)
    planned = plan(battery=battery, sun_kwh=during(0, 3, 5.0), trades_wh=during(5, 7, -2_500))
    told = [(each.energy_wh > 0, each.reason) for each in planned.actions]
    assert told[:2] == [(True, "sun"), (False, "neighbours")]
    assert told[-1] == (False, "price")


def test_a_battery_that_charges_while_the_home_exports_sun_does_not_name_the_price():
    planned = plan(
        battery=HomeBattery(capacity_kwh=2, power_kw=1),
        sun_kwh=during(0, 3, 2.3),
        trades_wh=during(0, 3, -2_000),
        prices=0.24 + during(3, 24, 0.3),
    )
    assert [each.reason for each in planned.actions if each.energy_wh > 0] == ["sun"]


def test_a_home_that_has_sold_more_than_it_can_deliver_rests_and_its_neighbour_is_planned():
    battery = HomeBattery(capacity_kwh=1, power_kw=0.1)
    seller, neighbour = plan_on(
        [
            Household(home="eve", meter="AT1", battery=battery),
            Household(home="ann", meter="AT2", car=HomeCar()),
        ],
        [SlotTariff(CHEAP_FROM_TWO_TO_SIX, 0.0, 0.05)] * 2,
        outlook(MONDAY),
        load_kwh=np.full((2, 24), 0.3),
        sun_kwh=np.zeros((2, 24)),
        trades_wh=np.array([during(5, 6, -14_000), NOTHING]),
        states=[DeviceState(stored_wh=700), DeviceState()],
    )
    assert (seller.beyond_wh[5], seller.stored_wh) == (14_300, [700] * 24)
    assert [each.energy_wh for each in neighbour.actions] == [8_000]


def test_a_period_is_split_where_its_reason_changes():
    planned = plan(
        battery=HomeBattery(capacity_kwh=20, power_kw=2),
        sun_kwh=during(0, 1, 2.3),
        prices=0.6 - during(0, 3, 0.5),
    )
    start_s = outlook(MONDAY).starts.start
    charging = [each for each in planned.actions if each.energy_wh > 0]
    assert [(each.reason, (each.from_s - start_s) // 3600) for each in charging] == [("sun", 0), ("price", 1)]
