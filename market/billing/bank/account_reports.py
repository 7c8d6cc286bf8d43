"""Pair the payments of account reports (camt.052) with those of statements (camt.053).

A statement covers whole days, so it repeats every entry that a report has shown as booked on those days. The
bank may give the entry another reference and another text. Payments with the same day and amount are
therefore paired by their other common fields, the strongest evidence first.
"""

from collections import defaultdict, deque
from collections.abc import Callable, Hashable, Iterable, Iterator
from typing import Final

from market.billing.bank.journal import Movement
from market.billing.bank.matching import numbers_in
from market.billing.bank.swiss import referenced_numbers
from market.billing.invoicing.ranges import printed_in


def _invoices(movement: Movement) -> frozenset[int | str]:
    text = movement.text
    return frozenset(referenced_numbers(text) or printed_in(text) or numbers_in(text))


def _squeezed(text: str) -> str:
    return "".join(text.casefold().split())


EVIDENCE: Final[tuple[Callable[[Movement], Hashable], ...]] = (
    lambda it: (it.end_to_end_id, it.iban, _squeezed(it.text), it.entry_ref),
    lambda it: (it.end_to_end_id, it.iban, _squeezed(it.text)),
    lambda it: it.end_to_end_id,
    _invoices,
    lambda it: it.entry_ref,
    lambda it: it.iban,
    lambda it: _squeezed(it.name),
)
"""Fields that may match in two records of one payment, the strongest evidence first.

An empty value is not evidence.
"""


def contradict(one: Movement, other: Movement) -> bool:
    """Tell whether two movements name different accounts, end-to-end IDs or invoices."""
    if any(a and b and a != b for a, b in ((one.iban, other.iban), (one.end_to_end_id, other.end_to_end_id))):
        return True
    ours = _invoices(one)
    theirs = _invoices(other)
    return bool(ours and theirs and ours.isdisjoint(theirs))


def same_payments(new: Iterable[Movement], known: Iterable[Movement]) -> Iterator[tuple[Movement, Movement]]:
    """Yield pairs of a new movement and the known movement that it repeats; no movement is paired twice."""
    groups = defaultdict[Hashable, tuple[list[Movement], list[Movement]]](lambda: ([], []))
    for side, movements in enumerate((new, known)):
        for movement in movements:
            groups[movement.day, movement.cents, movement.is_lump][side].append(movement)
    for group in groups.values():
        if all(group):
            yield from _pairs(*group)


def _pairs(new: list[Movement], known: list[Movement]) -> Iterator[tuple[Movement, Movement]]:
    """Pair movements of one day and amount."""
    for evidence in EVIDENCE:
        waiting = defaultdict[Hashable, deque[Movement]](deque)
        paired = set[str]()
        for movement in known:
            waiting[evidence(movement)].append(movement)
        for movement in new:
            alike = waiting[key] if (key := evidence(movement)) else deque[Movement]()
            if twin := next((it for it in alike if not contradict(movement, it)), None):
                alike.remove(twin)
                paired |= {movement.movement_id, twin.movement_id}
                yield movement, twin
        new, known = ([each for each in side if each.movement_id not in paired] for side in (new, known))
    if len(new) == len(known):  # with equal numbers on both sides, any pairing gives the same result
        yield from (pair for pair in zip(new, known, strict=True) if not contradict(*pair))
