"""The papers' figures drawn from our findings, and the page, JSON and pictures that show them."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, Literal

import msgspec
import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from market.pages import (
    ALONE,
    INK,
    SUN,
    TRADING,
    as_png,
    bars_by_home,
    draw_figure,
    hour_axis,
    slot_middles,
    text_label,
    write_page,
)
from market.studies.papers.comparison import CLEARING, ResearchPaper, compare_with_paper, load_paper
from market.studies.papers.findings import Findings, Row

Panel = Callable[[Axes, Findings], None]
Rows = Literal["renewable", "grid", "hvac", "trade", "fed_in", "shiftable", "reduced"]
Role = Literal["seller", "buyer"]

PLANNED_COLOUR = "#7048e8"

SMALLEST = 1e-9
"""Lower bound for plotted residuals, kWh, because a logarithmic axis cannot show zero."""


def of_all(title: str, rows: Rows) -> Panel:
    """Return a panel with a line per home."""

    def panel(axes: Axes, found: Findings) -> None:
        for user, row in zip(found.users, getattr(found.series, rows), strict=True):
            _steps(axes, found, row, linewidth=0.9, label=text_label(user.home))
        axes.set(title=title, ylabel="kWh per slot")
        hour_axis(axes, found.slots * found.slot_s // 3600)

    return panel


def trade_of(title: str, role: Role) -> Panel:
    """Return a panel with the trades of the home that sells or buys most."""

    def panel(axes: Axes, found: Findings) -> None:
        home = getattr(found, role)
        row = np.array(found.series.trade[home])
        width = found.slot_s / 3600
        axes.bar(slot_middles(found.slots, found.slot_s), row, width, color=np.where(row < 0, SUN, TRADING))
        axes.axhline(0, color=INK, linewidth=0.8)
        axes.set(title=f"{title} {text_label(found.users[home].home)}, {role}")
        axes.set_ylabel("bought (+), sold (-), kWh")
        hour_axis(axes, found.slots * found.slot_s // 3600)

    return panel


def grid_of(title: str, role: Role) -> Panel:
    """Return a panel with the grid draw of the home that sells or buys most, alone and with trading."""

    def panel(axes: Axes, found: Findings) -> None:
        home = getattr(found, role)
        series = found.series
        _steps(axes, found, series.grid_alone[home], color=ALONE, label="alone")
        _steps(axes, found, series.grid[home], color=TRADING, label="with trading")
        axes.set(title=f"{title} {text_label(found.users[home].home)}, {role}", ylim=(0, None))
        axes.set_ylabel("from the grid, kWh per slot")
        hour_axis(axes, found.slots * found.slot_s // 3600)
        axes.legend(frameon=False)

    return panel


def convergence(axes: Axes, found: Findings) -> None:
    """Plot the sessions' primal residual by iteration, and where the paper says that it stopped."""
    paper = load_paper(found.model)
    _line(axes, found.printed.primal_kwh, color=ALONE, label="as printed, on the ledger")
    _line(axes, found.ours.primal_kwh, color=TRADING, label="as we do it, on the ledger")
    planned = found.second_order.planned
    if planned is not None:
        _line(axes, planned.imbalance_kwh, color=PLANNED_COLOUR, label="second order, rounds off the ledger")
    if paper.iterations is not None:
        axes.axvline(paper.iterations, color=SUN, linewidth=1, linestyle="--", label="the paper's count")
    if paper.words.threshold is not None:
        axes.axhline(float(paper.words.threshold), color=INK, linewidth=0.8, linestyle=":")
    axes.set(xlabel="iteration or round", ylabel="primal residual, kWh")
    axes.legend(frameon=False)


def costs(axes: Axes, found: Findings) -> None:
    """Plot each home's objective alone and with trading, with the change in percent above."""
    homes = found.gains.settlement(CLEARING).homes
    both = {"alone": [gain.alone for gain in homes], "with trading": [gain.total for gain in homes]}
    bars = bars_by_home(axes, [gain.home for gain in homes], both, label="objective")["with trading"]
    axes.bar_label(bars, [f"{-gain.saving_percent:+.0f} %" for gain in homes], fontsize=8, padding=2)
    axes.set(title=f"total {-found.ours.saving_percent:+.1f} %")


def _line(axes: Axes, residuals: Row, *, color: str, label: str) -> None:
    axes.semilogy(range(1, len(residuals) + 1), np.maximum(residuals, SMALLEST), color=color, label=label)


