"""The delivery state of each document's e-mail, stored in files such as `mail/invoice-17.json`.

`mail/printed.json` has the documents that were printed.

A document is recorded as `UNSURE` before the server gets it. So a crash cannot send it twice, and the clerk
sees that it may not have left.
"""

import os
import re
from collections import defaultdict
from collections.abc import Container, Iterable, Iterator
from contextlib import contextmanager, suppress
from datetime import date
from enum import StrEnum
from functools import lru_cache
from pathlib import Path
from typing import Final, Literal

import msgspec
from msgspec.structs import asdict, replace

from identity import files
from market.billing.bank.next_files import read_invoices
from market.billing.bills.key import BillingError, damaged_file
from market.billing.index import stamp_of
from market.billing.invoicing.numbering import issued_numbers
from market.billing.letters.reminders import read_reminder, reminder_numbers
from wattloom.file_locks import lock_file
from wattloom.formats import read_stated
from wattloom.messages import Message, Text, message_of

MAIL: Final = "mail"
PRINTED: Final = f"{MAIL}/printed.json"
RECORD_DAMAGED: Final = Message("its record is damaged")
RESTORED: Final = Message("restored from a backup")
DOCUMENT: Final = re.compile(r"(invoice|reminder)-([1-9][0-9]{0,8})")


class MailState(StrEnum):
    """The state of a document. `PRINTED` and `DAMAGED` are never stored; see `Dispatch`."""

    WAITING = "waiting"
    SENT = "sent"
    BY_POST = "by-post"
    REFUSED = "refused"
    UNSURE = "unsure"
    OUTDATED = "outdated"
    PRINTED = "printed"
    DAMAGED = "damaged"

    @property
    def sentence(self) -> str:
        """The state in words, with what the clerk has to do."""
        return {
            MailState.WAITING: "It waits to be sent.",
            MailState.SENT: "The mail server has taken it.",
            MailState.BY_POST: "It does not go by e-mail. Send it by post.",
            MailState.REFUSED: "The mail server refuses it. Correct the address and resend it, or post it.",
            MailState.UNSURE: "It may have left. Ask the customer before you send it again.",
            MailState.OUTDATED: "It is not sent: its amounts have changed, or its deadline has passed.",
            MailState.PRINTED: "It is printed.",
            MailState.DAMAGED: "Its PDF is lost or damaged. Draw it again.",
        }[self]


