"""After each kind of trade, Market, the list of trades, Today, Money and the bill show the same amounts.

Ann buys 2 kWh from Bob for noon, at 9 ct. All expected amounts are calculated here, in cents, from the prices
of `request_street`. A private trade is stored as its agents and the hold node leave it.
"""

import re
from typing import NamedTuple
from unittest.mock import patch

import pytest

from market.negotiation.terms import Side
from market.service.duties.bills import bill_day
from tests.market.portal.browsers import PHONE, running_chromium, running_portal
from tests.market.portal.market_page import ask_market, press, signed_in
from tests.market.portal.request_street import CENT_NANO_PER_WH, DAY, NOON_S, request_street
from tests.market.portal.stored_trades import declared, paid_trade

pytestmark = pytest.mark.long

TARIFF_CT, FEE_CT, FEED_IN_CT, PRICE_CT = 20, 4, 6, 9
WITH_VAT = 1.2
TRADED_KWH = 2
EARLIER_KWH = 4
"""Bob fed this in on the day before, so Money's month has it too."""

TRADE_ROW = ".entry:first-child"


class Amounts(NamedTuple):
    """What a family should see, in cents; it pays positive amounts."""

    price: float
    trade: float
    adjustment: float
    invoice: float
    trading_gain: float
    whole_gain: float


def expected_amounts(kind, way, fed_in_kwh, sellers_vat):
    """Return Ann's and Bob's amounts. She draws all that she has bought, and he may feed in less."""
    missed_kwh = TRADED_KWH - fed_in_kwh
    highest_ct = TARIFF_CT - FEE_CT
    untraded_buy_ct, untraded_sell_ct = TARIFF_CT, FEED_IN_CT
    if kind == "sharing":  # three parts of the energy's worth, and one part of the middle price
        middle_ct = (highest_ct + FEED_IN_CT) / 2
        worth_ct = (middle_ct * fed_in_kwh + highest_ct * missed_kwh) / TRADED_KWH
        untraded_sell_ct = (3 * worth_ct + middle_ct) / 4
        untraded_buy_ct = untraded_sell_ct + FEE_CT

    is_private = way == "private"
    buy_ct = PRICE_CT + FEE_CT * WITH_VAT if is_private else (PRICE_CT + FEE_CT) * WITH_VAT
    sell_ct = PRICE_CT if is_private else PRICE_CT * sellers_vat
    purse_ct = TRADED_KWH * PRICE_CT if is_private else 0
    paid_ct = fed_in_kwh * buy_ct
    charge_ct = missed_kwh * (highest_ct - PRICE_CT)
    earned_ct = fed_in_kwh * sell_ct - charge_ct
    ann = Amounts(
        price=buy_ct,
        trade=paid_ct,
        adjustment=0,
        invoice=paid_ct + missed_kwh * TARIFF_CT * WITH_VAT - purse_ct,
        trading_gain=fed_in_kwh * untraded_buy_ct * WITH_VAT - paid_ct,
        whole_gain=fed_in_kwh * TARIFF_CT * WITH_VAT - paid_ct,
    )
    bob = Amounts(
        price=sell_ct,
        trade=-fed_in_kwh * sell_ct,
        adjustment=charge_ct,
        invoice=purse_ct - earned_ct,
        trading_gain=earned_ct - fed_in_kwh * untraded_sell_ct * sellers_vat,
        whole_gain=earned_ct - fed_in_kwh * FEED_IN_CT * sellers_vat,
    )
    return ann, bob


@pytest.fixture(scope="module")
def chromium():
    with running_chromium() as browser:
        yield browser


def cents(page, selector, negative="(?!)"):
    """Return the first amount or price in an element, with a minus if its text matches `negative`."""
    text = page.locator(selector).inner_text()
    euros, in_cents = re.search(r"€([\d.]+)|([\d.]+) ct", text).groups()
    amount = 100 * float(euros) if euros else float(in_cents)
    return -amount if re.search(negative, text) else amount


def about(amount_ct, step_ct=0.1):
    return pytest.approx(amount_ct, abs=step_ct / 2 + 1e-6)


def trade_on_market(page, side, way, buttons, amounts, *, kind):
    """Make a trade, whose price and gain must already be right before the family confirms it."""
    ask_market(page, side, str(TRADED_KWH), str(PRICE_CT + FEE_CT * (side == "Buy")))
    page.locator("#ways[aria-busy=false]").wait_for()
    assert cents(page, f"[data-way={way}] .terms") == about(amounts.price)
    if (
        kind == "peer-to-peer" and side == "Sell"
    ):  # only Bob expects his energy, and the tariff is no estimate
        assert cents(page, f"[data-way={way}] .gain", "loss") == about(amounts.trading_gain)
    press(page, "button", buttons[0])
    assert cents(page, "h1 + p") == about(amounts.price)
    press(page, "button", buttons[1])


