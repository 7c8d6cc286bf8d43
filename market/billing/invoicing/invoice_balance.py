"""The state of a customer's account that is stored with a document, as of its day of issue."""

from chaincode.api import Record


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

    @property
    def closing_cents(self) -> int:
        """The account's balance with this document, before its own debit or payout."""
        changes_cents = self.payments_cents + self.written_off_cents
        return self.previous_cents + changes_cents + self.document_cents + self.same_run_cents
