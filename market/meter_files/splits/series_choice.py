"""Collect the series from a file's messages and columns, and choose which is used where they overlap."""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from datetime import UTC
from enum import IntEnum
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np

from market.local_time import Ints, local_time, time_zone
from market.meter_files.curves.quality import Quality
from market.meter_files.findings import FileFindings
from market.meter_files.splits.points import STEP_S, EnergyCurve, PointCurves, PointDirection, SeriesKind
from market.meter_files.tables.table import DataError
from market.meter_files.tables.zones import Bools
from wattloom.messages import Message, Text, day_and_time, figure

MAX_VALUES: Final = 100_000_000
"""Most values in one file, gaps included; a year of 500 metering points has 88 million."""
MAX_UNBACKED: Final = 100_000
"""Number of quarter hours that any file may span, even with few values: nearly three years of one series."""
MAX_PER_VALUE: Final = 20
"""For files that exceed `MAX_UNBACKED`: the maximum number of quarter hours spanned per value."""
MAX_AHEAD_S: Final = 3 * 3_600
"""How far a time of creation may be ahead of our clock; a local time without an offset is read as UTC."""
MAX_KWH: Final = 250_000
"""Largest accepted energy in a quarter hour, kWh, which corresponds to 1 GW."""
AGAIN: Final = Message("ask the grid operator for the file again")
FEWER_DAYS: Final = Message("check its dates, or split it into files of fewer days")


class MessageRole(IntEnum):
    """The purpose of a message. If two messages have the same creation time, the higher value wins."""

    CANCELLATION = 1
    ORIGINAL = 2
    REPLACEMENT = 3


class SeriesDelivery(NamedTuple):
    """A series from one message or column; `created_s` is its creation time, or 0 if it is not stated."""

    point: str
    direction: PointDirection
    kind: SeriesKind
    start_s: int
    curve: EnergyCurve
    created_s: int = 0
    role: MessageRole = MessageRole.ORIGINAL
    name: str = ""
    community: str = ""
    is_message: bool = False

    @property
    def end_s(self) -> int:
        """When its last quarter hour ends."""
        return self.start_s + len(self.curve.quality) * STEP_S


class Versioned(NamedTuple):
    """An energy curve from `start_s` with a version number for each quarter hour, or 0 if it has no data."""

    start_s: int
    curve: EnergyCurve
    versions: Ints

    @classmethod
    def blank(cls, start_s: int, end_s: int) -> "Versioned":
        """Return an empty curve for a span of time."""
        slots = (end_s - start_s) // STEP_S
        return cls(start_s, EnergyCurve.blank(slots), np.zeros(slots, np.int64))

    def take(self, delivery: SeriesDelivery) -> Bools:
        """Merge in a delivery's values where they are newer, or equally new and of no worse quality.

        Returns the quarter hours in which it has replaced another value of the same version and quality.
        """
        version, shift = 4 * delivery.created_s + delivery.role, (delivery.start_s - self.start_s) // STEP_S
        first = min(max(shift, 0), len(self.versions))
        stop = max(first, min(shift + len(delivery.curve.quality), len(self.versions)))
        milli_wh, quality = (each[first - shift : stop - shift] for each in delivery.curve)
        known_milli_wh, known_quality, versions = (each[first:stop] for each in (*self.curve, self.versions))
        counts = (version > versions) | ((version == versions) & (quality >= known_quality))
        if delivery.role is not MessageRole.CANCELLATION:
            counts &= quality != Quality.MISSING
        rivals = np.zeros(len(self.versions), bool)
        rivals[first:stop] = (
            counts & (version == versions) & (quality == known_quality) & (milli_wh != known_milli_wh)
        )
        known_milli_wh[counts], known_quality[counts] = milli_wh[counts], quality[counts]
        versions[counts] = version
        return rivals


def _created_s(own: Sequence[SeriesDelivery], start_s: int, end_s: int) -> Ints | int:
    """Return, for each quarter hour, when a metering point's share was created or cancelled."""
    own = [each for each in own if each.kind is SeriesKind.SHARED] or own
    if len({each.created_s for each in own}) == 1:
        return own[0].created_s
    found = Versioned.blank(start_s, end_s)
    for delivery in own:
        found.take(delivery)
    return found.versions // 4


def require_past(file: Path, created_s: int, now_s: int) -> None:
    """Raise `DataError` for a time of creation in the future: it would outrank every correction."""
    if created_s > now_s + MAX_AHEAD_S:
        when = day_and_time(local_time(created_s, UTC))
        problem = Message("was created on %(when)s UTC, which is in the future", when=when)
        remedy = Message("check this computer's clock, or ask the grid operator for the file again")
        raise DataError(file=file, problem=problem, remedy=remedy)


