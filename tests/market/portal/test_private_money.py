"""Private trades and deposits on a family's pages, by the market's own bills.

On the first day Ann sells Bob 0.5 kWh at 18 ct and delivers half, and Bob sells Cleo 0.4 kWh at 15 ct. On the
second day Bob sells Cleo 0.4 kWh at a price that the hold node has not stored. Cleo has deposited 20.00.

In the first morning Dora and Finn sell to Emil and Gus at 18 ct. At 7:00 Dora feeds in too little, and at
8:00 Emil draws too little. At 9:00 Dora falls short again, but Finn has energy to spare.
"""

import asyncio
import csv
import dataclasses
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, closing
from datetime import timedelta
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Amount
from market.commands.market.deposits import book_deposit
from market.households.household import Household
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.negotiation.terms import Side
from market.portal.trading.private_trades import DeclaredTrade
from market.service.duties.bills import bill_day
from market.service.duties.opening import prepare
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.private_trading import desk_of
from market.service.schedule import events_of
from market.service.views import keeping_views
from market.storage.clock import ReplayClock
from market.storage.ledger import running_ledger
from market.tariffs.private_energy import PrivateSlot
from market.users.user_accounts import Role
from tests.market.billing.papers import read_pdf
from tests.market.portal.conftest import copy_of
from tests.market.portal.stored_trades import declared, paid_trade, text_of
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.service.town import FIRST, OPENS, make_town, start_s
from tests.releases.shell import ask, attempt

SECOND = FIRST + timedelta(days=1)
METERED_WH = {"ann": {10: -250}, "bob": {10: 500, 12: -400}, "cleo": {12: 400, 13: 10, 18: 10_000}}
METERED_WH |= {"dora": {7: -200, 8: -500, 9: -200}, "emil": {7: 500, 8: 100, 9: 500}}
METERED_WH |= {"finn": {7: -1_000, 8: -500, 9: -300}, "gus": {7: 1_000, 8: 500}}
SOLD_WH = {("dora", "emil"): {7: 500, 8: 500, 9: 500}, ("finn", "gus"): {7: 1_000, 8: 500}}


def hour(day, number):
    return range(start_s(day) + 3_600 * number, start_s(day) + 3_600 * (number + 1))


async def trade_and_bill(town):
    trades = [
        *declared("ann", "bob", hour(FIRST, 10), 500, 180_000),
        *declared("bob", "cleo", hour(FIRST, 12), 400, 150_000),
        *declared("bob", "cleo", hour(SECOND, 12), 400, None),
    ]
    for homes, sales in SOLD_WH.items():
        for at, energy_wh in sales.items():
            trades += declared(*homes, hour(FIRST, at), energy_wh, 180_000)
    readings = {
        home: Reading(net_wh=[own.get(at, 0) for at in range(24)], quality=[Quality.MEASURED] * 24)
        for home, own in METERED_WH.items()
    }
    clock = ReplayClock(start_s(OPENS) + 3_600)
    async with AsyncExitStack() as stack:
        endpoint = await stack.enter_async_context(running_ledger(town, clock))
        market = Market(town, stack.enter_context(closing(town.records())), endpoint, clock, SilentHouses())
        stack.push_async_callback(market.close)
        await prepare(market)
        keeper = await stack.enter_async_context(keeping_views(market))
        with patch("market.storage.ledger.endpoint_of", lambda _: endpoint):
            await asyncio.to_thread(book_deposit, town, "cleo", 2_500, "may", save=True)
            await asyncio.to_thread(book_deposit, town, "cleo", 500, "rest", save=True, pays_back=True)
            await asyncio.to_thread(book_deposit, town, "ann", 100, "by-hand-7", save=True)
        invoice_paid = Amount(party_id="town.bob", amount_nano=10**9, reference="invoice-1")
        await market.member("bank").submit("accounts:mint", invoice_paid)
        for day in (FIRST, SECOND):
            market.records.put_readings(start_s(day), readings, source=Source.METER)
            await market.clock.wait_until(start_s(day) + 25 * 3_600)
            await bill_day(market, start_s(day), trades)
        await market.clock.wait_until(start_s(SECOND) + 5 * 86_400)
        await market.member("bank").submit("accounts:mint", replace(invoice_paid, reference="invoice-2"))
        await keeper.caught_up()
        market.records.note(next(iter(events_of(town.settings, SECOND))), "done", "")


