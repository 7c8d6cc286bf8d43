"""The peak rule at a battery: when the community's meters peak, it draws no more than it would alone.

At such times of day it charges only as much as it does alone, and keeps the energy with which it would cover
its own home. At other times it may add its share of the room that the meters have shown below their peak.
"""

from typing import Final, NamedTuple

import numpy as np

from market.homes.checks import FloatArray

ROOM_SHARES: Final = 2.0
"""How many even shares of the room below the peak one battery may take; not all homes want theirs at once."""


class Habit(NamedTuple):
    """What a battery does alone; by time of day, or in H slots.

    Attributes
    ----------
    charge_kwh : what it takes from the grid
    cover_share : how much of its home's need it covers
    """

    charge_kwh: FloatArray
    cover_share: FloatArray

    def with_room(self, room_kwh: FloatArray) -> "Habit":
        """Return what the peak rule allows, given each home's even share of the room below the peak."""
        return self._replace(charge_kwh=self.charge_kwh + ROOM_SHARES * room_kwh)

    def most_kwh(self, need_kwh: FloatArray, *, covers: bool) -> FloatArray:
        """Return the most that the battery may take at a net load; negative: the least that it must give."""
        lack_kwh = np.maximum(need_kwh, 0.0)
        return np.asarray(self.charge_kwh + lack_kwh - need_kwh - covers * self.cover_share * lack_kwh)
