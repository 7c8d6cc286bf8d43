"""A member's months by the official split, from its own stored values: energy, cost and saving."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import date
from fractions import Fraction
from typing import Final

import msgspec
import numpy as np

from chaincode.metering.official_split import MILLI
from chaincode.metering.split_records import SplitBill
from market.billing.bills.key import BillingError
from market.billing.customers import Customers
from market.billing.invoicing.documents import invoices_of
from market.billing.invoicing.earlier_rounding import rounded_as_invoiced
from market.billing.invoicing.months import Month
from market.billing.invoicing.self_billing import self_billed
from market.billing.invoicing.shared_fees import FeeShares
from market.households.household import Household
from market.local_time import Ints, SlotCalendar, name_days
from market.meter_files.curves.quality import Quality
from market.meter_files.splits.points import PointDirection
from market.office.customers.lookup import customers_of
from market.office.invoice_runs.split_bills import SplitPricing, kept_tariff
from market.portal.context import Portal
from market.readings.split_months import OwnValues, SplitMonth, assign_month, month_slots, point_days
from market.storage.modes import split_months
from market.storage.records.points import UNKNOWN_MILLI_WH, PointKey, PointValues
from market.tariffs.errors import TariffError
from market.tariffs.invoice_lines import to_cents
from market.tariffs.tariff import Tariff
from market.users.stated_prices import COMMUNITY, StatedPrices

SHOWN_MONTHS: Final = 18
UNSTATED: Final = -1


class SharedFlow(msgspec.Struct, frozen=True, kw_only=True):
    """A month's energy in one direction.

    Fields
    ------
    shared_milli_wh : from the community, or to it
    rest_milli_wh : from the supplier, or to the buyer; None if the files lack the meter's own values
    has_factor : whether a participation factor is below 100 %, so that other communities may have of the rest
    """

    shared_milli_wh: int
    rest_milli_wh: int | None
    has_factor: bool


class SharedSaving(msgspec.Struct, frozen=True, kw_only=True):
    """A month compared with the same month outside the community; None where a price is not stated.

    Fields
    ------
    supplier_cents, buyer_cents : what the shared energy would have cost, and earned
    grid_cents : the reduction of the grid fee
    saved_cents : supplier + grid - buyer - the month's cost; it leaves out an unknown `grid_cents`
    """

    supplier_cents: int | None
    buyer_cents: int | None
    grid_cents: int | None
    saved_cents: int | None


class SharedMonth(msgspec.Struct, frozen=True, kw_only=True):
    """A member's month by the newest values.

    Fields
    ------
    received, given : None without a metering point of that direction
    provisional, missing : days with such values, as ranges
    provisional_days, missing_days : the same days one by one
    cost_cents : as an invoice has it, with fees and VAT; negative: income; None: the tariff has no price
    saving : None for staff and auditors, since it would tell the member's prices
    bill : as the ledger has it; None before the month is billed, and while the ledger is away
    has_changed : whether the next run corrects that bill
    """

    month: date
    received: SharedFlow | None
    given: SharedFlow | None
    provisional: list[str]
    missing: list[str]
    provisional_days: list[date]
    missing_days: list[date]
    cost_cents: int | None
    saving: SharedSaving | None
    bill: SplitBill | None
    has_changed: bool


def shared_months(
    portal: Portal, household: Household, bills: Mapping[date, SplitBill], own: Sequence[StatedPrices] | None
) -> Iterator[SharedMonth]:
    """Yield the months with values or a bill, the newest first; the saving needs the `own` prices."""
    town, records, home, calendar = portal.town, portal.records, household.home, portal.town.settings.calendar
    points = records.points_of(home)
    common = portal.accounts.prices.of(COMMUNITY)
    customers = stated = None
    with suppress(BillingError, TariffError):  # the treasurer's to mend; the energy is known all the same
        customers, stated = customers_of(town, records), town.stated_tariff()
    stay = customers.homes.get(home, household) if customers else household
    for first in split_months(town, records, portal.today())[::-1][:SHOWN_MONTHS]:
        start_s = month_slots(calendar, first).start
        bill = bills.get(first)
        stored = dict(records.point_values(start_s, {each.point for each in points}))
        month = assign_month(calendar, first, {home: stay}, {home: points}, stored.items())
        if bill is None and not any(each.quality.any() for each in month.values):
            continue
        cost_cents = digest = None
        if customers and stated:
            with suppress(BillingError, TariffError):
                tariff = kept_tariff(town, records.split_tariff(start_s), stated, first)
                statement, figures = SplitPricing(town, customers, tariff, month).price(home, month.values)
                if tariff.shared_fees:
                    figures = _fee_shares(portal, customers, tariff, first).added_to(home, figures)
                figures = rounded_as_invoiced(town.invoices, home, first, figures)
                taxed = self_billed(figures, customers.homes[home], customers.utility, first)
                figures = figures if isinstance(taxed, list) else taxed
                cost_cents, digest = figures.invoice.total_cents, statement.bill().digest
        provisional_days = _days(month, Quality.ESTIMATED)
        missing_days = _days(month, Quality.MISSING)
        yield SharedMonth(
            month=first,
            received=_flow(month, stored, PointDirection.CONSUMPTION),
            given=_flow(month, stored, PointDirection.GENERATION),
            provisional=name_days(provisional_days),
            missing=name_days(missing_days),
            provisional_days=provisional_days,
            missing_days=missing_days,
            cost_cents=cost_cents,
            saving=None if own is None else _saving(month, cost_cents, own, common),
            bill=bill,
            has_changed=bill is not None and digest not in (None, bill.digest),
        )


def _fee_shares(portal: Portal, customers: Customers, tariff: Tariff, first: date) -> FeeShares:
    days = {
        home: {day for each in points for day in point_days(first, each, customers.homes[home])}
        for home, points in portal.records.points().items()
        if home in customers.homes
    }
    erased = {home: invoices_of(portal.town.invoices, home) for home in portal.town.erased_homes()}
    return FeeShares.of(Month(first, tariff, (), member_days=days), customers.homes, erased)


def _days(month: SplitMonth, quality: Quality) -> list[date]:
    return sorted({day for each in month.values for day in each.days_of(quality, month.calendar)})


def _flow(
    month: SplitMonth, stored: Mapping[PointKey, PointValues], way: PointDirection
) -> SharedFlow | None:
    slots = month_slots(month.calendar, month.first)

    def rows(own: OwnValues) -> Ints:
        values = stored.get(own.point.key) or PointValues.blank(len(slots))
        whole = np.array([values.shared_milli_wh, values.measured_milli_wh, values.participating_milli_wh])
        return whole[:, slots.index(own.slots.start) + np.flatnonzero(own.quality)]

    if not (found := [rows(each) for each in month.values if each.point.direction is way]):
        return None
    shared, measured, participating = np.hstack(found)
    return SharedFlow(
        shared_milli_wh=int(shared.sum()),
        rest_milli_wh=None if UNKNOWN_MILLI_WH in measured else max(int((measured - shared).sum()), 0),
        has_factor=bool(participating.sum() < 0.995 * measured.sum()),
    )


def _saving(
    month: SplitMonth, cost_cents: int | None, own: Sequence[StatedPrices], common: Sequence[StatedPrices]
) -> SharedSaving:
    calendar = month.calendar
    slots = month_slots(month.calendar, month.first)
    received = month.sums(PointDirection.CONSUMPTION)
    given = month.sums(PointDirection.GENERATION)
    own_grid, common_grid = (_by_slot(each, "grid", calendar, slots) for each in (own, common))
    supplier = _worth_cents(received, _by_slot(own, "supplier", calendar, slots))
    buyer = _worth_cents(given, _by_slot(own, "buyer", calendar, slots))
    grid = _worth_cents(received, np.where(own_grid == UNSTATED, common_grid, own_grid))
    saved = None
    if supplier is not None and buyer is not None and cost_cents is not None:
        saved = supplier + (grid or 0) - buyer - cost_cents
    return SharedSaving(supplier_cents=supplier, buyer_cents=buyer, grid_cents=grid, saved_cents=saved)


def _by_slot(rows: Sequence[StatedPrices], field: str, calendar: SlotCalendar, slots: range) -> Ints:
    """Return one of the stated prices in each slot, or `UNSTATED`."""
    prices = (None, *(getattr(each, f"{field}_nano_per_wh") for each in rows))
    starts_s = [calendar.slots_of(each.since).start for each in rows]
    in_force = np.searchsorted(starts_s, np.arange(slots.start, slots.stop, slots.step), side="right")
    return np.array([UNSTATED if each is None else each for each in prices], dtype=np.int64)[in_force]


def _worth_cents(milli_wh: Ints, nano_per_wh: Ints) -> int | None:
    """Return what some energy is worth; None if any of it has no price."""
    if milli_wh[nano_per_wh == UNSTATED].any():
        return None
    worth = sum(
        price * int(milli_wh[nano_per_wh == price].sum()) for price in np.unique(nano_per_wh).tolist()
    )
    return to_cents(Fraction(worth, MILLI))
