"""Plan the next bank files: their payments and dates, and the reasons for holds. Nothing here writes."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import date
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
import stdnum.iban
from msgspec.structs import replace

from chaincode.api.records import MalformedRecord, decode
from market.billing.bank import rules, sepa
from market.billing.bank.account_terms import AccountTerms
from market.billing.bank.blocking_returns import BlockingReturns
from market.billing.bank.checks import FieldFault, shared_mandates
from market.billing.bank.items import InvoiceHead, Receivables
from market.billing.bank.open_books import open_books
from market.billing.bank.order_lookup import last_debits
from market.billing.bank.pain import Instruction, faults_of, last_collections
from market.billing.bank.payout_limit import NEEDS_APPROVAL, PayoutLimit
from market.billing.bank.waiting_payments import read_waiting
from market.billing.bills.key import damaged_invoice
from market.billing.customers import Customer, Customers, MarketCustomers
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import ISSUED, issued_numbers, last_banked
from wattloom.messages import Message, join_messages

UNCOVERED: Final = FieldFault(
    "account",
    Message("the home has spent or locked what the invoice pays out; it is paid once the money is back"),
)
IN_DOUBT: Final = FieldFault(
    "restore",
    Message("it may be in a file written after the backup; if the bank never got it, release the payment"),
)
MARKED: Final = FieldFault(
    "mark-paid",
    Message(
        "it pays back an invoice that was marked as paid by hand; release it if that money has really come"
    ),
)
UNAPPROVED: Final = FieldFault(
    "iban.new", Message("is not approved yet; ask a colleague to approve it on the page Changes")
)
ERASED: Final = FieldFault(
    "erased",
    Message("the approvals of the IBAN are erased with the home; check it, and pay from your online banking"),
)
NO_CUSTOMER: Final = FieldFault(
    "customer", Message("is missing, so nobody can approve the IBAN; enter it again")
)


class HeldPayment(NamedTuple):
    """An invoice whose payment is held back from the bank files, and why; `cents` 0 means all of it."""

    invoice: IssuedInvoice
    faults: list[FieldFault]
    cents: int = 0

    @property
    def message(self) -> Message:
        """The payment with all its faults."""
        return Message(
            "%(home)s: the payment of invoice %(number)s waits: %(reason)s",
            home=self.invoice.home,
            number=self.invoice.number,
            reason=join_messages(fault.message for fault in self.faults),
        )

    def __str__(self) -> str:
        return str(self.message)


@dataclass(slots=True)
class PaymentPlan:
    """The plan for invoices that are new to the bank or have been waiting.

    Attributes
    ----------
    ready : the payments that go into the next bank files
    unordered : the invoices that need no bank order, because the customer pays by transfer, nothing is open,
        or the order is in a bank file already
    held : the payments that a fault keeps out of the bank files
    unapproved : the payouts in `held` that lack nothing but their approval
    uncovered : the payouts in `ready` and `unordered` that the ledger has refused; each run tries them again
    set_off : the numbers of the invoices that are set off, wholly or in part
    resting : the numbers of the `unordered` invoices that get an order if their set-off or write-off ends
    """

    ready: list[Instruction] = field(default_factory=list)
    unordered: list[IssuedInvoice] = field(default_factory=list)
    held: list[HeldPayment] = field(default_factory=list)
    unapproved: list[Instruction] = field(default_factory=list)
    uncovered: list[HeldPayment] = field(default_factory=list)
    set_off: set[int] = field(default_factory=set)
    resting: set[int] = field(default_factory=set)

    @property
    def waiting(self) -> list[HeldPayment]:
        """The payments that are held back or lack funds on the ledger, sorted by invoice number."""
        return sorted([*self.held, *self.uncovered], key=lambda each: each.invoice.number)

    def hold_for_approval(self, numbers: set[int]) -> None:
        """Hold back the payouts of these documents, which were ready."""
        self.unapproved = [payment for payment in self.ready if payment.invoice.number in numbers]
        self.ready = [payment for payment in self.ready if payment.invoice.number not in numbers]
        self.uncovered = [payment for payment in self.uncovered if payment.invoice.number not in numbers]
        self.held += [
            HeldPayment(payment.invoice, [NEEDS_APPROVAL], payment.cents) for payment in self.unapproved
        ]


class Checker:
    """Dates and validates payments, using the current customers and all earlier bank files."""

    def __init__(
        self, folder: Path, customers: Customers, today: date, guard: PayoutLimit | None = None
    ) -> None:
        self.guard = guard
        self.customers = customers
        self.today = today
        self.earlier = last_collections(last_debits(folder))
        self._shared = shared_mandates(customers.homes)
        self._unapproved = customers.unapproved if isinstance(customers, MarketCustomers) else {}
        self._payable = customers.payable if isinstance(customers, MarketCustomers) else None

    def instruction(self, invoice: IssuedInvoice, cents: int, reference: str) -> Instruction:
        """Return a payment dated as its invoice announces, or else on the earliest possible day.

        A debit on another day, or under another mandate, needs a new notice.
        """
        customer = self._customer(invoice)
        day = rules.banking_day(invoice.due_on)
        first = rules.earliest_day(self.today, is_debit=cents > 0)
        if cents > 0:
            utility, mandates = self.customers.utility, (customer.mandate, invoice.customer.mandate)
            is_announced = len({each and each.reference for each in mandates}) == 1
            if not is_announced or day < max(first, rules.after_notice(utility, invoice.issued_on)):
                first = rules.after_notice(utility, self.today)
        return Instruction(invoice, customer, cents, reference, max(day, first))

    def faults(self, it: Instruction) -> list[FieldFault]:
        """Return the faults that keep a payment out of a bank file.

        If two homes have the same mandate reference, only the account last debited under it may use it.
        """
        found = faults_of(self.customers.utility, it, today=self.today, earlier=self.earlier)
        if it.cents > 0 and it.customer.mandate is not None and it.invoice.home in self._shared:
            last = self.earlier.get(it.customer.mandate.reference.upper())
            if last is None or last.iban != stdnum.iban.compact(it.customer.iban):
                found.append(self._shared[it.invoice.home])
        if it.cents < 0 and stdnum.iban.compact(it.customer.iban) in self._unapproved.get(
            it.invoice.home, ()
        ):
            found.append(UNAPPROVED)
        if it.cents < 0 and self._payable is not None and self.customers.holder_of(it.invoice.home) is None:
            found.append(
                NO_CUSTOMER if it.invoice.home in self._payable or it.invoice.extras.statement else ERASED
            )
        return found

    def _customer(self, invoice: IssuedInvoice) -> Customer:
        """Return the invoice's customer with today's bank data; never a later tenant of the same home.

        A customer who has been removed has no mandate: it may have been withdrawn since the invoice.
        """
        found = self.customers.holder_of(invoice.home)
        then = invoice.customer
        if found is None or ((found.since or date.min) > invoice.last and found.name != then.name):
            return replace(then, mandate=None)
        return found


def preview(
    folder: Path,
    *,
    today: date,
    customers: Customers,
    new: Sequence[IssuedInvoice] = (),
    guard: PayoutLimit | None = None,
) -> PaymentPlan:
    """Return the payment plan of the next bank files, including `new` invoices that are not stored yet."""
    invoices = [*unbanked(folder), *new]
    if not invoices:
        return PaymentPlan()
    # Pages and health checks ask about the few payments that wait, and need no other accounts.
    books = books_for(folder, invoices, homes=None if new else ())
    return make_plan(folder, invoices, Checker(folder, customers, today, guard), books)


def unbanked(folder: Path, terms: AccountTerms | None = None) -> list[IssuedInvoice]:
    """Return the invoices whose payments wait, and those that have had no bank files yet, by number."""
    done = last_banked(folder)
    waiting = read_waiting(folder)
    numbers = set(waiting.numbers)
    if waiting.set_off:  # a payment or a return may have ended a set-off
        claims = open_books(folder, terms=terms, including=waiting.set_off, homes=()).claims
        numbers |= {each for each in waiting.set_off if each in claims and claims[each].unpaid_cents}
    return read_invoices(folder, (each for each in issued_numbers(folder) if each > done or each in numbers))


def make_plan(
    folder: Path, invoices: Sequence[IssuedInvoice], checker: Checker, books: Receivables | None = None
) -> PaymentPlan:
    """Sort invoices into three groups: ready for a bank file, needing no bank file, and held back.

    Pass `books` if the claims of these invoices have been read already.
    """
    plan = PaymentPlan()
    waiting = read_waiting(folder)
    banked = last_banked(folder)
    ended = BlockingReturns(folder)
    books = books or books_for(folder, invoices)
    for invoice in invoices:
        claim = books.claims[invoice.number]
        cents = claim.unpaid_cents
        if _lacks_rest_of_run(invoice, books, banked):
            cents = min(cents, invoice.pay_cents, key=abs)
        is_set_off = bool(claim.set_off_cents) or cents != claim.unpaid_cents
        plan.set_off.update([invoice.number] if is_set_off else [])
        if invoice.payment.due_cents < 0:  # anything beyond the document's own amount needs a refund
            cents = max(cents, invoice.payment.due_cents)
        is_for_bank = sepa.can_collect(invoice) or sepa.can_pay_out(invoice)
        if claim.orders or not is_for_bank or cents * invoice.payment.due_cents <= 0:
            plan.unordered.append(invoice)
            may_reopen = is_set_off or claim.written_off_cents
            if is_for_bank and may_reopen and not claim.orders:
                plan.resting.add(invoice.number)
        else:
            it = checker.instruction(invoice, cents, invoice.reference)
            faults = checker.faults(it)
            if invoice.number in waiting.in_doubt:  # a release covers only one reason for a hold
                faults.append(IN_DOUBT)
            elif invoice.number not in waiting.released:
                faults += ended.faults(it) + ([MARKED] if cents < 0 and claim.rests_on_mark else [])
            if faults:
                plan.held.append(HeldPayment(invoice, faults, cents))
                continue
            plan.ready.append(it)
        if invoice.number in waiting.uncovered:
            plan.uncovered.append(HeldPayment(invoice, [UNCOVERED], cents))
    if checker.guard is not None:
        plan.hold_for_approval(checker.guard.held(plan.ready))
    return plan


def books_for(
    folder: Path,
    invoices: Sequence[IssuedInvoice],
    terms: AccountTerms | None = None,
    *,
    homes: Iterable[str] | None = None,
) -> Receivables:
    """Return the `open_books` that `make_plan` needs for some invoices, which may not be stored yet."""
    stored = issued_numbers(folder)
    new = [each for each in invoices if each.number not in stored]
    heads = msgspec.convert(new, list[InvoiceHead], from_attributes=True)
    last_numbers = (each.balance.last_number for each in invoices if each.balance)
    including = [*(each.number for each in invoices), *last_numbers]
    return open_books(folder, new=heads, terms=terms, including=including, homes=homes)


def _lacks_rest_of_run(invoice: IssuedInvoice, books: Receivables, banked: int) -> bool:
    """Tell whether an invoice's balance depends on documents that an interrupted run did not write.

    The bank must not move more than such an invoice announces. The missing documents set off the rest.
    """
    if not invoice.balance:
        return False
    account = books.accounts.get(invoice.balance.last_number)
    # A clerk's document for another customer may have taken the missing number meanwhile.
    is_taken = invoice.number > banked and account != books.accounts[invoice.number]
    return account is None or is_taken


def read_invoices(folder: Path, numbers: Iterable[int]) -> list[IssuedInvoice]:
    """Read the invoices with these numbers, in ascending order. May raise `BillingError`."""
    found = []
    for file in (folder / ISSUED / f"{number}.json" for number in sorted(numbers)):
        try:
            found.append(decode(file.read_bytes(), IssuedInvoice))
        except (OSError, MalformedRecord) as error:
            raise damaged_invoice(file, error) from error
    return found
