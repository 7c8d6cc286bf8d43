"""Homes and weather on chosen days, checked and complete, from any file that `meter_file` reads."""

import math
from bisect import bisect_left
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, date, timedelta, tzinfo
from pathlib import Path

import numpy as np

from market.homes.checks import FloatArray
from market.local_time import day_start_s, local_time
from market.meter_files.columns import Channel
from market.meter_files.curves.clocks import zone_of
from market.meter_files.curves.late_times import require_whole_minute
from market.meter_files.curves.quality import Quality
from market.meter_files.curves.recording import Answers, Recording
from market.meter_files.curves.registers import in_steps
from market.meter_files.curves.series import (
    MAX_BRIDGED_S,
    TimeSeries,
    bridged,
    place_in_time,
    shortest_slot_s,
)
from market.meter_files.file_formats import record_file
from market.meter_files.findings import FileWarning
from market.meter_files.meter_file import NO_ANSWERS, MeteredHome, MeterFile, read_meter_file
from market.meter_files.tables.table import DataError, NotMeasured

MAX_WARNINGS = 20


@dataclass(frozen=True, slots=True, eq=False)
class MeasuredHome:
    """One home's days: kWh per slot, (T,); `pv_kwh` is zero without generation, `pv_kw` its known rating.

    `has_registers` and `has_unclear_columns` are as in `MeteredHome`. `reading_s` is the interval in which
    its use was measured, or 0 if that is unknown.
    """

    home_id: str
    load_kwh: FloatArray
    pv_kwh: FloatArray
    pv_kw: float | None = None
    has_registers: bool = False
    has_unclear_columns: bool = False
    reading_s: int = 0


@dataclass(frozen=True, slots=True, eq=False)
class MeasuredDays:
    """The measurements of one file's homes over whole local days, which have 23, 24 or 25 hours.

    Attributes
    ----------
    slot_start_s : when the first slot begins, Unix seconds: midnight in `zone`
    understood : how the file was read, in words
    warnings : what a person should look at
    faults : what is wrong with each home that was left out
    """

    file: Path
    day: date
    days: int
    slots: int
    slot_s: int
    slot_start_s: int
    zone: tzinfo
    homes: tuple[MeasuredHome, ...]
    understood: str = ""
    warnings: tuple[FileWarning, ...] = ()
    faults: Mapping[str, DataError] = field(default_factory=dict)

    @property
    def notes(self) -> list[str]:
        """Sentences on the homes that were left out, and the first warnings about the others."""
        warnings = [f"{self.file}: {each.text}" for each in self.warnings if each.home not in self.faults]
        if len(warnings) > MAX_WARNINGS:
            more = f"{len(warnings) - MAX_WARNINGS} more warnings: see wattloom readings check {self.file}"
            warnings = [*warnings[:MAX_WARNINGS], more]
        return [*warnings, *(f"{home} is left out: {fault}" for home, fault in self.faults.items())]

    def starts(self) -> range:
        """Return when each slot begins."""
        return range(self.slot_start_s, self.slot_start_s + self.slots * self.slot_s, self.slot_s)


@dataclass(frozen=True, slots=True, eq=False)
class MeasuredWeather:
    """Weather of some slots, (T,) each; `wind_pu` is None when the file has no wind."""

    file: Path
    temp_c: FloatArray
    wind_pu: FloatArray | None


def read_homes(
    file: Path,
    answers: Answers = NO_ANSWERS,
    *,
    day: date | None = None,
    days: int = 1,
    zone: tzinfo | None = None,
    leave_out_gaps: bool = False,
    leave_out_faults: bool = False,
    connections_kw: Mapping[str, float] | None = None,
    for_bills: bool = False,
) -> MeasuredDays:
    """Read each home's load and generation for `days` days from `day` (default: the first complete day).

    Days go by the clock of `zone` (None: the file's own).

    Gaps of up to two hours are filled by a straight line between their neighbours. With `leave_out_gaps`
    homes that lack a slot are left out instead. With `leave_out_faults` so are homes whose values cannot be
    used, unless no home remains. `connections_kw` is as in `read_meter_file`.

    Slots are as long as the longest interval. `for_bills` they are as short as any meter allows, and longer
    intervals are spread evenly, so that a neighbour's meter cannot hide a home's peak or its dear hours.

    Raises
    ------
    NotMeasured : the file has nothing of one of the days
    DataError : something in the file is not clear or not possible, or a home lacks more than two hours
    """
    found = read_meter_file(
        file, answers, day=day, days=days, leave_out_faults=leave_out_faults, connections_kw=connections_kw
    )
    found = found if zone is None else replace(found, zone=zone)
    if leave_out_faults and day is not None:
        found = _on_grid(found, day, days)
    first = day or _first_day(found, days)
    _require_days(found, first, days)
    span = _Span(found, first, days)
    steps_s = {series.step_s for home in found.homes for series in home.series}
    slot_s = shortest_slot_s(steps_s) if for_bills else found.step_s
    measured = list[MeasuredHome]()
    faults = dict(found.faults)
    for home in found.homes:
        if leave_out_gaps and not span.is_whole(home):
            problem, remedy = f"home {home.home_id} lacks values", "ask for its readings again"
            faults[home.home_id] = DataError(file=file, problem=problem, remedy=remedy)
            continue
        try:
            measured.append(span.measured(home, slot_s))
        except DataError as fault:
            if not leave_out_faults:
                raise
            faults[home.home_id] = fault
    if faults and not measured and not leave_out_gaps:
        raise next(iter(faults.values()))
    filled = f", {span.filled} missing interval{'s' * (span.filled > 1)} filled" if span.filled else ""
    slots = (span.end_s - span.start_s) // slot_s
    return MeasuredDays(
        file,
        first,
        days,
        slots,
        slot_s,
        span.start_s,
        found.zone,
        tuple(measured),
        found.understood + filled,
        tuple(found.findings.warnings),
        faults,
    )


