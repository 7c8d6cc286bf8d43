"""The plots of a day's report: the sources of homes' energy, the prices, and ADMM's convergence."""

from collections.abc import Sequence
from typing import Any

import numpy as np
from markupsafe import Markup
from matplotlib.axes import Axes

from market.pages import (
    ALONE,
    INK,
    SMALL_PANEL_INCHES,
    SUN,
    TRADING,
    as_svg,
    draw_figure,
    hour_axis,
    slot_middles,
)
from market.studies.day.result import Array, DayResult, HomeDayResult
from market.units import WH_PER_KWH

VISIBLE_KW = 0.01
"""Power below this, kW, is numerical noise from the solver, and gets no entry in the legend."""


def day_figures(day: DayResult, home: HomeDayResult) -> dict[str, Markup]:
    """Return the SVG of each plot by its name; `home` is the one that stands for all."""
    plots = {
        "home": lambda axes, day: _home(axes, day, home),
        "community": _community,
        "price": _price,
        "convergence": _convergence,
    }
    return {
        name: as_svg(draw_figure(day, plot, panel_inches=SMALL_PANEL_INCHES)) for name, plot in plots.items()
    }


def sources_kwh(home: HomeDayResult) -> dict[str, Array]:
    """Return where the energy came from that the home took in, for use or into its battery, (T,) each."""
    bought = np.maximum(home.trade_wh, 0) / WH_PER_KWH
    taken = sum(np.maximum(each, 0.0) for each in home.trading.net_demand_kwh.values())
    own = np.maximum(taken - home.trading.grid_kwh - bought, 0.0)
    return {"own sun, battery": own, "neighbours": bought, "grid": home.trading.grid_kwh}


def _home(axes: Axes, day: DayResult, home: HomeDayResult) -> None:
    """Plot a home's supply by source, and below zero its sales and feed-in, kW."""
    slot_h = day.slot_s / 3600
    _sources(axes, day, [home])
    sold_kw = np.minimum(home.trade_wh, 0) / WH_PER_KWH / slot_h
    below = {
        "sold to neighbours": (TRADING, sold_kw),
        "fed into the grid": (ALONE, -home.trading.fed_in_kwh / slot_h),
    }
    bottom = np.zeros(len(sold_kw))
    for name, (colour, power_kw) in below.items():
        if power_kw.min() < -VISIBLE_KW:
            _bars(axes, day, power_kw, bottom=bottom, color=colour, alpha=0.45, label=name)
        bottom += power_kw
    axes.axhline(0, color=INK, linewidth=0.8)
    _finish(axes, day, "kW")


def _community(axes: Axes, day: DayResult) -> None:
    """Plot the community's supply by source, and its grid draw without trading, kW."""
    _sources(axes, day, day.homes)
    alone_kw = np.sum([home.alone.grid_kwh for home in day.homes], axis=0) * 3600 / day.slot_s
    axes.stairs(alone_kw, _edges(day), baseline=None, color=INK, linewidth=1.2, label="grid without trading")
    _finish(axes, day, "kW")


def _sources(axes: Axes, day: DayResult, homes: Sequence[HomeDayResult]) -> None:
    each = [sources_kwh(home) for home in homes]
    bottom = np.zeros(len(day.price))
    for name, colour in (("grid", ALONE), ("neighbours", TRADING), ("own sun, battery", SUN)):
        power_kw = np.sum([sources[name] for sources in each], axis=0) * 3600 / day.slot_s
        _bars(axes, day, power_kw, bottom=bottom, color=colour, label=name)
        bottom += power_kw


def _bars(axes: Axes, day: DayResult, power_kw: Array, **style: Any) -> None:  # noqa: ANN401 - matplotlib's
    axes.bar(slot_middles(len(power_kw), day.slot_s), power_kw, 0.9 * day.slot_s / 3600, **style)


def _edges(day: DayResult) -> Array:
    return np.arange(len(day.price) + 1) * day.slot_s / 3600


def _price(axes: Axes, day: DayResult) -> None:
    """Plot the grid, feed-in and neighbours' prices; the last only in slots with trades."""
    edges = _edges(day)
    price = np.where(day.traded, day.price, np.nan)
    axes.stairs(100 * day.grid_price, edges, baseline=None, color=ALONE, linewidth=2.2, label="the grid asks")
    if day.neighbour_charge.any():
        above = 100 * (price + day.neighbour_charge)
        axes.stairs(
            above, edges, baseline=100 * price, fill=True, color=TRADING, alpha=0.25, label="grid fee on it"
        )
    axes.stairs(100 * price, edges, baseline=None, color=TRADING, linewidth=2.2, label="a neighbour asks")
    axes.stairs(
        100 * day.feed_in_price, edges, baseline=None, color=SUN, linewidth=2.2, label="the grid pays"
    )
    axes.set_ylim(min(0.0, 100 * float(day.feed_in_price.min())), None)
    _finish(axes, day, "cents per kWh")


def _finish(axes: Axes, day: DayResult, unit: str) -> None:
    hour_axis(axes, len(day.price) * day.slot_s // 3600)
    axes.set_ylabel(unit)
    axes.legend(
        frameon=False,
        fontsize=9,
        ncols=3,
        loc="lower center",
        bbox_to_anchor=(0.46, 1.0),
        handlelength=1,
        columnspacing=1,
    )


def _convergence(axes: Axes, day: DayResult) -> None:
    iterations = [each.iteration for each in day.residuals]
    for name, unit, colour in (("primal", "kWh", TRADING), ("dual", r"\$", SUN)):
        residuals = [max(getattr(each, name), 1e-12) for each in day.residuals]
        axes.semilogy(iterations, residuals, color=colour, label=f"{name}, {unit}")
    axes.axhline(1e-6, color=INK, linewidth=0.8, linestyle=":")
    axes.set(xlabel="iteration", ylabel="residual")
    axes.legend(frameon=False)
