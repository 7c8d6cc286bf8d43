"""Steer by the energy of the whole slot, which is what is shared, instead of the instantaneous power.

A battery that follows every short load wastes energy and writes, and always lags by one reading. So the
control gets smoothed telemetry. Power is in W, and positive where it is drawn.
"""

from typing import Final

from msgspec.structs import replace

from market.agents.control.live_balance import Signal
from market.agents.control.slot_energy import SlotAim, SlotEnergy
from market.agents.control.targets import SlotTargets
from market.agents.ports import Telemetry

CATCH_UP_SHARE: Final = 0.25
"""Maximum share of the connection's power used to make up missed energy, in case a battery disobeys."""


def steadied(targets: SlotTargets, telemetry: Telemetry, energy: SlotEnergy) -> Telemetry:
    """Return telemetry smoothed to the slot's mean net load, if writes to the battery are rationed."""
    if "battery" not in telemetry.budgeted or not energy.heard_s or _needs_present_power(targets):
        return telemetry
    more_w = energy.mean_need_w - (telemetry.load_w - telemetry.sun_w)
    return replace(telemetry, grid_w=telemetry.grid_w + more_w)


def renew_aim(
    targets: SlotTargets, telemetry: Telemetry, signal: Signal | None, energy: SlotEnergy
) -> SlotAim | None:
    """Create, keep or drop the slot's energy target (`SlotAim`), which exists only while there is a signal.

    A meter at the transformer makes up for missed energy too, and both together overshoot. That costs less
    than to spend a budget of writes on the present power.
    """
    pays = signal is not None and (not signal.is_metered or "battery" in telemetry.budgeted)
    if not (pays and energy.heard_s and may_aim(targets, telemetry)):
        energy.aim = None
    elif energy.aim is None:
        energy.aim = SlotAim(targets.end_s, energy.mean_need_w)
    return energy.aim


def may_aim(targets: SlotTargets, telemetry: Telemetry) -> bool:
    """Tell whether a home may steer by slot energy: only if no device follows the present power."""
    is_plugged_in = telemetry.car_is_plugged_in is not False
    may_charge = targets.car is not None and targets.car.with_sun_w > 0 and is_plugged_in
    is_left_alone = telemetry.battery_w is not None and not steers_battery(targets, telemetry)
    is_over = telemetry.at_s >= targets.end_s
    return not (may_charge or is_left_alone or is_over or _needs_present_power(targets))


def steers_battery(targets: SlotTargets, telemetry: Telemetry) -> bool:
    """Return whether the home has a battery that is planned, answers, and is not steered by a person."""
    is_known = None not in (targets.battery, telemetry.battery_w, telemetry.stored_wh)
    return is_known and "battery" not in telemetry.by_hand


def catch_up_w(targets: SlotTargets, aim: SlotAim, *, left_h: float) -> float:
    """Return the power that makes up for the missed energy by the end of the slot."""
    if not targets.may_offset:
        return 0.0
    most_w = CATCH_UP_SHARE * targets.connection_w
    return min(max(aim.missed_wh / left_h, -most_w), most_w)


def aimed(
    targets: SlotTargets, telemetry: Telemetry, aim: SlotAim, *, left_h: float
) -> tuple[SlotTargets, Telemetry]:
    """Return targets and telemetry adjusted by the expected net load and the energy missed so far.

    The home first offsets what it has drawn or fed in unasked. Connection and peak bound the present power.
    """
    more_w = aim.expected_w + catch_up_w(targets, aim, left_h=left_h) - (telemetry.load_w - telemetry.sun_w)
    offset_w = aim.own_wh / left_h if targets.may_offset else 0.0
    targets = replace(
        targets,
        firm_w=targets.firm_w - offset_w,
        peak_w=targets.peak_w + min(more_w, 0.0),
        connection_w=targets.connection_w - max(more_w, 0.0),
    )
    return targets, replace(telemetry, grid_w=telemetry.grid_w + more_w)


def _needs_present_power(targets: SlotTargets) -> bool:
    """Tell whether a grid limit, a promise or a modes-only battery requires steering by present power."""
    is_limited = targets.bounds is not None and targets.bounds.groups != 0
    has_modes_only = targets.battery is not None and targets.battery.battery.has_modes_only
    return is_limited or targets.duty is not None or has_modes_only
