"""Private trades from families' pages, over real hold nodes, a backbone and certified meters."""

import asyncio
import csv
import shutil
from contextlib import aclosing, suppress
from datetime import date
from fractions import Fraction
from unittest.mock import patch

import pytest
from typer.testing import CliRunner

from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import OrderTerms
from chaincode.auction.records import Side as OrderSide
from chaincode.escrow.records import Series, SeriesRef
from market.agents.private.purses import AgentPurses
from market.agents.private.trade import PayeePurse
from market.agents.private.trader import PrivateTrader
from market.billing.invoicing.numbering import Gap, write_gap
from market.commands.market.main import app as market_commands
from market.holds.errors import NodeSilent
from market.holds.wallet import SECRET_FILE, Wallet
from market.home_app import market_entry
from market.home_app.folder import HomeFolder
from market.home_app.link import MarketLink
from market.home_app.page.app import unguarded_page
from market.home_app.run import HomeProcess
from market.home_app.settings import HomeSettings
from market.households.household import Household
from market.readings.meter_enrolment import certified_meter
from market.service.duties.private_trades import declared_trades
from market.service.key_replacement import replace_key
from market.service.meters.simulated import simulated_folder
from market.service.private_trading import HostedTraders, TradingFailed, desk_of
from market.simulation.replay.holds import give_money, play_neighbour, prepare_private_trades
from market.storage.folder import Town
from tests.market.portal.conftest import PASSWORD, hidden_fields
from tests.market.portal.paired_computer import code_of
from tests.market.portal.private_pages import auditor_of, check_settlement_names_no_meter, escrow_totals
from tests.market.service.duties.invoiced_month import CUSTOMERS, invoices_of
from tests.market.service.private_street import Family, hour, is_complete, kill_at_each_step, served, street
from tests.market.service.town import FIRST, bill_of, make_town, morning_after, opened
from wattloom.supervision import running

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

EURO, CENT = 10**9, 10**7


def drawn_wh(path, meter):
    """Return what a simulated home uses in each hour of the first day, from the file that it replays."""
    rows = csv.DictReader((path / "data" / "homes.csv").read_text().splitlines())
    own = (row for row in rows if row["home_id"] == meter and row["slot_start"].startswith(str(FIRST)))
    return [round(1_000 * float(row["load_kwh"])) for row in own]


