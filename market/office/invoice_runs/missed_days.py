"""Decide which of the days that the service has missed are opened late, so that their energy is shared.

The service opens these days, and an invoice run waits for them. Invoices bill the others by the tariff.
"""

from collections.abc import Iterable
from datetime import date

from market.billing.invoicing.months import months_later
from market.billing.invoicing.numbering import read_gap
from market.office.invoice_runs.report import last_run
from market.storage.folder import Town
from market.storage.modes import MONTHS


def first_closed_day(town: Town) -> date:
    """Return the first never-opened day that may be invoiced; another system has billed earlier ones."""
    return town.settings.day.bill_closed_days_from or min(town.tariffs.first_days(), default=date.max)


def days_to_open_late(town: Town, missed: Iterable[date], today: date) -> list[date]:
    """Return those days without bills that the service opens. May raise `BillingError` or `TariffError`."""
    first = first_closed_day(town)
    days = [day for day in missed if day >= first]
    if not days:
        return []
    gap = read_gap(town.invoices)
    days = [day for day in days if not gap.is_void(day)]
    if town.mode.bills_days_on_request:  # its invoice runs check every month that is billed again
        return days
    first = town.first_invoiced_day()
    days = [day for day in days if day >= first and not gap.may_cover(day) and _has_tariff(town, day)]
    return _not_invoiced(town, days, today) if days else []


def _has_tariff(town: Town, day: date) -> bool:
    """Tell whether the tariff that a day's proof would contain is valid on that day."""
    tariff = town.tariffs.of_day(day)
    return tariff is not None and tariff.valid_from.toordinal() <= day.toordinal() < tariff.end


def _not_invoiced(town: Town, days: list[date], today: date) -> list[date]:
    """Return the days that no invoice has yet, and that a later run will invoice.

    A day that an invoice has billed by the tariff stays so, because its bills would correct every invoice.
    """
    from market.billing.invoicing.documents import read_issued  # loads slowly

    last = last_run(town)
    revisited = {months_later(today, -back) for back in range(MONTHS + 1)}
    revisited.update(last.open_months if last else ())
    invoices = [each for each in read_issued(town.invoices, since=min(revisited)) if each.months]
    latest = max((each.months[-1] for each in invoices), default=date.min)
    invoiced = {day.day for each in invoices for day in each.days}
    # Earlier releases left the missed days of these months to the clerk.
    by_hand = {each.first.replace(day=1) for each in invoices if each.format <= 2}
    by_hand.update(last.by_hand if last else ())
    months = {day: day.replace(day=1) for day in days if day not in invoiced}
    return [
        day
        for day, month in months.items()
        if month not in by_hand and (month > latest or month in revisited)
    ]
