"""Energy offers by anonymous purses, which are listed by delivery time until they are sold.

Its organisation's signature admits a purse, and does not tell whose it is. The purse's key signs each offer,
so anybody may hand it in. A producer lowers what is for sale as it agrees with buyers. The ledger counts what
was delivered and paid, so that no more is sold than was offered.
"""

from typing import Annotated

from msgspec import Meta
from msgspec.structs import replace

from chaincode.api import AlreadyExists, Context, InvalidArgument, Page, Record
from chaincode.api.keys import MAX_KEY_BYTES
from chaincode.api.records import EnergyWh, HexDigest, TimeS
from chaincode.api.versions import OFFER_KEYS
from chaincode.escrow import keys
from chaincode.escrow.errors import NotAPurse, OtherPurpose, SoldOut, TooManyOffers
from chaincode.escrow.hold_nodes import require_running
from chaincode.escrow.purses import load_purse
from chaincode.escrow.records import Deal, Opening, Price, PurseId, Settle, Term, TermNumber
from chaincode.escrow.statements import (
    offer_statement,
    publication_statement,
    purpose_of,
    sale_statement,
    verify_own,
)
from chaincode.existence.errors import ProofRefused
from chaincode.registry.membership import rejections_as
from chaincode.registry.records import PublicKey, Signature
from identity.signatures import VerifyingKey
from wattloom import DAY_S

MAX_OFFERS = 100
"""Maximum number of offers that one purse can make."""

SETTLE_S = DAY_S
"""How long an offer is kept after delivery. Deals that refer to it must be settled within this time."""


class Offer(Record, frozen=True, kw_only=True):
    """Energy that a purse sells, delivered from `starts_at_s` until `ends_at_s`.

    Buyers pay `price_nano_per_wh`, unless it is `negotiable`: then it is the opening price.
    """

    purse: PurseId
    term: TermNumber
    energy_wh: EnergyWh
    price_nano_per_wh: Price
    negotiable: bool = False
    starts_at_s: TimeS
    ends_at_s: TimeS


class Offered(Record, frozen=True, kw_only=True):
    """An offer on the ledger.

    Fields
    ------
    unsold_wh : still for sale, as the producer states
    paid_wh : delivered and paid
    """

    offer_id: HexDigest
    offer: Offer
    unsold_wh: EnergyWh
    paid_wh: EnergyWh = 0


class PlaceOffer(Record, frozen=True, kw_only=True):
    """An offer that its purse's key has signed.

    Fields
    ------
    offer : the energy for sale
    public_key, signature : the purse's key, and its signature over the offer
    opening : the signature that funds the purse; needed until the ledger knows the purse
    """

    offer: Offer
    public_key: PublicKey
    signature: Signature
    opening: Opening | None = None


class PublishOffer(PlaceOffer, frozen=True, kw_only=True):
    """An offer with the key under which buyers negotiate about it.

    Fields
    ------
    public_key, signature : the purse's key, and its signature over the offer and the negotiation key
    opening : the signature that funds the purse; needed until the ledger knows the purse
    key_signature : the negotiation key's signature over the same, so that nobody can name another's key
    """

    negotiation_key: PublicKey
    key_signature: Signature


class OfferKey(Record, frozen=True, kw_only=True):
    """The key under which buyers negotiate about an offer."""

    negotiation_key: PublicKey


class PublicOffer(Record, frozen=True, kw_only=True):
    """An offer on the ledger, with its negotiation key if it was published with one."""

    offered: Offered
    negotiation_key: PublicKey | None


class WithdrawOffer(Record, frozen=True, kw_only=True):
    """A reduction of the energy that an offer has for sale, signed by its purse's key."""

    starts_at_s: TimeS
    offer_id: HexDigest
    unsold_wh: EnergyWh = 0
    public_key: PublicKey
    signature: Signature


class OfferRef(Record, frozen=True, kw_only=True):
    """Reference to an offer."""

    starts_at_s: TimeS
    offer_id: HexDigest


class PageOfOffers(Record, frozen=True, kw_only=True):
    """Request for a page of offers with delivery from a given time on, starting after `bookmark`."""

    from_s: TimeS
    limit: int = 100
    bookmark: Annotated[str, Meta(max_length=MAX_KEY_BYTES)] = ""


