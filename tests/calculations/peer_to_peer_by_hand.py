"""What a slot costs in a peer-to-peer market of two utilities, by the manual alone: no Wattloom code.

Energy is in Wh and positive if drawn or bought, prices are in nano per Wh, and money is in nano. A home is a
pair of its utility and its name. No two orders of a side have the same price.
"""

from collections import Counter
from fractions import Fraction
from typing import NamedTuple


class Order(NamedTuple):
    """An order; a bid's price is without the grid fee."""

    energy_wh: int
    price: int


class Cost(NamedTuple):
    """A home's slot: the amounts with and without VAT, and what became of its trade."""

    taxed: Fraction
    untaxed: Fraction
    delivered_wh: Fraction
    missed_wh: int
    missed_by_partners_wh: Fraction


def clear(orders):
    """Return each home's trade, and the one price: the middle of the last bid and ask that trade."""
    bids = sorted((home for home in orders if orders[home].energy_wh > 0), key=lambda it: -orders[it].price)
    asks = sorted((home for home in orders if orders[home].energy_wh < 0), key=lambda it: orders[it].price)
    traded, price = Counter(), 0
    while bids and asks and orders[bids[0]].price >= orders[asks[0]].price:
        buyer, seller = bids[0], asks[0]
        wh = min(orders[buyer].energy_wh - traded[buyer], traded[seller] - orders[seller].energy_wh)
        traded.update({buyer: wh, seller: -wh})
        price = (orders[buyer].price + orders[seller].price) // 2
        bids, asks = ([it for it in side if traded[it] != orders[it].energy_wh] for side in (bids, asks))
    return traded, price


def slot(tariffs, meters, orders):
    """Return each home's `Cost`; `tariffs` has a `joint_by_hand.Tariff` for each of the two utilities."""
    traded, price = clear(orders)
    kept, net = Counter(), Counter()
    own_kept = {}
    for home, metered in meters.items():
        side = 1 if traded[home] > 0 else -1
        own_kept[home] = min(abs(traded[home]), max(side * metered, 0))
        kept[home[0], side] += own_kept[home]
        net[home[0]] += traded[home]

    def flowing_part(utility, side):
        """Return the part of a side's kept trades for which the meters show a partner."""
        [other] = tariffs.keys() - {utility}
        offered_across = max(kept[other, -side] - kept[other, side], 0)
        partners = kept[utility, -side] + min(offered_across, max(side * net[utility], 0))
        return min(Fraction(partners, kept[utility, side] or 1), 1)

    costs = {}
    for home, metered in meters.items():
        tariff = tariffs[home[0]]
        side = 1 if traded[home] > 0 else -1
        delivered = own_kept[home] * flowing_part(home[0], side)
        missed = abs(traded[home]) - own_kept[home]
        penalty = missed * (price - tariff.sell if side > 0 else tariff.top - price)
        if metered > 0:
            taxed, untaxed = delivered * (price + tariff.fee) + (metered - delivered) * tariff.buy, penalty
        else:
            taxed, untaxed = 0, penalty - delivered * price - (-metered - delivered) * tariff.sell
        costs[home] = Cost(taxed, untaxed, delivered, missed, own_kept[home] - delivered)
    return costs
