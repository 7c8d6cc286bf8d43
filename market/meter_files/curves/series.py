"""Convert a raw series to a regular time grid, resolving labels, units and running totals."""

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import UTC, tzinfo
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from market.homes.checks import FloatArray
from market.local_time import Ints, local_time
from market.meter_files.columns import Channel, Label
from market.meter_files.curves.clocks import (
    doubt_repeated_hour,
    instants,
    split_repeated_hour,
    steady_zone_options,
)
from market.meter_files.curves.late_times import nearest_minute_s, on_time
from market.meter_files.curves.quality import Quality
from market.meter_files.curves.recording import RawSeries, Recording, read_options
from market.meter_files.tables.zones import Bools
from wattloom.messages import Message, day_and_time, figure

STEPS_S = (60, 300, 600, 900, 1800, 3600)
"""Accepted interval lengths, s."""

SLOT_LENGTHS_S = (900, 1_800, 3_600)
"""The slots in which a market can count, s."""

MAX_BRIDGED_S = 2 * 3600
"""Longest gap in a series that is filled by interpolation, s."""

MAX_SPARSE = 20
"""Maximum ratio of the intervals that a long series spans to the rows that it has."""

CHANGED_STEPS = 3
"""This many consecutive steps of another length mean that the interval length has changed."""


@dataclass(frozen=True, slots=True, eq=False)
class TimeSeries:
    """One channel of a home, or of the weather, in intervals of equal length, (T,).

    Attributes
    ----------
    start_s, step_s : when the first interval begins, and each one's seconds
    values : kWh, or what the channel measures; NaN for gaps
    lines : where each value stands in the file, 0 for gaps
    qualities : `Quality` of each value
    repeats : the number of duplicate values that were dropped
    """

    raw: RawSeries
    start_s: int
    step_s: int
    values: FloatArray
    lines: npt.NDArray[np.int32]
    qualities: npt.NDArray[np.int8]
    repeats: int = 0

    @property
    def end_s(self) -> int:
        """When the last interval ends."""
        return self.start_s + self.step_s * self.values.size

    def between(self, start_s: int, end_s: int) -> "TimeSeries":
        """Return the part from one time to another, with gaps where nothing was measured."""
        first, last = (start_s - self.start_s) // self.step_s, (end_s - self.start_s) // self.step_s
        if (first, last) == (0, self.values.size):
            return replace(self, start_s=start_s)
        before = max(-first, 0)
        after = max(last - self.values.size, 0)
        cut = slice(max(first, 0), max(last, 0))
        return replace(
            self,
            start_s=start_s,
            values=np.pad(self.values[cut], (before, after), constant_values=np.nan)[: last - first],
            lines=np.pad(self.lines[cut], (before, after))[: last - first],
            qualities=np.pad(self.qualities[cut], (before, after))[: last - first],
        )


def shortest_slot_s(steps_s: Collection[int]) -> int:
    """Return the shortest of a market's slots that any of these intervals fill exactly."""
    fitting_s = (slot_s for slot_s in SLOT_LENGTHS_S if any(slot_s % step_s == 0 for step_s in steps_s))
    return next(fitting_s, SLOT_LENGTHS_S[0])


def bridged(values: FloatArray, *, most: int) -> FloatArray:
    """Interpolate gaps of up to `most` values linearly; a gap at either end repeats the nearest value."""
    gaps = np.isnan(values)
    if not gaps.any() or gaps.all():
        return values
    places = np.arange(values.size)
    filled = np.interp(places, places[~gaps], values[~gaps])
    edges = np.flatnonzero(np.diff(np.concatenate(([False], gaps, [False]))))
    for first, end in edges.reshape(-1, 2):
        if end - first > most:
            filled[first:end] = np.nan
    return filled


