"""The clerk's to-do list: overdue invoices by age, refunds due, and unmatched bank movements."""

from datetime import date, timedelta
from typing import Final

import msgspec

from market.billing.bank.items import Claim, OpenItem, Receivables, State
from market.billing.bank.journal import Decision, Doubt, Movement, Summary
from market.billing.bank.posting import uncounted

STATEMENT_DAYS: Final = 7
"""Days after a direct debit by which a statement should show it; returns take up to five banking days."""

AGES: Final = (30, 60, 90)
"""Upper limits of the age classes, in days overdue; the last class has none."""


class Arrear(msgspec.Struct, frozen=True, kw_only=True):
    """An invoice that is not settled, and since when and for how many days it has been due."""

    item: OpenItem
    name: str
    due_on: date
    days: int


class MovementLine(msgspec.Struct, frozen=True, kw_only=True):
    """A movement of the bank and what it pays, as the clerk sees it; see `Movement` and `Decision`."""

    movement_id: str
    day: date
    cents: int
    name: str
    iban: str
    text: str
    reason: str
    shares: dict[int, int]
    fee_cents: int
    is_return: bool
    doubt: Doubt | None
    suggested: tuple[int, ...]


class Arrears(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a utility's receivables on a day.

    Fields
    ------
    statements_until : the last day that a statement covers
    after_gap : statements before which one may be missing; then arrears may be false
    by_age_cents : what is overdue for up to 30, 60 and 90 days, and for longer
    refunds : what the utility owes, and has put into no bank file
    expected_cents : open, but not due yet, or in a bank file that no statement can have shown
    uncounted : invoices whose payment or return the ledger still lacks
    """

    today: date
    statements_until: date | None
    after_gap: list[Summary]
    overdue: list[Arrear]
    by_age_cents: list[int]
    refunds: list[Arrear]
    expected_cents: int
    in_doubt: list[MovementLine]
    uncounted: list[int]


def line_of(movement: Movement, decision: Decision) -> MovementLine:
    """Combine a bank movement and its assignment to invoices into a line for the clerk."""
    return MovementLine(
        movement_id=movement.movement_id,
        day=movement.day,
        cents=movement.cents,
        name=movement.name,
        iban=movement.iban,
        text=movement.text,
        reason=movement.reason,
        shares=decision.shares,
        fee_cents=decision.fee_cents,
        is_return=decision.is_return,
        doubt=decision.doubt,
        suggested=decision.suggested,
    )


def lines_of(books: Receivables) -> list[MovementLine]:
    """Return the journal's bank movements with their assignments to invoices, sorted by day."""
    journal = books.journal
    lines = (line_of(each, journal.decisions[name]) for name, each in journal.movements.items())
    return sorted(lines, key=lambda each: each.day)


def is_unanswered(item: OpenItem, today: date) -> bool:
    """Tell whether an invoice's direct debit is still missing from the statements after `STATEMENT_DAYS`."""
    return item.state is State.COLLECTING and _unanswered_from(item) <= today


def find_arrears(books: Receivables, today: date) -> Arrears:
    """Return the overdue invoices, oldest first, and the other items that need the clerk."""
    overdue = []
    refunds = []
    by_age_cents = [0] * (len(AGES) + 1)
    expected_cents = 0
    for claim in sorted(books.claims.values(), key=lambda each: each.head.due_on):
        item = claim.item()
        due_on = _refund_due_on(books, item) if item.open_cents < 0 else item.due_on
        days = max((today - due_on).days, 0)
        found = Arrear(item=item, name=claim.head.customer.name, due_on=due_on, days=days)
        if item.open_cents < 0:
            refunds.append(found)
        elif item.open_cents and overdue_from(claim, item) <= today:
            overdue.append(found)
            by_age_cents[sum(found.days > each for each in AGES)] += item.open_cents
        else:
            expected_cents += item.open_cents
    return Arrears(
        today=today,
        statements_until=books.journal.last_day,
        after_gap=books.journal.after_gaps(),
        overdue=overdue,
        by_age_cents=by_age_cents,
        refunds=refunds,
        expected_cents=expected_cents,
        in_doubt=[each for each in lines_of(books) if each.doubt],
        uncounted=uncounted(books),
    )


def _refund_due_on(books: Receivables, item: OpenItem) -> date:
    """Return when a refund is due, which is not before the debit, overpayment or return has been booked."""
    case = books.case_of(item.number)
    booked_on = [day for claim in case for day in (claim.booked_on, claim.vouched_on) if day]
    return max([item.due_on, *booked_on])


def overdue_from(claim: Claim, item: OpenItem) -> date:
    """Return the first day on which an invoice with an open amount counts as overdue."""
    if claim.undone:
        return date.min
    return _unanswered_from(item) if item.state is State.COLLECTING else item.due_on + timedelta(days=1)


def _unanswered_from(item: OpenItem) -> date:
    return item.expected_on + timedelta(days=STATEMENT_DAYS + 1) if item.expected_on else date.max