def place_offer(ctx: Context, request: PlaceOffer) -> Offered:
    """Offer energy for sale; any member may submit an offer that a purse has signed.

    Raises
    ------
    InvalidArgument : there is no energy, or it is not delivered between now and the end of the purse's term
    TermOver : the term is over
    ProofRefused : the purse's key has not signed this
    NotAPurse : its organisation has not signed the purse
    AlreadyExists : the same offer was made before
    TooManyOffers : the purse has made as many as one may
    NotFound, IssuingLimitReached : see `purses.load_purse`
    """
    # READ
    offer = request.offer
    offer_id = purpose_of(request.offer)
    term = require_running(ctx, offer.term)
    key = keys.offer(offer.starts_at_s, offer_id)
    # CHECK
    verify_offer(ctx.block.chain_id, request, term, at_s=ctx.block_time_s)
    if ctx.state.exists(key):
        raise AlreadyExists(key=f"escrow:{key}")
    purse = load_purse(ctx, offer.purse, offer.term, request.opening)
    if not purse.filled:
        raise NotAPurse(purse=offer.purse)
    if purse.offers >= MAX_OFFERS:
        raise TooManyOffers(purse=offer.purse, limit=MAX_OFFERS)
    # WRITE
    offered = Offered(offer_id=offer_id, offer=offer, unsold_wh=offer.energy_wh)
    ctx.state.put(key, offered)
    ctx.state.put(keys.purse(offer.term, offer.purse), replace(purse, offers=purse.offers + 1))
    named = OfferRef(starts_at_s=offer.starts_at_s, offer_id=offer_id)
    ctx.schedule(offer.ends_at_s + SETTLE_S, "forget_offer", named)
    ctx.emit("energy_offered", offered)
    return offered


def publish_offer(ctx: Context, request: PublishOffer) -> Offered:
    """Offer energy for sale with a key for negotiation; any member may submit what both keys have signed.

    Raises
    ------
    ProofRefused : the purse's key or the negotiation key has not signed this
    InvalidArgument, TermOver, NotAPurse, AlreadyExists, TooManyOffers : see `place_offer`
    NotFound, IssuingLimitReached : see `purses.load_purse`
    """
    offered = place_offer(ctx, request)
    ctx.state.put(keys.offer_key(offered.offer_id), OfferKey(negotiation_key=request.negotiation_key))
    return offered


def verify_offer(chain_id: str, request: PlaceOffer, term: Term, *, at_s: int) -> None:
    """Raise `InvalidArgument` or `ProofRefused` unless an offer can be delivered, and is signed."""
    offer = request.offer
    offer_id = purpose_of(request.offer)
    # (1) there is energy, in the future of the purse's term
    if not at_s < offer.starts_at_s < offer.ends_at_s <= term.ends_at_s or not offer.energy_wh:
        reason = f"an offer has energy, and is delivered between {at_s} and {term.ends_at_s}"
        raise InvalidArgument(reason=reason)
    # (2) a negotiation key belongs to the seller
    if isinstance(request, PublishOffer):
        statement = publication_statement(
            chain_id, offer_id=offer_id, negotiation_key=request.negotiation_key
        )
        with rejections_as(ProofRefused):
            VerifyingKey(request.negotiation_key).verify(request.key_signature, statement)
    else:
        statement = offer_statement(chain_id, offer_id=offer_id, unsold_wh=offer.energy_wh)
    # (3) the purse has signed
    verify_own(offer.purse, offer.term, statement, public_key=request.public_key, signature=request.signature)


def withdraw_offer(ctx: Context, request: WithdrawOffer) -> Offered:
    """Withdraw energy that is sold or no longer available; agreed trades are still paid.

    Raises
    ------
    NotFound : no such offer
    ProofRefused : the purse's key has not signed this
    InvalidArgument : no less would be for sale than before
    """
    # READ
    key = keys.offer(request.starts_at_s, request.offer_id)
    offered = ctx.state.get(key, Offered)
    # CHECK
    verify_withdrawal(ctx.block.chain_id, request, offered)
    # WRITE
    lowered: Offered = replace(offered, unsold_wh=request.unsold_wh)
    ctx.state.put(key, lowered)
    ctx.emit("offer_withdrawn", lowered)
    return lowered


