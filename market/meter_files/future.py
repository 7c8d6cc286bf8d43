"""Leave out the readings of today's slots that have not ended yet."""

from collections.abc import Container, Mapping, Sequence
from typing import Final

import numpy as np

from market.meter_files.meter_days import MeterDay
from market.meter_files.splits.points import STEP_S, EnergyCurve
from market.meter_files.splits.series_choice import SeriesDelivery
from market.meter_files.tables.table import DataError

CLOCK_LEEWAY_S: Final = 120
"""How far the sender's clock may be ahead of the market's, s."""

Days = Mapping[str, list[MeterDay] | DataError]
Messages = Mapping[str, Sequence[SeriesDelivery]]


def until_now(
    days: Days, messages: Messages, today: range, now_s: int, *, ours: Container[str]
) -> tuple[int | None, Days, Messages]:
    """Return the start of the first slot that has not ended, and the days and messages without such slots.

    That start is None if none of `ours` has a reading to leave out. `today` has the starts of today's slots.
    """
    ended = (now_s + CLOCK_LEEWAY_S - today.start) // today.step
    first_s = today.start + ended * today.step
    early = {
        meter: own
        for meter, own in days.items()
        if meter in ours and isinstance(own, list)
        if any(day.day_start_s == today.start and day.quality[ended:].any() for day in own)
    }
    if not early:
        return None, days, messages
    cut_days = {
        meter: [_until(day, ended) if day.day_start_s == today.start else day for day in own]
        for meter, own in early.items()
    }
    cut_messages = {
        meter: [_delivered_until(each, first_s) for each in own if each.start_s < first_s]
        for meter, own in messages.items()
    }
    return first_s, {**days, **cut_days}, cut_messages


def _until(day: MeterDay, slots: int) -> MeterDay:
    has_ended = np.arange(len(day.quality)) < slots
    two_way_wh = None if day.two_way_wh is None else day.two_way_wh * has_ended
    return MeterDay(day.day_start_s, day.net_wh * has_ended, day.quality * has_ended, two_way_wh)


def _delivered_until(delivery: SeriesDelivery, end_s: int) -> SeriesDelivery:
    steps = (end_s - delivery.start_s) // STEP_S
    milli_wh, quality = delivery.curve
    return delivery._replace(curve=EnergyCurve(milli_wh[:steps], quality[:steps]))
