"""The provisional readings of a market that estimates nothing itself, such as SDAT's temporary values."""

from collections import defaultdict
from datetime import date

import msgspec

from market.storage.folder import Town
from market.storage.meter_periods import METERS
from market.storage.records import Records


class ProvisionalDays(msgspec.Struct, frozen=True, kw_only=True):
    """A home, and the days on which some of its readings are not final."""

    home: str
    days: list[date]


def provisional_days(town: Town, records: Records, today: date) -> list[ProvisionalDays]:
    """Return the homes with provisional readings on days that can still be corrected, by name."""
    if town.mode.estimates_readings:  # such a market reports these homes as silent meters
        return []
    found = defaultdict[str, set[date]](set)
    calendar = town.settings.calendar
    first_s = calendar.slots_of(town.earliest_day(today)).start
    end_s = calendar.slots_of(today).stop
    for home in records.households():  # one at a time, because a year of all homes takes much memory
        for source in METERS:
            for start_s, readings in records.readings(first_s, end_s, source=source, home=home.home).items():
                if readings[home.home].is_estimated and home.takes_part(day := calendar.day(start_s)):
                    found[home.home].add(day)
    return [ProvisionalDays(home=home, days=sorted(days)) for home, days in found.items()]
