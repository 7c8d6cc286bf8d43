"""Simulate a home's day without its community: the same agent, with simulated devices and no neighbours.

The simulation uses the real home's load, sun and forecasts. Its devices start from its own previous day.
"""

from collections.abc import Sequence
from datetime import date, timedelta

from msgspec import UNSET
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.batch import close_slots, live_through, observe, plan_slot
from market.agents.forecast.forecasts import HISTORY_DAYS
from market.agents.forecast.history import state_before
from market.agents.forecast.outlook import TOGETHER
from market.agents.ledger import StandaloneLedger
from market.agents.saving import day_of
from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.store import MemoryStore, Store
from market.households.devices import DeviceState
from market.households.household import Household
from market.households.readings import Source
from wattloom.processes import check_stop


def relive_alone(
    homes: Sequence[Household],
    ledger: StandaloneLedger,
    store: Store,
    day: date,
    *,
    uses_batches: bool = True,
) -> None:
    """Simulate a past day of homes alone, and store the result as readings of `Source.ALONE`.

    Homes with nothing to steer are left out, and so are those with gaps in the day's telemetry.
    """
    flexible = [each for each in homes if each.is_flexible]
    for first in range(0, len(flexible), TOGETHER):
        check_stop()
        _relive(flexible[first : first + TOGETHER], ledger, store, day, uses_batches=uses_batches)


def _relive(
    homes: Sequence[Household], ledger: StandaloneLedger, store: Store, day: date, *, uses_batches: bool
) -> None:
    calendar = ledger.calendar
    slots = calendar.slots_of(day)
    lived = {each.home: reading for each in homes if (reading := day_of(each, store, slots, Source.LIVE))}
    if not lived:
        return
    # The simulated house is the average one, so a model learned of the real house would not fit it.
    memory = MemoryStore(replace(each, learns_house=UNSET) for each in homes if each.home in lived)
    first_s = calendar.slots_of(day - timedelta(days=HISTORY_DAYS)).start
    for source in (Source.LIVE, Source.METER, Source.FEED_IN_METER):
        for start_s, known in store.readings(first_s, slots.start, source=source, homes=list(lived)).items():
            memory.put_readings(start_s, known, source=source)
    agents = []
    for home in memory.households.values():
        real = lived[home.home]
        outdoor_c = real.outdoor_c if len(real.outdoor_c) == len(slots) else None
        around = Surroundings(slots, calendar.zone, real.unsteered_wh, real.sun_wh, outdoor_c)
        state = state_at_midnight(home, store, ledger, day, Source.ALONE)
        is_cooling = 2 * sum(real.is_cooling) > len(slots)
        devices = SimulatedDevices(home, around, state=state, at_s=slots.start, is_cooling=is_cooling)
        agents.append(Agent(home, ledger, memory, devices, uses_batches=uses_batches))
    observe(agents, slots.start)
    for start_s in slots:
        plan_slot(agents, start_s, are_shown=False)
        live_through(agents, start_s)
        close_slots(agents, start_s + slots.step)
    found = memory.readings(slots.start, slots.start + 1, source=Source.LIVE)
    store.put_readings(slots.start, found.get(slots.start, {}), source=Source.ALONE)


def state_at_midnight(
    home: Household, store: Store, ledger: StandaloneLedger, day: date, source: Source
) -> DeviceState:
    """Return a home's device state at the start of a day, from `source` or else from its live readings."""
    before = ledger.calendar.slots_of(day - timedelta(days=1))
    days = store.readings(before.start, before.start + 1, source=source, home=home.home)
    days = days or store.readings(before.start, before.start + 1, source=Source.LIVE, home=home.home)
    return state_before(
        {at_s: by_home[home.home] for at_s, by_home in days.items()}, before.stop, before.step
    )
