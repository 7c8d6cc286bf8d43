"""What measured homes save, month by month: `python -m benchmarks.savings HOMES.csv --days 357`.

The market is that of `market.simulation.replay.in_memory`, and the baselines are those of
`wattloom market replay`.
"""

import json
import math
import tempfile
import time
from collections.abc import Iterator, Sequence
from datetime import date, timedelta
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Annotated, Final

import numpy as np
import typer
from msgspec.structs import replace
from numpy.lib.stride_tricks import sliding_window_view

from benchmarks.simulated_forecast import simulated_forecast
from chaincode.transactive.grid_records import Window
from market.agents.ledger import StandaloneLedger
from market.agents.ports import SetPoints, Telemetry
from market.agents.saving import day_of
from market.agents.simulated import SimulatedDevices, Surroundings
from market.devices.budgets import Budgets
from market.devices.links import BATTERY, DeviceTraits
from market.homes.checks import FloatArray
from market.households.consent import WITH_BALANCE
from market.households.household import Household
from market.households.readings import Source
from market.local_time import Ints
from market.simulation.replay.in_memory import SharingInMemory
from market.simulation.replay.result import TownResult, by_month, month_result
from market.simulation.replay.town import BATTERY as HOME_BATTERY
from market.simulation.replay.town import EXAMPLE_TARIFF, Replayed, open_town
from market.units import WH_PER_KWH, to_wh
from wattloom import DAY_S

SPAN_DAYS: Final = 21
"""Peaks are also compared within each span of so many days, because one day's peak can hide all others."""

RESTLESS_S: Final = 300
RESTLESS_SHAPES: Final = (2.0, 16.0)
"""Of gamma distributions: within a slot, use varies by 70 % and sun by 25 %, anew every five minutes."""


class BudgetedDevices(SimulatedDevices):
    """Simulated devices behind the guard's budget of writes; `writes` counts the battery's commands."""

    def __init__(self, home: Household, around: Surroundings, *, at_s: int, per_day: int) -> None:
        super().__init__(home, around, at_s=at_s)
        self._budgets = Budgets(None, 1.0)
        self._traits = {BATTERY: DeviceTraits(writes_per_day=per_day)}
        self._now = super().read(at_s)
        self.writes = 0

    def read(self, at_s: int) -> Telemetry:
        """Return the telemetry, and keep it for the budget."""
        self._now = replace(super().read(at_s), budgeted=(BATTERY,))
        return self._now

    def apply(self, set_points: SetPoints) -> None:
        """Obey the set points that the budget can afford."""
        afforded = self._budgets.afford(set_points, self._points, self._now, self._home, self._traits)
        self._budgets.spend(self._now.at_s, self._points, afforded, self._traits, stores=False)
        self.writes += afforded.battery_w != self._points.battery_w
        super().apply(afforded)


def _restless(energy_wh: Ints, parts: int, shape: float, chance: np.random.Generator) -> Ints:
    """Split each slot's energy into uneven parts."""
    shares = np.cumsum(chance.dirichlet([shape] * parts, size=energy_wh.size), axis=1)
    return np.diff(np.rint(shares * energy_wh[:, None]), prepend=0).astype(np.int64).ravel()


def _with_consent(homes: Sequence[Household], percent: int) -> list[Household]:
    """Let a share of the homes follow the live balance, first those with a battery, as they are asked."""
    asked = sorted(homes, key=lambda home: home.battery is None)
    consenting = {home.home for home in asked[: round(len(homes) * percent / 100)]}
    return [replace(home, consents=WITH_BALANCE) if home.home in consenting else home for home in homes]


def replace_devices(town: SharingInMemory, *, restless: bool, writes_per_day: int | None = None) -> None:
    """Give a town's homes noise within each slot, or a budget of writes for their batteries."""
    measured, start_s = town.replayed.measured, town.replayed.start_s
    starts = measured.starts()
    energy = {home.home_id: (to_wh(home.load_kwh), to_wh(home.pv_kwh)) for home in measured.homes}
    if restless:
        town.ticks = measured.slot_s // RESTLESS_S
        starts = range(starts.start, starts.stop, RESTLESS_S)
        chance = np.random.default_rng(0)
        for meter, both in energy.items():
            load, sun = map(partial(_restless, chance=chance), both, [town.ticks] * 2, RESTLESS_SHAPES)
            energy[meter] = load, sun
    for agent in town.agents:
        home = agent.household
        around = Surroundings(starts, measured.zone, *(wh.tolist() for wh in energy[home.meter]))
        if writes_per_day is not None and home.battery is not None:
            agent.devices = BudgetedDevices(home, around, at_s=start_s, per_day=writes_per_day)
        elif restless and agent.devices is not None:
            agent.devices = SimulatedDevices(home, around, at_s=start_s)


