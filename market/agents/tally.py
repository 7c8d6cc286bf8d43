"""What has happened in a slot: telemetry is added up to energy, and joins the readings of its day."""

from dataclasses import dataclass
from typing import Final, TypeVar

from market.agents.devices import DeviceState
from market.agents.ports import Telemetry
from market.agents.store import Reading
from market.data.quality import Quality

LEAST_HEARD: Final = 0.5
"""A slot is missing unless devices were heard for this share of it; else the rest is taken to be alike."""

Number = TypeVar("Number")


def whole_wh(energy_wh: float) -> int:
    """Return whole Wh; sums that differ only by the order of their terms round the same way."""
    return round(round(energy_wh, 6))


@dataclass(slots=True)
class Tally:
    """The energy that devices have reported of one slot so far, Wh.

    Attributes
    ----------
    last : the newest telemetry
    load_wh : the use that nobody steers
    plugged_wh : what the car has taken since the slot began, or since it `was_unplugged` in it
    """

    last: Telemetry
    heard_s: int = 0
    net_wh: float = 0.0
    load_wh: float = 0.0
    sun_wh: float = 0.0
    car_wh: float = 0.0
    heat_pump_wh: float = 0.0
    plugged_wh: float = 0.0
    was_unplugged: bool = False

    def add(self, seen: Telemetry, for_s: int) -> None:
        """Count the powers of a reading for some seconds."""
        hours = for_s / 3600
        self.last = seen
        self.heard_s += for_s
        self.net_wh += seen.grid_w * hours
        self.load_wh += seen.load_w * hours
        self.sun_wh += seen.sun_w * hours
        self.car_wh += (seen.car_w or 0.0) * hours
        self.plugged_wh += (seen.car_w or 0.0) * hours
        self.heat_pump_wh += (seen.heat_pump_w or 0.0) * hours

    def unplug(self) -> None:
        """Forget what the car has taken: it has left."""
        self.plugged_wh, self.was_unplugged = 0.0, True

    def taken_wh(self, before_wh: int) -> int:
        """Return what the car has taken since it came home, given what it had as the slot began."""
        return whole_wh(self.plugged_wh + (0 if self.was_unplugged else before_wh))


def with_slot(day: Reading, place: int, tally: Tally, before: DeviceState, *, slot_s: int) -> Reading:
    """Return a day up to a slot that is over; earlier slots of which nothing was heard are marked missing."""

    def added(row: list[Number], new: Number | None, gap: Number) -> list[Number]:
        return row[:place] if new is None else [*row[:place], *[gap] * (place - len(row)), new]

    last, is_known = tally.last, tally.heard_s >= LEAST_HEARD * slot_s
    scale = slot_s / tally.heard_s if is_known else 0.0
    pump_wh = whole_wh(scale * tally.heat_pump_wh)
    steered_wh = whole_wh(scale * tally.car_wh) + pump_wh
    has_car, has_pump = last.car_w is not None, last.heat_pump_w is not None
    stored_wh = before.stored_wh if last.stored_wh is None else whole_wh(last.stored_wh)
    indoor_c = None if last.indoor_c is None else round(last.indoor_c, 3)
    known: list[int] = day.quality or [Quality.ESTIMATED] * len(day.net_wh)
    quality = added(known, int(Quality.ESTIMATED if is_known else Quality.MISSING), int(Quality.MISSING))
    return Reading(
        net_wh=added(day.net_wh, whole_wh(scale * tally.net_wh), 0),
        load_wh=added(day.load_wh, whole_wh(scale * tally.load_wh) + steered_wh, 0),
        sun_wh=added(day.sun_wh, whole_wh(scale * tally.sun_wh), 0),
        stored_wh=added(day.stored_wh, stored_wh, before.stored_wh),
        steered_wh=added(day.steered_wh, steered_wh if has_car or has_pump else None, 0),
        heat_pump_wh=added(day.heat_pump_wh, pump_wh if has_pump else None, 0),
        car_wh=added(day.car_wh, tally.taken_wh(before.car_wh) if has_car else None, before.car_wh),
        indoor_c=added(day.indoor_c, indoor_c, indoor_c or 0.0),
        outdoor_c=added(day.outdoor_c, last.outdoor_c, last.outdoor_c or 0.0),
        quality=quality if Quality.MISSING in quality else [],
    )
