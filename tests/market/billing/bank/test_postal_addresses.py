"""The country and the time of creation in bank files."""

import dataclasses
import xml.etree.ElementTree as ET
from datetime import UTC, date, datetime

import pytest
from msgspec.structs import replace

from market.billing.bank import pain
from market.billing.bank.pain import Instruction, checked_file
from market.billing.bills.key import BillingError
from market.billing.customers import Customer, Utility
from market.office.customers.customer_cells import customer_from
from tests.market.billing.bank.support import SWISS, texts

IN_ZURICH = Utility(
    name="vZEV", address=("Weg 1", "8002 Zürich"), iban="CH5800791123000889012", payouts_in_chf=True
)
IN_LINZ = Utility(name="EEG", address=("Weg 1", "4020 Linz"), iban="AT483200000012345864")
IN_ULM = Utility(name="Werk", address=("Weg 1", "89073 Ulm"), iban="DE89370400440532013000")


def payout(sample, utility, *lines, country="", today=date(2026, 12, 1)):
    currency = "CHF" if utility is IN_ZURICH else "EUR"
    invoice = replace(sample, invoice=dataclasses.replace(sample.invoice, currency=currency))
    customer = Customer(name="Anna", address=("Rain 4", *lines), country=country, **SWISS)
    order = Instruction(invoice, customer, -100, "invoice-1", date(2026, 12, 4))
    return ET.fromstring(checked_file(utility, [order], today=today))


@pytest.mark.parametrize(
    ("utility", "lines", "country", "expected"),
    [
        (IN_ZURICH, ["8001 Bern"], "", "8001 Bern CH"),
        (IN_ZURICH, ["FL-9490 Vaduz"], "", "9490 Vaduz LI"),
        (IN_ZURICH, ["9494 Schaan"], "", "9494 Schaan LI"),
        (IN_ZURICH, ["3000 Bern", "BE"], "", "3000 Bern CH"),
        (IN_ZURICH, ["9490 Vaduz"], "FL", "9490 Vaduz LI"),
        (IN_ZURICH, ["D-79539 Lörrach"], "", "79539 Lörrach DE"),
        (IN_ZURICH, ["A 6900 Bregenz"], "", "6900 Bregenz AT"),
        (IN_ZURICH, ["68300 Saint-Louis", "France"], "", "68300 Saint-Louis FR"),
        (IN_ZURICH, ["6900 Bregenz", "ÖSTERREICH"], "", "6900 Bregenz AT"),
        (IN_LINZ, ["CH-9470 Buchs"], "", "9470 Buchs CH"),
        (IN_LINZ, ["SLO-1000 Ljubljana"], "", "1000 Ljubljana SI"),
        (IN_LINZ, ["9490 Vaduz"], "LI", "9490 Vaduz LI"),
        (IN_LINZ, ["6900 Bregenz"], "", "6900 Bregenz AT"),
        (IN_ULM, ["8001 Bern"], "", "8001 Bern CH"),
    ],
)
def test_a_payee_has_the_iso_code_of_the_country_of_the_address(sample, utility, lines, country, expected):
    root = payout(sample, utility, *lines, country=country)
    assert [texts(root, f"Cdtr/PstlAdr/{tag}")[0] for tag in ("PstCd", "TwnNm", "Ctry")] == expected.split()


@pytest.mark.parametrize("utility", [IN_ZURICH, IN_LINZ])
@pytest.mark.parametrize(
    ("line", "country"), [("79539 Lörrach", ""), ("XY-1234 Ort", ""), ("8001 Bern", "XX")]
)
def test_a_payment_waits_while_the_country_is_unclear(sample, utility, line, country):
    with pytest.raises(BillingError, match="country: the country of the address is unclear"):
        payout(sample, utility, line, country=country)


def test_a_lists_countries_are_stored_as_iso_codes():
    cells = ("FL", "uk", "Liechtenstein", "Oesterreich", "Suisse", "DEU", "ae", "")
    found = [customer_from({"name": "Anna", "country": each}).country for each in cells]
    assert found == ["LI", "GB", "LI", "AT", "CH", "DE", "AE", ""]


def test_a_file_written_just_after_local_midnight_is_not_dated_a_day_ahead(sample, monkeypatch):
    class Clock(datetime):
        @classmethod
        def now(cls, tz=None):
            return datetime(2026, 11, 30, 23, 10, tzinfo=UTC)

    monkeypatch.setattr(pain, "datetime", Clock)
    assert texts(payout(sample, IN_ZURICH, "8001 Bern"), "CreDtTm") == ["2026-11-30T23:10:00Z"]
