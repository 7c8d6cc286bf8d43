"""The days on which the last morning found readings missing. They are billed as soon as they are complete.

The list is a note in `run/`. If it is lost, these days wait for the next morning.
"""

from collections.abc import Iterable
from datetime import date
from typing import Final, Literal

import msgspec

from market.readings.day_readings import readings_of
from market.storage.folder import Town
from market.storage.heartbeat import file_of, read_note, write_note
from market.storage.records import Records

NOTE: Final = "incomplete-days"


class _IncompleteDays(msgspec.Struct, frozen=True):
    days: list[date] = []
    format: Literal[1] = 1


def load_incomplete_days(town: Town) -> list[date]:
    """Return the days on the list, the oldest first."""
    return (read_note(file_of(town, NOTE), _IncompleteDays) or _IncompleteDays()).days


def save_incomplete_days(town: Town, days: Iterable[date]) -> None:
    """Replace the list."""
    if (listed := sorted(days)) != load_incomplete_days(town):
        write_note(file_of(town, NOTE), _IncompleteDays(listed))


def lacks_readings(town: Town, records: Records, day: date) -> bool:
    """Tell whether a home has neither a bill nor complete readings for a day."""
    billed = records.billed_homes(town.settings.slots_of(day).start)
    unbilled = [home for home in records.households() if home.takes_part(day) and home.home not in billed]
    return bool(unbilled and readings_of(town, records, day, homes=unbilled).missing)


def completed_days(town: Town, records: Records) -> list[date]:
    """Return the days on the list whose missing readings have all arrived since."""
    due = records.due_days()
    changed = [day for day in load_incomplete_days(town) if town.settings.slots_of(day).start in due]
    return [day for day in changed if not lacks_readings(town, records, day)]
