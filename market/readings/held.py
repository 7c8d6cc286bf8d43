"""Readings that have arrived, but cannot be billed yet. No estimate stands in for them.

They are either too high for their home's connection, as `too_high` finds, or are in a
file that could not be read. The home's invoice waits until better readings arrive, or a clerk decides.
"""

import time
from collections.abc import Iterable, Iterator
from datetime import date, timedelta
from typing import Final

from market.corrections.amounts.deadline import CORRECT_S
from market.corrections.marks.late_marking import importing
from market.households.high_readings import too_high, without_refused
from market.households.readings import Source
from market.readings.day_readings import readings_of
from market.readings.long_intervals import end_spread
from market.storage.folder import Town
from market.storage.held_rows import held_row
from market.storage.meter_periods import METERS, keep_readings
from market.storage.records import Records
from market.storage.records.held import HeldDay, UnreadFile

REFUSED: Final = "refused"
"""The inbox's subfolder for the files of which nothing could be used."""

NOTE: Final = ".txt"
"""The suffix of the note that lies beside an imported or refused file."""


def note_unread(
    town: Town, records: Records, file: str, homes: Iterable[str], span_s: range | None = None
) -> None:
    """Store that a file has readings of some homes which could not be read; by default, of recent days."""
    if not town.mode.estimates_readings:  # the invoices wait for these readings anyway
        return
    last = records.last_entry()
    last_duty_s = last.at_s if last else 0
    now_s = max(int(time.time()), last_duty_s)  # a simulation may be ahead
    span_s = range(last_duty_s - CORRECT_S, now_s) if span_s is None else span_s
    records.put_unread_files(UnreadFile(home, file, span_s.start, min(span_s.stop, now_s)) for home in homes)


def unread_files(town: Town, records: Records) -> list[UnreadFile]:
    """Return the files that could not be read, except refused ones that were dismissed or taken away."""
    folder = town.inbox / REFUSED
    return [
        each
        for each in records.unread_files()
        if each.home or ((folder / each.file).exists() and (folder / f"{each.file}{NOTE}").exists())
    ]


def held_homes(town: Town, records: Records, days: Iterable[date]) -> set[str]:
    """Return the homes whose readings of any of some days wait for a clerk."""
    files = unread_files(town, records)
    found = set[str]()
    for day in days:
        slots = town.settings.slots_of(day)
        found.update(each.home for each in records.held_days(slots.start, slots.stop))
        named = {each.home for each in files if each.start_s < slots.stop and slots.start < each.end_s}
        found.update(_unmeasured(town, records, day, named))
    return found


def _unmeasured(town: Town, records: Records, day: date, named: set[str]) -> list[str]:
    """Return those of the named homes whose day is missing or estimated; an empty name stands for all."""
    if not named:
        return []
    homes = None if "" in named else list(records.households_of(named).values())
    known, missing = readings_of(town, records, day, homes=homes)
    return [*(each.home for each in missing), *(home for home, each in known.items() if each.is_estimated)]


def awaited_days(town: Town, records: Records, unread: UnreadFile) -> Iterator[date]:
    """Yield the days that may be in an unread file, and for which its home has no other readings."""
    day_of = town.settings.calendar.day
    first = max(day_of(max(unread.start_s, 0)), town.first_invoiced_day())
    for day in (first + timedelta(days=more) for more in range((day_of(unread.end_s - 1) - first).days + 1)):
        if _unmeasured(town, records, day, {unread.home}):
            yield day


def awaited_files(town: Town, records: Records) -> list[UnreadFile]:
    """Return the unread files, except those for whose home other readings have arrived."""
    files = unread_files(town, records)
    return [each for each in files if not each.home or any(awaited_days(town, records, each))]


def release_held(town: Town, records: Records) -> None:
    """Store the held days that fit their home's connection by now, and forget the files that are replaced."""
    for held in records.held_days():
        home = records.household(held.home)
        if home is not None and not any(too_high(held.reading, home, town.settings.slot_s)):
            end_hold(town, records, held, is_refused=False)
    for unread in set(records.unread_files()).difference(awaited_files(town, records)):
        records.delete_unread_file(unread)
    forget_unawaited_spread(town, records)


def forget_unawaited_spread(town: Town, records: Records) -> None:
    """Delete the spread days whose file was refused, or for which other readings have arrived."""
    spread = records.held_days(source=Source.SPREAD)
    homes = {each.home for each in spread}
    files = [each for each in records.unread_files() if each.home in homes]
    awaited = {(each.home, day) for each in files for day in awaited_days(town, records, each)}
    for each in spread:
        if (each.home, town.settings.calendar.day(each.start_s)) not in awaited:
            end_spread(town, records, each, is_accepted=False)


def end_hold(town: Town, records: Records, held: HeldDay, *, is_refused: bool) -> None:
    """Import a held day again; if it is refused, only what counts of it. A changed one stays held."""
    calendar = town.settings.calendar
    day = calendar.day(held.start_s)
    with (
        importing(town, records, {}) as transaction,
        transaction.day(held.start_s, [held.home], METERS) as rows,
    ):
        if rows.get(held_row(held.home, held.meter)) != held.reading:
            return
        home = transaction.household(held.home)
        reading = rows.pop(held_row(held.home, held.meter))
        if is_refused:
            rows[held_row(held.home, held.meter, Source.REFUSED)] = reading
            reading = without_refused(reading, home, town.settings.slot_s)
        keep_readings(rows, {held.meter: reading}, [home], day, calendar.slots_of(day))
