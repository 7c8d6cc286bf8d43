"""The invoice of one home: lines and totals from its readings, what it traded and shared, and a tariff.

Rounding. Energy times price is exact, to 1e-9 of the currency. The sum of all charges is rounded to the cent
once, and so are the income and the VAT on the unrounded charges. Half a cent is rounded away from zero. Lines
are whole cents that add up to their total: each is rounded down, and the missing cents go to the lines that
lost most. The VAT that a producer owes is that on its lines as they are billed.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import date
from decimal import Decimal
from fractions import Fraction
from typing import NamedTuple

import numpy as np
from msgspec import UNSET, UnsetType

from market.local_time import Bools, Ints
from market.tariffs.charges import ChargePart, EnergyFrom, Fixed, Peak, Rate, by_name, times_of
from market.tariffs.private_energy import PrivateSlot, PrivateTotals
from market.tariffs.spot import QUARTER_S
from market.tariffs.tariff import Tariff
from market.tariffs.times import Calendar, Validity

NANO_PER_CENT = 10_000_000
"""One cent of money in nano."""

SERVICES = "services"
"""The part of lines that a grid operator pays or charges."""

INCOME, TRADES = "income", "trades"
"""The parts of lines that pay a home for its energy, and for trades that were not delivered."""

FROM_NEIGHBOURS = "Energy from neighbours"
TO_NEIGHBOURS = "Energy sold to neighbours"
MISSED_TRADES = "Agreed but not delivered or used"
COMPENSATION = "Compensation for trades that others missed"
ROUNDING = "Rounding"

BOUGHT_IN_PRIVATE, SOLD_IN_PRIVATE = "Bought in private, already paid", "Sold in private, already paid"
"""How the names of lines begin whose energy purses have paid for; their amount is zero."""


@dataclass(frozen=True, slots=True, eq=False)
class Delivered:
    """One home's metered and traded energy in a billing period, (T,) each, whole Wh.

    Attributes
    ----------
    slot_start_s, slot_s : when the first slot begins, Unix seconds, and the length of all
    metered_wh : import less export, as the meter at the connection counts
    neighbours_wh : bought from neighbours (positive) or sold to them, by trades and sharing together
    neighbours_nano : what the home pays neighbours for that; negative: is paid
    unkept_wh, unkept_nano : only under rules 1, the traded energy that it missed, and its loss on that
    places : which slot each is, counted from the first; None: they follow each other
    charge_nano : what undelivered trades cost it, in periods that are billed by the meter
    private_nano : reverses undelivered private trades, which purses have paid for
    private : the slots with private trades; their energy is in `neighbours_wh`, at no price
    compensation_nano : what it receives from the homes that missed their trades
    two_way_wh : what the meter counted both as import and as export, which `metered_wh` cancels. It is billed
        as energy from the utility and as feed-in; None: nothing of it is billed
    netted_wh : the total of such energy that is not billed
    reading_s : the meter's own interval, if its readings were spread evenly over shorter slots
    """

    slot_start_s: int
    slot_s: int
    metered_wh: Ints
    neighbours_wh: Ints
    neighbours_nano: Ints
    unkept_wh: int = 0
    unkept_nano: int = 0
    places: Ints | None = None
    charge_nano: int = 0
    private_nano: int = 0
    private: tuple[PrivateSlot, ...] = ()
    compensation_nano: int = 0
    two_way_wh: Ints | None = None
    netted_wh: int = 0
    reading_s: int = 0

    @classmethod
    def alone(cls, slot_start_s: int, slot_s: int, metered_wh: Ints) -> "Delivered":
        """Return the energy of a home that neither trades nor shares."""
        nothing = np.zeros_like(metered_wh)
        return cls(slot_start_s, slot_s, metered_wh, nothing, nothing)

    def with_two_way(self, tariff: Tariff, two_way_wh: Ints) -> "Delivered":
        """Add the energy that both registers counted, (T,); the tariff says whether to bill or net it."""
        if tariff.bill_both_registers:
            return replace(self, two_way_wh=two_way_wh)
        return replace(self, netted_wh=int(two_way_wh.sum()))

    @property
    def billed_two_way_wh(self) -> Ints:
        """`two_way_wh`, with zeros in place of None."""
        return np.zeros_like(self.metered_wh) if self.two_way_wh is None else self.two_way_wh

    @property
    def import_wh(self) -> Ints:
        """The billed energy that the home drew through its meter."""
        return np.asarray(np.maximum(self.metered_wh, 0) + self.billed_two_way_wh)

    @property
    def export_wh(self) -> Ints:
        """The billed energy that the home fed in through its meter."""
        return np.asarray(np.maximum(-self.metered_wh, 0) + self.billed_two_way_wh)

    @property
    def starts_s(self) -> Ints:
        """When each slot begins."""
        places = np.arange(self.metered_wh.size) if self.places is None else self.places
        return np.asarray(self.slot_start_s + self.slot_s * places)

    @property
    def from_utility_wh(self) -> Ints:
        """Energy supplied by the utility: the import that neighbours did not supply."""
        return np.asarray(np.maximum(self.metered_wh - self.neighbours_wh, 0) + self.billed_two_way_wh)

    @property
    def fed_in_wh(self) -> Ints:
        """Energy taken by the utility: the export that neighbours did not take."""
        return np.asarray(np.maximum(self.neighbours_wh - self.metered_wh, 0) + self.billed_two_way_wh)

    def rated_wh(self) -> dict[EnergyFrom | None, Ints]:
        """Return the energy to which each kind of charge applies. The key of the feed-in is None."""
        from_utility_wh = self.from_utility_wh
        bought_wh = np.maximum(self.neighbours_wh, 0)
        return {
            EnergyFrom.UTILITY: from_utility_wh,
            EnergyFrom.NEIGHBOURS: bought_wh,
            EnergyFrom.ANY: from_utility_wh + bought_wh,
            None: self.fed_in_wh,
        }

    def peak_wh(self, energy_from: EnergyFrom) -> Ints:
        """Return the energy whose highest value a peak charge prices."""
        return self.from_utility_wh if energy_from is EnergyFrom.UTILITY else self.import_wh


class RatedLine(NamedTuple):
    """A price of a tariff, and the slots in which it is due; `energy_from` is None for feed-in."""

    part: str
    name: str
    energy_from: EnergyFrom | None
    rate: Rate
    due: Bools

    def nano_per_wh(self, calendar: Calendar) -> Ints:
        """Return what the home pays for a Wh in each slot; negative: is paid."""
        prices = self.rate.prices(calendar) * self.due
        return -prices if self.energy_from is None else prices


@dataclass(frozen=True, slots=True)
class InvoiceLine:
    """One line of an invoice; the home pays a positive amount.

    Attributes
    ----------
    part : energy, grid, levy, duty, peak, fixed, income, trades, or services
    quantity, unit : how much of what, such as 200 kWh; a line of money alone has no unit
    price : of one unit, in the currency; None where it changes from slot to slot
    amount_nano, cents : the exact amount, and the one that is billed
    first, last : the days of its price, where that holds for a part of the invoice's days only
    meter : set if it is a share of another meter, to that meter's home
    fixed_price : on a document, the price of shared energy if it was the same in all slots
    """

    part: str
    name: str
    quantity: Decimal
    unit: str
    price: Decimal | None
    amount_nano: int
    cents: int = 0
    first: date | None = None
    last: date | None = None
    meter: str | UnsetType = UNSET
    fixed_price: Decimal | UnsetType = field(default=UNSET, compare=False)

    @property
    def is_supplied(self) -> bool:
        """Whether the line pays the home for energy or a service; penalties and reversals do not."""
        return self.part == "income" or (self.part == SERVICES and bool(self.unit))

    @property
    def mean_price(self) -> Decimal | None:
        """The mean price per unit in the currency, weighted by quantity; for income, the price received."""
        if not self.quantity:
            return None
        if self.name.startswith((BOUGHT_IN_PRIVATE, SOLD_IN_PRIVATE)):
            return self.price
        return (
            Decimal(-self.amount_nano if self.part in ("income", SERVICES) else self.amount_nano)
            / 10**9
            / self.quantity
        )


@dataclass(frozen=True, slots=True)
class Invoice:
    """A home's invoice, in cents of the currency.

    Attributes
    ----------
    charges : lines with VAT; they add up to `net_cents`
    income : lines without VAT, which add up to `income_cents`: what the home is paid for its energy
        (negative), and for services to the grid, and money for undelivered trades
    self_billed : whether the home owes VAT on what it has supplied, and this invoice bills that in its name
    income_vat_cents : that VAT, which the home is paid (negative)
    vat_treatment, income_treatment : the utility's and the home's, where one is chosen
    private : set if the home has traded in private; the invoice does not ask for that money
    symmetric_rounding : false if half a cent is rounded upwards, as in all invoices up to release 0.8.0
    total_cents : what the home pays; negative: is paid
    """

    currency: str
    charges: tuple[InvoiceLine, ...]
    income: tuple[InvoiceLine, ...]
    net_cents: int
    vat_percent: Decimal
    vat_cents: int
    income_cents: int
    self_billed: bool = False
    income_vat_cents: int = 0
    vat_treatment: str | UnsetType = UNSET
    income_treatment: str | UnsetType = UNSET
    private: PrivateTotals | UnsetType = UNSET
    symmetric_rounding: bool = False

    def rounded_cents(self, amount_nano: Fraction | int) -> int:
        """Return an amount in whole cents, rounded as this invoice's totals are."""
        return to_cents(amount_nano) if self.symmetric_rounding else _half_up_cents(amount_nano)

    @property
    def has_supplies(self) -> bool:
        """Whether a line pays the home for energy or a service."""
        return any(line.is_supplied for line in self.income)

    @property
    def supplied_cents(self) -> int:
        """The part of `income_cents` that pays for the home's energy and services (negative)."""
        return sum(line.cents for line in self.income if line.is_supplied)

    @property
    def total_cents(self) -> int:
        """Charges and income together, each with its VAT."""
        return self.net_cents + self.vat_cents + self.income_cents + self.income_vat_cents


