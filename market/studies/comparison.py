"""`wattloom compare`: the same community and day under grid only, auction and ADMM, and what each costs."""

from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Any

import msgspec
import numpy as np
import typer
from matplotlib.axes import Axes
from rich.table import Table

from market.homes.checks import FloatArray
from market.homes.community_solver import CommunitySolver
from market.homes.devices.loads_and_renewables import Renewable
from market.homes.home import Community, Home, Schedule
from market.pages import KNOWN, as_png, bars_by_home, draw_figure, grid_power, number_table, write_page
from market.simulation.sample_homes.equipment import Batteries, Equipment
from market.simulation.sample_homes.folder import read_community
from market.simulation.sample_homes.synthetic import synthetic_community
from market.studies import admm
from market.studies.admm import Repaired, repair
from market.studies.auction.in_memory import ClearedDay, clear_day
from market.studies.auction_day.trades import grid_draw_kwh
from market.studies.papers.analysis import device_total_kwh
from market.studies.rationality import (
    GainReport,
    Settlement,
    SettlementGain,
    report_gains,
    saving_percent,
    settle_clearing,
)
from market.studies.reporting import ReportStep
from market.transactive.terms import offered_terms
from market.units import WH_PER_KWH
from wattloom.terminal import Commands, require_folder, require_report, show, tell

GRID_ONLY, AUCTION, ADMM = "grid only", "auction", "ADMM"
MAX_ITERATIONS = 1_000


