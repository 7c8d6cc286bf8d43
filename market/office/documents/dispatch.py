"""The one state of each invoice and reminder: sent, printed, waiting for something, or outdated.

Only what has happened is stored: the attempts to e-mail a document, and that it was printed. Everything else
is derived here, so that no change of an address or a setting can take a document out of all lists.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import date
from functools import cached_property
from pathlib import Path
from typing import Final, NamedTuple

from msgspec.structs import replace

from identity import files
from market.billing.bank.claims import Claim
from market.billing.bank.next_files import read_invoices
from market.billing.bank.open_books import open_books
from market.billing.bank.outdated_requests import OutdatedRequest, asks_for_transfer, outdated_request
from market.billing.bank.summaries import to_transfer_cents
from market.billing.bills.key import BillingError
from market.billing.customers import Customers
from market.billing.index import stamp_of
from market.billing.invoicing.documents import pdf_of
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import ISSUED, REMINDERS
from market.billing.letters import outbox, reminders
from market.billing.letters.outbox import MAIL, Mailing, MailState
from market.billing.pdf.logo import logo_of
from market.office.customers.lookup import customers_of
from market.office.mail import ascii_address
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.size_cache import SizeCache
from wattloom.messages import Message, Remedy, message_of

DAMAGED: Final = ".damaged"
"""The suffix of an empty file in `MAIL`. It says which PDFs to check again, since checking all takes long."""


class DamagedDocuments(BillingError):
    """The PDFs of some documents can be neither sent nor printed."""

    def __init__(self, town: Town, documents: Iterable[str], pdfs: Iterable[Path]) -> None:
        command = ["wattloom", "market", "mail", town.path, *documents, "--redraw"]
        remedy = Remedy("draw the PDF again", command=command, page="office.letters.mail")
        names = ", ".join(pdf.name for pdf in pdfs)
        super().__init__(Message("%(files)s: is lost or damaged", files=names, remedy=remedy))


class _Notes(NamedTuple):
    """What the folder `MAIL` says about documents. The `delivered` ones need no further look."""

    recorded: dict[str, Mailing]
    printed: set[str]
    suspects: set[str]
    delivered: set[str]


@dataclass
class Dispatch:
    """Tells what becomes of a market's documents on the day `today`. Its methods may raise `BillingError`.

    Documents have names such as invoice-17 and reminder-3.
    """

    town: Town
    records: Records
    today: date

    def states(self) -> list[Mailing]:
        """Return every invoice and reminder with its state, by kind and number."""
        notes = self._read_notes()
        untried = self._untried(notes)
        by_kind = outbox.document_numbers(self.town.invoices)
        names = (f"{kind}-{number}" for kind, numbers in by_kind.items() for number in sorted(numbers))
        return [self._state_of(name, notes, untried) for name in names]

    def count_undelivered(self, cache: SizeCache) -> Counter[MailState]:
        """Count the states of the documents that are neither sent nor printed."""
        folder = self.town.invoices
        stamps = {name: stamp_of(folder / name) for name in (MAIL, ISSUED, REMINDERS)}
        notes = cache.until_changed("notes of mail", stamps[MAIL], self._read_notes)
        untried, names, by_post = cache.until_changed(
            "undelivered", (stamps, self.town.mail), lambda: self._find_undelivered(notes)
        )
        counts = Counter(self._state_of(name, notes, untried).state for name in names)
        counts[MailState.BY_POST] += by_post
        del counts[MailState.PRINTED]  # its PDF was suspect, but is whole
        return counts

    def offered(self) -> list[Mailing]:
        """Return the documents for which an e-mail is to be tried. The attempt stores its outcome."""
        printed = outbox.printed_documents(self.town.invoices)
        waiting = (each for each in self._mailings().values() if each.state is MailState.WAITING)
        return [each for each in waiting if each.document not in printed]

    def count_to_send(self, since: date) -> int:
        """Return how many documents would be e-mailed if the market sent those from `since` on."""
        folder = self.town.invoices
        printed = outbox.printed_documents(folder)
        count = 0
        for name, mailing in outbox.read_mailings(folder, since).items():
            if mailing.state is MailState.WAITING and name not in printed:
                with suppress(BillingError):  # a document with a damaged record is not sent
                    count += bool(self.address_of(name)) and not self.is_outdated(name)
        return count

    def is_outdated(self, document: str) -> bool:
        """Tell whether a document is a reminder that asks for the wrong amount, or for a day that is over."""
        if not document.startswith("reminder"):
            return False
        reminder = reminders.read_reminder(self.town.invoices, outbox.split_name(document)[1])
        if self.today > reminder.pay_by:
            return True
        return any(self._to_transfer_cents.get(line.number, 0) != line.open_cents for line in reminder.lines)

    def outdated_request_of(self, document: str) -> OutdatedRequest | None:
        """Return what has become of an invoice's request for a transfer, if that must not be paid."""
        if not document.startswith("invoice"):
            return None
        issued = self.invoice_of(document)
        return outdated_request(issued, self._claims) if asks_for_transfer(issued) else None

    def invoice_of(self, document: str) -> IssuedInvoice:
        """Return an invoice, or the oldest invoice of a reminder."""
        kind, number = outbox.split_name(document)
        if kind == "reminder":
            number = reminders.read_reminder(self.town.invoices, number).first_number
        return read_invoices(self.town.invoices, [number])[0]

    def address_of(self, document: str) -> str:
        """Return today's e-mail address of a document's customer; empty if there is no valid one."""
        customer = reminders.customer_today(self.customers, self.invoice_of(document))
        return customer.email if customer and ascii_address(customer.email) else ""

    def pdf_path(self, document: str) -> Path:
        """Return the path of a document's PDF."""
        kind, number = outbox.split_name(document)
        if kind == "reminder":
            return reminders.pdf_of(self.town.invoices, number)
        return pdf_of(self.town.invoices, self.invoice_of(document))

    def read_pdfs(self, documents: Iterable[str]) -> list[bytes]:
        """Return the PDFs of some documents; raise `DamagedDocuments`, after noting each damaged one."""
        from market.billing.pdf.damage import read_whole_pdf  # loads slowly

        pdfs = {document: read_whole_pdf(self.pdf_path(document)) for document in documents}
        if damaged := [document for document, pdf in pdfs.items() if pdf is None]:
            files.make_folder(self.town.invoices / MAIL)
            for document in damaged:
                self._note_of_damage(document).touch(mode=files.PRIVATE)
            raise DamagedDocuments(self.town, damaged, map(self.pdf_path, damaged))
        return list(filter(None, pdfs.values()))

    def outgoing_pdfs(self, documents: Sequence[str]) -> Iterator[bytes]:
        """Yield the PDFs to print or send; raise `DamagedDocuments`.

        An invoice whose amount must no longer be paid goes out as a copy that says so. Its file stays.
        """
        for document, pdf in zip(documents, self.read_pdfs(documents), strict=True):
            outdated = self.outdated_request_of(document)
            yield pdf if outdated is None else self._draw_invoice(document, outdated)

    def redraw(self, document: str) -> None:
        """Draw a document's PDF again from its record, unless the PDF is whole."""
        from market.billing.letters.reminder_pdf import draw_reminder  # loads slowly

        if self._is_damaged(document):
            path = self.pdf_path(document)
            kind, number = outbox.split_name(document)
            if kind == "reminder":
                reminder = reminders.read_reminder(self.town.invoices, number)
                pdf = draw_reminder(reminder, logo_of(reminder.utility, self.town.path))
            else:
                pdf = self._draw_invoice(document)
            files.replace(path, pdf, mode=files.PRIVATE)
        self._note_of_damage(document).unlink(missing_ok=True)

    @cached_property
    def customers(self) -> Customers:
        """The utility and its customers."""
        return customers_of(self.town, self.records)

    def _draw_invoice(self, document: str, outdated: OutdatedRequest | None = None) -> bytes:
        from market.billing.pdf.invoice_pdf import draw_invoice  # loads slowly

        issued = self.invoice_of(document)
        table = f"{pdf_of(self.town.invoices, issued).stem}.csv"
        return draw_invoice(issued, table, logo_of(issued.utility, self.town.path), outdated=outdated)

    def _mailings(self) -> dict[str, Mailing]:
        """Return the documents that were offered to a mail server, or are to be by its settings."""
        settings = self.town.mail
        return outbox.read_mailings(self.town.invoices, settings.invoices_from if settings else None)

    def _read_notes(self) -> _Notes:
        folder = self.town.invoices
        recorded = outbox.recorded_mailings(folder)
        printed = outbox.printed_documents(folder)
        suspects = {file.stem for file in (folder / MAIL).glob(f"*{DAMAGED}")}
        sent = {name for name, each in recorded.items() if each.state is MailState.SENT}
        return _Notes(recorded, printed, suspects, delivered=sent | (printed - suspects))

    def _untried(self, notes: _Notes) -> dict[str, Mailing]:
        """Return the documents that are to be offered to a mail server for the first time."""
        since = self.town.mail.invoices_from if self.town.mail else None
        return outbox.not_yet_tried(self.town.invoices, since, notes.recorded) if since else {}

    def _find_undelivered(self, notes: _Notes) -> tuple[dict[str, Mailing], set[str], int]:
        """Return the untried e-mails, the undelivered documents to look at, and the number of the rest.

        The rest are invoices of which nothing is noted. They go by post whatever else changes.
        """
        untried = self._untried(notes)
        by_kind = outbox.document_numbers(self.town.invoices)
        invoices = {f"invoice-{number}" for number in by_kind["invoice"]} - notes.delivered
        letters = {f"reminder-{number}" for number in by_kind["reminder"]} - notes.delivered
        unnoted = invoices.difference(notes.recorded, notes.suspects, untried)
        return untried, (invoices - unnoted) | letters, len(unnoted)

    def _state_of(self, name: str, notes: _Notes, untried: dict[str, Mailing]) -> Mailing:
        mailing = notes.recorded.get(name) or untried.get(name)
        mailing = mailing or Mailing(document=name, state=MailState.BY_POST)
        is_suspect = name in notes.suspects
        if mailing.state is MailState.SENT:
            return mailing
        if name in notes.printed and not (is_suspect and self._is_damaged(name)):
            return replace(mailing, state=MailState.PRINTED, reason="")
        return self._undelivered(mailing, is_suspect=is_suspect)

    def _undelivered(self, mailing: Mailing, *, is_suspect: bool) -> Mailing:
        """Return the state of a document that is neither sent nor printed."""
        name = mailing.document
        try:
            if self.is_outdated(name):
                return replace(mailing, state=MailState.OUTDATED, reason="")
            if is_suspect and self._is_damaged(name):
                return replace(mailing, state=MailState.DAMAGED, reason=self.pdf_path(name).name)
            if mailing.state is MailState.WAITING and not (self.town.mail and self.address_of(name)):
                return replace(mailing, state=MailState.BY_POST, reason="")
        except BillingError as damage:  # one record must not close the list of all documents
            return replace(mailing, reason=message_of(damage))
        return mailing

    def _is_damaged(self, document: str) -> bool:
        from market.billing.pdf.damage import read_whole_pdf  # loads slowly

        return read_whole_pdf(self.pdf_path(document)) is None

    def _note_of_damage(self, document: str) -> Path:
        return self.town.invoices / MAIL / f"{document}{DAMAGED}"

    @cached_property
    def _claims(self) -> dict[int, Claim]:
        try:
            return open_books(self.town.invoices).claims
        except BillingError:  # one damaged record must not hold up the other documents
            return {}

    @cached_property
    def _to_transfer_cents(self) -> dict[int, int]:
        return to_transfer_cents(self.town.invoices)