async def test_homes_of_two_utilities_trade_through_restarts_and_are_billed_once(tmp_path, monkeypatch):
    noon = hour(12)
    async with street(tmp_path, own_servers=True) as town:
        north, east, bea, ann = town.north, town.east, town.family("bea"), town.family("ann")
        link = f"https://east.example/market/private/new?code={ann.code()}"
        bea.offer(link, noon, price_ct="10 ct", name="<Bea>")
        await town.until(lambda: ann.trade(noon, stage="your-turn", side="seller"))
        assert "calls itself &lt;Bea&gt;" in ann.page(noon)
        ann.answer(noon, "counter", energy_kwh="0,8", price_ct="12,5")
        await town.until(lambda: bea.trade(noon, stage="your-turn", price_nano_per_wh=125_000))
        assert "Sie kaufen 0,8 kWh zu 12,5 ct/kWh" in bea.page(noon, "de")
        bea.answer(noon)
        await town.until(lambda: bea.trade(noon, stage="agreed", waits_for="money"))
        assert "your account needs €1.00 more for a purse" in bea.page(noon)

        seen = kill_at_each_step(monkeypatch)
        with patch("market.storage.ledger.endpoint_of", lambda _: town.apps[0][0].ledger()):
            words = ["deposit", str(north.town.path), "bea", "3,00", "--reference", "march"]
            tried = [
                await asyncio.to_thread(CliRunner().invoke, market_commands, words + more)
                for more in ([], ["--write"], ["--write"])
            ]
        assert [each.exit_code != 0 for each in tried] == [False, False, True], "it is booked once"
        with north.records.change_log() as log:
            [entry] = [each for each in log.entries(home="bea") if each.subject == "deposit"]
        assert entry.by.way == "command"
        assert [each.after for each in entry.fields] == ["3.00", "march"]
        await town.stop()
        await town.until(lambda: bea.trade(noon, stage="held") and ann.trade(noon, stage="held"))
        bea.answer(noon, "end", status=422)
        money = bea.desk()["money"]
        assert (money["balance_nano"], money["purses_nano"], money["held_nano"]) == (
            2 * EURO,
            EURO,
            10 * CENT,
        )
        auditor = auditor_of(town)
        assert escrow_totals(auditor) == {"held": (1, 800 * 125_000)}
        await town.servers.restart()  # while the money is held
        await town.live_until(hour(13) + 60)
        await town.until(lambda: bea.trade(noon, is_declared=True) and ann.trade(noon, is_declared=True))
        used_wh = drawn_wh(tmp_path, "h1")
        assert used_wh[12] == 440
        for each in (bea, ann):
            assert each.trade(noon, stage="paid", received_wh=440, paid_nano=55_000_000)
            each.post("/take-out")
        await town.until(lambda: not any(each.desk()["money"]["is_taking_out"] for each in (bea, ann)))
        assert [each.desk()["money"]["purses_nano"] for each in (bea, ann)] == [0, 0]
        assert [await town.balance_nano(each) for each in ("bea", "ann")] == [2_945_000_000, 55_000_000]
        assert escrow_totals(auditor) == {"paid": (1, 440 * 125_000), "withdrawn": (2, EURO)}
        check_settlement_names_no_meter(town, auditor, "bea")
        steps = {
            "order",
            "fill",
            "commit",
            "hold",
            "announce",
            "receipt",
            "settle",
            "withdraw",
            "north",
            "east",
        }
        assert steps <= {word for when, *words in seen if when == "after" for word in words}
        assert town.restarts > 30
        assert town.servers.starts > 4
        monkeypatch.undo()

        await town.until(lambda: is_complete(north) and is_complete(east))
        rows = [f"{FIRST}T{at:02d}:00+01:00,AT1,0,{1 if at == 12 else 0}" for at in range(24)]
        (east.town.inbox / "day.csv").write_text("\n".join(["slot_start,home_id,load_kwh,pv_kwh", *rows]))
        await town.live_until(hour(24) + 60)
        write_gap(north.town.invoices, Gap())  # a restored market still counts what its ledger has paid
        for market in (north, east):
            await morning_after(market, FIRST)
        # Bea pays 20 ct, 35 ct in the evening, and for the private energy the fee of 4 ct alone.
        cents = [4 if at == 12 else 35 if 16 <= at < 21 else 20 for at in range(24)]
        bea_nano = sum(wh * each * 10_000 for wh, each in zip(used_wh, cents, strict=True))
        ann_nano = -(1_000 - 440) * 6 * 10_000
        assert [(await bill_of(north, "bea")).amount_nano, (await bill_of(east, "ann")).amount_nano] == [
            bea_nano,
            ann_nano,
        ]

        (north.town.path / "customers.yaml").write_text(
            CUSTOMERS.replace(" ann:", " bea:").replace(" bob:", " carl:") + "  ann: {name: Ann North}\n"
        )
        (east.town.path / "customers.yaml").write_text(CUSTOMERS)
        [to_bea], [to_ann] = [
            [each for each in (await invoices_of(market, date(2024, 7, 5)))[1] if each.home == home]
            for market, home in ((north, "bea"), (east, "ann"))
        ]
        net, vat = (round(Fraction(bea_nano * percent, 100 * CENT)) for percent in (100, 20))
        assert (to_bea.payment.due_cents, to_bea.payment.ledger_nano) == (net + vat, bea_nano)
        assert (to_ann.payment.due_cents, to_ann.payment.ledger_nano) == (-3, ann_nano)
        # Each utility knows the price from its own home's declaration.
        assert [each.invoice.private.purses_nano for each in (to_bea, to_ann)] == [55_000_000, -55_000_000]
        # Once the bank has moved that, the accounts hold the deposit and the private trade, and nothing else.
        assert await town.balance_nano("bea") + to_bea.payment.ledger_nano == 3 * EURO - 55_000_000
        assert await town.balance_nano("ann") == 55_000_000


