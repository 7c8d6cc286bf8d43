"""Where the possible saving is lost: `python -m benchmarks.lost_saving HOMES.csv --days 357`.

The homes of `benchmarks.savings` live the same days several times, each time with a rule less or with
knowledge that no agent has. All are compared with the same days alone.
"""

import json
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import date, timedelta
from pathlib import Path
from typing import Annotated, Any, Final
from unittest import mock

import numpy as np
import typer

from benchmarks.savings import TownInMemory, figures
from market.agents.agent import CachedForecast
from market.agents.control import risk
from market.agents.forecast.area_sun import AreaSun
from market.agents.forecast.forecasts import ForecastProfile
from market.agents.forecast.history import expected_of
from market.agents.forecast.outlook import forecast_homes
from market.agents.home_problem import build_home_problem
from market.homes.checks import FloatArray
from market.simulation.replay.result import TownResult
from market.simulation.replay.town import EXAMPLE_TARIFF, Replayed, open_town
from market.transactive.hosted_plan import plan_hosted
from market.transactive.terms import masked_terms
from market.units import to_wh
from wattloom import DAY_S

FREE: Final = {"may_raise_peak": True, "resale": True}

WAYS: Final[dict[str, dict[str, Any]]] = {
    "market": {},
    "no-peak-rule": {"may_raise_peak": True},
    "free": FREE,
    "planned-again": FREE | {"again_s": 3 * 3_600},
    "live-balance": FREE | {"live_balance": True},
    "known-sun": FREE | {"knows": (False, True)},
    "known-use": FREE | {"knows": (True, False)},
    "known-both": FREE | {"knows": (True, True)},
}


@dataclass(frozen=True, slots=True, eq=False)
class Foresight(ForecastProfile):
    """A forecast in which use or sun is what will happen: (N, slots) kWh each from `first_s` on, or None."""

    true_kwh: tuple[FloatArray | None, FloatArray | None] = None, None
    first_s: int = 0

    def of(self, rows: list[int]) -> ForecastProfile:
        """Return the forecast of some of the homes."""
        use, sun = (None if each is None else each[rows] for each in self.true_kwh)
        return replace(ForecastProfile.of(self, rows), true_kwh=(use, sun))  # type: ignore[call-arg]

    def at(self, starts: range, area: AreaSun | None = None) -> tuple[FloatArray, FloatArray]:
        """Return use and sun in the slots."""
        places = (np.array(starts) - self.first_s) // starts.step
        use, sun = (
            expected if true is None else np.take(true, places, axis=1, mode="clip")
            for expected, true in zip(ForecastProfile.at(self, starts, area), self.true_kwh, strict=True)
        )
        return use, sun


