"""Days with a session's firm trades, as markets of release 0.10.0 and earlier have left them on ledgers."""

import asyncio
from contextlib import contextmanager
from unittest.mock import patch

from market.homes.home import Community
from market.homes.solver import HomeSolver
from market.storage.agenda import DutyResult
from market.transactive.agent import HomeAgent
from market.transactive.sessions import SessionCoordinator
from market.transactive.terms import offered_terms
from market.transactive.waiting import ENDED


async def trade_firmly(market, period, homes, *_):
    """Let hosted homes agree on binding trades by ADMM on the ledger, in the session of the day."""
    day = market.day(period.slot_start_s)
    slots, session_id = market.slots_of(day), market.town.session_of(day)
    community = Community(
        name=market.settings.organisation,
        slots=len(slots),
        slot_s=slots.step,
        slot_start_s=slots.start,
        homes=tuple(homes),
        synthetic=False,
        description="",
    )
    terms = offered_terms(community, slot_start_s=slots.start, max_iterations=30)
    parties = [market.town.party(home.home_id) for home in homes]
    coordinator = SessionCoordinator(market.member("coordinator"))
    await coordinator.open(session_id, homes=parties, terms=terms)
    agents = [
        HomeAgent(HomeSolver(home), market.agent(home.home_id), party_id=party_id, session_id=session_id)
        for home, party_id in zip(homes, parties, strict=True)
    ]
    while (await coordinator.read(session_id)).progress.phase not in ENDED:
        await asyncio.gather(*(agent.step() for agent in agents))
    return DutyResult(f"{len(homes)} homes trade")


def without_community_price(_market, period):
    return period


@contextmanager
def firm_trades():
    """Let the markets of this process open days and hold sessions as with `settlement = "firm"`."""
    with (
        patch("market.service.duties.sessions.plan_day", trade_firmly),
        patch("market.service.duties.opening.with_community_price", without_community_price),
    ):
        yield
