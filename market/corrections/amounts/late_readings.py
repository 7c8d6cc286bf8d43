"""Price the readings of days whose bills the ledger has closed.

The invoice bills the new readings at the tariff. In each slot, the home keeps its energy from or to
neighbours, its rebate and its gain from trades in the proportion of the new reading to the billed one. It
never gets more of them. What its trades have cost it stays, because other homes keep their bills.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import date
from decimal import Decimal

import numpy as np
from msgspec import UNSET
from msgspec.structs import replace as change
from numpy.typing import NDArray

from market.billing.bills.services import lines_of
from market.billing.invoicing.home_month import DayFigures, HomeMonth, invoice_alone, with_changed_invoice
from market.billing.invoicing.off_ledger_days import OUTSIDE, TariffDay
from market.billing.invoicing.trade_figures import TradedSlots, TradeTotals
from market.local_time import Ints
from market.tariffs.invoice_lines import Delivered, Invoice, InvoiceLine, invoice_of, make_invoice
from market.tariffs.private_energy import PrivateSlot
from market.tariffs.tariff import SlotPrices, Tariff

Parts = NDArray[np.float64]
"""A number from 0 to 1 for each slot."""


def with_readings(
    tariff: Tariff, month: HomeMonth, readings: Mapping[date, TariffDay], *, keeps_gain: bool = False
) -> HomeMonth:
    """Return a month with new readings of its days on the ledger.

    With `keeps_gain`, the home keeps all of its sharing and trades, as it did in release 0.9.0.
    """
    billed = month.delivered
    delivered, changed = _with_registers(month, readings)
    if not changed:
        return month
    prices = tariff.prices(billed.starts_s)
    added_nano = (delivered.import_wh - billed.import_wh) * prices.utility
    added_nano -= (delivered.export_wh - billed.export_wh) * prices.feed_in
    new = replace(month, delivered=delivered)
    if keeps_gain:
        invoice = _invoice_with_whole_gain(tariff, month, delivered)
    else:
        new, returned_nano = _take_back_gain(new, _shown_parts(billed, delivered), prices)
        added_nano += returned_nano
        outside = [line for line in month.invoice.income if line.name == OUTSIDE]
        invoice = make_invoice(tariff, new.delivered, [*outside, *lines_of(month.served)])
    days = []
    for day in month.days:
        found = changed.get(day.day)
        days.append(_with_reading(_with_kept_energy(day, found, month, new), found) if found else day)
    added = zip(billed.starts_s.tolist(), added_nano.tolist(), strict=True)
    by_tariff_nano = {**month.by_tariff_nano, **{start_s: nano for start_s, nano in added if nano}}
    new = replace(new, days=tuple(days), by_tariff_nano=by_tariff_nano)
    return with_changed_invoice(new, invoice, "late_readings_nano")


def _with_registers(
    month: HomeMonth, readings: Mapping[date, TariffDay]
) -> tuple[Delivered, dict[date, TariffDay]]:
    """Return the month's energy with new readings, and those readings that differ from the ledger's bills."""
    billed = month.delivered
    metered_wh = billed.metered_wh.copy()
    two_way_wh = billed.billed_two_way_wh.copy()
    on_ledger = {each.day for each in month.days if each.by_tariff_nano is None}
    changed = {}
    for day in on_ledger.intersection(readings):
        found = readings[day]
        slots = np.isin(billed.starts_s, found.slots)
        registers = found.metered_wh, found.delivered.billed_two_way_wh
        if not np.array_equal(registers, (metered_wh[slots], two_way_wh[slots])):
            metered_wh[slots], two_way_wh[slots] = registers
            changed[day] = found
    return replace(billed, metered_wh=metered_wh, two_way_wh=two_way_wh), changed


def _shown_parts(billed: Delivered, new: Delivered) -> Parts:
    """Return the part of each slot's billed energy that the new reading still shows."""
    return _ratios(new.metered_wh, billed.metered_wh).clip(0, 1)


def _ratios(new_wh: Ints, old_wh: Ints) -> Parts:
    return np.asarray(np.divide(new_wh, old_wh, out=np.ones(old_wh.shape), where=old_wh != 0))


