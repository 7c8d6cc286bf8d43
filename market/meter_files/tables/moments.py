"""Parse dates and times in the formats of devices, offices and spreadsheets.

ISO 8601 and its kin, day.month.year, day/month/year and month/day/year, with am and pm, 24:00 for midnight,
with or without an offset from UTC or a label such as (CEST).
Dates that may be read in two ways are refused until the order is known.
"""

import re
from collections.abc import Iterable
from datetime import UTC, date, datetime
from enum import StrEnum
from functools import lru_cache
from itertools import pairwise
from typing import NamedTuple

from market.meter_files.tables.zones import ABBREVIATIONS, offset_of
from wattloom.messages import Message


class DateOrder(StrEnum):
    """The order of day and month in a date such as 05/01/2026."""

    DAY_FIRST = "day-first"
    MONTH_FIRST = "month-first"


class Moment(NamedTuple):
    """A parsed timestamp: seconds since 1970 on the local clock, and the UTC offset if it was stated."""

    clock_s: int
    offset_s: int | None


class NotAMoment(ValueError):
    """A cell is not a valid date and time; the message says why."""


class UnknownOrder(NotAMoment):
    """A date is ambiguous: the day or the month may come first."""


MONTHS = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
YEARS = range(1990, 2101)
DAY_S = 86_400

DATE = (
    r"(?:(?P<year>[0-9]{4})(?P<s1>[-/.]?)(?P<month>[0-9]{1,2})(?P=s1)(?P<day>[0-9]{1,2})"
    r"|(?P<first>[0-9]{1,2})(?P<s2>[-/. ]?)(?P<second>[0-9]{1,2}|[A-Za-z]{3})(?P=s2)"
    r"(?P<last>[0-9]{4}|[0-9]{2})"
    rf"|(?P<name>(?:{'|'.join(MONTHS)})[a-z]{{0,6}})\.? "
    r"(?P<name_day>[0-9]{1,2}),? (?P<name_year>[0-9]{4}))"
)
TIME = (
    r"(?P<hour>[0-9]{1,2}):(?P<minute>[0-9]{2})(?::(?P<s>[0-9]{2})(?:[.,][0-9]{1,9})?)?"
    r"(?:[ \u202f]?(?P<half>[ap])\.?m\.?)?"
)
ZONE = rf"Z|{'|'.join(ABBREVIATIONS)}|(?:UTC|GMT)(?:[+-][0-9]{{1,2}}(?::?[0-9]{{2}})?)?"
OFFSET = rf"(?: ?\(?(?P<zone>{ZONE}|[+-][0-9]{{2}}(?::?[0-9]{{2}})?)\)?)?"
MOMENT = re.compile(rf"{DATE}(?:(?:T|,? +){TIME}{OFFSET})?", re.IGNORECASE)
UNIX_TIME = re.compile(r"[1-4][0-9]{9}(?:000)?")
CLOCK = re.compile(TIME, re.IGNORECASE)
DECIMAL = re.compile(r"[0-9]+[.,][0-9]+")
RANGE = re.compile(
    rf"(.*[0-9]:[0-9]{{2}}(?:[ \u202f]?[AaPp][Mm])?(?: ?\(?(?:{ZONE})\)?)?) (?:-|\u2013|to|bis) (.*:.*)"
    r"|([0-9]{1,2}:[0-9]{2})[-\u2013]([0-9]{1,2}:[0-9]{2})"
)


def split_range(text: str) -> tuple[str, str]:
    """Return both ends of a range such as `00:00-00:15`; for any other text, the text and an empty string."""
    found = RANGE.fullmatch(text) if len(text) < 80 else None
    return (found[1] or found[3], found[2] or found[4]) if found else (text, "")


def is_day_number(text: str) -> bool:
    """Tell whether a cell may hold a date such as 20260105."""
    return bool(re.fullmatch(r"(19|20)[0-9]{2}[01][0-9][0-3][0-9]", text))


def is_moment(text: str) -> bool:
    """Tell whether a cell holds a date, with or without a time."""
    return (
        bool(MOMENT.fullmatch(split_range(text)[0])) and not text.isdecimal() and not DECIMAL.fullmatch(text)
    )


def is_unix_time(text: str) -> bool:
    """Tell whether a cell may hold Unix seconds or milliseconds."""
    return bool(UNIX_TIME.fullmatch(text))


