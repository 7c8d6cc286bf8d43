"""The clerk's work with the bank: statements, unmatched payments, arrears, repeat debits and refunds.

Each change holds the lock of the invoices, first asks the ledger what it has counted, then writes the
journal, and last counts that on the ledger. After a crash, the next change or the service finishes it.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import date
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
import stdnum.iban
from msgspec.structs import replace

from market.billing.bank import booking, follow_ups, posting
from market.billing.bank.arrears import Arrears, MovementLine, find_arrears, line_of
from market.billing.bank.camt import Delivery, read_statements
from market.billing.bank.delivery import StatementError
from market.billing.bank.items import OpenItem, Receivables
from market.billing.bank.journal import Journal, JournalStep, Summary, append
from market.billing.bank.open_books import open_books
from market.billing.bank.pain import Instruction
from market.billing.bank.reserves import reserve_for_books
from market.billing.bank.revenue import MarketParties
from market.billing.bank.swiss import qr_account
from market.billing.bills.key import BillingError
from market.billing.invoicing.numbering import (
    BANK,
    note_written,
    read_gap,
    require_resumed,
    require_whole,
    state_format,
    writing,
)
from market.endpoint import LedgerClient
from market.meter_files.reader_process import ReaderAway, read_apart
from market.meter_files.tables.table import DataError
from market.office.bank.accounts import plan_write_off
from market.office.cells import Say
from market.office.changes.change_log import log_bank_work
from market.office.customers.lookup import customers_in_file, customers_of, payout_limit_of
from market.storage.folder import Town
from market.storage.records import Records
from market.units import money
from network.client import ClientError
from wattloom.errors import WattloomError
from wattloom.logs import log
from wattloom.messages import Message, Text, message_of

TIMEOUT_S: Final = 5.0
"""Timeout for the lock on the invoices, s."""


class BookingResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of booking bank movements, or its preview.

    Fields
    ------
    lines : the new movements, or the one that the clerk has decided about
    items : the invoices that they touch, and their corrections, as these stand afterwards
    known, pending : movements that were booked before, and entries that the bank has not booked yet
    other_accounts : accounts that are not the utility's; their statements are ignored
    after_gap : statements before which one may be missing
    waiting : payments that the ledger has not counted yet, with the reasons
    """

    is_booked: bool
    lines: list[MovementLine]
    items: list[OpenItem]
    statements: list[Summary] = []
    known: int = 0
    pending: int = 0
    other_accounts: list[str] = []
    after_gap: list[Summary] = []
    waiting: list[str] = []


class Ordered(msgspec.Struct, frozen=True, kw_only=True):
    """A debit, or with negative cents a refund, with the details that the customer's notice needs."""

    number: int
    home: str
    name: str
    email: str
    iban: str
    mandate: str
    cents: int
    day: date


class LaterOrders(msgspec.Struct, frozen=True, kw_only=True):
    """A bank file of repeat debits or refunds in `invoices/bank`, or its preview."""

    is_written: bool
    file: str
    creditor_id: str
    orders: list[Ordered]


