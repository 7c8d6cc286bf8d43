"""Give new documents the balance of their account, before they are drawn and stored.

The amounts come from the same claims as the amounts in the bank files, so a document announces what its bank
file will collect or pay out.
"""

from collections import defaultdict
from collections.abc import Sequence
from datetime import date
from functools import cache, partial
from pathlib import Path

import msgspec
from msgspec.structs import replace

from market.billing.bank import next_files
from market.billing.bank.account import EntryKind, balance_of, statement_of_account
from market.billing.bank.account_terms import AccountTerms
from market.billing.bank.earlier_payments import ordered_payout_of, pending_debit_of, remainder_of
from market.billing.bank.items import Claim, InvoiceHead, Receivables
from market.billing.bank.open_books import open_books
from market.billing.bank.pain import Instruction
from market.billing.bank.payment_orders import Order
from market.billing.bank.set_off import fixed_set_offs
from market.billing.customers import Customers
from market.billing.invoicing.invoice_balance import InvoiceBalance
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.letters.reminders import transfers_asked


def with_balances(
    folder: Path,
    new: Sequence[IssuedInvoice],
    customers: Customers,
    *,
    terms: AccountTerms | None = None,
    banks_earlier_first: bool = False,
) -> list[IssuedInvoice]:
    """Return documents that will be written together, each with its balance. Nothing is stored.

    Parameters
    ----------
    terms : the terms under which their bank files will be written; by default, those stored in the folder
    banks_earlier_first : whether the payments of earlier documents will go into bank files before these
        documents are written. A preview sets this, because the run that it predicts begins with that step.
    """
    if not new:
        return []
    today = new[0].issued_on
    homes = {each.home for each in new}
    checker = next_files.Checker(folder, customers, today)
    heads = msgspec.convert(new, list[InvoiceHead], from_attributes=True)
    read = partial(Receivables, folder, new[0].home) if len(homes) == 1 else partial(open_books, folder)
    books = read(new=heads, terms=terms)
    if banks_earlier_first and (earlier := next_files.unbanked(folder, terms)):
        ready = next_files.make_plan(
            folder, earlier, checker, next_files.books_for(folder, earlier, terms)
        ).ready
        books.assume(_order_of(each, today) for each in ready)
    fixed = {}
    if any(head.corrects or head.settles for head in heads):  # other documents come last in every set-off
        before = read(terms=terms)
        before.assume(books.orders.values())
        fixed = _fix_set_offs(before, books, heads)
    held = {each.invoice.number for each in next_files.make_plan(folder, new, checker, books).held}
    by_account = defaultdict[str, list[IssuedInvoice]](list)
    for invoice in new:
        by_account[books.accounts[invoice.number]].append(invoice)
    balances = {}
    reminded = cache(partial(transfers_asked, books))
    for account, documents in by_account.items():
        shared = _account_balance(books, account, first_new=new[0].number)
        earlier_claims = [
            each for case in books.cases_of(account) for each in case if each.head.number < new[0].number
        ]
        payout = ordered_payout_of(earlier_claims, today)
        shared = replace(shared, fixed_set_offs=fixed.get(account, {}), ordered_payout=payout)
        for invoice in documents:
            claim = books.claims[invoice.number]
            own = _for_document(shared, claim, books.claims.get(invoice.claim_number))
            if not (invoice.extras.copy_of or invoice.extras.is_reissued):  # these change no payment
                remainder = remainder_of(books, claim, first_new=new[0].number, reminded=reminded)
                own = replace(own, remainder=remainder, pending_debit=pending_debit_of(books, claim))
            balances[invoice.number] = replace(own, is_held=invoice.number in held)
    return [replace(each, balance=balances[each.number]) for each in new]


def _fix_set_offs(
    before: Receivables, books: Receivables, new: Sequence[InvoiceHead]
) -> dict[str, dict[str, int]]:
    """Restore in `books` the set-offs that the new documents have displaced, and return them by account."""
    fixed = {}
    for head in new:
        account = books.accounts[head.number]
        claims = [claim for case in before.cases_of(account) for claim in case]
        across = {claim.head.number: claim.across_cents for claim in claims if claim.across_cents}
        if any(books.claims[number].across_cents / cents < 1 for number, cents in across.items()):
            ended = dict.fromkeys(fixed_set_offs(claims), 0)
            fixed[account] = ended | {str(number): cents for number, cents in across.items()}
            books.heads[head.number] = head.with_fixed_set_offs(fixed[account])
    books.follow(books.journal)
    return fixed


