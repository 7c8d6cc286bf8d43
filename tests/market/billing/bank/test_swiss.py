"""Invoices in francs: their QR-bill, payments by its reference, and payouts."""

import dataclasses
import subprocess
import xml.etree.ElementTree as ET

import pytest
import zxingcpp
from msgspec.structs import replace
from PIL import Image

from chaincode.api.records import encode
from market.billing.bank.files import write_bank_files
from market.billing.bank.next_files import preview
from market.billing.bank.swiss import reference_of
from market.billing.bills.key import BillingError
from market.billing.customers import Customer, Customers, Language, Utility, read_customers
from market.billing.invoicing.issued import PrintedNumbers
from market.billing.letters.reminder_pdf import draw_reminder
from market.billing.letters.reminders import Reminder, ReminderLine
from market.billing.pdf.invoice_pdf import draw_invoice
from market.billing.pdf.particulars import missing_particulars
from tests.market.billing.bank.office import AMOUNTS, TODAY, Office, empty, issue
from tests.market.billing.bank.statements import detail, document, entry
from tests.market.billing.bank.support import texts
from tests.market.billing.papers import read_pdf
from tests.support.needs import poppler

IBAN, QR_IBAN = "CH5800791123000889012", "CH4431999123000889012"  # the examples of SIX's guidelines
PLAIN = Utility(name="vZEV Sonnenhof", address=("Seestrasse 12a", "8002 Zürich"), iban=IBAN)
VZEV = replace(PLAIN, qr_iban=QR_IBAN, payouts_in_chf=True)
ZOE = Customer(
    name="Zoë Šimić",
    address=("c/o Müller & Söhne", "Rue du Lac 1268", "CH-2501 Biel"),
    iban="CH9300762011623852957",
    language=Language.GERMAN,
)


def in_francs(sample, cents=194_975, **changes):
    payment = replace(sample.payment, due_cents=cents)
    invoice = dataclasses.replace(sample.invoice, currency="CHF")
    fields = {"number": 17, "utility": VZEV, "customer": ZOE, "payment": payment, "invoice": invoice}
    return replace(sample, **fields | changes)


def scanned(pdf, folder, page=None):
    """Return the lines of the QR code on a PDF's page, by default the last, and the code's width in mm."""
    page = str(page or pdf.count(b"/Type /Page\n"))
    command = [poppler("pdftoppm"), "-gray", "-r", "150", "-f", page, "-singlefile", "-", folder / "page"]
    subprocess.run(command, input=pdf, check=True)
    with Image.open(folder / "page.pgm") as image:
        [code] = zxingcpp.read_barcodes(image)
    assert code.ec_level == "M"
    width = code.position.top_right.x - code.position.top_left.x
    return code.bytes.decode().split("\r\n"), width / 150 * 25.4


def is_qrr(reference):
    """Check by the recursive modulo 10 of the guidelines' annex B."""
    carry = 0
    for digit in reference:
        carry = (0, 9, 4, 6, 8, 2, 7, 1, 3, 5)[(carry + int(digit)) % 10]
    return len(reference) == 27 and carry == 0


def test_a_second_library_reads_the_qr_bill_from_the_pdf(sample, tmp_path):
    pdf = draw_invoice(in_francs(sample), "ann-17.csv")
    lines, width_mm = scanned(pdf, tmp_path)
    assert lines == [
        *("SPC", "0200", "1", QR_IBAN, "S", "vZEV Sonnenhof", "Seestrasse", "12a", "8002", "Zürich", "CH"),
        *[""] * 7,
        *("1949.75", "CHF", "S", "Zoë Simic", "Rue du Lac", "1268", "2501", "Biel", "CH"),
        *("QRR", lines[28], "Rechnung 17", "EPD"),
    ]
    assert is_qrr(lines[28])
    assert lines[28][-10:-1] == "000000017"
    assert width_mm == pytest.approx(46, abs=0.5)
    for text in (
        "mit der QR-Rechnung",
        "Empfangsschein",
        "Zahlteil",
        "1 949.75",
        "CH44 3199 9123 0008 8901 2",
    ):
        assert text in read_pdf(pdf)


