"""The checks that a hold node makes before it submits a caller's request under its own name.

Callers are anonymous, and a refused transaction stays in its block for ever. To prevent spam, a request must
therefore be backed by money: a certified commitment that is still open, a purse that is not empty, an order
that is not signed yet, or an offer of a purse that was paid for. These checks refuse only requests that the
ledger would refuse too.
"""

from chaincode.api import AlreadyExists, NotFound, Record
from chaincode.escrow import keys, offers
from chaincode.escrow.errors import (
    CommitmentExpired,
    NotAPurse,
    NothingLeft,
    NumberUsed,
    OrderClosed,
    TooManyOffers,
)
from chaincode.escrow.offers import Offered, OfferRef, PublishOffer, WithdrawOffer
from chaincode.escrow.purses import SIGN_S
from chaincode.escrow.records import Held, Ordered, OrderRef, Reclaim, Settle, Withdraw
from chaincode.escrow.statements import purpose_of, reclaim_statement, verify_own, verify_votes
from market.holds.ledger import LedgerViews
from network.client import Refused, whole


async def require_stake(chain_id: str, ledger: LedgerViews, request: Record) -> None:
    """Raise `ChaincodeError` or `Refused` unless the request is backed by money.

    Raises `NotAnswered` if the ledger does not answer.
    """
    match request:
        case Settle() | Withdraw():
            await require_open(chain_id, ledger, request.held)
        case Reclaim():
            await _require_money(chain_id, ledger, request)
        case PublishOffer():
            await _require_new_offer(chain_id, ledger, request)
        case WithdrawOffer():
            offered = await _read_offer(ledger, request.starts_at_s, request.offer_id)
            offers.verify_withdrawal(chain_id, request, offered)
        case OrderRef():
            ordered = await ledger.client.evaluate("escrow:read_order", request, whole(Ordered))
            if signed := len(ordered.signatures):
                raise OrderClosed(
                    order_id=ordered.order_id, signed=signed, until_s=ordered.made_at_s + SIGN_S
                )


async def require_open(chain_id: str, ledger: LedgerViews, held: Held) -> None:
    """Raise `ChaincodeError` unless the commitment has a quorum of votes and is neither paid nor expired."""
    commitment = held.commitment
    view = await ledger.ask(commitment.purse, commitment.term)
    if view.block_time_s > commitment.expires_at_s:
        raise CommitmentExpired(expired_at_s=commitment.expires_at_s, block_time_s=view.block_time_s)
    verify_votes(chain_id, held, await ledger.term(commitment.term))
    if commitment.number in view.purse.used:
        raise NumberUsed(purse=commitment.purse, number=commitment.number)


async def _require_money(chain_id: str, ledger: LedgerViews, request: Reclaim) -> None:
    purse, term = request.purse, request.term
    statement = reclaim_statement(
        chain_id, purse=purse, purpose=purpose_of(request.exit), until_s=request.until_s
    )
    verify_own(purse, term, statement, public_key=request.public_key, signature=request.signature)
    view = await ledger.ask(purse, term)
    if view.balance_nano:
        return
    if request.opening is None or view.purse.filled:
        raise NothingLeft(purse=purse, left_nano=0)
    await ledger.check_opening(purse, term, request.opening)


async def _require_new_offer(chain_id: str, ledger: LedgerViews, request: PublishOffer) -> None:
    offer = request.offer
    offer_id = purpose_of(request.offer)
    view = await ledger.ask(offer.purse, offer.term)
    offers.verify_offer(chain_id, request, await ledger.term(offer.term), at_s=view.block_time_s)
    if not view.purse.filled:
        if request.opening is None:
            raise NotAPurse(purse=offer.purse)
        await ledger.check_opening(offer.purse, offer.term, request.opening)
    if view.purse.offers >= offers.MAX_OFFERS:
        raise TooManyOffers(purse=offer.purse, limit=offers.MAX_OFFERS)
    try:
        await _read_offer(ledger, offer.starts_at_s, offer_id)
    except Refused as refusal:
        if refusal.code != NotFound.code:
            raise
    else:
        raise AlreadyExists(key=f"escrow:{keys.offer(offer.starts_at_s, offer_id)}")


async def _read_offer(ledger: LedgerViews, starts_at_s: int, offer_id: str) -> Offered:
    asked = OfferRef(starts_at_s=starts_at_s, offer_id=offer_id)
    return await ledger.client.evaluate("escrow:read_offer", asked, whole(Offered))
