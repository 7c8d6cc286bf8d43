"""A claim: an invoice with its orders and payments, and the open item that follows from them."""

from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal
from enum import StrEnum
from typing import Any

import msgspec

from chaincode.api.records import split_party
from market.billing.bank.journal import Decision, Movement, MovementSource, Received, WriteOff
from market.billing.bank.payment_orders import Order
from market.billing.invoicing.issued import DocumentKind, PartnerMonth, PrintedNumbers


class State(StrEnum):
    """The payment status of an invoice.

    `COLLECTING` and `PAYING_OUT` are in a bank file, and no statement has shown them yet. For `REFUND_DUE`
    the utility owes money that is in no bank file. `PAID` includes what is set off.
    """

    OPEN = "open"
    COLLECTING = "collecting"
    PART_PAID = "part-paid"
    RETURNED = "returned"
    PAID = "paid"
    PAYING_OUT = "paying-out"
    REFUND_DUE = "refund-due"
    WRITTEN_OFF = "written-off"


class OpenItem(msgspec.Struct, frozen=True, kw_only=True):
    """The payment status and open amount of an invoice; positive cents are owed by the home.

    Fields
    ------
    month, last_month : such as 2026-03; and the last of several
    amount_cents : the document's amount; `due_cents` leaves out earnings that stay in the home's account
    open_cents : due and neither paid, set off nor written off; a payout that is in a bank file is not open
    set_off_cents : paid by the customer's credits; negative: the part of this credit that has paid debts
    fee_cents : what the bank has charged the utility for returns
    reason : the ISO 20022 code of the return, while the state is `RETURNED`
    expected_on : the day of the debit or payout that no statement has shown yet
    collecting_cents : the amount of that debit
    printed : its numbers in the ranges of invoices and credit notes, if there are ranges
    after_debit_cents : the part of `set_off_cents` that a debit collects anyway, and that is paid back then
    corrected_by, replaced_by : its latest correction; and its latest reissue, or its cancellation
    pay_with : a later document that states what is left to pay; this one's payment code is then outdated
    rest_cents : what is still to pay of the documents whose `pay_with` is this one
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
    set_off_cents: int = 0
    written_off_cents: int = 0
    collecting_cents: int = 0
    printed: str | msgspec.UnsetType = msgspec.UNSET
    after_debit_cents: int = 0
    corrected_by: int | None = None
    replaced_by: int | None = None
    pay_with: int | None = None
    rest_cents: int = 0
    amount_cents: int = 0
    last_month: str | None = None


class _Party(msgspec.Struct, frozen=True):
    name: str
    iban: str = ""
    account_holder: str = ""
    since: date | None = None
    vat_id: str = ""


class _Payment(msgspec.Struct, frozen=True):
    due_cents: int
    ledger_nano: int
    carried_cents: int = 0
    set_off_cents: int = 0


class _Totals(msgspec.Struct, frozen=True):
    currency: str
    net_cents: int = 0
    vat_cents: int = 0
    vat_percent: Decimal = Decimal(0)


class _Deduction(msgspec.Struct, frozen=True):
    corrects: int


class _Extras(msgspec.Struct, frozen=True):
    kind: DocumentKind = DocumentKind.INVOICE
    instalments: tuple[_Deduction, ...] = ()
    copy_of: int | None = None
    statement: PartnerMonth | None = None


class _Remainder(msgspec.Struct, frozen=True):
    number: int = 0


class _Balance(msgspec.Struct, frozen=True):
    joined_homes: tuple[str, ...] = ()
    last_number: int = 0
    paid_to_date_cents: int = 0
    written_off_to_date_cents: int = 0
    fixed_set_offs: dict[str, int] = {}
    remainder: _Remainder | msgspec.UnsetType = msgspec.UNSET


class InvoiceHead(msgspec.Struct, frozen=True):
    """The fields of an `IssuedInvoice` that payments need. Without the days, many invoices load quickly."""

    number: int
    party_id: str
    first: date
    last: date
    issued_on: date
    due_on: date
    utility: _Party
    customer: _Party
    invoice: _Totals
    payment: _Payment
    format: int = 2
    corrects: int | None = None
    special: _Extras | msgspec.UnsetType = msgspec.UNSET
    numbers: PrintedNumbers | msgspec.UnsetType = msgspec.UNSET
    balance: _Balance | msgspec.UnsetType = msgspec.UNSET
    billed_by: Any = None  # as in `IssuedInvoice`; `msgspec.convert` refuses an unset value for a dict

    def with_fixed_set_offs(self, cents: dict[str, int]) -> "InvoiceHead":
        """Return the head of a new document, which has no balance yet, with the set-offs that it fixes."""
        return msgspec.structs.replace(self, balance=_Balance(fixed_set_offs=cents))

    @property
    def settles(self) -> list[int]:
        """The numbers of the instalments that it deducts."""
        return [each.corrects for each in self.special.instalments] if self.special else []

    @property
    def statement(self) -> PartnerMonth | None:
        """The statement with another utility that it is for, if any."""
        return self.special.statement if self.special else None

    @property
    def kind(self) -> str:
        """Its kind on a statement of account; empty for other invoices of readings, and for corrections."""
        if not self.special:
            return ""
        if self.special.copy_of is not None:
            return DocumentKind.REISSUE
        if self.special.kind is DocumentKind.INVOICE:
            return "settlement" if self.settles else ""
        return self.special.kind

    @property
    def home(self) -> str:
        """The home's name in readings."""
        return split_party(self.party_id)[1]


