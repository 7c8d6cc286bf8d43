"""Recognise energy that was shared at one fixed price, so that its line prints that price, not a mean."""

from dataclasses import replace
from decimal import Decimal
from typing import Final

import numpy as np
from msgspec import UNSET, UnsetType

from market.billing.invoicing.home_month import HomeMonth
from market.tariffs.invoice_lines import FROM_NEIGHBOURS, TO_NEIGHBOURS, Delivered, Invoice, InvoiceLine

SIDES: Final = {FROM_NEIGHBOURS: 1, TO_NEIGHBOURS: -1}

MAX_ROUNDING: Final = 0.005
"""The largest part of a line's amount that may come from rounding each slot's share to whole Wh."""


def with_fixed_prices(month: HomeMonth) -> Invoice:
    """Return a month's invoice, with `fixed_price` on its lines of shared energy. No amount changes."""
    invoice = month.invoice
    if month.split is not None or month.reconciliation.trades_nano or invoice.private:
        return invoice

    def priced(line: InvoiceLine) -> InvoiceLine:
        if line.name not in SIDES or line.price is not None:
            return line
        return replace(line, fixed_price=_fixed_price(month.delivered, SIDES[line.name]))

    return replace(
        invoice, charges=tuple(map(priced, invoice.charges)), income=tuple(map(priced, invoice.income))
    )


def _fixed_price(delivered: Delivered, side: int) -> Decimal | UnsetType:
    is_shared = side * delivered.neighbours_wh > 0
    energy_wh = side * delivered.neighbours_wh[is_shared]
    paid_nano = side * delivered.neighbours_nano[is_shared]
    if not energy_wh.size:
        return UNSET
    prices = set(np.delete(paid_nano / energy_wh, energy_wh.argmax()))  # that slot has the month's rounding
    if len(prices) != 1:
        return UNSET
    nano_per_wh = round(prices.pop())
    exact_nano = nano_per_wh * int(energy_wh.sum())
    if abs(int(paid_nano.sum()) - exact_nano) > MAX_ROUNDING * abs(exact_nano):
        return UNSET
    return Decimal(nano_per_wh) / 10**6
