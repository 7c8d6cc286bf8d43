"""A home's agent that crashes amid a day on a real ledger, and one that comes late."""

from contextlib import AsyncExitStack, asynccontextmanager

import numpy as np

from market.homes.solver import HomeSolver
from market.studies.auction_day import rounds
from market.studies.auction_day.run import HOUR_S, AuctionSession, last_day_s
from market.studies.auction_day.strategies import StrategyName
from market.studies.auction_day.terms import offered_terms
from market.studies.day.ledgers import AdjustableClock, BlockClock, SoloLedger
from market.studies.day.trading import Members
from tests.market.transactive.samples import random_community


@asynccontextmanager
async def sessiond(path):
    """Yield a session whose market is open, the officers, its time, and the height to hear from."""
    community = random_community(3, slots=3)
    terms = offered_terms(community, slot_start_s=last_day_s(community))
    ledger = SoloLedger(path / "ledger", clock=AdjustableClock(terms.opens_s(0) - HOUR_S))
    members = Members.certify(community, ledger.authority, not_before_s=ledger.not_before_s)
    with ledger.running() as endpoint:
        session = AuctionSession(community, members, endpoint, terms, ledger.clock)
        async with AsyncExitStack() as stack:
            officers = {
                name: await stack.enter_async_context(endpoint.client(identity))
                for name, identity in members.officers.items()
            }
            height = await session.open(officers)
            yield session, BlockClock(session.clock, officers["auditor"]), height


async def test_an_agent_that_lost_all_memory_goes_on_from_what_stands_on_the_ledger(tmp_path):
    async with sessiond(tmp_path) as (session, clock, height), AsyncExitStack() as stack:
        plans = [HomeSolver(home).stand_alone() for home in session.community.homes]

        async def started(number):
            client = await stack.enter_async_context(session.client(number))
            return session.trader(client, number, plans[number], StrategyName.TARIFF, 1)

        async def hold(traders, slots):
            agents = [each.agent for each in traders]
            await rounds.run(
                agents, session.terms, clock, from_height=height, progress=lambda _: None, slots=slots
            )

        traders = [await started(number) for number in range(len(plans))]
        await hold(traders, [0])
        crashed = traders[0]
        await clock.wait_until(session.terms.opens_s(1))
        await crashed.agent.order(1)
        traders[0] = await started(0)
        await hold(traders, [1, 2])
        assert [each.agent.trades.missed for each in traders] == [[]] * len(traders)
        bought = [each.agent.trades.neighbours_wh for each in (crashed, *traders)]
        assert not np.sum(bought, axis=0).any()
        assert np.abs(traders[0].agent.trades.neighbours_wh[1:]).sum() > 0


async def test_a_home_that_comes_only_after_the_gate_is_told_so_and_left_to_the_grid(tmp_path):
    async with sessiond(tmp_path) as (session, clock, height), AsyncExitStack() as stack:
        plan = HomeSolver(session.community.homes[0]).stand_alone()
        client = await stack.enter_async_context(session.client(0))
        late = session.trader(client, 0, plan, StrategyName.TARIFF, 1)
        await clock.wait_until(session.terms.gate_s(1))
        await rounds.run(
            [late.agent], session.terms, clock, from_height=height, progress=lambda _: None, slots=[1]
        )
        assert late.agent.trades.missed == ["order 1: BOOK_CLOSED"]
        assert not late.agent.trades.neighbours_wh.any()
