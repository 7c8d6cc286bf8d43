"""An index of a market's invoice folder, so that daily work need not read the whole history.

The index is an SQLite file next to the folder, and contains nothing that the folder lacks. Before each use it
is compared with the files: new ones are added, and if a known one was changed or removed, the index is built
again. If it cannot be used for any reason, the caller reads the files themselves.
"""

import os
import sqlite3
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path
from typing import Any, Final, TypeVar, cast

import msgspec
from msgspec.structs import replace

from chaincode.api.records import MalformedRecord, decode
from identity import files
from market.billing.bank import payment_orders
from market.billing.bank.journal import Journal, JournalStep, read_step
from market.billing.bank.payment_orders import Order
from market.billing.bills.key import BillingError
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice
from market.billing.invoicing.numbering import BANK, BANK_RECORD, ISSUED, REMINDERS, issued_numbers
from wattloom.logs import log

T = TypeVar("T")

INDEX: Final = "invoice-index.db"

VERSION: Final = 2
"""Increase this if the tables change, or how the balances and open items in them are computed.

An index of another version is built again.
"""

MIN_DOCUMENTS = 200
"""A folder with fewer documents gets no index, because reading all of them is as fast."""

TIMEOUT_S: Final = 60
"""How long to wait for another process that is updating the index."""

TABLES: Final = """
CREATE TABLE stamps (name TEXT PRIMARY KEY, stamp TEXT);
CREATE TABLE documents (number INTEGER PRIMARY KEY, stamp TEXT, home TEXT, last_month TEXT, printed BLOB);
CREATE INDEX documents_of_home ON documents (home, number, last_month);
CREATE TABLE months (home TEXT, month TEXT, PRIMARY KEY (home, month)) WITHOUT ROWID;
CREATE TABLE deducted (number INTEGER, month TEXT);
CREATE TABLE orders (number INTEGER, iban TEXT, ordered_on TEXT, file TEXT, data BLOB);
CREATE INDEX orders_of_file ON orders (file, number);
CREATE INDEX orders_of_number ON orders (number);
CREATE INDEX orders_of_iban ON orders (iban);
CREATE TABLE mandates (mandate TEXT PRIMARY KEY, day TEXT, number INTEGER, attempt INTEGER, data BLOB);
CREATE TABLE entries (position INTEGER PRIMARY KEY, subject TEXT, day TEXT, reason TEXT, data BLOB);
CREATE INDEX entries_of_subject ON entries (subject);
CREATE INDEX entries_with_reason ON entries (reason) WHERE reason IS NOT NULL;
CREATE TABLE links (number INTEGER, subject TEXT, PRIMARY KEY (number, subject)) WITHOUT ROWID;
CREATE INDEX links_of_subject ON links (subject);
CREATE TABLE general (subject TEXT, is_doubt INTEGER, PRIMARY KEY (subject, is_doubt)) WITHOUT ROWID;
CREATE TABLE settled (number INTEGER PRIMARY KEY, batch INTEGER, tenancy TEXT, party_id TEXT,
    paid_cents INTEGER, carried_cents INTEGER);
CREATE INDEX settled_of_batch ON settled (batch);
CREATE TABLE debts (name TEXT PRIMARY KEY, number INTEGER);
CREATE TABLE remembered (name TEXT PRIMARY KEY, data BLOB);
CREATE TABLE touched (home TEXT PRIMARY KEY) WITHOUT ROWID;
CREATE TABLE balances (account TEXT PRIMARY KEY, home TEXT, data BLOB) WITHOUT ROWID;
CREATE INDEX balances_of_home ON balances (home);
CREATE TABLE unpaid (number INTEGER PRIMARY KEY, home TEXT, due_on TEXT, overdue_from TEXT, data BLOB);
CREATE INDEX unpaid_of_home ON unpaid (home);
CREATE INDEX unpaid_by_day ON unpaid (overdue_from);
CREATE TABLE uncounted (number INTEGER PRIMARY KEY, home TEXT);
CREATE TABLE ordered (file TEXT, home TEXT, format INTEGER, cents INTEGER, day TEXT, ordered_on TEXT,
    batch_id TEXT, message_id TEXT, is_awaited INTEGER, is_shown INTEGER);
CREATE INDEX ordered_of_home ON ordered (home);
CREATE INDEX ordered_of_file ON ordered (file, is_shown, is_awaited)
"""
"""`entries` has the journal in pieces. A piece's `subject` is its bank movement, and `links` names the
invoices of each subject. The `general` subjects concern the bank account as a whole. `open_books` fills the
tables `settled` and `debts`, and `home_reminders` adds a table of its own. `summaries` fills the last four
tables, in which the rows of `touched` homes are outdated. A refund has no `overdue_from`.
"""

