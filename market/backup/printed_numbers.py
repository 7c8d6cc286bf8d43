"""Count the documents that a restore has lost from the last printed number of each range."""

from collections.abc import Sequence
from contextlib import suppress

from market.backup.tar_file import BackupError
from market.billing.bank.next_files import read_invoices
from market.billing.bills.key import BillingError
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import issued_numbers, read_gap
from market.billing.invoicing.ranges import NumberRanges, last_serials, read_printed
from market.office.customers.lookup import customers_in_file
from market.storage.folder import Town


def count_lost(town: Town, last_printed: Sequence[str], copied: Sequence[IssuedInvoice] = ()) -> int:
    """Return the most documents that can be lost; a document with two printed numbers counts twice.

    Raises
    ------
    BackupError : a number is of no range or too low, or a range or a year is not named
    """
    stored = [numbers.text for numbers in read_printed(town.invoices).values()]
    stored += [invoice.printed_number for invoice in copied]
    known = last_serials([*stored, *(read_gap(town.invoices).last_printed or ())])
    named = last_serials(last_printed)
    used = {prefix for prefix, _ in known}
    current = _prefixes(town)
    for (prefix, year), serial in named.items():
        option = f"--last-invoice {prefix}-{year}-{serial:04}"
        if prefix not in current | used:
            raise BackupError(
                f"{option}: the market has no number range {prefix}; copy the number from a document"
            )
        if serial < (highest := known.get((prefix, year), 0)):
            raise BackupError(
                f"{option}: {prefix}-{year}-{highest:04} exists already; name that or a later one"
            )
    years = _years_in_doubt(town, {year for _, year in named}, copied)
    if missing := [
        (prefix, year) for year in years for prefix in sorted(current) if (prefix, year) not in named
    ]:
        unchanged = ", ".join(
            f"{prefix}-{year}-{known.get((prefix, year), 0):04}" for prefix, year in missing
        )
        raise BackupError(
            "--last-invoice: repeat the option with the last number of each range and year; if nothing was "
            f"written in the missing ones since the backup, add {unchanged}"
        )
    return sum(serial - known.get(key, 0) for key, serial in named.items())


def next_printed(town: Town, number: int, year: int) -> str:
    """Return the next number of each range; empty without ranges, or while a file is damaged."""
    with suppress(BillingError):
        if written := customers_in_file(town):
            return NumberRanges(town.invoices, written.utility).upcoming(number, year)
    return ""


def _years_in_doubt(town: Town, named: set[int], copied: Sequence[IssuedInvoice]) -> range:
    """Return the years from the one in which the newest known document was written to the last one named."""
    newest = copied or read_invoices(town.invoices, sorted(issued_numbers(town.invoices))[-1:])
    last = max(named)
    first = max((invoice.issued_on.year for invoice in newest), default=last)
    return range(min(first, last), last + 1)


def _prefixes(town: Town) -> set[str]:
    if (written := customers_in_file(town)) is None:
        return set()
    return {
        prefix for prefix in (written.utility.invoice_prefix, written.utility.credit_note_prefix) if prefix
    }