def check_trade_row(page, amounts):
    page.goto("/market/trades")
    assert cents(page, ".entry .detail") == about(amounts.price)
    assert cents(page, f"{TRADE_ROW} .sum", r"\+") == about(amounts.trade)
    if amounts.adjustment:
        assert cents(page, ".entry:has(.traded-energy) .sum", "you get") == about(amounts.adjustment)
    assert cents(page, ".entry .gained", "worse off") == about(amounts.trading_gain)
    assert cents(page, ".day-gain", "worse off") == about(amounts.trading_gain)


def check_totals(page, path, amounts, earlier_ct=0):
    page.goto(path)
    assert cents(page, "#total", "Taken off") == about(amounts.invoice + earlier_ct, 1), path
    assert cents(page, "#gain .figure", "worse") == about(amounts.whole_gain, 1), path
    if amounts.trading_gain != pytest.approx(amounts.whole_gain):  # or else the page states it only once
        assert cents(page, "#trading", "worse") == about(amounts.trading_gain, 1), path


def lines_on_german_phone(chromium, page):
    """Return the number of lines of each part of the trade's row, apart from the cause of a loss."""
    german = chromium.new_page(**PHONE | {"locale": "de-DE"}, storage_state=page.context.storage_state())
    german.goto(page.url)
    count = "part => Math.round(part.offsetHeight / parseFloat(getComputedStyle(part).lineHeight))"
    for cause in german.locator(".entry .cause").all():
        assert 1 <= cause.evaluate(count) <= 2
        cause.evaluate("cause => cause.style.display = 'none'")
    parts = german.locator(f"{TRADE_ROW} > :is(.title, .detail, .foot)").all()
    lines = [part.evaluate(count) for part in parts]
    german.close()
    return lines


@pytest.mark.parametrize(
    ("kind", "way", "fed_in_kwh", "bob_owes_vat"),
    [
        ("sharing", "order", 1, True),
        ("sharing", "request", 2, False),
        ("sharing", "private", 1, False),
        ("peer-to-peer", "order", 2, False),
        ("peer-to-peer", "request", 2, True),
        ("peer-to-peer", "private", 2, True),
    ],
)
def test_all_pages_agree_with_a_calculation(tmp_path, chromium, kind, way, fed_in_kwh, bob_owes_vat):
    sellers_vat = WITH_VAT if bob_owes_vat else 1
    for_ann, for_bob = expected_amounts(kind, way, fed_in_kwh, sellers_vat)
    street_of_kind = request_street(tmp_path / "town", kind=kind, bob_owes_vat=bob_owes_vat)
    with street_of_kind as street, running_portal(street.portal, lambda: 0) as address:
        ann, bob = (signed_in(chromium, address, name) for name in ("ann", "bob"))
        private = []
        if way == "order":
            trade_on_market(ann, "Buy", "order", ("Order", "Place the order"), for_ann, kind=kind)
            trade_on_market(bob, "Sell", "order", ("Order", "Place the order"), for_bob, kind=kind)
        elif way == "request":
            trade_on_market(
                ann, "Buy", "request", ("Ask neighbours", "Publish the request"), for_ann, kind=kind
            )
            trade_on_market(
                bob, "Sell", "answer", ("Answer the request", "Send the answer"), for_bob, kind=kind
            )
        else:
            terms = range(NOON_S, NOON_S + 3_600), 1_000 * TRADED_KWH, PRICE_CT * CENT_NANO_PER_WH
            private = declared("bob", "ann", *terms)
            paid_trade(street.market.town, "ann", Side.BUYER, *terms)
            paid_trade(street.market.town, "bob", Side.SELLER, *terms)
        street.go_on_until(13)
        with patch("market.service.duties.morning.bill_day", lambda *day: bill_day(*day[:2], private)):
            street.bill(DAY, ann=TRADED_KWH, bob=-fed_in_kwh)

        for page, amounts, earlier_ct in (
            (ann, for_ann, 0),
            (bob, for_bob, -EARLIER_KWH * FEED_IN_CT * sellers_vat),
        ):
            check_trade_row(page, amounts)
            assert lines_on_german_phone(chromium, page) == [1, 2, 1]
            if way == "private":
                press(page, "link", "Private purchase" if page is ann else "Private sale")
                assert cents(page, "#final", "keep") == about(amounts.trade + amounts.adjustment)
            check_totals(page, "/today", amounts)
            assert cents(page, "#month-gain .figure", "worse") == about(amounts.whole_gain, 1)
            check_totals(page, "/money", amounts, earlier_ct)
            check_totals(page, f"/money/day/{DAY}", amounts)
            assert cents(page, "#lines .is-good .detail") == about(amounts.price)
            page.close()
