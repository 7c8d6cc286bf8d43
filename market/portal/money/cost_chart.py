"""The Money page's chart of a day or a week; both end with the latest bill."""

from collections.abc import Sequence
from datetime import date

import msgspec

from market.households.household import Household
from market.portal.context import Portal
from market.portal.formats import clock, short_day
from market.portal.money.home_bills import DayTotal, MonthBill, day_bill, shown_nano, with_rebate
from market.portal.money.hourly_energy import HOUR_S
from market.portal.periods import days_of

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


def week_costs(portal: Portal, household: Household, months: Sequence[MonthBill]) -> list[DayTotal]:
    """Return the billed days among the seven that end with the latest bill; the latest month comes first."""
    first = days_of("week", months[0].days[-1].day)[0]
    touched = [with_rebate(portal, household, each) for each in months if each.days[-1].day >= first]
    return [each for month in reversed(touched) for each in month.days if each.day >= first]


def hour_bars(hours: Sequence[HourCost]) -> list[Bar]:
    """Return a bar for each hour; every sixth has a label."""
    times = [clock(each.start_s) for each in hours]
    return [
        ("" if place % 6 else times[place], times[place], each.amount_nano)
        for place, each in enumerate(hours)
    ]


def week_bars(days: Sequence[DayTotal]) -> list[Bar]:
    """Return a bar for each day of the week that ends with the last of `days`."""
    costs = {each.day: shown_nano(each) for each in days}
    return [(str(day.day), short_day(day), costs.get(day)) for day in days_of("week", days[-1].day)]
