"""A member's month by the official split: invoice lines by metering point, and the table of its slots."""

import dataclasses
from collections.abc import Container, Iterator, Sequence
from datetime import date, datetime, tzinfo
from decimal import Decimal
from functools import lru_cache
from typing import Final

import numpy as np
from msgspec.structs import replace

from chaincode.metering.official_split import MILLI
from market.billing.bills.split_statement import MILLI_WH_PER_KWH, PointStatement, SplitStatement
from market.billing.invoicing.home_month import DayFigures, HomeMonth, reconcile, with_changed_invoice
from market.billing.invoicing.meter_section import Metered, MeterUse
from market.billing.invoicing.off_ledger_days import no_days
from market.local_time import Ints, local_time
from market.meter_files.splits.points import STEP_S
from market.tariffs.charges import Discount, Fixed, Rate
from market.tariffs.invoice_lines import InvoiceLine, fixed_lines, invoice_of, with_charges
from market.tariffs.tariff import Tariff
from market.tariffs.times import Bools, Calendar
from market.units import NANO, WH_PER_KWH

RECEIVED, GIVEN = "Energy from the community", "Energy to the community"


def bill_split_month(
    tariff: Tariff,
    statement: SplitStatement,
    provisional: Container[date],
    point_tariffs: Sequence[Tariff],
    joined_on: date | None,
) -> HomeMonth:
    """Compute a member's invoice of a month; fixed charges are due for the days with a metering point.

    Parameters
    ----------
    point_tariffs : the tariff of each of the statement's points
    joined_on : the member's first day; None if it is charged no joining fee. Only the month of that day has
        the fee, so corrections, which state a month anew, cannot charge it again

    Raises
    ------
    NoPrice : the tariff does not cover these days
    """
    points = list(zip(statement.points, point_tariffs, strict=True))
    lines = [line for each in points for line in _lines(*each)]
    days = _days(statement, tariff.zone, provisional)
    charges = [each for each in lines if each.part == "energy"]
    for point, of_point in points:
        own = [
            replace(e, name=f"{e.name}, {point.point}")
            for e in of_point.meter_fees or ()
            if e.direction in (None, point.direction)
        ]
        charges += _fees(tariff, own, np.unique(_ordinals(point.slots, tariff.zone)).tolist()) if own else ()
    charges += _fees(tariff, tariff.fixed, [each.day.toordinal() for each in days])
    if joined_on is not None and any(each.day == joined_on for each in days):
        charges += [
            InvoiceLine("fixed", e.name, Decimal(0), "", None, int(e.amount * NANO), 0, joined_on, joined_on)
            for e in tariff.joining_fees or ()
            if e.covers(joined_on.toordinal())
        ]
    invoice = invoice_of(tariff, charges, [each for each in lines if each.part == "income"])
    bills_nano = sum(each.amount_nano for each in lines)
    return dataclasses.replace(
        no_days(tariff, statement.party_id, STEP_S),
        invoice=invoice,
        reconciliation=reconcile(invoice, trades_nano=0, bills_nano=bills_nano, on_trades_nano=0),
        days=days,
        split=statement,
    )