async def test_the_page_says_why_not_and_neither_expiry_nor_an_old_backup_loses_money(tmp_path):
    async with street(tmp_path) as town:
        north, bea, ann, carl = town.north, town.family("bea"), town.family("ann"), town.family("carl")
        for _ in range(12):
            led_to = carl.post("/code").location
        assert "You have made many codes" in carl.browser.get(led_to).text
        code = bea.code()
        for wrong, said in (
            ({"code": code[:-3], "side": "sell"}, "not a neighbour&#39;s code"),
            ({"price_ct": "0.20"}, "in cents, from 1 to 500"),
            ({"energy_kwh": "many"}, "Give the energy in kWh"),
            ({"energy_kwh": "15"}, "more than your connection carries"),
            ({"energy_kwh": "9"}, "at most €1.00"),
            ({"start": hour(7)}, "a time that has not begun"),
            ({"start": hour(23), "minutes": 120}, "no private trades here at this time"),
            ({"minutes": 15}, "Choose whole hours"),
        ):
            assert said in ann.offer(**{"code": code, "start": hour(9), "status": 422} | wrong).text
        with patch("market.portal.home.custody.has_mandate", return_value=False):
            assert "key is revoked" in ann.offer(code, hour(9), status=422).text
        assert "A certified meter is missing" in ann.text("/new")
        assert "A certified meter is missing" not in bea.text()
        assert "Your utility keeps the keys and the wallet" in bea.text()

        assert ann.offer(code, hour(9), status=422).text.count("A certified meter is missing") == 1
        assert ann.desk()["trades"] == []
        # A meter may fail after the offer, so the agent checks again before it has money held.
        with patch("market.portal.trading.desk_wording.meter_sentence", return_value=""):
            for _ in range(2):
                ann.offer(code, hour(9), nonce="ab" * 8)
        assert [each["waits_for"] for each in ann.desk()["trades"]] == ["contact"]
        async with running(play_neighbour(north, "bea", price_nano_per_wh=120_000)):
            await town.until(lambda: ann.trade(hour(9), stage="agreed", waits_for="meter"))
            assert carl.browser.get(f"/market/private/trades/{'ab' * 8}").status_code == 404
            await give_money(north, "carl", EURO)
            for at in (10, 11):
                carl.offer(code, hour(at))
            await town.until(lambda: all(carl.trade(hour(at), stage="held") for at in (10, 11)))
        assert await town.balance_nano("carl") == 0, "one purse pays for both"

        await town.live_until(hour(11) + 60)
        await town.until(
            lambda: carl.trade(hour(10), is_declared=True) and bea.trade(hour(10), is_declared=True)
        )
        assert ann.trade(hour(9), stage="expired", waits_for="meter")
        assert "A certified meter that can sign" in ann.page(hour(9))
        paid_nano = drawn_wh(tmp_path, "h2")[10] * 120_000

        await town.stop()  # for three days, and Bea's folder is as before her first trade
        shutil.rmtree(desk_of(north.town, "bea").path)
        bea.code()
        before_nano = await town.balance_nano("bea")
        await town.clock.wait_until(hour(80))
        await town.until(lambda: carl.trade(hour(11), stage="expired"))
        assert "Nothing is paid" in carl.page(hour(11))
        await town.clock.wait_until(hour(82))  # they have left, so the agents empty the purses
        await town.until(
            lambda: not any(desk_of(north.town, each).purses().total_nano for each in ("bea", "carl"))
        )
        assert await town.balance_nano("carl") == EURO - paid_nano
        assert await town.balance_nano("bea") == before_nano + paid_nano


