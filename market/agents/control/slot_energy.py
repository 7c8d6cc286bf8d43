"""Integrate telemetry into the energy of a slot, and append finished slots to the day's reading."""

from dataclasses import dataclass, field
from typing import Any, Final, TypeVar

from market.agents.ports import Telemetry
from market.households.devices import DeviceState
from market.households.kinds import LOADS, DeviceKind
from market.households.readings import Reading
from market.meter_files.curves.quality import Quality

LEAST_HEARD: Final = 0.5
"""Minimum share of a slot that telemetry must cover. The rest is extrapolated; with less it is missing."""

RECENT_SHARE, FEWEST_READINGS = 1 / 3, 6
"""Window of the mean that predicts the rest of a slot: a share of that rest, and the fewest readings."""

Number = TypeVar("Number")


def whole_wh(energy_wh: float) -> int:
    """Round to whole Wh, so that sums which differ only by floating-point error give the same result."""
    nearest_wh = round(energy_wh)  # rounding to decimals is slow, and matters only next to a half
    return nearest_wh if abs(energy_wh - nearest_wh) < 0.499 else round(round(energy_wh, 6))


@dataclass(slots=True)
class SlotAim:
    """The energy target of a home that follows the live balance in one slot, and its deviation so far.

    What it gives or takes because of the signal is in neither sum, so that no report undoes a signal.

    Attributes
    ----------
    expected_w : use less sun in the rest of the slot, by their recent mean
    aim_w : use less sun, with the battery, as the set point in force assumes them
    own_w : the reported draw beyond the firm trade
    missed_wh, own_wh : the energy so far beyond `aim_w`, and that of `own_w`
    """

    end_s: int
    expected_w: float
    aim_w: float = 0.0
    own_w: float = 0.0
    missed_wh: float = 0.0
    own_wh: float = 0.0

    def add(self, seen: Telemetry, for_s: int, *, heard_s: int) -> None:
        """Add a reading that lasted `for_s` seconds; `heard_s` is the time with telemetry in this slot."""
        need_w = seen.load_w - seen.sun_w
        mean_s = min(heard_s, max(RECENT_SHARE * (self.end_s - seen.at_s), FEWEST_READINGS * for_s))
        self.expected_w += (need_w - self.expected_w) * for_s / mean_s
        self.missed_wh += (need_w + (seen.battery_w or 0.0) - self.aim_w) * for_s / 3600
        self.own_wh += self.own_w * for_s / 3600


@dataclass(slots=True)
class SlotEnergy:
    """The energy that devices have reported of one slot so far, Wh.

    Attributes
    ----------
    last : the newest telemetry
    blind_s : the part of `heard_s` in which a sensor was away, so that only the meter's energy is true
    load_wh : the use that nobody steers
    drawn_wh : what each kind of load has taken
    plugged_wh : what the car has taken since the slot began, or since it `was_unplugged` in it
    aim : None while the home steers by its present power
    """

    last: Telemetry
    heard_s: int = 0
    net_wh: float = 0.0
    load_wh: float = 0.0
    sun_wh: float = 0.0
    drawn_wh: dict[DeviceKind, float] = field(default_factory=lambda: dict.fromkeys(LOADS, 0.0))
    plugged_wh: float = 0.0
    was_unplugged: bool = False
    aim: SlotAim | None = None
    blind_s: int = 0

    @property
    def mean_need_w(self) -> float:
        """The mean net load (consumption minus solar generation) in the slot so far, W."""
        return (self.load_wh - self.sun_wh) * 3600 / max(self.heard_s, 1)

    @property
    def battery_wh(self) -> float:
        """The energy that the battery has taken."""
        return self.net_wh + self.sun_wh - self.load_wh - sum(self.drawn_wh.values())

    def add(self, seen: Telemetry, for_s: int) -> None:
        """Add the powers of a reading, held for `for_s` seconds."""
        hours = for_s / 3600
        self.last = seen
        self.heard_s += for_s
        if seen.unavailable and not seen.is_load_known:
            self.blind_s += for_s
        self.net_wh += seen.grid_w * hours
        self.load_wh += seen.load_w * hours
        self.sun_wh += seen.sun_w * hours
        for kind in LOADS:
            if power_w := kind.power_w(seen):
                self.drawn_wh[kind] += power_w * hours
        self.plugged_wh += (seen.car_w or 0.0) * hours
        if self.aim is not None:
            self.aim.add(seen, for_s, heard_s=self.heard_s)

    def unplug(self) -> None:
        """Reset the car's charged energy: it has left."""
        self.plugged_wh, self.was_unplugged = 0.0, True

    def taken_wh(self, before_wh: int) -> int:
        """Return the energy charged since the car came home, given the value at the start of the slot."""
        return whole_wh(self.plugged_wh + (0 if self.was_unplugged else before_wh))


