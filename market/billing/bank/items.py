"""Open items: each invoice's amount due, the part that the bank has moved, and the remainder.

They follow from the invoices, our bank files and the bank journal, so reading them needs no ledger.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from datetime import date
from pathlib import Path
from typing import NamedTuple

import msgspec

from market.billing.bank.account_terms import AccountTerms, read_terms, tenancy_name
from market.billing.bank.claims import Claim as Claim
from market.billing.bank.claims import InvoiceHead as InvoiceHead
from market.billing.bank.claims import OpenItem as OpenItem
from market.billing.bank.claims import State as State
from market.billing.bank.journal import Decision, Journal, Movement, Received, read_journal
from market.billing.bank.order_lookup import orders_since
from market.billing.bank.payment_orders import Order, read_orders
from market.billing.bank.set_off import set_off
from market.billing.bank.successors import note_successors
from market.billing.bank.waiting_payments import read_waiting
from market.billing.bills.key import damaged_invoice
from market.billing.index import IN_LIST, Index, ask_index
from market.billing.invoicing.home_documents import numbers_of
from market.billing.invoicing.numbering import INVOICES_FOLDER, ISSUED, issued_numbers


class Settled(NamedTuple):
    """The sums of a tenancy's settled documents that were not read; they were paid exactly."""

    tenancy: str
    party_id: str
    paid_cents: int
    carried_cents: int


class Contents(NamedTuple):
    """Stored documents, by number, with their orders and journal entries, and the sums of other documents."""

    heads: list[InvoiceHead]
    orders: list[Order]
    journal: Journal
    settled: Sequence[Settled] = ()


