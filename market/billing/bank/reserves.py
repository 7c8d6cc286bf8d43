"""Reserve ledger money that the books rely on, so that a home cannot transfer it elsewhere.

The market makes these reservations as the settlement agent. A home that transferred the money would end up
with a debt on the ledger that no invoice claims. Before rules 3 the ledger does not support reservations.
"""

import asyncio
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import date
from typing import Final

from chaincode.accounts.records import Account, Reservation
from chaincode.api import Record
from chaincode.api.errors import UnknownFunction
from market.billing.bank.collection import find_accounts
from market.billing.bank.items import Receivables
from market.billing.bank.waiting_payments import waiting_numbers
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import last_banked
from market.endpoint import LedgerClient
from market.tariffs.invoice_lines import NANO_PER_CENT
from network.client import Refused
from wattloom import DAY_S

AT_ONCE: Final = 16

LAPSE_S: Final = 2 * DAY_S
"""Lifetime of a reservation that a payment does not end, s. The service renews it each morning."""

CREDIT_LAPSE_S: Final = 60 * DAY_S
"""Lifetime of a credit's reservation, s.

It is long enough to outlast an outage. It is limited so that the reservation expires if a restore has lost
the credit's document.
"""

CORRECTED_DAYS: Final = 125
"""Days after an invoice's period within which it may get a credit note."""


async def reserve_for_books(books: Receivables, client: LedgerClient) -> None:
    """Reserve on the ledger the credits not yet paid out, and amounts recorded there but still unpaid."""
    await _reserve(client, reservations_of(books))


def reservations_of(books: Receivables) -> list[Reservation]:
    """Return the ledger reservations needed for pending credits and unpaid amounts."""
    return [*_credits(books), *_unpaid(books)]


async def reserve_for_run(
    client: LedgerClient, new: Iterable[IssuedInvoice], before: Mapping[str, Account]
) -> bool:
    """Reserve the payouts of new documents; return False if a home has spent that money meanwhile."""
    payouts = [
        Reservation(party_id=each.party_id, amount_nano=nano, reference=each.reference, for_s=LAPSE_S)
        for each in new
        if (nano := -each.payment.ledger_nano) > 0 and each.party_id in before
    ]
    await _reserve(client, payouts)
    needed: Counter[str] = Counter()
    for payout in payouts:
        needed[payout.party_id] += payout.amount_nano
    now = await find_accounts(client, list(needed))
    return all(now[it].own_nano >= min(nano, before[it].own_nano) for it, nano in needed.items())


def _credits(books: Receivables) -> Iterator[Reservation]:
    """Yield reservations for credits still on the ledger that are, or may be, set off against a debt.

    So are those that a restore holds, which must not be paid back as a deposit meanwhile.
    """
    waiting = waiting_numbers(books.folder)
    done = last_banked(books.folder)
    for number, claim in books.claims.items():
        head, nano = claim.head, -claim.head.payment.ledger_nano
        may_pay = claim.set_off_cents or head.corrects or books.terms.set_off_until is None
        if nano > 0 and (may_pay or claim.known_until is not None) and (number in waiting or number > done):
            yield Reservation(
                party_id=head.party_id, amount_nano=nano, reference=f"invoice-{number}", for_s=CREDIT_LAPSE_S
            )


def _unpaid(books: Receivables) -> Iterator[Reservation]:
    """Yield a reservation per home for its write-offs, unpaid instalments and charges to be set off."""
    cents: Counter[str] = Counter()
    charges: dict[str, int] = {}
    newest = max((each.issued_on for each in books.heads.values()), default=date.min)
    for number, claim in books.claims.items():
        head = claim.head
        if books.accounts[number] != books.account_of(head.home):  # the claim belongs to an earlier tenant
            continue
        charges[head.party_id] = head.payment.set_off_cents
        if head.payment.ledger_nano > 0 and (newest - head.last).days <= CORRECTED_DAYS:
            deducted = filter(None, map(books.claims.get, head.settles))
            cents[head.party_id] += claim.written_off_cents
            cents[head.party_id] += sum(max(it.open_cents, 0) + it.written_off_cents for it in deducted)
    for party_id, owed in (cents + Counter(charges)).items():
        nano = owed * NANO_PER_CENT
        yield Reservation(party_id=party_id, amount_nano=nano, reference="unpaid", for_s=LAPSE_S)


async def _reserve(client: LedgerClient, wanted: Sequence[Reservation]) -> None:
    for start in range(0, len(wanted), AT_ONCE):
        some = (client.submit("accounts:reserve", each, Record) for each in wanted[start : start + AT_ONCE])
        for outcome in await asyncio.gather(*some, return_exceptions=True):
            if isinstance(outcome, Refused) and outcome.code == UnknownFunction.code:
                return
            if isinstance(outcome, BaseException):
                raise outcome
