# ruff: noqa: F811 - fixtures of other files
"""A battery with modes only, and a charger with a minimum power, from the plan to the meter."""

from dataclasses import replace as changed
from itertools import groupby

import msgspec
import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from market.agents.control.live_balance import Signal
from market.agents.control.set_points import report_of, set_points
from market.agents.control.switching import ModeChoice
from market.agents.control.targets import PowerBounds
from market.agents.grid.promises import PromiseVerdict
from market.agents.main_loop import step
from market.agents.pairing import HomeEquipment
from market.agents.ports import SetPoints
from market.agents.simulated import SimulatedDevices
from market.devices.safety_limits import within_limits
from market.households.devices import CarWish, DeviceState, HomeCar
from market.households.household import HomeBattery, Household
from tests.market.agents.control import noon
from tests.market.agents.grid_promises import RESERVE, RESPONSE, agent_of, grid_of, live  # noqa: F401
from tests.market.agents.plan.support import during, plan
from tests.market.agents.support import AROUND, CALENDAR, at, day_of, ledger  # noqa: F401

MODES = HomeBattery(capacity_kwh=6, power_kw=3, efficiency=1.0, modes_only=True)
CAR = HomeCar(need_kwh=10, power_kw=11, min_power_kw=4.14)
STORES = Household(home="ann", meter="AT1", battery=MODES)


def test_unset_fields_are_not_stored_and_set_ones_are_not_sent():
    plain = HomeEquipment(battery=HomeBattery(capacity_kwh=6, power_kw=3), car=HomeCar())
    for model in (plain, HomeEquipment(battery=MODES, car=CAR).portable()):
        sent = msgspec.to_builtins(model)
        assert (len(sent["battery"]), len(sent["car"])) == (5, 5)


def test_a_minimum_above_the_chargers_power_is_refused():
    with pytest.raises(ValueError, match=r"min_power_kw: is above power_kw; write 3\.7 or less"):
        HomeCar(min_power_kw=4.14)


def test_a_plan_neither_sells_from_a_modes_only_battery_nor_keeps_the_sun_out_of_it():
    def changes_wh(battery):
        sold_wh = during(0, 2, -1_700) + during(8, 10, -2_000)
        planned = plan(battery=battery, sun_kwh=during(0, 6, 2.0), trades_wh=sold_wh)
        return np.diff([0, *planned.stored_wh])

    free, modes = changes_wh(replace(MODES, modes_only=False)), changes_wh(MODES)
    assert free[0] == 0
    assert free.min() < -2_000
    assert modes[0] >= 1_699
    assert modes.min() == pytest.approx(-300, abs=1)


@pytest.mark.parametrize(
    "given",
    [
        {},
        {"prices": during(0, 24, 0.3)},
        {"sun_kwh": during(2, 8, 1.5)},
        {"car_wish": CarWish(until_s=1_774_303_200, need_wh=5_000)},
    ],
)
def test_a_plan_charges_a_car_at_its_minimum_or_more_until_it_has_its_energy(given):
    free = np.array(plan(car=replace(CAR, min_power_kw=0), **given).steered_wh)
    planned = plan(car=CAR, **given)
    until_due = np.split(planned.steered_wh, [11] if "car_wish" in given else [])
    assert ((free > 0) & (free < 4_140)).sum() > 1
    assert all((each[each > 0][:-1] >= 4_139).all() for each in until_due)
    assert (sum(planned.steered_wh), planned.car_lacks_wh) == (pytest.approx(10_000, abs=3), 0)
    if "car_wish" in given:
        assert planned.car_wh[10] >= 4_999
    elif not given:
        assert sum(planned.steered_wh[14:18]) == sum(planned.steered_wh)  # the cheap hours


def test_a_plan_says_so_if_the_connection_has_no_room_for_the_minimum():
    planned = plan(car=CAR, connection_kw=4)
    assert (sum(planned.steered_wh), planned.car_lacks_wh) == (0, 10_000)


@settings(max_examples=150, deadline=None)
@given(
    st.floats(-8_000, 13_000),
    st.floats(0, 6_000),
    st.sampled_from([0, 3_900, 11_000]),
    st.integers(0, 3_599),
    st.integers(0, 11_000),
    st.floats(-1, 1),
    st.none() | st.floats(0, 12_000),
    st.sampled_from([None, 0.0, 3_000.0]),
)
def test_no_set_point_asks_for_what_a_device_cannot_do(
    rest_w, stored_wh, car_w, at_s, planned_wh, share, limit_w, before_w
):
    home = replace(STORES, car=CAR)
    targets = noon.course(
        home, car_wh=[planned_wh, *[11_000] * 3], beyond_wh=[11_000] * 4, car_can_wait_wh=700
    )
    if limit_w is not None:
        targets = replace(targets, bounds=PowerBounds(lower_w=-9_000, upper_w=limit_w, groups=1))
    seen = noon.seen(stored_wh, at_s=at_s, grid_w=rest_w + car_w, car_w=car_w, car_is_plugged_in=True)
    before, signal = SetPoints(until_s=at_s, battery_w=before_w), Signal(at_s=at_s, share=share)
    wanted = set_points(targets, seen, signal, until_s=at_s + 180, before=before)
    anything = SetPoints(until_s=at_s + 180, battery_w=share * 3_000, car_w=planned_wh)
    for points in (wanted, within_limits(anything, seen, home, zone=CALENDAR.zone, car_wh=0)):
        assert points.battery_w in (None, 0, 3_000)
        assert not points.car_w or points.car_w >= 4_140
        assert not points.battery_w or rest_w + 3_000 <= 14_000
    assert not wanted.battery_w or limit_w is None or rest_w + 3_000 <= limit_w + 1e-6


