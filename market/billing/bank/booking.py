"""Build bank journal steps from statements and from the clerk's decisions. Nothing here writes."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import date

from msgspec.structs import replace

from market.billing.bank.camt import BankStatement
from market.billing.bank.duplicates import Repeats, identified
from market.billing.bank.items import Claim, Receivables
from market.billing.bank.journal import Decision, Doubt, JournalStep, Movement, MovementSource, Summary
from market.billing.bank.matching import Matcher, share_out
from market.billing.bank.orders import Order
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
    before, repeats, batches = books.journal, Repeats(books.journal), _batches(books)
    new, twins, lumps, known = dict[Movement, list[Movement]](), dict[str, str](), set[str](), 0
    for movement in (each for statement in statements for each in identified(statement, batches)):
        if repeats.is_known(movement):
            known += 1
        elif (twin := repeats.pair(movement)) is not None:
            twins[movement.movement_id], known = twin.movement_id, known + 1
        else:
            if (lump := repeats.take_lump(movement)) is not None:
                twins[movement.movement_id] = lump.movement_id
                lumps.add(lump.movement_id)
            new[movement] = repeats.lookalikes(movement)
            repeats.add(movement)
    unsure = {
        movement.movement_id
        for movement, lookalikes in new.items()
        if not repeats.has_twin(movement) and not all(map(repeats.has_twin, lookalikes))
    }
    summaries = dict.fromkeys(each.summary for each in statements if each.summary not in before.statements)
    step = JournalStep(
        booked_on=today,
        statements=tuple(summaries),
        movements=tuple(new),
        repeats=twins,
        decisions=tuple(Decision(movement_id=each) for each in sorted(lumps)),  # their details count instead
    )
    books.follow(before.after(step))
    decided = _decide(books, [each for each in new if each.movement_id not in lumps], unsure)
    step = replace(step, decisions=(*step.decisions, *decided))
    books.follow(before.after(step))
    return StatementImport(step, known, [each for each in books.journal.after_gaps() if each in summaries])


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
        raise BillingError(f"there is no movement {unknown[0][:20]!r}; take its ID from the list")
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
        raise BillingError(f"the single payments of movement {movement_id} are booked; assign those")
    step = plan_setting_aside(books, [movement_id], today)
    step = replace(step, decisions=(share_out(before.movements[movement_id], claims_of(books, numbers)),))
    books.follow(before.after(step))
    return step


def plan_settlement(books: Receivables, numbers: Sequence[int], note: str, today: date) -> JournalStep:
    """Return the step that closes invoices without the bank, as for cash or a write-off.

    Raises
    ------
    BillingError : there is no such invoice, nothing is open of one, or there is no note
    """
    if not 0 < len(note.strip()) <= 140 or not note.isprintable():
        raise BillingError("note: say in at most 140 characters how it was settled, such as: paid in cash")
    movements, decisions = [], []
    for claim in claims_of(books, numbers):
        number, cents = claim.head.number, claim.unpaid_cents
        if not cents:
            raise BillingError(f"invoice {number}: is paid; there is nothing to settle")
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
        raise BillingError(f"there is no invoice {unknown[0]}; compare the number with the list of invoices")
    return [books.claims[each] for each in dict.fromkeys(numbers)]
