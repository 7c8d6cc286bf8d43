"""What sharing in a joint community costs everybody, by the manual alone: no Wattloom code.

Energy is in Wh and positive if drawn, prices are in nano per Wh, and money is in nano. Homes make no trades,
and every utility shares by use. Amounts are exact fractions; only what the manual says is rounded is rounded.
"""

from collections import Counter
from fractions import Fraction
from typing import NamedTuple


class Tariff(NamedTuple):
    """A utility's prices in a slot: of its own energy, of feed-in, and its fee on a neighbour's energy."""

    buy: int
    sell: int
    fee: int

    @property
    def top(self):
        return self.buy - self.fee


class Slot(NamedTuple):
    """A slot's `bills` and `joint_wh` by utility and home, and its `debts` by debtor and creditor."""

    bills: dict
    joint_wh: dict
    debts: Counter


def neighbours_price(sell, top, plan, need=1, spare=1):
    middle = (sell + top) // 2
    plan = middle if plan is None else sorted((sell, plan, top))[1]
    both = min(need, spare)
    worth = (plan * both + top * (need - both) + sell * (spare - both)) // max(need, spare)
    return (3 * worth + middle) // 4


def rest_of(tariff, meters):
    """Return what a utility's homes still need after sharing; a surplus is negative."""
    return sum(meters) if tariff.top > tariff.sell else 0


def own_bills(tariff, meters, plan=None):
    """Return the homes' bills without a charter."""
    bills = [wh * (tariff.buy if wh > 0 else tariff.sell) for wh in meters]
    need, spare = sum(wh for wh in meters if wh > 0), -sum(wh for wh in meters if wh < 0)
    if tariff.top <= tariff.sell or not need or not spare:
        return bills
    price, both = neighbours_price(tariff.sell, tariff.top, plan, need, spare), min(need, spare)
    saved, gained = Fraction(both * (tariff.top - price), need), Fraction(both * (price - tariff.sell), spare)
    return [bill - abs(wh) * (saved if wh > 0 else gained) for bill, wh in zip(bills, meters, strict=True)]


def flows_of(tariffs, offered):
    """Return the matched Wh by seller and buyer."""

    def are_partners(seller, buyer):
        return offered[seller] < 0 < offered[buyer] and tariffs[buyer].top > tariffs[seller].sell

    return {
        (seller, buyer): -offered[seller]
        * offered[buyer]
        // max(
            sum(offered[each] for each in offered if are_partners(seller, each)),
            -sum(offered[each] for each in offered if are_partners(each, buyer)),
        )
        for seller in offered
        for buyer in offered
        if are_partners(seller, buyer)
    }


def slot(tariffs, meters, *, offered, exchange, plans=None):
    """Settle a slot by the final `meters`; `offered` has the rests of the utilities that were matched.

    `plans` has the session and its price for each utility that has planned the day.
    """
    flows, plans = flows_of(tariffs, offered), dict.fromkeys(meters, (None, None)) | (plans or {})
    energy, rebate, debts = Counter(), Counter(), Counter()

    def still_shown(name, side, wh):
        matched = sum(each for pair, each in flows.items() if name in pair)
        return wh and wh * min(max(side * rest_of(tariffs[name], meters[name]), 0), matched) // matched

    for (seller, buyer), wh in flows.items():
        sell, top = tariffs[seller].sell, tariffs[buyer].top
        price = neighbours_price(sell, top, plans[seller][1] if plans[seller] == plans[buyer] else None)
        given, taken = still_shown(seller, -1, wh), still_shown(buyer, 1, wh)
        energy.update({seller: -given, buyer: taken})
        rebate.update({seller: given * (price - sell), buyer: taken * (top - price)})
        debts[buyer, seller] += min(given, taken) * (price - exchange)
        if given > taken:  # the buyer's utility has withdrawn energy, and pays the producers' rebate on it
            debts[buyer, seller] += (given - taken) * (price - sell)
        else:
            debts[seller, buyer] += (taken - given) * (top - price)
    bills, joint_wh = {}, {}
    for name, own in meters.items():
        weights = [abs(wh) if wh * energy[name] > 0 else 0 for wh in own]
        parts = [Fraction(each, sum(weights) or 1) for each in weights]
        before = own_bills(tariffs[name], own, plans[name][1])
        bills[name] = [bill - part * rebate[name] for bill, part in zip(before, parts, strict=True)]
        joint_wh[name] = [part * energy[name] for part in parts]
    return Slot(bills, joint_wh, debts)


def net_debt(debts, debtor, creditor):
    return debts[debtor, creditor] - debts[creditor, debtor]
