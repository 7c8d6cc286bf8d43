"""The values of an MSCONS line item: its segments QTY, DTM and STS, as arrays.

Sources: BDEW, EDI@Energy MSCONS 2.x, segment group 10; UN/EDIFACT code lists 2005, 2379, 6063 and 6411.
"""

import re
import struct
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from market.local_time import Ints
from market.meter_files.curves.quality import Quality
from market.meter_files.curves.recording import Recording
from market.meter_files.curves.series import STEPS_S
from market.meter_files.standards.directed_energy import Flow
from market.meter_files.standards.edifact import AGAIN, MAX_SEGMENT, Segment, parse_segment
from market.meter_files.tables.zones import Bools
from wattloom.messages import Message, figure

QUALITIES = {
    **dict.fromkeys(("220", "46"), Quality.MEASURED),  # true value; delivered quantity in D.99A
    "67": Quality.PROVISIONAL,  # substitute, which is billed
    **dict.fromkeys(("Z18", "201", "187", "99"), Quality.ESTIMATED),  # preliminary, proposed, forecast
    **dict.fromkeys(("20", "Z30"), Quality.MISSING),  # unusable, missing
}
UNSTATED, ENERGY, POWER = range(3)
UNITS = {
    "": (UNSTATED, 1.0),
    **{code: (ENERGY, kwh) for code, kwh in (("KWH", 1.0), ("MWH", 1e3), ("WHR", 1e-3))},
    **{code: (POWER, kw) for code, kw in (("KWT", 1.0), ("MAW", 1e3), ("WTT", 1e-3))},
}
NUMBER = re.compile(r"-?(?:[0-9]{1,18}(?:[.,][0-9]{0,18})?|[.,][0-9]{1,18})")
"""Matches a number. EDIFACT has no thousands separator, so both point and comma are decimal marks."""
TIME = re.compile(r"(199[0-9]|20[0-9]{2})" + "([0-9]{2})" * 4 + r"([0-9]{2})?([+-](?:0[0-9]|1[0-4]))?")

OTHER, PASSED, QUANTITY, START, END, LENGTH, CORRECTION = range(7)
"""Kinds of segments. `OTHER` segments, which include faulty values, are parsed one by one by the reader."""
TIMES = {"163": START, "164": END}
USUAL = bytes((QUANTITY, START, END))
ROW = np.dtype([("kind", "i1"), ("quality", "i1"), ("unit", "i1"), ("number", "<f8")])
pack = struct.Struct("<bbbd").pack
Rows = npt.NDArray[Any]
MAX_REMEMBERED = 300_000


@lru_cache(maxsize=256)
def moment_s(segment: Segment, *, needs_offset: bool = True) -> int | None:
    """Return the Unix seconds of a DTM in format 303 or 304; None if it has no such time."""
    found = TIME.fullmatch(segment.at(1, 1))
    if found is None or (needs_offset and not found[7]):
        return None
    year, month, day, hour, minute, second, offset_h = (int(each or 0) for each in found.groups())
    is_day_end = (hour, minute, second) == (24, 0, 0)
    try:
        clock = datetime(year, month, day, 0 if is_day_end else hour, minute, second, tzinfo=UTC)
    except ValueError:
        return None
    return int(clock.timestamp()) + 3600 * (24 * is_day_end - offset_h)


class SegmentRows(dict[str, bytes]):
    """A cache that maps a segment's text to its packed `ROW`, and parses each text on first use."""

    def __init__(self, recording: Recording, signs: str) -> None:
        self._recording = recording
        self._signs = signs
        self._unknown = set[str]()

    def of(self, texts: list[str]) -> Rows:
        """Return the rows of many segments."""
        if len(self) > MAX_REMEMBERED:
            self.clear()
        return np.frombuffer(b"".join(map(self.__getitem__, texts)), ROW)

    def __missing__(self, text: str) -> bytes:
        self[text] = row = (len(text) <= MAX_SEGMENT and self._row(text)) or pack(OTHER, 0, 0, 0)
        return row

    def _row(self, text: str) -> bytes | None:
        segment = parse_segment(text, self._signs)
        tag = segment.at(0)
        qualifier = segment.at(1)
        value = segment.at(1, 1)
        form = segment.at(1, 2)
        if tag == "QTY":
            return self._quantity(qualifier, value, form)
        if tag == "DTM" and qualifier in TIMES:
            at_s = moment_s(segment)
            return None if at_s is None else pack(TIMES[qualifier], 0, 0, at_s)
        if tag == "DTM" and qualifier == "672" and form == "806" and re.fullmatch("[0-9]{1,6}", value):
            return pack(LENGTH, 0, 0, 60 * int(value))
        return pack(CORRECTION if qualifier == "Z34" else PASSED, 0, 0, 0) if tag == "STS" else None

    def _quantity(self, status: str, value: str, unit: str) -> bytes | None:
        quality = QUALITIES.get(status, Quality.PROVISIONAL)
        if quality is Quality.MISSING:
            return pack(QUANTITY, quality, UNSTATED, np.nan)
        if not NUMBER.fullmatch(value) or unit.upper() not in UNITS:
            return None
        if status not in QUALITIES and status not in self._unknown:
            self._unknown.add(status)
            warning = Message(
                "status %(status)s is unknown; its values count as provisional", status=repr(status[:3])
            )
            self._recording.findings.warn(warning)
        form, factor = UNITS[unit.upper()]
        return pack(QUANTITY, quality, form, float(value.replace(",", ".")) * factor)


