"""A customer's year: the energy and amounts of each billed month, and the entries of the account.

Documents count by the date that they bear, as in the bookkeeping export.
"""

from collections.abc import Sequence
from datetime import date
from typing import NamedTuple

from msgspec.structs import replace

from market.billing.bank.account import DOCUMENT_ENTRIES, AccountEntry, statement_of_account
from market.billing.bank.items import Receivables
from market.billing.invoicing.issued import IssuedInvoice
from market.corrections.amounts.differences import InvoicedMonth, standing_of, whole_of


class BilledMonth(NamedTuple):
    """A month's energy and amounts with all corrections so far; income is negative, and includes its VAT."""

    first: date
    used_wh: int
    given_wh: int
    net_cents: int
    vat_cents: int
    income_cents: int
    has_other_meters: bool
    lacks_other_kwh: bool


class YearlyStatement(NamedTuple):
    """One account's year. `latest` is its newest document, and `printed` has each document's number."""

    year: int
    latest: IssuedInvoice
    months: list[BilledMonth]
    opening_cents: int
    entries: list[AccountEntry]
    printed: dict[int, str]

    @property
    def closing_cents(self) -> int:
        """The balance at the end of the year."""
        return self.opening_cents + sum(each.cents for each in self.entries)


def yearly_statement(
    books: Receivables, account: str, issued: Sequence[IssuedInvoice], year: int
) -> YearlyStatement | None:
    """Return an account's year from its ordered documents; None if nothing happened and nothing is open."""
    dates = {each.number: each.document_date for each in issued}
    entries = [
        replace(each, day=dates[each.invoices[0]]) if each.kind in DOCUMENT_ENTRIES else each
        for each in statement_of_account(books, account).entries
    ]
    opening_cents = sum(each.cents for each in entries if each.day.year < year)
    own = sorted((each for each in entries if each.day.year == year), key=lambda each: each.day)
    by_home = [[each for each in issued if each.home == home] for home in {each.home for each in issued}]
    firsts = sorted({month for each in issued for month in each.months if month.year == year})
    months = [
        _month(first, list(filter(None, (standing_of(it, first) for it in by_home)))) for first in firsts
    ]
    if not (own or months or opening_cents):
        return None
    return YearlyStatement(
        year, issued[-1], months, opening_cents, own, {each.number: each.printed_number for each in issued}
    )


def _month(first: date, standings: Sequence[InvoicedMonth]) -> BilledMonth:
    days = [day for each in standings for day in each.days]
    parts = [part for each in standings for part in (whole_of(each.latest), *each.carried)]
    shares = [share for standing in standings for share in standing.latest.shares_in(first)]
    with_others = [
        standing.latest for standing in standings if standing.latest.reconciliation.other_meters_nano
    ]
    return BilledMonth(
        first,
        used_wh=sum(each.from_neighbours_wh + each.from_utility_wh for each in days)
        + sum(share.drawn_wh for share in shares),
        given_wh=sum(each.to_neighbours_wh + each.to_utility_wh for each in days)
        + sum(share.fed_in_wh for share in shares),
        net_cents=sum(each.net_cents for each in parts),
        vat_cents=sum(each.vat_cents for each in parts),
        income_cents=sum(each.income_cents + each.income_vat_cents for each in parts),
        has_other_meters=bool(with_others),
        lacks_other_kwh=any(not invoice.other_meters for invoice in with_others),  # up to format 6
    )
