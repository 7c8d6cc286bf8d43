"""The invoice as a letter: its two pages, the sender's logo and texts, the EPC code, drafts and countries."""

import dataclasses
import io
import re
import tarfile
from datetime import date
from decimal import Decimal
from pathlib import Path

import pytest
from msgspec.structs import replace
from PIL import Image
from typer.testing import CliRunner

from chaincode.api.records import decode
from market.billing.bank.pain import _purpose
from market.billing.customers import Language
from market.billing.invoicing.documents import write_document
from market.billing.invoicing.issued import IssuedInvoice, PrintedNumbers
from market.billing.invoicing.joining import join_months
from market.billing.invoicing.meter_section import metered_of
from market.billing.invoicing.other_documents import Heading, make_instalment
from market.billing.letters.texts import mail_text
from market.billing.pdf.epc_code import epc_payload
from market.billing.pdf.invoice_pdf import draw_draft, draw_invoice
from market.billing.pdf.logo import BadLogo, logo_warnings, make_logo
from market.billing.wording import Wording
from market.commands.bill.main import app as bill
from market.tariffs.invoice_lines import make_invoice
from tests.market.billing.hamlet import CUSTOMERS
from tests.market.billing.papers import (
    TARIFF,
    codes_on,
    first_page,
    issued_for,
    lacking,
    march,
    pages_of,
    picture,
    printed,
    read_pdf,
    sample,
)

TRANSFERS = replace(CUSTOMERS.homes["ann"], mandate=None)
GERMAN = replace(TRANSFERS, language=Language.GERMAN)
UTILITY = replace(CUSTOMERS.utility, vat_id="ATU12345675")
NEW = replace(UTILITY, printed_reference=True)
SWISS = replace(NEW, address=("Seestrasse 12a", "8002 Zürich"), iban="CH5800791123000889012", vat_id="CHE-1")
NUMBERS = PrintedNumbers(invoice="RE-2026-0002")


def drawn(issued):
    return draw_invoice(issued, "ann-17.csv")


def two_months(folder, tariff, **changes):
    """Return a German invoice of several months, with a meter and a rebate."""
    terms, delivered = march(folder, tariff=tariff)
    metered = metered_of(
        "ann", delivered, terms.zone, lambda _, start_s, end_s: [("M1", False, start_s, end_s)]
    )
    month = issued_for(
        make_invoice(terms, delivered), customer=GERMAN, metered=metered, rebate_nano=10**9, **changes
    )
    return join_months([replace(month, first=date(2026, 1, 1), last=date(2026, 1, 31), days=()), month])


def test_the_first_of_two_pages_has_the_amount_and_all_lines_and_none_has_the_ledger(tmp_path):
    texts = {"opening_text": "Welcome.", "closing_text": "Goodbye.\nThe board", "legal_footer": "ZVR 123"}
    utility = replace(UTILITY, portal_url="https://energy.example.org/", **texts)
    pdf = drawn(sample(tmp_path, utility=utility))
    first, second = pages_of(pdf)
    assert not lacking(first, "Welcome.", "To pay", "Grid 252.000 kWh", "Total 74.53 EUR", "ZVR 123")
    link = "https://energy.example.org/money/invoice/17/check"
    assert not lacking(second, "Each day", f"Check this invoice: {link} Goodbye. The board", "ZVR 123")
    assert f"/URI ({link})".encode() in pdf
    assert not re.search("(?i)ledger|wattloom|genesis", first + second)


@pytest.mark.parametrize(
    ("changes", "wanted"),
    [
        ({}, "Customer no. ann "),
        ({"party_id": "town.home0017"}, "Customer no. 0017 "),
        ({"customer": replace(TRANSFERS, number="K-204"), "by_official_split": True}, "Member no. K-204 "),
    ],
)
def test_an_invoice_has_the_number_of_its_customer_or_member(tmp_path, changes, wanted):
    assert wanted in printed(sample(tmp_path, **changes))


