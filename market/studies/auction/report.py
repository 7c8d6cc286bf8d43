"""The auction study's figures, tables, JSON and page, beside the numbers that the paper reports."""

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec
import numpy as np
from matplotlib import colormaps
from matplotlib.axes import Axes
from rich.table import Table

from market.pages import ALONE, INK, SUN, TRADING, as_png, draw_figure, hour_axis, slot_middles, write_page
from market.studies.auction.inputs import HOUR_S, HOURS
from market.studies.auction.simulation import Costs, RunResult
from market.studies.auction.study import SHARES_COMPARED, ReportedCost, Study, paper_claims
from market.studies.reporting import ComparedLine, compared_table

HOUR_MIDDLES = slot_middles(HOURS, HOUR_S)
COLOURS = {"consumers": TRADING, "generators": SUN, "everybody": INK}

Plot = Callable[[Axes, Study], None]


def draw_figures(found: Study) -> dict[str, bytes]:
    """Return the PNG of every figure whose runs the study has, by the paper's number."""
    wanted = {key: plot for key, plot in FIGURES.items() if _runs_of(key, found) or key in ALWAYS}
    return {key: as_png(draw_figure(found, plot)) for key, plot in wanted.items()}


def _generation(axes: Axes, found: Study) -> None:
    _days(axes, found.pv_wh, "generated, kW")


def _load(axes: Axes, found: Study) -> None:
    _days(axes, found.load_wh, "used, kW")


def _default(axes: Axes, found: Study) -> None:
    users = found.base.setup.users
    _line(axes, np.array(found.base.need_wh) * users, color=TRADING, label="users need")
    _line(axes, np.array(found.base.grid_wh) * users, color=ALONE, label="the grid supplies")
    _in_hours(axes, "all users, kW")
    axes.legend(frameon=False)


def _need_by_users(axes: Axes, found: Study) -> None:
    _swept(axes, [(f"{each.setup.users} users", each.need_wh) for each in found.by_users], "a user needs, kW")


def _grid_by_users(axes: Axes, found: Study) -> None:
    rows = [(f"{each.setup.users} users", each.grid_wh) for each in found.by_users]
    _swept(axes, rows, "the grid supplies a user, kW")


def _need_by_share(axes: Axes, found: Study) -> None:
    _swept(axes, [(_share_label(each), each.need_wh) for each in found.by_share], "a user needs, kW")


def _grid_by_share(axes: Axes, found: Study) -> None:
    _swept(
        axes, [(_share_label(each), each.grid_wh) for each in found.by_share], "the grid supplies a user, kW"
    )


def _costs(axes: Axes, found: Study) -> None:
    lines: Sequence[tuple[str, Callable[[RunResult], Costs], str, str, str]] = (
        ("consumers", lambda each: each.consumers, "market", TRADING, "-"),
        ("generating users", lambda each: each.generators, "market", SUN, "-"),
        ("all users", lambda each: each.everybody, "market", INK, "-"),
        ("consumers, grid alone", lambda each: each.consumers, "original", ALONE, "-"),
        ("generating users, same storage, grid alone", lambda each: each.generators, "stored", SUN, "--"),
    )
    for label, costs_of, field, colour, linestyle in lines:
        rows = [
            (100 * each.setup.share, getattr(costs_of(each), field))
            for each in found.by_share
            if costs_of(each).users
        ]
        if rows:
            shares, dollars = zip(*sorted(rows), strict=True)
            axes.plot(shares, dollars, marker=".", linestyle=linestyle, color=colour, label=label)
    _plot_reported(axes, found)
    axes.axhline(0, color=INK, linewidth=0.8)
    axes.set(xlabel="users who generate, %", ylabel="cost of a user, $ a day")
    axes.legend(frameon=False, fontsize=8)


FIGURES: Mapping[str, Plot] = {
    "figure-3": _generation,
    "figure-4": _load,
    "figure-5": _default,
    "figure-6": _need_by_users,
    "figure-7": _grid_by_users,
    "figure-8": _need_by_share,
    "figure-9": _grid_by_share,
    "figure-10": _costs,
}
ALWAYS = ("figure-3", "figure-4", "figure-5")
"""The figures that are always drawn, because they need no parameter sweep."""


def _runs_of(key: str, found: Study) -> Sequence[RunResult]:
    return found.by_users if key in ("figure-6", "figure-7") else found.by_share


