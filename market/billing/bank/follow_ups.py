"""Follow-up orders for an invoice: retry a failed direct debit, or refund a credit."""

from collections.abc import Sequence
from datetime import date
from typing import Final, NamedTuple

import stdnum.iban

from market.billing.bank import pain, rules
from market.billing.bank.arrears import STATEMENT_DAYS, is_unanswered
from market.billing.bank.booking import claims_of
from market.billing.bank.collection import take_out
from market.billing.bank.items import Claim, Receivables, State
from market.billing.bank.next_files import Checker, read_invoices
from market.billing.bank.payment_orders import end_to_end_id
from market.billing.bank.payout_limit import PayoutLimit, refuse_held, store_bank_file
from market.billing.bank.return_reasons import NEW_ACCOUNT, NEW_MANDATE, PASSING, reason_in_words
from market.billing.bank.sepa import can_collect, can_pay_out
from market.billing.bank.waiting_payments import read_waiting, waiting_numbers
from market.billing.bills.key import SAME_FORM, BillingError, InvoicesRefused
from market.billing.customers import Customers
from market.billing.invoicing.numbering import BANK, last_banked
from market.billing.letters.reminders import GRACE, transfers_asked
from market.endpoint import LedgerClient
from market.units import money_figure
from wattloom.messages import Message, Remedy, Text, join_messages, joined

ANYWAY: Final = Remedy("or confirm that this is cleared", place="--anyway", page=SAME_FORM)


class FollowUpFile(NamedTuple):
    """A checked file for the bank that is not written yet."""

    name: str
    instructions: list[pain.Instruction]
    content: bytes


def plan_file(
    books: Receivables,
    numbers: Sequence[int],
    customers: Customers,
    today: date,
    *,
    is_debit: bool,
    anyway: bool,
) -> FollowUpFile:
    """Return a file that collects or refunds the open amounts of invoices, using current bank details.

    A debit is dated after the notice period. With `anyway` the clerk overrides the warnings against a retry.

    Raises
    ------
    BillingError : names each invoice that cannot be in it, and why
    """
    claims = claims_of(books, numbers)
    if is_debit:
        _refuse_reminded(books, claims, today, anyway=anyway)
    banked = last_banked(books.folder)
    unordered = {each for each in numbers if each > banked} | waiting_numbers(books.folder)
    in_doubt = {number for each in books.journal.decisions.values() for number in each.suggested}
    waiting = read_waiting(books.folder)
    resting = waiting.set_off - waiting.in_doubt
    checker = Checker(books.folder, customers, today)
    instructions = []
    wrong = list[Message]()
    for claim in claims:
        [invoice] = read_invoices(books.folder, [number := claim.head.number])
        reference = end_to_end_id(number, 1 + max((each.attempt for each in claim.orders), default=1))
        it = checker.instruction(invoice, claim.unpaid_cents, reference)
        first = max(it.day, rules.after_notice(customers.utility, today))
        instructions.append(it := it._replace(day=first if is_debit else rules.earliest_day(today)))
        why = _hindrance(claim, today, is_debit=is_debit)
        if not why and number in unordered:
            why = Message("waits for its first bank file; see `wattloom market bank-files`")
        why = why or join_messages(fault.message for fault in checker.faults(it))
        warning = _warning(claim, it, is_in_doubt=number in in_doubt, was_set_off=number in resting)
        if why or (warning and not anyway):
            wrong.append(
                Message(
                    "invoice %(number)s of %(home)s: %(reason)s",
                    number=number,
                    home=invoice.home,
                    reason=why or warning,
                    remedy=None if why else ANYWAY,
                )
            )
    if wrong:
        raise InvoicesRefused(wrong)
    content = pain.draw_file(customers.utility, instructions, today=today, earlier=checker.earlier)
    kind = "again" if is_debit else "refund"
    taken = (file.name.split(".")[0][len(kind) + 1 :] for file in (books.folder / BANK).glob(f"{kind}-*"))
    last = max(map(int, filter(str.isdecimal, taken)), default=0)
    return FollowUpFile(f"{kind}-{last + 1}.xml", instructions, content)