@pytest.mark.parametrize(
    ("utility", "changes", "reference"),
    [
        (UTILITY, {"numbers": NUMBERS}, "invoice-17"),
        (NEW, {"numbers": replace(NUMBERS, credit_note="GS-2026-0001")}, "RE-2026-0002"),
        (NEW, {}, "Invoice 17"),
    ],
)
def test_a_transfer_in_euros_has_an_epc_code_with_the_printed_reference(
    tmp_path, utility, changes, reference
):
    utility = replace(utility, name="Stadtwerke Mühl\nviertel", iban="at48 3200 0000 1234 5864")
    issued = sample(tmp_path, customer=TRANSFERS, utility=utility, **changes)
    [code] = codes_on(pdf := drawn(issued))
    assert code.ec_level == "M"
    assert code.bytes.decode().split("\n") == [
        *("BCD", "002", "1", "SCT", "RLNWATWW", "Stadtwerke Mühl viertel", "AT483200000012345864"),
        *("EUR74.53", "", "", reference),
    ]
    assert f"Payment reference: {reference} " in read_pdf(pdf)
    assert issued.reference == "invoice-17"


def test_there_is_no_epc_code_for_what_no_sepa_transfer_can_pay(tmp_path):
    assert codes_on(drawn(sample(tmp_path))) == []  # a direct debit
    assert epc_payload(UTILITY, "EUR", 5, "x").endswith(b"\nEUR0.05\n\n\nx")
    for utility, currency, cents, reference in (
        (UTILITY, "AUD", 100, "x"),
        (UTILITY, "EUR", 0, "x"),
        (UTILITY, "EUR", 10**11, "x"),
        (UTILITY, "EUR", 100, "x" * 141),
        (replace(UTILITY, name="A" + "王" * 69), "EUR", 100, "x" * 100),
        (replace(SWISS, bic=""), "EUR", 100, "x"),  # outside the EEA, the BIC is mandatory
    ):
        assert epc_payload(utility, currency, cents, reference) is None


def test_a_draft_is_marked_on_each_page_and_has_no_number_and_no_code(tmp_path):
    pdf = draw_draft(sample(tmp_path, customer=TRANSFERS, numbers=NUMBERS, number=4_711))
    assert ["This is not an invoice" in each for each in pages_of(pdf)] == [True, True]
    assert not re.search("4711|RE-2026", read_pdf(pdf))
    assert codes_on(pdf) == []
    francs = two_months(tmp_path, TARIFF.replace("EUR", "CHF"), utility=SWISS)
    assert ["Zahlteil" in read_pdf(each) for each in (drawn(francs), draw_draft(francs))] == [True, False]


def test_austria_and_switzerland_have_their_own_words_and_numbers(tmp_path):
    austrian = printed(two_months(tmp_path, TARIFF, utility=replace(UTILITY, has_members=True)))
    assert not lacking(austrian, "UID ATU12345675", "Mitgliedsnr.", "Zählpunkt", "Jänner", "USt. 20 %")
    assert not re.search("USt-IdNr|Haushalt|Zählernummer|Januar", austrian)
    dear = TARIFF.replace("EUR", "CHF").replace("per_day: 0.10", "per_day: 100")
    swiss = printed(two_months(tmp_path, dear, utility=replace(SWISS, name="Straßen-USt. Cent")))
    assert not lacking(
        swiss, "MWST-Nr. CHE-1", "MWST 20 %", "auf Rappen", "25.50 Rp./kWh", "2'000.00", "Aus dem Netz"
    )
    assert not re.search("USt|Umsatzsteuer|Cent|ß|Von uns", swiss.replace("Straßen-USt. Cent", ""))
    german = Wording.of(replace(UTILITY, country="DE"), Language.GERMAN, "EUR")
    assert (german.vat_id("DE1"), german.month(date(2026, 1, 1))) == ("USt-IdNr. DE1", "Januar 2026")
    assert Wording.of(SWISS, Language.ENGLISH, "CHF").money(370_452) == "3'704.52 CHF"


def test_swiss_mails_and_the_bank_texts_of_new_markets_are_in_their_german(tmp_path):
    words = Wording.of(SWISS, Language.GERMAN, "CHF")
    assert mail_text("Rechnung 17", GERMAN, SWISS, words).startswith("Guten Tag Ann Müller\n\nIm Anhang")
    texts = [_purpose(each, sample(tmp_path, customer=GERMAN, utility=each)) for each in (NEW, UTILITY)]
    assert [each.split(", ")[1] for each in texts] == ["Rechnung 17", "invoice 17"]


