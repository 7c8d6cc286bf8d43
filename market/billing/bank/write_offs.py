"""Write-offs: debts that the utility gives up. A write-off is not a payment, so it is never refunded.

A later payment or credit note reduces a write-off. The books show the reduction on its own day, with its VAT.
"""

from collections.abc import Iterator
from datetime import date
from typing import NamedTuple

from market.billing.bank.items import Claim
from market.billing.bank.set_off import Case, set_off


class WriteOffChange(NamedTuple):
    """The change in an invoice's write-off on one day, and its VAT; negative for a reduction."""

    claim: Claim
    day: date
    cents: int
    vat_cents: int
    note: str


def changes_in(case: Case) -> Iterator[WriteOffChange]:
    """Yield the changes of a case's write-offs by day; they add up to what is written off now."""
    waived = [each for each in case if each.waived]
    if not waived:
        return
    days = {each.head.issued_on for each in case} | {day for each in waived for day, _ in each.waived}
    days |= {day for each in case for day, _ in _paid(each)}
    so_far = {each.head.number: 0 for each in waived}
    for day in sorted(days):
        then = {each.head.number: each for each in (case if day == max(days) else _as_of(case, day))}
        for claim in waived:
            number = claim.head.number
            before = so_far[number]
            now = then[number].written_off_cents if number in then else 0
            if now != before:
                note = "; ".join(each.note for on, each in claim.waived if on == day)
                yield WriteOffChange(claim, day, now - before, _vat(claim, now) - _vat(claim, before), note)
            so_far[number] = now


def _as_of(case: Case, day: date) -> Case:
    """Return a case as it stood at the end of a day."""
    then = [
        Claim(
            each.head,
            moved_cents=sum(cents for on, cents in _paid(each) if on <= day),
            waived=[(on, one) for on, one in each.waived if on <= day],
        )
        for each in case
        if each.head.issued_on <= day
    ]
    set_off([then] if then else [], across_until=0)
    return then


def _paid(claim: Claim) -> Iterator[tuple[date, int]]:
    """Yield (day, cents) for each payment of a claim; a payout is dated when it was ordered."""
    ordered = {each.end_to_end_id: each for each in claim.orders}
    for decision, movement in claim.booked:
        order = ordered.get(decision.order)
        is_payout = order is not None and order.cents < 0 and not decision.is_return
        yield order.ordered_on if order and is_payout else movement.day, decision.shares[claim.head.number]
    yield from ((ordered[each].day, ordered[each].cents) for each in claim.implied & ordered.keys())
    if claim.vouched_on:
        yield claim.vouched_on, claim.vouched_cents
    if claim.paying_out_cents:
        yield claim.orders[-1].ordered_on, claim.paying_out_cents


def _vat(claim: Claim, cents: int) -> int:
    """Return the VAT in a part of an invoice, rounded half up: its share of the invoice's charges."""
    totals = claim.head.invoice
    gross_cents = totals.net_cents + totals.vat_cents
    return (2 * cents * totals.vat_cents + gross_cents) // (2 * gross_cents) if gross_cents > 0 else 0
