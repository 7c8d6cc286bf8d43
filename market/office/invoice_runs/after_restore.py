"""Decide what an invoice run must leave out after a restore, so that it does not move money twice."""

from collections.abc import Container, Iterable, Iterator, Sequence
from datetime import date

from msgspec.structs import replace

from market.billing.customers import Customers
from market.billing.invoicing.invoice_terms import InvoiceTerms
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice
from market.billing.invoicing.issuer import Issuer
from market.billing.invoicing.numbering import Gap
from market.corrections.amounts.differences import standing_of
from market.office.approval_requests.guarded_actions import Credit
from market.office.approval_requests.store import close_request, waiting_requests
from market.office.changes.change_log import author_of
from market.office.invoice_runs.months import TownMonth
from market.storage.folder import Town
from market.storage.records import Records
from wattloom.messages import Message, Text


def in_lost_period(customers: Customers, terms: InvoiceTerms, month: date, gap: Gap) -> set[str]:
    """Return the homes whose invoice or instalment request for a month may have been lost in a restore."""
    homes = customers.homes.items()
    return {home for home, each in homes if gap.may_cover(terms.span(home, month, each.until)[0])}


def without_lost_earnings(issued: Sequence[IssuedInvoice], lost: int) -> list[IssuedInvoice]:
    """Return the invoices, with the kept earnings set to zero in those numbered below `lost`.

    The lost invoice may already have paid those earnings out.
    """
    return [
        replace(each, payment=replace(each.payment, left_nano=0, set_off_cents=0))
        if each.number < lost
        else each
        for each in issued
    ]


def lost_on_ledger(issuer: Issuer, found: TownMonth) -> set[str]:
    """Return the homes whose invoice includes days that the restored ledger lacks.

    A correction of such an invoice would take away the home's rebate for those days.
    """
    standings = ((home, standing_of(sent, found.month.first)) for home, sent in issuer.sent.items())
    return {
        home
        for home, before in standings
        if before
        and any(each.by_tariff_nano is None and each.day in found.never_opened for each in before.days)
    }


def of_lost_homes(town: Town, issued: Iterable[IssuedInvoice], homes: Container[str]) -> list[IssuedInvoice]:
    """Return the invoices of the homes that a restore has removed from the records.

    Erased homes are not included. They are recognised by their key folder, which erasure leaves in place.
    """
    return [each for each in issued if each.home not in homes and not (town.keys / each.home).exists()]


def end_credit_requests(records: Records, copied: Iterable[IssuedInvoice], *, has_lost: bool) -> list[int]:
    """Reject the requests for credits that a `copied` or lost document may have granted, and return them.

    The backup still has them as waiting, and a second approval would write a second credit note.
    """
    credited = {each.home for each in copied if each.kind is DocumentKind.CREDIT}
    ended = []
    for request in waiting_requests(records):
        if isinstance(request.action, Credit) and (has_lost or request.action.home in credited):
            close_request(records, author_of(""), request, "rejected")
            ended.append(request.number)
    return ended


def before_lost_moves(lost: Sequence[IssuedInvoice], records: Records, month: date) -> dict[str, list[Text]]:
    """Return the homes to hold back because a restore has lost a move, each with the remedy.

    These homes still have a meter that the `lost` invoices, up to `month`, bill to another home.
    """
    standing = {(each.home, each.month): each for each in lost if each.months}.values()
    billed = {
        use.meter: (each, use)
        for each in reversed(standing)
        if each.days and each.metered and each.months[0] <= month
        for use in each.metered.meters
    }
    found = dict[str, list[Text]]()
    for home, meter, since, until in _meters(records) if billed else ():
        if meter in billed:
            other, use = billed[meter]
            if (since or date.min) < use.end.date() and use.start.date() <= (until or date.max):
                found[home] = [
                    Message(
                        "invoice %(number)s bills its meter to %(home)s, whom the backup lacks; enter that "
                        "move again",
                        number=other.printed_number,
                        home=other.home,
                    )
                ]
    return found


def _meters(records: Records) -> Iterator[tuple[str, str, date | None, date | None]]:
    """Yield each home's meter and each member's metering points, with their first and last days."""
    for household in records.households():
        yield household.home, household.meter, household.since, household.until
    for home, points in records.points().items():
        yield from ((home, point.point, point.since, point.until) for point in points)
