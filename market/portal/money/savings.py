"""A home's saving from the community, in 1e-9 of the currency; negative for a loss.

Fixed and peak charges are left out. VAT stands apart, in `vat_nano`.
"""

from collections import defaultdict
from collections.abc import Sequence
from datetime import date
from enum import Enum, auto
from functools import cache, lru_cache
from itertools import groupby
from typing import Any

import msgspec
import numpy as np
from msgspec.structs import replace

from market.agents.saving import day_of, extra_wear_nano, steering_nano
from market.agents.store import MemoryStore, Store
from market.billing.invoicing.home_month import delivered_of
from market.billing.invoicing.neighbour_energy import NeighbourEnergy
from market.households.household import Household
from market.households.readings import Source
from market.office.customers.own_prices import HomePrices
from market.portal.context import Portal
from market.portal.gain import Gain
from market.portal.money.corrected_days import Corrections, at_corrected_prices, corrections_of
from market.portal.money.home_bills import (
    Recomputed,
    earned_by_day,
    recompute_bills,
    trading_results,
    vat_rates,
)
from market.portal.money.trading_result import gains_by_trading_nano, gains_on_tariff_nano, net_purses_nano
from market.read_model.records import BillRecord
from market.tariffs.invoice_share import VatRates
from market.tariffs.tariff import SlotPrices


class Saved(msgspec.Struct, frozen=True, kw_only=True):
    """A saving and its parts.

    Fields
    ------
    saved_nano : beside the home alone with the same devices and forecasts; the sum of the next four
    rebate_nano : as on its bills
    trades_nano : what trades have gained beside the tariff; private ones count if their price is known
    devices_nano : estimate of what devices gained at the tariff by running otherwise, battery wear included
    earned_nano : by services to the grid, less penalties; what devices cost for them is in `devices_nano`
    vat_nano, devices_vat_nano : the VAT that the home saves besides, and the devices' part of it
    trading_gain_nano : what trades have gained against not trading; a part of the rebate and `trades_nano`
    charge_nano, wear_nano : the costs of undelivered trades and of extra battery wear, included above
    neighbours : the energy from and to neighbours, with its prices
    """

    saved_nano: int
    rebate_nano: int
    trades_nano: int
    devices_nano: int
    earned_nano: int = 0
    vat_nano: int = 0
    devices_vat_nano: int = 0
    trading_gain_nano: int = 0
    charge_nano: int = msgspec.field(default=0, name="unkept_nano")
    wear_nano: int = 0
    neighbours: NeighbourEnergy = NeighbourEnergy()

    def as_gain(self) -> Gain:
        """Return the saving with VAT, and its parts without."""
        return Gain(
            total_nano=self.saved_nano + self.vat_nano,
            trading_nano=self.trading_gain_nano,
            devices_nano=self.devices_nano,
            devices_vat_nano=self.devices_vat_nano,
            charge_nano=self.charge_nano,
            wear_nano=self.wear_nano,
            earned_nano=self.earned_nano,
            neighbours=self.neighbours,
        )


class SavedDay(Saved, frozen=True, kw_only=True):
    """The saving of a billed day."""

    day: date


class SavedMonth(Saved, frozen=True, kw_only=True):
    """The saving of a month's billed days; `month` is its first day."""

    month: date
    days: list[SavedDay]


class Savings(Saved, frozen=True, kw_only=True):
    """The saving since a home has joined, and its months, the latest first.

    Fields
    ------
    corrected : days that are left out while their bills are being corrected
    """

    months: list[SavedMonth]
    corrected: list[date]


class _Unknown(Enum):
    """Why a billed day has no saving yet."""

    BEING_CORRECTED = auto()
    BEING_ESTIMATED = auto()
    """The saving would still lack the cost of steering."""


