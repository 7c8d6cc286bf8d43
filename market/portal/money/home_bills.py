"""Break a home's bills down by month, day and slot, with the energy and cost of each line.

Energy is in whole Wh, positive: bought; money in 1e-9 of the currency (nano), positive: paid. All but
`on_invoice` is without VAT and fixed charges.
"""

from array import array
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import date, timedelta
from enum import StrEnum
from functools import lru_cache, wraps
from typing import Concatenate, Final, NamedTuple, ParamSpec, TypeVar

import msgspec
import numpy as np
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering.records import Trades
from chaincode.services.records import PROOF_S
from market.billing.bills.itemised import ItemisedBills, itemised_bills
from market.billing.bills.key import BillingError
from market.billing.bills.own_bills import at_own_prices
from market.billing.bills.statement import Statement
from market.billing.invoicing.home_month import delivered_of, with_registers
from market.billing.invoicing.self_billing import vat_status
from market.billing.invoicing.trade_figures import TradeTotals, traded_energy_wh
from market.households.household import Household
from market.local_time import Ints
from market.office.customers.lookup import customer_of
from market.office.customers.own_prices import HomePrices
from market.portal.context import Portal
from market.portal.money.corrected_days import (
    Corrections,
    at_corrected_prices,
    corrected_prices,
    corrections_of,
)
from market.portal.money.trading_result import (
    TradingResult,
    gains_by_trading_nano,
    private_part,
    results_with_vat,
)
from market.read_model.records import AccountMovement, BillBasis, BillRecord, Fact, MovementKind
from market.tariffs.invoice_share import InvoiceShare, VatRates, invoice_share
from market.tariffs.private_energy import PrivateSlot, PrivateTotals, Shortfall
from market.tariffs.tariff import NoPrice
from wattloom import DAY_S

P = ParamSpec("P")
T = TypeVar("T")
_OfBill = Callable[Concatenate[Portal, str, P], T]


class TradeKind(StrEnum):
    """The way in which energy was traded."""

    AGREED = "agreed"
    """With neighbours, before delivery."""
    SHARED = "shared"
    """With neighbours, shared from the surplus after delivery."""
    PRIVATE = "private"
    """A private trade with one neighbour. It was paid from a purse, so the bill charges only the fee."""
    UTILITY = "utility"
    CHARGED = "unkept"
    """Money only: the charge for trades that were not delivered. JSON and CSV keep the released word."""
    COMPENSATED = "compensated"
    """Money only: what the home gets from those that missed their trades."""
    REVERSED = "reversed"
    """Money only: the refund of private trades that were not delivered."""


ADJUSTING: Final = (TradeKind.CHARGED, TradeKind.COMPENSATED)
"""The kinds that pages show together, as the trade adjustment."""


class BillLine(msgspec.Struct, frozen=True, kw_only=True):
    """One line of a bill; `private_nano_per_wh` is the price paid from purses, if it is known."""

    way: TradeKind
    energy_wh: int
    amount_nano: int
    private_nano_per_wh: int | None = None

    @property
    def nano_per_wh(self) -> int:
        """The mean price; zero in a line of money alone."""
        return round(self.amount_nano / self.energy_wh) if self.energy_wh else 0


class BillSlot(msgspec.Struct, frozen=True, kw_only=True):
    """A home's purchases and sales in a slot."""

    start_s: int
    lines: list[BillLine]