def _scaled(values: Ints, parts: Parts) -> Ints:
    return np.asarray(np.rint(values * parts), dtype=np.int64)


def _take_back_gain(month: HomeMonth, shown: Parts, prices: SlotPrices) -> tuple[HomeMonth, Ints]:
    """Reduce a month's sharing and trades to the `shown` parts; also return what that costs in each slot."""
    billed = month.delivered
    starts_s = billed.starts_s

    # 1. Money follows the whole Wh that remain, so that their price stays the same.
    neighbours_wh = _scaled(billed.neighbours_wh, shown)
    kept = _ratios(neighbours_wh, billed.neighbours_wh)
    private = tuple(_private_part(slot, kept[starts_s.searchsorted(slot.start_s)]) for slot in billed.private)
    reversed_nano = sum(
        new.returned_nano - old.returned_nano for old, new in zip(billed.private, private, strict=True)
    )
    delivered = replace(
        billed,
        neighbours_wh=neighbours_wh,
        neighbours_nano=_scaled(billed.neighbours_nano, kept),
        private=private,
        private_nano=billed.private_nano + reversed_nano,
    )
    rebates_nano = _scaled(month.rebates_nano, kept)
    returned_nano = _gains_nano(billed, prices) - _gains_nano(delivered, prices)

    # 2. A price that is worse than the tariff is not refunded, because the partner keeps its gain from it.
    traded = month.traded
    if traded is not None:
        places = starts_s.searchsorted(traded.starts_s)
        from_trades_nano = returned_nano - (month.rebates_nano - rebates_nano)
        loss_nano = np.maximum(-from_trades_nano[places], 0)
        new = TradedSlots(
            starts_s=traded.starts_s,
            energy_wh=_traded_part_wh(traded.energy_wh, shown[places]),
            charge_nano=traded.charge_nano + loss_nano,
            compensation_nano=_scaled(traded.compensation_nano, shown[places]),
        )
        returned_nano[places] += loss_nano + new.compensation_nano - traded.compensation_nano
        delivered = replace(
            delivered,
            charge_nano=billed.charge_nano + int(loss_nano.sum()),
            compensation_nano=-int(new.compensation_nano.sum()),
        )
        traded = new
    return replace(month, delivered=delivered, rebates_nano=rebates_nano, traded=traded), returned_nano


def _gains_nano(delivered: Delivered, prices: SlotPrices) -> Ints:
    """Return what each slot's energy from or to neighbours gains against the tariff."""
    energy_wh = delivered.neighbours_wh
    worth_nano = energy_wh * np.where(energy_wh > 0, prices.utility - prices.neighbours, prices.feed_in)
    gains_nano = worth_nano - delivered.neighbours_nano
    for slot in delivered.private:
        gains_nano[delivered.starts_s.searchsorted(slot.start_s)] -= _purses_nano(slot)
    return np.asarray(gains_nano)


def _purses_nano(slot: PrivateSlot) -> int:
    """Return what purses have paid for the delivered energy of a slot's private trades."""
    return (slot.paid_nano or 0) + slot.returned_nano


def _private_part(slot: PrivateSlot, kept: float) -> PrivateSlot:
    """Reverse a slot's private trades, except for their `kept` part."""
    delivered_wh = round(slot.delivered_wh * kept)
    purses_nano = _purses_nano(slot)
    return slot._replace(
        delivered_wh=delivered_wh,
        missed_wh=slot.missed_wh + slot.delivered_wh - delivered_wh,
        returned_nano=slot.returned_nano - purses_nano + round(purses_nano * kept),
    )


