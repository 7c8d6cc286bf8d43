"""What homes' invoices of a month would total, so that a person can compare two sets of prices."""

from collections import defaultdict
from collections.abc import Collection, Mapping
from contextlib import suppress

from market.billing.bills.billed import BilledPeriod, ItemisedHomes
from market.billing.bills.key import BillingError
from market.billing.customers import Customers
from market.billing.invoicing.earlier_rounding import rounded_as_invoiced
from market.billing.invoicing.home_month import HomeMonth
from market.billing.invoicing.meter_shares import MeterShares
from market.billing.invoicing.months import Month, bill_home
from market.billing.invoicing.self_billing import self_billed, vat_status
from market.billing.invoicing.shared_fees import FeeShares, member_days
from market.office.invoice_runs.split_bills import SplitPricing
from market.readings.split_months import OwnValues, SplitMonth
from market.storage.folder import Town
from market.tariffs.tariff import NoPrice, Tariff
from wattloom.messages import Text


def priced_split(
    town: Town, customers: Customers, tariff: Tariff, values: SplitMonth, homes: Collection[str]
) -> Month:
    """Return a month of the official split under a tariff."""
    by_home = defaultdict[str, list[OwnValues]](list)
    pricing = SplitPricing(town, customers, tariff, values)
    for value in values.values:
        by_home[value.home].append(value)
    figures = dict[str, HomeMonth | list[Text]]()
    for home in by_home.keys() & homes:
        with suppress(BillingError, NoPrice):  # an invoice run holds this member back, and says why
            figures[home] = pricing.price(home, by_home[home])[1]
    days = {home: {day for each in own for day in each.days} for home, own in by_home.items()}
    return Month(values.first, tariff, (), by_split=figures, member_days=days)


def month_totals(town: Town, month: Month, customers: Customers, homes: Collection[str]) -> Mapping[str, int]:
    """Return the total of each home whose month is complete, with its shares of other meters."""
    periods = defaultdict[str, list[BilledPeriod]](list)
    totals = {}
    for billed in sorted(month.billed, key=lambda each: each.bill.slot_start_s):
        periods[billed.statement.home].append(billed)
    shares = FeeShares.of(month, customers.homes, {})
    meters = MeterShares()
    days = member_days(month, customers.homes, {}) if month.other_meters else {}
    for meter in sorted(month.other_meters):
        found = bill_home(month, meter, customers.homes.get(meter), periods[meter], None)
        _, weights = month.other_meters[meter]
        if isinstance(found, HomeMonth) and weights:
            found = rounded_as_invoiced(town.invoices, min(weights), month.first, found)
        meters.split(month, meter, found, days, customers.homes.get(meter))
    payers = sorted((customers.homes.keys() & homes) - month.other_meters.keys())
    itemised = ItemisedHomes({home: periods[home] for home in payers})
    for home in payers:
        customer = vat_status(customers.homes[home], month.first, None)
        found = bill_home(month, home, customer, itemised.periods_of(home), None)
        if isinstance(found, HomeMonth):
            found = meters.added_to(home, found)
        if isinstance(found, HomeMonth):
            found = rounded_as_invoiced(town.invoices, home, month.first, shares.added_to(home, found))
            found = self_billed(found, customer, customers.utility, month.first)
        if isinstance(found, HomeMonth):
            totals[home] = found.invoice.total_cents
    return totals
