"""Invoices state private trades at their price, and ask for the same amounts as without these lines."""

from dataclasses import replace
from decimal import Decimal

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from chaincode.api.records import decode, encode
from market.billing.invoicing.home_month import bill_month
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.joining import join_months
from market.tariffs.invoice_lines import Delivered, make_invoice
from tests.market.billing.metered_day import NOON, billed_day, example_tariff
from tests.market.billing.papers import issued_for, printed

TARIFF = example_tariff()
"""At noon it asks 24 cents, pays 7, and has a fee of 4.5 on energy from neighbours; VAT is 20 %."""


def issued_to(*homes, **terms):
    found = []
    for billed in billed_day(TARIFF, *homes, **terms):
        month = bill_month(TARIFF, [billed])
        alone = Delivered.alone(month.delivered.slot_start_s, 3_600, month.delivered.metered_wh)
        found.append(issued_for(month.invoice, alone_cents=make_invoice(TARIFF, alone).total_cents))
    return found


def test_a_purchase_has_its_price_and_counts_in_the_comparison():
    buyer, _ = issued_to({NOON: (4_000, 0, 4_000)}, {NOON: (-4_000, 0, -4_000)}, private_price=150_000)
    text = printed(buyer)
    assert buyer.invoice.total_cents == round(4 * 4.5 * 1.2) == 22
    assert "Bought in private, already paid 4.000 kWh 0.15 EUR/kWh 0.00" in text
    assert "You have already paid 0.60 EUR from your purse." in text
    assert "your energy cost 0.82 EUR in all" in text
    assert "would cost 1.15 EUR" in text
    assert "0.0000" not in text


def test_a_purchase_above_the_tariff_is_called_worse():
    buyer, _ = issued_to({NOON: (4_000, 0, 4_000)}, {NOON: (-4_000, 0, -4_000)}, private_price=400_000)
    assert f"is {(22 + 160 - 115) / 100} EUR worse" in printed(buyer)


def test_a_sale_that_is_half_delivered_says_what_is_paid_back_and_why():
    seller, buyer = issued_to({NOON: (-2_500, 0, -5_000)}, {NOON: (5_000, 0, 5_000)}, private_price=180_000)
    text = printed(seller)
    assert "Sold in private, already paid 2.500 kWh 0.18 EUR/kWh 0.00" in text
    assert "Price returned for private energy that was not delivered or used 0.45" in text
    assert "You have already received 0.90 EUR in your purse." in text
    assert "2.500 kWh of it did not reach neighbours as agreed, so you pay back the price" in text
    assert "worse" not in text  # 0.90 less 0.45 and 0.04 for the missed part, where the tariff pays 0.18
    assert "2.500 kWh of it did not reach you from neighbours as agreed, so we refund" in printed(buyer)


@pytest.mark.parametrize("by_meter", [True, False])
def test_a_price_that_the_market_does_not_know_is_not_printed_as_zero(by_meter):
    buyer, _ = issued_to({NOON: (4_000, 0, 4_000)}, {NOON: (-4_000, 0, -4_000)}, by_meter=by_meter)
    text = printed(buyer)
    assert buyer.invoice.charges[0].name == "Bought in private, already paid, price not known"
    assert "0.0000" not in text
    assert "We do not know the price of 4.000 kWh" in text
    assert "At the tariff alone" not in text


def test_a_quarter_adds_its_months_up_and_keeps_each_price():
    homes = {NOON: (1_000, 0, 1_000)}, {NOON: (-1_000, 0, -1_000)}
    months = [issued_to(*homes, private_price=price)[0] for price in (150_000, 125_000, 150_000)]
    invoice = decode(encode(join_months(months)), IssuedInvoice).invoice
    lines = [(each.quantity, each.price) for each in invoice.charges if "private" in each.name]
    assert lines == [(2, Decimal("0.15")), (1, Decimal("0.125"))]
    assert (invoice.private.bought_wh, invoice.private.purses_nano) == (3_000, 425_000_000)


ENERGY = st.integers(-3_000, 3_000)
HOMES = st.lists(
    st.dictionaries(st.sampled_from([11, NOON]), st.tuples(ENERGY, ENERGY, ENERGY)), min_size=2, max_size=3
)


@settings(max_examples=60, deadline=None)
@given(HOMES, st.none() | st.integers(1, 500_000), st.booleans())
def test_the_lines_of_private_energy_change_no_amount_and_no_energy(homes, price, by_meter):
    for billed in billed_day(TARIFF, *homes, private_price=price, by_meter=by_meter):
        month = bill_month(TARIFF, [billed])
        now, before = month.invoice, make_invoice(TARIFF, replace(month.delivered, private=()))
        assert (now.total_cents, now.supplied_cents) == (before.total_cents, before.supplied_cents)
        for side in ("charges", "income"):
            lines, old = getattr(now, side), getattr(before, side)
            assert [each.cents for each in lines if each.cents] == [each.cents for each in old if each.cents]
            assert sum(each.quantity for each in lines) == sum(each.quantity for each in old)
            assert all(each.quantity >= 0 for each in lines)
