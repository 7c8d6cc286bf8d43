"""Houses that use and generate what was measured once."""

from collections.abc import Sequence

import numpy as np

from market.agents.household import Household
from market.data.measurements import MeasuredDays
from market.homes.checks import FloatArray
from market.local_time import Ints
from market.units import to_wh


class MeasuredHouses:
    """Tells each slot's energy once the slot is over, and nothing before."""

    def __init__(self, measured: MeasuredDays, outdoor_c: FloatArray | None = None) -> None:
        self._outdoor_c = outdoor_c
        self._first_s, self._slot_s, self._slots = measured.slot_start_s, measured.slot_s, measured.slots
        self._load = {home.home_id: to_wh(home.load_kwh) for home in measured.homes}
        self._sun = {home.home_id: to_wh(home.pv_kwh) for home in measured.homes}

    def measured(self, homes: Sequence[Household], slot_start_s: int) -> tuple[Ints, Ints] | None:
        """Return what each home used and could generate in a slot, (N,) Wh each; None after the last day."""
        place = (slot_start_s - self._first_s) // self._slot_s
        if place >= self._slots:
            return None
        load, sun = (
            np.array([each[home.meter][place] for home in homes]) for each in (self._load, self._sun)
        )
        return load, sun

    def outdoor_c(self, starts_s: Ints) -> FloatArray | None:
        """Return how warm it was outside in slots, (T,); None without weather, and after the last day."""
        places = (starts_s - self._first_s) // self._slot_s
        return None if self._outdoor_c is None or places.max() >= self._slots else self._outdoor_c[places]
