"""NEM12, Australia's format for interval data: a parser of its records.

100 is the header, 200 names a data stream, each 300 has a day of it, 400 gives the quality of some of that
day's intervals, 500 is about a service order, 900 is the end. The clock stays at UTC+10 all year.
Source: AEMO, "Meter Data File Format Specification NEM12 & NEM13".
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import date, datetime
from itertools import pairwise

import numpy as np

from market.homes.checks import FloatArray
from market.local_time import time_zone
from market.meter_files.curves.quality import Quality
from market.meter_files.curves.recording import Recording
from market.meter_files.findings import WarningKind, all_of
from market.meter_files.standards.directed_energy import Flow
from market.meter_files.standards.nem12_registers import Day, Stream, record_meter, stream_of
from market.meter_files.tables.moments import Moment
from market.meter_files.tables.numbers import Notation, shown_mark
from market.meter_files.tables.table import DataError, Line
from wattloom import DAY_S
from wattloom.messages import Message

NAME = "NEM12"
MARKET_ZONE = "+10:00"
WESTERN = re.compile(r"80[012][0-9]{7}|WAAA")
"""Matches the NMIs of Western Australia, which is outside the national market and has its own time zone."""

STREAM_CELLS, FIRST_VALUE = 9, 2
"""The number of cells that are read from a record 200, and the index of a record 300's first value."""
MINUTES = ("1", "5", "10", "15", "30", "60")

FLAG = re.compile(r"[A-Z](?:[0-9]{2})?")
"""A quality flag, and the number of the method by which the value was substituted."""
QUALITIES = {
    "A": Quality.MEASURED,
    "S": Quality.PROVISIONAL,
    "F": Quality.PROVISIONAL,
    "E": Quality.ESTIMATED,
    "N": Quality.MISSING,
}
VARIABLE = "V"
"""The quality flag which means that the day's qualities are given in the records 400 that follow."""

DIGITS = re.compile(r"[0-9.;]*")
DATE = re.compile(r"(199|20[0-9])[0-9]{5}")
UPDATE = re.compile(r"[0-9]{12}(?:[0-9]{2})?")
AGAIN = Message("ask the sender for the file again")


def is_nem12(head: Sequence[Line]) -> bool:
    """Tell whether a file has a NEM12 header or, like portal downloads, a record 200 followed by a 300."""
    rows = [cells for _, cells in head if len(cells) > 1]
    return any(cells[0] == "100" and cells[1].upper() in ("NEM12", "NEM13") for cells in rows) or any(
        first[0] == "200" and len(first) >= STREAM_CELLS and then[0] == "300" and DATE.fullmatch(then[1])
        for first, then in pairwise(rows)
    )


