"""What people see before they approve payouts: each home's last payout, and all that was done since."""

from collections.abc import Sequence
from typing import Final

import stdnum.iban

from market.billing.bank.items import Receivables
from market.billing.bank.pain import Instruction
from market.billing.bank.payout_limit import Payout, payout_of, payouts_in, read_register
from market.office.approval_requests.previews import Preview, PreviewLine
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeSubject, ChangeWay

STEPS_OF_REQUESTS: Final = (ChangeSubject.REQUEST, ChangeSubject.DECISION)


def payout_lines(payments: Sequence[Instruction]) -> list[PreviewLine]:
    """Return the amounts and IBANs of payouts, which is what an approval is valid for."""
    return [_line(payment.invoice.home, payout_of(payment)) for payment in payments]


def payouts_preview(town: Town, records: Records, payments: Sequence[Instruction]) -> Preview:
    """Return the preview of payouts, with earlier payouts and the change log to compare them with.

    The log begins at the oldest of the accounts' last approved requests. If it began at their last payouts, a
    small payout could hide the changes before it.
    """
    books = Receivables(town.invoices)
    register = read_register(town.invoices)
    accounts = {payout_of(payment).account for payment in payments}
    homes = {payment.invoice.home for payment in payments}

    def line_of(payout: Payout) -> PreviewLine:
        head = books.heads.get(payout.invoice)  # a restore may have lost the document
        return _line(head.home if head else "", payout)

    orders = sorted(books.orders.values(), key=lambda order: (order.ordered_on, order.number, order.attempt))
    last = {line.home: line for line in map(line_of, payouts_in(orders)) if line.home in homes}
    since = min((register.last_request.get(account, 0) for account in accounts), default=0)
    with records.change_log() as log:
        entries = log.entries(after=since)
    by_people = [entry for entry in entries if entry.by.way is not ChangeWay.SERVICE]
    return Preview(
        lines=payout_lines(payments),
        last=list(last.values()),
        earlier=[line_of(payout) for payout in register.unapproved if payout.account in accounts],
        changes=[entry for entry in by_people if entry.subject not in STEPS_OF_REQUESTS],
    )


def _line(home: str, payout: Payout) -> PreviewLine:
    iban = stdnum.iban.format(payout.iban)
    return PreviewLine(home=home, invoice=payout.invoice, iban=iban, cents=-payout.cents)
