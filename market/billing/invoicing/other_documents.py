"""Documents that bill no readings: instalments, charges, credits, cancellations and reissues.

They share numbers, files and payments with invoices, and move nothing on the ledger. Sources: Council
Directive 2006/112/EC, articles 65 and 220(1)(4) for payments on account, and 219 for amending documents.
"""

import dataclasses
from collections.abc import Iterable, Sequence
from datetime import date
from decimal import Decimal
from fractions import Fraction
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from market.billing.bank.rules import due_date
from market.billing.customers import Customer, Utility
from market.billing.invoicing.home_month import Reconciliation
from market.billing.invoicing.issued import Difference, DocumentKind, IssuedInvoice, Reissued, Special
from market.billing.invoicing.months import days_of
from market.billing.invoicing.numbering import INVOICES_FOLDER
from market.billing.invoicing.payment import InvoicePayment
from market.billing.vat import TREATMENTS
from market.corrections.amounts.differences import TOTALS, trades_less
from market.tariffs.choices import chosen
from market.tariffs.invoice_lines import NANO_PER_CENT, Invoice, InvoiceLine, to_cents

INSTALMENT: Final = "Instalment for electricity"

PARTICULARS: Final = ("name", "address", "vat_id")
"""The fields of customer and utility that a reissue corrects."""


class Heading(NamedTuple):
    """The number, date and parties of a new document; `before` is the payment of the home's last one."""

    number: int
    today: date
    party_id: str
    utility: Utility
    customer: Customer
    before: InvoicePayment | None


def make_instalment(
    heading: Heading, month: date, cents: int, *, vat_percent: Decimal, currency: str
) -> IssuedInvoice:
    """Return the instalment of a month; `cents` include VAT, which is rounded half up."""
    rate = Fraction(vat_percent)
    vat_cents = to_cents(cents * NANO_PER_CENT * rate / (100 + rate))
    invoice = _treated(
        _one_line(INSTALMENT, cents - vat_cents, vat_cents, vat_percent, currency), heading, month
    )
    days = list(filter(heading.customer.is_there, days_of(month)))
    return make_document(heading, Special(kind=DocumentKind.INSTALMENT), invoice, days[0], days[-1])


def make_charge(
    heading: Heading, text: str, net_cents: int, *, vat_percent: Decimal, currency: str, day: date
) -> IssuedInvoice:
    """Return a charge, or for negative `net_cents` a credit; half a cent of VAT is rounded away from zero."""
    kind = DocumentKind.CHARGE if net_cents > 0 else DocumentKind.CREDIT
    vat_cents = to_cents(net_cents * NANO_PER_CENT * Fraction(vat_percent) / 100)
    invoice = _treated(_one_line(text, net_cents, vat_cents, vat_percent, currency), heading, day)
    return make_document(heading, Special(kind=kind), invoice, day, day)


def make_cancellation(
    heading: Heading, old: IssuedInvoice, changes: Sequence[Difference], *, is_reissued: bool
) -> IssuedInvoice:
    """Return the document that cancels `old`, reversing its bookkeeping entries `changes`.

    Before a reissue it goes to the old name and moves no money: the claim stays with the first number.
    """
    own, *others = map(negated, changes)
    totals = {name: getattr(own, name) for name in TOTALS}
    invoice = Invoice(
        old.invoice.currency,
        (),
        (),
        vat_percent=own.vat_percent,
        self_billed=old.invoice.self_billed,
        vat_treatment=own.vat_treatment,
        income_treatment=own.income_treatment,
        **totals,
    )
    special = Special(
        kind=DocumentKind.CANCELLATION,
        cancels=old.number,
        old_date=old.document_date,
        is_reissued=is_reissued,
    )
    new = make_document(heading, special, invoice, old.first, old.last)
    new = replace(new, corrects=old.claim_number, differences=tuple(others))
    if is_reissued:
        return _without_payment(replace(new, utility=old.utility, customer=old.customer), heading)
    return new


