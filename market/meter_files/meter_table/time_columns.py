"""Find the time columns of a table, and parse headers whose cells are times."""

from collections import Counter
from collections.abc import Mapping
from itertools import pairwise

import numpy as np

from market.local_time import Ints
from market.meter_files.columns import Label
from market.meter_files.curves.recording import NO_OFFSET, Recording
from market.meter_files.meter_table.header import Header
from market.meter_files.meter_table.layouts import ColumnRole
from market.meter_files.tables.moments import is_clock, split_range
from market.meter_files.tables.table import NoReadings
from market.meter_files.tables.times import Samples, TimeCandidates, TimeColumns
from wattloom import DAY_S
from wattloom.messages import Message

LABELS = {ColumnRole.TIME: None, ColumnRole.START: Label.START, ColumnRole.END: Label.END}


def time_candidates(header: Header, samples: Samples, roles: Mapping[int, ColumnRole]) -> TimeCandidates:
    """Return the columns that may hold a row's time."""
    free = [at for at, role in roles.items() if role in LABELS and samples[at]]
    taken = {*roles, *header.timed}
    free = free or [at for at, cells in enumerate(samples) if cells and at not in taken]
    labels = {at: LABELS[role] for at, role in roles.items() if at in free}
    return TimeCandidates(header.names, samples, free, labels)


def find_time_columns(
    recording: Recording, header: Header, samples: Samples, roles: Mapping[int, ColumnRole]
) -> TimeColumns:
    """Return the time columns, preferring start times to end times; raise `NoReadings` if there are none."""
    found = time_candidates(header, samples, roles)
    if header.timed:
        needs_date = is_clock(header.names[header.timed[0]])
        if needs_date and not (*found.dates, *found.moments):
            raise no_intervals(recording, header, None)
        return TimeColumns((*found.dates, *found.moments)[: int(needs_date)], label=Label.START)
    if (columns := found.choose()) is None:
        raise no_intervals(recording, header, next(iter(found.dates), None))
    return columns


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
        problem = Message("the times in the header are not the intervals of one day")
        remedy = Message("give a column to each interval from midnight on")
        raise recording.fail(header.line, None, problem, remedy)
    return np.array(starts_s), offsets_s


def no_intervals(recording: Recording, header: Header, column: int | None) -> NoReadings:
    """Return the error for a table without times, or with only dates in this column."""
    return NoReadings(
        file=recording.file,
        part=recording.part,
        line=header.line,
        column=None if column is None else header.names[column],
        problem=Message("no header names a time") if column is None else Message("has days without times"),
        remedy=Message("ask for intervals of an hour, half an hour or a quarter"),
    )
