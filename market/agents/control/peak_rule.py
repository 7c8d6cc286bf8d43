"""The peak rule at a battery: when the community's meters peak, it draws no more than it would alone.

At such times of day it charges only as much as it does alone, and keeps the energy with which it would cover
its own home. At other times it may add its share of the room that the meters have shown below their peak.
"""

from typing import Final, NamedTuple

import numpy as np

from market.homes.checks import FloatArray

ROOM_SHARES: Final = 2.0
"""How many even shares of the room below the peak one battery may take; not all homes want theirs at once."""

DULL_SHARE: Final = 0.5
"""Share of its home's missing sun that a battery takes off its room: the neighbours' sun is missing too."""


class Habit(NamedTuple):
    """What a battery does alone; by time of day, or in H slots.

    Attributes
    ----------
    charge_kwh : what it takes from the grid
    cover_share : how much of its home's need it covers
    spare_kwh : its home's usual sun beyond its use
    """

    charge_kwh: FloatArray
    cover_share: FloatArray
    spare_kwh: FloatArray

    def with_room(self, room_kwh: FloatArray, need_kwh: FloatArray) -> "Habit":
        """Return what the peak rule allows at a net load, given each home's even share of the usual room."""
        missing_kwh = np.where(self.spare_kwh > 0, np.maximum(self.spare_kwh + need_kwh, 0.0), 0.0)
        left_kwh = np.maximum(ROOM_SHARES * room_kwh - DULL_SHARE * missing_kwh, 0.0)
        return self._replace(charge_kwh=self.charge_kwh + left_kwh)

    def most_kwh(self, need_kwh: FloatArray, *, covers: bool) -> FloatArray:
        """Return the most that the battery may take at a net load; negative: the least that it must give."""
        lack_kwh = np.maximum(need_kwh, 0.0)
        return np.asarray(self.charge_kwh + lack_kwh - need_kwh - covers * self.cover_share * lack_kwh)
