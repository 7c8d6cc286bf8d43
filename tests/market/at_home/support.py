"""Helpers that several test files share."""

from market.town.agenda import Duty

MAX_DAYS = 5
"""The ledger's clock waits for nobody, so on a slow machine the first sessions pass while agents start."""


def entry_of(town, records, duty, day):
    """Wait until the service has done a duty about a day, and return what its journal says."""
    start_s = town.town.settings.slots_of(day).start

    def find():
        entries = records.journal(4 * MAX_DAYS, without=Duty.SLOT)
        return next((each for each in entries if (each.duty, each.subject_s) == (duty, start_s)), None)

    return town.service.until(find, f"the duty {duty.name} of {day}")
