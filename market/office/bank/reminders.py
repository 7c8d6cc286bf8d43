"""The clerk's reminders: see who is due one, and write them."""

from collections.abc import Sequence
from datetime import date
from decimal import Decimal
from typing import Final

import msgspec
from msgspec.structs import replace

from market.billing.bank import posting
from market.billing.bank.items import Receivables
from market.billing.bank.open_books import open_books
from market.billing.bills.key import BillingError
from market.billing.invoicing.issued import DocumentKind
from market.billing.invoicing.numbering import require_resumed, writing
from market.billing.invoicing.other_documents import cancelled
from market.billing.letters.reminders import DueReminder, Hindrance, Reminder, due_reminders
from market.billing.letters.texts import fee_text
from market.office.bank.service import TIMEOUT_S, BankService
from market.office.customers.lookup import customers_of
from market.office.invoice_runs.single_documents import DocumentService
from market.storage.folder import Town
from market.storage.records import Records
from market.units import money_figure

MAX_FEE_CENTS: Final = 5_000
"""A higher fee is taken for a slip, such as cents typed as euros."""


class ListedReminder(msgspec.Struct, frozen=True, kw_only=True):
    """A reminder's summary; `number` is 0 until it is written, and `cents` does not include the fee."""

    number: int
    home: str
    name: str
    level: int
    issued_on: date
    pay_by: date
    invoices: list[int]
    cents: int
    fee_cents: int
    hindrance: Hindrance | None = None


class ReminderRun(msgspec.Struct, frozen=True, kw_only=True):
    """The reminders that were written, or would be, and those that are held back."""

    is_written: bool
    reminders: list[ListedReminder]
    held: list[ListedReminder]


def listed(reminder: Reminder, hindrance: Hindrance | None = None) -> ListedReminder:
    """Return a reminder's summary."""
    return ListedReminder(
        number=reminder.number,
        home=reminder.home,
        name=reminder.customer.name,
        level=reminder.level,
        issued_on=reminder.issued_on,
        pay_by=reminder.pay_by,
        invoices=[each.number for each in reminder.lines],
        cents=reminder.total_cents,
        fee_cents=reminder.fee_cents,
        hindrance=hindrance,
    )


def preview_reminders(
    town: Town,
    records: Records,
    today: date,
    homes: Sequence[str] = (),
    *,
    fee_cents: int = 0,
    anyway: bool = False,
) -> ReminderRun:
    """Return the reminders of some homes, or of all, without the ledger. May raise `BillingError`.

    With `anyway` the clerk vouches that no payment is missing from the statements.
    """
    books = open_books(town.invoices)
    due = due_reminders(books, customers_of(town, records), today) if books.heads else []
    ready, held = _choose(books, due, homes, fee_cents=fee_cents, anyway=anyway)
    return ReminderRun(is_written=False, reminders=list(map(listed, ready)), held=held)


async def write_reminders(
    desk: BankService, homes: Sequence[str] = (), *, fee_cents: int = 0, anyway: bool = False
) -> ReminderRun:
    """Write the reminders of some homes, or of all; raise `BillingError`, or `ClientError` before any is."""
    from market.billing.letters.reminder_pdf import write_reminder  # loads slowly

    require_resumed(desk.folder)
    customers = customers_of(desk.town, desk.records)
    written = []
    with writing(desk.folder, patience_s=TIMEOUT_S):
        books = open_books(desk.folder)
        await posting.learn(books, desk.client, desk.today)  # the ledger may know of payments
        due = due_reminders(books, customers, desk.today)
        ready, held = _choose(books, due, homes, fee_cents=fee_cents, anyway=anyway)
        for reminder in ready:
            charged = _with_fee(desk, reminder) if reminder.fee_cents else reminder
            written.append(write_reminder(desk.folder, replace(charged, by=desk.by)))
    return ReminderRun(is_written=True, reminders=list(map(listed, written)), held=held)


def _choose(
    books: Receivables, due: Sequence[DueReminder], homes: Sequence[str], *, fee_cents: int, anyway: bool
) -> tuple[list[Reminder], list[ListedReminder]]:
    if not 0 <= fee_cents <= MAX_FEE_CENTS:
        raise BillingError(
            "fee: %(fee)s is too much; write at most %(most)s",
            fee=money_figure(fee_cents),
            most=money_figure(MAX_FEE_CENTS),
        )
    owing = [(each, {books.heads[line.number].home for line in each.reminder.lines}) for each in due]
    if others := sorted(set(homes).difference(*(own for _, own in owing))):
        raise BillingError(
            "%(home)s: is no home that owes for over a week; see `wattloom market arrears`",
            home=others[0][:70],
        )
    due = [each for each, own in owing if not homes or own.intersection(homes)]
    passing = {None, Hindrance.STATEMENTS} if anyway else {None}
    held = [listed(each.reminder, each.hindrance) for each in due if each.hindrance not in passing]
    ready = (each for each in due if each.hindrance in passing)
    return [replace(each.reminder, fee_cents=fee_cents if each.takes_fee else 0) for each in ready], held


def _with_fee(desk: BankService, reminder: Reminder) -> Reminder:
    """Charge a reminder's fee, unless an earlier run charged it and crashed before writing the reminder."""
    from market.billing.invoicing.documents import invoices_of  # loads slowly

    sent = invoices_of(desk.folder, reminder.home)
    text = fee_text(reminder)
    charges = (e for e in sent if e.kind is DocumentKind.CHARGE and e.number not in cancelled(sent))
    charge = next((each for each in charges if each.invoice.charges[0].name == text), None)
    if charge is None:
        documents = DocumentService(desk.town, desk.records, desk.today, desk.by, has_lock=True)
        [charge] = documents.charge(
            reminder.home, text, reminder.fee_cents, vat_percent=Decimal(0), write=True
        )
    reminder = replace(reminder, fee_printed=charge.printed_number) if charge.numbers else reminder
    return replace(reminder, fee_cents=charge.invoice.total_cents, fee_number=charge.number)
