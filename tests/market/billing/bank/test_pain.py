"""The rules in which the EPC's, the German and the Austrian banks' schemas are stricter than ISO's."""

import re
import xml.etree.ElementTree as ET
from datetime import date

import pytest
from msgspec.structs import replace

from market.billing.bank import next_files
from market.billing.bank.pain import Collected, Instruction, checked_file
from market.billing.bills.key import BillingError
from market.billing.customers import Customers
from tests.market.billing.bank.support import ANN, BOB, LATIN, SWISS, UTILITY, texts
from tests.market.billing.hamlet import TODAY

DUE = date(2026, 3, 18)
AWKWARD = replace(UTILITY, name='Strom & Gas "Süd"', bic="", creditor_id="at61 zzz 01234567890")


def awkward_file(invoice, sign):
    payments = [
        Instruction(invoice, replace(ANN, name="王" * 70), sign, "invoice-1", DUE),
        Instruction(invoice, replace(BOB, name="a_b@c <d>", **SWISS), 123_456 * sign, "invoice-2", DUE),
        Instruction(invoice, BOB, 99_999_999_999 * sign, "invoice-3", date(2026, 3, 19)),
    ]
    earlier = {"M-ANN": Collected(date(2026, 2, 18), BOB.iban)}
    return checked_file(AWKWARD, payments, today=TODAY, earlier=earlier)


@pytest.fixture(scope="module")
def debits(sample):
    return ET.fromstring(awkward_file(sample, 1))


@pytest.fixture(scope="module")
def payouts(sample):
    return ET.fromstring(awkward_file(sample, -1))


def test_no_element_is_empty_and_all_text_is_latin_and_short(debits, payouts):
    for root in (debits, payouts):
        leaves = [each.text or "" for each in root.iter() if not len(each)]
        assert all(text.strip() and re.fullmatch(LATIN, text) for text in leaves)
        assert max(map(len, texts(root, "Nm"))) in (69, 70)
        assert texts(root, "InitgPty/Nm") == ["Strom + Gas 'Sued'"]
        assert re.fullmatch(r"2026-03-04T[\d:]{8}Z", *texts(root, "CreDtTm"))


def test_counts_and_sums_are_stated_for_the_file_and_for_each_day(debits, payouts):
    for root in (debits, payouts):
        assert texts(root, "InstdAmt") == ["0.01", "1234.56", "999999999.99"]
        assert texts(root, "NbOfTxs") == ["3", "2", "1"]
        assert texts(root, "CtrlSum") == ["1000001234.56", "1234.57", "999999999.99"]
        assert (texts(root, "ChrgBr"), texts(root, "SvcLvl/Cd")) == (["SLEV"] * 2, ["SEPA"] * 2)
    names = [text for root in (debits, payouts) for tag in ("MsgId", "PmtInfId") for text in texts(root, tag)]
    assert len(set(names)) == 6


def test_a_bank_without_a_bic_is_not_provided_or_left_out(debits, payouts):
    assert texts(debits, "Othr/Id").count("NOTPROVIDED") == 4
    assert texts(payouts, "DbtrAgt/FinInstnId/Othr/Id") == ["NOTPROVIDED"] * 2
    assert len(texts(payouts, "CdtrAgt")) == 1
    assert texts(debits, "BICFI") == texts(payouts, "BICFI") == [SWISS["bic"]]


def test_debits_have_a_compact_creditor_id_and_tell_of_a_mandates_new_account(debits):
    assert texts(debits, "CdtrSchmeId/Id/PrvtId/Othr/Id") == ["AT61ZZZ01234567890"] * 2
    assert (texts(debits, "AmdmntInd"), texts(debits, "OrgnlDbtrAcct/Id/Othr/Id")) == (["true"], ["SMNDA"])


def test_only_payments_outside_the_eea_have_addresses(sample, debits, payouts):
    home = ["Garden Road", "2", "1010", "Smalltown", "AT"]
    assert texts(debits, "PstlAdr/*") == texts(payouts, "PstlAdr/*") == home
    swiss = replace(BOB, address=("c/o Ann", "Weg 1", "8001 Bern"), country="CH", **SWISS)
    payment = Instruction(sample, swiss, -1, "invoice-1", DUE)
    german = ET.fromstring(checked_file(replace(UTILITY, iban=BOB.iban), [payment], today=TODAY))
    assert texts(german, "Dbtr/PstlAdr/*") == ["Main Street", "1", "1010", "Smalltown", "DE"]
    assert texts(german, "Cdtr/PstlAdr/*") == ["8001", "Bern", "CH", "c/o Ann", "Weg 1"]


@pytest.mark.parametrize(
    ("changes", "told"),
    [
        ({"cents": 0}, "amount"),
        ({"cents": 10**11}, "amount"),
        ({"day": date(2026, 3, 3), "cents": -1}, "date: .* from 2026-03-04 on"),
        ({"day": date(2026, 3, 5)}, "date: .* from 2026-03-06 on"),
        ({"day": date(2026, 5, 1)}, "date"),
        ({"customer": replace(ANN, mandate=None)}, "mandate: is missing"),
        ({"customer": replace(ANN, mandate=None, iban="")}, "iban: is missing"),
    ],
)
def test_a_faulty_payment_is_refused_by_name(sample, changes, told):
    payment = Instruction(sample, ANN, 100, "invoice-1", DUE)._replace(**changes)
    with pytest.raises(BillingError, match=f"invoice 1 of ann: {told}"):
        checked_file(UTILITY, [payment], today=TODAY)


def test_a_file_that_breaks_the_schema_or_repeats_a_payment_is_refused(sample):
    payment = Instruction(sample, ANN, 100, "invoice-1", DUE)
    for payments, told in (
        ([payment._replace(reference="x" * 36)], "EndToEndId"),
        ([payment, payment], "each payment once"),
        ([payment, payment._replace(cents=-1)], "either debits or payouts"),
    ):
        with pytest.raises(BillingError, match=told):
            checked_file(UTILITY, payments, today=TODAY)


def test_an_invoice_that_is_due_on_a_closing_day_is_collected_on_the_next_banking_day(sample, tmp_path):
    invoice = replace(sample, due_on=date(2026, 4, 3))
    customers = Customers(utility=sample.utility, homes={sample.home: sample.customer})
    ready = next_files.preview(tmp_path, today=sample.issued_on, customers=customers, new=[invoice]).ready
    root = ET.fromstring(checked_file(sample.utility, ready, today=sample.issued_on))
    assert texts(root, "ReqdColltnDt") == ["2026-04-07"]