class Nem12:
    """Reads one file or several, of which later ones may revise days of earlier ones."""

    def __init__(self, recording: Recording) -> None:
        self._recording = recording
        self._findings = recording.findings
        self._meters: dict[str, list[Day]] = {}
        self._spans: dict[str, dict[str, range]] = {}
        self._ignored: dict[str, Message] = {}
        self._counts = Counter[str]()
        self._nmi = ""
        self._stream: Stream | None = None
        self._day: Day | None = None
        self._flag = ""
        self._has_quality = np.zeros(0, dtype=bool)
        self._skips = False
        self._dates = Counter[str]()

    def read(self, lines: Iterable[Line]) -> None:
        """Parse the records of one NEM12 file; `finish` records the meters. Raise `DataError`."""
        self._nmi, self._stream, is_open = "", None, False
        for line, cells in lines:
            kind = cells[0]
            self._counts[kind if kind in ("100", "400", "500", "900") else ""] += 1
            if kind != "400":
                self._close_day()
            if kind in ("100", "900"):
                self._frame(line, cells, was_open=is_open)
                is_open = kind == "100"
            elif not self._meters and kind not in ("200", "300", "400", "500"):
                subject = Message("line %(line)s", line=line)
                reason = Message("a title before the first meter")
                self._findings.ignored(subject, reason)
            else:
                try:
                    self._take(line, cells)
                except DataError as fault:
                    if not self._nmi:
                        raise
                    self._recording.leave_out(self._nmi, fault)
                    self._stream, self._day, self._skips = None, None, True
        self._close_day()
        if is_open:
            warning = Message("the file has no end (record 900) and may be cut off; see that it is whole")
            self._findings.warn(warning)

    def finish(self) -> None:
        """Add each parsed meter's use and generation to the recording. May raise `DataError`."""
        recording = self._recording
        self._findings.layout = self._findings.layout or NAME
        if self._counts["500"]:
            subject = Message("records 500")
            reason = Message("service orders and index reads, no interval data")
            self._findings.ignored(subject, reason)
        if self._counts["400"]:
            self._findings.understood("records 400", "quality of some intervals of a day")
        if not self._counts["energy"] and not recording.faults:
            problem = Message("holds no active energy, but no record 300")
            if self._ignored:
                problem = Message(
                    "holds no active energy, but only %(contents)s", contents=all_of(self._ignored.values())
                )
            remedy = Message("ask for the data streams E and B, in kWh")
            raise recording.fail(None, None, problem, remedy)
        offset_s = self._offset_s()
        while self._meters:
            nmi = next(iter(self._meters))
            days = self._meters.pop(nmi)
            recording.count(-sum(day.flow.kwh.size for day in days))  # they are counted again as series
            if days and nmi not in (recording.faults or {}):
                try:
                    record_meter(recording, nmi, days, self._spans[nmi], offset_s=offset_s)
                except DataError as fault:
                    recording.leave_out(nmi, fault)

    def _offset_s(self) -> int:
        """Return the file's UTC offset; the user's zone overrides it if that has no daylight saving."""
        recording = self._recording
        if recording.zone is None and any(map(WESTERN.match, self._meters)):
            advice = Message("for Western Australia say --time-zone +08:00")
            self._findings.warn(Message("times are read as UTC+10"), WarningKind.CLOCK, advice=advice)
        recording.zone = recording.zone or MARKET_ZONE
        offsets = {datetime(2025, month, 1, tzinfo=time_zone(recording.zone)).utcoffset() for month in (1, 7)}
        offset = offsets.pop()
        return 10 * 3600 if offsets or offset is None else int(offset.total_seconds())

    def _frame(self, line: int, cells: Sequence[str], *, was_open: bool) -> None:
        self._nmi, self._stream, self._skips = "", None, False
        if cells[0] == "900":
            return
        if (version := "".join(cells[1:2]).upper()) != NAME:
            problem = Message("is NEM13, with totals between two readings")
            if version != "NEM13":
                problem = Message("is %(version)s", version=repr(version))
            raise self._recording.fail(line, None, problem, Message("ask for NEM12, which has intervals"))
        if was_open:
            warning = Message(
                "line %(line)s: the part before has no end (record 900) and may be cut off", line=line
            )
            self._findings.warn(warning)

    def _take(self, line: int, cells: Sequence[str]) -> None:
        kind = cells[0]
        if kind == "200":
            self._begin_stream(line, cells)
        elif kind not in ("300", "400", "500"):
            problem = Message("%(text)s is no record of NEM12", text=repr(kind[:20]))
            remedy = Message("join it with the line before, or ask the sender for the file again")
            raise self._recording.fail(line, None, problem, remedy)
        elif not self._nmi:
            problem = Message("no record 200 names the meter of this %(record)s", record=kind)
            raise self._recording.fail(line, None, problem, AGAIN)
        elif kind == "300":
            self._note_date(line, "".join(cells[1:2]))
            if self._stream is not None:
                self._begin_day(line, cells, self._stream)
        elif kind == "400" and not self._skips:
            self._event(line, cells)

    def _note_date(self, line: int, text: str) -> None:
        """Warn about the first repeated day in a block: it may belong to another register or meter."""
        self._dates[text] += 1
        if self._dates[text] == 2 and self._dates.total() == len(self._dates) + 1:
            warning = Message(
                "line %(line)s: repeats a day of %(meter)s; unless it is a revision, a record 200 is lost",
                line=line,
                meter=self._nmi,
            )
            self._findings.warn(warning)

    def _begin_stream(self, line: int, cells: Sequence[str]) -> None:
        self._dates.clear()
        recording = self._recording
        self._nmi = "".join(cells[1:2])
        if len(cells) < STREAM_CELLS:
            problem = Message(
                "has %(count)s cells where %(expected)s belong", count=len(cells), expected=STREAM_CELLS
            )
            raise recording.fail(line, None, problem, AGAIN)
        if not self._nmi:
            raise recording.fail(line, "NMI", Message("is blank"), AGAIN)
        self._meters.setdefault(self._nmi, [])
        stream = stream_of(recording, line, cells)
        if isinstance(stream, Message):
            subject = Message("register %(register)s of %(meter)s", register=cells[4], meter=self._nmi)
            self._findings.ignored(subject, stream)
            self._ignored[str(stream)] = stream
            self._stream, self._skips = None, True
        elif cells[8].lstrip("0") not in MINUTES:
            problem = (
                Message("intervals of %(minutes)s minutes", minutes=cells[8][:20])
                if cells[8]
                else Message("is blank")
            )
            raise recording.fail(line, "IntervalLength", problem, Message("ask for 5, 15 or 30"))
        else:
            self._stream = stream._replace(step_s=60 * int(cells[8]))
            self._skips = False

    def _begin_day(self, line: int, cells: Sequence[str], stream: Stream) -> None:
        recording, count = self._recording, DAY_S // stream.step_s
        self._counts["energy"] += 1
        number = self._day_number(line, "".join(cells[1:2]))
        spans = self._spans.setdefault(self._nmi, {})
        span = spans.get(stream.suffix, range(number, number))
        spans[stream.suffix] = range(min(span.start, number), max(span.stop, number + 1))
        self._skips = not recording.wants(Moment(number * DAY_S, None))
        if self._skips:
            return
        end = FIRST_VALUE + count
        flag = "".join(cells[end : end + 1]).upper()
        if not FLAG.fullmatch(flag) or FLAG.fullmatch(cells[end - 1]):
            self._require_count(line, cells, stream)
        recording.count(count)
        kwh = self._numbers(line, cells[FIRST_VALUE:end]) * stream.kwh_per_value
        if stream.channel is not None and (kwh < 0).any():
            place = int((kwh < 0).argmax())
            problem = Message(
                "%(number)s is negative, which NEM12 does not allow", number=cells[FIRST_VALUE + place]
            )
            raise recording.fail(line, f"IntervalValue{place + 1}", problem, AGAIN)
        quality = Quality.PROVISIONAL if flag == VARIABLE else self._quality(line, flag or "A")
        updated = "".join(cells[end + 3 : end + 4])
        flow = Flow(kwh, np.full(count, quality.value, np.int8), np.full(count, line, np.int32))
        self._day = Day(stream, number, updated.ljust(14, "0") if UPDATE.fullmatch(updated) else "", flow)
        self._flag = flag
        self._has_quality = np.zeros(count, dtype=bool)

    def _day_number(self, line: int, text: str) -> int:
        """Return how many days after 1 January 1970 a date is."""
        try:
            if DATE.fullmatch(text):
                return (date.fromisoformat(text) - date(1970, 1, 1)).days
        except ValueError:
            pass
        problem = Message("%(text)s is no date such as 20250616", text=repr(text[:20]))
        raise self._recording.fail(line, "IntervalDate", problem, AGAIN)

    def _require_count(self, line: int, cells: Sequence[str], stream: Stream) -> None:
        """Raise `DataError` unless a day's record has exactly one value per interval and no further cells."""
        rest, count = cells[FIRST_VALUE:], DAY_S // stream.step_s
        last = max((place + 1 for place, cell in enumerate(rest) if cell), default=0)
        found = next((place for place, cell in enumerate(rest) if FLAG.fullmatch(cell)), last)
        if found == count == last:
            return
        if len(rest) > count and found > count and not rest[count][:1].isdigit() and "." not in rest[count]:
            problem = Message("%(text)s is no quality flag such as A or S14", text=repr(rest[count][:20]))
            raise self._recording.fail(line, "QualityMethod", problem, AGAIN)
        problem = Message(
            "has %(count)s values where a day of %(minutes)s-minute intervals has %(expected)s",
            count=found,
            minutes=stream.step_s // 60,
            expected=count,
        )
        remedy = Message(
            "correct the interval length in line %(line)s, or ask the sender for the file again",
            line=stream.line,
        )
        if found == last and found < count:
            problem = Message("%(problem)s: the line is cut off, or broken into several", problem=problem)
            remedy = AGAIN
        raise self._recording.fail(line, None, problem, remedy)

    def _numbers(self, line: int, cells: Sequence[str]) -> FloatArray:
        if DIGITS.fullmatch(";".join(cells)):  # as nearly all days are
            try:
                return np.array(cells, dtype=np.float64)
            except ValueError:
                pass
        recording = self._recording
        recording.notation = Notation(shown_mark(cells) or ".")  # spreadsheets may have written commas
        numbered = enumerate(cells, start=1)
        return np.array([recording.number(line, f"IntervalValue{place}", cell) for place, cell in numbered])

    def _quality(self, line: int, flag: str) -> Quality:
        if flag[:1] not in QUALITIES:
            key = f"{flag[:20]!r} {self._nmi}"
            if not self._counts[key]:
                text = Message(
                    "line %(line)s: quality flag %(flag)s of %(meter)s is unknown; its values count as "
                    "provisional",
                    line=line,
                    flag=repr(flag[:20]),
                    meter=self._nmi,
                )
                self._findings.warn(text, home=self._nmi)
            self._counts[key] += 1
        return QUALITIES.get(flag[:1], Quality.PROVISIONAL)

    def _event(self, line: int, cells: Sequence[str]) -> None:
        """Apply a record 400: set the quality of a range of intervals in the preceding day."""
        if self._day is None:
            raise self._recording.fail(line, None, Message("this record 400 follows no record 300"), AGAIN)
        first, last, flag = [*cells[1:4], "", "", ""][:3]
        count, qualities = self._has_quality.size, self._day.flow.qualities
        is_range = all(re.fullmatch("[0-9]{1,4}", each) for each in (first, last))
        if not is_range or not 1 <= int(first) <= int(last) <= count:
            problem = Message(
                "intervals %(first)s to %(last)s are not within 1 to %(count)s",
                first=first[:20],
                last=last[:20],
                count=count,
            )
            raise self._recording.fail(line, "StartInterval", problem, AGAIN)
        places = slice(int(first) - 1, int(last))
        quality = self._quality(line, flag.upper())
        if (self._flag != VARIABLE or self._has_quality[places].any()) and (
            qualities[places] != quality
        ).any():
            text = Message(
                "line %(line)s: %(meter)s has two qualities for the same intervals; the worse one counts",
                line=line,
                meter=self._nmi,
            )
            self._findings.warn(text, home=self._nmi)
            qualities[places] = np.minimum(qualities[places], quality)
        else:
            qualities[places] = quality
        self._has_quality[places] = True

    def _close_day(self) -> None:
        day, self._day = self._day, None
        if day is None:
            return
        kwh, qualities, lines = day.flow
        if self._flag == VARIABLE and not self._has_quality.all():
            text = Message(
                "line %(line)s: no record 400 gives the quality of %(count)s intervals of %(meter)s; they "
                "count as provisional",
                line=lines[0],
                count=(~self._has_quality).sum(),
                meter=self._nmi,
            )
            self._findings.warn(text, home=self._nmi)
        kwh[qualities == Quality.MISSING.value] = np.nan
        qualities[np.isnan(kwh)] = Quality.MISSING.value
        self._meters[self._nmi].append(day)
