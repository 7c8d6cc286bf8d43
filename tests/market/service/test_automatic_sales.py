"""Automatic private sales over real hold nodes, a backbone and certified meters, through to the bill."""

from datetime import timedelta

import pytest

from market.agents.ledger import exchange_over
from market.home_app import market_entry
from market.home_app.folder import HomeFolder
from market.home_app.link import MarketLink
from market.home_app.page.app import unguarded_page
from market.home_app.run import HomeProcess
from market.home_app.settings import HomeSettings
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.service.private_trading import desk_of
from market.simulation.replay.holds import give_money
from tests.market.portal.conftest import PASSWORD, hidden_fields
from tests.market.portal.paired_computer import code_of
from tests.market.portal.walks import mentions_of_sharing, walk
from tests.market.service.private_street import Family, hour, served, street
from tests.market.service.town import FIRST, bill_of, morning_after, start_s

pytestmark = pytest.mark.long

EURO = 10**9
LIMITS = {"lowest_ct": "12", "daily_kwh": "1.3", "last_day": str(FIRST)}


def remember_sunny_days(store, home, hours):
    """Store a week in which the home's meter has counted a feed-in of 2 kWh in each of some hours."""
    day = Reading(net_wh=[-2_000 * (each in hours) for each in range(24)], quality=[Quality.MEASURED] * 24)
    for ago in range(1, 8):
        store.put_readings(start_s(FIRST - timedelta(days=ago)), {home: day}, source=Source.METER)


async def buy(town, buyer, start, kwh, cents):
    """Propose to buy from the public offer that begins at `start`."""
    [offer] = await town.until(lambda: [it for it in buyer.desk()["on_offer"] if it["from_s"] == start])
    buyer.post(f"/new?offer={offer['offer_id']}", energy_kwh=kwh, price_ct=cents)


async def traded_wh(agent, start):
    exchange = await exchange_over(agent.ledger, [agent.household], range(start, start + 3_600, 3_600))
    return exchange.trades_wh.item()


async def test_a_hosted_agent_sells_within_its_limits_from_one_purse_and_the_bill_follows(tmp_path):
    noon = hour(12)
    async with street(tmp_path) as town:
        north, east = town.north, town.east
        ann, bea, carl = map(town.family, ("ann", "bea", "carl"))
        desk = desk_of(east.town, "ann")
        remember_sunny_days(east.records, "ann", (12, 14))
        for market, home in ((east, "ann"), (north, "bea"), (north, "carl")):
            await give_money(market, home, EURO)
        ann.post("/automatic", **LIMITS)
        await buy(town, carl, noon, "0.2", "11.9")
        await town.until(lambda: carl.trade(noon, stage="declined"))
        assert "Its present offer: 1 kWh · 12 ct/kWh" in ann.text()
        await buy(town, bea, noon, "0.8", "12")
        await buy(town, carl, noon, "0.2", "13")
        await town.until(lambda: bea.trade(noon, stage="held") and carl.trade(noon, stage="held"))

        # After a restart, the next offer has the rest of the daily amount, and the money of the first one.
        await town.stop()
        await town.until(lambda: ann.offers(from_s=hour(14), stage="published", energy_wh=300))
        assert await town.balance_nano("ann") == 0
        [seller] = east.hosting.agents_of(east.homes)
        [buyer] = north.hosting.agents_of([north.records.household("bea")])
        assert await traded_wh(seller, noon) == -1_000
        assert seller.private_changes
        assert await traded_wh(buyer, noon) == 0, "Bea shares, and has set no limits"
        assert not buyer.private_changes
        ann.post("/automatic/stop")
        assert "Automatic sales are off" in ann.text()

        await town.live_until(hour(13) + 60)
        await town.until(lambda: all(it.is_closed for it in (*desk.public_offers(), *desk.trades())))
        await town.until(lambda: all(it.trade(noon, is_declared=True) for it in (bea, carl)))
        assert len({each.payment.deal.payee for each in desk.trades() if each.paid}) == 1
        # Bea drew 440 Wh at 12 ct, and Carl more than the 200 Wh that he has bought at 13 ct.
        assert desk.purses().total_nano == EURO + 440 * 120_000 + 200 * 130_000
        assert len(desk.public_offers()) == 2

        rows = [f"{FIRST}T{at:02d}:00+01:00,AT1,0,{2 if at == 12 else 0}" for at in range(24)]
        (east.town.inbox / "day.csv").write_text("\n".join(["slot_start,home_id,load_kwh,pv_kwh", *rows]))
        await town.live_until(hour(24) + 60)
        for market in (north, east):
            await morning_after(market, FIRST)
        # Ann's utility pays 6 ct for the rest of her two kilowatt-hours.
        assert (await bill_of(east, "ann")).amount_nano == -(2_000 - 440 - 200) * 60_000


