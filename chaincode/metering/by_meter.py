"""Billing by the meter: a home pays its tariff for what its meter has counted, less what neighbours save it.

Trades set the price of energy that flows, and never add energy to a bill. Of a slot's trades, taken net:

1. A home has **kept** what its own meter shows, and has **missed** the rest.
2. Kept purchases and kept sales flow to each other. What one side has more of is **unmatched**: it flows as
   far as other neighbours have energy, or a use for it, after sharing. Energy that was agreed with another
   organisation counts as kept there, unless its utility states it as missed (`across`).
3. What does not flow is reversed: the home gets back what it has paid, or pays back what it has earned. A
   home that has missed its trade also pays what the other side could have gained. Nobody gains by it.
4. In a period with a `GainCap`, trades gain no more than the metered energy can be worth (`cap_gain`).

Energy is positive if drawn, money if the home pays it. All is rounded against the home, by less than a nano.
"""

from collections.abc import Sequence
from typing import NamedTuple

from chaincode.api import Int64Array
from chaincode.metering.firm_trades import Trade
from chaincode.metering.prices import Prices
from chaincode.metering.records import AcrossSums, AgreedSums, GainCap, Missed
from chaincode.metering.sharing import NANO_KWH_PER_WH


class SlotBill(NamedTuple):
    """A home's energy and money in one slot.

    Attributes
    ----------
    flowed_nano_kwh : the part of its trades that has flowed
    shared_nano_kwh : what it has got from neighbours beyond that, or given to them
    tariff_nano : the utility's price of all that the meter has counted
    rebate_nano : what shared energy saves or earns beside the tariff; never negative
    trade_gain_nano : the same of trades that have flowed, with any compensation for those that have not;
        negative if their price is worse than the tariff
    unkept_nano : what trades that did not flow cost; never negative
    private_nano : reverses private trades that did not flow, which purses have paid for
    total_nano : what the slot costs, with the money that trades have moved on the ledger before
    """

    flowed_nano_kwh: int
    shared_nano_kwh: int
    tariff_nano: int
    rebate_nano: int
    trade_gain_nano: int
    unkept_nano: int
    private_nano: int
    total_nano: int


class Shortage(NamedTuple):
    """One slot's values from `AgreedSums`, and how much unmatched traded energy other neighbours covered."""

    unmatched_wh: int = 0
    kept_wh: int = 0
    missed_wh: int = 0
    covered_nano_kwh: int = 0


def kept_wh(metered_wh: int, agreed_wh: int) -> int:
    """Return the part of a trade that the home's own meter shows."""
    if metered_wh * agreed_wh <= 0:
        return 0
    return agreed_wh if abs(agreed_wh) < abs(metered_wh) else metered_wh


def let_down_wh(agreed_wh: int, missed_purchases_wh: int, missed_sales_wh: int) -> int:
    """Return how much of a community's net trades its partners in other organisations failed to keep."""
    return max(min(agreed_wh, missed_sales_wh), -missed_purchases_wh)


def sum_up_across(
    metered_wh: Sequence[Sequence[int]], agreed_wh: Sequence[Sequence[int]], others: Missed | None
) -> AcrossSums:
    """Return a community's net trades with other organisations per slot; inputs are homes by slots."""
    net = [sum(slot) for slot in zip(*agreed_wh, strict=True)]
    slots = zip(zip(*metered_wh, strict=True), zip(*agreed_wh, strict=True), net, strict=True)
    missed = [wh - kept_wh(sum(map(kept_wh, metered, agreed)), wh) for metered, agreed, wh in slots]
    let_down = map(let_down_wh, net, others.purchases_wh, others.sales_wh) if others else [0] * len(net)
    return AcrossSums(
        agreed_wh=Int64Array(net), missed_wh=Int64Array(missed), let_down_wh=Int64Array(let_down)
    )


def sum_up_agreed(
    metered_wh: Sequence[Sequence[int]], agreed_wh: Sequence[Sequence[int]], across: AcrossSums
) -> AgreedSums:
    """Return, per slot, the kept trades that lack a kept counterpart; inputs are homes by slots."""
    slots = map(_shortage, zip(*metered_wh, strict=True), zip(*agreed_wh, strict=True), across.let_down_wh)
    unmatched, kept, missed, _ = map(Int64Array, zip(*slots, strict=True))
    return AgreedSums(unmatched_wh=unmatched, kept_wh=kept, missed_wh=missed)


def _shortage(metered_wh: Sequence[int], agreed_wh: Sequence[int], let_down: int) -> Shortage:
    kept = list(map(kept_wh, metered_wh, agreed_wh))
    for side in (1, -1):
        unmatched = side * sum(kept) - max(side * (sum(agreed_wh) - let_down), 0)
        if unmatched > 0:
            missed = sum(max(side * (own - agreed), 0) for own, agreed in zip(kept, agreed_wh, strict=True))
            missed += max(side * let_down, 0)
            return Shortage(side * unmatched, sum(max(side * own, 0) for own in kept), missed)
    return Shortage()


