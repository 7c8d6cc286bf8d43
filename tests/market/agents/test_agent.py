# ruff: noqa: F811 - fixtures of other files
"""One agent with simulated devices and a store in memory, from noon of a Monday on."""

import threading

import numpy as np
import pytest
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.forecast.history import recent_days, state_before
from market.agents.ledger import OwnLedger, StandaloneLedger
from market.agents.main_loop import close_slots, live_through, plan_slot, steer, step
from market.agents.ports import DeviceError, SetPoints
from market.agents.simulated import SimulatedDevices
from market.agents.store import MemoryStore
from market.households.devices import CarWish, DeviceState, HeatPump, HomeCar
from market.households.household import HomeBattery, Household
from market.households.readings import Source
from market.tariffs.tariff import TariffError
from network.client import ClientError
from tests.market.agents.support import (  # noqa: F401 - fixtures
    ANN,
    AROUND,
    CALENDAR,
    HOUR_S,
    SUN_WH,
    at,
    day_of,
    ledger,
    started,
    store_of,
)

DRIVER = Household(home="ann", meter="AT1", car=HomeCar())


def replayed(agent, hours):
    for hour in hours:
        agent.observe(at(hour))
        plan_slot([agent], at(hour))
        live_through([agent], at(hour))
        close_slots([agent], at(hour + 1))


async def in_real_time(agent, first, last):
    for at_s in range(at(first), at(last) + 1, 60):
        await step([agent], at_s)


def test_devices_that_ignore_the_plan_leave_no_trace_of_it_in_the_readings(ledger):
    class Deaf(SimulatedDevices):
        def apply(self, set_points):
            pass

    taken_wh = {}
    for kind in (SimulatedDevices, Deaf):
        store = store_of(DRIVER)
        replayed(started(ledger, store, 16, kind), range(16, 21))
        taken_wh[kind] = day_of(store).steered_wh[16:]
    assert taken_wh == {SimulatedDevices: [0] * 5, Deaf: [0, 3_700, 3_700, 600, 0]}


def test_an_agent_that_is_killed_after_each_slot_lives_as_one_that_is_not(ledger):
    whole, killed = store_of(ANN), store_of(ANN)
    replayed(started(ledger, whole, 12), range(12, 33))
    for hour in range(12, 33):
        replayed(started(ledger, killed, hour), [hour])
    assert day_of(killed) == day_of(whole)
    assert day_of(killed, 24) == day_of(whole, 24)
    assert killed.plans() == whole.plans()
    night = day_of(whole, 24)
    assert night.car_wh[6:8] == [8_000, 0]
    assert 20 <= min(night.indoor_c) <= max(night.indoor_c) <= 22
    assert max(day_of(whole).stored_wh) > 1_000


async def test_ticks_in_real_time_add_up_to_what_the_meter_counts(ledger):
    store = store_of(ANN)
    agent = started(ledger, store, 14)
    await in_real_time(agent, 14, 15)
    day = day_of(store)
    assert (day.net_wh[14], day.sun_wh[14], day.unsteered_wh[14]) == (agent.devices.counted_wh, 2_000, 500)
    assert day.missing == list(range(14))
    assert (agent.plan.from_s, agent.faults) == (at(15), [])


@pytest.mark.parametrize(("since", "load_wh"), [(14.25, 500), (14.75, None)])
async def test_a_slot_is_estimated_from_more_than_half_of_it_and_else_missing(ledger, since, load_wh):
    store = store_of(DRIVER)
    await in_real_time(started(ledger, store, since), since, 15)
    day = day_of(store)
    assert (None if 14 in day.missing else day.load_wh[14]) == load_wh


async def test_charge_now_takes_full_power_at_the_highest_price_until_it_is_cancelled(ledger):
    store = store_of(DRIVER)
    agent = started(ledger, store, 18)
    await step([agent], at(18))
    assert agent.set_points.car_w == 0
    store.households["ann"] = replace(DRIVER, car_wish=CarWish(until_s=at(21), need_wh=2_000, at_once=True))
    await step([agent], at(18.02))
    assert agent.set_points.car_w == 3_700
    store.households["ann"] = DRIVER
    await step([agent], at(18.04))
    assert agent.set_points.car_w == 0


@pytest.mark.parametrize(("hour", "need_wh"), [(22, 6_000), (33, 42_000)], ids=["earlier", "later and more"])
def test_a_car_is_ready_by_the_wished_time_with_as_little_dear_energy_as_possible(ledger, hour, need_wh):
    store = store_of(replace(DRIVER, car_wish=CarWish(until_s=at(hour), need_wh=need_wh)))
    replayed(started(ledger, store, 16), range(16, hour))
    assert day_of(store, 24 * (hour > 24)).car_wh[-1] == pytest.approx(need_wh, abs=2)
    assert day_of(store).car_wh[20] == pytest.approx(max(need_wh - 3_700 * (hour - 21), 0), abs=2)


