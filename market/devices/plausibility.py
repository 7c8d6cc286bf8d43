"""Checks of telemetry: a reading that cannot be true is refused before a plan or a limit relies on it."""

from __future__ import annotations

from operator import attrgetter
from typing import TYPE_CHECKING, Final

from market.agents.ports import DeviceError, Telemetry
from market.devices.remedies import in_addon
from market.households.kinds import BATTERY, KINDS, LOADS
from wattloom.messages import Message, Text, figure

if TYPE_CHECKING:
    from market.households.household import Household

NOISE_W: Final = 300.0
"""Standby power and the disagreement of sensors stay below this."""

LOOKS_LIKE_KW: Final = 25.0
"""If all powers stay below this number of W, they are probably kW: hardly any home draws 25 kW."""

SKEW_S: Final = 180
"""Time for which readings must contradict each other to count as a fault, s. Sensors are not in step."""

JUMP_BELIEVED_AFTER_S: Final = 900

STUCK_SHARE: Final = 0.1
"""A battery's level counts as stuck if it stays the same while this share of the capacity flows."""

MAX_STORED_WH: Final = 1e9
"""Upper limit for the level that a home reports if its model has no battery."""

READINGS: Final = 3
"""Minimum number of readings in a row that must fail a check that tolerates short glitches."""

OLD_S: Final = 600
"""Nothing is steered by a meter reading that is older than this, in real seconds."""

FROZEN_S: Final = 1_800
"""An older solar or battery power is unknown, in real seconds. Some sensors report only every 15 minutes."""

_Range = tuple[Message, str, float, float, str]
"""A reading's label, its field in `Telemetry`, its lowest and highest value, and its unit."""

SUN_LABEL: Final = Message("solar power")

_device_powers_w: Final = attrgetter(*(each.power_field for each in KINDS))


class Doubts:
    """Tracks how long each suspicious condition in the readings has lasted."""

    def __init__(self, pace: float) -> None:
        self._pace = pace
        self._doubts: dict[str, tuple[int, int]] = {}

    @property
    def are_open(self) -> bool:
        """Whether any condition held at its last reading."""
        return bool(self._doubts)

    def lasts(self, doubt: str, holds: bool, at_s: int, for_s: int) -> bool:
        """Return whether a suspicious condition has held at every reading for `for_s` real seconds."""
        if not holds:
            self._doubts.pop(doubt, None)
            return False
        since_s, count = self._doubts.get(doubt, (at_s, 0))
        self._doubts[doubt] = min(since_s, at_s), count + 1
        return count + 1 >= READINGS and at_s - since_s >= for_s * self._pace


class Plausibility:
    """Checks one home's readings, each by itself and against the earlier ones.

    `pace` is the agent's seconds per real second.
    """

    def __init__(self, pace: float = 1.0) -> None:
        self._pace = pace
        self._lasts = Doubts(pace).lasts
        self._level: tuple[int, float] | None = None
        self._unseen_wh = 0.0
        self._household: Household | None = None
        self._ranges: tuple[_Range, ...] = ()

    def check(self, now: Telemetry, household: Household) -> None:
        """Check telemetry for plausibility; raise `DeviceError`, which names the reading and likely cause."""
        if household is not self._household:
            self._ranges = _ranges(household)
            self._household = household
        _check_ranges(now, self._ranges)
        self._check_level(now, household)
        powers_w = [now.grid_w, now.sun_w, now.other_batteries_w or 0.0]
        powers_w += [each or 0.0 for each in _device_powers_w(now)]
        largest_w = max(map(abs, powers_w))
        if self._lasts("unit", 0 < largest_w < LOOKS_LIKE_KW, now.at_s, 5 * SKEW_S):
            raise DeviceError(
                "no power reading has been above %(least)s W for a long time (grid: %(grid)s W); "
                "they look like kW given as W, so correct their unit",
                least=figure(LOOKS_LIKE_KW, "g"),
                grid=figure(now.grid_w, "g"),
            )
        used_w = now.grid_w + now.sun_w - sum(powers_w[2:])
        is_negative = used_w < -NOISE_W - 0.1 * largest_w
        if self._lasts("balance", is_negative and _is_complete(now, household), now.at_s, SKEW_S):
            raise DeviceError(
                "the readings do not add up: with grid %(grid)s W, sun %(sun)s W and battery "
                "%(battery)s W the home would use %(used)s W; check the sign and unit of grid and "
                "battery power, and that all solar power and batteries are counted",
                grid=figure(now.grid_w, ",.0f"),
                sun=figure(now.sun_w, ",.0f"),
                battery=figure(now.battery_w or 0, ",.0f"),
                used=figure(used_w, ",.0f"),
            )

    def _check_level(self, now: Telemetry, household: Household) -> None:
        """Refuse a level that the battery cannot have reached since the last one, and one that is stuck."""
        battery = household.battery
        if battery is None or now.stored_wh is None:
            return
        then_s, then_wh = self._level or (now.at_s, now.stored_wh)
        reach_wh = 1_000 * (
            0.1 * battery.capacity_kwh + 1.5 * battery.power_kw * abs(now.at_s - then_s) / 3_600
        )
        has_jumped = abs(now.stored_wh - then_wh) > reach_wh
        if not self._lasts("level", has_jumped, now.at_s, JUMP_BELIEVED_AFTER_S) and has_jumped:
            raise DeviceError(
                "the battery's level jumped from %(before)s Wh to %(after)s Wh within %(seconds)s s; "
                "check its sensor",
                before=figure(then_wh, ",.0f"),
                after=figure(now.stored_wh, ",.0f"),
                seconds=now.at_s - then_s,
            )
        moved_wh = (now.battery_w or 0.0) * min((now.at_s - then_s) / self._pace, SKEW_S) / 3_600
        self._unseen_wh = self._unseen_wh + moved_wh if now.stored_wh == then_wh else 0.0
        self._level = now.at_s, now.stored_wh
        if abs(self._unseen_wh) > STUCK_SHARE * 1_000 * battery.capacity_kwh:
            raise DeviceError(
                "the battery's level stays at %(level)s Wh although energy flows; check its sensor",
                level=figure(now.stored_wh, ",.0f"),
            )


