"""The state of a customer's account that is stored with a document, as of its day of issue."""

from datetime import date

from msgspec import UNSET, UnsetType

from chaincode.api import Record


class Remainder(Record, frozen=True, kw_only=True):
    """What is left to pay of an earlier invoice and its corrections, after a document that asks for nothing.

    Fields
    ------
    number, printed, due_on : of the oldest open document, under whose reference the amount is paid
    by_transfer : False if the amount may still be collected, so that the customer must not transfer it
    """

    number: int
    printed: str
    due_on: date
    cents: int
    by_transfer: bool


class PendingDebit(Record, frozen=True, kw_only=True):
    """Debits that a bank file already has in full, so that `refund_cents` are paid out after the last one."""

    cents: int
    day: date
    refund_cents: int


class OrderedPayout(Record, frozen=True, kw_only=True):
    """Payouts in a bank file, the last of which is still to be made on `day`."""

    cents: int
    day: date


class InvoiceBalance(Record, frozen=True, kw_only=True):
    """A customer's account on the day of a document. Positive amounts are owed by the customer.

    The first five fields add up to `closing_cents`. All documents that one invoice run writes for an account
    have the same previous balance, payments and closing balance.

    Fields
    ------
    previous_cents : the balance on the customer's previous document; 0 on the first one
    payments_cents : the change by payments since then, so it is negative if the customer has paid; payouts
        and returned debits count as positive
    written_off_cents : the change by write-offs since then; negative if more was written off
    document_cents : the amount of this document
    same_run_cents : the amounts of the account's other documents that were written together with this one
    set_off_cents : the part of this document's due amount that the customer's credit pays; negative for the
        part of its credit that pays the customer's debts
    pay_cents : the due amount that remains; read it as `IssuedInvoice.pay_cents`. A reissue states what
        remains of the document that it repeats, after the payments for that document.
    is_held : whether the debit or payout stays out of the bank file until a clerk has removed a fault, such
        as a mandate that the customer's bank has refused
    earlier_open_cents : what the customer still owes for earlier documents, apart from `collecting_cents`.
        It is paid under the references of those documents, and is never part of `pay_cents`.
    collecting_cents : direct debits for earlier documents that no bank statement has shown yet
    after_debit_cents : credit that becomes free once a statement shows those debits
    credit_cents : the credit that remains from earlier documents and overpayments, without its sign
    kept_cents : earnings that stay in the home's account on the ledger for later invoices
    joined_homes : the homes that share the account; empty if it belongs to one home
    last_number : the number of the account's last document that this balance includes
    paid_to_date_cents, written_off_to_date_cents : the totals since the account was opened, from which the
        next document computes its changes
    fixed_set_offs : by the number of an earlier document, its set-off with other cases, which stays in place.
        It is empty unless this document would otherwise have undone a set-off.
    remainder : set if it corrects an unpaid invoice, or pays a part of one, and asks for nothing itself. The
        amount is a part of `earlier_open_cents`.
    pending_debit : set if a part of `set_off_cents` only waits for a direct debit
    ordered_payout : set if a part of `payments_cents` has not reached the customer yet
    """

    previous_cents: int
    payments_cents: int
    written_off_cents: int = 0
    document_cents: int
    same_run_cents: int = 0
    set_off_cents: int
    pay_cents: int
    is_held: bool = False
    earlier_open_cents: int = 0
    collecting_cents: int = 0
    after_debit_cents: int = 0
    credit_cents: int = 0
    kept_cents: int = 0
    joined_homes: tuple[str, ...] = ()
    last_number: int = 0
    paid_to_date_cents: int = 0
    written_off_to_date_cents: int = 0
    fixed_set_offs: dict[str, int] = {}  # noqa: RUF012 - msgspec copies it
    remainder: Remainder | UnsetType = UNSET
    pending_debit: PendingDebit | UnsetType = UNSET
    ordered_payout: OrderedPayout | UnsetType = UNSET

    @property
    def used_credit_cents(self) -> int:
        """The part of this document's credit that pays debts, and is not paid out after a debit either."""
        waiting_cents = self.pending_debit.refund_cents if self.pending_debit else 0
        return max(-self.set_off_cents - waiting_cents, 0)

    @property
    def other_open_cents(self) -> int:
        """What is open of earlier documents beside the `remainder`."""
        return self.earlier_open_cents - (self.remainder.cents if self.remainder else 0)

    @property
    def closing_cents(self) -> int:
        """The account's balance with this document, before its own debit or payout."""
        changes_cents = self.payments_cents + self.written_off_cents
        return self.previous_cents + changes_cents + self.document_cents + self.same_run_cents