IN_LIST: Final = "IN (SELECT value FROM json_each(?))"

_compared: ContextVar[set[Path] | None] = ContextVar("compared", default=None)


class Index:
    """An open index, within a transaction."""

    def __init__(self, folder: Path, database: sqlite3.Connection) -> None:
        self.folder = folder
        self.database = database

    def rows(self, query: str, *values: object) -> list[Any]:
        """Run a statement. Pass a set for `IN_LIST`."""
        bound = (
            msgspec.json.encode(each).decode() if isinstance(each, set | frozenset) else each
            for each in values
        )
        return self.database.execute(query, list(bound)).fetchall()

    def column(self, query: str, *values: object) -> list[Any]:
        """Return the first column of a query's result."""
        return [row[0] for row in self.rows(query, *values)]

    def insert(self, table: str, *values: object) -> None:
        """Store a row, in place of one with the same key."""
        self.rows(f"INSERT OR REPLACE INTO {table} VALUES ({', '.join('?' * len(values))})", *values)

    def orders(self, condition: str, *values: object) -> list[Order]:
        """Return the orders that meet an SQL condition, by invoice and attempt."""
        found = self.column(f"SELECT data FROM orders WHERE {condition}", *values)
        return sorted(map(msgspec.json.Decoder(Order).decode, found))

    def journal(self, numbers: set[int], *, general: bool = False) -> Journal:
        """Return the part of the journal that concerns some invoices. New steps cannot be planned from it.

        With `general`, it also has all statements, the movements in doubt, and a movement of each day, source
        and batch. That is enough to find the gaps between statements, and the bank files that were booked.
        """
        subjects = f"SELECT subject FROM links WHERE number {IN_LIST}"
        subjects += " UNION SELECT subject FROM general" if general else ""
        found = self.column(
            f"SELECT data FROM entries WHERE subject IN ({subjects}) ORDER BY position", numbers
        )
        return Journal([decode(each, JournalStep) for each in found])

    def reopen(self, numbers: Iterable[int]) -> None:
        """Stop treating these documents as settled, and those that were settled with them; touch them too."""
        batches = f"SELECT batch FROM settled WHERE number {IN_LIST}"
        chosen = set(numbers)
        self.rows(f"DELETE FROM settled WHERE batch IN ({batches})", chosen)
        self.rows(f"INSERT OR IGNORE INTO touched SELECT home FROM documents WHERE number {IN_LIST}", chosen)

    def touch(self, homes: set[str]) -> None:
        """Note that the accounts of these homes may have changed."""
        self.rows("INSERT OR IGNORE INTO touched SELECT value FROM json_each(?)", homes)

    def remember(self, name: str, content: bytes) -> bytes | None:
        """Store some content, and return what it replaces; None if it is the same, or the first."""
        [before] = self.column("SELECT data FROM remembered WHERE name = ?", name) or [None]
        if before == content:
            return None
        self.insert("remembered", name, content)
        return cast("bytes | None", before)

    def update(self, *, every_document: bool) -> None:
        """Add the new files, after starting afresh if known ones differ. May raise `BillingError`."""
        if self.column("PRAGMA user_version") != [VERSION]:
            self.clear()
        bank = _stamps(self.folder / BANK, BANK_RECORD.fullmatch)  # first, because writers write these last
        listing = stamp_of(self.folder / ISSUED)
        known = dict(self.rows("SELECT name, stamp FROM stamps"))
        known_bank = {name: stamp for name, stamp in known.items() if BANK_RECORD.fullmatch(name)}
        new = self._new_documents(listing != known.get(ISSUED), every_document=every_document)
        banked = [_owed_numbers(name)[-1] for name in known_bank if name.startswith("owed")]
        is_in_order = new is not None and all(min(new) > each for each in banked if new)
        if new is None or not is_in_order or not known_bank.items() <= bank.items():
            self.clear()
            new = issued_numbers(self.folder)
            known_bank = {}
        if new or bank != known_bank:
            self.rows("DELETE FROM stamps WHERE name = 'settled'")
        for number in sorted(new):
            self._add_document(number)
        self._add_bank_files({name: bank[name] for name in bank.keys() - known_bank.keys()}, known_bank)
        if new or listing != known.get(ISSUED):
            self.insert("stamps", ISSUED, listing)

    def _new_documents(self, has_other_names: bool, *, every_document: bool) -> set[int] | None:
        """Return the documents to add; None if the index does not fit the earlier ones."""
        [last] = self.column("SELECT ifnull(max(number), 0) FROM documents")
        # A folder's time of change has a coarse clock, so it may miss a document that was just added.
        if not (every_document or has_other_names or (self.folder / ISSUED / f"{last + 1}.json").exists()):
            return set()
        [numbers] = self.column("SELECT json_group_array(number) FROM documents")  # quicker than rows
        known = msgspec.json.decode(numbers, type=set[int])
        stored = issued_numbers(self.folder)
        new = stored - known
        if not stored >= known or min(new, default=last) < last:
            return None
        issued = str(self.folder / ISSUED)
        stamps = self.rows("SELECT number, stamp FROM documents") if every_document else ()
        if any(stamp_of(f"{issued}/{number}.json") != stamp for number, stamp in stamps):
            return None
        return new

    def clear(self) -> None:
        """Start with empty tables."""
        for table in self.column("SELECT name FROM sqlite_master WHERE type = 'table'"):
            self.rows(f"DROP TABLE {table}")
        for statement in TABLES.split(";"):
            self.rows(statement)
        self.rows(f"PRAGMA user_version = {VERSION}")

    def _add_document(self, number: int) -> None:
        file = self.folder / ISSUED / f"{number}.json"
        stamp = stamp_of(file)
        try:
            issued = decode(file.read_bytes(), IssuedInvoice)
        except (OSError, MalformedRecord) as error:
            raise BillingError(f"{file}: is not an invoice") from error
        if issued.number != number:
            raise BillingError(f"{file}: has the number of another invoice")
        extras = issued.extras
        last_month = str(issued.months[-1]) if issued.months else None
        printed = {"number": number, "issued_on": issued.document_date, "numbers": issued.numbers or {}}
        self.insert("documents", number, stamp, issued.home, last_month, msgspec.json.encode(printed))
        self.insert("touched", issued.home)
        for part in (extras.months or (issued,)) if extras.kind is DocumentKind.INVOICE else ():
            self.insert("months", issued.home, str(part.first.replace(day=1)))
        for instalment in extras.instalments if issued.months else ():
            self.insert("deducted", instalment.corrects, str(instalment.month))
        if earlier := {issued.corrects or 0, *(each.corrects for each in extras.instalments)} - {0}:
            self.reopen(earlier)

    def _add_bank_files(self, stamps: dict[str, str], known: Iterable[str]) -> None:
        for name in stamps:
            if name.startswith("owed"):
                self.reopen(_owed_numbers(name))
            elif name.startswith("booked"):
                continue
            elif payment_orders.FILE.fullmatch(name.removesuffix(".xml")):
                self._add_orders(payment_orders.read_file(self.folder / BANK / name))
            self.insert("stamps", name, stamps[name])
        done = sum(name.startswith("booked") for name in known)
        for turn in range(sum(name.startswith("booked") for name in stamps)):
            if (name := f"booked-{done + turn + 1}.json") not in stamps:
                raise BillingError(f"{name}: is missing")
            self._add_step(name, read_step(self.folder / BANK / name))
            self.insert("stamps", name, stamps[name])

    def _add_orders(self, found: tuple[Order, ...]) -> None:
        for order in found:
            data = msgspec.json.encode(order)
            self.insert("orders", order.number, order.iban, str(order.ordered_on), order.file, data)
            rank = (order.mandate.upper(), str(order.day), order.number, order.attempt)
            later = "SELECT 1 FROM mandates WHERE mandate = ? AND (day, number, attempt) > (?, ?, ?)"
            if order.mandate and not self.rows(later, *rank):
                self.insert("mandates", *rank, data)
        self.reopen(each.number for each in found)

    def _add_step(self, name: str, step: JournalStep) -> None:
        """Store a step in pieces, in the order in which `Journal.events` yields its entries."""
        empty = JournalStep(booked_on=step.booked_on)
        for movement in step.movements:
            piece = replace(empty, movements=(movement,))
            self._add_piece(movement.movement_id, piece, day=str(movement.day), reason=movement.reason)
        for received in step.received:
            self._add_piece(str(received.number), replace(empty, received=(received,)), [received.number])
        for decision in step.decisions:
            self._add_piece(decision.movement_id, replace(empty, decisions=(decision,)), decision.shares)
            self.rows("DELETE FROM general WHERE subject = ? AND is_doubt", decision.movement_id)
            if decision.doubt:
                self.insert("general", decision.movement_id, True)
        for write_off in step.write_offs:
            self._add_piece(
                str(write_off.number), replace(empty, write_offs=(write_off,)), [write_off.number]
            )
        subjects = {each.movement_id for each in step.movements} | {e.movement_id for e in step.decisions}
        subjects |= {str(each.number) for each in step.received} | {str(e.number) for e in step.write_offs}
        self.reopen(self.column(f"SELECT number FROM links WHERE subject {IN_LIST}", subjects))
        self._add_general(name, step)

    def _add_general(self, name: str, step: JournalStep) -> None:
        """Store a step's statements, and choose the movements that stand for the others; see `journal`."""
        samples = {(each.day, each.source, each.batch_id): each.movement_id for each in step.movements}
        query = f"SELECT subject, day FROM entries WHERE day IS NOT NULL AND subject {IN_LIST}"
        days = dict(self.rows(query, set(step.repeats.values())))
        sources = step.repeat_sources or {}
        twins = {(days.get(known), sources.get(other)): other for other, known in step.repeats.items()}
        piece = JournalStep(
            booked_on=step.booked_on,
            statements=step.statements,
            repeats={other: step.repeats[other] for other in twins.values()},
            repeat_sources={other: sources[other] for other in twins.values() if other in sources},
        )
        self._add_piece(name, piece)
        for subject in (name, *samples.values(), *piece.repeats.values()):
            self.insert("general", subject, False)

    def _add_piece(
        self,
        subject: str,
        piece: JournalStep,
        numbers: Iterable[int] = (),
        *,
        day: str | None = None,
        reason: str = "",
    ) -> None:
        self.insert("entries", None, subject, day, reason or None, msgspec.json.encode(piece))
        for number in numbers:
            self.insert("links", number, subject)


