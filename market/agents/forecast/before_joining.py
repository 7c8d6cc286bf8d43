"""Meter readings from before a home's first day, which serve its first forecasts.

They stay with the readings that belong to no home, so no bill, estimate or baseline can use them.
"""

from collections.abc import Collection, Mapping, Sequence
from datetime import date, timedelta
from typing import Final, Protocol, runtime_checkable

from market.households.household import Household, MeterPeriod
from market.households.readings import Reading, whole_day
from market.local_time import SlotCalendar
from market.meter_files.curves.quality import Quality

EARLIER_WEEKS: Final = 7
"""How many weeks further back a missing day is looked for. Readings without a home are kept for 60 days."""


@runtime_checkable
class UtilityStore(Protocol):
    """A store that also has the readings of meters while they belong to no home."""

    def unassigned_readings(
        self, first_s: int, end_s: int, meters: Collection[str]
    ) -> dict[int, dict[str, Reading]]:
        """Return the days that begin within a time, by day and meter ID."""
        ...


def read_history(
    calendar: SlotCalendar, store: UtilityStore, homes: Sequence[Household], first_s: int, end_s: int
) -> dict[str, dict[date, Reading]]:
    """Return the net readings between each customer's move-in and the home's first day, by home and day."""
    meters = {period.meter for home in homes for period in home.meters_between(first_s, end_s)}
    history: dict[str, dict[date, Reading]] = {home.home: {} for home in homes}
    for start_s, by_meter in store.unassigned_readings(first_s, end_s, meters).items():
        day = calendar.day(start_s)
        slots = calendar.slots_of(day)
        for home in homes:
            if home.is_history(day):
                reading = _net_reading(home.meters_between(slots.start, slots.stop), by_meter, slots)
                if any(reading.quality):
                    history[home.home][day] = reading
    return history


def history_for(
    calendar: SlotCalendar, store: object, homes: Sequence[Household], first: date, end: date
) -> dict[str, dict[date, Reading]]:
    """Return readings for the days from `first` to before `end` on which homes did not yet take part.

    A file of history often ends weeks before the first day. The same weekday of an earlier week then
    stands in for a missing day, but for only one.
    """
    new_homes = [home for home in homes if home.resident_since and home.since and home.since > first]
    if not new_homes or not isinstance(store, UtilityStore):
        return {}
    oldest_s = calendar.slots_of(first - timedelta(weeks=EARLIER_WEEKS)).start
    history = read_history(calendar, store, new_homes, oldest_s, calendar.slots_of(end).start)
    newest_first = [end - timedelta(days=ago + 1) for ago in range((end - first).days)]
    found: dict[str, dict[date, Reading]] = {}
    for home in new_homes:
        unused = history[home.home]
        for day in filter(home.is_history, newest_first):
            slot_count = len(calendar.slots_of(day))
            earlier_days = (day - timedelta(weeks=weeks) for weeks in range(EARLIER_WEEKS + 1))
            known_days = [
                earlier
                for earlier in earlier_days
                if earlier in unused and len(unused[earlier].net_wh) == slot_count
            ]
            if known_days:
                fullest = min(known_days, key=lambda known: len(unused[known].missing))
                found.setdefault(home.home, {})[day] = unused.pop(fullest)
    return found


def _net_reading(periods: Sequence[MeterPeriod], by_meter: Mapping[str, Reading], slots: range) -> Reading:
    """Add up a home's meters on one day. Each slot gets the worst quality among them."""
    net_wh = [0] * len(slots)
    quality = [Quality.MEASURED.value] * len(slots)
    for period in periods:
        reading = whole_day(by_meter.get(period.meter), len(slots))
        first = (period.start_s - slots.start) // slots.step
        end = (period.end_s - slots.start) // slots.step
        for place in range(first, end):
            energy_wh = reading.net_wh[place]
            net_wh[place] += -abs(energy_wh) if period.feed_in else energy_wh
            quality[place] = min(quality[place], reading.quality[place])
    return Reading(net_wh=net_wh, quality=quality)
