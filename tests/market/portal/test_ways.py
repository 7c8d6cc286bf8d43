"""Market compares the ways to trade in money, and each trade is followed from there to its bill.

The prices are those of `request_street`. Public offers need hold nodes, so they are traded from Market in
`tests/market/service/test_public_offers.py`.
"""

import re
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from axe_playwright_python.sync_playwright import Axe

from market.agents.forecast.sharing_prices import SharingEstimate
from market.portal.trading.listed_offers import ListedOffer
from tests.market.portal.browsers import PHONE, running_chromium, running_portal
from tests.market.portal.key_forms import confirm
from tests.market.portal.market_page import ask_market, press, signed_in
from tests.market.portal.request_street import CENT_NANO, CENT_NANO_PER_WH, DAY, NOON_S, ask, request_street
from tests.market.portal.walks import text_of

HOUR_S = 3_600


@pytest.fixture
def street(tmp_path):
    with request_street(tmp_path / "town") as street:
        yield street


def compared(browser, **wish):
    return browser.get("/market.json", query_string={"slot": NOON_S} | wish).json["comparison"]


def gains_in_cents(comparison, figure="expected_nano"):
    return {way["kind"]: way["gain"][figure] / CENT_NANO for way in comparison["ways"]}


def test_the_ways_are_compared_in_money_and_a_predicted_loss_is_the_one_on_the_bill(street):
    ann, bob = map(street.browser, ("ann", "bob"))
    usual = ann.get("/market.json").json["comparison"]
    assert usual["slot_start_s"] > usual["starts_s"][0], "the first slot is about to close"
    assert [way["kind"] for way in usual["ways"]] == ["order", "request"]

    # Sharing would pay Bob 6 ct for each of his 4 kWh. Ann's limit leaves him 14 ct after the grid fee.
    ask(ann, "3", "18", slot=NOON_S)
    selling = compared(bob)
    assert (selling["side"], selling["energy_wh"]) == ("sell", 4_000)
    selling = compared(bob, side="sell", energy_kwh="5", price_ct="7")
    # His fifth kWh is not there, and the utility delivers it for 20 - 4 ct. Ann asks for only three.
    assert gains_in_cents(selling) == {"order": 4 * (7 - 6) - (16 - 7), "answer": 3 * (7 - 6)}

    # Cid expects to need nothing, so a kWh at 8 ct and the fee would go back to the utility for 6 ct.
    cid = street.browser("cid")
    terms = {"side": "buy", "slot": NOON_S + HOUR_S, "energy_kwh": "1", "price_ct": "12"}
    buying = compared(cid, **terms)
    assert gains_in_cents(buying)["order"] == -2
    assert buying["best"] is None
    page = cid.get("/market", query_string=terms).text
    assert "Doing nothing is best" in page
    assert ">2 ct loss<" in page
    assert "1 kWh at 14.4 ct/kWh" in page, (
        "the bill reverses unused energy without VAT, but adds it to a price"
    )
    for path in ("/market/orders", "/market/requests"):
        assert "You do not expect to need more energy then." in cid.post(path, data=terms).text
    assert confirm(cid, "/market/orders", terms).status_code == 303
    assert confirm(bob, "/market/orders", terms | {"side": "sell", "price_ct": "8"}).status_code == 303
    street.go_on_until(14)
    street.bill(DAY)
    assert cid.get(f"/money/day/{DAY}.json").json["total_nano"] == 2 * CENT_NANO
    assert re.search(r'gained" [^>]*>2 ct worse off<', cid.get("/market/trades").text)


