"""A customer's statement of account, shown to clerk and family; positive amounts are owed by the customer."""

from collections.abc import Iterable, Iterator
from datetime import date
from enum import StrEnum
from itertools import accumulate
from typing import Final

import msgspec
from msgspec.structs import replace

from market.billing.bank.deposits import Deposit
from market.billing.bank.items import Claim, InvoiceHead, OpenItem, Receivables
from market.billing.bank.journal import Decision, Movement, MovementSource
from market.billing.bank.set_off import Case
from market.billing.bank.write_offs import changes_in


class EntryKind(StrEnum):
    """What an entry of an account is; a document may name its own as `kind`."""

    INVOICE = "invoice"
    CORRECTION = "correction"
    CREDIT_NOTE = "credit-note"
    INSTALMENT = "instalment"
    SETTLEMENT = "settlement"
    CANCELLATION = "cancellation"
    REISSUE = "reissue"
    CHARGE = "charge"
    CREDIT = "credit"
    PAYMENT = "payment"
    PAYOUT = "payout"
    RETURN = "return"
    BY_HAND = "by-hand"
    WRITE_OFF = "write-off"
    WRITE_BACK = "write-back"


DOCUMENT_ENTRIES: Final = frozenset(EntryKind) - {
    *(EntryKind.PAYMENT, EntryKind.PAYOUT, EntryKind.RETURN, EntryKind.BY_HAND),
    *(EntryKind.WRITE_OFF, EntryKind.WRITE_BACK),
}
"""The kinds of entries that stand for a document."""

WORDS: Final = {
    EntryKind.INVOICE: "Invoice",
    EntryKind.CORRECTION: "Correction",
    EntryKind.CREDIT_NOTE: "Credit note",
    EntryKind.INSTALMENT: "Instalment",
    EntryKind.SETTLEMENT: "Invoice less instalments",
    EntryKind.CANCELLATION: "Cancellation",
    EntryKind.REISSUE: "Issued again",
    EntryKind.CHARGE: "Other charge",
    EntryKind.CREDIT: "Other credit",
    EntryKind.PAYMENT: "Payment",
    EntryKind.PAYOUT: "Payout",
    EntryKind.RETURN: "Returned by the bank",
    EntryKind.BY_HAND: "Settled without the bank",
    EntryKind.WRITE_OFF: "Written off",
    EntryKind.WRITE_BACK: "Write-off reduced",
}


class AccountEntry(msgspec.Struct, frozen=True, kw_only=True):
    """A line of a statement of account.

    Fields
    ------
    invoices : the number of the document, or of those that it pays
    balance_cents : after it
    is_ordered : it is a payout in a bank file, which no statement has shown yet
    reason, fee_cents : the ISO 20022 code of a return, and the bank's fee, which the utility bears
    """

    day: date
    kind: EntryKind
    invoices: list[int]
    home: str
    cents: int
    balance_cents: int = 0
    is_ordered: bool = False
    reason: str = ""
    fee_cents: int = 0


class AccountBalance(msgspec.Struct, frozen=True, kw_only=True):
    """The sums of an account: its balance is `open_cents` less `refund_cents` and `kept_cents`.

    Fields
    ------
    open_cents, refund_cents : what is open of its invoices, and what the utility is still to pay out
    collecting_cents : debits in bank files that no statement has shown yet
    kept_cents : earnings that stay in the homes' accounts on the ledger, for later invoices
    unbacked_cents : paid out, although neither earned nor paid in through the bank
    """

    name: str
    homes: list[str]
    balance_cents: int
    open_cents: int
    refund_cents: int
    kept_cents: int
    collecting_cents: int
    unbacked_cents: int


class AccountStatement(AccountBalance, frozen=True, kw_only=True):
    """An account with its entries by day, and the state of each of its documents.

    Its `deposits` stand apart, and are in none of the sums.
    """

    entries: list[AccountEntry]
    items: list[OpenItem]
    deposits: list[Deposit] = []

    @property
    def deposited_cents(self) -> int:
        """The deposits less what was paid back; private trades may have spent some of it."""
        return sum(each.amount_cents for each in self.deposits)

    def printed(self, number: int) -> str:
        """Return a document's printed number; empty if it has only its running number."""
        return next((each.printed or "" for each in self.items if each.number == number), "")


def statement_of(books: Receivables, home: str) -> AccountStatement:
    """Return the statement of account of a home's latest customer."""
    return statement_of_account(books, books.account_of(home))


def statement_of_account(books: Receivables, account: str) -> AccountStatement:
    """Return the statement of the account with this name."""
    cases = books.cases_of(account)
    claims = sorted((each for case in cases for each in case), key=lambda each: each.head.number)
    found = [
        *map(_document, claims),
        *_movements(claims),
        *(each for case in cases for each in _write_offs(case)),
    ]
    entries, balance_cents = [], 0
    for entry in sorted(found, key=lambda each: each.day):
        balance_cents += entry.cents
        entries.append(replace(entry, balance_cents=balance_cents))
    sums = msgspec.structs.asdict(balance_of(books, account))
    return AccountStatement(**sums, entries=entries, items=[each.item() for each in claims])


