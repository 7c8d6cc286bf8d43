"""The four plots of an assessment. Each function draws the figures of all cases."""

from collections.abc import Mapping, Sequence
from typing import Final

import numpy as np
from matplotlib.axes import Axes

from market.assessment.figures import CaseFigures
from market.assessment.simulation import BATTERIES_ALONE, KINDS, TODAY
from market.pages import ALONE, INK, MAX_NAMED_HOMES, SUN, TRADING, hour_axis, slot_middles, text_label
from wattloom import DAY_S

Cases = Mapping[str, CaseFigures]

COLOURS: Final = {
    TODAY: INK,
    "sharing": TRADING,
    "peer-to-peer": SUN,
    BATTERIES_ALONE: ALONE,
    "sharing with batteries": "#66c2d6",
    "peer-to-peer with batteries": "#b4500f",
}
LONGEST_LABEL: Final = 8
"""Longer meter IDs are shortened to their last characters, in which they differ."""
MAX_DOTS: Final = 600
"""More homes cannot be told apart in a plot, and would only make the page larger."""


def savings_by_home(axes: Axes, cases: Cases) -> None:
    """Draw each home's saving, ordered by its saving with sharing."""
    sharing = cases["sharing"].homes
    meters = sorted(sharing, key=lambda meter: -sharing[meter].saving)
    savings = {
        name: [case.homes[meter].saving for meter in meters] for name, case in cases.items() if name != TODAY
    }
    if len(meters) <= MAX_NAMED_HOMES:
        labels = [meter if len(meter) <= LONGEST_LABEL else f"…{meter[-LONGEST_LABEL:]}" for meter in meters]
        _bars(axes, labels, savings)
    else:
        for name, amounts in savings.items():
            _by_rank(axes, name, amounts)
        axes.set_xlabel("homes, ordered by their saving with sharing")
    _finish(axes)


def savings_by_month(axes: Axes, cases: Cases) -> None:
    """Draw all homes' saving in each month."""
    savings = {
        name: [month.saving for month in case.months.values()]
        for name, case in cases.items()
        if name != TODAY
    }
    _bars(axes, list(cases[TODAY].months), savings)
    _finish(axes)


def mean_day(axes: Axes, cases: Cases) -> None:
    """Draw the import from the grid, and the energy that each kind of market passes between neighbours."""
    slots = len(cases[TODAY].mean_flow_kw)
    hours = slot_middles(slots, DAY_S // slots)
    for name, case in cases.items():
        if name in KINDS:
            axes.fill_between(hours, case.mean_local_kw, color=COLOURS[name], label=name, linewidth=0)
        else:
            axes.plot(hours, case.mean_flow_kw, color=COLOURS[name], label=name)
    hour_axis(axes, 24)
    _finish(axes)


def daily_peaks(axes: Axes, cases: Cases) -> None:
    """Draw each day's highest draw, with gaps for the days that were left out."""
    assessed = np.array(list(cases[TODAY].daily_peak_kw), dtype="datetime64[D]")
    days = np.arange(assessed[0], assessed[-1] + np.timedelta64(1, "D")).tolist()
    for name, case in cases.items():
        if name not in KINDS:  # without batteries, a market changes no flow
            peaks_kw = [case.daily_peak_kw.get(str(day), np.nan) for day in days]
            axes.plot(peaks_kw, ".-", color=COLOURS[name], label=name, linewidth=1, markersize=3)
    ticks = range(0, len(days), len(days) // 5 + 1)
    pattern = "%d %b" if days[0].year == days[-1].year else "%d %b\n%Y"
    axes.set_xticks(ticks, [days[tick].strftime(pattern) for tick in ticks])
    _finish(axes)


def _by_rank(axes: Axes, name: str, amounts: Sequence[float]) -> None:
    """Draw a dot for each home, or else a band from the lowest to the highest amount of adjacent homes."""
    if len(amounts) <= MAX_DOTS:
        axes.plot(range(1, len(amounts) + 1), amounts, ".", color=COLOURS[name], label=name)
        return
    firsts = np.linspace(0, len(amounts) - 1, MAX_DOTS // 2, dtype=np.int64)
    lowest = np.minimum.reduceat(amounts, firsts)
    highest = np.maximum.reduceat(amounts, firsts)
    axes.fill_between(firsts + 1, lowest, highest, color=COLOURS[name], label=name, alpha=0.7, linewidth=1.5)


def _bars(axes: Axes, labels: Sequence[str], amounts: Mapping[str, Sequence[float]]) -> None:
    width = 0.8 / len(amounts)
    for number, (name, row) in enumerate(amounts.items()):
        places = np.arange(len(labels)) + (number - (len(amounts) - 1) / 2) * width
        axes.bar(places, row, width, color=COLOURS[name], label=name)
    axes.set_xticks(range(len(labels)), map(text_label, labels), rotation=90 if len(labels) > 5 else 0)
    axes.set_xlim(-1, len(labels))


def _finish(axes: Axes) -> None:
    axes.axhline(0, color=INK, linewidth=0.8)
    axes.figure.legend(frameon=False, fontsize=8, ncols=2, loc="outside upper left", columnspacing=1)
