# ruff: noqa: F811 - fixtures of other files

import re
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import date
from decimal import Decimal
from unittest.mock import patch

import pytest
from msgspec import structs

from market.households.household import Household
from market.portal.context import Portal
from tests.market.portal.conftest import hidden_fields
from tests.market.portal.order_forms import form, own, portal  # noqa: F401 - fixtures


def test_an_order_is_placed_once_its_worst_case_is_confirmed_and_can_be_withdrawn(sign_in, form):
    browser = sign_in("home0002")
    asked = browser.post("/market/orders", data=form)
    assert "At worst it costs you" in asked.text
    assert ".." not in browser.post("/market/orders", data=form, headers={"Accept-Language": "de"}).text
    assert own(browser) == []
    placed = browser.post("/market/orders", data=hidden_fields(asked), follow_redirects=True).text
    assert "Your order is placed" in placed
    assert ">Waiting<" in placed
    assert "Your agent buys" not in placed
    [order] = own(browser)
    assert order["terms"]["energy_wh"] == 500
    withdrawn = {"slot": form["slot"], "order": order["order_id"]}
    assert sign_in("home0001").post("/market/orders/withdraw", data=withdrawn).status_code == 422
    assert (
        "is withdrawn" in browser.post("/market/orders/withdraw", data=withdrawn, follow_redirects=True).text
    )
    assert browser.post("/market/orders/withdraw", data=withdrawn).status_code == 303, "as by a second click"
    assert [each["outcome"] for each in browser.get("/market/orders.json").json["orders"]] == ["withdrawn"]
    assert own(browser) == []


def test_a_form_that_is_sent_again_places_one_order_and_a_new_form_another(sign_in, form):
    browser = sign_in("home0002")
    first, second = (hidden_fields(browser.post("/market/orders", data=form)) for _ in range(2))
    with ThreadPoolExecutor(2) as clicks:
        assert set(
            clicks.map(lambda _: browser.post("/market/orders", data=first).status_code, range(4))
        ) == {303}
    assert len(own(browser)) == len(browser.get("/market/orders.json").json["orders"]) == 1
    browser.post("/market/orders", data=second)
    assert len(own(browser)) == 2
    for order in own(browser):
        browser.post("/market/orders/withdraw", data={"slot": form["slot"], "order": order["order_id"]})


def test_a_confirmation_that_is_sent_again_says_that_its_order_is_withdrawn(sign_in, form):
    browser = sign_in("home0002")
    confirmation = hidden_fields(browser.post("/market/orders", data=form))
    browser.post("/market/orders", data=confirmation)
    [order] = own(browser)
    browser.post("/market/orders/withdraw", data={"slot": form["slot"], "order": order["order_id"]})
    again = browser.post("/market/orders", data=confirmation, follow_redirects=True).text
    assert "The order is withdrawn." in again
    assert own(browser) == []


def test_an_order_that_cannot_be_is_refused_in_words(sign_in, form):
    browser = sign_in("home0002")
    for wrong, sentence in (
        ({"price": "9"}, "Choose a price between"),
        ({"price": "cheap"}, "Give the price"),
        ({"energy_kwh": "-1"}, "Give the energy"),
        ({"energy_kwh": "1e308"}, "Give the energy"),
        ({"energy_kwh": "900"}, "more than your connection carries"),
        ({"nonce": "zz"}, "too old"),
        ({"valid_until_s": "1"}, "too old"),
        ({"slot": "0"}, "no more orders"),
        ({"side": "steal"}, "no more orders"),
    ):
        answer = browser.post(
            "/market/orders", data=hidden_fields(browser.post("/market/orders", data=form)) | wrong
        )
        assert answer.status_code == 422
        assert sentence in re.search(r'role="alert">(.*?)</p>', answer.text)[1]
    assert own(browser) == []


def test_the_demo_takes_a_form_that_its_fast_clock_has_outrun(sign_in, form):
    browser = sign_in("home0002")
    browser.application.config["RENEWS_FORMS"] = True
    shown = hidden_fields(browser.post("/market/orders", data=form))
    late = shown | {"valid_until_s": int(shown["valid_until_s"]) - 2_000}
    assert [browser.post("/market/orders", data=late).status_code for _ in range(2)] == [303, 303]
    [order] = own(browser)
    browser.post("/market/orders/withdraw", data={"slot": form["slot"], "order": order["order_id"]})


def test_the_demo_places_one_order_if_its_confirmation_is_sent_again_after_it_has_expired(sign_in, form):
    browser = sign_in("home0002")
    browser.application.config["RENEWS_FORMS"] = True
    shown = hidden_fields(browser.post("/market/orders", data=form))
    assert browser.post("/market/orders", data=shown).status_code == 303
    expired = shown | {"valid_until_s": int(shown["valid_until_s"]) - 2_000}  # as if the clock had moved on
    with patch("market.portal.signing.CONFIRM_WITHIN_S", 500):  # a later renewal would have another expiry
        browser.post("/market/orders", data=expired)
    [order] = own(browser)
    browser.post("/market/orders/withdraw", data={"slot": form["slot"], "order": order["order_id"]})


def test_a_home_orders_nothing_for_days_on_which_it_is_not_billed(sign_in, portal, form):
    portal.records.put_households([Household(home="later", meter="later", since=date(2100, 1, 1))])
    answer = sign_in("later").post("/market/orders", data=form)
    assert answer.status_code == 422
    assert "does not take part" in answer.text