def make_invoice(tariff: Tariff, delivered: Delivered, services: Sequence[InvoiceLine] = ()) -> Invoice:
    """Compute one home's invoice; the `services` lines are added to its income.

    Raises
    ------
    NoPrice : the tariff does not cover the whole period
    """
    calendar = tariff.calendar(delivered.starts_s)
    energy_wh = delivered.rated_wh()
    rated = [_of_rate(line, energy_wh[line.energy_from], calendar) for line in rated_lines(tariff, calendar)]
    charges = [
        line
        for line in (
            *_energy_lines(delivered, [line for line in rated if line.part != INCOME]),
            *_peak_lines(tariff, delivered, calendar),
            *fixed_lines(tariff.fixed, calendar),
        )
        if line.quantity
    ]
    income = _neighbours_lines(delivered, INCOME, TO_NEIGHBOURS, SOLD_IN_PRIVATE, side=-1)
    income += [line for line in rated if line.part == INCOME and line.quantity]
    income += [*_money_lines(delivered), *services]
    if calendar.day.size:
        tariff = tariff.taxed_as_on(date.fromordinal(int(calendar.day[0])))
    invoice = invoice_of(tariff, charges, income)
    return replace(invoice, private=PrivateTotals.of(delivered.private)) if delivered.private else invoice