def test_a_modes_only_battery_offers_the_live_balance_nothing_and_keeps_the_reserve():
    report = report_of(noon.course(STORES), noon.seen(5_000, grid_w=100, battery_w=-400))
    assert (report.draw_w, report.less_w, report.more_w) == (100, 0, 0)
    careful = noon.course(replace(STORES, battery=replace(MODES, reserve_share=0.8)))
    called = replace(careful, bounds=PowerBounds(lower_w=-9_000, upper_w=0, groups=1))
    found = [noon.battery_w(called, noon.seen(wh, grid_w=900), None) for wh in (5_000, 4_810)]
    assert found == [None, 0]


@pytest.mark.parametrize(
    ("wanted_w", "before_w", "mode_w"),
    [
        (1_500, 0.0, 0.0),
        (1_500, 3_000, 3_000),
        (2_950, 0.0, 3_000),
        (50, 3_000, 0.0),
        (-250, None, None),
        (-250, 0.0, 0.0),
        (-10, None, 0.0),
        (-490, 0.0, None),
    ],
)
def test_a_mode_stays_until_the_other_one_is_due(wanted_w, before_w, mode_w):
    choice = ModeChoice(normal_w=-500, charge_w=3_000, before_w=before_w, left_s=1_800, step_s=180)
    assert choice.set_point_w(wanted_w) == mode_w


def test_simulated_devices_do_only_what_their_kind_can():
    def powers_w(hour, **asked):
        home, state = replace(STORES, car=CAR), DeviceState(stored_wh=3_000)
        devices = SimulatedDevices(home, AROUND, state=state, at_s=at(hour))
        devices.apply(SetPoints(until_s=at(hour + 1), **asked))
        seen = devices.read(at(hour) + 60)
        return seen.battery_w, seen.car_w

    assert powers_w(20, battery_w=-2_000, car_w=2_000) == (-500, 0)
    assert powers_w(20, battery_w=100, car_w=5_000) == (3_000, 5_000)
    assert [powers_w(hour, battery_w=0, car_w=0)[0] for hour in (12, 20)] == [1_500, 0]


async def test_a_modes_only_battery_buys_just_the_dear_hours_energy_with_few_changes(agent_of):
    agent, modes = agent_of(STORES, None, hour=15, around=changed(AROUND, sun_wh=[0] * 72)), []
    for at_s in range(at(15), at(21) + 1, 180):
        await step([agent], at_s)
        modes.append(agent.set_points.battery_w)
    day = day_of(agent.store)
    assert 2_300 < day.stored_wh[15] < 3_100  # five hours of 500 Wh, and not all 6 kWh
    assert sum(day.net_wh[16:21]) < 200
    assert len(list(groupby(modes))) <= 4


async def test_a_car_gets_a_small_rest_at_its_minimum_and_then_pauses(agent_of):
    home = Household(home="ann", meter="AT1", car=replace(CAR, need_kwh=20))
    wish = CarWish(until_s=at(19), need_wh=1_000)
    agent, asked_w = agent_of(replace(home, car_wish=wish), None, hour=18), []
    for at_s in range(at(18), at(19), 60):
        await step([agent], at_s)
        asked_w.append(agent.set_points.car_w)
    assert [(power_w, len(list(run))) for power_w, run in groupby(asked_w)] == [(4_140, 15), (0, 45)]


@pytest.mark.parametrize(("terms", "usual_wh"), [(RESPONSE, 0), (RESERVE, 2_000)])
async def test_a_modes_only_battery_promises_nothing_that_needs_export(agent_of, terms, usual_wh):
    for modes_only in (False, True):
        grid = grid_of(terms, range(18, 20), usual_wh=usual_wh)
        agent = agent_of(replace(STORES, battery=replace(MODES, modes_only=modes_only)), grid, resale=True)
        await live(agent, [12])
        assert bool(grid.promise_of.power_w) is not modes_only
    assert agent.plan.pledges[0].verdict is PromiseVerdict.DEVICES_LIMIT


async def test_a_modes_only_battery_keeps_a_promise_by_covering_its_home(agent_of):
    grid = grid_of(RESPONSE, range(22, 24), most_w=500, usual_wh=800)
    load_wh = [1_500 if 16 <= hour < 21 else 700 for hour in range(72)]  # would empty the battery
    net_wh = await live(agent_of(STORES, grid, around=changed(AROUND, load_wh=load_wh)), range(12, 24))
    assert grid.promise_of.power_w == 500
    assert 0 <= sum(net_wh[22:24]) <= 2 * 300
