"""Find a file's time zone, and convert its local times to Unix seconds across daylight saving changes."""

import math
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta, timezone, tzinfo
from zoneinfo import ZoneInfo, available_timezones

import numpy as np

from market.local_time import Ints, fixed_offset, time_zone
from market.meter_files.columns import Label
from market.meter_files.curves.recording import NO_OFFSET, RawSeries, Recording
from market.meter_files.findings import WarningKind
from market.meter_files.tables.table import Unclear
from market.meter_files.tables.zones import Times, both_offsets_s, civil_times, is_shuffled, seasons
from wattloom import DAY_S
from wattloom.messages import Message

ZONES = (
    "Europe/Berlin", "Europe/London", "Europe/Helsinki", "America/New_York", "America/Chicago",
    "America/Denver", "America/Los_Angeles", "America/Halifax", "Australia/Sydney", "Australia/Adelaide",
    "Pacific/Auckland",
)  # fmt: skip
"""Time zones to try first when a file gives only UTC offsets."""
ZONE_OPTION = "--time-zone Europe/Berlin"
UTC_OPTION = "--time-zone UTC"


def zone_of(recording: Recording, every: Iterable[RawSeries] | None = None) -> tzinfo:
    """Return the time zone that defines the file's days.

    Unless it is stated, it is inferred from the UTC offsets. A zone with daylight saving is preferred to a
    fixed offset, and a fixed offset to UTC, which devices write wherever they are. Raises `DataError` if the
    file gives no zone, or several. `every` replaces the recording's own series.
    """
    if recording.zone is not None:
        return time_zone(recording.zone)
    changing = None
    offsets = set[int]()
    first_times = set[tuple[int, int]]()  # Unix seconds, and their offset
    for series in recording.series.values() if every is None else every:
        offsets_s = np.asarray(series.offset_s)
        if (bare := offsets_s == NO_OFFSET).any():
            line = series.lines[int(bare.argmax())]
            raise ask_for_zone(recording, line)
        if changing is None and (offsets_s != offsets_s[0]).any():
            changing = series
        offset_s = int(offsets_s[0])  # NumPy would subtract in 32 bits, which end in 2038
        offsets.add(offset_s)
        if offset_s:
            first_times.add((int(series.clock_s[0]) - offset_s, offset_s))
    if changing is not None:
        return _zone_like(recording, changing)
    if len(offsets) > 1:
        offsets -= {0}
    if len(offsets) > 1:
        # Some meters may have only days before the clocks change, and others only days after it.
        if recording.expected_zone and _has_offsets(recording.expected_zone, first_times):
            return recording.expected_zone
        hours = ", ".join(str(fixed_offset(offset)) for offset in sorted(offsets))
        problem = Message("its times are in %(offsets)s", offsets=hours)
        raise recording.ask(None, None, problem, _likely_zone_option(recording))
    return fixed_offset(offsets.pop())


def ask_for_zone(recording: Recording, line: int) -> Unclear:
    """Return the question about times without an offset. A database's export is often in UTC."""
    options = [_likely_zone_option(recording)]
    if (recording.is_one_of_several or recording.expected_zone) and UTC_OPTION not in options:
        options.append(UTC_OPTION)
    return recording.ask(line, None, Message("the time has no offset from UTC"), options)


def _likely_zone_option(recording: Recording) -> str:
    return zone_option(recording.expected_zone) if recording.expected_zone else ZONE_OPTION


def zone_option(zone: tzinfo) -> str:
    """Return the option that names a time zone or a fixed offset."""
    name = zone.key if isinstance(zone, ZoneInfo) else str(zone).removeprefix("UTC")
    return f"--time-zone {name or 'UTC'}"


def steady_zone_options(zone: tzinfo) -> list[str]:
    """Return the options for a clock that never changes: UTC, and a zone's winter time."""
    return list(dict.fromkeys([UTC_OPTION, zone_option(timezone(min(seasons(zone))))]))


def _zone_names() -> Iterator[str]:
    """Yield the usual time zones, and only then list all others, which reads hundreds of files."""
    yield from ZONES
    yield from sorted(available_timezones())


