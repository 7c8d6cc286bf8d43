"""Find the readings that a home's connection cannot have carried.

Either the values or the registered connection are wrong, and only a clerk can tell which.
"""

from market.households.household import Household
from market.households.readings import Reading
from market.meter_files.curves.plausibility import OVER_CONNECTION
from market.meter_files.curves.series import MAX_BRIDGED_S
from market.units import WH_PER_KWH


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
