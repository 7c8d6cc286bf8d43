"""The monthly collection: record bank payments and payouts on the ledger, each exactly once."""

import asyncio
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from operator import attrgetter
from typing import TypeVar

from chaincode.accounts import keys
from chaincode.accounts.errors import InsufficientFunds
from chaincode.accounts.records import (
    Account,
    AccountOwners,
    Accounts,
    Amount,
    Party,
    PaymentRef,
    PaymentRefs,
    Payments,
    Reference,
)
from chaincode.api import AlreadyExists, NotFound, Record
from chaincode.api.errors import UnknownFunction
from chaincode.api.records import PartyId, PositiveAmountNano, decode
from market.billing.invoicing.issued import IssuedInvoice
from market.endpoint import LedgerClient
from network.client import AsyncClient, Refused, whole

T = TypeVar("T")

PAGE_PAYMENTS = PAGE_ACCOUNTS = 1_000
AT_ONCE = 8
PAYOUTS_AT_ONCE = 32


class Collection(Record, frozen=True, kw_only=True):
    """A snapshot of the amounts to collect from homes; the reference identifies it on the ledger."""

    reference: Reference
    owed_nano: dict[PartyId, PositiveAmountNano]


async def record_received(client: LedgerClient, collected: Collection) -> list[str]:
    """Credit collected amounts to the homes' ledger accounts; return the homes that were newly credited.

    Debts incurred since are not touched. Running this again credits nothing twice.
    """
    return [
        home
        for home, amount_nano in collected.owed_nano.items()
        if await _count_once(client, "accounts:mint", home, amount_nano, collected.reference)
    ]


async def even_out(client: LedgerClient, account: Account, reference: str) -> None:
    """Book a payment or a payout that brings a ledger account to zero."""
    if account.balance_nano < 0:
        await _count_once(client, "accounts:mint", account.party_id, -account.balance_nano, reference)
    elif account.own_nano:
        await _count_once(client, "accounts:burn", account.party_id, account.own_nano, reference)


async def take_out(
    client: LedgerClient, invoices: Iterable[IssuedInvoice], *, from_credit: Container[int] = ()
) -> list[IssuedInvoice]:
    """Debit each payout from its home's ledger account exactly once; return the invoices that succeeded.

    Do this before the bank pays, so that no home spends the money meanwhile.

    Parameters
    ----------
    from_credit : the numbers of those that may use a home's credit, as they stand against unpaid invoices
    """
    invoices = list(invoices)
    paid = set[int]()
    to_pay = [each for each in invoices if each.payment.ledger_nano < 0]
    for some in in_batches(to_pay, attrgetter("party_id"), PAYOUTS_AT_ONCE):
        payouts = (_take_out_one(client, each, may_use_credit=each.number in from_credit) for each in some)
        # All are awaited before an error is raised, so that none outlives the caller's lock.
        outcomes = await asyncio.gather(*payouts, return_exceptions=True)
        for invoice, outcome in zip(some, outcomes, strict=True):
            if isinstance(outcome, BaseException):
                raise outcome
            if outcome:
                paid.add(invoice.number)
    return [each for each in invoices if each.payment.ledger_nano >= 0 or each.number in paid]


def in_batches(items: Iterable[T], party_of: Callable[[T], str], size: int) -> Iterator[list[T]]:
    """Yield postings that can be sent together.

    Those of one account stay in order, in separate batches, because each may depend on the balance.
    """
    batch = dict[str, T]()
    for item in items:
        if party_of(item) in batch or len(batch) == size:
            yield list(batch.values())
            batch = {}
        batch[party_of(item)] = item
    yield list(batch.values())


async def _take_out_one(client: LedgerClient, invoice: IssuedInvoice, *, may_use_credit: bool) -> bool:
    """Debit a payout; return whether the ledger has it now."""
    amount_nano = -invoice.payment.ledger_nano
    try:
        await _count_once(client, "accounts:burn", invoice.party_id, amount_nano, invoice.reference)
    except Refused as refusal:
        if refusal.code == NotFound.code:  # a restored ledger lacks the account until the home is billed
            return False
        if refusal.code != InsufficientFunds.code:
            raise
        # `burn` checks the balance first, so it may refuse a payout that it made before a crash.
        if await find_payments(client, [PaymentRef(party_id=invoice.party_id, reference=invoice.reference)]):
            return True
        return may_use_credit and await _take_from_credit(client, invoice)
    return True


async def _take_from_credit(client: LedgerClient, invoice: IssuedInvoice) -> bool:
    """Debit a payout from a home's credit; return False if it is used up, or under rules version 1."""
    amount_nano = -invoice.payment.ledger_nano
    try:
        await _count_once(client, "accounts:take_back", invoice.party_id, amount_nano, invoice.reference)
    except Refused as refusal:
        if refusal.code not in {InsufficientFunds.code, UnknownFunction.code}:
            raise
        return False
    return True


async def find_payments(client: LedgerClient, asked: Sequence[PaymentRef]) -> list[Amount]:
    """Return the given payments that the ledger has recorded; as their parties' settlement agent."""
    found: list[Amount] = []
    try:
        for start in range(0, len(asked), PAGE_PAYMENTS):
            page = PaymentRefs(payments=list(asked[start : start + PAGE_PAYMENTS]))
            found += (await client.evaluate("accounts:find_payments", page, whole(Payments))).payments
    except Refused as refusal:
        if refusal.code != UnknownFunction.code or not isinstance(client, AsyncClient):
            raise
        # Rules 1 lack the query. A proof tells the same, one key at a time and a block later.
        proof = await client.prove_state(("accounts", keys.payment(e.party_id, e.reference)) for e in asked)
        return [decode(each.value.encode(), Amount) for each in proof.values]
    return found


async def read_accounts(client: LedgerClient, homes: Iterable[str]) -> dict[str, Account]:
    """Return the homes' ledger accounts; the client must be their settlement agent or an auditor."""
    return {
        home: await client.evaluate("accounts:statement", Party(party_id=home), whole(Account))
        for home in homes
    }


async def find_accounts(client: LedgerClient, parties: Sequence[str]) -> dict[str, Account]:
    """Return the accounts of those parties that have one; as their settlement agent."""
    found: list[Account] = []
    try:
        for start in range(0, len(parties), PAGE_ACCOUNTS):
            page = AccountOwners(party_ids=list(parties[start : start + PAGE_ACCOUNTS]))
            found += (await client.evaluate("accounts:find_accounts", page, whole(Accounts))).accounts
    except Refused as refusal:
        if refusal.code != UnknownFunction.code:
            raise
        for start in range(0, len(parties), AT_ONCE):  # rules 7 and earlier show one account at a time
            some = (_find_account(client, each) for each in parties[start : start + AT_ONCE])
            found += filter(None, await asyncio.gather(*some))
    return {each.party_id: each for each in found}


async def _find_account(client: LedgerClient, party_id: str) -> Account | None:
    try:
        return await client.evaluate("accounts:statement", Party(party_id=party_id), whole(Account))
    except Refused as refusal:
        if refusal.code != NotFound.code:
            raise
        return None


async def _count_once(
    client: LedgerClient, function: str, home: str, amount_nano: int, reference: str
) -> bool:
    """Record a payment on the ledger; return False if it is there already."""
    payment = Amount(party_id=home, amount_nano=amount_nano, reference=reference)
    try:
        await client.submit(function, payment, Account)
    except Refused as refusal:
        if refusal.code != AlreadyExists.code:
            raise
        return False
    return True
