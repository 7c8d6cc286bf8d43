"""Days of readings from a simulated house whose thermostat follows a clock."""

from market.agents.agent import Agent
from market.agents.ledger import StandaloneLedger
from market.agents.main_loop import close_slots
from market.agents.ports import SetPoints
from market.agents.simulated import SimulatedDevices
from market.agents.store import MemoryStore
from market.households.cooling import Cooling
from market.households.devices import HeatPump
from market.households.household import Household
from market.households.readings import Source
from tests.market.agents.random_weather import surroundings
from tests.market.agents.support import CALENDAR, HOUR_S, at

TWO_WEEKS = range(at(-14 * 24), at(0), HOUR_S)


def days_in(house, *, mean_c=3.0, cools=False, seed=0, hot_water_hours=()):
    """Return the readings of `TWO_WEEKS` by midnight. The target is 2 degrees higher for six hours a day.

    In `hot_water_hours` the heat pump runs at full power, and the rooms get no heat.
    """
    pump = HeatPump(power_kw=3, cooling=Cooling()) if cools else HeatPump(power_kw=3)
    home, store = Household(home="ann", meter="AT1", heat_pump=pump), MemoryStore()
    around = surroundings(CALENDAR, TWO_WEEKS, mean_c, seed=seed)
    devices = SimulatedDevices(home, around, at_s=TWO_WEEKS.start, house=house)
    agent = Agent(home, StandaloneLedger(CALENDAR, None), store, devices)
    for hour, start_s in enumerate(TWO_WEEKS):
        target_c = pump.usual_c(is_cooling=cools) + 2 * (hour % 24 < 6)
        if hour % 24 in hot_water_hours:
            target_c = 5
        devices.apply(SetPoints(until_s=start_s + HOUR_S, heat_pump_c=target_c))
        agent.observe(start_s + HOUR_S)
        close_slots([agent], start_s + HOUR_S)
    days = {midnight: day["ann"] for midnight, day in store.readings(0, at(0), source=Source.LIVE).items()}
    for day in days.values():
        for hour in hot_water_hours:
            day.heat_pump_wh[hour] += 3_000
    return days
