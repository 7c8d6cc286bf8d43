"""Find invoices that were sent by number, month, home or customer, without reading all of them."""

import os
import re
import zipfile
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import IO, Final, NamedTuple

from market.billing.bank.matching import numbers_in
from market.billing.bank.next_files import read_invoices
from market.billing.bank.swiss import referenced_numbers
from market.billing.bills.key import BillingError
from market.billing.index import stamp_of
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import INVOICES_FOLDER, ISSUED, issued_numbers
from market.billing.invoicing.ranges import printed_in, read_printed
from market.office.customers.search import matching_homes
from market.office.invoice_runs.report import Document
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.size_cache import SizeCache

PDF: Final = re.compile(r"(?P<home>.+)-(?P<number>[0-9]+)\.pdf")
MONTH: Final = re.compile(r"(?<!\S)[0-9]{4}-[0-9]{2}(?!\S)")

LONGEST_NAME_BYTES: Final = 200
"""File systems take 255 bytes, and a name of 70 characters may have more."""


class Sent(NamedTuple):
    """The location of a sent invoice's PDF; its CSV table of slots lies beside it."""

    number: int
    home: str
    folder: Path
    file_name: str

    @property
    def pdf(self) -> Path:
        """The path of its PDF."""
        return self.folder / self.file_name

    @property
    def month(self) -> str:
        """The name of its folder, such as 2026-03."""
        return self.folder.name


class Listed(Document, frozen=True, kw_only=True):
    """An invoice that was sent, with its customer's name, and its PDF below the folder of invoices."""

    name: str
    file: str


def sent_invoices(town: Town, only: set[int] | None = None, cache: SizeCache | None = None) -> list[Sent]:
    """Return all invoices, or `only` those with some numbers, the newest first."""
    folder = town.invoices
    INVOICES_FOLDER.require(folder)
    cache = cache or SizeCache()
    numbers = issued_numbers(folder) if only is None else issued_numbers(folder) & only
    found = []
    for month in filter(Path.is_dir, folder.glob("????-??")):
        pdfs = cache.until_changed(month, stamp_of(month), partial(_pdfs_in, month))
        found += [each for each in pdfs if each.number in numbers]
    return sorted(found, reverse=True)


def _pdfs_in(month: Path) -> list[Sent]:
    """Return the PDFs in a month's folder, the oldest first. A crash may have left one without a record."""
    names = (name for name in os.listdir(month) if name.endswith(".pdf"))  # noqa: PTH208 - paths are slow
    matches = filter(None, map(PDF.fullmatch, names))
    return sorted(Sent(int(match["number"]), match["home"], month, match[0]) for match in matches)


def sent_invoice(town: Town, number: int) -> Sent | None:
    """Return one invoice, or None. The months' folders are searched only if its record does not name it."""
    with suppress(BillingError):
        [issued] = read_invoices(town.invoices, [number])
        if (pdf := town.invoices / listed_of(issued).file).is_file():
            return Sent(number, issued.home, pdf.parent, pdf.name)
    return next(iter(sent_invoices(town, {number})), None)


def find_invoices(town: Town, records: Records, query: str, cache: SizeCache | None = None) -> list[Sent]:
    """Return the invoices that a search names, or else those of the homes that it finds.

    A month such as 2026-03 narrows the search, unless the search quotes a payment reference.
    """
    cache = cache or SizeCache()
    folders = (town.invoices / ISSUED, *sorted(town.invoices.glob("????-??")))
    stamps = list(map(stamp_of, folders))
    invoices = cache.until_changed("sent invoices", stamps, lambda: sent_invoices(town, cache=cache))
    numbers = _quoted_numbers(town, query)
    if numbers and (quoted := [each for each in invoices if each.number in numbers]):
        return quoted
    months = set(MONTH.findall(query))
    rest = MONTH.sub("", query).strip()
    if months:
        invoices = [each for each in invoices if each.month in months]
    if not rest:
        return invoices
    if rest.isdecimal():  # as a part of a name it would find every home0017
        return [each for each in invoices if str(each.number) == rest]
    homes = matching_homes(town, records, rest, cache)
    # An erased home has left the list of homes, but its invoices are kept.
    return [each for each in invoices if each.home in homes or each.home == rest.casefold()]


def _quoted_numbers(town: Town, text: str) -> set[int]:
    """Return the invoices that a text names as RE-2026-0017, as "Invoice 17", or by a QR-bill's reference."""
    if quoted := set(printed_in(text)):
        printed = read_printed(town.invoices).items()
        if numbers := {number for number, each in printed if quoted.intersection(printed_in(each.text))}:
            return numbers
    return set(referenced_numbers(text) or numbers_in(text))


def read_listed(town: Town, found: Iterable[Sent]) -> list[Listed]:
    """Read the summaries of some invoices; raise `BillingError` for a damaged one."""
    return [listed_of(read_invoices(town.invoices, [each.number])[0]) for each in found]


def listed_of(issued: IssuedInvoice) -> Listed:
    """Return a document's summary."""
    short = Document.of(issued)
    file = f"{issued.month}/{issued.home}-{issued.number}.pdf"
    fields = {name: getattr(short, name) for name in short.__struct_fields__}
    return Listed(**fields, name=issued.customer.name, file=file)


def stored_name(sent: Sent) -> str:
    """Return the name of a PDF below the folder of invoices, such as `2026-03/ann-17.pdf`."""
    return f"{sent.month}/{sent.pdf.name}"


def pack(found: Iterable[Sent], to: IO[bytes], name_of: Callable[[Sent], str] = stored_name) -> None:
    """Write invoices' PDFs into a ZIP file, without compression because PDFs are already compressed."""
    with zipfile.ZipFile(to, "w", strict_timestamps=False) as archive:
        for document in found:
            archive.write(document.pdf, name_of(document))


def name_by_customer(town: Town, sent: Sent) -> str:
    """Return a file name such as `RE-2026-0002 Anna Berger.pdf`, which Windows and macOS accept too."""
    [issued] = read_invoices(town.invoices, [sent.number])
    return pdf_name(issued.printed_number, issued.customer.name)


def pdf_name(number: str, customer: str) -> str:
    """Return a file name of a number and a customer's name, without characters that file systems refuse."""
    text = "".join(each if each.isprintable() else " " for each in f"{number} {customer}")
    words = re.sub(r'[<>:"/\\|?*]', " ", text).split()
    return " ".join(words).encode()[:LONGEST_NAME_BYTES].decode(errors="ignore").rstrip(". ") + ".pdf"
