"""Neighbours who stand in: how a peer-to-peer period with `stand_ins` settles firm trades that were missed.

`by_meter` explains the terms. In each slot, a utility's buyers form one **pool**, and its sellers another.

1. Homes that have more metered energy than they traded **stand in** for what their pool has missed, in
   proportion to their spare energy. They get the margin of the missed energy, and a premium.
2. A home that has kept its trade gets its whole gain. Where its partners have missed, that gain is paid as
   **compensation**.
3. The homes that missed pay compensation and premium, by a **charge** on each missed Wh.
4. What is left over is paid as a **bonus** on the delivered energy.

In a period `at_usual_price`, the pools' rates are computed as if all homes had traded at their median price.
A missed Wh then costs every home of a pool the same, including the margin that the home forfeits. Without
that field, the rates follow the homes' mean margins, and the charge ignores a home's own margin.

Private trades have the first claim on a meter's energy, and are billed `by_meter`. A **margin** is what a kWh
of a trade gains against the tariff. Margins are in nano per kWh, so their products with Wh are in pico.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from chaincode.metering.arithmetic import anywhere, choose, divide_up, greater, lesser, sign_of, within
from chaincode.metering.by_meter import (
    NO_ITEMS,
    HomeSlot,
    Shortage,
    TradeItems,
    agreed_gain_nano,
    delivered_nano_kwh,
    kept_wh,
    pro_rata,
)
from chaincode.metering.firm_trades import Trade
from chaincode.metering.prices import Prices
from chaincode.metering.records import StandInSums
from chaincode.metering.sharing import NANO_KWH_PER_WH

FEWEST_HOMES: Final = 3
"""In a smaller pool nobody stands in, because its sums would reveal a reading."""

PREMIUM_PERCENT: Final = 25
"""The part of the other side's margin that a covered Wh costs. Without it, ordering too much is free."""

MAX_ROUNDING_NANO: Final = 5
"""A pooled trade has five amounts, each of which is rounded against the home."""

BUYERS: Final = 1
SELLERS: Final = -1
SIDES: Final = (BUYERS, SELLERS)

WH_PER_KWH: Final = 1_000
NANO_KWH_PER_KWH: Final = WH_PER_KWH * NANO_KWH_PER_WH


class Position(NamedTuple):
    """A trade compared with the meter. Energy is never negative, and the margin lies within the spread.

    Without a trade, the side and all energy are zero.
    """

    side: int
    kept_wh: int
    missed_wh: int
    spare_wh: int
    margin: int


class PoolTerms(NamedTuple):
    """One slot's values from `PoolSums`, the pool's bonus, and any margin at the usual price."""

    missed_wh: int = 0
    spare_wh: int = 0
    covered_wh: int = 0
    gain_nano_per_kwh: int = 0
    charge_nano_per_kwh: int = 0
    bonus_nano_per_kwh: int = 0
    usual_margin: int = 0

    def most_bonus(self, spread: int) -> int:
        """Return the bonus at which a delivered Wh gains the whole spread, at the usual price."""
        return spread - max(self.usual_margin, self.gain_nano_per_kwh)


class Pools(NamedTuple):
    """The terms of a slot's two pools."""

    buyers: PoolTerms
    sellers: PoolTerms
    at_usual_price: bool

    @property
    def both(self) -> tuple[PoolTerms, PoolTerms]:
        """The terms of the buyers and of the sellers."""
        return self.buyers, self.sellers

    def terms_for(self, side: int) -> PoolTerms:
        """Return the terms of the pool on a home's side."""
        pairs = zip(self.buyers, self.sellers, strict=True)
        is_buyer = side == BUYERS
        return PoolTerms(*(choose(is_buyer, buyers, sellers) for buyers, sellers in pairs))


def pools_of(sums: StandInSums, slot: int, price: Prices) -> Pools:
    """Return the terms of the slot with this index."""
    buyers, sellers = (
        PoolTerms(
            pool.missed_wh[slot],
            pool.spare_wh[slot],
            pool.covered_wh[slot],
            pool.gain_nano_per_kwh[slot],
            pool.charge_nano_per_kwh[slot],
            sums.bonus_nano_per_kwh[slot],
        )
        for pool in (sums.buyers, sums.sellers)
    )
    if not sums.usual_margin_nano_per_kwh:
        return Pools(buyers, sellers, at_usual_price=False)
    spread = spread_of(price)
    sellers_margin = sums.usual_margin_nano_per_kwh[slot]
    buyers = _at_usual_margin(buyers, spread - sellers_margin, spread)
    return Pools(buyers, _at_usual_margin(sellers, sellers_margin, spread), at_usual_price=True)


def _at_usual_margin(terms: PoolTerms, usual_margin: int, spread: int) -> PoolTerms:
    terms = terms._replace(usual_margin=usual_margin)
    return terms._replace(bonus_nano_per_kwh=min(terms.bonus_nano_per_kwh, terms.most_bonus(spread)))


def pooled_trade(home: HomeSlot, price: Prices) -> Trade:
    """Return a home's firm trade if it is in a pool, and otherwise an empty trade.

    It is in no pool if the home has a private trade in the opposite direction, or if the slot has no spread.
    """
    firm_wh, paid_nano = home.firm
    is_pooled = (firm_wh != 0) & (sign_of(home.private.energy_wh) * firm_wh >= 0) & price.is_worth_sharing
    return Trade(firm_wh * is_pooled, paid_nano * is_pooled)


