"""Naive forecasts: the mean of the same time of day over the last days, and what the last slot adds to it.

Seven days for use, because people live by weeks; three for sun, because weather changes. Source: the
persistence forecasts that every better one is measured against, as in Hong and Fan 2016, "Probabilistic
electric load forecasting", International Journal of Forecasting 32(3).
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from market.homes.checks import FloatArray
from market.local_time import Ints

LOAD_DAYS: Final = 7
SUN_DAYS: Final = 3


@dataclass(frozen=True, slots=True, eq=False)
class Profile:
    """What N homes are expected to use and to generate in each slot since midnight, (N, T) kWh."""

    load_kwh: FloatArray
    sun_kwh: FloatArray

    def at(self, slots: Ints) -> tuple[FloatArray, FloatArray]:
        """Return load and sun (N, H) of slots, each counted from its day's beginning."""
        places = np.minimum(slots, self.load_kwh.shape[1] - 1)  # the last hour of a day of 25
        return self.load_kwh[:, places], self.sun_kwh[:, places]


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


def profile_of(days: Sequence[tuple[FloatArray, FloatArray]]) -> Profile:
    """Return the profile that whole days make: load and sun of each, (N, T), the newest last.

    Not-a-number stands for a slot of which nothing is known.
    """
    loads, suns = ([day[which] for day in days] for which in (0, 1))
    return Profile(_mean(loads, LOAD_DAYS), _mean(suns, SUN_DAYS))


def _mean(days: Sequence[FloatArray], most: int) -> FloatArray:
    """Return the mean over the last days on which a home's slot is known; zero if it never is."""
    slots = min(day.shape[1] for day in days)  # clocks change: the common ones count
    energy = np.array([day[:, :slots] for day in days])
    there = ~np.isnan(energy)
    there &= np.cumsum(there[::-1], axis=0)[::-1] <= most
    return np.asarray(np.where(there, energy, 0.0).sum(axis=0) / np.maximum(there.sum(axis=0), 1))
