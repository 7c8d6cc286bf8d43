"""Choose the months that an invoice run looks at."""

import asyncio
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import date
from pathlib import Path

from market.billing.customers import Customers
from market.billing.invoicing.invoice_terms import InvoiceTerms, read_terms
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.meter_weights import read_weights
from market.billing.invoicing.months import months_later
from market.billing.invoicing.numbering import Gap, require_resumed
from market.corrections.amounts.late_amounts import LateCorrection, LateState
from market.corrections.decisions.late_decision_backup import apply_restored_decisions
from market.corrections.marks.price_corrections import months_to_correct
from market.households.household import Household
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.old_months import OldMonths, find_old_months
from market.office.invoice_runs.report import RunReport
from market.storage.modes import MONTHS


@dataclass(frozen=True, slots=True)
class RunScope:
    """The months that a run looks at, and what it knows about them before it reads their bills.

    Attributes
    ----------
    own_months : the months that the run invoices for all homes
    old : the further months that it invoices for some homes
    late : the open late corrections; a run looks at the months of those that are new or confirmed
    gap : the invoices that a restore has lost
    issued : the invoices since the first of `own_months`
    """

    through: date
    own_months: list[date]
    old: OldMonths
    gap: Gap
    issued: Sequence[IssuedInvoice]
    homes: dict[str, Household]
    terms: InvoiceTerms
    late: Sequence[LateCorrection]

    @property
    def late_months(self) -> set[date]:
        """The months that the run looks at only for late corrections."""
        return _months_to_review(self.late, self.through).difference(self.own_months, self.old.due)

    def homes_of(self, month: date) -> set[str]:
        """Return the homes that the run invoices in a month that is not one of its `own_months`."""
        return self.old.due.get(month, set()) | {each.home for each in self.late if each.month == month}

    @property
    def months(self) -> list[date]:
        """All months of the run, in order."""
        return sorted({*self.own_months, *self.old.due, *self.late_months})

    @property
    def oldest_correctable(self) -> date:
        """The oldest month that may still get corrections."""
        return months_later(self.through, 1 - MONTHS)


async def choose_months(
    office: InvoiceRunContext, customers: Customers, through: date, last: RunReport | None
) -> RunScope:
    """Choose the months of a run, and read their invoices; raise `InvoicesHeld` after a restore."""
    from market.billing.invoicing.documents import read_issued  # loads slowly

    town, folder = office.town, office.town.invoices
    through = through if last is None else max(through, last.through)
    usual = _usual_months(through, last, customers)
    months = town.mode.months_to_invoice(town, office.records, through, usual, last)
    if last is not None:
        months = sorted(
            {*months, *months_to_correct(town.path, last.today, last.through), *_reweighted(folder, last)}
        )
        months = sorted({*months, *_repriced(customers, last, town.first_invoiced_day())})
    gap = require_resumed(folder)
    await asyncio.to_thread(apply_restored_decisions, town, office.records)
    late = office.records.open_corrections()
    since = min({months[0], *_months_to_review(late, through)})
    issued = await asyncio.to_thread(read_issued, folder, since=since)
    homes = {each.home: each for each in office.records.households()}
    terms = read_terms(folder, town.settings.day.invoice_period)
    old = await asyncio.to_thread(find_old_months, office, customers, terms, months, gap)
    return RunScope(through, months, old, gap, issued, homes, terms, late)


def _months_to_review(late: Sequence[LateCorrection], through: date) -> set[date]:
    """Leave out the corrections whose amount is known, so that a long wait does not slow down each run."""
    unknown = (each for each in late if each.amounts is None or each.state is LateState.CONFIRMED)
    return {each.month for each in unknown if each.month <= through}


def _reweighted(folder: Path, last: RunReport) -> Iterator[date]:
    """Yield the invoiced months of weights that were entered lately, as `months_to_correct` does."""
    for weights in read_weights(folder):
        month = weights.since
        while month <= last.through and weights.entered_on >= months_later(last.today, -MONTHS):
            yield month
            month = months_later(month, 1)


def _repriced(customers: Customers, last: RunReport, first_day: date) -> Iterator[date]:
    """Yield the invoiced months for which a home's tariff was changed lately, as `months_to_correct` does."""
    changes = [each.repriced for each in customers.homes.values() if each.repriced]
    recent = (each.first for each in changes if each.entered_on >= months_later(last.today, -MONTHS))
    month = max(min(recent, default=date.max), first_day).replace(day=1)
    while month <= last.through:
        yield month
        month = months_later(month, 1)


def _usual_months(through: date, last: RunReport | None, customers: Customers) -> list[date]:
    """Return the months that may be corrected, and older ones that no run has finished."""
    months = {months_later(through, -back) for back in range(MONTHS)}
    if last is not None:
        missed = last.through
        while (missed := months_later(missed, 1)) < through:
            months.add(missed)
        months.update(last.open_months)
        banked = {home for home, customer in customers.homes.items() if customer.iban}
        months.update(each.month for each in last.unpaid if each.home in banked)
    return sorted(months)
