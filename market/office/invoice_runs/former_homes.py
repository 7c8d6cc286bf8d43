"""Compare the ledger accounts of homes that have left with their invoices.

No later invoice will settle such an account. A deposit would stay in it for ever. So would a debt for VAT and
charges, if the home has spent the earnings that should have covered them.
"""

import asyncio
from collections.abc import Container, Iterator, Mapping, Sequence, Set
from datetime import date, timedelta
from typing import Final, NamedTuple

from chaincode.accounts.records import Account
from market.billing.bank.items import Receivables
from market.billing.bank.next_files import unbanked
from market.billing.bank.open_books import open_books
from market.billing.bank.posting import uncounted
from market.billing.customers import Customers
from market.billing.invoicing.home_documents import numbers_of
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.months import months_later
from market.billing.invoicing.numbering import Gap, read_gap
from market.billing.invoicing.payment import InvoicePayment
from market.office.invoice_runs.months import InvoiceRunContext, read_known_accounts
from market.office.invoice_runs.report import Pending, RunReport
from market.office.invoice_runs.uneven_accounts import evening_reference, find_uneven
from market.storage.folder import Town
from market.tariffs.invoice_lines import to_cents
from market.units import money_figure
from wattloom.messages import Message, Text, join_messages

ROUNDING_CENTS: Final = 2
"""The difference that may remain in an account because corrections below one cent get no document."""


class _Leftover(NamedTuple):
    """The credit that a home's invoices show, and its ledger balance after VAT and charges."""

    credited_cents: int
    held_cents: int


async def report_former_homes(
    office: InvoiceRunContext,
    customers: Customers,
    sent: Mapping[str, Sequence[IssuedInvoice]],
    accounts: Mapping[str, Account],
    run: RunReport,
    *,
    unsettled: Set[str],
) -> None:
    """Add to a run's report the earnings still owed to former homes, and warn of their unsettled accounts.

    It also warns if any home's earnings are withheld in an account that a restore may have left unbalanced.

    Parameters
    ----------
    sent : by home, its invoices, the run's new ones included
    accounts : of the homes that are not erased, before the run
    unsettled : the homes with bills whose money has not moved, or which a restored ledger lacks
    """
    town = office.town
    known = {each.home: each.until for each in office.records.households()}
    known |= {home: each.until or known.get(home) for home, each in customers.homes.items()}
    end = months_later(run.through, 1)
    left = {home: until for home, until in known.items() if until and until < end}
    erased = town.erased_homes() - known.keys()
    accounts = {**accounts, **await read_known_accounts(office, sorted(erased))}
    last = {home: invoices[-1].payment for home, invoices in sent.items() if invoices}
    credited = {home: max(last[home].credit_cents, 0) for home in left if home in last}

    finished = {*left, *erased} - unsettled - _still_invoiced(office, run, since=end)
    differing = _differing_accounts(town, finished, accounts, last, credited)
    withheld = _withheld_earnings(town, left, accounts, last)
    if differing or withheld:
        credited |= await _warn_of_accounts(office, run, differing, withheld)
    for home, cents in sorted(credited.items()):
        if cents:
            run.unpaid.append(Pending(home=home, month=left[home].replace(day=1), cents=-cents))


def _still_invoiced(office: InvoiceRunContext, run: RunReport, *, since: date) -> set[str]:
    """Return the homes that get a document in this run or in a later one."""
    homes = {each.home for each in run.invoices}
    homes |= {each.home for each in run.held}
    homes |= {each.home for each in run.small}
    # If a move was entered late, the next run still invoices the home's later trades.
    for days in range((office.today - since).days + 1):
        slots = office.town.settings.slots_of(since + timedelta(days=days))
        homes |= office.records.billed_homes(slots.start)
    return homes


def _differing_accounts(
    town: Town,
    homes: Set[str],
    accounts: Mapping[str, Account],
    last: Mapping[str, InvoicePayment],
    credited: Mapping[str, int],
) -> dict[str, _Leftover]:
    """Return those of the homes whose ledger balance is not the credit that their last invoice shows."""
    differing = {}
    for home in sorted(homes):
        account = accounts.get(town.party(home))
        if account is None:
            continue
        set_off_cents = last[home].set_off_cents if home in last else 0
        leftover = _Leftover(credited.get(home, 0), to_cents(account.balance_nano) - set_off_cents)
        if abs(leftover.held_cents - leftover.credited_cents) > ROUNDING_CENTS:
            differing[home] = leftover
    return differing


