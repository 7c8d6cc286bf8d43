"""The itemised bill of a slot that is billed by the meter. Bills, proofs, invoices and pages all use it.

`itemise` takes Python's integers for one home and slot, or arrays for many; see `arithmetic`. Energy is
positive if it is drawn, and money if the home pays it.
"""

from typing import NamedTuple

from chaincode.metering.arithmetic import anywhere, choose, greater, lesser, within
from chaincode.metering.by_meter import (
    NO_ITEMS,
    NO_TRADE,
    HomeSlot,
    Shortage,
    TradeItems,
    itemise_trade,
    kept_wh,
    pro_rata,
)
from chaincode.metering.joint_sharing import JointTerms, joint_share_of
from chaincode.metering.prices import Prices
from chaincode.metering.records import GainCap
from chaincode.metering.sharing import NANO_KWH_PER_WH, ShareTerms, share_of
from chaincode.metering.stand_ins import Pools, itemise_pooled, pooled_trade, unpooled_trade


class SlotTerms(NamedTuple):
    """All that a slot's bills have in common: its prices, and its values from the community's sums."""

    price: Prices
    short: Shortage = Shortage()
    sharing: ShareTerms = ShareTerms()
    joint: JointTerms = JointTerms()
    pools: Pools | None = None


class SlotBill(NamedTuple):
    """A home's energy and money in one slot. `total_nano` adds up the items.

    Attributes
    ----------
    tariff_nano : the utility's price of all that the meter has counted
    shared_nano_kwh : what the home has got from neighbours beyond its trades, or given to them
    joint_nano_kwh : the part of that which is with other utilities' homes
    rebate_nano : what shared energy saves or earns against the tariff; never negative
    pooled : the home's firm trade, if it is in a pool of neighbours who stand in
    unpooled : its private trades, and its firm trade if that is in no pool
    purses_nano : what purses have paid for its private trades, so that the bill does not ask for it
    returned_nano : reverses the part of that payment which was not delivered
    cut_gain_nano, cut_refund_nano : what a cap on gains takes from the gain, and from that reversal
    refund_nano : what the utility gives back all the same, after a move
    """

    tariff_nano: int
    shared_nano_kwh: int = 0
    joint_nano_kwh: int = 0
    rebate_nano: int = 0
    pooled: TradeItems = NO_ITEMS
    unpooled: TradeItems = NO_ITEMS
    purses_nano: int = 0
    returned_nano: int = 0
    cut_gain_nano: int = 0
    cut_refund_nano: int = 0
    refund_nano: int = 0

    @property
    def delivered_nano_kwh(self) -> int:
        """The traded energy that was exchanged with neighbours."""
        return self.pooled.delivered_nano_kwh + self.unpooled.delivered_nano_kwh

    @property
    def gain_nano(self) -> int:
        """What the delivered energy gains against the tariff."""
        return self.pooled.gain_nano + self.unpooled.gain_nano - self.cut_gain_nano

    @property
    def compensation_nano(self) -> int:
        """What the home gets because its partners missed."""
        return self.pooled.compensation_nano

    @property
    def charge_nano(self) -> int:
        """What trades that were not delivered cost the home."""
        return self.pooled.charge_nano + self.unpooled.charge_nano + self.cut_refund_nano - self.refund_nano

    @property
    def total_nano(self) -> int:
        """What the slot costs the home's account, including what trades have moved on the ledger before."""
        earned_nano = self.rebate_nano + self.gain_nano + self.compensation_nano
        return self.tariff_nano - earned_nano + self.charge_nano - self.purses_nano

    # Installed plug-ins may use these former names.

    @property
    def flowed_nano_kwh(self) -> int:
        """The same as `delivered_nano_kwh`."""
        return self.delivered_nano_kwh

    @property
    def unkept_nano(self) -> int:
        """The same as `charge_nano`."""
        return self.charge_nano

    @property
    def trade_gain_nano(self) -> int:
        """The gain and the compensation together."""
        return self.gain_nano + self.compensation_nano

    @property
    def private_nano(self) -> int:
        """The same as `returned_nano`."""
        return self.returned_nano


