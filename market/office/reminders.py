"""The clerk's reminders: see who is due one, and write them."""

from collections.abc import Sequence
from datetime import date

import msgspec
from msgspec.structs import replace

from market.billing.bank import posting
from market.billing.bank.items import Receivables
from market.billing.bills.key import BillingError
from market.billing.invoicing.numbering import require_resumed, writing
from market.billing.letters.reminders import DueReminder, Hindrance, Reminder, due_reminders
from market.office.bank import PATIENCE_S, BankDesk
from market.office.customers import customers_of
from market.town.folder import Town
from market.town.records import Records


class ListedReminder(msgspec.Struct, frozen=True, kw_only=True):
    """A reminder in short; `number` is 0 until it is written, and `cents` does not include the fee."""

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
    """Return a reminder in short."""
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
    town: Town, records: Records, today: date, homes: Sequence[str] = (), *, anyway: bool = False
) -> ReminderRun:
    """Return the reminders of some homes, or of all, without the ledger; raise `BillingError`.

    With `anyway` the clerk vouches that no payment is missing from the statements.
    """
    ready, held = _plan(town, records, Receivables(town.invoices), today, homes, anyway=anyway)
    return ReminderRun(is_written=False, reminders=list(map(listed, ready)), held=held)


async def write_reminders(desk: BankDesk, homes: Sequence[str] = (), *, anyway: bool = False) -> ReminderRun:
    """Write the reminders of some homes, or of all; raise `BillingError`, or `ClientError` before any is."""
    from market.billing.letters.reminder_pdf import write_reminder  # loads slowly

    require_resumed(desk.folder)
    with writing(desk.folder, patience_s=PATIENCE_S):
        books = Receivables(desk.folder)
        await posting.learn(books, desk.client, desk.today)  # the ledger may know of payments
        ready, held = _plan(desk.town, desk.records, books, desk.today, homes, anyway=anyway)
        written = [write_reminder(desk.folder, replace(each, by=desk.by)) for each in ready]
    return ReminderRun(is_written=True, reminders=list(map(listed, written)), held=held)


def _plan(
    town: Town, records: Records, books: Receivables, today: date, homes: Sequence[str], *, anyway: bool
) -> tuple[list[Reminder], list[ListedReminder]]:
    due: list[DueReminder] = []
    if books.heads:
        due = due_reminders(books, customers_of(town, records), today)
    if others := sorted(set(homes) - {each.reminder.home for each in due}):
        raise BillingError(
            f"{others[0][:70]}: is no home that owes for over a week; see `wattloom market arrears`"
        )
    due = [each for each in due if not homes or each.reminder.home in homes]
    passing = {None, Hindrance.STATEMENTS} if anyway else {None}
    held = [listed(each.reminder, each.hindrance) for each in due if each.hindrance not in passing]
    return [each.reminder for each in due if each.hindrance in passing], held
