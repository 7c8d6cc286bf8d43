"""Pages, plans and credit limits follow each home's own tariff."""

import asyncio
from datetime import timedelta
from types import SimpleNamespace

import pytest
from msgspec import UNSET

from market.billing.bank.collection import read_accounts
from market.portal.home.agent_api import _facts
from market.service.duties.registration import gather
from market.service.views import keeping_views
from market.units import NANO
from market.users.user_accounts import Role
from tests.market.service.several_tariffs import NOON_KWH, NOON_S, change, local_cents, put_noon, town_of
from tests.market.service.town import FIRST, morning_after, opened
from tests.market.service.two_markets import signed_in

pytestmark = pytest.mark.long

NANO_PER_CENT = 10**7
COST_CENTS = {
    "ann": 3 * (local_cents(8) + 3) + 3 * 29,
    "bob": 1 * (local_cents(8) + 1.5) + 1 * 22,
    "cleo": -4 * local_cents(8),
    "dan": -10 * 28.74,
    "eve": 5 * (-8 + 2 + 9),
}
ALONE_CENTS = {"ann": 6 * 29, "bob": 2 * 22, "cleo": -4 * 12.31, "dan": -10 * 28.74, "eve": 5 * 3}


async def look_ahead(market, seen):
    """Note what agents and pages expect, shortly before the noon of the first day."""
    await market.clock.wait_until(NOON_S - 3 * 3_600)
    await gather(market, FIRST)
    seen.homes = {home.home: home for home in market.homes}
    seen.planned = dict(zip(seen.homes, market.tariffs(market.slots_of(FIRST)), strict=True))
    basis = await market.sharing_basis(FIRST)
    seen.estimates = {name: market.own_estimates(basis, home)[NOON_S] for name, home in seen.homes.items()}
    async with keeping_views(market) as keeper:
        await keeper.caught_up()
    with signed_in(market, Role.HOME, "bob") as browser:
        seen.devices = browser.get("/home/devices.json").json
        portal = browser.application.extensions["portal"]
        seen.book = portal.book_prices(NOON_S)
        with browser.application.test_request_context():
            seen.facts = {
                name: await asyncio.to_thread(_facts, portal, seen.homes[name]) for name in seen.homes
            }
    with signed_in(market, Role.HOME, "dan") as browser:
        seen.outside_page = (await asyncio.to_thread(browser.get, "/market")).text
        form = {"side": "sell", "slot": NOON_S, "energy_kwh": "1", "price_ct": "15"}
        seen.refused = await asyncio.to_thread(browser.post, "/market/orders", data=form)


async def live(folder):
    seen = SimpleNamespace(days={}, months={})
    async with opened(town_of(folder, until=None)) as market:
        await look_ahead(market, seen)
        put_noon(market)
        await morning_after(market, FIRST)
        accounts = await read_accounts(market.member("bank"), list(map(market.town.party, NOON_KWH)))
        seen.credit = {party: each.credit_limit_nano / NANO for party, each in accounts.items()}
        seen.usual_credit = market.settings.credit
        async with keeping_views(market) as keeper:
            await keeper.caught_up()
        for home in COST_CENTS:
            with signed_in(market, Role.HOME, home) as browser:
                seen.days[home] = browser.get(f"/money/day/{FIRST}.json").json
                seen.months[home] = browser.get(f"/money/month/{FIRST:%Y-%m}.json").json
                if home == "ann":
                    change(market, "ann", tariff="Heat pump", tariff_since=str(FIRST))
                    seen.changed_day = browser.get(f"/money/day/{FIRST}.json").json

        change(market, "eve", tariff="Heat pump", tariff_since=str(FIRST + timedelta(days=1)))
        await gather(market, FIRST + timedelta(days=1))
        seen.returned = market.records.household("eve")
    return seen


@pytest.fixture(scope="module")
def seen(tmp_path_factory):
    return asyncio.run(live(tmp_path_factory.mktemp("own_prices")))


