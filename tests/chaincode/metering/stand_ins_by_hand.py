"""The gains of one slot in which neighbours stand in, in exact fractions. This imports no Wattloom code.

It follows the manual for trades at one price, and traces who pays whom, where the contract balances totals.
"""

from fractions import Fraction

PREMIUM = Fraction(1, 4)


def share(part, whole):
    return Fraction(part) / whole if whole else Fraction(0)


class Pool:
    """One utility's buyers (1) or sellers (-1), from each home's metered and traded energy."""

    def __init__(self, side, homes):
        agreed = [max(side * traded, 0) for _, traded in homes]
        available = [max(side * metered, 0) if side * traded > 0 else 0 for metered, traded in homes]
        may_cover = sum(wh > 0 for wh in agreed) >= 3
        self.kept = list(map(min, agreed, available))
        self.missed = [wh - kept for wh, kept in zip(agreed, self.kept, strict=True)]
        self.spare = [(wh - kept) * may_cover for wh, kept in zip(available, self.kept, strict=True)]
        self.lacking = max(sum(self.missed) - sum(self.spare), 0)


def missed_abroad(homes):
    """Return how much of its net trade with another utility a community fails to keep."""
    net = sum(traded for _, traded in homes)
    side = 1 if net > 0 else -1
    own, other = Pool(side, homes), Pool(-side, homes)
    return min(max(own.lacking - sum(other.missed), 0), abs(net))


def gains_by_hand(homes, *, buyers_margin, sellers_margin, partner_missed=0):
    """Return each home's gain against its tariff; `partner_missed` is the other utility's `missed_abroad`."""
    margins = {1: buyers_margin, -1: sellers_margin}
    pools = {side: Pool(side, homes) for side in margins}
    lost = max(pool.lacking for pool in pools.values())
    gains = [Fraction(0)] * len(homes)
    for side, pool in pools.items():
        covered = max(sum(pool.missed) - lost, 0)
        premium = PREMIUM * margins[-side]
        harmed = max(pool.lacking - sum(pools[-side].missed), 0)
        harmed -= min(missed_abroad(homes), partner_missed, harmed)
        owed = harmed * margins[-side] + covered * premium
        for row in range(len(homes)):
            gains[row] += pool.kept[row] * margins[side]
            gains[row] += covered * (margins[side] + premium) * share(pool.spare[row], sum(pool.spare))
            gains[row] -= owed * share(pool.missed[row], sum(pool.missed))
    return gains