def _steps(axes: Axes, found: Findings, row: Row, **look: Any) -> None:  # noqa: ANN401 - what matplotlib takes
    axes.step(slot_middles(found.slots, found.slot_s), row, where="mid", **look)


PANELS: Mapping[str, Mapping[str, tuple[Panel, ...]]] = {
    "hvac-2020": {
        "figure-2": (
            of_all("(a) renewable supply used", "renewable"),
            of_all("(b) from the grid", "grid"),
            of_all("(c) HVAC", "hvac"),
        ),
        "figure-3": (convergence,),
        "figure-4": (
            of_all("(a) all users, bought (+), sold (-)", "trade"),
            trade_of("(b)", "seller"),
            trade_of("(c)", "buyer"),
        ),
        "figure-5": (grid_of("(a)", "seller"), grid_of("(b)", "buyer")),
        "figure-6": (costs,),
    },
    "vpp-2021": {"figure-5": (trade_of("(a)", "buyer"), trade_of("(b)", "seller"))},
    "der-2021": {
        "figure-3": (convergence,),
        "figure-4": (
            of_all("(a) from the grid", "grid"),
            of_all("(b) renewable supply used", "renewable"),
            of_all("(c) shiftable load", "shiftable"),
            of_all("(d) HVAC", "hvac"),
        ),
        "figure-5": (of_all("(a) fed in", "fed_in"), of_all("(b) demand response", "reduced")),
        "figure-6": (trade_of("(a)", "seller"), trade_of("(b)", "buyer")),
    },
}
"""Model and figure to panels; `claims.yaml` says what each figure shows."""

COLUMNS = {1: 1, 2: 2, 3: 3, 4: 2}
"""Number of columns, by a figure's number of panels."""

PANEL_INCHES, SINGLE_INCHES = (5.2, 3.1), (7.8, 4.6)


def draw_figures(found: Findings) -> Iterator[tuple[str, Figure]]:
    """Yield every figure of the paper with its key."""
    for key, panels in PANELS[found.model].items():
        size = PANEL_INCHES if len(panels) > 1 else SINGLE_INCHES
        figure = draw_figure(found, *panels, columns=COLUMNS[len(panels)], panel_inches=size)
        _name_homes(figure, found)
        yield key, figure


def _name_homes(figure: Figure, found: Findings) -> None:
    """Add one legend below all panels, which names the home of each line."""
    first = figure.axes[0]
    if len(first.lines) == len(found.users) and first.get_legend() is None:
        handles, names = first.get_legend_handles_labels()
        figure.legend(handles, names, loc="outside lower center", ncols=5, fontsize=8, frameon=False)


TEMPLATE = Path(__file__).parents[1] / "templates" / "reproduction.html"


class PapersReport:
    """Collects findings, papers in the order of their first one; pictures are PNG by file name."""

    def __init__(self, findings: Iterable[Findings] = ()) -> None:
        self.numbers: dict[str, Any] = {"papers": {}}
        self.pictures: dict[str, bytes] = {}
        for found in findings:
            self.add(found)

    def add(self, found: Findings) -> None:
        """Add one paper on one community, and draw its figures."""
        of = load_paper(found.model)
        drawn = {key: (_file(found, key), as_png(figure)) for key, figure in draw_figures(found)}
        self.pictures |= dict(drawn.values())
        entry = {
            **msgspec.to_builtins(found),
            "comparison": msgspec.to_builtins(compare_with_paper(of, found)),
            "figures": {key: name for key, (name, _) in drawn.items()},
        }
        self.numbers["papers"].setdefault(found.model, _of_paper(of))["communities"].append(entry)

    def write(self, folder: Path) -> Path:
        """Write the page, its numbers as JSON, and its pictures into a folder; return the page's path."""
        return write_page(folder, TEMPLATE, numbers=self.numbers, pictures=self.pictures)


def _of_paper(of: ResearchPaper) -> dict[str, Any]:
    configuration = of.configuration
    return {
        "citation": configuration.paper,
        "trade_sign": configuration.as_printed.trade_sign,
        "repairs": msgspec.to_builtins(configuration.repairs),
        **msgspec.to_builtins(of.words),
        "communities": [],
    }


def _file(found: Findings, figure: str) -> str:
    return f"{found.slug}-{figure}.png"
