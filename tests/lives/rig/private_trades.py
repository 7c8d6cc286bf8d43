"""The certified meters, servers and agents that private trades need."""

import asyncio
import re
from contextlib import aclosing, asynccontextmanager
from unittest.mock import patch

from chaincode.escrow.hold_nodes import TERM_S
from chaincode.escrow.records import Series, SeriesRef, Term, TermRef
from chaincode.governance.messages import CastVote, Proposal, Propose, SetParameters, Status
from chaincode.governance.records import ExistenceRules
from market.agents.forecast.community import find_record
from market.agents.private.trader import Retries, Turns
from market.service import backbone, hold_node
from market.service.private_trading import HostedTraders, TradingFailed
from market.simulation.replay.holds import administrator
from market.simulation.replay.simulated_meters import certify_homes
from market.storage.own_servers import prepare_hold_node
from wattloom import DAY_S
from wattloom.supervision import running

PURSE_NANO = 10**9
"""The only size of purse, because each size needs an RSA key in each term."""

LOOK_S = 0.05


def prepare_node(town):
    file = prepare_hold_node(town).path / "hold.yaml"
    file.write_text(re.sub(r"(?:- \d+\n)+", f"- {PURSE_NANO}\n", file.read_text()))


async def certify_meters(market):
    """Give each home a certified meter, with keys for receipts that last a whole life. This takes hours."""
    admin = administrator(market)
    change = SetParameters(existence=ExistenceRules(epoch_s=366 * DAY_S))
    proposal = (await admin.submit("governance:propose", Propose(action=change), Proposal)).result
    if proposal.status is Status.OPEN:
        await admin.submit("governance:vote", CastVote(number=proposal.number, approve=True))
    certify_homes(market.town, now_s=int(market.clock.seconds()))
    for _ in range(9):
        await market.meters.keep_up()
        await market.meters.keep_up()
        await market.clock.wait_until(int(market.clock.seconds()) + 3_600)


async def let_agents_work(service, is_done, *, patience_s):
    """Run the hosted homes' agents until `is_done()`. Return None, or else what has kept them from it."""
    market = service.market
    obstacle = "no error"
    with (
        patch.object(Retries, "is_due", return_value=True),
        patch.object(Turns, "is_free", return_value=True),
    ):
        async with _serving(market, service.endpoint), aclosing(HostedTraders(market)) as traders:
            waited_s = 0
            while waited_s < patience_s:
                try:
                    await traders.step()
                except TradingFailed as error:
                    obstacle = str(error)
                if is_done():
                    return None
                pause_s = LOOK_S + waited_s / 4
                waited_s += pause_s
                await asyncio.sleep(pause_s)
    return obstacle


@asynccontextmanager
async def _serving(market, endpoint):
    """Run the hold node and the backbone. They rest between trades, because they work by the real clock."""
    tasks = (hold_node.HOLD_NODES, backbone.BACKBONE)
    for task in tasks:
        market.tasks.report(task.warning("is starting"))
    servers = (
        hold_node.keep_hold_node(market, endpoint),
        backbone.keep_publishing(market),
        backbone.keep_backbone(market),
    )
    async with running(*servers):
        async with asyncio.timeout(600):
            while market.tasks.is_failing(backbone.BACKBONE) or not await _sells_purses(market):
                await asyncio.sleep(LOOK_S)
        yield


async def _sells_purses(market):
    """Tell whether the node has started, has opened the term that is due, and has a key for its purses."""
    [check] = [each for each in market.tasks.checks() if each.name == hold_node.HOLD_NODES.name]
    term = await find_record(market.utility, "escrow:read_term", TermRef(), Term)
    if (
        "is starting" in check.sentence
        or term is None
        or market.clock.seconds() > term.ends_at_s - TERM_S // 2
    ):
        return False
    series = SeriesRef(organisation="town", term=term.number, amount_nano=PURSE_NANO)
    return await find_record(market.utility, "escrow:read_series", series, Series) is not None