def too_old(now: Telemetry) -> Text:
    """Return an error message if the meter's reading is too old for steering; otherwise return ""."""
    age_s = now.ages_s.get("grid_w", 0.0)
    if now.grid_w == 0:  # a battery may keep it there, and some sensors report changes only
        age_s = min(age_s, now.ages_s.get("battery_w", age_s))
    if age_s > OLD_S:
        return Message(
            "the grid power has not been reported for over %(minutes)s minutes; check the meter, "
            "or choose a sensor that reports each minute",
            minutes=OLD_S // 60,
        )
    return ""


def frozen_powers(now: Telemetry) -> dict[str, Message]:
    """Return a sentence by the field of each power that the home's use rests on, and that is too old.

    Some sensors report only changes. So an old power of about zero counts, unless a surplus contradicts it.
    """
    frozen = {}
    for field, label in (("sun_w", SUN_LABEL), ("battery_w", BATTERY.power_label)):
        if now.ages_s.get(field, 0.0) <= FROZEN_S:
            continue
        use_w = now.grid_w + now.sun_w - (now.battery_w or 0.0) - (now.other_batteries_w or 0.0)
        if abs(getattr(now, field) or 0.0) >= NOISE_W or use_w < -NOISE_W:
            frozen[field] = Message(
                "%(reading)s has not been reported for over %(minutes)s minutes, so your use is unknown; "
                "check its sensor",
                reading=label,
                minutes=FROZEN_S // 60,
            )
    return frozen


def _is_complete(now: Telemetry, household: Household) -> bool:
    # A meter without devices, such as a transformer's, may measure solar power that is not reported.
    return household.is_flexible and (household.battery is None or now.battery_w is not None)


def _ranges(household: Household) -> tuple[_Range, ...]:
    most_w = 3_000 * household.connection_kw
    battery = household.battery
    battery_w = 1_500 * battery.power_kw + NOISE_W if battery else most_w
    stored_wh = 1_100 * battery.capacity_kwh if battery else MAX_STORED_WH
    return (
        (Message("grid power"), "grid_w", -most_w, most_w, "W"),
        (SUN_LABEL, "sun_w", -NOISE_W, most_w, "W"),
        (BATTERY.power_label, "battery_w", -battery_w, battery_w, "W"),
        (Message("the other batteries' power"), "other_batteries_w", -most_w, most_w, "W"),
        (Message("the battery's level"), "stored_wh", 0.0, stored_wh, "Wh"),
        *((kind.power_label, kind.power_field, -NOISE_W, most_w, "W") for kind in LOADS),
        (Message("the indoor temperature"), "indoor_c", 1.0, 45.0, "°C"),
        (Message("the outdoor temperature"), "outdoor_c", -60.0, 60.0, "°C"),
    )


def _check_ranges(now: Telemetry, ranges: tuple[_Range, ...]) -> None:
    for what, field, low, high, unit in ranges:
        value = getattr(now, field)
        if value is not None and not low <= value <= high:
            is_thousandfold = unit != "°C" and abs(value) > 20 * high and low <= value / 1_000 <= high
            raise DeviceError(
                "%(reading)s reads %(value)s %(unit)s, outside of %(low)s to %(high)s %(unit)s; %(advice)s",
                reading=what,
                value=figure(value, ",.0f"),
                low=figure(low, ",.0f"),
                high=figure(high, ",.0f"),
                unit=unit,
                advice=_range_advice(unit, is_thousandfold=is_thousandfold),
            )


def _range_advice(unit: str, *, is_thousandfold: bool) -> Message:
    if is_thousandfold:
        return Message("it looks like %(unit)s given as k%(unit)s, so correct its unit", unit=unit)
    return in_addon(
        Message("check the unit and sign of its sensor, and the sizes under “Pick devices anew”"),
        otherwise=Message("check the unit and sign of its sensor, and the sizes in the settings"),
    )
