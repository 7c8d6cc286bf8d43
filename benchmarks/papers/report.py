"""The report of the five papers: a table of their headline figures, plots, and links to the details."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from textwrap import fill
from typing import Any, NamedTuple

import msgspec
from matplotlib.axes import Axes

from benchmarks import page
from benchmarks.papers import headlines
from benchmarks.papers.headlines import Headline
from benchmarks.papers.measuring import AUCTION_PAGE, SESSIONS_PAGE, VALIDATORS_PAGE, Results
from loadtest.report import tables
from market.pages import ALONE, SMALL_PANEL_INCHES, TRADING, as_png, draw_figure, text_label, write_page
from market.studies.auction.study import paper_claims
from market.studies.papers.comparison import load_paper

TEMPLATE = Path(__file__).with_name("index.html")
COLUMNS = ("figure", "paper", "ours", "met", "why not")

SESSION_FIGURES = {
    "hvac-2020": (headlines.HVAC, ("figure-3", "figure-6")),
    "vpp-2021": (headlines.VALIDATORS, ("figure-5",)),
    "der-2021": (headlines.DEVICES, ("figure-3",)),
}
"""Each model's paper, and those of its figures that the report repeats from the page of details."""


class Plot(NamedTuple):
    """A picture of the report; `file` is its name in the report's folder."""

    file: str
    caption: str
    png: bytes


def table_row(headline: Headline, *, separator: str = ", ") -> list[str]:
    """Return the cells of a headline, in the order of `COLUMNS`; `separator` stands between our results."""
    ours = [_number(value) + (f" ({case})" if case else "") for case, value in headline.ours.items()]
    is_missed = headline.verdict in ("partly", "no")
    reason = headline.why_not if is_missed else ""
    return [headline.what, _number(headline.published), separator.join(ours), headline.verdict, reason]


def table_rows(by_paper: Mapping[str, Sequence[Headline]], *, for_markdown: bool = False) -> list[list[str]]:
    """Return the rows of all papers, each paper below a row with its name."""
    rows = []
    for paper, figures in by_paper.items():
        rows.append([f"**{paper}**" if for_markdown else paper, *[""] * (len(COLUMNS) - 1)])
        rows += (table_row(headline, separator="<br>" if for_markdown else ", ") for headline in figures)
    return rows


def _number(value: float | None) -> str:
    if value is None:
        return "not reached"
    return f"{value:,.0f}" if abs(value) >= 100 else f"{round(value, 1) + 0.0:g}"


def write_report(results: Results, folder: Path) -> Path:
    """Write the page, its numbers as JSON and its plots into the experiments' folder; return the page."""
    by_paper = headlines.headlines_by_paper(results)
    plots = _plots_by_paper(results, by_paper, folder)
    details = {
        headlines.HVAC: [SESSIONS_PAGE],
        headlines.VALIDATORS: [VALIDATORS_PAGE, SESSIONS_PAGE] if results.transfers else [SESSIONS_PAGE],
        headlines.DEVICES: [SESSIONS_PAGE],
        headlines.AUCTION: [AUCTION_PAGE],
    }
    papers = {
        paper: {
            "headlines": [_as_json(headline) for headline in figures],
            "plots": {plot.file: plot.caption for plot in plots[paper]},
            "details": [path.as_posix() for path in details.get(paper, [])],
        }
        for paper, figures in by_paper.items()
    }
    numbers = {
        "machine": page.machine(),
        "notes": results.notes,
        "failures": results.failures,
        "auction_users": results.auction_users,
        "columns": COLUMNS,
        "papers": papers,
        "trades": results.trades,
        "trade_tables": {ledger: tables.trades(rows)._asdict() for ledger, rows in results.trades.items()},
    }
    pictures = {plot.file: plot.png for of_paper in plots.values() for plot in of_paper}
    return write_page(folder, TEMPLATE, numbers=numbers, pictures=pictures)


def _as_json(headline: Headline) -> dict[str, Any]:
    cells = table_row(headline, separator="\n")
    return {**msgspec.to_builtins(headline), "verdict": headline.verdict, "cells": cells}


def _plots_by_paper(
    results: Results, by_paper: Mapping[str, Sequence[Headline]], folder: Path
) -> dict[str, list[Plot]]:
    plots: dict[str, list[Plot]] = {paper: [] for paper in by_paper}
    for name, paper in (("validators", headlines.VALIDATORS), ("trades", headlines.TRADES)):
        for number, headline in enumerate(by_paper[paper], start=1):
            if headline.ours:
                figure = draw_figure(headline, _bars, panel_inches=SMALL_PANEL_INCHES)
                caption = f"A {headline.better} value is better."
                plots[paper].append(Plot(f"{name}-{number}.png", caption, as_png(figure)))
    for found in results.sessions:
        paper, keys = SESSION_FIGURES[found.model]
        for key in keys:
            file = f"{found.slug}-{key}.png"
            caption = f"{found.name}. {load_paper(found.model).words.figures[key]}"
            plots[paper].append(Plot(file, caption, (folder / file).read_bytes()))
    for key in ("figure-7", "figure-10"):
        png = (folder / AUCTION_PAGE.with_name(f"{key}.png")).read_bytes()
        plots[headlines.AUCTION].append(Plot(f"auction-{key}.png", paper_claims().figures[key], png))
    return plots


def _bars(axes: Axes, headline: Headline) -> None:
    names = [*map(text_label, headline.ours), "paper"]
    values = [*headline.ours.values(), headline.published]
    colours = [*[TRADING] * len(headline.ours), ALONE]
    bars = axes.barh(names, [value or 0.0 for value in values], color=colours)
    axes.bar_label(bars, [_number(value) for value in values], padding=3)
    axes.invert_yaxis()
    axes.grid(visible=False)
    axes.margins(x=0.15)
    axes.set_xlabel(fill(headline.what, width=40))
