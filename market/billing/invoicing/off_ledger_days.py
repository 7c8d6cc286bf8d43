"""Days billed off the ledger, and days outside the customer's contract.

The ledger cannot bill a day that stays unopened, or whose time for corrections has passed. The invoice bills
its readings by the tariff, off the ledger like VAT, and without sharing. And after a move the ledger may have
money of a day that is not the home's any more.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import date
from decimal import Decimal
from typing import Final

import numpy as np
from msgspec import UNSET

from market.billing.bills.billed import BilledPeriod
from market.billing.bills.services import ServicePayment, lines_of
from market.billing.invoicing.home_month import DayFigures, HomeMonth, reconcile
from market.local_time import Ints
from market.tariffs.invoice_lines import Delivered, InvoiceLine, make_invoice
from market.tariffs.tariff import Tariff

OUTSIDE: Final = "Trades on days outside your contract"


@dataclass(frozen=True, slots=True, eq=False)
class TariffDay:
    """A home's day that is billed by the tariff.

    Attributes
    ----------
    slots : when each slot begins
    metered_wh, paid_nano : (T,), import less export, and what firm trades have paid on the ledger; the
        invoice returns that, because the tariff prices all of the energy
    served : its events that have paid or charged
    two_way_wh, netted_wh : as in `Delivered`
    """

    day: date
    slots: range
    metered_wh: Ints
    paid_nano: Ints
    estimated: bool = False
    served: Sequence[ServicePayment] = ()
    two_way_wh: Ints | None = None
    netted_wh: int = 0

    @property
    def delivered(self) -> Delivered:
        """The day's billed energy."""
        alone = Delivered.alone(self.slots.start, self.slots.step, self.metered_wh)
        return replace(alone, two_way_wh=self.two_way_wh)


def is_withdrawn(billed: BilledPeriod) -> bool:
    """Tell whether the ledger billed a day with zero energy, as it does after a move reported late."""
    has_energy = any(billed.statement.metered_wh.values) or billed.statement.two_way_wh
    return not has_energy and not billed.mismatch()


def no_days(tariff: Tariff, party_id: str, slot_s: int) -> HomeMonth:
    """Return an empty `HomeMonth`, for a home of which the ledger has billed no day."""
    nothing = np.zeros(0, dtype=np.int64)
    delivered = Delivered.alone(0, slot_s, nothing)
    invoice = make_invoice(tariff, delivered)
    reconciliation = reconcile(invoice, trades_nano=0, bills_nano=0, on_trades_nano=0)
    return HomeMonth(party_id, delivered, nothing, invoice, reconciliation, days=(), open_nano=0, wrong=())


def with_other_days(
    tariff: Tariff, month: HomeMonth, by_tariff: Sequence[TariffDay], outside: Sequence[BilledPeriod]
) -> HomeMonth:
    """Add off-ledger days to a month; peak and fixed charges are computed over all its days.

    Parameters
    ----------
    by_tariff : with slots as long as the month's
    outside : what the ledger has billed on days that are not the home's. Energy is returned; what the home's
        trades and services have cost on a day without energy is kept, and bears no other charge.

    Raises
    ------
    NoPrice : the tariff does not cover a day
    """
    if not by_tariff and not outside:
        return month
    starts_s = np.concatenate([month.delivered.starts_s, *(each.slots for each in by_tariff)])
    order = np.argsort(starts_s)

    def joined(own: Ints, more: Sequence[Ints] = ()) -> Ints:
        """Merge the month's values with those of the added days (default: zero), in time order."""
        return np.asarray(np.concatenate([own, *more, np.zeros_like(starts_s)])[order])

    first_s = int(min(starts_s, default=0))
    ledger = month.delivered
    delivered = replace(
        ledger,
        slot_start_s=first_s,
        places=(starts_s[order] - first_s) // ledger.slot_s,
        metered_wh=joined(ledger.metered_wh, [each.metered_wh for each in by_tariff]),
        neighbours_wh=joined(ledger.neighbours_wh),
        neighbours_nano=joined(ledger.neighbours_nano),
        two_way_wh=joined(ledger.billed_two_way_wh, [day.delivered.billed_two_way_wh for day in by_tariff]),
        netted_wh=ledger.netted_wh + sum(day.netted_wh for day in by_tariff),
    )
    withdrawn = [each for each in outside if is_withdrawn(each)]
    late_sums_nano = sum(each.late_sums_nano() for each in withdrawn)
    kept_nano = sum(_paid_nano(each) + each.bill.amount_nano for each in withdrawn) + late_sums_nano
    trades_nano = sum(map(_paid_nano, outside)) + sum(int(each.paid_nano.sum()) for each in by_tariff)
    bills_nano = sum(each.bill.amount_nano for each in outside)
    served = [*month.served, *(event for each in by_tariff for event in each.served)]
    served += [event for each in outside for event in each.served]
    kept = [InvoiceLine("trades", OUTSIDE, Decimal(0), "", None, kept_nano)] if kept_nano else []
    invoice = make_invoice(tariff, delivered, [*kept, *lines_of(served)])
    costs_nano = [_costs_nano(tariff, each) for each in by_tariff]
    days = (*month.days, *map(_figures, by_tariff, costs_nano))
    return replace(
        month,
        delivered=delivered,
        ledger_nano=joined(month.ledger_nano, [each.paid_nano for each in by_tariff]),
        rebates_nano=joined(month.rebates_nano),
        by_tariff_nano={
            start_s: nano
            for each, costs in zip(by_tariff, costs_nano, strict=True)
            for start_s, nano in zip(each.slots, costs.tolist(), strict=True)
        },
        invoice=invoice,
        reconciliation=reconcile(
            invoice,
            trades_nano=month.reconciliation.trades_nano + trades_nano,
            bills_nano=month.reconciliation.bills_nano + bills_nano,
            on_trades_nano=month.reconciliation.on_trades_nano,
            own_tariff_nano=month.reconciliation.own_tariff_nano,
            two_way_nano=month.reconciliation.two_way_nano,
            by_tariff_nano=sum(int(each.sum()) for each in costs_nano),
            returned_nano=kept_nano - trades_nano - bills_nano - late_sums_nano,
            late_prices_nano=month.reconciliation.late_prices_nano,
            late_sums_nano=month.reconciliation.late_sums_nano + late_sums_nano,
        ),
        days=tuple(sorted(days, key=lambda each: each.day)),
        open_nano=month.open_nano + sum(each.bill.due_nano for each in outside),
        served=served,
    )


def _paid_nano(billed: BilledPeriod) -> int:
    return sum(billed.trades.paid_nano.values)


def _costs_nano(tariff: Tariff, day: TariffDay) -> Ints:
    prices = tariff.prices(day.slots)
    delivered = day.delivered
    return np.asarray(delivered.import_wh * prices.utility - delivered.export_wh * prices.feed_in)


def _figures(day: TariffDay, costs_nano: Ints) -> DayFigures:
    delivered = day.delivered
    return DayFigures(
        day=day.day,
        metered_wh=int(day.metered_wh.sum()),
        from_neighbours_wh=0,
        to_neighbours_wh=0,
        from_utility_wh=int(delivered.import_wh.sum()),
        to_utility_wh=int(delivered.export_wh.sum()),
        ledger_nano=int(day.paid_nano.sum()),
        by_tariff_nano=int(costs_nano.sum()),
        estimated=day.estimated,
        two_way_wh=int(delivered.billed_two_way_wh.sum()) or UNSET,
    )