def bill_slot(
    metered_wh: int, trade: Trade, private: Trade, *, shared_nano_kwh: int, short: Shortage, price: Prices
) -> SlotBill:
    """Return what a slot costs a home.

    `trade` is with other homes, and without fees. Purses have paid for `private`.
    """
    tariff = metered_wh * (price.shortfall if metered_wh > 0 else price.surplus)
    rebate = abs(shared_nano_kwh) * (price.saved if shared_nano_kwh > 0 else price.gained) // NANO_KWH_PER_WH
    agreed_wh = trade.energy_wh + private.energy_wh
    purses_nano = private.paid_nano
    paid_nano = trade.paid_nano + purses_nano
    flowed = gain = flowed_purses = 0
    unkept = max(paid_nano, 0)  # the loss from trades that cancel each other
    if agreed_wh:
        agreed = agreed_wh * NANO_KWH_PER_WH
        kept = kept_wh(metered_wh, agreed_wh)
        flowed = flowed_nano_kwh(kept * NANO_KWH_PER_WH, short)
        worth = price.highest if agreed_wh > 0 else price.surplus
        gain = (worth * agreed_wh - paid_nano) * flowed // agreed
        flowed_purses = purses_nano * flowed // agreed
        unkept = _unkept(agreed_wh, paid_nano, kept=kept, flowed=flowed, short=short, price=price)
    total = tariff - rebate - gain + unkept - purses_nano
    return SlotBill(flowed, shared_nano_kwh, tariff, rebate, gain, unkept, flowed_purses - purses_nano, total)


def cap_gain(
    bill: SlotBill,
    metered_wh: int,
    trade: Trade,
    private: Trade,
    *,
    price: Prices,
    cap: GainCap,
    pooled_nano_kwh: int | None = None,
) -> SlotBill:
    """Return a slot's bill with the home's gain from trades limited to `_most_gain_nano`.

    Trades are netted, so a few Wh can carry the money of thousands that cancel each other, and the partner
    may have paid by credit. Payments from purses are the payer's own money, and are left alone. For a home
    in a pool (`stand_ins`), `pooled_nano_kwh` is the energy that it kept or covered, which counts as flowed.
    """
    gained_nano = bill.tariff_nano - bill.rebate_nano - bill.total_nano
    kept_nano_kwh = abs(kept_wh(metered_wh, trade.energy_wh)) * NANO_KWH_PER_WH
    firm_nano_kwh = min(abs(bill.flowed_nano_kwh), kept_nano_kwh)
    if pooled_nano_kwh is not None:
        firm_nano_kwh = abs(pooled_nano_kwh)
    most_nano = _most_gain_nano(bill, metered_wh, firm_nano_kwh, private, price=price, cap=cap)
    excess_nano = gained_nano - most_nano
    if excess_nano <= 0:
        return bill
    unreturned_nano = min(excess_nano, max(-bill.private_nano, 0))  # refunds go first, then the price
    return bill._replace(
        trade_gain_nano=bill.trade_gain_nano - (excess_nano - unreturned_nano),
        unkept_nano=bill.unkept_nano + unreturned_nano,
        total_nano=bill.total_nano + excess_nano,
    )


def _most_gain_nano(
    bill: SlotBill, metered_wh: int, firm_nano_kwh: int, private: Trade, *, price: Prices, cap: GainCap
) -> int:
    """Return the most that a home may gain from trades in a slot, compared with paying its tariff.

    A Wh of a firm trade that has flowed may gain the spread. One of a private trade may be free of the
    utility's price. Each metered Wh counts once, and not if it has earned a rebate.
    """
    private_nano_kwh = abs(kept_wh(metered_wh, private.energy_wh)) * NANO_KWH_PER_WH
    parts = (
        (max(price.highest - price.surplus, 0) + cap.margin_nano_per_wh, firm_nano_kwh),
        (max(price.highest if metered_wh > 0 else -price.surplus, 0), private_nano_kwh),
    )
    most = 0
    left = abs(metered_wh) * NANO_KWH_PER_WH - abs(bill.shared_nano_kwh)
    for nano_per_wh, energy in sorted(parts, reverse=True):
        counted = min(energy, left)
        most, left = most + nano_per_wh * counted, left - counted
    return most // NANO_KWH_PER_WH


def flowed_nano_kwh(kept_nano_kwh: int, short: Shortage) -> int:
    """Return how much of a home's kept trade was actually exchanged with a counterpart."""
    if kept_nano_kwh * short.unmatched_wh <= 0:
        return kept_nano_kwh
    all_flowed = (short.kept_wh - abs(short.unmatched_wh)) * NANO_KWH_PER_WH + short.covered_nano_kwh
    flowed = abs(kept_nano_kwh) * all_flowed // (short.kept_wh * NANO_KWH_PER_WH)
    return flowed if kept_nano_kwh > 0 else -flowed


def _unkept(agreed_wh: int, paid_nano: int, *, kept: int, flowed: int, short: Shortage, price: Prices) -> int:
    """Return how much money a home loses because part of its traded energy was not delivered.

    Each undelivered part is reversed at the agreed price, or at the price that applies to that part if this
    is worse for the home. Homes therefore cannot agree on a price that makes their utility pay for energy
    that never flowed. If the surplus price is above the highest price, this guarantee also needs `cap_gain`.
    """
    best, worst = (price.highest, price.surplus) if agreed_wh > 0 else (price.surplus, price.highest)
    missed = abs(agreed_wh - kept) * NANO_KWH_PER_WH
    covered = 0
    if agreed_wh * short.unmatched_wh < 0:
        covered = missed * short.covered_nano_kwh // (short.missed_wh * NANO_KWH_PER_WH)
    let_down = abs(kept * NANO_KWH_PER_WH - flowed)
    parts = ((let_down, best), (covered, price.inside), (missed - covered, worst))
    lost = sum(energy * max(paid_nano - agreed_wh * reversed_at, 0) for energy, reversed_at in parts)
    return -(-lost // (abs(agreed_wh) * NANO_KWH_PER_WH))