class Scenario(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a community's day in one scenario.

    Attributes
    ----------
    gains : what everybody pays, beside grid only
    off_preferred_k : how far rooms are from their preferred temperature on average; None without heat pumps
    grid_kwh : (T,), what all homes draw from the grid
    used_kwh : what all homes use, losses of storage included
    traded_kwh : between neighbours
    effort : what finding the trades took, in words
    """

    name: str
    gains: SettlementGain
    off_preferred_k: float | None
    grid_kwh: list[float]
    used_kwh: float
    traded_kwh: float
    effort: str

    @property
    def self_sufficiency(self) -> float:
        """The share of its use that the community supplies itself."""
        return 1.0 - sum(self.grid_kwh) / self.used_kwh

    def peak_kw(self, slot_s: int) -> float:
        """Return the largest draw of all homes together."""
        return max(self.grid_kwh) * 3600 / slot_s


class Comparison(msgspec.Struct, frozen=True, kw_only=True):
    """One community and day in every scenario."""

    community: str
    description: str
    synthetic: bool
    slot_s: int
    seed: int
    scenarios: list[Scenario]


def compare_scenarios(community: Community, *, seed: int, report_step: ReportStep) -> Comparison:
    """Simulate a community's day three ways (grid only, auction, ADMM), and return the results.

    Raises
    ------
    CannotAuction : the homes' tariffs leave no price that is good for all
    SolveFailed : some home has no feasible plan
    NobodyCanBalance : what ADMM came to cannot be made to balance
    """
    solver = CommunitySolver.of(community.homes)
    report_step("every home plans alone")
    alone = solver.stand_alone()
    report_step("homes trade by auction")
    cleared = clear_day(community, alone, seed=seed)
    report_step("homes coordinate by ADMM")
    terms = offered_terms(community, slot_start_s=community.slot_start_s, max_iterations=MAX_ITERATIONS)
    run = admm.run(solver, terms)
    together = repair(solver, run.last.trade_kwh)
    paid = np.array([plan.payment for plan in alone])
    to_utility = np.array([plan.payment for plan in together.schedules])
    gains = report_gains(
        [home.home_id for home in community.homes],
        paid,
        {
            GRID_ONLY: Settlement(paid, np.zeros_like(paid)),
            AUCTION: cleared.settled(),
            ADMM: settle_clearing(to_utility, together.trade_kwh, run.last.price_per_kwh),
        },
    )
    iterations = f"{len(run.iterates)} iterations" + ("" if run.converged else ", not converged")
    return Comparison(
        community=community.name,
        description=community.description,
        synthetic=community.synthetic,
        slot_s=community.slot_s,
        seed=seed,
        scenarios=[
            _grid_only(community.homes, alone, gains),
            _by_auction(community.homes, alone, cleared, gains),
            _by_admm(community.homes, together, gains, iterations),
        ],
    )


def _grid_only(homes: Sequence[Home], plans: Sequence[Schedule], gains: GainReport) -> Scenario:
    return Scenario(
        name=GRID_ONLY,
        gains=gains.settlement(GRID_ONLY),
        off_preferred_k=_off_preferred_k(plans),
        grid_kwh=_sum([plan.grid_kwh for plan in plans]).tolist(),
        used_kwh=_used_kwh(homes, plans),
        traded_kwh=0.0,
        effort="none",
    )


def _by_auction(
    homes: Sequence[Home], plans: Sequence[Schedule], cleared: ClearedDay, gains: GainReport
) -> Scenario:
    """Return the auction scenario: stand-alone plans, with neighbours' energy replacing the grid's."""
    trades = [each.agent.trades for each in cleared.traders]
    drawn = [grid_draw_kwh(plan, own) for plan, own in zip(plans, trades, strict=True)]
    traded_kwh = sum(float(np.maximum(own.neighbours_wh, 0).sum()) for own in trades) / WH_PER_KWH
    grid_kwh = _sum(drawn)
    return Scenario(
        name=AUCTION,
        gains=gains.settlement(AUCTION),
        off_preferred_k=_off_preferred_k(plans),
        grid_kwh=grid_kwh.tolist(),
        used_kwh=_used_kwh(homes, plans),
        traded_kwh=traded_kwh,
        effort=f"{homes[0].slots} books",
    )


def _by_admm(homes: Sequence[Home], together: Repaired, gains: GainReport, effort: str) -> Scenario:
    return Scenario(
        name=ADMM,
        gains=gains.settlement(ADMM),
        off_preferred_k=_off_preferred_k(together.schedules),
        grid_kwh=_sum([plan.grid_kwh for plan in together.schedules]).tolist(),
        used_kwh=_used_kwh(homes, together.schedules),
        traded_kwh=float(np.maximum(together.trade_kwh, 0).sum()),
        effort=effort,
    )


def _off_preferred_k(plans: Sequence[Schedule]) -> float | None:
    known = [plan.off_preferred_k for plan in plans if plan.off_preferred_k is not None]
    return float(np.mean(known)) if known else None


def _used_kwh(homes: Sequence[Home], plans: Sequence[Schedule]) -> float:
    """Return what all homes use: what the grid supplies, and what they take of their own generation."""
    generated = [
        device_total_kwh(home, plan, Renewable, "used_kwh") for home, plan in zip(homes, plans, strict=True)
    ]
    return float(_sum(generated).sum() + _sum([plan.grid_kwh for plan in plans]).sum())


def _sum(rows: Sequence[FloatArray]) -> FloatArray:
    return np.asarray(np.sum(rows, axis=0))


TEMPLATE = Path(__file__).parent / "templates" / "comparison.html"


def as_table(found: Comparison) -> Table:
    """Return what everybody pays, and the community's figures, in every scenario."""
    columns = ("", *(each.name for each in found.scenarios))
    homes = (
        (f"{gains[0].home}, $", *(f"{gain.total:.2f}" for gain in gains))
        for gains in zip(*(each.gains.homes for each in found.scenarios), strict=True)
    )
    return number_table(
        found.community, columns, homes, [(name, *row) for name, row in summary(found).items()]
    )


def summary(found: Comparison) -> dict[str, list[str]]:
    """Return the community's figures by name, one for each scenario."""
    scenarios = found.scenarios
    return {
        "all homes pay, $": [f"{each.gains.total:.2f}" for each in scenarios],
        "less than grid only, %": [
            f"{saving_percent(each.gains.alone, each.gains.total):.1f}" for each in scenarios
        ],
        "homes that pay more": [str(each.gains.losers) for each in scenarios],
        "rooms off preferred, K": [
            "-" if each.off_preferred_k is None else f"{each.off_preferred_k:.2f}" for each in scenarios
        ],
        "self-sufficiency, %": [f"{100 * each.self_sufficiency:.1f}" for each in scenarios],
        "peak of all, kW": [f"{each.peak_kw(found.slot_s):.2f}" for each in scenarios],
        "from the grid, kWh": [f"{sum(each.grid_kwh):.1f}" for each in scenarios],
        "from neighbours, kWh": [f"{each.traded_kwh:.1f}" for each in scenarios],
        "found in": [each.effort for each in scenarios],
    }


def write_comparison(found: Comparison, folder: Path) -> Path:
    """Write page, numbers and pictures into a folder; return the page's path."""
    panels = {"comparison-costs.png": _costs, "comparison-grid.png": _grid_power}
    pictures = {
        name: as_png(draw_figure(found, panel, panel_inches=(5.5, 3.8))) for name, panel in panels.items()
    }
    return write_page(folder, TEMPLATE, numbers=_numbers(found), pictures=pictures)


def _numbers(found: Comparison) -> dict[str, Any]:
    scenarios = [
        {
            **msgspec.to_builtins(each),
            "self_sufficiency": each.self_sufficiency,
            "peak_kw": each.peak_kw(found.slot_s),
            "saving_percent": saving_percent(each.gains.alone, each.gains.total),
        }
        for each in found.scenarios
    ]
    return {**msgspec.to_builtins(found), "scenarios": scenarios, "summary": summary(found), "known": KNOWN}


def _costs(axes: Axes, found: Comparison) -> None:
    homes = [gain.home for gain in found.scenarios[0].gains.homes]
    paid = {each.name: [gain.total for gain in each.gains.homes] for each in found.scenarios}
    bars_by_home(axes, homes, paid, label="paid")


def _grid_power(axes: Axes, found: Comparison) -> None:
    grid_power(axes, found.slot_s, {each.name: each.grid_kwh for each in found.scenarios})


app = Commands()


@app.command("compare")
def compare(
    data: Annotated[
        Path | None,
        typer.Option(
            help="Folder with measured homes and weather, such as data/july. Default: a synthetic community."
        ),
    ] = None,
    homes: Annotated[int, typer.Option(min=2, max=300, help="Number of homes.")] = 10,
    batteries: Annotated[
        float,
        typer.Option(min=0, max=1, help="Share of homes that are assumed to have a battery, as a fraction."),
    ] = 0.3,
    seed: Annotated[
        int, typer.Option(min=0, help="Random seed of the synthetic community and of the auction.")
    ] = 1,
    out_folder: Annotated[
        Path, typer.Option("--out", help="Folder for the report, its plots and its numbers.")
    ] = Path("build/comparison"),
) -> None:
    """Simulate one day three ways: grid only, auction and ADMM."""
    battery = Batteries(share=batteries)
    community = (
        synthetic_community(homes=homes, seed=seed, equipment=Equipment(battery=battery))
        if data is None
        else read_community(data, homes=homes, battery=battery)
    )
    require_folder("--out", out_folder)
    require_report("--out", out_folder / "comparison.html", out_folder / "comparison.json")
    tell(f"seed {seed}; {community.description}")
    found = compare_scenarios(community, seed=seed, report_step=tell)
    page = write_comparison(found, out_folder)
    show(as_table(found))
    typer.echo(f"page {page}, pictures and numbers beside it")
