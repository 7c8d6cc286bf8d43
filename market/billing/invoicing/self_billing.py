"""Self-billing: the utility bills, in a producer's name, the VAT that the producer owes on its supplies.

The VAT is paid through the bank and never touches the ledger. Source: Council Directive 2006/112/EC,
articles 224 and 226.
"""

import dataclasses
from datetime import date

from msgspec.structs import replace

from market.billing.customers import Customer, Utility
from market.billing.invoicing.home_month import HomeMonth
from market.tariffs.invoice_lines import NANO_PER_CENT, with_producer_vat


def vat_status(customer: Customer, first: date, invoiced_as: Customer | None) -> Customer:
    """Return a customer with the VAT status of the month that begins on `first`.

    A month that has an invoice keeps the status that it was `invoiced_as`, unless `vat_since` reaches back.
    """
    if customer.vat_since is not None and customer.vat_since.replace(day=1) <= first:
        return customer
    if invoiced_as is not None:
        return replace(customer, owes_vat=invoiced_as.owes_vat, vat_id=customer.vat_id or invoiced_as.vat_id)
    return customer if customer.vat_since is None else replace(customer, owes_vat=not customer.owes_vat)


def self_billed(month: HomeMonth, customer: Customer, utility: Utility) -> HomeMonth | list[str]:
    """Add the VAT that a producer owes to its month; or return the missing details, with remedies."""
    invoice = with_producer_vat(month.invoice) if customer.owes_vat else month.invoice
    if not invoice.self_billed:
        return month
    needed = {
        "its vat_id": customer.vat_id,
        "its address": customer.address,
        "the utility's address": utility.address,
    }
    if lacking := [name for name, value in needed.items() if not value]:
        return [f"owes VAT, and self-billing needs {' and '.join(lacking)}; add that, or turn owes_vat off"]
    reconciliation = replace(month.reconciliation, income_vat_nano=invoice.income_vat_cents * NANO_PER_CENT)
    return dataclasses.replace(month, invoice=invoice, reconciliation=reconciliation)