def test_the_field_price_keeps_its_unit_and_the_form_takes_cents(sign_in, form):
    browser = sign_in("home0002")
    answer = browser.post("/market/orders", data=form | {"price": "15"})
    assert answer.status_code == 422
    assert "Choose a price between 6 ct/kWh and 20 ct/kWh. Did you mean 15 ct/kWh?" in answer.text
    for price in ("15 ct", "€0.15", "0,15 €/kWh"):
        answer = browser.post("/market/orders", data=form | {"price": price, "energy_kwh": "2 kWh"})
        assert "You buy 2.00 kWh at 18.0 ct/kWh" in answer.text
        assert "This is 15 ct/kWh before VAT." in answer.text
    del form["price"]
    answer = browser.post("/market/orders", data=form | {"price_ct": "0.15"})
    assert "Did you mean 15 ct/kWh?" in answer.text
    assert re.search(r'Price, ct/kWh<input name="price_ct"[^>]* value="0.15"', answer.text)
    assert (
        hidden_fields(browser.post("/market/orders", data=form | {"price_ct": "13,25"}))["price"] == "0.1325"
    )


@pytest.mark.parametrize(("currency", "name", "sign"), [("CHF", "Rappen", "Rp."), ("GBP", "pence", "p")])
def test_the_form_names_the_minor_unit_of_the_currency(sign_in, portal, currency, name, sign):
    browser = sign_in("home0002")
    vars(portal)["tariff"] = structs.replace(portal.tariff, currency=currency)
    assert f"Price, {sign}/kWh" in browser.get("/market").text
    assert f"price of a kWh in {name}" in browser.get("/market?price_ct=cheap").text


@pytest.mark.parametrize(
    ("utility", "feed_in", "side", "price", "shown"),
    [
        (-2, -10, "buy", "-0.04", "<b>€0.06"),  # not used: it is fed in at -0.10
        (-2, -10, "sell", "-0.04", "<b>€0.04"),
        (-2, 6, "buy", "0.01", "pays more than it asks"),
    ],
)
def test_negative_prices_have_their_worst_case(
    sign_in, portal, form, monkeypatch, utility, feed_in, side, price, shown
):
    browser, tariff = sign_in("home0002"), portal.tariff
    # The ledger has opened the day at the former prices, which would otherwise count too.
    monkeypatch.setattr(Portal, "book_prices", lambda own, start_s: own.tariff.prices([start_s]))
    vars(portal)["tariff"] = structs.replace(
        tariff,
        charges=(structs.replace(tariff.charges[0], cents_per_kwh=Decimal(utility)),),
        feed_in=(structs.replace(tariff.feed_in[0], cents_per_kwh=Decimal(feed_in)),),
    )
    assert (
        shown
        in browser.post("/market/orders", data=form | {"side": side, "price": price, "energy_kwh": "1"}).text
    )


def test_an_empty_book_says_so_and_the_form_suggests_no_loss(sign_in):
    browser = sign_in("home0002")
    book = browser.get("/market/orders.json").json["books"][-1]
    middle = (book["utility_nano_per_wh"] + book["feed_in_nano_per_wh"]) // 2
    shared = book["sharing"]["sell_nano_per_wh"]
    assert book["suggested"]["ledger_nano_per_wh"] == middle < shared == book["suggested"]["sell_nano_per_wh"]
    assert book["suggested"]["buy_nano_per_wh"] <= book["sharing"]["buy_nano_per_wh"]
    page = browser.get(f"/market?side=sell&slot={book['slot_start_s']}").text
    assert "No orders yet." in page
    assert re.search(rf"you get</dt>\s*<dd><b>{shared / 10_000:.1f}</b>", page)

    form = {"slot": book["slot_start_s"], "side": "sell", "energy_kwh": "1", "price": "", "suggested": "1"}
    asked = browser.post("/market/orders", data=form)
    assert "sharing would probably pay you" in asked.text
    assert "worse for you" not in asked.text
    losing = {"slot": form["slot"], "side": "sell", "energy_kwh": "1", "price_ct": (shared - 20_000) / 10_000}
    assert "This trade is 2.0 ct/kWh worse for you." in browser.post("/market/orders", data=losing).text
    browser.post("/market/orders", data=hidden_fields(asked))
    [order] = browser.get("/market/orders.json").json["books"][-1]["own"]
    browser.post("/market/orders/withdraw", data={"slot": form["slot"], "order": order["order_id"]})
    assert order["terms"]["price_nano_per_wh"] == shared


def test_a_refused_order_comes_back_with_its_own_time_and_no_form_starts_with_the_closing_slot(sign_in):
    def shown(answer):
        return [int(each) for each in re.findall(r'value="(\d+)" selected', answer.text)]

    browser = sign_in("home0002")
    first, *_, last = (each["slot_start_s"] for each in browser.get("/market/orders.json").json["books"])
    [usual] = shown(browser.get("/market"))
    assert first < usual < last
    for slot, expected in ((last, last), ("never", usual)):
        assert shown(browser.post("/market/orders", data={"slot": slot, "side": "buy"})) == [expected]


def test_a_slot_that_the_ledger_has_closed_is_left_out_while_the_portals_time_lags(sign_in, portal, form):
    browser = sign_in("home0002")
    replace(portal, now_s=lambda: portal.now_s() - 3_600).attach(browser.application)
    assert browser.get("/market/orders.json").json["books"][0]["slot_start_s"] == form["slot"]
    closed = browser.post("/market/orders", data=form | {"slot": form["slot"] - 3_600})
    assert closed.status_code == 422
    assert "takes no more orders" in closed.text