@pytest.fixture(scope="module")
def town(tmp_path_factory):
    homes = [Household(home=name, meter=name) for name in METERED_WH]
    town = make_town(tmp_path_factory.mktemp("private") / "town", homes)
    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        thread.submit(asyncio.run, trade_and_bill(town)).result()
    return town


@pytest.fixture
def portal(portal):
    return dataclasses.replace(portal, now_s=lambda: start_s(SECOND) + 6 * 86_400)


def test_the_bill_of_a_half_delivered_sale_has_its_price_and_why_some_is_taken_back(sign_in):
    browser = sign_in("ann")
    for text, line in (
        (text_of(browser, f"/money/day/{FIRST}"), "Sold in private 0.25 kWh at 18.0 ct · Paid already"),
        (read_pdf(browser.get(f"/money/day/{FIRST}.pdf").data), "sold in private, paid already at €0.18"),
    ):
        assert line in text
        assert "You sold 0.500 kWh in private. You have already received €0.09 in your purse." in text
        assert "so 0.250 kWh of it do not count. This bill takes back €0.045." in text
        assert "reversed" not in text
    text = text_of(browser, f"/money/day/{FIRST}")
    assert re.search(r"Private sale, taken back €0\.0[45] ", text)
    assert not re.search(r"€0\.00\b", text)
    # 9 ct from the purse, less 4.5 taken back and 0.5 for the missed half. Sharing with a need of twice as
    # much pays (3 * (13 + 20) / 2 + 13) / 4 = 15.625 ct a kWh.
    gain_nano = browser.get(f"/money/day/{FIRST}.json").json["trading_gain_nano"]
    assert gain_nano == (4 - 0.25 * 15.625) * 10**7
    assert "Trading and not trading come to about the same." in text


def test_a_purchase_has_its_price_in_json_and_csv_unless_the_market_does_not_know_it(sign_in):
    browser = sign_in("cleo")
    bill = browser.get(f"/money/day/{FIRST}.json").json
    [line] = [each for each in bill["lines"] if each["way"] == "private"]
    assert line["private_nano_per_wh"] == 150_000
    assert bill["private"]["paid_nano"] == 60_000_000
    assert bill["trading_gain_nano"] == 400 * (130_000 - 150_000)  # sharing would have cost 13 ct
    unknown = text_of(browser, f"/money/day/{SECOND}")
    assert "0.40 kWh bought in private, paid already at a price that your utility does not know" in unknown
    assert "trading" not in unknown.lower()
    rows = csv.DictReader(browser.get("/money/month/2024-06.csv").text.splitlines())
    assert [row["private_price_per_kwh"] for row in rows if row["kind"] == "private"] == ["0.1500", ""]


def test_the_estimated_saving_counts_what_purses_have_paid_where_that_is_known(sign_in):
    days = sign_in("cleo").get("/money/savings.json").json["months"][0]["days"]
    # The tariff asks 8 ct and 1.6 ct of VAT for what the purse has bought for 6 ct.
    assert [(each["trades_nano"], each["vat_nano"]) for each in days] == [(20_000_000, 16_000_000), (0, 0)]
    [day, _] = sign_in("ann").get("/money/savings.json").json["months"][0]["days"]
    assert (day["trades_nano"], day["vat_nano"]) == ((90 - 45 - 5 - 15) * 10**6, 0)


def test_a_trades_page_tells_what_was_delivered_once_the_bill_has_that_trade(sign_in, town):
    ann, bob = sign_in("ann"), sign_in("bob")
    text = text_of(ann, paid_trade(town, "ann", Side.SELLER, hour(FIRST, 10), 500))
    assert "You have got €0.09 for 0.5 kWh" in text
    assert "Delivered, on your bill 0.250 kWh Taken back on your bill €0.045" in text
    assert "You keep in the end €0.04 " in text
    listed = text_of(ann, "/market/trades")
    assert "Private sale you get + 4.5 ct 10:00 · 0.25 kWh to neighbours at 18.0 ct" in listed
    assert "Agreed: 10:00 · 0.50 kWh · 18.0 ct/kWh" in listed
    assert "Refunded on your bill €0.045" in text_of(
        bob, paid_trade(town, "bob", Side.BUYER, hour(FIRST, 10), 500)
    )
    for delivery, energy_wh in ((hour(FIRST, 11), 500), (hour(FIRST, 10), 300)):
        assert "Delivered," not in text_of(ann, paid_trade(town, "ann", Side.SELLER, delivery, energy_wh))


