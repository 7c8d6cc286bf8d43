"""Houses with constant power, and a market that steers them live."""

from market.agents.simulated import SimulatedDevices, Surroundings
from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery, Household
from market.households.readings import Source
from market.service.duties.slots import live_slot
from market.storage.agenda import Duty, Event
from tests.market.service.town import FIRST, ZONE, start_s

ANN = Household(
    home="ann",
    meter="AT1",
    battery=HomeBattery(capacity_kwh=5, power_kw=2),
    car=HomeCar(),
    heat_pump=HeatPump(),
)


class SteadyHouses:
    """Homes that use 500 Wh in each slot, at 5 °C; their meters tell nothing."""

    ends_s = start_s(FIRST) + 96 * 3600

    def devices(self, home, state, at_s):
        starts = range(start_s(FIRST), start_s(FIRST) + 96 * 3600, 3600)
        around = Surroundings(starts, ZONE, [500] * 96, [0] * 96, [5.0] * 96)
        return SimulatedDevices(home, around, state=state, at_s=at_s)

    async def counted_wh(self, homes, start_s):
        return {}


async def live(market, hours):
    """Live through hours since the first midnight; return all that is kept of them."""
    for at_s in (start_s(FIRST) + 3600 * hour for hour in hours):
        await live_slot(market, Event(at_s + 3600, Duty.SLOT, at_s, 0))
    return market.records.readings(0, 2**40, source=Source.LIVE), market.records.plans()