@dataclass(frozen=True, slots=True)
class BankService:
    """The bank operations of one day; `client` is the settlement agent, and `by` the clerk's account.

    Its methods raise `BillingError` for a refusal, and `ClientError` if the ledger is down. Then nothing
    is booked. A preview needs no ledger. `before_writing` is awaited under the lock, and may refuse a change.
    """

    town: Town
    records: Records
    client: LedgerClient
    today: date
    by: str = ""
    before_writing: Callable[[], Awaitable[None]] | None = None
    say: Say = str

    @property
    def folder(self) -> Path:
        """The folder of invoices."""
        return self.town.invoices

    async def statement(self, files: list[tuple[str, bytes]], *, book: bool) -> BookingResult:
        """Match bank statements, given as (name, content), to invoices; book them if `book`, else preview."""
        async with self._books(will_write=book) as books:
            if not books.heads:
                raise BillingError("there is no invoice yet that a statement could pay; write invoices first")
            written = customers_in_file(self.town)
            newest = books.heads[max(books.heads)]
            ibans = {each.utility.iban for each in books.heads.values()}
            ibans |= {written.utility.iban, qr_account(written.utility)} if written else set()
            delivery = _read_statements(
                files, ibans=set(map(stdnum.iban.compact, ibans)), currency=newest.invoice.currency
            )
            plan = booking.plan_statements(books, delivery.statements, self.today)
            return replace(
                await self._finish("statement", books, plan.step, book=book),
                statements=[each.summary for each in delivery.statements],
                known=plan.known,
                pending=sum(each.pending for each in delivery.statements),
                other_accounts=sorted(delivery.other_accounts),
                after_gap=plan.after_gap,
            )

    async def assign(self, movement_id: str, numbers: Sequence[int], *, book: bool) -> BookingResult:
        """Assign a bank movement to invoices, replacing any earlier decision."""
        async with self._books(will_write=book) as books:
            step = booking.plan_assignment(books, movement_id, numbers, self.today)
            return await self._finish("assign", books, step, book=book)

    async def set_aside(self, movement_ids: Sequence[str], *, book: bool) -> BookingResult:
        """Mark bank movements as belonging to no invoice."""
        async with self._books(will_write=book) as books:
            step = booking.plan_setting_aside(books, movement_ids, self.today)
            return await self._finish("set-aside", books, step, book=book)

    async def settle(self, numbers: Sequence[int], note: str, *, book: bool) -> BookingResult:
        """Close invoices without the bank, as for cash."""
        async with self._books(will_write=book) as books:
            step = booking.plan_settlement(books, numbers, note, self.today)
            return await self._finish("mark-paid", books, step, book=book)

    async def write_off(
        self, numbers: Sequence[int], note: str, *, book: bool, undo: bool = False
    ) -> BookingResult:
        """Write off the open amounts of invoices, or with `undo` reverse their write-offs."""
        async with self._books(will_write=book) as books:
            step = plan_write_off(books, numbers, note, self.today, undo=undo)
            return await self._finish("undo-write-off" if undo else "write-off", books, step, book=book)

    async def order(
        self, numbers: Sequence[int], *, is_debit: bool, anyway: bool, write: bool
    ) -> LaterOrders:
        """Preview or write a bank file that debits invoices again (`is_debit`), or refunds them."""
        customers = customers_of(self.town, self.records)
        async with self._books(will_write=write) as books:
            file = follow_ups.plan_file(
                books, numbers, customers, self.today, is_debit=is_debit, anyway=anyway
            )
            if write:
                await follow_ups.write_file(books, file, self.client, payout_limit_of(self.town))
                ordered = (each.invoice.number for each in file.instructions)
                action = "collect-again" if is_debit else "refund"
                log_bank_work(self.records, self.by, action, ordered, bank_file=file.name)
        orders = [
            Ordered(
                number=each.invoice.number,
                home=each.invoice.home,
                name=each.customer.name,
                email=each.customer.email,
                iban=stdnum.iban.format(each.customer.iban),
                mandate=each.customer.mandate.reference if each.customer.mandate and is_debit else "",
                cents=each.cents,
                day=each.day,
            )
            for each in file.instructions
        ]
        creditor_id = customers.utility.creditor_id
        return LaterOrders(is_written=write, file=file.name, creditor_id=creditor_id, orders=orders)

    def refunds(self, numbers: Sequence[int], *, anyway: bool) -> list[Instruction]:
        """Return the payments with which `order` would refund invoices."""
        require_resumed(self.folder)
        customers = customers_of(self.town, self.records)
        books = Receivables(self.folder)
        return follow_ups.plan_file(
            books, numbers, customers, self.today, is_debit=False, anyway=anyway
        ).instructions

    async def arrears(self) -> tuple[Arrears, Text]:
        """Return the arrears, and an error message if the ledger could not be asked for its payments."""
        try:
            books = await catch_up(self.folder, self.client, self.today, count=False)
            problem: Text = ""
        except (ClientError, WattloomError) as error:
            books = None
            problem = message_of(error)
        return find_arrears(books or open_books(self.folder), self.today), problem

    @asynccontextmanager
    async def _books(self, *, will_write: bool) -> AsyncIterator[Receivables]:
        require_resumed(self.folder)
        if not will_write:
            yield Receivables(self.folder)
            return
        self.records.require_writable()  # the work must be recorded in the change log
        with writing(self.folder, patience_s=TIMEOUT_S):
            books = Receivables(self.folder)
            await posting.learn(books, self.client, self.today)
            try:
                if self.before_writing is not None:
                    await self.before_writing()
                yield books
            finally:
                note_written(self.folder)

    def _log(self, action: str, step: JournalStep, journal: Journal) -> None:
        if step.is_empty:
            return
        shares = [(each.number, each.cents) for each in step.write_offs]
        shares += [share for each in step.decisions for share in each.shares.items()]
        cents = [cents for _, cents in shares]
        numbers = set[int]()
        if not step.statements:  # a bank statement can pay thousands of invoices, too many to list
            numbers = {number for number, _ in shares} | _invoices_of(step, journal)
            cents = cents or [journal.movements[each.movement_id].cents for each in step.decisions]
        amount = money(sum(cents)) if cents else ""
        movements = str(len(step.decisions) or "")
        log_bank_work(self.records, self.by, action, sorted(numbers), amount=amount, movements=movements)

    async def _finish(
        self, action: str, books: Receivables, step: JournalStep, *, book: bool
    ) -> BookingResult:
        waiting = []
        if book:
            state_format(self.folder)
            append(self.folder, replace(step, by=self.by))
            self._log(action, step, books.journal)
            try:
                waiting = await posting.count(books, self.client, parties_of(self.town, self.records))
            except ClientError as error:
                waiting = [
                    Message(
                        "the ledger has stopped answering (%(reason)s); the service counts the rest",
                        reason=error,
                    )
                ]
        lines = [line_of(books.journal.movements[each.movement_id], each) for each in step.decisions]
        numbers = _invoices_of(step, books.journal) | {each.number for each in step.write_offs}
        numbers |= {each.head.number for number in numbers for each in books.case_of(number)}
        items = [books.claims[each].item() for each in sorted(numbers)]
        return BookingResult(is_booked=book, lines=lines, items=items, waiting=list(map(self.say, waiting)))


