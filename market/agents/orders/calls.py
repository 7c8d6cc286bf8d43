"""What a home can trade while the grid operator calls on its promise.

The promise comes first. The home sells what its battery must feed in anyway, and it buys no more than the
promise lets it draw. These functions predict what `market.agents.control.set_points` will do.
"""

import numpy as np

from market.agents.control.targets import SlotTargets
from market.homes.checks import FloatArray
from market.households.devices import DeviceState
from market.units import WH_PER_KWH


def within_promise_kwh(targets: SlotTargets | None, meters_kwh: FloatArray) -> FloatArray:
    """Limit a home's wanted import to what its promise allows."""
    if targets is None or targets.duty is None or targets.duty.most_w is None:
        return meters_kwh
    return np.minimum(meters_kwh, max(targets.duty.most_w, 0.0) * _kwh_per_w(targets))


def called_battery_kwh(
    targets: SlotTargets, state: DeviceState, need_kwh: FloatArray, taken_kwh: FloatArray
) -> FloatArray:
    """Lower the energy that a battery would take to what a call demands, as far as the battery can go."""
    if targets.duty is None or targets.duty.most_w is None or targets.battery is None:
        return taken_kwh
    battery = targets.battery.battery
    kwh_per_w = _kwh_per_w(targets)
    most_w = targets.duty.most_w
    if targets.bounds is not None:
        most_w = max(most_w, targets.bounds.lower_w)
    usable_kwh = max(state.stored_wh / WH_PER_KWH - battery.capacity_kwh * battery.reserve_share, 0.0)
    possible_kwh = min(usable_kwh * battery.efficiency, 1_000 * battery.power_kw * kwh_per_w)
    allowed_kwh = np.maximum(need_kwh, 0.0) + targets.battery.export_w * kwh_per_w
    called_kwh = np.maximum(most_w * kwh_per_w - need_kwh, -np.minimum(allowed_kwh, possible_kwh))
    return np.asarray(np.minimum(taken_kwh, called_kwh))


def _kwh_per_w(targets: SlotTargets) -> float:
    return (targets.end_s - targets.start_s) / 3_600 / WH_PER_KWH
