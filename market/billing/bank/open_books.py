"""The receivables without their settled history, which is all that daily work needs.

A case is **settled** if each of its documents is paid exactly, and the ledger has recorded that. It then has
no effect on other cases, except through two sums of its account. The index remembers which cases are settled,
and reopens one as soon as a new document, order or journal entry names it.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence, Set
from itertools import pairwise
from pathlib import Path

import msgspec

from chaincode.api.records import split_party
from market.billing.bank.account import unbacked_cents
from market.billing.bank.account_terms import AccountTerms, read_terms
from market.billing.bank.items import Claim, Contents, InvoiceHead, Receivables, Settled, read_head
from market.billing.bank.posting import COUNTED, Debt, debts_of, read_tallies
from market.billing.bank.waiting_payments import read_waiting
from market.billing.index import IN_LIST, Index, ask_index, stamp_of
from market.billing.invoicing.numbering import INVOICES_FOLDER, last_banked, read_gap


def open_books(
    folder: Path,
    *,
    new: Sequence[InvoiceHead] = (),
    terms: AccountTerms | None = None,
    including: Iterable[int] = (),
    homes: Iterable[str] | None = None,
) -> Receivables:
    """Return receivables that may lack settled cases, but not those of the documents in `including`.

    Balances, arrears and set-offs are those of the whole folder, and each customer's latest document is
    there. To list old entries, or to match a bank statement, use `Receivables` itself.

    With `homes`, only the accounts of these homes and of the documents in `including` are complete, and other
    homes' documents need not be read.
    """
    INVOICES_FOLDER.require(folder)
    waiting = read_waiting(folder)
    included = set(including)
    wanted = {*included, *waiting.numbers, *waiting.set_off, *read_gap(folder).unbooked}
    for head in new:
        original = head.special.copy_of if head.special else None
        wanted.update(filter(None, (head.corrects, original, *head.settles)))
    terms = terms or read_terms(folder)

    def read(index: Index) -> Contents:
        related = None
        if homes is None:  # settling reads the open documents of all homes
            _settle(index)
        else:
            owners = index.column(f"SELECT home FROM documents WHERE number {IN_LIST}", included)
            related = terms.with_related({*homes, *owners})
        unbanked = index.column("SELECT number FROM settled WHERE number > ?", last_banked(folder))
        return read_contents(index, wanted.union(unbanked), {head.number for head in new}, homes=related)

    contents = ask_index(folder, read, every_document=homes is None)
    return Receivables(folder, new=new, terms=terms, contents=contents)


def open_cents(folder: Path) -> dict[str, int]:
    """Return each invoiced home's open amount; negative if the utility owes it."""
    found: Counter[str] = Counter()
    for claim in open_books(folder).claims.values():
        found[claim.head.home] += claim.open_cents
    return dict(found)


def read_contents(
    index: Index,
    wanted: Set[int] = frozenset(),
    new: Set[int] = frozenset(),
    *,
    homes: set[str] | None = None,
) -> Contents:
    """Read the documents that are not settled or are `wanted`, and the sums of the others; or some homes'."""
    documents = "SELECT number FROM documents" + ("" if homes is None else f" WHERE home {IN_LIST}")
    of_homes = () if homes is None else (homes,)
    batches = set(index.column(f"SELECT batch FROM settled WHERE number {IN_LIST}", wanted))
    unread = f"FROM ({documents}) JOIN settled USING (number) WHERE batch NOT {IN_LIST}"
    numbers = set(index.column(f"{documents} EXCEPT SELECT number {unread}", *of_homes, *of_homes, batches))
    sums = index.rows(
        f"SELECT tenancy, party_id, sum(paid_cents), sum(carried_cents) {unread} GROUP BY tenancy, party_id",
        *of_homes,
        batches,
    )
    return Contents(
        heads=[read_head(index.folder, number) for number in sorted(numbers)],
        orders=index.orders(f"number {IN_LIST}", numbers | new),
        journal=index.journal(numbers | new, general=True),
        settled=[Settled(*row) for row in sums],
    )


