"""Live readings: each slot that a home lives through is added to its day, and the next goes on from it."""

from collections.abc import Mapping
from typing import TypeVar

from market.agents.devices import DeviceState
from market.agents.household import HomeBattery
from market.agents.planning import Planned
from market.agents.store import Reading
from market.data.quality import Quality
from market.homes.own_sun import own_sun_wh

Number = TypeVar("Number")


def state_before(
    days: Mapping[int, Reading], slot_start_s: int, slot_s: int, battery: HomeBattery | None = None
) -> DeviceState:
    """Return a home's devices as a slot begins, from its last days by their midnight.

    Over a gap a battery keeps its energy; of car and rooms nothing is known then.
    """
    for midnight in sorted(days, reverse=True):
        reading, place = days[midnight], (slot_start_s - midnight) // slot_s
        if stored_wh := reading.stored_wh[:place]:
            return DeviceState(
                stored_wh=stored_wh[-1],
                own_sun_wh=0 if battery is None else _own_sun_wh(days, slot_start_s, slot_s, battery),
                car_wh=next(iter(reading.car_wh[place - 1 :]), 0),
                indoor_c=next(iter(reading.indoor_c[place - 1 :]), None),
            )
    return DeviceState()


def _own_sun_wh(days: Mapping[int, Reading], until_s: int, slot_s: int, battery: HomeBattery) -> int:
    """Return how much of the battery's energy its own panels gave; what is older than the days is bought."""
    slots = (
        slot
        for midnight, day in sorted(days.items())
        for place, slot in enumerate(zip(day.net_wh, day.load_wh, day.sun_wh, day.stored_wh, strict=False))
        if midnight + place * slot_s < until_s
    )
    return own_sun_wh(slots, efficiency=battery.efficiency)


def with_slot(
    day: Reading, place: int, planned: Planned, *, load_wh: int, sun_wh: int, trade_wh: int
) -> Reading:
    """Return a day up to the plan's first slot; earlier slots that nobody lived through are marked missing.

    They hold the state from which the plan began, so the slot comes out the same when it is lived again.
    """

    def added(row: list[Number], new: list[Number], gap: Number) -> list[Number]:
        return [*row[:place], *[gap] * (place - len(row)), new[0]] if new else row[:place]

    known: list[int] = day.quality or [Quality.ESTIMATED] * len(day.net_wh)
    quality, start = added(known, [int(Quality.ESTIMATED)], int(Quality.MISSING)), planned.start
    return Reading(
        net_wh=added(day.net_wh, [planned.beyond_wh[0] + trade_wh], 0),
        load_wh=added(day.load_wh, [load_wh + sum(planned.steered_wh[:1])], 0),
        sun_wh=added(day.sun_wh, [sun_wh], 0),
        stored_wh=added(day.stored_wh, planned.stored_wh, start.stored_wh),
        steered_wh=added(day.steered_wh, planned.steered_wh, 0),
        car_wh=added(day.car_wh, planned.car_wh, start.car_wh),
        indoor_c=added(day.indoor_c, planned.indoor_c, start.indoor_c or 0.0),
        quality=quality if Quality.MISSING in quality else [],
    )
