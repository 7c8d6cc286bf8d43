"""Set-off: which credits of a customer pay which of the customer's debts.

Set-offs are computed from the current documents, bank files and journal, so a late payment or a returned
debit can change them. A new document cannot, because it fixes those that it would displace. The rules are
described in docs/reference/market/customer-accounts.md.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from market.billing.bank.claims import Claim

Case = Sequence[Claim]
"""An invoice and the documents that correct or settle it, sorted by number."""


def set_off(
    cases: Sequence[Case], *, across_until: int | None, carried: Iterable[tuple[str, int]] = ()
) -> None:
    """Compute the set-offs and write-offs of one account, and store them in its claims.

    Parameters
    ----------
    across_until : the highest invoice number that takes part in set-offs between cases, or None for no limit
    carried : the party and `carried_cents` of settled documents that are not among the cases
    """
    claims = [each for case in cases for each in case]
    kept: Counter[str] = Counter()
    for party_id, cents in carried:
        kept[party_id] -= cents
    for own_claim in claims:
        own_claim.set_off_cents = own_claim.from_kept_cents = own_claim.written_off_cents = 0
        kept[own_claim.head.party_id] -= own_claim.head.payment.carried_cents
    _keep_fixed(claims)
    for claim in claims:
        claim.across_cents = claim.set_off_cents
    for case in cases:
        kept[case[0].head.party_id] -= _within(case, kept[case[0].head.party_id])
    chosen = [each for each in claims if across_until is None or each.head.number <= across_until]
    if any(claim.head.statement for claim in claims):
        chosen = []  # two utilities would not set off alike, and each books only the money that it gets
    before = [claim.set_off_cents for claim in chosen]
    _across(sorted((each for each in chosen if each.open_cents), key=lambda each: each.head.number))
    for claim, cents in zip(chosen, before, strict=True):
        claim.across_cents += claim.set_off_cents - cents
    for case in cases:
        _note_debits(case)


def fixed_set_offs(claims: Iterable[Claim]) -> dict[str, int]:
    """Return the set-offs that an account's documents have fixed, by number; later documents prevail."""
    fixed: dict[str, int] = {}
    for claim in sorted(claims, key=lambda claim: claim.head.number):
        if claim.head.balance:
            fixed |= claim.head.balance.fixed_set_offs
    return fixed


def _keep_fixed(claims: Sequence[Claim]) -> None:
    """Apply the fixed set-offs, as far as their debts and credits still exist."""
    fixed = fixed_set_offs(claims)
    debts = []
    creditors = []
    for claim in sorted(claims, key=lambda claim: claim.head.number):
        cents = fixed.get(str(claim.head.number), 0)
        if cents > 0:
            debts.append((claim, min(cents, claim.open_cents - claim.collecting_cents)))
        elif cents < 0:
            creditors.append((claim, min(-cents, -claim.open_cents)))
    _pair(debts, creditors)


def _kept_of(case: Case) -> int:
    """Return the amount that a case's credit notes have left in the home's account on the ledger.

    From format 4 on, a credit note leaves only money that the home has paid. The home may transfer that money
    elsewhere, so it counts as paid out.
    """
    notes = (each.head for each in case if each.head.corrects is not None and each.head.format < 4)
    return max(-sum(each.payment.carried_cents for each in notes), 0)


def _shares(cents: int, limits: Iterable[int]) -> Iterator[int]:
    """Divide an amount by filling each limit in order. A negative limit gets a share of 0."""
    for limit in limits:
        yield (share := max(min(cents, limit), 0))
        cents -= share


def _within(case: Case, kept_cents: int) -> int:
    """Set a case's credits off against its debts, and return how much of the home's kept credit is used.

    A direct debit that has not appeared in a statement does not count as a payment yet, so a credit note
    for that invoice is not paid out. Such a debt is set off last, because the bank collects it anyway.
    """
    if len(case) > 1:
        _pair(_not_in_files(case), _credits(case))
        _pair([(each, each.open_cents) for each in case], _credits(case))
    taken = list(_shares(min(_kept_of(case), kept_cents), [each.open_cents for each in case]))
    is_marked = any(each.by_hand_cents > 0 for each in case)
    for each, cents in zip(case, taken, strict=True):
        each.set_off_cents += cents
        each.from_kept_cents = cents
        each.written_off_cents = max(min(each.waived_cents, each.open_cents), 0)
        each.rests_on_mark = is_marked
    return sum(taken)


def _note_debits(case: Case) -> None:
    """Note which set-offs only wait for a direct debit, which the bank collects in full."""
    for claim in case:
        claim.after_debit_cents = max(claim.collecting_cents - max(claim.open_cents, 0), 0)
    waiting_cents = sum(claim.after_debit_cents for claim in case)
    # Older credits pay the other debts first, so it is the newest credits that wait.
    newest_first = case[::-1]
    used_cents = [-claim.set_off_cents for claim in newest_first]
    for claim, cents in zip(newest_first, _shares(waiting_cents, used_cents), strict=True):
        claim.after_debit_cents -= cents


def _across(claims: Sequence[Claim]) -> None:
    """Set the remaining credits off across cases, against debts that are not being collected."""
    _pair(
        _not_in_files(claims), _credits(claim for claim in claims if not claim.rests_on_mark), is_across=True
    )


def _not_in_files(claims: Sequence[Claim]) -> list[tuple[Claim, int]]:
    return [(each, each.open_cents - each.collecting_cents) for each in claims]


def _credits(claims: Iterable[Claim]) -> list[tuple[Claim, int]]:
    return [(claim, -claim.open_cents) for claim in claims]


def _pair(
    debts: Sequence[tuple[Claim, int]], creditors: Sequence[tuple[Claim, int]], *, is_across: bool = False
) -> None:
    """Set credits off against debts, the oldest first.

    Documents whose first bank order was reduced by a set-off come before all others, so that this set-off
    stays in place.

    A lost machine may have made the payments that a restore holds. So such a credit pays no later debt, and
    such a debt counts as being collected, which only the credits of its own case may pay.
    """
    debts = sorted(debts, key=lambda each: not each[0].is_ordered_in_part)
    creditors = sorted(creditors, key=lambda each: not each[0].is_ordered_in_part)
    owed = {claim.head.number: cents for claim, cents in debts if cents > 0}
    for credit, free_cents in creditors:
        if free_cents <= 0:
            continue
        payable = [
            debt
            for debt, cents in debts
            if cents > 0
            and not credit.is_held_against(debt)
            and not (is_across and debt.is_held_against(credit))
        ]
        limits = [owed[debt.head.number] for debt in payable]
        for debt, share in zip(payable, _shares(free_cents, limits), strict=True):
            owed[debt.head.number] -= share
            debt.set_off_cents += share
            credit.set_off_cents -= share
