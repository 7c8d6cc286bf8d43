"""Select the invoices that go to the utility's bank, as direct debits or as payouts.

Each payment bears its invoice's reference as its end-to-end ID.
"""

from enum import StrEnum

from market.billing.bank import rules, swiss
from market.billing.bank.rules import CURRENCY
from market.billing.customers import Utility
from market.billing.invoicing.issued import IssuedInvoice


class PaymentWay(StrEnum):
    """The payment method of a document; only `DEBIT` and `PAYOUT` go into our bank files."""

    NONE = "none"
    DEBIT = "debit"
    HELD_DEBIT = "held-debit"
    TRANSFER = "transfer"
    PAYOUT = "payout"
    OTHER_PAYOUT = "other-payout"

    @property
    def when_held(self) -> "PaymentWay":
        """The payment method that applies while a fault keeps the payment out of the bank file."""
        held = {PaymentWay.DEBIT: PaymentWay.HELD_DEBIT, PaymentWay.PAYOUT: PaymentWay.OTHER_PAYOUT}
        return held.get(self, self)


def way_of(issued: IssuedInvoice) -> PaymentWay:
    """Return how a document is paid, as of its day of issue."""
    if issued.pay_cents > 0:
        way = PaymentWay.DEBIT if can_collect(issued) else PaymentWay.TRANSFER
    elif issued.pay_cents < 0:
        way = PaymentWay.PAYOUT if can_pay_out(issued) else PaymentWay.OTHER_PAYOUT
    else:
        way = PaymentWay.NONE
    return way.when_held if issued.balance and issued.balance.is_held else way


def can_collect(issued: IssuedInvoice) -> bool:
    """Tell whether a home is to pay by direct debit, and has signed a mandate."""
    is_possible = issued.customer.mandate is not None and bool(issued.utility.creditor_id)
    return is_possible and issued.payment.due_cents > 0 and issued.invoice.currency == CURRENCY


def can_pay_out(issued: IssuedInvoice) -> bool:
    """Tell whether the utility owes the home money that a bank file can pay to the customer's IBAN."""
    has_bank = bool(issued.customer.iban)
    in_francs = issued.invoice.currency == swiss.FRANCS and bool(issued.utility.payouts_in_chf)
    return has_bank and issued.payment.due_cents < 0 and (in_francs or issued.invoice.currency == CURRENCY)


def has_qr_bill(issued: IssuedInvoice) -> bool:
    """Tell whether an invoice ends with a QR-bill."""
    is_due = not issued.extras.is_reissued
    cents = issued.transfer_rest.cents if issued.transfer_rest else issued.pay_cents
    return is_due and fits_qr_bill(issued.utility, issued.invoice.currency, cents)


def fits_qr_bill(utility: Utility, currency: str, cents: int) -> bool:
    """Tell whether a QR-bill is possible: it needs francs, a Swiss account and a structured address."""
    return (
        currency == swiss.FRANCS
        and 0 < cents <= rules.MAX_CENTS
        and swiss.is_swiss(swiss.qr_account(utility))
        and swiss.swiss_address(utility, utility) is not None
    )
