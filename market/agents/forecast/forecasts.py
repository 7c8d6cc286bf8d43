"""Forecasts of load and sun from a home's own history, corrected by the last slot.

Use is a weighted mean of the same time of day: recent days count more, and so do days of the same kind,
working day or weekend. Sun is the home's clear day times a clear-sky index: the share of that day which
clouds have let through. The index of the last day soon fades to the usual one.

People follow a change of clocks, and the sun does not. So use goes by the local time of day, and sun by UTC.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import tzinfo
from functools import lru_cache
from typing import Final

import numpy as np
import numpy.typing as npt

from market.agents.forecast.area_sun import AreaSun, area_forecast_kwh
from market.homes.checks import FloatArray
from market.local_time import Ints, local_time
from wattloom import DAY_S

HISTORY_DAYS: Final = 28
"""Length of the history that forecasts use, days."""

LOAD_DAYS: Final = 7
"""Half-life of a day's weight in the load forecast, days. A week of history is also enough to begin with."""

SAME_KIND: Final = 3.0
"""Weight of days of the same kind (working day or weekend), relative to the other kind."""

SUN_DAYS: Final = 14
CLEAR_QUANTILE: Final = 0.9
"""The clear-sky day is this quantile of each slot over recent days, so it follows seasons, shade and dirt."""

INDEX_MEMORY: Final = 0.35
"""Share of a day's deviation from the usual weather that is expected to persist on the next day."""

SATURDAY: Final = 5

ALL_HOMES: Final = slice(None)