def street_peaks_kw(town: SharingInMemory) -> dict[str, dict[str, float]]:
    """Return the street's draw in its highest slot, and the mean of its highest 1 % of slots.

    Both are given for the market, for the same batteries acting alone, and for homes without batteries.
    """
    draws_wh: dict[str, list[Ints]] = {"market": [], "alone": [], "no_batteries": []}
    for number in range(town.replayed.days):
        slots = town.settings.slots_of(town.replayed.first + timedelta(days=number))
        needs_wh = [np.subtract(*town.replayed.houses.measured_in(home, slots)) for home in town.homes]
        lived = [day_of(home, town.store, slots, Source.LIVE) for home in town.homes]
        pairs = zip(lived, needs_wh, strict=True)
        meters_wh = [np.array(day.net_wh) if day else need_wh for day, need_wh in pairs]
        draws_wh["market"].append(np.sum(meters_wh, axis=0))
        alone_wh = [town.day_alone(home, slots).metered_wh for home in town.homes]
        draws_wh["alone"].append(np.sum(alone_wh, axis=0))
        draws_wh["no_batteries"].append(np.sum(needs_wh, axis=0))
    found = {}
    for way, days_wh in draws_wh.items():
        rising_kw = np.sort(np.concatenate(days_wh)) / WH_PER_KWH * 3600 / town.settings.slot_s
        top_kw = rising_kw[-math.ceil(rising_kw.size / 100) :]
        found[way] = {"highest": round(float(top_kw[-1]), 2), "top_percent": round(float(top_kw.mean()), 2)}
    return found


class TownInMemory(SharingInMemory):
    """A sharing market in memory, with the variations and figures of this benchmark; see `main`."""

    def __init__(
        self,
        replayed: Replayed,
        *,
        resale: bool = False,
        live_balance: bool = False,
        consent_percent: int = 100,
        restless: bool = False,
        may_raise_peak: bool = False,
        modes_only: bool = False,
        writes_per_day: int | None = None,
        limits: Sequence[Window] = (),
    ) -> None:
        def change_homes(homes: list[Household]) -> list[Household]:
            homes = _with_consent(homes, consent_percent if live_balance else 0)
            if not modes_only:
                return homes
            return [
                replace(home, battery=home.battery and replace(home.battery, modes_only=True))
                for home in homes
            ]

        super().__init__(replayed, resale=resale, change_homes=change_homes)
        self.ledger.windows = limits
        self.keeps_peak = not may_raise_peak
        replace_devices(self, restless=restless, writes_per_day=writes_per_day)

    def months(self, alone_as: "TownInMemory | None" = None) -> Iterator[tuple[date, TownResult]]:
        """Live through all days; yield the first day and the result of each calendar month.

        The homes' days alone are taken from `alone_as`, if a town of the same homes has lived them before.
        """
        known = {} if alone_as is None else alone_as.store.readings(0, 2**62, source=Source.ALONE)
        for start_s, told in known.items():
            self.store.put_readings(start_s, told, source=Source.ALONE)
        alone = StandaloneLedger(self.ledger.calendar, self.ledger.tariff)
        billed_days = self.billed_days(also_alone=not known)
        for days in by_month(self.replayed.first, self.replayed.days):
            billed = [bill for _, bills in islice(billed_days, len(days)) for bill in bills]
            yield days[0], month_result(self.homes, alone, self.store, days, billed)

    def flows_kw(self) -> dict[str, FloatArray]:
        """Return the community's import less export in each slot so far, in the market and alone."""
        first_s = self.settings.slots_of(self.replayed.first).start
        found = {}
        lived = self.store.readings(first_s, 2**62, source=Source.LIVE)
        for way, source in (("market", Source.LIVE), ("alone", Source.ALONE)):
            days = self.store.readings(first_s, 2**62, source=source)
            net_wh = [
                np.sum([each.net_wh for each in (told | days.get(start_s, {})).values()], axis=0)
                for start_s, told in lived.items()
            ]
            found[way] = np.concatenate(net_wh) * 3600 / WH_PER_KWH / self.settings.slot_s
        return found

    def peaks_kw(self) -> dict[str, tuple[float, float]]:
        """Return the community's highest draw and feed-in in a slot so far, in the market and alone."""
        flows = self.flows_kw().items()
        return {way: (round(float(kw.max()), 1), round(-float(kw.min()), 1)) for way, kw in flows}

    def writes_per_day(self) -> float:
        """Return the mean number of commands a day to a battery with a budget."""
        writes = [each.devices.writes for each in self.agents if isinstance(each.devices, BudgetedDevices)]
        return round(sum(writes) / max(len(writes), 1) / self.replayed.days, 1)


