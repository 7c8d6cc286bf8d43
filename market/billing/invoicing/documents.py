"""Store invoices: `issued/` has each as JSON, and a folder per month has the PDFs and slot tables.

An invoice counts as sent when its JSON file is there, which is written last: after a crash the same command
writes what is missing, under the same numbers.
"""

from collections import defaultdict
from collections.abc import Iterable
from datetime import date
from pathlib import Path

import msgspec

from chaincode.api.records import MalformedRecord, decode, encode, split_party
from identity import files
from identity.errors import KeyFileError
from market.billing.bills.key import damaged_invoice
from market.billing.index import ask_index
from market.billing.invoicing.home_documents import numbers_of
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice
from market.billing.invoicing.new_invoice import NewInvoice
from market.billing.invoicing.numbering import INVOICES_FOLDER, ISSUED, last_number, state_format
from market.billing.invoicing.slot_table import EMPTY_TABLE, slots_table
from market.billing.invoicing.table_files import COMPRESSED, PLAIN, write_table
from market.billing.pdf.logo import logo_of
from market.tariffs.tariff import Tariff
from wattloom.messages import Message


def read_issued(folder: Path, *, since: date = date.min) -> list[IssuedInvoice]:
    """Return the invoices of the months from `since` on, and each home's latest, by number.

    Older documents of other kinds come too, but for instalments that an invoice has deducted.

    Raises
    ------
    BillingError : an invoice is damaged, however old it is
    """
    INVOICES_FOLDER.require(folder)
    found = list[IssuedInvoice]()
    latest = dict[str, IssuedInvoice]()
    deducted = set[int]()
    for file in _files_since(folder, since):
        try:
            issued = decode(file.read_bytes(), IssuedInvoice)
        except MalformedRecord as error:
            raise damaged_invoice(file, error) from error
        if issued.months:
            latest[issued.home] = max(issued, latest.get(issued.home, issued), key=lambda each: each.number)
            deducted.update(each.corrects for each in issued.extras.instalments if each.month < since)
        if not issued.months or issued.months[-1] >= since:
            found.append(issued)
    found += [each for each in latest.values() if each.months[-1] < since]
    return sorted((each for each in found if each.number not in deducted), key=lambda each: each.number)


def _files_since(folder: Path, since: date) -> Iterable[Path]:
    """Return files that include those which `read_issued` returns."""
    query = """
        SELECT number FROM documents WHERE last_month IS NULL OR last_month >= ?1
        UNION SELECT max(number) FROM documents WHERE last_month IS NOT NULL GROUP BY home
        EXCEPT SELECT number FROM deducted WHERE month < ?1
    """
    is_period = date.min < since < date.max  # other callers may read a copy, which must stay as it is
    numbers = ask_index(folder, lambda index: index.column(query, str(since))) if is_period else None
    if numbers is None:
        return (folder / ISSUED).glob("*.json")
    return (folder / ISSUED / f"{number}.json" for number in numbers)


class _PartHead(msgspec.Struct):
    first: date


class _SpecialHead(msgspec.Struct, frozen=True):
    kind: DocumentKind = DocumentKind.INVOICE
    months: tuple[_PartHead, ...] = ()


class _MonthsHead(_PartHead):
    party_id: str
    special: _SpecialHead = _SpecialHead()


def invoiced_months(folder: Path) -> dict[str, set[date]]:
    """Return the first days of the months that have an invoice, by home. May raise `BillingError`."""
    found = defaultdict[str, set[date]](set)
    if (rows := ask_index(folder, lambda index: index.rows("SELECT home, month FROM months"))) is not None:
        for home, month in rows:
            found[home].add(date.fromisoformat(month))
        return dict(found)
    decoder = msgspec.json.Decoder(_MonthsHead)
    for file in (folder / ISSUED).glob("*.json"):
        try:
            head = decoder.decode(file.read_bytes())
        except msgspec.DecodeError as error:
            raise damaged_invoice(file, error) from error
        if head.special.kind is DocumentKind.INVOICE:
            parts = head.special.months or (head,)
            found[split_party(head.party_id)[1]].update(each.first.replace(day=1) for each in parts)
    return dict(found)


def invoices_of(folder: Path, home: str) -> list[IssuedInvoice]:
    """Return the invoices of one home, by number, without reading those of others."""
    files = (folder / ISSUED / f"{number}.json" for number in numbers_of(folder, {home}))
    found = [decode(file.read_bytes(), IssuedInvoice) for file in files]
    return [each for each in found if each.home == home]


def write_invoice(folder: Path, new: NewInvoice, tariff: Tariff, *, logo_folder: Path | None = None) -> Path:
    """Write an invoice's PDF, its table of slots and last its JSON; return the PDF's path.

    The caller holds `writing(folder)`. The sender's logo is in `logo_folder`, by default the market's folder.

    Raises
    ------
    KeyFileError : another invoice has taken the number meanwhile; make the month again
    """
    return write_document(folder, new.issued, slots_table(new, tariff), logo_folder=logo_folder)


def pdf_of(folder: Path, issued: IssuedInvoice) -> Path:
    """Return the path of a document's PDF; its table of slots lies beside it."""
    return folder / issued.month / f"{issued.home}-{issued.number}.pdf"


def write_document(
    folder: Path, issued: IssuedInvoice, slots: bytes = b"", *, logo_folder: Path | None = None
) -> Path:
    """Write a document's PDF, CSV table and JSON record; without `slots`, the table has only its header."""
    from market.billing.pdf.invoice_pdf import draw_invoice  # loads slowly, and readers do not need it

    path = pdf_of(folder, issued)
    sent = folder / ISSUED / f"{issued.number}.json"
    if sent.exists():
        raise KeyFileError(Message("%(file)s: exists already; make the month's invoices again", file=sent))
    state_format(folder)
    write_table(path, slots or EMPTY_TABLE)
    logo = logo_of(issued.utility, logo_folder or folder.parent)
    files.replace(path, draw_invoice(issued, path.with_suffix(PLAIN).name, logo), mode=files.PRIVATE)
    files.replace(sent, encode(issued), mode=files.PRIVATE)  # at once: readers hold no lock
    files.sync_folder(sent.parent)
    return path


def remove_unsent(folder: Path) -> None:
    """Delete the PDF and table that a crash has left without their JSON record.

    The next invoice reuses their number, and may be for another home.
    """
    number = last_number(folder) + 1
    for suffix in (PLAIN, COMPRESSED):
        for table in folder.glob(f"????-??/*-{number}{suffix}"):  # it is written first
            table.with_name(f"{table.name.removesuffix(suffix)}.pdf").unlink(missing_ok=True)
            table.unlink()
