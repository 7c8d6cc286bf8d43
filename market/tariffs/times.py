"""When a price holds: days from and until, months, days of the week and hours, by the local clock."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date, tzinfo
from functools import cache, lru_cache
from typing import Annotated, Self

import msgspec
import numpy as np
import numpy.typing as npt
from msgspec import Meta

from market.local_time import Ints, utc_offsets_s
from wattloom import DAY_S
from wattloom.form import WrongField
from wattloom.messages import Message, joined

Bools = npt.NDArray[np.bool_]

MONTH_NAMES = (
    *("january", "february", "march", "april", "may", "june"),
    *("july", "august", "september", "october", "november", "december"),
)
DAY_NAMES = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
KINDS_OF_DAY = {"weekdays": range(5), "weekend": range(5, 7)}
_DAYS_IN_WORDS = (
    *(Message("on Mondays"), Message("on Tuesdays"), Message("on Wednesdays"), Message("on Thursdays")),
    *(Message("on Fridays"), Message("on Saturdays"), Message("on Sundays")),
)
_MONTHS_IN_WORDS = (
    *(Message("in January"), Message("in February"), Message("in March"), Message("in April")),
    *(Message("in May"), Message("in June"), Message("in July"), Message("in August")),
    *(Message("in September"), Message("in October"), Message("in November"), Message("in December")),
)
EXAMPLES = {
    "months": Message('months such as apr-sep, dec, or "jan-mar, oct-dec"'),
    "days": Message('weekdays, weekend, or days such as mon-fri, sun, or "mon, wed-fri"'),
    "hours": Message("quarter hours such as 14:00-20:00 or 22:00-06:00"),
}
QUARTERS = 96
"""Quarter hours in a day; prices change only on the quarter hour."""

EPOCH_DAY = date(1970, 1, 1).toordinal()


@dataclass(frozen=True, slots=True, eq=False)
class Calendar:
    """The local date and time at which each slot begins, (T,) each.

    Attributes
    ----------
    day : days since 1 January of year 1, as `date.toordinal` counts them
    month, weekday, quarter : from 0; a day has 96 quarter hours by its clock
    spot : the spot price, nano per Wh; None where a tariff has none, or assumes its fallback
    grid : the price of a tariff's `grid_prices`, nano per Wh; None where it has none
    """

    day: Ints
    month: Ints
    weekday: Ints
    quarter: Ints
    spot: Ints | None = None
    grid: Ints | None = None

    @classmethod
    def of(cls, starts_s: Sequence[int] | Ints, zone: tzinfo) -> "Calendar":
        """Return the local time of slots that begin at these Unix seconds."""
        return _calendar(tuple(np.asarray(starts_s).tolist()), zone)


@lru_cache(maxsize=8)  # all homes of a community have the same slots
def _calendar(starts_s: tuple[int, ...], zone: tzinfo) -> Calendar:
    utc_s = np.array(starts_s, dtype=np.int64)
    local_s = utc_s + utc_offsets_s(utc_s, zone)
    day = local_s // DAY_S + EPOCH_DAY
    months_since_epoch = local_s.astype("datetime64[s]").astype("datetime64[M]").astype(np.int64)
    return Calendar(
        day=day,
        month=months_since_epoch % len(MONTH_NAMES),
        weekday=(day - 1) % len(DAY_NAMES),  # day 1 was a Monday
        quarter=local_s % DAY_S * QUARTERS // DAY_S,
    )


class Validity(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The first and last day of validity; None means that of the tariff.

    Fields
    ------
    valid_from : the first day on which the line applies
    valid_until : the last day on which it applies
    """

    valid_from: date | None = None
    valid_until: date | None = None

    def __post_init__(self) -> None:
        if self.valid_from and self.valid_until and self.valid_until < self.valid_from:
            problem = Message(
                "%(last)s is before valid_from %(first)s; write the last day on which it holds",
                last=self.valid_until,
                first=self.valid_from,
            )
            raise WrongField("valid_until", problem)

    @property
    def first(self) -> int:
        """The first day, as `Calendar.day` counts."""
        return (self.valid_from or date.min).toordinal()

    @property
    def end(self) -> int:
        """The day after the last."""
        return (self.valid_until or date.max).toordinal() + 1

    def covers(self, day: int) -> bool:
        """Tell whether it holds on a day."""
        return self.first <= day < self.end

    def undated(self) -> Self:
        """Return the same without its first and last day."""
        return msgspec.structs.replace(self, valid_from=None, valid_until=None)


