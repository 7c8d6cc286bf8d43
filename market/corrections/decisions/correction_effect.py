"""What a corrected price changes on the members' invoices, computed as an invoice run computes them."""

import asyncio
from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import replace
from datetime import date

import msgspec

from market.billing.invoicing.meter_weights import read_weights, weights_in
from market.billing.invoicing.months import Month, days_of
from market.corrections.decisions.correcting_prices import CorrectionPlan
from market.corrections.marks.price_corrections import read_corrections, with_corrections
from market.endpoint import Endpoint
from market.office.customers.lookup import customers_of
from market.office.invoice_runs.months import InvoiceRunContext, MorePrices, read_month
from market.office.invoice_runs.totals import month_totals, priced_split
from market.readings.split_months import read_split_month
from market.storage.folder import Town
from market.storage.records import Records

MAX_SPLIT_MONTHS, MAX_DAILY_MONTHS = 600, 150
"""A page waits for the preview, so beyond this many months of all homes it takes an even sample of homes.
Months of daily bills take longer than those of the official split.
"""


class HomeEffect(msgspec.Struct, frozen=True, kw_only=True):
    """A home's totals of the corrected months, with VAT."""

    home: str
    before_cents: int
    after_cents: int


class CorrectionEffect(msgspec.Struct, frozen=True, kw_only=True):
    """The homes whose totals change, among `computed` of all `homes`."""

    changed: list[HomeEffect]
    computed: int
    homes: int


def correction_effect(
    town: Town, records: Records, plan: CorrectionPlan, ledger: Callable[[], Endpoint], now_s: int
) -> CorrectionEffect:
    """Compute the corrected months before and after. May raise `BillingError` or `ClientError`."""
    customers = customers_of(town, records)
    first = min(plan.tariffs)
    last = days_of(max(plan.tariffs))[-1]
    weights = read_weights(town.invoices)
    split = {month: set(weights_in(weights, month)) for month in plan.tariffs}
    homes = sorted(
        each.home
        for each in records.households()
        if (each.since or first) <= last
        and (each.until or last) >= first
        and not all(each.home in meters for meters in split.values())
    )
    most = MAX_DAILY_MONTHS if town.mode.has_daily_bills else MAX_SPLIT_MONTHS
    sample = set(homes[:: -(-len(homes) * len(plan.tariffs) // most) or 1])
    before = Counter[str]()
    after = Counter[str]()
    for first, tariff in plan.tariffs.items():
        if town.mode.has_daily_bills:
            billed = asyncio.run(
                _read_billed(town, records, ledger(), first, sample | split[first], now_s=now_s)
            )
            earlier = read_corrections(town.path)
            months = [with_corrections(town, billed, each) for each in (earlier, [*earlier, plan.correction])]
        else:
            stays = {each.home: customers.homes.get(each.home, each) for each in records.households()}
            values = read_split_month(town, records, first, stays)
            tariffs = (tariff, plan.correction.applied_to(tariff))
            months = [priced_split(town, customers, each, values, sample) for each in tariffs]
        before.update(month_totals(town, months[0], customers, sample))
        after.update(month_totals(town, months[1], customers, sample))
    changed = [
        HomeEffect(home=home, before_cents=before[home], after_cents=after[home])
        for home in sorted(before)
        if before[home] != after[home]
    ]
    return CorrectionEffect(changed=changed, computed=len(before), homes=len(homes))


async def _read_billed(
    town: Town, records: Records, ledger: Endpoint, first: date, homes: Collection[str], *, now_s: int
) -> Month:
    """Return a month with the days that are billed so far."""
    async with ledger.client(town.member("utility")) as utility:
        office = InvoiceRunContext(town, records, utility, utility.acting_as(town.member("bank")), now_s)
        # In a running month, days that are not opened yet must not be billed by the tariff.
        is_running = first == office.today.replace(day=1)
        found = await read_month(
            office, first, MorePrices(town.spot_prices), is_by_hand=is_running, invoiced=(), only=homes
        )
    month = found.month
    days = {month.day(each.period.slot_start_s) for each in month.billed}.union(*month.by_tariff.values())
    return replace(month, left_out=set(days_of(first)) - days) if is_running else month