@dataclass(frozen=True, slots=True, eq=False)
class ForecastProfile:
    """The expected load and generation of N homes in each slot of 24 hours, (N, T) kWh.

    Attributes
    ----------
    load_kwh, weekend_kwh : use on working days, and at weekends; None: the same
    sun_kwh, clear_kwh : generation on a usual day, and on a clear one; None: the same
    unusual : (N, 1), by how much the clear-sky index of the last day was above the usual one
    last_s : when that day began, Unix seconds
    past_kwh : (N, 2, D, T), use and generation on the last days, NaN where unknown; None if it is not kept
    panels : (N, 3, T), how generation follows the area's irradiance; None without a forecast for the area
    """

    load_kwh: FloatArray
    sun_kwh: FloatArray
    zone: tzinfo
    weekend_kwh: FloatArray | None = None
    clear_kwh: FloatArray | None = None
    unusual: FloatArray | float = 0.0
    last_s: int = 0
    past_kwh: npt.NDArray[np.float32] | None = None
    panels: FloatArray | None = None

    def of(self, rows: list[int]) -> "ForecastProfile":
        """Return the profile of some of the homes."""
        names = "load_kwh", "sun_kwh", "weekend_kwh", "clear_kwh", "unusual", "past_kwh", "panels"
        return replace(self, **{name: each[rows] for name in names if np.ndim(each := getattr(self, name))})

    def at(self, starts: range, area: AreaSun | None = None) -> tuple[FloatArray, FloatArray]:
        """Return the forecast load and generation, (N, H) kWh each, of the slots that begin at `starts`.

        Where the area's forecast is of use to a home, it replaces the home's usual generation.
        """
        local, by_sun, is_weekend = _times_of_day(starts, starts.step, self.zone)
        weekend_kwh = self.load_kwh if self.weekend_kwh is None else self.weekend_kwh
        load_kwh = np.where(is_weekend, weekend_kwh[:, local], self.load_kwh[:, local])
        left = INDEX_MEMORY ** np.maximum((np.array(starts) - self.last_s) // DAY_S, 0)
        sun_kwh = np.maximum(self.sun_kwh[:, by_sun] + self.unusual * left * self.clear(starts), 0.0)
        if area is None or self.panels is None:
            return load_kwh, sun_kwh
        area_kwh = area_forecast_kwh(area, self.panels, starts)
        return load_kwh, np.where(np.isnan(area_kwh), sun_kwh, area_kwh)

    def clear(self, starts: range) -> FloatArray:
        """Return the clear-sky generation, (N, H) kWh, of the slots that begin at `starts`."""
        clear_kwh = self.sun_kwh if self.clear_kwh is None else self.clear_kwh
        return clear_kwh[:, _times_of_day(starts, starts.step, self.zone)[1]]

    def past_days(self, starts: range, rows: slice = ALL_HOMES) -> tuple[FloatArray, FloatArray]:
        """Return use and generation at these times of day on each of the last days, (N, D, H) kWh each."""
        if self.past_kwh is None:
            nothing = np.zeros((len(self.load_kwh[rows]), 0, len(starts)))
            return nothing, nothing
        local, by_sun, _ = _times_of_day(starts, starts.step, self.zone)
        past_kwh = self.past_kwh[rows]
        return past_kwh[:, 0][..., local].astype(float), past_kwh[:, 1][..., by_sun].astype(float)


LOAD_MEMORY: Final = 0.5
SUN_MEMORY: Final = 0.8
"""Share of the last slot's solar forecast error that remains after an hour."""

NO_SUN_KWH: Final = 0.05
"""If no more generation than this is expected in a slot, kWh, its reading is not used to infer clouds."""

MAX_SUN: Final = 2.0
"""Upper bound on the ratio of measured to usual sun."""


def with_surprise(
    load_kwh: FloatArray, sun_kwh: FloatArray, seen: tuple[FloatArray, FloatArray], *, slot_h: float
) -> tuple[FloatArray, FloatArray]:
    """Return forecasts (N, H) corrected by the measured values (N,) of their first slot.

    The correction fades by the hour: added for load (`LOAD_MEMORY`), as a factor for sun (`SUN_MEMORY`).
    """
    hours = slot_h * np.arange(load_kwh.shape[1])
    used, shone = seen
    more = (used - load_kwh[:, 0])[:, None] * LOAD_MEMORY**hours
    usual = sun_kwh[:, 0]
    part = np.clip(np.divide(shone, usual, out=np.ones_like(usual), where=usual > NO_SUN_KWH), 0.0, MAX_SUN)
    load = np.maximum(load_kwh + more, 0.0)
    sun = sun_kwh * (1.0 + (part - 1.0)[:, None] * SUN_MEMORY**hours)
    load[:, 0], sun[:, 0] = seen
    return load, sun


def profile_of(
    days: Mapping[range, tuple[FloatArray, FloatArray]], zone: tzinfo, *, keeps_days: bool = False
) -> ForecastProfile:
    """Build the forecast profile from past days' load and generation, (N, T) each, with the newest last.

    Not-a-number stands for a slot of which nothing is known. With `keeps_days`, the profile also has the
    last days themselves, which orders need.
    """
    starts, (load, _) = next(iter(days.items()))
    loads, suns = np.full((2, len(days), len(load), DAY_S // starts.step), np.nan)
    is_weekend = np.zeros(len(days), dtype=bool)
    for number, (starts, (load, sun)) in enumerate(days.items()):
        local, by_sun, weekend = _times_of_day(starts, starts.step, zone)
        loads[number][:, local], suns[number][:, by_sun], is_weekend[number] = load, sun, weekend[0]
    age_days = np.rint((starts.start - np.array([each.start for each in days])) / DAY_S)
    recency = 0.5 ** (age_days / LOAD_DAYS)
    working_kwh, weekend_kwh = (
        _mean(loads, (recency * np.where(is_weekend == kind, SAME_KIND, 1.0))[:, None, None])
        for kind in (False, True)
    )
    known = ~np.isnan(suns)
    suns[np.cumsum(known[::-1], axis=0)[::-1] > SUN_DAYS] = np.nan
    clear_kwh = _quantile(suns, CLEAR_QUANTILE)
    possible_kwh = (clear_kwh * ~np.isnan(suns)).sum(axis=2, keepdims=True)
    indices = np.nansum(suns, axis=2, keepdims=True) / np.maximum(possible_kwh, 1e-9)
    usual = _mean(indices, possible_kwh)
    seen = possible_kwh[-1] / np.maximum(clear_kwh.sum(axis=1, keepdims=True), 1e-9)  # of the last day
    unusual = seen * (indices[-1] - usual)
    past_kwh = None
    if keeps_days:
        past_kwh = np.array([loads[-SUN_DAYS:], suns[-SUN_DAYS:]], np.float32).transpose(2, 0, 1, 3)
    return ForecastProfile(
        working_kwh, usual * clear_kwh, zone, weekend_kwh, clear_kwh, unusual, starts.start, past_kwh
    )


def by_clock(starts: range, zone: tzinfo) -> Ints:
    """Return each slot's index in the day by local time, (H,)."""
    return _times_of_day(starts, starts.step, zone)[0]


def by_utc(starts: range, zone: tzinfo) -> Ints:
    """Return each slot's index in the day by UTC, (H,)."""
    return _times_of_day(starts, starts.step, zone)[1]


@lru_cache(128)
def _times_of_day(starts: range, slot_s: int, zone: tzinfo) -> tuple[Ints, Ints, npt.NDArray[np.bool_]]:
    """Return each slot's index in the day by local time and by UTC, and whether it is at a weekend; (H,).

    The cache needs `slot_s`, because two ranges of one slot are equal whatever their steps.
    """
    shown = [local_time(start_s, zone) for start_s in starts]
    clock_s = np.array([3_600 * each.hour + 60 * each.minute for each in shown])
    is_weekend = np.array([each.weekday() >= SATURDAY for each in shown])
    return clock_s // slot_s, np.array(starts) % DAY_S // slot_s, is_weekend


def _mean(values: FloatArray, weights: FloatArray) -> FloatArray:
    """Return the weighted mean of (D, N, T) over the days that are known; else zero."""
    weights = weights * ~np.isnan(values)
    return np.asarray(np.nansum(values * weights, axis=0) / np.maximum(weights.sum(axis=0), 1e-300))


def _quantile(values: FloatArray, share: float) -> FloatArray:
    """Return a quantile of (D, N, T) over the days that are known, else zero; `nanquantile` is far slower."""
    place = share * np.maximum((~np.isnan(values)).sum(axis=0, keepdims=True) - 1, 0)
    ordered = np.nan_to_num(np.sort(values, axis=0))
    low, high = (np.take_along_axis(ordered, at.astype(int), 0) for at in (np.floor(place), np.ceil(place)))
    return np.asarray((low + place % 1 * (high - low))[0])
