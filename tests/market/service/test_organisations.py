"""Two organisations' services on one ledger, whose time the test moves."""

from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from datetime import timedelta

import pytest

from chaincode.metering.records import HomePeriod, Trades
from identity.certificates import Authority
from identity.credentials import load_roots
from identity.tls import TlsFolder
from market.agents.household import Household
from market.billing.bills.statement import audit
from market.endpoint import Endpoint
from market.service.duties.opening import gather, prepare
from market.service.duties.orders import place_orders
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.town.clock import NS, ReplayClock
from market.town.folder import Town
from market.town.membership import remote_membership
from market.town.settings import TEMPLATE
from network.gateway.server import GatewayThread
from network.solo.sequencer import SoloEngine
from network.solo.start import create_ledger
from tests.market.replay.days import TARIFF
from tests.market.service.town import FIRST, OPENS, bill_of, morning_after, start_s, write_readings
from wattloom.rpc.server import ANY_PORT

PLACE = 2
"""The slot of the next day that is traded."""


@contextmanager
def towns(path, clock):
    """Make a town of each organisation, with one home, on one ledger; yield them, and its engine."""
    now_s = start_s(OPENS)
    authorities = [
        Authority.create(f"{name} CA", organisation=name, not_before_s=now_s - 3_600)
        for name in ("north", "east")
    ]
    folder = create_ledger(path / "ledger", chain_id="valley", organisations=authorities, now_ns=now_s * NS)
    tls = TlsFolder(folder.tls_path)
    with (
        SoloEngine(folder, clock=clock.ns) as engine,
        GatewayThread(engine, tls=tls, address=ANY_PORT) as gateway,
    ):
        made = []
        for each in authorities:
            each.save(path / "authorities" / each.organisation)
            place = remote_membership(
                path / "authorities" / each.organisation,
                [gateway.address],
                folder.tls_path / "tls-ca.pem",
            )
            made.append(make_town(path / each.organisation, place))
        yield made, engine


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
    town = Town.create(path, text, now_s=start_s(OPENS), membership=place)
    (path / "tariff.yaml").write_text(TARIFF)
    town.add_homes([Household(home="ann", meter="AT1")], now_s=start_s(OPENS))
    return town


@asynccontextmanager
async def traded(path):
    """Yield the markets of a seller and a buyer, after the slot in which they have traded 500 Wh."""
    clock, markets = ReplayClock(start_s(OPENS) + 3_600), []
    async with AsyncExitStack() as stack:
        both, engine = stack.enter_context(towns(path, clock))
        await clock.drive(engine)
        for town in both:
            roots = load_roots(town.path / town.settings.ledger.gateway_ca)
            endpoint = Endpoint(town.settings.ledger.gateways, roots, clock=clock.seconds)
            markets.append(Market(town, town.records(), endpoint, clock, SilentHouses()))
            stack.callback(markets[-1].records.close)
            stack.push_async_callback(markets[-1].close)
            await prepare(markets[-1])  # which opens the days from tomorrow on
        slot_start_s = markets[0].slots_of(FIRST)[PLACE]
        for market, energy_wh in zip(markets, (-500, 800), strict=True):
            await gather(market, FIRST)
            [home] = market.homes
            await place_orders(market, slot_start_s, {home.home: energy_wh}, due_s=int(clock.seconds()))
        for before_s in (3_599, 3_598, 0):
            await clock.wait_until(slot_start_s - before_s)
        yield markets


async def paid_nano(market):
    """Return what the home has paid for the first day, by its trades and its bill."""
    ref = HomePeriod(party_id=market.town.party("ann"), slot_start_s=start_s(FIRST))
    trades = await market.utility.evaluate("metering:read_trades", ref, Trades)
    return sum(trades.paid_nano) + (await bill_of(market, "ann")).amount_nano


@pytest.mark.long
async def test_a_trade_between_organisations_gains_nothing_once_the_seller_is_found_to_have_missed_it(
    tmp_path,
):
    async with traded(tmp_path) as (seller, buyer):
        assert [(await each.trades(FIRST))[0, PLACE] for each in (seller, buyer)] == [-500, 500]
        for market, kwh in ((seller, "0"), (buyer, "0.5")):
            write_readings(market.town.inbox / "day.csv", meters=["AT1"], kwh=kwh)
        tariff_nano = 500 * (19 * 200_000 + 5 * 350_000)

        await morning_after(buyer, FIRST)
        assert await paid_nano(buyer) == tariff_nano - 500 * (200_000 - 130_000)
        await morning_after(seller, FIRST)
        assert await paid_nano(seller) == 500 * (200_000 - 130_000)
        statements = buyer.records.statements(start_s(FIRST), start_s(FIRST) + 1)
        assert "other organisations have missed" in (await audit(buyer.utility, statements))[0].wrong[0]

        for later in (1, 2):
            await morning_after(buyer, FIRST + timedelta(days=later))
            assert await paid_nano(buyer) == tariff_nano
            assert (await bill_of(buyer, "ann")).version == 2
        assert (await audit(buyer.utility, statements))[0].wrong == []