def verify_withdrawal(chain_id: str, request: WithdrawOffer, offered: Offered) -> None:
    """Raise `ProofRefused` or `InvalidArgument` unless the offer's purse has signed that it sells less."""
    # (1) the purse has signed
    statement = offer_statement(chain_id, offer_id=request.offer_id, unsold_wh=request.unsold_wh)
    verify_own(
        offered.offer.purse,
        offered.offer.term,
        statement,
        public_key=request.public_key,
        signature=request.signature,
    )
    # (2) the energy only falls, so an old withdrawal cannot be replayed
    if request.unsold_wh >= offered.unsold_wh:
        raise InvalidArgument(reason=f"unsold_wh must be below {offered.unsold_wh}")


def take(ctx: Context, request: Settle, commitment_id: str, energy_wh: int) -> None:
    """Count delivered energy against the offer that the deal refers to, if any.

    The payee must have agreed: else anybody could use up its offer, at a price of nothing.

    Raises
    ------
    NotFound : no such offer for this time, or it is forgotten
    OtherPurpose : it is not the payee's, or for another time or price
    ProofRefused : the payee's purse has not signed that the deal is for its offer
    SoldOut : it has less energy left
    """
    deal, agreed = request.deal, request.agreed
    if deal.offer is None:
        return
    # READ
    key = keys.offer(deal.starts_at_s, deal.offer)
    offered = ctx.state.get(key, Offered)
    # CHECK
    check_sale(offered, deal, energy_wh)
    if agreed is None:
        raise ProofRefused(reason="NOT_AGREED", sentence="the payee has not signed that it sells this")
    verify_own(
        offered.offer.purse,
        offered.offer.term,
        sale_statement(commitment_id),
        public_key=agreed.public_key,
        signature=agreed.signature,
    )
    # WRITE
    ctx.state.put(key, replace(offered, paid_wh=offered.paid_wh + energy_wh))


def check_sale(offered: Offered, deal: Deal, energy_wh: int) -> None:
    """Raise `OtherPurpose` if the deal does not match the offer, or `SoldOut` if too little is left."""
    offer = offered.offer
    same = (offer.purse, offer.ends_at_s) == (deal.payee, deal.ends_at_s)
    if not same or not (offer.negotiable or offer.price_nano_per_wh == deal.price_nano_per_wh):
        raise OtherPurpose(what="offer")
    if offered.paid_wh + energy_wh > offer.energy_wh:
        raise SoldOut(offer_id=offered.offer_id, left_wh=offer.energy_wh - offered.paid_wh)


def forget_offer(ctx: Context, request: OfferRef) -> None:
    """Remove an offer, a day after its delivery."""
    ctx.take_work(1)
    ctx.state.delete(keys.offer(request.starts_at_s, request.offer_id))
    if ctx.rules_version >= OFFER_KEYS and ctx.state.exists(keys.offer_key(request.offer_id)):
        ctx.state.delete(keys.offer_key(request.offer_id))


def read_offer(ctx: Context, request: OfferRef) -> Offered:
    """Show an offer, and what of it is unsold.

    Raises
    ------
    NotFound : no such offer, or it is forgotten
    """
    return ctx.state.get(keys.offer(request.starts_at_s, request.offer_id), Offered)


def list_offers(ctx: Context, request: PageOfOffers) -> Page[Offered]:
    """Show unsold energy by the time of delivery, page by page; a page may have fewer than its limit."""
    start = keys.offer(request.from_s, "0").rpartition("/")[0]
    page = ctx.state.page(Offered, "offer", limit=request.limit, bookmark=request.bookmark or start)
    return Page(items=[each for each in page.items if each.unsold_wh], bookmark=page.bookmark)


def list_public_offers(ctx: Context, request: PageOfOffers) -> Page[PublicOffer]:
    """Show what `list_offers` shows, and each offer's negotiation key."""
    page = list_offers(ctx, request)
    items = []
    for offered in page.items:
        found = ctx.state.find(keys.offer_key(offered.offer_id), OfferKey)
        items.append(PublicOffer(offered=offered, negotiation_key=found.negotiation_key if found else None))
    return Page(items=items, bookmark=page.bookmark)
