"""Parse the time of each row; each distinct text is parsed once."""

import itertools
import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from market.local_time import Ints, time_zone
from market.meter_files.columns import Clock, Label
from market.meter_files.curves.clocks import ask_for_zone
from market.meter_files.curves.late_times import nearest_minute_s
from market.meter_files.curves.recording import NO_OFFSET, Recording
from market.meter_files.curves.series import STEPS_S
from market.meter_files.findings import WarningKind
from market.meter_files.meter_table.header import Header
from market.meter_files.meter_table.time_columns import header_times, no_intervals
from market.meter_files.tables.coded import Coded, row_keys
from market.meter_files.tables.moments import Moment, NotAMoment
from market.meter_files.tables.table import DataError, clean
from market.meter_files.tables.times import Samples, TimeCells, TimeColumns, as_step
from market.meter_files.tables.zones import Bools, is_shuffled
from wattloom import DAY_S
from wattloom.messages import Message

MAX_REMEMBERED = 200_000
SHORTEST_DAY_S = DAY_S - 3600
LATE_CLOCK = re.compile(r"(^|[ T])2[34]:")
"""Matches 24:00, and a time that is rounded up to it. Both already end their date."""
WHOLE_DAY = -1
"""Marker used in place of an interval length for a row that is the total of a day or more."""


class When(NamedTuple):
    """Times of some rows, (R,) each; `length_s` is 0 where the file does not state it."""

    is_time: Bools
    clock_s: Ints
    offset_s: Ints
    length_s: Ints


