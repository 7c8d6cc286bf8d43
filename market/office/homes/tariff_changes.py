"""What follows from a change of homes' tariffs: days to bill again, and invoices to correct."""

from collections.abc import Iterable
from contextlib import suppress
from datetime import date, timedelta

from msgspec.structs import replace

from market.billing.bills.key import BillingError
from market.billing.customers import Customer
from market.billing.home_tariffs import Repricing, stays_outside
from market.billing.invoicing.months import months_later
from market.office.homes.price_periods import PriceOutlook
from market.office.homes.price_warnings import PriceChange
from market.office.invoice_runs.report import invoiced_through
from market.storage.agenda import AHEAD
from market.storage.folder import Town
from market.storage.modes import MONTHS
from market.storage.records import Records
from market.storage.records.transaction import Transaction
from market.tariffs.home_choices import TariffChoices, first_difference


def first_uninvoiced_day(town: Town, records: Records) -> date | None:
    """Return the day after the last invoiced month; None if the market has invoiced none."""
    through = None
    with suppress(BillingError):  # the next invoice run reports it
        through = invoiced_through(town, records)
    return through and months_later(through, 1)


def with_repricing(customer: Customer, before: Customer | None, free: date, today: date) -> Customer:
    """Note on a customer from which day invoices must be corrected, if its tariff changes before `free`."""
    first = first_difference(before.tariffs, customer.tariffs) if before else None
    if first is None or first >= free:
        return customer
    if (earlier := customer.repriced) and earlier.entered_on >= months_later(today, -MONTHS - 1):
        first = min(first, earlier.first)
    return replace(customer, repriced=Repricing(entered_on=today, first=first))


def with_leaving(customer: Customer, before: TariffChoices, outlook: PriceOutlook, today: date) -> Customer:
    """Note on a customer that it is moved outside the market on days for which it may have traded already."""
    if before == (customer.tariffs or ()):
        return customer
    coming = (today + timedelta(days=more) for more in range(AHEAD + 1))
    for day in (each for each in coming if each <= outlook.last_opened):
        tariff = outlook.tariff_on(day)
        if stays_outside(tariff, customer.tariffs, day) and not stays_outside(tariff, before, day):
            return replace(customer, last_inside_on=today)
    return customer


def mark_days_due(town: Town, records: Transaction, changes: Iterable[PriceChange], today: date) -> None:
    """Have the days billed again on which a home now stays outside the market, or now takes part."""
    pairs = {(each.before, each.after) for each in changes}
    if not pairs or not town.mode.has_daily_bills or not town.tariffs.first_days():
        return
    tariff = town.with_later_tariffs(town.tariff())
    first = max(town.earliest_day(today), min(town.tariffs.first_days()))
    for day in (first + timedelta(days=more) for more in range((today - first).days + 1)):
        has_moved = any(
            stays_outside(tariff, old, day) != stays_outside(tariff, new, day) for old, new in pairs
        )
        if has_moved and records.is_billed(start_s := town.settings.slots_of(day).start):
            records.make_due(start_s)
