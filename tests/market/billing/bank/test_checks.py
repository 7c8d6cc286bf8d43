"""SEPA's characters and days, and the faults that are found in a customer's data."""

import re
from datetime import date, timedelta

import pytest
from msgspec.structs import replace

from market.billing.bank import rules
from market.billing.bank.checks import (
    check_customer,
    check_in_francs,
    check_utility,
    postal_address,
    shared_mandates,
)
from market.billing.customers import Customer
from tests.market.billing.bank.support import ANN, BOB, LATIN, SWISS, TURKISH, UTILITY, mandate
from tests.market.billing.hamlet import TODAY


@pytest.mark.parametrize(
    ("text", "spelled"),
    [
        ('Müller & Söhne "Süd" a_b@c', "Mueller + Soehne 'Sued' a-b(at)c"),
        ("Mu\N{COMBINING DIAERESIS}ller-Weiß", "Mueller-Weiss"),
        ("Łukasz Dvořák", "Lukasz Dvorak"),
        ("Иван Петров", "Ivan Petrov"),
        ("王伟", "Wang Wei"),
        (" a\n<b>\0c ", "a b c"),
        ("\N{GRINNING FACE} ?", ""),
    ],
)
def test_names_are_spelled_in_latin_letters(text, spelled):
    assert rules.sepa_text(text, 70) == spelled


def test_text_of_any_script_fits_characters_and_length():
    for first in range(0, 0x20000, 16):
        spelled = rules.sepa_text("".join(map(chr, range(first, first + 16))), 35)
        assert re.fullmatch(LATIN, spelled)
        assert spelled == spelled.strip()[:35]


def test_target_is_closed_on_weekends_and_six_holidays():
    days = [date(2025, 1, 1) + timedelta(days=more) for more in range(365)]
    closed = [day for day in days if not rules.is_banking_day(day)]
    holidays = [f"{day:%m-%d}" for day in closed if day.weekday() < 5]
    assert holidays == ["01-01", "04-18", "04-21", "05-01", "12-25", "12-26"]
    assert len(closed) == 104 + 6


@pytest.mark.parametrize(
    ("today", "terms", "cents", "due"),
    [
        ("2026-03-04", {}, 1, "2026-03-18"),
        ("2026-03-20", {}, 1, "2026-04-07"),  # from Good Friday past Easter
        ("2026-03-04", {"pay_within_days": 5}, 1, "2026-03-18"),
        ("2026-03-04", {"pay_within_days": 5}, -1, "2026-03-09"),
        ("2026-03-04", {"pay_within_days": 5, "notice_days": 5}, 1, "2026-03-09"),
        ("2026-03-06", {"pay_within_days": 1, "notice_days": 1}, 1, "2026-03-10"),  # the banks' two days
    ],
)
def test_an_invoice_is_due_on_a_banking_day_after_the_notice(today, terms, cents, due):
    assert str(rules.due_date(replace(UTILITY, **terms), ANN, date.fromisoformat(today), cents)) == due


def test_debits_are_handed_in_two_banking_days_ahead():
    assert rules.hand_in_by(date(2026, 4, 7), is_debit=True) == date(2026, 4, 1)
    assert rules.hand_in_by(date(2026, 4, 7), is_debit=False) == date(2026, 4, 7)


@pytest.mark.parametrize(
    ("changes", "fields"),
    [
        ({}, []),
        ({"iban": "", "mandate": None, "name": "?"}, []),
        ({"iban": TURKISH}, ["iban"]),
        (SWISS, []),
        (SWISS | {"bic": "", "address": ()}, ["bic", "address"]),
        (SWISS | {"address": ("10 High Street", "London SW1A 1AA")}, ["address"]),
        (SWISS | {"address": ("10 High Street", "London SW1A 1AA"), "town": "London"}, []),
        ({"name": "\N{GRINNING FACE}"}, ["account_holder"]),
        ({"name": "\N{GRINNING FACE}", "account_holder": "Ann"}, []),
        (mandate("2026-03-04"), []),
        (mandate("2026-03-05"), ["mandate.signed_on"]),
        (mandate("2023-03-04"), []),
        (mandate("2023-03-03"), ["mandate.signed_on"]),
        (mandate("2012-02-29", last_used_on=date(2025, 12, 1)), []),
        (mandate("2012-02-29", last_used_on=date(2062, 1, 1)), ["mandate.last_used_on"]),
        (mandate("2026-01-01", "2026/1"), []),
        *((mandate("2026-01-01", each), ["mandate.reference"]) for each in ("/1", "1/", "1//2")),
    ],
)
def test_faults_name_their_fields(changes, fields):
    faults = check_customer(replace(ANN, **changes), today=TODAY, utility=UTILITY)
    assert [each.field for each in faults] == fields


def test_a_stored_iban_with_digits_of_another_script_is_a_named_fault():
    iban = "CH\N{ARABIC-INDIC DIGIT NINE}300762011623852957"
    customer = Customer(name="Ann", address=("Weg 1", "8001 Zürich"), iban=iban, bic="POFICHBE")
    assert [each.field for each in check_customer(customer, today=TODAY)] == ["iban"]
    assert [each.field for each in check_in_francs(customer, None)] == ["iban"]


def test_a_collection_keeps_a_mandate_alive():
    old = replace(ANN, **mandate("2020-01-01"))
    assert check_customer(old, today=TODAY, last_used_on=date(2024, 1, 1)) == []


def test_a_utility_outside_the_eea_needs_its_bic_and_all_addresses():
    swiss = replace(UTILITY, iban=SWISS["iban"], bic="", address=("Main Street 1",))
    assert [each.field for each in check_utility(swiss)] == ["utility.bic"]
    faults = check_customer(replace(ANN, address=()), today=TODAY, utility=swiss)
    assert [each.field for each in faults] == ["address", "utility.address"]


@pytest.mark.parametrize(
    ("lines", "parts"),
    [
        (["Am Hof 2a/3"], ("Am Hof", "2a/3", ())),
        (["10 High Street"], ("10 High Street", "", ())),
        (["c/o Bär", "Top 4", "Gartenweg 2"], ("", "", ("c/o Baer, Top 4", "Gartenweg 2"))),
    ],
)
def test_an_address_is_structured_unless_it_has_several_lines_before_the_town(lines, parts):
    assert postal_address(replace(ANN, address=(*lines, "CH-8001 Zürich"))) == ("8001", "Zuerich", *parts)


def test_two_homes_share_a_reference_only_under_one_mandate():
    assert shared_mandates({"ann": ANN, "shed": replace(ANN, iban="at61 1904 3002 3457 3201")}) == {}
    twice = shared_mandates({"ann": ANN, "bob": replace(BOB, **mandate("2026-01-05", "m-ANN"))})
    assert "of bob" in str(twice["ann"].what)
    assert "of ann" in str(twice["bob"].what)