class DayBill(msgspec.Struct, frozen=True, kw_only=True):
    """A day's bill.

    Fields
    ------
    version : from 1; a correction makes a new one
    quality : who vouches for the reading: stated (the utility), measured, or signed (by the meter)
    billed, paid : where it stands on the ledger, and where money moved last
    lines : the sums of all slots; empty while the bill is being corrected
    tariff_nano, rebate_nano : the utility's price of the metered energy, and what sharing takes off that;
        None while the bill is being corrected
    services_nano : what the day's services to the grid cost, beside the total; negative: they have earned
    is_estimated : whether its reading is an estimate, in whole or in part
    takes_part : False for a day that the home has lost by a move
    on_invoice : what the day adds to the invoice; None while the bill is being corrected
    private : its private trades, which purses have paid for beside the total; None if it has none
    unused, undelivered : why the bill counts less than the home has bought, or sold, in private
    from_other_utilities_wh, to_other_utilities_wh : the part of the shared energy that came from, or went to,
        the homes of other utilities in a joint community
    trading_gain_nano : the estimated gain of its trades against not trading; negative: a loss. None if it has
        no trade with a known price
    trades : the energy that was agreed, missed, covered and delivered; None without trades
    two_way_wh : energy that is billed both as import and as export; only `on_invoice` includes its cost
    has_corrected_price : whether the amounts follow a price that was corrected after the ledger's bill
    """

    day: date
    total_nano: int
    tariff_nano: int | None
    rebate_nano: int | None
    version: int
    quality: str
    billed: Fact
    paid: Fact | None
    lines: list[BillLine]
    slots: list[BillSlot]
    services_nano: int = 0
    is_estimated: bool = False
    takes_part: bool = True
    on_invoice: InvoiceShare | None = None
    private: PrivateTotals | None = None
    from_other_utilities_wh: int = 0
    to_other_utilities_wh: int = 0
    unused: Shortfall | None = None
    undelivered: Shortfall | None = None
    trading_gain_nano: int | None = None
    trades: TradeTotals | None = None
    two_way_wh: int = 0
    has_corrected_price: bool = False


class DayTotal(msgspec.Struct, frozen=True, kw_only=True):
    """A day's cost, and whether its reading is an estimate, or signed by the meter.

    `on_invoice_nano` is what it adds to the invoice, with VAT; only a `MonthWithRebate` has it.
    """

    day: date
    total_nano: int
    is_estimated: bool = False
    on_invoice_nano: int | None = None
    is_signed: bool = False


class MonthBill(msgspec.Struct, frozen=True, kw_only=True):
    """The billed days of a month; `month` is its first day.

    On the Money page, `on_invoice_nano` is its total with VAT and fixed charges, unless a bill is being
    corrected. If `is_invoiced`, that is the invoice's own figure.
    """

    month: date
    days: list[DayTotal]
    on_invoice_nano: int | None = None
    is_invoiced: bool = False

    @property
    def total_nano(self) -> int:
        """The total of the month's days."""
        return sum(each.total_nano for each in self.days)


class MonthWithRebate(MonthBill, frozen=True, kw_only=True):
    """A month with the rebate that its total includes; None while a bill is being corrected.

    `services_nano` is what its services to the grid cost, beside the total; negative: they have earned.
    `on_invoice` is what its billed days add to the invoice; None while a bill is being corrected.
    `trading_gain_nano` is the sum of its bills' figures. It `awaits_correction` if prices, readings or terms
    have changed since its invoice.
    """

    rebate_nano: int | None
    services_nano: int = 0
    on_invoice: InvoiceShare | None = None
    trading_gain_nano: int | None = None
    awaits_correction: bool = False


class Recomputed(NamedTuple):
    """A bill's energy and money per slot, and the period and sums from which they follow.

    The `slots` are at the home's own prices, which add `own_tariff_nano` to the ledger's amounts.
    """

    slots: ItemisedBills
    basis: BillBasis
    own_tariff_nano: Ints


class _BillSums(NamedTuple):
    amount_nano: int
    rebate_nano: int


class _NotKnown(Exception):
    """A home's statement does not match its bill: one of them is being corrected."""


def _cached(size: int) -> Callable[[_OfBill[P, T]], _OfBill[P, T]]:
    """Cache a function of a home's bill. A correction is another bill, and a new tariff has other prices."""

    def decorate(function: _OfBill[P, T]) -> _OfBill[P, T]:
        @lru_cache(size)
        def by_prices(_own: HomePrices, portal: Portal, home: str, /, *args: P.args, **kwargs: P.kwargs) -> T:
            return function(portal, home, *args, **kwargs)

        @wraps(function)
        def look_up(portal: Portal, home: str, /, *args: P.args, **kwargs: P.kwargs) -> T:
            return by_prices(portal.own_prices(home), portal, home, *args, **kwargs)  # type: ignore[arg-type]

        return look_up

    return decorate