async def test_purses_that_are_charged_again_after_a_restore_are_found_also_if_their_key_is_lost(tmp_path):
    async with street(tmp_path) as town:
        north, desk = town.north, desk_of(town.north.town, "carl")
        town.family("carl").code()
        await town.until(lambda: desk.purses().searched_ns)
        secret = bytes.fromhex((desk.path / "wallet" / SECRET_FILE).read_text())
        Wallet.create(tmp_path / "lost", secret=secret)
        asked = SeriesRef(organisation="north", term=1, amount_nano=EURO)
        series = await north.utility.evaluate("escrow:read_series", asked, Series)
        await give_money(north, "carl", EURO)
        with Wallet(tmp_path / "lost", chain_id=north.settings.chain_id, organisation="north") as lost:
            await north.member("carl").submit("escrow:order_purses", lost.order(series, 1))
        await anext(north.utility.events(1, contract="escrow", name="order_signed"))
        await town.clock.wait_until(hour(10))
        assert await town.until(lambda: desk.purses().total_nano) == EURO

        bea, code = town.family("bea"), desk.code()
        await give_money(north, "bea", EURO)
        async with running(play_neighbour(north, "carl", price_nano_per_wh=120_000)):
            bea.offer(code, hour(12))
            await town.until(lambda: bea.trade(hour(12), stage="held"))
        await town.stop()  # the backup has neither Bea's folder nor the key of its wallet
        shutil.rmtree((desk := desk_of(north.town, "bea")).path)
        await replace_key(north.town, town.apps[0][0].ledger(), "bea")
        write_gap(north.town.invoices, Gap())
        await town.step()
        assert desk.is_used
        assert await town.until(lambda: desk.purses().total_nano) == 12 * CENT, "that much is still held"
        assert await town.balance_nano("bea") == 88 * CENT


async def test_a_replaced_key_opens_no_later_purse_and_its_own_are_emptied(tmp_path):
    async with street(tmp_path) as town:
        north, bea, carl = town.north, town.family("bea"), town.family("carl")
        code, desks = bea.code(), [desk_of(north.town, each) for each in ("bea", "carl")]
        await give_money(north, "carl", 2 * EURO)
        async with running(play_neighbour(north, "bea", price_nano_per_wh=120_000)):
            carl.offer(code, hour(9))
            await town.until(lambda: carl.trade(hour(9), stage="held") and bea.trade(hour(9), stage="held"))
            await town.stop()
            for home in ("bea", "carl"):
                await replace_key(north.town, town.apps[0][0].ledger(), home)
            carl.offer(code, hour(14))
            await town.until(lambda: carl.trade(hour(14), stage="held"))
        later = desks[1].trades()[0].payment
        for desk, purse in zip(desks, (later.deal.payee, later.held.commitment.purse), strict=True):
            with Wallet(desk.path / "wallet", chain_id=north.settings.chain_id, organisation="north") as old:
                assert not old.owns(purse)

        await town.live_until(hour(10) + 60)
        await town.until(lambda: all(each.trade(hour(9), is_declared=True) for each in (bea, carl)))
        await town.clock.wait_until(hour(12))
        await town.until(lambda: [each.purses().total_nano for each in desks] == [0, EURO])
        paid_nano = drawn_wh(tmp_path, "h2")[9] * 120_000
        assert [await town.balance_nano(each) for each in ("bea", "carl")] == [paid_nano, EURO - paid_nano]


async def test_a_seller_whose_purses_are_of_no_open_term_makes_its_buyer_order_none(tmp_path):
    async with street(tmp_path) as town:
        north, bea, carl, noon = town.north, town.family("bea"), town.family("carl"), hour(12)
        await give_money(north, "carl", 5 * EURO)
        carl.offer(bea.code(), noon)
        await town.until(lambda: bea.trade(noon, stage="your-turn"))
        unopened = [PayeePurse(term=2, purse=f"north.{'a' * 64}")]
        with patch.object(AgentPurses, "open_payees", return_value=unopened):
            bea.answer(noon)
            await town.until(lambda: desk_of(north.town, "carl").trades()[0].payees)
            await town.step()
        assert carl.trade(noon, stage="agreed", waits_for="neighbour")
        assert await town.balance_nano("carl") == 5 * EURO


