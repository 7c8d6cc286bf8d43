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


class BatteryNow(msgspec.Struct, frozen=True, kw_only=True):
    """A battery's activity, stored energy and capacity."""

    does: Does
    stored_wh: int
    capacity_wh: int


def battery_of(*, capacity_wh: int, stored_wh: int, charge_w: int, sun_w: int, use_w: int) -> BatteryNow:
    """Classify a battery's activity from its power and charge, and the home's solar power and use."""
    does = _does(charge_w, sun_w, use_w, stored_wh, capacity_wh)
    return BatteryNow(does=does, stored_wh=stored_wh, capacity_wh=capacity_wh)


def _does(charge_w: int, sun_w: int, use_w: int, stored_wh: int, capacity_wh: int) -> Does:
    if charge_w >= LEAST_W:
        return Does.KEEPS_SUN if sun_w - use_w >= charge_w / 2 else Does.FILLS_CHEAPLY
    if charge_w <= -LEAST_W:
        return Does.POWERS_HOME if use_w - sun_w >= -charge_w / 2 else Does.SELLS
    return Does.IS_EMPTY if stored_wh < LEAST_SHARE * capacity_wh else Does.WAITS
