"""List the bank files, and re-date a file that the bank never got.

The file keeps its name, its message ID and its end-to-end IDs. So the folder never holds a payment twice, and
a bank that checks for duplicates refuses the file if it has the first version after all.
"""

from collections.abc import Sequence
from datetime import date, timedelta
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from market.billing.bank import rules
from market.billing.bank.files import update_owed
from market.billing.bank.handing_in import was_handed_in
from market.billing.bank.items import Receivables
from market.billing.bank.next_files import Checker, HeldPayment, read_invoices
from market.billing.bank.open_books import open_books
from market.billing.bank.order_lookup import orders_since
from market.billing.bank.pain import Instruction, draw_file, last_collections
from market.billing.bank.payment_orders import Order
from market.billing.bank.payout_limit import NEEDS_APPROVAL, PayoutLimit, store_bank_file
from market.billing.bank.waiting_payments import read_waiting, write_waiting
from market.billing.bills.key import BillingError, InvoicesRefused
from market.billing.customers import Customers
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import BANK, issued_numbers
from market.units import money_figure
from wattloom.messages import Message


class DebitNotice(msgspec.Struct, frozen=True, kw_only=True):
    """A coming debit whose day, amount or mandate its invoice does not announce; it needs a notice."""

    home: str
    number: int
    cents: int
    day: date
    mandate: str

    @property
    def message(self) -> Message:
        """What the clerk must tell the customer."""
        return Message(
            "%(home)s: tell the customer that invoice %(number)s is collected on %(day)s under mandate "
            "%(mandate)s; the amount is %(amount)s",
            home=self.home,
            number=self.number,
            day=self.day,
            mandate=self.mandate,
            amount=money_figure(self.cents),
        )

    def __str__(self) -> str:
        return str(self.message)


class BankFile(msgspec.Struct, frozen=True, kw_only=True):
    """A file in the folder `bank`.

    Fields
    ------
    cents : the sum of its payments; negative for payouts
    day : the date of its earliest payment
    hand_in_by : the last day on which the file can be submitted for payment on that date
    hand_in_from : the first day on which all banks accept its debits, or None if they do already
    is_booked : whether a statement or `wattloom bill received` has shown that the bank got the file
    is_handed_in : whether it is booked, or a person has confirmed that the bank has got it
    """

    name: str
    payments: int
    cents: int
    day: date
    hand_in_by: date
    is_booked: bool
    notices: list[DebitNotice]
    hand_in_from: date | None = None
    is_handed_in: bool = False


class FileSums(NamedTuple):
    """The number and the sum of a bank file's payments, and the days of the earliest and the latest."""

    name: str
    payments: int
    cents: int
    first_day: date
    last_day: date


class RedatedFile(NamedTuple):
    """A bank file with new dates: its payments, those held back, and those paid or reordered since."""

    name: str
    ready: list[Instruction]
    waiting: list[HeldPayment]
    left_out: list[int]
    content: bytes


def list_files(folder: Path, *, today: date, with_notices: bool = True) -> list[BankFile]:
    """Return the files for the bank, the latest first. May raise `BillingError`.

    Finding the notices reads the invoice of every coming debit.
    """
    books = open_books(folder)
    stored = issued_numbers(folder)
    listed = [each for each in orders_since(folder, date.min) if each.number in stored]
    found = []
    by_file = sorted(listed, key=lambda each: each.file)
    for name, group in groupby(by_file, key=lambda each: each.file):
        orders = list(group)
        days = [each.day for each in orders]
        sums = FileSums(name, len(orders), sum(each.cents for each in orders), min(days), max(days))
        file = describe_file(folder, sums, today=today, is_booked=_is_booked(books, orders))
        if with_notices and not file.is_booked:
            file = replace(file, notices=_notices(folder, orders, today))
        found.append(file)
    return sorted(found, key=lambda each: (each.day, each.name), reverse=True)


def describe_file(folder: Path, sums: FileSums, *, today: date, is_booked: bool) -> BankFile:
    """Return a file with its deadlines, but without notices."""
    is_debit = sums.cents > 0
    is_handed_in = is_booked or was_handed_in(folder, sums.name)
    last = rules.hand_in_by(sums.first_day, is_debit=is_debit)
    first = min(sums.last_day - timedelta(days=rules.DEBIT_AHEAD_DAYS), last)
    return BankFile(
        name=sums.name,
        payments=sums.payments,
        cents=sums.cents,
        day=sums.first_day,
        hand_in_by=last,
        hand_in_from=first if is_debit and today < first and not is_handed_in else None,
        is_handed_in=is_handed_in,
        is_booked=is_booked,
        notices=[],
    )