def _withheld_earnings(
    town: Town, left: Container[str], accounts: Mapping[str, Account], last: Mapping[str, InvoicePayment]
) -> dict[str, int]:
    """Return the credits of present homes whose accounts lack that money, in cents."""
    withheld = {}
    for home, payment in last.items():
        if home in left or payment.credit_cents <= ROUNDING_CENTS:
            continue
        account = accounts.get(town.party(home))
        if account is not None and account.balance_nano < payment.left_nano:
            withheld[home] = payment.credit_cents
    return withheld


async def _warn_of_accounts(
    office: InvoiceRunContext, run: RunReport, differing: Mapping[str, _Leftover], withheld: Mapping[str, int]
) -> dict[str, int]:
    """Add warnings to a run's report, and return the credits that the settled accounts can pay, in cents."""
    numbers = await asyncio.to_thread(numbers_of, office.town.invoices, {*differing, *withheld})
    books = await asyncio.to_thread(open_books, office.town.invoices, including=numbers)
    gap = read_gap(office.town.invoices)
    settled = differing.keys() - _with_open_payments(books, gap)
    uneven = await find_uneven(office, gap, books, {*settled, *withheld})
    for home in sorted(uneven):
        run.add_warning(_doubt(home, differing.get(home), withheld.get(home, 0), gap))
        run.uneven_accounts.append(home)
    payable = {}
    for home in sorted(settled - uneven):
        leftover = differing[home]
        payable[home] = min(leftover.credited_cents, max(leftover.held_cents, 0))
        for warning in _warnings(home, leftover, books):
            run.add_warning(warning)
            run.uneven_accounts.append(home)
    return payable


def _with_open_payments(books: Receivables, gap: Gap) -> set[str]:
    """Return the homes whose ledger account is still waiting for a payment to be booked."""
    numbers = {number for number, each in books.claims.items() if each.open_cents or each.collecting_cents}
    numbers.update(uncounted(books), gap.unbooked, (each.number for each in unbanked(books.folder)))
    return {books.heads[each].home for each in numbers if each in books.heads}


def _doubt(home: str, leftover: _Leftover | None, withheld_cents: int, gap: Gap) -> Message:
    if leftover is None:
        fact = Message(
            "%(amount)s of its earnings stay in its account, which lacks the money",
            amount=money_figure(withheld_cents),
        )
    elif (cents := leftover.held_cents - leftover.credited_cents) > 0:
        fact = Message("has left, and its account has %(amount)s", amount=money_figure(cents))
    else:
        fact = Message("has left, and its account lacks %(amount)s", amount=money_figure(-cents))
    return Message(
        "%(home)s: %(fact)s; invoices from before a restore, or your own, may have settled that; "
        "compare with them before you ask or pay; even the account out with `wattloom market "
        "deposit --reference %(reference)s`",
        home=home,
        fact=fact,
        reference=evening_reference(gap),
    )


def _warnings(home: str, leftover: _Leftover, books: Receivables) -> Iterator[Text]:
    if (own_cents := leftover.held_cents - leftover.credited_cents) > 0:
        written_off = sum(each.written_off_cents for each in books.claims.values() if each.head.home == home)
        kept = Message(
            "%(home)s: has left, and its account has %(amount)s that no invoice pays out",
            home=home,
            amount=money_figure(own_cents),
        )
        unpaid = Message(
            "it has not paid %(amount)s that you have written off", amount=money_figure(written_off)
        )
        advice = Message("pay it back with `wattloom market deposit --pay-back`")
        yield join_messages([kept, unpaid if written_off else "", advice])
    elif (lacking_cents := -leftover.held_cents) > ROUNDING_CENTS:
        yield Message(
            "%(home)s: has left, and its account lacks %(amount)s that no invoice asks for; ask for a "
            "transfer, and book it with `wattloom market deposit`",
            home=home,
            amount=money_figure(lacking_cents),
        )
