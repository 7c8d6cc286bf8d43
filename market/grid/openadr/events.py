"""Parse the requests in an OpenADR event. The schema takes nearly any value, so each is checked here.

Source: OpenADR 3.1, Definitions and User Guide. What cannot be followed exactly is refused.
"""

import math
from collections.abc import Iterator, Sequence
from enum import StrEnum
from itertools import pairwise
from typing import Final, NamedTuple, TypeVar

import msgspec

from chaincode.transactive.grid_records import MAX_WINDOWS, Window
from market.grid.openadr.timing import (
    FOREVER_S,
    IntervalPeriod,
    OpenAdrEvent,
    Span,
    is_zero,
    lifespan,
    spans_of,
)
from market.grid.operator import GridError
from wattloom import DAY_S

T = TypeVar("T")

MAX_KW: Final = 10**6
MAX_VALUES: Final = 40_000
HORIZON_S, REPEATED_S = 366 * DAY_S, 8 * DAY_S
"""How far ahead limits are set and repeating intervals are expanded, s. Both horizons advance daily."""

MOST_WINDOWS: Final = MAX_WINDOWS - 100
"""Maximum number of windows in one update. The ledger's other 100 are left for those of refused events."""


class Payload(StrEnum):
    """The OpenADR payload types that Wattloom supports."""

    SIMPLE = "SIMPLE"
    RELATIVE = "DISPATCH_SETPOINT_RELATIVE"
    IMPORT_LIMIT = "IMPORT_CAPACITY_LIMIT"
    EXPORT_LIMIT = "EXPORT_CAPACITY_LIMIT"


LIMIT_PAYLOADS: Final = (Payload.IMPORT_LIMIT, Payload.EXPORT_LIMIT)


class Asked(NamedTuple):
    """A value that an event requests from `start_s` until before `end_s`: a level from 0 to 3, or W."""

    payload: Payload
    start_s: int
    end_s: int
    value: int


class RefusedEvent(GridError):
    """An OpenADR event cannot be followed, although its time could be read.

    Attributes
    ----------
    end_s : when it is over
    spans : the times in which it seems to ask for something that its program follows
    """

    def __init__(self, reason: str, *, end_s: int, spans: list[Span]) -> None:
        super().__init__(reason)
        self.end_s = end_s
        self.spans = spans


class _Values(msgspec.Struct):
    type: str
    values: list[object]


class _Descriptor(msgspec.Struct, rename="camel"):
    payload_type: str
    units: str | None = None


def read_event(
    document: object, allowed: Sequence[Payload], *, from_s: int = 0, descriptors: object = None
) -> list[Asked]:
    """Parse an event into requests, merging adjacent equal ones. A cancelled event has no requests.

    Parameters
    ----------
    from_s : repeated intervals are listed for `REPEATED_S` from this time
    descriptors : the payload descriptors of its program, which give default units

    Raises
    ------
    GridError : names the field; it is a `RefusedEvent` if the event's time can be read
    """
    event = _converted("the event", document, OpenAdrEvent)
    if not any(each.payloads for each in event.intervals or ()):
        if event.report_descriptors:
            raise GridError("reportDescriptors: an event that only asks for reports is not followed")
        if not is_zero(event.duration or (event.interval_period or IntervalPeriod()).duration):
            raise GridError("intervals: has none with a payload")
    if not (spans := spans_of(event)):
        return []
    whole = lifespan(event, spans)
    cycle_s = max(each.end_s for each in spans.values()) - whole.start_s
    try:
        asked = _joined(list(_values(event, spans, allowed, descriptors)))
        if whole.end_s > whole.start_s + cycle_s:
            asked = _repeated(asked, whole, cycle_s, from_s)
    except GridError as error:
        meant = [span for place, span in spans.items() if _names_any(event, place, allowed)]
        if meant and whole.end_s > whole.start_s + cycle_s:
            meant.append(whole)
        raise RefusedEvent(str(error), end_s=whole.end_s, spans=meant) from error
    return [each._replace(end_s=min(each.end_s, whole.end_s)) for each in asked if each.start_s < whole.end_s]


def is_cancelled(document: object) -> bool:
    """Tell whether a readable event's period cancels it; intervals with their own times go on regardless."""
    return (msgspec.convert(document, OpenAdrEvent).interval_period or IntervalPeriod()).cancels


