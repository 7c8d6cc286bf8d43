# ruff: noqa: F811 - fixtures of other files
"""The order book, and what a family is told of its orders, beside a running market."""

import re

from market.agents.forecast.sharing_prices import SharingEstimate
from market.portal.trading import books
from market.users.user_accounts import Role
from tests.market.portal.conftest import hidden_fields
from tests.market.portal.living_portal import go_on, living, portal  # noqa: F401 - fixtures

HOUR_S = 3_600


def order(browser, slot, side, kwh, cents):
    form = {"slot": slot, "side": side, "energy_kwh": kwh, "price_ct": cents}
    asked = browser.post("/market/orders", data=form)
    assert asked.status_code == 200, re.findall(r'role="alert">(.*?)<', asked.text)
    assert browser.post("/market/orders", data=hidden_fields(asked)).status_code == 303


def levels(side):
    return [(each["price_nano_per_wh"] / 10_000, each["orders"], each["total_wh"]) for each in side]


def reasons(browser):
    """Return the sentences beside a home's orders, by their time and then as they were placed."""
    trades = browser.get("/market/trades").text.partition("</section>")[0]
    return re.findall(r"<p>([^<]*)</p>\s*</details>", trades)[::-1]


def test_a_book_fills_clears_and_explains_what_did_not_trade(sign_in, portal, go_on, monkeypatch):
    seller, buyer, staff = sign_in("home0001"), sign_in("home0002"), sign_in("", Role.STAFF)
    for home in ("home0001", "home0002", "home0003"):
        portal.records.change_household(home, agent_orders=False)
    go_on(13)  # the market's first day begins in an hour
    busy, apart, lonely = (
        each["slot_start_s"] for each in buyer.get("/market/orders.json").json["books"][1:4]
    )
    for kwh, cents in (("0.1", "9"), ("0.2", "9"), ("0.4", "15.8")):
        order(seller, busy, "sell", kwh, cents)
    for kwh, cents in (("0.5", "15"), ("0.7", "8"), ("0.9", "16")):
        order(buyer, busy, "buy", kwh, cents)
    mistaken = buyer.get("/market/orders.json").json["orders"][0]["placed"]["order_id"]
    buyer.post("/market/orders/withdraw", data={"slot": busy, "order": mistaken})
    order(seller, apart, "sell", "0.1", "14")
    order(buyer, apart, "buy", "0.1", "11.5")
    order(seller, lonely, "sell", "0.1", "10")
    go_on(0)

    figures = staff.get("/market/book.json")
    book = figures.json["book"]
    assert (book["slot_start_s"], book["state"], book["clearing"]) == (busy, "open", None)
    assert levels(book["asks"]) == [(9, 2, 300), (15.8, 1, 700)]
    assert levels(book["bids"]) == [(15, 1, 500), (8, 1, 1_200)]
    expected = {"price_nano_per_wh": 97_500, "volume_wh": 300}  # between 9 ct and 15 ct less a fee of 4.5
    assert book["indicative"] == expected
    assert "assumes this fee for all bids" in buyer.get(f"/market/book?slot={busy}").text
    page = sign_in("", Role.AUDITOR).get(f"/market/book?slot={apart}").text
    assert "Spread <b>7 ct/kWh</b>" in page
    assert re.findall(r'"row">([\d.]+)</th><td class="quiet">([\d.]+)', page) == [
        ("14.00", "18.50"),
        ("7.00", "11.50"),
    ]
    assert "CE-SDT" in page
    assert "home000" not in page + figures.text
    for wrong in ("soon", busy + 1, 0, 10**30):
        assert staff.get(f"/market/book.json?slot={wrong}").status_code == 404

    go_on(5)
    figures = buyer.get(f"/market/book.json?slot={busy}").json
    cleared = {"state": "cleared", "clearing": expected, "indicative": None}
    assert figures["book"] == book | cleared
    recent = figures["recent"]
    assert [each for each in recent["price_nano_per_wh"] if each is not None] == [97_500]
    assert recent["volume_wh"][(busy - recent["start_s"]) // HOUR_S] == 300
    page = buyer.get(f"/market/book?slot={apart}").text
    assert "no trade" in page
    assert ">cleared<" not in page
    assert reasons(seller) == [
        "The book cleared at 9.8 ct/kWh, which is less than you asked.",
        "No bid matched your ask. The highest would have paid you 7.0 ct/kWh.",
        "Nobody bid for energy at this time.",
    ]
    assert reasons(buyer) == [
        "Too little energy was for sale at 17.1 ct/kWh. The highest bids were served first.",
        "Buyers paid 17.1 ct/kWh, which is more than you bid.",
        "No ask matched your bid. The cheapest would have cost you 22.2 ct/kWh.",
    ]

    later = buyer.get("/market/orders.json").json["books"][0]["slot_start_s"]
    order(seller, later, "sell", "0.3", "11.45")
    order(buyer, later, "buy", "0.3", "15.95")
    go_on(17)
    wide = SharingEstimate(sell_nano_per_wh=70_000, buy_nano_per_wh=160_000, fee_nano_per_wh=45_000, days=1)
    monkeypatch.setattr(books, "sharing_estimates", lambda _, starts, _home: dict.fromkeys(starts, wide))
    suggested = {
        each["slot_start_s"]: each["suggested"] for each in buyer.get("/market/orders.json").json["books"]
    }
    same_time, hour_later = suggested[busy + 24 * HOUR_S], suggested[apart + 24 * HOUR_S]
    assert (same_time["sell_nano_per_wh"], same_time["same_time_wh"]) == (97_500, 300)
    assert same_time["buy_nano_per_wh"] == 142_500, "a rounded price would miss the usual one on one side"
    assert (hour_later["sell_nano_per_wh"], hour_later["last_day_wh"]) == (
        106_000,
        600,
    )  # of 9.75 and 11.45 ct
