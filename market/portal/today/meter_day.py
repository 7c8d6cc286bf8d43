"""What the Today page knows of a home's meter: its last complete day, and whether yesterday's is awaited."""

from datetime import date, timedelta
from typing import Final

from market.households.household import Household
from market.households.readings import Source, metered
from market.portal.context import Portal
from market.portal.today.energy import totals_of
from market.portal.today.figures import MeterDay
from market.readings.day_readings import readings_of
from market.readings.incomplete_days import load_incomplete_days

LATEST_DAYS: Final = 7
"""Maximum age of the day that is shown, days."""


def last_meter_day(portal: Portal, household: Household, today: date) -> MeterDay | None:
    """Return the newest day of which the home's meter has counted every slot."""
    days = [today - timedelta(days=ago) for ago in range(1, LATEST_DAYS + 1)]
    first_s, end_s = portal.slots_of(days[-1]).start, portal.slots_of(today).start
    drawn, fed_in = (
        portal.records.readings(first_s, end_s, source=source, home=household.home)
        for source in (Source.METER, Source.FEED_IN_METER)
    )
    for day in days:
        slots = portal.slots_of(day)
        reading = metered(household, drawn.get(slots.start, {}), fed_in.get(slots.start, {}), slots)
        if not reading.missing and (energy := totals_of(None, reading)) is not None:
            return MeterDay(
                day=day, start_s=slots.start, slot_s=slots.step, net_wh=reading.net_wh, energy=energy
            )
    return None


def awaits_readings(portal: Portal, household: Household, today: date) -> bool:
    """Tell whether yesterday has no bill, because readings of this home or a neighbour are missing."""
    yesterday = today - timedelta(days=1)
    start_s = portal.slots_of(yesterday).start
    if portal.views.last_bill(portal.town.party(household.home), start_s, start_s + 1) is not None:
        return False
    if not household.takes_part(yesterday) or portal.views.period(start_s) is None:
        return False
    if yesterday in load_incomplete_days(portal.town):
        return True
    return bool(readings_of(portal.town, portal.records, yesterday, homes=[household]).missing)
