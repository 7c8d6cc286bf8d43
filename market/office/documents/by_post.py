"""Print the documents that go by post: those of one day in one PDF, in parts if they are many."""

import io
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator
from datetime import date, timedelta
from functools import cache, partial
from pathlib import Path
from typing import Final

import msgspec

from market.billing.bills.key import BillingError
from market.billing.letters import outbox
from market.billing.letters.outbox import Mailing, MailState
from market.office.documents.dispatch import Dispatch
from wattloom.messages import Remedy

TO_PRINT: Final = (MailState.BY_POST, MailState.REFUSED, MailState.UNSURE)
"""The states of the documents that wait in a batch. Each state has batches of its own."""

PART_DOCUMENTS: Final = 500
"""Documents in one PDF, so that a download takes seconds and a printer can hold the file."""

RECENT: Final = timedelta(days=100)
"""How far printed batches are listed back from the newest one of each kind; more than a quarter."""


class PrintBatch(msgspec.Struct, frozen=True, kw_only=True):
    """Documents of one day that are printed together.

    Fields
    ------
    name : such as 10-invoices-3-30, for ten invoices from number 3 to number 30
    kind : invoice or reminder
    state : that of all its documents
    """

    name: str
    kind: str
    issued_on: date
    numbers: list[int]
    is_printed: bool
    state: MailState

    @property
    def documents(self) -> list[str]:
        """The names of its documents."""
        return [f"{self.kind}-{number}" for number in self.numbers]


def list_batches(folder: Path, states: Iterable[Mailing], *, since: date | None = None) -> list[PrintBatch]:
    """Return the batches from `since` on, the newest first. May raise `BillingError`.

    Without `since`, these are all batches that wait, however old they are, and the recent printed ones.
    """
    numbers = defaultdict[tuple[str, MailState], list[int]](list)
    for mailing in states:
        if mailing.state in TO_PRINT or mailing.state is MailState.PRINTED:
            kind, number = outbox.split_name(mailing.document)
            numbers[kind, mailing.state].append(number)
    found = list[PrintBatch]()
    for (kind, state), own in sorted(numbers.items()):
        first_day = since
        for day, of_day in _by_day(folder, kind, own):
            first_day = first_day or (day - RECENT if state is MailState.PRINTED else date.min)
            if day < first_day:
                break
            found += _batches(kind, state, day, of_day)
    return sorted(found, key=lambda batch: (batch.issued_on, not batch.is_printed), reverse=True)


def find_batch(dispatch: Dispatch, name: str) -> PrintBatch:
    """Return the batch of this name; raise `BillingError` if there is none, or its documents have changed."""
    for batch in list_batches(dispatch.town.invoices, dispatch.states(), since=date.min):
        if batch.name == name:
            return batch
    command = ["wattloom", "market", "by-post", dispatch.town.path]
    remedy = Remedy("look at the list again", command=command, page="office.letters.mail")
    raise BillingError("these are no longer the documents that go by post", remedy=remedy)


def draw_batch(dispatch: Dispatch, batch: PrintBatch, *, is_two_sided: bool) -> bytes:
    """Return a batch as one PDF; raise `DamagedDocuments`, which then leave the batch.

    With `is_two_sided`, blank pages make each document begin on a new sheet.
    """
    from pypdf import PdfReader, PdfWriter  # loads slowly, and the lists do without it

    joined = PdfWriter()
    for pdf in dispatch.outgoing_pdfs(batch.documents):
        for page in PdfReader(io.BytesIO(pdf)).pages:
            joined.add_page(page)
        if is_two_sided and len(joined.pages) % 2:
            joined.add_blank_page()
    content = io.BytesIO()
    joined.write(content)
    return content.getvalue()


def mark_printed(dispatch: Dispatch, batch: PrintBatch) -> None:
    """Record that a batch has been printed; raise `DamagedDocuments` if it cannot have been."""
    dispatch.read_pdfs(batch.documents)
    outbox.record_printed(dispatch.town.invoices, batch.documents)


def mark_printed_until(dispatch: Dispatch, last_day: date) -> None:
    """Record that the batches up to a day have reached their customers, such as before this list existed."""
    batches = list_batches(dispatch.town.invoices, dispatch.states())
    documents = [name for batch in batches if batch.issued_on <= last_day for name in batch.documents]
    outbox.record_printed(dispatch.town.invoices, documents)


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


def _batches(kind: str, state: MailState, day: date, numbers: list[int]) -> Iterator[PrintBatch]:
    is_printed = state is MailState.PRINTED
    for start in range(0, len(numbers), PART_DOCUMENTS):
        part = numbers[start : start + PART_DOCUMENTS]
        name = f"{len(part)}-{kind}s-{part[0]}-{part[-1]}"
        yield PrintBatch(
            name=name, kind=kind, issued_on=day, numbers=part, is_printed=is_printed, state=state
        )
