"""Keep invoice numbers unique across processes and restores. The module `issuer` assigns the numbers.

After its last backup, a lost machine may have used more invoice numbers and written more bank files. The
ledger does not record all of them. After a restore, invoicing is therefore on hold until the operator enters
the number of the last invoice that was sent.

A market also records its last numbers and the names of its bank files in a file next to the invoice folder.
Otherwise a folder that was deleted, or whose disk is not mounted, would look new, and its months would be
invoiced, collected and paid out again.
"""

import os
import re
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import date
from functools import lru_cache
from pathlib import Path
from typing import Final

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from chaincode.api import Record
from chaincode.api.records import MalformedRecord, decode, encode
from identity import files
from market import inventory
from market.billing.bills.key import BillingError, damaged_file
from wattloom.file_locks import lock_file
from wattloom.formats import FolderFormat
from wattloom.messages import Message, system_reason

REMINDERS: Final = "reminders"
ISSUED, BANK, GAP = "issued", "bank", "restored.json"

INVOICES_FOLDER: Final = FolderFormat("invoices", version=11)
"""The format of the invoice folder. Earlier releases must refuse it: they would ignore the `Gap` of format 2,
could not read the invoices of formats 3, 5 to 8 and 11, would demand amounts that format 4 has set off or
written off, and would correct the rounding of format 9 and the late corrections of format 10.
"""

LOCK: Final = "writing.lock"
LOOK_AGAIN_S: Final = 0.05

BANK_RECORD: Final = re.compile(r"(booked|owed)[-\d]+\.json|(debits|payouts|again|refund)[-\d]+\.xml")
"""Matches the files in `BANK` from which the open amounts are computed."""

LOST: Final = Message(
    "invoices that were sent are lost, so the market writes no more for it; correct it by hand"
)


class InvoicesHeld(BillingError):
    """Invoicing is on hold after a restore, until the operator names the last invoice sent."""

    def __init__(self, folder: Path) -> None:
        super().__init__(
            Message(
                "invoices are held since the restore; name the last one that was sent: wattloom market "
                "resume-invoices %(folder)s --last-invoice NUMBER",
                folder=folder.parent,
            )
        )


class InvoicesLost(BillingError):
    """Documents or bank files that were once in a market's invoice folder are now missing."""

    def __init__(self, folder: Path, what: Message) -> None:
        super().__init__(
            Message(
                "%(folder)s: has lost %(what)s; put them back, or restore a backup", folder=folder, what=what
            )
        )

    @classmethod
    def between(cls, folder: Path, first: int, last: int) -> "InvoicesLost":
        """Return the error that reports the invoices `first` to `last` as missing."""
        return cls(folder, Message("files of the invoices %(first)s to %(last)s", first=first, last=last))


class InvoicesBusy(BillingError):
    """Another process or thread writes in the folder of invoices."""

    def __init__(self) -> None:
        super().__init__(Message("invoices or bank files are being written; try again when that has ended"))


class Gap(Record, frozen=True, kw_only=True):
    """The record of the invoices and payouts that a restore may have lost. Months are written as 2026-03.

    Fields
    ------
    held_since_s : the time of the restore while invoicing is on hold; otherwise None
    months_in_doubt : the months that the lost machine may have invoiced or corrected
    seen_number : the highest number that payments on the ledger name
    last_number : all numbers up to this one are in use, and their bank files have been written
    lost_months : the latest months that lost invoices may cover; see `may_cover`
    unbooked : invoices that were paid out, of which a restored solo ledger does not know
    void_months : months with days that the restored solo ledger never opened, and whose money an invoice run
        has already booked
    restored_homes : the homes that the backup has, while invoices are held
    last_printed : the printed numbers that the operator has named as the last of their ranges
    """

    held_since_s: int | None = None
    months_in_doubt: tuple[str, ...] = ()
    seen_number: int = 0
    last_number: int = 0
    lost_months: tuple[str, ...] = ()
    unbooked: tuple[int, ...] = ()
    void_months: tuple[str, ...] | UnsetType = UNSET
    restored_homes: tuple[str, ...] | UnsetType = UNSET
    last_printed: tuple[str, ...] | UnsetType = UNSET

    def is_void(self, day: date) -> bool:
        """Tell whether a day must never be opened on the ledger, because its money is already booked."""
        return f"{day:%Y-%m}" in (self.void_months or ())

    def may_cover(self, month: date) -> bool:
        """Tell whether the lost invoices may cover a month.

        Every month up to the latest of `lost_months` counts, because an invoice run also invoices and
        corrects old months.
        """
        return f"{month:%Y-%m}" <= max(self.lost_months, default="")


class _LastWritten(Record, frozen=True, kw_only=True):
    """What a market's invoice folder last contained: highest numbers, count of documents, and bank files."""

    format: int = 1
    number: int = 0
    banked: int = 0
    documents: int = 0
    bank_records: frozenset[str] = frozenset()


@contextmanager
def writing(folder: Path, *, patience_s: float = 0) -> Iterator[None]:
    """Hold the write lock of an invoice folder. The lock is not re-entrant, and ends with its process.

    Raises
    ------
    InvoicesBusy : another writer has not ended within `patience_s`, for which this thread sleeps
    FormatRefused : a later release has written the folder
    """
    INVOICES_FOLDER.require(folder)
    files.make_folder(folder)
    until_s = time.monotonic() + patience_s
    while True:
        try:
            lock = lock_file(folder / LOCK)
            break
        except BlockingIOError:
            if time.monotonic() >= until_s:
                raise InvoicesBusy from None
            time.sleep(LOOK_AGAIN_S)
        except OSError as error:
            raise BillingError(
                "%(folder)s: cannot be written (%(reason)s)", folder=folder, reason=system_reason(error)
            ) from error
    with lock:
        yield


