"""Detect duplicate movements: a statement may come twice, and camt.054 repeats entries of camt.053.

Within one kind of document, a movement's id is derived from its content, the bank's reference, and the number
of equal movements before it in its statement. Two equal payments therefore get different ids. Banks need not
use the same reference in another kind of document, so a movement is paired with at most one twin in each
other kind. `account_reports` pairs camt.052 with camt.053.

A second download may have other references and wording, and therefore other ids. `Overlap` finds those
repeats.
"""

import hashlib
from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from datetime import date
from typing import Final

from msgspec.structs import replace

from market.billing.bank.account_reports import contradict, same_payments
from market.billing.bank.camt import BankStatement
from market.billing.bank.journal import Decision, Doubt, Journal, Movement, MovementSource
from market.billing.bank.payment_orders import Order

NEAR_DAYS: Final = 3
"""Largest difference between the dates of one payment in the two kinds of document, days."""


def identified(statement: BankStatement, batches: Mapping[str, Sequence[Order]]) -> Iterator[Movement]:
    """Yield a statement's movements with IDs; a lump sum that is one of our batches is split up."""
    summary = statement.summary
    seen = Counter[tuple[object, ...]]()
    for movement in (part for each in statement.movements for part in _parts(each, batches)):
        # A statement has whole days, under a new ID at each download. Notifications come one by one.
        document = summary.statement_id if summary.source is MovementSource.NOTIFICATION else ""
        where = (summary.iban, summary.source.value, movement.entry_ref or document, str(movement.day))
        seen[marks := (*where, movement.cents, *_content(movement))] += 1
        digest = hashlib.sha256("\n".join(map(str, (*marks, seen[marks]))).encode())
        yield replace(movement, movement_id=digest.hexdigest()[:16])


def _parts(movement: Movement, batches: Mapping[str, Sequence[Order]]) -> Iterable[Movement]:
    orders = batches.get(movement.batch_id, ()) if movement.is_lump else ()
    total_cents = sum(each.cents for each in orders)
    if abs(total_cents) != abs(movement.cents):
        return [movement]
    sign = movement.cents // total_cents
    part = replace(movement, is_lump=False, is_transfer=False)
    return (
        replace(part, cents=sign * each.cents, fee_cents=0, end_to_end_id=each.end_to_end_id, iban=each.iban)
        for each in orders
    )


def _content(movement: Movement) -> tuple[str, ...]:
    """Return the fields that both kinds of document state identically."""
    if movement.end_to_end_id:
        return (movement.end_to_end_id,)
    return ("lump",) if movement.is_lump else (movement.iban, "".join(movement.text.casefold().split()))


class _EqualAmounts:
    """Movements of one amount, indexed so that thousands of equal instalments are not compared pairwise."""

    def __init__(self) -> None:
        self._places: dict[Movement, int] = {}
        self._by_content: dict[tuple[str, ...], list[Movement]] = defaultdict(list)
        self._by_entry: dict[str, list[Movement]] = defaultdict(list)
        self._by_iban: dict[str, list[Movement]] = defaultdict(list)

    def add(self, movement: Movement) -> None:
        self._places[movement] = len(self._places)
        self._by_content[_content(movement)].append(movement)
        self._by_entry[movement.entry_ref].append(movement)
        self._by_iban[movement.iban].append(movement)

    def of_content(self, movement: Movement) -> list[Movement]:
        """Return the movements with the same content, oldest first.

        If `movement` makes up its whole entry, the movements with the same entry reference are included.
        """
        is_entry = movement.entry_ref and movement.cents == movement.entry_cents
        return self._with_content(movement, self._by_entry[movement.entry_ref] if is_entry else ())

    def of_payer(self, movement: Movement) -> list[Movement]:
        """Return the movements with the same content or without a conflicting IBAN, oldest first."""
        if not movement.iban:
            return list(self._places)
        return self._with_content(movement, (*self._by_iban[movement.iban], *self._by_iban[""]))

    def _with_content(self, movement: Movement, others: Iterable[Movement]) -> list[Movement]:
        return sorted({*self._by_content[_content(movement)], *others}, key=self._places.__getitem__)


_Find = Callable[[_EqualAmounts, Movement], list[Movement]]


