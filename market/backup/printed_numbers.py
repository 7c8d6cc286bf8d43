"""Count the documents that a restore has lost from the last printed number of each range."""

from collections.abc import Sequence
from contextlib import suppress

from market.backup.archive import BackupError
from market.billing.bills.key import BillingError
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import read_gap
from market.billing.invoicing.ranges import NumberRanges, last_serials, read_printed
from market.office.customers import customers_in_file
from market.town.folder import Town


def count_lost(town: Town, last_printed: Sequence[str], copied: Sequence[IssuedInvoice] = ()) -> int:
    """Return the most documents that can be lost; a document with two printed numbers counts twice.

    Raises
    ------
    BackupError : a number is of no range or too low, or a range that is in use is not named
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
    needed = (current & used) or current
    if missing := sorted(needed - {prefix for prefix, _ in named}):
        year = max(year for _, year in named)
        serial = known.get((missing[0], year), 0)
        raise BackupError(
            f"--last-invoice: repeat the option with the last number of the range {missing[0]}; if nothing "
            f"was written in it since the backup, that is {missing[0]}-{year}-{serial:04}"
        )
    return sum(serial - known.get(key, 0) for key, serial in named.items())


def next_printed(town: Town, number: int, year: int) -> str:
    """Return the next number of each range; empty without ranges, or while a file is damaged."""
    with suppress(BillingError):
        if written := customers_in_file(town):
            return NumberRanges(town.invoices, written.utility).upcoming(number, year)
    return ""


def _prefixes(town: Town) -> set[str]:
    if (written := customers_in_file(town)) is None:
        return set()
    return {
        prefix for prefix in (written.utility.invoice_prefix, written.utility.credit_note_prefix) if prefix
    }
