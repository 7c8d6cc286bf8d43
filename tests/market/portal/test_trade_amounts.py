"""The list of trades and the bill show the energy that counts, and one line for the trade adjustment.

The prices are those of `request_street`.
"""

import re
from unittest.mock import patch

import pytest

from market.negotiation.terms import Side
from market.service.duties.bills import bill_day
from tests.market.portal.key_forms import confirm
from tests.market.portal.request_street import CENT_NANO, CENT_NANO_PER_WH, DAY, NOON_S, request_street
from tests.market.portal.stored_trades import declared, paid_trade, text_of
from tests.market.service.town import FIRST


def billed_street(folder, *, stand_ins, drawn_kwh=4, fed_in_kwh=2):
    """Bob sells Ann 3 kWh by order and 1 kWh in private, all at 9 ct; by default he feeds in half of it."""
    with request_street(folder / "town", kind="peer-to-peer", stand_ins=stand_ins) as street:
        for name, side, price_ct in (("ann", "buy", "13"), ("bob", "sell", "9")):
            order = {"side": side, "slot": NOON_S, "energy_kwh": "3", "price_ct": price_ct}
            assert confirm(street.browser(name), "/market/orders", order).status_code == 303
        terms = range(NOON_S, NOON_S + 3_600), 1_000, 9 * CENT_NANO_PER_WH
        private = declared("bob", "ann", *terms)
        paid_trade(street.market.town, "ann", Side.BUYER, *terms)
        path = paid_trade(street.market.town, "bob", Side.SELLER, *terms)
        street.go_on_until(13)
        with patch("market.service.duties.morning.bill_day", lambda *day: bill_day(*day[:2], private)):
            street.bill(DAY, ann=drawn_kwh, bob=-fed_in_kwh)
        yield street, path


@pytest.fixture(scope="module")
def billed(tmp_path_factory):
    yield from billed_street(tmp_path_factory.mktemp("amounts"), stand_ins=False)


@pytest.fixture(scope="module")
def with_stand_ins(tmp_path_factory):
    yield from billed_street(tmp_path_factory.mktemp("stand-ins"), stand_ins=True)


@pytest.fixture(params=[False, True], ids=["plain", "with stand-ins"])
def with_idle_buyer(tmp_path, request):
    yield from billed_street(tmp_path, stand_ins=request.param, drawn_kwh=0.5, fed_in_kwh=4)


def red_parts(browser, page):
    main = browser.get(page).text.partition("<h1")[2]
    return re.findall(r'class="[^"]*\b(?:bad|problem)\b[^"]*"', main)


def test_a_private_trade_bears_only_its_share_of_the_cost_of_missed_trades(billed):
    street, path = billed
    bob = street.browser("bob")
    # Each missed kWh costs 16 - 9 ct. The private sale keeps 0.5 * 9 - 0.5 * 7 ct.
    listed = text_of(bob, "/market/trades")
    assert (
        "Private sale you get + 4.5 ct 12:00 · 0.50 kWh to neighbours at 9.0 ct, instead of 6.0 ct" in listed
    )
    assert "Sale you get + 13.5 ct 12:00 · 1.50 kWh to neighbours at 9.0 ct, instead of 6.0 ct" in listed
    assert "Trade adjustment you pay 14 ct" in listed
    assert "Trade adjustment: charge €0.035 You keep in the end €0.01 " in text_of(bob, path)
    assert bob.get(f"{path}.json").json["shortfall"]["loss_nano"] == 2 * 7 * CENT_NANO


def test_an_order_that_has_traded_cannot_be_withdrawn_and_the_refusal_says_why(billed):
    ann = billed[0].browser("ann")
    [own] = ann.get("/market/orders.json").json["orders"]
    answer = ann.post("/market/orders/withdraw", data={"slot": NOON_S, "order": own["placed"]["order_id"]})
    assert answer.status_code == 422
    assert "This order has traded, and is binding." in answer.text


def test_the_row_of_automatic_trades_has_the_energy_that_the_bill_counts(billed):
    street, _ = billed
    # An order that the portal does not know as a person's counts as the agent's.
    with patch.object(type(street.portal.accounts.orders), "since", return_value=[]):
        listed = text_of(street.browser("ann"), "/market/trades")
    assert "automatically 23.4 ct 1.50 kWh from neighbours at 15.6 ct, instead of 24.0 ct Billed" in listed
    assert "Agreed: 3.00 kWh bought · 15.6 ct/kWh." in listed


@pytest.mark.parametrize("rule", ["billed", "with_stand_ins"])
@pytest.mark.parametrize("page", ["/market/trades", f"/money/day/{DAY}"])
def test_the_list_and_the_bill_lead_from_the_agreed_energy_to_the_billed_energy(request, rule, page):
    street, _ = request.getfixturevalue(rule)
    bought = "in advance 4.000 kWh less: not fed in by the sellers 2.000 kWh From neighbours, traded 2.000"
    sold = "in advance 4.000 kWh less: not fed in by your home 2.000 kWh To neighbours, traded 2.000"
    assert bought in text_of(street.browser("ann"), page)
    assert sold in text_of(street.browser("bob"), page)


