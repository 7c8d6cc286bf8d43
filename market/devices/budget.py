"""Limit the writes to a device, to spare its flash memory or its cloud quota. This works on any clock."""

import math
from typing import Final

from wattloom import DAY_S

SAVED_SHARE: Final = 0.25
"""Share of a day's writes that can be saved up. The rest accrues evenly, so no 24 hours exceed the budget."""

NARROW_BAND, WIDE_BAND = 0.02, 0.25
"""The dead band with a full and with an empty budget, as a share of the device's range."""


class WriteBudget:
    """A token bucket that limits commands to one device. Leaving normal mode also prepays the release.

    Attributes
    ----------
    left, at_s : the writes that were left at that time; negative after writes that a limit has demanded
    spent : the commands so far, releases included
    """

    def __init__(self, per_day: int, left: float = math.inf, at_s: float = 0.0) -> None:
        self.per_day = per_day
        self._most = max(SAVED_SHARE * per_day, 2.0)
        self.left = min(left, self._most)
        self.at_s = at_s
        self.spent = 0

    def left_at(self, at_s: float) -> float:
        """Return how many writes may be made now."""
        accrued = max(self.per_day - self._most, 0.0) * max(at_s - self.at_s, 0.0) / DAY_S
        return min(self.left + accrued, self._most)

    def is_low(self, at_s: float) -> bool:
        """Tell whether less than half of the writes that can be saved up are left."""
        return self.left_at(at_s) < self._most / 2

    def choose(
        self,
        at_s: float,
        wanted: float | None,
        in_force: float | None,
        *,
        scale: float,
        normal: float | None = None,
    ) -> float | None:
        """Return the set point that the budget allows, or None for normal mode; `spend` charges for it.

        `scale` is the device's range, and `normal` what it would do in normal mode now, if that is known.
        The fewer writes are left, the larger a change must be to get one.
        """
        if wanted is None:
            return None

        def miss(set_point: float | None) -> float:
            value = normal if set_point is None else set_point
            return math.inf if value is None else abs(value - wanted)

        left = self.left_at(at_s)
        band = scale * (NARROW_BAND + (WIDE_BAND - NARROW_BAND) * (1 - max(left, 0.0) / self._most) ** 2)
        free = min(in_force, None, key=miss)
        if miss(in_force) <= band:
            return in_force
        if miss(free) > band and left >= _price(in_force):
            return wanted
        return (
            None if normal is None else free
        )  # an empty budget must not keep a set point in force that is far off

    def spend(self, at_s: float, before: float | None, after: float | None, *, renews: bool = False) -> None:
        """Charge the budget for a changed set point; with `renews`, also for rewriting an unchanged one."""
        if before != after or (renews and after is not None):
            self.left = self.left_at(at_s) - (0 if after is None else _price(before))
            self.at_s, self.spent = at_s, self.spent + 1


def _price(in_force: float | None) -> int:
    return 2 if in_force is None else 1
