"""One home's month, from the periods that the ledger has billed: its energy, costs and invoice.

The ledger's amounts lack VAT, fixed charges and two-way energy, and under rules 1 the charges on traded
energy. `Reconciliation` leads from them to the invoice's total.
"""

from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import date
from fractions import Fraction
from typing import NamedTuple

import numpy as np
from msgspec import UNSET, UnsetType, structs
from numpy.typing import NDArray

from chaincode.api import Record
from chaincode.metering.billing import HomeEnergy
from chaincode.metering.records import Period, Quality, Sums, is_peer_to_peer
from market.billing.bills.billed import BilledPeriod
from market.billing.bills.itemised import ItemisedBills, itemised_bills
from market.billing.bills.own_bills import at_own_prices
from market.billing.bills.services import ServicePayment, lines_of
from market.billing.bills.split_statement import SplitStatement
from market.billing.bills.statement import Statement
from market.billing.invoicing.meter_section import MeterShare
from market.billing.invoicing.trade_figures import TradedSlots, TradeTotals, traded_energy_wh
from market.local_time import Ints, local_time
from market.tariffs.invoice_lines import (
    NANO_PER_CENT,
    SERVICES,
    Delivered,
    Invoice,
    InvoiceLine,
    make_invoice,
)
from market.tariffs.narrowest import narrowest_prices
from market.tariffs.tariff import SlotPrices, Tariff
from wattloom.messages import Message, figure

MAX_ROUNDING_NANO = 2 * NANO_PER_CENT
"""Largest rounding difference: charges, VAT and income are each rounded by at most half a cent."""