def invoice_of(tariff: Tariff, charges: Sequence[InvoiceLine], income: Sequence[InvoiceLine]) -> Invoice:
    """Round lines with and without VAT to cents, and add them up."""
    net_nano, income_nano = (sum(line.amount_nano for line in lines) for lines in (charges, income))
    net_cents, vat_cents, income_cents = cents_with_vat(net_nano, income_nano, tariff.vat_percent)
    return Invoice(
        currency=tariff.currency,
        charges=_in_cents(charges, net_cents),
        income=_in_cents(income, income_cents),
        net_cents=net_cents,
        vat_percent=tariff.vat_percent,
        vat_cents=vat_cents,
        income_cents=income_cents,
        symmetric_rounding=True,
    )


def cents_with_vat(charges_nano: int, income_nano: int, vat_percent: Decimal) -> tuple[int, int, int]:
    """Return an invoice's charges, the VAT on them, and its income, each rounded to cents."""
    numerator, denominator = vat_percent.as_integer_ratio()
    vat_nano = int(Fraction(charges_nano * numerator, 100 * denominator))  # a part of a nano changes no cent
    return to_cents(charges_nano), to_cents(vat_nano), to_cents(income_nano)


def with_charges(invoice: Invoice, lines: Sequence[InvoiceLine]) -> Invoice:
    """Return an invoice with further charges, and with all charges and their VAT rounded again."""
    charges = [*invoice.charges, *lines]
    net_nano = sum(line.amount_nano for line in charges)
    net_cents = invoice.rounded_cents(net_nano)
    vat_cents = invoice.rounded_cents(Fraction(invoice.vat_percent) * net_nano / 100)
    return replace(invoice, charges=_in_cents(charges, net_cents), net_cents=net_cents, vat_cents=vat_cents)