def with_discounts(tariff: Tariff, month: HomeMonth, discounts: Sequence[Sequence[Discount]]) -> HomeMonth:
    """Add a line for each discount on received energy; `discounts` has those of each metering point."""
    lines = []
    for point, own in zip(month.split.points if month.split else (), discounts, strict=True):
        for discount in own if point.sign > 0 else ():
            days = _ordinals(point.slots, tariff.zone)
            energy, prices = point.arrays()
            due = (discount.first <= days) & (days < discount.end)
            if amount_nano := int(sum((energy * prices)[due].tolist()) // MILLI * discount.percent / 100):
                name = f"{discount.name} {discount.percent.normalize():f} %, {point.point}"
                line = InvoiceLine("discount", name, Decimal(0), "", None, -amount_nano)
                first, last = (date.fromordinal(int(day)) for day in days[due][[0, -1]])
                lines.append(line if due.all() else dataclasses.replace(line, first=first, last=last))
    if not lines:
        return month
    return with_changed_invoice(month, with_charges(month.invoice, lines), "discount_nano")


def metered_by_split(statement: SplitStatement, zone: tzinfo) -> Metered:
    """Return a member's metering points, with the energy that it has received and given."""
    bill = statement.bill()
    points = statement.points
    return Metered(
        meters=tuple(
            MeterUse(
                meter=each.point,
                feed_in=each.sign < 0,
                start=datetime.fromisoformat(_shown(each.slots.start, zone)),
                end=datetime.fromisoformat(_shown(each.slots.stop, zone)),
            )
            for each in points
        ),
        drawn_wh=_whole_wh(bill.received_milli_wh),
        fed_in_wh=_whole_wh(bill.given_milli_wh),
    )


SPLIT_COLUMNS: Final = ("slot_start", "metering_point", "received_kwh", "given_kwh", "price")
"""Columns of the slot table; the price is per kWh, without VAT. Slots without shared energy have no row."""


def split_table(statements: Sequence[SplitStatement], zone: tzinfo) -> bytes:
    """Return a CSV table of some months; IDs are letters and digits, so no cell needs quotes."""
    rows = [",".join(SPLIT_COLUMNS)]
    for point_statement in (point for statement in statements for point in statement.points):
        prices = {nano: f"{Decimal(nano * WH_PER_KWH) / NANO:f}" for nano in set(point_statement.nano_per_wh)}
        before, after = (
            (f",{point_statement.point},", ",,")
            if point_statement.sign > 0
            else (f",{point_statement.point},,", ",")
        )
        slots = zip(
            _times(point_statement.slots, zone),
            point_statement.shared_milli_wh,
            point_statement.arrays()[1].tolist(),
            strict=True,
        )
        rows += [
            f"{at}{before}{wh / MILLI_WH_PER_KWH:.6f}{after}{prices[nano]}" for at, wh, nano in slots if wh
        ]
    return "\n".join([*rows, ""]).encode()


def _lines(point: PointStatement, tariff: Tariff) -> Iterator[InvoiceLine]:
    part, name = ("energy", RECEIVED) if point.sign > 0 else ("income", GIVEN)
    days = _ordinals(point.slots, tariff.zone)
    prices = point.arrays()[1]
    windows = _windows(point, tariff) if len(point.nano_per_wh) > 1 else {}
    for priced in (each for each in point.by_price() if each.milli_wh):
        own = {times: due[prices == priced.nano_per_wh] for times, due in windows.items()}
        is_timed = bool(own) and np.any(list(own.values()), axis=0).all()
        times = " / ".join(times for times, due in own.items() if is_timed and due.any())
        first, last = (date.fromordinal(int(day)) for day in days[prices == priced.nano_per_wh][[0, -1]])
        yield InvoiceLine(
            part,
            ", ".join(filter(None, (name, point.point, times))),
            Decimal(priced.milli_wh) / MILLI_WH_PER_KWH,
            "kWh",
            Decimal(priced.nano_per_wh * WH_PER_KWH) / NANO,
            priced.amount_nano,
            **({} if first.day == 1 and _ends_month(last) else {"first": first, "last": last}),  # type: ignore[arg-type]
        )


def _windows(point: PointStatement, tariff: Tariff) -> dict[str, Bools]:
    """Return the slots of each time window that has a price of its own, by the window's text."""
    rates: Sequence[Rate] = tariff.charges if point.sign > 0 else tariff.feed_in
    if any(each.grid_percent for each in rates):
        rates = (*rates, *(tariff.grid_prices or ()))
    calendar = _calendar(point.slots, tariff.zone)
    found = dict[str, Bools]()
    for rate in (each for each in rates if each.part_of_week):
        found[rate.part_of_week] = rate.holds(calendar) | found.get(rate.part_of_week, False)
    return found


def _fees(tariff: Tariff, fees: Sequence[Fixed], days: Sequence[int]) -> list[InvoiceLine]:
    noons = (datetime.fromordinal(day).replace(hour=12, tzinfo=tariff.zone) for day in days)
    calendar = tariff.calendar([int(each.timestamp()) for each in noons])
    return [each for each in fixed_lines(fees, calendar) if each.quantity]


def _ends_month(day: date) -> bool:
    return date.fromordinal(day.toordinal() + 1).day == 1


def _days(statement: SplitStatement, zone: tzinfo, provisional: Container[date]) -> tuple[DayFigures, ...]:
    totals: dict[int, list[int]] = {}
    for point in statement.points:
        days = _ordinals(point.slots, zone)
        energy, prices = point.arrays()
        firsts = np.flatnonzero(np.diff(days, prepend=-1))
        rows = np.add.reduceat([energy, energy * prices // MILLI], firsts, axis=1).T.tolist()
        for day, (milli_wh, nano) in zip(days[firsts].tolist(), rows, strict=True):
            total = totals.setdefault(day, [0, 0, 0])
            total[point.sign < 0] += milli_wh
            total[2] += point.sign * nano
    return tuple(
        DayFigures(
            day=date.fromordinal(day),
            metered_wh=_whole_wh(received) - _whole_wh(given),
            from_neighbours_wh=_whole_wh(received),
            to_neighbours_wh=_whole_wh(given),
            from_utility_wh=0,
            to_utility_wh=0,
            ledger_nano=nano,
            estimated=date.fromordinal(day) in provisional,
        )
        for day, (received, given, nano) in sorted(totals.items())
    )


def _whole_wh(milli_wh: int) -> int:
    return (milli_wh + MILLI // 2) // MILLI


@lru_cache(maxsize=64)
def _calendar(slots: range, zone: tzinfo) -> Calendar:
    return Calendar.of(slots, zone)


def _ordinals(slots: range, zone: tzinfo) -> Ints:
    return _calendar(slots, zone).day


@lru_cache(maxsize=16)
def _times(slots: range, zone: tzinfo) -> list[str]:
    return [_shown(start_s, zone) for start_s in slots]


def _shown(at_s: int, zone: tzinfo) -> str:
    return local_time(at_s, zone).isoformat(timespec="minutes")
