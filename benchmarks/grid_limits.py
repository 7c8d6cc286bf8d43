"""What the peak rule and a grid limit do and cost: `python -m benchmarks.grid_limits HOMES.csv --days 30`.

Measured homes live the same days several times in the market of `benchmarks.savings`: free to raise their
peak, under the peak rule, and under an import limit at a share of their peak alone.
"""

import json
import tempfile
import time
from collections.abc import Sequence
from datetime import timedelta
from pathlib import Path
from typing import Annotated, Final

import numpy as np
import typer

from benchmarks.savings import TownInMemory, street_peaks_kw
from chaincode.transactive.grid_records import Window
from market.agents.home_problem import build_home_problem
from market.agents.ledger import tariffs_of
from market.homes.checks import FloatArray
from market.homes.flows import FlowSolver, SharedLimit
from market.households.devices import DeviceState, Outlook
from market.simulation.replay.result import TownResult
from market.simulation.replay.town import EXAMPLE_TARIFF, Replayed, open_town

KEPT_WITHIN_KW: Final = 0.01
"""Each meter rounds to whole watt-hours."""


class Lived:
    """A town that has lived through all its days; `flows_kw` are those of `TownInMemory`."""

    def __init__(
        self,
        replayed: Replayed,
        alone_as: TownInMemory | None = None,
        *,
        limits: Sequence[Window] = (),
        may_raise_peak: bool = False,
        live_balance: bool = False,
    ) -> None:
        self.town = TownInMemory(
            replayed, limits=limits, may_raise_peak=may_raise_peak, live_balance=live_balance
        )
        self.result = TownResult.of([month for _, month in self.town.months(alone_as)])
        self.flows_kw = self.town.flows_kw()
        self.days = [replayed.first + timedelta(days=more) for more in range(replayed.days)]
        self.slots = [self.town.settings.slots_of(day) for day in self.days]

    def daily_peaks_kw(self, way: str) -> FloatArray:
        """Return each day's highest draw."""
        firsts = np.cumsum([0, *map(len, self.slots)])[:-1]
        return np.asarray(np.maximum.reduceat(self.flows_kw[way], firsts))

    def figures(self) -> dict[str, object]:
        """Return the cost, and the peaks in the market and alone."""
        market_kw = self.daily_peaks_kw("market")
        alone_kw = self.daily_peaks_kw("alone")
        return {
            "cost_with_wear": {way: round(self.result.ways[way].total, 2) for way in ("market", "alone")},
            "peak_draw_and_feed_in_kw": self.town.peaks_kw(),
            "street_peaks_kw": street_peaks_kw(self.town),
            "mean_daily_peak_kw": {"market": round(market_kw.mean(), 2), "alone": round(alone_kw.mean(), 2)},
            "days_with_a_peak_5_percent_above_alone": int((market_kw > 1.05 * alone_kw).sum()),
            "losers": len(self.result.losers),
            "cpu_s": round(time.process_time()),
        }

    def against(self, limits_kw: FloatArray, planner_keeps: np.ndarray) -> dict[str, object]:
        """Return how well the limits (slots,) were kept: in all slots, and on days that a planner keeps."""
        over_kw = {way: flow_kw - limits_kw for way, flow_kw in self.flows_kw.items()}
        passed = over_kw["market"] > KEPT_WITHIN_KW
        plans = [limits.groups[0].plan for limits, _ in self.town.ledger.limited.values()]
        return {
            "slots": passed.size,
            "slots_above": {way: int((each > KEPT_WITHIN_KW).sum()) for way, each in over_kw.items()},
            "kept_percent": round(100 - 100 * passed.mean(), 2),
            "days_that_a_planner_keeps": round(len(self.days) * planner_keeps.mean()),
            "kept_on_those_percent": round(
                100 - 100 * passed[planner_keeps].sum() / max(planner_keeps.sum(), 1), 2
            ),
            "most_above_kw": round(max(over_kw["market"].max(), 0.0), 2),
            "days_with_a_reported_shortfall": sum(any(each.shortfall_wh) for each in plans if each),
        }


def planner_keeps(lived: Lived, limits_kw: FloatArray) -> np.ndarray:
    """Tell of each slot whether one planner who knows all days keeps the limits throughout its day.

    Batteries begin empty and do not resell, as in the market.
    """
    town, measured = lived.town, lived.town.replayed.measured
    starts = range(lived.slots[0].start, lived.slots[-1].stop, measured.slot_s)
    first = (starts.start - measured.slot_start_s) // measured.slot_s
    by_meter = {each.home_id: each for each in measured.homes}
    span = slice(first, first + len(starts))
    homes = [
        build_home_problem(
            home,
            tariff,
            Outlook(starts, measured.zone),
            load_kwh=by_meter[home.meter].load_kwh[span],
            sun_kwh=by_meter[home.meter].pv_kwh[span],
            state=DeviceState(),
        )
        for home, tariff in zip(town.homes, tariffs_of(town.ledger.tariff, town.homes, starts), strict=True)
    ]
    slot_h = starts.step / 3600
    limit = SharedLimit(range(len(homes)), np.full(len(starts), -np.inf), limits_kw * slot_h)
    plan = FlowSolver(homes).solve_together([limit], penalty_per_kwh=10.0)
    kept = plan.flow_kwh.sum(axis=0) / slot_h <= limits_kw + KEPT_WITHIN_KW
    lengths = list(map(len, lived.slots))
    return np.repeat(np.logical_and.reduceat(kept, np.cumsum([0, *lengths])[:-1]), lengths)


def main(
    data: Annotated[Path, typer.Argument(help="Meter file; its first 8 days are the agents' history.")],
    days: Annotated[int, typer.Option(min=1, help="Number of days to trade.")] = 30,
    share: Annotated[float, typer.Option(min=0, help="The limit, as a share of the peak alone.")] = 0.8,
    homes: Annotated[int, typer.Option(min=3, help="Maximum number of homes.")] = 50,
    tariff: Annotated[str, typer.Option(help="Tariff file or published tariff.")] = str(EXAMPLE_TARIFF),
) -> None:
    """Print a line of JSON for each way to run the market."""
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        replayed = open_town(Path(scratch) / "town", data, days=days, tariff=tariff, most_homes=homes)
        free = Lived(replayed, may_raise_peak=True)
        print(json.dumps({"of": "may raise the peak"} | free.figures()), flush=True)
        print(json.dumps({"of": "the peak rule"} | Lived(replayed, free.town).figures()), flush=True)
        daily_kw = share * free.daily_peaks_kw("alone").clip(min=0)
        for name, by_day_kw in (("all days'", np.full(days, daily_kw.max())), ("each day's", daily_kw)):
            windows = [
                Window(start_s=slots.start, end_s=slots.stop, import_w=round(1_000 * kw))
                for slots, kw in zip(free.slots, by_day_kw, strict=True)
            ]
            limits_kw = np.repeat(by_day_kw, list(map(len, free.slots)))
            keeps = planner_keeps(free, limits_kw)
            for live_balance in (False, True):
                lived = Lived(replayed, free.town, limits=windows, live_balance=live_balance)
                told = {"of": f"a limit at {share:.0%} of {name} peak alone", "live_balance": live_balance}
                print(json.dumps(told | lived.figures() | lived.against(limits_kw, keeps)), flush=True)


if __name__ == "__main__":
    typer.run(main)
