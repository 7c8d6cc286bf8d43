"""Prices that were corrected after the ledger had billed them.

The ledger's bills are final, so the invoice prices the same energy anew, as it does for late spot prices.
Neighbours keep the price at which they shared, unless that is the corrected price or follows it as a
percentage. It gives way where a home would otherwise do worse than by the corrected tariff. On days that were
opened at the example's prices nobody has meant that price, so it follows the real tariff.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import date
from decimal import Decimal

import msgspec
import numpy as np

from market.billing.bills.billed import BilledPeriod
from market.billing.bills.inside_prices import with_inside_price
from market.billing.bills.itemised import ItemisedBills
from market.billing.bills.key import SharingKey
from market.billing.bills.own_bills import at_own_prices, own_bills
from market.billing.bills.services import lines_of
from market.billing.invoicing.example_sharing import real_inside_prices
from market.billing.invoicing.home_month import HomeMonth, with_changed_invoice
from market.billing.invoicing.off_ledger_days import OUTSIDE
from market.local_time import Ints, local_time
from market.tariffs.charges import percent_of
from market.tariffs.invoice_lines import make_invoice
from market.tariffs.narrowest import narrowest_prices
from market.tariffs.price_lines import INSIDE, Price, PriceKey, fee_in_gaps, repriced, with_lists
from market.tariffs.tariff import Tariff
from market.tariffs.times import Validity


class PriceCorrection(Validity, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The right value of one price on some days.

    Fields
    ------
    tariff : the name of the further tariff that has the price; empty for the main one
    inside_percent, earlier_percents : those of the sharing key when the correction was entered
    fills_gaps : whether a fee also holds on the days without any line of its kind, on which it was 0
    """

    entered_on: date
    key: PriceKey
    price: Price
    tariff: str = ""
    inside_percent: Decimal | None = None
    earlier_percents: tuple[Decimal, ...] | msgspec.UnsetType = msgspec.UNSET
    fills_gaps: bool | msgspec.UnsetType = msgspec.UNSET

    def touches(self, month: date) -> bool:
        """Tell whether it has days in the month that begins on `month`."""
        return (self.valid_from or month).replace(day=1) <= month and month.toordinal() < self.end

    def applied_to(self, tariff: Tariff) -> Tariff:
        """Return a tariff with the right price. May raise `TariffError`."""
        owner = tariff.find(self.tariff) if self.tariff else tariff
        own = getattr(owner, self.key.part, msgspec.UNSET)
        if self.tariff and own is msgspec.UNSET:  # it has the main tariff's lines
            return tariff
        lines = repriced(own or (), [self.key], self.price, self)
        if self.fills_gaps:
            lines += fee_in_gaps(lines, self.key, self.price, self)
        return with_lists(tariff, self.tariff, {self.key.part: lines}) if lines else tariff


