"""A month by the official split: which member has which metering point when, and what is still missing."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from itertools import islice
from typing import Final, NamedTuple

import msgspec
import numpy as np

from market.billing.customers import Customer
from market.billing.invoicing.months import days_of, months_later
from market.households.household import Household
from market.local_time import Ints, SlotCalendar, name_days
from market.meter_files.curves.quality import Quality
from market.meter_files.splits.points import STEP_S, PointDirection
from market.meter_files.tables.zones import Bools
from market.storage.folder import Town
from market.storage.modes import split_months
from market.storage.records import Records
from market.storage.records.points import ROUNDING_MILLI_WH, MeteringPoint, PointKey, PointValues
from wattloom.messages import Message, joined

MAX_NAMED: Final = 5


class OwnValues(NamedTuple):
    """A member's metering point on its days of a month; the arrays are (T,), and begin with `slots`."""

    home: str
    point: MeteringPoint
    days: list[date]
    slots: range
    shared_milli_wh: Ints
    quality: Ints

    def days_of(self, quality: Quality, calendar: SlotCalendar) -> list[date]:
        """Return the days that have a value of some quality."""
        return self.days_with(self.quality == quality, calendar)

    def days_with(self, found: Bools, calendar: SlotCalendar) -> list[date]:
        """Return the days that contain at least one slot marked in `found`."""
        if not found.any():
            return []
        firsts = [self.slots.index(calendar.slots_of(day).start) for day in self.days]
        return [day for day, has in zip(self.days, np.logical_or.reduceat(found, firsts), strict=True) if has]


class PointGaps(msgspec.Struct, frozen=True, kw_only=True):
    """The days, as ranges, on which a member's metering point lacks values, or has provisional ones."""

    home: str
    point: str
    direction: PointDirection
    missing: list[str]
    provisional: list[str]


class MonthQuality(msgspec.Struct, frozen=True, kw_only=True):
    """How complete a month's values are.

    Fields
    ------
    points : the members' metering points; `gaps` has those whose values are not all final
    measured, substituted, provisional, missing : their quarter hours; in Austria L1, L2, L3, and none
    uneven_slots : quarter hours in which received and given energy differ by more than rounding
    unassigned : metering points with shared energy on days on which no member has them
    """

    month: date
    points: int
    measured: int
    substituted: int
    provisional: int
    missing: int
    received_milli_wh: int
    given_milli_wh: int
    uneven_slots: int
    gaps: list[PointGaps]
    unassigned: list[str]

    @property
    def is_ready(self) -> bool:
        """Whether all values are final, belong to members, and add up."""
        return not (self.gaps or self.unassigned or self.uneven_slots)

    @property
    def is_empty(self) -> bool:
        """Whether there is no value at all, as before the month's file has come."""
        return not (self.measured or self.substituted or self.provisional or self.unassigned)


@dataclass(frozen=True, slots=True, eq=False)
class SplitMonth:
    """The values of a month that begins on `first`; `unassigned` as in `MonthQuality`."""

    first: date
    calendar: SlotCalendar
    values: Sequence[OwnValues]
    unassigned: Sequence[PointKey]

    def sums(self, direction: PointDirection) -> Ints:
        """Return what all members have received, or given, in each slot, (T,)."""
        slots = month_slots(self.calendar, self.first)
        total = np.zeros(len(slots), dtype=np.int64)
        for point_values in self.values:
            if point_values.point.direction is direction:
                total[slots.index(point_values.slots.start) :][: len(point_values.slots)] += (
                    point_values.shared_milli_wh
                )
        return total

    def quality(self) -> MonthQuality:
        """Return how complete the values are."""
        counts = sum(
            (np.bincount(each.quality, minlength=len(Quality)) for each in self.values),
            np.zeros(len(Quality), dtype=np.int64),
        )
        received = self.sums(PointDirection.CONSUMPTION)
        given = self.sums(PointDirection.GENERATION)
        return MonthQuality(
            month=self.first,
            points=len({each.point.key for each in self.values}),
            measured=int(counts[Quality.MEASURED]),
            substituted=int(counts[Quality.PROVISIONAL]),
            provisional=int(counts[Quality.ESTIMATED]),
            missing=int(counts[Quality.MISSING]),
            received_milli_wh=int(received.sum()),
            given_milli_wh=int(given.sum()),
            uneven_slots=int((np.abs(received - given) > ROUNDING_MILLI_WH * len(self.values)).sum()),
            gaps=[
                PointGaps(
                    home=each.home,
                    point=each.point.point,
                    direction=each.point.direction,
                    missing=name_days(each.days_of(Quality.MISSING, self.calendar)),
                    provisional=name_days(each.days_of(Quality.ESTIMATED, self.calendar)),
                )
                for each in self.values
                if each.quality.min() <= Quality.ESTIMATED
            ],
            unassigned=[f"{point} ({direction})" for point, direction in self.unassigned],
        )


