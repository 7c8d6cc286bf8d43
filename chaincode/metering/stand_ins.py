"""Neighbours who stand in: how a peer-to-peer period with `stand_ins` settles firm trades that were missed.

`by_meter` explains the terms. In each slot, a utility's buyers form one **pool**, and its sellers another.

1. Homes that have more metered energy than they traded **cover** what their pool has missed, in proportion to
   their spare energy. They get the gain that the missing homes would have had, and a premium from them.
2. A home that has kept its trade gets its whole gain. Where the other side has let it down, that gain is paid
   as **compensation**.
3. The homes that missed pay compensation and premium, by one **charge** for each missed Wh of their pool.
4. If homes have different prices, the delivered purchases and sales need not cost the same. A deficit is
   added to the charges, and a surplus is paid as a **bonus** on the delivered energy.

Private trades have the first claim on a meter's energy, and are billed `by_meter`. A **margin** is what a kWh
of a trade gains against the tariff. Margins are in nano per kWh, so their products with Wh are in pico.
"""

from typing import Final, NamedTuple

from chaincode.metering.by_meter import (
    Shortage,
    SlotBill,
    bill_slot,
    flowed_nano_kwh,
    kept_wh,
)
from chaincode.metering.firm_trades import Trade
from chaincode.metering.prices import Prices
from chaincode.metering.records import StandInSums
from chaincode.metering.sharing import NANO_KWH_PER_WH

FEWEST_HOMES: Final = 3
"""In a smaller pool nobody stands in, because its sums would reveal a reading."""

PREMIUM_PERCENT: Final = 25
"""The part of the other side's margin that a covered Wh costs. Without it, ordering too much is free."""

BUYERS: Final = 1
SELLERS: Final = -1
SIDES: Final = (BUYERS, SELLERS)

WH_PER_KWH: Final = 1_000
NANO_KWH_PER_KWH: Final = WH_PER_KWH * NANO_KWH_PER_WH


class HomeSlot(NamedTuple):
    """A home's reading and its trades with neighbours in one slot."""

    metered_wh: int
    firm: Trade
    private: Trade


class Position(NamedTuple):
    """A trade compared with the meter. Energy is never negative, and the margin lies within the spread."""

    side: int
    kept_wh: int
    missed_wh: int
    spare_wh: int
    margin: int


class PoolTerms(NamedTuple):
    """One slot's values from `PoolSums`, and its bonus."""

    missed_wh: int
    spare_wh: int
    covered_wh: int
    gain_nano_per_kwh: int
    charge_nano_per_kwh: int
    bonus_nano_per_kwh: int


class Delivery(NamedTuple):
    """What became of a pooled trade. Energy is positive for a buyer and negative for a seller.

    Attributes
    ----------
    kept_wh, missed_wh : the parts of the trade that the home's meter shows, and does not show
    replaced_nano_kwh : the part of the missed energy for which neighbours stood in
    covered_nano_kwh : the further energy with which the home stood in for neighbours
    let_down_nano_kwh : the part of the kept and covered energy for which the other side failed
    charge_nano : what the home pays for undelivered energy; part of `SlotBill.unkept_nano`
    compensation_nano : what it gets for being let down; part of `SlotBill.trade_gain_nano`
    """

    kept_wh: int = 0
    missed_wh: int = 0
    replaced_nano_kwh: int = 0
    covered_nano_kwh: int = 0
    let_down_nano_kwh: int = 0
    charge_nano: int = 0
    compensation_nano: int = 0

    @property
    def earning_nano_kwh(self) -> int:
        """The energy that was kept or covered, on which the home gains."""
        return self.kept_wh * NANO_KWH_PER_WH + self.covered_nano_kwh


def pooled_position(home: HomeSlot, price: Prices) -> Position | None:
    """Return the position of a home's firm trade; None if the home is in no pool.

    That is so without a firm trade, with a private one in the opposite direction, and without a spread.
    """
    firm_wh, private_wh = home.firm.energy_wh, home.private.energy_wh
    if not firm_wh or firm_wh * private_wh < 0 or not price.is_worth_sharing:
        return None
    return position_of(home.metered_wh - kept_wh(home.metered_wh, private_wh), home.firm, price)