def balances_of(books: Receivables) -> list[AccountBalance]:
    """Return the sums of all accounts, `in_order_of_concern`."""
    return in_order_of_concern(balance_of(books, each) for each in sorted(books.cases))


def in_order_of_concern(balances: Iterable[AccountBalance]) -> list[AccountBalance]:
    """Sort accounts by their unbacked payouts, and then by balance, highest first."""
    return sorted(balances, key=lambda each: (-each.unbacked_cents, -each.balance_cents))


def balance_of(books: Receivables, account: str) -> AccountBalance:
    """Return the sums of the account with this name."""
    cases = books.cases_of(account)
    claims = [each for case in cases for each in case]
    open_cents = [each.open_cents for each in claims]
    kept_cents = -sum(each.head.payment.carried_cents + each.from_kept_cents for each in claims)
    kept_cents -= sum(each.carried_cents for each in books.settled.get(account, ()))
    return AccountBalance(
        name=max(claims, key=lambda each: each.head.number).head.customer.name if claims else "",
        homes=sorted({each.head.home for each in claims} | books.terms.homes_of(account)),
        balance_cents=sum(open_cents) - kept_cents,
        open_cents=sum(each for each in open_cents if each > 0),
        refund_cents=-sum(each for each in open_cents if each < 0),
        kept_cents=kept_cents,
        collecting_cents=sum(each.collecting_cents for each in claims),
        unbacked_cents=sum(map(unbacked_cents, cases)),
    )


def unbacked_cents(case: Case) -> int:
    """Return how much was paid out for a case in excess of its earnings, payments and set-offs.

    Earnings count as their documents stated them. What a later correction asks back is only an open amount.
    """
    totals_cents = accumulate((each.head.payment.due_cents for each in case), initial=0)
    came_cents = sum(
        each.paid_cents
        - max(each.by_hand_cents, 0)
        + each.paying_out_cents
        + each.set_off_cents
        - each.from_kept_cents
        for each in case
    )
    return max(min(totals_cents) - came_cents, 0)


def _document(claim: Claim) -> AccountEntry:
    payment = claim.head.payment
    cents = payment.due_cents + payment.carried_cents
    return _entry(claim, claim.head.issued_on, _document_kind(claim.head, cents), cents)


def _document_kind(head: InvoiceHead, cents: int) -> EntryKind:
    if head.kind in WORDS:
        return EntryKind(head.kind)
    if head.corrects is None:
        return EntryKind.INVOICE
    return EntryKind.CREDIT_NOTE if cents < 0 else EntryKind.CORRECTION


def _movements(claims: list[Claim]) -> Iterator[AccountEntry]:
    """Yield payments and payouts, even if no statement shows them; one entry per bank movement."""
    booked: dict[str, AccountEntry] = {}
    for claim in claims:
        number = claim.head.number
        for order in (each for each in claim.orders if each.end_to_end_id in claim.implied):
            yield _entry(
                claim, order.day, EntryKind.PAYMENT if order.cents > 0 else EntryKind.PAYOUT, -order.cents
            )
        if claim.vouched_cents and claim.vouched_on:
            yield _entry(claim, claim.vouched_on, EntryKind.PAYMENT, -claim.vouched_cents)
        if claim.paying_out_cents:
            ordered = _entry(claim, claim.orders[-1].ordered_on, EntryKind.PAYOUT, -claim.paying_out_cents)
            yield replace(ordered, is_ordered=True)
        for decision, movement in claim.booked:
            it = booked.get(movement.movement_id)
            it = it or replace(
                _entry(claim, movement.day, _movement_kind(decision, movement), 0), invoices=[]
            )
            booked[movement.movement_id] = replace(
                it,
                invoices=[*it.invoices, number],
                cents=it.cents - decision.shares[number],
                reason=movement.reason,
                fee_cents=decision.fee_cents,
            )
    yield from booked.values()


def _movement_kind(decision: Decision, movement: Movement) -> EntryKind:
    if movement.source is MovementSource.CLERK:
        return EntryKind.BY_HAND
    if decision.is_return or movement.is_reversal:
        return EntryKind.RETURN
    return EntryKind.PAYMENT if movement.cents > 0 else EntryKind.PAYOUT


def _write_offs(case: Case) -> Iterator[AccountEntry]:
    for change in changes_in(case):
        yield _entry(
            change.claim,
            change.day,
            EntryKind.WRITE_OFF if change.cents > 0 else EntryKind.WRITE_BACK,
            -change.cents,
        )


def _entry(claim: Claim, day: date, kind: EntryKind, cents: int) -> AccountEntry:
    return AccountEntry(day=day, kind=kind, invoices=[claim.head.number], home=claim.head.home, cents=cents)