def itemise(home: HomeSlot, terms: SlotTerms, cap: GainCap | None = None) -> SlotBill:
    """Return what a slot costs a home, item by item."""
    price = terms.price

    # 1. Trades have the first claim on the metered energy.
    in_pool = NO_TRADE
    pooled = NO_ITEMS
    if terms.pools is not None:
        in_pool = pooled_trade(home, price)
        pooled = itemise_pooled(home, in_pool, terms.pools, short=terms.short, price=price)
    unpooled = itemise_trade(home.metered_wh, unpooled_trade(home, in_pool), short=terms.short, price=price)
    purses_nano = home.private.paid_nano
    returned_nano = 0
    if anywhere(purses_nano):
        returned_nano = pro_rata(purses_nano, unpooled.delivered_nano_kwh, unpooled.agreed_wh) - purses_nano

    # 2. The rest is shared within the utility.
    untraded_wh = home.untraded_wh(price)
    if home.official_nano_kwh is None:
        shared_nano_kwh = share_of(untraded_wh, home.part, terms.sharing)
    else:
        open_wh = choose(in_pool.energy_wh == 0, untraded_wh, 0)
        shared_nano_kwh = within(home.official_nano_kwh, open_wh * NANO_KWH_PER_WH)
    bill = SlotBill(
        tariff_nano=price.tariff_nano(home.metered_wh),
        shared_nano_kwh=shared_nano_kwh,
        rebate_nano=rebate_nano(shared_nano_kwh, price),
        pooled=pooled,
        unpooled=unpooled,
        purses_nano=purses_nano,
        returned_nano=returned_nano,
    )

    # 3. The cap comes before a joint community's further rebate, which can therefore only reduce the bill.
    if cap is not None and any(map(anywhere, (*home.firm, *home.private))):
        bill = _with_cap(bill, home, price=price, cap=cap)
    joint = joint_share_of(untraded_wh, shared_nano_kwh, terms.joint)
    return bill._replace(
        shared_nano_kwh=shared_nano_kwh + joint.energy_nano_kwh,
        joint_nano_kwh=joint.energy_nano_kwh,
        rebate_nano=bill.rebate_nano + joint.rebate_nano,
        refund_nano=home.refund_nano,
    )


def rebate_nano(shared_nano_kwh: int, price: Prices) -> int:
    """Return what energy that is shared within the utility saves or earns against the tariff."""
    return abs(shared_nano_kwh) * choose(shared_nano_kwh > 0, price.saved, price.gained) // NANO_KWH_PER_WH


def _with_cap(bill: SlotBill, home: HomeSlot, *, price: Prices, cap: GainCap) -> SlotBill:
    """Limit a home's gain from trades to `_most_gain_nano`.

    Trades are netted, so a few Wh can carry the money of thousands that cancel each other, and the partner
    may have paid by credit. Payments from purses are the payer's own money, and are left alone.
    """
    gained_nano = bill.tariff_nano - bill.rebate_nano - bill.total_nano
    excess_nano = greater(gained_nano - _most_gain_nano(bill, home, price=price, cap=cap), 0)
    cut_refund_nano = lesser(excess_nano, greater(-bill.returned_nano, 0))  # refunds go first, then the price
    return bill._replace(cut_gain_nano=excess_nano - cut_refund_nano, cut_refund_nano=cut_refund_nano)


def _most_gain_nano(bill: SlotBill, home: HomeSlot, *, price: Prices, cap: GainCap) -> int:
    """Return the most that a home may gain from trades in a slot, compared with paying its tariff.

    A Wh of a firm trade may gain the spread if it was delivered, or in a pool if it was metered. One of a
    private trade may be free of the utility's price. Each metered Wh counts once, at the higher of these two
    limits, and not if it has earned a rebate.
    """
    kept = abs(kept_wh(home.metered_wh, home.firm.energy_wh)) * NANO_KWH_PER_WH
    delivered = lesser(abs(bill.delivered_nano_kwh), kept)
    firm = choose(bill.pooled.agreed_wh != 0, abs(bill.pooled.metered_nano_kwh), delivered)
    private = abs(kept_wh(home.metered_wh, home.private.energy_wh)) * NANO_KWH_PER_WH
    firm_nano_per_wh = price.spread + cap.margin_nano_per_wh
    private_nano_per_wh = greater(choose(home.metered_wh > 0, price.highest, -price.surplus), 0)

    left = abs(home.metered_wh) * NANO_KWH_PER_WH - abs(bill.shared_nano_kwh)
    firm_first = lesser(firm, left)
    private_first = lesser(private, left)
    is_firm_first = firm_nano_per_wh >= private_nano_per_wh
    firm = choose(is_firm_first, firm_first, lesser(firm, left - private_first))
    private = choose(is_firm_first, lesser(private, left - firm_first), private_first)
    return (firm * firm_nano_per_wh + private * private_nano_per_wh) // NANO_KWH_PER_WH
