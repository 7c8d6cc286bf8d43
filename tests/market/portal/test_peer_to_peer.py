"""A family's pages in a peer-to-peer market, its choice when it joins, and the notice of a change of kind."""

import asyncio
import re
import time
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import patch

import pytest
from msgspec import structs

from market.agents.private.facts import TradingFacts
from market.portal.money.home_bills import slot_figures
from market.portal.tour.page import Demo, DemoState, Phase
from market.portal.trading.books import order_slots
from market.service.private_trading import desk_of
from market.simulation.replay.run import replay
from market.simulation.replay.town import open_town
from market.users.user_accounts import Role
from tests.market.portal.conftest import PASSWORD, QUICK_HASH, copy_of
from tests.market.portal.key_forms import revoke
from tests.market.portal.order_forms import portal  # noqa: F401 - a fixture
from tests.market.portal.support import signed_in
from tests.market.portal.walks import mentions_of_sharing, text_of, walk
from tests.market.simulation.replay.days import write_days


@pytest.fixture(scope="module")
def replayed(tmp_path_factory):
    folder = tmp_path_factory.mktemp("peer-to-peer")
    data = write_days(folder / "data", days=10)
    tariff = str(data / "tariff.yaml")
    made = open_town(folder / "town", data, days=1, tariff=tariff, most_homes=10, kind="peer-to-peer")
    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        thread.submit(asyncio.run, replay(made, speed=0, on_duty=lambda *_: None)).result()
    return made.town


@pytest.fixture
def town(replayed, tmp_path):
    return copy_of(replayed, tmp_path)


@pytest.fixture
def form(portal):  # noqa: F811
    """A trade at two o'clock, for which no agent has ordered yet."""
    return {"slot": portal.slots_of(portal.today())[14], "energy_kwh": "0.1", "price_ct": "15"}


def test_no_page_mentions_sharing_or_a_rebate(app, sign_in, form):
    texts = []
    for home in ("home0001", "home0002"):
        browser = sign_in(home)
        for language in ("en", "de"):
            starts = ["/market?side=sell&energy_kwh=1", "/market?side=buy&energy_kwh=1", "/today?period=week"]
            texts += walk(browser, app, language, starts)
            for path, side in (("orders", "buy"), ("orders", "sell"), ("requests", "buy")):
                headers = {"Accept-Language": language}
                asked = browser.post(f"/market/{path}", data=form | {"side": side}, headers=headers)
                assert asked.status_code == 200, text_of(asked)
                texts.append((f"{path} {side}", text_of(asked)))
    assert not mentions_of_sharing(texts)
    said = str(texts)
    for sample in ("Without a trade, your tariff pays you", "Ohne Handel zahlen Sie nach Ihrem Tarif"):
        assert sample in said
    assert {"/money/day/2024-06-09.pdf", "/money/day/2024-06-09/check", "/money/savings"} <= dict(
        texts
    ).keys()


def test_the_console_offers_a_charter_for_planning_only(app, portal):  # noqa: F811
    with patch("market.users.user_accounts.generate_password_hash", QUICK_HASH):
        browser = signed_in(app, portal, Role.STAFF)
    page = text_of(browser.get("/console/charters"))
    assert "they plan in one session" in page
    assert "Price of energy" not in page
    assert not mentions_of_sharing([("charters", page)])


def test_the_alternative_to_a_trade_is_exactly_the_tariff(sign_in, form):
    browser = sign_in("home0002")
    ahead = browser.get("/today.json").json["ahead"]
    assert [each["buy_between"] for each in ahead["sharing"]] == [
        [it, it] for it in ahead["price_nano_per_wh"]
    ]
    assert {tuple(each["sell_between"]) for each in ahead["sharing"]} == {(60_000, 60_000)}
    asked = form | {"side": "buy"}
    [order, *_] = browser.get("/market.json", query_string=asked).json["comparison"]["ways"]
    assert order["gain"]["least_nano"] == 100 * (200_000 - 150_000)
    assert order["gain"]["expected_nano"] > order["gain"]["least_nano"], "yesterday's book cleared lower"
    below_clearing = asked | {"price_ct": "7"}
    [order, *_] = browser.get("/market.json", query_string=below_clearing).json["comparison"]["ways"]
    assert order["gain"]["least_nano"] == order["gain"]["expected_nano"] == 100 * (200_000 - 70_000)


