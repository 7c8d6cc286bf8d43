"""Corrections: the amount invoiced for a month so far, and the difference that new figures make.

Both are derived only from the invoices that were sent. So a difference is charged once, whether by a
correction or on a later invoice, and however many corrections follow.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import date

from market.billing.invoicing.home_month import DayFigures, HomeMonth
from market.billing.invoicing.issued import Difference, IssuedInvoice
from market.tariffs.invoice_lines import NANO_PER_CENT

TOTALS = ("net_cents", "vat_cents", "income_cents", "income_vat_cents")


@dataclass(frozen=True, slots=True)
class InvoicedMonth:
    """A home's latest invoice of a month, with the differences that later invoices have carried."""

    latest: IssuedInvoice
    carried: Sequence[Difference] = ()

    @property
    def total_cents(self) -> int:
        """The total invoiced for the month so far."""
        return self.latest.invoice.total_cents + sum(each.total_cents for each in self.carried)

    @property
    def days(self) -> tuple[DayFigures, ...]:
        """The month's days as they were stated last."""
        return self.carried[-1].days if self.carried else self.latest.days

    def difference_to(self, now: HomeMonth | IssuedInvoice) -> Difference:
        """Return the difference between the month's new figures and those invoiced."""
        totals = {
            name: getattr(now.invoice, name)
            - sum(getattr(each, name) for each in (self.latest.invoice, *self.carried))
            for name in TOTALS
        }
        ledger_nano = self.latest.reconciliation.ledger_nano + sum(each.ledger_nano for each in self.carried)
        return Difference(
            month=self.latest.first.replace(day=1),
            corrects=self.latest.number,
            vat_percent=now.invoice.vat_percent,
            ledger_nano=now.reconciliation.ledger_nano - ledger_nano,
            days=now.days,
            **totals,
        )

    def is_changed_by(self, difference: Difference) -> bool:
        """Tell whether a difference is a cent or more, or has other readings of the home's meter."""
        before, after = ([(day.day, day.metered_wh) for day in days] for days in (self.days, difference.days))
        return bool(difference.total_cents) or abs(difference.ledger_nano) >= NANO_PER_CENT or before != after


def standing_of(sent: Sequence[IssuedInvoice], month: date) -> InvoicedMonth | None:
    """Return a month's latest invoice and carried differences from a home's ordered invoices, or None."""
    latest = next((each for each in reversed(sent) if each.first.replace(day=1) == month), None)
    if latest is None:
        return None
    return InvoicedMonth(
        latest, [one for each in sent for one in each.differences if one.corrects == latest.number]
    )


def changes_of(issued: Iterable[IssuedInvoice]) -> dict[int, list[Difference]]:
    """Return each invoice's effect on the books, by number: on its own month, then on earlier ones."""
    sent: dict[str, list[IssuedInvoice]] = defaultdict(list)
    changes = {}
    for each in sorted(issued, key=lambda each: each.number):
        before = standing_of(sent[each.home], each.first.replace(day=1))
        changes[each.number] = [before.difference_to(each) if before else _whole(each), *each.differences]
        sent[each.home].append(each)
    return changes


def _whole(issued: IssuedInvoice) -> Difference:
    return Difference(
        month=issued.first.replace(day=1),
        corrects=issued.number,
        vat_percent=issued.invoice.vat_percent,
        ledger_nano=issued.reconciliation.ledger_nano,
        days=issued.days,
        **{name: getattr(issued.invoice, name) for name in TOTALS},
    )