def place_in_time(recording: Recording, raw: RawSeries, zone: tzinfo) -> TimeSeries:
    """Return a raw series on a regular time grid.

    Raises
    ------
    DataError : a time that stands twice, intervals of changing or unknown length, no unit, a counter that
        runs backwards, or times that may be beginnings or ends
    """
    recording.part = raw.part
    raw = on_time(recording, raw, STEPS_S)
    if recording.sums_repeated_hour:
        raw = split_repeated_hour(raw, zone)
    times = instants(raw, zone, recording.label)
    rows = _Rows(*times, np.asarray(raw.values), np.asarray(raw.lines), np.asarray(raw.qualities))
    repeats = 0
    if rows.at_s[0] > rows.at_s[-1] and (rows.at_s[1:] < rows.at_s[:-1]).all():  # newest first
        rows = rows.at(np.arange(rows.at_s.size)[::-1])
    elif not (rows.at_s[1:] > rows.at_s[:-1]).all():  # sort them, with the best of equal times first
        doubt_repeated_hour(recording, raw, rows.at_s)
        rows = rows.at(np.lexsort((np.isnan(rows.values), rows.skipped, rows.at_s)))
        once = _once(recording, raw, rows, zone)
        repeats = int((~np.delete(rows.skipped, once)).sum())
        rows = rows.at(once)
    at_s, _, values, lines, qualities = rows
    qualities = np.where(np.isnan(values), Quality.MISSING.value, qualities)
    step_s = raw.length_s or _step_s(recording, raw, at_s, lines)
    if not raw.counter and _label(recording, step_s, zone) is Label.END:
        at_s = at_s - step_s
    places, off_s = np.divmod(at_s - at_s[0], step_s)
    if off_s.any():
        line = int(lines[np.flatnonzero(off_s)[0]])
        problem = Message(
            "is not a multiple of %(minutes)s minutes after the rows before", minutes=step_s // 60
        )
        raise recording.fail(line, None, problem, Message("give times of equal distance"))
    size = int(places[-1]) + 1
    if size > max(MAX_SPARSE * places.size, 100_000):
        line = int(lines[np.diff(places).argmax() + 1])
        problem = Message("is far away from the rows before")
        raise recording.fail(line, None, problem, Message("correct the date"))
    recording.count(size - places.size)
    grid = np.full(size, np.nan)
    sources = np.zeros(size, dtype=np.int32)
    marks = np.zeros(size, dtype=np.int8)
    grid[places], sources[places], marks[places] = values, lines, qualities
    series = TimeSeries(raw.emptied(), int(at_s[0]), step_s, grid, sources, marks, repeats)
    return _as_energy(recording, series) if raw.channel in (Channel.LOAD, Channel.PV) else series


class _Rows(NamedTuple):
    at_s: Ints
    skipped: Bools
    values: FloatArray
    lines: Ints
    qualities: npt.NDArray[np.int8]

    def at(self, places: Ints) -> "_Rows":
        return _Rows(
            self.at_s[places],
            self.skipped[places],
            self.values[places],
            self.lines[places],
            self.qualities[places],
        )


def _once(recording: Recording, raw: RawSeries, rows: _Rows, zone: tzinfo) -> Ints:
    """Return the indices to keep after removing duplicate times; raise `DataError` if their values differ.

    Some files list the hour that daylight saving skips, with zero energy. It is dropped.
    """
    again = np.flatnonzero(np.diff(rows.at_s) == 0) + 1
    for place in again.tolist():
        value, is_skipped = rows.values[place], rows.skipped[place]
        if np.isnan(value) or value == rows.values[place - 1] or (is_skipped and value == 0.0):
            continue
        line = int(rows.lines[place])
        other = int(rows.lines[place - 1])
        if is_skipped:
            problem = Message(
                "the clock of %(zone)s skipped this time; the meter's own may never change", zone=zone
            )
            raise recording.ask(line, raw.column, problem, steady_zone_options(zone))
        when = day_and_time(local_time(int(rows.at_s[place]), zone))
        problem = Message(
            "repeats %(when)s of %(home)s with another value than %(place)s",
            when=when,
            home=raw.home,
            place=recording.line_name(min(line, other)),
        )
        remedy = Message("remove the wrong row, or name each row's home")
        if raw.name is not None:
            kind, home = read_options(next(iter(recording.possible_kinds), "COLUMN"), "kind", "home")
            remedy = Message(
                "if a column tells the two rows apart, give %(option)s for directions or %(other_option)s "
                "for meters; otherwise remove the wrong row",
                option=kind,
                other_option=home,
            )
        raise recording.fail(max(line, other), raw.column, problem, remedy)
    return np.delete(np.arange(rows.at_s.size), again)