def make_reissue(heading: Heading, old: IssuedInvoice) -> IssuedInvoice:
    """Return a copy of a document under a new number, with today's names, addresses and VAT IDs."""
    first = old.as_first_issued()
    special = replace(
        old.extras,
        cancels=old.number,
        old_date=old.document_date,
        copy_of=old.claim_number,
        first_corrects=first.corrects,
        first_payment=first.payment,
    )
    new = replace(
        old,
        format=INVOICES_FOLDER.version,
        number=heading.number,
        corrects=old.claim_number,
        issued_on=heading.today,
        utility=replace(old.utility, **{name: getattr(heading.utility, name) for name in PARTICULARS}),
        customer=replace(old.customer, **{name: getattr(heading.customer, name) for name in PARTICULARS}),
        special=special,
        numbers=UNSET,
        balance=UNSET,
        dated_on=UNSET,
    )
    return _without_payment(new, heading)


def cancelled(documents: Iterable[IssuedInvoice]) -> set[int]:
    """Return the original numbers of the documents that were cancelled and not reissued."""
    final = (each for each in documents if each.kind is DocumentKind.CANCELLATION)
    return {each.corrects for each in final if each.corrects and not each.extras.is_reissued}


def open_instalments(documents: Sequence[IssuedInvoice]) -> list[IssuedInvoice]:
    """Return those instalments among a home's documents that are neither deducted nor cancelled."""
    closed = cancelled(documents) | {one.corrects for each in documents for one in each.extras.instalments}
    return [each for each in documents if each.kind is DocumentKind.INSTALMENT and each.number not in closed]


def with_reissues(new: IssuedInvoice, documents: Iterable[IssuedInvoice]) -> IssuedInvoice:
    """Add to a new document the current numbers of any reissued documents that it refers to."""
    named = {new.corrects, *(each.corrects for each in (*new.differences, *new.extras.instalments))}
    named.update(new.corrected_numbers)
    now = {first: each.number for each in documents if (first := each.extras.copy_of) and first in named}
    found = tuple(Reissued(number=number, reissued_as=later) for number, later in sorted(now.items()))
    return replace(new, special=replace(new.extras, reissued=found)) if found else new


def negated(change: Difference) -> Difference:
    """Return the bookkeeping entry that reverses `change`; its ledger amount is zero."""
    totals = {name: -getattr(change, name) for name in TOTALS}
    return replace(change, ledger_nano=0, days=(), trades=trades_less(UNSET, change.trades), **totals)


def _one_line(text: str, net_cents: int, vat_cents: int, vat_percent: Decimal, currency: str) -> Invoice:
    line = InvoiceLine("other", text, Decimal(0), "", None, net_cents * NANO_PER_CENT, net_cents)
    return Invoice(currency, (line,), (), net_cents, vat_percent, vat_cents, income_cents=0)


def _treated(invoice: Invoice, heading: Heading, day: date) -> Invoice:
    """Set the utility's VAT treatment for `day` on an invoice, unless the clerk chose another rate."""
    name = chosen(heading.utility.vat_treatments, day)
    is_meant = name and TREATMENTS[name].percent == invoice.vat_percent
    return dataclasses.replace(invoice, vat_treatment=name) if is_meant else invoice


def make_document(
    heading: Heading, special: Special, invoice: Invoice, first: date, last: date
) -> IssuedInvoice:
    """Return a document for the days from `first` to `last`, whose total is due at the bank."""
    return IssuedInvoice(
        format=INVOICES_FOLDER.version,
        number=heading.number,
        party_id=heading.party_id,
        first=first,
        last=last,
        issued_on=heading.today,
        due_on=due_date(heading.utility, heading.customer, heading.today, invoice.total_cents),
        utility=heading.utility,
        customer=heading.customer,
        tariff="",
        invoice=invoice,
        alone_cents=invoice.total_cents,
        reconciliation=Reconciliation(
            trades_nano=0, bills_nano=0, on_trades_nano=0, fixed_nano=0, vat_nano=0, rounding_nano=0
        ),
        days=(),
        payment=_payment(heading, due_cents=invoice.total_cents),
        special=special,
    )


def _without_payment(new: IssuedInvoice, heading: Heading) -> IssuedInvoice:
    return replace(new, payment=_payment(heading, due_cents=0, carried_cents=new.asked_cents))


def _payment(heading: Heading, *, due_cents: int, carried_cents: int = 0) -> InvoicePayment:
    """Return a payment that leaves the home's earnings as they are."""
    before = heading.before
    return InvoicePayment(
        due_cents=due_cents,
        ledger_nano=0,
        carried_cents=carried_cents,
        left_nano=before.left_nano if before else 0,
        set_off_cents=before.set_off_cents if before else 0,
    )
