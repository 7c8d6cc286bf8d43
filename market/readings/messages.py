"""Store the dated messages of grid operators, SDAT and ConsumptionRecord, in whatever order they arrive.

A message may hold one direction of a meter, and replace or cancel earlier values. A home's reading is net
energy, so each direction is kept beside it, with the version of each quarter hour.
"""

import zlib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta

import numpy as np

from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import Ints, SlotCalendar
from market.meter_files.curves.quality import Quality
from market.meter_files.splits.points import STEP_S, EnergyCurve, PointDirection
from market.meter_files.splits.series_choice import SeriesDelivery, Versioned
from market.meter_files.tables.zones import Bools
from market.storage.meter_periods import (
    METERS,
    first_stored_day,
    keep_readings,
    own_meters,
    withdraw_readings,
)
from market.storage.records.transaction import DayRows, Owner, Transaction
from wattloom.processes import check_stop

SIGNS = {PointDirection.CONSUMPTION: 1, PointDirection.GENERATION: -1}


@dataclass(slots=True)
class KeptMessages:
    """The outcome of importing a file's messages.

    Attributes
    ----------
    homes : the homes that they concern
    passed_over : the meters of which other values stay, because these are newer or better
    waiting : the meters of which a direction waits for the other, because a stored reading shows that
    two_way_wh : by the start of each day, what the changed slots have as both import and export
    """

    homes: set[str] = field(default_factory=set)
    passed_over: set[str] = field(default_factory=set)
    waiting: set[str] = field(default_factory=set)
    two_way_wh: Counter[int] = field(default_factory=Counter)