def _invoices_of(step: JournalStep, journal: Journal) -> set[int]:
    """Return the invoices to which a step's bank movements are assigned now or were assigned earlier."""
    decided = {each.movement_id for each in step.decisions}
    ever = (each for done in journal.steps for each in done.decisions if each.movement_id in decided)
    return {number for each in ever for number in each.shares}


def parties_of(town: Town, records: Records) -> MarketParties:
    """Return the parties whose accounts show how much of the utility's revenue is paid."""
    homes = {each.home for each in records.households()} | town.erased_homes()
    return MarketParties(
        town.party("utility"), [town.party(home) for home in homes if town.is_ledger_name(home)]
    )


async def catch_up(
    folder: Path,
    client: LedgerClient,
    today: date,
    *,
    count: bool = True,
    parties: MarketParties | None = None,
) -> Receivables | None:
    """Reconcile the bank journal with the ledger's payments, and return the receivables.

    Returns None if there are no bank files, or while invoicing is on hold after a restore. During such a
    hold, money is still reserved in the homes' accounts. With `parties`, paid revenue leaves the ledger.

    Raises
    ------
    BillingError, ClientError : another writer is at work, a file is damaged, or the ledger is down
    """
    if not (folder / BANK).is_dir():
        return None
    if read_gap(folder).held_since_s is not None:
        if count:
            await reserve_for_books(await asyncio.to_thread(open_books, folder), client)
        return None
    with writing(folder):
        require_whole(folder)  # otherwise the ledger would be adjusted to an incomplete journal
        books = await asyncio.to_thread(open_books, folder)  # agents must tick meanwhile
        await posting.learn(books, client, today)
        for sentence in await posting.count(books, client, parties) if count else ():
            log.warning("the ledger lacks a payment", reason=str(sentence))
        note_written(folder)
    return books


def _read_statements(files: list[tuple[str, bytes]], *, ibans: set[str], currency: str) -> Delivery:
    """Run `read_statements` in a separate process. May raise `BillingError`."""
    names = ", ".join(name for name, _ in files)
    size_bytes = sum(len(data) for _, data in files)
    read = partial(read_statements, files, ibans=ibans, currency=currency)
    try:
        return read_apart(Path(names), read, size_bytes=size_bytes)
    except DataError as fault:
        raise StatementError(names, fault.problem) from fault
    except ReaderAway as away:
        raise BillingError(message_of(away)) from away
