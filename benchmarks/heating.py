"""The cost of heating with an agent and with a thermostat: `python -m benchmarks.heating`.

Agents steer random houses that their model does not describe, in generated winter weather. The second of two
weeks counts. Each house's thermostat is set to give the same mean temperature as the agent.
"""

from datetime import date
from typing import Annotated

import typer

from benchmarks.cooling import compare
from market.households.cooling import Comfort
from market.households.devices import HeatPump
from market.local_time import SlotCalendar
from market.simulation.replay.town import EXAMPLE_TARIFF
from market.tariffs.files import read_tariff
from tests.market.agents.random_weather import surroundings
from wattloom import DAY_S
from wattloom.terminal import show_table


def main(houses: Annotated[int, typer.Option(min=1, help="Number of different houses.")] = 10) -> None:
    """Print the cost and the comfort of heating for each comfort choice."""
    calendar = SlotCalendar(read_tariff(EXAMPLE_TARIFF).zone, 3_600)
    first_s = calendar.slots_of(date(2026, 1, 5)).start
    starts = range(first_s, first_s + 14 * DAY_S, calendar.slot_s)
    arounds = [surroundings(calendar, starts, 3.0, seed=seed) for seed in range(houses)]
    rows = []
    for comfort in Comfort:
        pump = HeatPump(power_kw=3.0, preferred_c=21.0, comfort=comfort)
        for control, figures in compare(arounds, pump, learns=False).items():
            rows.append([comfort.value, control, *(round(float(value), 2) for value in figures.values())])
    show_table(["comfort", "control", *figures], rows)


if __name__ == "__main__":
    typer.run(main)
