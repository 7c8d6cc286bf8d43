"""The demo's cooled home has a plan from its first day, and the tour can say what that saves."""

from contextlib import closing

import pytest

from market.agents.agent import Agent
from market.agents.ledger import StandaloneLedger
from market.agents.main_loop import close_slots, live_through, observe, plan_slot
from market.agents.ports import SetPoints
from market.commands.market import example
from market.households.devices import DeviceState
from market.households.house import FitVerdict
from market.simulation.replay.cooling import cooling_costs


@pytest.fixture
def demo(tmp_path):
    past = example.Past(1, is_short=True)
    made = example.open_example(tmp_path / "town", homes=4, is_short=True, settings=past.settings())
    example.prepare_for_visit([made], past, ["http://localhost"])
    with closing(made.town.records()) as records:
        home = records.household(example.cooled_homes(made)[0])
        slots = made.town.settings.slots_of(made.first)
        devices = made.houses.devices(home, DeviceState(indoor_c=24), slots.start)
        ledger = StandaloneLedger(made.town.settings.calendar, made.town.stated_tariff())
        agent = Agent(home, ledger, records, devices, uses_batches=False)
        observe([agent], slots.start)
        yield made, agent, slots


def test_the_cooled_home_cools_ahead_on_its_first_day_and_pays_less_than_with_a_thermostat(demo):
    made, agent, slots = demo
    reasons = set()
    for start_s in slots:
        plan_slot([agent], start_s)
        cooling = [action for action in agent.plan.actions if action.is_cooling]
        assert cooling
        reasons |= {action.reason for action in cooling}
        live_through([agent], start_s)
        close_slots([agent], start_s + slots.step)
    assert agent.house.verdict is FitVerdict.LEARNED
    assert "price" in reasons
    costs = cooling_costs(made, agent.store, agent.household, made.first)
    assert 0 < costs.planned_nano < 0.95 * costs.thermostat_nano


def test_a_day_under_a_thermostat_saves_nothing_and_a_day_without_readings_has_no_figures(demo):
    made, agent, slots = demo
    assert cooling_costs(made, agent.store, agent.household, made.first) is None
    agent.devices.apply(SetPoints(until_s=slots.stop, heat_pump_c=24))
    for start_s in slots:
        observe([agent], start_s + slots.step)
        close_slots([agent], start_s + slots.step)
    costs = cooling_costs(made, agent.store, agent.household, made.first)
    assert costs.planned_nano == pytest.approx(costs.thermostat_nano, rel=0.01)
