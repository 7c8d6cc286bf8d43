"""Two organisations' services on one ledger, whose contracts live faster than life."""

import asyncio
import time
from contextlib import AsyncExitStack, aclosing, contextmanager
from datetime import timedelta

import pytest

from chaincode.api.context import MarketClock
from identity.certificates import Authority
from identity.tls import TlsFolder
from market.agents.household import Household
from market.service.clock import LedgerClock
from market.service.ledger import clock_of, running_ledger
from market.service.market import Market, SilentHouses
from market.service.membership import remote_membership
from market.service.opening import gather, prepare
from market.service.settings import TEMPLATE
from market.service.slots import _order
from market.service.town import Town
from network.gateway.server import GatewayThread
from network.solo.sequencer import SoloEngine
from network.solo.start import create_ledger
from tests.market.replay.days import TARIFF
from tests.market.service.town import FIRST, start_s
from wattloom.rpc.server import ANY_PORT

SPEED = 300
"""An hour for contracts takes twelve seconds: time for blocks between an order book's gate and its slot."""

PLACE = 2
"""The slot of the next day that is traded."""


@contextmanager
def towns(path):
    """Make a town of each organisation, with one home, on one test ledger."""
    now_s = int(time.time())
    authorities = [
        Authority.create(f"{name} CA", organisation=name, not_before_s=now_s - 3_600)
        for name in ("north", "east")
    ]
    clock = MarketClock(start_s=start_s(FIRST) - 2 * 3_600, speed=SPEED, since_s=now_s)
    folder = create_ledger(path / "ledger", chain_id="valley", organisations=authorities, market_clock=clock)
    tls = TlsFolder(folder.tls_path)
    with SoloEngine(folder) as engine, GatewayThread(engine, tls=tls, address=ANY_PORT) as gateway:
        made = []
        for each in authorities:
            each.save(path / "authorities" / each.organisation)
            place = remote_membership(
                path / "authorities" / each.organisation,
                [gateway.address],
                folder.tls_path / "tls-ca.pem",
            )
            made.append(make_town(path / each.organisation, place))
        yield made


def make_town(path, place):
    text = TEMPLATE.substitute(
        organisation=place.authority.organisation,
        chain_id=place.chain_id,
        time_zone="+01:00",
        tariff="tariff.yaml",
        slot_minutes=60,
        address="",
    )
    text = text.replace('# market = "north"', 'market = "north"')
    text = text.replace("gate_closure_minutes = 5 ", "gate_closure_minutes = 60 ")
    town = Town.create(path, text, now_s=int(time.time()), membership=place)
    (path / "tariff.yaml").write_text(TARIFF)
    town.add_homes([Household(home="ann", meter="AT1")], now_s=int(time.time()))
    return town


async def trade(both, energies_wh):
    """Let the home of each town order energy in one slot; return what each has traded after it."""
    async with AsyncExitStack() as stack:
        markets = []
        for town in both:
            endpoint = await stack.enter_async_context(running_ledger(town, None))
            clock = await clock_of(town, endpoint)
            assert isinstance(clock, LedgerClock)
            markets.append(Market(town, town.records(), endpoint, clock, SilentHouses()))
            stack.push_async_callback(markets[-1].close)
            await prepare(markets[-1])  # which opens the days from tomorrow on
        now_s = int(clock.seconds())
        day = markets[0].day(now_s) + timedelta(days=1)
        slot_start_s = markets[0].slots_of(day)[PLACE]
        for market, energy_wh in zip(markets, energies_wh, strict=True):
            await gather(market, day)
            await _order(market, slot_start_s, [energy_wh], due_s=now_s)
        async with aclosing(markets[0].utility.events(1, contract="auction", name="book_settled")) as settled:
            await anext(settled)
        return [(await market.trades(day))[0, PLACE] for market in markets]


@pytest.mark.long
def test_homes_of_two_organisations_trade_in_one_order_book(tmp_path):
    with towns(tmp_path) as both:
        assert asyncio.run(trade(both, [-500, 800])) == [-500, 500]
