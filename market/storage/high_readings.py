"""Hold back a meter's day if its home's connection cannot have carried it.

Either the values or the registered connection are wrong, and only a clerk can tell which. The day is stored
apart from the home's readings, so that no bill, estimate or forecast uses it meanwhile.
"""

from msgspec.structs import replace

from market.households.household import Household
from market.households.readings import Reading, Source, whole_day
from market.meter_files.curves.plausibility import OVER_CONNECTION
from market.meter_files.curves.quality import Quality
from market.meter_files.curves.series import MAX_BRIDGED_S
from market.storage.records.changes import DayRows, Owner
from market.units import WH_PER_KWH


def held_row(home: str, meter: str, source: Source = Source.HELD) -> Owner:
    """Return the `Owner` under which a meter's held or refused day is stored."""
    return Owner(source, home, meter, is_aside=True)


def larger_flow_wh(reading: Reading) -> list[int]:
    """Return the larger of import and export in each slot."""
    slots = zip(reading.net_wh, reading.two_way_or_zero_wh, strict=True)
    return [abs(net_wh) + two_way_wh for net_wh, two_way_wh in slots]


def too_high(reading: Reading, home: Household, slot_s: int) -> list[bool]:
    """Return a mask of the slots with more energy than a home's connection can carry."""
    most_wh = OVER_CONNECTION * home.connection_kw * WH_PER_KWH * slot_s / 3_600
    return [wh > most_wh for wh in larger_flow_wh(reading)]


def without_refused(reading: Reading, home: Household, slot_s: int) -> Reading:
    """Return what counts of a refused day: the slots around a short spike, or else none.

    A day with many impossible values probably has the wrong unit, which makes its other values wrong too.
    """
    high = too_high(reading, home, slot_s)
    is_spike = sum(high) * slot_s <= MAX_BRIDGED_S
    return reading.only([is_spike and not is_high for is_high in high])


def hold_if_too_high(
    rows: DayRows, owner: Owner, home: Household, meter: str, new: Reading, *, slot_s: int, replaces: bool
) -> Reading | None:
    """Merge a meter's new values with its held ones, and hold them if they are impossible.

    Returns the values that may now improve the reading of `owner`, or None if `new` may do so as it is.
    """
    held = rows.pop(held_row(home.home, meter), None)
    if held is None and not any(too_high(new, home, slot_s)):
        return None
    stored = whole_day(rows.get(owner), len(new.net_wh))
    waiting = whole_day(held, len(new.net_wh))
    # A correction outranks a measured value, but must itself give way to the next delivery.
    waiting = replace(waiting, quality=[min(mark, Quality.MEASURED.value) for mark in waiting.quality])
    marks = zip(new.quality, map(max, stored.quality, waiting.quality), strict=True)
    wins = [mark > known or (replaces and mark == known) for mark, known in marks]
    merged = waiting.improved_by(new.only(wins))
    high = too_high(merged, home, slot_s)
    if _repeats(merged, stored, high):
        return merged
    if _repeats(merged, whole_day(rows.get(held_row(home.home, meter, Source.REFUSED)), len(high)), high):
        return without_refused(merged, home, slot_s)
    rows[held_row(home.home, meter)] = merged
    return whole_day(None, len(high))


def _repeats(reading: Reading, known: Reading, slots: list[bool]) -> bool:
    """Tell whether a reading has the known values in all of some slots."""
    ours = reading.only(slots)
    theirs = known.only(slots)
    return (ours.net_wh, ours.two_way_wh) == (theirs.net_wh, theirs.two_way_wh)
