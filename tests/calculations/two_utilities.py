"""What a trade between homes of two utilities costs everybody, by the manual alone: no Wattloom code.

Money is in cents without VAT, energy in kWh, and all is exact. Give numbers as integers or text, such as
"4.5". In a slot with a deal, the utilities' other homes share nothing, and no cap on gains cuts.
"""

from collections import Counter
from dataclasses import dataclass, fields
from fractions import Fraction
from math import ceil

EXCHANGE = Fraction(6)
"""The members' price of a kWh, unless they vote for another."""

STEP_KWH = 10
"""Private energy is owed in such steps."""

NANO_PER_CENT = 10**7


class _Exact:
    def __post_init__(self):
        for each in fields(self):
            if each.type is Fraction:
                setattr(self, each.name, Fraction(getattr(self, each.name)))


@dataclass
class Prices(_Exact):
    """A utility's prices of a kWh: drawn from it, fed in, and its fee on one from a neighbour."""

    utility: Fraction
    feed_in: Fraction
    fee: Fraction = 0

    @property
    def top(self):
        return self.utility - self.fee


@dataclass
class Deal(_Exact):
    """Energy that was agreed, or in private paid for, and what the seller gets for a kWh."""

    kwh: Fraction
    price: Fraction
    private: bool = False


def tariff(prices, metered_kwh):
    """Return the cost of a slot without neighbours; negative energy was fed in."""
    metered_kwh = Fraction(metered_kwh)
    return metered_kwh * (prices.utility if metered_kwh > 0 else prices.feed_in)


def slot(*, buyer, seller, deal, drawn, fed):
    """Return what a slot costs buyer and seller in all, and what the seller's utility owes for a miss."""
    drawn, fed = Fraction(drawn), Fraction(fed)
    taken, given = (min(max(each, 0), deal.kwh) for each in (drawn, fed))
    delivered = min(taken, given)
    buyer_pays = (
        delivered * (deal.price + buyer.fee)
        + tariff(buyer, drawn - delivered)
        + (taken - delivered) * max(deal.price - buyer.top, 0)
        + (deal.kwh - taken) * max(deal.price - buyer.feed_in, 0)
    )
    seller_pays = (
        -delivered * deal.price
        + tariff(seller, delivered - fed)
        + (given - delivered) * max(seller.feed_in - deal.price, 0)
        + (deal.kwh - given) * max(seller.top - deal.price, 0)
    )
    return buyer_pays, seller_pays, (deal.kwh - given) * max(seller.top - EXCHANGE, 0)


def debt(deals, missed_cents=0):
    """Return what the buyers' utility owes the sellers' for deals of one term, by contract and kind."""
    owed = Counter({("metering", "missed"): -missed_cents})
    for each in deals:
        owed["escrow" if each.private else "auction", "payments"] += each.kwh * each.price
    private_kwh = sum(each.kwh for each in deals if each.private)
    owed["auction", "energy"] = -EXCHANGE * sum(each.kwh for each in deals if not each.private)
    owed["escrow", "energy"] = -EXCHANGE * STEP_KWH * ceil(Fraction(private_kwh) / STEP_KWH)
    return {line: cents for line, cents in owed.items() if cents}


def cents(nano):
    """Return an amount of the ledger in cents."""
    return Fraction(nano, NANO_PER_CENT)
