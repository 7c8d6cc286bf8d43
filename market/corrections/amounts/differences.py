"""Corrections: the amount invoiced for a month so far, and the difference that new figures make.

Both are derived only from the invoices that were sent. So a difference is charged once, whether by a
correction or on a later invoice, and however many corrections follow.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import date

from msgspec import UNSET, UnsetType
from msgspec.structs import asdict, replace

from market.billing.invoicing.home_month import DayFigures, HomeMonth, trades_of
from market.billing.invoicing.issued import Difference, DocumentKind, IssuedInvoice
from market.billing.invoicing.trade_figures import BookedTrades, add_up
from market.billing.vat import is_taxed_otherwise
from market.tariffs.invoice_lines import COMPENSATION, MISSED_TRADES, NANO_PER_CENT

TOTALS = ("net_cents", "vat_cents", "income_cents", "income_vat_cents")


@dataclass(frozen=True, slots=True)
class InvoicedMonth:
    """A home's latest invoice of a month, with the differences that the later invoices `carriers` have."""

    latest: IssuedInvoice
    carried: Sequence[Difference] = ()
    carriers: Sequence[int] = ()

    @property
    def total_cents(self) -> int:
        """The total invoiced for the month so far."""
        return self.latest.invoice.total_cents + sum(each.total_cents for each in self.carried)

    @property
    def ledger_nano(self) -> int:
        """The ledger's part of that total."""
        return self.latest.reconciliation.ledger_nano + sum(each.ledger_nano for each in self.carried)

    @property
    def days(self) -> tuple[DayFigures, ...]:
        """The month's daily figures, from the most recent invoice or carried difference."""
        return self.carried[-1].days if self.carried else self.latest.days

    @property
    def _trades(self) -> list[BookedTrades | UnsetType]:
        return [_booked_trades(self.latest), *(change.trades for change in self.carried)]

    def difference_to(self, now: HomeMonth | IssuedInvoice) -> Difference:
        """Return the difference between the month's new figures and those invoiced."""
        totals = {
            name: getattr(now.invoice, name)
            - sum(getattr(each, name) for each in (self.latest.invoice, *self.carried))
            for name in TOTALS
        }
        return Difference(
            month=self.latest.first.replace(day=1),
            corrects=self.latest.number,
            vat_percent=now.invoice.vat_percent,
            ledger_nano=now.reconciliation.ledger_nano - self.ledger_nano,
            days=now.days,
            vat_treatment=now.invoice.vat_treatment,
            income_treatment=now.invoice.income_treatment,
            trades=trades_less(_booked_trades(now), *self._trades),
            **totals,
        )

    def changes_by(self, now: IssuedInvoice) -> list[Difference]:
        """Return a correction's bookkeeping entries; a new VAT treatment reverses the old amounts."""
        difference = self.difference_to(now)
        whole = whole_of(now)
        if not is_taxed_otherwise(self.latest.invoice, now.invoice):
            return [difference]
        back = {name: getattr(difference, name) - getattr(whole, name) for name in (*TOTALS, "ledger_nano")}
        return [whole, replace(whole_of(self.latest), trades=trades_less(UNSET, *self._trades), **back)]

    def matches(self, now: HomeMonth) -> bool:
        """Tell whether the month's new figures leave nothing to correct or to carry forward."""
        difference = self.difference_to(now)
        is_changed = self.is_changed_by(difference) or has_amounts(difference) or difference.ledger_nano
        return not is_changed and not is_taxed_otherwise(self.latest.invoice, now.invoice)

    def is_changed_by(self, difference: Difference) -> bool:
        """Tell whether a difference amounts to at least a cent, or changes the home's meter readings."""
        before, after = ([(day.day, day.reading) for day in days] for days in (self.days, difference.days))
        return bool(difference.total_cents) or abs(difference.ledger_nano) >= NANO_PER_CENT or before != after


