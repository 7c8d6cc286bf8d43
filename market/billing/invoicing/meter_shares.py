"""Put the invoice lines of common and further meters on the invoices of the members who pay for them.

Each day's energy is split by the weights of those who are members on that day. Each line's cents are then
divided in that proportion, so the shares add up to the line exactly.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from datetime import date
from decimal import Decimal
from fractions import Fraction

from market.billing.customers import Customer
from market.billing.invoicing.fixed_prices import with_fixed_prices
from market.billing.invoicing.home_month import DayFigures, HomeMonth, invoice_alone, with_changed_invoice
from market.billing.invoicing.meter_section import MeterShare, MetersOf, metered_of
from market.billing.invoicing.meter_weights import Weights
from market.billing.invoicing.months import Month, on_days
from market.tariffs.invoice_lines import (
    NANO_PER_CENT,
    Invoice,
    InvoiceLine,
    cents_adding_up,
    invoice_of,
    rounded_upwards,
    with_charges,
)
from wattloom.messages import Message, Text, joined

NOBODY_PAYS = Message("no member has a weight for this meter; enter one, or end the meter's days")

_Parts = Mapping[date, Mapping[str, Fraction]]
"""Each member's part of a meter on each day."""


@dataclass(frozen=True, slots=True)
class MeterShares:
    """Each member's lines for the other meters of one month, and why some members must wait for theirs."""

    charges: dict[str, list[InvoiceLine]] = field(default_factory=lambda: defaultdict(list))
    income: dict[str, list[InvoiceLine]] = field(default_factory=lambda: defaultdict(list))
    charges_alone: dict[str, list[InvoiceLine]] = field(default_factory=lambda: defaultdict(list))
    income_alone: dict[str, list[InvoiceLine]] = field(default_factory=lambda: defaultdict(list))
    meters: dict[str, list[MeterShare]] = field(default_factory=lambda: defaultdict(list))
    meters_of: MetersOf | None = None
    obstacles: dict[str, list[Text]] = field(default_factory=lambda: defaultdict(list))

    def split(
        self,
        month: Month,
        meter: str,
        found: HomeMonth | list[Text],
        member_days: Mapping[str, Collection[date]],
        customer: Customer | None,
    ) -> None:
        """Add the shares of one meter, whose month is `found`; fees per member are not due for it."""
        label, weights = month.other_meters[meter]
        if isinstance(found, HomeMonth):
            parts = {each.day: _parts_on(each.day, weights, member_days) for each in found.days}
            unpaid = [
                each.day for each in found.days if not parts[each.day] and _drawn_wh(each) + _fed_in_wh(each)
            ]
            found = on_days(unpaid, NOBODY_PAYS) or found
        if not isinstance(found, HomeMonth):
            payers = [home for home in weights if member_days.get(home)]
            for home in (payers or [meter]) if found else ():
                self.obstacles[home] += [joined([label, reason]) for reason in found]
            return
        self._split_energy(month, meter, found, parts)
        whole = _without_fees(month, with_fixed_prices(found))
        alone = _without_fees(month, invoice_alone(month.tariff_of(customer), found.delivered))
        if not found.invoice.symmetric_rounding:
            whole = rounded_upwards(whole)
            alone = rounded_upwards(alone)
        for shares, lines, energy_of in (
            (self.charges, whole.charges, _drawn_wh),
            (self.income, whole.income, _fed_in_wh),
            (self.charges_alone, alone.charges, _drawn_wh),
            (self.income_alone, alone.income, _fed_in_wh),
        ):
            for line in lines:
                days = [
                    each
                    for each in found.days
                    if (line.first or each.day) <= each.day <= (line.last or each.day)
                ]
                for home, share in _split_line(line, {each.day: energy_of(each) for each in days}, parts):
                    name = f"{_with_percent(label, home, parts)}, {line.name}"
                    shares[home].append(replace(share, name=name, meter=meter))

    def _split_energy(self, month: Month, meter: str, found: HomeMonth, parts: _Parts) -> None:
        label, _ = month.other_meters[meter]
        whole = metered_of(meter, found.delivered, month.tariff.zone, self.meters_of)
        for home in {home for members in parts.values() for home in members}:
            days = [(day, parts[day.day].get(home, Fraction(0))) for day in found.days]
            share = MeterShare(
                month=month.first,
                home=meter,
                label=label,
                whole=whole,
                drawn_wh=round(sum(_drawn_wh(day) * part for day, part in days)),
                fed_in_wh=round(sum(_fed_in_wh(day) * part for day, part in days)),
            )
            self.meters[home].append(share)

    def of_home(self, home: str) -> list[object]:
        """Return all that it holds for one home."""
        parts = (getattr(self, each.name) for each in fields(self))
        return [part.get(home) for part in parts if isinstance(part, dict)]

    def added_to(self, home: str, month: HomeMonth) -> HomeMonth | list[Text]:
        """Return a home's month with its shares, or the reasons why they are not known yet."""
        if obstacles := self.obstacles.get(home):
            return obstacles
        if home not in self.charges and home not in self.income:
            return month
        invoice = with_lines(month.invoice, self.charges.get(home, ()), self.income.get(home, ()))
        month = replace(
            month,
            other_meters=self.meters[home],
            charges_alone=self.charges_alone[home],
            income_alone=self.income_alone[home],
        )
        return with_changed_invoice(month, invoice, "other_meters_nano")