def windows_of(limits: Sequence[Asked], now_s: int) -> tuple[list[Window], int]:
    """Convert limits to the ledger's windows; also return the time after which further limits do not fit.

    Where limits overlap the lowest holds, and gaps have none.
    """
    day_s = now_s - now_s % DAY_S  # so that the windows stay the same all day
    cut_s = until_s = day_s + HORIZON_S
    inner = {at_s for each in limits for at_s in (each.start_s, each.end_s) if day_s < at_s < until_s}
    edges = [day_s, *sorted(inner), until_s]
    if len(edges) > MOST_WINDOWS:
        edges = edges[sum(at_s <= now_s for at_s in edges) - 1 :][:MOST_WINDOWS]
        cut_s = edges[-1]
    inside = [each for each in limits if each.end_s > edges[0] and each.start_s < cut_s]

    def lowest(payload: Payload, at_s: int) -> int | None:
        holding = (each for each in inside if each.payload is payload and each.start_s <= at_s < each.end_s)
        return min((each.value for each in holding), default=None)

    windows = [
        Window(
            start_s=start_s,
            end_s=end_s,
            import_w=lowest(Payload.IMPORT_LIMIT, start_s),
            export_w=lowest(Payload.EXPORT_LIMIT, start_s),
        )
        for start_s, end_s in pairwise(edges)
    ]
    return windows + [Window(start_s=cut_s, end_s=until_s)] * (cut_s < until_s), cut_s


def _values(
    event: OpenAdrEvent, spans: dict[int, Span], allowed: Sequence[Payload], descriptors: object
) -> Iterator[Asked]:
    """Yield each value with its time; several values of a payload share their interval evenly."""
    units = {
        each.payload_type: each.units
        for listed in (descriptors, event.payload_descriptors)
        for each in _converted("payloadDescriptors", listed or [], list[_Descriptor])
        if each.units
    }
    for place, (start_s, end_s) in spans.items():
        interval = (event.intervals or [])[place]
        field = f"intervals[{place}]"
        for period in (event.interval_period, interval.interval_period):
            if period and period.randomize_start and not is_zero(period.randomize_start):
                raise GridError("intervalPeriod.randomizeStart: is not followed; leave it out")
        for given in _converted(f"{field}.payloads", interval.payloads, list[_Values]):
            if given.type not in allowed:
                use = " or ".join(allowed)
                raise GridError(f"{field}: {given.type[:40]!r} is not followed here; use {use}")
            payload = Payload(given.type)
            values = [_value(payload, each, field, units.get(payload)) for each in given.values or [None]]
            step_s, rest_s = divmod(end_s - start_s, len(values))
            if rest_s or (len(values) > 1 and end_s == FOREVER_S):
                raise GridError(f"{field}: {len(values)} values do not divide it into whole seconds")
            for at_s, value in zip(range(start_s, end_s, step_s), values, strict=True):
                yield Asked(payload, at_s, at_s + step_s, value)


def _value(payload: Payload, value: object, field: str, unit: str | None) -> int:
    most = 3 if payload is Payload.SIMPLE else MAX_KW
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value <= most:
        raise GridError(f"{field}: each value of {payload} must be one number from 0 to {most}")
    if payload is Payload.SIMPLE:
        if value % 1:
            raise GridError(f"{field}: {payload} needs a whole level")
        return int(value)
    if unit != "KW":
        raise GridError(f"payloadDescriptors: must give the units of {payload} as KW")
    return math.floor(round(value * 1_000, 3))


def _joined(asked: list[Asked]) -> list[Asked]:
    if len(asked) > MAX_VALUES:
        raise GridError(f"intervals: has more than {MAX_VALUES:,} values; use longer intervals")
    joined: list[Asked] = []
    for interval in sorted(asked):
        follows = joined and joined[-1].payload is interval.payload
        if follows and joined[-1].end_s > interval.start_s:
            raise GridError(f"intervals: two values of {interval.payload} overlap")
        if follows and (joined[-1].end_s, joined[-1].value) == (interval.start_s, interval.value):
            joined[-1] = joined[-1]._replace(end_s=interval.end_s)
        else:
            joined.append(interval)
    return joined


def _repeated(asked: list[Asked], whole: Span, cycle_s: int, from_s: int) -> list[Asked]:
    if all(each.end_s - each.start_s == cycle_s for each in asked):
        return [each._replace(end_s=whole.end_s) for each in asked]
    if any(each.payload not in LIMIT_PAYLOADS for each in asked):  # each repetition would lock money
        raise GridError("duration: repeated intervals are followed for limits only; list each interval")
    passed_s = max(from_s - whole.start_s, 0)
    until_s = min(passed_s + REPEATED_S, whole.end_s - whole.start_s)
    shifts = range(passed_s - passed_s % cycle_s, until_s, cycle_s)
    if len(shifts) * len(asked) > MAX_VALUES:
        raise GridError(f"duration: repeats to more than {MAX_VALUES:,} values; use longer intervals")
    return _joined(
        [Asked(it.payload, it.start_s + by, it.end_s + by, it.value) for by in shifts for it in asked]
    )


def _names_any(event: OpenAdrEvent, place: int, allowed: Sequence[Payload]) -> bool:
    payloads = (event.intervals or [])[place].payloads
    listed = payloads if isinstance(payloads, list) else []
    return any(isinstance(each, dict) and each.get("type") in allowed for each in listed)


def _converted(field: str, given: object, kind: type[T]) -> T:
    try:
        return msgspec.convert(given, kind)
    except msgspec.ValidationError as error:
        raise GridError(f"{field}: is not OpenADR 3.1 ({error})") from error
