"""What the live balance learns from billed days: the usual flow and peak, and the homes that do not report.

Without the last, batteries would take the homes that report for the whole community. They would store
energy, or keep it, while other neighbours buy from the utility.
"""

from collections.abc import Callable, Sequence
from datetime import date
from typing import Final

import msgspec
import numpy as np

from market.agents.control.live_balance import FEWEST_HOMES, UsualSlot
from market.agents.forecast.community import FEWEST_DAYS, USUAL_PEAK_QUANTILE, past_days
from market.agents.forecast.forecasts import by_clock
from market.local_time import Ints, SlotCalendar
from wattloom import DAY_S

SURE_SHARE: Final = 0.75
"""Batteries serve only as much of the other homes' flow as there was on this share of the days."""


class DayFlow(msgspec.Struct, frozen=True, kw_only=True):
    """The community's flow on a billed day, Wh in a slot.

    Fields
    ------
    alone_peak_wh : the highest draw of all homes, had each planned alone
    flow_wh : the sum of all meters
    other_wh : the mean meter of the homes that did not report; empty if they were too few to hide each other
    """

    homes: int
    alone_peak_wh: int
    flow_wh: list[int]
    other_wh: list[int]

    @classmethod
    def of(cls, meters_wh: Ints, alone_wh: Ints, *, has_reported: Sequence[bool]) -> "DayFlow":
        """Add up the meters of N homes, (N, T), as they were and as they would have been alone.

        If too few have reported for a signal, all count as others. Otherwise the difference between the two
        curves would be the curve of one or two homes.
        """
        has_signal = sum(has_reported) >= FEWEST_HOMES
        others_wh = meters_wh[np.logical_not(has_reported)] if has_signal else meters_wh
        are_hidden = len(others_wh) >= FEWEST_HOMES
        return cls(
            homes=len(meters_wh),
            alone_peak_wh=int(alone_wh.sum(axis=0).max()),
            flow_wh=meters_wh.sum(axis=0).tolist(),
            other_wh=np.rint(others_wh.mean(axis=0)).astype(int).tolist() if are_hidden else [],
        )


class BalanceHistory:
    """Says what is usual in each slot. Once a day it calls `read` for the flows of some days, in order."""

    def __init__(self, calendar: SlotCalendar, read: Callable[[Sequence[date]], Sequence[DayFlow]]) -> None:
        self._calendar = calendar
        self._read = read
        self._day: date | None = None
        self._slots: list[UsualSlot] = []

    def at(self, at_s: int) -> UsualSlot | None:
        """Return what is usual at this time of day; None while too few days are billed."""
        calendar = self._calendar
        day = calendar.day(at_s)
        if day != self._day:
            self._slots = _usual_slots(self._read(past_days(day)), calendar.slot_s)
            self._day = day
        if not self._slots:
            return None
        start_s = calendar.start_of(at_s)
        [place] = by_clock(range(start_s, start_s + 1, calendar.slot_s), calendar.zone)
        return self._slots[int(place)]


def _usual_slots(days: Sequence[DayFlow], slot_s: int) -> list[UsualSlot]:
    days = [day for day in days if len(day.flow_wh) * slot_s == DAY_S]
    if len(days) < FEWEST_DAYS:
        return []
    w_per_wh = 3600 / slot_s
    peak_w = w_per_wh * float(np.quantile([day.alone_peak_wh for day in days], USUAL_PEAK_QUANTILE))
    flows_w = w_per_wh * np.mean([day.flow_wh for day in days], axis=0)
    slots = [UsualSlot(days[-1].homes, peak_w, flow_w) for flow_w in flows_w.tolist()]
    others_w = w_per_wh * np.array([day.other_wh for day in days if day.other_wh])
    if len(others_w) < FEWEST_DAYS:
        return slots
    low_w, high_w = np.quantile(others_w, [1 - SURE_SHARE, SURE_SHARE], axis=0)
    sure_w = np.clip(0.0, low_w, high_w)
    rows = zip(slots, sure_w.tolist(), others_w.max(axis=0).tolist(), strict=True)
    return [slot._replace(other_w=other_w, most_other_w=most_w) for slot, other_w, most_w in rows]