def with_value(row: list[Number], place: int, new: Number | None, gap: Number) -> list[Number]:
    """Return `row` cut or padded with `gap` to the length `place`, plus `new`. For None it is only cut."""
    if new is None:
        return row[:place]
    return [*row, new] if len(row) == place else [*row[:place], *[gap] * (place - len(row)), new]


def with_slot(day: Reading, place: int, energy: SlotEnergy, before: DeviceState, *, slot_s: int) -> Reading:
    """Return the day's reading with a finished slot put at index `place`; gaps are marked missing."""
    last, is_known = energy.last, energy.heard_s - energy.blind_s >= LEAST_HEARD * slot_s
    scale = slot_s / energy.heard_s if is_known else 0.0
    drawn_wh = {kind: whole_wh(scale * wh) for kind, wh in energy.drawn_wh.items()}
    heard_wh = {kind: wh for kind, wh in drawn_wh.items() if kind.power_w(last) is not None}
    steered_wh = sum(drawn_wh.values())
    car_wh = None if last.car_w is None else energy.taken_wh(before.car_wh)
    stored_wh = before.stored_wh if last.stored_wh is None else whole_wh(last.stored_wh)
    if "stored_wh" in last.unavailable:
        stored_wh = max(stored_wh + whole_wh(scale * energy.battery_wh), 0)
    indoor_c = None if last.indoor_c is None else round(last.indoor_c, 3)
    is_whole = is_known and not day.quality and len(day.net_wh) >= place
    energy_rows: dict[str, list[Any]] = {
        row: with_value(getattr(day, row), place, heard_wh.get(kind), 0)
        for kind in LOADS
        if (row := kind.energy_field)
    }
    return Reading(
        **energy_rows,
        net_wh=with_value(day.net_wh, place, whole_wh(scale * energy.net_wh), 0),
        load_wh=with_value(day.load_wh, place, whole_wh(scale * energy.load_wh) + steered_wh, 0),
        sun_wh=with_value(day.sun_wh, place, whole_wh(scale * energy.sun_wh), 0),
        stored_wh=with_value(day.stored_wh, place, stored_wh, before.stored_wh),
        steered_wh=with_value(day.steered_wh, place, steered_wh if heard_wh else None, 0),
        car_wh=with_value(day.car_wh, place, car_wh, before.car_wh),
        indoor_c=with_value(day.indoor_c, place, indoor_c, indoor_c or 0.0),
        outdoor_c=with_value(day.outdoor_c, place, last.outdoor_c, last.outdoor_c or 0.0),
        is_cooling=with_value(day.is_cooling, place, last.is_cooling or None, gap=False),
        quality=[] if is_whole else _quality(day, place, is_known=is_known),
    )


def _quality(day: Reading, place: int, *, is_known: bool) -> list[int]:
    """Return the quality of each slot up to `place`; empty if none is missing."""
    heard = int(Quality.ESTIMATED)
    missing = int(Quality.MISSING)
    marks = with_value(
        day.quality or [heard] * len(day.net_wh), place, heard if is_known else missing, missing
    )
    return marks if missing in marks else []
