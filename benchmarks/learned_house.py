"""What learning a house is worth: `python -m benchmarks.learned_house --houses 10`.

Agents steer simulated houses that their model does not describe, in generated weather, under the example
tariff. Each house exists twice, and one of the two agents learns. The days after the first 14 are measured.
"""

import json
from datetime import date
from typing import Annotated, Any, Final

import numpy as np
import typer
from msgspec import UNSET

from market.agents.agent import Agent
from market.agents.forecast.house_fit import AHEAD_S, FIT_DAYS, stretches_of
from market.agents.ledger import StandaloneLedger
from market.agents.main_loop import close_slots, live_through, observe, plan_slot
from market.agents.simulated import SimulatedDevices
from market.agents.simulated_house import TwoMassHouse
from market.agents.store import MemoryStore
from market.homes.checks import FloatArray
from market.households.cooling import Cooling
from market.households.devices import HeatPump
from market.households.house import HouseFit, HouseModel
from market.households.household import Household
from market.households.readings import Source
from market.local_time import SlotCalendar
from market.simulation.replay.town import EXAMPLE_TARIFF
from market.tariffs.files import read_tariff
from tests.market.agents.random_weather import surroundings
from wattloom import DAY_S

SEASONS: Final = {
    "heating": (date(2026, 1, 5), 3.0, HeatPump(power_kw=3.0)),
    "cooling": (date(2026, 7, 6), 28.0, HeatPump(power_kw=3.0, cooling=Cooling())),
}
"""The first day, the mean outdoor temperature, and the heat pump."""

NEAR_K: Final = 0.3
"""How far outside the comfort band the rooms must be for a slot to count as uncomfortable."""


def run(season: str, *, houses: int = 10, days: int = 7, slot_minutes: int = 15) -> dict[str, Any]:
    """Return the figures of a season; pairs are for the average house and for the learned one."""
    first, mean_c, pump = SEASONS[season]
    tariff = read_tariff(EXAMPLE_TARIFF)
    calendar = SlotCalendar(tariff.zone, 60 * slot_minutes)
    ledger = StandaloneLedger(calendar, tariff)
    store = MemoryStore()
    first_s = calendar.slots_of(first).start
    starts = range(first_s, first_s + (FIT_DAYS + days) * DAY_S, calendar.slot_s)
    measured = starts[FIT_DAYS * DAY_S // starts.step :]
    agents = []
    rooms = []
    usual_c = pump.usual_c(is_cooling=bool(pump.cooling))
    for learns in (False, True):
        for seed in range(houses):
            name = f"{'learning' if learns else 'average'}{seed}"
            home = Household(home=name, meter=name, heat_pump=pump, learns_house=learns or UNSET)
            rooms.append(TwoMassHouse.drawn(usual_c, seed=seed))
            around = surroundings(calendar, starts, mean_c, seed=seed)
            devices = SimulatedDevices(home, around, at_s=first_s, house=rooms[-1])
            agents.append(Agent(home, ledger, store, devices))
    observe(agents, first_s)
    true_c, fits = [], []
    for start_s in starts:
        plan_slot(agents, start_s)
        if start_s == measured.start:
            fits = [each.house for each in agents[houses:] if each.house]
        live_through(agents, start_s)
        close_slots(agents, start_s + starts.step)
        true_c.append([each.indoor_c for each in rooms])
    indoor_c = np.array(true_c[-len(measured) :]).T
    errors_k = np.array(
        [_errors_k(*each, measured) for each in zip(agents[houses:], fits, indoor_c[houses:], strict=True)]
    )
    band = pump.cooling or pump
    beyond_k = np.maximum(band.low_c - indoor_c, indoor_c - band.high_c)

    def pair(values: Any, digits: int = 2) -> list[float]:  # noqa: ANN401 - whatever NumPy takes
        return [round(float(each), digits) for each in np.reshape(values, (2, -1)).mean(axis=1)]

    return {
        "season": season,
        "verdicts": [each.verdict.value for each in fits],
        "error_k": np.sqrt((errors_k**2).mean(axis=0)).round(3).tolist(),
        "error_shares": (errors_k[:, 1] / errors_k[:, 0]).round(2).tolist(),
        "cost_per_home": pair([_cost(each, measured) for each in agents]),
        "mean_c": pair(indoor_c),
        "hours_outside_band": pair((beyond_k > NEAR_K).sum(axis=1) * starts.step / 3600, 1),
    }


def _errors_k(agent: Agent, fit: HouseFit, true_c: FloatArray, starts: range) -> list[float]:
    """Return the errors of the average and of the learned house, given the real weather and power."""
    model = fit.model or HouseModel()
    name = agent.household.home
    days = agent.store.readings(starts.start, starts.stop, source=Source.LIVE, home=name)
    own = {midnight: by_home[name] for midnight, by_home in days.items()}
    known = stretches_of(own, starts, agent.ledger.calendar.zone, full_sun_kw=model.full_sun_kw)
    ends_c = true_c[AHEAD_S // starts.step :: 3600 // starts.step]
    missed_k = [known.predicted_c(each)[:, -1] - ends_c for each in (HouseModel(), model)]
    return [float(np.sqrt(np.mean(each**2))) for each in missed_k]


def _cost(agent: Agent, starts: range) -> float:
    name = agent.household.home
    (tariff,) = agent.ledger.tariffs([agent.household], starts)
    days = agent.store.readings(starts.start, starts.stop, source=Source.LIVE, home=name)
    net_kwh = np.concatenate([days[midnight][name].net_wh for midnight in sorted(days)]) / 1_000
    prices = np.where(net_kwh > 0, tariff.energy_prices(len(starts)), tariff.feed_in_prices(len(starts)))
    return float(net_kwh @ prices)


def main(
    houses: Annotated[int, typer.Option(min=1, help="Number of different houses.")] = 10,
    days: Annotated[int, typer.Option(min=1, max=60, help="Number of measured days.")] = 7,
    slot_minutes: Annotated[int, typer.Option(help="Length of a slot: 15, 30 or 60.")] = 15,
) -> None:
    """Print the figures of a heating and of a cooling season, each as a line of JSON."""
    if slot_minutes not in (15, 30, 60):
        raise typer.BadParameter("must be 15, 30 or 60", param_hint="--slot-minutes")
    for season in SEASONS:
        print(json.dumps(run(season, houses=houses, days=days, slot_minutes=slot_minutes)), flush=True)


if __name__ == "__main__":
    typer.run(main)
