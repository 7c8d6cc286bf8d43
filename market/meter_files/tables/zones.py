"""Parse the time zones that tables state, and convert local times across daylight saving changes."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from functools import lru_cache
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from market.local_time import Ints, UnknownTimeZone, time_zone
from market.meter_files.meter_table.vocabulary import fold
from market.meter_files.tables.table import Line
from wattloom import DAY_S

Bools = npt.NDArray[np.bool_]

SHUFFLED_SHARE = 0.25
"""If more steps than this go against the usual direction, the order of the rows proves nothing."""

ABBREVIATIONS = {
    "CET": ("Europe/Berlin", 3_600),
    "CEST": ("Europe/Berlin", 7_200),
    "MEZ": ("Europe/Berlin", 3_600),
    "MESZ": ("Europe/Berlin", 7_200),
    "EET": ("Europe/Helsinki", 7_200),
    "EEST": ("Europe/Helsinki", 10_800),
    "WET": ("Europe/Lisbon", 0),
    "WEST": ("Europe/Lisbon", 3_600),
    "BST": ("Europe/London", 3_600),
}
"""For each abbreviation: a time zone that uses it for part of the year, and its UTC offset in seconds."""
ABBREVIATION = re.compile(rf"\b({'|'.join(ABBREVIATIONS)})\b")
ZONE_KEY = re.compile(r"zeit ?(zone|basis)|time ?(zone|base)|tijdzone|fuseau|zona horaria|fuso|^tz$")
TIME_WORD = re.compile(
    r"\b(zeiten|uhrzeit\w*|zeit(angabe|stempel|format)\w*|times|time ?stamps?|tijden)\b|^utc$"
)
NAMED_ZONE = re.compile(r"\b[A-Z][a-z]+(/[A-Z][\w+-]+)+")
OFFSET = re.compile(r"(?:\b(?:UTC|GMT) ?|^)([+-]) ?(\d\d?)(?::?(\d\d))?\b|\b(?:UTC|GMT)\b", re.IGNORECASE)


class StatedZone(NamedTuple):
    """A time zone named in a file; `is_whole` if the text also says whether daylight saving applies."""

    name: str
    is_whole: bool = True

    @property
    def is_fixed(self) -> bool:
        """Whether it is UTC, or an offset from it."""
        return "/" not in self.name


def zone_in(text: str) -> StatedZone | None:
    """Return the zone that a title or a cell names, such as `CET/CEST`, `GMT+2` or `Europe/Vienna`."""
    text = text.replace("\N{MINUS SIGN}", "-")
    found = [StatedZone(each[0]) for each in NAMED_ZONE.finditer(text)]
    if names := ABBREVIATION.findall(text):
        is_whole = len({ABBREVIATIONS[name][1] for name in names}) > 1 or {"GMT", "BST"} <= {
            *re.findall(r"\w+", text)
        }
        found.append(StatedZone(ABBREVIATIONS[names[0]][0], is_whole))
    if (offset := OFFSET.search(text)) and not re.search(r"\d:\d\d", text[: offset.start()]):
        name = f"{offset[1]}{int(offset[2]):02d}:{offset[3] or '00'}" if offset[1] else "UTC"
        has_more = re.search(r"[^\W\d]", text[offset.end() :])  # such as (UTC+01:00) Amsterdam
        found.append(StatedZone(name, not has_more or not (offset[1] or "/" in text)))
    return next((each for each in found if _is_zone(each.name)), None)


def zone_in_name(name: str) -> StatedZone | None:
    """Return the zone in the name of a column, such as `MTU (CET/CEST)`, `time_cet` or `HourUTC`."""
    if (named := NAMED_ZONE.search(name)) and _is_zone(named[0]):
        return StatedZone(named[0])
    found = zone_in(re.sub(r"_|(?<=[a-z]{2})(?=[A-Z])", " ", name).upper())
    return StatedZone("UTC") if found and found.name == "UTC" else found


def _is_zone(name: str) -> bool:
    try:
        time_zone(name)
    except UnknownTimeZone:
        return False
    return True


def zone_titles(titles: Sequence[Line]) -> Iterator[tuple[int, str]]:
    """Yield line and text of titles that state the rows' time zone; a file's creation time is skipped."""
    for place, (line, cells) in enumerate(titles):
        below = titles[place + 1][1] if place + 1 < len(titles) else []
        for at, cell in enumerate(cells):
            is_key = ZONE_KEY.search(fold(cell))
            if is_key or TIME_WORD.search(fold(cell)):
                within = cell.partition(": ")[2] or cell
                texts = [within, *[each for each in cells[at + 1 :] if each][:1]]
                known = [each for each in (*texts, *below[at : at + 1] * (len(cells) > 2)) if zone_in(each)]
                if known or is_key:
                    yield line, next(iter(known), texts[-1])


def offset_of(text: str, clock_s: int) -> int | None:
    """Return the offset from UTC, s, of a local time that is labelled such as `CEST` or `UTC+1`.

    `CET` in July has none: some mean UTC+1 by it, and others what the clocks show.
    """
    if text.upper() in ABBREVIATIONS:
        name, offset_s = ABBREVIATIONS[text.upper()]
        near_s = (clock_s - 3_600, clock_s, clock_s + 3_600)  # an interval may end at the change
        return offset_s if any(offset_s in _offsets_s(each, time_zone(name)) for each in near_s) else None
    return _fixed_s(text)


@lru_cache(maxsize=256)
def _fixed_s(text: str) -> int | None:
    found = zone_in(text)
    return _offsets_s(0, time_zone(found.name))[0] if found and found.is_whole and found.is_fixed else None


def seasons(zone: tzinfo) -> list[timedelta]:
    """Return a zone's offsets from UTC in January and in July."""
    return [datetime(2025, month, 1, tzinfo=zone).utcoffset() or timedelta() for month in (1, 7)]


