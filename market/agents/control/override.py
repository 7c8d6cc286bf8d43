"""The family's buttons: charge the battery now, hold it, or pause the agent.

A button changes the set points, and not the plan. It wins over prices, promises and trades, but gives way to
the grid operator's limits. The guard then applies the limits of battery and connection, as always.
"""

import math
from enum import StrEnum
from typing import Final

import msgspec
from msgspec.structs import replace

from market.agents.control.targets import SlotTargets
from market.agents.ports import SetPoints, Telemetry
from market.households.household import HomeBattery, Household
from market.households.kinds import KINDS

SURPLUS_W: Final = 200.0
"""A battery on hold is left to its inverter while the home has this much to spare, so that it stores sun."""


class Button(StrEnum):
    """What the family asks for."""

    CHARGE = "charge"
    HOLD = "hold"
    PAUSE = "pause"


class Override(msgspec.Struct, frozen=True, kw_only=True):
    """A button that was pressed at `from_s`, and lasts until `until_s`; both are Unix seconds."""

    button: Button
    from_s: int
    until_s: int

    def overlaps(self, from_s: int, until_s: int) -> bool:
        """Tell whether the button is in force at any time from `from_s` until before `until_s`."""
        return self.from_s < until_s and from_s < self.until_s

    def holds(self, at_s: int) -> bool:
        """Tell whether the button is in force at a time."""
        return self.from_s <= at_s < self.until_s


def overridden(
    planned: SetPoints, button: Button, home: Household, targets: SlotTargets, seen: Telemetry
) -> SetPoints | None:
    """Return the set points while a button is in force; None leaves all devices in their normal mode.

    The `planned` set points keep the grid's limits, so they apply wherever the button would break one.
    """
    lower_w, upper_w = -math.inf, math.inf
    if targets.bounds is not None and targets.bounds.groups:
        lower_w, upper_w = targets.bounds.lower_w, targets.bounds.upper_w
    battery = home.battery
    rest_w = seen.grid_w - (seen.battery_w or 0.0)
    if button is Button.PAUSE:
        # A car that the plan holds back would start. Judging by its present power would make it cycle.
        waiting_w = 0.0
        if home.car is not None and seen.car_is_plugged_in:
            waiting_w = max(1_000 * home.car.power_kw - (seen.car_w or 0.0), 0.0)
        meters_w = [each + _normal_w(battery, seen, each) for each in (rest_w, rest_w + waiting_w)]
        if all(lower_w <= each <= upper_w for each in meters_w):
            return None
        # Only set points of power can keep a limit, so the other devices pause all the same.
        paused = {kind.set_point_field: None for kind in KINDS if kind.set_point_unit != "W"}
        return replace(planned, **paused)
    if battery is None:
        return planned
    full_w = 1_000 * battery.power_kw
    room_w = upper_w - rest_w - max((planned.car_w or 0.0) - (seen.car_w or 0.0), 0.0)
    if room_w < 0:
        return planned
    if button is Button.CHARGE and (room_w >= full_w or not battery.has_modes_only):
        return replace(planned, battery_w=min(full_w, room_w))
    if (planned.battery_w or 0.0) > 0:
        return planned
    return replace(planned, battery_w=None if rest_w < max(-SURPLUS_W, lower_w) else 0.0)


def _normal_w(battery: HomeBattery | None, seen: Telemetry, rest_w: float) -> float:
    """Return the battery's power in its normal mode, given the meter's power without it."""
    if battery is None or seen.stored_wh is None:
        return 0.0
    full_w, share = 1_000 * battery.power_kw, seen.stored_wh / (1_000 * battery.capacity_kwh)
    is_low, is_full = share < battery.reserve_share + 0.05, share > 0.95
    return max(min(-rest_w, 0.0 if is_full else full_w), 0.0 if is_low else -full_w)