class WiserTown(TownInMemory):
    """A town whose agents know use or sun beforehand, or plan together again every `again_s`."""

    def __init__(
        self, replayed: Replayed, *, knows: tuple[bool, bool] = (False, False), again_s: int = 0, **how: bool
    ) -> None:
        super().__init__(replayed, writes_per_day=None, limits=(), **how)
        measured = {each.home_id: (each.load_kwh, each.pv_kwh) for each in replayed.measured.homes}
        use, sun = np.array([measured[each.meter] for each in self.homes]).swapaxes(0, 1)
        self._true_kwh = (use if knows[0] else None, sun if knows[1] else None)
        self._again_s = again_s

    def months(self, alone_as: TownInMemory | None = None) -> Iterator[tuple[date, TownResult]]:
        """Replay the months. Agents allow for no error in what they know."""
        use, sun = (
            shares if true is None else np.ones_like(shares)
            for shares, true in zip((risk.LOAD_SHARES, risk.SUN_SHARES), self._true_kwh, strict=True)
        )
        with mock.patch.multiple(risk, LOAD_SHARES=use, SUN_SHARES=sun):
            yield from super().months(alone_as)

    def before_slot(self, day: date, start_s: int) -> None:
        """Hand the agents their knowledge, or a new joint plan."""
        learned = self.agents[0].learned
        if any(each is not None for each in self._true_kwh) and (learned is None or learned.day != day):
            self._tell_truth(day)
        if self._again_s and day in self.ledger.planned and start_s % self._again_s < self.settings.slot_s:
            self._plan_again(day, start_s)

    def _tell_truth(self, day: date) -> None:
        expected = expected_of(self.ledger.calendar, self.store, self.homes, day)
        if (usual := expected.profile) is not None:
            fields = {name: getattr(usual, name) for name in usual.__dataclass_fields__}
            wise = Foresight(**fields, true_kwh=self._true_kwh, first_s=self.replayed.measured.slot_start_s)
            for row, agent in enumerate(self.agents):
                agent.learned = CachedForecast(day, agent.household, expected._replace(profile=wise), row)

    def _plan_again(self, day: date, start_s: int) -> None:
        """Plan 24 hours together, from the batteries' present levels and the newest forecasts."""
        starts = range(start_s, start_s + DAY_S, self.settings.slot_s)
        ahead = forecast_homes(self.agents, starts)
        tariffs = self.ledger.tariffs(self.homes, starts)
        homes = [
            build_home_problem(
                home, tariff, outlook, load_kwh=load, sun_kwh=sun, state=state, resale=self.ledger.resale
            )
            for tariff, home, state, outlook, load, sun in zip(tariffs, *ahead, strict=True)
        ]
        terms = masked_terms(tariffs[0], starts, homes=len(homes), start_price_per_kwh=np.zeros(1))
        joint = plan_hosted(homes, [each.home_id for each in homes], [], terms, keeps_peak=False)
        if joint is not None:
            today_wh = self.ledger.planned[day][0]
            place = self.ledger.calendar.place(start_s)[1]
            new_wh = to_wh(joint.trade_kwh)
            left = min(today_wh.shape[1] - place, len(starts))
            today_wh[:, place : place + left] = new_wh[:, :left]
            if (tomorrow := self.ledger.planned.get(day + timedelta(days=1))) is not None:
                tomorrow[0][:, : len(starts) - left] = new_wh[:, left:]


def main(
    data: Annotated[Path, typer.Argument(help="Meter file; its first 8 days are the agents' history.")],
    days: Annotated[int, typer.Option(min=1, help="Number of days to trade.")] = 22,
    tariff: Annotated[str, typer.Option(help="Tariff file or published tariff.")] = str(EXAMPLE_TARIFF),
    way: Annotated[list[str] | None, typer.Option(help=f"Only these of {', '.join(WAYS)}.")] = None,
    live_balance: Annotated[bool, typer.Option(help="Let all homes follow it in every way.")] = False,
) -> None:
    """Print a line of JSON for each way to live the days."""
    if unknown := set(way or ()) - set(WAYS):
        raise typer.BadParameter(f"{', '.join(sorted(unknown))} is none of {', '.join(WAYS)}")
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        replayed = open_town(Path(scratch) / "town", data, days=days, tariff=tariff, most_homes=50)
        first: TownInMemory | None = None
        for name in way or WAYS:
            town = WiserTown(replayed, **{"live_balance": live_balance} | WAYS[name])
            months = [each for _, each in town.months(alone_as=first)]
            first = first or town
            by_month = {
                "kept_percent_by_month": [round(100 * each.kept, 1) for each in months],
                "months_worse_than_sharing": sum(each.kept < each.kept_by("sharing") for each in months),
                "losses_of_homes_by_month": [
                    round(-x, 2) for each in months for x in each.saved if x < -0.01
                ],
                "peak_draw_and_feed_in_kw": town.peaks_kw(),
            }
            print(json.dumps(figures(name, TownResult.of(months)) | by_month), flush=True)


if __name__ == "__main__":
    typer.run(main)
