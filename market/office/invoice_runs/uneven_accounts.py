"""Handle ledger accounts that differ from the invoices after a restore, or after months billed by hand.

In these cases the ledger either has bills whose payment it never records, or records payments for bills that
it has lost.
"""

from collections.abc import Container, Iterable, Iterator
from datetime import date
from typing import Final

from msgspec.structs import replace

from chaincode.accounts.errors import InsufficientFunds
from chaincode.accounts.records import Account, Amount, PaymentRef
from chaincode.api import AlreadyExists, NotFound
from chaincode.api.errors import UnknownFunction
from market.billing.bank.collection import find_payments
from market.billing.bank.items import Receivables
from market.billing.invoicing.invoice_terms import read_terms
from market.billing.invoicing.issuer import Issuer
from market.billing.invoicing.numbering import Gap, read_gap, write_gap
from market.corrections.amounts.differences import standing_of
from market.office.invoice_runs.months import InvoiceRunContext, TownMonth
from market.storage.folder import Town
from network.client import Refused

PASSED_OVER: Final = {each.code for each in (AlreadyExists, InsufficientFunds, NotFound, UnknownFunction)}
"""Refusals that a run ignores when it books a void bill. Either the amount is already booked, or the next run
tries again.
"""

VOID: Final = "void-"
"""Prefix of the payment reference under which a void bill is booked. The month follows it."""

VoidBill = tuple[PaymentRef, int]
"""The payment reference for a home's month, and the amount that the ledger had billed for the lost days, in
nano. A negative amount means earnings.
"""


def void_bills(town: Town, issuer: Issuer, found: TownMonth, homes: Iterable[str]) -> Iterator[VoidBill]:
    """Yield the amounts billed for invoiced days that a restored solo ledger lacks and will never open."""
    may_open = town.mode.bills_days_on_request and not read_gap(town.invoices).is_void(found.month.first)
    if town.settings.ledger.gateways or may_open:
        return
    month = found.month
    periods = {(e.period.slot_start_s, e.period.end_s) for e in found.month.billed}
    starts_s = {day: town.settings.slots_of(day).start for day in found.never_opened}
    void = {day for day, at_s in starts_s.items() if not any(start <= at_s < end for start, end in periods)}
    for home in sorted(homes):
        before = standing_of(issuer.sent[home], month.first)
        days = [each for each in before.days if each.by_tariff_nano is None] if before else []
        if nano := sum(each.ledger_nano for each in days if each.day in void):
            yield _void(town.party(home), month.first), nano


async def book_void_bills(office: InvoiceRunContext, bills: Iterable[VoidBill]) -> None:
    """Book each void bill's amount on the ledger once, so that the invoices' payments settle the accounts."""
    amounts_nano = dict(bills)
    gap = read_gap(office.town.invoices)
    if months := {each.reference.removeprefix(VOID) for each in amounts_nano} - {*(gap.void_months or ())}:
        void_months = tuple(sorted({*months, *(gap.void_months or ())}))
        write_gap(office.town.invoices, replace(gap, void_months=void_months))
    for payment in await find_payments(office.bank, list(amounts_nano)):
        del amounts_nano[PaymentRef(party_id=payment.party_id, reference=payment.reference)]
    for ref, nano in amounts_nano.items():
        amount = Amount(party_id=ref.party_id, amount_nano=abs(nano), reference=ref.reference)
        try:
            await office.bank.submit("accounts:take_back" if nano > 0 else "accounts:mint", amount, Account)
        except Refused as refusal:
            if refusal.code not in PASSED_OVER:
                raise


def evening_reference(gap: Gap) -> str:
    """Return the reference for the deposit by which a clerk settles an account; a restore changes it."""
    return f"by-hand-{gap.last_number}"


async def find_uneven(
    office: InvoiceRunContext, gap: Gap, books: Receivables, homes: Container[str]
) -> set[str]:
    """Return the given homes whose account may differ from their invoices, unless a clerk settled it."""
    town, day = office.town, office.town.settings.day
    terms = read_terms(town.invoices, day.invoice_period)
    billed_s = office.records.first_billed_days()
    since = {each.home: each.since for each in office.records.households()}
    found = set()
    for home in (each for each in (*since, *town.erased_homes()) if each in homes):
        billed = town.settings.calendar.day(billed_s[home]) if home in billed_s else None
        first = min(filter(None, (billed, since.get(home))), default=date(2000, 1, 1)).replace(day=1)
        is_early = first < (day.first_invoiced_month or first).replace(day=1)
        if is_early or gap.may_cover(terms.span(home, first, None)[0]):
            found.add(home)
    heads = {number: each for number, each in books.heads.items() if each.home in homes}
    found.update(each.home for number, each in heads.items() if number <= gap.last_number)
    voided = {_void(each.party_id, month) for each in heads.values() for month in (each.first, each.last)}
    parties = {town.party(home) for home in found}
    parties.update(each.party_id for each in await find_payments(office.bank, list(voided)))
    references = [f"{way}-{evening_reference(gap)}" for way in ("deposit", "repaid")]
    asked = [PaymentRef(party_id=party, reference=each) for party in sorted(parties) for each in references]
    parties.difference_update(each.party_id for each in await find_payments(office.bank, asked))
    return {each.removeprefix(town.party("")) for each in parties}


def _void(party_id: str, month: date) -> PaymentRef:
    return PaymentRef(party_id=party_id, reference=f"{VOID}{month:%Y-%m}")
