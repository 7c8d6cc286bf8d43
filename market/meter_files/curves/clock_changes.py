"""Find a wrong clock: one that changes in spring and autumn although its zone does not, or the reverse.

A single meter may lack any hour. If all meters of a file, or of all files, lack the same one, the times are
probably not what they seem.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, tzinfo
from functools import lru_cache
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np

from market.local_time import local_time, time_zone
from market.meter_files.curves.clocks import ZONES, steady_zone_options, zone_option
from market.meter_files.curves.recording import NO_OFFSET, RawSeries, Recording
from market.meter_files.tables.table import Unclear
from market.meter_files.tables.zones import both_offsets_s, seasons
from wattloom.messages import Message, Text, day_and_time

HOUR_S: Final = 3_600
YEAR_S: Final = 31_556_952
AROUND_S: Final = 2 * HOUR_S
"""A meter's times count as evidence only if they are regular for this long before and after the change."""
FEWEST_METERS: Final = 2
METERS_PER_EXCEPTION: Final = 10
"""Among so many meters with a wrong clock, one may seem right, as when a gap was filled."""


class ClockChange(NamedTuple):
    """The local time at which a skipped or a repeated hour begins."""

    clock_s: int
    is_skip: bool


@dataclass(slots=True)
class ClockEvidence:
    """How many meters of each file contradict their time zone at a clock change, and how many fit it."""

    wrong: Counter[tuple[Path, ClockChange]] = field(default_factory=Counter)
    right: Counter[tuple[Path, ClockChange]] = field(default_factory=Counter)
    questions: dict[tuple[Path, ClockChange], Unclear] = field(default_factory=dict)

    @classmethod
    def of(cls, recording: Recording, homes: Iterable[Sequence[RawSeries]]) -> "ClockEvidence":
        """Examine the first series of each home, unless a layout or the user has fixed the clock."""
        evidence = cls()
        is_stated = recording.zone and not recording.given.time_zone
        if is_stated or recording.answers.clock or recording.sums_repeated_hour:
            return evidence
        for raw in (series[0] for series in homes if series[0].name is not None):
            zones, should_change = _zones_to_compare(recording, raw)
            for change, zone, has_changed in _observations(raw, zones):
                key = recording.file, change
                if has_changed == should_change:
                    evidence.right[key] += 1
                    continue
                evidence.wrong[key] += 1
                if key not in evidence.questions:
                    evidence.questions[key] = _ask(recording, change, zone, has_changed=has_changed)
        return evidence

    def add(self, other: "ClockEvidence") -> None:
        """Add the evidence of other files, or of other homes."""
        self.wrong.update(other.wrong)
        self.right.update(other.right)
        self.questions |= other.questions

    def question(self) -> Unclear | None:
        """Return the question about the first change at which one file, or all files, are wrong."""
        all_wrong = _by_change(self.wrong)
        all_right = _by_change(self.right)
        # Hourly times can fit two zones. The likelier one was examined first.
        for file, change in self.questions:
            counts = (
                (self.wrong[file, change], self.right[file, change]),
                (all_wrong[change], all_right[change]),
            )
            if any(wrong >= max(FEWEST_METERS, METERS_PER_EXCEPTION * right) for wrong, right in counts):
                return self.questions[file, change]
        return None


def _by_change(counts: Counter[tuple[Path, ClockChange]]) -> Counter[ClockChange]:
    totals = Counter[ClockChange]()
    for (_, change), count in counts.items():
        totals[change] += count
    return totals


def _zones_to_compare(recording: Recording, raw: RawSeries) -> tuple[tuple[tzinfo, ...], bool]:
    """Return the zones whose changes can show a wrong clock, and whether the series should follow them."""
    offsets_s = np.asarray(raw.offset_s)
    zone = time_zone(recording.zone) if recording.zone else recording.expected_zone
    if (offsets_s != offsets_s[0]).any():  # such offsets explain themselves
        return (), False
    if offsets_s[0] == NO_OFFSET and zone and _has_summer_time(zone):
        return (zone,), True
    if offsets_s[0] == NO_OFFSET and not recording.zone:
        return (), False
    return tuple(filter(None, (zone, recording.expected_zone, *map(time_zone, ZONES)))), False


