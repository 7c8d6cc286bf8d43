"""Find the later documents that correct, replace or restate a document, so that pages can lead to them."""

from collections.abc import Sequence

from market.billing.bank.claims import Claim, InvoiceHead
from market.billing.bank.set_off import Case
from market.billing.invoicing.issued import DocumentKind


def note_successors(cases: Sequence[Case]) -> None:
    """Store the successors of one account's documents in their claims. The latest successor counts."""
    case_of = {claim.head.number: case for case in cases for claim in case}
    claims = {claim.head.number: claim for case in cases for claim in case}
    heads = [claim.head for claim in claims.values()]
    for head in sorted(heads, key=lambda each: each.number):
        for claim in _before(head, case_of[head.number]):
            _note(claim, head)
        if head.balance and head.balance.remainder:  # it may be the rest of another case
            for claim in _before(head, case_of.get(head.balance.remainder.number, ())):
                claim.restated_in = head.number
    for claim in claims.values():
        if claim.restated_in is not None:
            claims[claim.restated_in].rest_cents += claim.uncollected_cents


def _before(head: InvoiceHead, case: Case) -> list[Claim]:
    return [claim for claim in case if claim.head.number < head.number]


def _note(claim: Claim, later: InvoiceHead) -> None:
    own = claim.head
    first_number = own.corrects if own.kind == DocumentKind.REISSUE else own.number
    if not later.kind:
        # Each month's first number is its latest invoice; the others only carry small differences.
        latest = [numbers[0] for numbers in (later.billed_by or {}).values()]
        if first_number in (later.corrects, *latest):
            claim.corrected_by = later.number
    elif later.corrects == first_number and later.kind == DocumentKind.CANCELLATION:
        claim.replaced_by = later.number
    elif later.corrects == first_number and later.kind == DocumentKind.REISSUE:
        claim.replaced_by = later.number
        claim.restated_in = later.number
