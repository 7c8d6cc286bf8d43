"""After a joint session, an agent learns the usual flow from the sums of all its utilities."""

from datetime import date, timedelta

from chaincode.api import Int64Array
from chaincode.metering.records import Sums
from market.agents.forecast.community import added_by_day

DAYS = [date(2026, 6, 1) + timedelta(days=more) for more in range(4)]


def sums_of(utility, days, *, surplus_wh, **demand):
    rows = {name: Int64Array(row) for name, row in demand.items()}
    return {(day, utility): Sums(surplus_wh=Int64Array(surplus_wh), rounds=[], **rows) for day in days}


NORTH = sums_of("north", DAYS, surplus_wh=[900, 0], shortfall_wh=[100, 200])


def added(sums):
    return {day: [*each.surplus_wh, *each.shortfall_wh] for day, each in added_by_day(sums).items()}


def test_a_day_counts_once_all_utilities_have_stated_their_sums():
    east = sums_of("east", DAYS[:3], surplus_wh=[10, 0], shortfall_wh=[700, 300])
    assert added(NORTH | east) == {day: [910, 0, 800, 500] for day in DAYS[:3]}


def test_a_utility_that_states_too_little_does_not_keep_the_others_from_learning():
    new = sums_of("east", DAYS[2:], surplus_wh=[10, 0], shortfall_wh=[700, 300])
    without_demand = sums_of("west", DAYS, surplus_wh=[50, 0])
    assert added(NORTH | new | without_demand) == {day: [900, 0, 100, 200] for day in DAYS}
