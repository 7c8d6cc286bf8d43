"""What pages and health checks show of all accounts: balances, arrears, and the bank files that wait.

The index stores these results for each home, and notes the homes that a new document, order or journal entry
has touched. So after a change, only their accounts are computed again. A folder without an index gets the
same tables in memory. All functions may raise `BillingError`.
"""

import sqlite3
from collections.abc import Callable
from contextlib import closing
from datetime import date
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple, TypeVar

import msgspec

from market.billing.bank.account import AccountBalance, balance_of, in_order_of_concern
from market.billing.bank.account_terms import AccountTerms, home_of, read_terms
from market.billing.bank.arrears import overdue_from
from market.billing.bank.items import OpenItem, Receivables
from market.billing.bank.journal import Journal
from market.billing.bank.open_books import follow_tallies, read_contents
from market.billing.bank.posting import uncounted
from market.billing.bank.renewing import BankFile, FileSums, describe_file
from market.billing.bank.waiting_payments import read_waiting
from market.billing.index import IN_LIST, Index, ask_index
from market.billing.invoicing.numbering import INVOICES_FOLDER

T = TypeVar("T")

ReadJournal = Callable[[], Journal]
"""Returns at least the entries that concern the bank account as a whole."""

TABLES: Final = ("balances", "unpaid", "uncounted", "ordered")


class ArrearsSummary(NamedTuple):
    """The parts of `Arrears` that counts and checks need; the oldest items come first."""

    overdue: list[OpenItem]
    refunds: list[OpenItem]
    movements_in_doubt: int
    statements_until: date | None
    uncounted: list[int]


class WaitingFile(NamedTuple):
    """A bank file that nobody has handed in, the day it was written, and its documents' newest format."""

    file: BankFile
    written_on: date
    format: int


class _Rules(msgspec.Struct, frozen=True):
    """What the accounts depend on besides their own documents, orders and journal entries."""

    terms: AccountTerms
    known_until: dict[str, int]


def all_balances(folder: Path) -> list[AccountBalance]:
    """Return the same as `balances_of` for the whole folder."""
    stored = _ask(folder, lambda index, _: index.column("SELECT data FROM balances ORDER BY account"))
    return in_order_of_concern(map(msgspec.json.Decoder(AccountBalance).decode, stored))


def to_transfer_cents(folder: Path) -> dict[int, int]:
    """Return the amounts that are open, without the debits that are on their way, by invoice."""
    stored = _ask(folder, lambda index, _: index.column("SELECT data FROM unpaid"))
    items = map(msgspec.json.Decoder(OpenItem).decode, stored)
    return {item.number: item.open_cents - item.collecting_cents for item in items}


def summarise_arrears(folder: Path, today: date) -> ArrearsSummary:
    """Return what `find_arrears` finds in the whole folder."""

    def read(index: Index, read_journal: ReadJournal) -> ArrearsSummary:
        def items(condition: str, *values: object) -> list[OpenItem]:
            query = f"SELECT data FROM unpaid WHERE {condition} ORDER BY due_on, number"
            return list(map(msgspec.json.Decoder(OpenItem).decode, index.column(query, *values)))

        journal = read_journal()
        return ArrearsSummary(
            overdue=items("overdue_from <= ?", str(today)),
            refunds=items("overdue_from IS NULL"),
            movements_in_doubt=sum(bool(journal.decisions[name].doubt) for name in journal.movements),
            statements_until=journal.last_day,
            uncounted=index.column("SELECT number FROM uncounted ORDER BY number"),
        )

    return _ask(folder, read)


def files_to_hand_in(folder: Path, today: date) -> list[WaitingFile]:
    """Return the files with an awaited order that nobody has handed to the bank, the most urgent first."""
    # If a file has a settled document, the bank has shown it.
    unshown = """
        SELECT file, count(*), sum(cents), min(day), max(day), max(ordered_on), max(format) FROM ordered
        GROUP BY file HAVING max(is_awaited) AND NOT max(is_shown)
        AND NOT EXISTS (SELECT 1 FROM orders JOIN settled USING (number) WHERE orders.file = ordered.file)
    """
    batches = "SELECT DISTINCT batch_id, message_id FROM ordered WHERE file = ?"

    def read(index: Index, read_journal: ReadJournal) -> list[WaitingFile]:
        found = []
        rows = index.rows(unshown)
        journal = read_journal() if rows else Journal()
        for name, payments, cents, first_day, last_day, written_on, version in rows:
            if not journal.has_batch({each for names in index.rows(batches, name) for each in names}):
                sums = FileSums(name, payments, cents, *map(date.fromisoformat, (first_day, last_day)))
                file = describe_file(folder, sums, today=today, is_booked=False)
                found.append(WaitingFile(file, date.fromisoformat(written_on), version))
        return found

    waiting = [each for each in _ask(folder, read) if not each.file.is_handed_in]
    return sorted(waiting, key=lambda each: (each.file.hand_in_by, each.file.name))


def _ask(folder: Path, question: Callable[[Index, ReadJournal], T]) -> T:
    """Answer a question from tables that are up to date."""
    INVOICES_FOLDER.require(folder)

    def ask_refreshed(index: Index) -> T:
        _refresh(index)
        return question(index, partial(index.journal, set(), general=True))

    answer = ask_index(folder, ask_refreshed, every_document=False)
    if answer is not None:
        return answer
    books = Receivables(folder)
    with closing(sqlite3.connect(":memory:")) as database:
        index = Index(folder, database)
        index.clear()
        _store(index, books)
        return question(index, lambda: books.journal)


def _refresh(index: Index) -> None:
    """Compute the accounts of the touched homes again."""
    rules = _Rules(read_terms(index.folder), read_waiting(index.folder).known_until or {})
    _follow_rules(index, rules)
    follow_tallies(index)
    touched = set(index.column("SELECT home FROM touched"))
    if not touched:
        return
    homes = rules.terms.with_related(touched)
    books = Receivables(index.folder, terms=rules.terms, contents=read_contents(index, homes=homes))
    for table in TABLES:
        index.rows(f"DELETE FROM {table} WHERE home {IN_LIST}", homes)
    _store(index, books)
    index.rows("DELETE FROM touched")


def _follow_rules(index: Index, rules: _Rules) -> None:
    """Touch the homes that a change of the rules concerns."""
    stored = index.remember("rules", msgspec.json.encode(rules, order="sorted"))
    if stored is None:
        return
    before = msgspec.json.decode(stored, type=_Rules)
    regrouped = before.terms.joined.items() ^ rules.terms.joined.items()
    index.touch({home_of(name) for tenancy_and_account in regrouped for name in tenancy_and_account})
    if (before.terms.set_off_until, before.known_until) != (rules.terms.set_off_until, rules.known_until):
        index.touch(set(index.column("SELECT DISTINCT home FROM documents")))


def _store(index: Index, books: Receivables) -> None:
    for account in books.cases:
        index.insert("balances", account, home_of(account), msgspec.json.encode(balance_of(books, account)))
    for number in uncounted(books):
        index.insert("uncounted", number, books.heads[number].home)
    for number, claim in books.claims.items():
        head = claim.head
        if claim.open_cents:
            item = claim.item()
            first_day = str(overdue_from(claim, item)) if item.open_cents > 0 else None
            index.insert("unpaid", number, item.home, str(item.due_on), first_day, msgspec.json.encode(item))
        for order in claim.orders:
            payment = order.cents, str(order.day), str(order.ordered_on), order.batch_id, order.message_id
            state = order == claim.awaited, claim.is_shown(order)
            index.insert("ordered", order.file, head.home, head.format, *payment, *state)
