"""East's home buys in north's order books; all money is checked against `two_utilities.py`."""

import asyncio
import json
from contextlib import AsyncExitStack, closing
from datetime import date, timedelta
from fractions import Fraction
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from chaincode.accounts.records import Debt, PageOfOrganisations
from chaincode.api import Page
from chaincode.auction.messages import PlaceOffer, PlaceOrder, RequestEnergy
from chaincode.auction.records import OrderTerms, Request, Side
from market.agents.forecast.sharing_prices import SharingEstimate
from market.commands.market import utilities
from market.commands.market.showing import _debts
from market.read_model.views import Views
from market.service.duties.orders import place_orders
from market.service.duties.registration import gather
from market.service.duties.settlement_mode import with_gain_cap
from market.service.views import keeping_views, open_views
from market.users.user_accounts import Role
from network.client import Refused
from tests.calculations import two_utilities as by_hand
from tests.calculations.two_utilities import Deal, Prices, cents
from tests.market.portal.conftest import hidden_fields
from tests.market.service.duties.invoiced_month import CUSTOMERS, invoices_of
from tests.market.service.town import FIRST, morning_after, start_s
from tests.market.service.two_markets import endpoint_at, paid_nano, signed_in, two_markets
from wattloom.cli import app

pytestmark = pytest.mark.long

NORTH, EAST = Prices(utility=30, feed_in=7, fee=3), Prices(utility=20, feed_in=6, fee="4.5")
DEAL = Deal(kwh=2, price=13)
METERS = {10: ("2.5", "3"), 11: ("0.5", "2"), 12: ("2", "0.25")}
"""What the buyer draws and the seller feeds in, kWh, in the hours of a deal: kept, missed by each."""

TARIFF = """
name: Test
source: none
currency: EUR
time_zone: "+01:00"
valid_from: 2024-01-01
vat_percent: 0
charges:
  - {{name: Energy, part: energy, energy_from: utility, cents_per_kwh: {}}}
  - {{name: Grid, part: grid, energy_from: any, cents_per_kwh: {}}}
feed_in:
  - {{cents_per_kwh: {}}}
"""
SLOTS = [by_hand.slot(buyer=EAST, seller=NORTH, deal=DEAL, drawn=a, fed=b) for a, b in METERS.values()]
BUYER_PAYS, SELLER_PAYS, MISSED = map(sum, zip(*SLOTS, strict=True))
DEBT = by_hand.debt([DEAL] * len(METERS), MISSED)


async def order(market, hour, side, price_cents):
    """Order the deal's energy; return the code of a refusal."""
    terms = OrderTerms(side=side, energy_wh=int(DEAL.kwh * 1_000), price_nano_per_wh=int(price_cents * 10**4))
    placed = PlaceOrder(market_id="north", slot_start_s=start_s(FIRST) + hour * 3_600, terms=terms)
    try:
        await market.agent("ann").submit("auction:place_order", placed)
    except Refused as refusal:
        return refusal.code
    return None


async def request(buyer, seller, at_s):
    """Make the deal by a request and an offer."""
    energy_wh, price = int(DEAL.kwh * 1_000), int(DEAL.price * 10**4)
    need = RequestEnergy(market_id="north", start_s=at_s, duration_s=3_600, need_wh=energy_wh)
    asked = (await buyer.agent("ann").submit("auction:request_energy", need, Request)).result
    offer = PlaceOffer(
        market_id="north",
        slot_start_s=at_s,
        request_id=asked.request_id,
        energy_wh=energy_wh,
        price_nano_per_wh=price,
    )
    await seller.agent("ann").submit("auction:place_offer", offer)
    await buyer.clock.wait_until(asked.until_s + 2)


def write_meter(market, kwh):
    rows = [f"{FIRST}T{hour:02d}:00+01:00,AT1,{kwh.get(hour, '0,0')},L1" for hour in range(24)]
    (market.town.inbox / "day.csv").write_text(
        "\n".join(["slot_start,home_id,load_kwh,pv_kwh,status", *rows])
    )


