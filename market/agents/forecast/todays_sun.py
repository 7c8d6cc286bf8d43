"""What a home's own panels tell about the neighbours' supply, compared with earlier days.

Neighbours have the same weather. So a home that sees less sun than on an earlier day expects that the
community has less to spare than it had then. No neighbour's reading is needed for that.
`benchmarks.own_price` measures the result.
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

import numpy as np

from market.agents.forecast.forecasts import SUN_MEMORY, by_clock
from market.homes.checks import FloatArray
from market.households.readings import Reading
from market.local_time import SlotCalendar
from wattloom import DAY_S

HOUR_S: Final = 3_600

LIKENESS: Final = 0.1
"""A day counts half if its sun differed from today's by this share of a clear sky."""

TWILIGHT: Final = 0.2
"""Readings tell little while a clear sky gives less than this share of its peak."""

WHOLE_DAY: Final = 0.3
"""The weight of the whole day so far beside the last hour; it tells how full the batteries are."""

LEVERAGE: Final = 1.4
"""Surplus changes so much faster than the sun, because homes use the first part of their sun themselves."""


class SunEvidence(NamedTuple):
    """How D earlier days apply to H slots, (D, H) each.

    Attributes
    ----------
    weights : from 0 to 1; days whose weather was like today's count more
    more_spare_wh : how much more the community would have had to spare on that day, with today's sun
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
    """Compare a home's newest sun with that of earlier days. Without any, all days apply as they were.

    Parameters
    ----------
    own : the home's readings by midnight
    days_s, spare_wh : when the earlier days began, and the community's surplus at the times of `starts`
    """
    as_they_were = SunEvidence(np.ones_like(spare_wh), np.zeros_like(spare_wh))
    if not own or not days_s or max(own) <= max(days_s):
        return as_they_were
    today_s = max(own)
    seen = range(today_s, today_s + len(own[today_s].sun_wh) * starts.step, starts.step)
    earlier_wh = np.array([_sun_wh(own.get(each), DAY_S // starts.step) for each in days_s])
    places = by_clock(starts, calendar.zone)
    own_wh = np.nansum(earlier_wh[:, places])
    if not seen or not own_wh > 0:
        return as_they_were
    clear_wh = np.nan_to_num(earlier_wh).max(axis=0)
    seen_places = by_clock(seen, calendar.zone)
    gaps_wh = np.nan_to_num(_sun_wh(own[today_s], len(seen)) - earlier_wh[:, seen_places])
    brighter = _brighter(gaps_wh, clear_wh[seen_places], peak_wh=clear_wh.max(), slot_s=starts.step)
    hours_ahead = np.maximum(np.array(starts) - seen.stop - HOUR_S, 0) / HOUR_S
    brighter = brighter[:, None] * SUN_MEMORY**hours_ahead
    spare_per_own = spare_wh[~np.isnan(earlier_wh[:, places])].sum() / own_wh
    return SunEvidence(
        weights=1 / (1 + (brighter / LIKENESS) ** 2),
        more_spare_wh=LEVERAGE * spare_per_own * brighter * clear_wh[places],
    )


def _brighter(gaps_wh: FloatArray, clear_wh: FloatArray, *, peak_wh: float, slot_s: int) -> FloatArray:
    """Return how much brighter today is than each day, (D,), as a share of a clear sky.

    `gaps_wh` (D, S) is today's sun less theirs in the slots so far, and `clear_wh` (S,) a clear day's.
    """
    per_hour = HOUR_S // slot_s
    twilight_wh = TWILIGHT * peak_wh * per_hour
    last_hour = gaps_wh[:, -per_hour:].sum(axis=1) / (clear_wh[-per_hour:].sum() + twilight_wh)
    whole_day = gaps_wh.sum(axis=1) / (clear_wh.sum() + twilight_wh)
    return np.asarray((1 - WHOLE_DAY) * last_hour + WHOLE_DAY * whole_day)


def _sun_wh(reading: Reading | None, slots: int) -> FloatArray:
    """Return a day's sun; not-a-number where it is missing, or if the day has another length."""
    sun_wh = np.full(slots, np.nan)
    if reading is not None and len(reading.sun_wh) == slots:
        sun_wh[:] = reading.sun_wh
        sun_wh[reading.missing] = np.nan
    return sun_wh
