"""Book on the ledger what other utilities have paid for the documents of their statements.

Only the utility that the statement favours can book, and it books the amount without VAT. The ledger stores
each month's total, so a repetition books nothing twice. It never takes a booking back.
"""

from collections.abc import Iterator
from datetime import date
from typing import Final

from chaincode.accounts.debts import BookDebtInvoice
from chaincode.api import Record
from market.billing.bank.items import Claim, Receivables
from market.endpoint import LedgerClient
from market.tariffs.invoice_lines import NANO_PER_CENT

EPOCH: Final = date(1970, 1, 1)


def tally_name(claim: Claim) -> str:
    """Return the name under which `counted.json` has what is booked for a document."""
    return f"{claim.head.party_id}/statement-{claim.head.number}"


def bookable_claims(books: Receivables) -> Iterator[Claim]:
    """Yield the documents of statements by which a partner owes this utility something."""
    for claim in books.claims.values():
        head = claim.head
        if head.statement and head.statement.cents > 0 and head.corrects is None:  # a reissue has a number
            yield claim


def paid_nano(claim: Claim) -> int:
    """Return the ledger's share of what has been paid for a document of `bookable_claims`.

    VAT can turn a statement in our favour into a credit note. Our own transfer then settles it.
    """
    head = claim.head
    whole_nano = head.statement.cents * NANO_PER_CENT if head.statement else 0
    if not head.payment.due_cents:
        return whole_nano
    share_nano = whole_nano * claim.moved_cents // head.payment.due_cents
    return min(max(share_nano, 0), whole_nano)


async def book_claim(client: LedgerClient, claim: Claim, partner: str) -> None:
    """Raise the month's total on the ledger to `paid_nano`; `client` is the settlement agent."""
    paid = BookDebtInvoice(
        debtor=partner,
        from_day=(claim.head.first - EPOCH).days,
        until_day=(claim.head.last - EPOCH).days + 1,
        paid_nano=paid_nano(claim),
    )
    await client.submit("accounts:book_debt_invoice", paid, Record)
