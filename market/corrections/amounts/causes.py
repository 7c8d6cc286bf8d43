"""Find out why a month is corrected, where its own days do not show it."""

from collections.abc import Sequence
from datetime import date
from decimal import Decimal

from msgspec import UNSET
from msgspec.structs import replace

from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.meter_section import MeterShare
from market.tariffs.home_choices import choices_between
from market.tariffs.invoice_lines import InvoiceLine


def with_reasons(correction: IssuedInvoice, before: IssuedInvoice, month: date) -> IssuedInvoice:
    """Return a month's correction with its changed meters, prices and tariffs."""
    old_choices, new_choices = (
        choices_between(each.customer.tariffs, correction.first, correction.last)
        for each in (before, correction)
    )
    has_other_tariff = old_choices != new_choices
    return replace(
        correction,
        changed_meters=_changed_meters(correction, before, month) or UNSET,
        corrects_price=(not has_other_tariff and _is_repriced(correction, before)) or UNSET,
        former_tariffs=(before.customer.tariffs or ()) if has_other_tariff else UNSET,
    )


def _is_repriced(correction: IssuedInvoice, before: IssuedInvoice) -> bool:
    if before.reconciliation.corrected_nano == correction.reconciliation.corrected_nano:
        return False
    old_wh, new_wh = ({day.day: day.flows_wh for day in each.days} for each in (before, correction))
    if old_wh == new_wh:
        return True
    # An earlier correction of a price also adds another amount for other days or other energy.
    old_prices = _prices(before)
    names = {name for name, _ in old_prices}
    has_new_price = any(name in names for name, _ in _prices(correction) - old_prices)
    return has_new_price and new_wh.keys() <= old_wh.keys()


def _prices(issued: IssuedInvoice) -> set[tuple[str, Decimal]]:
    return {(line.name, price) for line in _lines(issued) if (price := line.fixed_price or line.price)}


def _changed_meters(correction: IssuedInvoice, before: IssuedInvoice, month: date) -> tuple[str, ...]:
    old = before.shares_in(month)
    new = correction.shares_in(month)
    if old:
        changed = {home for home, _, _ in _energies(old) ^ _energies(new)}
    else:  # up to format 6, a document has only the lines
        changed = {
            share.home
            for share in new
            if _quantities(before, share.home) != _quantities(correction, share.home)
        }
    labels = {share.home: share.label for share in (*old, *new) if share.home in changed}
    return tuple(labels.values())


def _energies(shares: Sequence[MeterShare]) -> set[tuple[str, int, int]]:
    return {(share.home, share.drawn_wh, share.fed_in_wh) for share in shares}


def _quantities(issued: IssuedInvoice, meter: str) -> list[Decimal]:
    return [line.quantity for line in _lines(issued) if line.meter == meter]


def _lines(issued: IssuedInvoice) -> tuple[InvoiceLine, ...]:
    return *issued.invoice.charges, *issued.invoice.income
