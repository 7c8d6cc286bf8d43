"""Find the homes whose meters sent no readings, with their missing and their estimated days."""

from collections.abc import Iterator
from datetime import date, timedelta
from itertools import chain

import msgspec

from market.households.readings import Source
from market.readings.day_readings import readings_of
from market.readings.estimates import estimated_on
from market.readings.held import held_homes
from market.storage.folder import Town
from market.storage.meter_periods import LATE_DAYS
from market.storage.records import Records


class SilentMeter(msgspec.Struct, frozen=True, kw_only=True):
    """A home whose meters have delivered no readings for some days that can still be corrected.

    Fields
    ------
    meters : those that it has on these days
    missing, estimated : days that wait for readings, and days with an estimate from any source
    next_estimate : the morning on which the first missing day is estimated; None if none will be
    """

    home: str
    meters: list[str]
    missing: list[date]
    estimated: list[date]
    next_estimate: date | None


def silent_meters(town: Town, records: Records, today: date) -> list[SilentMeter]:
    """Return the homes that lack readings, the longest silent first."""
    settings = town.settings
    homes = {each.home: each for each in records.households()}
    found: dict[str, tuple[list[date], list[date]]] = {}
    held = set[str]()
    for day in _open_days(town, today):
        start_s = settings.slots_of(day).start
        statements = records.statements(start_s, start_s + 1) if estimated_on(settings, day) <= today else []
        read = {
            each.home for each in statements if not each.estimated
        }  # a day that still waits may lose readings
        doubted = [each for name, each in homes.items() if name not in read and each.takes_part(day)]
        known, lacking = readings_of(town, records, day, homes=doubted)
        held |= held_homes(town, records, [day]) if lacking else set()
        for household in lacking:
            found.setdefault(household.home, ([], []))[0].append(day)
        for name in (name for name, reading in known.items() if reading.is_estimated):
            found.setdefault(name, ([], []))[1].append(day)
    silent = []
    for home, (missing, estimated) in sorted(found.items(), key=lambda both: (min(chain(*both[1])), both[0])):
        days = sorted([*missing, *estimated])
        periods = homes[home].meters_between(
            settings.slots_of(days[0]).start, settings.slots_of(days[-1]).stop
        )
        is_due = missing and settings.readings.estimate and home not in held
        silent.append(
            SilentMeter(
                home=home,
                meters=[each.meter for each in periods],
                missing=missing,
                estimated=estimated,
                next_estimate=max(estimated_on(settings, missing[0]), today) if is_due else None,
            )
        )
    return silent


def estimated_days(town: Town, records: Records, today: date) -> dict[str, list[date]]:
    """Return the days that the market has estimated and that readings can still correct, by home."""
    found: dict[str, list[date]] = {}
    span = (town.settings.slots_of(each).start for each in (today - timedelta(days=LATE_DAYS), today))
    households = records.households()  # a query by name uses the index; most have no estimates
    estimates = records.readings(*span, source=Source.ESTIMATE, homes=[each.home for each in households])
    for start_s, made in sorted(estimates.items()):
        day = town.settings.calendar.day(start_s)
        homes = [each for each in households if each.home in made]
        for home, reading in readings_of(town, records, day, homes=homes).known.items():
            if reading.is_estimated:
                found.setdefault(home, []).append(day)
    return found


def _open_days(town: Town, today: date) -> Iterator[date]:
    opened = min(town.tariffs.first_days(), default=today)
    days = (today - timedelta(days=back) for back in range(LATE_DAYS, 0, -1))
    return (day for day in days if day >= opened)
