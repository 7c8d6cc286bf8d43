"""Post the bank journal's payments to the ledger, each exactly once.

A **debt** consists of one home's invoices in one `owed-A-B.json` file. Its payments are numbered on
the ledger. The first payment uses the reference of that file, and so does `wattloom bill received`. If both
try to post it, the ledger refuses the second attempt. Later payments have the references `paid-K-...`, and
reversals have `back-K-...`.

The file `counted.json` remembers what has been posted. Before it posts anything, this module asks the ledger
for payments that the file lacks, so no payment is posted twice after a crash or a restore.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import date
from functools import cache
from operator import attrgetter
from pathlib import Path
from typing import Final

import msgspec

from chaincode.accounts.records import Account, Amount, Party, PaymentRef
from chaincode.api.errors import UnknownFunction
from chaincode.api.records import split_party
from identity import files
from market.billing.bank import partner_payments
from market.billing.bank.collection import find_payments, in_batches
from market.billing.bank.items import Claim, Receivables, State, read_head
from market.billing.bank.journal import JournalStep, Received, append
from market.billing.bank.reserves import reserve_for_books
from market.billing.bank.revenue import MarketParties, Posting, remove_revenue
from market.billing.bank.waiting_payments import waiting_numbers
from market.billing.invoicing.numbering import BANK, ISSUED, last_banked, state_format
from market.endpoint import LedgerClient
from market.tariffs.invoice_lines import NANO_PER_CENT, to_cents
from market.units import money_figure
from network.client import Refused, whole
from wattloom.messages import Message, Text, message_of, prefixed

COUNTED: Final = "counted.json"
"""Kept outside `bank/`, so that a later copy of that folder cannot overwrite it after a restore."""

AT_ONCE: Final = 16


class LedgerTally(msgspec.Struct, array_like=True):
    """The payments of one debt that the ledger has recorded.

    Fields
    ------
    payments, counted_nano : how many payments there are, and their total
    wanted_nano : the total according to the journal at the time when the ledger was last updated
    is_taken_back : whether the last payment was a reversal
    """

    payments: int = 0
    counted_nano: int = 0
    wanted_nano: int = 0
    is_taken_back: bool = False


@dataclass(frozen=True, slots=True)
class Debt:
    """A home's invoices whose payments the ledger records under one reference."""

    party_id: str
    reference: str
    claims: list[Claim]
    tally: LedgerTally

    @property
    def whole_nano(self) -> int:
        """The amount that the ledger records once the debt is fully paid."""
        return sum(each.head.payment.ledger_nano for each in self.claims)

    @property
    def wanted_nano(self) -> int:
        """The amount that the ledger should have recorded by now: the settled part of each invoice."""
        return _wanted_nano(self.claims)

    @property
    def is_due(self) -> bool:
        """Whether the journal has changes that are not yet posted to the ledger."""
        return self.wanted_nano != self.tally.wanted_nano

    @property
    def is_returning(self) -> bool:
        """Whether the reversal of a returned payment may still have to be posted to the ledger."""
        return (self.is_due or self.tally.is_taken_back) and any(each.returned for each in self.claims)

    def next_payment(self, *, is_back: bool) -> PaymentRef:
        """Return the ledger reference of the debt's next payment."""
        number = self.tally.payments + 1
        if is_back:
            prefix = f"back-{number}-"
        elif number > 1:
            prefix = f"paid-{number}-"
        else:
            prefix = ""
        return PaymentRef(party_id=self.party_id, reference=prefix + self.reference)

    def next_posting(self) -> Posting:
        """Return the difference that the ledger still lacks."""
        more_nano = self.wanted_nano - self.tally.counted_nano
        was_returned = self.tally.is_taken_back or any(each.undone for each in self.claims)
        return Posting(self.next_payment(is_back=more_nano < 0), more_nano, is_new=not was_returned)

    def note(self, amount_nano: int) -> None:
        """Add a payment that the ledger has recorded to the tally; a negative amount is a reversal."""
        self.tally.payments += 1
        self.tally.counted_nano += amount_nano
        self.tally.is_taken_back = amount_nano < 0


