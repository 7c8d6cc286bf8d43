"""Estimate missing meter readings, so that no invoice waits for them. A real reading replaces an estimate.

A slot gets the mean of the same time of day on the home's last four measured days of the same kind (Monday
to Friday, or weekend) within eight weeks; without such a day, of any kind. A home without measured days gets
the median that the other homes drew in the slot, else a flat load, and no feed-in.
"""

from collections.abc import Container, Mapping, Sequence
from datetime import date, time, timedelta
from functools import lru_cache
from typing import Final

import numpy as np

from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar, local_time
from market.meter_files.curves.quality import Quality
from market.readings.day_readings import readings_of
from market.readings.held import held_homes
from market.storage.folder import Town
from market.storage.meter_periods import within_connection
from market.storage.records import Records
from market.storage.settings import MarketSettings
from wattloom.processes import check_stop

LOOKS_BACK: Final = timedelta(weeks=8)
MAX_DAYS: Final = 4
SATURDAY: Final = 5

FLAT_W: Final = 300
"""The constant load assumed for a home without any data, W; about 2,600 kWh in a year."""

LEAST_NEIGHBOURS: Final = 3
"""Fewest homes whose median is used as an estimate; fewer would reveal one home's readings."""


def estimated_on(settings: MarketSettings, day: date) -> date:
    """Return the day on which a day's missing readings are estimated: after the wait, or on invoice day."""
    invoiced = (day.replace(day=1) + timedelta(days=31)).replace(day=settings.day.invoices_on)
    return min(day + timedelta(days=1 + settings.readings.estimate_after_days), invoiced)


def estimate_day(town: Town, records: Records, day: date, *, but: Container[str] = ()) -> list[str]:
    """Estimate a day's missing readings, except of the homes in `but`; return the homes estimated.

    If there are any, the day is marked for billing. Readings that wait for a clerk are not estimated.
    """
    calendar = town.settings.calendar
    known, missing = readings_of(town, records, day)
    held = held_homes(town, records, [day]) if missing else set()
    silent = [each for each in missing if each.home not in but and each.home not in held]
    slots = calendar.slots_of(day)
    if not silent:
        return []
    measured = [each.net_wh for each in known.values() if min(each.quality) == Quality.MEASURED]
    usual_wh = usual_use(measured, slots)
    drawn = {
        each.home: _within(each, slots, _like_before(records, calendar, each, day, Source.METER) or usual_wh)
        for each in silent
    }
    fed_in = {
        each.home: _within(
            each, slots, _like_before(records, calendar, each, day, Source.FEED_IN_METER) or [0] * len(slots)
        )
        for each in silent
        if any(period.feed_in for period in each.meters_between(slots.start, slots.stop))
    }
    records.make_due(slots.start)  # first, so that a crash leaves no estimate unbilled
    records.put_readings(slots.start, fed_in, source=Source.FEED_IN_ESTIMATE)
    records.put_readings(slots.start, drawn, source=Source.ESTIMATE)
    return list(drawn)


def usual_use(measured_wh: Sequence[Sequence[int]], slots: range) -> list[int]:
    """Estimate the consumption of a home without history, Wh, from its neighbours' readings, (N, T) Wh."""
    if len(measured_wh) < LEAST_NEIGHBOURS:
        return [FLAT_W * slots.step // 3_600] * len(slots)
    return [int(wh) for wh in np.median(np.maximum(measured_wh, 0), axis=0)]


def mean_of_like_days(calendar: SlotCalendar, day: date, history: Mapping[date, Reading]) -> list[int] | None:
    """Estimate a day's slots as the mean of similar earlier days, Wh; None if none was fully measured."""
    times = _times(calendar, day)
    measured = [
        each
        for each, reading in sorted(history.items(), reverse=True)
        if reading.quality == [Quality.MEASURED] * len(_times(calendar, each))
        and set(times) <= set(_times(calendar, each))  # the day on which clocks skip lacks an hour
    ]
    alike = [each for each in measured if (each.weekday() < SATURDAY) == (day.weekday() < SATURDAY)]
    chosen = [
        dict(zip(_times(calendar, each), history[each].net_wh, strict=True))
        for each in (alike or measured)[:MAX_DAYS]
    ]
    return [round(sum(each[at] for each in chosen) / len(chosen)) for at in times] if chosen else None


def _like_before(
    records: Records, calendar: SlotCalendar, home: Household, day: date, source: Source
) -> list[int] | None:
    check_stop()  # this reads weeks for each silent home
    span = (calendar.slots_of(each).start for each in (day - LOOKS_BACK, day))
    found = records.readings(*span, source=source, home=home.home)
    history = {calendar.day(start_s): by_home[home.home] for start_s, by_home in found.items()}
    return mean_of_like_days(calendar, day, history)


@lru_cache(128)
def _times(calendar: SlotCalendar, day: date) -> tuple[time, ...]:
    return tuple(local_time(at_s, calendar.zone).time() for at_s in calendar.slots_of(day))


def _within(home: Household, slots: range, net_wh: Sequence[int]) -> Reading:
    """Return an estimate, clipped to the limit of the home's grid connection."""
    estimate = Reading(net_wh=list(net_wh), quality=[Quality.ESTIMATED] * len(slots))
    return within_connection(home, slots, estimate)
