"""Public offers from families' pages, over real hold nodes, a backbone and certified meters."""

import asyncio
import shutil
from contextlib import asynccontextmanager, suppress

import pytest
from axe_playwright_python.async_playwright import Axe
from playwright.async_api import async_playwright

from chaincode.api import Page
from chaincode.escrow.offers import PageOfOffers, PublicOffer
from chaincode.escrow.records import PurseRef, PurseView
from market.agents.private.codes import key_of
from market.service.key_replacement import replace_key
from market.service.private_trading import TradingFailed, desk_of
from market.service.views import keeping_views
from market.simulation.replay.holds import give_money
from tests.market.portal.browsers import PHONE, launch_options
from tests.market.portal.conftest import PASSWORD
from tests.market.service.private_street import hour, is_complete, kill_at_each_step, served, street
from tests.market.service.town import FIRST, bill_of, morning_after

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

EURO = 10**9


async def listed(market):
    asked = PageOfOffers(from_s=hour(0))
    return (await market.utility.evaluate("escrow:list_public_offers", asked, Page[PublicOffer])).items


async def money_in(market, public):
    asked = PurseRef(purse=public.offered.offer.purse, term=1)
    return (await market.utility.evaluate("escrow:read_purse", asked, PurseView)).balance_nano


async def update_read_models(town):
    for market in (town.north, town.east):
        async with keeping_views(market) as keeper:
            await keeper.caught_up()


@asynccontextmanager
async def phone_of(chromium, app, home):
    with served(app) as address:
        page = await chromium.new_page(**PHONE, base_url=address)
        page.set_default_timeout(60_000)
        await page.goto("/market/private")
        await page.get_by_label("Name").fill(home)
        await page.get_by_label("Password").fill(PASSWORD)
        await press(page, "button", "Sign in")
        yield page
        await page.close()


async def press(page, role, name):
    async with page.expect_navigation():
        await page.get_by_role(role, name=name, exact=role == "button").first.click()


async def ask_market(page, side, start_s, kwh, price_ct=""):
    await page.goto("/market")
    await page.get_by_label(side).check()
    await page.get_by_label("When").select_option(str(start_s))
    await page.get_by_label("Energy, kWh").fill(kwh)
    await page.get_by_label("Price, ct/kWh").fill(price_ct)
    await page.locator("#ways[aria-busy=false]").wait_for()


async def shown(page, path=None):
    """Return the text of a page, which must fit a phone."""
    if path:
        await page.goto(path)
    assert await page.evaluate("document.documentElement.scrollWidth") == 390
    return " ".join((await page.locator("main").inner_text()).split())


async def publish_and_withdraw(town, monkeypatch):
    """Let Ann's agent be killed at each step of an offer that she withdraws; return the offer."""
    east, ann, carl, later = town.east, town.family("ann"), town.family("carl"), hour(14)
    ann.post("/publish", start=later, minutes=60, energy_kwh="2", price_ct="15")
    await town.until(lambda: ann.offers(waits_for="money"))
    assert "your account needs €1.00 more for a purse" in ann.text()
    await give_money(east, "ann", EURO)
    seen = kill_at_each_step(monkeypatch)
    await town.stop()
    await town.until(lambda: ann.offers(stage="published"))
    [public] = await listed(east)
    assert ann.desk()["money"]["offers_nano"] == EURO
    assert "Move it to my account" not in ann.text()
    ann.post("/take-out")
    await town.until(lambda: not ann.desk()["money"]["is_taking_out"])
    assert await money_in(east, public) == EURO, "a withdrawal to her account would name her"

    form = f"/new?offer={public.offered.offer_id}"
    carl.post(form, energy_kwh="1", price_ct="10")
    await town.until(lambda: ann.trade(later, stage="your-turn"))
    ann.post(f"/offers/{ann.offers()[0]['offer_id']}/withdraw")
    desk = desk_of(east.town, "ann")
    await town.until(lambda: desk.public_offers()[0].is_closed and carl.trade(later, stage="declined"))
    assert "no longer available" in carl.post(form, 422, energy_kwh="1", price_ct="10").text
    assert await money_in(east, public) == 0
    assert await town.balance_nano("ann") == 0
    assert desk.purses().total_nano == EURO
    assert ann.desk()["money"]["offers_nano"] == 0
    steps = {"order", "fill", "publish_offer", "withdraw_offer", "commit", "hold", "withdraw"}
    assert steps <= {word for when, *words in seen if when == "after" for word in words}
    monkeypatch.undo()
    return public


