# ruff: noqa: F811 - fixtures of other files
"""The agent costs a family no more than its devices' own modes, also where they differ from its models."""

from functools import partial

import numpy as np
import pytest
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.main_loop import close_slots, live_through, plan_slot
from market.agents.simulated import SimulatedDevices
from market.households.devices import CarWish, DeviceState, HeatPump, HomeCar
from market.households.household import Household
from market.households.readings import Source
from tests.market.agents.support import AROUND, BATTERY, at, day_of, ledger, started, store_of  # noqa: F401 - fixtures

HOME = Household(home="ann", meter="AT1")


def live(agent, hours, *, ticks=2):
    for hour in hours:
        agent.observe(at(hour))
        plan_slot([agent], at(hour))
        live_through([agent], at(hour), ticks=ticks)
        close_slots([agent], at(hour + 1))


@pytest.mark.parametrize("taken_wh", [8_001, 8_400, 20_000])
@pytest.mark.parametrize("car", [HomeCar(), HomeCar(power_kw=11, min_power_kw=4.14)])
def test_nothing_is_bought_for_a_car_that_has_taken_more_than_its_need(ledger, car, taken_wh):
    store = store_of(replace(HOME, car=car))
    today = replace(day_of(store, -24), stored_wh=[0] * 18, car_wh=[0] * 17 + [taken_wh])
    store.put_readings(at(0), {"ann": today}, source=Source.LIVE)
    live(started(ledger, store, 18), range(18, 24))
    assert day_of(store).car_wh[18:] == [taken_wh] * 6


def test_nothing_is_bought_for_a_car_after_a_wish_for_more_than_its_need_has_lapsed(ledger):
    wish = CarWish(until_s=at(21), need_wh=10_000, at_once=True)
    store = store_of(replace(HOME, car=HomeCar(), car_wish=wish))
    live(started(ledger, store, 17), range(17, 31))
    assert day_of(store, 24).car_wh[6] == pytest.approx(10_000, abs=1_200)


def test_a_house_that_cools_faster_than_its_model_is_not_heated_at_the_high_price_while_it_is_warm(ledger):
    home = replace(HOME, heat_pump=HeatPump())
    store = store_of(home)
    devices = SimulatedDevices(home, AROUND, state=DeviceState(indoor_c=22), at_s=at(16), heat_loss=1.5)
    live(Agent(home, ledger, store, devices), range(16, 20))
    assert day_of(store).heat_pump_wh[16:] == [0] * 4
    assert 20 < day_of(store).indoor_c[-1] < 20.5


@pytest.mark.parametrize("modes_only", [False, True])
def test_the_agent_keeps_a_reserve_that_the_inverter_does_not_know(ledger, modes_only):
    store = store_of(replace(HOME, battery=replace(BATTERY, reserve_share=0.4, modes_only=modes_only)))
    live(started(ledger, store, 9, partial(SimulatedDevices, floor_share=0.0)), range(9, 33), ticks=30)
    assert np.min(day_of(store, 24).stored_wh) == pytest.approx(2_000, abs=20)