async def test_a_seller_that_hides_its_sale_cannot_make_its_buyer_pay_twice(tmp_path, monkeypatch):
    announce, declare = AgentPurses.announce, AgentPurses.declare

    async def only_the_later(purses, payment):
        if payment.deal.starts_at_s == hour(10):
            await announce(purses, payment)

    async def only_purchases(purses, payment):
        if not purses.wallet.owns(payment.deal.payee):
            await declare(purses, payment)

    monkeypatch.setattr(AgentPurses, "announce", only_the_later)
    monkeypatch.setattr(AgentPurses, "declare", only_purchases)
    async with street(tmp_path) as town:
        north, bea, carl = town.north, town.family("bea"), town.family("carl")
        await give_money(north, "carl", EURO)
        async with running(play_neighbour(north, "bea", price_nano_per_wh=120_000)):
            code = bea.code()
            for at in (9, 10):
                carl.offer(code, hour(at))
            await town.until(lambda: all(carl.trade(hour(at), stage="held") for at in (9, 10)))
        await town.live_until(hour(11) + 60)
        await town.until(lambda: carl.trade(hour(10), is_declared=True))
        assert carl.trade(hour(9), stage="held", waits_for="announcement")
        assert "has not announced the sale" in carl.page(hour(9))
        with declared_trades(north.town) as declared:
            billed = [(each.party_id, each.energy_wh) for each in declared.list_complete()]
        used_wh = drawn_wh(tmp_path, "h2")[10]
        assert billed == [("north.bea", -used_wh), ("north.carl", used_wh)]


async def test_a_page_sells_no_more_at_a_time_than_the_hold_node_lets_the_home_declare(tmp_path):
    async with street(tmp_path) as town:
        bea, carl, noon = town.family("bea"), town.family("carl"), hour(12)
        code, sale = carl.code(), {"side": "sell", "price_ct": "1"}
        bea.offer(code, noon, energy_kwh="16", minutes=120, **sale)  # 8 of its 14 kW
        assert "With your other sales" in bea.offer(code, hour(13), 422, energy_kwh="7", **sale).text
        bea.offer(code, hour(14), energy_kwh="14", **sale)
        carl.offer(bea.code(), hour(13), energy_kwh="7", price_ct="1")
        await town.until(lambda: bea.trade(hour(13), stage="your-turn"))
        bea.answer(hour(13), status=422)
        bea.answer(hour(13), "counter", 422, energy_kwh="6,5", price_ct="1")
        bea.answer(noon, "end")
        asked = {"energy_kwh": "14", "price_ct": "1", "answers": bea.trade(hour(13))["answers"]}
        for _ in range(2):  # a form that is sent twice does not count against itself
            bea.answer(hour(13), "counter", **asked)


async def test_one_homes_fault_hides_no_other_homes(tmp_path):
    async with street(tmp_path) as town:
        for home in ("bea", "carl"):
            town.family(home).code()
            (desk_of(town.north.town, home).path / "trades" / "damaged.json").write_text("{")
        with pytest.raises(TradingFailed, match=r"bea: .*is damaged.*; trades of carl fail too"):
            await town.step()