@pytest.mark.parametrize(
    ("answer", "before", "after"), [("yes", False, True), ("no", True, False), (None, False, False)]
)
def test_a_family_that_joins_is_asked_whether_its_agent_may_order(browser, portal, answer, before, after):  # noqa: F811
    portal.records.choose_orders("home0002", allowed=before)
    link = f"/welcome/{portal.accounts.invite(Role.HOME, 'home0002', now_s=int(time.time()))}"
    page = browser.get(link)
    assert "can cost you more than your tariff" in text_of(page)
    assert "under your pseudonym home0002. This can reveal when you are away." in text_of(page)
    assert "see the amount of each day's bill" in text_of(page)
    assert not re.search(r'name="orders"[^>]* checked', page.text)
    with patch("market.users.user_accounts.generate_password_hash", QUICK_HASH):
        assert (
            browser.post(link, data={"name": "bea", "password": PASSWORD, "orders": answer}).status_code
            == 303
        )
    assert portal.records.household("home0002").agent_orders is after
    assert ("Your agent places no orders" in browser.get("/today").text) is not after


def test_a_guest_cannot_answer_for_the_family(browser, portal):  # noqa: F811
    link = f"/welcome/{portal.accounts.invite(Role.GUEST, 'home0002', now_s=int(time.time()))}"
    assert "place orders" not in browser.get(link).text
    with patch("market.users.user_accounts.generate_password_hash", QUICK_HASH):
        assert (
            browser.post(link, data={"name": "gus", "password": PASSWORD, "orders": "no"}).status_code == 303
        )
    assert portal.records.household("home0002").agent_orders


def test_the_family_and_staff_see_why_an_agent_places_no_orders(app, portal, sign_in):  # noqa: F811
    portal.records.choose_orders("home0003", allowed=False)
    family = sign_in("home0002")
    assert "places no orders" not in text_of(family.get("/market/trades"))
    family.post("/home/away", data={"until": "2024-06-20"})
    for path in ("/market/trades", "/home"):
        assert "because you have paused it" in text_of(family.get(path))
    with patch("market.users.user_accounts.generate_password_hash", QUICK_HASH):
        staff = signed_in(app, portal, Role.STAFF)
    statuses = [home["order_status"] for home in staff.get("/homes.json").json["listed"]]
    assert statuses == ["ready", "paused", "not-agreed"]
    assert "Agreed to orders: 2." in text_of(staff.get("/homes"))
    assert "has not agreed" in text_of(staff.get("/office/homes/home0003"))
    exported = staff.get("/office/homes.csv").text.splitlines()
    assert [row.rpartition(",")[2] for row in exported] == ["agent_orders", "yes", "yes", "no"]


def test_market_and_home_say_at_once_that_an_agent_with_a_revoked_key_places_no_orders(sign_in):
    family = sign_in("home0002")
    assert "Your agent trades for you" in text_of(family.get("/market"))
    assert revoke(family, password=PASSWORD).status_code == 303
    for path in ("/market", "/market/trades", "/home"):
        page = text_of(family.get(path))
        assert "Your agent places no orders, because it has no valid key" in page, path
        assert "trades for you" not in page, path


def plan_surplus_at_noon(market):
    """Let the first home expect to feed in 2 kWh from 12:00 to 13:00 today, and nothing else."""
    midnight_s = market.slots_of(market.today()).start
    plan = market.records.plans()["home0001"]
    plan = structs.replace(plan, from_s=midnight_s, net_wh=[0] * 12 + [-2_000] + [0] * 11)
    market.records.put_plans({"home0001": plan})


def bills_by_home(market):
    """Return the billed day, and each home's bill as the contract's code computes it."""
    [start_s] = market.records.community_days()
    bills = {}
    for household in market.records.households():
        [bill] = market.views.bills(market.town.party(household.home), start_s, start_s + 1)
        bills[household.home] = slot_figures(market, household.home, bill)
    return market.local(start_s).date(), bills


def test_the_console_leads_with_totals_that_match_the_single_bills(sign_in, portal):  # noqa: F811
    day, by_home = bills_by_home(portal)
    bills = by_home.values()
    staff = sign_in("", Role.STAFF)
    portal.records.choose_orders("home0003", allowed=False)
    trading = staff.get(f"/console.json?day={day}").json["market"]["trading"]
    billed = trading["billed"]
    assert trading["volume_wh"] == sum(bill.agreed_wh.clip(min=0) for bill in bills).tolist()
    delivered_wh = sum(bill.delivered_wh.clip(min=0).sum() for bill in bills)
    assert billed["delivered_wh"] == pytest.approx(delivered_wh, abs=10)
    assert 0 < billed["delivered_wh"] < billed["traded_wh"] == sum(trading["volume_wh"])
    assert billed["gain_nano"] == sum((bill.tariff_nano - bill.total_nano).sum() for bill in bills)
    assert trading["trading_homes"] == sum(bill.agreed_wh.any() for bill in bills)
    assert trading["ordering_homes"] == len(bills) - 1
    assert staff.get("/console.json").json["market"]["trading"]["billed"] == billed
    assert staff.get("/console.json?day=2024-06-08").json["market"]["trading"]["trading_homes"] == 0
    page = staff.get(f"/console?day={day}").text
    assert page.index('id="delivery"') < page.index("clearing price") < page.index('id="totals"')
    assert "residual" not in page