def test_each_agent_plans_with_its_homes_prices_and_peak_charge(seen):
    noon = {
        name: (each.energy_price_per_kwh[12], each.feed_in_price_per_kwh[12], each.peak_price_per_kw)
        for name, each in seen.planned.items()
    }
    assert noon["ann"] == pytest.approx((0.29, 0.0803, 0))
    assert noon["bob"] == pytest.approx((0.22, 0.0803, 2))
    assert noon["dan"] == pytest.approx((0.29, 0.2874, 0))


def test_an_agent_at_home_gets_a_plain_tariff_with_its_own_prices(seen):
    assert all(each.tariff.tariffs is UNSET for each in seen.facts.values())
    assert seen.facts["bob"].tariff.prices([NOON_S]).utility.tolist() == [220_000]
    assert seen.facts["cleo"].tariff.prices([NOON_S]).feed_in.tolist() == [123_100]


def test_the_expected_price_of_sharing_has_a_homes_own_fee_and_tariff(seen):
    middle = (205_000 + 123_100) // 2  # without earlier days, supply is taken to meet demand
    ann, bob = seen.estimates["ann"], seen.estimates["bob"]
    assert ann.buy_nano_per_wh == pytest.approx(middle + 30_000, abs=100)
    assert bob.buy_nano_per_wh == pytest.approx(middle + 15_000, abs=100)
    assert (ann.buy_range[1], bob.buy_range[1]) == pytest.approx((290_000, 220_000), rel=0.01)


def test_a_home_outside_the_market_expects_its_tariff_and_cannot_trade(seen):
    assert [name for name, home in seen.homes.items() if not home.trades_on(FIRST)] == ["dan", "eve"]
    assert seen.estimates["dan"].sell_range == (287_400, 287_400)
    assert seen.facts["dan"].member.outside_from
    assert "Your home stays outside the market" in seen.outside_page
    assert 'id="trade"' not in seen.outside_page
    assert "neither shares nor trades" in seen.refused.text
    assert seen.returned.outside_from is UNSET


def test_orders_are_checked_against_the_narrowest_prices(seen):
    assert (seen.book.utility[0], seen.book.neighbours[0], seen.book.feed_in[0]) == (220_000, 15_000, 123_100)


def test_the_page_of_devices_names_the_homes_tariff(seen):
    assert seen.devices["tariff"] == "Town, Heat pump"
    assert {each["utility_nano_per_wh"] for each in seen.devices["prices"]} == {180_000, 220_000}


@pytest.mark.parametrize("home", COST_CENTS)
def test_the_pages_of_a_day_and_a_month_show_the_amounts_of_the_invoice(seen, home):
    day = seen.days[home]
    assert day["total_nano"] / NANO_PER_CENT == pytest.approx(COST_CENTS[home], abs=0.001)
    assert day["tariff_nano"] / NANO_PER_CENT == pytest.approx(ALONE_CENTS[home])
    assert day["total_nano"] == day["tariff_nano"] - day["rebate_nano"]
    assert day["total_nano"] == sum(line["amount_nano"] for line in day["lines"])
    assert [each["total_nano"] for each in seen.months[home]["days"]] == [day["total_nano"]]


def test_a_page_follows_a_changed_tariff_at_once(seen):
    expected_cents = 3 * (local_cents(8) + 1.5) + 3 * 22
    assert seen.changed_day["total_nano"] / NANO_PER_CENT == pytest.approx(expected_cents, abs=0.001)


def test_a_home_whose_bills_the_ledger_understates_has_less_credit_there(seen):
    mean_cents = (8 * 18 + 16 * 22) / 24
    assert 0.70 < mean_cents / 29 < 0.75
    assert seen.credit["town.ann"] == pytest.approx(0.70 * seen.usual_credit)
    assert seen.credit["town.bob"] == seen.usual_credit