@lru_cache(maxsize=200_000)
def _offsets_s(clock_s: int, zone: tzinfo) -> tuple[int, int]:
    """Return both possible UTC offsets of a local time; they differ if the clock repeats or skips it."""
    civil = datetime.fromtimestamp(clock_s, UTC).replace(tzinfo=zone)
    first, second = (civil.replace(fold=fold).utcoffset() for fold in (0, 1))
    assert first is not None  # noqa: S101 - for the type checker: zones have offsets
    assert second is not None  # noqa: S101
    return int(first.total_seconds()), int(second.total_seconds())


class Times(NamedTuple):
    """The times of a series, (T,) each: Unix seconds, and whether daylight saving skipped that local time."""

    at_s: Ints
    skipped: Bools


def both_offsets_s(clock_s: Ints, zone: tzinfo) -> Ints:
    """Return both possible UTC offsets of each local time, (2, T); they differ where the clock changes."""
    days, places = np.unique(clock_s // DAY_S, return_inverse=True)
    ends_s = np.array(
        [(*_offsets_s(day * DAY_S, zone), *_offsets_s((day + 1) * DAY_S, zone)) for day in days.tolist()]
    )
    found = ends_s[places, :2]
    for place in np.flatnonzero((ends_s != ends_s[:, :1]).any(axis=1)[places]).tolist():
        found[place] = _offsets_s(int(clock_s[place]), zone)
    return np.asarray(found.T)


def is_shuffled(clock_s: Ints) -> bool:
    """Tell whether times are in no order, neither ascending nor descending."""
    steps_s = np.diff(clock_s)
    forward = int((steps_s > 0).sum())
    backward = int((steps_s < 0).sum())
    return min(forward, backward) > max(SHUFFLED_SHARE * (forward + backward), 2)


def civil_times(clock_s: Ints, zone: tzinfo) -> Times:
    """Convert local times to Unix seconds; a repeated time's first occurrence is the earlier instant."""
    first_s, second_s = both_offsets_s(clock_s, zone)
    again = np.zeros(clock_s.size, dtype=bool)
    again[_met_before(np.flatnonzero(first_s > second_s), clock_s)] = True
    return Times(clock_s - np.where(again, second_s, first_s), first_s < second_s)


def _met_before(places: Ints, clock_s: Ints) -> list[int]:
    """Return the indices whose local time has occurred before; a day may be sorted newest first.

    Overlapping exports repeat both hours, so that every second occurrence is in the earlier hour.
    """
    totals = Counter(clock_s[places].tolist())
    met = Counter[int]()
    found = []
    days = clock_s // DAY_S
    for day in np.unique(days[places]).tolist():
        of_day, repeated = clock_s[days == day], places[days[places] == day]
        steps_s = np.diff(of_day if np.ptp(of_day) else clock_s)
        is_descending = (steps_s < 0).sum() > (steps_s > 0).sum()
        for place in (repeated[::-1] if is_descending else repeated).tolist():
            at_s = int(clock_s[place])
            is_earlier = met[at_s] == 0 or met[at_s] % 2 == totals[at_s] % 2 == 0
            if not is_earlier:
                found.append(place)
            met[at_s] += 1
    return found
