"""Explain what a home's battery is doing, from its last slot."""

from enum import StrEnum
from typing import Final

import msgspec

LEAST_W: Final = 50
"""Power below this is the battery's own consumption, W."""

LEAST_SHARE: Final = 0.03
"""A battery below this share of its capacity counts as empty."""


class Does(StrEnum):
    """A battery's activity in the last slot, with its purpose."""

    KEEPS_SUN = "keeps-sun"
    FILLS_CHEAPLY = "fills-cheaply"
    POWERS_HOME = "powers-home"
    SELLS = "sells"
    WAITS = "waits"
    IS_EMPTY = "is-empty"
    UNKNOWN = "unknown"


class BatteryNow(msgspec.Struct, frozen=True, kw_only=True):
    """A battery's activity, stored energy (None while its sensor has no reading) and capacity."""

    does: Does
    stored_wh: int | None
    capacity_wh: int


def battery_of(
    *, capacity_wh: int, stored_wh: int | None, charge_w: int | None, surplus_w: int | None
) -> BatteryNow:
    """Classify a battery's activity from its power and charge, and the home's solar power less its use."""
    does = _does(charge_w, surplus_w, stored_wh, capacity_wh)
    return BatteryNow(does=does, stored_wh=stored_wh, capacity_wh=capacity_wh)


def _does(charge_w: int | None, surplus_w: int | None, stored_wh: int | None, capacity_wh: int) -> Does:
    if charge_w is None or surplus_w is None or stored_wh is None:
        return Does.UNKNOWN
    if charge_w >= LEAST_W:
        return Does.KEEPS_SUN if surplus_w >= charge_w / 2 else Does.FILLS_CHEAPLY
    if charge_w <= -LEAST_W:
        return Does.POWERS_HOME if surplus_w <= charge_w / 2 else Does.SELLS
    return Does.IS_EMPTY if stored_wh < LEAST_SHARE * capacity_wh else Does.WAITS
