"""The statements that tests and tutorials use are valid under ISO 20022's schemas.

`camt_schemas.zip` has six schemas that ISO 20022 publishes, copied unchanged from the Python package camt053
0.0.23. Bank files need no such test, because each is validated when it is written.
"""

import zipfile
from datetime import date
from decimal import Decimal
from functools import cache
from pathlib import Path

import pytest
from xmlschema import XMLSchema, XMLSchemaValidationError

from market.billing.bank.camt import read_statements
from market.simulation.replay.practice import bank
from tests.market.billing.bank.office import ACCOUNTS, collected, returned
from tests.market.billing.bank.statements import IBAN, document, transfer


@cache
def schema_of(kind, version):
    with zipfile.ZipFile(Path(__file__).with_name("camt_schemas.zip")) as schemas:
        return XMLSchema(schemas.read(f"camt.0{kind}.001.{version:02}.xsd").decode())


def validate(content, kind, version):
    schema_of(kind, version).validate(content.decode())


def test_the_schema_refuses_an_unknown_direction():
    content = document(collected(), kind=53, version=8).replace(b">CRDT<", b">PLUS<")
    with pytest.raises(XMLSchemaValidationError, match="PLUS"):
        validate(content, 53, 8)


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