class Repeats:
    """An index of known movements, for finding the duplicates of new ones."""

    def __init__(self, journal: Journal) -> None:
        self._known = journal.movements.keys() | journal.repeats.keys()
        self._twins = dict(journal.repeats)
        self._twin_sources = defaultdict[str, set[MovementSource]](set, journal.twin_sources())
        self._detailed: set[tuple[object, ...]] = set()
        self._by_amount: dict[int, list[Movement]] = defaultdict(list)
        self._by_source: dict[tuple[MovementSource, int], _EqualAmounts] = defaultdict(_EqualAmounts)
        self._details_by_entry: dict[int, list[Movement]] = defaultdict(list)
        self._lumps_by_amount: dict[int, list[Movement]] = defaultdict(list)
        for movement in journal.movements.values():
            self.add(movement)

    def is_known(self, movement: Movement) -> bool:
        """Tell whether a movement is already known from the same kind of document."""
        return movement.movement_id in self._known

    def add(self, movement: Movement) -> None:
        """Add a movement to the index."""
        self._known.add(movement.movement_id)
        if movement.source is not MovementSource.CLERK:
            self._by_amount[movement.cents].append(movement)
            self._by_source[movement.source, movement.cents].add(movement)
            if movement.is_lump:
                self._lumps_by_amount[movement.cents].append(movement)
            else:
                self._details_by_entry[movement.entry_cents].append(movement)

    def pair_with_reports(self, document: Sequence[Movement]) -> dict[str, Movement]:
        """Match payments between account reports and statements; return each duplicate by its new ID."""
        report, statement = MovementSource.REPORT, MovementSource.STATEMENT
        sources = {each.source for each in document}
        earlier = self._on_days_of(document)
        if report in sources:
            known = [each for each in earlier if self.is_shown_by(each, statement)]
            for repeated in known:  # any number of reports may repeat a statement's payment
                if not repeated.is_lump:
                    self._twin_sources[repeated.movement_id].discard(report)
        elif statement in sources:
            known = [
                it for it in earlier if self.is_shown_by(it, report) and not self.is_shown_by(it, statement)
            ]
        else:
            return {}
        found = {}
        for movement, twin in same_payments([each for each in document if not self.is_known(each)], known):
            self._note_twin(movement, twin)
            found[movement.movement_id] = twin
        return found

    def pair(self, movement: Movement) -> Movement | None:
        """Return the known movement that this one duplicates, and mark it as paired."""
        alike = self._alike(movement, _EqualAmounts.of_content)
        twin = next((each for each in alike if _are_same(movement, each)), None)
        if twin is None and movement.is_lump:
            details = self._details_by_entry[movement.entry_cents]
            twin = next((each for each in details if self._is_entry_of(movement, each)), None)
        if twin is not None:
            self._note_twin(movement, twin)
        return twin

    def _note_twin(self, movement: Movement, twin: Movement) -> None:
        self._known.add(movement.movement_id)
        self._twin_sources[twin.movement_id].add(movement.source)
        self._twins[movement.movement_id] = twin.movement_id

    def overlap(self, document: Sequence[Movement]) -> "Overlap":
        """Return known movements from the same kind of document on the same days; call before `add`."""
        sources = {each.source for each in document}
        earlier = self._on_days_of(document)
        return Overlap(each for each in earlier if any(self.is_shown_by(each, it) for it in sources))

    def _on_days_of(self, document: Sequence[Movement]) -> list[Movement]:
        """Return the known movements on a document's days and with its amounts, except those it contains."""
        ids = {each.movement_id for each in document}
        ids |= {self._twins[each] for each in ids if each in self._twins}
        days = {each.day for each in document}
        return [
            each
            for cents in {each.cents for each in document}
            for each in self._by_amount[cents]
            if each.day in days and each.movement_id not in ids
        ]

    def take_lump(self, movement: Movement) -> Movement | None:
        """Find the known lump sum that contains a movement, and mark it as paired; once per bank entry."""
        entry = (movement.source, movement.day, movement.entry_ref, movement.entry_cents)
        if movement.is_lump or entry in self._detailed:
            return None
        lumps = self._lumps_by_amount[movement.entry_cents]
        lump = next((each for each in lumps if self._is_entry_of(movement, each)), None)
        if lump is not None:
            self._twin_sources[lump.movement_id].add(movement.source)
            if movement.cents != movement.entry_cents:
                self._detailed.add(entry)
        return lump

    def lookalikes(self, movement: Movement) -> list[Movement]:
        """Return movements from the other kind of document that may be duplicates, without proof."""
        return [
            each for each in self._alike(movement, _EqualAmounts.of_payer) if _may_be_same(movement, each)
        ]

    def is_shown_by(self, movement: Movement, source: MovementSource) -> bool:
        """Tell whether a known movement has appeared in a given kind of document."""
        return movement.source is source or self._has_twin(movement, source)

    def _has_twin(self, movement: Movement, source: MovementSource) -> bool:
        return source in self._twin_sources.get(movement.movement_id, ())

    def _alike(self, movement: Movement, find: _Find) -> list[Movement]:
        """Return the known movements that this one may duplicate, the most likely first.

        They have the same amount, come from another kind of document, and have no twin in this movement's
        kind yet.
        """
        found = [
            each
            for source in MovementSource
            if source is not movement.source
            for each in find(self._by_source[source, movement.cents], movement)
            if not self._has_twin(each, movement.source) and abs(each.day - movement.day).days <= NEAR_DAYS
        ]
        return sorted(
            found, key=lambda each: (each.entry_ref != movement.entry_ref, each.day != movement.day)
        )

    def _is_entry_of(self, movement: Movement, known: Movement) -> bool:
        is_other_view = known.source is not movement.source or known.entry_ref == movement.entry_ref != ""
        return is_other_view and known.day == movement.day and not self._has_twin(known, movement.source)


