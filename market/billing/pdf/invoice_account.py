"""The customer's account on an invoice: the set-off, what remains to pay, and the balance."""

from collections.abc import Iterator, Sequence
from typing import Final

from market.billing.invoicing.invoice_balance import InvoiceBalance
from market.billing.invoicing.issued import ONE_VALUE, IssuedInvoice
from market.billing.pdf.invoice_kinds import AMOUNTS
from market.billing.pdf.paper import ROW, PdfDocument
from market.billing.wording import Wording

BAND_AND_TOTAL: Final = 16
"""The height of the account's table without its rows, mm."""


def amount_label(cents: int, words: Wording) -> str:
    """Return the words before an amount that is printed without its sign."""
    return words.say("To pay") if cents >= 0 else words.say("You get")


def draw_settlement(
    paper: PdfDocument, issued: IssuedInvoice, words: Wording, steps: Sequence[tuple[str, int]] = ()
) -> None:
    """Write the rows between a document's total and the amount to pay: `steps`, then the set-off."""
    rows = [*steps, *_set_off(issued, words)]
    if not rows:
        return
    label, cents = amount_label(issued.pay_cents, words), issued.pay_cents
    if rest := issued.balance.remainder if issued.balance else None:
        rows.append((words.say("Rest of invoice %(number)s", number=rest.printed or rest.number), rest.cents))
        label, cents = words.say("Still to pay"), rest.cents
    elif issued.headline_cents < issued.pay_cents:  # the last row is all that the customer gets
        label, cents = rows.pop()
    elif issued.headline_cents != issued.pay_cents:
        label = words.say("To pay for this document")
    for name, step_cents in rows:
        paper.row((name, words.cents(step_cents)), *AMOUNTS)
    paper.row((label, words.money(abs(cents))), *AMOUNTS, bold=True, ruled=True)


def draw_account(paper: PdfDocument, issued: IssuedInvoice, words: Wording) -> None:
    """Write the account's changes since the previous document; nothing if no balance is stored."""
    if not (balance := issued.balance):
        return
    payout = balance.ordered_payout
    payments_cents = balance.payments_cents - (payout.cents if payout else 0)
    payments = words.say("Your payments since then")
    if payments_cents > 0:
        payments = words.say("Payouts and returned debits since then, less your payments")
    rows = [(words.say("Previous balance"), balance.previous_cents), (payments, payments_cents)]
    if payout:
        rows.append(
            (words.say("Payout that we have ordered for %(day)s", day=words.day(payout.day)), payout.cents)
        )
    if balance.written_off_cents:
        rows.append((words.say("Written off"), balance.written_off_cents))
    rows.append((words.say("This document"), balance.document_cents))
    if balance.same_run_cents:
        rows.append((words.say("Other documents of the same day"), balance.same_run_cents))
    notes = " ".join(_notes(balance, words))
    paper.make_room(BAND_AND_TOTAL + ROW * len(rows) + (8 if notes else 0))
    paper.band((words.say("Your account on %(day)s", day=words.day(issued.issued_on)), ""), *AMOUNTS)
    for name, cents in rows:
        paper.row((name, words.cents(cents)), *AMOUNTS)
    closing = words.say("Balance in your favour") if balance.closing_cents < 0 else words.say("Balance")
    closing_cents = abs(balance.closing_cents) if issued.format >= ONE_VALUE else balance.closing_cents
    paper.row((closing, words.money(closing_cents)), *AMOUNTS, bold=True, ruled=True)
    if notes:
        paper.note(notes)


def _set_off(issued: IssuedInvoice, words: Wording) -> Iterator[tuple[str, int]]:
    if not issued.balance or not issued.payment.due_cents:
        return
    if (set_off_cents := issued.balance.set_off_cents) > 0:
        yield words.say("Set off against your credit"), -set_off_cents
    elif issued.balance.used_credit_cents:
        yield words.say("Set off against what you owe"), issued.balance.used_credit_cents
    if debit := issued.balance.pending_debit:
        yield words.say("Paid back after the direct debit"), debit.refund_cents
    # Only a reissue can have payments on its first day: those for the document that it repeats.
    if settled_cents := issued.pay_cents - issued.payment.due_cents + set_off_cents:
        yield words.say("Already settled"), settled_cents


def _notes(balance: InvoiceBalance, words: Wording) -> Iterator[str]:
    """Yield further notes that explain why the account balance differs from the amount to pay."""
    if balance.collecting_cents:
        yield words.say(
            "The balance includes %(amount)s that we collect by an earlier direct debit.",
            amount=words.money(balance.collecting_cents),
        )
    if balance.after_debit_cents:
        yield words.say(
            "Once that debit has arrived, you have a credit of %(amount)s.",
            amount=words.money(balance.after_debit_cents),
        )
    if balance.kept_cents:
        yield words.say(
            "A credit of %(amount)s stays in your account for later invoices.",
            amount=words.money(abs(balance.kept_cents)),
        )
    if balance.same_run_cents:
        yield words.say("Each document states its own payment.")
    if balance.joined_homes:
        yield words.say("This account covers several metering sites.")
