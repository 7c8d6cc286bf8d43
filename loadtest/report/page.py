"""A report as one HTML page that needs no other file, with its JSON beside it."""

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import msgspec
from matplotlib.axes import Axes
from matplotlib.ticker import FuncFormatter, LogLocator, NullFormatter
from msgspec.structs import replace

from loadtest.generator.arrivals import LoadError
from loadtest.report import sizing, tables
from loadtest.report.records import MEDIAN_MS, Kind, Report, Run
from loadtest.report.town_sizing import size_town
from loadtest.report.validator_cpu import PAPER_MS, PAPER_PER_S
from market.pages import (
    ALONE,
    INK,
    SMALL_PANEL_INCHES,
    SUN,
    TRADING,
    Subject,
    as_svg,
    draw_figure,
    render_page,
)

TEMPLATE = Path(__file__).with_name("templates") / "loadtest.html"
COLOURS = {Kind.ENGINE: SUN, Kind.HOLD_NODE: INK, Kind.GENERATOR: ALONE}


def write_report(report: Report, page: Path) -> None:
    """Write the JSON, then the page."""
    page.with_suffix(".json").write_bytes(msgspec.json.format(msgspec.json.encode(report), indent=1) + b"\n")
    models = []
    for run in report.runs:
        with suppress(LoadError):
            costs = sizing.fit_costs(run)
            sizes = [sizing.size_for(homes, costs) for homes in sizing.HOMES]
            models.append((costs, sizes, sizing.check_model(run, costs)))
    towns = []
    for town in report.towns:
        fitted, hosted = sizing.costs_of_town(town)
        needs = [size_town(replace(town.traffic, homes=n), fitted, hosted) for n in sizing.HOMES]
        towns.append((town, needs, sizing.limits_of(town)))
    transfers = tables.paper_runs(report.runs)
    text = render_page(
        TEMPLATE,
        report=report,
        tables=tables,
        models=models,
        towns=towns,
        median_ms=MEDIAN_MS,
        window_s=sizing.WINDOW_S,
        plots=[
            _plots(run, _latency) if run.setup.chain_id else _plots(run, _latency, _cpu)
            for run in report.runs
        ],
        paper_plots=_plots(transfers, _rates, _confirmations) if len(transfers) > 1 else [],
    )
    page.write_text(text, encoding="utf-8")


def _plots(subject: Subject, *panels: Callable[[Axes, Subject], None]) -> list[str]:
    return [as_svg(draw_figure(subject, panel, panel_inches=SMALL_PANEL_INCHES)) for panel in panels]


def _latency(axes: Axes, run: Run) -> None:
    """Plot latency percentiles against the rate at which requests arrive."""
    steps = [step for step in run.ladder if step.counts.actions.count]
    rates = [step.due_per_s or 0.0 for step in steps]
    for name, colour in (("p99", ALONE), ("p95", SUN), ("p50", TRADING)):
        times_ms = [getattr(step.counts.actions, f"{name}_ms") for step in steps]
        axes.plot(
            [0, *rates],
            [getattr(run.lone.counts.actions, f"{name}_ms"), *times_ms],
            "o-",
            ms=4,
            color=colour,
            label="median" if name == "p50" else f"{name[1:]} %",
        )
    if run.sustained_per_s:
        axes.axvline(run.sustained_per_s, color=INK, ls=":", label="sustained")
    axes.set(xlabel="actions due in a second (0: one user)", ylabel="from due to done, ms", yscale="log")
    axes.yaxis.set_major_locator(LogLocator(subs=(1, 2, 5)))
    axes.yaxis.set_major_formatter(FuncFormatter(lambda value, _: f"{value:,g}"))
    axes.yaxis.set_minor_formatter(NullFormatter())
    _legend(axes)


def _cpu(axes: Axes, run: Run) -> None:
    """Plot the CPU use of each kind of process against the rate at which requests arrive."""
    rates = [0.0, *(step.due_per_s or 0.0 for step in run.ladder)]
    for kind in dict.fromkeys(each.kind for each in run.idle.processes):
        cores = [run.idle.cores(kind), *(step.usage.cores(kind) for step in run.ladder)]
        axes.plot(rates, cores, "o-", ms=4, color=COLOURS.get(kind, TRADING), label=kind)
    axes.set(xlabel="actions due in a second (0: idle)", ylabel="cores of one process", ylim=(0, None))
    _legend(axes)


def _rates(axes: Axes, runs: list[Run]) -> None:
    _bars(axes, runs, [run.full.per_s for run in runs], PAPER_PER_S, "transactions a second at full load")


def _confirmations(axes: Axes, runs: list[Run]) -> None:
    _bars(axes, runs, [run.lone.counts.actions.p50_ms for run in runs], PAPER_MS, "confirmation, ms")


def _bars(axes: Axes, runs: list[Run], values: list[float], paper: float, label: str) -> None:
    names = [*(run.setup.ledger for run in runs), "paper"]
    bars = axes.barh(names, [*values, paper], color=[*[TRADING] * len(runs), ALONE])
    axes.bar_label(bars, fmt="{:,.0f}", padding=3)
    axes.invert_yaxis()
    axes.grid(visible=False)
    axes.margins(x=0.15)
    axes.set_xlabel(label)


def _legend(axes: Axes) -> None:
    axes.legend(
        frameon=False, fontsize=8, ncols=4, columnspacing=1, loc="lower right", bbox_to_anchor=(1.0, 1.0)
    )