def _wanted_nano(claims: Sequence[Claim]) -> int:
    """Return the total that the ledger should have recorded for these invoices.

    It is 0 until the first payment arrives, so that `wattloom bill received` can still use the first
    reference. A partial set-off is therefore posted only once the rest has been paid or returned.
    """
    asked = [each for each in claims if each.head.payment.due_cents > 0]
    has_begun = any(each.paid_cents > 0 or (each.undone and each.set_off_cents > 0) for each in asked)
    is_expected = any(each.open_cents > 0 or each.collecting_cents for each in asked)
    has_begun |= any(each.written_off_cents for each in asked)
    return 0 if is_expected and not has_begun else sum(map(_paid_nano, claims))


def _paid_nano(claim: Claim) -> int:
    due_cents, ledger_nano = claim.head.payment.due_cents, claim.head.payment.ledger_nano
    if due_cents <= 0:  # no payment will come, because earnings on the same invoice cover it
        return ledger_nano
    settled_nano = ledger_nano * min(max(due_cents - claim.open_cents, 0), due_cents) // due_cents
    return max(settled_nano - claim.from_kept_cents * NANO_PER_CENT, 0)  # kept credit is on the ledger


def _most_cents(claim: Claim) -> int:
    """Return the total that the home will have paid once all requested payments have arrived.

    A set-off does not count as a payment.
    """
    asked_cents = claim.paid_cents + max(claim.unpaid_cents, claim.collecting_cents)
    return min(asked_cents, claim.head.payment.due_cents)


async def learn(books: Receivables, client: LedgerClient, today: date) -> None:
    """Add payments to the journal that only the ledger has recorded.

    `client` must act as the settlement agent, and the caller must hold the folder's lock.
    """
    tallies = read_tallies(books.folder)
    debts = list(_debts(books, tallies))
    asked = [each for each in debts if each.is_due or each.tally.counted_nano < each.whole_nano]
    changed = await _read_ledger(client, asked)
    quiet = [each for each in changed if not each.is_due and not each.is_returning]
    received = [each for debt in changed for each in _received(debt)]
    if received:
        received += list(_received_beside(books, debts, {each.number for each in received}))
        state_format(books.folder)
        append(books.folder, step := JournalStep(booked_on=today, received=tuple(received)))
        books.follow(books.journal.after(step))
    for debt in changed:
        debt.tally.wanted_nano = debt.tally.counted_nano
    for debt in quiet:  # the ledger may be ahead of a restored journal: wait until the journal changes
        debt.tally.wanted_nano = _wanted_nano([books.claims[each.head.number] for each in debt.claims])
    if changed:
        _write_tallies(books.folder, tallies)


async def count(books: Receivables, client: LedgerClient, parties: MarketParties | None = None) -> list[Text]:
    """Post the journal's new payments, and return a message for each refusal. Call `learn` first.

    With `parties`, the utility's paid revenue leaves the ledger.
    """
    await reserve_for_books(books, client)
    waiting = await _count_partners(books, client)
    tallies = read_tallies(books.folder)
    due = [each for each in _debts(books, tallies) if each.is_due]
    await _read_ledger(client, due)
    due.sort(key=lambda each: each.tally.counted_nano - each.wanted_nano)  # post payments before reversals
    if parties is not None:
        await remove_revenue(client, parties, [each.next_posting() for each in due])
    if not due:
        return waiting
    try:
        for batch in in_batches(due, attrgetter("party_id"), AT_ONCE):
            some = (_count(client, each) for each in batch)
            for outcome in await asyncio.gather(*some, return_exceptions=True):
                if isinstance(outcome, BaseException):
                    raise outcome
                waiting += [outcome] if outcome else []
    finally:
        _write_tallies(books.folder, tallies)
    return waiting


async def _count_partners(books: Receivables, client: LedgerClient) -> list[Text]:
    """Post what other utilities have paid, and return a message for each refusal."""
    tallies = read_tallies(books.folder)
    waiting: list[Text] = []
    for claim, partner in _uncounted_partners(books, tallies):
        try:
            await partner_payments.book_claim(client, claim, partner)
        except Refused as refusal:
            left = Message(
                "%(amount)s is not counted on the ledger yet: %(reason)s",
                amount=money_figure(to_cents(partner_payments.paid_nano(claim))),
                reason=message_of(refusal),
            )
            waiting.append(prefixed(partner, left))
            continue
        tallies[partner_payments.tally_name(claim)] = LedgerTally(
            counted_nano=partner_payments.paid_nano(claim)
        )
        _write_tallies(books.folder, tallies)
    return waiting


