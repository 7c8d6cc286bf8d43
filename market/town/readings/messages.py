"""Store the dated messages of grid operators, SDAT and ConsumptionRecord, in whatever order they arrive.

A message may hold one direction of a meter, and replace or cancel earlier values. A home's reading is net
energy, so each direction is kept beside it, with the version of each quarter hour.
"""

import zlib
from collections.abc import Iterator, Mapping, Sequence
from datetime import date, timedelta

import numpy as np

from market.agents.household import Household
from market.agents.store import Reading
from market.data.curves.quality import Quality
from market.data.splits.deliveries import SeriesDelivery, Versioned
from market.data.splits.points import STEP_S, EnergyCurve, PointDirection
from market.data.tables.zones import Bools
from market.local_time import Ints, SlotCalendar
from market.town.periods import METERS, keep_readings, own_meters, withdraw_readings
from market.town.records.changes import Transaction
from wattloom.processes import check_stop

SIGNS = {PointDirection.CONSUMPTION: 1, PointDirection.GENERATION: -1}


def keep_messages(
    transaction: Transaction,
    calendar: SlotCalendar,
    meter: str,
    homes: Sequence[Household],
    deliveries: Sequence[SeriesDelivery],
) -> set[str]:
    """Store a meter's series where they are newer than the known ones; return the homes that they concern.

    A quarter hour that they change replaces the home's reading, whatever its quality.
    """
    found = set[str]()
    for day, of_day in _by_day(deliveries, calendar):
        check_stop()
        slots = calendar.slots_of(day)
        owners = [
            each.home
            for each in homes
            if any(own.meter == meter for own in own_meters(each, calendar, slots.start, slots.stop))
        ]
        found.update(owners)
        stored = transaction.delivered(meter, slots.start)
        curves = {PointDirection(name): _unpacked(slots.start, packed) for name, packed in stored.items()}
        changed = np.zeros((slots.stop - slots.start) // STEP_S, bool)
        for each in of_day:
            known = curves.setdefault(each.direction, Versioned.blank(slots.start, slots.stop))
            before = _matrix(known)
            known.take(each)
            changed |= np.any(_matrix(known) != before, axis=0)
        if not changed.any():
            continue
        packed = {way.value: zlib.compress(_matrix(each).tobytes()) for way, each in curves.items()}
        transaction.put_delivered(meter, slots.start, packed, home="".join(owners[:1]))
        earlier = transaction.delivered(meter, calendar.slots_of(day - timedelta(days=1)).start)
        changed_slots = np.asarray(changed.reshape(len(slots), -1).any(axis=1))
        reading = _net(curves, changed_slots, lacks_direction=not earlier.keys() <= packed.keys())
        with transaction.day(slots.start, [each.home for each in homes], METERS) as rows:
            withdraw_readings(rows, meter, changed_slots.tolist(), homes, day, slots)
            keep_readings(rows, {meter: reading}, homes, day, slots, sets_aside=True)
    return found


def _by_day(
    deliveries: Sequence[SeriesDelivery], calendar: SlotCalendar
) -> Iterator[tuple[date, list[SeriesDelivery]]]:
    found: dict[date, list[SeriesDelivery]] = {}
    for each in deliveries:
        first, last = calendar.day(each.start_s), calendar.day(each.end_s - 1)
        for number in range((last - first).days + 1):
            found.setdefault(first + timedelta(days=number), []).append(each)
    return ((day, found[day]) for day in sorted(found))


def _matrix(known: Versioned) -> Ints:
    return np.array([*known.curve, known.versions], dtype="<i8")


def _unpacked(start_s: int, packed: bytes) -> Versioned:
    milli_wh, quality, versions = np.frombuffer(zlib.decompress(packed), "<i8").reshape(3, -1).copy()
    return Versioned(start_s, EnergyCurve(milli_wh, quality.astype(np.int8)), versions)


def _net(curves: Mapping[PointDirection, Versioned], wanted: Bools, *, lacks_direction: bool) -> Reading:
    """Return the net energy of the wanted slots; while a direction is still to come, it is an estimate."""
    net_wh, quality = np.zeros(wanted.size, np.int64), np.where(wanted, Quality.MEASURED, Quality.MISSING)
    for direction, (_, curve, versions) in curves.items():
        net_wh += SIGNS[direction] * curve.whole_wh().reshape(wanted.size, -1).sum(axis=1)
        marks = np.where(versions == 0, Quality.ESTIMATED, curve.quality)  # not delivered yet
        quality = np.minimum(quality, marks.reshape(wanted.size, -1).min(axis=1))
    delivered = (
        np.any([each.versions for each in curves.values()], axis=0).reshape(wanted.size, -1).all(axis=1)
    )
    quality = np.minimum(quality, Quality.ESTIMATED if lacks_direction else Quality.MEASURED) * delivered
    return Reading(net_wh=np.where(quality, net_wh, 0).tolist(), quality=quality.tolist())
