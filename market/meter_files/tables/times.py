"""Find and parse the time columns of a table, for both meter files and price files."""

import re
from collections.abc import Mapping, Sequence
from datetime import UTC, date, timedelta, tzinfo
from typing import NamedTuple

from market.local_time import day_start_s, local_time
from market.meter_files.columns import Label
from market.meter_files.meter_table.vocabulary import fold
from market.meter_files.tables.moments import (
    DateOrder,
    Moment,
    NotAMoment,
    has_time,
    is_clock,
    is_day_number,
    is_moment,
    is_unix_time,
    read_moment,
    shown_order,
    split_range,
)
from market.meter_files.tables.zones import ZONE_KEY, StatedZone, offset_of, zone_in, zone_in_name
from wattloom import DAY_S
from wattloom.messages import Message

TIME = re.compile(
    r"time|stamp|unix|epoch|zeit|^ts\b|dat(e|um|a|o)\b|^date|\b(day|tag|jour|giorno|fecha|hour|start|begin|end|von"
    r"|van|from|period|interval)|tijd|\bmtu\b"
)
"""Matches the words that identify a time column by its name."""
START = re.compile(r"\b(start|begin|anfang|from|von|van|debut|inicio|inizio|(ab|du|od)\b)")
END = re.compile(r"\b(end|until|(to|tot|bis|fin|fine|au|do)\b)")
NUMBERED = re.compile(
    r"(hora|hour|heure|stunde|uur|ora|(settlement )?periodo?|interval|slot)( (number|no|nr|ending))?"
)
MIDNIGHT = re.compile(r"[ T]00:00(:00)?$")
"""The time that a spreadsheet appends to a plain date."""
MONTH_FIRST = re.compile(r"\d\d?/(1[3-9]|[23]\d)/")
MAX_INTERVALS = {25: 3600, 50: 1800, 100: 900}
"""Interval length in seconds, by the number of intervals in a 25-hour day."""

Samples = Sequence[Sequence[str]]
"""For each column, the distinct non-blank cells of the first rows."""


class TimeColumns(NamedTuple):
    """The columns that hold a row's time.

    Attributes
    ----------
    start : one column of moments, or one of dates and one of times; empty if only the header has times
    end : the same for its end, if both are given
    label : the end of the interval that `start` names; None where the names do not say
    numbered_s : the length of intervals that the second column numbers from 1; else 0
    zones : the columns that hold the time zone of `start`, and of `end`
    """

    start: tuple[int, ...]
    end: tuple[int, ...] = ()
    label: Label | None = None
    numbered_s: int = 0
    zones: tuple[int, ...] = ()


class TimeCandidates:
    """Finds the time columns among the `free` ones; `labels` marks some as interval starts or ends."""

    def __init__(
        self, names: Sequence[str], samples: Samples, free: Sequence[int], labels: Mapping[int, Label | None]
    ) -> None:
        self._samples = samples
        self._given = labels
        self._names = {at: fold(names[at]) for at in free}
        self._labels = {at: labels[at] if at in labels else label_in(names[at]) for at in free}
        self.moments, self.dates, self.clocks = _by_content(
            samples, {at: at in labels or bool(TIME.search(name)) for at, name in self._names.items()}
        )

    def choose(self) -> TimeColumns | None:
        """Return the time columns, preferring start times to end times; None if there are none."""
        start = self._labelled(Label.START) or self._labelled(None)
        end = self._labelled(Label.END)
        if start and (self._labels[start[-1]] is Label.START or split_range(self._samples[start[-1]][0])[1]):
            end = end or tuple(at for at in self.clocks if self._labels[at] is Label.END)[:1]
            end = tuple(at for at in end if at not in start)
            return TimeColumns(start, end, Label.START, zones=self._zones(Label.START))
        if start or end:
            label = None if start else Label.END
            return TimeColumns(start or end, label=label, zones=self._zones(label or Label.START))
        for at in self.numbers():
            if length_s := _numbered_s(self._samples[at]):
                return TimeColumns((self.dates[0], at), label=Label.START, numbered_s=length_s)
        return None

    def numbers(self) -> list[int]:
        """Return the columns that may number the intervals of each date."""
        return [
            at
            for at, name in self._names.items()
            if self.dates and at not in self.dates and (at in self._given or NUMBERED.fullmatch(name))
        ]

    def _labelled(self, label: Label | None) -> tuple[int, ...]:
        days = [at for wanted in (label, None) for at in self.dates if self._labels[at] is wanted]
        found: list[tuple[int, ...]] = [(at,) for at in self.moments if self._labels[at] is label]
        found += [(days[0], at) for at in self.clocks if self._labels[at] is label and days]
        return found[0] if found else ()

    def _zones(self, first: Label) -> tuple[int, ...]:
        found = [
            at
            for at, name in self._names.items()
            if (ZONE_KEY.search(name) or name in ("zone", "offset", "utc offset"))
            and any(map(zone_in, self._samples[at][:5]))
        ]
        return tuple(sorted(found, key=lambda at: label_in(self._names[at]) not in (first, None))[:2])


def label_in(name: str) -> Label | None:
    """Tell by a column's name whether its times mark the start or the end of intervals; None if neither."""
    name = fold(name)
    if START.search(name):
        return Label.START
    return Label.END if END.search(name) else None


def _by_content(samples: Samples, is_named: Mapping[int, bool]) -> tuple[list[int], list[int], list[int]]:
    """Return the indices of timestamp columns (those with a UTC offset first), date and time columns.

    Bare numbers count only in a column that is named as a time.
    """
    moments = list[int]()
    dates = list[int]()
    clocks = list[int]()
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
    """Return the interval length, s, if the cells number a day's intervals from 1; otherwise return 0."""
    numbers = [int(cell) for cell in cells if re.fullmatch(r"[0-9]{1,3}", cell)]
    if not numbers or min(numbers) == 0:
        return 0
    return next((each_s for most, each_s in MAX_INTERVALS.items() if 0.9 * most <= max(numbers) <= most), 0)