def savings_of(portal: Portal, household: Household, first_s: int, end_s: int) -> Savings | None:
    """Return a home's estimated savings by day and month, for the billed days that begin in a time range.

    None without a bill, and for a home with its own agent: the utility does not know its devices.
    """
    bills = portal.views.bills(portal.town.party(household.home), first_s, end_s)
    if not bills or not household.is_hosted:
        return None
    by_month = defaultdict[date, list[SavedDay]](list)
    corrected = []
    earned_nano = earned_by_day(portal, household, first_s, end_s)  # may be paid days after the bill
    for month, of_month in groupby(bills, lambda bill: _day_of(portal, bill).replace(day=1)):
        rates = vat_rates(portal, household, month)
        for bill, saved in _saved_days(portal, household, list(of_month), rates).items():
            if saved is _Unknown.BEING_CORRECTED:
                corrected.append(_day_of(portal, bill))
            elif isinstance(saved, SavedDay):
                by_month[month].append(_with_services(saved, earned_nano[saved.day], rates))
    if not (by_month or corrected):
        return None
    months = [SavedMonth(month=month, days=days, **_sums(days)) for month, days in by_month.items()]
    return Savings(months=months[::-1], corrected=corrected, **_sums(months))


def saved_in(portal: Portal, household: Household, first: date, end: date) -> Saved | None:
    """Return the saving over a range of days; None unless it is known for all their bills."""
    found = savings_of(portal, household, portal.slots_of(first).start, portal.slots_of(end).start)
    return None if found is None or found.corrected else found


def gain_in(portal: Portal, household: Household, first: date, end: date) -> Gain | None:
    """Return the gain of the billed days in a range within one month; None while one is being corrected."""
    first_s, end_s = (portal.slots_of(day).start for day in (first, end))
    earned_nano = earned_by_day(portal, household, first_s, end_s)
    rates = vat_rates(portal, household, first)
    days = []
    bills = portal.views.bills(portal.town.party(household.home), first_s, end_s)
    for bill, found in _saved_days(portal, household, bills, rates).items():
        if found is _Unknown.BEING_CORRECTED:
            return None
        if found is _Unknown.BEING_ESTIMATED:
            continue
        saved = _with_services(found, earned_nano[found.day], rates)
        results = trading_results(portal, household.home, bill, rates).values()
        days.append(
            replace(
                saved.as_gain(),
                trading_nano=sum(each.gain_nano for each in results) if results else None,
                devices_nano=saved.devices_nano if household.is_hosted else None,
            )
        )
    return Gain.summed(days)


def _with_services(saved: SavedDay, earned_nano: int, rates: VatRates) -> SavedDay:
    return replace(
        saved,
        saved_nano=saved.saved_nano + earned_nano,
        earned_nano=earned_nano,
        vat_nano=saved.vat_nano + rates.on_services(earned_nano),
    )


def _day_of(portal: Portal, bill: BillRecord) -> date:
    return portal.local(bill.slot_start_s).date()


@lru_cache(32_000)  # a month of 1,000 homes
def _remembered(
    _portal: Portal,
    _household: Household,
    _bill: BillRecord,
    _rates: VatRates,
    _corrections: Corrections,
    _own: HomePrices,
) -> list[SavedDay]:
    """Return the cache's place for a bill's saving, which is empty until that is known."""
    return []


def _saved_days(
    portal: Portal, household: Household, bills: Sequence[BillRecord], rates: VatRates
) -> dict[BillRecord, SavedDay | _Unknown]:
    """Return the savings of some bills of a month. Those that the cache lacks are read together."""
    own = portal.own_prices(household.home)
    corrections = {bill: corrections_of(portal, bill) for bill in bills}
    places = {bill: _remembered(portal, household, bill, rates, corrections[bill], own) for bill in bills}
    unknown = {}
    if lacking := [bill for bill, place in places.items() if not place]:
        readings = _readings_of(portal, household, lacking)
        finished_days = cache(lambda: portal.records.community_days(lacking[0].slot_start_s))
        for bill, found in zip(lacking, recompute_bills(portal, household.home, lacking), strict=True):
            day = _day_of(portal, bill)
            if found is None:
                unknown[bill] = _Unknown.BEING_CORRECTED
            elif (
                found.basis.period.by_meter
                and _lacks_estimate(household, readings, portal.slots_of(day))
                and max(finished_days(), default=0) < bill.slot_start_s
            ):
                unknown[bill] = _Unknown.BEING_ESTIMATED
            else:
                slots = at_corrected_prices(portal, household.home, bill, found.slots, corrections[bill])
                invoiced = found._replace(slots=slots)
                saved = _saved_on(household, day, portal.slots_of(day), invoiced, readings, rates)
                trading_nano = sum(gains_by_trading_nano(*found.basis, found.slots).values())
                places[bill].append(replace(saved, trading_gain_nano=trading_nano))
    return {bill: unknown.get(bill) or place[0] for bill, place in places.items()}


