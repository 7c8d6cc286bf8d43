"""The times of an OpenADR event and its intervals. Source: OpenADR 3.1, User Guide, 7.3, 7.4 and 7.9."""

import re
from datetime import UTC, datetime
from typing import Annotated, Final, NamedTuple

import msgspec
from dateutil.relativedelta import relativedelta
from msgspec import Meta

from market.grid.operator import GridError
from market.grid.parsing import YEARS

_FOREVER: Final = datetime(9000, 1, 1, tzinfo=UTC)
FOREVER_S: Final = int(_FOREVER.timestamp())
"""The end of an event that holds until further notice, which the standard writes as P9999Y."""

_DURATION: Final = re.compile(
    r"P(?=\d|T\d)(?:(\d{1,9})Y)?(?:(\d{1,9})M)?(?:(\d{1,9})W)?(?:(\d{1,9})D)?"
    r"(?:T(?:(\d{1,9})H)?(?:(\d{1,9})M)?(?:(\d{1,12})(?:\.0+)?S)?)?"
)


class Span(NamedTuple):
    """A period in Unix seconds; the end is exclusive."""

    start_s: int
    end_s: int


class IntervalPeriod(msgspec.Struct, rename="camel"):
    """An `intervalPeriod`."""

    start: str | None = None
    duration: str | None = None
    randomize_start: str | None = None

    @property
    def is_in_year_one(self) -> bool:
        """Whether the start is the placeholder 0001-01-01, which servers write with or without a time."""
        return (self.start or "").startswith("0001-")

    @property
    def cancels(self) -> bool:
        """Whether this period, as an event's `intervalPeriod`, cancels the event."""
        return self.is_in_year_one and is_zero(self.duration)


class Interval(msgspec.Struct, rename="camel"):
    """An event's interval. Payloads are checked later, so that the time of a faulty event is still known."""

    payloads: object = None
    interval_period: IntervalPeriod | None = None


class OpenAdrEvent(msgspec.Struct, rename="camel"):
    """The fields of an OpenADR event that Wattloom reads."""

    created_date_time: object = None
    intervals: list[Interval] | None = None
    interval_period: IntervalPeriod | None = None
    duration: str | None = None
    payload_descriptors: object = None
    report_descriptors: object = None


def is_zero(duration: str | None) -> bool:
    """Tell whether a duration is given, and zero."""
    return re.fullmatch(r"PT?(0+(\.0+)?[YMWDHS]T?)+", duration or "") is not None


def spans_of(event: OpenAdrEvent) -> dict[int, Span]:
    """Return the period of each non-empty interval, by its index; raise `GridError` naming the field."""
    usual = event.interval_period or IntervalPeriod()
    spans = dict[int, Span]()
    if is_zero(event.duration):
        return spans
    end: datetime | None = None
    for place, interval in enumerate(event.intervals or ()):
        own = interval.interval_period or IntervalPeriod()
        field = f"intervals[{place}].intervalPeriod"
        duration = own.duration or usual.duration
        if own.start and not own.is_in_year_one:
            start = _moment(f"{field}.start", own.start)
        elif end is not None:
            start = end
        elif usual.cancels:
            continue
        elif usual.start and not usual.is_in_year_one:
            start = _moment("intervalPeriod.start", usual.start)
        elif usual.start or own.start:  # "do it now"; the creation time is the same in every round
            start = _moment("createdDateTime", event.created_date_time)
        elif is_zero(duration):
            continue
        else:
            raise GridError(f"{field}: lacks its start")
        if duration is None:
            raise GridError(f"{field}: lacks its duration")
        end = _after(start, f"{field}.duration", duration)
        if start < end:
            spans[place] = Span(int(start.timestamp()), int(end.timestamp()))
    return spans


def lifespan(event: OpenAdrEvent, spans: dict[int, Span]) -> Span:
    """Return an event's whole period. Its own `duration`, if given, truncates or repeats its intervals."""
    start_s = min(each.start_s for each in spans.values())
    if event.duration is None:
        return Span(start_s, max(each.end_s for each in spans.values()))
    end = _after(datetime.fromtimestamp(start_s, UTC), "duration", event.duration)
    return Span(start_s, int(end.timestamp()))


def _moment(field: str, text: object) -> datetime:
    try:
        moment: datetime = msgspec.convert(text, Annotated[datetime, Meta(tz=True)])
    except msgspec.ValidationError as error:
        raise GridError(f"{field}: must be a time with a timezone, such as 2026-01-15T18:00:00Z") from error
    if moment.year not in YEARS:
        raise GridError(f"{field}: the year {moment.year} is implausible")
    return moment


def _after(start: datetime, field: str, duration: str) -> datetime:
    if is_zero(duration):
        return start
    if (found := _DURATION.fullmatch(duration)) is None:
        raise GridError(f"{field}: {duration[:40]!r} must be a duration in whole seconds, such as PT15M")
    years, months, weeks, days, hours, minutes, seconds = (int(each or 0) for each in found.groups())
    length = relativedelta(
        years=years, months=months, weeks=weeks, days=days, hours=hours, minutes=minutes, seconds=seconds
    )
    try:
        end: datetime = start + length
    except (ValueError, OverflowError):  # beyond the year 9999
        return _FOREVER
    return min(end, _FOREVER)
