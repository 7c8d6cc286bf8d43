"""Naive forecasts: the mean of the same time of day over the last days, and what the last slot adds to it.

Seven days for use, because people live by weeks; three for sun, because weather changes. Source: the
persistence forecasts that every better one is measured against, as in Hong and Fan 2016, "Probabilistic
electric load forecasting", International Journal of Forecasting 32(3).

People follow a change of clocks, and the sun does not. So use goes by the local time of day, and sun by UTC.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import tzinfo
from functools import lru_cache
from typing import Final

import numpy as np

from market.homes.checks import FloatArray
from market.local_time import Ints, local_time
from wattloom import DAY_S

LOAD_DAYS: Final = 7
SUN_DAYS: Final = 3
HISTORY_DAYS: Final = 28


@dataclass(frozen=True, slots=True, eq=False)
class Profile:
    """What N homes are expected to use and to generate in each slot of 24 hours, (N, T) kWh."""

    load_kwh: FloatArray
    sun_kwh: FloatArray
    zone: tzinfo

    def at(self, starts: range) -> tuple[FloatArray, FloatArray]:
        """Return load and sun (N, H) of the slots that begin at these Unix seconds."""
        by_clock, by_sun = _times_of_day(starts, self.zone)
        return self.load_kwh[:, by_clock], self.sun_kwh[:, by_sun]


LOAD_MEMORY: Final = 0.5
SUN_MEMORY: Final = 0.8
"""How much of the last slot's surprise is left after an hour: clouds stay longer than cooks."""

NO_SUN_KWH: Final = 0.05
"""Less than this in a slot tells nothing about clouds."""

MOST_SUN: Final = 2.0
"""A morning has at most so many times the usual sun."""


def with_surprise(
    load_kwh: FloatArray, sun_kwh: FloatArray, seen: tuple[FloatArray, FloatArray], *, slot_h: float
) -> tuple[FloatArray, FloatArray]:
    """Return forecasts (N, H) that begin with a slot as it was seen, (N,), and go on from it.

    Use goes back to the usual one, and sun to the usual part of it.
    """
    hours = slot_h * np.arange(load_kwh.shape[1])
    used, shone = seen
    more = (used - load_kwh[:, 0])[:, None] * LOAD_MEMORY**hours
    usual = sun_kwh[:, 0]
    part = np.clip(np.divide(shone, usual, out=np.ones_like(usual), where=usual > NO_SUN_KWH), 0.0, MOST_SUN)
    load = np.maximum(load_kwh + more, 0.0)
    sun = sun_kwh * (1.0 + (part - 1.0)[:, None] * SUN_MEMORY**hours)
    load[:, 0], sun[:, 0] = seen
    return load, sun


def profile_of(days: Mapping[range, tuple[FloatArray, FloatArray]], zone: tzinfo) -> Profile:
    """Return the profile that days make: load and sun of each, (N, T) by its slots' starts, the newest last.

    Not-a-number stands for a slot of which nothing is known.
    """
    starts, (load, _) = next(iter(days.items()))
    loads, suns = np.full((2, len(days), len(load), DAY_S // starts.step), np.nan)
    for number, (starts, (load, sun)) in enumerate(days.items()):
        by_clock, by_sun = _times_of_day(starts, zone)
        loads[number][:, by_clock], suns[number][:, by_sun] = load, sun
    return Profile(_mean(loads, LOAD_DAYS), _mean(suns, SUN_DAYS), zone)


@lru_cache(32)
def _times_of_day(starts: range, zone: tzinfo) -> tuple[Ints, Ints]:
    """Return which slot of 24 hours each one is, (H,): by the zone's clock, and by UTC."""
    shown = (local_time(start_s, zone) for start_s in starts)
    clock_s = np.array([3_600 * each.hour + 60 * each.minute for each in shown])
    return clock_s // starts.step, np.array(starts) % DAY_S // starts.step


def _mean(energy: FloatArray, most: int) -> FloatArray:
    """Return the mean of (D, N, T) over the last days on which a home's slot is known; else zero."""
    there = ~np.isnan(energy)
    there &= np.cumsum(there[::-1], axis=0)[::-1] <= most
    return np.asarray(np.where(there, energy, 0.0).sum(axis=0) / np.maximum(there.sum(axis=0), 1))
