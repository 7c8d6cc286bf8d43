"""The cost of cooling with an agent and with a thermostat: `python -m benchmarks.cooling HOMES WEATHER`.

The first week of ten measured homes is repeated, and its last repetition counts. Each home gets a random
house that the agent's model does not describe exactly. Agents plan alone, and know only their own readings.
Each home's thermostat is set so that its rooms have the same mean temperature as with the agent.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Final, NamedTuple

import numpy as np
import typer
from msgspec.structs import replace
from scipy.optimize import brentq

from market.agents.agent import Agent
from market.agents.ledger import StandaloneLedger
from market.agents.main_loop import close_slots, live_through, observe, plan_slot
from market.agents.ports import SetPoints
from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.simulated_house import TwoMassHouse
from market.agents.store import MemoryStore
from market.homes.checks import FloatArray
from market.households.cooling import Comfort, Cooling
from market.households.devices import HeatPump
from market.households.household import Household
from market.local_time import SlotCalendar
from market.simulation.replay.town import EXAMPLE_TARIFF
from market.simulation.sample_homes.measurements import read_homes, read_weather
from market.tariffs.files import read_tariff
from market.units import WH_PER_KWH, to_wh
from wattloom.terminal import show_table

BAND: Final = Cooling()


class Week(NamedTuple):
    """One home's last week: what the heat pump added to its bill, its energy, and the room temperatures."""

    cost: float
    kwh: float
    indoor_c: FloatArray


@dataclass
class CooledHome:
    """A simulated home that records its meter and its true room temperature after each slot."""

    household: Household
    around: Surroundings
    seed: int

    def __post_init__(self) -> None:
        pump = self.household.heat_pump or HeatPump()
        self.house = TwoMassHouse.drawn(pump.usual_c(is_cooling=bool(pump.cooling)), seed=self.seed)
        start_s = self.around.starts.start
        self.devices = SimulatedDevices(self.household, self.around, at_s=start_s, house=self.house)
        self.slots: list[tuple[int, float]] = []

    def note_slot(self) -> None:
        """Record the slot that has just ended."""
        self.slots.append((self.devices.counted_wh, self.house.indoor_c))

    def last_week(self, ledger: StandaloneLedger) -> Week:
        """Return the figures of the last seven days."""
        count = 7 * 86_400 // self.around.starts.step
        [tariff] = ledger.tariffs([self.household], self.around.starts[-count:])
        net_wh, indoor_c = np.array(self.slots[-count:]).T
        uncooled_wh = np.subtract(self.around.load_wh, self.around.sun_wh)[-count:]
        cooled, uncooled = (
            np.maximum(wh, 0) @ tariff.energy_prices(count) + np.minimum(wh, 0) @ tariff.feed_in_prices(count)
            for wh in (net_wh, uncooled_wh)
        )
        return Week(
            float(cooled - uncooled) / WH_PER_KWH, (net_wh - uncooled_wh).sum() / WH_PER_KWH, indoor_c
        )


def with_agents(homes: Sequence[CooledHome], ledger: StandaloneLedger) -> list[Week]:
    """Let agents steer the homes through all slots."""
    store = MemoryStore(each.household for each in homes)
    starts = homes[0].around.starts
    agents = [Agent(each.household, ledger, store, each.devices) for each in homes]
    observe(agents, starts.start)
    for start_s in starts:
        plan_slot(agents, start_s, are_shown=False)
        live_through(agents, start_s)
        close_slots(agents, start_s + starts.step)
        for home in homes:
            home.note_slot()
    return [each.last_week(ledger) for each in homes]


def with_thermostat(like: CooledHome, ledger: StandaloneLedger, mean_c: float) -> Week:
    """Return the week of the same home with the constant target that gives a mean room temperature."""

    def week_at(target_c: float) -> Week:
        home = CooledHome(like.household, like.around, like.seed)
        starts = like.around.starts
        home.devices.apply(SetPoints(until_s=starts.stop, heat_pump_c=target_c))
        for start_s in starts:
            home.devices.read(start_s + starts.step)
            home.note_slot()
        return home.last_week(ledger)

    return week_at(brentq(lambda target_c: week_at(target_c).indoor_c.mean() - mean_c, 15, 30, xtol=0.002))