class Values(NamedTuple):
    """Energy in intervals, (T,) each; `corrected` marks what the sender calls a correction."""

    starts_s: Ints
    lengths_s: npt.NDArray[np.int32]
    flow: Flow
    corrected: Bools

    def where(self, chosen: Bools) -> "Values":
        """Return the intervals that a boolean mask selects."""
        flow = self.flow.at(chosen)
        return Values(self.starts_s[chosen], self.lengths_s[chosen], flow, self.corrected[chosen])


def read_values(
    recording: Recording, meter: str, rows: Rows, lines: Ints, period: dict[int, int], *, is_power: bool
) -> Values | None:
    """Convert a line item's parsed segments to `Values`; None if they are totals of longer periods.

    `period` has the meter's own `START`, `END` and `LENGTH`, by which values without times are counted.

    Raises
    ------
    DataError : a value lacks a time, or its interval fits no grid
    """
    kinds = np.ascontiguousarray(rows["kind"])
    numbers = rows["number"]
    places = (kinds == QUANTITY).nonzero()[0]
    lines = lines[places].astype(np.int32)
    if kinds.tobytes() == USUAL * places.size:  # nearly always; a day's message has no time for more
        starts_s = numbers[1::3].astype(np.int64)
        ends_s = numbers[2::3].astype(np.int64)
    elif START in kinds or END in kinds:
        times = [np.flatnonzero(kinds == kind) for kind in (START, END)]
        for found in times:
            if (odd := np.bincount(places.searchsorted(found) - 1, minlength=places.size) != 1).any():
                problem = Message("has not one start (DTM+163) and one end (DTM+164)")
                raise recording.fail(int(lines[odd.argmax()]), "QTY", problem, AGAIN)
        starts_s, ends_s = (numbers[found].astype(np.int64) for found in times)
    else:
        starts_s, ends_s = _counted(recording, period, lines)
    if (ends_s - starts_s).min() > max(STEPS_S):
        return None
    qualities, units = rows["quality"][places], rows["unit"][places]
    if (odd := _is_odd(starts_s, ends_s)).any():
        starts_s, ends_s, moved = _aligned(recording, starts_s, ends_s, odd, lines)
        qualities[moved] = np.minimum(qualities[moved], Quality.PROVISIONAL)
        text = Message(
            "line %(line)s: %(count)s intervals of %(meter)s are uneven, as when a meter's clock is set; "
            "they count in their order, as provisional",
            line=lines[moved.argmax()],
            count=moved.sum(),
            meter=meter,
        )
        recording.findings.warn(text, home=meter)
    lengths_s = (ends_s - starts_s).astype(np.int32)
    corrected = np.zeros(places.size, dtype=bool)
    corrected[places.searchsorted((kinds == CORRECTION).nonzero()[0]) - 1] = True
    hours = np.where(units != ENERGY if is_power else units == POWER, lengths_s / 3600, 1.0)
    return Values(starts_s, lengths_s, Flow(numbers[places] * hours, qualities, lines), corrected)


def _counted(recording: Recording, period: dict[int, int], lines: Ints) -> tuple[Ints, Ints]:
    """Compute the intervals of values without timestamps from the period's start, for older versions."""
    if START not in period or not (period.get(LENGTH) or (END in period and lines.size == 1)):
        problem = Message("has no interval: neither DTM+163 and DTM+164, nor a start and a length (DTM+672)")
        raise recording.fail(int(lines[0]), "QTY", problem, Message("ask for a load curve (Lastgang)"))
    step_s = period.get(LENGTH) or period[END] - period[START]
    edges_s = period[START] + step_s * np.arange(lines.size + 1)
    if period.get(END, edges_s[-1]) != edges_s[-1]:
        problem = Message(
            "%(count)s values of %(minutes)s minutes do not fill their period",
            count=lines.size,
            minutes=step_s // 60,
        )
        raise recording.fail(int(lines[0]), "QTY", problem, AGAIN)
    return edges_s[:-1], edges_s[1:]


def _is_odd(starts_s: Ints, ends_s: Ints) -> Bools:
    lengths_s = ends_s - starts_s
    if (step_s := int(lengths_s[0])) in STEPS_S and (lengths_s == step_s).all():
        return np.asarray(starts_s % step_s != 0)
    return np.asarray(~np.isin(lengths_s, STEPS_S) | (starts_s % np.maximum(lengths_s, 1) != 0))


def _aligned(
    recording: Recording, starts_s: Ints, ends_s: Ints, odd: Bools, lines: Ints
) -> tuple[Ints, Ints, Bools]:
    """Align uneven intervals to a regular grid if their number fits; also return which values moved."""
    step_s = int(np.median(ends_s - starts_s))
    even_starts_s = starts_s.copy()
    even_ends_s = ends_s.copy()
    for run in np.split(np.arange(odd.size), np.flatnonzero(starts_s[1:] != ends_s[:-1]) + 1):
        if not odd[run].any():
            continue
        first_s, span_s = starts_s[run[0]], ends_s[run[-1]] - starts_s[run[0]]
        if step_s not in STEPS_S or first_s % step_s or span_s != step_s * run.size:
            place = run[odd[run].argmax()]
            minutes = (ends_s[place] - starts_s[place]) / 60
            problem = Message(
                "its interval of %(minutes)s minutes does not fit the clock's quarter hours",
                minutes=figure(minutes, "g"),
            )
            raise recording.fail(int(lines[place]), "QTY", problem, Message("ask for a corrected load curve"))
        even_starts_s[run] = first_s + step_s * np.arange(run.size)
        even_ends_s[run] = even_starts_s[run] + step_s
    return even_starts_s, even_ends_s, (even_starts_s != starts_s) | (even_ends_s != ends_s)
