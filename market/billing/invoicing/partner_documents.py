"""The document for a month's statement with another utility: an invoice, or a credit note.

Both utilities write it from the same lines of the ledger, so their amounts differ only in the sign. What one
charges with VAT, the other has among the supplies that it receives.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import date
from decimal import Decimal
from fractions import Fraction
from typing import Final

from msgspec import UNSET

from chaincode.accounts.debts import is_invoiced
from chaincode.accounts.records import (
    COMPENSATION,
    CORRECTED,
    CORRECTED_ENERGY,
    ENERGY,
    MISSED,
    SHARED,
    DebtLine,
)
from market.billing.customers import Partner
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice, PartnerMonth, Special
from market.billing.invoicing.months import days_of
from market.billing.invoicing.other_documents import Heading, make_document
from market.billing.vat import REVERSE_CHARGE
from market.tariffs.invoice_lines import NANO_PER_CENT, Invoice, InvoiceLine, to_cents
from market.translation import later
from market.units import WH_PER_KWH

SUPPLIED: Final = later("Energy that we have supplied")
RECEIVED: Final = later("Energy that you have supplied")
PAYMENTS: Final = later("Payments between our customers and yours")
COMPENSATED: Final = later("Compensation for missed deliveries and corrections")
ROUNDING: Final = later("Rounding of the statement")


def make_partner_document(
    heading: Heading, name: str, partner: Partner, month: date, lines: Sequence[DebtLine], currency: str
) -> IssuedInvoice | None:
    """Return the document for a month's lines, or None if they have no amount to invoice."""
    lines = [line for line in lines if is_invoiced(line)]
    total_nano = sum(line.amount_nano for line in lines)
    # Round towards zero, so that the ledger never books more than the lines add up to.
    ledger_cents = int(Fraction(total_nano, NANO_PER_CENT))
    items = list(_items(lines))
    if not (ledger_cents or items):
        return None
    if rounding_cents := ledger_cents - sum(item.cents for item in items):
        items.append(_item(ROUNDING, rounding_cents * NANO_PER_CENT, 0))
    invoice = _invoice(items, partner, currency)
    own = heading.party_id.partition(".")[0]
    first, second = sorted((own, name))
    statement = PartnerMonth(partner=name, reference=f"{month:%Y-%m}/{first}/{second}", cents=ledger_cents)
    kind = DocumentKind.CREDIT if invoice.total_cents < 0 else DocumentKind.CHARGE
    return make_document(heading, Special(kind=kind, statement=statement), invoice, month, days_of(month)[-1])


def _items(lines: Sequence[DebtLine]) -> Iterator[InvoiceLine]:
    amounts_nano = Counter[str]()
    energies_wh = Counter[str]()
    for line in lines:
        name = _name_of(line)
        amounts_nano[name] += line.amount_nano
        energies_wh[name] += line.energy_wh if name in (SUPPLIED, RECEIVED) else 0
    for name in (SUPPLIED, RECEIVED, PAYMENTS, COMPENSATED):
        if to_cents(amounts_nano[name]):
            yield _item(name, amounts_nano[name], energies_wh[name])


def _name_of(line: DebtLine) -> str:
    """Return the item that a line belongs to."""
    if line.contract not in ("auction", "transactive", "metering"):
        return PAYMENTS
    if line.kind in (ENERGY, SHARED, CORRECTED, CORRECTED_ENERGY):
        # A price can be negative, so the energy tells who has supplied.
        return SUPPLIED if (line.energy_wh or line.amount_nano) > 0 else RECEIVED
    return COMPENSATED if line.kind in (MISSED, COMPENSATION) else PAYMENTS


def _item(name: str, amount_nano: int, energy_wh: int) -> InvoiceLine:
    part = {SUPPLIED: "energy", RECEIVED: "income"}.get(name, "other")
    energy_kwh = Decimal(abs(energy_wh)) / WH_PER_KWH
    unit = "kWh" if energy_wh else ""
    return InvoiceLine(part, name, energy_kwh, unit, None, amount_nano, to_cents(amount_nano))


def _invoice(items: Sequence[InvoiceLine], partner: Partner, currency: str) -> Invoice:
    """Add VAT to the energy of each direction."""
    percent = partner.vat_percent or Decimal(0)
    charges = tuple(item for item in items if item.name == SUPPLIED)
    income = tuple(item for item in items if item.name != SUPPLIED)
    supplied_cents = sum(item.cents for item in charges)
    received_cents = sum(item.cents for item in income if item.name == RECEIVED)
    treatment = REVERSE_CHARGE if partner.reverse_charge else UNSET
    return Invoice(
        currency,
        charges,
        income,
        net_cents=supplied_cents,
        vat_percent=percent,
        vat_cents=_vat_cents(supplied_cents, percent),
        income_cents=sum(item.cents for item in income),
        self_billed=bool(received_cents and percent),
        income_vat_cents=_vat_cents(received_cents, percent),
        vat_treatment=treatment,
        income_treatment=treatment,
        symmetric_rounding=True,
    )


def _vat_cents(net_cents: int, percent: Decimal) -> int:
    return to_cents(net_cents * NANO_PER_CENT * Fraction(percent) / 100)