def figures(name: str, result: TownResult) -> dict[str, object]:
    """Return the line that is printed of a month, or of all."""
    return {
        "of": name,
        "days": result.billed,
        "cost_with_wear": {way: round(cost.total, 2) for way, cost in result.ways.items()},
        "paid": round(float(result.paid.sum()), 2),
        "rebate": round(float(result.rebate.sum()), 2),
        "kept_percent": round(100 * result.kept, 1),
        "kept_by_sharing_percent": round(100 * result.kept_by("sharing"), 1),
        "saved_by_home": result.saved.round(2).tolist(),
        "cpu_s": round(time.process_time()),
    }


def summary(name: str, town: TownInMemory, months: Sequence[TownResult]) -> dict[str, object]:
    """Return the line that is printed of all months of a run."""
    flows_kw = town.flows_kw()
    span = min(SPAN_DAYS * DAY_S // town.settings.slot_s, len(flows_kw["alone"]))
    market_kw, alone_kw = (
        sliding_window_view(flows_kw[way], span)[:: DAY_S // town.settings.slot_s].max(axis=1)
        for way in ("market", "alone")
    )
    ratios = market_kw / np.maximum(alone_kw, 1e-3)
    return figures(name, TownResult.of(months)) | {
        "peak_ratio_of_worst_span": round(float(ratios.max()), 3),
        "spans_above_1_02": [int((ratios > 1.02).sum()), len(ratios)],
        "worst_home_month": round(min(float(month.saved.min()) for month in months), 2),
        "peak_draw_and_feed_in_kw": town.peaks_kw(),
        "street_peaks_kw": street_peaks_kw(town),
    }


def main(
    data: Annotated[Path, typer.Argument(help="Meter file; its first 8 days are the agents' history.")],
    days: Annotated[int, typer.Option(min=1, help="Number of days to trade.")] = 22,
    homes: Annotated[int, typer.Option(min=2, help="Maximum number of homes.")] = 50,
    tariff: Annotated[str, typer.Option(help="Tariff file or published tariff.")] = str(EXAMPLE_TARIFF),
    resale: Annotated[bool, typer.Option(help="Let batteries sell what they have bought.")] = False,
    live_balance: Annotated[bool, typer.Option(help="Let all homes follow the live balance.")] = False,
    consent_percent: Annotated[
        list[int] | None,
        typer.Option(
            min=1,
            max=100,
            help="Live the days again with this share of the homes in the live balance, first those with "
            "batteries; repeat it for more.",
        ),
    ] = None,
    restless: Annotated[
        bool,
        typer.Option(help="Add noise within each slot, and steer by readings that are five minutes old."),
    ] = False,
    may_raise_peak: Annotated[bool, typer.Option(help="Plan without the peak rule.")] = False,
    modes_only: Annotated[bool, typer.Option(help="Give batteries only normal, hold and charge.")] = False,
    writes_per_day: Annotated[
        list[int] | None,
        typer.Option(
            min=2, help="Live the days again with this budget for each battery; repeat it for more."
        ),
    ] = None,
    solar_skill: Annotated[
        list[float] | None,
        typer.Option(
            min=0,
            max=1,
            help="Live the days again with a simulated solar forecast for the area, whose mean square error "
            "is lower by this share than that of repeating yesterday; repeat it for more.",
        ),
    ] = None,
    battery_kwh: Annotated[
        float, typer.Option(min=0, help="Battery of each solar home; 0 for none.")
    ] = HOME_BATTERY.capacity_kwh,
) -> None:
    """Print a line of JSON for each month, and one for all of them, and one for each further run."""
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        replayed = open_town(
            Path(scratch) / "town", data, days=days, tariff=tariff, most_homes=homes, battery_kwh=battery_kwh
        )
        make_town = partial(
            TownInMemory,
            replayed,
            resale=resale,
            live_balance=live_balance,
            restless=restless,
            may_raise_peak=may_raise_peak,
            modes_only=modes_only,
        )
        town = make_town()
        months = []
        for first, result in town.months():
            months.append(result)
            print(json.dumps(figures(f"{first:%Y-%m}", result)), flush=True)
        print(json.dumps(summary("all", town, months)), flush=True)
        for percent in consent_percent or ():
            following = make_town(live_balance=True, consent_percent=percent)
            months = [each for _, each in following.months(alone_as=town)]
            print(json.dumps(summary(f"consent {percent} %", following, months)), flush=True)
        for skill in solar_skill or ():
            informed = make_town()
            area = simulated_forecast(replayed.measured, skill=skill)
            for agent in informed.agents:
                agent.area_sun = area
            months = [each for _, each in informed.months(alone_as=town)]
            print(json.dumps(summary(f"simulated solar skill {skill}", informed, months)), flush=True)
        for budget in writes_per_day or ():
            frugal = make_town(writes_per_day=budget)
            result = TownResult.of([each for _, each in frugal.months(alone_as=town)])
            writes = {"writes_per_day": frugal.writes_per_day()}
            print(json.dumps(figures(f"budget {budget}", result) | writes), flush=True)


if __name__ == "__main__":
    typer.run(main)
