"""Date the invoices of a run in January 31 December, so that they belong to the year that they bill."""

from datetime import date
from pathlib import Path
from typing import Final

from market.billing.bank.next_files import read_invoices
from market.billing.bills.key import BillingError
from market.billing.invoicing.numbering import issued_numbers, last_number
from wattloom.messages import Message

DECEMBER_CHANGES: Final = Message(
    "the invoices are dated 31 December, so the bookkeeping of December and of that year "
    "changes; export it again if you have handed it on"
)


def year_end(folder: Path, today: date) -> date | None:
    """Return last year's 31 December if new documents may still bear that date; otherwise None.

    Dates never run backwards, so only the newest document matters. If a restore has lost it, its date is
    unknown.
    """
    if today.month != 1:
        return None
    if number := last_number(folder):
        if number not in issued_numbers(folder):
            return None
        if read_invoices(folder, [number])[0].document_date.year >= today.year:
            return None
    return date(today.year - 1, 12, 31)


def require_year_end(folder: Path, today: date) -> date:
    """Return the result of `year_end`, or raise `BillingError`."""
    if (day := year_end(folder, today)) is None:
        raise BillingError(
            "invoices can be dated 31 December only in January, and only until a document has a date "
            "in the new year; write them with today's date"
        )
    return day
