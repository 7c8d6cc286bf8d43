"""The records of a plan's actions and their reasons, as the family's pages show them."""

from enum import StrEnum
from typing import Final

import msgspec

from market.households.kinds import DeviceName

LEAST_KW: Final = 0.02
LEAST_KWH: Final = 0.1
"""A device below `LEAST_KW` counts as idle, and actions below `LEAST_KWH` are not shown to the family."""


class ActionReason(StrEnum):
    """The reason why a device runs at that time."""

    SUN = "sun"
    NEIGHBOURS = "neighbours"
    """The device uses neighbours' energy, or the battery supplies neighbours, by a trade or by sharing."""
    PRICE = "price"
    COMFORT = "comfort"
    DEADLINE = "deadline"
    TOO_LITTLE_TIME = "too-little-time"
    """The car charges as much as it can, but will still leave with less energy than it needs."""
    GRID = "grid"
    """The battery delivers what the home has promised the grid operator, or buys energy to hold for that."""


class Action(msgspec.Struct, frozen=True, kw_only=True):
    """A period of a plan in which one device runs without a break, for one reason.

    Fields
    ------
    energy_wh : what it takes; negative: what it gives
    nano_per_wh : the mean price of that energy at the utility
    leaves_s : when the car leaves after it; 0 for other devices
    is_cooling : a heat pump cools in it
    """

    device: DeviceName
    reason: ActionReason
    from_s: int
    until_s: int
    energy_wh: int
    nano_per_wh: int
    leaves_s: int = 0
    is_cooling: bool = False