async def test_an_agent_at_home_buys_with_its_own_wallet_once_the_family_confirms_the_purse(tmp_path):
    async with street(tmp_path) as town:
        north, portal, ann, noon = town.north, town.family("carl"), town.family("ann"), hour(12)
        folder, household = HomeFolder.create(tmp_path / "home"), north.records.household("carl")
        with served(town.apps[0][1]) as url:
            lfdi = certified_meter(north.records, household).lfdi
            settings = HomeSettings(portal=url, meter_folder=str(simulated_folder(north.town, lfdi)))
            folder.put_settings(market_entry.pair(folder, settings, code_of(portal.browser)))
            assert market_entry.ask_for_mandate(folder, settings) == ""
            link = MarketLink(folder, folder.settings())
            process = HomeProcess(link, dry_run=False)
            trading, carl = process._trading, Family(unguarded_page(process._source()).test_client())
            town.beside = [link.ask_ledger, trading.step]
            try:
                await link.ask_ledger()
                await process._ask_portal()
                ask = OrderTerms(side=OrderSide.SELL, energy_wh=300, price_nano_per_wh=190_000)
                order = PlaceOrder(market_id=north.settings.market_id, slot_start_s=hour(10), terms=ask)
                await north.member("carl").submit("auction:place_order", order)
                await trading.step()
                assert trading.site().exposures()[hour(10)].selling_wh == 300
                await give_money(north, "carl", EURO)
                assert "Make private trades on its page" in portal.text("/new")
                portal.offer(ann.code(), noon, status=422)
                assert "Your keys and your wallet stay on this computer" in carl.text()
                assert "Your expected surplus" in carl.text("/new")
                ann.offer(carl.code(), noon, side="sell")
                await town.until(lambda: carl.trade(noon, stage="your-turn", side="buyer"))
                carl.answer(noon)
                await town.until(lambda: carl.trade(noon, waits_for="confirmation"))
                assert await town.balance_nano("carl") == EURO
                assert "needs a purse of €1.00" in portal.text()
                asked = hidden_fields(portal.post("/purse", 200))
                portal.post("/purse", 422, **asked | {"order": "00", "password": PASSWORD})
                portal.post("/purse", **asked, password=PASSWORD)
                await trading.close()
                await town.until(lambda: carl.trade(noon, stage="held"))
                await town.live_until(hour(13) + 60)
                north.meters._started.simulated.read_slots(lfdi, household, FIRST)
                await town.until(lambda: carl.trade(noon, is_declared=True) and is_complete(north))
                assert carl.trade(noon, paid_nano=drawn_wh(tmp_path, "h2")[12] * 120_000)

                await give_money(north, "carl", EURO, reference="offer")
                assert "What you get without a trade is uncertain" in carl.text("/publish")
                carl.post("/publish", start=hour(15), minutes=60, energy_kwh="1", price_ct="15")
                await town.until(lambda: carl.offers(waits_for="confirmation"))
                portal.post("/purse", **hidden_fields(portal.post("/purse", 200)), password=PASSWORD)
                await town.until(lambda: ann.desk()["on_offer"])
            finally:
                await trading.close()
                await link.close()
        assert "Your bill leaves this energy out" in portal.text()
        assert (folder.path / "private" / "wallet" / "wallet.key").exists()
        assert {each.name for each in desk_of(north.town, "carl").path.rglob("*.*")} == {"desk.lock"}


async def test_many_wallets_that_search_at_once_all_finish_within_the_nodes_rate_limit(tmp_path, monkeypatch):
    homes = [Household(home=f"home{number}", meter=f"AT{number}") for number in range(12)]
    prepare_private_trades([town := make_town(tmp_path / "town", homes)])
    calls_left, searched = 500, set()

    async def search_six_terms(trader, _):
        nonlocal calls_left
        for _ in range(120):
            await asyncio.sleep(0)
            if not calls_left:
                raise NodeSilent("rate limit exceeded")
            calls_left -= 1
        searched.add(trader)
        trader._tidied_s = trader.home.now_s()

    monkeypatch.setattr(PrivateTrader, "_tidy", search_six_terms)
    for each in homes:
        (desk := desk_of(town, each.home)).new_code()
        desk.end_code()
    async with opened(Town(town.path)) as market, aclosing(HostedTraders(market)) as traders:
        for _ in range(8):
            with suppress(TradingFailed):
                await traders.step()
            await market.clock.wait_until(int(market.clock.seconds()) + 60)
            calls_left = 500
    assert len(searched) == len(homes)
