"""The payee's checks: verify before delivery that a payment is held, and prove it by Merkle roots."""

from contextlib import suppress
from typing import Final

from chaincode.api import NotFound
from chaincode.api.records import organisation_of
from chaincode.escrow.offers import Offered, OfferRef, check_sale
from chaincode.escrow.records import HoldRoot, PurseRef, PurseView
from chaincode.escrow.statements import commitment_id, purpose_of, verify_opening, verify_votes
from identity.digests import leaf_hash
from identity.errors import IdentityRejected
from identity.transparency_log import verify_inclusion
from market.currencies import ask_currencies
from market.holds.errors import PaymentRefused
from market.holds.home import Payment, PurseOwner
from market.holds.ledger import read_root
from network.client import Refused

SETTLE_S: Final = 3_600
"""Least time between the end of delivery and a commitment's expiry that a payee accepts, s."""


async def check_payment(home: PurseOwner, payment: Payment) -> str:
    """Verify that a payment is held for this home; return the commitment ID for the meter's receipt.

    Raises
    ------
    PaymentRefused : the payment is for another deal or payee, is in another currency, expires too early, or
        comes from an unknown purse
    NodeRefused, OtherPurpose, SoldOut : the deal names an offer that does not cover the deal
    ProofRefused, TooFewVotes : the commitment lacks the votes of a quorum of hold nodes
    """
    held, deal = payment.held, payment.deal
    commitment = held.commitment
    # (1) what was agreed on, for this home
    if purpose_of(deal) != commitment.purpose or deal.price_nano != commitment.amount_nano:
        raise PaymentRefused("the deal is not what the commitment is for")
    if not home.wallet.owns(deal.payee):
        raise PaymentRefused(f"{deal.payee} is paid, which is not a purse of this wallet")
    organisations = {organisation_of(commitment.purse), home.organisation}
    currencies = await ask_currencies(home.client) if len(organisations) > 1 else None
    if currencies and currencies.differ(organisations):
        raise PaymentRefused("the buyer's utility bills in another currency")
    if deal.offer is not None:
        named = OfferRef(starts_at_s=deal.starts_at_s, offer_id=deal.offer)
        offered = await home.relay("read_offer", named, Offered)
        check_sale(offered, deal, deal.energy_wh)
    # (2) with time to settle after delivery
    if commitment.expires_at_s < max(deal.ends_at_s, int(home.now_s())) + SETTLE_S:
        raise PaymentRefused(f"the commitment expires within {SETTLE_S} s after delivery")
    # (3) held by a quorum
    nodes = await home.nodes(commitment.term)
    if commitment.expires_at_s > nodes.term.ends_at_s:
        raise PaymentRefused("the commitment expires after its purse's term")
    verify_votes(home.chain_id, held, nodes.term)
    # (4) out of a purse that the ledger knows, or will know by the opening
    if held.opening is None:
        reference = PurseRef(purse=commitment.purse, term=commitment.term)
        view = await home.relay("read_purse", reference, PurseView)
        if not view.purse.filled and view.balance_nano < commitment.amount_nano:
            raise PaymentRefused("the ledger does not know the purse, and its opening is missing")
    else:
        amount_nano = held.opening.amount_nano
        issuer = organisation_of(commitment.purse)
        try:
            series = await home.series(commitment.term, amount_nano, issuer)
        except Refused as refusal:
            if refusal.code != NotFound.code:
                raise
            raise PaymentRefused(f"{issuer} signs no purses of {amount_nano} nano") from refusal
        verify_opening(home.chain_id, commitment.purse, held.opening, series)
    return commitment_id(home.chain_id, commitment)


async def prove_payment(home: PurseOwner, payment: Payment) -> dict[str, HoldRoot]:
    """Return the roots on the ledger that cover a payment, by the organisation that recorded them."""
    name = commitment_id(home.chain_id, payment.held.commitment)
    covering = {}
    nodes = await home.nodes(payment.held.commitment.term)
    for organisation, proof in (await nodes.proofs(payment.held)).items():
        root = await read_root(home.client, organisation)
        if root is not None and proof.commitments == root.commitments:
            with suppress(IdentityRejected):
                verify_inclusion(
                    leaf_hash(bytes.fromhex(name)),
                    proof.index,
                    proof.commitments,
                    proof.path,
                    bytes.fromhex(root.root),
                )
                covering[organisation] = root
    return covering