def shown_nano(billed: DayTotal | MonthBill) -> int:
    """Return the amount that a day or month adds to the invoice, or its bills' total if that is unknown."""
    return billed.total_nano if billed.on_invoice_nano is None else billed.on_invoice_nano


def month_end(month: date) -> date:
    """Return the first day of the next month."""
    return (month.replace(day=1) + timedelta(days=31)).replace(day=1)


def day_bill(portal: Portal, household: Household, day: date) -> DayBill | None:
    """Return the bill of a day; None if there is none."""
    starts = portal.slots_of(day)
    bills = portal.views.bills(portal.town.party(household.home), starts.start, starts.start + 1)
    if not bills:
        return None
    [bill] = bills
    corrections = corrections_of(portal, bill)
    try:
        figures, by_meter = _figures(portal, household.home, bill, corrections)
    except _NotKnown:
        slots, tariff_nano, rebate_nano, private = [], None, None, None
        joint_wh = np.zeros(0, dtype=np.int64)
        trades = None
    else:
        trades = TradeTotals.of(traded_energy_wh(figures))
        joint_wh = figures.joint_wh
        private = figures.private_slots(np.array(starts))
        slots = _slots(figures, starts, private, by_meter=by_meter)
        tariff_nano = int(figures.tariff_nano.sum())
        rebate_nano = int(figures.rebate_nano.sum())
    earned_nano = earned_by_day(portal, household, starts.start, starts.stop)[day]
    statements = portal.records.statements(starts.start, starts.stop, home=household.home)
    return DayBill(
        day=day,
        has_corrected_price=bool(corrections),
        total_nano=_amount_nano(portal, household.home, bill)
        + sum(portal.views.firm_trades(portal.town.party(household.home), starts).paid_nano),
        tariff_nano=tariff_nano,
        rebate_nano=rebate_nano,
        version=bill.version,
        quality=bill.quality,
        billed=bill.billed,
        paid=bill.paid,
        lines=sum_up(line for slot in slots for line in slot.lines),
        slots=slots,
        services_nano=-earned_nano,
        is_estimated=any(statement.estimated for statement in statements),
        two_way_wh=sum(sum(statement.two_way_wh or ()) for statement in statements),
        takes_part=household.takes_part(day),
        on_invoice=share_of(portal, household, bill, vat_rates(portal, household, day), earned_nano),
        private=PrivateTotals.of(private) if private else None,
        trades=trades,
        unused=Shortfall.of(private or (), is_purchase=True),
        undelivered=Shortfall.of(private or (), is_purchase=False),
        from_other_utilities_wh=int(joint_wh.clip(min=0).sum()),
        to_other_utilities_wh=-int(joint_wh.clip(max=0).sum()),
        trading_gain_nano=trading_gain_nano(portal, household.home, bills),
    )


def trading_gain_nano(portal: Portal, home: str, bills: Iterable[BillRecord]) -> int | None:
    """Return what trading gained on some bills; None without trades, or while one is being corrected."""
    try:
        gains_nano = [nano for bill in bills for nano in _trading_gains_nano(portal, home, bill).values()]
    except _NotKnown:
        return None
    return sum(gains_nano) if gains_nano else None


def trading_gains_nano(portal: Portal, home: str, bill: BillRecord) -> Mapping[int, int]:
    """Return what trading gained in each slot with a trade; nothing while the bill is being corrected."""
    try:
        return _trading_gains_nano(portal, home, bill)
    except _NotKnown:
        return {}


@_cached(32_000)  # as for rebates
def _trading_gains_nano(portal: Portal, home: str, bill: BillRecord) -> Mapping[int, int]:
    figures, _ = _figures(portal, home, bill)
    if (basis := portal.views.basis(bill)) is None:
        raise _NotKnown
    return gains_by_trading_nano(basis.period, basis.sums, figures)


