"""Split the fees of a whole community among its members, so that the shares add up to each fee exactly."""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date
from decimal import Decimal
from fractions import Fraction
from typing import Final

from market.billing.customers import Customer
from market.billing.invoicing.home_month import HomeMonth, with_changed_invoice
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.meter_shares import with_lines
from market.billing.invoicing.months import Month, days_of
from market.corrections.amounts.differences import standing_of
from market.tariffs.invoice_lines import (
    NANO_PER_CENT,
    Invoice,
    InvoiceLine,
    cents_adding_up,
    to_cents,
    with_charges,
)
from market.units import NANO

SHARED_FEE: Final = "shared_fee"
"""The part of the invoice lines that are shares."""


@dataclass(frozen=True, slots=True)
class FeeShares:
    """Each member's invoice lines for the shared fees of one month."""

    lines: Mapping[str, Sequence[InvoiceLine]]

    @classmethod
    def of(
        cls, month: Month, customers: Mapping[str, Customer], sent: Mapping[str, Sequence[IssuedInvoice]]
    ) -> "FeeShares":
        """Split each fee by the members' days; `sent` has the invoices so far, by home.

        Shares are rounded down to cents. The remaining cents go to the members who lost most by that, and
        among equals in the order of their names.
        """
        lines = defaultdict[str, list[InvoiceLine]](list)
        all_days = days_of(month.first)
        members = member_days(month, customers, sent) if month.tariff.shared_fees else {}
        for fee in month.tariff.shared_fees or ():
            days = [
                day
                for day in all_days
                if fee.covers(day.toordinal()) and month.tariff.covers(day.toordinal())
            ]
            counts = {
                home: count for home, own in sorted(members.items()) if (count := len({*days} & {*own}))
            }
            cents = to_cents(Fraction(fee.per_month) * NANO * len(days) / len(all_days))
            total = sum(counts.values())
            exact_nano = [cents * NANO_PER_CENT * count // total for count in counts.values()]
            for home, share in zip(counts, cents_adding_up(exact_nano, cents), strict=True):
                name = f"{fee.name}, {month.first:%Y-%m}"
                line = InvoiceLine(
                    SHARED_FEE, name, Decimal(counts[home]), "days", None, share * NANO_PER_CENT
                )
                lines[home].append(line if days == all_days else replace(line, first=days[0], last=days[-1]))
        return cls(lines)

    def added_to(self, home: str, month: HomeMonth) -> HomeMonth:
        """Return a home's month with its shares."""
        if not (lines := self.lines.get(home)):
            return month
        return with_changed_invoice(month, with_charges(month.invoice, lines), "shared_fees_nano")


def with_same_shares(invoice: Invoice, actual: HomeMonth) -> Invoice:
    """Add a month's shares of fees and of other meters to its invoice at the tariff alone."""
    fees = [line for line in actual.invoice.charges if line.part == SHARED_FEE]
    return with_lines(invoice, [*fees, *actual.charges_alone], actual.income_alone)


def member_days(
    month: Month, customers: Mapping[str, Customer], sent: Mapping[str, Sequence[IssuedInvoice]]
) -> dict[str, Collection[date]]:
    """Return each member's days. An erased member keeps its invoiced days, and with them its share."""
    standings = {home: standing_of(invoices, month.first) for home, invoices in sent.items()}
    invoiced = {home: {each.day for each in found.days} for home, found in standings.items() if found}
    if month.member_days is not None:
        return {**invoiced, **month.member_days}
    billable = [day for day in days_of(month.first) if day not in month.left_out]
    known = {
        home: set(filter(customer.is_there, (*billable, *invoiced.get(home, ()))))
        for home, customer in customers.items()
    }
    return {home: days for home, days in {**invoiced, **known}.items() if home not in month.other_meters}
