"""Thousands of greedy, wrong and silly steps over all contracts of a market leave everybody else unharmed."""

from collections import Counter
from random import Random

import pytest

from chaincode.api.execution import Status
from chaincode.api.records import decode
from chaincode.services.messages import Settled
from tests.chaincode.greedy_town import BEGIN_S, DAY_S, GRID, MONEY_NANO, GreedyTown
from tests.chaincode.services.world import FUNDS_NANO
from tests.support import searches

SETTLED_S = 8 * DAY_S
"""By then every deadline of the last day has passed."""


@pytest.mark.parametrize(
    ("seed", "days", "deeds"),
    [
        (1, 3, 300),
        *(pytest.param(seed, 10, 2_000, marks=pytest.mark.long) for seed in searches.seeds(6, first=2)),
    ],
)
def test_greedy_homes_cannot_harm_honest_homes_or_their_utility(seed, days, deeds):
    town = GreedyTown(Random(seed))
    for day in range(days):
        day_start_s = BEGIN_S + day * DAY_S
        town.begin_day(day_start_s)
        for _ in range(deeds):
            town.advance_to(min(town.time_s + town.random.randint(0, 2 * DAY_S // deeds), day_start_s - 1))
            town.act()
        town.check_money()
        town.advance_to(day_start_s)
        if day:
            town.end_day(day_start_s - DAY_S)
    town.advance_to(BEGIN_S + days * DAY_S)
    town.end_day(BEGIN_S + (days - 1) * DAY_S)
    for _ in range(3):  # deadlines that follow from others
        town.advance_to(town.time_s + SETTLED_S)
    town.check_money()
    check_timers(town)
    check_nothing_is_kept_back(town)
    check_bills(town)
    check_honest_homes(town)
    check_theft_pays_nothing(town)
    check_services(town)


def check_timers(town):
    """The ledger itself never fails, whatever it was asked to do later."""
    assert [outcome for outcome in town.timer_outcomes if outcome.status is not Status.OK] == []


def check_nothing_is_kept_back(town):
    accounts = [town.account(who) for who in town.everybody]
    assert [(account.locked_nano, account.held_nano) for account in accounts] == [(0, 0)] * len(accounts)


def check_bills(town):
    """Every home has a bill for every day."""
    for name, day_start_s in town.periods:
        homes = [home.party_id for home in town.homes if home.organisation == name]
        assert [bill.party_id for bill in town.bills(name, day_start_s)] == sorted(homes)


def check_honest_homes(town):
    """Who buys at its own price and draws what it bought pays no more than by its utility's tariff alone."""
    for home in town.honest:
        spent_nano = MONEY_NANO - town.account(home).total_nano
        assert 0 < spent_nano <= town.drawn_wh[home.party_id] * GRID


def check_services(town):
    """No home has lost by services at any time, and buyers have paid just what homes have got."""
    earned, lowest_nano = Counter(), 0
    for event in town.events:
        if (event.contract, event.name) == ("services", "settled"):
            for each in decode(event.payload, Settled).payments:
                earned[each.party_id] += each.amount_nano
                lowest_nano = min(lowest_nano, earned[each.party_id])
    spent_nano = sum(FUNDS_NANO - town.account(buyer).total_nano for buyer in town.grid.buyers)
    assert lowest_nano == 0 < spent_nano == earned.total()


def check_theft_pays_nothing(town):
    assert sum(town.account(thief).balance_nano for thief in town.thieves) <= len(town.thieves) * MONEY_NANO