def test_the_demo_begins_with_the_gains_that_the_families_see(app, browser, sign_in, portal):  # noqa: F811
    Demo(DemoState(speed=60, past_days=1), "127.0.0.1:8470", []).attach(app)
    _, bills = bills_by_home(portal)
    with patch.object(portal.records, "community_days", return_value={}):
        assert "traded so far" in browser.get("/demo").text
    result = browser.get("/demo.json").json["neighbourhood"]["result"]
    gains = {home: sign_in(home).get("/today.json").json["saving"]["gain"]["total_nano"] for home in bills}
    assert result["gain"]["total_nano"] == sum(gains.values())
    assert result["seller"]["home"] == "home0001"
    assert result["energy_wh"] == pytest.approx(result["seller"]["sold_wh"], abs=10)
    page = browser.get("/demo").text
    for side in ("seller", "buyer"):
        assert f"€{abs(gains[result[side]['home']]) / 1e9:.2f} <small>" in page


def test_the_offer_to_the_demo_neighbour_can_be_sent_as_it_opens(app, sign_in, portal, monkeypatch):  # noqa: F811
    facts = TradingFacts(servers={"unused": "localhost:1"})  # only the agent would connect to it
    monkeypatch.setattr("market.portal.trading.private_trades.trading_facts", lambda _: facts)
    plan_surplus_at_noon(portal)
    code = desk_of(portal.town, "home0002").new_code()
    state = DemoState(speed=60, past_days=1, phase=Phase.RUNNING, neighbour_code=code)
    Demo(state, "127.0.0.1:8470", []).attach(app)
    assert app.test_client().get(state.offer_path).status_code == 303
    family = sign_in("home0001")
    page = family.get(state.offer_path).text
    fields = dict(re.findall(r'name="(energy_kwh|price_ct|code|check_surplus)"[^>]* value="([^"]+)"', page))
    fields["start"], fields["minutes"] = re.findall(r'value="(\d+)" selected', page)
    assert int(fields["start"]) == portal.slots_of(portal.today())[12]
    sent = family.post("/market/private/new", data=fields | {"side": "sell"})
    assert sent.status_code == 303, text_of(sent)


def test_one_address_opens_the_last_book_that_has_traded(sign_in, portal):  # noqa: F811
    last = [book for book in portal.views.books(0, 2**40) if book.volume_wh][-1]
    book = sign_in("home0001").get("/market/book.json?slot=traded").json["book"]
    assert (book["slot_start_s"], book["clearing"]["volume_wh"]) == (last.slot_start_s, last.volume_wh)


def test_the_order_form_opens_at_a_time_with_surplus_and_partners(sign_in, portal):  # noqa: F811
    plan_surplus_at_noon(portal)
    asked = sign_in("home0001").get("/market.json").json["comparison"]
    assert (asked["side"], asked["slot_start_s"]) == ("sell", portal.slots_of(portal.today())[12])
    assert asked["ways"][0]["is_likely"]


def test_a_real_market_keeps_the_usual_slot_of_its_order_form(sign_in, portal, monkeypatch):  # noqa: F811
    plan_surplus_at_noon(portal)
    family = sign_in("home0001")
    now_s = portal.now_s()
    monkeypatch.setattr(type(portal.town), "is_simulated", False)
    asked = family.get("/market.json").json["comparison"]
    assert now_s < asked["slot_start_s"] < portal.slots_of(portal.today())[12]


def test_only_a_simulation_takes_orders_for_tomorrow_in_the_evening(portal, monkeypatch):  # noqa: F811
    slots = portal.slots_of(portal.today())
    home = portal.records.household("home0001")
    evening_s = slots.start - 2 * slots.step
    assert slots[12] in order_slots(portal, home, evening_s)
    monkeypatch.setattr(type(portal.town), "is_simulated", False)
    assert slots[12] not in order_slots(portal, home, evening_s)