def test_the_verdict_weighs_the_gain_its_range_and_the_chance_of_a_partner(street):
    bob, ann = street.browser("bob"), street.browser("ann")

    def verdict(price_ct, kwh="2"):
        comparison = compared(bob, side="sell", energy_kwh=kwh, price_ct=price_ct)
        assert (comparison["best"] is not None) == (comparison["verdict"] == "worth-it")
        return comparison["verdict"]

    def said(price_ct, kwh="2"):
        wish = {"slot": NOON_S, "side": "sell", "energy_kwh": kwh, "price_ct": price_ct}
        return text_of(bob.get("/market", query_string=wish))

    cent = CENT_NANO_PER_WH
    estimate = SharingEstimate(
        sell_nano_per_wh=8 * cent,
        buy_nano_per_wh=16 * cent,
        fee_nano_per_wh=4 * cent,
        days=7,
        sell_between=(6 * cent, 10 * cent),
    )
    with patch(
        "market.portal.trading.private_trades.sharing_estimates",
        lambda _, starts, _home: dict.fromkeys(starts, estimate),
    ):
        risky = compared(bob, side="sell", energy_kwh="2", price_ct="9")
        assert gains_in_cents(risky) == {"order": 2 * (9 - 8)}
        assert gains_in_cents(risky, "least_nano") == {"order": 2 * (9 - 10)}
        assert verdict("7") == "no-gain"
        assert verdict("11") == "no-partner", "nobody has ever traded at this time"
        cleared = SimpleNamespace(volume_wh=900, price_nano_per_wh=12 * cent)
        with patch("market.portal.trading.comparison.same_time_books", return_value=[cleared] * 7):
            assert [verdict(price) for price in ("9", "9.5", "11", "13")] == [
                "small-gain",
                "risky",
                "worth-it",
                "no-partner",
            ]
            assert "Not worth it Selling 2.00 kWh at 12:00 You would gain only about 2 ct" in said("9")
            assert "You might gain 3 ct, but could also lose 1 ct." in said("9.5")
            assert "Worth selling Selling 2.00 kWh at 12:00 You would gain about 6 ct." in said("11")
        assert "you get 6.0\N{EN DASH}10.0 ct/kWh uncertain" in said("11")
        bid = {"side": "buy", "slot": NOON_S, "energy_kwh": "1", "price_ct": "17"}
        assert confirm(ann, "/market/orders", bid).status_code == 303
        street.go_on_until(9)
        assert verdict("13") == "worth-it", "a buyer would lose at this price, but Ann has bid it"
        assert "Selling 1.00 kWh at 12:00 You would gain about 5 ct." in said("13")
        assert "Partner for only 1.00 kWh" in said("13")
        assert verdict("13", kwh="0.1") == "small-gain"

    for wrong, sentence in (
        ({"energy_kwh": "much"}, "Give the energy"),
        ({"price_ct": "0.15"}, "Did you mean 15 ct/kWh?"),
        ({"slot": "1"}, "takes no more orders"),
    ):
        assert sentence in compared(bob, **wrong)["problem"]


def test_an_order_counts_against_a_public_offer_and_a_dearer_offer_is_not_recommended(street):
    ann = street.browser("ann")
    listed = ListedOffer(
        offer_id="1",
        code="code",
        from_s=NOON_S,
        until_s=NOON_S + HOUR_S,
        unsold_wh=3_000,
        energy_wh=3_000,
        price_nano_per_wh=6 * CENT_NANO_PER_WH,
        is_negotiable=False,
        is_own=False,
    )
    estimate = SharingEstimate(
        sell_nano_per_wh=6 * CENT_NANO_PER_WH,
        buy_nano_per_wh=20 * CENT_NANO_PER_WH,
        fee_nano_per_wh=4 * CENT_NANO_PER_WH,
        days=7,
    )
    with (
        patch("market.portal.trading.desk_figures.DeskSite.on_offer", return_value=[listed]),
        patch("market.agents.private.surplus.expected_net_wh", return_value={NOON_S: 3_000}),
        patch("market.portal.trading.private_trades.sharing_estimates", return_value={NOON_S: estimate}),
    ):
        before = compared(ann, side="buy")
        best = before["ways"][before["best"]]
        assert best["kind"] == "public-offer"
        # A purse pays 6 ct without VAT, the invoice adds 4.8 ct, and 24 ct are saved.
        assert best["gain"]["expected_with_vat_nano"] == round(3 * 13.2 * CENT_NANO)
        assert best["gain"]["expected_nano"] == 3 * 10 * CENT_NANO
        assert compared(ann, side="buy", price_ct="9")["ways"][-1]["misses_own_price"]
        assert compared(ann, side="buy", price_ct="9")["best"] is None

        bid = {"side": "buy", "slot": NOON_S, "energy_kwh": "3", "price_ct": "10"}
        assert confirm(ann, "/market/orders", bid).status_code == 303
        after = compared(ann, side="buy", energy_kwh="3")
    assert after["own_wh"] == 0
    assert gains_in_cents(after)["public-offer"] == 0
    assert after["best"] is None


def check_accessible(page):
    found = Axe().run(page)
    assert found.violations_count == 0, found.generate_report()
    assert page.evaluate("document.documentElement.scrollWidth") == 390


