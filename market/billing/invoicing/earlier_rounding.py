"""Keep the rounding of months that were first invoiced by release 0.8.0 or an earlier one.

Those releases rounded half a cent upwards, also in negative amounts. Today's rounding would give such a month
another total, and its customer a correction of one cent.
"""

import dataclasses
from datetime import date
from pathlib import Path

from msgspec.structs import replace

from market.billing.invoicing.home_month import HomeMonth
from market.corrections.amounts.differences import InvoicedMonth, standing_of
from market.tariffs.invoice_lines import NANO_PER_CENT, rounded_upwards


def has_earlier_rounding(before: InvoicedMonth | None) -> bool:
    """Tell whether a month has an invoice that rounds half a cent upwards."""
    return before is not None and not before.latest.invoice.symmetric_rounding


def with_earlier_rounding(month: HomeMonth) -> HomeMonth:
    """Round a month's half cents upwards; call this before a producer's VAT is added."""
    invoice = rounded_upwards(month.invoice)
    added_nano = (invoice.total_cents - month.invoice.total_cents) * NANO_PER_CENT
    steps = replace(month.reconciliation, rounding_nano=month.reconciliation.rounding_nano + added_nano)
    return dataclasses.replace(month, invoice=invoice, reconciliation=steps)


def rounded_as_invoiced(folder: Path, home: str, first: date, month: HomeMonth) -> HomeMonth:
    """Round a month as its invoice in `folder` does, which is read only if the roundings differ."""
    from market.billing.invoicing.documents import invoices_of  # loads slowly

    earlier = with_earlier_rounding(month)
    if earlier.invoice.total_cents == month.invoice.total_cents:
        return month
    before = standing_of(invoices_of(folder, home), first)
    return earlier if has_earlier_rounding(before) else month
