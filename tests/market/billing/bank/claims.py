"""Claims in memory, for tests that need no folder of invoices."""

from datetime import date

import msgspec

from market.billing.bank.claims import Claim, InvoiceHead
from market.billing.bank.journal import Decision, Movement, MovementSource
from market.billing.bank.payment_orders import Order
from market.tariffs.invoice_lines import NANO_PER_CENT

DAY = date(2026, 3, 4)
ANN = "community.ann"


def claim_of(due_cents, *, number=1, ledger_cents=0, carried_cents=0, ordered_cents=0, head=(), **booked):
    """Return the claim of one of Ann's documents, which is in a bank file if it has `ordered_cents`."""
    fields = {
        "number": number,
        "party_id": ANN,
        **dict.fromkeys(("first", "last", "issued_on", "due_on"), DAY),
        "utility": {"name": "Stadtwerke"},
        "customer": {"name": "Ann"},
        "invoice": {"currency": "EUR"},
        "payment": {
            "due_cents": due_cents,
            "ledger_nano": ledger_cents * NANO_PER_CENT,
            "carried_cents": carried_cents,
        },
    }
    order = Order(number, 1, f"invoice-{number}", ordered_cents, DAY, "", "", "", "", "first.xml", DAY)
    orders = [order] if ordered_cents else []
    return Claim(msgspec.convert(fields | dict(head), InvoiceHead), orders=orders, **booked)


def book_by_hand(claim, cents):
    """Book a payment that the clerk has entered."""
    movement = Movement(movement_id="cash", source=MovementSource.CLERK, day=DAY, cents=cents)
    claim.book(Decision(movement_id="cash", shares={claim.head.number: cents}), movement)