def _uncounted_partners(books: Receivables, tallies: dict[str, LedgerTally]) -> Iterator[tuple[Claim, str]]:
    for claim in partner_payments.bookable_claims(books):
        tally = tallies.get(partner_payments.tally_name(claim), LedgerTally())
        if claim.head.statement and tally.counted_nano < partner_payments.paid_nano(claim):
            yield claim, claim.head.statement.partner


def uncounted(books: Receivables) -> list[int]:
    """Return the invoices whose payments or returns the ledger still lacks."""
    tallies = read_tallies(books.folder)
    claims = [claim for debt in _debts(books, tallies) if debt.is_due for claim in debt.claims]
    claims += [claim for claim, _ in _uncounted_partners(books, tallies)]
    return sorted(claim.head.number for claim in claims)


def unpaid_on_ledger(folder: Path) -> Callable[[int, bool], int]:
    """Return the `unpaid_nano` function for an `Issuer`. It reads only the homes that it is asked for."""
    read = cache(lambda home: Receivables(folder, home))

    def unpaid_nano(number: int, is_of_home: bool) -> int:
        if not (folder / ISSUED / f"{number}.json").exists():  # the current run has not stored it yet
            return 0
        books = read(read_head(folder, number).home)
        claims = books.case_of(number)
        if is_of_home:
            party_id = claims[0].head.party_id
            cases = books.cases_of(books.account_of(claims[0].head.home))
            claims = [each for case in cases for each in case if each.head.party_id == party_id]
        return sum(_unpaid_nano(books, each) for each in claims)

    return unpaid_nano


def _unpaid_nano(books: Receivables, claim: Claim) -> int:
    """Return the ledger's share of the unpaid amount of an invoice and of the instalments that it deducts."""
    parts = [claim, *filter(None, map(books.claims.get, claim.head.settles))]
    due_cents = sum(each.head.payment.due_cents for each in parts)
    paid_cents = sum(max(each.paid_cents, 0) for each in parts)
    if paid_cents >= due_cents:
        return 0
    return max(claim.head.payment.ledger_nano, 0) * (due_cents - paid_cents) // due_cents


def unposted_by_party(books: Receivables) -> dict[str, int | None]:
    """Return what the stored invoices will still add to each party's ledger account, less waiting payouts.

    It is None for a party whose debt was paid from credit that release 0.2.0 kept, which is never posted.
    """
    folder = books.folder
    waiting = waiting_numbers(folder)
    done = last_banked(folder)
    found = Counter[str]()
    for debt in _debts(books, read_tallies(folder)):
        found[debt.party_id] += debt.whole_nano - debt.tally.counted_nano
    for number, head in books.heads.items():
        if number > done or (number in waiting and head.payment.ledger_nano < 0):
            found[head.party_id] += head.payment.ledger_nano
    return {**found, **{each.head.party_id: None for each in books.claims.values() if each.from_kept_cents}}


async def debts_on_ledger(books: Receivables, client: LedgerClient) -> list[Debt]:
    """Return all debts with the amounts that the ledger has recorded, for the bookkeeping control sums."""
    debts = list(_debts(books, {}))
    await _read_ledger(client, debts)
    return debts


async def _count(client: LedgerClient, debt: Debt) -> Text:
    """Post a debt's outstanding difference to the ledger; return the reason if the ledger refuses."""
    wanted_nano = debt.wanted_nano
    why = Message("the account has no more free; the service tries again each day")
    try:
        if (more_nano := wanted_nano - debt.tally.counted_nano) > 0:
            await _pay(client, "accounts:mint", debt, more_nano)
        elif more_nano < 0:
            account = await client.evaluate(
                "accounts:statement", Party(party_id=debt.party_id), whole(Account)
            )
            try:
                await _pay(client, "accounts:take_back", debt, max(more_nano, -account.free_nano))
            except Refused as refusal:
                if refusal.code != UnknownFunction.code:
                    raise
                why = Message("rules 1 take nothing from a home's credit; upgrade the network")
                await _pay(client, "accounts:burn", debt, max(more_nano, -account.own_nano))
    except Refused as refusal:
        why = message_of(refusal)
    if left_nano := wanted_nano - debt.tally.counted_nano:
        amount = money_figure(to_cents(abs(left_nano)))
        if left_nano > 0:
            left = Message(
                "%(amount)s is not counted on the ledger yet: %(reason)s", amount=amount, reason=why
            )
        else:
            left = Message(
                "%(amount)s is not taken back on the ledger yet: %(reason)s", amount=amount, reason=why
            )
        return prefixed(split_party(debt.party_id)[1], left)
    debt.tally.wanted_nano = wanted_nano
    return ""