async def live_the_day(stack, path):
    tariffs = [TARIFF.format(*map(float, (each.top, each.fee, each.feed_in))) for each in (NORTH, EAST)]
    north, east = await stack.enter_async_context(two_markets(path, tariffs, since=FIRST, until=FIRST))
    seen = SimpleNamespace(north=north, east=east)
    seen.bids = [await order(east, 20, Side.BUY, price) for price in (22.75, 20, 6.5)]
    await gather(east, FIRST)
    seen.notes, settings = [], east.settings
    for hour, change in enumerate(
        ({"slot_minutes": 15}, {"time_zone": "+02:00"}, {"trading": replace(settings.trading, market="nort")})
    ):
        east.settings = replace(settings, **change)
        wanted = start_s(FIRST) + (hour + 2) * 3_600, {"ann": 100}
        seen.notes.append(str((await place_orders(east, *wanted, due_s=int(east.clock.seconds()))).note))
    east.settings = settings
    *by_order, by_request = METERS
    await request(east, north, start_s(FIRST) + by_request * 3_600)
    for hour in by_order:
        assert await order(north, hour, Side.SELL, DEAL.price) is None
        assert await order(east, hour, Side.BUY, DEAL.price + EAST.fee) is None
    for hour in (*METERS, 20):
        for before_s in (3_599, 3_598):
            await east.clock.wait_until(start_s(FIRST) + hour * 3_600 - before_s)
    write_meter(north, {hour: f"0,{fed}" for hour, (_, fed) in METERS.items()})
    write_meter(east, {hour: f"{drawn},0" for hour, (drawn, _) in METERS.items()})
    for day in (FIRST, FIRST + timedelta(days=1)):  # the second morning corrects for the other's misses
        for market in (east, north):
            await morning_after(market, day)
    for market in (north, east):
        async with keeping_views(market) as keeper:
            await keeper.caught_up()
    return seen


@pytest.fixture(scope="module")
def valley(tmp_path_factory):
    """Both markets after the day's bills; `run` awaits a call of theirs."""
    with asyncio.Runner() as runner:
        stack = AsyncExitStack()
        try:
            seen = runner.run(live_the_day(stack, tmp_path_factory.mktemp("valley")))
            seen.run = runner.run
            yield seen
        finally:
            runner.run(stack.aclose())


def command(name, market, *options):
    return CliRunner().invoke(app, ["market", name, str(market.town.path), *options])


def owed_by_east(valley):
    asked = valley.east.utility.evaluate("accounts:list_debts", PageOfOrganisations(), Page[Debt])
    [debt] = valley.run(asked).items
    return cents(debt.amount_nano)


def test_the_buyer_pays_its_own_utilitys_fee_once_and_only_on_delivered_energy(valley):
    paid = [cents(valley.run(paid_nano(each))) for each in (valley.east, valley.north)]
    assert paid == [BUYER_PAYS, SELLER_PAYS]
    assert owed_by_east(valley) == sum(DEBT.values())


def test_a_bid_is_bounded_by_the_tariff_of_the_homes_own_utility(valley):
    assert valley.bids == ["PRICE_OUT_OF_BOUNDS", None, None]


def test_each_utilitys_read_model_has_the_trades_of_its_homes(valley):
    for market, traded_wh, cost in ((valley.east, 6_000, BUYER_PAYS), (valley.north, -6_000, SELLER_PAYS)):
        [line] = json.loads(command("bills", market, "--month", "2024-06", "--json").stdout)
        assert line["traded_wh"] == traded_wh
        assert cents(line["trades_nano"] + line["rest_nano"]) == cost
        with closing(open_views(market.town)) as database:
            books = Views(database).books(start_s(FIRST), start_s(FIRST) + 12 * 3_600)
        assert [(each.market_id, each.volume_wh) for each in books] == [("north", 2_000)] * 2


def test_agents_order_nothing_in_books_with_other_slots_or_days_and_the_journal_says_why(valley):
    for note, setting in zip(valley.notes, ("slot_minutes = 60", "time_zone", "trading.market"), strict=True):
        assert note.startswith("no orders: ")
        assert setting in note


