"""Local time: a community follows its time zone, so its days have 23, 24 or 25 hours."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from functools import lru_cache
from itertools import groupby
from zoneinfo import ZoneInfo

import numpy as np
import numpy.typing as npt

from wattloom import DAY_S
from wattloom.messages import Message, TranslatedError, joined

Ints = npt.NDArray[np.int64]
Bools = npt.NDArray[np.bool_]


class UnknownTimeZone(TranslatedError):
    """No time zone has this name."""


@lru_cache(64)
def time_zone(name: str) -> tzinfo:
    """Return the zone of a name such as Europe/Berlin, or of an offset such as +05:30.

    Raises
    ------
    UnknownTimeZone : there is neither
    """
    try:
        if name[:1] in "+-":
            offset = datetime.strptime(name, "%z").tzinfo
            assert offset is not None  # noqa: S101 - for the type checker: %z gives one
            return offset
        return ZoneInfo(name)
    except (KeyError, OSError, ValueError) as failure:
        raise UnknownTimeZone(
            "unknown time zone %(name)s; write a name such as Europe/Berlin, or an offset such as +05:30",
            name=repr(name),
        ) from failure


def fixed_offset(offset_s: int) -> timezone:
    """Return the time zone with a fixed offset of `offset_s` seconds from UTC."""
    return timezone(timedelta(seconds=offset_s))


def day_start_s(day: date, zone: tzinfo) -> int:
    """Return when a day begins, Unix seconds."""
    return int(datetime.combine(day, time(), zone).timestamp())


def day_after(start_s: int, zone: tzinfo) -> int:
    """Return the start of the local day after the one that contains `start_s`, Unix seconds."""
    return day_start_s(local_time(start_s, zone).date() + timedelta(days=1), zone)


def local_time(at_s: int, zone: tzinfo) -> datetime:
    """Return the local date and time of a Unix time."""
    return datetime.fromtimestamp(at_s, tz=UTC).astimezone(zone)


def utc_offsets_s(times_s: Ints, zone: tzinfo) -> Ints:
    """Return how many seconds the local clock is ahead of UTC at each of some Unix times."""

    def offsets_at(moments_s: Ints) -> Ints:
        offsets = (local_time(at_s, zone).utcoffset() or timedelta() for at_s in moments_s.tolist())
        return np.array([each.total_seconds() for each in offsets], dtype=np.int64)

    # No clock changes twice in a day, so single times are converted only on the days of a change.
    days, day_of = np.unique(times_s // DAY_S, return_inverse=True)
    offsets_s = offsets_at(days * DAY_S)[day_of]
    has_change = offsets_s != offsets_at((days + 1) * DAY_S - 1)[day_of]
    offsets_s[has_change] = offsets_at(times_s[has_change])
    return offsets_s


@dataclass(frozen=True, slots=True)
class SlotCalendar:
    """A market's days, in slots of `slot_s` seconds from each local midnight."""

    zone: tzinfo
    slot_s: int

    def day(self, at_s: int) -> date:
        """Return the local day of a time."""
        return local_time(at_s, self.zone).date()

    def slots_of(self, day: date) -> range:
        """Return when each slot of a local day begins."""
        first, end = (day_start_s(day + timedelta(days=more), self.zone) for more in (0, 1))
        return range(first, end, self.slot_s)

    def place(self, at_s: int) -> tuple[int, int]:
        """Return the start of the local day that contains `at_s`, and the index of its slot in that day."""
        return _place(self.zone, self.slot_s, at_s)

    def start_of(self, at_s: int) -> int:
        """Return the start of the slot that contains `at_s`."""
        midnight, place = _place(self.zone, self.slot_s, at_s)
        return midnight + place * self.slot_s


@lru_cache(64)  # all agents of a batch ask for the same times
def _place(zone: tzinfo, slot_s: int, at_s: int) -> tuple[int, int]:
    midnight = day_start_s(local_time(at_s, zone).date(), zone)
    return midnight, (at_s - midnight) // slot_s


def local_hours(starts_s: Sequence[int], zone: tzinfo) -> Ints:
    """Return the hour of the day, 0 to 23, in which each slot begins, (T,)."""
    return np.array([local_time(start_s, zone).hour for start_s in starts_s], dtype=np.int64)


def runs_of_days(days: Iterable[date]) -> list[list[date]]:
    """Divide sorted days into runs of consecutive ones."""
    groups = groupby(enumerate(days), lambda at: at[1].toordinal() - at[0])
    return [[day for _, day in run] for _, run in groups]


def named_days(days: Iterable[date]) -> list[Message]:
    """Return each run of consecutive days, such as 2026-03-04 to 2026-03-06."""
    return [
        Message("%(first)s to %(last)s", first=run[0], last=run[-1]) if len(run) > 1 else joined(run)
        for run in runs_of_days(days)
    ]


def name_days(days: Iterable[date]) -> list[str]:
    """Return `named_days` in English, for a terminal or JSON."""
    return [str(run) for run in named_days(days)]
