"""Validators: the members offer a node a seat, and the node takes it.

A seat counts once its node has signed the hash of the block that offered it, with the key that is to sign
blocks. So no vote gives power to a key that nobody uses.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from chaincode.api import AlreadyExists, Context, Forbidden, NotFound
from chaincode.api.versions import MEMBERS_LEAVE_IN_ORDER
from chaincode.governance import keys, quorum, seats
from chaincode.governance.errors import KeyNotProven, NodeIdMissing, NotSuspended, TooManyValidators
from chaincode.governance.messages import (
    AddValidator,
    NodeName,
    ReinstateValidator,
    RemoveValidator,
    TakeSeat,
)
from chaincode.governance.observers import list_former_validator, observers_are_listed
from chaincode.governance.records import KeyOwner, Seat, SeatOffer, SeatStatus, address_of
from chaincode.registry.organisations import require_member
from identity.digests import seat_statement
from identity.errors import IdentityRejected
from identity.signatures import verify_ed25519

OFFER_S = 7 * 86_400
"""How long a node may take the seat that it is offered."""


def add_validator(ctx: Context, action: AddValidator) -> None:
    """Offer a node a seat.

    Raises
    ------
    NoValidators : the ledger records none
    NotFound : its organisation is no member, or the node that it replaces has no seat
    AlreadyExists : the node has a seat, or the key is or was another node's
    TooManyValidators : there are as many as a ledger takes
    ShareTooLarge : its organisation could stop the ledger alone
    NodeIdMissing : observers are listed, and it names no node id
    """
    # READ
    seat = Seat(
        organisation=action.organisation,
        node=action.node,
        public_key=action.public_key,
        node_id=action.node_id,
    )
    others = [offer for offer in seats.all_offers(ctx.state) if offer.seat.node != seat.node]
    # CHECK
    seated = seats.require_validators(ctx.state)
    require_member(ctx, seat.organisation)
    if ctx.state.exists(keys.seat(seat.node)):
        raise AlreadyExists(key=f"{seats.GOVERNANCE}:{keys.seat(seat.node)}")
    if action.instead_of is not None and not ctx.state.exists(keys.seat(action.instead_of)):
        raise NotFound(key=f"{seats.GOVERNANCE}:{keys.seat(action.instead_of)}")
    if len(seated) + len(others) >= seats.MAX_SEATS:
        raise TooManyValidators(limit=seats.MAX_SEATS)
    _require_acceptable(ctx, seat, _leaving_for(ctx, seat, action.instead_of))
    # WRITE
    _offer_seat(ctx, seat, instead_of=action.instead_of)


def reinstate_validator(ctx: Context, action: ReinstateValidator) -> None:
    """Offer a suspended node its seat again, or any validator a new key.

    Raises
    ------
    NotFound : the node has no seat
    NotSuspended : it is active with this key
    AlreadyExists : the key is or was another node's
    ShareTooLarge : its organisation could stop the ledger alone
    """
    # READ
    before = ctx.state.get(keys.seat(action.node), Seat)
    seat = replace(before, public_key=action.public_key or before.public_key, status=SeatStatus.ACTIVE)
    # CHECK
    if seat == before:
        raise NotSuspended(node=before.node)
    _require_acceptable(ctx, seat, [before])
    # WRITE
    _offer_seat(ctx, seat)


def take_seat(ctx: Context, request: TakeSeat) -> Seat:
    """Accept a validator seat offered to a node of the caller's organisation; it signs two blocks later.

    Raises
    ------
    NotFound : the node is offered none
    Forbidden : it is another organisation's
    KeyNotProven : the signature is not the offered key's
    AlreadyExists, ShareTooLarge, NodeIdMissing : as in `add_validator`, if this has changed since the vote
    TooFewSigning : the ledger could stop if the node did not sign
    """
    # READ
    offer = ctx.state.get(keys.offer(request.node), SeatOffer)
    seat = replace(offer.seat, since_height=ctx.block.height)
    leaving = _leaving_for(ctx, seat, offer.instead_of)
    # CHECK
    if ctx.caller.organisation != seat.organisation:
        raise Forbidden(needed=f"a caller of {seat.organisation}")
    _require_proof(ctx, offer, request.signature)
    _require_acceptable(ctx, seat, leaving)
    quorum.require_quorum(ctx, _seats_with(ctx, seat, leaving))
    # WRITE
    take_back(ctx, leaving, [offer])
    _seat_node(ctx, seat)
    for former in leaving:
        # A member that replaces its own node, or a suspended one, may have lost that node's keys.
        is_handed_over = former.organisation != seat.organisation and former.status is SeatStatus.ACTIVE
        if ctx.rules_version >= MEMBERS_LEAVE_IN_ORDER and is_handed_over:
            list_former_validator(ctx, former)
    return seat


def remove_validator(ctx: Context, action: RemoveValidator) -> None:
    """Remove a node's validator seat, and any seat that is offered to it.

    Raises
    ------
    NotFound : it has neither
    TooFewValidators, TooFewSigning, ShareTooLarge : see `quorum.require_dispensable`
    """
    # READ
    leaving = [seat for seat in seats.all_seats(ctx.state) if seat.node == action.node]
    offers = [offer for offer in seats.all_offers(ctx.state) if offer.seat.node == action.node]
    # CHECK
    if not leaving and not offers:
        raise NotFound(key=f"{seats.GOVERNANCE}:{keys.seat(action.node)}")
    quorum.require_dispensable(ctx, leaving)
    # WRITE
    take_back(ctx, leaving, offers)


def take_back(ctx: Context, leaving: Sequence[Seat], offers: Sequence[SeatOffer]) -> None:
    """Remove seats, and seats that were offered; the owners of keys stay recorded."""
    for seat in leaving:
        _remove_seat(ctx, seat)
    for offer in offers:
        _end_offer(ctx, offer)


def lapse(ctx: Context, due: NodeName) -> None:
    """Take back an offered seat that was not taken in time."""
    offer = ctx.state.find(keys.offer(due.node), SeatOffer)
    if offer is not None and offer.until_s < ctx.block_time_s:
        take_back(ctx, [], [offer])


def _leaving_for(ctx: Context, seat: Seat, instead_of: str | None) -> list[Seat]:
    """Return the seats that end when this one is taken: the node's old seat, and the one it replaces."""
    return [each for each in seats.all_seats(ctx.state) if each.node in (seat.node, instead_of)]