def _without_fees(month: Month, invoice: Invoice) -> Invoice:
    return invoice_of(
        month.tariff, [line for line in invoice.charges if line.part != "fixed"], invoice.income
    )


def with_lines(invoice: Invoice, charges: Sequence[InvoiceLine], income: Sequence[InvoiceLine]) -> Invoice:
    """Return an invoice with further lines, whose amounts are whole cents."""
    income_cents = invoice.income_cents + sum(each.cents for each in income)
    return replace(
        with_charges(invoice, charges), income=(*invoice.income, *income), income_cents=income_cents
    )


def _drawn_wh(day: DayFigures) -> int:
    return day.from_neighbours_wh + day.from_utility_wh


def _fed_in_wh(day: DayFigures) -> int:
    return day.to_neighbours_wh + day.to_utility_wh


def _parts_on(
    day: date, weights: Weights, member_days: Mapping[str, Collection[date]]
) -> dict[str, Fraction]:
    present = {home: Fraction(weight) for home, weight in weights.items() if day in member_days.get(home, ())}
    total = sum(present.values())
    return {home: weight / total for home, weight in present.items()}


def _split_line(
    line: InvoiceLine, energy_wh: Mapping[date, int], parts: _Parts
) -> list[tuple[str, InvoiceLine]]:
    """Return each member's share of a line. Spare cents go to those who lost most by rounding down."""
    if not any(energy_wh.values()):  # such as a minimum peak charge
        energy_wh = dict.fromkeys(energy_wh, 1)
    own = defaultdict[str, Fraction](Fraction)
    for day, wh in energy_wh.items():
        for home, part in parts[day].items():
            own[home] += wh * part
    total = sum(own.values())
    shares = {home: each / total for home, each in sorted(own.items()) if each}
    exact_nano = [int(line.cents * NANO_PER_CENT * each // 1) for each in shares.values()]
    found = []
    for (home, share), cents in zip(shares.items(), cents_adding_up(exact_nano, line.cents), strict=True):
        quantity = round(line.quantity * share.numerator / share.denominator, 3)
        if quantity or cents:
            found.append(
                (home, replace(line, quantity=quantity, amount_nano=cents * NANO_PER_CENT, cents=cents))
            )
    return found


def _with_percent(label: str, home: str, parts: _Parts) -> str:
    """Add a member's part to a meter's name, unless it has the whole meter, or its part changes."""
    (part, *others) = Counter(each[home] for each in parts.values() if home in each)
    if others or part == 1:
        return label
    return f"{label} ({round(Decimal(100 * part.numerator) / part.denominator, 2).normalize():f} %)"
