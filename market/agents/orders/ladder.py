"""Turn each home's wanted meter values into a few orders with rising or falling limits.

A buyer gains the distance to the utility's price for each Wh that it draws, and loses the distance to the
feed-in price for each Wh that it does not. A Wh that it wants with the probability `p` is therefore worth
buying up to the price level `p`. Likewise, a Wh that a seller can deliver with the probability `p` is worth
selling down to the level `1 - p`. So the energy to order at a level is a quantile of the wanted meter values,
and no order is expected to lose at its own limit.

Where neighbours stand in, a missed Wh costs less, and least when the price is bad for the home, because its
side then has energy to spare. The probability that a Wh needs therefore depends less on the price.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

import numpy as np

from chaincode.api.context import Mandate
from chaincode.auction.records import Exposure, OrderTerms, Side
from chaincode.metering.prices import Prices
from market.agents.answers import SMALLEST_ORDER_WH
from market.agents.forecast.sharing_prices import STEP_NANO_PER_WH
from market.homes.checks import FloatArray
from market.local_time import Bools, Ints

SURE_LEVEL: Final = 0.9
"""The limit of a buyer's first order. A seller's first order has the opposite level."""

SPREAD: Final = 0.15
"""The distance of the other orders' limits from the expected level."""

POOLED_PROBABILITIES: Final = (0.2, 0.65)
"""How likely a Wh must be where neighbours stand in, at the best price for the home and at the worst."""

Level = FloatArray | float
"""A price level for all homes, or one for each home if they order in different books."""


class Bidders(NamedTuple):
    """What bounds the orders of N homes in a slot. Each field is (N,), or one number for all homes.

    Attributes
    ----------
    limit_wh, highest_nano_per_wh, lowest_nano_per_wh : the agent's `Mandate`
    share : the part of the wanted energy that the family wants to rely on
    buying_wh, selling_wh : the home's orders and trades in this slot so far, including private ones. They
        count against the first orders, so an agent that was interrupted places only those that are missing
    """

    limit_wh: Ints | int
    highest_nano_per_wh: Ints | int
    lowest_nano_per_wh: Ints | int
    share: FloatArray | float = 1.0
    buying_wh: Ints | int = 0
    selling_wh: Ints | int = 0

    @classmethod
    def of(
        cls, mandates: Sequence[Mandate], promised: Sequence[Exposure], shares: Sequence[float]
    ) -> "Bidders":
        """Return the arrays of homes' records."""
        return cls(
            limit_wh=np.array([mandate.limit_wh for mandate in mandates]),
            highest_nano_per_wh=np.array([mandate.highest_nano_per_wh for mandate in mandates]),
            lowest_nano_per_wh=np.array([mandate.lowest_nano_per_wh for mandate in mandates]),
            share=np.array(shares),
            buying_wh=np.array([exposure.buying_wh for exposure in promised]),
            selling_wh=np.array([exposure.selling_wh for exposure in promised]),
        )


class Orders(NamedTuple):
    """The orders of N homes in a slot, in S steps. A home's orders are on one side, at different limits.

    Attributes
    ----------
    buys : (N,), whether a home's orders are bids
    limit_nano_per_wh : (S, N); a bid's limit includes the grid fee
    energy_wh : (S, N), positive; zero where a home places no order
    """

    buys: Bools
    limit_nano_per_wh: Ints
    energy_wh: Ints

    def terms(self) -> list[list[OrderTerms]]:
        """Return each home's orders, beginning with the one that is most likely to be matched."""
        found: list[list[OrderTerms]] = [[] for _ in self.buys]
        sides = [Side.BUY if buys else Side.SELL for buys in self.buys.tolist()]
        for limits, energies_wh in zip(self.limit_nano_per_wh.tolist(), self.energy_wh.tolist(), strict=True):
            for own, side, limit, energy_wh in zip(found, sides, limits, energies_wh, strict=True):
                if energy_wh:
                    own.append(OrderTerms(side=side, energy_wh=energy_wh, price_nano_per_wh=limit))
        return found


def limit_levels(expected_level: Level, side: Side, most_orders: int) -> list[Level]:
    """Return the levels of a home's limits, beginning with the one that is most likely to be matched."""
    middle: Level = np.minimum(np.maximum(expected_level, 1 - SURE_LEVEL + SPREAD), SURE_LEVEL - SPREAD)
    if most_orders < 2:
        return [middle]
    levels: list[Level]
    if side is Side.BUY:
        levels = [SURE_LEVEL, middle, middle - SPREAD]
    else:
        levels = [1 - SURE_LEVEL, middle, middle + SPREAD]
    return levels[:most_orders]