def _seats_with(ctx: Context, seat: Seat, leaving: Sequence[Seat]) -> list[Seat]:
    return [*(each for each in seats.all_seats(ctx.state) if each not in leaving), seat]


def _require_acceptable(ctx: Context, seat: Seat, leaving: Sequence[Seat]) -> None:
    """Raise if the key is another node's, a required node ID is missing, or the share would be too large."""
    key = keys.owner(address_of(seat.public_key))
    owner = ctx.state.find(key, KeyOwner)
    if owner is not None and owner != KeyOwner(organisation=seat.organisation, node=seat.node):
        raise AlreadyExists(key=f"{seats.GOVERNANCE}:{key}")  # evidence must name one offender
    if seat.node_id is None and observers_are_listed(ctx.state):
        raise NodeIdMissing(node=seat.node)
    quorum.require_balance(ctx, _seats_with(ctx, seat, leaving))


def _require_proof(ctx: Context, offer: SeatOffer, signature: bytes) -> None:
    seat = offer.seat
    statement = seat_statement(
        ctx.block.chain_id, organisation=seat.organisation, node=seat.node, block_hash=offer.block_hash
    )
    try:
        verify_ed25519(seat.public_key, signature, statement)
    except IdentityRejected:
        raise KeyNotProven(node=seat.node) from None


def _offer_seat(ctx: Context, seat: Seat, *, instead_of: str | None = None) -> None:
    until_s = ctx.block_time_s + OFFER_S
    offer = SeatOffer(seat=seat, instead_of=instead_of, block_hash=ctx.block_hash, until_s=until_s)
    ctx.state.put(keys.offer(seat.node), offer)
    ctx.schedule(until_s, "lapse", NodeName(node=seat.node))
    ctx.emit("seat_offered", offer)


def _end_offer(ctx: Context, offer: SeatOffer) -> None:
    ctx.state.delete(keys.offer(offer.seat.node))
    ctx.emit("seat_offer_ended", offer)


def _remove_seat(ctx: Context, seat: Seat) -> None:
    seats.delete_seat(ctx, seat)
    ctx.emit("validator_removed", seat)


def _seat_node(ctx: Context, seat: Seat) -> None:
    seats.save_seat(ctx, seat)
    ctx.emit("validator_added", seat)
