"""Open items: each invoice's amount due, the part that the bank has moved, and the remainder.

They follow from the invoices, our bank files and the bank journal, so reading them needs no ledger.
"""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import date
from enum import StrEnum
from pathlib import Path

import msgspec

from chaincode.api.records import split_party
from market.billing.bank.journal import Decision, Journal, Movement, MovementSource, Received, read_journal
from market.billing.bank.orders import Order, read_orders
from market.billing.bills.key import BillingError
from market.billing.invoicing.numbering import INVOICES_FOLDER, ISSUED, issued_numbers


class State(StrEnum):
    """The payment status of an invoice.

    `COLLECTING` and `PAYING_OUT` are in a bank file, and no statement has shown them yet. For `REFUND_DUE`
    the utility owes money that is in no bank file.
    """

    OPEN = "open"
    COLLECTING = "collecting"
    PART_PAID = "part-paid"
    RETURNED = "returned"
    PAID = "paid"
    PAYING_OUT = "paying-out"
    REFUND_DUE = "refund-due"


class OpenItem(msgspec.Struct, frozen=True, kw_only=True):
    """The payment status and open amount of an invoice; positive cents are owed by the home.

    Fields
    ------
    month : such as 2026-03
    open_cents : due and not paid; a payout that is in a bank file is not open
    fee_cents : what the bank has charged the utility for returns
    reason : the ISO 20022 code of the return, while the state is `RETURNED`
    expected_on : the day of the debit or payout that no statement has shown yet
    """

    number: int
    home: str
    month: str
    due_on: date
    due_cents: int
    paid_cents: int
    open_cents: int
    fee_cents: int
    state: State
    reason: str = ""
    expected_on: date | None = None


class _Party(msgspec.Struct, frozen=True):
    name: str
    iban: str = ""
    account_holder: str = ""


class _Payment(msgspec.Struct, frozen=True):
    due_cents: int
    ledger_nano: int


class _Totals(msgspec.Struct, frozen=True):
    currency: str


class InvoiceHead(msgspec.Struct, frozen=True):
    """The part of an `IssuedInvoice` that payments need; skipping its days makes reading years quick."""

    number: int
    party_id: str
    first: date
    issued_on: date
    due_on: date
    utility: _Party
    customer: _Party
    invoice: _Totals
    payment: _Payment


@dataclass(slots=True)
class Claim:
    """An invoice with its orders, and what has been booked for it.

    Attributes
    ----------
    moved_cents : the sum of its shares of movements
    vouched_cents : paid according to the ledger alone; statements that show the payment take its place
    answered : orders that the bank has shown, and where it last did
    undone : orders that have come back
    implied : orders whose return came first; a bank returns only what it has booked, so that counts already
    returned : the return, unless money has moved for the invoice since
    """

    head: InvoiceHead
    orders: list[Order] = field(default_factory=list)
    moved_cents: int = 0
    vouched_cents: int = 0
    fee_cents: int = 0
    answered: dict[str, MovementSource] = field(default_factory=dict)
    undone: set[str] = field(default_factory=set)
    implied: set[str] = field(default_factory=set)
    returned: Movement | None = None

    @property
    def paid_cents(self) -> int:
        """The amount that the home has paid; negative if it was paid."""
        return self.moved_cents + self.vouched_cents

    @property
    def unpaid_cents(self) -> int:
        """The amount due and not yet booked, whether or not it is in a bank file."""
        return self.head.payment.due_cents - self.paid_cents

    @property
    def awaited(self) -> Order | None:
        """The last order, unless a statement has shown it."""
        return self.orders[-1] if self.orders and self.orders[-1].end_to_end_id not in self.answered else None

    def book(self, decision: Decision, movement: Movement) -> None:
        """Count this invoice's share of a movement."""
        cents, order = decision.shares[self.head.number], decision.order
        self.fee_cents += decision.fee_cents if self.head.number == min(decision.shares) else 0
        if decision.is_return:
            if order not in self.answered:
                self.implied.add(order)
                self._move(-cents)
            self.moved_cents += cents
            self.returned = movement
            self.undone.add(order)
        elif order in self.implied and not movement.is_reversal:
            self.implied.remove(order)
        else:
            self._move(cents)
            self.returned = None
            self.undone.discard(order)
        self.answered[order] = movement.source

    def vouch(self, received: Received) -> None:
        """Accept a payment that only the ledger has recorded."""
        self.vouched_cents = max(received.cents - self.moved_cents, 0)

    def _move(self, cents: int) -> None:
        self.vouched_cents = max(self.vouched_cents - max(cents, 0), 0)
        self.moved_cents += cents

    def item(self) -> OpenItem:
        """Return the invoice's open item."""
        head, awaited, state = self.head, self.awaited, self._state()
        is_awaited = awaited is not None and state in {State.COLLECTING, State.PAYING_OUT}
        return OpenItem(
            number=head.number,
            home=split_party(head.party_id)[1],
            month=f"{head.first:%Y-%m}",
            due_on=head.due_on,
            due_cents=head.payment.due_cents,
            paid_cents=self.paid_cents,
            open_cents=0 if state is State.PAYING_OUT else self.unpaid_cents,
            fee_cents=self.fee_cents,
            state=state,
            reason=self.returned.reason if self.returned and state is State.RETURNED else "",
            expected_on=awaited.day if awaited and is_awaited else None,
        )

    def _state(self) -> State:
        unpaid_cents, awaited = self.unpaid_cents, self.awaited
        if not unpaid_cents:
            return State.PAID
        if awaited is not None and awaited.cents > 0 and unpaid_cents > 0:
            return State.COLLECTING
        if awaited is not None and awaited.cents == unpaid_cents:
            return State.PAYING_OUT
        if self.returned is not None and self.returned.cents * unpaid_cents < 0:
            return State.RETURNED
        if unpaid_cents < 0:
            return State.REFUND_DUE
        return State.PART_PAID if self.paid_cents > 0 else State.OPEN