def orders_of(
    meters_wh: FloatArray,
    prices: Prices,
    expected_level: Level,
    bidders: Bidders,
    *,
    slot_s: int,
    most_orders: int = 3,
    stand_ins: bool = False,
) -> Orders:
    """Return the orders of N homes for one slot. No home's orders depend on the other homes.

    Parameters
    ----------
    meters_wh : (N, D), each home's equally likely imports less exports, in any order. NaN is no value, and a
        home without values places no orders
    most_orders : how many orders of each home fit into the book
    stand_ins : whether the homes count on neighbours to stand in
    """
    if not meters_wh.size or not prices.is_worth_sharing:
        nothing = np.zeros((0, len(meters_wh)), dtype=np.int64)
        return Orders(np.zeros(len(meters_wh), dtype=bool), nothing, nothing)
    scenarios = _Scenarios(meters_wh)
    around = (expected_level - SPREAD, expected_level, expected_level + SPREAD)
    buys = np.asarray(sum(scenarios.quantile(1 - level) for level in around) > 0)
    has_opposite = np.where(buys, bidders.selling_wh, bidders.buying_wh) != 0
    ordered_wh = np.where(buys, bidders.buying_wh, bidders.selling_wh)
    most_wh = bidders.limit_wh * slot_s // 3_600
    bid_levels = limit_levels(expected_level, Side.BUY, most_orders)
    ask_levels = limit_levels(expected_level, Side.SELL, most_orders)
    limits, energies_wh = np.zeros((2, len(bid_levels), len(buys)), dtype=np.int64)
    for step, (bid_level, ask_level) in enumerate(zip(bid_levels, ask_levels, strict=True)):
        bid = np.minimum(_prices_at(bid_level, prices) + prices.fee, bidders.highest_nano_per_wh)
        ask = np.maximum(_prices_at(ask_level, prices), bidders.lowest_nano_per_wh)
        is_possible = np.where(buys, bid >= prices.surplus + prices.fee, ask <= prices.highest)
        wanted_wh = _wanted_wh(scenarios, buys, bid_level, ask_level, stand_ins=stand_ins)
        energy_wh = np.minimum(np.rint(bidders.share * wanted_wh), most_wh) - ordered_wh
        is_placed = is_possible & ~has_opposite & (energy_wh >= SMALLEST_ORDER_WH * slot_s // 3_600)
        limits[step] = np.where(buys, bid, ask)
        energies_wh[step] = np.where(is_placed, energy_wh, 0)
        ordered_wh += energies_wh[step]
    # A mandate can give two steps one limit, and two equal orders would be the same transaction.
    for step in reversed(range(1, len(limits))):
        merged_wh = energies_wh[step] * (limits[step] == limits[step - 1])
        energies_wh[step - 1] += merged_wh
        energies_wh[step] -= merged_wh
    return Orders(buys, limits, energies_wh)


class _Scenarios:
    """The sorted values of N homes, which may each have another number of them."""

    def __init__(self, meters_wh: FloatArray) -> None:
        homes, columns = meters_wh.shape
        self._sorted_wh = np.sort(meters_wh, axis=1).ravel()  # NaN comes last
        self._counts = columns - np.isnan(meters_wh) @ np.ones(columns)  # far faster than `sum`
        self._last = np.maximum(self._counts - 1, 0)
        self._first = columns * np.arange(homes)

    def quantile(self, probability: FloatArray | float) -> FloatArray:
        """Return what `np.nanquantile` does with `method="weibull"`, which is far slower; (N,)."""
        place = np.minimum(np.maximum(probability * (self._counts + 1) - 1, 0), self._last)
        below = np.floor(place)
        low_wh = self._sorted_wh[self._first + below.astype(np.int64)]
        high_wh = self._sorted_wh[self._first + np.ceil(place).astype(np.int64)]
        return np.asarray(low_wh + (place - below) * (high_wh - low_wh))


def _wanted_wh(
    scenarios: _Scenarios, buys: Bools, bid_level: Level, ask_level: Level, *, stand_ins: bool
) -> FloatArray:
    """Return the energy that is worth buying or selling at the price level of each home's side, (N,)."""
    to_buy, to_sell = bid_level, 1 - ask_level
    if stand_ins:
        lowest, highest = POOLED_PROBABILITIES
        to_buy, to_sell = (lowest + probability * (highest - lowest) for probability in (to_buy, to_sell))
    meter_wh = scenarios.quantile(np.where(buys, 1 - to_buy, to_sell))
    return np.where(buys, meter_wh, -meter_wh)


def price_at(level: float, prices: Prices) -> int:
    """Return the seller's price at a level, rounded to the order book's steps."""
    return int(_prices_at(level, prices))


def _prices_at(level: Level, prices: Prices) -> Ints:
    price = prices.surplus + level * (prices.highest - prices.surplus)
    rounded = np.rint(price / STEP_NANO_PER_WH).astype(np.int64) * STEP_NANO_PER_WH
    return np.asarray(np.minimum(np.maximum(rounded, prices.surplus), prices.highest))