def _step_s(recording: Recording, raw: RawSeries, at_s: Ints, lines: Ints) -> int:
    """Infer a series' interval length in seconds; raise `DataError` if it is unsupported or changes."""
    steps = np.diff(at_s)
    if not steps.size:
        problem = Message("%(home)s has one time only", home=raw.home)
        remedy = Message("give at least a day of measurements")
        raise recording.fail(int(lines[0]), raw.column, problem, remedy)
    if steps[0] in STEPS_S and (steps == steps[0]).all():
        return int(steps[0])
    lengths, counts = np.unique(steps, return_counts=True)
    step_s = int(lengths[counts.argmax()])
    if step_s not in STEPS_S:
        problem = Message(
            "%(home)s has a value every %(minutes)s minutes", home=raw.home, minutes=figure(step_s / 60, "g")
        )
        remedy = Message("ask for intervals of an hour, half an hour or a quarter")
        raise recording.fail(int(lines[0]), raw.column, problem, remedy)
    other = np.isin(steps, STEPS_S) & (steps != step_s)
    for place in np.flatnonzero(other).tolist():
        run = steps[place : place + CHANGED_STEPS]
        if run.size == CHANGED_STEPS and (run == run[0]).all():
            problem = Message(
                "%(home)s changes between intervals of %(minutes)s and %(other_minutes)s minutes",
                home=raw.home,
                minutes=step_s // 60,
                other_minutes=run[0] // 60,
            )
            remedy = Message("split the file here, and read each part")
            raise recording.fail(int(lines[place + 1]), raw.column, problem, remedy)
    return step_s


def shown_label(first_s: int, last_s: int, *, step_s: int) -> Label | None:
    """Infer whether timestamps mark starts or ends, from the first and last time of day (s); or None."""
    if first_s == 0 and last_s > 0:
        return Label.START
    return Label.END if first_s == step_s and last_s == 0 else None


def _label(recording: Recording, step_s: int, zone: tzinfo) -> Label:
    """Return whether timestamps mark starts or ends; if unstated, infer it from the first and last."""
    if recording.label is None:
        first, last = (
            local_time(clock_s, UTC) if offset_s is None else local_time(clock_s - offset_s, zone)
            for clock_s, offset_s in ((nearest_minute_s(it.clock_s), it.offset_s) for it in recording.extent)
        )
        recording.label = shown_label(
            *(each.hour * 3600 + each.minute * 60 for each in (first, last)), step_s=step_s
        )
        if recording.label is None:
            problem = Message(
                "times from %(first)s to %(last)s may name beginnings or ends of intervals",
                first=f"{first:%H:%M}",
                last=f"{last:%H:%M}",
            )
            raise recording.ask(None, None, problem, ("--label start", "--label end"))
    return recording.label


def _as_energy(recording: Recording, series: TimeSeries) -> TimeSeries:
    """Return a series in kWh per interval."""
    raw = series.raw
    if raw.unit is None:
        line = int(series.lines[0])
        options = [f"--unit {unit}" for unit in ("kWh", "Wh", "kW", "W")]
        raise recording.ask(line, raw.column, Message("does not say whether it is Wh, kWh or kW"), options)
    values = series.values * raw.unit.per_kilo
    if raw.name and raw.channel is Channel.PV and (values < 0).any() and not (values > 0).any():
        recording.findings.understood(raw.subject, f"generation, written as negative {raw.unit}")
        values = np.abs(values)
    if raw.counter:
        return _of_counter(recording, replace(series, values=values))
    return replace(series, values=values * series.step_s / 3600 if raw.unit.is_power else values)


def _of_counter(recording: Recording, series: TimeSeries) -> TimeSeries:
    """Return the differences between consecutive readings of a running total."""
    readings = bridged(series.values, most=MAX_BRIDGED_S // series.step_s)
    grown = np.diff(readings)
    if (back := np.flatnonzero(grown < 0)).size:
        line = int(series.lines[back[0] + 1])
        problem = Message("the counter of %(home)s runs backwards", home=series.raw.home)
        remedy = Message("split the file where the meter was changed, and read each part")
        raise recording.fail(line or None, series.raw.column, problem, remedy)
    qualities = np.minimum(series.qualities[:-1], series.qualities[1:])
    return replace(series, values=grown, lines=series.lines[:-1], qualities=qualities)
