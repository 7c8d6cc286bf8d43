"""Find the months that homes still need invoices for, beyond those that every run looks at.

This follows from the bills and the stored invoices alone, so no billed day can be forgotten.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import date
from typing import NamedTuple

from market.billing.customers import Customers
from market.billing.invoicing.invoice_terms import InvoiceTerms
from market.billing.invoicing.meter_weights import read_weights, weights_in
from market.billing.invoicing.months import days_of, months_later
from market.billing.invoicing.numbering import Gap
from market.office.invoice_runs.missed_days import first_closed_day
from market.office.invoice_runs.months import InvoiceRunContext
from market.storage.folder import SETTINGS
from wattloom.messages import Message, Text, year_and_month


class OldMonths(NamedTuple):
    """The homes to invoice by month, and a warning for each billed month that earlier runs passed over."""

    due: dict[date, set[str]]
    warnings: list[Text]


def find_old_months(
    office: InvoiceRunContext, customers: Customers, terms: InvoiceTerms, months: Sequence[date], gap: Gap
) -> OldMonths:
    """Return the months that still need an invoice, except the run's own `months` and lost months.

    A month before a home's latest invoice may have been billed by hand, so it is invoiced only if
    `first_invoiced_month` is set.
    """
    from market.billing.invoicing.documents import invoiced_months  # loads slowly

    settings = office.town.settings
    found = OldMonths(defaultdict(set), [])
    weights = read_weights(office.town.invoices)
    wanted = [
        (home, month)
        for home, month in _due_months(office, customers, terms, months[-1])
        if month not in months and not gap.may_cover(month) and home not in weights_in(weights, month)
    ]
    invoiced = invoiced_months(office.town.invoices) if wanted else {}
    passed_over: dict[date, set[str]] = defaultdict(set)
    for home, month in wanted:
        if month not in (own := invoiced.get(home, set())):
            (found.due if month > max(own, default=date.min) else passed_over)[month].add(home)
    for month, homes in sorted(passed_over.items()):
        if not (billed := homes & _billed_homes(office, month)):
            continue
        if settings.day.first_invoiced_month is not None:
            found.due[month] |= billed
        else:
            found.warnings.append(
                Message(
                    "%(month)s: billed days of %(count)s homes, such as %(home)s, have no invoice. Under "
                    "[day] in %(file)s, write first_invoiced_month = %(this)s to invoice them, or %(next)s "
                    "if you have billed them by hand",
                    month=year_and_month(month),
                    count=len(billed),
                    home=min(billed),
                    file=SETTINGS,
                    this=str(month),
                    next=str(months_later(month, 1)),
                )
            )
    # A move that was entered late leaves bills that only an invoice can settle.
    for month, homes in found.due.items():
        moved = _billed_homes(office, month) & _absent_homes(office, customers, month)
        homes.update(home for home in moved if month > max(invoiced.get(home, ()), default=date.min))
    return found


def _billed_homes(office: InvoiceRunContext, month: date) -> set[str]:
    starts_s = (office.town.settings.slots_of(day).start for day in days_of(month))
    return set().union(*map(office.records.billed_homes, starts_s))


def _absent_homes(office: InvoiceRunContext, customers: Customers, month: date) -> set[str]:
    """Return the homes that left before a month or joined after it."""
    stays = {each.home: customers.homes.get(each.home, each) for each in office.records.households()}
    end = months_later(month, 1)
    return {
        home for home, stay in stays.items() if (stay.until or month) < month or (stay.since or month) >= end
    }


def _due_months(
    office: InvoiceRunContext, customers: Customers, terms: InvoiceTerms, through: date
) -> Iterator[tuple[str, date]]:
    """Yield each home with each of its months since its first bill whose invoice period is over."""
    town = office.town
    billed_s = office.records.first_billed_days()
    opened = first_closed_day(town)
    begin = town.settings.day.first_invoiced_month or date.min
    for household in office.records.households():
        home = household.home
        stay = customers.homes.get(household.home, household)
        first = town.settings.calendar.day(billed_s[home]) if home in billed_s else date.max
        if terms.period_of(home) != "month":  # its first months may have only days that were never opened
            first = min(first, opened)
        month = max(first, stay.since or first, begin).replace(day=1)
        while month <= min(through, stay.until or through):
            if terms.span(home, month, stay.until)[1] <= through:
                yield home, month
            month = months_later(month, 1)
