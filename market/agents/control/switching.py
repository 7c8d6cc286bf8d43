"""Control of devices that are switched: a battery with modes only, and a charger with a minimum power.

They cannot run at the wanted power, so they meet its energy, with a part of the slot on each side of it.
A battery stays in its mode for as long as that allows, so it changes about once a slot. Power is in W.
"""

from typing import Final, NamedTuple

from msgspec.structs import replace

from market.agents.control.slot_energy import SlotEnergy
from market.agents.control.targets import CarTargets, SlotTargets
from market.households.kinds import CAR

HOLD_UP_TO_W: Final = 200.0
"""A battery stays in hold mode up to this solar surplus, W, so that its mode does not flicker at dawn."""

GO_ON_SHARE: Final = 0.7
"""A charging car continues while this share of its minimum power is available, to ride out clouds."""

NOTHING_WH: Final = 5.0
"""A charger is started only if the car still needs more than this in the slot, Wh."""


class ModeChoice(NamedTuple):
    """The inputs for choosing the mode (normal, hold or charge) of a battery that accepts no power set point.

    Attributes
    ----------
    normal_w, charge_w : its power in these modes; `charge_w` is None where a limit forbids charging
    before_w : the set point in force
    left_s, step_s : the rest of the slot, and how long a set point lasts
    """

    normal_w: float
    charge_w: float | None
    before_w: float | None
    left_s: float
    step_s: float

    def set_point_w(self, wanted_w: float) -> float | None:
        """Return None for normal mode, 0 to hold, or `charge_w`, for a mean of `wanted_w` in `left_s`."""
        idle_w = max(self.normal_w, 0.0)
        is_charging = bool(self.before_w)
        if self.charge_w is not None and self._is_higher(wanted_w, idle_w, self.charge_w, was=is_charging):
            return self.charge_w
        if self.normal_w >= 0:
            return 0.0 if self.before_w == 0 and 0 < self.normal_w <= HOLD_UP_TO_W else None
        return 0.0 if self._is_higher(wanted_w, self.normal_w, 0.0, was=self.before_w is not None) else None

    def _is_higher(self, wanted_w: float, low_w: float, high_w: float, *, was: bool) -> bool:
        """Tell whether to use the higher of two powers now, switching as late as the wanted mean allows."""
        if high_w <= low_w:
            return False
        high_s = self.left_s * (wanted_w - low_w) / (high_w - low_w)
        margin_s = min(self.step_s, self.left_s) / 2
        return high_s > (margin_s if was else self.left_s - margin_s)


def for_rest_of_slot(targets: SlotTargets, energy: SlotEnergy | None, *, left_h: float) -> SlotTargets:
    """Return the targets for the rest of the slot, corrected for what switched devices have done so far."""
    if targets.car is not None and targets.car.least_w:
        slot_h = (targets.end_s - targets.start_s) / 3600
        taken_wh = energy.drawn_wh[CAR] if energy else 0.0
        targets = replace(targets, car=_car_targets(targets.car, taken_wh, slot_h))
    if energy is None or targets.battery is None or not targets.battery.battery.has_modes_only:
        return targets
    net_wh, heard_h, bounds = energy.net_wh, energy.heard_s / 3600, targets.bounds

    def left_w(mean_w: float) -> float:
        return mean_w - (net_wh - mean_w * heard_h) / left_h

    if bounds is not None and not bounds.groups:  # the peak rule counts a slot's mean
        bounds = replace(bounds, upper_w=max(left_w(bounds.upper_w), bounds.lower_w))
    return replace(
        targets,
        aim_w=targets.aim_w and left_w(targets.aim_w),
        firm_w=targets.firm_w and left_w(targets.firm_w),
        peak_w=min(left_w(targets.peak_w), targets.connection_w),
        bounds=bounds,
    )


def _car_targets(car: CarTargets, taken_wh: float, slot_h: float) -> CarTargets:
    """Raise a low planned charging power to the car's minimum, until the slot's energy is charged."""

    def power_w(mean_w: float) -> float:
        return mean_w if mean_w >= car.least_w else car.least_w * (mean_w * slot_h - taken_wh > NOTHING_WH)

    planned_w = power_w(car.planned_w)
    can_wait_w = planned_w - power_w(car.planned_w - car.can_wait_w)
    return replace(car, planned_w=planned_w, can_wait_w=can_wait_w, early_w=power_w(car.early_w))


def car_goes_on_w(car: CarTargets, wanted_w: float, drawn_w: float) -> float:
    """Return the wanted power, raised to the minimum if the car is charging and only slightly short of it."""
    goes_on = drawn_w > car.least_w / 2 and wanted_w >= GO_ON_SHARE * car.least_w
    return max(wanted_w, car.least_w) if goes_on else wanted_w


def car_can_w(car: CarTargets | None, wanted_w: float) -> float:
    """Return the wanted charging power, or zero if it is below the car's minimum."""
    least_w = 0.0 if car is None else car.least_w
    return max(wanted_w, least_w) if wanted_w > least_w - 1e-6 else 0.0
