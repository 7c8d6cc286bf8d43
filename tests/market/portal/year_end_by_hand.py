"""A vZEV's fourth quarter, and what its members owe. This imports nothing of Wattloom.

The members join on 29 November. In every quarter hour, Rita's roof feeds in half of what the others draw, so
each consumer gets half of its energy from the community.
"""

from datetime import date, timedelta
from fractions import Fraction
from math import floor

FIRST, END = date(2025, 11, 29), date(2026, 1, 1)
DAYS = [FIRST + timedelta(days=more) for more in range((END - FIRST).days)]
DRAWN_WH = {"Anna": 120, "Beat": 70, "Treppenhaus": 34}
FED_IN_WH = sum(DRAWN_WH.values()) // 2
"""In each quarter hour."""

WEIGHTS = {"Anna": Fraction("82.5"), "Beat": Fraction(61)}
FEE_CENTS, VAT = 250, Fraction("0.081")


def rounded(cents):
    return floor(cents + Fraction(1, 2))


def whole_cents(exact, total):
    """Round amounts down, and give the cents that the total has beyond them to those that lost most."""
    by_loss = sorted(exact, key=lambda name: floor(exact[name]) - exact[name])
    spare = total - sum(map(floor, exact.values()))
    return {name: floor(cents) + (by_loss.index(name) < spare) for name, cents in exact.items()}


def quarter_cents(grid_price, own_price):
    """Return each member's total, given the prices in cents per kWh. Each month is rounded by itself."""
    totals = dict.fromkeys((*WEIGHTS, "Rita"), 0)
    for month, month_days in ((11, 30), (12, 31)):
        days = sum(each.month == month for each in DAYS)

        def lines(name, days=days):
            half_kwh = Fraction(DRAWN_WH[name] * 96 * days, 2_000)
            return {"own": half_kwh * Fraction(own_price), "grid": half_kwh * Fraction(grid_price)}

        net = dict.fromkeys(totals, Fraction(FEE_CENTS * days, month_days))
        common = lines("Treppenhaus")
        for cents in whole_cents(common, rounded(sum(common.values()))).values():
            exact = {name: cents * weight / sum(WEIGHTS.values()) for name, weight in WEIGHTS.items()}
            for name, share in whole_cents(exact, cents).items():
                net[name] += share
        for name in WEIGHTS:
            net[name] += sum(lines(name).values())
        for name, cents in net.items():
            totals[name] += rounded(cents) + rounded(cents * VAT)
        totals["Rita"] += rounded(-Fraction(FED_IN_WH * 96 * days, 1_000) * Fraction(own_price))
    return totals
