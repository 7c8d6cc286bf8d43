"""Join months into the invoice of a quarter or a year, or into one correction of it.

Each month is computed and rounded by itself, so the total is that of monthly invoices, and a month's proof
and its corrections work as they do there.
"""

import dataclasses
from collections import defaultdict
from collections.abc import Iterable, Sequence

from msgspec import UNSET
from msgspec.structs import replace

from market.billing.invoicing.home_month import Reconciliation
from market.billing.invoicing.issued import IssuedInvoice, MonthPart, Special
from market.billing.invoicing.meter_section import Metered, MeterUse
from market.billing.invoicing.neighbour_energy import NeighbourEnergy
from market.corrections.amounts.differences import TOTALS
from market.tariffs.invoice_lines import InvoiceLine
from market.tariffs.private_energy import PrivateTotals
from market.units import WH_PER_KWH


def join_months(months: Sequence[IssuedInvoice]) -> IssuedInvoice:
    """Return one invoice with the figures of some months, which have the same VAT, in order."""
    last = months[-1]
    if len(months) == 1:
        return last
    invoices = [each.invoice for each in months]
    metered = [each.metered for each in months if each.metered]
    invoice = dataclasses.replace(
        last.invoice,
        charges=_lines(months, "charges"),
        income=_lines(months, "income"),
        self_billed=any(each.self_billed for each in invoices),
        **_sums(invoices, TOTALS),  # type: ignore[arg-type]
    )
    if private := [each.private for each in invoices if each.private]:
        invoice = dataclasses.replace(invoice, private=PrivateTotals.summed(private))
    energy_wh = _sums(metered, ("drawn_wh", "fed_in_wh"))
    netted_wh = sum(month.netted_wh or 0 for month in metered)
    tariffs = [each.tariff for each in months]
    if last.by_official_split or last.customer.tariffs:  # a month names the main tariff and the home's own
        tariffs = ", ".join(tariffs).split(", ")
    if last.by_official_split:  # its values are finer than 1 Wh, so rounded months need not add up
        energy_wh = {"drawn_wh": _shared_wh(invoice.charges), "fed_in_wh": _shared_wh(invoice.income)}
    changed_meters = dict.fromkeys(label for month in months for label in month.changed_meters or ())
    former_tariffs = [month.former_tariffs for month in months if month.former_tariffs is not UNSET]
    neighbours = [month.neighbours for month in months if month.neighbours]
    return replace(
        last,
        first=months[0].first,
        version=max(each.version for each in months),
        before_cents=sum(each.before_cents for each in months),
        before_days=tuple(day for each in months for day in each.before_days),
        tariff=", ".join(dict.fromkeys(tariffs)),
        invoice=invoice,
        alone_cents=sum(each.alone_cents for each in months),
        rebate_nano=sum(each.rebate_nano or 0 for each in months),
        reconciliation=Reconciliation(
            **_sums([each.reconciliation for each in months], Reconciliation.__struct_fields__)
        ),
        days=tuple(day for each in months for day in each.days),
        metered=Metered(meters=join_meters(metered), netted_wh=netted_wh or UNSET, **energy_wh),
        other_meters=tuple(share for month in months for share in month.other_meters or ()) or UNSET,
        changed_meters=tuple(changed_meters) or UNSET,
        corrects_price=any(month.corrects_price for month in months) or UNSET,
        former_tariffs=former_tariffs[0] if former_tariffs else UNSET,
        late_days=tuple(day for month in months for day in month.late_days or ()) or UNSET,
        neighbours=NeighbourEnergy.summed(neighbours) if neighbours else UNSET,
        special=Special(months=tuple(map(MonthPart.of, months))),
    )


def _sums(items: Sequence[object], names: Iterable[str]) -> dict[str, int]:
    return {name: sum(getattr(each, name) for each in items) for name in names}


def _shared_wh(lines: Iterable[InvoiceLine]) -> int:
    return round(sum(each.quantity for each in lines if each.unit == "kWh") * WH_PER_KWH)


def _lines(months: Sequence[IssuedInvoice], side: str) -> tuple[InvoiceLine, ...]:
    """Merge the months' invoice lines that share a name and price; peak charges stay separate by month.

    A merged line states its first and last day, unless it covers the whole period.
    """
    alike: dict[tuple[object, ...], list[InvoiceLine]] = defaultdict(list)
    for month in months:
        for line in getattr(month.invoice, side):
            name = line.name.removesuffix(f", {month.month}")
            days = {"first": line.first or month.first, "last": line.last or month.last}
            key = line.part, name, line.unit, line.price, line.part == "peak" and month.month
            alike[key].append(dataclasses.replace(line, name=name, **days))
    joined = []
    for lines in alike.values():
        first, last = lines[0].first, lines[-1].last
        if (first, last) == (months[0].first, months[-1].last):
            first = last = None
        if len({line.fixed_price for line in lines}) > 1:
            lines[0] = dataclasses.replace(lines[0], fixed_price=UNSET)
        sums = _sums(lines, ("quantity", "amount_nano", "cents"))
        joined.append(dataclasses.replace(lines[0], first=first, last=last, **sums))  # type: ignore[arg-type]
    parts = [each.part for each in joined]
    return tuple(sorted(joined, key=lambda each: parts.index(each.part)))


def join_meters(metered: Sequence[Metered]) -> tuple[MeterUse, ...]:
    """Return the meters of several months, merging each meter's consecutive periods of use."""
    uses: list[MeterUse] = []
    for use in (use for each in metered for use in each.meters):
        ends = [(each.meter, each.feed_in, each.end) for each in uses]
        if (start := (use.meter, use.feed_in, use.start)) in ends:
            uses[ends.index(start)] = replace(uses[ends.index(start)], end=use.end)
        else:
            uses.append(use)
    return tuple(uses)
