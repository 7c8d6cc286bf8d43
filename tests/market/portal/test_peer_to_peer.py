"""A family's pages in a peer-to-peer market, its choice when it joins, and the notice of a change of kind."""

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import patch

import pytest

from market.portal.people.accounts import Role
from market.replay.run import replay
from market.replay.town import open_town
from tests.market.portal.conftest import PASSWORD, QUICK_HASH, copy_of
from tests.market.portal.order_forms import portal  # noqa: F401 - a fixture
from tests.market.portal.support import signed_in
from tests.market.portal.walks import mentions_of_sharing, text_of, walk
from tests.market.replay.days import write_days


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


def test_the_console_says_that_the_market_cannot_join_a_community(app, portal):  # noqa: F811
    with patch("market.portal.people.accounts.generate_password_hash", QUICK_HASH):
        browser = signed_in(app, portal, Role.STAFF)
    page = text_of(browser.get("/console/charters"))
    assert "A peer-to-peer market cannot join a community." in page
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
    assert "checked" not in page.text
    with patch("market.portal.people.accounts.generate_password_hash", QUICK_HASH):
        assert (
            browser.post(link, data={"name": "bea", "password": PASSWORD, "orders": answer}).status_code
            == 303
        )
    assert portal.records.household("home0002").agent_orders is after
    assert ("Your agent places no orders" in browser.get("/today").text) is not after


def test_a_guest_cannot_answer_for_the_family(browser, portal):  # noqa: F811
    link = f"/welcome/{portal.accounts.invite(Role.GUEST, 'home0002', now_s=int(time.time()))}"
    assert "place orders" not in browser.get(link).text
    with patch("market.portal.people.accounts.generate_password_hash", QUICK_HASH):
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
    with patch("market.portal.people.accounts.generate_password_hash", QUICK_HASH):
        staff = signed_in(app, portal, Role.STAFF)
    statuses = [home["order_status"] for home in staff.get("/homes.json").json["listed"]]
    assert statuses == ["ready", "paused", "not-agreed"]
    assert "Agreed to orders: 2." in text_of(staff.get("/homes"))
    assert "has not agreed" in text_of(staff.get("/office/homes/home0003"))
    exported = staff.get("/office/homes.csv").text.splitlines()
    assert [row.rpartition(",")[2] for row in exported] == ["agent_orders", "yes", "yes", "no"]
