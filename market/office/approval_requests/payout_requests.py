"""Write a market's bank files, and ask for the approval of the payouts that exceed the limit."""

import asyncio
from collections import defaultdict
from datetime import date

from market.billing.bank.files import BankFiles, write_bank_files
from market.billing.bank.next_files import preview
from market.billing.bank.pain import Instruction
from market.billing.bank.payout_limit import payout_of, read_register
from market.billing.customers import Customers
from market.endpoint import LedgerClient
from market.office.approval_requests.guarded_actions import Payouts
from market.office.approval_requests.payout_evidence import payout_lines
from market.office.approval_requests.previews import Preview
from market.office.approval_requests.store import close_request, store_request, waiting_requests
from market.office.changes.change_log import SERVICE
from market.office.customers.lookup import customers_of, payout_limit_of
from market.storage.folder import Town
from market.storage.records import Records


async def write_guarded(
    town: Town, records: Records, client: LedgerClient, today: date, customers: Customers
) -> BankFiles:
    """Call `write_bank_files` under the market's limit. The caller holds the lock of the invoices."""
    limit = payout_limit_of(town)
    written = await write_bank_files(town.invoices, client, today=today, customers=customers, guard=limit)
    await asyncio.to_thread(_update_requests, town, records, today)
    return written


def held_payouts(town: Town, records: Records, today: date) -> list[Instruction]:
    """Return the payouts that lack nothing but their approval."""
    limit = payout_limit_of(town)
    if limit is None:
        return []
    return preview(town.invoices, today=today, customers=customers_of(town, records), guard=limit).unapproved


def _update_requests(town: Town, records: Records, today: date) -> None:
    """Ask for all held payouts in one request, and end the requests that are out of date.

    After a rejection, each IBAN gets a request of its own, so that one wrong amount does not block the rest.
    """
    held = held_payouts(town, records, today)
    rejected = read_register(town.invoices).rejected if held else set()
    groups = defaultdict[str, list[Instruction]](list)
    for payment in held:
        groups[payout_of(payment).account if payment.invoice.number in rejected else ""].append(payment)
    current = set()
    for payments in groups.values():
        action = Payouts(invoices=[payment.invoice.number for payment in payments])
        current.add(store_request(records, SERVICE, action, Preview(lines=payout_lines(payments))))
    for request in waiting_requests(records):
        if isinstance(request.action, Payouts) and request.number not in current:
            close_request(records, SERVICE, request, "outdated")