def ask_index(folder: Path, question: Callable[[Index], T], *, every_document: bool = True) -> T | None:
    """Update a folder's index, and return its answer to a question; None if the files must be read instead.

    Parameters
    ----------
    every_document : whether to look for old documents that were overwritten. A caller that only wants to
        know which documents to read, or asks about the bank, can save that time.
    """
    file = folder.parent / INDEX
    compared = _compared.get()
    every_document = every_document and folder not in (compared or ())
    try:
        if not _is_indexed(folder):
            return None
        with closing(sqlite3.connect(file, timeout=TIMEOUT_S, isolation_level=None)) as database:
            database.execute("PRAGMA secure_delete = ON")
            database.execute("BEGIN IMMEDIATE")
            index = Index(folder, database)
            try:
                index.update(every_document=every_document)
                answer = question(index)
            except BillingError:  # reading the files will name the damaged one, if it matters to the caller
                answer = None
            database.execute("COMMIT")
    except (OSError, sqlite3.Error, MalformedRecord, msgspec.DecodeError) as error:
        log.warning("the index of invoices cannot be used; reading all files", reason=str(error))
        if getattr(error, "sqlite_errorcode", None) != sqlite3.SQLITE_BUSY:
            with suppress(OSError):
                file.unlink()
        return None
    if every_document and compared is not None and answer is not None:
        compared.add(folder)
    return answer