def rounded_upwards(invoice: Invoice) -> Invoice:
    """Return an invoice without a producer's VAT as releases up to 0.8.0 rounded it."""
    earlier = with_charges(replace(invoice, symmetric_rounding=False), ())
    income_cents = earlier.rounded_cents(sum(line.amount_nano for line in invoice.income))
    return replace(earlier, income=_in_cents(invoice.income, income_cents), income_cents=income_cents)


def with_rounded_adjustment(invoice: Invoice) -> Invoice:
    """Round the trade adjustment by itself, as pages do, and let the other income make up the same total.

    A producer's VAT follows from its rounded supplies, so these stay, and a further line has the difference.
    """
    adjusting = [line for line in invoice.income if line.name in (MISSED_TRADES, COMPENSATION)]
    if not adjusting or not invoice.symmetric_rounding:
        return invoice
    adjustment_cents = to_cents(sum(line.amount_nano for line in adjusting))
    others = [line for line in invoice.income if line not in adjusting]
    adjusted = iter(_in_cents(adjusting, adjustment_cents))
    rest = iter(others if invoice.self_billed else _in_cents(others, invoice.income_cents - adjustment_cents))
    income = tuple(next(adjusted if line in adjusting else rest) for line in invoice.income)
    if left_cents := invoice.income_cents - sum(line.cents for line in income):
        income = (*income, InvoiceLine(TRADES, ROUNDING, Decimal(0), "", None, 0, left_cents))
    return replace(invoice, income=income)


def with_producer_vat(invoice: Invoice, percent: Decimal | None = None) -> Invoice:
    """Return the invoice of a home that owes VAT on what it supplies; one without supplies stays as it is.

    The rate is `percent`, or else that of the charges.
    Source: Council Directive 2006/112/EC, articles 224 and 226.
    """
    if not invoice.has_supplies:
        return invoice
    rate = invoice.vat_percent if percent is None else percent
    vat_nano = Fraction(rate) * -invoice.supplied_cents * NANO_PER_CENT / 100
    return replace(invoice, self_billed=True, income_vat_cents=-invoice.rounded_cents(vat_nano))


def to_cents(amount_nano: Fraction | int) -> int:
    """Return whole cents, half a cent rounded away from zero."""
    return -_half_up_cents(-amount_nano) if amount_nano < 0 else _half_up_cents(amount_nano)


