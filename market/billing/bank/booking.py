"""Build bank journal steps from statements and from the clerk's decisions. Nothing here writes."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import date

from msgspec import UNSET
from msgspec.structs import replace

from market.billing.bank.camt import BankStatement
from market.billing.bank.duplicates import Repeats, identified, proven_twice
from market.billing.bank.items import Claim, Receivables
from market.billing.bank.journal import (
    WITH_REPORTS,
    Decision,
    Doubt,
    JournalStep,
    Movement,
    MovementSource,
    Summary,
)
from market.billing.bank.matching import Matcher, share_out
from market.billing.bank.payment_orders import Order
from market.billing.bills.key import BillingError


@dataclass(frozen=True, slots=True)
class StatementImport:
    """The additions that bank statements would make to the journal.

    Attributes
    ----------
    known : how many of their movements the journal has already
    after_gap : statements that open with a balance with which no other one closes
    """

    step: JournalStep
    known: int
    after_gap: list[Summary]


def plan_statements(books: Receivables, statements: Sequence[BankStatement], today: date) -> StatementImport:
    """Return the journal step for some statements, and apply it to `books` in memory."""
    before = books.journal
    batches = _batches(books)
    found = _Sorting(books)
    for statement in statements:
        found.add(list(identified(statement, batches)))
    summaries = dict.fromkeys(each.summary for each in statements if each.summary not in before.statements)
    has_reports = found.sources or any(each.summary.source is MovementSource.REPORT for each in statements)
    step = JournalStep(
        format=WITH_REPORTS if has_reports else 1,
        booked_on=today,
        statements=tuple(summaries),
        movements=tuple(found.new),
        repeats=found.twins,
        repeat_sources=found.sources or UNSET,
        decisions=tuple(Decision(movement_id=each) for each in sorted(found.lumps)),
    )
    books.follow(before.after(step))
    decided = _decide(books, found.undecided(), found.unsure())
    step = replace(step, decisions=(*step.decisions, *decided))
    books.follow(before.after(step))
    return StatementImport(
        step, found.known, [each for each in books.journal.after_gaps() if each in summaries]
    )


class _Sorting:
    """Sorts the movements of documents into known and new ones.

    Attributes
    ----------
    new : each new movement, with the similar movements from other kinds of document
    twins, sources : the `repeats` and `repeat_sources` of the journal's step
    lumps : ids of the lump sums whose details count instead
    """

    def __init__(self, books: Receivables) -> None:
        self.new: dict[Movement, list[Movement]] = {}
        self.twins: dict[str, str] = {}
        self.sources: dict[str, MovementSource] = {}
        self.lumps: set[str] = set()
        self.known = 0
        self._orders = books.orders
        self._decisions = books.journal.decisions
        self._repeats = Repeats(books.journal)
        self._maybe_again: set[str] = set()
        self._proven: list[Movement] = []

    def add(self, document: Sequence[Movement]) -> None:
        repeats = self._repeats
        shown = list[Movement]()
        reported = repeats.pair_with_reports(document)
        overlap = repeats.overlap(document)
        for movement in document:
            twin = reported.get(movement.movement_id)
            if twin is None and (repeats.is_known(movement) or overlap.take_order(movement, self._orders)):
                self.known += 1
            elif (twin := twin or repeats.pair(movement)) is not None:
                self._note_twin(movement, twin)
                self.known += 1
                if movement.source is not MovementSource.NOTIFICATION and not movement.is_lump:
                    shown.append(twin)
            else:
                if (lump := repeats.take_lump(movement)) is not None:
                    self._note_twin(movement, lump)
                    self.lumps.add(lump.movement_id)
                if overlap.take_lookalike(movement):
                    self._maybe_again.add(movement.movement_id)
                self.new[movement] = repeats.lookalikes(movement)
                repeats.add(movement)
        self._proven += proven_twice(shown)

    def _note_twin(self, movement: Movement, twin: Movement) -> None:
        self.twins[movement.movement_id] = twin.movement_id
        if MovementSource.REPORT in (movement.source, twin.source):
            self.sources[movement.movement_id] = movement.source

    def undecided(self) -> list[Movement]:
        """Return the new movements, and the suspected repeats that a statement has shown to be separate."""
        cleared = [
            each
            for each in self._proven
            if each not in self.new and self._decisions[each.movement_id].doubt is Doubt.MAYBE_TWICE
        ]
        return [each for each in (*cleared, *self.new) if each.movement_id not in self.lumps]

    def unsure(self) -> set[str]:
        """Return the ids of the new movements that may be repeats."""
        is_shown_by = self._repeats.is_shown_by
        return (self._maybe_again - {each.movement_id for each in self._proven}) | {
            movement.movement_id
            for movement, lookalikes in self.new.items()
            for each in lookalikes
            if not is_shown_by(movement, each.source) and not is_shown_by(each, movement.source)
        }


def _batches(books: Receivables) -> dict[str, list[Order]]:
    found = defaultdict(list)
    for order in books.orders.values():
        for name in {order.batch_id, order.message_id} - {""}:
            found[name].append(order)
    return dict(found)


def _decide(books: Receivables, movements: Sequence[Movement], unsure: set[str]) -> Iterator[Decision]:
    matcher = Matcher(books)
    for movement in sorted(movements, key=lambda each: each.day):
        decision = matcher.decide(movement)
        if movement.movement_id in unsure:
            suggested = decision.suggested or tuple(decision.shares)
            decision = Decision(
                movement_id=movement.movement_id, doubt=Doubt.MAYBE_TWICE, suggested=suggested
            )
        books.book(decision, movement)
        yield decision


def plan_setting_aside(books: Receivables, movement_ids: Sequence[str], today: date) -> JournalStep:
    """Return a step that detaches movements from all invoices; raise `BillingError` for an unknown one."""
    if not movement_ids:
        raise BillingError("choose at least one movement")
    if unknown := [each for each in movement_ids if each not in books.journal.movements]:
        raise BillingError(
            "there is no movement %(movement)s; take its ID from the list", movement=repr(unknown[0][:20])
        )
    decisions = tuple(Decision(movement_id=each) for each in dict.fromkeys(movement_ids))
    books.follow(books.journal.after(step := JournalStep(booked_on=today, decisions=decisions)))
    return step


def plan_assignment(books: Receivables, movement_id: str, numbers: Sequence[int], today: date) -> JournalStep:
    """Return a step that assigns a movement to invoices, replacing its earlier assignment.

    Raises
    ------
    BillingError : there is no such movement or invoice, or it is a lump whose details are booked
    """
    before = books.journal
    if any(before.repeats.get(each) == movement_id for each in before.movements):
        raise BillingError(
            "the single payments of movement %(movement_id)s are booked; assign those",
            movement_id=movement_id,
        )
    step = plan_setting_aside(books, [movement_id], today)
    step = replace(step, decisions=(share_out(before.movements[movement_id], claims_of(books, numbers)),))
    books.follow(before.after(step))
    return step


def plan_settlement(books: Receivables, numbers: Sequence[int], note: str, today: date) -> JournalStep:
    """Build the journal step that marks invoices as paid outside the bank, for example in cash.

    Raises
    ------
    BillingError : there is no such invoice, nothing is open of one, or there is no note
    """
    if not 0 < len(note.strip()) <= 140 or not note.isprintable():
        raise BillingError("note: say in at most 140 characters how it was settled, such as: paid in cash")
    movements, decisions = [], []
    for claim in claims_of(books, numbers):
        number = claim.head.number
        cents = claim.open_cents if claim.open_cents > 0 else claim.unpaid_cents
        if not cents:
            raise BillingError("invoice %(number)s: is paid; there is nothing to settle", number=number)
        name = f"clerk-{len(books.journal.steps) + 1}-{number}"
        movements.append(
            Movement(movement_id=name, source=MovementSource.CLERK, day=today, cents=cents, text=note)
        )
        decisions.append(Decision(movement_id=name, shares={number: cents}))
    step = JournalStep(booked_on=today, movements=tuple(movements), decisions=tuple(decisions))
    books.follow(books.journal.after(step))
    return step


def claims_of(books: Receivables, numbers: Sequence[int]) -> list[Claim]:
    """Return the claims of invoices, each once; raise `BillingError` for none, or an unknown one."""
    if not numbers:
        raise BillingError("choose at least one invoice")
    if unknown := [each for each in numbers if each not in books.claims]:
        raise BillingError(
            "there is no invoice %(number)s; compare the number with the list of invoices", number=unknown[0]
        )
    return [books.claims[each] for each in dict.fromkeys(numbers)]
