"""A live service bills first, and estimates the savings beside its agenda."""

import asyncio

import pytest
from msgspec.structs import replace

from market.agents.ledger import StandaloneLedger
from market.agents.without_community import read_days, save_alone
from market.households.readings import Source
from market.service.duties.savings import keep_estimating
from market.storage.agenda import Duty, Event
from tests.market.service.duties.steady_houses import ANN, SteadyHouses, live
from tests.market.service.town import FIRST, make_town, morning_after, opened, start_s, write_readings
from wattloom.supervision import running


@pytest.fixture
async def market(tmp_path):
    town = make_town(tmp_path / "town", [replace(ANN, car=None, heat_pump=None)])
    async with opened(town, houses=SteadyHouses()) as market:
        await live(market, range(24))
        write_readings(town.inbox / "day.csv", meters=["AT1"])
        yield market


@pytest.mark.parametrize("restarts", [False, True])
async def test_bills_do_not_wait_for_the_estimate_and_the_totals_follow_it(market, restarts):
    market.due_estimates = set()
    assert "1 homes billed" in await morning_after(market, FIRST)
    assert market.records.readings(0, 2**40, source=Source.ALONE) == {}
    assert market.records.community_days() == {}
    if restarts:
        market.records.note(Event(int(market.clock.seconds()), Duty.BILL, start_s(FIRST), 0), "done")
        market.due_estimates = set()
    async with running(keep_estimating(market, market.due_estimates)), asyncio.timeout(120):
        while not (totals := market.records.community_days()):
            await asyncio.sleep(0.01)
    assert totals[start_s(FIRST)].simulated_home_days == 1

    market.due_estimates = None  # as in a replay, which estimates before it bills
    await morning_after(market, FIRST)
    assert market.records.community_days() == totals


async def test_nothing_is_stored_for_a_home_that_is_erased_during_its_estimate(market):
    ledger = StandaloneLedger(market.settings.calendar, market.tariff)
    [day] = read_days(market.homes, ledger, market.records, FIRST)
    market.records.erase("ann")
    save_alone([day], [day.real], market.records, market.slots_of(FIRST))
    assert market.records.readings(0, 2**40, source=Source.ALONE) == {}
