"""The health checks of the bank: files to hand in, overdue statements, and payments that the ledger lacks."""

from collections.abc import Iterator
from datetime import date
from functools import lru_cache, partial
from pathlib import Path
from typing import Final

from market.billing.bank.arrears import STATEMENT_DAYS, is_unanswered
from market.billing.bank.posting import COUNTED
from market.billing.bank.summaries import files_to_hand_in, summarise_arrears
from market.billing.bills.key import BillingError
from market.billing.index import stamp_of
from market.billing.invoicing.numbering import BANK, ISSUED
from market.service.health.moment import CheckMoment, some_of
from market.storage.folder import PRACTICE
from wattloom.health import Check, CheckDefinition, Part
from wattloom.messages import Message, Remedy

STATEMENTS: Final = CheckDefinition(
    Part.MARKET,
    "bank_statements",
    "The homes concerned: their debt on the ledger grows until they reach the credit limit.",
    "Hand in the bank's statements on the page Bank, or with `wattloom market statement`.",
    task=Remedy("hand in the bank's statements", page="office.bank.show"),
)


HANDING_IN: Final = CheckDefinition(
    Part.MARKET,
    "bank_deadlines",
    "The homes concerned: their debits and payouts are late.",
    "Give the files to your bank, and confirm that with `wattloom market bank-files --handed-in`. "
    "Write a late file again first.",
    task=Remedy("hand in the files, or write them again", page="office.bank_files.show"),
)

WARNING_DAYS, FAILING_DAYS = 3, 1
"""How many days before a file's deadline its check warns, and fails."""

ASKS_FOR_CONFIRMATION: Final = 11
"""The first format of invoices for whose files anybody could confirm that they were handed in."""


def check_bank(moment: CheckMoment) -> Iterator[Check]:
    """Yield the checks for overdue statements and files; nothing before the first bank files."""
    folder = moment.town.invoices
    if (folder / BANK).is_dir() and (moment.last or not moment.town.is_simulated):  # else no day is known
        parts = (folder / name for name in (BANK, ISSUED, COUNTED))
        changed_ns = tuple(each.stat().st_mtime_ns for each in parts if each.exists())
        probe = partial(_statements, folder, moment.today, changed_ns)
        # New invoices are not overdue, so a large run need not have the books read again and again.
        inputs = moment.today, stamp_of(folder / BANK), stamp_of(folder / COUNTED)
        yield moment.cache.get("statements", inputs, partial(STATEMENTS.run, probe))
        has_clerk = not moment.town.is_simulated or (moment.town.path / PRACTICE).exists()
        if has_clerk:
            probe = partial(_deadlines, folder, moment.today)
            yield moment.cache.get("deadlines", inputs, partial(HANDING_IN.run, probe))


def _deadlines(folder: Path, today: date) -> Check:
    try:
        waiting = files_to_hand_in(folder, today)
    except BillingError:  # the check `bank_statements` names the damaged file
        return HANDING_IN.ok(Message("no deadline is known"))
    written_on = {each.file.name: each.written_on for each in waiting}
    files = [each.file for each in waiting if each.format >= ASKS_FOR_CONFIRMATION]
    days_left = {each.name: (each.hand_in_by - today).days for each in files}
    urgent = [each for each in files if days_left[each.name] <= WARNING_DAYS]
    if not urgent:
        return HANDING_IN.ok(Message("no deadline is near"))
    # A refund is due at once, and the clerk who has just written it needs no alarm.
    is_failing = any(
        days_left[each.name] <= FAILING_DAYS and written_on[each.name] < today for each in urgent
    )
    named = [Message("%(file)s by %(day)s", file=each.name, day=each.hand_in_by) for each in urgent]
    sentence = Message("nobody has handed in these files: %(files)s", files=some_of(named))
    return HANDING_IN.failing(sentence) if is_failing else HANDING_IN.warning(sentence)


@lru_cache(maxsize=1)
def _statements(folder: Path, today: date, _changed_ns: tuple[int, ...]) -> Check:
    """Check the bank statements; cached, because anybody may ask and reading the books takes time."""
    found = summarise_arrears(folder, today)
    until = found.statements_until
    if late := [each for each in found.overdue if is_unanswered(each, today)]:
        oldest = min(each.expected_on or today for each in late)
        numbers = some_of([each.number for each in late])
        return STATEMENTS.warning(
            Message(
                "no statement shows the direct debits since %(day)s: invoices %(invoices)s",
                day=oldest,
                invoices=numbers,
            )
        )
    long_due = (each for each in found.overdue if (today - each.due_on).days > STATEMENT_DAYS)
    if unseen := [each.number for each in long_due if each.due_on > (until or date.min)]:
        return STATEMENTS.warning(
            Message(
                "no statement has come since these invoices were due: %(invoices)s", invoices=some_of(unseen)
            )
        )
    if found.uncounted:
        return STATEMENTS.warning(
            Message(
                "the ledger lacks payments or returns of invoices %(invoices)s",
                invoices=some_of(found.uncounted),
            )
        )
    return STATEMENTS.ok(
        Message("none is due yet") if until is None else Message("they reach to %(day)s", day=until)
    )
