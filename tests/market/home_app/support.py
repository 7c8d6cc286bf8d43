"""Helpers that several test files share."""

from datetime import timedelta

from market.grid.baselines import FEWEST_DAYS
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.storage.agenda import Duty

MAX_DAYS = 5
"""The ledger's clock waits for nobody, so on a slow machine the first sessions pass while agents start."""


def entry_of(town, records, duty, day):
    """Wait until the service has done a duty about a day, and return what its journal says."""
    start_s = town.town.settings.slots_of(day).start

    def find():
        entries = records.journal(4 * MAX_DAYS, without=Duty.SLOT)
        return next((each for each in entries if (each.duty, each.subject_s) == (duty, start_s)), None)

    return town.service.until(find, f"the duty {duty.name} of {day}")


def store_days_for_a_baseline(town, records, home):
    """Give a home enough measured days before the town began, with 1 kWh in each hour."""
    usual = Reading(net_wh=[1_000] * 24, quality=[Quality.MEASURED] * 24)
    for back in range(FEWEST_DAYS):
        day = town.replayed.first - timedelta(days=2 + back)
        records.put_readings(town.town.settings.slots_of(day).start, {home: usual}, source=Source.METER)
