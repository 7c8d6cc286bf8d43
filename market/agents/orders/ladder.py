"""Turn a home's wanted meter values into a few orders with rising or falling limits.

A buyer gains the distance to the utility's price for each Wh that it draws, and loses the distance to the
feed-in price for each Wh that it does not. A Wh that it wants with the probability `p` is therefore worth
buying up to the price level `p`. Likewise, a Wh that a seller can deliver with the probability `p` is worth
selling down to the level `1 - p`. So the energy to order at a level is a quantile of the wanted meter values,
and no order is expected to lose at its own limit.

Where neighbours stand in, a missed Wh costs less, and least when the price is bad for the home, because its
side then has energy to spare. The probability that a Wh needs therefore depends less on the price.
"""

from collections.abc import Sequence
from typing import Final

import numpy as np

from chaincode.api.context import Mandate
from chaincode.auction.records import Exposure, OrderTerms, Side
from chaincode.metering.prices import Prices
from market.agents.answers import SMALLEST_ORDER_WH
from market.agents.forecast.sharing_prices import STEP_NANO_PER_WH
from market.homes.checks import FloatArray

SURE_LEVEL: Final = 0.9
"""The limit of a buyer's first order. A seller's first order has the opposite level."""

SPREAD: Final = 0.15
"""The distance of the other orders' limits from the expected level."""

POOLED_PROBABILITIES: Final = (0.2, 0.65)
"""How likely a Wh must be where neighbours stand in, at the best price for the home and at the worst."""


def limit_levels(expected_level: float, side: Side, most_orders: int) -> list[float]:
    """Return the levels of a home's limits, beginning with the one that is most likely to be matched."""
    middle = min(max(expected_level, 1 - SURE_LEVEL + SPREAD), SURE_LEVEL - SPREAD)
    if most_orders < 2:
        return [middle]
    if side is Side.BUY:
        return [SURE_LEVEL, middle, middle - SPREAD][:most_orders]
    return [1 - SURE_LEVEL, middle, middle + SPREAD][:most_orders]


def orders_for(
    meters_wh: FloatArray,
    prices: Prices,
    expected_level: float,
    *,
    promised: Exposure,
    mandate: Mandate,
    slot_s: int,
    share: float = 1.0,
    most_orders: int = 3,
    stand_ins: bool = False,
) -> list[OrderTerms]:
    """Return a home's orders for one slot, each at a different price.

    Parameters
    ----------
    meters_wh : the result of `wanted_meters_wh`
    promised : the home's orders and trades in this slot so far, including private ones. They count against
        the first orders, so an agent that was interrupted places only those that are missing
    share : the part of the wanted energy that the family wants to rely on
    most_orders : how many orders of this home fit into the book
    stand_ins : whether the home counts on neighbours to stand in
    """
    if not len(meters_wh) or not prices.is_worth_sharing:
        return []
    sorted_wh = np.sort(meters_wh).tolist()
    side = _side_of(sorted_wh, expected_level, promised)
    if side is None:
        return []
    buys = side is Side.BUY
    ordered_wh = promised.buying_wh if buys else promised.selling_wh
    most_wh = mandate.limit_wh * slot_s // 3_600
    energy_by_limit: dict[int, int] = {}
    for level in limit_levels(expected_level, side, most_orders):
        price = price_at(level, prices)
        if buys:
            limit = min(price + prices.fee, mandate.highest_nano_per_wh)
            is_possible = limit >= prices.surplus + prices.fee
        else:
            limit = max(price, mandate.lowest_nano_per_wh)
            is_possible = limit <= prices.highest
        wanted_wh = _wanted_wh(sorted_wh, level, buys=buys, stand_ins=stand_ins)
        energy_wh = min(round(share * wanted_wh), most_wh) - ordered_wh
        if is_possible and energy_wh >= SMALLEST_ORDER_WH * slot_s // 3_600:
            # A mandate can give two steps one limit, and two equal orders would be the same transaction.
            energy_by_limit[limit] = energy_by_limit.get(limit, 0) + energy_wh
            ordered_wh += energy_wh
    return [
        OrderTerms(side=side, energy_wh=energy_wh, price_nano_per_wh=limit)
        for limit, energy_wh in energy_by_limit.items()
    ]


def _side_of(sorted_wh: Sequence[float], expected_level: float, promised: Exposure) -> Side | None:
    """Return the side on which a home expects more to trade; None if it has promised the opposite."""
    levels = (expected_level - SPREAD, expected_level, expected_level + SPREAD)
    if sum(_quantile(sorted_wh, 1 - level) for level in levels) > 0:
        return None if promised.selling_wh else Side.BUY
    return None if promised.buying_wh else Side.SELL


def _wanted_wh(sorted_wh: Sequence[float], level: float, *, buys: bool, stand_ins: bool) -> float:
    """Return the energy that is worth buying or selling at a price level."""
    probability = level if buys else 1 - level
    if stand_ins:
        lowest, highest = POOLED_PROBABILITIES
        probability = lowest + probability * (highest - lowest)
    return _quantile(sorted_wh, 1 - probability) if buys else -_quantile(sorted_wh, probability)


def _quantile(sorted_wh: Sequence[float], probability: float) -> float:
    """Return what `np.quantile` does with `method="weibull"`, which is too slow to call for every order."""
    last = len(sorted_wh) - 1
    place = min(max(probability * (len(sorted_wh) + 1) - 1, 0), last)
    below = int(place)
    above = min(below + 1, last)
    return sorted_wh[below] + (place - below) * (sorted_wh[above] - sorted_wh[below])


def price_at(level: float, prices: Prices) -> int:
    """Return the seller's price at a level, rounded to the order book's steps."""
    price = prices.surplus + level * (prices.highest - prices.surplus)
    return min(max(round(price / STEP_NANO_PER_WH) * STEP_NANO_PER_WH, prices.surplus), prices.highest)