class TimeCells:
    """Parses a row's time from the cells at `places`; `zone` applies to times without a UTC offset.

    Attributes
    ----------
    order : of day and month: as given, or else as the samples show it
    """

    def __init__(
        self,
        columns: TimeColumns,
        names: Sequence[str],
        samples: Samples,
        order: DateOrder | None,
        zone: tzinfo,
    ) -> None:
        self._columns = columns
        self._zone = zone
        named = named_zone(columns, names)
        self._zones = () if named else columns.zones
        self.places = (*columns.start, *columns.end, *self._zones)
        self._is_utc = named is not None and named[1].name == "UTC"
        self.order = order or (_order(columns, names, samples) if columns.start else None)

    def text(self, cells: Sequence[str]) -> str:
        """Return the text of a row's time, with date and time joined."""
        count = len(self._columns.start)
        return _joined([*cells[: count - 1], split_range(cells[count - 1])[0]])

    def start(self, cells: Sequence[str]) -> Moment:
        """Return a row's time. May raise `NotAMoment`."""
        if self._columns.numbered_s:
            return self._numbered(*cells)
        return self._placed(read_moment(self.text(cells), self.order), cells, 0)

    def length_s(self, start: Moment, cells: Sequence[str]) -> int | None:
        """Return the time until a row's end, None if it has none. May raise `NotAMoment`.

        It is the time by the clock, unless both ends have an offset from UTC.
        """
        if self._columns.numbered_s:
            return self._columns.numbered_s
        count = len(self._columns.start)
        until = _joined(cells[count : count + len(self._columns.end)]) or split_range(cells[count - 1])[1]
        if not until:
            return None
        if has_no_date := is_clock(until):
            clock_s = read_moment(f"2000-01-01 {until}", None).clock_s
            end = Moment(start.clock_s + (clock_s - start.clock_s + 3_600) % DAY_S - 3_600, None)
        else:
            end = read_moment(until, self.order)
        if not has_no_date or len(self._zones) > 1:
            end = self._placed(end, cells, -1)
        if end.offset_s is None:
            return end.clock_s - start.clock_s
        if start.offset_s is None:
            shown = local_time(end.clock_s - end.offset_s, self._zone)
            return int(shown.replace(tzinfo=UTC).timestamp()) - start.clock_s
        return end.clock_s - end.offset_s - start.clock_s + start.offset_s

    def _placed(self, moment: Moment, cells: Sequence[str], which: int) -> Moment:
        """Add the UTC offset that is stated in the column's name or in the row's time zone cell."""
        if moment.offset_s is not None or not (self._is_utc or self._zones):
            return moment
        zones = cells[-len(self._zones) :]
        return Moment(moment.clock_s, 0 if self._is_utc else offset_of(zones[which], moment.clock_s))

    def _numbered(self, day: str, number: str) -> Moment:
        """Return the start of a day's numbered interval, counted in elapsed time from midnight."""
        today = date(1970, 1, 1) + timedelta(seconds=read_moment(day, self.order).clock_s)
        before = int(number) - 1 if re.fullmatch(r"[0-9]{1,3}", number) else -1
        at_s = day_start_s(today, self._zone) + before * self._columns.numbered_s
        shown = local_time(at_s, self._zone)
        if shown.date() != today:
            raise NotAMoment(Message("%(number)s is no interval of that day", number=repr(number)))
        offset_s = int((shown.utcoffset() or timedelta()).total_seconds())
        return Moment(at_s + offset_s, offset_s)


def stated_zone(
    columns: TimeColumns, names: Sequence[str], samples: Samples
) -> tuple[str, StatedZone] | None:
    """Return the time zone stated in a time column's name or a zone column, with the text that states it."""
    cells = (cell for at in columns.zones[:1] for cell in samples[at][:5])
    return named_zone(columns, names) or next(
        ((cell, said) for cell in cells if (said := zone_in(cell))), None
    )


def named_zone(columns: TimeColumns, names: Sequence[str]) -> tuple[str, StatedZone] | None:
    """Return the name of a time column that states a zone, and the zone."""
    return next(((names[at], said) for at in columns.start[::-1] if (said := zone_in_name(names[at]))), None)


def as_step(length_s: int, steps_s: Sequence[int]) -> int:
    """Match a stated length to one of `steps_s`, or return 0; 00:00 to 00:14 counts as a quarter hour."""
    return next((each for each in steps_s if length_s > 0 and each - length_s in (0, 60)), 0)


def _joined(cells: Sequence[str]) -> str:
    return " ".join([*(MIDNIGHT.sub("", day) for day in cells[:-1]), *cells[-1:]])


def _order(columns: TimeColumns, names: Sequence[str], samples: Samples) -> DateOrder | None:
    """Infer whether day or month comes first; in a one-day file, the last row's end time may show it."""
    starts = samples[columns.start[0]]
    dates = list(filter(is_moment, {cell.split()[0]: cell for cell in starts}.values()))
    ends = [split_range(cell)[1] for cell in (*starts[:1], *starts[-1:])]
    ends += [cell for at in columns.end[:1] for cell in (samples[at][0], samples[at][-1])]
    if re.match(r"MTU \(", names[columns.start[0]]) and not any(map(MONTH_FIRST.match, dates)):
        return DateOrder.DAY_FIRST  # as in all of ENTSO-E's downloads
    return shown_order(dates) or shown_order(sorted([*dates, *filter(is_moment, ends)]))
