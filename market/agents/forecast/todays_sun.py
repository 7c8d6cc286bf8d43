"""What a home's own panels tell about the neighbours' supply, compared with earlier days.

Neighbours have the same weather. So a home that sees less sun than on an earlier day expects that the
community has less to spare than it had then. No neighbour's reading is needed for that.
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

import numpy as np

from market.agents.forecast.forecasts import by_clock
from market.homes.checks import FloatArray
from market.households.readings import Reading
from market.local_time import SlotCalendar
from wattloom import DAY_S

MEMORY: Final = 0.8
LIKENESS: Final = 0.25
DIM: Final = 0.1
WHOLE_DAY: Final = 0.3
SLOPE: Final = 1.0


class SunEvidence(NamedTuple):
    """How D earlier days apply to H coming slots, (D, H) each.

    Attributes
    ----------
    weights : from 0 to 1; days whose weather was like today's count more
    more_spare_wh : what the community would have had more to spare on that day, with today's sun
    """

    weights: FloatArray
    more_spare_wh: FloatArray


def sun_evidence(
    own: Mapping[int, Reading],
    days_s: Sequence[int],
    spare_wh: FloatArray,
    starts: range,
    calendar: SlotCalendar,
) -> SunEvidence:
    shape = spare_wh.shape
    nothing = SunEvidence(np.ones(shape), np.zeros(shape))
    if not own or not days_s or max(own) <= max(days_s):
        return nothing
    slot_s = calendar.slot_s
    slots = DAY_S // slot_s
    earlier = np.array([_sun_wh(own.get(each), slots) for each in days_s])
    today_s = max(own)
    seen = len(own[today_s].sun_wh)
    today = np.full(slots, np.nan)
    today[by_clock(range(today_s, today_s + seen * slot_s, slot_s), calendar.zone)] = _sun_wh(
        own[today_s], seen
    )
    clear = np.nan_to_num(earlier).max(axis=0)
    if not clear.any() or not seen:
        return nothing
    gap = np.nan_to_num(today - earlier)
    last = np.arange(slots)
    last = (last < seen) & (last >= seen - 3600 // slot_s)
    dim = DIM * clear.max() * last.sum()
    recent = gap[:, last].sum(axis=1) / (clear[last].sum() + dim)
    whole = gap.sum(axis=1) / (clear[:seen].sum() + dim)
    brighter = (1 - WHOLE_DAY) * recent + WHOLE_DAY * whole
    hours = np.maximum(np.array(starts) - today_s - seen * slot_s, 0) / 3600
    brighter = brighter[:, None] * MEMORY**hours
    places = by_clock(starts, calendar.zone)
    earlier = earlier[:, places]
    known = ~np.isnan(earlier)
    slope = SLOPE * spare_wh[known].sum() / earlier[known].sum()
    return SunEvidence(1 / (1 + (brighter / LIKENESS) ** 2), slope * brighter * clear[places])


def _sun_wh(reading: Reading | None, slots: int) -> FloatArray:
    sun_wh = np.full(slots, np.nan)
    if reading is not None and len(reading.sun_wh) == slots:
        sun_wh[:] = reading.sun_wh
        sun_wh[reading.missing] = np.nan
    return sun_wh
