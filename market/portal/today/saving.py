"""The cost and the rebate of a home's last billed day; energy in whole Wh, money in 1e-9 of the currency."""

from datetime import date, timedelta
from itertools import zip_longest
from typing import Final
from weakref import WeakKeyDictionary

from chaincode.metering.billing import Prices
from market.households.household import Household
from market.households.readings import Source
from market.portal.context import Portal
from market.portal.money.home_bills import DayBill, day_bill, earned_by_day, vat_rates
from market.portal.money.savings import gain_in, saved_in
from market.portal.today.co2 import avoided_g
from market.portal.today.figures import Saving
from market.read_model.records import BillRecord

LATEST_BILL_DAYS: Final = 7
"""Maximum age of the bill whose saving is shown, days."""


def saving_of(portal: Portal, household: Household, today: date) -> Saving | None:
    """Return the cost, rebate and saving of a home's last billed day; None if it is over a week old."""
    party = portal.town.party(household.home)
    first, end = (portal.slots_of(today - timedelta(days=days)).start for days in (LATEST_BILL_DAYS, 0))
    bill = portal.views.last_bill(party, first, end)
    if bill is None:
        return None
    month = portal.local(bill.slot_start_s).date().replace(day=1)
    month_s = portal.slots_of(month).start
    bills = portal.views.bills(party, month_s, bill.end_s)
    earned_nano = earned_by_day(portal, household, month_s, bill.end_s)
    known = _SAVINGS.setdefault(portal, {})
    basis = (
        bills,
        earned_nano,
        household,
        portal.own_prices(household.home).tariff,
        portal.town.settings,
        vat_rates(portal, household, month),
    )
    if party in known and known[party][0] == basis:
        return known[party][1]
    saving = _saving_by(portal, household, bill)
    if saving is not None and saving.gain and saving.month_gain:  # or else a bill is not final yet
        known[party] = basis, saving
    return saving


_SAVINGS: Final = WeakKeyDictionary[Portal, dict[str, tuple[object, Saving]]]()
"""A cache of each home's saving with its inputs: it changes daily, and is half of a page's work."""


def _saving_by(portal: Portal, household: Household, bill: BillRecord) -> Saving | None:
    party = bill.party_id
    day = portal.local(bill.slot_start_s).date()
    slots = portal.slots_of(day)
    statements = portal.records.statements(slots.start, slots.start + 1, home=household.home)
    billed = day_bill(portal, household, day)
    if not statements or billed is None:
        return None
    trades = portal.views.trades(party, slots)
    prices = portal.own_prices(household.home).prices(slots)
    utility = prices.utility.tolist()
    feed_in = prices.feed_in.tolist()
    [statement] = statements
    readings_wh = zip_longest(statement.metered_wh, statement.private_wh, fillvalue=0)
    alone = [
        Prices(buy, sell, sell, 0).tariff_nano(metered_wh - private_wh)
        for (metered_wh, private_wh), buy, sell in zip(readings_wh, utility, feed_in, strict=True)
    ]
    bought_wh = sold_wh = less_nano = more_nano = 0
    for traded in (trades.session, trades.orders):
        for energy_wh, nano, buy, sell in zip(
            traded.energy_wh, traded.paid_nano, utility, feed_in, strict=True
        ):
            if energy_wh > 0:
                bought_wh, less_nano = bought_wh + energy_wh, less_nano + energy_wh * buy - nano
            else:
                sold_wh, more_nano = sold_wh - energy_wh, more_nano + energy_wh * sell - nano
    end = day + timedelta(days=1)
    saved = saved_in(portal, household, day, end)
    return Saving(
        day=day,
        paid_nano=billed.total_nano,
        alone_nano=sum(alone),
        tariff_nano=billed.tariff_nano,
        rebate_nano=billed.rebate_nano,
        bought_wh=bought_wh,
        sold_wh=sold_wh,
        bought_less_nano=less_nano,
        sold_more_nano=more_nano,
        co2_avoided_g=_co2_avoided_g(portal, household, billed),
        saved_nano=None if saved is None else saved.saved_nano,
        devices_nano=None if saved is None else saved.devices_nano,
        services_nano=billed.services_nano,
        on_invoice=billed.on_invoice,
        saved_vat_nano=0 if saved is None else saved.vat_nano,
        private=billed.private,
        trading_gain_nano=billed.trading_gain_nano,
        gain=gain_in(portal, household, day, end),
        month_gain=gain_in(portal, household, day.replace(day=1), end),
    )


def _co2_avoided_g(portal: Portal, household: Household, bill: DayBill) -> int | None:
    grid_g_per_kwh = portal.town.settings.co2_g_per_kwh
    if grid_g_per_kwh is None:
        return None
    start_s = portal.slots_of(bill.day).start
    found = portal.records.readings(start_s, start_s + 1, source=Source.LIVE, home=household.home)
    sun_wh = sum(found[start_s][household.home].sun_wh) if found else 0
    return avoided_g(bill, sun_wh=sun_wh, grid_g_per_kwh=grid_g_per_kwh)