def follow_tallies(index: Index) -> None:
    """Reopen the debts whose payments on the ledger have changed, and touch their homes."""
    file = index.folder / COUNTED
    stamp = stamp_of(file)
    if index.column("SELECT stamp FROM stamps WHERE name = ?", COUNTED) == [stamp]:
        return
    tallies = msgspec.json.encode(read_tallies(index.folder))
    if before := index.remember("tallies", tallies):
        decode = msgspec.json.Decoder(dict[str, tuple[int, int, int, bool]]).decode
        changed = {name for name, _ in decode(before).items() ^ decode(tallies).items()}
        index.reopen(index.column(f"SELECT number FROM debts WHERE name {IN_LIST}", changed))
        index.touch({split_party(name.partition("/")[0])[1] for name in changed})
    index.insert("stamps", COUNTED, stamp)


def _settle(index: Index) -> None:
    """Mark the cases that have become settled, if any file has changed since the last time."""
    stamp = stamp_of(index.folder / COUNTED)
    if index.column("SELECT stamp FROM stamps WHERE name = 'settled'") == [stamp]:
        return
    follow_tallies(index)
    # Without joined accounts, each account is one tenancy.
    books = Receivables(index.folder, terms=AccountTerms(), contents=read_contents(index))
    debts = debts_of(books)
    needed = {*_latest_and_moves(books), *(n for each in debts if not _is_posted(each) for n in _of(each))}
    needed.update(number for number, head in books.heads.items() if head.statement)  # they have no `Debt`
    for batch in _batches(books, debts):
        if needed.isdisjoint(batch) and all(_is_paid(books.case_of(number)) for number in batch):
            for number in batch:
                claim = books.claims[number]
                tenancy = books.accounts[books.case_of(number)[0].head.number]
                sums = (claim.paid_cents, claim.head.payment.carried_cents)
                index.insert("settled", number, min(batch), tenancy, claim.head.party_id, *sums)
    for debt in filter(_is_posted, debts):
        index.insert("debts", f"{debt.party_id}/{debt.reference}", _of(debt)[0])
    index.insert("stamps", "settled", stamp)


def _batches(books: Receivables, debts: Sequence[Debt]) -> list[set[int]]:
    """Group the documents that share a case or a debt, because neither can be read in part."""
    batch_of: dict[int, set[int]] = {}
    for numbers in (*(case for cases in books.cases.values() for case in cases), *map(_of, debts)):
        batch = set(numbers).union(*(batch_of.get(number, ()) for number in numbers))
        batch_of.update(dict.fromkeys(batch, batch))
    return [batch for number, batch in batch_of.items() if number == min(batch)]


def _latest_and_moves(books: Receivables) -> Iterator[int]:
    """Yield each customer's latest documents, and those on both sides of a change of name.

    The names decide where a new tenant's account begins.
    """
    latest = defaultdict[str, int](int)
    for number, tenancy in books.accounts.items():
        latest[tenancy] = max(latest[tenancy], number)
    yield from latest.values()
    for heads in books.originals.values():
        yield heads[-1].number
        for before, after in pairwise(heads):
            if before.customer.name != after.customer.name:
                yield from (before.number, after.number)


def _is_paid(case: Sequence[Claim]) -> bool:
    for claim in case:
        is_answered = all(order.end_to_end_id in claim.answered for order in claim.orders)
        is_shown = is_answered or (claim.vouched_cents and not claim.paying_out_cents)
        has_effects = claim.waived or (claim.head.balance and claim.head.balance.fixed_set_offs)
        if claim.paid_cents != claim.head.payment.due_cents or has_effects or not is_shown:
            return False
    return not unbacked_cents(case)


def _is_posted(debt: Debt) -> bool:
    return not debt.is_due and debt.tally.counted_nano == debt.whole_nano


def _of(debt: Debt) -> list[int]:
    return [claim.head.number for claim in debt.claims]
