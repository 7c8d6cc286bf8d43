"""Write a market's bank files, and ask a second person for the payouts that exceed the limit."""

import asyncio
from collections import defaultdict
from datetime import date

from market.billing.bank.files import BankFiles, write_bank_files
from market.billing.bank.pain import Instruction
from market.billing.bank.payout_register import read_register
from market.billing.bank.planning import preview
from market.billing.customers import Customers
from market.endpoint import LedgerClient
from market.office.approval_actions import Payouts, payouts_preview
from market.office.approval_requests import close_request, store_request, waiting_requests
from market.office.change_log import SERVICE
from market.office.customers import customers_of
from market.office.payout_limit import PayoutLimit, payout_of
from market.town.folder import Town
from market.town.records import Records


async def write_guarded(
    town: Town, records: Records, client: LedgerClient, today: date, customers: Customers
) -> BankFiles:
    """Call `write_bank_files` under the market's limit. The caller holds the lock of the invoices."""
    limit = PayoutLimit(town, records)
    written = await write_bank_files(town.invoices, client, today=today, customers=customers, guard=limit)
    if town.settings.accounts.approval_above is not None:
        await asyncio.to_thread(_update_requests, limit, today)
    return written


def held_payouts(limit: PayoutLimit, today: date) -> list[Instruction]:
    """Return the payouts that lack nothing but a second person."""
    customers = customers_of(limit.town, limit.records)
    return preview(limit.town.invoices, today=today, customers=customers, guard=limit).unapproved


def _update_requests(limit: PayoutLimit, today: date) -> None:
    """Ask for all held payouts in one request, and end the requests that are out of date.

    After a rejection, each IBAN gets a request of its own, so that one wrong amount does not block the rest.
    """
    rejected = read_register(limit.town.invoices).rejected
    groups = defaultdict[str, list[Instruction]](list)
    for payment in held_payouts(limit, today):
        groups[payout_of(payment).iban if payment.invoice.number in rejected else ""].append(payment)
    current = set()
    for payments in groups.values():
        action = Payouts(invoices=[payment.invoice.number for payment in payments])
        current.add(store_request(limit.records, SERVICE, action, payouts_preview(limit, payments)))
    for request in waiting_requests(limit.records):
        if isinstance(request.action, Payouts) and request.number not in current:
            close_request(limit.records, SERVICE, request, "outdated")