@contextmanager
def comparing_once() -> Iterator[None]:
    """Look for overwritten documents only once within a job, such as an invoice run."""
    token = _compared.set(set())
    try:
        yield
    finally:
        _compared.reset(token)


def stamp_of(path: Path | str) -> str:
    """Return a text that changes whenever a file is written or replaced; empty if there is no file."""
    try:
        found = os.stat(path)  # noqa: PTH116 - paths are slow
    except FileNotFoundError:
        return ""
    return f"{found.st_ino} {found.st_size} {found.st_mtime_ns} {found.st_ctime_ns}"


def folder_stamps(folder: Path) -> list[str]:
    """Return texts that change when a file is added to a folder of invoices, replaced in it, or removed."""
    inner = sorted(folder.glob("*/")) if folder.is_dir() else []
    return [stamp_of(path) for path in (folder, *inner)]


def _is_indexed(folder: Path) -> bool:
    """Tell whether a folder has an index. A market's own folder gets one when it has grown large enough."""
    file = folder.parent / INDEX
    if folder.name != "invoices" or not any((folder / each).is_dir() for each in (ISSUED, REMINDERS)):
        return False
    if file.exists():
        return os.access(file, os.W_OK) and os.access(folder.parent, os.W_OK)
    # An index that root had created would be closed to the service.
    is_own = folder.stat().st_uid == os.geteuid() and os.access(folder.parent, os.W_OK)
    if is_own and (folder.parent / "market.toml").exists() and _count_documents(folder) >= MIN_DOCUMENTS:
        file.touch(mode=files.PRIVATE)
    return file.exists()


def _count_documents(folder: Path) -> int:
    reminders = list((folder / REMINDERS).glob("*.json"))
    return len(issued_numbers(folder)) + len(reminders)


def _stamps(folder: Path, is_wanted: Callable[[str], object]) -> dict[str, str]:
    """Return the stamps of some bank files. Of an `owed` file, only the name counts."""
    names = filter(is_wanted, os.listdir(folder) if folder.is_dir() else ())  # noqa: PTH208 - paths are slow
    return {name: "" if name.startswith("owed") else stamp_of(f"{folder}/{name}") for name in names}


def _owed_numbers(name: str) -> range:
    first, last = map(int, name.removesuffix(".json").split("-")[1:3])
    return range(first, last + 1)
