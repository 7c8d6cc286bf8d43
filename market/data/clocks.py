"""Whose clock a file's times show, and which moments they are: also where the clock changes."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta, tzinfo
from functools import lru_cache
from itertools import pairwise
from typing import NamedTuple
from zoneinfo import ZoneInfo, available_timezones

import numpy as np
import numpy.typing as npt

from market.data.columns import Label
from market.data.recording import Recording, Written
from market.local_time import Ints, fixed_offset, time_zone

Bools = npt.NDArray[np.bool_]

ZONES = (
    "Europe/Berlin", "Europe/London", "Europe/Helsinki", "America/New_York", "America/Chicago",
    "America/Denver", "America/Los_Angeles", "America/Halifax", "Australia/Sydney", "Australia/Adelaide",
    "Pacific/Auckland",
)  # fmt: skip
"""Zones that are tried first where offsets alone show how a clock changes."""
ZONE_OPTION = "--time-zone Europe/Berlin"


def zone_of(recording: Recording) -> tzinfo:
    """Return the time zone by whose clock the file's days go.

    Times with offsets show it: a clock that changes goes before one that does not, and that before UTC, which
    devices write wherever they are.

    Raises
    ------
    DataError : nothing says the zone, or homes use several
    """
    if recording.zone is not None:
        return time_zone(recording.zone)
    for series in recording.series.values():
        if None in series.offset_s:
            line = series.lines[series.offset_s.index(None)]
            raise recording.ask(line, None, "the time has no offset from UTC", ZONE_OPTION)
    changing = [each for each in recording.series.values() if len(set(each.offset_s)) > 1]
    if changing:
        return _zone_like(recording, changing[0])
    offsets = {each.offset_s[0] or 0 for each in recording.series.values()}
    if len(offsets) > 1:
        offsets -= {0}
    if len(offsets) > 1:
        hours = ", ".join(str(fixed_offset(offset)) for offset in sorted(offsets))
        raise recording.ask(None, None, f"its times are in {hours}", ZONE_OPTION)
    return fixed_offset(offsets.pop())


def _zone_like(recording: Recording, series: Written) -> ZoneInfo:
    """Return a zone whose clock changes as a series' offsets do."""
    offsets = zip(series.clock_s, series.offset_s, strict=True)
    seen = sorted((clock_s - (offset_s or 0), offset_s or 0) for clock_s, offset_s in offsets)
    around = {side for pair in pairwise(seen) if pair[0][1] != pair[1][1] for side in pair}
    for name in (*ZONES, *sorted(available_timezones())):
        zone = ZoneInfo(name)
        if all(
            datetime.fromtimestamp(at_s, zone).utcoffset() == timedelta(seconds=off_s)
            for at_s, off_s in around
        ):
            return zone
    raise recording.ask(series.lines[0], None, "its offsets from UTC change as in no time zone", ZONE_OPTION)


@lru_cache(maxsize=200_000)
def _offsets_s(clock_s: int, zone: tzinfo) -> tuple[int, int]:
    """Return the offsets that a civil time may have: two where the clock repeats or skips it."""
    civil = datetime.fromtimestamp(clock_s, UTC).replace(tzinfo=zone)
    first, second = (civil.replace(fold=fold).utcoffset() for fold in (0, 1))
    assert first is not None  # noqa: S101 - for the type checker: zones have offsets
    assert second is not None  # noqa: S101
    return int(first.total_seconds()), int(second.total_seconds())


class Times(NamedTuple):
    """When the values of a series are, (T,) each: Unix seconds, and whether the clock skipped that time."""

    at_s: Ints
    skipped: Bools


def instants(written: Written, zone: tzinfo, label: Label | None) -> Times:
    """Return the moments that the times of a series name.

    Where the clock repeats an hour, the same times stand there twice, the earlier ones first. Some files name
    the end of an interval by its beginning and length; then the beginnings are repeated or skipped.
    """
    clock_s = np.array(written.clock_s, dtype=np.int64)
    if None not in written.offset_s:
        offsets_s = np.array(written.offset_s, dtype=np.int64)
        return Times(clock_s - offsets_s, np.zeros(clock_s.size, dtype=bool))
    found = _civil_times(clock_s, zone)
    if label is Label.START or np.unique(found.at_s).size == clock_s.size:
        return found
    length_s = int(np.median(np.abs(np.diff(clock_s))))
    beginnings = _civil_times(clock_s - length_s, zone)
    return Times(beginnings.at_s + length_s, beginnings.skipped)


def _civil_times(clock_s: Ints, zone: tzinfo) -> Times:
    times, places = np.unique(clock_s, return_inverse=True)
    first_s, second_s = np.array([_offsets_s(int(each), zone) for each in times])[places].T
    again = np.zeros(clock_s.size, dtype=bool)
    again[_met_before(np.flatnonzero(first_s > second_s), clock_s)] = True
    return Times(clock_s - np.where(again, second_s, first_s), first_s < second_s)


def _met_before(places: Ints, clock_s: Ints) -> list[int]:
    """Return those places whose time stands at an earlier one, too; files may begin with the newest time."""
    met, found = set[int](), []
    for place in places.tolist() if clock_s[0] <= clock_s[-1] else places[::-1].tolist():
        if int(clock_s[place]) in met:
            found.append(place)
        met.add(int(clock_s[place]))
    return found


def split_repeated_hour(written: Written, zone: tzinfo) -> Written:
    """Return a series that has the clock's repeated hour twice, where the file has the sum of both."""
    repeated = {
        clock_s
        for clock_s in set(written.clock_s)
        if _offsets_s(clock_s, zone)[0] > _offsets_s(clock_s, zone)[1]
    }
    if not repeated or None not in written.offset_s:
        return written
    rows = zip(
        written.clock_s, written.offset_s, written.values, written.lines, written.qualities, strict=True
    )
    halves = [
        (clock_s, offset_s, value / 2 if clock_s in repeated else value, line, quality)
        for clock_s, offset_s, value, line, quality in rows
        for _ in range(1 + (clock_s in repeated))
    ]
    clocks, offsets, values, lines, qualities = map(list, zip(*halves, strict=True))
    return replace(written, clock_s=clocks, offset_s=offsets, values=values, lines=lines, qualities=qualities)