def has_amounts(difference: Difference) -> bool:
    """Tell whether a difference changes any total, or the ledger's amount, by at least a cent."""
    return any(getattr(difference, name) for name in TOTALS) or abs(difference.ledger_nano) >= NANO_PER_CENT


def standing_of(sent: Sequence[IssuedInvoice], month: date) -> InvoicedMonth | None:
    """Return a month's latest invoice and carried differences from a home's ordered invoices, or None."""
    latest = next((each for each in reversed(sent) if month in each.months), None)
    if latest is None:
        return None
    carried = [
        (invoice.number, difference)
        for invoice in sent
        for difference in invoice.differences
        if invoice.kind is DocumentKind.INVOICE
        and (difference.corrects, difference.month) == (latest.number, month)
    ]
    carriers = [number for number, difference in carried if difference.total_cents]
    return InvoicedMonth(latest.of_month(month), [difference for _, difference in carried], carriers)


def first_invoice_of(sent: Sequence[IssuedInvoice], month: date) -> IssuedInvoice:
    """Return the invoice that first billed a month, from a home's ordered invoices."""
    return next(each for each in sent if month in each.months)


def changes_of(issued: Iterable[IssuedInvoice]) -> dict[int, list[Difference]]:
    """Return each document's effect on the books, by number.

    That on its own months comes first, then the differences that it carries, then the instalments it deducts.
    """
    sent: dict[str, list[IssuedInvoice]] = defaultdict(list)
    changes: dict[int, list[Difference]] = {}
    for document in sorted(issued, key=lambda each: each.number):
        if document.kind is DocumentKind.REISSUE:
            changes[document.number] = changes[document.claim_number]
            continue
        own = []
        for month in document.months:
            before = standing_of(sent[document.home], month)
            own += (
                before.changes_by(document.of_month(month))
                if before
                else [whole_of(document.of_month(month))]
            )
        if document.kind is DocumentKind.CANCELLATION and document.extras.cancels in changes:
            # A cancellation has only totals, so its parts come from the document that it cancels.
            cancelled = changes[document.extras.cancels][0]
            own = [replace(whole_of(document), trades=trades_less(UNSET, cancelled.trades))]
        changes[document.number] = [
            *(own or [whole_of(document)]),
            *document.differences,
            *document.extras.instalments,
        ]
        sent[document.home].append(document)
    return changes


def whole_of(issued: IssuedInvoice) -> Difference:
    """Return the totals of a document as a change of the books."""
    return Difference(
        month=issued.first.replace(day=1),
        corrects=issued.number,
        vat_percent=issued.invoice.vat_percent,
        ledger_nano=issued.reconciliation.ledger_nano,
        days=issued.days,
        vat_treatment=issued.invoice.vat_treatment,
        income_treatment=issued.invoice.income_treatment,
        trades=_booked_trades(issued),
        **{name: getattr(issued.invoice, name) for name in TOTALS},
    )


def trades_less(
    whole: BookedTrades | UnsetType, *parts: BookedTrades | UnsetType
) -> BookedTrades | UnsetType:
    """Subtract bookkeeping figures. An unset value stands for zeros, also in the result."""
    rest = add_up(BookedTrades, [whole] if whole else [], less=[part for part in parts if part])
    return UNSET if rest == BookedTrades() else rest


def _booked_trades(month: HomeMonth | IssuedInvoice) -> BookedTrades | UnsetType:
    lines = [line for line in month.invoice.income if not line.is_supplied]
    booked = BookedTrades(
        **asdict(trades_of(month.days).both_sides),
        # The line of a further meter has that meter's label in its name too.
        missed_trades_cents=sum(line.cents for line in lines if MISSED_TRADES in line.name),
        compensation_cents=sum(line.cents for line in lines if COMPENSATION in line.name),
        not_supplied_cents=sum(line.cents for line in lines),
    )
    return UNSET if booked == BookedTrades() else booked