def month_slots(calendar: SlotCalendar, first: date) -> range:
    """Return when each quarter hour of a month begins."""
    return range(calendar.slots_of(first).start, calendar.slots_of(months_later(first, 1)).start, STEP_S)


def read_split_month(
    town: Town, records: Records, first: date, stays: Mapping[str, Household | Customer]
) -> SplitMonth:
    """Return a month's values; a metering point counts only within its member's stay."""
    calendar = town.settings.calendar
    stored = records.point_values(month_slots(calendar, first).start)
    return assign_month(calendar, first, stays, records.points(), stored)


def point_days(first: date, point: MeteringPoint, stay: Household | Customer) -> list[date]:
    """Return the days of a month on which a member has a metering point."""
    since = max(point.since, stay.since or date.min)
    until = min(point.until or date.max, stay.until or date.max)
    return [day for day in days_of(first) if since <= day <= until]


def assign_month(
    calendar: SlotCalendar,
    first: date,
    stays: Mapping[str, Household | Customer],
    members: Mapping[str, Sequence[MeteringPoint]],
    stored: Iterable[tuple[PointKey, PointValues]],
) -> SplitMonth:
    """Give a month's stored values to the members that have their metering points."""
    owners = dict[PointKey, list[tuple[str, MeteringPoint]]]()
    for home, points in members.items():
        for owned in points if home in stays else ():
            owners.setdefault(owned.key, []).append((home, owned))
    slots = month_slots(calendar, first)
    found = list[OwnValues]()
    unassigned = list[PointKey]()

    def assign(key: PointKey, values: PointValues) -> Iterator[OwnValues]:
        rest = values.shared_milli_wh.copy()
        for home, point in owners.pop(key, ()):
            if days := point_days(first, point, stays[home]):
                start_s, end_s = (calendar.slots_of(day).start for day in (days[0], days[-1] + timedelta(1)))
                own = slice((start_s - slots.start) // STEP_S, (end_s - slots.start) // STEP_S)
                rows = values.shared_milli_wh[own].copy(), values.quality[own].copy()
                rest[own] = 0
                yield OwnValues(home, point, days, slots[own], *rows)
        if rest.any():
            unassigned.append(key)

    for key, values in stored:
        found += assign(key, values)
    for key in list(owners):
        found += assign(key, PointValues.blank(len(slots)))
    found.sort(key=lambda each: (each.home, each.point.direction, each.point.point, each.point.since))
    return SplitMonth(first, calendar, found, sorted(unassigned))


def month_qualities(town: Town, records: Records, today: date, *, most: int) -> list[MonthQuality]:
    """Return the completeness of the newest finished months, the newest first.

    Months with neither members' metering points nor values are left out.
    """
    homes = {each.home: each for each in records.households()}
    months = split_months(town, records, months_later(today, -1))[::-1]
    found = (read_split_month(town, records, each, homes).quality() for each in months)
    return list(islice((each for each in found if each.points or each.unassigned), most))


def some_points(keys: Collection[PointKey]) -> Message:
    """Name the first few of some metering points, and count the rest."""
    named = joined(map(_point_name, sorted(keys)[:MAX_NAMED]))
    more = len(keys) - MAX_NAMED
    return Message("%(points)s and %(count)s more", points=named, count=more) if more > 0 else named


def _point_name(key: PointKey) -> Message:
    point, direction = key
    if direction == PointDirection.CONSUMPTION:
        return Message("%(point)s (consumption)", point=point)
    return Message("%(point)s (generation)", point=point)