async def test_agents_order_nothing_while_only_one_utility_caps_gains_and_the_journal_says_why(tmp_path):
    tariffs = [TARIFF.format(*map(float, (each.top, each.fee, each.feed_in))) for each in (NORTH, EAST)]

    async def north_alone(market, period):
        return await with_gain_cap(market, period) if market.settings.organisation == "north" else period

    with patch("market.service.duties.opening.with_gain_cap", north_alone):
        async with two_markets(tmp_path, tariffs, since=FIRST, until=FIRST) as (_, east):
            assert await order(east, 20, Side.BUY, 20) == "FORBIDDEN"
            done = await place_orders(east, start_s(FIRST), {"ann": 100}, due_s=int(east.clock.seconds()))
    assert "only north caps gains on that day; east must upgrade its market" in str(done.note)


async def test_homes_cannot_order_in_books_of_another_currency_and_the_journal_says_why(tmp_path):
    north, east = (TARIFF.format(*map(float, (each.top, each.fee, each.feed_in))) for each in (NORTH, EAST))
    async with two_markets(tmp_path, [north, east.replace("EUR", "CHF")], since=FIRST, until=FIRST) as (
        _,
        east,
    ):
        assert await order(east, 20, Side.BUY, 20) == "FORBIDDEN"
        done = await place_orders(east, start_s(FIRST), {"ann": 100}, due_s=int(east.clock.seconds()))
    assert "the order books of north are in EUR, and this market bills in CHF" in str(done.note)


def test_a_guests_form_suggests_a_price_within_its_own_tariff_and_with_its_own_fee(valley):
    records = valley.east.records
    records.change_household("ann", until=None)
    wide = SharingEstimate(sell_nano_per_wh=60_000, buy_nano_per_wh=200_000, fee_nano_per_wh=45_000, days=1)
    without_sharing = patch(
        "market.portal.trading.books.sharing_estimates", lambda _, starts, _home: dict.fromkeys(starts, wide)
    )
    with signed_in(valley.east, Role.HOME) as browser, without_sharing:
        book = browser.get("/market/orders.json").json["books"][0]
        start, sold = 10 * (NORTH.utility + NORTH.feed_in) / 2, len(METERS) * DEAL.kwh
        mean = (start + sold * DEAL.price) / (10 + sold)
        assert mean > EAST.top
        assert book["suggested"] == {
            "ledger_nano_per_wh": mean * 10**4,
            "sold_wh": sold * 1_000,
            "sell_nano_per_wh": DEAL.price * 10**4,
            "buy_nano_per_wh": (DEAL.price + EAST.utility - EAST.top) * 10**4,
            "same_time_wh": DEAL.kwh * 1_000,
            "last_day_wh": 0,
            "follows_sharing": False,
            "usual_nano_per_wh": DEAL.price * 10**4,
        }
        with (  # without earlier books, the ledger's suggestion counts
            patch("market.portal.trading.books.same_time_books", return_value=[]),
            patch("market.portal.trading.books.cleared_books", return_value=[]),
        ):
            limited = browser.get("/market/orders.json").json["books"][0]["suggested"]
        assert limited["sell_nano_per_wh"] == EAST.top * 10**4
        assert limited["buy_nano_per_wh"] == EAST.utility * 10**4
        with patch("market.portal.trading.gains.sharing_during", return_value=wide):
            page = browser.get(f"/market?side=buy&slot={book['slot_start_s']}").text
        assert "kWh at 17.5 ct/kWh" in page
        assert "includes the grid fee of 4.5 ct/kWh" in page
        assert "follows the 2.00 kWh" in page

        form = {"slot": book["slot_start_s"], "side": "buy", "energy_kwh": "1", "price": "0.15"}
        early = replace(valley.east.settings.trading, gate_closure_minutes=5)
        with patch.object(valley.east.town, "settings", replace(valley.east.settings, trading=early)):
            assert "set gate_closure_minutes = 60" in browser.get("/market/orders.json").json["misfit"]
            refused = browser.post("/market/orders", data=form)
            assert refused.status_code == 422
            assert "settings do not fit" in refused.text
    records.change_household("ann", until=FIRST)


