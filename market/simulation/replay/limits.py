"""Check a replayed town's meter readings against the grid operator's limits."""

from datetime import date, timedelta
from typing import Final, NamedTuple

import numpy as np

from chaincode.transactive.grid_records import ALL
from market.grid.limits import read_limits
from market.households.readings import Source, whole_day
from market.service.market import Market
from market.units import WH_PER_KWH

ROUNDING_WH: Final = 1
"""Rounding tolerance for each meter in a slot."""


class KeptLimits(NamedTuple):
    """Number of group slots with a limit, number in which it was exceeded, and by how much."""

    slots: int = 0
    passed: int = 0
    most_kw: float = 0.0

    @property
    def sentence(self) -> str:
        """The result as a sentence."""
        kept = f"the grid's limits were kept in {self.slots - self.passed} of {self.slots} slots"
        return f"{kept}, and passed by {self.most_kw:.2f} kW at most" if self.passed else kept


async def kept_limits(market: Market, first: date, days: int) -> KeptLimits:
    """Count the slots in which each group's metered sum exceeded its grid limit, and by how much."""
    found = KeptLimits()
    for slots in (market.slots_of(first + timedelta(days=more)) for more in range(days)):
        stated = await read_limits(market.utility, market.settings.organisation, slots)
        meters = market.records.readings(slots.start, slots.start + 1, source=Source.METER).get(
            slots.start, {}
        )
        for group in (each.limits for each in stated.groups):
            inside = [
                whole_day(reading, len(slots)).net_wh
                for home, reading in meters.items()
                if group.group == ALL or market.town.party(home) in group.homes
            ]
            flow_wh = np.sum([[0] * len(slots), *inside], axis=0)
            imports, exports = np.array(
                [group.import_wh, group.export_wh], dtype=np.float64
            )  # None becomes NaN
            beyond_wh = np.fmax(flow_wh - imports, -flow_wh - exports)
            beyond_wh = beyond_wh[~np.isnan(beyond_wh)]
            found = KeptLimits(
                found.slots + beyond_wh.size,
                found.passed + int((beyond_wh > ROUNDING_WH * len(inside)).sum()),
                max(found.most_kw, float(beyond_wh.max(initial=0.0)) * 3600 / slots.step / WH_PER_KWH),
            )
    return found