def test_the_qr_bill_names_the_invoice_as_its_paper_does(sample, tmp_path):
    numbered = in_francs(sample, numbers=PrintedNumbers(invoice="RE-2026-0001"))
    lines, _ = scanned(draw_invoice(numbered, "a.csv"), tmp_path)
    assert (lines[29], lines[28][-3:-1]) == ("Rechnung RE-2026-0001", "17")


def test_without_a_qr_iban_the_reference_is_scor_and_a_payer_without_a_town_is_left_blank(sample, tmp_path):
    issued = in_francs(sample, 5, utility=PLAIN, customer=Customer(name="Zoe"))
    lines, _ = scanned(draw_invoice(issued, "ann-17.csv"), tmp_path)
    assert (lines[3], lines[18:28]) == (IBAN, ["0.05", "CHF", *[""] * 7, "SCOR"])
    assert int(f"{lines[28][4:]}2715{lines[28][2:4]}") % 97 == 1  # ISO 11649


def test_a_reminder_has_a_qr_bill_for_each_invoice_that_its_credits_leave_open(tmp_path):
    lines = tuple(
        ReminderLine(number=number, issued_on=TODAY, due_on=TODAY, open_cents=cents)
        for number, cents in ((3, 1_000), (5, 2_000), (8, -1_250), (9, 4_005))
    )
    days = {"issued_on": TODAY, "pay_by": TODAY, "statements_until": None}
    reminder = Reminder(home="zoe", level=1, utility=VZEV, customer=ZOE, currency="CHF", lines=lines, **days)
    pdf = draw_reminder(reminder)
    codes = [scanned(pdf, tmp_path, page)[0] for page in range(2, pdf.count(b"/Type /Page\n") + 1)]
    assert [(each[18], each[28][-10:-1]) for each in codes] == [
        ("17.50", "000000005"),
        ("40.05", "000000009"),
    ]
    assert all(is_qrr(each[28]) for each in codes)
    assert "mit den QR-Rechnungen" in read_pdf(pdf)
    assert "QR" not in read_pdf(draw_reminder(replace(reminder, currency="EUR")))


def test_a_credit_has_no_qr_bill_and_a_utility_without_a_town_is_warned(sample):
    assert "Zahlteil" not in read_pdf(draw_invoice(in_francs(sample, -500), "ann-17.csv"))
    issued = in_francs(sample, utility=replace(VZEV, address=("Seestrasse 12a",)))
    assert "invoice-17" in read_pdf(draw_invoice(issued, "ann-17.csv"))
    assert any("have no QR-bill" in str(each) for each in missing_particulars([issued]))


def test_the_swiss_settings_are_checked_and_stored_only_where_they_are_given(tmp_path):
    file, start = tmp_path / "customers.yaml", f"utility: {{name: A, address: [B], iban: {IBAN}, "
    file.write_text(f"{start}qr_iban: {QR_IBAN}, payouts_in_chf: true}}")
    assert read_customers(file).utility == replace(VZEV, name="A", address=("B",))
    file.write_text(f"{start}qr_iban: {IBAN}}}")
    with pytest.raises(BillingError, match=r"qr_iban.*is no QR-IBAN"):
        read_customers(file)
    assert b"qr_iban" not in encode(PLAIN)


@pytest.fixture
def swiss(town_and_records, sample):
    """Return a function that stores the office's five invoices, in francs."""

    def opened(utility=VZEV, customer=ZOE):
        office = Office(*town_and_records)
        empty(office.folder)
        for number, (home, amounts) in enumerate(AMOUNTS.items(), start=1):
            issue(
                office.folder, in_francs(sample, utility=utility), number, home, *amounts, customer=customer
            )
        return office

    return opened