def keep_messages(
    transaction: Transaction,
    calendar: SlotCalendar,
    meter: str,
    homes: Sequence[Household],
    deliveries: Sequence[SeriesDelivery],
    kept: KeptMessages,
    wanted_s: range,
) -> None:
    """Store a meter's series where they are newer than the stored ones; record the outcome in `kept`.

    A quarter hour that they change replaces the home's reading, whatever its quality, unless this would
    erase a direction that another kind of file has brought. Only days that begin in `wanted_s` count.
    """
    names = [each.home for each in homes]
    for day, of_day in _by_day(deliveries, calendar):
        check_stop()
        slots = calendar.slots_of(day)
        if slots.start not in wanted_s or day < first_stored_day(homes):
            continue
        owners = [
            each.home
            for each in homes
            if any(own.meter == meter for own in own_meters(each, calendar, slots.start, slots.stop))
        ]
        kept.homes.update(owners)
        stored = transaction.delivered(meter, slots.start)
        curves = {PointDirection(name): _unpacked(slots.start, packed) for name, packed in stored.items()}
        changed = np.zeros((slots.stop - slots.start) // STEP_S, bool)
        for delivery in of_day:
            known = curves.setdefault(delivery.direction, Versioned.blank(slots.start, slots.stop))
            before = _matrix(known)
            known.take(delivery)
            changed |= np.any(_matrix(known) != before, axis=0)
        if any(_is_passed_over(known, way, of_day, slots) for way, known in curves.items()):
            kept.passed_over.add(meter)
        if not changed.any():
            continue
        packed = {way.value: zlib.compress(_matrix(each).tobytes()) for way, each in curves.items()}
        transaction.put_delivered(meter, slots.start, packed, home="".join(owners[:1]))
        day_before = calendar.slots_of(day - timedelta(days=1))
        earlier = set(map(PointDirection, transaction.delivered(meter, day_before.start)))
        with transaction.day(day_before.start, names, METERS) as rows:
            signs = _signs(rows, meter, homes, day_before)
        earlier.update(way for way, sign in SIGNS.items() if sign in signs)
        changed_slots = np.asarray(changed.reshape(len(slots), -1).any(axis=1))
        with transaction.day(slots.start, names, METERS) as rows:
            if (waits := changed_slots & _erasing(curves, _signs(rows, meter, homes, slots))).any():
                kept.waiting.add(meter)
                changed_slots &= ~waits
            reading = _net(curves, changed_slots, lacks_direction=not earlier <= curves.keys())
            withdraw_readings(rows, meter, changed_slots.tolist(), homes, day, slots)
            keep_readings(rows, {meter: reading}, homes, day, slots)
        kept.two_way_wh[slots.start] += sum(reading.two_way_wh or ())


def _is_passed_over(
    known: Versioned, direction: PointDirection, deliveries: Sequence[SeriesDelivery], slots: range
) -> bool:
    """Tell whether any of a file's values for a day differ from those in effect after its import."""
    own = Versioned.blank(slots.start, slots.stop)
    for delivery in deliveries:
        if delivery.direction is direction:
            own.take(delivery)
    differs = (own.curve.milli_wh != known.curve.milli_wh) | (
        (own.curve.quality > 0) != (known.curve.quality > 0)
    )
    return bool(differs[own.versions > 0].any())


def _signs(rows: DayRows, meter: str, homes: Sequence[Household], slots: range) -> Ints:
    """Return the sign of a meter's stored net energy per slot; 0 for estimates, as homes can send them."""
    spans = [(Owner(Source.METER, meter=meter, is_aside=True), slots.start, slots.stop)] + [
        (Owner(Source.METER, each.home), period.start_s, period.end_s)
        for each in homes
        for period in each.meters_between(slots.start, slots.stop)
        if period.meter == meter and not period.feed_in
    ]
    net_wh = np.zeros(len(slots), np.int64)
    for owner, start_s, end_s in spans:
        if (known := rows.get(owner)) is not None:
            for at, (at_s, wh, mark) in enumerate(zip(slots, known.net_wh, known.quality, strict=False)):
                if mark > Quality.ESTIMATED and start_s <= at_s < end_s:
                    net_wh[at] = wh
    return np.sign(net_wh)


def _erasing(curves: Mapping[PointDirection, Versioned], signs: Ints) -> Bools:
    """Return a mask of the slots in which one-direction values would erase the stored other direction."""
    found = np.zeros(signs.size, bool)
    for way, sign in SIGNS.items():
        lacks = np.ones(signs.size, bool)
        if way in curves:
            lacks = np.asarray((curves[way].versions == 0).reshape(signs.size, -1).any(axis=1))
        if sign in signs[lacks]:
            found |= lacks
    has_values = np.any([each.curve.quality for each in curves.values()], axis=0)  # a cancellation counts
    return np.asarray(found & has_values.reshape(signs.size, -1).any(axis=1))


def _by_day(
    deliveries: Sequence[SeriesDelivery], calendar: SlotCalendar
) -> Iterator[tuple[date, list[SeriesDelivery]]]:
    found: dict[date, list[SeriesDelivery]] = {}
    for delivery in deliveries:
        first = calendar.day(delivery.start_s)
        last = calendar.day(delivery.end_s - 1)
        for number in range((last - first).days + 1):
            found.setdefault(first + timedelta(days=number), []).append(delivery)
    return ((day, found[day]) for day in sorted(found))


def _matrix(known: Versioned) -> Ints:
    return np.array([*known.curve, known.versions], dtype="<i8")


def _unpacked(start_s: int, packed: bytes) -> Versioned:
    milli_wh, quality, versions = np.frombuffer(zlib.decompress(packed), "<i8").reshape(3, -1).copy()
    return Versioned(start_s, EnergyCurve(milli_wh, quality.astype(np.int8)), versions)


def _net(curves: Mapping[PointDirection, Versioned], wanted: Bools, *, lacks_direction: bool) -> Reading:
    """Return the net energy of the wanted slots, marked as an estimate while one direction is missing."""
    energy_wh = dict.fromkeys(SIGNS, np.zeros(wanted.size, np.int64))
    quality = np.where(wanted, Quality.MEASURED, Quality.MISSING)
    for direction, (_, curve, versions) in curves.items():
        energy_wh[direction] = curve.whole_wh().reshape(wanted.size, -1).sum(axis=1)
        marks = np.where(versions == 0, Quality.ESTIMATED, curve.quality)  # not delivered yet
        quality = np.minimum(quality, marks.reshape(wanted.size, -1).min(axis=1))
    delivered = (
        np.any([each.versions for each in curves.values()], axis=0).reshape(wanted.size, -1).all(axis=1)
    )
    quality = np.minimum(quality, Quality.ESTIMATED if lacks_direction else Quality.MEASURED) * delivered
    import_wh = np.where(quality, energy_wh[PointDirection.CONSUMPTION], 0)
    export_wh = np.where(quality, energy_wh[PointDirection.GENERATION], 0)
    two_way_wh = np.minimum(import_wh, export_wh).clip(min=0)
    return Reading.of_meter((import_wh - export_wh).tolist(), quality.tolist(), two_way_wh.tolist())