@lru_cache(maxsize=64)
def _has_summer_time(zone: tzinfo) -> bool:
    return len(set(seasons(zone))) > 1


def _observations(raw: RawSeries, zones: tuple[tzinfo, ...]) -> Iterator[tuple[ClockChange, tzinfo, bool]]:
    """Yield each change that a series covers, its zone, and whether the series' times change with it."""
    clock_s = np.asarray(raw.clock_s)
    first_s, last_s = int(clock_s.min()), int(clock_s.max())
    # The years of three times are enough, and a mistyped year costs no time.
    years = {1970 + at_s // YEAR_S for at_s in (first_s, int(clock_s[len(clock_s) // 2]), last_s)}
    for year in sorted(years.intersection(range(1990, 2100))):
        for change, zone in _changes(zones, year).items():
            if first_s < change.clock_s < last_s and (has_changed := _has_changed(raw, change)) is not None:
                yield change, zone, has_changed


@lru_cache(maxsize=64)
def _changes(zones: tuple[tzinfo, ...], year: int) -> dict[ClockChange, tzinfo]:
    """Return the clock changes of a year, each with the first of some zones that has it."""
    start_s = int(datetime(year, 1, 1, tzinfo=UTC).timestamp())
    hours_s = np.arange(start_s, start_s + YEAR_S, HOUR_S)
    found: dict[ClockChange, tzinfo] = {}
    for zone in zones:
        before_s, after_s = both_offsets_s(hours_s, zone)
        for at in np.flatnonzero(before_s != after_s).tolist():
            found.setdefault(ClockChange(int(hours_s[at]), bool(before_s[at] < after_s[at])), zone)
    return found


def _has_changed(raw: RawSeries, change: ClockChange) -> bool | None:
    """Tell whether a series skips or repeats the hour of a change; None if its times show neither clearly."""
    since_s = np.asarray(raw.clock_s) - change.clock_s
    values = np.asarray(raw.values)
    is_near = (since_s >= -AROUND_S) & (since_s <= HOUR_S + AROUND_S) & ~np.isnan(values)
    times_s = np.sort(since_s[is_near])
    if len(times_s) < 2 or (step_s := int(times_s[1] - times_s[0])) < 60:
        return None
    steady_s = np.arange(-AROUND_S, HOUR_S + AROUND_S + 1, step_s)
    if np.array_equal(times_s, steady_s):
        # Some files with local times list the skipped hour, without energy or as a copy of the next hour.
        own, following = (np.sort(values[since_s // HOUR_S == hour]) for hour in (0, 1))
        is_filled_in = change.is_skip and (not own.all() or np.array_equal(own, following))
        return None if is_filled_in else False
    for hour_s in (np.arange(0, HOUR_S, step_s), np.arange(step_s, HOUR_S + 1, step_s)):  # starts, or ends
        changed_s = np.setdiff1d(steady_s, hour_s) if change.is_skip else np.sort([*steady_s, *hour_s])
        if np.array_equal(times_s, changed_s):
            return True
    return None


def _ask(recording: Recording, change: ClockChange, zone: tzinfo, *, has_changed: bool) -> Unclear:
    when = day_and_time(local_time(change.clock_s, UTC))
    recording.part = ""
    if has_changed:
        problem = Message(
            "the meters' times change on %(when)s as the clocks of %(zone)s do, unlike their stated zone",
            when=when,
            zone=zone,
        )
        return recording.ask(None, None, problem, [f"{zone_option(zone)} --clock local", "--clock stated"])
    problem = Message(
        "the meters' times do not change on %(when)s as the clocks of %(zone)s do", when=when, zone=zone
    )
    options = list[Text](steady_zone_options(zone))
    if not change.is_skip:
        option = f"{zone_option(zone)} --clock stated"
        options.append(Message("%(option)s if the repeated hour is missing", option=option))
    return recording.ask(None, None, problem, options)
