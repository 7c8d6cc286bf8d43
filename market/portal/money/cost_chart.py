"""The Money page's chart of a day, a week or a month; each ends with the latest bill."""

from collections.abc import Sequence
from datetime import date
from typing import Final

import msgspec

from market.households.household import Household
from market.portal.chart_periods import Period, days_of
from market.portal.context import Portal
from market.portal.formats import clock, short_day
from market.portal.money.home_bills import DayTotal, MonthBill, day_bill, shown_nano, with_rebate
from market.portal.money.hourly_energy import HOUR_S

LABELS: Final = 8

Bar = tuple[str, str, int | None]
"""A bar's label on the axis, its name, and its amount in nano if there is a bill."""


class HourCost(msgspec.Struct, frozen=True, kw_only=True):
    """What the energy of an hour cost, without VAT; negative: what it earned."""

    start_s: int
    amount_nano: int


def hour_costs(portal: Portal, household: Household, day: date) -> list[HourCost]:
    """Return the cost of each hour of a billed day; nothing while its bill is being corrected."""
    bill = day_bill(portal, household, day)
    slots = portal.slots_of(day)
    if bill is None or not bill.slots:
        return []
    costs_nano = dict.fromkeys(range(slots.start, slots.stop, HOUR_S), 0)
    for slot in bill.slots:
        hour_s = slot.start_s - (slot.start_s - slots.start) % HOUR_S
        costs_nano[hour_s] += sum(line.amount_nano for line in slot.lines)
    return [HourCost(start_s=start_s, amount_nano=nano) for start_s, nano in costs_nano.items()]


def recent_costs(
    portal: Portal, household: Household, months: Sequence[MonthBill], period: Period
) -> list[DayTotal]:
    """Return the billed days of the period that ends with the latest bill; the latest month comes first."""
    first = days_of(period, months[0].days[-1].day)[0]
    touched = [with_rebate(portal, household, each) for each in months if each.days[-1].day >= first]
    return [each for month in reversed(touched) for each in month.days if each.day >= first]


def hour_bars(hours: Sequence[HourCost]) -> list[Bar]:
    """Return a bar for each hour; every sixth has a label."""
    times = [clock(each.start_s) for each in hours]
    return [
        ("" if place % 6 else times[place], times[place], each.amount_nano)
        for place, each in enumerate(hours)
    ]


def recent_bars(days: Sequence[DayTotal], period: Period) -> list[Bar]:
    """Return a bar for each day of the period that ends with the last of `days`.

    A month begins with its first bill, but has at least a week.
    """
    costs = {each.day: shown_nano(each) for each in days}
    first = min(days[0].day, days_of("week", days[-1].day)[0])
    calendar = [day for day in days_of(period, days[-1].day) if day >= first]
    every = -(-len(calendar) // LABELS)
    return [
        ("" if (calendar[-1] - day).days % every else str(day.day), short_day(day), costs.get(day))
        for day in calendar
    ]
