"""The bank journal: each movement on the utility's account once, and the invoices that it belongs to.

Each step appends one file `bank/booked-K.json`, whole or not at all. No file ever changes: a later decision
about a movement replaces the earlier one.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import date
from enum import StrEnum
from functools import lru_cache
from pathlib import Path
from typing import Final, NamedTuple

from msgspec import UNSET, UnsetType, field, json

from chaincode.api import Record
from chaincode.api.records import MalformedRecord, decode
from identity import files
from market.billing.bills.key import BillingError, why_unreadable
from market.billing.invoicing.numbering import BANK
from wattloom.formats import read_stated

WITH_REPORTS: Final = 2
"""The format of a step that concerns an account report (camt.052); all other steps have format 1."""


class MovementSource(StrEnum):
    """The origin of a movement; the clerk enters payments that no statement shows, such as cash."""

    REPORT = "camt.052"
    STATEMENT = "camt.053"
    NOTIFICATION = "camt.054"
    CLERK = "clerk"


class Movement(Record, frozen=True, kw_only=True, omit_defaults=True):
    """One payment on the utility's account; positive cents came in.

    Fields
    ------
    fee_cents : charges that the bank states, and has taken off `cents`
    name, iban : of the other party
    reason : the ISO 20022 code of a return, such as AM04
    is_transfer : the bank says that it is an incoming credit transfer, so it is none of our direct debits
    batch_id : payment information ID or message ID of the file that ordered it
    entry_ref, entry_cents : the bank's reference and the amount of the entry, which may be a whole batch
    is_lump : it is a whole entry whose single payments are unknown
    """

    movement_id: str = ""
    source: MovementSource
    day: date
    cents: int
    fee_cents: int = 0
    end_to_end_id: str = ""
    name: str = ""
    iban: str = ""
    text: str = ""
    reason: str = ""
    is_reversal: bool = False
    is_transfer: bool = False
    batch_id: str = ""
    entry_ref: str = ""
    entry_cents: int = 0
    is_lump: bool = False


class Doubt(StrEnum):
    """Why a movement waits for the clerk."""

    NO_INVOICE = "no-invoice"
    OTHER_PAYER = "other-payer"
    OTHER_AMOUNT = "other-amount"
    NO_DETAILS = "no-details"
    MAYBE_TWICE = "maybe-twice"

    @property
    def sentence(self) -> str:
        """The doubt in words."""
        return {
            Doubt.NO_INVOICE: "It names none of our invoices.",
            Doubt.OTHER_PAYER: "It names an invoice, but the amount or the payer does not fit.",
            Doubt.OTHER_AMOUNT: "The amount is not that of our bank file.",
            Doubt.NO_DETAILS: "It has no details. If it is a batch, hand in the camt.054 of that day.",
            Doubt.MAYBE_TWICE: "It may be a payment that another file has shown already.",
        }[self]


class Decision(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The assignment of a movement to invoices; with no shares and no doubt, it is set aside.

    Fields
    ------
    shares : cents by invoice number; their sum less `fee_cents` is the movement's amount
    order : end-to-end ID of our direct debit or payout that it carries out, or with `is_return` undoes
    suggested : invoices that a movement in doubt may belong to
    """

    movement_id: str
    shares: dict[int, int] = field(default_factory=dict)
    fee_cents: int = 0
    order: str = ""
    is_return: bool = False
    doubt: Doubt | None = None
    suggested: tuple[int, ...] = ()


class Received(Record, frozen=True, kw_only=True):
    """A payment that the ledger has recorded without a bank statement, as by `wattloom bill received`."""

    number: int
    cents: int


class WriteOff(Record, frozen=True, kw_only=True):
    """The clerk's decision to write off `cents` of an invoice; a negative amount reverses a write-off."""

    number: int
    cents: int
    note: str


class Summary(Record, frozen=True, kw_only=True):
    """The summary of an imported bank statement; a notification has no balances.

    Only an account report has `first_day`, the day of its first booked entry.
    """

    source: MovementSource
    statement_id: str
    iban: str
    last_day: date | None = None
    opening_cents: int | None = None
    closing_cents: int | None = None
    first_day: date | UnsetType = UNSET

    @property
    def has_all_payments(self) -> bool:
        """Whether it lists every payment up to its last day; a notification tells only of some."""
        return self.source is not MovementSource.NOTIFICATION


class JournalStep(Record, frozen=True, kw_only=True):
    """One file of the journal.

    Fields
    ------
    by : the account of the clerk; empty for a command and for the service
    repeats : maps the id of a repeated movement in another kind of document to the id of the known movement
    repeat_sources : the kind of that other document, for each repeat that involves an account report
    """

    format: int = 1
    booked_on: date
    by: str = ""
    statements: tuple[Summary, ...] = ()
    movements: tuple[Movement, ...] = ()
    repeats: dict[str, str] = field(default_factory=dict)
    repeat_sources: dict[str, MovementSource] | UnsetType = UNSET
    decisions: tuple[Decision, ...] = ()
    received: tuple[Received, ...] = ()
    write_offs: tuple[WriteOff, ...] = ()

    @property
    def is_empty(self) -> bool:
        """Whether it adds nothing to the journal."""
        return self == JournalStep(format=self.format, booked_on=self.booked_on, by=self.by)


class Booking(NamedTuple):
    """A movement, the cents that it pays of each invoice, and the bank's fee."""

    movement: Movement
    shares: dict[int, int]
    fee_cents: int


