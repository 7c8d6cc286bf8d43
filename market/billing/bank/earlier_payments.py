"""What a new document must say about the payments of earlier ones, which it changes or mentions."""

from collections.abc import Callable, Container, Sequence
from datetime import date

from msgspec import UNSET, UnsetType

from market.billing.bank.items import Claim, Receivables
from market.billing.bank.next_files import read_invoices
from market.billing.bank.sepa import can_collect
from market.billing.invoicing.invoice_balance import OrderedPayout, PendingDebit, Remainder


def remainder_of(
    books: Receivables, own: Claim, *, first_new: int, reminded: Callable[[], Container[int]]
) -> Remainder | UnsetType:
    """Return what is left of the case that a new document corrects, or else of one that it pays in part.

    `reminded` returns the invoices for which a reminder has asked for a transfer.
    """
    if own.unpaid_cents or own.head.payment.due_cents > 0:
        return UNSET
    cases = [books.case_of(own.head.number)]
    if own.across_cents:
        others = books.cases_of(books.accounts[own.head.number])
        cases += [case for case in others if any(claim.across_cents > 0 for claim in case)]
    for case in cases:
        debts = [claim for claim in case if claim.head.number < first_new and claim.uncollected_cents]
        if debts:
            invoices = read_invoices(books.folder, [claim.head.number for claim in debts])
            oldest = invoices[0]
            return Remainder(
                number=oldest.number,
                printed=oldest.numbers.invoice or oldest.numbers.credit_note if oldest.numbers else "",
                due_on=oldest.due_on,
                cents=sum(claim.uncollected_cents for claim in debts),
                by_transfer=all(not can_collect(each) or each.number in reminded() for each in invoices),
            )
    return UNSET


def pending_debit_of(books: Receivables, own: Claim) -> PendingDebit | UnsetType:
    """Return the debits against which a new credit is set off, although the bank collects them in full."""
    if own.after_debit_cents >= 0:
        return UNSET
    debits = [claim for claim in books.case_of(own.head.number) if claim.after_debit_cents > 0]
    return PendingDebit(
        cents=sum(claim.collecting_cents for claim in debits),
        day=max(claim.orders[-1].day for claim in debits),
        refund_cents=-own.after_debit_cents,
    )


def ordered_payout_of(earlier: Sequence[Claim], today: date) -> OrderedPayout | UnsetType:
    """Return the payouts that were ordered since an account's previous document, and are not made yet."""
    previous = max((claim.head for claim in earlier), key=lambda head: head.number, default=None)
    if previous is None:
        return UNSET

    def is_new(claim: Claim) -> bool:
        # A run's bank files follow its documents.
        balance = claim.head.balance
        is_of_last_run = bool(balance and balance.last_number >= previous.number)
        return is_of_last_run or claim.orders[-1].ordered_on > previous.issued_on

    coming = [each for each in earlier if each.paying_out_cents and each.orders[-1].day >= today]
    if not (payouts := list(filter(is_new, coming))):
        return UNSET
    cents = -sum(claim.paying_out_cents for claim in payouts)
    return OrderedPayout(cents=cents, day=max(claim.orders[-1].day for claim in payouts))