def count_complete_days(file: Path, *, fewest_homes: int) -> int:
    """Return how many days `read_homes` can take from a file, so that `fewest_homes` homes have no gaps."""
    found = read_meter_file(file)

    def is_too_many(days: int) -> bool:
        span = _Span(found, _first_day(found, days), days)
        return sum(map(span.is_whole, found.homes)) < fewest_homes

    days_in_file = len(list(_days_of(found)))
    return bisect_left(range(1, days_in_file + 1), True, key=is_too_many)


def _on_grid(found: MeterFile, first: date, days: int) -> MeterFile:
    """Drop the homes whose intervals are not aligned with midnight; raise `DataError` if none remains."""
    span = _Span(found, first, days)
    faults = dict(found.faults)
    for home in found.homes:
        try:
            span.is_whole(home)
        except DataError as fault:
            faults[home.home_id] = fault
    if not (homes := tuple(home for home in found.homes if home.home_id not in faults)):
        raise faults[found.homes[0].home_id]
    return replace(found, homes=homes, faults=faults)


def _days_of(found: MeterFile) -> Iterator[date]:
    day, last = (local_time(at_s, found.zone).date() for at_s in (found.start_s, found.end_s - 1))
    while day <= last:
        yield day
        day += timedelta(days=1)


def _first_day(found: MeterFile, days: int) -> date:
    """Return the first day from which all homes are complete, or else the file's first whole day."""
    candidates = list(_days_of(found))
    for day in candidates:
        span = _Span(found, day, days)
        if all(not np.isnan(span.cut(series)).any() for home in found.homes for series in home.series):
            return day
    return next((day for day in candidates if day_start_s(day, found.zone) >= found.start_s), candidates[0])


def _require_days(found: MeterFile, first: date, days: int) -> None:
    for number in range(days):
        day = first + timedelta(days=number)
        span = _Span(found, day, 1)
        if not any(span.holds(series) for home in found.homes for series in home.series):
            is_named = any(span.names(series) for home in found.homes for series in home.series)
            problem = f"has only null or blank values on {day}" if is_named else f"has no rows of {day}"
            raise NotMeasured(file=found.file, problem=problem, remedy="choose days that it covers")


