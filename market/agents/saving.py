"""A home's saving from its community: the bill's discount on the tariff, less the cost of steering.

The first part is exact. The second compares the real day with a simulation by `without_community`.
"""

from collections.abc import Collection
from typing import NamedTuple

import numpy as np

from market.agents.store import Store
from market.households.household import Household
from market.households.kinds import energy_by_load
from market.households.readings import Reading, Source
from market.local_time import Ints
from market.units import NANO, WH_PER_KWH


def steering_nano(household: Household, store: Store, slots: range, buy: Ints, sell: Ints) -> int:
    """Return a day's cost of energy and wear without the community minus its real cost; mostly negative.

    Both costs are at the tariff. The result is zero for a day that was not simulated alone.

    Parameters
    ----------
    slots : of one day
    buy, sell : (T,), the utility's prices, nano per Wh
    """
    alone = day_of(household, store, slots, Source.ALONE)
    lived = alone and day_of(household, store, slots, Source.LIVE)
    if alone is None or lived is None:
        return 0
    costs = [
        net_wh @ np.where(net_wh > 0, buy, sell)
        for net_wh in (meter_alone_wh(alone, lived), np.array(lived.net_wh))
    ]
    return int(costs[0] - costs[1]) + wear_nano(household, alone) - wear_nano(household, lived)


def extra_wear_nano(household: Household, store: Store, slots: range) -> int:
    """Return what a day's battery wear has cost beyond that without the community; zero if unknown."""
    alone = day_of(household, store, slots, Source.ALONE) if household.battery else None
    lived = alone and day_of(household, store, slots, Source.LIVE)
    if alone is None or lived is None:
        return 0
    return wear_nano(household, lived) - wear_nano(household, alone)


def day_of(household: Household, store: Store, slots: range, source: Source) -> Reading | None:
    """Return a home's reading of a day from a source; None unless it is complete."""
    found = store.readings(slots.start, slots.start + 1, source=source, home=household.home)
    day = found.get(slots.start, {}).get(household.home)
    if day is None or (household.battery is not None and not day.stored_wh):  # as from a recorder
        return None
    return day if _is_complete(day, slots) else None


def days_of(homes: Collection[str], store: Store, slots: range, source: Source) -> dict[str, Reading]:
    """Return the complete readings that some homes have of a day from a source, by home."""
    found = store.readings(slots.start, slots.start + 1, source=source, homes=homes).get(slots.start, {})
    return {home: day for home, day in found.items() if _is_complete(day, slots)}


def _is_complete(day: Reading, slots: range) -> bool:
    return len(day.load_wh) == len(slots) and not day.missing


class DayAlone(NamedTuple):
    """A home's metered energy and battery wear on a day if it had no community, and its actual wear."""

    metered_wh: Ints
    wear_nano: int
    real_wear_nano: int


def day_alone(home: Household, metered_wh: Ints, lived: Reading | None, alone: Reading | None) -> DayAlone:
    """Return a billed day as it would have been without the community; unchanged if data are missing."""
    real_wear_nano = wear_nano(home, lived) if lived else 0
    if lived is None or alone is None:
        return DayAlone(metered_wh, real_wear_nano, real_wear_nano)
    alone_wh = metered_wh - np.array(lived.net_wh, dtype=np.int64) + meter_alone_wh(alone, lived)
    return DayAlone(alone_wh, wear_nano(home, alone), real_wear_nano)


def wear_nano(household: Household, day: Reading) -> int:
    """Return the cost of a day's battery wear."""
    if household.battery is None:
        return 0
    moved_wh = sum(map(abs, day.battery_wh))
    return round(moved_wh * household.battery.wear_per_kwh * NANO / WH_PER_KWH)


def meter_alone_wh(alone: Reading, lived: Reading) -> Ints:
    """Return the net import of a day simulated alone, with each steered load scaled to its real energy.

    A simulated car comes home every day and a simulated house is an average one. Without this, a real car
    that stayed away would count as a saving.
    """
    if not (alone.steered_wh or lived.steered_wh):
        return np.array(alone.net_wh, dtype=np.int64)
    net_wh = np.array(alone.net_wh, dtype=np.float64)
    for simulated_wh, real_wh in zip(_loads_wh(alone), _loads_wh(lived), strict=True):
        total_wh = simulated_wh.sum()
        net_wh += (simulated_wh * real_wh.sum() / total_wh if total_wh else real_wh) - simulated_wh
    return np.rint(net_wh).astype(np.int64)


def _loads_wh(day: Reading) -> list[Ints]:
    return [np.array([*row, *[0] * (len(day.net_wh) - len(row))]) for row in energy_by_load(day).values()]