def _order_of(it: Instruction, today: date) -> Order:
    """Return the order that a payment will become, without the names of its future bank file."""
    return Order(it.invoice.number, 1, it.invoice.reference, it.cents, it.day, "", "", "", "", "", today)


def _amount_cents(claim: Claim) -> int:
    return claim.head.payment.due_cents + claim.head.payment.carried_cents


def _account_balance(books: Receivables, account: str, *, first_new: int) -> InvoiceBalance:
    """Return the figures that an account's new documents share; `same_run_cents` has all of them."""
    claims = [each for case in books.cases_of(account) for each in case]
    earlier = [each for each in claims if each.head.number < first_new]
    sums = balance_of(books, account)
    joined_homes = tuple(sums.homes) if len(sums.homes) > 1 else ()
    settled = books.settled.get(account, [])
    paid_cents = sum(each.paid_cents + each.paying_out_cents for each in claims)
    paid_cents += sum(each.paid_cents for each in settled)
    earlier_cents = sum(map(_amount_cents, earlier))
    earlier_cents += sum(each.paid_cents + each.carried_cents for each in settled)
    written_off_cents = sum(each.written_off_cents for each in claims)
    paid_before_cents, written_off_before_cents = _stated_before(books, account, earlier, joined_homes)
    debts = [each for each in earlier if each.open_cents >= 0]
    return InvoiceBalance(
        previous_cents=earlier_cents - paid_before_cents - written_off_before_cents,
        payments_cents=paid_before_cents - paid_cents,
        written_off_cents=written_off_before_cents - written_off_cents,
        document_cents=0,
        same_run_cents=sum(_amount_cents(each) for each in claims if each.head.number >= first_new),
        set_off_cents=0,
        pay_cents=0,
        earlier_open_cents=sum(max(each.open_cents - each.collecting_cents, 0) for each in debts),
        collecting_cents=sum(each.collecting_cents for each in earlier),
        after_debit_cents=sum(max(each.collecting_cents - each.open_cents, 0) for each in debts),
        credit_cents=sum(max(-each.open_cents, 0) for each in earlier),
        kept_cents=sums.kept_cents,
        joined_homes=joined_homes,
        last_number=max(each.head.number for each in claims),
        paid_to_date_cents=paid_cents,
        written_off_to_date_cents=written_off_cents,
    )


def _stated_before(
    books: Receivables, account: str, earlier: Sequence[Claim], joined_homes: tuple[str, ...]
) -> tuple[int, int]:
    """Return the totals that were paid and written off when the account's previous document was issued.

    The stored totals are preferred to the dates of the payments, because a statement that is booked late has
    payments from before that document, which the customer has not seen on it. The dates decide if the
    document is from an earlier release, or if homes were joined or separated since.
    """
    if not earlier:
        return 0, 0
    previous = max((each.head for each in earlier), key=lambda head: head.number)
    if previous.balance and previous.balance.joined_homes == joined_homes:
        return previous.balance.paid_to_date_cents, previous.balance.written_off_to_date_cents
    if books.settled.get(account):  # their payments count too
        own = [claim.head for case in books.cases_of(account) for claim in case]
        books = Receivables(books.folder, previous.home, new=own, terms=books.terms)
    entries = [each for each in statement_of_account(books, account).entries if each.day < previous.issued_on]
    payments = {EntryKind.PAYMENT, EntryKind.PAYOUT, EntryKind.RETURN, EntryKind.BY_HAND}
    write_offs = {EntryKind.WRITE_OFF, EntryKind.WRITE_BACK}
    return (
        -sum(each.cents for each in entries if each.kind in payments),
        -sum(each.cents for each in entries if each.kind in write_offs),
    )


def _for_document(shared: InvoiceBalance, own: Claim, paid_as: Claim | None) -> InvoiceBalance:
    """Add one document's figures to the account balance; for a reissue, `paid_as` is the original."""
    claim = paid_as or own
    is_unpaid = claim.unpaid_cents * claim.head.payment.due_cents > 0
    balance = replace(
        shared,
        document_cents=_amount_cents(own),
        same_run_cents=shared.same_run_cents - _amount_cents(own),
        set_off_cents=claim.set_off_cents,
        pay_cents=claim.unpaid_cents if is_unpaid else 0,
    )
    if claim is own or not is_unpaid:
        return balance
    # The reissue states this amount as its own, so it must not appear among the earlier documents too.
    return replace(
        balance,
        earlier_open_cents=shared.earlier_open_cents - max(claim.open_cents - claim.collecting_cents, 0),
        credit_cents=shared.credit_cents - max(-claim.open_cents, 0),
    )