def is_announced(debit: Order, invoice: IssuedInvoice) -> bool:
    """Tell whether an invoice states a debit's day, amount and mandate.

    Both days are moved to a banking day first, because earlier releases also printed other days.
    """
    mandate = invoice.customer.mandate
    is_same_day = rules.banking_day(debit.day) == rules.banking_day(invoice.due_on)
    is_same = is_same_day and debit.cents == invoice.pay_cents
    return is_same and mandate is not None and debit.mandate == mandate.reference


def no_such_file(name: str) -> BillingError:
    """Return the error for a name that no bank file has."""
    return BillingError(
        "%(name)s is none of the files in %(folder)s; name one such as debits-1-200.xml",
        name=repr(name[:80]),
        folder=BANK,
    )


def plan_renewal(
    folder: Path, name: str, *, today: date, customers: Customers, guard: PayoutLimit | None = None
) -> RedatedFile:
    """Rebuild a bank file in memory, with today's dates and bank details.

    Raises
    ------
    BillingError : there is no such file, or the bank has booked it
    """
    books = Receivables(folder)
    orders = {each.number: each for each in books.orders.values() if each.file == name}
    if not orders:
        raise no_such_file(name)
    if _is_booked(books, list(orders.values())):
        raise BillingError("%(name)s: the bank has booked it; handing it in again would pay twice", name=name)
    checker = Checker(folder, customers, today)
    renewal = RedatedFile(name, [], [], [], b"")
    checker.earlier = last_collections(each for each in orders_since(folder, date.min) if each.file != name)
    for invoice in read_invoices(folder, orders):
        order, claim = orders[invoice.number], books.claims[invoice.number]
        if claim.unpaid_cents * order.cents <= 0 or order != claim.orders[-1]:
            renewal.left_out.append(invoice.number)
            continue
        it = checker.instruction(invoice, min(order.cents, claim.unpaid_cents, key=abs), order.end_to_end_id)
        if not name.startswith(("debits", "payouts")) and it.cents > 0:  # its invoice announces nothing
            it = it._replace(day=rules.after_notice(customers.utility, today))
        if faults := checker.faults(it):
            renewal.waiting.append(HeldPayment(invoice, faults))
        else:
            renewal.ready.append(it)
    held = guard.held(renewal.ready, replaced=orders.values()) if guard else set()
    for payment in [payment for payment in renewal.ready if payment.invoice.number in held]:
        renewal.ready.remove(payment)
        renewal.waiting.append(HeldPayment(payment.invoice, [NEEDS_APPROVAL]))
    if held and name.startswith("refund"):
        raise BillingError(
            "%(name)s: no second person has approved this refund to the new IBAN; enter the earlier "
            "IBAN again",
            name=name,
        )
    if renewal.waiting and not name.startswith(("debits", "payouts")):  # only first payments can wait
        raise InvoicesRefused([each.message for each in renewal.waiting])
    if not renewal.ready:
        return renewal
    message_id = next(iter(orders.values())).message_id
    utility, earlier = customers.utility, checker.earlier
    content = draw_file(utility, renewal.ready, today=today, earlier=earlier, message_id=message_id)
    return renewal._replace(content=content)


def renew(folder: Path, renewal: RedatedFile, guard: PayoutLimit | None) -> None:
    """Replace a file by its re-dated version, or remove it if no payment is left; under the lock."""
    waiting = read_waiting(folder)
    numbers = waiting.numbers | {each.invoice.number for each in renewal.waiting}
    write_waiting(folder, replace(waiting, numbers=numbers))  # takes effect once the file lacks them
    update_owed(folder, numbers - waiting.numbers, numbers)
    store_bank_file(folder, renewal.name, renewal.content, guard)


def _is_booked(books: Receivables, orders: Sequence[Order]) -> bool:
    if any(each.number not in books.claims for each in orders):  # it is settled, so the bank has shown it
        return True
    if any(books.claims[each.number].is_shown(each) for each in orders):
        return True
    return books.journal.has_batch({name for each in orders for name in (each.batch_id, each.message_id)})


def _notices(folder: Path, orders: Sequence[Order], today: date) -> list[DebitNotice]:
    coming = {each.number: each for each in orders if each.cents > 0 and each.day >= today}
    both = ((coming[each.number], each) for each in read_invoices(folder, coming))
    return [
        DebitNotice(home=invoice.home, number=it.number, cents=it.cents, day=it.day, mandate=it.mandate)
        for it, invoice in both
        if not is_announced(it, invoice)
    ]
