"""The statements that tests and tutorials use are valid under ISO 20022's schemas.

No package has these schemas. Put files such as camt.053.001.08.xsd from iso20022.org into a folder, and name
it in WATTLOOM_CAMT_SCHEMAS. Bank files need no such test, because each is validated when it is written.
"""

import os
from datetime import date
from decimal import Decimal
from pathlib import Path

import pytest
from xmlschema import XMLSchema

from market.billing.bank.camt import read_statements
from market.replay.practice import bank
from tests.market.billing.bank.office import ACCOUNTS, collected, returned
from tests.market.billing.bank.statements import IBAN, document, transfer

FOLDER = os.environ.get("WATTLOOM_CAMT_SCHEMAS", "")

pytestmark = pytest.mark.skipif(not FOLDER, reason="WATTLOOM_CAMT_SCHEMAS names no folder of camt schemas")


def validate(content, kind, version):
    XMLSchema(Path(FOLDER) / f"camt.0{kind}.001.{version:02}.xsd").validate(content.decode())


@pytest.mark.parametrize("version", [2, 8])
@pytest.mark.parametrize("kind", [52, 53, 54])
def test_the_statements_of_the_tests_are_valid_and_are_read(kind, version):
    payment = transfer(5_200, "Invoice 4", name="Tom & Müller", iban=ACCOUNTS["tom"], bank_ref="B-1")
    content = document(collected(batch="P-1"), returned(), payment, kind=kind, version=version)
    validate(content, kind, version)
    [statement] = read_statements([("file", content)], ibans={IBAN}, currency="EUR").statements
    assert sorted(each.cents for each in statement.movements) == [-2_900, 240, 1_300, 2_600, 5_200]


@pytest.mark.parametrize("currency", ["EUR", "CHF"])
def test_the_statements_of_the_tutorials_are_valid(currency):
    day = date(2026, 5, 4)
    payer = bank.Item(Decimal("12.30"), "Ann & Bob", ACCOUNTS["ann"], "April", "invoice-1")
    payee = payer._replace(amount=-payer.amount)
    bookings = [
        bank.AccountEntry(day, "debits", bank.DEBITS, [payer, payer]),
        bank.AccountEntry(day, "payouts", bank.PAYOUTS, [payee]),
        bank.AccountEntry(day, "return", bank.RETURN, [payee]),
        bank.AccountEntry(day, "transfer", bank.TRANSFER, [payer._replace(iban="")]),
    ]
    validate(bank.statement(bookings, day, day, currency=currency), 53, 8)
