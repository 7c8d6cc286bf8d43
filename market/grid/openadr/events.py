"""Parse the requests in an OpenADR event. The schema takes nearly any value, so each is checked here.

Source: OpenADR 3.1, Definitions and User Guide. What cannot be followed exactly is refused.
"""

import math
import re
from collections.abc import Iterator, Sequence
from datetime import datetime
from enum import StrEnum
from itertools import pairwise
from typing import Annotated, Final, NamedTuple

import msgspec
from msgspec import Meta

from chaincode.transactive.grid_records import Window
from market.grid.operator import GridError
from market.grid.parsing import YEARS

MOST_KW: Final = 10**6
LONGEST_S: Final = 366 * 86_400
_DURATION: Final = re.compile(
    r"P(?:0Y)?(?:0M)?(?:(\d{1,9})W)?(?:(\d{1,9})D)?(?:T(?:(\d{1,9})H)?(?:(\d{1,9})M)?(?:(\d{1,9})S)?)?"
)
_UNITS_S: Final = (604_800, 86_400, 3_600, 60, 1)

Moment = Annotated[datetime, Meta(tz=True)]


class Payload(StrEnum):
    """The payload types that are followed."""

    SIMPLE = "SIMPLE"
    RELATIVE = "DISPATCH_SETPOINT_RELATIVE"
    IMPORT_LIMIT = "IMPORT_CAPACITY_LIMIT"
    EXPORT_LIMIT = "EXPORT_CAPACITY_LIMIT"


class Asked(NamedTuple):
    """One value over a half-open time: a level from 0 to 3, or power in W."""

    payload: Payload
    start_s: int
    end_s: int
    value: int


class _Period(msgspec.Struct, rename="camel"):
    start: Moment | None = None
    duration: str | None = None
    randomize_start: str | None = None


class _Values(msgspec.Struct):
    type: str
    values: list[object]


class _Interval(msgspec.Struct, rename="camel"):
    payloads: list[_Values]
    interval_period: _Period | None = None


class _Descriptor(msgspec.Struct, rename="camel"):
    payload_type: str
    units: str | None = None


class _Event(msgspec.Struct, rename="camel"):
    created_date_time: Moment
    intervals: Annotated[list[_Interval], Meta(min_length=1, max_length=3_000)]
    interval_period: _Period | None = None
    payload_descriptors: list[_Descriptor] | None = None
    duration: str | None = None


def read_event(document: object, allowed: Sequence[Payload]) -> list[Asked]:
    """Return all that an event asks for, with equal neighbours joined; raise `GridError` with the field."""
    try:
        event = msgspec.convert(document, _Event)
    except msgspec.ValidationError as error:
        raise GridError(f"is no event that can be followed: {error}") from error
    if event.duration is not None:
        raise GridError("duration: repeated intervals are not followed; list each interval")
    units = {each.payload_type: each.units for each in event.payload_descriptors or ()}
    asked = [
        _asked(each, f"intervals[{place}]", start_s, end_s, allowed=allowed, unit=units.get(each.type))
        for place, (interval, start_s, end_s) in enumerate(_timed(event))
        for each in interval.payloads
    ]
    joined: list[Asked] = []
    for each in sorted(asked):
        follows = joined and joined[-1].payload is each.payload
        if follows and joined[-1].end_s > each.start_s:
            raise GridError(f"intervals: two values of {each.payload} overlap")
        if follows and (joined[-1].end_s, joined[-1].value) == (each.start_s, each.value):
            joined[-1] = joined[-1]._replace(end_s=each.end_s)
        else:
            joined.append(each)
    return joined


def windows_of(limits: Sequence[Asked], from_s: int, until_s: int) -> list[Window]:
    """Return windows that fill a time; where limits overlap the lowest holds, and gaps have none."""
    inside = [each for each in limits if each.end_s > from_s and each.start_s < until_s]
    edges = {at_s for each in inside for at_s in (each.start_s, each.end_s) if from_s < at_s < until_s}

    def lowest(payload: Payload, at_s: int) -> int | None:
        holding = (each for each in inside if each.payload is payload and each.start_s <= at_s < each.end_s)
        return min((each.value for each in holding), default=None)

    return [
        Window(
            start_s=start_s,
            end_s=end_s,
            import_w=lowest(Payload.IMPORT_LIMIT, start_s),
            export_w=lowest(Payload.EXPORT_LIMIT, start_s),
        )
        for start_s, end_s in pairwise([from_s, *sorted(edges), until_s])
    ]


def _timed(event: _Event) -> Iterator[tuple[_Interval, int, int]]:
    """Yield each interval with its time; one without a start follows the one before."""
    usual = event.interval_period or _Period()
    next_s = _start_s(usual, event, "intervalPeriod")
    for place, interval in enumerate(event.intervals):
        own, field = interval.interval_period or _Period(), f"intervals[{place}].intervalPeriod"
        start_s, duration = _start_s(own, event, field) or next_s, own.duration or usual.duration
        if start_s is None or duration is None:
            raise GridError(f"{field}: lacks its start or its duration")
        if not 0 < (duration_s := _seconds(f"{field}.duration", duration)) <= LONGEST_S:
            raise GridError(f"{field}.duration: must be above zero, and at most 366 days")
        next_s = start_s + duration_s
        yield interval, start_s, next_s


def _start_s(period: _Period, event: _Event, field: str) -> int | None:
    if period.randomize_start and _seconds(f"{field}.randomizeStart", period.randomize_start):
        raise GridError(f"{field}.randomizeStart: is not followed; leave it out")
    if period.start is None:
        return None
    start = event.created_date_time if period.start.year == 1 else period.start  # the year 1 means "now"
    if start.year not in YEARS:
        raise GridError(f"{field}.start: the year {start.year} is implausible")
    return int(start.timestamp())


def _seconds(field: str, text: str) -> int:
    if (found := _DURATION.fullmatch(text)) is None:
        raise GridError(f"{field}: {text[:40]!r} must be days, hours, minutes and seconds, such as PT15M")
    return sum(int(number or 0) * unit_s for number, unit_s in zip(found.groups(), _UNITS_S, strict=True))


def _asked(
    given: _Values, field: str, start_s: int, end_s: int, *, allowed: Sequence[Payload], unit: str | None
) -> Asked:
    if given.type not in allowed:
        raise GridError(f"{field}: {given.type[:40]!r} is not followed here; use {' or '.join(allowed)}")
    payload, value = Payload(given.type), given.values[0] if len(given.values) == 1 else None
    most = 3 if payload is Payload.SIMPLE else MOST_KW
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value <= most:
        raise GridError(f"{field}: {payload} needs one number from 0 to {most}")
    if payload is Payload.SIMPLE:
        if value % 1:
            raise GridError(f"{field}: {payload} needs a whole level")
        return Asked(payload, start_s, end_s, int(value))
    if unit != "KW":
        raise GridError(f"payloadDescriptors: must give the units of {payload} as KW")
    return Asked(payload, start_s, end_s, math.floor(round(value * 1_000, 3)))
