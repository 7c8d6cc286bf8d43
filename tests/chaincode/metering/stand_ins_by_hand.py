"""The gains of one slot in which neighbours stand in, in exact fractions. This imports no Wattloom code.

It follows the manual for trades at one price, and traces who pays whom, where the contract balances totals.
"""

from fractions import Fraction
from typing import NamedTuple

PREMIUM = Fraction(1, 4)


def share(part, whole):
    return Fraction(part) / whole if whole else Fraction(0)


class Pool:
    """One utility's buyers (1) or sellers (-1), from each home's metered and traded energy."""

    def __init__(self, side, homes, stand_ins):
        agreed = [max(side * traded, 0) for _, traded in homes]
        available = [max(side * metered, 0) if side * traded > 0 else 0 for metered, traded in homes]
        may_cover = stand_ins and sum(wh > 0 for wh in agreed) >= 3
        self.kept = list(map(min, agreed, available))
        self.missed = [wh - kept for wh, kept in zip(agreed, self.kept, strict=True)]
        self.spare = [(wh - kept) * may_cover for wh, kept in zip(available, self.kept, strict=True)]
        self.lacking = max(sum(self.missed) - sum(self.spare), 0)


class Outcome(NamedTuple):
    """What a home gains on delivered energy, gets if its partners miss, and pays for missing its trade."""

    gain: Fraction = Fraction(0)
    compensation: Fraction = Fraction(0)
    charge: Fraction = Fraction(0)
    covered_wh: Fraction = Fraction(0)


def missed_abroad(homes, *, stand_ins=True):
    """Return how much of its net trade with another utility a community fails to keep."""
    net = sum(traded for _, traded in homes)
    side = 1 if net > 0 else -1
    own, other = Pool(side, homes, stand_ins), Pool(-side, homes, stand_ins)
    return min(max(own.lacking - sum(other.missed), 0), abs(net))


def outcomes_by_hand(homes, *, buyers_margin, sellers_margin, partner_missed=0, stand_ins=True):
    """Return each home's `Outcome`; `partner_missed` is the other utility's `missed_abroad`."""
    margins = {1: buyers_margin, -1: sellers_margin}
    pools = {side: Pool(side, homes, stand_ins) for side in margins}
    lost = max(pool.lacking for pool in pools.values())
    covered = {side: max(sum(pool.missed) - lost, 0) for side, pool in pools.items()}
    honoured = {side: sum(pool.kept) + covered[side] for side, pool in pools.items()}
    net = sum(traded for _, traded in homes)
    outcomes = []
    for row, (_, traded) in enumerate(homes):
        side = 1 if traded > 0 else -1
        pool = pools[side]
        partners = honoured[-side] + max(side * net - partner_missed, 0)
        flowing = min(share(partners, honoured[side]), 1)
        premium = PREMIUM * margins[-side]
        covered_wh = covered[side] * share(pool.spare[row], sum(pool.spare))
        earned = pool.kept[row] * margins[side] + covered_wh * (margins[side] + premium)
        if not stand_ins:
            outcomes.append(Outcome(gain=earned * flowing, charge=pool.missed[row] * margins[-side]))
            continue
        harmed = max(pool.lacking - sum(pools[-side].missed), 0)
        harmed -= min(missed_abroad(homes), partner_missed, harmed)
        owed = harmed * margins[-side] + covered[side] * premium
        charge = owed * share(pool.missed[row], sum(pool.missed))
        outcomes.append(Outcome(earned * flowing, earned * (1 - flowing), charge, covered_wh))
    return outcomes


def gains_by_hand(homes, **terms):
    """Return each home's whole gain against its tariff."""
    return [home.gain + home.compensation - home.charge for home in outcomes_by_hand(homes, **terms)]