def _half_up_cents(amount_nano: Fraction | int) -> int:
    return (amount_nano + NANO_PER_CENT // 2) // NANO_PER_CENT


def rated_lines(tariff: Tariff, calendar: Calendar) -> Iterator[RatedLine]:
    """Yield each price of the tariff's charges on energy, and then each price of its feed-in."""
    for rates in by_name(tariff.charges):
        for rate, due in zip(rates, times_of(rates, calendar), strict=True):
            yield RatedLine(rate.part, rate.name, rate.energy_from, rate, due)
    for price, due in zip(tariff.feed_in, times_of(tariff.feed_in, calendar), strict=True):
        yield RatedLine(INCOME, "Energy fed in", None, price, due)


def _energy_lines(delivered: Delivered, rated: Sequence[InvoiceLine]) -> Iterator[InvoiceLine]:
    """Return the energy lines, then the charges on energy, with one line for each price."""
    lines = [
        *_neighbours_lines(delivered, ChargePart.ENERGY, FROM_NEIGHBOURS, BOUGHT_IN_PRIVATE, side=1),
        _of_energy(ChargePart.ENERGY, "Trades not kept", delivered.unkept_wh, None, delivered.unkept_nano),
        *rated,
    ]
    order = list(ChargePart)
    yield from sorted(lines, key=lambda line: order.index(ChargePart(line.part)))


def _neighbours_lines(
    delivered: Delivered, part: str, name: str, private_name: str, *, side: int
) -> list[InvoiceLine]:
    """Return the lines for energy from (`side` 1) or to (-1) neighbours; each private price has its own."""
    energy_wh = np.maximum(side * delivered.neighbours_wh, 0)
    places = np.searchsorted(delivered.starts_s, [each.start_s for each in delivered.private])
    private_wh = Counter[int | None]()
    for each, place in zip(delivered.private, places, strict=True):
        # Under rules 1, the slot's net energy from neighbours may be less than a private trade.
        private_wh[each.nano_per_wh] += min(max(side * each.delivered_wh, 0), int(energy_wh[place]))
    lines = [_of_energy(part, name, int(energy_wh.sum()) - private_wh.total(), None, 0)]
    for nano_per_wh, wh in private_wh.items():
        if nano_per_wh is None:
            lines.append(_of_energy(part, f"{private_name}, price not known", wh, None, 0))
        else:
            lines.append(_of_energy(part, private_name, wh, Decimal(nano_per_wh) / 10**6, 0))
    lines = [line for line in lines if line.quantity]
    # If all energy is private, the amount is only the rounding of parts of a Wh, which still counts.
    amount_nano = int(delivered.neighbours_nano[energy_wh > 0].sum())
    return [replace(lines[0], amount_nano=amount_nano), *lines[1:]] if lines else []


def _of_rate(line: RatedLine, energy_wh: Ints, calendar: Calendar) -> InvoiceLine:
    """Return the invoice line for energy, (T,), at one rate; a spot rate gives one line without a price."""
    rate = line.rate
    follows_spot = rate.spot_factor is not None
    name = ", ".join(filter(None, (line.name, "spot price" * follows_spot, rate.part_of_week)))
    price = None if follows_spot or rate.grid_percent is not UNSET else rate.cents_per_kwh / 100
    amount_nano = sum((energy_wh * line.nano_per_wh(calendar)).tolist())
    due_wh = int(energy_wh[line.due].sum())
    return _dated(_of_energy(line.part, name, due_wh, price, amount_nano), rate, calendar.day)


def _dated(line: InvoiceLine, span: Validity, days: Ints) -> InvoiceLine:
    """Add the first and last day of its price to a line, unless the price holds on all `days`."""
    covered = days[(span.first <= days) & (days < span.end)]
    if covered.size in (0, days.size):
        return line
    return replace(line, first=date.fromordinal(int(covered[0])), last=date.fromordinal(int(covered[-1])))


def _of_energy(part: str, name: str, energy_wh: int, price: Decimal | None, amount_nano: int) -> InvoiceLine:
    return InvoiceLine(part, name, Decimal(energy_wh) / 1000, "kWh", price, amount_nano)


def _peak_lines(tariff: Tariff, delivered: Delivered, calendar: Calendar) -> Iterator[InvoiceLine]:
    """Yield the peak charges of each calendar month; a partial month pays in full."""
    for first, slots, _ in _months(calendar):
        for peak in tariff.peak:
            if peak.covers(first.toordinal()):
                interval_s = peak.interval_s(max(delivered.slot_s, delivered.reading_s))
                energy_wh = delivered.peak_wh(peak.energy_from)[slots]
                if interval_s > delivered.slot_s:
                    energy_wh = in_intervals(energy_wh, calendar.quarter[slots], interval_s)
                billed_w, amount_nano = map(int, peak_charge(peak, energy_wh.max(), interval_s))
                name = f"{peak.name}, {first:%Y-%m}"
                yield InvoiceLine(
                    "peak", name, Decimal(billed_w) / 1000, "kW", peak.per_kw_month, amount_nano
                )


def in_intervals(energy_wh: Ints, quarters: Ints, interval_s: int) -> Ints:
    """Add up shorter slots, (..., T), to intervals by the clock; `quarters` are their places in the day."""
    intervals = quarters * QUARTER_S // interval_s
    is_repeated_hour = np.diff(quarters, prepend=0) < 0
    begins = (np.diff(intervals, prepend=-1) != 0) | is_repeated_hour
    return np.asarray(np.add.reduceat(energy_wh, np.flatnonzero(begins), axis=-1))


def peak_charge(peak: Peak, highest_wh: Ints, interval_s: int) -> tuple[Ints, Ints]:
    """Return the billed power in W and its price in nano, from each home's highest energy in an interval."""
    billed_w = np.maximum(highest_wh * 3600 // interval_s, int(peak.least_kw * 1000))
    return billed_w, int(peak.per_kw_month * 10**6) * billed_w


def fixed_lines(fees: Sequence[Fixed], calendar: Calendar) -> Iterator[InvoiceLine]:
    """Yield the fixed charges; a partial month pays pro rata by days."""
    for first, slots, days_of_month in _months(calendar):
        days = np.unique(calendar.day[slots])
        for fixed in fees:
            due = int(((fixed.first <= days) & (days < fixed.end)).sum())
            name = f"{fixed.name}, {first:%Y-%m}"
            if fixed.per_day:
                amount_nano = due * int(fixed.per_day * 10**9)
                line = InvoiceLine("fixed", name, Decimal(due), "days", fixed.per_day, amount_nano)
                yield _dated(line, fixed, days)
            if fixed.per_month:
                share = Decimal(due) / days_of_month
                amount_nano = int(fixed.per_month * 10**9) * due // days_of_month
                line = InvoiceLine("fixed", name, round(share, 3), "months", fixed.per_month, amount_nano)
                yield _dated(line, fixed, days)


def _money_lines(delivered: Delivered) -> list[InvoiceLine]:
    """Return the lines of undelivered trades: no energy was supplied, so they bear no fee or VAT."""
    amounts = {
        MISSED_TRADES: delivered.charge_nano,
        COMPENSATION: -delivered.compensation_nano,
        "Private trades reversed": delivered.private_nano,
    }
    return [InvoiceLine(TRADES, name, Decimal(0), "", None, nano) for name, nano in amounts.items() if nano]


def _months(calendar: Calendar) -> Iterator[tuple[date, Ints, int]]:
    """Yield each calendar month's first billed day, its slots and how many days it has."""
    starts = np.flatnonzero(np.diff(calendar.month, prepend=-1))
    for slots in np.split(np.arange(calendar.month.size), starts)[1:]:
        first = date.fromordinal(int(calendar.day[slots[0]]))
        following = date(first.year + first.month // 12, first.month % 12 + 1, 1)
        yield first, slots, (following - first.replace(day=1)).days


def _in_cents(lines: Sequence[InvoiceLine], total_cents: int) -> tuple[InvoiceLine, ...]:
    cents = cents_adding_up([line.amount_nano for line in lines], total_cents)
    return tuple(replace(line, cents=billed) for line, billed in zip(lines, cents, strict=True))


def cents_adding_up(amounts_nano: Sequence[int], total_cents: int) -> list[int]:
    """Return amounts in whole cents that add up to `total_cents`, which is within a cent of their sum."""
    cents = [nano // NANO_PER_CENT for nano in amounts_nano]
    by_loss = sorted(range(len(cents)), key=lambda at: (-(amounts_nano[at] % NANO_PER_CENT), at))
    missing_cents = total_cents - sum(cents)
    if missing_cents < 0 and cents:  # beside a part that was rounded by itself, from exactly half a cent
        cents[by_loss[-1]] += missing_cents
    for at in by_loss[: max(missing_cents, 0)]:
        cents[at] += 1
    return cents