class TimeWindow(Validity, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A span of days, and the hours in it.

    Fields
    ------
    months : `apr-sep`, `December`, or a list in quotes, such as `"jan-mar, oct-dec"`
    days : `weekdays`, `weekend`, `mon-fri`, `Sunday`, or a list in quotes, such as `"mon, wed-fri"`. Public
        holidays count as their day of the week
    hours : one span of quarter hours, such as `14:00-20:00`. `22:00-06:00` applies in the early morning and
        the late evening of each of the line's days. A slot has the price that applies when it begins
    """

    months: Annotated[str, Meta(description=EXAMPLES["months"].sentence)] | None = None
    days: Annotated[str, Meta(description=EXAMPLES["days"].sentence)] | None = None
    hours: Annotated[str, Meta(description=EXAMPLES["hours"].sentence)] | None = None

    def __post_init__(self) -> None:
        Validity.__post_init__(self)
        self.week()

    @property
    def part_of_week(self) -> str:
        """The window in words, such as `apr-sep weekdays 14:00-20:00`; empty for all the time."""
        return " ".join(filter(None, (self.months, self.days, self.hours)))

    def week(self) -> Bools:
        """Return a mask of the months, weekdays and quarter hours of the window, (12, 7, 96)."""
        return _week(self.months, self.days, self.hours)

    def holds(self, calendar: Calendar) -> Bools:
        """Return a mask of the slots in the window, (T,)."""
        in_span = (self.first <= calendar.day) & (calendar.day < self.end)
        return np.asarray(in_span & self.week()[calendar.month, calendar.weekday, calendar.quarter])


def first_time(week: Bools) -> Message:
    """Describe the first true entry of a (12, 7, 96) mask, such as `on Saturdays in April at 22:00`."""
    month, weekday, quarter = map(int, np.argwhere(week)[0])
    days = _DAYS_IN_WORDS[weekday]
    if not week[:, weekday, quarter].all():
        days = joined([days, _MONTHS_IN_WORDS[month]], " ")
    return Message("%(days)s at %(time)s", days=days, time=f"{quarter // 4:02}:{quarter % 4 * 15:02}")


@cache
def _week(months: str | None, days: str | None, hours: str | None) -> Bools:
    month = np.ones(12, dtype=bool)
    weekday = np.ones(7, dtype=bool)
    if months is not None:
        month = _named("months", months, MONTH_NAMES, letters=3, kinds={})
    if days is not None:
        weekday = _named("days", days, DAY_NAMES, letters=2, kinds=KINDS_OF_DAY)
    quarter = np.ones(QUARTERS, dtype=bool) if hours is None else _around(*_hours(hours), QUARTERS)
    return np.asarray(month[:, None, None] & weekday[None, :, None] & quarter[None, None, :])


def _around(first: int, end: int, size: int) -> Bools:
    """Return a mask of `size` that is true from `first` up to `end`, wrapping around."""
    return np.asarray((np.arange(size) - first) % size < ((end - first) % size or size))


def _named(field: str, text: str, names: Sequence[str], *, letters: int, kinds: Mapping[str, range]) -> Bools:
    """Parse a text such as `mon, wed-fri` into a mask; names may be shortened to `letters` letters."""
    numbers = {name[:end]: at for at, name in enumerate(names) for end in range(letters, len(name) + 1)}
    chosen = np.zeros(len(names), dtype=bool)
    for part in _plain(text).split(","):
        first, _, last = part.partition("-")
        if kind := kinds.get(part) or kinds.get(f"{part}s") or kinds.get(part.removesuffix("s")):
            chosen[kind] = True
        elif first in numbers and (last or first) in numbers:
            chosen |= _around(numbers[first], numbers[last or first] + 1, len(names))
        else:
            raise WrongField(field, _unreadable(field, text))
    return chosen


def _unreadable(field: str, text: str) -> Message:
    return Message("is %(text)s; write %(example)s", text=repr(text[:60]), example=EXAMPLES[field])


def _plain(text: str) -> str:
    """Normalise a range from a price sheet: lower case, plain hyphens, no spaces around separators."""
    return re.sub(r" ?([-,]) ?", r"\1", re.sub("[\u2010-\u2015\u2212]", "-", " ".join(text.lower().split())))


def _hours(text: str) -> tuple[int, int]:
    found = re.fullmatch(r"(\d\d?):(\d\d)-(\d\d?):(\d\d)", _plain(text))
    minutes = [int(part) for part in found.groups()] if found else [99] * 4
    first, end = 60 * minutes[0] + minutes[1], 60 * minutes[2] + minutes[3]
    if (
        max(minutes[1], minutes[3]) > 59
        or max(first, end) > 24 * 60
        or first % 15
        or end % 15
        or first == end
    ):
        problem = _unreadable("hours", text)
        if text.count(":") > 2:
            problem = Message("%(problem)s, and a line of its own for each span", problem=problem)
        raise WrongField("hours", problem)
    return first // 15, end // 15