def state_format(folder: Path) -> None:
    """Write the current format version into a folder of invoices; call it before writing in that format."""
    files.make_folder(folder)
    if INVOICES_FOLDER.require(folder).get("format") != INVOICES_FOLDER.version:
        INVOICES_FOLDER.write(folder)


def read_gap(folder: Path) -> Gap:
    """Read the record of invoices that a restore may have lost; raise `BillingError` if it is damaged."""
    try:
        return decode((folder / GAP).read_bytes(), Gap)
    except FileNotFoundError:
        return Gap()
    except MalformedRecord as error:
        raise damaged_file(folder / GAP, error) from error


def write_gap(folder: Path, gap: Gap) -> None:
    """Durably write the record of invoices that a restore may have lost."""
    state_format(folder)
    inventory.write(folder / GAP, encode(gap), mode=files.PRIVATE)


def require_resumed(folder: Path) -> Gap:
    """Return the folder's `Gap`, after checking that invoices may be written.

    Raises `InvoicesHeld` if invoicing is on hold after a restore, and `InvoicesLost` if files are missing.
    """
    gap = read_gap(folder)
    if gap.held_since_s is not None:
        raise InvoicesHeld(folder)
    require_whole(folder)
    return gap


def require_whole(folder: Path) -> None:
    """Check that the invoice folder still contains everything that `note_written` has recorded.

    Raises `InvoicesLost` if invoices or bank files are missing, and `BillingError` for other missing files.
    """
    noted = _last_written(folder)  # read this note first, because a writer may add files meanwhile
    if noted.number and (number := last_number(folder)) < noted.number:
        raise InvoicesLost.between(folder, number + 1, noted.number)
    if noted.banked and (banked := last_banked(folder)) < noted.banked:
        raise InvoicesLost.between(folder, banked + 1, noted.banked)
    if len(issued := issued_numbers(folder)) < noted.documents:
        missing = set(range(1, noted.number + 1)) - issued  # a restore may have skipped some of these
        raise InvoicesLost.between(folder, min(missing, default=1), max(missing, default=noted.number))
    if lost := sorted(noted.bank_records - _bank_records(folder)):
        names = ", ".join(lost[:5]) + (", ..." if lost[5:] else "")
        raise InvoicesLost(folder / BANK, Message("files (%(names)s)", names=names))
    for _, loss in inventory.lost(folder):
        raise BillingError(loss)


def note_written(folder: Path) -> None:
    """Record the last invoice numbers and the bank files in a file next to the invoice folder.

    Call this while holding the folder's lock, and after `require_resumed`.
    """
    now = _LastWritten(
        number=last_number(folder),
        banked=last_banked(folder),
        documents=len(issued_numbers(folder)),
        bank_records=_bank_records(folder),
    )
    inventory.update_inventory(folder.parent)
    if now != _last_written(folder):
        files.replace(_note_of(folder), encode(now), mode=files.PRIVATE)


def remove_bank_file(folder: Path, name: str) -> None:
    """Delete a bank file so that it is not reported as lost. The caller must hold the folder's lock."""
    if name in (noted := _last_written(folder)).bank_records:
        kept = replace(noted, bank_records=noted.bank_records - {name})
        files.replace(_note_of(folder), encode(kept), mode=files.PRIVATE)
    (folder / BANK / name).unlink()


def _bank_records(folder: Path) -> frozenset[str]:
    return frozenset(file.name for file in (folder / BANK).glob("*") if BANK_RECORD.fullmatch(file.name))


def _last_written(folder: Path) -> _LastWritten:
    try:
        return decode(_note_of(folder).read_bytes(), _LastWritten)
    except (FileNotFoundError, MalformedRecord):  # the next writer recreates the note
        return _LastWritten()


def _note_of(folder: Path) -> Path:
    return folder.parent / f"last-{folder.name}.json"


def issued_numbers(folder: Path) -> set[int]:
    """Return the numbers of the invoices in a folder, without reading them."""
    try:
        names = os.listdir(folder / ISSUED)  # noqa: PTH208 - paths are slow, and health checks ask often
    except (FileNotFoundError, NotADirectoryError):
        return set()
    return set(_numbers_in(tuple(names)))


@lru_cache(maxsize=1)  # an invoice run asks many times
def _numbers_in(names: tuple[str, ...]) -> frozenset[int]:
    return frozenset(int(name[:-5]) for name in names if name.endswith(".json") and name[:-5].isdecimal())


def last_number(folder: Path) -> int:
    """Return the highest invoice number in use, including those lost in a restore; 0 if there is none."""
    return max([read_gap(folder).last_number, *issued_numbers(folder)])


def last_lost(folder: Path) -> int:
    """Return the highest number of an invoice that was lost in a restore, or 0 if none was lost."""
    taken = set(range(1, read_gap(folder).last_number + 1))
    return max(taken and taken - issued_numbers(folder), default=0)


def last_banked(folder: Path) -> int:
    """Return the highest invoice number that has been processed for bank files."""
    written = (int(file.stem.split("-")[2]) for file in (folder / BANK).glob("owed-*.json"))
    return max([read_gap(folder).last_number, *written])