def _zone_like(recording: Recording, series: RawSeries) -> ZoneInfo:
    """Return a time zone whose daylight saving changes match the UTC offsets of a series."""
    offsets_s = np.asarray(series.offset_s)
    at_s = np.asarray(series.clock_s) - offsets_s
    order = np.argsort(at_s, kind="stable")
    changes = np.flatnonzero(np.diff(offsets_s[order]))
    around = {(int(at_s[place]), int(offsets_s[place])) for place in order[np.r_[changes, changes + 1]]}
    for name in _zone_names():
        zone = ZoneInfo(name)
        if _has_offsets(zone, around):
            return zone
    problem = Message("its offsets from UTC change as in no time zone")
    raise recording.ask(series.lines[0], None, problem, _likely_zone_option(recording))


def _has_offsets(zone: tzinfo, times: Iterable[tuple[int, int]]) -> bool:
    """Tell whether a time zone has the given offset from UTC at each of some times, both in seconds."""
    return all(
        datetime.fromtimestamp(at_s, zone).utcoffset() == timedelta(seconds=offset_s)
        for at_s, offset_s in times
    )


def instants(raw: RawSeries, zone: tzinfo, label: Label | None) -> Times:
    """Convert the timestamps of a series to Unix seconds.

    When daylight saving ends, an hour's local times occur twice; the first occurrence is the earlier time.
    Some files compute an interval's end as local start plus length; then the start times are converted.
    """
    clock_s = np.array(raw.clock_s, dtype=np.int64)
    offsets_s = np.asarray(raw.offset_s)
    if not (offsets_s == NO_OFFSET).any():
        return Times(clock_s - offsets_s, np.zeros(clock_s.size, dtype=bool))
    found = civil_times(clock_s, zone)
    if label is Label.START or np.unique(found.at_s).size == clock_s.size:
        return found
    steps_s = np.diff(np.unique(clock_s))
    length_s = int(np.median(steps_s)) if steps_s.size else 0
    beginnings = civil_times(clock_s - length_s, zone)
    return Times(beginnings.at_s + length_s, beginnings.skipped)


def doubt_repeated_hour(recording: Recording, raw: RawSeries, at_s: Ints) -> None:
    """Warn unless the order of the rows tells the two hours of the autumn clock change apart."""
    clock_s = np.asarray(raw.clock_s)
    if not np.ptp(clock_s - at_s):  # the clock does not change
        return
    order = np.argsort(clock_s, kind="stable")
    is_pair = (np.diff(clock_s[order]) == 0) & (np.diff(at_s[order]) != 0)
    for first, second in zip(order[:-1][is_pair].tolist(), order[1:][is_pair].tolist(), strict=True):
        has_offsets = NO_OFFSET not in (raw.offset_s[first], raw.offset_s[second])
        values = raw.values[first], raw.values[second]
        is_same = values[0] == values[1] or all(map(math.isnan, values))
        if not (has_offsets or is_same or _are_in_order(clock_s, first, second)):
            warning = Message(
                "the clock repeats an hour in autumn, and the order of the rows does not show which is "
                "earlier; the values of these two hours may be swapped; export the rows in the order of "
                "time, or with offsets from UTC"
            )
            recording.findings.warn(warning, WarningKind.CLOCK)
            return


def _are_in_order(clock_s: Ints, first: int, second: int) -> bool:
    """Tell whether two rows with the same local time stand as the intervals followed each other."""
    midnight_s = clock_s[first] // DAY_S * DAY_S
    of_day = clock_s[(clock_s >= midnight_s) & (clock_s < midnight_s + DAY_S)]
    if is_shuffled(of_day):
        return False
    if (of_day == clock_s[first]).sum() > 2:  # exports that overlap
        return True
    steps_s = np.diff(of_day)
    # A sort by the local time puts equal times together, and may or may not reverse them.
    is_sorted_descending = (steps_s <= 0).all() and (steps_s == 0).sum() > 1
    is_one_run = (np.abs(clock_s[first:second] - clock_s[first]) <= 3600).all()
    return bool(is_one_run and not is_sorted_descending)


def split_repeated_hour(raw: RawSeries, zone: tzinfo) -> RawSeries:
    """Split the repeated hour at the end of daylight saving in two, for files that give its sum."""
    first_s, second_s = both_offsets_s(np.asarray(raw.clock_s), zone)
    copies = 1 + ((first_s > second_s) & (np.asarray(raw.offset_s) == NO_OFFSET))
    halves = np.asarray(raw.values) / copies
    columns = (raw.clock_s, raw.offset_s, halves, raw.lines, raw.qualities)
    split = raw.emptied()
    split.extend(*(np.repeat(np.asarray(column), copies) for column in columns))
    return split