def _refuse_reminded(books: Receivables, claims: Sequence[Claim], today: date, *, anyway: bool) -> None:
    """Raise `BillingError` if a customer has been asked to transfer what is about to be collected."""
    asked = transfers_asked(books)
    for claim in claims:
        number = claim.head.number
        if claim.open_cents <= 0 or (reminder := asked.get(number)) is None:
            continue
        if today <= reminder.pay_by + GRACE:
            raise BillingError(
                "invoice %(number)s: reminder %(reminder)s asks for a transfer, so a debit could make "
                "the customer pay twice; wait for the transfer until %(day)s",
                number=number,
                reminder=reminder.number,
                day=reminder.pay_by + GRACE,
            )
        if not anyway:
            raise BillingError(
                "invoice %(number)s: reminder %(reminder)s has asked for a transfer; book the latest "
                "statement, tell the customer not to transfer, and confirm that this is cleared",
                number=number,
                reminder=reminder.number,
            )


def _hindrance(claim: Claim, today: date, *, is_debit: bool) -> Text:
    """Return the reason why no order may be made for an invoice, if any."""
    item = claim.item()
    awaited = claim.awaited
    amount = money_figure(abs(claim.set_off_cents))
    if is_debit and claim.open_cents <= 0:
        if claim.set_off_cents:
            return Message("nothing is left to collect: %(amount)s is set off", amount=amount)
        return Message("nothing is left to collect")
    if not is_debit and claim.unpaid_cents >= 0:
        if claim.set_off_cents:
            return Message("the home is owed nothing: %(amount)s is set off", amount=amount)
        return Message("the home is owed nothing")
    if awaited is None or (awaited.cents > 0 and not is_debit) or is_unanswered(item, today):
        return ""
    if awaited.cents > 0:
        return Message(
            "is in %(file)s for %(day)s; hand in the statement of that day, or wait %(count)s days longer",
            file=awaited.file,
            day=awaited.day,
            count=STATEMENT_DAYS,
        )
    return Message(
        "is in %(file)s for %(day)s; hand in the statement of that day", file=awaited.file, day=awaited.day
    )


def _warning(claim: Claim, it: pain.Instruction, *, is_in_doubt: bool, was_set_off: bool) -> Text:
    """Return a warning that the clerk must clear before the order is made, if any."""
    item = claim.item()
    last = claim.orders[-1] if claim.orders else None
    if is_in_doubt:
        return Message("a movement in doubt may belong to it; assign that or set it aside")
    customer = it.customer
    was_for_bank = (can_collect if it.cents > 0 else can_pay_out)(it.invoice)
    if last is None and was_for_bank and not was_set_off:
        return Message(
            "its first bank file is not in the folder, so the bank may have paid it; put that file back"
        )
    if last is not None and item.state is State.COLLECTING:
        return Message("no statement shows its debit of %(day)s; hand that in", day=last.day)
    if last is None or item.state is not State.RETURNED:
        return ""
    mandate = customer.mandate.reference if customer.mandate and last.cents > 0 else ""
    has_other_account = stdnum.iban.compact(customer.iban) != last.iban
    is_of_account = item.reason.startswith("AC")
    if has_other_account or (mandate != last.mandate and not is_of_account):
        return ""
    if last.cents > 0 and (item.reason or "MS03") in PASSING:
        return ""
    return Message(
        "came back (%(code)s). %(reason)s %(advice)s",
        code=item.reason or "MS03",
        reason=reason_in_words(item.reason),
        advice=NEW_ACCOUNT if is_of_account or last.cents < 0 else NEW_MANDATE,
    )


async def write_file(
    books: Receivables, file: FollowUpFile, client: LedgerClient, guard: PayoutLimit | None
) -> None:
    """Write a follow-up file; as the settlement agent, holding the folder's lock.

    Earnings that a refund pays leave the ledger first, unless they did so for an earlier order.

    Raises
    ------
    BillingError : a home has spent them, or a refund needs approval
    """
    if guard is not None:  # before any money leaves the ledger
        refuse_held(guard.held(file.instructions))
    payouts = [
        each.invoice for each in file.instructions if max(each.invoice.payment.due_cents, each.cents) < 0
    ]
    taken = {each.number for each in await take_out(client, payouts)}
    if spent := [each for each in payouts if each.number not in taken]:
        invoices = joined(
            Message("%(number)s of %(home)s", number=each.number, home=each.home) for each in spent
        )
        raise BillingError(
            "invoice %(invoices)s: the home has spent these earnings; leave it out for now", invoices=invoices
        )
    store_bank_file(books.folder, file.name, file.content, guard)