def has_time(text: str) -> bool:
    """Tell whether a cell that holds a date holds a time, too."""
    return ":" in text


def is_clock(text: str) -> bool:
    """Tell whether a cell holds a time without a date."""
    return bool(CLOCK.fullmatch(split_range(text)[0]))


@lru_cache(maxsize=200_000)
def read_moment(text: str, order: DateOrder | None) -> Moment:
    """Return the moment that a text names; a date alone is its midnight.

    Raises
    ------
    UnknownOrder : the date has two readings, and `order` is None
    NotAMoment : it is no date and time, or of another century
    """
    if is_unix_time(text):
        return Moment(int(text[:10]), 0)
    found = MOMENT.fullmatch(text)
    if found is None:
        raise NotAMoment(Message("%(text)s is not a date and time", text=repr(text)))
    hour, minute, second = (int(found[name] or 0) for name in ("hour", "minute", "s"))
    if found["half"]:
        hour = hour % 12 + (12 if found["half"] in "pP" else 0) if 1 <= hour <= 12 else 99
    if minute > 59 or second > 59 or hour * 3600 + minute * 60 + second > DAY_S:
        raise NotAMoment(Message("%(text)s has no such time of day", text=repr(text)))
    midnight = datetime.combine(_date(found, text, order), datetime.min.time(), UTC)
    clock_s = int(midnight.timestamp()) + hour * 3600 + minute * 60 + second
    clock_s += second == 59  # 00:14:59 is the end of a quarter hour
    return Moment(clock_s, _offset_s(found["zone"], clock_s, text))


def _date(found: re.Match[str], text: str, order: DateOrder | None) -> date:
    if found["year"]:
        year, month, day = (int(found[name]) for name in ("year", "month", "day"))
    elif found["name"]:
        year = int(found["name_year"])
        month = _named_month(found["name"][:3], text)
        day = int(found["name_day"])
    elif found["second"].isalpha():
        year = int(found["last"])
        month = _named_month(found["second"], text)
        day = int(found["first"])
    else:
        if found["s2"] == "-" and len(found["last"]) == 2:
            raise NotAMoment(Message("%(text)s may begin or end with the year", text=repr(text)))
        day = int(found["first"])
        month = int(found["second"])
        year = int(found["last"])
        if found["s2"] != "." and day != month:
            if order is None and max(day, month) <= 12:
                raise UnknownOrder(
                    Message("%(text)s may begin with the day or with the month", text=repr(text))
                )
            if order is DateOrder.MONTH_FIRST or (order is None and month > 12):
                day, month = month, day
    year += 2000 if year < 100 else 0
    try:
        result = date(year, month, day)
    except ValueError:
        raise NotAMoment(Message("%(text)s is no day of the calendar", text=repr(text))) from None
    if year not in YEARS:
        problem = Message(
            "%(text)s is not between %(first)s and %(last)s", text=repr(text), first=YEARS[0], last=YEARS[-1]
        )
        raise NotAMoment(problem)
    return result


def _named_month(name: str, text: str) -> int:
    if name.lower() not in MONTHS:
        raise NotAMoment(Message("%(text)s has no such month", text=repr(text)))
    return MONTHS.index(name.lower()) + 1


def _offset_s(zone: str | None, clock_s: int, text: str) -> int | None:
    if zone is None:
        return None
    offset_s = 0 if zone in "Zz" else offset_of(zone, clock_s)
    if offset_s is None:
        raise NotAMoment(
            Message("%(text)s has a time zone that no clocks go by on that day", text=repr(text))
        )
    return offset_s


def shown_order(dates: Iterable[str]) -> DateOrder | None:
    """Infer whether day or month comes first; return None if the dates leave it open.

    A number above 12 decides it. So do dates that are consecutive in only one of the two orders.
    """
    distinct = list(dict.fromkeys(text.split()[0].rstrip(",") for text in dates if text))
    fits = [order for order in DateOrder if _days(distinct, order) is not None]
    if len(fits) == 2:
        fits = [order for order in fits if _follow(_days(distinct, order) or [])]
    return fits[0] if len(fits) == 1 else None


def _days(dates: list[str], order: DateOrder) -> list[int] | None:
    try:
        return [read_moment(text, order).clock_s // DAY_S for text in dates]
    except NotAMoment:
        return None


def _follow(days: list[int]) -> bool:
    return len(days) > 1 and all(abs(after - before) <= 1 for before, after in pairwise(days))
