"""Compare the ledger accounts of homes that have left with their documents.

No later invoice evens such an account out: a deposit would stay in it for ever, and so would a debt for VAT
and charges whose earnings the home has spent.
"""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from chaincode.accounts.records import Account
from market.billing.bank.items import Receivables
from market.billing.bank.planning import unbanked
from market.billing.bank.posting import uncounted
from market.billing.customers import Customers
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.months import months_later
from market.office.invoice_runs.months import Office, read_known_accounts
from market.office.invoice_runs.report import Pending, RunReport
from market.tariffs.invoice_lines import to_cents
from market.units import money

ROUNDING_CENTS: Final = 2
"""What corrections of less than a cent may leave in an account, because they get no document."""


class _Leftover(NamedTuple):
    """What a home's documents have kept for it, and what its account has after VAT and charges."""

    credited_cents: int
    held_cents: int


async def report_former_homes(
    office: Office,
    customers: Customers,
    sent: Mapping[str, Sequence[IssuedInvoice]],
    accounts: Mapping[str, Account],
    run: RunReport,
) -> None:
    """Add to a run the earnings that former homes still get, and warnings of other money in their accounts.

    Parameters
    ----------
    sent : by home, its invoices, the run's new ones included
    accounts : of the homes that are not erased, before the run
    """
    town, end = office.town, months_later(run.through, 1)
    known = {each.home: each.until for each in office.records.households()}
    known |= {home: each.until or known.get(home) for home, each in customers.homes.items()}
    left = {home: until for home, until in known.items() if until and until < end}
    erased = town.erased_homes() - known.keys()
    accounts = {**accounts, **await read_known_accounts(office, sorted(erased))}
    unfinished = {each.home for each in run.invoices} | {each.home for each in run.held}
    unfinished |= {each.home for each in run.small}
    last = {home: invoices[-1].payment for home, invoices in sent.items() if invoices}
    credited = {home: max(last[home].credit_cents, 0) for home in left if home in last}
    differing: dict[str, _Leftover] = {}
    for home in sorted({*left, *erased} - unfinished):
        if (account := accounts.get(town.party(home))) is not None:
            cents = to_cents(account.balance_nano) - (last[home].set_off_cents if home in last else 0)
            if abs(cents - credited.get(home, 0)) > ROUNDING_CENTS:
                differing[home] = _Leftover(credited.get(home, 0), cents)
    if differing:
        books = await asyncio.to_thread(Receivables, town.invoices)
        for home in sorted(differing.keys() - _with_open_payments(books)):
            credited[home] = min(differing[home].credited_cents, max(differing[home].held_cents, 0))
            run.warnings.extend(_warnings(home, differing[home], books))
    for home, cents in sorted(credited.items()):
        if cents:
            run.unpaid.append(Pending(home=home, month=left[home].replace(day=1), cents=-cents))


def _with_open_payments(books: Receivables) -> set[str]:
    """Return the homes whose account on the ledger a payment has yet to change."""
    numbers = {number for number, each in books.claims.items() if each.open_cents or each.collecting_cents}
    numbers.update(uncounted(books), (each.number for each in unbanked(books.folder)))
    return {books.heads[each].home for each in numbers if each in books.heads}


def _warnings(home: str, leftover: _Leftover, books: Receivables) -> Iterator[str]:
    if (own_cents := leftover.held_cents - leftover.credited_cents) > 0:
        written_off = sum(each.written_off_cents for each in books.claims.values() if each.head.home == home)
        yield (
            f"{home}: has left, and its account has {money(own_cents)} that no invoice pays out; "
            + (f"it has not paid {money(written_off)} that you have written off; " if written_off else "")
            + "pay it back with `wattloom market deposit --pay-back`"
        )
    elif (lacking_cents := -leftover.held_cents) > ROUNDING_CENTS:
        yield (
            f"{home}: has left, and its account lacks {money(lacking_cents)} that no invoice asks for; "
            "ask for a transfer, and book it with `wattloom market deposit`"
        )