async def test_devices_that_fail_are_released_and_named_and_steered_again_when_they_answer(ledger):
    class Flaky(SimulatedDevices):
        fails = False

        def read(self, at_s):
            if self.fails:
                raise DeviceError("sensor.grid is unavailable")
            return super().read(at_s)

    agent = started(ledger, store_of(DRIVER), 18, Flaky)
    await step([agent], at(18))
    agent.devices.fails = True
    await step([agent], at(18) + 20)
    assert [each.sentence for each in agent.faults] == ["sensor.grid is unavailable"]
    assert (agent.set_points, agent.plan.actions, agent.plan.faults) == (None, [], agent.faults)
    agent.devices.fails = False
    await step([agent], at(18) + 40)
    assert agent.telemetry.car_w == pytest.approx(3_700)  # its normal mode, before the set point expired
    assert (agent.faults, agent.set_points.car_w) == ([], 0)


async def test_a_home_without_a_solution_is_left_in_normal_mode_and_told_why(ledger):
    agent = started(ledger, store_of(replace(DRIVER, connection_kw=0.2)), 18)
    await step([agent], at(18))
    [fault] = agent.faults
    assert fault.kind == "plan"
    assert agent.set_points is None
    assert "grid" in fault.sentence


@pytest.mark.parametrize(
    ("call", "error", "kind"),
    [("trades", ClientError("no gateway answers"), "ledger"), ("tariffs", TariffError("has ended"), "plan")],
)
async def test_a_home_is_steered_without_its_ledger_but_not_without_prices(ledger, call, error, kind):
    def fail(*_):
        raise error

    broken = type("Broken", (StandaloneLedger,), {call: fail})(ledger.calendar, ledger.tariff)
    agent = started(broken, store_of(DRIVER), 18)
    await step([agent], at(18))
    assert [(each.kind, str(error) in each.sentence) for each in agent.faults] == [(kind, True)]
    assert (agent.set_points is not None) == (kind == "ledger")


async def test_a_home_without_a_link_to_devices_plans_none(ledger):
    agent = Agent(DRIVER, ledger, store_of(DRIVER))
    await step([agent], at(18))
    assert (agent.faults, agent.plan.actions) == ([], [])
    assert agent.plan.net_wh == np.roll([500 - wh for wh in SUN_WH], -18).tolist()


async def test_a_home_keeps_to_its_sessions_plan_while_the_ledger_is_away(ledger):
    class Away:
        async def evaluate(self, *_):
            raise ClientError("no gateway answers")

    own = OwnLedger(CALENDAR, ledger.tariff, Away(), "town.ann", lambda _day: [700] * 24)
    agent = started(own, store_of(DRIVER), 18)
    await step([agent], at(18))
    assert [each.kind for each in agent.faults] == ["ledger"]
    assert agent.targets.aim_w == 700


@pytest.mark.parametrize(("back", "level_wh"), [(25, 8_000), (27, 0)], ids=["an hour", "three hours"])
def test_what_a_car_has_taken_outlasts_a_short_stop_of_its_agent(ledger, back, level_wh):
    store = store_of(replace(DRIVER, car_wish=CarWish(until_s=at(24), need_wh=8_000)))
    replayed(started(ledger, store, 20), range(20, 24))
    [days] = recent_days(CALENDAR, store, [DRIVER], at(back))
    assert state_before(days, at(back), HOUR_S).car_wh == pytest.approx(level_wh, abs=2)


def test_a_stop_releases_a_set_point_that_is_under_way(ledger):
    done = []

    class Slow(SimulatedDevices):
        def apply(self, _):
            stopping.start()
            stopping.join(0.2)  # a stop that does not wait is over by then
            done.append("apply")

        def release(self):
            done.append("release")

    agent = started(ledger, store_of(DRIVER), 20, Slow)
    stopping = threading.Thread(target=agent.stop)
    agent.observe(at(20))
    plan_slot([agent], at(20))
    steer([agent], at(20))
    stopping.join()
    assert (done[0], done[-1]) == ("apply", "release")


@pytest.mark.parametrize("points", [{}, {"battery_w": 100_000.0, "car_w": 100_000.0, "heat_pump_c": 30.0}])
def test_simulated_devices_together_stay_within_the_connection(points):
    home = replace(
        ANN,
        battery=HomeBattery(capacity_kwh=1_000, power_kw=100),
        car=HomeCar(need_kwh=200, power_kw=100),
        heat_pump=HeatPump(low_c=29, high_c=30, power_kw=100),
    )
    devices = SimulatedDevices(home, AROUND, state=DeviceState(indoor_c=20.0), at_s=at(18))
    devices.apply(SetPoints(until_s=at(19), **points))
    seen = devices.read(at(19))
    assert devices.counted_wh == 14_000
    assert (seen.heat_pump_w, seen.car_w, seen.battery_w) == pytest.approx((13_500, 0, 0))


def test_a_slot_that_cannot_be_stored_is_lost_to_its_own_home_alone(ledger):
    class Endless(SimulatedDevices):
        def read(self, at_s):
            return replace(super().read(at_s), stored_wh=float("inf"))

    eve = Household(home="eve", meter="AT2")
    store = MemoryStore([eve, ANN])
    agents = [
        Agent(home, ledger, store, kind(home, AROUND, at_s=at(12)))
        for home, kind in ((eve, Endless), (ANN, SimulatedDevices))
    ]
    live_through(agents, at(12))
    close_slots(agents, at(13))
    assert list(store.readings(at(0), at(1), source=Source.LIVE)[at(0)]) == ["ann"]
    assert not any(at(12) in each.open_slots for each in agents)