async def book(office, *entries, **more):
    content = document(*entries, iban=IBAN, **more).replace(b"EUR", b"CHF")
    return await office.desk().statement([("file", content)], book=True)


def by_reference(cents, reference):
    """Return a payment at a post office, which names no payer."""
    kind = "<Cd>SCOR</Cd>" if reference.startswith("RF") else "<Prtry>QRR</Prtry>"
    info = f"<Tp><CdOrPrtry>{kind}</CdOrPrtry></Tp><Ref>{reference.replace(' ', '')}</Ref>"
    return detail(cents, more=f"<RmtInf><Strd><CdtrRefInf>{info}</CdtrRefInf></Strd></RmtInf>")


@pytest.mark.parametrize(("utility", "kinds"), [(VZEV, (53, 54)), (PLAIN, (54, 53))])
async def test_payments_are_matched_by_their_reference_and_count_once(swiss, utility, kinds):
    office = swiss(utility)
    await write_bank_files(office.folder, office.client)
    paid = {
        number: by_reference(cents, reference_of(utility, number))
        for number, cents in ((1, 2_600), (4, 5_000))
    }
    single = entry(240, by_reference(240, reference_of(utility, 5)), family="RCDT", bank_ref="B2")
    for kind in kinds:  # the statement has the day's sum, and the notification its parts
        await book(
            office, entry(7_600, *list(paid.values()) * (kind == 54), bank_ref="B1"), single, kind=kind
        )
    assert [office.item(each).open_cents for each in (1, 2, 4, 5)] == [0, 1_300, 200, 0]
    assert office.balance("ann") == 0


async def test_a_wrong_check_digit_or_a_strangers_overpayment_is_left_to_the_clerk(swiss):
    office, reference = swiss(), reference_of(VZEV, 2)
    wrong = reference[:-1] + str((int(reference[-1]) + 1) % 10)
    await book(office, entry(1_300, by_reference(1_300, wrong)), entry(9_999, by_reference(9_999, reference)))
    assert office.item(2).open_cents == 1_300


async def test_a_payout_in_francs_is_a_domestic_payment_with_a_structured_address(swiss):
    office = swiss()
    await write_bank_files(office.folder, office.client)
    [file] = (office.folder / "bank").glob("*.xml")
    root = ET.fromstring(file.read_bytes())
    assert [(each.get("Ccy"), each.text) for each in root.iterfind(".//{*}InstdAmt")] == [("CHF", "17.00")]
    assert texts(root, "SvcLvl") + texts(root, "ChrgBr") + texts(root, "AdrLine") == []
    assert (texts(root, "DbtrAcct/Id/IBAN"), texts(root, "MmbId")) == ([IBAN], ["00791"])
    assert texts(root, "Cdtr/PstlAdr/*") == ["Rue du Lac", "1268", "2501", "Biel", "CH"]
    await book(office, entry(-1_700, detail(ref="invoice-3", role="Cdtr")), opening=5_000)
    assert office.standing(3) == ("paid", 0, 0)


async def test_a_utility_that_has_not_chosen_payouts_in_francs_gets_no_file(swiss):
    office = swiss(PLAIN)
    await write_bank_files(office.folder, office.client)
    assert (list((office.folder / "bank").glob("*.xml")), office.item(3).state) == ([], "refund-due")


@pytest.mark.parametrize(
    ("changes", "field"),
    [({"iban": QR_IBAN}, "iban"), ({"iban": "AT611904300234573201"}, "iban"), ({"address": ()}, "address")],
)
def test_a_payout_in_francs_that_a_bank_would_refuse_waits(swiss, changes, field):
    office = swiss(customer=(customer := replace(ZOE, **changes)))
    plan = preview(office.folder, today=TODAY, customers=Customers(utility=VZEV, homes={"sun": customer}))
    assert [[fault.field for fault in each.faults] for each in plan.held] == [[field]]
