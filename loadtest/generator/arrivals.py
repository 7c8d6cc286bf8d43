"""Arrival schedules for an open load: actions are due at set times, however slowly the server answers.

Source: Schroeder, Wierman and Harchol-Balter, "Open versus closed: a cautionary tale", NSDI 2006.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import count, cycle
from pathlib import Path
from random import Random

from wattloom.errors import WattloomError

MAX_RATE = 100_000
GATE = (1.0,) * 9 + (36.0,)
"""Four fifths of all actions come in the last tenth of the time before a gate closure."""

GRACE_S = 0.5
"""By how much the actions may lag behind their schedule when it ends, without missing its rate."""


class LoadError(WattloomError):
    """A load test cannot run with these settings."""


class Pattern(StrEnum):
    """How actions spread over time."""

    CONSTANT = "constant"
    POISSON = "poisson"
    GATE = "gate"
    DAY = "day"


@dataclass(frozen=True)
class Arrivals:
    """A pattern, and the relative rate in each equal part of its period."""

    pattern: Pattern = Pattern.POISSON
    weights: Sequence[float] = (1.0,)

    @classmethod
    def of(cls, pattern: Pattern, day: Path | None = None) -> "Arrivals":
        """Return a pattern's arrivals; `day` is a meter file. Raise `LoadError` or `DataError`."""
        if (pattern is Pattern.DAY) != (day is not None):
            raise LoadError("--arrivals day replays the meter file that --day names: give both or neither")
        if day is not None:
            return cls(pattern, _measured_day(day))
        return cls(pattern, GATE) if pattern is Pattern.GATE else cls(pattern)

    def times_s(self, per_s: float, period_s: float) -> Iterator[float]:
        """Yield the same endless series of arrival times on each call, in seconds from the start."""
        if self.pattern is Pattern.CONSTANT:
            return (number / per_s for number in count())
        return self._poisson(per_s, period_s)

    def within(self, period_s: float, actions: int) -> list[float]:
        """Return exactly `actions` arrival times in one period, so a short step gets its full load."""
        if self.pattern is Pattern.CONSTANT:
            return [number * period_s / actions for number in range(actions)]
        chance = Random(0)
        parts = len(self.weights)
        chosen = chance.choices(range(parts), self.weights, k=actions)
        return sorted((part + chance.random()) * period_s / parts for part in chosen)

    def _poisson(self, per_s: float, period_s: float) -> Iterator[float]:
        """Yield Poisson arrival times whose rate in each part of the period follows its weight."""
        chance = Random(0)
        part_s = period_s / len(self.weights)
        shares = [per_s * period_s * weight / sum(self.weights) for weight in self.weights]
        ahead = chance.expovariate(1)
        for part, expected in enumerate(cycle(shares)):
            while ahead < expected:
                yield (part + ahead / expected) * part_s
                ahead += chance.expovariate(1)
            ahead -= expected


def check_rate(per_s: float) -> None:
    """Raise `LoadError` unless actions can arrive at this rate."""
    if not 0.01 <= per_s <= MAX_RATE:
        raise LoadError(f"--rate {per_s:g}: choose from 0.01 to {MAX_RATE:,} actions per second")


def _measured_day(file: Path) -> list[float]:
    """Return the homes' summed absolute net energy for each slot of a file's first whole day, Wh."""
    from market.meter_files.meter_days import days_of
    from market.meter_files.meter_file import read_meter_file

    read = read_meter_file(file)
    days = [
        day
        for home in read.homes
        for day in days_of(file, home, read.zone, slot_s=read.step_s)
        if day.quality.all() and day.net_wh.any()
    ]
    if not days:
        raise LoadError(f"--day {file}: has no whole day with energy; see `wattloom readings check`")
    first_s = min(day.day_start_s for day in days)
    homes = [abs(day.net_wh) for day in days if day.day_start_s == first_s]
    return [float(sum(slot)) for slot in zip(*homes, strict=True)]
