# ruff: noqa: F811 - fixtures of other files
"""An agent cools a home whose family has turned that on, while its thermostat is in cooling mode."""

import dataclasses

import msgspec
import numpy as np
import pytest

from benchmarks.cooling import compare
from market.agents.agent import Agent
from market.agents.main_loop import close_slots, live_through, observe, plan_slot
from market.agents.pairing import HomeEquipment
from market.agents.plan.planning import plan_on
from market.agents.simulated import SimulatedDevices, Surroundings
from market.homes.home import SlotTariff
from market.households.cooling import Comfort, Cooling
from market.households.devices import DeviceState, HeatPump, Outlook
from market.households.household import Household
from tests.market.agents.plan.support import NOTHING, during
from tests.market.agents.support import AROUND, CALENDAR, HOUR_S, at, day_of, ledger, store_of  # noqa: F401 - fixtures

DEAR_EVENING = 0.2 + during(16, 21, 0.3)
COOLING = DeviceState(indoor_c=24, is_cooling=True)


def planned_for(pump, *, state=COOLING, prices=DEAR_EVENING, trades_wh=NOTHING):
    [planned] = plan_on(
        [Household(home="ann", meter="AT1", heat_pump=pump)],
        [SlotTariff(prices, 0.0, 0.05)],
        Outlook(range(at(0), at(24), HOUR_S), CALENDAR.zone, np.full(24, 34.0)),
        load_kwh=np.full((1, 24), 0.3),
        sun_kwh=np.zeros((1, 24)),
        trades_wh=trades_wh[None],
        states=[state],
    )
    return planned


def test_rooms_are_cooled_before_the_dear_hours_and_stay_within_the_band():
    planned = planned_for(HeatPump(cooling=Cooling()))
    assert planned.heat_pump_wh[15] > 1_000
    assert sum(planned.heat_pump_wh[16:21]) == 0
    assert 22.49 <= min(planned.indoor_c) < max(planned.indoor_c) <= 25.51


def test_rooms_are_cooled_ahead_with_the_surplus_of_neighbours():
    planned = planned_for(HeatPump(cooling=Cooling()), prices=0.3, trades_wh=during(10, 12, 2_000))
    assert planned.heat_pump_wh[10:12] == pytest.approx([1_700] * 2, abs=5)
    assert [each.from_s for each in planned.actions if each.reason == "neighbours"] == [at(10)]


def test_a_family_that_values_comfort_more_stays_nearer_to_its_temperature_and_pays_more():
    plans = [planned_for(HeatPump(cooling=Cooling(comfort=each))) for each in Comfort]
    off_k = [np.abs(np.subtract(each.indoor_c, 24)).mean() for each in plans]
    costs = [DEAR_EVENING @ each.heat_pump_wh for each in plans]
    assert off_k[0] > off_k[1] > off_k[2]
    assert costs[0] < costs[1] < costs[2]


def test_nothing_is_cooled_unless_both_the_family_and_the_thermostat_say_so():
    assert planned_for(HeatPump()).heat_pump_wh == []
    assert not any(planned_for(HeatPump(cooling=Cooling()), state=DeviceState(indoor_c=21)).heat_pump_wh)


def test_earlier_releases_get_a_heat_pump_without_the_fields_that_they_would_refuse():
    home = Household(home="ann", meter="AT1", heat_pump=HeatPump(cooling=Cooling(), min_run_minutes=5))
    assert msgspec.to_builtins(HomeEquipment.of(home).heat_pump).keys() == {"low_c", "high_c", "power_kw"}


def cooled_agent(ledger, comfort=Comfort.BALANCED, outdoor_c=34.0):
    home = Household(home="ann", meter="AT1", heat_pump=HeatPump(cooling=Cooling(high_c=28, comfort=comfort)))
    devices = SimulatedDevices(home, dataclasses.replace(AROUND, outdoor_c=[outdoor_c] * 72), at_s=at(0))
    agent = Agent(home, ledger, store_of(home), devices)
    observe([agent], at(0))
    return agent


def test_an_agent_cools_its_house_through_a_day_and_rests_in_the_dear_hours(ledger):
    agent = cooled_agent(ledger)
    for hour in range(24):
        plan_slot([agent], at(hour))
        live_through([agent], at(hour))
        close_slots([agent], at(hour + 1))
    day = day_of(agent.store)
    assert sum(day.heat_pump_wh[9:15]) > 4_000
    assert sum(day.heat_pump_wh[16:21]) == 0
    assert 22 < min(day.indoor_c) < max(day.indoor_c) < 26
    assert day.is_cooling == [True] * 24


def test_a_target_that_was_planned_for_cooling_is_not_used_for_heating(ledger):
    agent = cooled_agent(ledger)
    plan_slot([agent], at(0))
    agent.steer(at(0))
    assert agent.set_points.heat_pump_c > 22
    agent.telemetry = msgspec.structs.replace(agent.telemetry, is_cooling=False)
    agent.steer(at(0))
    assert agent.set_points.heat_pump_c is None
    assert agent.circumstances(at(0)) != agent.planned_for


@pytest.mark.parametrize(("comfort", "target_c"), [*zip(Comfort, (27.5, 25.5, 24.5), strict=True)])
def test_the_comfort_choice_also_holds_when_the_plan_expects_no_need_for_cooling(ledger, comfort, target_c):
    agent = cooled_agent(ledger, comfort, outdoor_c=20.0)
    plan_slot([agent], at(0))
    agent.steer(at(0))
    assert agent.set_points.heat_pump_c == target_c


def test_a_hot_week_costs_less_than_with_a_thermostat_that_keeps_the_rooms_as_cool():
    outdoor_c = 30 - 5 * np.cos(2 * np.pi * (np.arange(168) - 3) / 24)
    around = Surroundings(range(at(0), at(168), HOUR_S), CALENDAR.zone, [500] * 168, [0] * 168, outdoor_c)
    agent, thermostat = compare([around], HeatPump(cooling=Cooling()), learns=False).values()
    assert agent["mean °C"] == pytest.approx(thermostat["mean °C"], abs=0.01)
    assert agent["cost"] < 0.95 * thermostat["cost"]
    assert agent["hours too warm"] == agent["hours too cold"] == 0
