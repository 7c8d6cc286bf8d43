"""The invoices of `official.MEMBERS` under `official.TARIFF`, computed without any code of Wattloom."""

import calendar
from collections import defaultdict
from datetime import date
from fractions import Fraction
from math import floor
from zoneinfo import ZoneInfo

OWNERS = {1: "Anna Berger", 2: "Bernd Huber", 4: "Anna Berger", 5: "Emil Bauer"}


def cents_by_member(points):
    """Return each member's total with VAT, and its mWh by metering point; months are rounded apart."""
    charges, income, days = defaultdict(Fraction), defaultdict(Fraction), defaultdict(set)
    energy = defaultdict(lambda: defaultdict(int))
    for number, point in enumerate(points, 1):
        for start, milli_wh in zip(point.starts, point.shared, strict=True):
            day = start.astimezone(ZoneInfo("Europe/Vienna")).date()
            name = OWNERS.get(number) or ("Clara Alt" if day <= date(2025, 2, 9) else "Dora Neu")
            key, kwh = (name, day.year, day.month), Fraction(milli_wh, 10**6)
            days[key].add(day)
            energy[name][point.id] += milli_wh
            if point.direction == "GENERATION":
                income[key] -= kwh * 8
            else:
                price = "9.99" if number == 2 else "11.5" if day < date(2025, 2, 15) else "10.25"
                charges[key] += kwh * Fraction(price)
    totals = defaultdict(int)
    for key, own in days.items():
        net = charges[key] + Fraction(100 * len(own), calendar.monthrange(*key[1:])[1])
        totals[key[0]] += sum(floor(each + Fraction(1, 2)) for each in (net, net / 5, income[key]))
    return dict(totals), {name: dict(own) for name, own in energy.items()}