def compare(arounds: Sequence[Surroundings], pump: HeatPump, *, learns: bool) -> dict[str, dict[str, float]]:
    """Return the figures of all homes together, with agents and with thermostats."""
    starts = arounds[0].starts
    ledger = StandaloneLedger(SlotCalendar(arounds[0].zone, starts.step), read_tariff(EXAMPLE_TARIFF))
    homes = [
        CooledHome(
            Household(home=f"home{seed}", meter=str(seed), heat_pump=pump, learns_house=learns), around, seed
        )
        for seed, around in enumerate(arounds)
    ]
    steered = with_agents(homes, ledger)
    plain = [
        with_thermostat(home, ledger, week.indoor_c.mean()) for home, week in zip(homes, steered, strict=True)
    ]
    slot_h = starts.step / 3600
    return {"agent": _figures(steered, pump, slot_h), "thermostat": _figures(plain, pump, slot_h)}


def _figures(weeks: Sequence[Week], pump: HeatPump, slot_h: float) -> dict[str, float]:
    band = pump.cooling or pump
    indoor_c = np.array([each.indoor_c for each in weeks])
    return {
        "cost": sum(each.cost for each in weeks),
        "kWh": sum(each.kwh for each in weeks),
        "mean °C": indoor_c.mean(),
        "K from preferred": np.abs(indoor_c - (band.preferred_c or band.low_c)).mean(),
        "hours too warm": slot_h * (indoor_c > band.high_c).sum(),
        "hours too cold": slot_h * (indoor_c < band.low_c).sum(),
    }


def repeated_week(homes_file: Path, weather_file: Path, *, weeks: int, warmer_k: float) -> list[Surroundings]:
    """Return the surroundings of the first ten homes, moved to the time of the example tariff.

    The sun on the windows follows the homes' total generation.
    """
    measured = read_homes(homes_file, days=7)
    zone = read_tariff(EXAMPLE_TARIFF).zone
    slots, slot_s, homes = measured.slots, measured.slot_s, measured.homes[:10]
    weather = read_weather(weather_file, slot_start_s=measured.slot_start_s, slots=slots, slot_s=slot_s)
    first_s = SlotCalendar(zone, slot_s).slots_of(measured.day.replace(year=2026)).start
    starts = range(first_s, first_s + weeks * slots * slot_s, slot_s)
    sun_kwh = np.sum([each.pv_kwh for each in homes], axis=0)
    outside = weather.temp_c + warmer_k, sun_kwh / max(sun_kwh.max(), 1e-9)
    rows = ((to_wh(each.load_kwh), to_wh(each.pv_kwh), *outside) for each in homes)
    return [Surroundings(starts, zone, *(np.tile(row, weeks) for row in each)) for each in rows]


def main(
    homes: Annotated[Path, typer.Argument(help="Meter file with at least a week of load and generation.")],
    weather: Annotated[Path, typer.Argument(help="File with the outdoor temperatures of that week.")],
    *,
    weeks: Annotated[int, typer.Option(min=1, help="How often the week is repeated.")] = 3,
    comfort: Annotated[list[Comfort] | None, typer.Option(help="A choice to measure; default: all.")] = None,
    learn: Annotated[bool, typer.Option(help="Whether the agents learn their houses.")] = True,
    warmer_k: Annotated[float, typer.Option(help="Added to the outdoor temperatures.")] = 0.0,
) -> None:
    """Print the cost and the comfort of cooling for each comfort choice."""
    arounds = repeated_week(homes, weather, weeks=weeks, warmer_k=warmer_k)
    rows = []
    for choice in comfort or Comfort:
        pump = HeatPump(cooling=replace(BAND, comfort=choice))
        for control, figures in compare(arounds, pump, learns=learn).items():
            rows.append([choice.value, control, *(round(float(value), 2) for value in figures.values())])
    show_table(["comfort", "control", *figures], rows)


if __name__ == "__main__":
    typer.run(main)
