"""Amounts and prices as people type them."""

from decimal import Decimal

import pytest

from market.office.invoice_runs.single_documents import DocumentRefused, cents_of, percent_of
from market.typed_numbers import CENTS, MONEY, as_number, parse_number

APOSTROPHE = "\N{RIGHT SINGLE QUOTATION MARK}"


@pytest.mark.parametrize(
    ("cents", "texts"),
    [
        (123_450, ["1'234.50", f"1{APOSTROPHE}234.50", "1 234,50", "1\u202f234,5", "1.234,50", "1,234.50"]),
        (4_000, ["40", "40.-", "40,--", "40.\N{EN DASH}", "CHF 40", "Fr. 40.-", "40 €", "EUR40", " 040,0 "]),
        (123_400, ["1'234", "1 234", "1.234,-", "1'234.-"]),
    ],
)
def test_an_amount_with_one_meaning_is_accepted(cents, texts):
    assert [cents_of(each) for each in texts] == [cents] * len(texts)


@pytest.mark.parametrize(
    "text", ["1,234", "1.234", "1.230", "12'34", "1,23,4", "1.234.50", "-5", "40 Rp.", "4e2", "", "CHF", "٤٠"]
)
def test_an_ambiguous_or_malformed_amount_is_refused(text):
    with pytest.raises(DocumentRefused):
        cents_of(text)


def test_a_price_keeps_its_three_decimals_and_takes_only_its_own_unit():
    prices = [
        parse_number(each, decimals=4, units=CENTS) for each in ("16.919", "16,919 Rp./kWh", "CHF 0.17")
    ]
    assert prices == [Decimal("16.919"), Decimal("16.919"), None]
    assert parse_number("1.234.567", decimals=2, units=MONEY) == 1_234_567
    assert [percent_of(each) for each in ("0 %", "8,1%", "")] == [0, Decimal("8.1"), None]


@pytest.mark.parametrize(
    ("typed", "written"),
    [("31,50", "31.50"), ("-,5", "-0.5"), ("1.234,5", "1234.5"), ("100", "100"), ("", ""), ("5 kW", "5 kW")],
)
def test_a_typed_number_is_written_with_a_point_and_other_text_is_left(typed, written):
    assert as_number(typed) == written