@pytest.mark.long
def test_orders_a_request_and_an_answer_are_made_on_market_and_followed_to_their_bills(street):
    with running_chromium() as chromium, running_portal(street.portal, lambda: 0) as address:
        ann, bob = (signed_in(chromium, address, name) for name in ("ann", "bob"))
        for role, name in (("link", "Market"), ("button", "Order"), ("button", "Place the order")):
            press(ann, role, name)  # three clicks from Today, at the suggested price
        ann.get_by_text("Your order is placed.").wait_for()
        with ann.expect_navigation():
            ann.get_by_role("button", name="Withdraw the order").click()

        ask_market(ann, "Buy", "3", "18")
        ann.locator("#ways[aria-busy=false]").wait_for()
        press(ann, "button", "Ask neighbours")
        press(ann, "button", "Publish the request")

        cid = signed_in(chromium, address, "cid", java_script_enabled=False)
        ask_market(cid, "Buy", "1", "12")
        with cid.expect_navigation():
            cid.keyboard.press("Enter")  # compares, and orders nothing
        assert "1 kWh at 14.4 ct/kWh" in cid.locator("[data-way=order]").inner_text()
        press(cid, "button", "Order")
        press(cid, "button", "Place the order")

        ask_market(bob, "Sell", "2", "9")
        bob.locator("#ways[aria-busy=false]").wait_for()
        assert "6 ct gain" in bob.locator("[data-way=answer]").inner_text()
        check_accessible(bob)
        press(bob, "button", "Answer the request")
        press(bob, "button", "Send the answer")
        ask_market(bob, "Sell", "1", "8")
        bob.locator("#ways[aria-busy=false]").wait_for()
        press(bob, "button", "Order")
        press(bob, "button", "Place the order")

        street.go_on_until(13)
        street.bill(DAY, ann=3, bob=-3, cid=1)
        for page, title, result, bill_line in (
            (ann, "Your request", r"31.2 ct.*2.00 kWh.*Partly traded", r"€0.31.*2.00 kWh"),
            (cid, "Purchase", r"14.4 ct.*Traded in full", r"€0.14.*1.00 kWh"),
            # Sharing would have paid Bob 11.9375 ct for each kWh, so his two trades of that slot have lost.
            (bob, "Your answer", r"\+18 ct.*Traded in full.*5.9 ct worse off", r"€0.26.*3.00 kWh"),
            (bob, "Sale", r"\+8 ct.*Traded in full.*3.9 ct worse off", r"€0.26.*3.00 kWh"),
        ):
            page.goto("/market/trades")
            line = page.locator(".entry", has_text=title)
            assert re.search(result, line.inner_text(), re.DOTALL)
            line.get_by_role("link", name="Bill").click()
            billed = page.locator("#lines li", has_text="Traded").inner_text()
            assert re.search(bill_line, billed, re.DOTALL)
        press(ann, "link", "Check this bill")
        ann.get_by_text("The amount is right.").wait_for()

        german = chromium.new_page(**PHONE | {"locale": "de-DE"}, storage_state=ann.context.storage_state())
        german.goto(f"{address}/market/trades")
        german.get_by_text("Teils ausgeführt").click()
        german.get_by_text("Für 1,00 kWh von Ihrem Versorger haben Sie 0,20").wait_for()
        check_accessible(german)


def test_a_peer_to_peer_order_leads_the_agents_and_is_likely_only_where_books_have_traded(tmp_path):
    with request_street(tmp_path / "town", kind="peer-to-peer") as street:
        bob = street.browser("bob")
        untried = compared(bob, side="sell")
        # Sellers get between 6 and 16 ct, and agents ask at least 7 and bid at most 15.
        suggested = untried["suggested"]
        assert suggested["sell_nano_per_wh"] == 6.5 * CENT_NANO_PER_WH
        assert suggested["buy_nano_per_wh"] == (15.5 + 4) * CENT_NANO_PER_WH
        assert (untried["energy_wh"], untried["best"]) == (2_000, None)

        earlier = SimpleNamespace(
            slot_start_s=NOON_S - 24 * HOUR_S, volume_wh=900, price_nano_per_wh=13 * CENT_NANO_PER_WH
        )
        with (
            patch("market.portal.trading.expected_price.same_time_books", return_value=[earlier]),
            patch("market.portal.trading.comparison.same_time_books", return_value=[earlier]),
        ):
            selling = compared(bob, side="sell")
            too_dear = compared(bob, side="sell", price_ct="14")
        # One earlier book counts as much as the middle of the range, which is 11 ct.
        assert gains_in_cents(selling) == {"order": 2 * (12 - 6)}
        assert gains_in_cents(selling, "least_nano") == {"order": 2 * (6.5 - 6)}
        assert (selling["best"], too_dear["best"]) == (0, None)


def test_market_explains_an_empty_book_and_a_missing_order_card(tmp_path):
    with request_street(tmp_path / "town", kind="peer-to-peer") as street:
        ann, bob = map(street.browser, ("ann", "bob"))
        terms = {"slot": NOON_S - 2 * HOUR_S, "energy_kwh": "1"}
        confirm(ann, "/market/orders", terms | {"side": "buy", "price_ct": "16"})
        confirm(bob, "/market/orders", terms | {"side": "sell", "price_ct": "8"})
        street.go_on_until(10)
        for path in ("/market", "/market/book"):
            page = ann.get(path, query_string={"slot": NOON_S}).text
            assert "Agents order only shortly before the book closes at 11:55." in page
        assert re.search(r'Last clearing price, for 10:00</a><br>\s+<span class="big">10.00<', page)
        for side, shown in (("sell", "10.0 ct/kWh for sellers"), ("buy", "16.8 ct/kWh for buyers")):
            assert f"Last clearing price {shown}, 10:00" in text_of(ann.get(f"/market?side={side}"))
        assert "You cannot order" not in ann.get("/market").text
        last_s = compared(ann)["starts_s"][-1]
        assert "You cannot order for this time yet" in ann.get("/market", query_string={"slot": last_s}).text