def _plot_reported(axes: Axes, found: Study) -> None:
    """Plot the paper's cost percentages, applied to our users' grid-only costs."""
    marks = [
        (100 * each.share, each.percent / 100 * getattr(at, each.who).original, COLOURS[each.who])
        for each in paper_claims().reported
        if each.percent is not None and (at := found.at_share(each.share)) is not None
    ]
    if marks:
        shares, dollars, colours = zip(*marks, strict=True)
        axes.scatter(shares, dollars, c=colours, marker="x", zorder=3, label="the paper's percentages")


def _swept(axes: Axes, rows: Sequence[tuple[str, Sequence[float]]], what: str) -> None:
    colours = colormaps["viridis"](np.linspace(0, 0.9, len(rows)))
    for (name, row), colour in zip(rows, colours, strict=True):
        _line(axes, np.array(row), color=colour, label=name)
    _in_hours(axes, what)
    axes.legend(frameon=False, fontsize=8, ncols=2)


def _days(axes: Axes, rows: Sequence[Sequence[int]], what: str) -> None:
    for number, row in enumerate(rows, start=1):
        axes.plot(HOUR_MIDDLES, np.array(row) / 1000, linewidth=1.0, label=str(number))
    _in_hours(axes, what)
    axes.legend(frameon=False, fontsize=7, title="type", loc="upper left", bbox_to_anchor=(1.0, 1.0))


def _line(
    axes: Axes, row_wh: "np.ndarray[tuple[int], np.dtype[np.float64]]", *, color: object, label: str
) -> None:
    axes.plot(HOUR_MIDDLES, row_wh / 1000, color=color, label=label, linewidth=1.4)


def _in_hours(axes: Axes, what: str) -> None:
    axes.set(ylabel=what, ylim=(0, None))
    hour_axis(axes, HOURS)


def _share_label(each: RunResult) -> str:
    return f"{100 * each.setup.share:.0f} %"


TEMPLATE = Path(__file__).parents[1] / "templates" / "auction-study.html"


def compare_with_paper(found: Study) -> list[ComparedLine]:
    """Return the paper's costs beside ours, in percent of grid-only cost, plus lines that explain ours."""
    reported = [_reported_line(found, each) for each in paper_claims().reported]
    return [*reported, *_explaining_lines(found)]


def write_study(found: Study, folder: Path) -> Path:
    """Write page, numbers and figures into a folder; return the page's path."""
    drawn = draw_figures(found)
    pictures = {f"{key}.png": picture for key, picture in drawn.items()}
    return write_page(folder, TEMPLATE, numbers=_numbers(found, list(drawn)), pictures=pictures)


def as_table(found: Study) -> Table:
    """Return our numbers beside the paper's for the terminal."""
    return compared_table(
        "cost, percent of what the grid would charge for the whole load", compare_with_paper(found)
    )


def _reported_line(found: Study, each: ReportedCost) -> ComparedLine:
    at = found.at_share(each.share)
    return ComparedLine(
        what=f"{each.who}, {100 * each.share:.0f} % generate",
        paper=each.words or each.percent,
        ours={"here": None if at is None else getattr(at, each.who).percent},
    )


def _explaining_lines(found: Study) -> list[ComparedLine]:
    return [
        ComparedLine(
            what=f"{what}, {100 * share:.0f} % generate",
            ours={"here": None if at is None else getattr(at.generators, field)},
        )
        for share in SHARES_COMPARED
        for at in [found.at_share(share)]
        for what, field in (
            ("generators without pay for feeding in", "unpaid_percent"),
            ("generators with the same storage and the grid alone", "stored_percent"),
        )
    ]


def _numbers(found: Study, figures: Sequence[str]) -> dict[str, Any]:
    claims = paper_claims()
    return {
        **msgspec.to_builtins(found),
        **msgspec.to_builtins(claims),
        "figures": {key: claims.figures[key] for key in figures},
        "comparison": msgspec.to_builtins(compare_with_paper(found)),
        "designs": [
            {"name": design.name, "costs": [_percents(each) for each in design.outcomes]}
            for design in found.designs
        ],
    }


def _percents(each: RunResult) -> dict[str, float | None]:
    return {
        "share_percent": 100 * each.setup.share,
        "consumers": each.consumers.percent,
        "generators": each.generators.percent,
        "everybody": each.everybody.percent,
        "generators_alone": each.generators.stored_percent,
        "pay_more_percent": 100 * each.everybody.pay_more / each.everybody.users,
        "traded_percent": 100 * each.traded_kwh / each.needed_kwh,
    }
