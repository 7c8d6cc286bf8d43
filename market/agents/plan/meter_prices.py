"""Planning prices for slots in which the feed-in price is negative, or higher than the purchase price.

A home's problem has draw and feed-in as two flows, and may spill sun. At usual prices no plan wants both
flows at once, nor spills. At these it would, but a meter counts only the balance, and no agent steers an
inverter.
"""

from dataclasses import replace

import numpy as np

from market.homes.checks import FloatArray
from market.homes.home import SlotTariff

SPREAD_PER_KWH = 0.001
"""Minimum gap between a slot's two prices, so that importing and exporting at once never pays."""


def is_usual(tariff: SlotTariff, slots: int) -> bool:
    """Tell whether the feed-in price is never negative and never higher than the purchase price."""
    sell = tariff.feed_in_prices(slots)
    return bool(sell.min() >= 0 and (sell <= tariff.energy_prices(slots)).all())


def at_one_meter(tariff: SlotTariff, *, net_kwh: FloatArray, steered_kwh: float) -> SlotTariff | None:
    """Return a tariff adjusted for planning with unusual feed-in prices; None if it needs no adjustment.

    Where the feed-in price is above the purchase price, the true cost of a slot is not convex: it is the
    lower of two lines. The plan takes one of them for both directions, which never understates the cost. It
    is the line of the side on which the meter would be if devices took half of what they can. Trading with
    neighbours gains nothing in such a slot, so it is charged what it would seem to gain.

    Parameters
    ----------
    net_kwh : (T,), load less sun
    steered_kwh : the most that battery, car and heat pump take in a slot
    """
    slots = net_kwh.size
    if is_usual(tariff, slots):
        return None
    buy = tariff.energy_prices(slots)
    sell = tariff.feed_in_prices(slots)
    inverted = sell > buy
    draws = net_kwh + steered_kwh / 2 > 0
    return replace(
        tariff,
        energy_price_per_kwh=np.where(inverted & ~draws, sell + SPREAD_PER_KWH, buy),
        feed_in_price_per_kwh=np.where(inverted & draws, buy - SPREAD_PER_KWH, sell),
        neighbour_charge_per_kwh=tariff.neighbour_charges(slots) + np.maximum(sell - buy, 0.0),
    )
