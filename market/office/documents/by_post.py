"""Print the invoices and reminders that go by post: those of one day in one PDF, in parts if they are many.

A document goes by post if its e-mail has the state `by-post`. So does an invoice that was never offered to a
mail server, if its customer has no valid e-mail address.
"""

import io
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import date, timedelta
from functools import cache, partial
from pathlib import Path
from typing import Final, Literal

import msgspec

from identity import files
from market.billing.bank.planning import read_invoices
from market.billing.bills.key import BillingError
from market.billing.invoicing.documents import pdf_of
from market.billing.invoicing.numbering import issued_numbers
from market.billing.letters import outbox, reminders
from market.billing.letters.outbox import MAIL, MailState
from market.office.customers.lookup import homes_customers
from market.office.documents.invoice_list import sent_invoices
from market.town.folder import Town
from market.town.mail import ascii_address
from market.town.records import Records
from wattloom.formats import read_stated

PRINTED: Final = f"{MAIL}/printed.json"

PART_DOCUMENTS: Final = 500
"""Documents in one PDF, so that a download takes seconds and a printer can hold the file."""

RECENT: Final = timedelta(days=100)
"""How far the usual list reaches back from the newest document of each kind; more than a quarter."""


class PrintBatch(msgspec.Struct, frozen=True, kw_only=True):
    """Documents of one day that are printed together.

    Fields
    ------
    name : such as 10-invoices-3-30, for ten invoices from number 3 to number 30
    kind : invoice or reminder
    """

    name: str
    kind: str
    issued_on: date
    numbers: list[int]
    is_printed: bool


class _Printed(msgspec.Struct, frozen=True, kw_only=True):
    """The numbers of the documents that a clerk has marked as printed, by kind."""

    format: Literal[1] = 1
    numbers: dict[str, list[int]] = {}


def list_batches(town: Town, records: Records, *, since: date | None = None) -> list[PrintBatch]:
    """Return the batches from `since` on, or the recent ones, the newest first. May raise `BillingError`."""
    printed = _read_printed(town.invoices).numbers
    found = list[PrintBatch]()
    for kind, numbers in _postal_numbers(town, records).items():
        done = set(printed.get(kind, ()))
        first_day = since
        for day, of_day in _by_day(town.invoices, kind, sorted(numbers)):
            first_day = first_day or day - RECENT
            if day < first_day:
                break
            found += _batches(
                kind, day, [number for number in of_day if number not in done], is_printed=False
            )
            found += _batches(kind, day, [number for number in of_day if number in done], is_printed=True)
    return sorted(found, key=lambda batch: batch.issued_on, reverse=True)


def find_batch(town: Town, records: Records, name: str) -> PrintBatch:
    """Return the batch of this name; raise `BillingError` if there is none, or its documents have changed."""
    for batch in list_batches(town, records, since=date.min):
        if batch.name == name:
            return batch
    raise BillingError("these are no longer the documents that go by post; look at the list again")


def documents_of(town: Town, batch: PrintBatch) -> list[tuple[str, Path]]:
    """Return the home and the PDF of each document of a batch, by number."""
    folder = town.invoices
    if batch.kind == "reminder":
        return [(reminders.read_reminder(folder, n).home, reminders.pdf_of(folder, n)) for n in batch.numbers]
    invoices = read_invoices(folder, batch.numbers)
    return [(issued.home, pdf_of(folder, issued)) for issued in invoices]


def join_pdfs(pdfs: Sequence[Path], *, is_two_sided: bool) -> bytes:
    """Return documents in one PDF; raise `BillingError` if one is lost or damaged.

    With `is_two_sided`, blank pages make each document begin on a new sheet.
    """
    from pypdf import PdfReader, PdfWriter  # loads slowly, and the lists do without it
    from pypdf.errors import PyPdfError

    joined = PdfWriter()
    for pdf in pdfs:
        try:
            for page in PdfReader(pdf, strict=True).pages:
                joined.add_page(page)
        except (OSError, PyPdfError) as error:
            remedy = "restore it from a backup, or see `wattloom bill draw`"
            raise BillingError(f"{pdf}: is lost or damaged; {remedy}") from error
        if is_two_sided and len(joined.pages) % 2:
            joined.add_blank_page()
    content = io.BytesIO()
    joined.write(content)
    return content.getvalue()


def mark_printed(town: Town, batch: PrintBatch) -> None:
    """Record that a batch has been printed."""
    folder = town.invoices
    files.make_folder(folder / MAIL)
    with files.lock(folder / MAIL / "printed.lock", wait=True):
        known = _read_printed(folder).numbers
        numbers = known | {batch.kind: sorted({*known.get(batch.kind, ()), *batch.numbers})}
        files.replace(folder / PRINTED, msgspec.json.encode(_Printed(numbers=numbers)), mode=files.PRIVATE)


def _read_printed(folder: Path) -> _Printed:
    file = folder / PRINTED
    try:
        content = file.read_bytes()
        read_stated(content, file, known=1)
        return msgspec.json.decode(content, type=_Printed)
    except FileNotFoundError:
        return _Printed()
    except msgspec.DecodeError as error:
        raise BillingError(f"{file}: is damaged: {error}; restore it from a backup") from error


def _postal_numbers(town: Town, records: Records) -> dict[str, set[int]]:
    """Return the numbers of the documents that go by post, by kind."""
    found = defaultdict[str, set[int]](set)
    recorded = outbox.read_mailings(town.invoices, None)
    for name, mailing in recorded.items():
        if mailing.state is MailState.BY_POST:
            kind, number = outbox.split_name(name)
            found[kind].add(number)
    if unsent := {n for n in issued_numbers(town.invoices) if f"invoice-{n}" not in recorded}:
        homes = {sent.number: sent.home for sent in sent_invoices(town, unsent)}
        # An invoice whose PDF is lost must stay in its batch, so that printing names it.
        homes |= {each.number: each.home for each in read_invoices(town.invoices, unsent - homes.keys())}
        customers = homes_customers(town, records)
        with_address = {home for home, customer in customers.items() if ascii_address(customer.email)}
        found["invoice"].update(number for number, home in homes.items() if home not in with_address)
    return found


def _by_day(folder: Path, kind: str, numbers: list[int]) -> Iterator[tuple[date, list[int]]]:
    """Yield sorted numbers by the day of their documents, the newest day first.

    Lower numbers are older, so only a few documents of each day are read.
    """
    day_of = cache(partial(outbox.written_on, folder, kind))
    end = len(numbers)
    while end:
        day = day_of(numbers[end - 1])
        start = bisect_left(numbers, day, hi=end - 1, key=day_of)
        yield day, numbers[start:end]
        end = start


def _batches(kind: str, day: date, numbers: list[int], *, is_printed: bool) -> Iterator[PrintBatch]:
    for start in range(0, len(numbers), PART_DOCUMENTS):
        part = numbers[start : start + PART_DOCUMENTS]
        name = f"{len(part)}-{kind}s-{part[0]}-{part[-1]}"
        yield PrintBatch(name=name, kind=kind, issued_on=day, numbers=part, is_printed=is_printed)
