"""A community's quarter, and what its members owe. This imports nothing of Wattloom."""

from datetime import date, timedelta
from fractions import Fraction
from math import floor

from tests.market.meter_files.splits.samples import VIENNA, community

DAY = timedelta(days=1)

TODAY = date(2026, 1, 5)
"""The treasurer bills the quarter that has just ended, in which the clocks went back."""

MONTHS, END = [date(2025, month, 1) for month in (10, 11, 12)], date(2026, 1, 1)
JOINS, LEAVES, CORRECTED_FROM = MONTHS[1] + 9 * DAY, MONTHS[2] + 19 * DAY, MONTHS[0] + 14 * DAY
MEMBERS = {
    "Anna": (MONTHS[0], END),
    "Bernd": (MONTHS[0], LEAVES),
    "Clara": (JOINS, END),
    "Paul": (MONTHS[0], END),
}
"""Each member's first and last day, in the order of the metering points. Paul is the producer."""


def is_member(name, day):
    return MEMBERS[name][0] <= day <= MEMBERS[name][1]


def operators_values():
    """Return the metering points. What a non-member would have received stays the producer's surplus."""
    *consumers, producer = community(MONTHS[0], (END - MONTHS[0]).days, consumers=(100, 100, 100))
    for name, point in zip(MEMBERS, consumers, strict=False):
        for at, start in enumerate(point.starts):
            if not is_member(name, start.astimezone(VIENNA).date()):
                for code in ("P.01", "P.01T"):
                    producer.series[code][at] += point.series["G.03"][at]
                for column in point.series.values():
                    column[at] = None
    return [*consumers, producer]


def by_hand(points, corrected_cents):
    """Return each member's total for the quarter in cents. Each month's energy and fee are rounded."""

    def cents_per_kwh(name, day):
        if name == "Paul":
            return -9
        if name == "Anna" and day >= MONTHS[1]:
            return Fraction("7.25")
        return Fraction(corrected_cents if day >= CORRECTED_FROM else "12.5")

    totals = dict.fromkeys(MEMBERS, 0)
    for name, point in zip(MEMBERS, points, strict=True):
        energy = dict.fromkeys(MONTHS, 0)
        for start, shared_mwh in zip(point.starts, point.shared, strict=True):
            day = start.astimezone(VIENNA).date()
            energy[day.replace(day=1)] += Fraction(shared_mwh, 10**6) * cents_per_kwh(name, day)
        for first, end in zip(MONTHS, [*MONTHS[1:], END], strict=True):
            days = [is_member(name, first + more * DAY) for more in range((end - first).days)]
            fee = Fraction(100 * sum(days), len(days))
            parts = (fee + max(energy[first], 0), min(energy[first], 0))
            totals[name] += sum(floor(each + Fraction(1, 2)) for each in parts)
    return totals
