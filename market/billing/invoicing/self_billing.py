"""Self-billing: the utility bills, in a producer's name, the VAT that the producer owes on its supplies.

The VAT is paid through the bank and never touches the ledger. Source: Council Directive 2006/112/EC,
articles 224 and 226.
"""

import dataclasses
from datetime import date
from functools import reduce

from msgspec import UNSET
from msgspec.structs import replace

from market.billing.customers import Customer, Utility
from market.billing.invoicing.home_month import HomeMonth
from market.billing.vat import TREATMENTS
from market.tariffs.choices import chosen
from market.tariffs.invoice_lines import NANO_PER_CENT, with_producer_vat
from wattloom.messages import Message, Text


def vat_status(customer: Customer, first: date, invoiced_as: Customer | None) -> Customer:
    """Return a customer with the VAT status of the month that begins on `first`.

    A month that has an invoice keeps the status that it was `invoiced_as`, unless `vat_since` reaches back.
    """
    if customer.vat_since is not None and customer.vat_since.replace(day=1) <= first:
        return customer
    if invoiced_as is not None:
        return replace(customer, owes_vat=invoiced_as.owes_vat, vat_id=customer.vat_id or invoiced_as.vat_id)
    return customer if customer.vat_since is None else replace(customer, owes_vat=not customer.owes_vat)


def self_billed(
    month: HomeMonth, customer: Customer, utility: Utility, first: date
) -> HomeMonth | list[Text]:
    """Apply both parties' VAT treatments and the producer's VAT to a month, or return why that fails."""
    ours = chosen(utility.vat_treatments, first)
    theirs = chosen(customer.vat_treatments, first)
    invoice = month.invoice
    needed = list[tuple[Message, object]]()
    if ours and TREATMENTS[ours].percent != invoice.vat_percent:  # a day's proof has the tariff's rate
        return [
            Message(
                "%(treatment)s has another rate than the tariff's vat_percent; correct one of them",
                treatment=ours,
            )
        ]
    if theirs and month.split is None:
        return [Message("has a VAT treatment, which needs the official split; remove it, and use owes_vat")]
    if theirs:
        treatment = TREATMENTS[theirs]
        advice = Message("add that, or choose another VAT treatment")
        invoice = with_producer_vat(invoice, treatment.percent) if treatment.percent else invoice
        if treatment.needs_ids:
            needed = [
                (Message("its vat_id"), customer.vat_id),
                (Message("the utility's vat_id"), utility.vat_id),
            ]
    elif customer.owes_vat:
        if ours and not invoice.vat_percent and invoice.has_supplies:
            return [Message("owes VAT, and the community's rate is 0; choose its VAT treatment")]
        invoice = with_producer_vat(invoice)
        advice = Message("add that, or turn owes_vat off")
        needed = [(Message("its vat_id"), customer.vat_id)]
    if invoice.has_supplies and (needed or invoice.self_billed):
        needed += [
            (Message("its address"), customer.address),
            (Message("the utility's address"), utility.address),
        ]
        if lacking := [name for name, value in needed if not value]:
            details = reduce(
                lambda first, second: Message("%(first)s and %(second)s", first=first, second=second), lacking
            )
            return [
                Message(
                    "owes VAT, and self-billing needs %(details)s; %(advice)s", details=details, advice=advice
                )
            ]
    invoice = dataclasses.replace(invoice, vat_treatment=ours or UNSET, income_treatment=theirs or UNSET)
    reconciliation = replace(month.reconciliation, income_vat_nano=invoice.income_vat_cents * NANO_PER_CENT)
    return dataclasses.replace(month, invoice=invoice, reconciliation=reconciliation)
