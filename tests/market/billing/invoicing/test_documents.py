"""Invoices as files: what homes read, what the bank gets, and what a crash leaves."""

import dataclasses
import json
import xml.etree.ElementTree as ET
from datetime import date
from decimal import Decimal

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.accounts.records import Transfer
from chaincode.api import Record
from chaincode.api.records import decode, encode
from chaincode.testing import caller
from identity.errors import KeyFileError
from market.billing.bank.collection import Collection, record_received
from market.billing.bank.files import write_bank_files
from market.billing.customers import Language
from market.billing.invoicing.documents import read_issued, write_invoice
from market.billing.pdf.invoice_lead import lead_sentences
from market.billing.pdf.invoice_pdf import draw_invoice
from market.billing.pdf.invoice_sentences import rebate_sentences
from market.billing.wording import Wording
from tests.market.billing.hamlet import CUSTOMERS, DAYS, HOMES, Hamlet
from tests.market.billing.papers import table_rows


@pytest.fixture
async def hamlet(tmp_path):
    """Sun feeds in at all hours, so that it is paid."""
    it = Hamlet(tmp_path)
    it.metered_wh[2] = -300
    await it.settle()
    return it


async def write_month(hamlet, folder):
    made = await hamlet.month(read_issued(folder))
    for each in made.new:
        write_invoice(folder, each, hamlet.tariff)
    return made


async def test_of_earlier_months_only_each_homes_latest_invoice_is_kept(hamlet, tmp_path):
    ann, bob, _ = (each.issued for each in (await hamlet.month([])).new)
    (tmp_path / "issued").mkdir()
    for number, (issued, month) in enumerate([(ann, 1), (bob, 1), (bob, 2), (ann, 3), (ann, 4), (ann, 1)], 1):
        sent = replace(issued, number=number, first=date(2020, month, 1))
        (tmp_path / f"issued/{number}.json").write_bytes(encode(sent))
    assert [each.number for each in read_issued(tmp_path, since=date(2020, 3, 1))] == [3, 4, 5, 6]


def amounts(file):
    """Return the payments of a bank's file by end-to-end reference."""
    root = ET.parse(file).getroot()
    names = (root.iterfind(f".//{{*}}{tag}") for tag in ("EndToEndId", "InstdAmt"))
    return {reference.text: amount.text for reference, amount in zip(*names, strict=True)}


async def test_after_collection_and_payout_no_home_owes_or_has_anything(hamlet, tmp_path):
    bills = tmp_path / "bills"
    ann, bob, sun = (each.issued for each in (await write_month(hamlet, bills)).new)
    files = await write_bank_files(bills, hamlet.bank)
    debits, payouts, owed = files.written
    assert amounts(debits) == {each.reference: f"{each.invoice.total_cents / 100:.2f}" for each in (ann, bob)}
    assert amounts(payouts) == {"invoice-3": f"{-sun.invoice.total_cents / 100:.2f}"}
    collected = decode(owed.read_bytes(), Collection)
    for new in (HOMES[:2], []):
        assert await record_received(hamlet.bank, collected) == new
    assert {each.balance_nano for each in (await hamlet.accounts()).values()} == {0}
    assert await write_bank_files(bills, hamlet.bank) == ([], [])
    assert (await write_month(hamlet, bills)).new == []


async def test_the_same_exact_rebate_stands_in_pdf_csv_and_json(hamlet, tmp_path):
    ann = (await write_month(hamlet, tmp_path)).new[0].issued
    stored = json.loads((tmp_path / "issued" / "1.json").read_text())
    rebate = sum(Decimal(row["rebate"]) for row in table_rows(tmp_path / ann.month / "ann-1.csv.gz"))
    drawn_wh, first_s = hamlet.metered_wh[0].ravel(), hamlet.start_s(ann.first)
    prices = hamlet.tariff.prices(range(first_s, first_s + 3_600 * drawn_wh.size, 3_600))
    by_tariff_nano = int(drawn_wh @ prices.utility)
    assert rebate * 10**9 == stored["rebate_nano"] == by_tariff_nano - ann.reconciliation.ledger_nano > 0
    assert f"rebate of {rebate:.2f} EUR" in rebate_sentences(ann, Wording(Language.ENGLISH, "EUR"))[0]