def trading_results(
    portal: Portal, home: str, bill: BillRecord, rates: VatRates
) -> Mapping[int, TradingResult]:
    """Return the result with VAT of each slot with a trade; nothing while the bill is being corrected."""
    try:
        return _trading_results(portal, home, bill, rates)
    except _NotKnown:
        return {}


@_cached(8_000)  # a week of 1,000 homes
def _trading_results(
    portal: Portal, home: str, bill: BillRecord, rates: VatRates
) -> Mapping[int, TradingResult]:
    if not (gains_nano := _trading_gains_nano(portal, home, bill)):
        return {}
    starts = portal.slots_of(portal.local(bill.slot_start_s).date())
    firm_wh = _firm_wh(portal, bill.party_id, starts)
    return results_with_vat(starts, _figures(portal, home, bill)[0], firm_wh, gains_nano, rates)


def trade_totals(portal: Portal, home: str, bill: BillRecord) -> TradeTotals | None:
    """Return a bill's traded energy; None without trades, or while it is being corrected."""
    try:
        return _trade_totals(portal, home, bill)
    except _NotKnown:
        return None


@lru_cache(8_000)  # as for results
def _trade_totals(portal: Portal, home: str, bill: BillRecord) -> TradeTotals | None:
    return TradeTotals.of(traded_energy_wh(_figures(portal, home, bill)[0]))


def _firm_wh(portal: Portal, party_id: str, starts: range) -> list[int]:
    """Return what a home's firm trades have bought from neighbours in each slot; negative: sold."""
    firm = portal.views.firm_trades(party_id, starts)
    from_utility_wh = firm.grid_wh or [0] * len(starts)
    return [all_wh - grid_wh for all_wh, grid_wh in zip(firm.energy_wh, from_utility_wh, strict=True)]


def private_slots_in(portal: Portal, home: str, delivery: range) -> list[PrivateSlot]:
    """Return the slots with private trades that a home's bills have during some seconds."""
    first_s = portal.slots_of(portal.local(delivery.start).date()).start
    slot_s = portal.town.settings.slot_s
    found = list[PrivateSlot]()
    for bill in portal.views.bills(portal.town.party(home), first_s, delivery.stop):
        starts = range(bill.slot_start_s, bill.end_s, slot_s)
        figures = slot_figures(portal, home, bill)
        if figures and (slots := figures.private_slots(np.array(starts))):
            firm_wh = _firm_wh(portal, bill.party_id, starts)
            for slot in slots:
                place = starts.index(slot.start_s)
                found.append(slot if private_part(figures, place) else slot._replace(firm_wh=firm_wh[place]))
    return [each for each in found if delivery.start - slot_s < each.start_s < delivery.stop]


def event_start_s(paid: AccountMovement) -> int:
    """Return when the grid's event began for which a service was paid."""
    return int(paid.subject.rpartition("/")[2])


def earned_by_day(portal: Portal, household: Household, first_s: int, end_s: int) -> Counter[date]:
    """Return a home's earnings less penalties from the events that begin in a time range, by day."""
    earned_nano = Counter[date]()
    paid_by_s = end_s + DAY_S + PROOF_S
    for movement in portal.views.movements(
        portal.town.party(household.home), first_s, paid_by_s, MovementKind.SERVICES
    ):
        if first_s <= (at_s := event_start_s(movement)) < end_s:
            earned_nano[portal.local(at_s).date()] += movement.amount_nano
    return earned_nano


