"""Find the reminders of one home, without reading those of other homes."""

from pathlib import Path
from typing import Final

from market.billing.bills.key import BillingError
from market.billing.index import Index, ask_index, stamp_of
from market.billing.invoicing.numbering import REMINDERS
from market.billing.letters.reminders import read_reminder, reminder_numbers
from wattloom.logs import log

TABLE: Final = "CREATE TABLE IF NOT EXISTS reminders (number INTEGER PRIMARY KEY, stamp TEXT, home TEXT)"
"""A table in the index of invoices, filled at its first use. The home of a damaged reminder is empty."""


def reminders_of(folder: Path, home: str) -> list[int]:
    """Return the numbers of a home's reminders, in order. Damaged reminders are logged and left out."""

    def ask(index: Index) -> list[int]:
        _update(index)
        return index.column("SELECT number FROM reminders WHERE home = ?", home)

    indexed = ask_index(folder, ask, every_document=False)
    numbers = reminder_numbers(folder) if indexed is None else indexed
    return sorted(number for number in numbers if _home_of(folder, number) == home)


def _update(index: Index) -> None:
    """Read the reminders that are new, have changed, or were damaged."""
    folder = index.folder / REMINDERS
    index.rows(TABLE)
    listing = stamp_of(folder)
    [last] = index.column("SELECT ifnull(max(number), 0) FROM reminders")
    is_listed = index.column("SELECT stamp FROM stamps WHERE name = ?", REMINDERS) == [listing]
    # A folder's time of change has a coarse clock, so it may miss a reminder that was just added.
    if is_listed and not (folder / f"{last + 1}.json").exists():
        known = dict(index.rows("SELECT number, stamp FROM reminders WHERE home = ''"))
        numbers = set(known)
    else:
        known = dict(index.rows("SELECT number, stamp FROM reminders"))
        numbers = reminder_numbers(index.folder)
        index.insert("stamps", REMINDERS, listing)
    for number in known.keys() - numbers:
        index.rows("DELETE FROM reminders WHERE number = ?", number)
    for number in numbers:
        stamp = stamp_of(f"{folder}/{number}.json")
        if stamp != known.get(number):
            index.insert("reminders", number, stamp, _home_of(index.folder, number))


def _home_of(folder: Path, number: int) -> str:
    try:
        return read_reminder(folder, number).home
    except BillingError as error:
        log.warning("a reminder cannot be read", reason=str(error))
        return ""