class Receivables:
    """The claims of all invoices in a folder, or only those of one home's account.

    A preview may add `new` invoices that are not stored yet, and use other `terms` than the stored ones.
    The constructor raises `BillingError` if a file is damaged. Reading all invoices takes longer each month,
    so daily work uses `open_books`, which passes the `contents`.

    Attributes
    ----------
    cases : by the name of the account, the numbers of each invoice and of the documents that correct it
    accounts : the name of its account, by invoice number
    tenancies : by home, the name of its latest customer's tenancy
    originals : by home, its documents that neither correct nor settle another
    settled : by the name of the account, the sums of the documents that are left out
    """

    def __init__(
        self,
        folder: Path,
        home: str | None = None,
        *,
        new: Sequence[InvoiceHead] = (),
        terms: AccountTerms | None = None,
        contents: Contents | None = None,
    ) -> None:
        INVOICES_FOLDER.require(folder)
        self.folder = folder
        self.terms = terms or read_terms(folder)
        self._known_until = read_waiting(folder).known_until or {}
        if contents is None:
            contents = (
                _read_all(folder) if home is None else _read_homes(folder, self.terms.homes_with(home), new)
            )
        self.heads = {each.number: each for each in (*contents.heads, *new)}
        self.orders = {each.end_to_end_id: each for each in contents.orders if each.number in self.heads}
        self.settled: dict[str, list[Settled]] = defaultdict(list)
        for sums in contents.settled:
            self.settled[self.terms.account_of(sums.tenancy)].append(sums)
        self.originals: dict[str, list[InvoiceHead]] = defaultdict(list)
        self.tenancies: dict[str, str] = {}
        self.cases: dict[str, list[list[int]]] = defaultdict(list)
        self.accounts: dict[int, str] = {}
        self._sort_into_accounts()
        self.follow(contents.journal)

    def follow(self, journal: Journal) -> None:
        """Rebuild the claims from a journal, which may include unwritten steps."""
        self.journal = journal
        self.claims = {
            number: Claim(head, known_until=self._known_until.get(str(number)))
            for number, head in self.heads.items()
        }
        for order in self.orders.values():
            self.claims[order.number].orders.append(order)
        for day, event in journal.events():
            if isinstance(event, Decision):
                self._book(event, journal.movements[event.movement_id])
                for number in filter(self.claims.__contains__, event.shares):
                    self.claims[number].booked_on = day
            elif event.number not in self.claims:
                continue
            elif isinstance(event, Received):
                self.claims[event.number].vouch(event, day)
            else:
                self.claims[event.number].waived.append((day, event))
        self._set_off(self.cases)
        for account in self.cases:
            note_successors(self.cases_of(account))

    def assume(self, orders: Iterable[Order]) -> None:
        """Count orders that are not in a bank file yet, for a preview."""
        self.orders |= {each.end_to_end_id: each for each in orders if each.number in self.heads}
        self.follow(self.journal)

    def book(self, decision: Decision, movement: Movement) -> None:
        """Apply a movement to the claims in memory; the journal is not written."""
        self._book(decision, movement)
        self._set_off({self.accounts[each] for each in decision.shares if each in self.claims})

    def items(self) -> list[OpenItem]:
        """Return the open item of each invoice, by number."""
        return [each.item() for each in self.claims.values()]

    def account_of(self, home: str) -> str:
        """Return the name of the account of a home's latest customer."""
        return self.terms.account_of(self.tenancies.get(home, home))

    def cases_of(self, account: str) -> list[list[Claim]]:
        """Return an account's claims, grouped by case (an invoice with the documents that correct it)."""
        return [[self.claims[number] for number in case] for case in self.cases.get(account, ())]

    def case_of(self, number: int) -> list[Claim]:
        """Return the claims of an invoice's case: the invoice and the documents that correct it."""
        case = next(each for each in self.cases[self.accounts[number]] if number in each)
        return [self.claims[each] for each in case]

    def _book(self, decision: Decision, movement: Movement) -> None:
        for number in filter(self.claims.__contains__, decision.shares):
            self.claims[number].book(decision, movement)

    def _set_off(self, accounts: Iterable[str]) -> None:
        for account in accounts:
            carried = [(each.party_id, each.carried_cents) for each in self.settled.get(account, ())]
            set_off(self.cases_of(account), across_until=self.terms.set_off_until, carried=carried)

    def _sort_into_accounts(self) -> None:
        case_of: dict[int, list[int]] = {}
        turns: Counter[str] = Counter()
        for number, head in self.heads.items():
            earlier = [each for each in (head.corrects, *head.settles) if each and each in case_of]
            if not earlier:
                home = head.home
                originals = self.originals[home]
                turns[home] += not originals or _is_next_tenant(originals[-1], head)
                originals.append(head)
                self.tenancies[home] = tenancy_name(home, turns[home])
            self.accounts[number] = self.accounts[earlier[0]] if earlier else self.account_of(head.home)
            case = sorted({number, *(one for each in earlier for one in case_of[each])})
            case_of.update(dict.fromkeys(case, case))
        for number, case in case_of.items():
            if number == case[0]:
                self.cases[self.accounts[number]].append(case)


def _is_next_tenant(before: InvoiceHead, head: InvoiceHead) -> bool:
    return (head.customer.since or date.min) > before.last and head.customer.name != before.customer.name


def open_items(folder: Path, home: str | None = None) -> list[OpenItem]:
    """Return the open item of each invoice in a folder, or of one home, by number; raise `BillingError`."""
    return [each for each in Receivables(folder, home).items() if home in {None, each.home}]


def _read_all(folder: Path) -> Contents:
    heads = [read_head(folder, number) for number in sorted(issued_numbers(folder))]
    return Contents(heads, orders_since(folder, date.min), read_journal(folder))


def _read_homes(folder: Path, homes: set[str], new: Sequence[InvoiceHead]) -> Contents:
    found = (read_head(folder, number) for number in numbers_of(folder, homes))
    heads = [each for each in found if each.home in homes]
    numbers = {each.number for each in (*heads, *new)}

    def read(index: Index) -> Contents:
        return Contents(heads, index.orders(f"number {IN_LIST}", numbers), index.journal(numbers))

    indexed = ask_index(folder, read, every_document=False)
    return indexed or Contents(heads, read_orders(folder), read_journal(folder))


def read_head(folder: Path, number: int) -> InvoiceHead:
    """Read the head of a stored document; raise `BillingError` if it is damaged or missing."""
    file = folder / ISSUED / f"{number}.json"
    try:
        return msgspec.json.decode(file.read_bytes(), type=InvoiceHead)
    except (OSError, msgspec.MsgspecError) as error:
        raise damaged_invoice(file, error) from error