def test_with_stand_ins_a_private_sale_is_kept_first_and_the_buyer_is_compensated(with_stand_ins):
    street, _ = with_stand_ins
    assert "Private sale you get + 9 ct" in text_of(street.browser("bob"), "/market/trades")
    ann = street.browser("ann")
    bill = ann.get(f"/money/day/{DAY}.json").json
    amounts_ct = {line["way"]: line["amount_nano"] / CENT_NANO for line in bill["lines"]}
    assert (amounts_ct["compensated"], amounts_ct["utility"]) == (-1.5 * 7, 2 * 20)
    # Half of her order arrived, at 13 ct and VAT, and the compensation is 10.5 ct.
    listed = text_of(ann, "/market/trades")
    assert "Purchase 23.4 ct" in listed
    assert "Trade adjustment you get 10.5 ct" in listed


@pytest.mark.parametrize(
    "page", ["/money", f"/money/month/{DAY:%Y-%m}", "/money/savings", f"/money/day/{DAY}"]
)
def test_money_pages_lead_with_the_energy_from_neighbours_and_its_price(with_stand_ins, page):
    street, _ = with_stand_ins
    text = text_of(street.browser("ann"), page)
    # She pays 1.5 * (9 + 4) * 1.2 ct for her order, and 0.5 * (9 + 4 * 1.2) ct in private.
    assert "2.00 kWh from neighbours at 15.2 ct, instead of 24.0 ct" in text
    assert re.search(r"Trade adjustment:? you get €0\.1[01]", text)
    assert "estimate" not in text


@pytest.mark.parametrize(("home", "words"), [("ann", "better off"), ("bob", "worse off")])
def test_the_list_and_money_have_the_same_words_for_the_result_of_trading(billed, home, words):
    street, _ = billed
    browser = street.browser(home)
    listed = re.search(f"day-gain[^>]*>([\\d.]+) ct {words}<", browser.get("/market/trades").text)
    in_money = re.search(f"€([\\d.]+) {words}", text_of(browser, f"/money/day/{DAY}"))
    assert float(listed[1]) == pytest.approx(100 * float(in_money[1]), abs=0.5)


def test_a_loss_is_red(billed):
    street, _ = billed
    assert red_parts(street.browser("bob"), "/market/trades")
    assert red_parts(street.browser("bob"), f"/money/day/{DAY}")


def test_a_seller_who_has_delivered_sees_no_red(with_idle_buyer):
    street, path = with_idle_buyer
    bob = street.browser("bob")
    assert "less: not needed by the buyers 3.500 kWh" in text_of(bob, "/market/trades")
    assert "Private sale, taken back" in text_of(bob, f"/money/day/{DAY}")
    for page in ("/market/trades", f"/money/day/{DAY}", "/money"):
        assert red_parts(bob, page) == []
    assert "You keep in the end" in text_of(bob, path)


def test_a_seller_sees_what_it_has_supplied_in_place_of_a_neighbour(tmp_path, monkeypatch):
    sellers = "bob", "cid", "dan"  # for privacy, fewer than three do not stand in for each other
    monkeypatch.setattr("tests.market.portal.request_street.NAMES", ("ann", *sellers))
    with request_street(tmp_path / "town", kind="peer-to-peer", stand_ins=True) as street:
        for name, side, kwh, price_ct in (("ann", "buy", 3, 13), *((name, "sell", 1, 9) for name in sellers)):
            order = {"side": side, "slot": NOON_S, "energy_kwh": kwh, "price_ct": price_ct}
            assert confirm(street.browser(name), "/market/orders", order).status_code == 303
        street.go_on_until(13)
        street.bill(DAY, ann=3, bob=-4, cid=0, dan=-1)
        listed = text_of(street.browser("bob"), "/market/trades")
        assert "2.00 kWh to neighbours" in listed
        assert "You also supplied 1.00 kWh that other sellers had promised and did not deliver" in listed
        assert "plus: supplied in place of other sellers 1.000 kWh" in listed
        assert "in place of other sellers" not in text_of(street.browser("cid"), "/market/trades")


@pytest.mark.parametrize("page", ["/money?period=day", f"/money/month/{DAY:%Y-%m}", f"/money/day/{DAY}"])
def test_the_amount_for_energy_says_that_it_includes_the_trade_adjustment(billed, page):
    street, _ = billed
    text = text_of(street.browser("bob"), page)
    assert "Energy and trade adjustment, before VAT" in text
    assert "Energy, before VAT" not in text


def test_a_day_without_trades_names_no_trade_adjustment(billed):
    street, _ = billed
    assert "Energy, before VAT" in text_of(street.browser("bob"), f"/money/day/{FIRST}")


def test_one_large_amount_puts_the_whole_list_into_euros(billed):
    street, _ = billed
    with patch("market.portal.trading.desk_wording.NANO", 20 * CENT_NANO):
        listed = text_of(street.browser("ann"), "/market/trades")
    assert "Purchase €0.23" in listed
    assert "Private purchase €0.07" in listed


@pytest.mark.parametrize(("stand_ins", "worst"), [(False, "€0.05"), (True, "€0.10")])
def test_with_stand_ins_a_missed_sale_can_cost_the_whole_spread(tmp_path, stand_ins, worst):
    with request_street(tmp_path / "town", kind="peer-to-peer", stand_ins=stand_ins) as street:
        order = {"side": "sell", "slot": NOON_S, "energy_kwh": "1", "price_ct": "15"}
        asked = street.browser("bob").post("/market/orders", data=order)
    assert f"At worst it costs you <b>{worst}</b>" in asked.text
