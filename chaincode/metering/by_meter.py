"""Billing by the meter: a home pays its tariff for what its meter has counted, less what neighbours save it.

Trades set the price of delivered energy, and never add energy to a bill. Of a slot's trades, taken net:

1. A home has **kept** what its own meter shows, and has **missed** the rest.
2. Kept purchases and kept sales are **delivered** to each other. What one side has more of was **missed by
   partners**, unless other neighbours have energy, or a use for it, after sharing. Energy that was agreed
   with another organisation counts as kept there, unless its utility states it as missed (`across`).
3. Undelivered energy is reversed: the home gets back what it has paid, or pays back what it has earned. A
   home that has missed its trade also pays what the other side could have gained. Nobody gains by it.
4. In a period with a `GainCap`, trades gain no more than the metered energy can be worth.

`slot_bill` adds the result to the tariff. Energy is positive if drawn, money if the home pays it. All is
rounded against the home, by less than a nano. Any home's value may be an array; see `arithmetic`.
"""

from collections.abc import Sequence
from typing import NamedTuple

from chaincode.api import Int64Array
from chaincode.metering.arithmetic import anywhere, choose, divide_up, greater, sign_of, total, within
from chaincode.metering.firm_trades import Trade
from chaincode.metering.prices import Prices
from chaincode.metering.records import AcrossSums, AgreedSums, Missed
from chaincode.metering.sharing import NANO_KWH_PER_WH

NO_TRADE = Trade(0, 0)
"""A shared value for the many slots without a trade, which saves memory in large communities."""


class HomeSlot(NamedTuple):
    """A home's reading and its trades with neighbours in one slot.

    Attributes
    ----------
    firm : its trades on the ledger, without fees
    private : its private trades, which purses have paid for
    part : its fixed part in the sharing key
    official_nano_kwh : its share according to the grid operator, where that settles
    refund_nano : what its utility refunds of private purchases, because a move has taken the day away
    """

    metered_wh: int
    firm: Trade = NO_TRADE
    private: Trade = NO_TRADE
    part: int = 0
    official_nano_kwh: int | None = None
    refund_nano: int = 0

    @property
    def agreed_wh(self) -> int:
        """The net energy of all its trades."""
        return self.firm.energy_wh + self.private.energy_wh

    def untraded_wh(self, price: Prices) -> int:
        """Return the metered energy that no trade covers, or zero where sharing saves nothing."""
        return (self.metered_wh - kept_wh(self.metered_wh, self.agreed_wh)) * price.is_worth_sharing


class TradeItems(NamedTuple):
    """What became of a home's trade. Energy is positive for a buyer, and negative for a seller.

    Attributes
    ----------
    missed_wh : the part of the agreed energy that the home's own meter does not show
    covered_nano_kwh : the part of `missed_wh` for which neighbours stood in
    stood_in_nano_kwh : energy beyond its own trade, with which the home covered those of its neighbours
    missed_by_partners_nano_kwh : what the home's meter shows, but nobody on the other side supplied or took
    gain_nano : what the delivered energy gains against the tariff; negative if its price is worse
    compensation_nano : what the home gets because its partners missed; never negative
    charge_nano : what the energy that was not delivered costs the home; never negative
    """

    agreed_wh: int = 0
    missed_wh: int = 0
    covered_nano_kwh: int = 0
    stood_in_nano_kwh: int = 0
    missed_by_partners_nano_kwh: int = 0
    gain_nano: int = 0
    compensation_nano: int = 0
    charge_nano: int = 0

    @property
    def metered_nano_kwh(self) -> int:
        """The energy that the home kept, or with which it stood in."""
        return (self.agreed_wh - self.missed_wh) * NANO_KWH_PER_WH + self.stood_in_nano_kwh

    @property
    def delivered_nano_kwh(self) -> int:
        """The energy that was exchanged with neighbours."""
        return self.metered_nano_kwh - self.missed_by_partners_nano_kwh


NO_ITEMS = TradeItems()


class Shortage(NamedTuple):
    """One slot's values from `AgreedSums`, and how much of the partners' misses other neighbours covered."""

    missed_by_partners_wh: int = 0
    kept_wh: int = 0
    missed_wh: int = 0
    covered_nano_kwh: int = 0


def kept_wh(metered_wh: int, agreed_wh: int) -> int:
    """Return the part of a trade that the home's own meter shows."""
    return within(metered_wh, agreed_wh) if anywhere(agreed_wh) else 0


def missed_by_partners_wh(agreed_wh: int, missed_purchases_wh: int, missed_sales_wh: int) -> int:
    """Return how much of a community's net trades its partners in other organisations failed to keep."""
    return max(min(agreed_wh, missed_sales_wh), -missed_purchases_wh)


def sum_up_across(
    metered_wh: Sequence[Sequence[int]], agreed_wh: Sequence[Sequence[int]], others: Missed | None
) -> AcrossSums:
    """Return a community's net trades with other organisations per slot; inputs are homes by slots."""
    net = [total(slot) for slot in zip(*agreed_wh, strict=True)]
    slots = zip(zip(*metered_wh, strict=True), zip(*agreed_wh, strict=True), net, strict=True)
    missed = [wh - kept_wh(total(map(kept_wh, metered, agreed)), wh) for metered, agreed, wh in slots]
    by_partners = [0] * len(net)
    if others:
        by_partners = list(map(missed_by_partners_wh, net, others.purchases_wh, others.sales_wh))
    return AcrossSums(
        agreed_wh=Int64Array(net), missed_wh=Int64Array(missed), let_down_wh=Int64Array(by_partners)
    )


