"""A search finds what a clerk copies from a bank statement or an e-mail."""

from datetime import date

import pytest

from market.billing.bank.rules import sepa_text
from market.billing.customers import Customer, Mandate
from market.office.customers.search import searchable_customer, select

IBAN = "AT48 3200 0000 1234 5864"
CUSTOMERS = {
    "home0001": Customer(name="Jürgen Müller", address=("Mill Lane 12", "4020 Linz"), iban=IBAN),
    "home0002": Customer(name="Łucja Nowak", address=("Mill Lane 1", "4020 Linz")),
    "home0003": Customer(
        name="Søren Ådal", address=("Mill Lane 21", "4020 Linz"), email="an.ida@example.org"
    ),
    "home0004": Customer(name="Ida Eder", address=("Weg 1", "4600 Wels"), email="ida@example.org"),
    "home0005": Customer(
        name="王芳",
        iban="AT61 1904 3002 3457 3201",
        mandate=Mandate(reference="M-2026-5", signed_on=date(2026, 1, 5)),
    ),
}


def found(search):
    homes = select(search, CUSTOMERS, lambda home: searchable_customer(CUSTOMERS[home], home))
    return [int(home[-1]) for home in homes]


@pytest.mark.parametrize(
    ("search", "homes"),
    [
        ("Juergen", [1]),
        ("Jurgen", [1]),
        ("Ju\N{COMBINING DIAERESIS}rgen MÜLL", [1]),
        ("Lucja", [2]),
        ("Soeren Aadal", [3]),
        ("王", [5]),
        (f"IBAN {IBAN}", [1]),
        (f"IBAN:{IBAN.replace(' ', '')}, BIC RLNWATWW.", [1]),
        (IBAN.replace(" ", "-"), [1]),
        ("Mill Lane 1", [2]),
        ("Mill Lane 1, 4020 Linz", [2]),
        ("mill lane", [1, 2, 3]),
        ("Ida Eder <ida@example.org>", [4]),
        ('From: "Eder, Ida" <IDA@example.org>', [4]),
        ("Ida Eder <an.ida@example.org>", [3]),
        ("Mandat M-2026-5 Strom", [5]),
        ("Gutschrift MUELLER JUERGEN Strom April", [1]),
        ("3200", []),
        ("%", []),
        ("Ida Nowak", []),
        (" ", [1, 2, 3, 4, 5]),
    ],
)
def test_a_copied_text_finds_its_customer(search, homes):
    assert found(search) == homes


@pytest.mark.parametrize("home", CUSTOMERS)
def test_the_name_in_our_own_bank_files_finds_its_customer(home):
    assert found(sepa_text(CUSTOMERS[home].name, 70)) == [int(home[-1])]