async def test_an_agent_at_home_waits_for_its_familys_purse_and_then_sells_by_itself(tmp_path):
    noon = hour(12)
    async with street(tmp_path) as town:
        north, portal, bea = town.north, town.family("carl"), town.family("bea")
        folder = HomeFolder.create(tmp_path / "home")
        with served(town.apps[0][1]) as url:
            settings = HomeSettings(portal=url)
            folder.put_settings(market_entry.pair(folder, settings, code_of(portal.browser)))
            assert market_entry.ask_for_mandate(folder, settings) == ""
            link = MarketLink(folder, folder.settings())
            process = HomeProcess(link, dry_run=False)
            trading, carl = process._trading, Family(unguarded_page(process._source()).test_client())
            town.beside = [link.ask_ledger, trading.step]
            try:
                await link.ask_ledger()
                await process._ask_portal()
                remember_sunny_days(link.store, "carl", (12,))
                for home in ("bea", "carl"):
                    await give_money(north, home, EURO)
                await trading.step()
                portal.post("/automatic", 422, **LIMITS)
                carl.post("/automatic", **LIMITS | {"lowest_ct": "15"})
                await town.until(lambda: carl.offers(waits_for="confirmation"))
                assert (
                    "Your agent is waiting, and cannot publish its offer yet. Your confirmation"
                    in carl.text()
                )
                assert await town.balance_nano("carl") == EURO
                portal.post("/purse", **hidden_fields(portal.post("/purse", 200)), password=PASSWORD)
                await buy(town, bea, noon, "0.6", "15")
                await town.until(lambda: carl.trade(noon, stage="held") and process._agent.private_changes)
                assert await traded_wh(process._agent, noon) == -600
            finally:
                await trading.close()
                await link.close()


async def test_an_agent_sells_in_a_peer_to_peer_market_at_the_price_that_it_expects_in_the_book(tmp_path):
    noon = hour(12)
    async with street(tmp_path, kind="peer-to-peer") as town:
        north, east = town.north, town.east
        ann, bea = map(town.family, ("ann", "bea"))
        east.records.choose_orders("ann", allowed=True)
        remember_sunny_days(east.records, "ann", (12,))
        for market, home in ((east, "ann"), (north, "bea")):
            await give_money(market, home, EURO)
        ann.post("/automatic", **LIMITS | {"lowest_ct": "7"})
        # Without earlier books, the agent expects the middle between 6 ct and 20 - 4 ct.
        await buy(town, bea, noon, "0.2", "10.9")
        await town.until(lambda: bea.trade(noon, stage="declined"))
        await buy(town, bea, noon, "0.8", "11")
        await town.until(lambda: bea.trade(noon, stage="held"))
        [buyer] = north.hosting.agents_of([north.records.household("bea")])
        assert await traded_wh(buyer, noon) == 800

        await town.live_until(hour(13) + 60)
        await town.until(lambda: ann.trade(noon, is_declared=True) and bea.trade(noon, is_declared=True))
        rows = [f"{FIRST}T{at:02d}:00+01:00,AT1,0,{2 if at == 12 else 0}" for at in range(24)]
        (east.town.inbox / "day.csv").write_text("\n".join(["slot_start,home_id,load_kwh,pv_kwh", *rows]))
        await town.live_until(hour(24) + 60)
        for market in (north, east):
            await morning_after(market, FIRST)
        # Bea drew 440 Wh, and Ann's utility pays 6 ct for the rest of her two kilowatt-hours.
        assert desk_of(east.town, "ann").purses().total_nano == EURO + 440 * 110_000
        assert (await bill_of(east, "ann")).amount_nano == -(2_000 - 440) * 60_000
        for family in (ann, bea):
            pages = walk(family.browser, family.browser.application, "en", ["/market/private"])
            assert not mentions_of_sharing(pages)
