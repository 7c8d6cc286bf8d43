"""What one home gains by lying to the sessions: `python -m benchmarks.false_forecasts HOMES.csv`.

The liar is the home that uses most, of those with a battery and of those without. It steers by its true
forecasts. All other homes are honest.
"""

import asyncio
import dataclasses
import json
import tempfile
from datetime import date, timedelta
from pathlib import Path
from typing import Annotated, NamedTuple

import numpy as np
import typer
from msgspec.structs import replace

from benchmarks.savings import TownInMemory
from market.agents.agent import Agent
from market.agents.main_loop import observe
from market.agents.saving import day_of, wear_nano
from market.homes.checks import FloatArray
from market.homes.devices.loads_and_renewables import MustRun, Renewable
from market.homes.home import Home
from market.households.devices import DeviceState
from market.households.readings import Source
from market.simulation.replay.town import EXAMPLE_TARIFF, Replayed, open_town
from market.units import NANO


class Lie(NamedTuple):
    """The factors by which a home misstates use and sun; whether its battery resells against the rule."""

    use: float = 1.0
    sun: float = 1.0
    resells: bool = False


OF_ANY_HOME = (Lie(use=0.0), Lie(use=0.5), Lie(use=2.0))
WITH_A_BATTERY = (*OF_ANY_HOME, Lie(sun=0.5), Lie(sun=2.0), Lie(resells=True))


class Reseller(Agent):
    """An agent that takes all stored energy for its own sun."""

    def state(self, before: DeviceState, start_s: int) -> DeviceState:
        """Return the devices as they are, but for that."""
        found = super().state(before, start_s)
        return replace(found, own_sun_wh=found.stored_wh)


class TownWithLiar(TownInMemory):
    """A town in which the home of one row lies."""

    def __init__(self, replayed: Replayed, row: int, lie: Lie) -> None:
        super().__init__(replayed, may_raise_peak=True)
        self.row = row
        self.lie = lie
        if lie.resells:
            self.agents[row] = Reseller(self.homes[row], self.ledger, self.store, self.agents[row].devices)

    def problems(self, day: date, at_s: int) -> list[Home]:
        """Return what homes tell the session of a day."""
        homes = super().problems(day, at_s)
        true, lie = homes[self.row], self.lie
        use, sun, *steered = true.devices
        if not isinstance(use, MustRun) or not isinstance(sun, Renewable):
            raise TypeError("a home's problem begins with its use and its sun")
        most_kwh = true.tariff.grid_limit_kw * true.setting.slot_h
        use_kwh = np.minimum(lie.use * use.load_kwh, most_kwh)
        sun_kwh = lie.sun * sun.available_kwh
        own_sun = true.own_sun and dataclasses.replace(true.own_sun, net_kwh=use_kwh - sun_kwh)
        homes[self.row] = dataclasses.replace(
            true,
            devices=(MustRun(use_kwh), dataclasses.replace(sun, available_kwh=sun_kwh), *steered),
            own_sun=None if lie.resells else own_sun,
        )
        return homes

    def costs(self) -> FloatArray:
        """Live through all days; return each home's bills and battery wear, (N,)."""
        first = self.replayed.first
        nano = np.zeros(len(self.homes))
        observe(self.agents, self.replayed.start_s)
        asyncio.run(self._live(first - timedelta(days=1)))
        for day in (first + timedelta(days=more) for more in range(self.replayed.days)):
            asyncio.run(self._live(day))
            billed = {each.statement.home: each.bill.amount_nano for each in self._bill(day)}
            for row, home in enumerate(self.homes):
                lived = day_of(home, self.store, self.settings.slots_of(day), Source.LIVE)
                nano[row] += billed[home.home] + (wear_nano(home, lived) if lived else 0)
        return nano / NANO


def main(
    data: Annotated[Path, typer.Argument(help="Meter file; its first 8 days are the agents' history.")],
    days: Annotated[int, typer.Option(min=1, help="Number of days to trade.")] = 14,
    homes: Annotated[int, typer.Option(min=2, help="Maximum number of homes.")] = 50,
    tariff: Annotated[str, typer.Option(help="Tariff file or published tariff.")] = str(EXAMPLE_TARIFF),
) -> None:
    """Print a line of JSON for each lie: what the liar gains, and what all others gain together."""
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        replayed = open_town(Path(scratch) / "town", data, days=days, tariff=tariff, most_homes=homes)
        town = TownWithLiar(replayed, 0, Lie())
        honest = town.costs()
        used = {each.home_id: each.load_kwh.sum() for each in replayed.measured.homes}
        for has_battery, lies in ((True, WITH_A_BATTERY), (False, OF_ANY_HOME)):
            rows = [row for row, each in enumerate(town.homes) if bool(each.battery) == has_battery]
            for lie in lies if rows else ():
                row = max(rows, key=lambda row: used[town.homes[row].meter])
                gains = honest - TownWithLiar(replayed, row, lie).costs()
                money = {"honest": honest[row], "gain": gains[row], "others_gain": gains.sum() - gains[row]}
                rounded = {name: round(float(amount), 2) for name, amount in money.items()}
                print(json.dumps({"has_battery": has_battery} | lie._asdict() | rounded), flush=True)


if __name__ == "__main__":
    typer.run(main)