class Journal:
    """All steps so far; `decisions` has the latest one of each movement."""

    def __init__(self, steps: Sequence[JournalStep] = ()) -> None:
        self.steps = steps
        self.statements = [each for step in steps for each in step.statements]
        self.movements = {each.movement_id: each for step in steps for each in step.movements}
        self.repeats = {other: known for step in steps for other, known in step.repeats.items()}
        self.decisions = {each.movement_id: each for step in steps for each in step.decisions}

    def after(self, step: JournalStep) -> "Journal":
        """Return the journal with one more step; nothing is written."""
        return Journal([*self.steps, step])

    def twin_sources(self) -> dict[str, set[MovementSource]]:
        """Return, by movement ID, the kinds of bank document in which the movement appeared again."""
        found = defaultdict[str, set[MovementSource]](set)
        without_reports = {MovementSource.STATEMENT, MovementSource.NOTIFICATION}
        for step in self.steps:
            stated = step.repeat_sources or {}
            for other, known in step.repeats.items():
                found[known] |= {stated[other]} if other in stated else without_reports
        return dict(found)

    def events(self) -> Iterator[tuple[date, Decision | Received | WriteOff]]:
        """Yield (booking day, entry) for current decisions, ledger receipts and write-offs, in order."""
        for step in self.steps:
            in_force = (each for each in step.decisions if self.decisions[each.movement_id] is each)
            events: tuple[Decision | Received | WriteOff, ...] = (*step.received, *in_force, *step.write_offs)
            yield from ((step.booked_on, each) for each in events)

    def bookings(self) -> Iterator[Booking]:
        """Yield the movements that belong to invoices, by day."""
        for movement in sorted(self.movements.values(), key=lambda each: each.day):
            if (decision := self.decisions[movement.movement_id]).shares:
                yield Booking(movement, decision.shares, decision.fee_cents)

    def has_batch(self, names: set[str]) -> bool:
        """Tell whether a movement names one of these batches or messages of our bank files."""
        return any(each.batch_id in names for each in self.movements.values())

    def after_gaps(self) -> list[Summary]:
        """Return the statements that follow a gap: their opening balance is no other's closing balance."""
        balanced = [each for each in self.statements if None not in {each.opening_cents, each.closing_cents}]
        seen = {
            (each.iban, each.closing_cents) for each in balanced if each.opening_cents != each.closing_cents
        }
        found = []
        ibans = set[str]()
        for statement in sorted(self._not_superseded(balanced), key=lambda each: each.last_day or date.min):
            if statement.iban in ibans and (statement.iban, statement.opening_cents) not in seen:
                found.append(statement)
            ibans.add(statement.iban)
            seen.add((statement.iban, statement.opening_cents))
        return found

    def _not_superseded(self, summaries: list[Summary]) -> list[Summary]:
        """Leave out account reports that begin within a statement, because its balances reveal any gap."""
        if all(each.source is not MovementSource.REPORT for each in summaries):
            return summaries
        statement = MovementSource.STATEMENT
        twins = self.twin_sources()
        stated_days = {
            each.day
            for name, each in self.movements.items()
            if statement in {each.source, *twins.get(name, ())}
        }
        last = max((it.last_day or date.min for it in summaries if it.source is statement), default=date.min)
        return [
            each
            for each in summaries
            if each.source is not MovementSource.REPORT
            or (each.first_day not in stated_days if each.first_day else (each.last_day or last) > last)
        ]

    @property
    def last_day(self) -> date | None:
        """The last day that any statement covers. A statement never counts beyond the day it was booked."""
        days = (
            (each.last_day, step.booked_on)
            for step in self.steps
            for each in step.statements
            if each.has_all_payments
        )
        return max((min(stated, booked_on) for stated, booked_on in days if stated), default=None)


def read_journal(folder: Path) -> Journal:
    """Return the journal of a folder of invoices; raise `BillingError` if a file is damaged or missing."""
    return Journal([read_step(_file(folder, number)) for number in range(1, len(_files(folder)) + 1)])


def read_step(file: Path) -> JournalStep:
    """Return one file of a journal; raise `BillingError` if it is damaged or missing."""
    try:
        found = file.stat()
        return _read_step(file, (found.st_mtime_ns, found.st_ctime_ns))
    except (OSError, MalformedRecord) as error:
        raise BillingError(
            "%(file)s: is damaged or missing: %(reason)s; restore it from a backup",
            file=file,
            reason=why_unreadable(error),
        ) from error


def append(folder: Path, step: JournalStep) -> None:
    """Add a step durably, unless it is empty; the caller holds the folder's lock."""
    if not step.is_empty:
        files.replace(_file(folder, len(_files(folder)) + 1), json.encode(step), mode=files.PRIVATE)
        files.sync_folder(folder / BANK)


@lru_cache(maxsize=4_096)
def _read_step(file: Path, _changed_ns: tuple[int, int]) -> JournalStep:
    """Read a step, with a cache: every home's Money page needs all steps."""
    data = file.read_bytes()
    read_stated(data, file, known=WITH_REPORTS)
    return decode(data, JournalStep)


def _files(folder: Path) -> list[Path]:
    return [file for file in (folder / BANK).glob("booked-*.json") if file.stem[7:].isdecimal()]


def _file(folder: Path, number: int) -> Path:
    return folder / BANK / f"booked-{number}.json"