async def test_an_invoice_says_so_when_it_is_above_the_tariff(hamlet):
    ann = (await hamlet.month()).new[0].issued
    dearer = replace(ann, rebate_nano=0, alone_cents=ann.invoice.total_cents - 123)
    words = Wording(Language.ENGLISH, "EUR")
    assert lead_sentences(dearer, words)[-1].startswith("You are 1.23 EUR worse off")
    sentences = rebate_sentences(replace(dearer, neighbours=UNSET), words)
    assert sentences[1:] == ["This invoice is 1.23 EUR worse for you than that."]


async def test_an_invoice_does_not_repeat_its_saving_as_a_rebate_that_differs_by_rounding(hamlet):
    ann = (await hamlet.month()).new[0].issued
    ann = replace(ann, invoice=dataclasses.replace(ann.invoice, vat_cents=0), rebate_nano=17_824_000_000)
    words = Wording(Language.ENGLISH, "EUR")
    for saved_cents, names_rebate in ((1_783, False), (1_782, True), (1_900, True)):
        issued = replace(ann, alone_cents=ann.invoice.total_cents + saved_cents)
        assert f"You are {saved_cents / 100:.2f} EUR better off" in lead_sentences(issued, words)[-1]
        assert ("rebate of 17.82" in " ".join(rebate_sentences(issued, words))) == names_rebate


async def test_a_home_that_has_spent_its_earnings_is_not_paid_again(hamlet, tmp_path):
    bills = tmp_path / "bills"
    sun = (await write_month(hamlet, bills)).new[2].issued
    gift = Transfer(payee=HOMES[1], amount_nano=-sun.payment.ledger_nano // 2)
    await hamlet.market.client(caller(HOMES[2], "home")).submit("accounts:transfer", gift, Record | None)
    files = await write_bank_files(bills, hamlet.bank)
    assert [each.home for each in files.refused] == ["sun"]
    assert not list((bills / "bank").glob("payouts*"))


async def test_after_a_crash_the_missing_invoices_follow_under_the_same_numbers(hamlet, tmp_path):
    bills = tmp_path / "bills"
    made = await hamlet.month()
    write_invoice(bills, made.new[0], hamlet.tariff)
    assert [each.issued for each in (await write_month(hamlet, bills)).new] == [
        each.issued for each in made.new[1:]
    ]
    assert read_issued(bills) == [each.issued for each in made.new]
    with pytest.raises(KeyFileError, match="exists already"):
        write_invoice(bills, made.new[0], hamlet.tariff)


async def test_a_home_reads_two_pages_in_its_language_and_a_row_for_each_slot(hamlet, tmp_path):
    home = replace(CUSTOMERS.homes["ann"], language=Language.GERMAN)
    made = await hamlet.month(customers=replace(CUSTOMERS, homes=CUSTOMERS.homes | {"ann": home}))
    file = write_invoice(tmp_path, made.new[0], hamlet.tariff)
    assert file.read_bytes() == draw_invoice(made.new[0].issued, "ann-1.csv")
    assert file.read_bytes().count(b"/Type /Page\n") == 2
    rows = table_rows(file.with_suffix(".csv.gz"))
    assert (len(rows), rows[0]["slot_start"]) == (24 * DAYS, "2026-02-01T00:00+01:00")
    bought = next(row for row in rows if float(row["from_neighbours_kwh"]))
    assert float(bought["neighbours_price"]) == pytest.approx(0.18, abs=0.001)
    assert sum(float(row["metered_kwh"]) for row in rows) == pytest.approx(hamlet.metered_wh[0].sum() / 1000)