async def _pay(client: LedgerClient, function: str, debt: Debt, amount_nano: int) -> None:
    if amount_nano:
        reference = debt.next_payment(is_back=amount_nano < 0).reference
        payment = Amount(party_id=debt.party_id, amount_nano=abs(amount_nano), reference=reference)
        await client.submit(function, payment, Account)
        debt.note(amount_nano)
        debt.tally.wanted_nano = debt.tally.counted_nano  # any remainder must still count as not posted


async def _read_ledger(client: LedgerClient, debts: Sequence[Debt]) -> list[Debt]:
    """Add the ledger's payments that the tallies lack; return the debts that changed."""
    changed: dict[int, Debt] = {}
    while debts:
        asked = {
            debt.next_payment(is_back=sign < 0): (debt, sign)
            for debt in debts
            for sign in ((1, -1) if debt.tally.payments else (1,))
        }
        debts = []
        for found in await find_payments(client, list(asked)):
            debt, sign = asked[PaymentRef(party_id=found.party_id, reference=found.reference)]
            debt.note(sign * found.amount_nano)
            debts.append(changed.setdefault(id(debt), debt))
    return list(changed.values())


def _received(debt: Debt) -> Iterator[Received]:
    """Yield payments that are on the ledger but not in the journal, unless a reversal is pending."""
    counted_nano = min(debt.tally.counted_nano, debt.whole_nano)
    if counted_nano > debt.wanted_nano and not debt.is_returning:
        for claim in debt.claims:
            if (due_cents := claim.head.payment.due_cents) > 0:
                cents = min(due_cents * counted_nano // debt.whole_nano, _most_cents(claim))
                yield Received(number=claim.head.number, cents=cents)


def _received_beside(books: Receivables, debts: Sequence[Debt], received: set[int]) -> Iterator[Received]:
    """Yield receipts for invoices that have no amount on the ledger, such as those with only fixed charges.

    The ledger cannot tell whether such an invoice was paid. A direct debit counts as paid if another debit in
    its bank file was received. A transfer counts as paid only if all debts of its run were received.
    """
    paid_files = {each.file for each in books.orders.values() if each.number in received}
    runs = {debt.reference for debt in debts if any(each.head.number in received for each in debt.claims)}
    runs -= {debt.reference for debt in debts if debt.tally.counted_nano < debt.whole_nano}
    whole = {number for each in runs for number in _numbers(each)} - waiting_numbers(books.folder)
    for number, claim in books.claims.items():
        if claim.head.payment.ledger_nano <= 0 and not claim.head.statement:
            state = claim.item().state
            is_collected = state is State.COLLECTING and claim.orders[-1].file in paid_files
            if is_collected or (state is State.OPEN and number in whole):
                yield Received(number=number, cents=_most_cents(claim))


def _numbers(reference: str) -> range:
    first, last = map(int, reference.split("-")[1:3])
    return range(first, last + 1)


def _debts(books: Receivables, tallies: dict[str, LedgerTally]) -> Iterator[Debt]:
    for file in sorted((books.folder / BANK).glob("owed-*.json")):
        reference = file.stem.replace("owed", "invoices")
        by_home: dict[str, list[Claim]] = {}
        for claim in filter(None, map(books.claims.get, _numbers(reference))):
            if claim.head.payment.ledger_nano > 0:
                by_home.setdefault(claim.head.party_id, []).append(claim)
        for party_id, claims in by_home.items():
            yield Debt(
                party_id, reference, claims, tallies.setdefault(f"{party_id}/{reference}", LedgerTally())
            )


def debts_of(books: Receivables) -> list[Debt]:
    """Return the debts of the books, each with its stored tally."""
    return list(_debts(books, read_tallies(books.folder)))


def read_tallies(folder: Path) -> dict[str, LedgerTally]:
    """Return the stored tallies, by party and reference."""
    try:
        return msgspec.json.decode((folder / COUNTED).read_bytes(), type=dict[str, LedgerTally])
    except (FileNotFoundError, msgspec.MsgspecError):
        return {}  # it is rebuilt from the ledger


def _write_tallies(folder: Path, tallies: dict[str, LedgerTally]) -> None:
    kept = {name: each for name, each in tallies.items() if each != LedgerTally()}
    files.replace(folder / COUNTED, msgspec.json.encode(kept), mode=files.PRIVATE)
