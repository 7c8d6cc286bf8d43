"""Put the interval readings of a Green Button feed on one time grid."""

import math
from collections.abc import Sequence
from datetime import UTC
from typing import NamedTuple

import numpy as np

from market.homes.checks import FloatArray
from market.local_time import Ints, local_time
from market.meter_files.curves.quality import GREEN_BUTTON, Quality
from market.meter_files.curves.recording import Recording
from market.meter_files.curves.series import MAX_BRIDGED_S, STEPS_S
from market.meter_files.standards.directed_energy import Flow
from market.meter_files.standards.green_button_feed import AGAIN, NUMBER, Resource
from market.meter_files.tables.zones import Bools
from wattloom.messages import Message, day_and_time, prefixed

WH, W = "72", "38"
TIMES_S = range(631_152_000, 4_102_444_800)
"""The accepted timestamps, Unix seconds: from 1990 to 2100."""
TOO_LONG = Message("readings of more than 2 hours are left out; ask for hours or quarter hours")
UNUSUAL = Message("readings of unusual duration are counted in the intervals that they touch, as provisional")


class Readings(NamedTuple):
    """Interval readings in any order, (R,) each."""

    start_s: Ints
    length_s: Ints
    kwh: FloatArray
    qualities: Ints
    lines: Ints

    @property
    def is_regular(self) -> Bools:
        """Whether each reading has an accepted interval length."""
        return np.isin(self.length_s, STEPS_S)

    def chosen(self, places: Bools | Ints) -> "Readings":
        """Return the selected readings."""
        return Readings._make(each[places] for each in self)

    @staticmethod
    def together(parts: Sequence["Readings"]) -> "Readings":
        """Concatenate several sets of readings."""
        return Readings(*map(np.concatenate, zip(*parts, strict=True)))


def readings_of(recording: Recording, home: str, kind: Resource, blocks: Sequence[Resource]) -> Readings:
    """Return the readings of blocks in kWh, as their reading type describes them. May raise `DataError`."""
    power = kind.fields.get("powerOfTenMultiplier", "0")
    if not NUMBER.fullmatch(power) or float(power) not in range(-12, 13):
        problem = Message("%(text)s is not -12 to 12", text=repr(power[:20]))
        raise recording.fail(kind.line, "powerOfTenMultiplier", problem, AGAIN)
    usual = GREEN_BUTTON.get(kind.fields.get("defaultQuality", ""), Quality.PROVISIONAL)
    start_s, length_s, values, qualities, lines = np.concatenate(
        [_cells(recording, home, kind, block) for block in blocks]
    ).T
    hours = length_s / 3600 if kind.fields.get("uom") == W else 1.0
    qualities = np.where(np.isnan(values), Quality.MISSING, np.nan_to_num(qualities, nan=usual))
    kwh = values * hours * 10.0 ** float(power) / 1000
    whole = (each.astype(np.int64) for each in (qualities, lines))
    return Readings(start_s.astype(np.int64), length_s.astype(np.int64), kwh, *whole)


def _cells(recording: Recording, home: str, kind: Resource, block: Resource) -> FloatArray:
    """Return a block's cells, (R, 5); readings without times follow each other from the block's start."""
    if block.flaw is not None:
        line, element, text = block.flaw
        raise recording.fail(line, element, Message("%(text)s is not a number", text=repr(text[:20])), AGAIN)
    cells = np.array(block.cells).reshape(-1, 5)
    start_s, length_s = cells[:, 0], cells[:, 1]
    first_s = _number(block, "start")
    span_s = _number(block, "duration")
    length_s[np.isnan(length_s)] = _number(kind, "intervalLength")
    length_s[length_s % 60 == 59] += 1  # some utilities end an interval with its last second
    if np.isnan(start_s).all():
        start_s[:] = first_s + np.cumsum(length_s) - length_s
    wrong = ~((start_s >= TIMES_S.start) & (start_s < TIMES_S.stop) & (length_s >= 0) & (length_s < 1e9))
    if wrong.any():
        problem = Message("has no start and duration in seconds between 1990 and 2100")
        raise recording.fail(int(cells[wrong.argmax(), 4]), "timePeriod", problem, AGAIN)
    if span_s - length_s.sum() >= max(length_s.min(), 60):
        warning = Message(
            "%(home)s: the readings of some blocks cover less time than the blocks state", home=home
        )
        recording.findings.warn(warning, home=home)
    return cells


def _number(resource: Resource, name: str) -> float:
    text = resource.fields.get(name, "")
    return float(text) if NUMBER.fullmatch(text) else math.nan


def grown(recording: Recording, home: str, totals: Readings) -> Readings:
    """Return the differences between a register's running totals, each read at the end of its interval."""
    totals = totals.chosen(~np.isnan(totals.kwh))
    at_s, places = np.unique(totals.start_s + totals.length_s, return_index=True)
    totals = totals.chosen(places)
    kwh = np.diff(totals.kwh)
    if (kwh < 0).any():
        problem = Message(
            "the reading type calls the values of %(home)s a running total, but they fall", home=home
        )
        line = int(totals.lines[(kwh < 0).argmax() + 1])
        remedy = Message("ask for interval data (accumulationBehaviour 4)")
        raise recording.fail(line, "value", problem, remedy)
    qualities = np.minimum(totals.qualities[:-1], totals.qualities[1:])
    return Readings(at_s[:-1], np.diff(at_s), kwh, qualities, totals.lines[1:])