class Overlap:
    """Earlier movements that a document may show again under new ids; each explains one repeat at most."""

    def __init__(self, earlier: Iterable[Movement]) -> None:
        self._earlier: dict[tuple[date, int], _EqualAmounts] = defaultdict(_EqualAmounts)
        self._taken: set[str] = set()
        for movement in earlier:
            self._earlier[movement.day, movement.cents].add(movement)

    def take_order(self, movement: Movement, orders: Container[str]) -> bool:
        """Tell whether a movement is a certain duplicate, as a bank executes or returns an order once."""
        if movement.end_to_end_id not in orders or (movement.is_transfer and not movement.reason):
            return False
        return self._take(
            movement,
            _EqualAmounts.of_content,
            lambda each: (
                (each.end_to_end_id, each.is_reversal) == (movement.end_to_end_id, movement.is_reversal)
                and not _differ(each.entry_ref, movement.entry_ref)
            ),
        )

    def take_lookalike(self, movement: Movement) -> bool:
        """Tell whether a movement may be a duplicate; notifications with different references are not."""

        def is_alike(each: Movement) -> bool:
            if _are_of_report(each, movement):
                return not contradict(each, movement)
            if _differ(each.entry_ref, movement.entry_ref):
                return movement.source is not MovementSource.NOTIFICATION and _content(each) == _content(
                    movement
                )
            return _may_be_same(each, movement)

        return self._take(movement, _EqualAmounts.of_payer, is_alike)

    def _take(self, movement: Movement, find: _Find, fits: Callable[[Movement], bool]) -> bool:
        alike = find(self._earlier[movement.day, movement.cents], movement)
        left = (each for each in alike if each.movement_id not in self._taken)
        found = min(filter(fits, left), key=lambda each: _content(each) != _content(movement), default=None)
        if found is not None:
            self._taken.add(found.movement_id)
        return found is not None


def proven_twice(shown: Iterable[Movement]) -> Iterator[Movement]:
    """Yield movements that repeat an earlier one in the same statement, and so are separate payments."""
    seen = set[tuple[object, ...]]()
    for movement in shown:
        if (marks := (movement.day, movement.cents, *_content(movement))) in seen:
            yield movement
        seen.add(marks)


def shown_twice(journal: Journal) -> set[str]:
    """Return the IDs of movements that the journal also records under another ID.

    These are lump sums whose details are booked, and possible repeats that the clerk has set aside. An order
    that the bank carries out again days later is in doubt too, but its money has really moved.
    """
    lumps = {journal.repeats[each] for each in journal.movements if each in journal.repeats}
    ever = (each for step in journal.steps for each in step.decisions)
    doubted = {each.movement_id for each in ever if each.doubt is Doubt.MAYBE_TWICE}
    days = defaultdict(list)
    for name, movement in journal.movements.items():
        if movement.source is not MovementSource.CLERK:
            days[movement.cents].append((name, movement.day))

    def is_repeat(it: Movement) -> bool:
        is_aside = journal.decisions[it.movement_id] == Decision(movement_id=it.movement_id)
        others = (day for name, day in days[it.cents] if name != it.movement_id)
        return is_aside and any(abs(day - it.day).days <= NEAR_DAYS for day in others)

    return lumps | {each for each in doubted if is_repeat(journal.movements[each])}


def _are_same(one: Movement, other: Movement) -> bool:
    if _content(one) == _content(other):
        is_same_order = bool(one.end_to_end_id) and one.is_transfer == other.is_transfer
        return one.day == other.day or one.entry_ref == other.entry_ref != "" or is_same_order
    is_same_entry = one.entry_ref == other.entry_ref != "" and one.cents == one.entry_cents
    return is_same_entry and not one.is_lump and not other.is_lump


def _may_be_same(one: Movement, other: Movement) -> bool:
    if one.day == other.day:
        if _are_of_report(one, other):
            return not _differ(one.iban, other.iban)
        return not _differ(one.iban, other.iban) and not _differ(one.end_to_end_id, other.end_to_end_id)
    # An instant payment may be notified or reported on Saturday, and stand in Monday's statement.
    first, second = sorted((one, other), key=lambda each: each.day)
    if first.source is MovementSource.STATEMENT or second.source is MovementSource.NOTIFICATION:
        return False
    if _are_of_report(one, other):
        return not contradict(one, other)
    return _content(one) == _content(other) and one.is_transfer == other.is_transfer


def _are_of_report(one: Movement, other: Movement) -> bool:
    """Tell whether one movement is from an account report, and the other from a report or a statement."""
    sources = {one.source, other.source}
    return MovementSource.REPORT in sources and MovementSource.NOTIFICATION not in sources


def _differ(one: str, other: str) -> bool:
    return bool(one and other and one != other)
