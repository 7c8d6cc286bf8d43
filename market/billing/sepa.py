"""Files for the utility's bank: direct debits (pain.008) and payouts (pain.001) of invoices, by SEPA.

Each payment bears its invoice's number as its end-to-end reference. `sepaxml` checks every file against the
official schema.
"""

from collections.abc import Sequence

import stdnum.iban
from sepaxml import SepaDD, SepaTransfer

from market.billing.customers import Customer, Utility
from market.billing.invoices import IssuedInvoice

DEBIT_SCHEMA, TRANSFER_SCHEMA = "pain.008.001.08", "pain.001.001.09"
"""Source: European Payments Council, SEPA rulebooks 2023."""

CURRENCY = "EUR"
"""SEPA moves no other."""


def can_collect(issued: IssuedInvoice) -> bool:
    """Tell whether a home is to pay by direct debit, and has signed a mandate."""
    is_possible = issued.customer.mandate is not None and bool(issued.utility.creditor_id)
    return is_possible and issued.payment.due_cents > 0 and issued.invoice.currency == CURRENCY


def can_pay_out(issued: IssuedInvoice) -> bool:
    """Tell whether a home is to be paid, and has named its bank."""
    has_bank = bool(issued.customer.iban)
    return has_bank and issued.payment.due_cents < 0 and issued.invoice.currency == CURRENCY


def direct_debits(invoices: Sequence[IssuedInvoice]) -> bytes:
    """Return the file that collects invoices of one utility, each on the day when it is due."""
    utility = invoices[0].utility
    file = SepaDD(_own(utility) | {"creditor_id": utility.creditor_id}, schema=DEBIT_SCHEMA)
    for each in invoices:
        assert each.customer.mandate is not None, "see `can_collect`"  # noqa: S101 - for the type checker
        file.add_payment(
            _other(each.customer, each)
            | {
                "type": "RCUR",
                "collection_date": each.due_on,
                "mandate_id": each.customer.mandate.reference,
                "mandate_date": each.customer.mandate.signed_on,
            }
        )
    return bytes(file.export())


def payouts(invoices: Sequence[IssuedInvoice]) -> bytes:
    """Return the file that pays homes what their invoices owe them."""
    file = SepaTransfer(_own(invoices[0].utility), schema=TRANSFER_SCHEMA)
    for each in invoices:
        file.add_payment(_other(each.customer, each) | {"execution_date": each.due_on})
    return bytes(file.export())


def _own(utility: Utility) -> dict[str, object]:
    own = {
        "name": utility.name,
        "IBAN": stdnum.iban.compact(utility.iban),
        "batch": True,
        "currency": CURRENCY,
    }
    return own | ({"BIC": utility.bic} if utility.bic else {})


def _other(customer: Customer, issued: IssuedInvoice) -> dict[str, object]:
    return {
        "name": customer.name,
        "IBAN": stdnum.iban.compact(customer.iban),
        "amount": abs(issued.payment.due_cents),
        "description": f"{issued.utility.name}, invoice {issued.number}, {issued.month}",
        "endtoend_id": issued.reference,
    }