def position_of(metered_wh: int, trade: Trade, price: Prices) -> Position:
    """Compare a trade, whose energy is not zero, with the metered energy that is available for it."""
    side = BUYERS if trade.energy_wh > 0 else SELLERS
    agreed_wh = abs(trade.energy_wh)
    available_wh = max(side * metered_wh, 0)
    kept = min(available_wh, agreed_wh)
    margin = _gain_nano(trade, price) * WH_PER_KWH // agreed_wh
    return Position(side, kept, agreed_wh - kept, available_wh - kept, min(max(margin, 0), spread_of(price)))


def spread_of(price: Prices) -> int:
    """Return the margins of a buyer and a seller together."""
    return max(price.highest - price.surplus, 0) * WH_PER_KWH


def terms_of(sums: StandInSums, slot: int, side: int) -> PoolTerms:
    """Return the terms of one pool in the slot with this index."""
    pool = sums.buyers if side == BUYERS else sums.sellers
    return PoolTerms(
        pool.missed_wh[slot],
        pool.spare_wh[slot],
        pool.covered_wh[slot],
        pool.gain_nano_per_kwh[slot],
        pool.charge_nano_per_kwh[slot],
        sums.bonus_nano_per_kwh[slot],
    )


def bill_pooled(
    home: HomeSlot, position: Position, terms: PoolTerms, *, short: Shortage, price: Prices
) -> tuple[SlotBill, Delivery]:
    """Return what a slot costs a home that is in a pool, and what became of its firm trade."""
    # 1. Find the energy, in 1e-9 kWh.
    side = position.side
    agreed = abs(home.firm.energy_wh) * NANO_KWH_PER_WH
    kept = position.kept_wh * NANO_KWH_PER_WH
    covered = position.spare_wh * NANO_KWH_PER_WH * terms.covered_wh // max(terms.spare_wh, 1)
    replaced = (agreed - kept) * terms.covered_wh // max(terms.missed_wh, 1)
    kept_flowed = abs(flowed_nano_kwh(side * kept, short))
    covered_flowed = abs(flowed_nano_kwh(side * covered, short))
    flowed = kept_flowed + covered_flowed

    # 2. Price the delivered energy.
    whole_gain_nano = _gain_nano(home.firm, price)
    from_pool = covered_flowed * terms.gain_nano_per_kwh + flowed * terms.bonus_nano_per_kwh
    gain_nano = whole_gain_nano * kept_flowed // agreed + from_pool // NANO_KWH_PER_KWH

    # 3. Price the rest. As in `by_meter`, a price that is worse than the tariff is not refunded.
    forgone = (kept - kept_flowed) * position.margin + (covered - covered_flowed) * terms.gain_nano_per_kwh
    compensation_nano = forgone // NANO_KWH_PER_KWH
    charge_nano = divide_up(position.missed_wh * terms.charge_nano_per_kwh, WH_PER_KWH)
    charge_nano += divide_up(max(-whole_gain_nano, 0) * (agreed - kept_flowed), agreed)

    # 4. Add both to the bill for the tariff and the private trades.
    bill = bill_slot(home.metered_wh, Trade(0, 0), home.private, shared_nano_kwh=0, short=short, price=price)
    bill = bill._replace(
        flowed_nano_kwh=bill.flowed_nano_kwh + side * flowed,
        trade_gain_nano=bill.trade_gain_nano + gain_nano + compensation_nano,
        unkept_nano=bill.unkept_nano + charge_nano,
        total_nano=bill.total_nano - gain_nano - compensation_nano + charge_nano,
    )
    return bill, Delivery(
        kept_wh=side * position.kept_wh,
        missed_wh=side * position.missed_wh,
        replaced_nano_kwh=side * replaced,
        covered_nano_kwh=side * covered,
        let_down_nano_kwh=side * (kept + covered - flowed),
        charge_nano=charge_nano,
        compensation_nano=compensation_nano,
    )


def divide_up(amount: int, divisor: int) -> int:
    """Divide and round up."""
    return -(-amount // divisor)


def _gain_nano(trade: Trade, price: Prices) -> int:
    """Return what a trade gains against the tariff if it is delivered in full."""
    worth = price.highest if trade.energy_wh > 0 else price.surplus
    return worth * trade.energy_wh - trade.paid_nano