class RowTimes:
    """Parses the time of each row. All rows, including `first_rows`, are passed column by column.

    Attributes
    ----------
    start, end, label, zones : as in `TimeColumns`
    shifts : `header_times` of a table whose columns are intervals
    """

    def __init__(
        self,
        recording: Recording,
        header: Header,
        columns: TimeColumns,
        samples: Samples,
        first_rows: Samples,
    ) -> None:
        self._recording = recording
        self._header = header
        self.start, self.end, self.label, self._numbered_s, self.zones = columns
        self._usual_s = 0
        self._closes_day = False
        self._may_end_date = False
        self._is_shuffled = False
        self._earliest_s: int | None = None
        self._latest_s: int | None = None
        self._before_midnight_s: Ints | None = None  # the latest time, while the first 00:00 is awaited
        zone = time_zone(recording.zone or "UTC")
        self._cells = TimeCells(columns, header.names, samples, recording.answers.dates, zone)
        recording.answers = replace(recording.answers, dates=self._cells.order)
        self._forget()
        if self._numbered_s and recording.zone is None:
            raise ask_for_zone(recording, header.first_line)
        self.shifts = header_times(recording, header) if header.timed else None
        if self.shifts is not None and recording.answers.clock is Clock.LOCAL:
            self.shifts[1][:] = NO_OFFSET
        if not header.timed:
            self._learn(self._stated(first_rows, len(first_rows[0])), len(samples[self.start[0]]))

    @property
    def is_certain(self) -> bool:
        """Whether the table's structure determines `label`, so that no option or layout may override it."""
        return bool(self.end or self.shifts or self._usual_s)

    def read(self, columns: Samples, count: int) -> When:
        """Return the times of rows; a row without a valid length gets the usual one."""
        if not self.start:
            return When(np.ones(count, dtype=bool), *np.zeros((3, count), dtype=np.int64))
        when = self._stated(columns, count)
        if self._before_midnight_s is not None:
            self._learn_midnight(np.concatenate((self._before_midnight_s, when.clock_s[when.is_time])))
            when = self._stated(columns, count) if self._closes_day else when
        if (clock_s := when.clock_s[when.is_time]).size:
            self._earliest_s = int(clock_s.min(initial=self._earliest_s or clock_s[0]))
            self._latest_s = int(clock_s.max(initial=self._latest_s or clock_s[0]))
        is_usual = (when.length_s == 0) | (self._usual_s == 0)
        return when._replace(length_s=np.where(is_usual, self._usual_s, when.length_s))

    def doubt_midnight(self) -> None:
        """Warn if 00:00 may end its date although it is read as its start. Call this after the last row."""
        label = self._recording.label
        if self._earliest_s is None or self._latest_s is None or self._closes_day or label is Label.START:
            return
        # Where 00:00 ends its date, it seems to be the first time of all, and never the last.
        last_clock_s = nearest_minute_s(self._latest_s) % DAY_S
        if not self._may_end_date or nearest_minute_s(self._earliest_s) % DAY_S or not last_clock_s:
            return
        fills_date_column = len(self.start) == 2 and last_clock_s >= SHORTEST_DAY_S
        are_ends = label is Label.END
        if (are_ends and self._is_shuffled) or (fills_date_column and (are_ends or self._is_shuffled)):
            name = self._header.names[self.start[-1]]
            problem = Message(
                "column %(column)s: 00:00 may be the start or the end of its date; it is read as the "
                "start; if it is the end, write it as 24:00",
                column=name,
            )
            advice = Message("if all times are starts, give --label start") if label is None else ""
            self._recording.findings.warn(problem, WarningKind.CLOCK, advice=advice)

    def fault(self, line: int, cells: Sequence[str]) -> DataError:
        """Return the error that explains why a row's time is invalid."""
        name = self._header.names[self.start[-1]]
        parts = [clean(cells[at]) for at in self.start]
        text = self._cells.text(parts).strip()
        try:
            self._recording.moment(line, name, parts[0] if self._numbered_s else text)
        except DataError as fault:
            return fault
        remedy = Message("number a day's intervals from 1")
        problem = Message("%(text)s is no interval of that day", text=repr(text))
        return self._recording.fail(line, name, problem, remedy)

    def _learn(self, when: When, different: int) -> None:
        """Infer from the first rows the usual interval length, and whether 00:00 ends or starts a day."""
        clock_s = when.clock_s[when.is_time]
        lengths = Counter(when.length_s[when.is_time].tolist())
        if not clock_s.size:
            return
        self._usual_s = max(lengths.most_common(1)[0][0], 0)
        steps = np.diff(np.unique(clock_s))
        has_days = steps.size + 1 >= 0.9 * different and (steps >= SHORTEST_DAY_S).all()
        if has_days and (steps.size or self._recording.part):
            raise no_intervals(self._recording, self._header, self.start[0])
        self._is_shuffled = is_shuffled(clock_s)
        self._may_end_date = len(self.start) == 2 or bool((when.offset_s[when.is_time] == NO_OFFSET).all())
        if self._may_end_date and Label.START not in (self.label, self._recording.label):
            self._learn_midnight(clock_s)

    def _learn_midnight(self, clock_s: Ints) -> None:
        """Infer whether 00:00 ends its date. If these times have no 00:00, later rows will decide."""
        clock_s = nearest_minute_s(clock_s)
        is_midnight = clock_s % DAY_S == 0
        if not is_midnight.any():
            self._before_midnight_s = clock_s[-1:]
            return
        self._before_midnight_s = None
        steps_s = np.diff(clock_s)
        into_s = steps_s[is_midnight[1:]]
        out_of_s = steps_s[is_midnight[:-1]]
        between_s = steps_s[~is_midnight[1:] & ~is_midnight[:-1]]
        if is_shuffled(clock_s):
            self._closes_day = False
        elif (between_s < 0).sum() > (between_s > 0).sum() or (is_midnight[0] and not between_s.any()):
            # Newest first: 00:00 and then 23:45 under one date, or 00:15 and then 00:00 of the date before.
            ends_date = _any_within_hour(DAY_S - out_of_s) or _any_within_hour(-into_s - DAY_S)
            self._closes_day = ends_date and not _any_within_hour(-into_s)
        else:
            ends_date = _any_within_hour(DAY_S + into_s)  # 23:45 and then 00:00 under one date
            starts_date = is_midnight[0] or (len(self.start) == 1 and _any_within_hour(out_of_s))
            self._closes_day = ends_date and not starts_date
        self._forget()

    def _forget(self) -> None:
        self._places: dict[Sequence[str], int] = {}
        self._table: Ints = np.zeros((0, 4), dtype=np.int64)

    def _stated(self, columns: Samples, count: int) -> When:
        keys = row_keys([columns[at] for at in self._cells.places])
        if not isinstance(keys, Coded):
            return self._look_up(keys, count)
        distinct = self._look_up(keys.cells, len(keys.cells))
        return When(*(field[keys.codes] for field in distinct))

    def _look_up(self, keys: Samples, count: int) -> When:
        try:
            found = self._table[np.fromiter(map(self._places.__getitem__, keys), np.int64, count)]
        except KeyError:
            if len(self._places) > MAX_REMEMBERED:
                self._forget()
            new = set(keys).difference(self._places)
            self._places.update(zip(new, itertools.count(len(self._places))))
            self._table = np.concatenate((self._table, np.array([self._parsed(key) for key in new])))
            return self._look_up(keys, count)
        return When(found[:, 0] == 1, found[:, 1], found[:, 2], found[:, 3])

    def _parsed(self, key: Sequence[str]) -> tuple[int, int, int, int]:
        """Parse a row's time cells into the four fields of `When`."""
        cells = [clean(cell) for cell in ((key,) if isinstance(key, str) else key)]
        try:
            start = self._cells.start(cells)
        except NotAMoment:
            return 0, 0, 0, 0
        is_midnight = nearest_minute_s(start.clock_s) % DAY_S == 0
        is_next_day = self._closes_day and is_midnight and not LATE_CLOCK.search(cells[len(self.start) - 1])
        is_local = self._recording.answers.clock is Clock.LOCAL
        offset_s = NO_OFFSET if start.offset_s is None or is_local else start.offset_s
        return 1, start.clock_s + DAY_S * is_next_day, offset_s, self._length_s(start, cells)

    def _length_s(self, start: Moment, cells: Sequence[str]) -> int:
        """Return the interval length that a row states, in seconds; 0 if it is missing or unsupported."""
        try:
            length_s = self._cells.length_s(start, cells) or 0
        except NotAMoment:
            return 0
        return WHOLE_DAY if length_s >= SHORTEST_DAY_S - 60 else as_step(nearest_minute_s(length_s), STEPS_S)


def _any_within_hour(steps_s: Ints) -> bool:
    """Tell whether any step is as long as one interval may be."""
    return bool(((steps_s > 0) & (steps_s <= 3600)).any())