def unpooled_trade(home: HomeSlot, pooled: Trade) -> Trade:
    """Return the net of a home's other trades, which are billed `by_meter`."""
    paid_nano = home.firm.paid_nano + home.private.paid_nano
    return Trade(home.agreed_wh - pooled.energy_wh, paid_nano - pooled.paid_nano)


def pooled_position(home: HomeSlot, pooled: Trade, price: Prices) -> Position:
    """Compare a home's `pooled_trade` with the metered energy that its private trades have left."""
    return position_of(home.metered_wh - kept_wh(home.metered_wh, home.private.energy_wh), pooled, price)


def position_of(metered_wh: int, trade: Trade, price: Prices) -> Position:
    """Compare a trade with the metered energy that is available for it."""
    if not anywhere(trade.energy_wh):
        return Position(0, 0, 0, 0, 0)
    side = sign_of(trade.energy_wh)
    agreed_wh = abs(trade.energy_wh)
    available_wh = greater(side * metered_wh, 0)
    kept = lesser(available_wh, agreed_wh)
    margin = agreed_gain_nano(trade, price) * WH_PER_KWH // greater(agreed_wh, 1)
    return Position(side, kept, agreed_wh - kept, available_wh - kept, within(margin, spread_of(price)))


def spread_of(price: Prices) -> int:
    """Return the margins of a buyer and a seller together."""
    return price.spread * WH_PER_KWH


def cover_wh(missed_wh: Sequence[int], spare_wh: Sequence[int]) -> list[int]:
    """Return how much of each side's missed energy is covered: as much as the other side can match."""
    lost_wh = max(missed - min(spare, missed) for missed, spare in zip(missed_wh, spare_wh, strict=True))
    return [max(missed - lost_wh, 0) for missed in missed_wh]


def premium_of(margin: int, *, spread: int) -> int:
    """Return what a covered kWh earns beyond the margin of the missed energy."""
    return (spread - margin) * PREMIUM_PERCENT // 100


def itemise_pooled(
    home: HomeSlot, pooled: Trade, pools: Pools, *, short: Shortage, price: Prices
) -> TradeItems:
    """Return what became of a home's `pooled_trade`."""
    if not anywhere(pooled.energy_wh):
        return NO_ITEMS
    position = pooled_position(home, pooled, price)
    side = position.side
    terms = pools.terms_for(side)

    # 1. Find the energy, in 1e-9 kWh.
    agreed_wh = abs(pooled.energy_wh)
    kept = position.kept_wh * NANO_KWH_PER_WH
    stood_in = position.spare_wh * NANO_KWH_PER_WH * terms.covered_wh // greater(terms.spare_wh, 1)
    covered = position.missed_wh * NANO_KWH_PER_WH * terms.covered_wh // greater(terms.missed_wh, 1)
    kept_delivered = abs(delivered_nano_kwh(side * kept, short))
    stood_in_delivered = abs(delivered_nano_kwh(side * stood_in, short))
    delivered = kept_delivered + stood_in_delivered

    # 2. Price the delivered energy.
    whole_gain_nano = agreed_gain_nano(pooled, price)
    from_pool = stood_in_delivered * terms.gain_nano_per_kwh + delivered * terms.bonus_nano_per_kwh
    gain_nano = pro_rata(whole_gain_nano, kept_delivered, agreed_wh) + from_pool // NANO_KWH_PER_KWH

    # 3. Price the rest. As in `by_meter`, a price that is worse than the tariff is not refunded.
    forgone = (kept - kept_delivered) * position.margin
    forgone += (stood_in - stood_in_delivered) * terms.gain_nano_per_kwh
    charge_per_kwh = terms.charge_nano_per_kwh
    if pools.at_usual_price:
        charge_per_kwh = greater(charge_per_kwh + terms.usual_margin - position.margin, 0)
    charge_nano = divide_up(position.missed_wh * charge_per_kwh, WH_PER_KWH)
    undelivered = agreed_wh * NANO_KWH_PER_WH - kept_delivered
    charge_nano -= pro_rata(lesser(whole_gain_nano, 0), undelivered, agreed_wh)
    return TradeItems(
        agreed_wh=pooled.energy_wh,
        missed_wh=side * position.missed_wh,
        covered_nano_kwh=side * covered,
        stood_in_nano_kwh=side * stood_in,
        missed_by_partners_nano_kwh=side * (kept + stood_in - delivered),
        gain_nano=gain_nano,
        compensation_nano=forgone // NANO_KWH_PER_KWH,
        charge_nano=charge_nano,
    )


def floor_nano(pooled: Trade, missed_wh: int, price: Prices) -> int:
    """Return the least that a `pooled_trade` gains in a period `at_usual_price`, whatever other homes do.

    That is its agreed gain, less the spread on each missed Wh, and less what rounding can take.
    """
    agreed_wh = abs(pooled.energy_wh)
    agreed_nano = lesser(agreed_gain_nano(pooled, price), agreed_wh * price.spread)
    rounding_nano = MAX_ROUNDING_NANO + divide_up(agreed_wh, WH_PER_KWH)  # a margin has whole nano per kWh
    return agreed_nano - abs(missed_wh) * price.spread - rounding_nano