class Deliveries:
    """All series of one file, which may be a zip file of many messages.

    Attributes
    ----------
    part : the sheet, or the member of a zip file, that is being read
    zone : the time zone of the format
    unwanted : series whose columns a report need not be read for
    leave_out : takes a metering point and its fault; it may raise it
    """

    def __init__(
        self, file: Path, findings: FileFindings, leave_out: Callable[[str, DataError], None]
    ) -> None:
        self.file = file
        self.findings = findings
        self.leave_out = leave_out
        self.part = ""
        self.zone = "UTC"
        self.all: list[SeriesDelivery] = []
        self.unwanted: Collection[SeriesKind] = ()
        self._count = 0
        self._values = Counter[tuple[str, PointDirection]]()

    def fail(
        self, problem: Text, remedy: Text = AGAIN, *, line: int | None = None, column: str | None = None
    ) -> DataError:
        """Return a `DataError` for the part that is being read."""
        return DataError(
            file=self.file, part=self.part, line=line, column=column, problem=problem, remedy=remedy
        )

    def require_room(self, values: int) -> None:
        """Raise `DataError` if adding this many values would exceed `MAX_VALUES`."""
        if self._count + values > MAX_VALUES:
            problem = Message("spans more than %(count)s values", count=figure(MAX_VALUES, ","))
            raise self.fail(problem, FEWER_DAYS)

    def add(self, delivery: SeriesDelivery, *, listed: int = 0) -> None:
        """Store a series; `listed` is its number of values in the file, if some of them are not used."""
        self._values[delivery.point, delivery.direction] += listed or int(
            np.count_nonzero(delivery.curve.quality)
        )
        self.require_room(len(delivery.curve.quality))
        self._count += len(delivery.curve.quality)
        self.all.append(delivery)

    def points(self) -> Iterator[PointCurves]:
        """Yield the merged curves of each metering point and direction, ordered by ID."""
        by_point: dict[tuple[str, PointDirection], list[SeriesDelivery]] = {}
        for delivery in self.all:
            by_point.setdefault((delivery.point, delivery.direction), []).append(delivery)
        self.part, self._count = "", 0
        self._require_values(by_point)
        for (point, direction), own in sorted(by_point.items()):
            start_s = min(each.start_s for each in own)
            end_s = max(each.end_s for each in own)
            kinds = dict.fromkeys(each.kind for each in own)
            self.require_room(values := len(kinds) * (end_s - start_s) // STEP_S)
            self._count += values
            try:
                series = {
                    kind: self._merged([each for each in own if each.kind is kind], start_s, end_s)
                    for kind in kinds
                }
            except DataError as fault:
                self.leave_out(point, fault)
                continue
            if len(communities := sorted({each.community for each in own} - {""})) > 1:
                problem = Message(
                    "has %(point)s in several communities (%(communities)s)",
                    point=point,
                    communities=", ".join(communities),
                )
                self.leave_out(point, self.fail(problem, Message("give the files of one community")))
                continue
            cancelled = {
                at
                for each in own
                if each.role is MessageRole.CANCELLATION and each.kind is SeriesKind.SHARED
                for at in range((each.start_s - start_s) // STEP_S, (each.end_s - start_s) // STEP_S)
                if series[each.kind].quality[at] == Quality.MISSING
            }
            community = "".join(communities)
            yield PointCurves(
                point,
                direction,
                start_s,
                series,
                own[0].name,
                community,
                (*sorted(cancelled),),
                _created_s(own, start_s, end_s),
            )

    def _require_values(self, by_point: Mapping[tuple[str, PointDirection], list[SeriesDelivery]]) -> None:
        """Raise `DataError` if a file is mostly gaps, because a market would have to store its whole span."""
        spans, whole = [], 0
        for key, own in by_point.items():
            slots = (max(each.end_s for each in own) - min(each.start_s for each in own)) // STEP_S
            spans.append((slots, self._values[key], key[0]))
            whole += max(
                slots, sum(len(each.curve.quality) for each in own) // len({each.kind for each in own})
            )
        for slots, values, point in (*spans, (whole, self._values.total(), None)):
            if slots > max(MAX_UNBACKED, MAX_PER_VALUE * values):
                problem = Message(
                    "has values for only %(values)s of the %(slots)s quarter hours that it spans",
                    values=figure(values, ","),
                    slots=figure(slots, ","),
                )
                raise self.fail(problem, FEWER_DAYS, column=point)

    def _merged(self, own: Sequence[SeriesDelivery], start_s: int, end_s: int) -> EnergyCurve:
        if len(own) == 1 and (own[0].start_s, own[0].end_s) == (start_s, end_s):
            return own[0].curve
        found = Versioned.blank(start_s, end_s)
        for delivery in sorted(own, key=lambda each: (each.created_s, each.role), reverse=True):
            if (rivals := found.take(delivery)).any():
                when = local_time(start_s + int(rivals.argmax()) * STEP_S, time_zone(self.zone))
                problem = Message(
                    "has two equally new values of %(point)s (%(kind)s) for %(moment)s",
                    point=delivery.point,
                    kind=delivery.kind,
                    moment=day_and_time(when),
                )
                raise self.fail(problem, Message("give only the one that counts"))
        return found.curve
