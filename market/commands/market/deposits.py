"""Deposits: a family's own money in its account on the ledger, which no invoice uses or pays out."""

import re

from chaincode.accounts.records import Account, Amount, Party, PaymentRef
from chaincode.api import NotFound
from market.billing.bank.collection import find_payments
from market.billing.bank.open_books import open_books
from market.billing.bank.reserves import reservations_of
from market.endpoint import LedgerClient
from market.office.bank.bank_files import as_bank
from market.office.bank.deposits import PAID_BACK, PAID_IN
from market.office.changes.change_log import command_user, log_action
from market.storage import ledger
from market.storage.folder import Town
from market.storage.records.change_log import ChangeSubject
from market.tariffs.invoice_lines import NANO_PER_CENT, to_cents
from market.units import money
from network.client import Refused
from wattloom.errors import WattloomError


class DepositRefused(WattloomError):
    """A deposit cannot be booked; nothing has changed."""


def book_deposit(
    town: Town, home: str, cents: int, reference: str, *, save: bool, pays_back: bool = False
) -> int:
    """Book a bank transfer into a home's account, and return the new balance in cents.

    Each reference can be booked only once. With `pays_back`, the money is transferred from the account to the
    family instead. The home may already have been erased.

    Raises
    ------
    DepositRefused, ClientError
    """
    with town.records() as records:
        if records.household(home) is None and home not in town.erased_homes():
            raise DepositRefused(f"{home[:64]}: is no home of this market; check its name")
    if cents <= 0:
        raise DepositRefused("amount: must be above zero")
    if not re.fullmatch("[0-9a-z-]{1,56}", reference):
        raise DepositRefused("--reference: write 1 to 56 lower-case letters, digits and hyphens")
    payment = PaymentRef(
        party_id=town.party(home), reference=f"{PAID_BACK if pays_back else PAID_IN}-{reference}"
    )
    change_cents = -cents if pays_back else cents
    reserved = reservations_of(open_books(town.invoices)) if pays_back else []
    reserved_nano = sum(each.amount_nano for each in reserved if each.party_id == payment.party_id)

    async def book(client: LedgerClient) -> int:
        for known in await find_payments(client, [payment]):
            amount = money(to_cents(known.amount_nano))
            raise DepositRefused(f"--reference {reference}: is booked for {home} already, with {amount}")
        party_id, amount_nano = payment.party_id, cents * NANO_PER_CENT
        try:
            before = await client.evaluate("accounts:statement", Party(party_id=party_id), Account)
        except Refused as refusal:
            if refusal.code != NotFound.code:
                raise
            raise DepositRefused(
                f"{home}: has no account on the ledger yet; book it once the home takes part"
            ) from None
        if pays_back and amount_nano > (spare_nano := max(before.own_nano - reserved_nano, 0)):
            free = f"{money(spare_nano // NANO_PER_CENT)} of its own free"
            if reserved_nano:
                free += f", beside {money(to_cents(reserved_nano))} that its invoices count on"
            raise DepositRefused(f"amount: {home} has only {free}; pay back that at most")
        if save:
            paid = Amount(party_id=party_id, amount_nano=amount_nano, reference=payment.reference)
            await client.submit("accounts:burn" if pays_back else "accounts:mint", paid, Account)
        return to_cents(before.balance_nano) + change_cents

    if save:
        town.require_log()
    balance_cents = as_bank(town, ledger.endpoint_of(town), book)
    if save:
        with town.records() as records:
            texts = {"amount": money(change_cents), "transfer": reference}
            log_action(records, command_user(), ChangeSubject.DEPOSIT, home, {}, texts)
    return balance_cents