def _readings_of(portal: Portal, household: Household, bills: Sequence[BillRecord]) -> Store:
    """Return the home's telemetry on the days of some bills, and their simulations without the community."""
    store = MemoryStore()
    span = bills[0].slot_start_s, bills[-1].slot_start_s + 1
    for source in (Source.ALONE, Source.LIVE) if household.is_hosted or household.battery else ():
        for start_s, found in portal.records.readings(*span, source=source, home=household.home).items():
            store.put_readings(start_s, found, source=source)
    return store


def _lacks_estimate(household: Household, readings: Store, slots: range) -> bool:
    """Tell whether a day can be simulated alone, but is not. The community's totals are stored after that."""
    if not (household.is_hosted and household.is_flexible) or day_of(
        household, readings, slots, Source.ALONE
    ):
        return False
    return day_of(household, readings, slots, Source.LIVE) is not None


def _saved_on(
    household: Household, day: date, starts: range, found: Recomputed, readings: Store, rates: VatRates
) -> SavedDay:
    slots, basis, _ = found
    buy, sell = slots.shortfall_nano_per_wh, slots.surplus_nano_per_wh
    by_slot_nano = gains_on_tariff_nano(basis.period, slots)
    on_bill_nano = int(by_slot_nano.sum())
    rebate_nano = int(slots.rebate_nano.sum())
    devices_nano, devices_gross_nano = (
        steering_nano(household, readings, starts, *prices) if household.is_hosted else 0
        for prices in ((buy, sell), rates.gross(buy, sell))
    )
    # Purses, the return of their price, and charges bear no VAT.
    taxed_nano = by_slot_nano + net_purses_nano(slots) + slots.charge_nano - slots.compensation_nano
    energy_vat_nano = rates.on(taxed_nano, slots.metered_wh)
    return SavedDay(
        day=day,
        saved_nano=on_bill_nano + devices_nano,
        rebate_nano=rebate_nano,
        trades_nano=on_bill_nano - rebate_nano,
        devices_nano=devices_nano,
        vat_nano=energy_vat_nano + devices_gross_nano - devices_nano,
        devices_vat_nano=devices_gross_nano - devices_nano,
        charge_nano=int(slots.charge_nano.sum()),
        wear_nano=extra_wear_nano(household, readings, starts),
        neighbours=_neighbour_energy(found, starts, rates),
    )


def _neighbour_energy(found: Recomputed, starts: range, rates: VatRates) -> NeighbourEnergy:
    slots, basis, _ = found
    prices = SlotPrices(slots.shortfall_nano_per_wh, slots.fee_nano_per_wh, slots.surplus_nano_per_wh)
    by_meter = np.full(len(starts), bool(basis.period.by_meter))
    delivered, _ = delivered_of(slots, prices, np.array(starts), slot_s=starts.step, by_meter=by_meter)
    return NeighbourEnergy.of(delivered, prices, rates)


def _sums(parts: list[SavedDay] | list[SavedMonth]) -> dict[str, Any]:
    names = [name for name in Saved.__struct_fields__ if name != "neighbours"]
    amounts = {name: sum(getattr(each, name) for each in parts) for name in names}
    return {**amounts, "neighbours": NeighbourEnergy.summed([each.neighbours for each in parts])}
