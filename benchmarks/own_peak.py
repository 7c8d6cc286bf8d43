"""What agents save under a charge on each home's monthly peak: `python -m benchmarks.own_peak HOMES.csv`.

The measured days are moved so that the first traded day begins a month. They are billed from that day's noon
to the last day's noon, when no car is at home, and bear their share of the month's charge.
"""

import dataclasses
import json
import tempfile
import time
from calendar import monthrange
from datetime import timedelta
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Final

import numpy as np
import typer
from msgspec import UNSET
from msgspec.structs import replace

from market.agents.main_loop import close_slots, live_through, observe, plan_slot
from market.agents.saving import day_of
from market.agents.simulated import Surroundings
from market.households.devices import DeviceState, HomeCar
from market.households.household import Household
from market.households.readings import Source
from market.local_time import Ints, day_start_s
from market.simulation.replay.baselines import HomeScenario, at_tariff, by_inverter, by_one_planner
from market.simulation.replay.in_memory import SharingInMemory
from market.simulation.replay.town import DAYS_BEFORE, EXAMPLE_TARIFF, Replayed, open_town
from market.simulation.sample_homes.measurements import MeasuredDays, read_homes
from market.tariffs.charges import Peak
from market.tariffs.tariff import Tariff
from market.units import NANO, WH_PER_KWH
from wattloom import DAY_S

CHARGER_KW: Final = 11.0


def beginning_a_month(measured: MeasuredDays) -> MeasuredDays:
    """Move the days back so that the day after the agents' history is the first of a month."""
    first = measured.day + timedelta(days=DAYS_BEFORE)
    day = first.replace(day=1) - timedelta(days=DAYS_BEFORE)
    return dataclasses.replace(measured, day=day, slot_start_s=day_start_s(day, measured.zone))


