"""Reminders of overdue invoices: who is due one, and `reminders/K.json` with each that was written.

A reminder asks for nothing new, so it has its own numbers and is no entry of the customer's account.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import date, timedelta
from enum import StrEnum
from pathlib import Path
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from chaincode.api import Record
from chaincode.api.records import MalformedRecord, decode
from market.billing.bank.items import OpenItem, Receivables, State
from market.billing.bank.next_files import read_invoices
from market.billing.bank.rules import banking_day
from market.billing.bank.sepa import can_collect
from market.billing.bank.waiting_payments import read_waiting
from market.billing.bills.key import BillingError, why_unreadable
from market.billing.customers import Customer, Customers, Utility
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import REMINDERS, last_banked, last_lost
from wattloom.formats import read_stated

GRACE: Final = timedelta(days=7)
"""The grace period after a due date; also the maximum age of the bank statements behind a reminder."""


class ReminderLine(Record, frozen=True, kw_only=True):
    """An overdue invoice. If its amount is negative, it is a credit that the reminder deducts."""

    number: int
    issued_on: date
    due_on: date
    open_cents: int
    printed: str | UnsetType = UNSET

    @property
    def printed_number(self) -> str:
        """The number that people see."""
        return self.printed or str(self.number)


class Reminder(Record, frozen=True, kw_only=True):
    """A payment reminder as it was written; the number 0 marks a preview.

    Fields
    ------
    home : that of its `first_number`; the account may have more homes
    level : 1 for the first reminder of these invoices
    statements_until : payments after this day are unknown to it
    fee_cents, fee_number : its fee, and the document that charges it; `lines` do not include it
    by : the account of the clerk; empty for a command
    """

    format: int = 1
    number: int = 0
    home: str
    level: int
    issued_on: date
    pay_by: date
    statements_until: date | None
    utility: Utility
    customer: Customer
    currency: str
    lines: tuple[ReminderLine, ...]
    fee_cents: int = 0
    fee_number: int | None = None
    fee_printed: str | UnsetType = UNSET
    by: str = ""

    @property
    def first_number(self) -> int:
        """The number of its oldest overdue invoice."""
        return next(each.number for each in self.lines if each.open_cents > 0)

    @property
    def total_cents(self) -> int:
        """The amount to transfer."""
        return sum(each.open_cents for each in self.lines)


class Hindrance(StrEnum):
    """Why a home with overdue invoices gets no reminder now."""

    REMINDED = "reminded"
    IN_DOUBT = "in-doubt"
    STATEMENTS = "statements"

    @property
    def sentence(self) -> str:
        """The reason in words, with its remedy."""
        return {
            Hindrance.REMINDED: "It has had a reminder. The next is due a week after that one's deadline.",
            Hindrance.IN_DOUBT: "A movement in doubt may be its payment. Assign that or set it aside.",
            Hindrance.STATEMENTS: "It may have paid. Hand in the bank's statements up to this week.",
        }[self]


class DueReminder(msgspec.Struct, frozen=True):
    """The reminder that a customer would get today, unless there is a `hindrance`.

    It takes no fee if that would be charged to a later tenant, or may be among the invoices that a restore
    has lost.
    """

    reminder: Reminder
    hindrance: Hindrance | None
    takes_fee: bool


def due_reminders(books: Receivables, customers: Customers, today: date) -> list[DueReminder]:
    """Return a reminder for each account whose overdue amount exceeds its credits."""
    journal = books.journal
    earlier = defaultdict[int, list[Reminder]](list)
    for reminder in read_reminders(books.folder):
        for line in reminder.lines:
            earlier[line.number] += [reminder] if line.open_cents > 0 else []
    in_doubt = {number for each in journal.decisions.values() for number in each.suggested}
    lost = last_lost(books.folder)
    found = []
    for items in _by_account(books, today):
        if sum(each.open_cents for each in items) <= 0:
            continue
        before = [reminder for each in items for reminder in earlier[each.number]]
        deadline = max([*(each.due_on for each in items if each.open_cents > 0), *(e.pay_by for e in before)])
        hindrance = None
        if any(today <= each.pay_by + GRACE for each in before):
            hindrance = Hindrance.REMINDED
        elif in_doubt.intersection(each.number for each in items):
            hindrance = Hindrance.IN_DOUBT
        elif (journal.last_day or date.min) < max(deadline, today - GRACE) or _has_gap(books, items):
            hindrance = Hindrance.STATEMENTS
        [first] = read_invoices(books.folder, [next(each.number for each in items if each.open_cents > 0)])
        reminder = Reminder(
            home=first.home,
            level=1 + max((each.level for each in before), default=0),
            issued_on=today,
            pay_by=banking_day(today + timedelta(days=customers.utility.pay_within_days)),
            statements_until=journal.last_day,
            utility=customers.utility,
            customer=customer_today(customers, first) or first.customer,
            currency=first.invoice.currency,
            lines=tuple(_line(books, each) for each in items),
        )
        takes_fee = customers.homes.get(first.home) == reminder.customer and first.number > lost
        found.append(DueReminder(reminder, hindrance, takes_fee))
    return found


def transfers_asked(books: Receivables) -> dict[int, Reminder]:
    """Return by invoice the latest reminder that asks for its transfer, unless a debit has followed."""
    found = {}
    for reminder in read_reminders(books.folder):
        for line in reminder.lines:
            claim = books.claims.get(line.number)
            if (
                claim
                and line.open_cents > 0
                and all(each.ordered_on <= reminder.issued_on for each in claim.orders)
            ):
                found[line.number] = reminder
    return found


def _by_account(books: Receivables, today: date) -> list[list[OpenItem]]:
    """Return the overdue invoices and the credits of each account."""
    found = defaultdict(list)
    for item in _late_or_credit(books, today):
        found[books.accounts[item.number]].append(item)
    return [found[each] for each in sorted(found)]


def _late_or_credit(books: Receivables, today: date) -> Iterator[OpenItem]:
    """Yield credits and overdue invoices by number. A pending direct debit does not count as overdue."""
    waiting = read_waiting(books.folder)
    listed = waiting.numbers | waiting.set_off
    banked = last_banked(books.folder)
    for item in books.items():
        if item.open_cents < 0:
            yield item
        elif item.open_cents and item.due_on + GRACE < today and item.state is not State.COLLECTING:
            # The next bank files collect a document that is newer than the last ones.
            is_next = item.number > banked and can_collect(read_invoices(books.folder, [item.number])[0])
            if books.claims[item.number].orders or not (item.number in listed or is_next):
                yield item


def _has_gap(books: Receivables, items: Sequence[OpenItem]) -> bool:
    first = min(books.heads[each.number].issued_on for each in items)
    return any((each.last_day or first) >= first for each in books.journal.after_gaps())


def _line(books: Receivables, item: OpenItem) -> ReminderLine:
    issued_on = read_invoices(books.folder, [item.number])[0].document_date  # as the customer sees it
    return ReminderLine(
        number=item.number,
        issued_on=issued_on,
        due_on=item.due_on,
        open_cents=item.open_cents,
        printed=item.printed,
    )


def customer_today(customers: Customers, issued: IssuedInvoice) -> Customer | None:
    """Return an invoice's customer with today's address, never a later tenant; None if it was removed."""
    found = customers.holder_of(issued.home)
    is_other = found and (found.since or date.min) > issued.last and found.name != issued.customer.name
    return issued.customer if is_other else found


def reminder_numbers(folder: Path) -> set[int]:
    """Return the numbers of the reminders in a folder of invoices."""
    return {int(file.stem) for file in (folder / REMINDERS).glob("*.json") if file.stem.isdecimal()}


def read_reminder(folder: Path, number: int) -> Reminder:
    """Read one reminder. May raise `BillingError`."""
    file = folder / REMINDERS / f"{number}.json"
    try:
        read_stated(data := file.read_bytes(), file, known=1)
        return decode(data, Reminder)
    except (OSError, MalformedRecord) as error:
        raise BillingError(
            "%(file)s: is not a reminder: %(reason)s; restore it from a backup",
            file=file,
            reason=why_unreadable(error),
        ) from error


def read_reminders(folder: Path) -> list[Reminder]:
    """Read all reminders, by number. May raise `BillingError`."""
    return [read_reminder(folder, each) for each in sorted(reminder_numbers(folder))]


def pdf_of(folder: Path, number: int) -> Path:
    """Return the path of a reminder's PDF."""
    return folder / REMINDERS / f"{number}.pdf"