class _Span:
    """Cuts a file's series to a span of whole days, and counts the missing intervals that it fills."""

    def __init__(self, found: MeterFile, first: date, days: int) -> None:
        self._found = found
        self.filled = 0
        self.start_s, self.end_s = (
            day_start_s(first + timedelta(days=number), found.zone) for number in (0, days)
        )
        self._first = first

    def holds(self, series: TimeSeries) -> bool:
        """Tell whether a series has any value on these days."""
        return not np.isnan(self._between(series).values).all()

    def names(self, series: TimeSeries) -> bool:
        """Tell whether a series has any row on these days, even a blank one."""
        return bool(self._between(series).lines.any())

    def is_whole(self, home: MeteredHome) -> bool:
        """Tell whether the home's series have no gaps on these days."""
        return not any(np.isnan(self._between(series).values).any() for series in home.series)

    def cut(self, series: TimeSeries) -> FloatArray:
        """Return the energy of each interval on these days, with short gaps filled."""
        return bridged(self._between(series).values, most=MAX_BRIDGED_S // series.step_s)

    def measured(self, home: MeteredHome, slot_s: int) -> MeasuredHome:
        """Return a home's measurements on these days in slots; raise `DataError` on long gaps."""
        slots = (self.end_s - self.start_s) // slot_s
        load_kwh, pv_kwh = (
            np.zeros(slots) if series is None else self._in_slots(series, slot_s)
            for series in (home.load, home.pv)
        )
        parts = [self._between(series) for series in home.series]
        self.filled += max(int(np.isnan(each.values).sum()) for each in parts)
        if guessed := max(int((each.qualities == Quality.ESTIMATED).sum()) for each in parts):
            text = f"{home.home_id}: {guessed} of its intervals are estimates, which may be revised"
            self._found.findings.warn(text, home=home.home_id)
        return MeasuredHome(
            home.home_id,
            load_kwh,
            pv_kwh,
            home.pv_kw,
            home.has_registers,
            home.has_unclear_columns,
            home.series[0].step_s,
        )

    def _between(self, series: TimeSeries) -> TimeSeries:
        require_whole_minute(self._found.file, series.start_s, series.raw.column)
        if (self.start_s - series.start_s) % series.step_s or (
            self.end_s - self.start_s
        ) % self._found.step_s:
            problem = f"has intervals of {series.step_s // 60} minutes that do not begin with {self._first}"
            zone = self._found.zone
            remedy = f"say whose clock it is, if not {zone}: wattloom readings convert FILE --time-zone NAME"
            raise self._fail(series, 0, problem, remedy)
        return series.between(self.start_s, self.end_s)

    def _in_slots(self, series: TimeSeries, slot_s: int) -> FloatArray:
        measured = self._between(series)
        energy_kwh = self.cut(series)
        missing = np.flatnonzero(np.isnan(energy_kwh))
        if missing.size:
            when = local_time(self.start_s + int(missing[0]) * series.step_s, self._found.zone)
            since = f"{when:%Y-%m-%d %H:%M} on, by the clock of {self._found.zone}"
            problem = f"home {series.raw.home} lacks {missing.size} values from {since}"
            remedy = "fill the gap, leave the home out, or choose another day"
            raise self._fail(measured, max(int(missing[0]) - 1, 0), problem, remedy)
        return in_steps(replace(measured, values=energy_kwh), slot_s, like_s=self.start_s).values

    def _fail(self, series: TimeSeries, place: int, problem: str, remedy: str) -> DataError:
        line = int(series.lines[place]) if series.lines.size else 0
        column = series.raw.column
        return DataError(
            file=self._found.file, line=line or None, column=column, problem=problem, remedy=remedy
        )


RANGES = {
    Channel.TEMPERATURE: (-60.0, 60.0, "temperature is degrees Celsius: convert from K or F"),
    Channel.WIND: (0.0, 1.0, "wind is the share of rated power, not a speed in m/s"),
}


def read_weather(
    file: Path, answers: Answers = NO_ANSWERS, *, slot_start_s: int, slots: int, slot_s: int
) -> MeasuredWeather:
    """Read the mean weather of each of `slots` slots from `slot_start_s`, filling gaps as for homes.

    Raises
    ------
    NotMeasured : the file has nothing of these slots
    DataError : as `read_homes`; also when the file does not cover all of the slots
    """
    recording = record_file(file, answers, weather=True)
    zone = zone_of(recording)
    end_s = slot_start_s + slots * slot_s
    found: dict[Channel, FloatArray] = {}
    for raw in recording.series.values():
        if raw.channel in RANGES:
            series = place_in_time(recording, raw, zone)
            found[raw.channel] = _weather(recording, series, slot_start_s, end_s, slot_s)
    if Channel.TEMPERATURE not in found:
        raise DataError(file=file, problem="holds no temperature", remedy="name its column temp_c")
    return MeasuredWeather(file, found[Channel.TEMPERATURE], found.get(Channel.WIND))


def _weather(recording: Recording, series: TimeSeries, start_s: int, end_s: int, slot_s: int) -> FloatArray:
    """Average a weather series over each slot, (T,); its intervals may be longer or not aligned."""
    step_s = math.gcd(series.step_s, slot_s, start_s - series.start_s)
    places = (np.arange(start_s, end_s, step_s) - series.start_s) // series.step_s
    inside = (places >= 0) & (places < series.values.size)
    values = np.where(inside, series.values[np.where(inside, places, 0)], np.nan)
    if np.isnan(values).all():
        problem = f"has nothing from {_utc(start_s)} to {_utc(end_s)}"
        raise NotMeasured(file=recording.file, problem=problem, remedy="choose days that the file covers")
    values = bridged(values, most=MAX_BRIDGED_S // step_s)
    missing = np.flatnonzero(np.isnan(values))
    if missing.size:
        problem = f"lacks the weather from {_utc(start_s + int(missing[0]) * step_s)} on"
        remedy = f"give it from {_utc(start_s)} to {_utc(end_s)}"
        raise DataError(file=recording.file, column=series.raw.column, problem=problem, remedy=remedy)
    low, high, remedy = RANGES[series.raw.channel]
    wrong = np.flatnonzero((values < low) | (values > high))
    if wrong.size:
        line = int(series.lines[places[wrong[0]]])
        problem = f"{values[wrong[0]]:g} is outside {low:g} to {high:g}"
        raise recording.fail(line or None, series.raw.column, problem, remedy)
    return np.asarray(values.reshape(-1, slot_s // step_s).mean(axis=1))


def _utc(at_s: int) -> str:
    return local_time(at_s, UTC).strftime("%Y-%m-%dT%H:%MZ")
