"""Find the time columns of a table, and parse headers whose cells are times."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

import numpy as np

from market.data.columns import Label
from market.data.curves.recording import NO_OFFSET, Recording
from market.data.meter_table.header import TIME, Header
from market.data.meter_table.layouts import ColumnRole
from market.data.meter_table.words import fold
from market.data.tables.moments import has_time, is_clock, is_day_number, is_moment, is_unix_time, split_range
from market.data.tables.table import NoReadings
from market.local_time import Ints
from wattloom import DAY_S

START = re.compile(r"\b(start|begin|from|von|van|debut|inicio|inizio|(ab|du|od)\b)")
END = re.compile(r"\b(end|until|(to|tot|bis|fin|fine|au|do)\b)")
NUMBERED = re.compile(
    r"(hora|hour|heure|stunde|uur|ora|(settlement )?periodo?|interval|slot)( (number|no|nr|ending))?"
)
MIDNIGHT = re.compile(r"[ T]00:00(:00)?$")
"""The time that a spreadsheet appends to a plain date."""
MOST_INTERVALS = {25: 3600, 50: 1800, 100: 900}
"""Interval length in seconds, by the number of intervals in a 25-hour day."""
LABELS = {ColumnRole.TIME: None, ColumnRole.START: Label.START, ColumnRole.END: Label.END}

Samples = Sequence[Sequence[str]]
"""For each column the different cells of the first rows, without blanks."""


class TimeColumns(NamedTuple):
    """The columns that hold a row's time.

    Attributes
    ----------
    start : one column of moments, or one of dates and one of times; empty if only the header has times
    end : the same for its end, if both are given
    label : the end of the interval that `start` names; None where the names do not say
    numbered_s : the length of intervals that the second column numbers from 1; else 0
    """

    start: tuple[int, ...]
    end: tuple[int, ...] = ()
    label: Label | None = None
    numbered_s: int = 0


def find_time_columns(
    recording: Recording, header: Header, samples: Samples, roles: Mapping[int, ColumnRole]
) -> TimeColumns:
    """Return the time columns, preferring start times to end times; raise `NoReadings` if there are none."""
    free = [at for at, role in roles.items() if role in LABELS and samples[at]]
    free = free or [at for at, cells in enumerate(samples) if cells and at not in (*roles, *header.timed)]
    names = {at: fold(header.names[at]) for at in free}
    labels = {at: LABELS[roles[at]] if at in roles else _label(names[at]) for at in free}
    moments, dates, clocks = _by_content(
        samples, {at: at in roles or bool(TIME.search(names[at])) for at in free}
    )
    if header.timed:
        needs_date = is_clock(header.names[header.timed[0]])
        if needs_date and not (*dates, *moments):
            raise no_intervals(recording, header, None)
        return TimeColumns((*dates, *moments)[: int(needs_date)], label=Label.START)

    def labelled(label: Label | None) -> tuple[int, ...]:
        days = [at for wanted in (label, None) for at in dates if labels[at] is wanted]
        found: list[tuple[int, ...]] = [(at,) for at in moments if labels[at] is label]
        found += [(days[0], at) for at in clocks if labels[at] is label and days]
        return found[0] if found else ()

    start, end = labelled(Label.START) or labelled(None), labelled(Label.END)
    if start and (labels[start[-1]] is Label.START or split_range(samples[start[-1]][0])[1]):
        end = end or tuple(at for at in clocks if labels[at] is Label.END)[:1]
        return TimeColumns(start, tuple(at for at in end if at not in start), Label.START)
    if start or end:
        return TimeColumns(start or end, label=None if start else Label.END)
    for at in free:
        is_number = dates and at not in dates and (at in roles or NUMBERED.fullmatch(names[at]))
        if is_number and (length_s := _numbered_s(samples[at])):
            return TimeColumns((dates[0], at), label=Label.START, numbered_s=length_s)
    raise no_intervals(recording, header, next(iter(dates), None))


def _label(name: str) -> Label | None:
    return Label.START if START.search(name) else Label.END if END.search(name) else None


def _by_content(samples: Samples, is_named: Mapping[int, bool]) -> tuple[list[int], list[int], list[int]]:
    """Return the columns of moments, those with an offset first, of dates, and of times of day.

    Bare numbers count only in a column that is named as a time.
    """
    moments, dates, clocks = list[int](), list[int](), list[int]()
    for at, named in is_named.items():
        cell = next(filter(has_time, samples[at][:50]), samples[at][0])  # spreadsheets drop 00:00
        if is_clock(cell):
            clocks.append(at)
        elif (is_moment(cell) and has_time(cell)) or (named and is_unix_time(cell)):
            moments.append(at)
        elif is_moment(cell) or (named and is_day_number(cell)):
            dates.append(at)
    if any(len(samples[at]) > 1 for at in (*moments, *clocks)):
        dates += [at for at in moments if clocks and all(map(MIDNIGHT.search, samples[at]))]
        moments = [at for at in moments if len(samples[at]) > 1 and at not in dates]
    moments.sort(key=lambda at: not re.search(r"(Z|[+-]\d\d:?\d\d)$", samples[at][0]))
    return moments, dates, clocks


def _numbered_s(cells: Sequence[str]) -> int:
    """Return the length of the intervals that these numbers count through a day from 1; else 0."""
    numbers = [int(cell) for cell in cells if re.fullmatch(r"[0-9]{1,3}", cell)]
    if not numbers or min(numbers) == 0:
        return 0
    return next((each_s for most, each_s in MOST_INTERVALS.items() if 0.9 * most <= max(numbers) <= most), 0)


def header_times(recording: Recording, header: Header) -> tuple[Ints, Ints]:
    """Return, for each column headed by a time, the seconds to add to its row's time, and its UTC offset."""
    names = [header.names[at] for at in header.timed]
    day = "2000-01-01 " * is_clock(names[0])
    moments = [recording.moment(header.line, name, day + split_range(name)[0]) for name in names]
    clocks_s = [each.clock_s % DAY_S if day else each.clock_s for each in moments]
    offsets_s = np.array([NO_OFFSET if each.offset_s is None else each.offset_s for each in moments])
    step_s = Counter(abs(after - before) for before, after in pairwise(clocks_s)).most_common(1)[0][0]
    if not day:
        return np.array(clocks_s) - step_s * (recording.label is Label.END), offsets_s
    starts_s = list(range(0, DAY_S, max(step_s, 1)))
    if clocks_s not in (starts_s, [*starts_s[1:], 0]):
        problem = "the times in the header are not the intervals of one day"
        raise recording.fail(header.line, None, problem, "give a column to each interval from midnight on")
    return np.array(starts_s), offsets_s


def no_intervals(recording: Recording, header: Header, column: int | None) -> NoReadings:
    """Return the error for a table without times, or with only dates in this column."""
    return NoReadings(
        file=recording.file,
        part=recording.part,
        line=header.line,
        column=None if column is None else header.names[column],
        problem="no header names a time" if column is None else "has days without times",
        remedy="ask for intervals of an hour, half an hour or a quarter",
    )