def _traded_part_wh(energy_wh: Ints, shown: Parts) -> Ints:
    """Count the traded energy that is no longer shown as missed; the rows are those of `TradedEnergy`."""
    agreed_wh, missed_wh, covered_wh, _, stood_in_wh, delivered_wh = energy_wh
    kept_wh = _scaled(agreed_wh - missed_wh, shown)
    delivered_wh = _scaled(delivered_wh, shown)
    side = np.sign(agreed_wh)
    by_partners_wh = side * np.maximum(side * (kept_wh + _scaled(stood_in_wh, shown) - delivered_wh), 0)
    stood_in_wh = delivered_wh + by_partners_wh - kept_wh  # so that the rounded figures still add up
    return np.array([agreed_wh, agreed_wh - kept_wh, covered_wh, by_partners_wh, stood_in_wh, delivered_wh])


def _with_kept_energy(day: DayFigures, found: TariffDay, billed: HomeMonth, new: HomeMonth) -> DayFigures:
    """Return a day's figures with the sharing and the trades that remain in the month `new`."""
    slots = np.isin(new.delivered.starts_s, found.slots)
    neighbours_wh = new.delivered.neighbours_wh[slots]
    bought_wh = int(neighbours_wh.clip(min=0).sum())
    sold_wh = int(-neighbours_wh.clip(max=0).sum())
    # The part of other utilities is known only for the whole day.
    from_others_wh = (day.from_other_utilities_wh or 0) * bought_wh // (day.from_neighbours_wh or 1)
    to_others_wh = (day.to_other_utilities_wh or 0) * sold_wh // (day.to_neighbours_wh or 1)
    trades = None
    if new.traded is not None:
        trades = TradeTotals.of(new.traded.energy_wh[:, np.isin(new.traded.starts_s, found.slots)])
    return change(
        day,
        from_neighbours_wh=bought_wh,
        to_neighbours_wh=sold_wh,
        from_other_utilities_wh=from_others_wh or UNSET,
        to_other_utilities_wh=to_others_wh or UNSET,
        rebate_nano=day.rebate_nano - int((billed.rebates_nano - new.rebates_nano)[slots].sum()),
        trades=trades or UNSET,
    )


def _with_reading(day: DayFigures, found: TariffDay) -> DayFigures:
    """Return a day's figures with new readings; it shows no more shared energy than the meter counted."""
    import_wh = int(found.delivered.import_wh.sum())
    export_wh = int(found.delivered.export_wh.sum())
    from_neighbours_wh = min(day.from_neighbours_wh, import_wh)
    to_neighbours_wh = min(day.to_neighbours_wh, export_wh)
    return change(
        day,
        metered_wh=import_wh - export_wh,
        from_neighbours_wh=from_neighbours_wh,
        to_neighbours_wh=to_neighbours_wh,
        from_utility_wh=import_wh - from_neighbours_wh,
        to_utility_wh=export_wh - to_neighbours_wh,
        two_way_wh=int(found.delivered.billed_two_way_wh.sum()) or UNSET,
        estimated=found.estimated,
        signed=UNSET,
    )


def _invoice_with_whole_gain(tariff: Tariff, month: HomeMonth, delivered: Delivered) -> Invoice:
    """Add what the new readings cost at the tariff, less what the billed ones would cost there."""
    invoices = month.invoice, invoice_alone(tariff, delivered), invoice_alone(tariff, month.delivered)
    charges = _added_lines(*(each.charges for each in invoices))
    income = _added_lines(*(each.income for each in invoices))
    invoice = invoice_of(tariff.taxed_as_on(month.days[0].day), charges, income)
    return replace(invoice, private=month.invoice.private)


def _added_lines(
    billed: Sequence[InvoiceLine], added: Sequence[InvoiceLine], removed: Sequence[InvoiceLine]
) -> list[InvoiceLine]:
    """Add and subtract quantities and amounts of the lines that have the same name, price and days."""
    lines = dict[InvoiceLine, InvoiceLine]()
    for sign, group in ((1, billed), (1, added), (-1, removed)):
        for line in group:
            empty = replace(line, quantity=Decimal(0), amount_nano=0, cents=0)
            known = lines.get(empty, empty)
            quantity = known.quantity + sign * line.quantity
            amount_nano = known.amount_nano + sign * line.amount_nano
            lines[empty] = replace(known, quantity=quantity, amount_nano=amount_nano)
    return [line for line in lines.values() if line.quantity or line.amount_nano]
