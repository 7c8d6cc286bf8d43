import io
import zipfile
from datetime import date

import pytest

from market.billing.bank.camt import read_statements
from market.billing.bank.delivery import StatementError
from market.billing.bank.matching import numbers_in
from tests.market.billing.bank.statements import IBAN, amount, detail, document, entry, transfer

OTHER = "DE89370400440532013000"
PAID = transfer(2_600, "Rechnung 1", name="Ann Müller", iban=OTHER)


def read(data):
    return read_statements([("file", data)], ibans={IBAN}, currency="EUR")


def movements(data):
    return [each for statement in read(data).statements for each in statement.movements]


def zipped(files, method=zipfile.ZIP_DEFLATED):
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", method) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return packed.getvalue()


@pytest.mark.parametrize("version", [2, 4, 8, 13])
@pytest.mark.parametrize("kind", [53, 54])
def test_every_version_tells_the_same(kind, version):
    back = entry(-2_900, detail(ref="invoice-1", name="Ann", iban=OTHER, reason="AC04"))
    paid, returned = movements(document(PAID, back, kind=kind, version=version))
    assert (paid.day, paid.cents, paid.name, paid.iban) == (date(2026, 3, 18), 2_600, "Ann Müller", OTHER)
    assert (paid.text, paid.end_to_end_id, paid.is_transfer) == ("Rechnung 1", "", True)
    assert (returned.cents, returned.reason, returned.name) == (-2_900, "AC04", "Ann")


@pytest.mark.parametrize(
    "change",
    [
        lambda text: b"\xef\xbb\xbf\r\n" + text.encode(),
        lambda text: text.replace("UTF-8", "ISO-8859-1").encode("latin-1"),
        lambda text: text.replace("UTF-8", "UTF-16").encode("utf-16"),
        lambda text: text.replace("<", "<c:").replace("<c:/", "</c:").replace("<c:?", "<?").encode(),
        lambda text: text.replace("26.00", " 26.00000 ").encode(),
        lambda text: text.replace("<Dt>2026-03-18</Dt>", "<DtTm>2026-03-18T09:30:00+01:00</DtTm>").encode(),
        lambda text: zipped({"a/statement.XML": text, "statement.pdf": "%PDF", "__MACOSX/._a.xml": "\0"}),
    ],
)
def test_other_spellings_of_a_statement_tell_the_same(change):
    assert movements(change(document(PAID).decode())) == movements(document(PAID))


def test_a_batch_is_its_payments_only_if_they_add_up():
    parts = detail(1_000, ref="a"), detail(500, ref="b")
    assert [each.cents for each in movements(document(entry(1_500, *parts)))] == [1_000, 500]
    assert [(each.cents, each.is_lump) for each in movements(document(entry(1_600, *parts)))] == [
        (1_600, True)
    ]


def test_charges_that_a_batch_of_returns_states_apart_are_part_of_each():
    charges = f"<Chrgs><Rcrd>{amount(300)}</Rcrd></Chrgs>"
    parts = (detail(cents, ref="a", reason="AM04", more=charges) for cents in (1_000, 500))
    found = movements(document(entry(-2_100, *parts)))
    assert [(each.cents, each.fee_cents) for each in found] == [(-1_300, 300), (-800, 300)]


def test_pending_entries_and_other_accounts_are_left_out_and_named():
    own = document(PAID, transfer(5, "later", status="PDNG"))
    found = read(zipped({"1.xml": own, "2.xml": document(PAID, iban=OTHER)}))
    [statement] = found.statements
    assert len(statement.movements) == 1
    assert statement.pending == 1
    assert found.other_accounts == {f"{OTHER} (EUR)"}


def test_a_payers_text_loses_its_control_characters():
    [paid] = movements(document(transfer(1, "a\n\u009b2J\u202eb", name="x")))
    assert paid.text == "a 2J b"