@dataclass(frozen=True, slots=True)
class CorrectedPrices:
    """A month's tariff before its corrections, and those in the order of their entry.

    `example_days` has the days that were opened at the example's prices, each with the real sharing key.
    """

    before: Tariff
    corrections: Sequence[PriceCorrection]
    example_days: Mapping[date, SharingKey] = field(default_factory=dict)

    def apply(
        self, tariff: Tariff, month: HomeMonth, billed: Sequence[BilledPeriod], own: tuple[Tariff, Tariff]
    ) -> HomeMonth:
        """Return a home's month by the corrected `tariff`; `month` is what `billed` makes by `before`.

        `own` has the home's own tariff before and after the corrections.
        """
        own_before, own_after = own
        starts_s = month.delivered.starts_s
        old = own_before.prices(starts_s)
        new = own_after.prices(starts_s)
        # A percentage follows the market's price, which is the same for the buyer and the seller.
        old_utility, new_utility = (
            narrowest_prices(each, starts_s).utility for each in (self.before, tariff)
        )
        days = tariff.calendar(starts_s).day
        paid_nano = month.delivered.neighbours_nano
        gained_nano = np.zeros_like(starts_s)
        for is_joint in (False, True):
            shared_wh, old_gain = _shared(month, billed, own_before, is_joint=is_joint)
            buys = shared_wh > 0
            old_inside = np.where(buys, old.utility - old.neighbours - old_gain, old.feed_in + old_gain)
            inside = old_inside
            if not is_joint:  # one utility's sharing key does not set the price between the homes of two
                inside = self._without_example(inside, tariff, starts_s, billed)
                inside = self._inside_prices(inside, old_inside, old_utility, new_utility, days)
            worth = np.where(buys, new.utility - new.neighbours, new.feed_in)
            gain = np.maximum(np.where(buys, worth - inside, inside - worth), 0)
            inside = np.where(buys, worth - gain, worth + gain)
            paid_nano = paid_nano + shared_wh * (inside - old_inside)
            gained_nano += np.abs(shared_wh) * (gain - old_gain)
        delivered = replace(month.delivered, neighbours_nano=paid_nano)
        kept = [line for line in month.invoice.income if line.name == OUTSIDE]
        invoice = make_invoice(own_after, delivered, [*kept, *lines_of(month.served)])
        figures = (
            msgspec.structs.replace(
                each, rebate_nano=each.rebate_nano + int(gained_nano[days == each.day.toordinal()].sum())
            )
            for each in month.days
        )
        month = replace(
            month, delivered=delivered, days=tuple(figures), rebates_nano=month.rebates_nano + gained_nano
        )
        return with_changed_invoice(month, invoice, "corrected_nano")

    def reprice(self, tariff: Tariff, own: Tariff, slots: ItemisedBills, starts_s: Ints) -> ItemisedBills:
        """Return a home's bill of one day by the corrected `tariff`, in which it has the `own` one."""
        billed = slots.inside_nano_per_wh
        old_utility, new_utility = (
            narrowest_prices(each, starts_s).utility for each in (self.before, tariff)
        )
        days = tariff.calendar(starts_s).day
        inside = self._inside_prices(billed, billed, old_utility, new_utility, days)
        more_nano = (slots.shared_wh - slots.joint_wh) * (inside - billed)
        shared_anew = replace(
            slots,
            inside_nano_per_wh=inside,
            cost_nano=slots.cost_nano + more_nano,
            rebate_nano=slots.rebate_nano - more_nano,
        )
        return at_own_prices(shared_anew, own.prices(starts_s), slots.metered_wh)

    def _without_example(
        self, inside: Ints, tariff: Tariff, starts_s: Ints, billed: Sequence[BilledPeriod]
    ) -> Ints:
        """Return the prices of shared energy, with the real ones on the days of the example."""
        inside = inside.copy()
        for each in billed if self.example_days else ():
            period = each.period
            key = self.example_days.get(local_time(period.slot_start_s, tariff.zone).date())
            own = (period.slot_start_s <= starts_s) & (starts_s < period.end_s)
            if key is not None and own.sum() == period.slots:  # otherwise the day is not the home's
                real = narrowest_prices(tariff, starts_s[own])
                inside[own] = real_inside_prices(period, each.sums, real, key)
        return inside

    def _inside_prices(
        self, inside: Ints, billed: Ints, old_utility: Ints, new_utility: Ints, days: Ints
    ) -> Ints:
        for correction in sorted(self.corrections, key=lambda each: each.key == INSIDE):
            due = (correction.first <= days) & (days < correction.end)
            if correction.key == INSIDE:
                stated = with_inside_price(SharingKey(), correction.price).inside_prices(new_utility)
                inside = inside if stated is None else np.where(due, stated, inside)
                continue
            for percent in filter(None, (*(correction.earlier_percents or ()), correction.inside_percent)):
                # A key may have been edited, so only the billed price shows whether it held on that day.
                follows = due & (billed == percent_of(old_utility, percent))
                inside = np.where(follows, percent_of(new_utility, percent), inside)
        return inside


def _shared(
    month: HomeMonth, billed: Sequence[BilledPeriod], tariff: Tariff, *, is_joint: bool
) -> tuple[Ints, Ints]:
    """Return the Wh that a home has shared in each slot, and what each Wh has gained it, (T,) each.

    They are those shared with other utilities' homes if `is_joint`, and otherwise with its own utility's.
    """
    starts_s = month.delivered.starts_s
    shared_wh = np.zeros_like(starts_s)
    gain = np.zeros_like(starts_s)
    for period in billed:
        if (at := int(np.searchsorted(starts_s, period.period.slot_start_s))) == starts_s.size or starts_s[
            at
        ] != period.period.slot_start_s:
            continue  # the day is not the home's
        if is_joint and not period.sums.joint:
            continue
        slots = own_bills(period, tariff)
        own = slice(at, at + period.period.slots)
        inside = slots.joint_nano_per_wh if is_joint else slots.inside_nano_per_wh
        saved = slots.shortfall_nano_per_wh - slots.fee_nano_per_wh - inside
        shared_wh[own] = slots.joint_wh if is_joint else slots.shared_wh - slots.joint_wh
        gain[own] = np.where(slots.shared_wh > 0, saved, inside - slots.surplus_nano_per_wh)
    return np.where(month.delivered.neighbours_wh == 0, 0, shared_wh), gain