class Street:
    """Measured homes under a peak charge, alone or in a sharing community."""

    def __init__(self, replayed: Replayed, peak: Peak, car: HomeCar | None, *, shares: bool) -> None:
        self._replayed, self._car, self._shares = replayed, car, shares
        calendar = replayed.town.settings.calendar
        self._days = [
            calendar.slots_of(replayed.first + timedelta(days=more)) for more in range(replayed.days)
        ]
        half_s = DAY_S // 2
        self._billed = range(self._days[0].start + half_s, self._days[-1].stop - half_s, calendar.slot_s)
        self._places = slice(half_s // calendar.slot_s, -half_s // calendar.slot_s)
        self.without_charge = replace(replayed.town.stated_tariff(), peak=())
        self.with_charge = replace(self.without_charge, peak=(peak,))
        share = Decimal(replayed.days - 1) / monthrange(replayed.first.year, replayed.first.month)[1]
        billed_peak = replace(peak, per_kw_month=round(peak.per_kw_month * share, 6))
        self._tariff = replace(self.without_charge, peak=(billed_peak,))
        self._prices = self._tariff.prices(self._billed)

    def _town(self) -> SharingInMemory:
        return SharingInMemory(
            self._replayed, change_homes=lambda homes: [replace(home, car=self._car) for home in homes]
        )

    def by_agents(self, planned_by: Tariff) -> dict[str, float]:
        """Return the street's bill with battery wear, the mean peak, and the most that a car lacked."""
        town = self._town()
        town.ledger.tariff = planned_by
        if self._shares:
            list(town.billed_days())
        else:
            observe(town.agents, self._replayed.start_s)
            for start_s in range(self._replayed.start_s, self._days[-1].stop, self._billed.step):
                plan_slot(town.agents, start_s, are_shown=False)
                live_through(town.agents, start_s)
                close_slots(town.agents, start_s + self._billed.step)
        meters_wh = np.array([self._row(town, home, "net_wh") for home in town.homes])
        bill = sum(at_tariff(self._tariff, self._billed, meter_wh) for meter_wh in meters_wh)
        bill += sum(self._device_cost(town, home) for home in town.homes)
        if self._shares:
            shared_wh = np.minimum(meters_wh.clip(min=0).sum(axis=0), -meters_wh.clip(max=0).sum(axis=0))
            bill -= shared_wh @ (self._prices.utility - self._prices.neighbours - self._prices.feed_in) / NANO
        peaks_kw = meters_wh.max(axis=1) / WH_PER_KWH * 3600 / self._billed.step
        figures = {"bill": bill, "mean_peak_kw": peaks_kw.mean()}
        if self._car is not None:
            figures["lacked_kwh"] = max(self._lacked_kwh(town, home) for home in town.homes)
        return {name: round(float(value), 2) for name, value in figures.items()}

    def baselines(self) -> dict[str, float]:
        """Return the bill with devices in their normal mode and no sharing, and that of a planner."""
        homes = []
        for home in self._town().homes:
            load_wh, sun_wh = self._replayed.houses.measured_in(home, self._billed)
            around = Surroundings(self._billed, self._replayed.measured.zone, load_wh, sun_wh)
            homes.append(HomeScenario(home, around, DeviceState()))
        groups = [homes] if self._shares else [[home] for home in homes]
        planned = sum(by_one_planner(self._tariff, group)[0].total for group in groups)
        # A plan's cost leaves out the charge on the tariff's minimum, which no plan can change.
        least = at_tariff(self._tariff, self._billed, np.zeros(len(self._billed), dtype=np.int64))
        return {
            "normal_mode_alone": round(sum(by_inverter(self._tariff, home).total for home in homes), 2),
            "planner": round(planned + len(homes) * least, 2),
        }

    def _row(self, town: SharingInMemory, home: Household, name: str) -> Ints:
        """Return a row of a home's readings in the billed slots."""
        days = [day_of(home, town.store, slots, Source.LIVE) for slots in self._days]
        return np.concatenate([getattr(day, name) for day in days])[self._places]

    def _device_cost(self, town: SharingInMemory, home: Household) -> float:
        """Return the battery's wear, less what battery and car have gained, at the lowest price."""
        wear = gained_wh = 0.0
        if home.battery is not None:
            wear = home.battery.wear_per_kwh * np.abs(self._row(town, home, "battery_wh")).sum() / WH_PER_KWH
            stored_wh = self._row(town, home, "stored_wh")
            gained_wh += stored_wh[-1] - stored_wh[0]
        if home.car is not None:
            needed_wh = (len(self._days) - 1) * home.car.need_kwh * WH_PER_KWH
            gained_wh += self._row(town, home, "steered_wh").sum() - needed_wh
        return float(wear - gained_wh * self._prices.utility.min() / NANO)

    def _lacked_kwh(self, town: SharingInMemory, home: Household) -> float:
        assert home.car is not None
        taken_wh = self._row(town, home, "car_wh").reshape(len(self._days) - 1, -1).max(axis=1)
        return max(home.car.need_kwh - float(taken_wh.min()) / WH_PER_KWH, 0.0)


def main(
    data: Annotated[Path, typer.Argument(help="Meter file; its first 8 days are the agents' history.")],
    days: Annotated[int, typer.Option(min=2, max=28, help="Number of days to run.")] = 21,
    homes: Annotated[int, typer.Option(min=2, help="Maximum number of homes.")] = 50,
    tariff: Annotated[str, typer.Option(help="Tariff file or published tariff.")] = str(EXAMPLE_TARIFF),
    per_kw: Annotated[float, typer.Option(min=0, max=100, help="Price of a kW for a month.")] = 3.37,
    least_kw: Annotated[float, typer.Option(min=0, max=100, help="Lowest power that is billed.")] = 2.5,
    car_kwh: Annotated[float, typer.Option(min=0, max=100, help="Each car's daily need; 0: no cars.")] = 0,
    min_power_kw: Annotated[float, typer.Option(min=0, max=CHARGER_KW, help="A charger's minimum.")] = 0,
    sharing: Annotated[bool, typer.Option(help="Let the homes share energy in a market.")] = False,
) -> None:
    """Print the figures as JSON: of agents that know the charge, of agents that ignore it, and baselines."""
    measured = beginning_a_month(read_homes(data, days=DAYS_BEFORE + days, leave_out_gaps=True))
    peak = Peak(name="Peak", per_kw_month=Decimal(f"{per_kw:.4f}"), least_kw=Decimal(f"{least_kw:.3f}"))
    car = None
    if car_kwh:
        car = HomeCar(need_kwh=car_kwh, power_kw=CHARGER_KW, min_power_kw=min_power_kw or UNSET)
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        replayed = open_town(Path(scratch) / "town", measured, days=days, tariff=tariff, most_homes=homes)
        street = Street(replayed, peak, car, shares=sharing)
        figures = {
            "agents": street.by_agents(street.with_charge),
            "ignoring_the_charge": street.by_agents(street.without_charge),
            **street.baselines(),
        }
    print(json.dumps(figures | {"cpu_s": round(time.process_time())}))


if __name__ == "__main__":
    typer.run(main)