async def test_a_trade_from_a_public_offer_reaches_the_bill_and_no_money_is_stranded(tmp_path, monkeypatch):
    noon = hour(12)
    async with street(tmp_path) as town, async_playwright() as playwright:
        north, east, ann, bea = town.north, town.east, town.family("ann"), town.family("bea")
        code, desk = ann.code(), desk_of(east.town, "ann")
        withdrawn = await publish_and_withdraw(town, monkeypatch)
        await give_money(north, "bea", EURO)
        await update_read_models(town)
        chromium = await playwright.chromium.launch(**launch_options())
        async with (
            phone_of(chromium, town.apps[1][1], "ann") as seller,
            phone_of(chromium, town.apps[0][1], "bea") as buyer,
        ):
            await ask_market(seller, "Sell", noon, "1", price_ct="10")
            await press(seller, "link", "Publish an offer")
            await press(seller, "button", "Publish the offer")
            assert "is uncertain: 6.1 to 11.0 ct/kWh. This trade is 1.0 ct/kWh worse" in await shown(seller)
            assert (await Axe().run(seller)).violations_count == 0
            await press(seller, "button", "Send it anyway")
            await town.until(lambda: ann.offers(from_s=noon, stage="published"))
            [public] = await listed(north)
            assert public.offered.offer.purse != withdrawn.offered.offer.purse
            assert len({public.negotiation_key, withdrawn.negotiation_key, key_of(code)}) == 3
            assert "Offer: 1 kWh" not in await shown(seller, "/market"), "it is her own"

            await ask_market(buyer, "Buy", noon, "0.8")
            assert "0.8 kWh at 14.8 ct/kWh" in await buyer.locator("[data-way=public-offer]").inner_text()
            await press(buyer, "link", "Buy")
            assert "you would probably pay 18.0 ct/kWh" in await shown(buyer)
            await press(buyer, "button", "Send the proposal")
            await town.until(lambda: ann.trade(noon, stage="your-turn"))
            await seller.goto("/market/trades")
            await press(seller, "link", "Reply")
            assert "This trade is 1.0 ct/kWh worse" in await shown(seller)
            await press(seller, "button", "Accept")
            await town.until(lambda: [each["unsold_wh"] for each in bea.desk()["on_offer"]] == [200])

            await town.live_until(hour(13) + 60)
            await town.until(lambda: is_complete(north) and is_complete(east))
            await town.until(lambda: all(each.is_closed for each in (*desk.public_offers(), *desk.trades())))
            assert await money_in(east, public) == 0
            assert desk.purses().total_nano == EURO + 440 * 100_000

            # Her folder is lost while a third offer runs; the wallet's secret follows from her agent's key.
            ann.post("/publish", start=hour(20), minutes=60, energy_kwh="1", price_ct="30")
            await town.until(lambda: ann.offers(from_s=hour(20), stage="published"))
            lost = (await listed(east))[-1]
            await town.stop()
            shutil.rmtree(desk.path)
            ann.code()
            await town.until(lambda: desk.purses().searched_ns)
            assert await money_in(east, lost) == 0
            assert await town.balance_nano("ann") == 0
            assert desk.purses().total_nano == EURO + 440 * 100_000

            rows = [f"{FIRST}T{at:02d}:00+01:00,AT1,0,{1 if at == 12 else 0}" for at in range(24)]
            (east.town.inbox / "day.csv").write_text("\n".join(["slot_start,home_id,load_kwh,pv_kwh", *rows]))
            await town.live_until(hour(24) + 60)
            for market in (north, east):
                await morning_after(market, FIRST)
            await update_read_models(town)
            # Bea drew 440 Wh. Ann's utility pays 6 ct for the rest of her kilowatt-hour.
            assert (await bill_of(east, "ann")).amount_nano == -(1_000 - 440) * 60_000
            assert (
                "Agreed €0.08 Held €0.08 Meter's receipt 0.44 kWh Payment €0.044 €0.036 stay with the buyer"
                in await shown(buyer, buyer.url)
            )
            assert (await Axe().run(buyer)).violations_count == 0
            await press(buyer, "link", "Your trades")
            assert await buyer.locator(".entry").count() == 1, "the trade and its declaration are one line"
            await press(buyer, "link", "Bill")
            details = await buyer.locator("main").text_content()  # with the closed sections
            assert "You bought 0.440 kWh in private. You have already paid €0.044" in " ".join(
                details.split()
            )
            await shown(seller, f"/money/day/{FIRST}")
            assert "You have already received €0.044" in await seller.locator("main").text_content()


async def test_an_offers_money_returns_after_a_new_key_and_after_its_purses_term(tmp_path, monkeypatch):
    monkeypatch.setattr("market.holds.duties.EVERY_S", 2)  # or else a new term takes a minute to open
    async with street(tmp_path) as town:
        north, families = town.north, {home: town.family(home) for home in ("bea", "carl")}
        bea, carl = (desk_of(north.town, home) for home in families)
        for home, family in families.items():
            await give_money(north, home, EURO)
            family.post("/publish", start=hour(14), minutes=60, energy_kwh="1", price_ct="15")
        await town.until(lambda: all(each.offers(stage="published") for each in families.values()))
        await town.stop()
        await replace_key(north.town, town.apps[0][0].ledger(), "bea")
        await town.until(lambda: bea.public_offers()[0].is_closed)
        [carls] = await listed(north)
        assert await town.balance_nano("bea") == EURO

        await town.stop()
        await town.clock.wait_until(hour(32 * 24))
        async with asyncio.timeout(180):
            while not all(each.is_closed for each in carl.public_offers()):  # or already forgotten
                with suppress(TradingFailed):  # until the hold nodes have opened the next term
                    await town.step()
                await asyncio.sleep(0.2)
        assert await money_in(north, carls) == 0
        await town.clock.wait_until(hour(32 * 24 + 2))  # he has left, so his agent empties the new purse
        await town.until(carl.is_settled)
        assert await town.balance_nano("carl") == EURO