@dataclass(slots=True)
class Claim:
    """An invoice with its orders, and what has been booked for it.

    Attributes
    ----------
    moved_cents : the total of the bank movements that are assigned to this invoice
    by_hand_cents : the part of `moved_cents` that the clerk has entered with `mark-paid`
    vouched_cents : the payments that only the ledger has recorded; a statement that shows them reduces this
    answered : the orders that the bank has reported, each with the kind of its latest report
    undone : the orders that the bank has returned
    implied : the orders whose return was booked before the order itself. A bank returns only what it has
        executed, so the original payment is counted already.
    returned : the latest return, unless money has moved for the invoice since
    booked, waived : its bank movements, and its write-offs with their dates
    set_off_cents, written_off_cents : as in `OpenItem`; a payment or a credit note reduces a write-off
    across_cents : the part of the set-off that is with other cases
    from_kept_cents : the part of the set-off that a credit note has left in the home's account on the ledger
    rests_on_mark : the clerk has marked an invoice of its case as paid, which no bank has confirmed
    after_debit_cents, corrected_by, replaced_by : as in `OpenItem`
    restated_in : the latest document that states what was left to pay of this one
    rest_cents : as in `OpenItem`
    booked_on : the last day on which a bank movement was booked for it
    known_until : if a lost machine may have ordered its payment, the last document at the time of the restore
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
    by_hand_cents: int = 0
    vouched_on: date | None = None
    booked: list[tuple[Decision, Movement]] = field(default_factory=list)
    waived: list[tuple[date, WriteOff]] = field(default_factory=list)
    set_off_cents: int = 0
    across_cents: int = 0
    from_kept_cents: int = 0
    written_off_cents: int = 0
    rests_on_mark: bool = False
    known_until: int | None = None
    after_debit_cents: int = 0
    corrected_by: int | None = None
    replaced_by: int | None = None
    restated_in: int | None = None
    rest_cents: int = 0
    booked_on: date | None = None

    def is_held_against(self, other: "Claim") -> bool:
        """Tell whether a restore holds this invoice's payment, and the other document is newer than that."""
        return self.known_until is not None and other.head.number > self.known_until

    @property
    def paid_cents(self) -> int:
        """The amount that the home has paid; negative if it was paid."""
        return self.moved_cents + self.vouched_cents

    @property
    def unpaid_cents(self) -> int:
        """The amount due and neither paid, set off nor written off, whether or not it is in a bank file."""
        return self.head.payment.due_cents - self.paid_cents - self.set_off_cents - self.written_off_cents

    @property
    def open_cents(self) -> int:
        """The unpaid amount, where a payout counts as paid once it is in a bank file."""
        return self.unpaid_cents - self.paying_out_cents

    @property
    def waived_cents(self) -> int:
        """The total that the clerk has written off, which is the upper limit of `written_off_cents`."""
        return sum(each.cents for _, each in self.waived)

    @property
    def collecting_cents(self) -> int:
        """The part of the unpaid amount that a direct debit in a bank file will collect."""
        ordered_cents = self.awaited.cents - self.vouched_cents if self.awaited else 0
        return max(min(ordered_cents, self.head.payment.due_cents - self.paid_cents), 0)

    @property
    def uncollected_cents(self) -> int:
        """The open amount that no direct debit in a bank file will collect; never negative."""
        return max(self.open_cents - self.collecting_cents, 0)

    @property
    def paying_out_cents(self) -> int:
        """The amount of a payout in a bank file that no statement has shown; never positive."""
        if (order := self.awaited) is None or order.cents > 0:
            return 0
        since = (each for each, movement in self.booked if movement.day >= order.ordered_on)
        if any(not each.order and each.shares[self.head.number] < 0 for each in since):
            # The clerk has settled or assigned it, so it is among the payments already.
            return min(max(order.cents, self.head.payment.due_cents - self.paid_cents), 0)
        return order.cents

    @property
    def is_ordered_in_part(self) -> bool:
        """Whether the first payment order covered only part of the invoice's amount."""
        return bool(self.orders) and abs(self.orders[0].cents) < abs(self.head.payment.due_cents)

    @property
    def awaited(self) -> Order | None:
        """The last payment order if no bank statement has shown it yet; otherwise None."""
        return self.orders[-1] if self.orders and self.orders[-1].end_to_end_id not in self.answered else None

    def is_shown(self, order: Order) -> bool:
        """Tell whether a statement or the ledger has shown that the bank got one of the claim's orders."""
        return bool(self.vouched_cents) or order.end_to_end_id in self.answered

    def book(self, decision: Decision, movement: Movement) -> None:
        """Count this invoice's share of a movement."""
        cents, order = decision.shares[self.head.number], decision.order
        self.fee_cents += decision.fee_cents if self.head.number == min(decision.shares) else 0
        self.by_hand_cents += cents if movement.source is MovementSource.CLERK else 0
        self.booked.append((decision, movement))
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

    def vouch(self, received: Received, day: date) -> None:
        """Accept a payment that only the ledger has recorded."""
        self.vouched_cents = max(received.cents - self.moved_cents, 0)
        self.vouched_on = day

    def _move(self, cents: int) -> None:
        self.vouched_cents = max(self.vouched_cents - max(cents, 0), 0)
        self.moved_cents += cents

    def item(self) -> OpenItem:
        """Return the invoice's open item."""
        head = self.head
        awaited = self.awaited
        state = self._state()
        is_awaited = awaited is not None and state in {State.COLLECTING, State.PAYING_OUT}
        return OpenItem(
            number=head.number,
            home=head.home,
            month=f"{head.first:%Y-%m}",
            last_month=None if head.last.replace(day=1) <= head.first else f"{head.last:%Y-%m}",
            amount_cents=head.payment.due_cents + head.payment.carried_cents,
            due_on=head.due_on,
            due_cents=head.payment.due_cents,
            paid_cents=self.paid_cents,
            open_cents=self.open_cents,
            fee_cents=self.fee_cents,
            state=state,
            reason=self.returned.reason if self.returned and state is State.RETURNED else "",
            expected_on=awaited.day if awaited and is_awaited else None,
            set_off_cents=self.set_off_cents,
            written_off_cents=self.written_off_cents,
            collecting_cents=self.collecting_cents,
            printed=head.numbers.text if head.numbers else msgspec.UNSET,
            after_debit_cents=self.after_debit_cents,
            corrected_by=self.corrected_by,
            replaced_by=self.replaced_by,
            pay_with=self.restated_in if self.uncollected_cents else None,
            rest_cents=self.rest_cents,
        )

    def _state(self) -> State:
        unpaid_cents, awaited = self.unpaid_cents, self.awaited
        if not self.open_cents and self.written_off_cents:
            return State.WRITTEN_OFF
        if self.collecting_cents or (awaited is not None and awaited.cents > 0 and unpaid_cents > 0):
            return State.COLLECTING
        if not self.open_cents:
            return State.PAYING_OUT if self.paying_out_cents else State.PAID
        if self.returned is not None and self.returned.cents * self.open_cents < 0:
            return State.RETURNED
        if self.open_cents < 0:
            return State.REFUND_DUE
        return State.PART_PAID if self.paid_cents > 0 else State.OPEN
