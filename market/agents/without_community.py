"""Simulate a home's day without its community: the same agent, with simulated devices and no neighbours.

The simulation uses the real home's load, sun and forecasts. Its devices start from its own previous day.
"""

import dataclasses
import math
from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.bounds import CONNECTION_KW
from market.agents.forecast.forecasts import HISTORY_DAYS
from market.agents.forecast.history import state_before
from market.agents.ledger import NoCommunity, StandaloneLedger
from market.agents.main_loop import AHEAD_S, close_slots, live_through, observe, plan_slot
from market.agents.saving import day_of, days_of
from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.store import MemoryStore, Store
from market.homes.home import SlotTariff
from market.households.devices import DeviceState
from market.households.household import Household
from market.households.readings import Reading, Source
from wattloom.processes import check_stop

HOMES_PER_TASK: Final = 64
"""The most homes that are simulated together. A slot's plans may have to wait for one such task."""

_LARGEST_HOME: Final = Household(home="largest", meter="", connection_kw=CONNECTION_KW[1])


@dataclasses.dataclass(slots=True)
class DayPrices(NoCommunity):
    """A `Ledger` port that holds the prices for each plan of one day. Unlike a tariff, it needs no files."""

    by_start: Mapping[int, SlotTariff]
    resale: bool
    services: None = None

    @classmethod
    def of(cls, ledger: StandaloneLedger, slots: range) -> "DayPrices":
        """Return the prices for the plans that begin in these slots. May raise `TariffError`."""
        horizons = (range(start_s, start_s + AHEAD_S, slots.step) for start_s in slots)
        by_start = {starts.start: ledger.tariffs([_LARGEST_HOME], starts)[0] for starts in horizons}
        return cls(ledger.calendar, by_start, ledger.resale)

    def tariffs(self, homes: Sequence[Household], starts: range, /) -> list[SlotTariff]:
        """Return each home's prices in the slots of a plan."""
        prices = self.by_start[starts.start]
        by_limit = {
            kw: dataclasses.replace(prices, grid_limit_kw=kw, peak_so_far_kw=min(prices.peak_so_far_kw, kw))
            for kw in {home.connection_kw for home in homes}
        }
        return [by_limit[home.connection_kw] for home in homes]


class HomeDay(NamedTuple):
    """A home's real day, its simulated devices at midnight, and its earlier readings by source and day."""

    home: Household
    real: Reading
    state: DeviceState
    history: dict[tuple[Source, int], Reading]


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
    slots = ledger.calendar.slots_of(day)
    for some in flexible_batches(homes):
        check_stop()
        if days := read_days(some, ledger, store, day):
            simulated = simulate_alone(days, DayPrices.of(ledger, slots), slots, uses_batches=uses_batches)
            save_alone(days, simulated, store, slots)


def flexible_batches(homes: Sequence[Household]) -> list[list[Household]]:
    """Split the homes with something to steer into batches of about the same size."""
    flexible = [home for home in homes if home.is_flexible]
    count = math.ceil(len(flexible) / HOMES_PER_TASK)
    return [
        flexible[len(flexible) * number // count : len(flexible) * (number + 1) // count]
        for number in range(count)
    ]


def read_days(homes: Sequence[Household], ledger: StandaloneLedger, store: Store, day: date) -> list[HomeDay]:
    """Read the inputs of `simulate_alone`, for the homes whose telemetry of the day is complete."""
    slots = ledger.calendar.slots_of(day)
    days = {
        home.home: HomeDay(home, real, state_at_midnight(home, store, ledger, day, Source.ALONE), {})
        for home in homes
        if (real := day_of(home, store, slots, Source.LIVE))
    }
    first_s = ledger.calendar.slots_of(day - timedelta(days=HISTORY_DAYS)).start
    if ledger.tariff.peak:  # the simulated home begins the day with the real one's peak of the month
        first_s = min(first_s, ledger.calendar.slots_of(day.replace(day=1)).start)
    for source in (Source.LIVE, Source.METER, Source.FEED_IN_METER, Source.BILLED) if days else ():
        for start_s, by_home in store.readings(first_s, slots.start, source=source, homes=list(days)).items():
            for name, reading in by_home.items():
                days[name].history[source, start_s] = reading
    return list(days.values())


def simulate_alone(
    days: Sequence[HomeDay], prices: DayPrices, slots: range, *, uses_batches: bool = True
) -> list[Reading | None]:
    """Return each home's simulated day. This is a pure function."""
    # The simulated house is the average one, so a model learned of the real house would not fit it.
    homes = [replace(day.home, learns_house=UNSET) for day in days]
    memory = MemoryStore(homes)
    agents = []
    for home, (_, real, state, history) in zip(homes, days, strict=True):
        for (source, start_s), reading in history.items():
            memory.put_readings(start_s, {home.home: reading}, source=source)
        outdoor_c = real.outdoor_c if len(real.outdoor_c) == len(slots) else None
        around = Surroundings(slots, prices.calendar.zone, real.unsteered_wh, real.sun_wh, outdoor_c)
        is_cooling = 2 * sum(real.is_cooling) > len(slots)
        devices = SimulatedDevices(home, around, state=state, at_s=slots.start, is_cooling=is_cooling)
        agents.append(Agent(home, prices, memory, devices, uses_batches=uses_batches))
    observe(agents, slots.start)
    for start_s in slots:
        plan_slot(agents, start_s, are_shown=False)
        live_through(agents, start_s)
        close_slots(agents, start_s + slots.step)
    found = memory.readings(slots.start, slots.start + 1, source=Source.LIVE).get(slots.start, {})
    return [found.get(home.home) for home in homes]


def save_alone(
    days: Sequence[HomeDay], simulated: Sequence[Reading | None], store: Store, slots: range
) -> None:
    """Store simulated days, except for homes whose real day was erased during the simulation."""
    names = [day.home.home for day in days]
    present = days_of(names, store, slots, Source.LIVE)
    readings = {
        name: reading for name, reading in zip(names, simulated, strict=True) if reading and name in present
    }
    store.put_readings(slots.start, readings, source=Source.ALONE)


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