class Mailing(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The state of one document's e-mail.

    Fields
    ------
    format : 2 if the reason is stored as a message, otherwise 1
    document : such as invoice-17
    first_s, last_s : the first and the latest attempt, Unix seconds; 0 before the first
    reason : the server's answer if it did not take the message, or the file that cannot be read
    """

    format: int = 1
    document: str
    state: MailState = MailState.WAITING
    address: str = ""
    first_s: int = 0
    last_s: int = 0
    reason: Text = ""

    def in_english(self) -> "ListedMailing":
        """Return the state as it is printed in JSON."""
        return ListedMailing(**asdict(self) | {"reason": str(self.reason)})


class ListedMailing(Mailing, frozen=True, kw_only=True):
    """The state of one document's e-mail, with the reason in English."""

    reason: str = ""


class _Printed(msgspec.Struct, frozen=True, kw_only=True):
    """The numbers of the documents that a clerk has marked as printed, by kind."""

    format: Literal[1] = 1
    numbers: dict[str, list[int]] = {}


class MailBusy(BillingError):
    """Another process or thread is sending."""

    def __init__(self) -> None:
        super().__init__(Message("e-mail is being sent; try again when that has ended"))


@contextmanager
def sending(folder: Path) -> Iterator[None]:
    """Hold the lock that allows only one sender at a time; raise `MailBusy` if it is taken."""
    files.make_folder(folder / MAIL)
    try:
        lock = lock_file(folder / MAIL / "sending.lock")
    except BlockingIOError:
        raise MailBusy from None
    with lock:
        yield


def read_mailings(folder: Path, since: date | None) -> dict[str, Mailing]:
    """Return the recorded e-mails, and a waiting one for each other document written from `since` on."""
    found = recorded_mailings(folder)
    if since is not None:
        found |= not_yet_tried(folder, since, found)
    return {name: found[name] for name in sorted(found, key=split_name)}


def not_yet_tried(folder: Path, since: date, recorded: Container[str]) -> dict[str, Mailing]:
    """Return a waiting e-mail for each document from `since` on that is not among the `recorded` ones."""
    found = {}
    for kind, numbers in document_numbers(folder).items():
        for number in sorted(numbers, reverse=True):
            if (name := f"{kind}-{number}") not in recorded:
                try:
                    if written_on(folder, kind, number) < since:
                        break  # lower numbers are older
                    found[name] = Mailing(document=name)
                except BillingError as damage:
                    found[name] = Mailing(document=name, reason=message_of(damage))
    return found


def document_numbers(folder: Path) -> dict[str, set[int]]:
    """Return the numbers of all invoices and all reminders, by kind."""
    return {"invoice": issued_numbers(folder), "reminder": reminder_numbers(folder)}


def recorded_mailings(folder: Path) -> dict[str, Mailing]:
    """Return the stored states. The service asks every few minutes, so only changed files are read again."""
    mail = folder / MAIL
    known = _read_before(mail)
    found = {}
    prefix = f"{mail}/"
    names = os.listdir(mail) if mail.is_dir() else ()  # noqa: PTH208 - paths are slow
    for name in names:
        document = name.removesuffix(".json")
        if document != name and (document in known or DOCUMENT.fullmatch(document)):
            stamp = stamp_of(prefix + name)
            if document not in known or known[document][0] != stamp:
                known[document] = stamp, _read_mailing(mail / name)
            found[document] = known[document][1]
    return found


@lru_cache(maxsize=1)
def _read_before(_folder: Path) -> dict[str, tuple[str, Mailing]]:
    """Return the cache of a folder's states, each with the stamp of its file."""
    return {}


def _read_mailing(file: Path) -> Mailing:
    try:
        read_stated(data := file.read_bytes(), file, known=2)
        mailing = msgspec.json.decode(data, type=Mailing)
    except (ValueError, RecursionError):  # a damaged record shows only that sending had begun
        return Mailing(document=file.stem, state=MailState.UNSURE, reason=RECORD_DAMAGED)
    except OSError as error:
        raise damaged_file(file, error) from error
    return _with_reason_file(mailing, file.with_suffix(".reason")) if mailing.reason else mailing


def _with_reason_file(mailing: Mailing, file: Path) -> Mailing:
    """Return a state with the message that release 0.11.0 has stored beside its English reason."""
    with suppress(OSError, msgspec.DecodeError):
        stored = msgspec.json.decode(file.read_bytes(), type=Message)
        if str(stored) == mailing.reason:  # otherwise the file is about an earlier attempt
            return replace(mailing, reason=stored)
    return mailing


def written_on(folder: Path, kind: str, number: int) -> date:
    """Return the date of an invoice or a reminder. May raise `BillingError`."""
    return (
        read_reminder(folder, number) if kind == "reminder" else read_invoices(folder, [number])[0]
    ).issued_on


def split_name(document: str) -> tuple[str, int]:
    """Return kind and number of a name such as invoice-17. May raise `BillingError`."""
    if (found := DOCUMENT.fullmatch(document)) is None:
        raise BillingError(
            "%(document)s names no document; write such as invoice-17 or reminder-3",
            document=repr(document[:30]),
        )
    return found[1], int(found[2])


def record(folder: Path, mailing: Mailing) -> Mailing:
    """Store a document's state durably, and return it."""
    mailing = replace(mailing, format=2 if isinstance(mailing.reason, Message) else 1)
    content = msgspec.json.encode(mailing, order="sorted")
    files.replace(folder / MAIL / f"{mailing.document}.json", content, mode=files.PRIVATE)
    files.sync_folder(folder / MAIL)
    return mailing


def printed_documents(folder: Path) -> set[str]:
    """Return the names of the documents that were printed. May raise `BillingError`."""
    file = folder / PRINTED
    try:
        content = file.read_bytes()
        read_stated(content, file, known=1)
        printed = msgspec.json.decode(content, type=_Printed)
    except FileNotFoundError:
        return set()
    except msgspec.DecodeError as error:
        raise damaged_file(file, error) from error
    return {f"{kind}-{number}" for kind, numbers in printed.numbers.items() for number in numbers}


def record_printed(folder: Path, documents: Iterable[str]) -> None:
    """Store that some documents have been printed."""
    files.make_folder(folder / MAIL)
    with lock_file(folder / MAIL / "printed.lock", wait=True):
        numbers = defaultdict[str, list[int]](list)
        for kind, number in sorted(map(split_name, printed_documents(folder).union(documents))):
            numbers[kind].append(number)
        files.replace(folder / PRINTED, msgspec.json.encode(_Printed(numbers=numbers)), mode=files.PRIVATE)


def doubt_unsent(folder: Path, since: date | None) -> None:
    """After a restore, mark pending e-mails as `UNSURE`, because the lost machine may have sent them."""
    for mailing in read_mailings(folder, since).values():
        if mailing.state is MailState.WAITING:
            record(folder, Mailing(document=mailing.document, state=MailState.UNSURE, reason=RESTORED))