class Receivables:
    """The claims of a folder of invoices, or of one home in it, by invoice number; raises `BillingError`."""

    def __init__(self, folder: Path, home: str | None = None) -> None:
        INVOICES_FOLDER.require(folder)
        self.folder = folder
        self.heads = {number: _read_head(folder, number) for number in _numbers(folder, home)}
        self.orders = {each.end_to_end_id: each for each in read_orders(folder) if each.number in self.heads}
        self.follow(read_journal(folder))

    def follow(self, journal: Journal) -> None:
        """Rebuild the claims from a journal, which may include unwritten steps."""
        self.journal = journal
        self.claims = {number: Claim(head) for number, head in self.heads.items()}
        for order in self.orders.values():
            self.claims[order.number].orders.append(order)
        for event in journal.events():
            if isinstance(event, Decision):
                self.book(event, journal.movements[event.movement_id])
            elif event.number in self.claims:
                self.claims[event.number].vouch(event)

    def book(self, decision: Decision, movement: Movement) -> None:
        """Apply a movement to the claims in memory; the journal is not written."""
        for number in filter(self.claims.__contains__, decision.shares):
            self.claims[number].book(decision, movement)

    def items(self) -> list[OpenItem]:
        """Return the open item of each invoice, by number."""
        return [each.item() for each in self.claims.values()]


def open_items(folder: Path, home: str | None = None) -> list[OpenItem]:
    """Return the open item of each invoice in a folder, or of one home, by number; raise `BillingError`."""
    return Receivables(folder, home).items()


def open_cents(folder: Path) -> dict[str, int]:
    """Return each invoiced home's open amount; negative if the utility owes it."""
    found: Counter[str] = Counter()
    for each in open_items(folder):
        found[each.home] += each.open_cents
    return dict(found)


def _numbers(folder: Path, home: str | None) -> Iterable[int]:
    numbers = issued_numbers(folder)
    if home is not None:
        names = (file.stem.removeprefix(f"{home}-") for file in folder.glob(f"????-??/{home}-*.pdf"))
        own = numbers & set(map(int, filter(str.isdecimal, names)))
        numbers = {each for each in own if split_party(_read_head(folder, each).party_id)[1] == home}
    return sorted(numbers)


def _read_head(folder: Path, number: int) -> InvoiceHead:
    file = folder / ISSUED / f"{number}.json"
    try:
        return msgspec.json.decode(file.read_bytes(), type=InvoiceHead)
    except (OSError, msgspec.MsgspecError) as error:
        raise BillingError(f"{file}: is not an invoice: {error}; restore it from a backup") from error