def booked(market):
    """Return the way and the texts of each booking in the log of changes."""
    with market.records.change_log() as log:
        found = [each for each in log.entries() if each.subject == "statement"]
    return [(each.by.way, *(field.after for field in each.fields)) for each in found]


def test_the_months_statement_adds_up_on_both_sides_and_is_booked_once_by_the_utility_that_is_paid(
    valley, monkeypatch
):
    north, east, june = valley.north, valley.east, ("--month", "2024-06")
    monkeypatch.setattr(utilities, "endpoint_of", lambda town: endpoint_at(town, east.clock))
    total = sum(DEBT.values())
    assert total == Fraction("5.25")

    def refusal(market, partner, amount):
        result = command("utilities", market, *june, "--paid-by", partner, "--amount", amount, "--write")
        assert result.exit_code == 2
        return result.stderr

    def statement(market, *options):
        [found] = json.loads(command("utilities", market, *options, "--json").stdout)["statements"]
        return found

    for market, sign in ((north, 1), (east, -1)):
        found = statement(market)
        assert {(e["contract"], e["kind"]): sign * cents(e["amount_nano"]) for e in found["lines"]} == DEBT
        assert sign * cents(found["closing_nano"]) == sign * cents(found["ledger_nano"]) == total
    assert "not over yet" in refusal(north, "east", "0.05")

    valley.run(east.clock.wait_until(start_s(date(2024, 7, 2))))
    assert "you owe north 0.05" in command("utilities", east, *june).stdout
    assert "north owes you nothing" in refusal(east, "north", "0.05")
    assert "asks for only 0.05" in refusal(north, "east", "0.06")
    assert "no statement with west" in refusal(north, "west", "0.05")
    assert "give the amount" in refusal(north, "east", "-1")
    payment = (*june, "--paid-by", "east", "--amount", "0.05")
    assert "add --write" in command("utilities", north, *payment).stderr
    assert "give --month, --paid-by" in command("utilities", north, *june, "--write").stderr
    too_much = command("utilities", north, *june, "--paid-by", "east", "--amount", "0.06", "--write")
    assert "asks for only 0.05" in too_much.stderr
    assert owed_by_east(valley) == total

    with signed_in(north) as browser:
        figures = browser.get("/console/utilities.json?month=2024-06").json
        assert figures["statements"] == [statement(north, *june)]
        assert browser.get("/console/utilities?month=June").status_code == 400
        page = browser.get("/console/utilities?month=2024-06")
        assert "east owes you 0.05 EUR" in page.text
        [(said_by_demo, path)] = valley.run(_debts(north))
        assert "east owes north 0.05 EUR for 2024-06" in said_by_demo
        assert path == page.request.full_path
        form = hidden_fields(page) | {"amount": "0,05"}
        assert "is booked" in browser.post("/console/utilities", data=form, follow_redirects=True).text
        assert browser.post("/console/utilities", data=form).status_code == 422
    assert "booked already" in refusal(north, "east", "0.05")
    assert booked(north) == [("portal", "east", "2024-06", "0.05")]
    assert owed_by_east(valley) == total - 5
    july = statement(east)
    assert [cents(july[name]) for name in ("opening_nano", "closing_nano")] == [-total, 5 - total]
    assert [(each["kind"], cents(each["amount_nano"])) for each in july["lines"]] == [("paid", 5)]


def test_both_invoices_ask_for_what_the_calculation_says(valley):
    for market, cost in ((valley.east, BUYER_PAYS), (valley.north, SELLER_PAYS)):
        (market.town.path / "customers.yaml").write_text(CUSTOMERS.replace("  bob: {name: Bob Maier}\n", ""))
        _, [invoice] = valley.run(invoices_of(market, date(2024, 7, 5)))
        assert invoice.payment.due_cents == round(cost)
