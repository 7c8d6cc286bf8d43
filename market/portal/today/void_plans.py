"""Withdraw from the Today page the plans of devices that the agent cannot steer now."""

from collections.abc import Collection

from msgspec.structs import replace

from market.portal.today.figures import TodayPage


def without_plans(figures: TodayPage, devices: Collection[str]) -> TodayPage:
    """Leave out the actions and the planned curves of some devices; what they have measured stays."""
    curve, ahead = figures.curve, figures.ahead
    if "battery" in devices:
        curve = replace(curve, planned_wh=[])
        ahead = replace(ahead, stored_wh=[], battery_from_grid_w=[])
    if "car" in devices:
        ahead = replace(ahead, car_from_grid_w=[])
    done = len(curve.use_w)
    for kind, powers_w in curve.by_load.items():
        if kind.name in devices:
            measured_w = [watts if place < done else 0 for place, watts in enumerate(powers_w)]
            curve = replace(curve, **{kind.power_field: measured_w})
    actions = [each for each in figures.why.actions if each.device not in devices]
    return replace(figures, why=replace(figures.why, actions=actions), curve=curve, ahead=ahead)
