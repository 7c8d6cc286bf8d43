"""Detect series that state the same energy twice, so that no answer doubles it without a warning."""

from collections.abc import Sequence
from functools import reduce
from itertools import combinations

import numpy as np

from market.homes.checks import FloatArray
from market.meter_files.curves.recording import RawSeries, Recording
from market.meter_files.findings import WarningKind
from wattloom.messages import Message

MAX_COMPARED = 12
"""Number of series that are compared in pairs, for each home and across homes."""

TOLERANCE = 0.02
"""Relative difference up to which two values are the same energy, rounded in different ways."""

FEWEST_VALUES = 5
"""Two series must agree on this many different values, because standby loads can agree by chance."""


def is_repeat(one: RawSeries, other: RawSeries) -> bool:
    """Tell whether two series have the same energy in most of the intervals in which both have some."""
    first_kwh, second_kwh = at_same_times(one, other)
    has_energy = (first_kwh > 0) & (second_kwh > 0)
    same_kwh = first_kwh[has_energy & np.isclose(first_kwh, second_kwh, rtol=TOLERANCE)]
    return np.unique(same_kwh).size >= FEWEST_VALUES and bool(2 * same_kwh.size > has_energy.sum())


def warn_of_double_counts(recording: Recording, series: Sequence[RawSeries]) -> None:
    """Warn of series that count because of the user's answers, although another may hold their energy."""
    if not any(raw.is_answered for raw in series):
        return
    for one, other in combinations(series[:MAX_COMPARED], 2):
        if one.home != other.home and (one.kind or other.kind or one.column == other.column):
            continue  # the file itself says that these are different homes
        # An answer can also turn a part of a home into a home of its own.
        is_one_home = one.home == other.home or one.is_answered != other.is_answered
        are_added = is_one_home and one.channel is other.channel
        if is_repeat(one, other) or (are_added and _may_include(one, other)):
            problem = Message(
                "%(home)s: %(one)s and %(other)s both count, but may hold the same energy; if one "
                "includes the other, ignore one of them",
                home=one.home,
                one=one.subject,
                other=other.subject,
            )
            recording.findings.warn(problem, WarningKind.DOUBLE_COUNT, home=one.home)


def _may_include(one: RawSeries, other: RawSeries) -> bool:
    """Tell whether one of two series hardly ever exceeds the other, as a part of it would."""
    first_kwh, second_kwh = at_same_times(one, other)
    smaller_kwh = min(first_kwh.sum(), second_kwh.sum())
    if smaller_kwh <= 0:
        return False
    if one.counter != other.counter:  # their intervals may be shifted against each other
        return True
    return bool(np.minimum(first_kwh, second_kwh).sum() >= (1 - TOLERANCE) * smaller_kwh)


def at_same_times(*series: RawSeries) -> list[FloatArray]:
    """Return the energy of some series at the times that all of them have, kWh."""
    clocks_s = [np.asarray(raw.clock_s) for raw in series]
    times_s, places = np.unique(clocks_s[0], return_index=True)
    are_aligned = all(np.array_equal(clocks_s[0], each) for each in clocks_s[1:])
    if not are_aligned:  # only then, because intersections are slow
        times_s = reduce(np.intersect1d, clocks_s)
    has_power = times_s.size > 1 and any(raw.unit and raw.unit.is_power for raw in series)
    step_h = float(np.median(np.diff(times_s))) / 3600 if has_power else 1.0
    found = []
    for raw in series:
        if not are_aligned:
            places = np.intersect1d(times_s, raw.clock_s, return_indices=True)[2]
        values = np.asarray(raw.values)[places]
        if raw.counter:
            values = np.diff(values, prepend=values[:1])
        if raw.unit is not None:
            values = values * raw.unit.per_kilo * (step_h if raw.unit.is_power else 1.0)
        found.append(np.fmax(np.abs(values), 0.0))  # a gap counts as 0
    return found
