"""Find out whether a document still asks for the right transfer, before it is printed or sent."""

from collections.abc import Mapping
from typing import NamedTuple

from market.billing.bank import sepa
from market.billing.bank.claims import Claim
from market.billing.invoicing.issued import IssuedInvoice


class OutdatedRequest(NamedTuple):
    """A request that must not be paid. `pay_with` is the printed number of the document to pay, if any."""

    pay_with: str = ""


def asks_for_transfer(issued: IssuedInvoice) -> bool:
    """Tell whether a document asks the customer to transfer its own amount, or the rest of another."""
    shown = issued.as_first_issued()
    return bool(shown.transfer_rest) or sepa.way_of(shown) is sepa.PaymentWay.TRANSFER


def outdated_request(issued: IssuedInvoice, claims: Mapping[int, Claim]) -> OutdatedRequest | None:
    """Return what has become of the transfer that a document asks for, or None if it can go out as it is.

    `claims` may lack settled documents.
    """
    rest = issued.transfer_rest
    own = claims.get(issued.number)
    debt = claims.get(rest.number if rest else issued.claim_number)
    if own is None or debt is None:
        return None
    is_payable = own.rest_cents or (own.uncollected_cents and own.restated_in is None)
    is_paid_as_asked = not rest and debt.paid_cents >= issued.as_first_issued().pay_cents
    if is_payable or is_paid_as_asked:
        return None
    successor = claims[debt.restated_in] if debt.restated_in else None
    if successor is None or not successor.rest_cents:
        return OutdatedRequest()
    numbers = successor.head.numbers
    return OutdatedRequest(numbers.text if numbers else str(successor.head.number))
