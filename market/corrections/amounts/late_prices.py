"""Reprice days that the ledger billed with substitute spot prices, once the real prices have arrived.

The ledger's bills are final. The invoice prices the energy anew, off the ledger like VAT. Shared energy moves
with the tariff, so each home keeps its rebate; firm and private trades keep their agreed price.
"""

from collections.abc import Sequence
from dataclasses import replace

import msgspec
import numpy as np

from market.billing.bills.billed import BilledPeriod
from market.billing.bills.services import lines_of
from market.billing.invoicing.home_month import HomeMonth, reconcile
from market.tariffs.invoice_lines import make_invoice
from market.tariffs.tariff import Tariff


def with_late_prices(
    tariff: Tariff, on_ledger: Tariff, month: HomeMonth, billed: Sequence[BilledPeriod]
) -> HomeMonth:
    """Reprice a month with `tariff`; it was first computed from `billed` with the tariff `on_ledger`."""
    before, starts_s = month.delivered, month.delivered.starts_s
    new = tariff.prices(starts_s)
    old = on_ledger.prices(starts_s)
    drawn, fed_in = new.utility - old.utility, new.feed_in - old.feed_in
    is_changed = (drawn != 0) | (fed_in != 0)
    if not is_changed.any():
        return month
    shared_wh = np.concatenate([day.itemised().shared_wh for day in billed])
    shared_nano = np.where(before.neighbours_wh == 0, 0, shared_wh * np.where(shared_wh > 0, drawn, fed_in))
    added_nano = before.from_utility_wh * drawn - before.fed_in_wh * fed_in + shared_nano
    delivered = replace(before, neighbours_nano=before.neighbours_nano + shared_nano)
    invoice = make_invoice(tariff, delivered, lines_of(month.served))
    days = tariff.calendar(starts_s).day
    by_day = {day: int(added_nano[days == day].sum()) for day in set(days[is_changed].tolist())}
    return replace(
        month,
        delivered=delivered,
        invoice=invoice,
        reconciliation=reconcile(
            invoice,
            trades_nano=month.reconciliation.trades_nano,
            bills_nano=month.reconciliation.bills_nano,
            on_trades_nano=month.reconciliation.on_trades_nano,
            own_tariff_nano=month.reconciliation.own_tariff_nano,
            two_way_nano=month.reconciliation.two_way_nano,
            late_prices_nano=sum(by_day.values()),
            late_sums_nano=month.reconciliation.late_sums_nano,
        ),
        days=tuple(
            msgspec.structs.replace(each, late_prices_nano=by_day.get(each.day.toordinal(), msgspec.UNSET))
            for each in month.days
        ),
    )