class TimeGrid:
    """A time grid that spans all readings of a home, in steps that divide every regular interval.

    Attributes
    ----------
    start_s, fine_s, size : when it begins, the seconds of each step, and how many it has
    step_s : the longest interval that was needed so far, to which flows must be added up in the end
    """

    def __init__(self, recording: Recording, home: str, every: Readings) -> None:
        self._recording = recording
        self._home = home
        self._last_warning: Message | None = None
        regular = every.chosen(every.is_regular)
        lengths_s = np.unique(regular.length_s).tolist()
        self.fine_s = math.gcd(*lengths_s)
        longest_s = math.lcm(*lengths_s)
        self.step_s = self.fine_s
        like_s = int(regular.start_s[regular.length_s.argmax()])
        short = every.chosen(every.length_s <= MAX_BRIDGED_S)
        first_s = int(short.start_s.min())
        end_s = int((short.start_s + np.maximum(short.length_s, 1)).max())
        self.start_s = first_s - (first_s - like_s) % longest_s
        self.size = (end_s + (like_s - end_s) % longest_s - self.start_s) // self.fine_s
        recording.count(self.size)  # refuses before the memory is taken
        recording.count(-self.size)
        if (off := (regular.start_s - self.start_s) % regular.length_s != 0).any():
            problem = Message("the interval of %(home)s does not begin where the others end", home=home)
            raise recording.fail(int(regular.lines[off.argmax()]), "start", problem, AGAIN)

    def flow(self, readings: Readings) -> Flow:
        """Put one register's readings on the grid; where intervals overlap, the shortest counts."""
        flow = Flow.blank(self.size)
        for length_s in np.unique(readings.length_s[readings.is_regular]).tolist():
            self._lay(flow, self._once(readings.chosen(readings.length_s == length_s)), length_s)
        for place in np.flatnonzero(~readings.is_regular & ~np.isnan(readings.kwh)).tolist():
            self._lay_odd(flow, readings, place)
        return flow

    def _once(self, readings: Readings) -> Readings:
        """Keep the best of several readings for one time; raise `DataError` if equally good ones differ."""
        rows = readings.chosen(np.lexsort((-readings.qualities, readings.start_s)))
        again = np.diff(rows.start_s, prepend=-1) == 0
        differs = again & ~np.isnan(rows.kwh) & (np.abs(np.diff(rows.kwh, prepend=0.0)) > 1e-9)
        if (tied := differs & (np.diff(rows.qualities, prepend=-1) == 0)).any():
            place = int(tied.argmax())
            when = Message("%(time)s UTC", time=day_and_time(local_time(int(rows.start_s[place]), UTC)))
            other = rows.lines[place - 1]
            problem = Message(
                "repeats %(when)s of %(home)s with another value than line %(line)s",
                when=when,
                home=self._home,
                line=other,
            )
            remedy = Message("remove the wrong reading")
            raise self._recording.fail(int(rows.lines[place]), "value", problem, remedy)
        if differs.any():
            self._warn(Message("some intervals stand twice with different values; the better quality counts"))
        return rows.chosen(~again)

    def _lay(self, flow: Flow, readings: Readings, length_s: int) -> None:
        count, rows = length_s // self.fine_s, (readings.start_s - self.start_s) // length_s
        kwh, qualities, lines = (each.reshape(-1, count) for each in flow)
        finer_kwh = kwh[rows].sum(axis=1)
        if (np.abs(finer_kwh - readings.kwh) > 0.001 * count).any():
            warning = Message(
                "readings of %(minutes)s minutes differ from the sum of shorter ones, which count",
                minutes=length_s // 60,
            )
            self._warn(warning)
        new = np.isnan(finer_kwh) & ~np.isnan(readings.kwh)
        if new.any():
            self.step_s = math.lcm(self.step_s, length_s)
        kwh[rows[new]] = readings.kwh[new, None] / count
        qualities[rows[new]], lines[rows[new]] = readings.qualities[new, None], readings.lines[new, None]

    def _lay_odd(self, flow: Flow, readings: Readings, place: int) -> None:
        """Spread a reading of unusual length, as at a clock change, over the grid's free intervals."""
        start_s, length_s, kwh, quality, line = (each[place] for each in readings)
        first = max((start_s - self.start_s) // self.fine_s, 0)
        places = np.arange(first, min(first + max(-(-length_s // self.fine_s), 1), self.size))
        free = places[np.isnan(flow.kwh[places])]
        if length_s > MAX_BRIDGED_S:
            if free.size * self.fine_s > MAX_BRIDGED_S or places.size * self.fine_s < length_s:
                self._warn(TOO_LONG)
            return
        if length_s and not free.size:
            warning = Message(
                "line %(line)s: a reading of %(seconds)s s overlaps others, and is left out",
                line=line,
                seconds=length_s,
            )
            self._warn(warning)
            return
        shared = free if free.size else places
        flow.kwh[shared] = np.nan_to_num(flow.kwh[shared]) + kwh / shared.size
        flow.qualities[shared] = min(quality, Quality.PROVISIONAL)
        flow.lines[shared] = line
        self._warn(UNUSUAL)

    def _warn(self, text: Message) -> None:
        if text is not self._last_warning:  # every reading of a file may have the same flaw
            self._recording.findings.warn(prefixed(self._home, text), home=self._home)
        self._last_warning = text
