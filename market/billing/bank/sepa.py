"""Which invoices go to the utility's bank, as direct debits or as payouts.

Each payment bears its invoice's reference as its end-to-end ID.
"""

from collections.abc import Sequence

from market.billing.bank.pain import DEBIT_SCHEMA as DEBIT_SCHEMA
from market.billing.bank.pain import TRANSFER_SCHEMA as TRANSFER_SCHEMA
from market.billing.bank.pain import Instruction, checked_file
from market.billing.bank.rules import CURRENCY as CURRENCY
from market.billing.bank.rules import banking_day, earliest_day
from market.billing.invoicing.issued import IssuedInvoice


def can_collect(issued: IssuedInvoice) -> bool:
    """Tell whether a home is to pay by direct debit, and has signed a mandate."""
    is_possible = issued.customer.mandate is not None and bool(issued.utility.creditor_id)
    return is_possible and issued.payment.due_cents > 0 and issued.invoice.currency == CURRENCY


def can_pay_out(issued: IssuedInvoice) -> bool:
    """Tell whether a home is to be paid, and has named its bank."""
    has_bank = bool(issued.customer.iban)
    return has_bank and issued.payment.due_cents < 0 and issued.invoice.currency == CURRENCY


def direct_debits(invoices: Sequence[IssuedInvoice]) -> bytes:
    """Return the file that collects invoices of one utility when they are due; raise `BillingError`."""
    return _as_issued(invoices)


def payouts(invoices: Sequence[IssuedInvoice]) -> bytes:
    """Return the file that pays homes what their invoices owe them; raise `BillingError`."""
    return _as_issued(invoices)


def _as_issued(invoices: Sequence[IssuedInvoice]) -> bytes:
    today, instructions = max(each.issued_on for each in invoices), []
    for each in invoices:
        cents = each.payment.due_cents
        day = max(banking_day(each.due_on), earliest_day(today, is_debit=cents > 0))
        instructions.append(Instruction(each, each.customer, cents, each.reference, day))
    return checked_file(invoices[0].utility, instructions, today=today)