OWN_METER, OTHER_SIDE = "in all its trades together", "in proportion, whoever their"


@pytest.mark.parametrize(
    ("home", "at", "delivered_wh", "loss_ct_per_kwh", "reason"),
    [
        ("dora", 7, 200, 20 - 18, OWN_METER),  # the utility delivers in her place, at 20 ct
        ("emil", 7, 500 * 1_200 // 1_500, 0, OTHER_SIDE),  # more than his own seller has fed in
        ("gus", 7, 1_000 * 1_200 // 1_500, 0, OTHER_SIDE),  # although his own seller has fed in everything
        ("finn", 7, 1_000, 0, None),
        ("emil", 8, 100, 18, OWN_METER),  # the cap on gains cuts the refund of energy that he has not drawn
        ("finn", 8, 500 * 600 // 1_000, 0, OTHER_SIDE),
        ("dora", 9, 200, 0, OWN_METER),
        ("emil", 9, 500, 0, None),
    ],
)
def test_each_side_of_a_trade_is_told_its_own_amounts_and_their_reason(
    sign_in, town, home, at, delivered_wh, loss_ct_per_kwh, reason
):
    [(side, traded_wh)] = (
        (Side.SELLER if home == seller else Side.BUYER, sales[at])
        for (seller, buyer), sales in SOLD_WH.items()
        if home in (seller, buyer)
    )
    browser, rest_wh = sign_in(home), traded_wh - delivered_wh
    path = paid_trade(town, home, side, hour(FIRST, at), traded_wh)
    page, text = browser.get(f"{path}.json").json, text_of(browser, path)
    assert (page["delivered_wh"], page["returned_nano"]) == (delivered_wh, rest_wh * 180_000)
    assert [each for each in (OWN_METER, OTHER_SIDE) if each in text] == ([reason] if reason else [])
    assert (f" {rest_wh / 1_000:.3f} kWh" in text.partition("Delivered, on your bill")[2]) == bool(reason)
    loss = re.findall(r"Trade adjustment: charge €([\d.]+)", text)
    assert list(map(float, loss)) == ([rest_wh * loss_ct_per_kwh / 100_000] if loss_ct_per_kwh else [])


@pytest.mark.parametrize(
    ("home", "total_nano", "said"),
    [
        (
            "dora",  # she pays 20 ct for 300 Wh, gets 6 ct instead of 18 for 200 Wh, and returns 300 Wh
            1_000 * (300 * 200 + 200 * (180 - 60) + 300 * 180),
            "home fed in less .* 0.600 kWh .* your share is 0.200 kWh. This bill takes back €0.144",
        ),
        (
            "emil",  # he pays 20 ct instead of 18 for 100 Wh, and gets nothing for 400 Wh
            1_000 * 100 * (200 - 180),
            "home drew less .* 0.400 kWh .* your share is 0.100 kWh. This bill refunds €0.09",
        ),
        (
            "gus",
            1_000 * 200 * (200 - 180),
            "purse. Sellers fed in less .* 0.200 kWh. This bill refunds €0.036",
        ),
    ],
)
def test_a_bill_tells_a_homes_own_shortfall_from_its_share_of_the_other_sides(
    sign_in, home, total_nano, said
):
    browser = sign_in(home)
    assert browser.get(f"/money/day/{FIRST}.json").json["total_nano"] == total_nano
    assert re.search(said, text_of(browser, f"/money/day/{FIRST}"))


@pytest.mark.parametrize(
    ("delivered_wh", "on_bill", "on_page"),
    [
        (0, "Not delivered, price returned.", "Not delivered You have got €0.075"),
        (250, "Only 0.25 kWh delivered, price of the rest returned.", "Billed You have got €0.075"),
        (500, "Paid. Your bill leaves this energy out.", "Paid You have got €0.075"),
    ],
)
def test_a_sale_says_whether_it_was_delivered_and_has_one_amount(
    sign_in, town, portal, delivered_wh, on_bill, on_page
):
    ann, delivery = sign_in("ann"), hour(FIRST, 15)
    page = paid_trade(town, "ann", Side.SELLER, delivery, 500, price=150_000)
    sale = DeclaredTrade(from_s=delivery.start, until_s=delivery.stop, energy_wh=-500, is_complete=True)
    billed = PrivateSlot(delivery.start, -500, -delivered_wh, -75_000_000, (500 - delivered_wh) * 150_000)
    settings, trading = portal.town.settings, replace(portal.town.settings.trading, hold_node="node")
    with (
        patch("market.portal.trading.private_trades.declared_by", return_value=[sale]),
        patch("market.portal.trading.private_trades.private_slots_in", return_value=[billed]),
        patch("market.portal.trading.private_trades._list_offers", return_value=[]),
        patch.object(portal.town, "settings", replace(settings, trading=trading)),
    ):
        listed, text = text_of(ann, "/market/private"), text_of(ann, page)
    assert on_bill in listed
    assert f"You {'keep' if delivered_wh else 'pay'} in the end €{delivered_wh * 15 / 100_000:g}" in text
    assert on_page in text
    assert set(re.findall(r"€[\d.]+\d", text)) == {
        "€0.075",
        {0: "€0.00", 250: "€0.0375", 500: "€0.075"}[delivered_wh],
    }


def test_a_purchase_for_which_the_meter_has_counted_nothing_is_not_called_paid_or_sold(sign_in, town, portal):
    bob, delivery, desk = sign_in("bob"), hour(FIRST, 20), desk_of(town, "bob")
    page = paid_trade(town, "bob", Side.BUYER, delivery, 300)
    trade = desk.trade(page.rpartition("/")[2])
    desk.put(replace(trade, paid=replace(trade.paid, energy_wh=0, amount_nano=0), received_wh=0))
    unused = DeclaredTrade(from_s=delivery.start, until_s=delivery.stop, energy_wh=0, is_complete=True)
    settings, trading = portal.town.settings, replace(portal.town.settings.trading, hold_node="node")
    with (
        patch("market.portal.trading.private_trades.declared_by", return_value=[unused]),
        patch("market.portal.trading.private_trades._list_offers", return_value=[]),
        patch.object(portal.town, "settings", replace(settings, trading=trading)),
    ):
        listed, text = text_of(bob, "/market/trades"), text_of(bob, page)
    assert "Nothing paid The buyer's meter has counted no energy" in text
    assert "Nothing paid The buyer's meter has counted no energy" in listed
    assert "sold" not in listed


def test_deposits_stand_apart_on_the_statement(sign_in, town):
    browser = sign_in("cleo")
    found = browser.get("/money/account.json").json
    assert [(each["reference"], each["amount_cents"]) for each in found["deposits"]] == [
        ("may", 2_500),
        ("rest", -500),
    ]
    assert (found["balance_cents"], found["entries"]) == (0, [])
    assert 'href="/money/account"' in browser.get("/money").text
    text = text_of(browser, "/money/account")
    assert "never set off" in text
    assert "Available for private trades The ledger does not answer" in text
    account = text_of(browser, "/money").partition("Your account in the market")[2]
    assert "fixed charges €7.00 Your deposit €20.00" in account  # two days of 10 kWh at 35 ct, and 10 Wh
    assert re.search(r"Deposit paid back .* €5\.00 Deposit paid in .* €25\.00", account)
    assert "Deposit paid in" in text_of(sign_in("", Role.STAFF), "/office/accounts/cleo")
    for other in map(sign_in, ("ann", "bob")):  # an adjustment by hand and an invoice's payment
        assert other.get("/money/account.json").json["deposits"] == []
        assert "Deposit paid" not in text_of(other, "/money")


def test_commands_list_deposits_and_warn_without_the_read_model(town, sign_in, tmp_path):
    town = copy_of(town, tmp_path)
    (town.path / "customers.yaml").write_text(CUSTOMERS.replace(" bob:", " cleo:"))
    assert "deposits: 20.00, not in the balance" in attempt("market account", town.path, "cleo").stdout
    export = ask("market bookkeeping --month 2024-06 --to", tmp_path / "books", town.path)
    sums = [(each["item"], each["cents"]) for each in export["sums"] if each["check"] == "deposits"]
    assert sums[-1] == ("deposited at the end", 2_000)
    table = sign_in("", Role.STAFF).get("/office/bookkeeping/deposits.csv?month=2024-06").data
    assert table == (tmp_path / "books" / "2024-06-deposits.csv").read_bytes()
    assert table.decode("utf-8-sig").split()[:2] == ["day,home,reference,amount", "2024-06-01,cleo,may,25.00"]
    for file in town.path.glob("views.db*"):
        file.unlink()
    assert "deposits may be missing" in attempt("market bookkeeping --month 2024-06", town.path).stderr