def month_bills(portal: Portal, household: Household, first: date, end: date) -> list[MonthBill]:
    """Return the ledger's amounts for the billed days in a range of months, by month."""
    from_s, until_s = (portal.slots_of(day).start for day in (first, end))
    bills = portal.views.bills(portal.town.party(household.home), from_s, until_s)
    if not bills:
        return []
    starts = range(bills[0].slot_start_s, bills[-1].end_s, portal.town.settings.slot_s)
    paid_nano = portal.views.firm_trades(portal.town.party(household.home), starts).paid_nano.values
    months: dict[date, list[DayTotal]] = defaultdict(list)
    estimated = _estimated(portal, household, starts)
    for bill in bills:
        day = portal.local(bill.slot_start_s).date()
        slots = slice(*((at_s - starts.start) // starts.step for at_s in (bill.slot_start_s, bill.end_s)))
        total_nano = bill.amount_nano + sum(paid_nano[slots])
        if total_nano or household.takes_part(day):
            total = DayTotal(
                day=day,
                total_nano=total_nano,
                is_estimated=bill.slot_start_s in estimated,
                is_signed=bill.quality == "signed",
            )
            months[day.replace(day=1)].append(total)
    return [MonthBill(month=month, days=days) for month, days in months.items()]


def _estimated(portal: Portal, household: Household, starts: range) -> set[int]:
    """Return the start times of the days whose bills are based on estimates."""
    statements = portal.records.statements(starts.start, starts.stop, home=household.home)
    return {each.slot_start_s for each in statements if each.estimated}


def with_rebate(portal: Portal, household: Household, month: MonthBill) -> MonthWithRebate:
    """Return a month at the home's own prices, with rebates, services, and what it adds to the invoice."""
    from_s, until_s = (portal.slots_of(day).start for day in (month.month, month_end(month.month)))
    bills = portal.views.bills(portal.town.party(household.home), from_s, until_s)
    try:
        rebates = (_sums(portal, household.home, bill, corrections_of(portal, bill)) for bill in bills)
        rebate_nano = sum(each.rebate_nano for each in rebates)
    except _NotKnown:
        rebate_nano = None
    earned_nano = earned_by_day(portal, household, from_s, until_s)
    rates = vat_rates(portal, household, month.month)
    by_day = {portal.local(bill.slot_start_s).date(): bill for bill in bills}
    found = (
        share_of(portal, household, by_day[each.day], rates, earned_nano[each.day]) for each in month.days
    )
    shares = list(filter(None, found))
    days = []
    for each in month.days:
        bill = by_day[each.day]
        added_nano = _amount_nano(portal, household.home, bill) - bill.amount_nano
        days.append(replace(each, total_nano=each.total_nano + added_nano))
    on_invoice = None
    if len(shares) == len(days):
        days = [replace(day, on_invoice_nano=each.total_nano) for day, each in zip(days, shares, strict=True)]
        on_invoice = InvoiceShare.summed(shares)
    return MonthWithRebate(
        month=month.month,
        days=days,
        rebate_nano=rebate_nano,
        services_nano=-earned_nano.total(),
        on_invoice=on_invoice,
        on_invoice_nano=None if on_invoice is None else on_invoice.total_nano,
        trading_gain_nano=trading_gain_nano(portal, household.home, bills),
    )


def vat_rates(portal: Portal, household: Household, day: date) -> VatRates:
    """Return the VAT rates of a home's invoice for a day."""
    try:
        customer = customer_of(portal.town, portal.records, household.home)
    except BillingError:  # a mistake in customers.yaml is the clerk's, and must not close a family's pages
        customer = None
    self_billed = customer is not None and vat_status(customer, day.replace(day=1), None).owes_vat
    return VatRates.of(portal.tariff, self_billed=self_billed)


def share_of(
    portal: Portal, household: Household, bill: BillRecord, rates: VatRates, earned_nano: int
) -> InvoiceShare | None:
    """Return what a bill's day adds to the invoice; None while it is being corrected, or has no prices."""
    if not household.takes_part(portal.local(bill.slot_start_s).date()):
        return InvoiceShare.summed([])
    try:
        return _share(portal, household.home, bill, rates, earned_nano, corrections_of(portal, bill))
    except (_NotKnown, NoPrice):
        return None


@_cached(32_000)  # as for rebates
def _share(
    portal: Portal, home: str, bill: BillRecord, rates: VatRates, earned_nano: int, corrections: Corrections
) -> InvoiceShare:
    slots, by_meter = _figures(portal, home, bill, corrections)
    own = corrected_prices(portal, home, corrections)
    starts = portal.slots_of(portal.local(bill.slot_start_s).date())
    delivered, _ = delivered_of(
        slots,
        own.prices(starts),
        np.array(starts),
        slot_s=starts.step,
        by_meter=np.full(len(starts), by_meter),
    )
    delivered = with_registers(
        delivered, portal.records.statements(starts.start, starts.start + 1, home=home)
    )
    return invoice_share(own.tariff, delivered, rates, rebate_nano=slots.rebate_nano, earned_nano=earned_nano)


def slot_figures(portal: Portal, home: str, bill: BillRecord) -> ItemisedBills | None:
    """Recompute a bill's energy and money per slot; None while it is being corrected."""
    try:
        return _figures(portal, home, bill)[0]
    except _NotKnown:
        return None


def own_tariff_nano(portal: Portal, home: str, bill: BillRecord) -> Sequence[int]:
    """Return what a home's own tariff adds to a bill in each slot; nothing if that is zero or not known."""
    try:
        return _own_tariff_nano(portal, home, bill)
    except _NotKnown:
        return ()


@_cached(32_000)  # as for rebates
def _own_tariff_nano(portal: Portal, home: str, bill: BillRecord) -> Sequence[int]:
    added_nano = _recompute_one(portal, home, bill).own_tariff_nano
    return array("q", added_nano.tolist()) if added_nano.any() else ()


@_cached(32_000)  # a month of 1,000 homes
def _sums(portal: Portal, home: str, bill: BillRecord, corrections: Corrections) -> _BillSums:
    slots, _ = _figures(portal, home, bill, corrections)
    return _BillSums(int(slots.cost_nano.sum()), int(slots.rebate_nano.sum()))


def _amount_nano(portal: Portal, home: str, bill: BillRecord) -> int:
    """Return a bill's amount, at the home's own prices and after their corrections."""
    with suppress(_NotKnown):
        return _sums(portal, home, bill, corrections_of(portal, bill)).amount_nano
    return bill.amount_nano


def _figures(
    portal: Portal, home: str, bill: BillRecord, corrections: Corrections = ()
) -> tuple[ItemisedBills, bool]:
    """Recompute a bill, and tell whether it is settled by the meter. May raise `_NotKnown`."""
    found = _recompute_one(portal, home, bill)
    slots = at_corrected_prices(portal, home, bill, found.slots, corrections)
    return slots, bool(found.basis.period.by_meter)


def _recompute_one(portal: Portal, home: str, bill: BillRecord) -> Recomputed:
    basis = portal.views.basis(bill)
    starts = portal.slots_of(portal.local(bill.slot_start_s).date())
    statements = portal.records.statements(starts.start, starts.start + 1, home=home)
    trades = portal.views.firm_trades(bill.party_id, starts)
    found = _recompute(bill, basis, statements[0] if statements else None, trades, portal.own_prices(home))
    if found is None:
        raise _NotKnown
    return found


def recompute_bills(portal: Portal, home: str, bills: Sequence[BillRecord]) -> list[Recomputed | None]:
    """Recompute bills that are in order of time, with three queries; None for one that is being corrected."""
    starts = range(bills[0].slot_start_s, bills[-1].end_s, portal.town.settings.slot_s)
    stored = portal.records.statements(starts.start, starts.stop, home=home)
    statements = {each.slot_start_s: each for each in stored}
    trades = msgspec.structs.asdict(portal.views.firm_trades(bills[0].party_id, starts))
    found = []
    for bill, basis in zip(bills, portal.views.bases(bills), strict=True):
        slots = slice(*((at_s - starts.start) // starts.step for at_s in (bill.slot_start_s, bill.end_s)))
        own = Trades(**{name: Int64Array(row.values[slots]) for name, row in trades.items()})
        found.append(_recompute(bill, basis, statements.get(bill.slot_start_s), own, portal.own_prices(home)))
    return found


def _recompute(
    bill: BillRecord, basis: BillBasis | None, statement: Statement | None, trades: Trades, own: HomePrices
) -> Recomputed | None:
    if basis is None or statement is None or not statement.fits(basis.period):
        return None
    slots = itemised_bills(basis.period, basis.sums, statement.energy(trades))
    if int(slots.cost_nano.sum()) != bill.amount_nano:
        return None
    repriced = slots
    with suppress(NoPrice):
        prices = own.prices(basis.period.starts())
        # With one tariff, another supply price is a late or corrected one, which pages show apart.
        if own.is_one_of_several or np.array_equal(prices.utility, slots.shortfall_nano_per_wh):
            metered_wh = np.array(statement.metered_wh.values, dtype=np.int64)
            repriced = at_own_prices(slots, prices, metered_wh, by_meter=bool(basis.period.by_meter))
    return Recomputed(repriced, basis, repriced.total_nano - slots.total_nano)


def _slots(
    figures: ItemisedBills, starts: range, private: Sequence[PrivateSlot], *, by_meter: bool
) -> list[BillSlot]:
    prices = {(TradeKind.PRIVATE, each.start_s): each.nano_per_wh for each in private}
    rows = [
        [
            BillLine(way=way, energy_wh=wh, amount_nano=nano, private_nano_per_wh=prices.get((way, start_s)))
            for start_s, wh, nano in zip(starts, *map(np.ndarray.tolist, row), strict=True)
        ]
        for way, row in _ways(figures, by_meter=by_meter).items()
    ]
    return [
        BillSlot(start_s=start_s, lines=[line for line in lines if line.energy_wh or line.amount_nano])
        for start_s, *lines in zip(starts, *rows, strict=True)
    ]


def _ways(slots: ItemisedBills, *, by_meter: bool) -> dict[TradeKind, tuple[Ints, Ints]]:
    """Return energy and money by kind of trade; in each slot they add up to the reading and its cost."""
    fee = slots.fee_nano_per_wh * (slots.metered_wh > 0) * by_meter  # rules 1 leave it to the invoice
    shared_nano = slots.shared_nano + slots.fee_nano_per_wh * np.maximum(slots.shared_wh, 0)
    nothing = np.zeros_like(fee)
    ways = {
        TradeKind.AGREED: (
            slots.firm_delivered_wh,
            (slots.delivered_nano + slots.firm_delivered_wh * fee) * (slots.firm_delivered_wh != 0),
        ),
        TradeKind.PRIVATE: (slots.private_delivered_wh, slots.private_delivered_wh * fee),
        TradeKind.SHARED: (slots.shared_wh, shared_nano),
        TradeKind.UTILITY: (slots.utility_wh, nothing),
        TradeKind.CHARGED: (nothing, slots.charge_nano),
        TradeKind.COMPENSATED: (nothing, -slots.compensation_nano),
        TradeKind.REVERSED: (nothing, slots.returned_nano),
    }
    rest_nano = slots.total_nano - sum(nano for _, nano in ways.values())
    for way in (TradeKind.UTILITY, TradeKind.SHARED, TradeKind.AGREED, TradeKind.PRIVATE, TradeKind.CHARGED):
        energy_wh, nano = ways[way]  # the first kind with energy takes the rounding remainder
        taken_nano = rest_nano * ((energy_wh != 0) | (way is TradeKind.CHARGED))
        ways[way], rest_nano = (energy_wh, nano + taken_nano), rest_nano - taken_nano
    return ways


def sum_up(lines: Iterable[BillLine]) -> list[BillLine]:
    """Return one line for each kind of trade and direction, purchases first."""
    alike = defaultdict[tuple[bool, TradeKind], list[BillLine]](list)
    for line in lines:
        alike[line.energy_wh < 0, line.way].append(line)
    return [
        BillLine(
            way=way,
            energy_wh=sum(each.energy_wh for each in own),
            amount_nano=sum(each.amount_nano for each in own),
            private_nano_per_wh=_mean_private_price(own),
        )
        for (_, way), own in sorted(alike.items())
    ]


def _mean_private_price(lines: Sequence[BillLine]) -> int | None:
    priced = [(each.energy_wh, price) for each in lines if (price := each.private_nano_per_wh) is not None]
    energy_wh = sum(wh for wh, _ in priced)
    return round(sum(wh * price for wh, price in priced) / energy_wh) if energy_wh else None
