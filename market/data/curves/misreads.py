"""Detect signs that a file was misread: solar-like consumption, a conflicting file name, unused options."""

from collections.abc import Sequence

import numpy as np

from market.data.columns import Channel, FlowDirection
from market.data.curves.recording import RawSeries, Recording, read_options
from market.data.meter_table.part_names import other_medium, suggested
from market.data.meter_table.words import read_name
from market.local_time import local_time, time_zone

NIGHT_HOURS, NOON_HOURS = (22, 23, 0, 1, 2, 3), (10, 11, 12, 13)
NIGHT_SHARE = 0.002
"""A series looks like solar output if its night energy is below this share of its noon energy."""
ANSWERED_NIGHT_SHARE = 0.05
"""The same for a series whose direction is only an answer. A battery feeds in a little at night."""


def doubt_use(recording: Recording, series: Sequence[RawSeries]) -> None:
    """Warn if a home's use looks like solar output; ask if there is a second sign of generation."""
    use = [each for each in series if each.channel is Channel.LOAD and each.name and not each.name.net]
    names = [each.name for each in use if each.name]
    is_said = any(family == "described" for name in names for family, _ in name.register)
    for raw in use:
        if raw.is_answered:
            _doubt_answer(recording, raw, is_only_use=len(use) == 1)
    if not use or is_said or recording.given.direction is FlowDirection.USE or not _follows_the_sun(use):
        return
    first, problem = use[0], "has energy by day and none at night"
    text = first.kind or first.column
    is_meant = (
        recording.given.direction or Channel.PV in read_name(first.part or recording.file.name).directions
    )
    if any(name.assumed for name in names):
        problem += ", but does not say that it is generation"
        options = ["--direction generation", "--direction use"]
    elif is_meant and len(use) == len(series) and first.home == recording.default_home:
        problem = f"{problem}, but is named as use"
        options = read_options(text, "generation", "use")
    else:
        _warn_of_use(recording, first, problem)
        return
    recording.part = first.part
    recording.question(first.subject, first.lines[0], first.column, problem, options)


def _doubt_answer(recording: Recording, raw: RawSeries, *, is_only_use: bool) -> None:
    """Warn if the user calls a series use, although its name or its values speak of feed-in."""
    text = raw.kind or raw.column
    own_name = read_name(text)
    shift_s = 0
    if recording.zone and raw.offset_s[0] == 0:  # noon in UTC may be night at the home
        offset = local_time(raw.clock_s[0], time_zone(recording.zone)).utcoffset()
        shift_s = int(offset.total_seconds()) if offset else 0
    is_named_as_use = own_name.channel is Channel.LOAD and (own_name.register or is_only_use)
    if own_name.channel is Channel.PV:
        problem = "is named as generation"
    elif not is_named_as_use and _follows_the_sun([raw], ANSWERED_NIGHT_SHARE, shift_s):
        problem = "has energy by day and hardly any at night"
    else:
        return
    _warn_of_use(recording, raw, problem)


def _warn_of_use(recording: Recording, raw: RawSeries, problem: str) -> None:
    remedy = f"if it is generation, give {read_options(raw.kind or raw.column, 'generation')[0]}"
    recording.findings.warn(
        f"{raw.home}: {raw.subject} is read as use, but {problem}; {remedy}", home=raw.home
    )


def _follows_the_sun(series: Sequence[RawSeries], night_share: float = NIGHT_SHARE, shift_s: int = 0) -> bool:
    sums = np.zeros(24)
    counts = np.zeros(24)
    for candidate in series:
        hours = (np.asarray(candidate.clock_s) + shift_s) // 3600 % 24
        values = np.asarray(candidate.values)
        values = np.abs(np.diff(values, prepend=values[:1])) if candidate.counter else values
        known = ~np.isnan(values)
        sums += np.bincount(hours[known], values[known], 24)
        counts += np.bincount(hours[known], minlength=24)
    night = sums[list(NIGHT_HOURS)].sum()
    noon = sums[list(NOON_HOURS)].sum()
    # Rows of feed-in may be left out at night.
    covers_night = counts[list(NIGHT_HOURS)].any() or all(raw.is_answered and raw.kind for raw in series)
    return bool(covers_night and noon > 0 and night < night_share * noon)


def doubt_file(recording: Recording) -> None:
    """Warn about options without effect, and about a file name that contradicts the content."""
    if unused := [each for each in recording.meanings if each not in recording.used_meanings]:
        recording.findings.warn(f"--read {unused[0]}: no column, kind of row or part has this name")
    series = [each for each in recording.series.values() if each.channel in (Channel.LOAD, Channel.PV)]
    if not series:
        return
    _check_direction_option(recording, series)
    _check_unit_option(recording, series)
    _check_counter_options(recording, series)
    _check_file_name(recording, series)


def _check_direction_option(recording: Recording, series: Sequence[RawSeries]) -> None:
    direction = recording.given.direction
    if not direction or recording.used_direction:
        return
    wanted = Channel.LOAD if direction is FlowDirection.USE else Channel.PV
    other = next((each for each in series if each.channel is not wanted), None)
    if other is None:
        return
    warning = f"--direction {direction} has no effect, because the file states its directions"
    if other.name:
        warning += f"; to overrule it, give {read_options(other.kind or other.column, direction)[0]}"
    recording.findings.warn(warning)


def _check_unit_option(recording: Recording, series: Sequence[RawSeries]) -> None:
    unit = recording.given.unit
    if not unit or any(each.unit is unit for each in series):
        return
    first = series[0]
    warning = f"--unit {unit} has no effect, because the file states {first.unit}"
    if first.name:
        role = "use" if first.channel is Channel.LOAD else "generation"
        warning += f"; to overrule it, give {read_options(first.column, f'{role}, {unit}')[0]}"
    recording.findings.warn(warning)


def _check_counter_options(recording: Recording, series: Sequence[RawSeries]) -> None:
    counters = {each.column for each in series if each.counter}
    for column in recording.given.counter:
        if column not in counters:
            recording.findings.warn(f"--counter {column} has no effect: no column that counts has this name")


def _check_file_name(recording: Recording, series: Sequence[RawSeries]) -> None:
    """Warn if the file's name speaks of another medium, or of generation although the file is read as use."""
    first = series[0]
    if first.name is None or first.part or recording.meanings:
        return
    warn = recording.findings.warn
    name = recording.file.name
    channels = {each.channel for each in series}
    if medium := other_medium(name)[0]:
        warn(f"the file's name says {medium}, but it is read as electricity; if it is that, rename it")
    elif suggested(name) == {Channel.PV} and channels == {Channel.LOAD} and not recording.given.direction:
        option = read_options(first.kind or first.column, "generation")[0]
        warn(
            f"the file's name speaks of generation, but it is read as use; if it is generation, give {option}"
        )