GOOD = document(PAID)
MT940 = b":20:MARCH\r\n:25:32000/1234\r\n:28C:3/1\r\n:60F:C260317EUR0,00\r\n:62F:C260318EUR0,00\r\n-"
BAD = {
    "is not valid XML": [b"", b":20:STARTUMS", GOOD[:-20]],
    "declares a document type": [b'<!DOCTYPE a [<!ENTITY b "c">]><a>&b;</a>'],
    "nests more than 50 elements": [b"<a>" * 60],
    "encoding that cannot be read": [GOOD.replace(b"UTF-8", b"none")],
    "neither a camt.053 nor": [b"<html/>"],
    r"is a bank statement \(MT940\)": [
        MT940,
        b"\xef\xbb\xbf\r\n" + MT940,
        b"{1:F01BANKATWWAXXX0000000000}{2:O940BANKATWWN}{4:\r\n" + MT940,
        b"ABNANL2A\n940\nABNANL2A\n" + MT940,
        zipped({"march.sta": MT940, "march.pdf": "%PDF-"}),
    ],
    "MT942": [MT940.replace(b":60F:", b":34F:")],
    r"is a bank statement \(CSV\)": [
        "Konto;AT48\n\nBuchungstag;Empfänger;Betrag (€)\n18.03.26;Ann;26,00\n".encode(each)
        for each in ("utf-8-sig", "cp1252", "utf-16")
    ],
    "is a CSV file": [b"AT48;Invoice 4;18.03.2026;52,00;EUR\n" * 2],
    "is a PDF document": [b"%PDF-1.7\n"],
    "is an order for the bank": [b"<Document><A><PmtInf/></A></Document>"],
    f"is for the account {OTHER}": [document(PAID, iban=OTHER)],
    r"is for the account AT48\d+ \(CHF\)": [GOOD.replace(b"EUR", b"CHF")],
    "entry 1: has an amount in 'USD'": [GOOD.replace(b'<Ntry><Amt Ccy="EUR"', b'<Ntry><Amt Ccy="USD"')],
    "opens with 0.00 and its entries make 26.00, but it closes with 27.00": [document(PAID, closing=2_700)],
    "no amount in whole cents": [GOOD.replace(b"26.00", each) for each in (b"26,00", b"26.001", b"-26", b"")],
    "is no date": [GOOD.replace(b"2026-03-18", b"18.03.2026")],
    "neither booked nor pending": [GOOD.replace(b"BOOK", b"")],
    "damaged ZIP": [zipped({"a.xml": GOOD})[:-30]],
    "has no XML file": [zipped({"a.pdf": "%PDF"})],
    "archive in an archive": [zipped({"a.zip": zipped({"a.xml": GOOD})})],
    "unusual method": [zipped({"a.xml": GOOD}, zipfile.ZIP_BZIP2)],
}


@pytest.mark.parametrize("problem", BAD)
def test_a_bad_file_is_refused_with_its_fault(problem):
    for data in BAD[problem]:
        with pytest.raises(StatementError, match=f"^file: .*{problem}"):
            read(data)


def test_an_archive_is_unpacked_only_up_to_the_limit(monkeypatch):
    monkeypatch.setattr("market.billing.bank.delivery.MAX_BYTES", 1 << 20)
    with pytest.raises(StatementError, match="unpacks to more than 1 MiB"):
        read(zipped({f"{each}.pdf": " " * 600_000 for each in "ab"}))


@pytest.mark.parametrize(
    ("text", "numbers"),
    [
        ("Invoice 21, corrects 17", [21]),
        ("Stadtwerke, invoice 17, 2026-03", [17]),
        ("Stadtwerke, invoice 17, 2026-01/2026-03", [17]),
        ("RECHNUNG NR. 17 UND 18", [17, 18]),
        ("Rg.17, Re-Nr 018; invoice-19", [17, 18, 19]),
        ("Rechnung 17, 26,00 EUR", [17]),
        ("Rechnung 2026-17, Rechnung 17.03., Rechnung 17a, Store 17, 17", []),
    ],
)
def test_invoice_numbers_are_found_in_a_transfers_text(text, numbers):
    assert numbers_in(text) == numbers


def test_an_entry_that_is_neither_a_credit_nor_a_debit_is_refused():
    text = document(PAID, kind=54).replace(b"<CdtDbtInd>CRDT</CdtDbtInd>", b"")
    with pytest.raises(StatementError, match="whether that is a credit or a debit"):
        read(text)


def test_a_file_above_the_size_limit_is_refused(monkeypatch):
    monkeypatch.setattr("market.billing.bank.delivery.MAX_BYTES", 1 << 20)
    with pytest.raises(StatementError, match="has more than 1 MiB"):
        read(document(PAID) + b" " * (1 << 20))


def test_an_archive_with_too_many_files_is_refused(monkeypatch):
    monkeypatch.setattr("market.billing.bank.delivery.MAX_FILES", 1)
    with pytest.raises(StatementError, match="has more than 1 files"):
        read(zipped({"a.xml": document(PAID), "a.pdf": "%PDF"}))
