"""The clerk's work with payment files for the bank: list them, add waiting payments, and renew a file."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from datetime import date
from typing import Final, TypeVar

import msgspec

from market.billing.bank import blocking_returns, posting, renewing, waiting_payments
from market.billing.bank.account_terms import follow_setting
from market.billing.bank.handing_in import note_handed_in
from market.billing.bank.next_files import MARKED, HeldPayment, PaymentPlan, preview, unbanked
from market.billing.bank.open_books import open_books
from market.billing.bank.pain import Instruction
from market.billing.bank.renewing import BankFile
from market.billing.invoicing.numbering import note_written, read_gap, require_resumed, writing
from market.endpoint import Endpoint, LedgerClient
from market.office.approval_requests.payout_requests import write_guarded
from market.office.cells import Say
from market.office.changes.change_log import log_bank_work
from market.office.current_day import market_today
from market.office.customers.lookup import customers_of, payout_limit_of
from market.storage.folder import Town
from market.storage.records import Records
from network.client import AsyncClient

T = TypeVar("T")

TIMEOUT_S: Final = 5.0
"""Timeout for the ledger, and for the lock on the invoices, s."""


class ReadyPayment(msgspec.Struct, frozen=True, kw_only=True):
    """The debit of an invoice, or with negative cents its payout."""

    number: int
    home: str
    cents: int
    day: date


class WaitingPayment(msgspec.Struct, frozen=True, kw_only=True):
    """A payment that is in no bank file; `faults` pairs each bad field with its problem and remedy."""

    number: int
    home: str
    cents: int
    faults: list[tuple[str, str]]


class BankFilesState(msgspec.Struct, frozen=True, kw_only=True):
    """The files for the bank, the latest first, and the payments that are not in any file yet.

    Fields
    ------
    ready : the payments that will go into the next files, as far as the homes' accounts cover the payouts
    is_held : whether files are on hold after a restore, until `resume-invoices` is run
    """

    today: date
    files: list[BankFile]
    ready: list[ReadyPayment]
    waiting: list[WaitingPayment]
    is_held: bool = False


class Renewed(msgspec.Struct, frozen=True, kw_only=True):
    """A bank file renewed with new dates; invoices that are paid, or in a later file, are `left_out`."""

    name: str
    is_written: bool
    payments: list[ReadyPayment]
    waiting: list[WaitingPayment]
    left_out: list[int]


def plan_payments(town: Town, records: Records, today: date) -> PaymentPlan:
    """Return the plan for the payments that are in no bank file; raise `BillingError`."""
    folder = town.invoices
    if not unbanked(folder):
        return PaymentPlan()
    return preview(folder, today=today, customers=customers_of(town, records), guard=payout_limit_of(town))


def state_of(town: Town, records: Records, today: date, *, say: Say = str) -> BankFilesState:
    """List the bank files, and the payments that are in none, without the ledger; raise `BillingError`."""
    folder = town.invoices
    plan = plan_payments(town, records, today)
    return BankFilesState(
        today=today,
        files=renewing.list_files(folder, today=today),
        ready=_payments(plan.ready),
        waiting=_waiting(plan.waiting, say),
        is_held=read_gap(folder).held_since_s is not None,
    )


async def write_ready(
    town: Town, records: Records, client: LedgerClient, today: date, *, by: str = ""
) -> list[str]:
    """Write the payments that are ready into new bank files, and return the files' names.

    `client` acts as the bank officer. In this and the following functions, `by` is the clerk's portal
    account, which is recorded in the change log. It is empty for a command.

    Raises
    ------
    BillingError, ClientError : a restore holds the invoices, another writer is at work, or the ledger is down
    """
    folder = town.invoices
    customers = customers_of(town, records)
    with writing(folder, patience_s=TIMEOUT_S):
        require_resumed(folder)
        follow_setting(folder, set_off=town.settings.accounts.set_off)
        written, _ = await write_guarded(town, records, client, today, customers)
        note_written(folder)
    if names := [each.name for each in written if each.suffix == ".xml"]:
        log_bank_work(records, by, "write", bank_file=", ".join(names))
    return names


def release(town: Town, numbers: Iterable[int], *, by: str = "") -> None:
    """Release payments held because of a restore, a return or `mark-paid`. May raise `BillingError`."""
    folder = town.invoices
    chosen = set(numbers)
    with writing(folder, patience_s=TIMEOUT_S), town.records() as records:
        require_resumed(folder)
        held = state_of(town, records, market_today(town, records)).waiting
        fields = {*blocking_returns.FIELDS, MARKED.field}
        returned = {each.number for each in held if any(field in fields for field, _ in each.faults)}
        waiting_payments.release(folder, chosen, returned=returned)
        log_bank_work(records, by, "release", sorted(chosen))


def hand_in(town: Town, records: Records, names: Iterable[str], today: date, *, by: str = "") -> None:
    """Note that the bank has got some files. Raises `BillingError` for a name that no file has."""
    folder = town.invoices
    chosen = sorted(set(names))
    with writing(folder, patience_s=TIMEOUT_S):
        known = {each.name for each in renewing.list_files(folder, today=today, with_notices=False)}
        if unknown := [name for name in chosen if name not in known]:
            raise renewing.no_such_file(unknown[0])
        note_handed_in(folder, chosen)
    log_bank_work(records, by, "hand-in", bank_file=", ".join(chosen))


async def renew(
    town: Town,
    records: Records,
    client: LedgerClient,
    name: str,
    today: date,
    *,
    write: bool,
    by: str = "",
    say: Say = str,
) -> Renewed:
    """Preview or rewrite a bank file that was never sent, with new dates; raises as `write_ready`."""
    folder = town.invoices
    customers = customers_of(town, records)
    with writing(folder, patience_s=TIMEOUT_S):
        require_resumed(folder)
        if write:  # `wattloom bill received` tells the ledger alone that the bank has collected
            await posting.learn(open_books(folder), client, today)
        limit = payout_limit_of(town)
        renewal = renewing.plan_renewal(folder, name, today=today, customers=customers, guard=limit)
        if write:
            withdrawn = []
            if name.startswith(("payouts", "refund")):
                withdrawn = [*renewal.left_out, *(held.invoice.number for held in renewal.waiting)]
            renewing.renew(folder, renewal, limit)
            log_bank_work(records, by, "renew", withdrawn, bank_file=name)
    return Renewed(
        name=name,
        is_written=write,
        payments=_payments(renewal.ready),
        waiting=_waiting(renewal.waiting, say),
        left_out=renewal.left_out,
    )


def as_bank(town: Town, endpoint: Endpoint, act: Callable[[LedgerClient], Awaitable[T]]) -> T:
    """Run a ledger call as the settlement agent, for a command or a page. May raise `ClientError`."""
    town.clock_guard().require()

    async def run() -> T:
        async with AsyncClient(
            endpoint.addresses,
            ca_certificate=endpoint.ca_certificate,
            identity=town.member("bank"),
            patience_s=TIMEOUT_S,
            clock=endpoint.clock,
        ) as client:
            return await act(client)

    return asyncio.run(run())


def _payments(ready: Iterable[Instruction]) -> list[ReadyPayment]:
    return [
        ReadyPayment(number=each.invoice.number, home=each.invoice.home, cents=each.cents, day=each.day)
        for each in ready
    ]


def _waiting(found: Iterable[HeldPayment], say: Say) -> list[WaitingPayment]:
    return [
        WaitingPayment(
            number=each.number,
            home=each.home,
            cents=cents or each.pay_cents,
            faults=[(field, say(what)) for field, what in faults],
        )
        for each, faults, cents in found
    ]