@pytest.mark.parametrize(("currency", "utility"), [("CHF", SWISS), ("EUR", CUSTOMERS.utility)])
def test_a_sender_that_is_not_registered_never_refers_to_vat(tmp_path, currency, utility):
    tariff = TARIFF.replace("EUR", currency).replace("vat_percent: 20", "vat_percent: 0")
    issued = two_months(tmp_path, tariff, utility=utility)
    heading = Heading(18, issued.issued_on, issued.party_id, utility, GERMAN, None)
    instalment = make_instalment(heading, issued.first, 6_000, vat_percent=Decimal(0), currency=currency)
    for each in (issued, instalment):
        assert not re.search("USt|MWST|(?i:steuer|netto)", printed(each))


def test_a_registered_sender_states_a_rate_of_zero(tmp_path):
    invoice = make_invoice(*march(tmp_path, tariff=TARIFF.replace("vat_percent: 20", "vat_percent: 0")))
    assert "VAT 0 % 0.00" in printed(issued_for(invoice, utility=UTILITY))
    exempt = dataclasses.replace(invoice, vat_treatment="at-small-business")
    assert "VAT 0 %" not in printed(issued_for(exempt, utility=UTILITY))


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (b"", "not a readable PNG or JPEG"),
        (picture(kind="GIF"), "not a readable PNG or JPEG"),
        (picture()[:80], "not a readable PNG or JPEG"),
        (picture((4_001, 1)), "more than 4,000 pixels"),
        (picture() + bytes(1 << 20), "larger than 1 MB"),
    ],
    ids=["empty", "gif", "cut", "wide", "large"],
)
def test_a_logo_beyond_the_limits_is_refused(content, reason):
    with pytest.raises(BadLogo, match=reason):
        make_logo(content)


def test_the_logo_is_printed_and_drawn_again_and_a_lost_one_stops_no_invoice(tmp_path):
    issued = sample(tmp_path, utility=replace(UTILITY, logo="logo.png"))
    (tmp_path / "logo.png").write_bytes(picture(colour=(200, 0, 0, 128)))
    pdf = write_document(tmp_path / "invoices", issued).read_bytes()
    at = round(180 / 25.4 * 150), round(25 / 25.4 * 150)
    assert first_page(pdf).getpixel(at) == pytest.approx((227, 127, 127), abs=4)  # half transparent, on white
    again = ["draw", str(tmp_path / "invoices/issued/17.json"), "--to", str(tmp_path / "again.pdf")]
    assert CliRunner().invoke(bill, again).exit_code == 0
    assert (tmp_path / "again.pdf").read_bytes() == pdf
    (tmp_path / "logo.png").unlink()
    assert "put the file beside customers.yaml" in str(logo_warnings(issued.utility, tmp_path)[0])
    assert read_pdf(write_document(tmp_path / "other", issued).read_bytes()) == read_pdf(pdf)


def test_a_lost_pdf_of_the_last_release_is_drawn_with_its_figures_number_and_reference():
    with tarfile.open(Path(__file__).parents[3] / "releases" / "66c7cf1" / "stored.tar.xz") as archive:
        stored = {
            e.name: archive.extractfile(e).read() for e in archive if e.isfile() and "/invoices/" in e.name
        }
    records = {name: content for name, content in stored.items() if "/invoices/issued/" in name}
    assert len(records) >= 3
    for name, content in records.items():
        issued = decode(content, IssuedInvoice)
        old = read_pdf(
            stored[f"{name.partition('issued/')[0]}{issued.month}/{issued.home}-{issued.number}.pdf"]
        )
        old = re.sub("(How this fits the ledger|So passt das zum Register).*", "", old)
        figures = re.findall(r"(?<![\w.,-])-?\d+[.,]\d{2,}\b|invoice-\d+|[A-Z]+-\d{4}-\d{4}", old)
        assert len(figures) >= 3
        assert not lacking(printed(issued), *figures, issued.printed_number), name


def test_a_logo_in_16_bit_grey_keeps_its_shade():
    Image.new("I;16", (40, 20), 0x4000).save(content := io.BytesIO(), "PNG")
    with Image.open(io.BytesIO(make_logo(content.getvalue()).jpeg)) as printed_logo:
        assert printed_logo.getpixel((5, 5)) == (64, 64, 64)