def sum_up_agreed(
    metered_wh: Sequence[Sequence[int]], agreed_wh: Sequence[Sequence[int]], across: AcrossSums
) -> AgreedSums:
    """Return, per slot, the kept trades that lack a kept counterpart; inputs are homes by slots."""
    slots = map(_shortage, zip(*metered_wh, strict=True), zip(*agreed_wh, strict=True), across.let_down_wh)
    by_partners, kept, missed, _ = map(Int64Array, zip(*slots, strict=True))
    return AgreedSums(unmatched_wh=by_partners, kept_wh=kept, missed_wh=missed)


def _shortage(metered_wh: Sequence[int], agreed_wh: Sequence[int], by_other_utilities_wh: int) -> Shortage:
    kept = list(map(kept_wh, metered_wh, agreed_wh))
    for side in (1, -1):
        by_partners = side * total(kept) - max(side * (total(agreed_wh) - by_other_utilities_wh), 0)
        if by_partners > 0:
            pairs = zip(kept, agreed_wh, strict=True)
            missed = total(greater(side * (own - agreed), 0) for own, agreed in pairs)
            missed += max(side * by_other_utilities_wh, 0)
            return Shortage(side * by_partners, total(greater(side * own, 0) for own in kept), missed)
    return Shortage()


def itemise_trade(metered_wh: int, trade: Trade, *, short: Shortage, price: Prices) -> TradeItems:
    """Return what became of the net trade of a home that is in no pool."""
    agreed_wh, paid_nano = trade
    if not anywhere(agreed_wh) and not anywhere(paid_nano):
        return NO_ITEMS
    kept = kept_wh(metered_wh, agreed_wh) * NANO_KWH_PER_WH
    delivered = delivered_nano_kwh(kept, short)
    charge_nano = _charge_nano(trade, kept=kept, delivered=delivered, short=short, price=price)
    return TradeItems(
        agreed_wh=agreed_wh,
        missed_wh=agreed_wh - kept // NANO_KWH_PER_WH,
        missed_by_partners_nano_kwh=kept - delivered,
        gain_nano=pro_rata(agreed_gain_nano(trade, price), delivered, agreed_wh),
        charge_nano=choose(agreed_wh == 0, greater(paid_nano, 0), charge_nano),  # trades that cancel can lose
    )


def agreed_gain_nano(trade: Trade, price: Prices) -> int:
    """Return what a trade gains against the tariff if it is delivered in full."""
    return price.worth(trade.energy_wh) * trade.energy_wh - trade.paid_nano


def pro_rata(amount_nano: int, part_nano_kwh: int, agreed_wh: int) -> int:
    """Return the part of a trade's amount that falls on a part of its energy, rounded down."""
    return amount_nano * part_nano_kwh // choose(agreed_wh == 0, 1, agreed_wh * NANO_KWH_PER_WH)


def delivered_nano_kwh(kept_nano_kwh: int, short: Shortage) -> int:
    """Return how much of a home's kept trade was actually exchanged with a counterpart."""
    short_side = sign_of(short.missed_by_partners_wh)
    is_short = short_side * kept_nano_kwh > 0
    if not anywhere(is_short):
        return kept_nano_kwh
    matched_wh = short.kept_wh - abs(short.missed_by_partners_wh)
    all_delivered = matched_wh * NANO_KWH_PER_WH + short.covered_nano_kwh
    delivered = abs(kept_nano_kwh) * all_delivered // greater(short.kept_wh * NANO_KWH_PER_WH, 1)
    return choose(is_short, short_side * delivered, kept_nano_kwh)


def _charge_nano(trade: Trade, *, kept: int, delivered: int, short: Shortage, price: Prices) -> int:
    """Return how much money a home loses because part of its traded energy was not delivered.

    Each undelivered part is reversed at the agreed price, or at the price that applies to that part if this
    is worse for the home. Homes therefore cannot agree on a price that makes their utility pay for energy
    that was not delivered. If the surplus price exceeds the highest price, this also needs a `GainCap`.
    """
    agreed_wh, paid_nano = trade
    agreed = agreed_wh * NANO_KWH_PER_WH
    missed = abs(agreed - kept)
    is_failing_side = agreed_wh * sign_of(short.missed_by_partners_wh) < 0
    all_missed = greater(short.missed_wh * NANO_KWH_PER_WH, 1)
    shared = is_failing_side * missed * short.covered_nano_kwh // all_missed
    parts = (
        (abs(kept - delivered), price.worth(agreed_wh)),
        (shared, price.inside),
        (missed - shared, price.worth(-agreed_wh)),
    )
    lost = sum(energy * greater(paid_nano - agreed_wh * reversed_at, 0) for energy, reversed_at in parts)
    return divide_up(lost, greater(abs(agreed), 1))


flowed_nano_kwh = delivered_nano_kwh  # installed plug-ins may import this name
let_down_wh = missed_by_partners_wh  # installed plug-ins may import this name


def __getattr__(name: str) -> object:
    """Offer `SlotBill` to installed plug-ins. Its module imports this one, so it is imported late."""
    if name == "SlotBill":
        from chaincode.metering.slot_bill import SlotBill

        return SlotBill
    raise AttributeError(name)
