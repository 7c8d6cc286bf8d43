"""Weigh what a battery gains by leaving self-consumption against what it loses if the forecast is wrong.

Mistakes do not cost the same in both directions. A kWh that is bought at 19 cents for an evening at 29 gains
a few cents, but loses 11 if the sun would have filled the battery anyway. A kWh of sun that is sold for 8
cents, and missed in the evening, loses 24. A plan for the forecast alone sees neither loss. So the value of a
stored kWh is found for each of several days that may come, and the battery acts on the mean of these values.
"""

from typing import Final

import numpy as np

from market.homes.checks import FloatArray

LOAD_SHARES: Final = np.array([0.35, 0.7, 0.87, 1.0, 1.1, 1.3, 1.65])
SUN_SHARES: Final = np.array([1.65, 1.35, 1.2, 1.05, 0.9, 0.65, 0.3])
"""Load and solar power of equally likely days, as shares of the forecast.

The first is a bright day on which nobody is at home. It keeps a small discount from tempting the battery.
"""

SPREAD_EDGES: Final = 7
"""Number of values that are spread over the range of a home's prices. More cost time, and gain little."""

NEAR_PER_KWH: Final = 0.005
"""Distance of two more values from the present purchase price, so that nearly equal prices are told apart."""

BINDING_PER_KWH: Final = 1.0
"""How much more than any price a kWh is worth where a limit or a promise needs it."""


def possible_days_kwh(net_kwh: FloatArray, sun_kwh: FloatArray) -> FloatArray:
    """Return the net load on equally likely days, (days, N, H), from forecasts of it and the sun, (N, H)."""
    return np.asarray(LOAD_SHARES[:, None, None] * (net_kwh + sun_kwh) - SUN_SHARES[:, None, None] * sun_kwh)


def value_edges(possible: FloatArray, *, exact: FloatArray) -> FloatArray:
    """Return the ascending values (N, E) to which the value of a stored kWh is rounded.

    Parameters
    ----------
    possible : (N, P), the values that it can have; a few of them are chosen, spread over their range
    exact : (N, X), values that are not rounded; the first is that of buying now
    """
    # Prices stay the same for hours, and a repeated value only costs time.
    possible = _without_repeats(possible)
    low = possible.min(axis=1)
    high = possible.max(axis=1)
    even = np.linspace(low, high, SPREAD_EDGES, axis=1)
    spread = np.take_along_axis(possible, np.abs(possible[:, None] - even[:, :, None]).argmin(axis=2), axis=1)
    near = exact[:, :1] + NEAR_PER_KWH * np.array([-1, 1])
    edges = np.sort(np.c_[low - BINDING_PER_KWH, spread, exact, near, high + BINDING_PER_KWH], axis=1)
    return _without_repeats(edges)


def _without_repeats(values: FloatArray) -> FloatArray:
    """Leave out each column that equals the one before it."""
    return np.asarray(values[:, np.r_[True, np.diff(values, axis=1).any(axis=0)]])


def levels_at_mean_value(wanted: FloatArray, edges: FloatArray, levels_wh: FloatArray) -> FloatArray:
    """Return the highest levels (V, N) at which a kWh's mean value over the days reaches `wanted` (N, V).

    `levels_wh` (E - 1, days, N) are each day's levels at the values halfway between the `edges` (N, E). On
    one day, the value at a level is the lowest edge plus the widths of all intervals that reach that level.
    """
    _, days, homes = levels_wh.shape
    levels_wh = levels_wh.reshape(-1, homes).T
    order = np.argsort(-levels_wh, axis=1)
    widths = np.repeat(np.diff(edges, axis=1) / days, days, axis=1)
    means = edges[:, :1] + np.take_along_axis(widths, order, axis=1).cumsum(axis=1)
    first = (means[:, None] < wanted[:, :, None]).sum(axis=2)
    return np.take_along_axis(levels_wh, np.take_along_axis(order, first, axis=1), axis=1).T