class Reconciliation(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The steps from the ledger's amounts to the invoice total, in nano; positive: the home pays.

    Fields
    ------
    trades_nano, bills_nano : what the ledger has billed: firm trades, and energy beyond them
    services_nano : what it has moved for services to the grid; negative: the home has earned
    on_trades_nano : charges on traded energy from neighbours, such as for the grid, that the bills lack
    own_tariff_nano : what the home's own tariff adds to the ledger's narrowest prices; all of the energy of
        days on which it stays outside the market
    two_way_nano : the charges less the feed-in pay for energy that both registers counted in the same slot
    by_tariff_nano : the energy of days that the ledger cannot bill, at the tariff
    returned_nano : takes back what the ledger has moved for such days, and for days that are not the home's
    late_prices_nano : what spot prices add that came after the ledger had billed by a substitute
    late_sums_nano : what other meters' late readings add that the bills' sums lack; the home cannot prove it
    corrected_nano : what prices add that were corrected after the ledger had billed
    late_readings_nano : what readings add that came after the ledger had closed their days
    settled_nano : takes off the late corrections that a clerk has settled in another way, with their VAT
    discount_nano, shared_fees_nano : the discounts (negative), and the home's shares of the common fees
    other_meters_nano : its shares of common and further meters
    fixed_nano : fixed and peak charges
    vat_nano : on all charges
    income_vat_nano : the VAT that the home owes on its supplies, and is paid (negative)
    rounding_nano : the rest, to whole cents
    """

    trades_nano: int
    bills_nano: int
    services_nano: int = 0
    on_trades_nano: int
    own_tariff_nano: int = 0
    two_way_nano: int = 0
    by_tariff_nano: int = 0
    returned_nano: int = 0
    late_prices_nano: int = 0
    late_sums_nano: int = 0
    corrected_nano: int = 0
    late_readings_nano: int = 0
    settled_nano: int = 0
    discount_nano: int = 0
    shared_fees_nano: int = 0
    other_meters_nano: int = 0
    fixed_nano: int
    vat_nano: int
    income_vat_nano: int = 0
    rounding_nano: int

    @property
    def ledger_nano(self) -> int:
        """The sum of the ledger's amounts for trades, bills and grid services."""
        return self.trades_nano + self.bills_nano + self.services_nano


class DayFigures(Record, frozen=True, kw_only=True):
    """A home's energy on one local day, and what it paid for that on the ledger, after its rebate.

    Fields
    ------
    by_tariff_nano : what the day costs if it is billed by the tariff, off the ledger and without sharing
    estimated : whether its readings are the utility's estimate
    late_prices_nano : what the invoice adds because the day's spot prices came late; unset on other days
    signed : set if the ledger has the signature of the home's meter for the day
    from_other_utilities_wh, to_other_utilities_wh : the part of the energy from and to neighbours that was
        shared with other utilities' homes; unset if there was none
    trades, peer_to_peer : from format 8 on, set on a day with trades, and on a day of a peer-to-peer market
    two_way_wh : the part of both `from_utility_wh` and `to_utility_wh` that netting would cancel, if any
    outside : set if the home stayed outside the market
    late_sums_nano : what the invoice adds, if the day's bill names older sums than the final ones
    """

    day: date
    metered_wh: int
    from_neighbours_wh: int
    to_neighbours_wh: int
    from_utility_wh: int
    to_utility_wh: int
    ledger_nano: int
    rebate_nano: int = 0
    by_tariff_nano: int | None = None
    estimated: bool = False
    late_prices_nano: int | UnsetType = UNSET
    signed: bool | UnsetType = UNSET
    from_other_utilities_wh: int | UnsetType = UNSET
    to_other_utilities_wh: int | UnsetType = UNSET
    trades: TradeTotals | UnsetType = UNSET
    peer_to_peer: bool | UnsetType = UNSET
    two_way_wh: int | UnsetType = UNSET
    late_sums_nano: int | UnsetType = UNSET
    outside: bool | UnsetType = UNSET

    @property
    def reading(self) -> tuple[int, int]:
        """The net and the two-way energy; a correction of either register changes one of them."""
        return self.metered_wh, self.two_way_wh or 0

    @property
    def flows_wh(self) -> tuple[int, int, int, int]:
        """The energy from and to neighbours, and from and to the utility."""
        return self.from_neighbours_wh, self.to_neighbours_wh, self.from_utility_wh, self.to_utility_wh


def trades_of(days: Sequence[DayFigures]) -> TradeTotals:
    """Return the traded energy of some days."""
    return TradeTotals.summed([day.trades for day in days if day.trades])


@dataclass(frozen=True, slots=True, eq=False)
class HomeMonth:
    """A home's energy, costs and invoice for one month.

    Attributes
    ----------
    ledger_nano, rebates_nano : (T,), what each slot cost on the ledger, and the rebate that this includes
    wrong : sentences on what does not fit
    served : its events that have paid or charged; `ledger_nano` and `days` are without them
    by_tariff_nano : what each slot costs that is billed by the tariff, off the ledger; by its start
    split : its statement, if it is billed by the official split; it stands in for the figures of slots
    other_meters : its shares of common and further meters
    charges_alone, income_alone : the lines of those shares at the tariff alone
    late_days : the days that have changed after the ledger's deadline
    as_billed : the month by the sums that its bills name, if some are older. Only its slots may be shown
    """

    party_id: str
    delivered: Delivered
    ledger_nano: Ints
    invoice: Invoice
    reconciliation: Reconciliation
    days: tuple[DayFigures, ...]
    open_nano: int
    wrong: tuple[Message, ...]
    rebates_nano: Ints = field(default_factory=lambda: np.zeros(0, dtype=np.int64))
    served: Sequence[ServicePayment] = ()
    by_tariff_nano: Mapping[int, int] = field(default_factory=dict)
    split: SplitStatement | None = None
    other_meters: Sequence[MeterShare] = ()
    charges_alone: Sequence[InvoiceLine] = ()
    income_alone: Sequence[InvoiceLine] = ()
    traded: TradedSlots | None = None
    late_days: tuple[date, ...] = ()
    as_billed: "HomeMonth | None" = None

    @property
    def rebate_nano(self) -> int:
        """The month's rebate: the gain from sharing compared with the tariff, without VAT."""
        return sum(day.rebate_nano for day in self.days)


def invoice_alone(tariff: Tariff, delivered: Delivered) -> Invoice:
    """Return the invoice for the same metered energy without trades and sharing."""
    alone = Delivered.alone(delivered.slot_start_s, delivered.slot_s, delivered.metered_wh)
    return make_invoice(tariff, replace(alone, places=delivered.places, two_way_wh=delivered.two_way_wh))


def bill_month(tariff: Tariff, billed: Sequence[BilledPeriod], own: Tariff | None = None) -> HomeMonth:
    """Compute a home's energy, costs and invoice for a month from its billed periods.

    They are in order, have slots of one length, and fit their statements; see `BilledPeriod.mismatch`.
    `tariff` is the market's, and `own` is the home's; leave it out only if no home has prices of its own.

    Raises
    ------
    NoPrice : the tariff does not cover the month
    """
    figures = [each.itemised() for each in billed]
    on_ledger = ItemisedBills.joined(figures)
    first = billed[0].period
    starts = np.concatenate(
        [np.arange(each.period.slot_start_s, each.period.end_s, first.slot_s) for each in billed]
    )
    by_meter = np.concatenate([np.full(each.period.slots, bool(each.period.by_meter)) for each in billed])
    opened = narrowest_prices(tariff, starts)
    prices = opened
    slots = on_ledger
    if own is not None:
        prices = own.prices(starts)
        if all(each.period.sharing is not None for each in billed):  # other periods state no fee
            metered_wh = np.concatenate([each.statement.metered_wh.values for each in billed])
            slots = at_own_prices(on_ledger, prices, metered_wh, by_meter=by_meter)
    delivered, on_trades = delivered_of(slots, prices, starts, slot_s=first.slot_s, by_meter=by_meter)
    delivered = with_registers(delivered, [period.statement for period in billed])
    served = [each for period in billed for each in period.served]
    invoice = make_invoice(own or tariff, delivered, lines_of(served))
    late_sums_nano = {
        local_time(each.period.slot_start_s, tariff.zone).date(): each.late_sums_nano()
        for each in billed
        if each.older_sums is not None
    }
    reconciliation = reconcile(
        invoice,
        late_sums_nano=sum(late_sums_nano.values()),
        trades_nano=int(slots.paid_nano.sum()),
        bills_nano=sum(each.bill.amount_nano for each in billed),
        on_trades_nano=int(on_trades.sum()),
        own_tariff_nano=int(slots.cost_nano.sum() - on_ledger.cost_nano.sum()),
        two_way_nano=int(delivered.billed_two_way_wh @ (prices.utility - prices.feed_in)),
    )
    ends = np.cumsum([each.period.slots for each in billed])
    expected = np.split(np.array([opened.utility, opened.feed_in, opened.neighbours]), ends[:-1], axis=1)
    wrong = [
        sentence
        for each, rows, due in zip(billed, figures, expected, strict=True)
        for sentence in _faults(tariff, each, rows, due if own is None else _with_own_feed_in(due, rows))
    ]
    if not wrong and abs(reconciliation.rounding_nano) > MAX_ROUNDING_NANO:
        cents = reconciliation.rounding_nano / NANO_PER_CENT
        wrong.append(
            Message(
                "the invoice has %(cents)s cents that neither the ledger nor the tariff explains",
                cents=figure(cents, ".1f"),
            )
        )
    estimated = {each.period.slot_start_s for each in billed if each.statement.estimated}
    signed = {each.period.slot_start_s for each in billed if each.bill.quality is Quality.SIGNED}
    peer_to_peer = {day.period.slot_start_s for day in billed if is_peer_to_peer(day.period)}
    traded_wh = traded_energy_wh(slots) * by_meter  # rules 1 do not ask whether a trade was delivered
    days = _days_of(
        tariff, delivered, slots, on_ledger.total_nano, traded_wh, estimated, signed, peer_to_peer
    )
    outside = {
        local_time(it.period.slot_start_s, tariff.zone).date() for it in billed if it.statement.outside
    }
    days = (structs.replace(day, outside=True) if day.day in outside else day for day in days)
    return HomeMonth(
        party_id=billed[0].bill.party_id,
        delivered=delivered,
        ledger_nano=on_ledger.total_nano,
        invoice=invoice,
        reconciliation=reconciliation,
        days=tuple(_with_late_sums(day, late_sums_nano.get(day.day)) for day in days),
        open_nano=sum(each.bill.due_nano for each in billed),
        wrong=tuple(wrong),
        rebates_nano=slots.rebate_nano,
        served=served,
        traded=TradedSlots.of(slots, starts, traded_wh),
    )


def _with_own_feed_in(expected: Ints, slots: ItemisedBills) -> Ints:
    """Raise a period's expected feed-in prices to the one price that a neighbour may have for itself."""
    utility, feed_in, fee = expected
    return np.array([utility, np.maximum(feed_in, slots.surplus_nano_per_wh.min()), fee])


def _with_late_sums(day: DayFigures, added_nano: int | None) -> DayFigures:
    if added_nano is None:
        return day
    return structs.replace(day, ledger_nano=day.ledger_nano - added_nano, late_sums_nano=added_nano)


def with_registers(delivered: Delivered, statements: Sequence[Statement]) -> Delivered:
    """Add the billed and the netted two-way energy of the statements whose slots `delivered` has."""
    two_way_wh = None
    if any(statement.two_way_wh for statement in statements):
        two_way_wh = np.concatenate([statement.billed_two_way_wh for statement in statements])
    netted_wh = sum(statement.netted_wh or 0 for statement in statements)
    return replace(delivered, two_way_wh=two_way_wh, netted_wh=netted_wh)


class NeighboursAmounts(NamedTuple):
    """What an invoice asks for the energy from or to neighbours, by slot.

    Attributes
    ----------
    price_nano : the price of its whole Wh, without charges
    on_trades_nano : the charges on traded energy that the ledger's bills omit
    rest_nano : what the ledger's bill has beyond the invoice's lines, such as the price of parts of a Wh
    """

    price_nano: Ints
    on_trades_nano: Ints
    rest_nano: Ints


def neighbours_amounts(
    slots: ItemisedBills, prices: SlotPrices, *, by_meter: NDArray[np.bool_] | bool
) -> NeighboursAmounts:
    """Compare the ledger's bills of one home, or of many, with the tariff's lines."""
    neighbours_wh = slots.neighbours_wh
    bought_wh = np.maximum(neighbours_wh, 0)
    price_nano = (slots.delivered_nano + slots.shared_nano) * (neighbours_wh != 0)
    on_trades_nano = (
        prices.neighbours - slots.fee_nano_per_wh
    ) * bought_wh  # without sharing, there is no fee
    if not np.all(by_meter):
        under_rules_1 = prices.neighbours * (bought_wh - np.maximum(slots.shared_wh, 0))
        on_trades_nano = np.where(by_meter, on_trades_nano, under_rules_1)
    utility_wh = slots.metered_wh - neighbours_wh
    by_tariff_nano = utility_wh * np.where(utility_wh > 0, prices.utility, prices.feed_in)
    by_tariff_nano += bought_wh * prices.neighbours
    undelivered_nano = slots.charge_nano + slots.returned_nano - slots.compensation_nano
    rest_nano = slots.total_nano + on_trades_nano - by_tariff_nano - price_nano - undelivered_nano
    return NeighboursAmounts(price_nano, on_trades_nano, rest_nano)


def delivered_of(
    slots: ItemisedBills, prices: SlotPrices, starts: Ints, *, slot_s: int, by_meter: NDArray[np.bool_]
) -> tuple[Delivered, Ints]:
    """Return the energy to invoice, and the charges on traded energy that the ledger's bills omit, (T,).

    `by_meter` tells for each slot whether its period is settled by the meter.
    """
    price_nano, on_trades, missing = neighbours_amounts(slots, prices, by_meter=by_meter)
    plain = Delivered(
        slot_start_s=int(starts[0]),
        slot_s=slot_s,
        metered_wh=slots.metered_wh,
        neighbours_wh=slots.neighbours_wh,
        neighbours_nano=price_nano,
        places=(starts - starts[0]) // slot_s,
        charge_nano=int(slots.charge_nano.sum()),
        private_nano=int(slots.returned_nano.sum()),
        private=slots.private_slots(starts),
        compensation_nano=int(slots.compensation_nano.sum()),
    )
    agreed = slots.delivered_wh
    beyond = slots.metered_wh - agreed
    # A smaller amount is rounding within one Wh.
    is_missed = ~by_meter & (agreed * beyond < 0) & (missing > prices.utility)
    missed_wh = np.where(is_missed, np.minimum(np.abs(agreed), np.abs(beyond)), 0)
    delivered = _with_parts_of_wh(_with_losses(plain, missing * ~by_meter, missed_wh), missing * by_meter)
    return delivered, on_trades


def slot_figures(period: Period, sums: Sums, home: HomeEnergy) -> Ints:
    """Return nine rows by slot: metered Wh, traded Wh, trade payments, shared Wh, cost, and four prices."""
    slots = itemised_bills(period, sums, home)
    traded = (slots.delivered_wh, slots.paid_nano, slots.shared_wh, slots.cost_nano)
    prices = (slots.shortfall_nano_per_wh, slots.surplus_nano_per_wh, slots.inside_nano_per_wh)
    return np.array([slots.metered_wh, *traded, *prices, slots.fee_nano_per_wh], dtype=np.int64)


def _with_parts_of_wh(delivered: Delivered, missing_nano: Ints) -> Delivered:
    """Add the rounding remainder to neighbours' energy; bought and sold separately, because VAT differs."""
    paid_nano = delivered.neighbours_nano.copy()
    for side in (1, -1):
        energy_wh = side * delivered.neighbours_wh
        if energy_wh.max() > 0:
            paid_nano[energy_wh.argmax()] += missing_nano[side * delivered.metered_wh > 0].sum()
    return replace(delivered, neighbours_nano=paid_nano)


def _with_losses(plain: Delivered, missing_nano: Ints, missed_wh: Ints) -> Delivered:
    """Book money that the energy does not explain as a loss on missed trades, or on neighbours' energy.

    Under rules 1 a missed trade earns nothing, so it may cost more than its energy. The rest comes from
    parts of a Wh.
    """
    lost_nano = int(missing_nano[missed_wh > 0].sum())
    is_told = lost_nano >= NANO_PER_CENT
    rest_nano = int(missing_nano.sum()) - (lost_nano if is_told else 0)
    paid_nano = plain.neighbours_nano.copy()
    if plain.neighbours_wh.any():
        paid_nano[np.abs(plain.neighbours_wh).argmax()] += rest_nano
    return replace(
        plain,
        neighbours_nano=paid_nano,
        unkept_wh=int(missed_wh.sum()) if is_told else 0,
        unkept_nano=lost_nano if is_told else 0,
    )


def reconcile(
    invoice: Invoice,
    *,
    trades_nano: int,
    bills_nano: int,
    on_trades_nano: int,
    own_tariff_nano: int = 0,
    two_way_nano: int = 0,
    by_tariff_nano: int = 0,
    returned_nano: int = 0,
    late_prices_nano: int = 0,
    late_sums_nano: int = 0,
) -> Reconciliation:
    """Return the reconciliation of these amounts with an invoice's total; the remainder is rounding."""
    net_nano = sum(line.amount_nano for line in invoice.charges)
    fixed_nano = sum(line.amount_nano for line in invoice.charges if line.part in ("peak", "fixed"))
    vat_nano = round(Fraction(invoice.vat_percent) * net_nano / 100)
    services_nano = sum(line.amount_nano for line in invoice.income if line.part == SERVICES)
    known_nano = trades_nano + bills_nano + services_nano + on_trades_nano + fixed_nano + vat_nano
    known_nano += own_tariff_nano
    known_nano += two_way_nano + by_tariff_nano + returned_nano + late_prices_nano + late_sums_nano
    return Reconciliation(
        trades_nano=trades_nano,
        bills_nano=bills_nano,
        services_nano=services_nano,
        on_trades_nano=on_trades_nano,
        own_tariff_nano=own_tariff_nano,
        two_way_nano=two_way_nano,
        by_tariff_nano=by_tariff_nano,
        returned_nano=returned_nano,
        late_prices_nano=late_prices_nano,
        late_sums_nano=late_sums_nano,
        fixed_nano=fixed_nano,
        vat_nano=vat_nano,
        rounding_nano=invoice.total_cents * NANO_PER_CENT - known_nano,
    )


def with_changed_invoice(month: HomeMonth, invoice: Invoice, step: str) -> HomeMonth:
    """Replace a month's invoice and update its reconciliation; call this before a producer's VAT is added.

    `step` is the field of `Reconciliation` that explains the difference.
    """
    before, steps = month.invoice, month.reconciliation
    old_nano, new_nano = (sum(e.amount_nano for e in (*it.charges, *it.income)) for it in (before, invoice))
    vat_nano = round(Fraction(invoice.vat_percent) * sum(e.amount_nano for e in invoice.charges) / 100)
    added_nano = (invoice.total_cents - before.total_cents) * NANO_PER_CENT
    rounding_nano = steps.rounding_nano + added_nano - (new_nano - old_nano) - (vat_nano - steps.vat_nano)
    changes = {step: new_nano - old_nano, "vat_nano": vat_nano, "rounding_nano": rounding_nano}
    return replace(month, invoice=invoice, reconciliation=structs.replace(steps, **changes))


def _faults(tariff: Tariff, billed: BilledPeriod, slots: ItemisedBills, expected: Ints) -> Iterator[Message]:
    """Yield the inconsistencies between a period's bill, its statement and the tariff's prices."""
    day = local_time(billed.period.slot_start_s, tariff.zone).date()
    as_billed = slots if billed.older_sums is None else billed.as_billed().itemised()
    cost_nano = int(as_billed.cost_nano.sum())
    if billed.bill.amount_nano != cost_nano:
        yield Message(
            "%(day)s: the ledger's bill is %(amount_nano)s nano, the readings make %(cost_nano)s",
            day=day,
            amount_nano=billed.bill.amount_nano,
            cost_nano=cost_nano,
        )
    agreed = np.array([slots.shortfall_nano_per_wh, slots.surplus_nano_per_wh, slots.fee_nano_per_wh])
    named = (
        slice(None) if billed.period.sharing is not None else slice(2)
    )  # nobody pays the fee unless they share
    if (agreed[named] != expected[named]).any():
        yield Message(
            "%(day)s: the ledger has other prices than the tariff %(name)s; name the tariff of that day",
            day=day,
            name=tariff.name,
        )


def _days_of(
    tariff: Tariff,
    delivered: Delivered,
    slots: ItemisedBills,
    ledger_nano: Ints,
    traded_wh: Ints,
    estimated: Container[int],
    signed: Container[int],
    peer_to_peer: Container[int],
) -> Iterator[DayFigures]:
    starts_s = delivered.starts_s
    days = tariff.calendar(starts_s).day
    firsts = np.flatnonzero(np.diff(days, prepend=-1))
    rows = (
        delivered.metered_wh,
        np.maximum(delivered.neighbours_wh, 0),
        np.maximum(-delivered.neighbours_wh, 0),
        delivered.from_utility_wh,
        delivered.fed_in_wh,
        ledger_nano,
        slots.rebate_nano,
        np.maximum(slots.joint_wh, 0),
        np.maximum(-slots.joint_wh, 0),
        delivered.billed_two_way_wh,
    )
    sums = np.add.reduceat(np.array(rows), firsts, axis=1).T.tolist()
    traded_by_day = np.split(traded_wh, firsts[1:], axis=1)
    for first, totals, day_wh in zip(firsts, sums, traded_by_day, strict=True):
        *row, from_others_wh, to_others_wh, two_way_wh = totals
        day = date.fromordinal(int(days[first]))
        figures = dict(zip(DayFigures.__struct_fields__[1:], row, strict=False))
        start_s = int(starts_s[first])
        yield DayFigures(
            day=day,
            estimated=start_s in estimated,
            signed=start_s in signed or UNSET,
            from_other_utilities_wh=from_others_wh or UNSET,
            to_other_utilities_wh=to_others_wh or UNSET,
            trades=TradeTotals.of(day_wh) or UNSET,
            peer_to_peer=start_s in peer_to_peer or UNSET,
            two_way_wh=two_way_wh or UNSET,
            **figures,
        )
