"""Declarations, by which a home proves to its own utility what it has traded in private.

The utility must know these trades, because it bills the rest of the home's energy. Nobody else learns of
them: a declaration goes only to the home's organisation, and the ledger sees neither the declaration nor the
home's name. A home that hides a purchase pays the ordinary tariff for it. A home that hides a sale cannot
order new purses with those earnings. The buyer of a hidden sale would pay twice, so a seller announces the
sale by submitting its declaration before the payment.
"""

import time
from enum import StrEnum
from typing import Final

from chaincode.api import Record
from chaincode.api.records import organisation_of
from chaincode.escrow.records import Commitment, Deal, Paid
from chaincode.escrow.statements import commitment_id, purpose_of, purse_id, require_own_key
from chaincode.existence.errors import ProofRefused
from chaincode.registry.membership import rejections_as
from chaincode.registry.records import Certificate, PublicKey, Signature
from identity.credentials import ClientIdentity
from identity.digests import with_lengths
from identity.errors import IdentityRejected
from identity.existence.signers import OpenSslSigner
from identity.signatures import VerifyingKey
from identity.verify import verify_client
from market.holds.errors import DeclarationRefused

_LABEL: Final = b"wattloom/holds/declaration/v1"

OLDEST_TERMS: Final = 26
"""Maximum number of terms by which a seller's purse can differ from the buyer's purse. The ledger forgets a
term after a year.
"""

IN_BROWSER: Final = {"keeper": "browser"}
"""The attributes of a browser's certificate. Such a certificate may declare trades only while it is the key
through which its home acts.
"""


class TradeSide(StrEnum):
    """A home's side of a trade."""

    BOUGHT = "bought"
    SOLD = "sold"


class Declaration(Record, frozen=True, kw_only=True):
    """A home's statement that it took part in a trade, signed by its purse's key and by the home itself.

    `chain` is the home's certificate, and those between it and its organisation's.
    """

    side: TradeSide
    commitment: Commitment
    deal: Deal
    public_key: PublicKey
    signature: Signature
    chain: list[Certificate]
    home_signature: Signature


class PrivateTrade(Record, frozen=True, kw_only=True):
    """A private trade, which the utility deducts from a home's metered energy; positive is bought.

    `partner` is the organisation of the other purse, `term` that of the commitment. Trades stored by release
    861bf0a have no price.
    """

    party_id: str
    commitment_id: str
    purse: str
    partner: str
    term: int
    energy_wh: int
    starts_at_s: int
    ends_at_s: int
    price_nano_per_wh: int | None = None


class Countersignature(Record, frozen=True, kw_only=True):
    """The home's part of a declaration; an agent without the home's own key gets it from its utility."""

    chain: list[Certificate]
    signature: Signature


def countersign(
    home: ClientIdentity, side: TradeSide, commitment: Commitment, *, chain_id: str
) -> Countersignature:
    """Sign, as the home, that it was this side (buyer or seller) of a trade."""
    statement = _statement(side, commitment_id(chain_id, commitment), home.certificate)
    return Countersignature(chain=list(home.chain[:-1]), signature=home.sign(statement))


def declare(
    home: ClientIdentity,
    purse: OpenSslSigner,
    side: TradeSide,
    commitment: Commitment,
    deal: Deal,
    *,
    chain_id: str,
) -> Declaration:
    """Build a home's declaration of a trade, signed by the home and by the key of the purse that it used."""
    signed = countersign(home, side, commitment, chain_id=chain_id)
    return declare_with(signed, purse, side, commitment, deal, chain_id=chain_id)


def declare_with(
    home: Countersignature,
    purse: OpenSslSigner,
    side: TradeSide,
    commitment: Commitment,
    deal: Deal,
    *,
    chain_id: str,
) -> Declaration:
    """Build a declaration from the purse's key and a countersignature that the home has already made."""
    statement = _statement(side, commitment_id(chain_id, commitment), home.chain[0])
    return Declaration(
        side=side,
        commitment=commitment,
        deal=deal,
        public_key=purse.spki,
        signature=purse.sign(statement),
        chain=home.chain,
        home_signature=home.signature,
    )


def _statement(side: TradeSide, commitment: str, certificate: bytes) -> bytes:
    return with_lengths(_LABEL, side.encode(), bytes.fromhex(commitment), certificate)


def _term_of(purse: str, said: Declaration) -> int:
    """Return the term of the purse that declares a trade.

    A seller's purse may be from an earlier or a later term than the buyer's purse.
    """
    term = said.commitment.term
    organisation = organisation_of(purse)
    near = range(max(term - OLDEST_TERMS, 0) + 1, term + OLDEST_TERMS)
    terms = sorted(near, key=lambda each: abs(each - term)) if said.side is TradeSide.SOLD else ()
    return next((each for each in terms if purse_id(organisation, said.public_key, term=each) == purse), term)


def verify_declaration(
    chain_id: str, said: Declaration, paid: Paid, *, authority: bytes, at_s: int | None = None
) -> PrivateTrade:
    """Verify a home's declaration, and return the trade that it proves.

    Parameters
    ----------
    paid : what the ledger says of the commitment (`escrow:read_paid`)
    authority : certificate of the organisation whose homes declare here
    at_s : when the home's certificate must be valid; None: now

    Raises
    ------
    DeclarationRefused : home, deal or payment do not belong together
    ProofRefused : a signature does not hold, or the key is not the purse's
    """
    commitment, deal = said.commitment, said.deal
    name = commitment_id(chain_id, commitment)
    purse, other = commitment.purse, deal.payee
    if said.side is TradeSide.SOLD:
        purse, other = other, purse
    # (1) a home of this organisation, which says so itself
    try:
        member = verify_client((*said.chain, authority), authority, at_s=at_s or int(time.time()))
    except IdentityRejected as error:
        raise DeclarationRefused(f"declare trades to your own organisation: {error}") from error
    statement = _statement(said.side, name, said.chain[0])
    with rejections_as(ProofRefused):
        VerifyingKey(member.public_key).verify(said.home_signature, statement)
        # (2) the holder of the purse
        VerifyingKey(said.public_key).verify(said.signature, statement)
    require_own_key(purse, _term_of(purse, said), said.public_key)
    # (3) a trade that was paid, out of or into a purse of this organisation
    if purpose_of(deal) != commitment.purpose or paid.commitment_id != name:
        raise DeclarationRefused("deal, commitment and payment do not belong together")
    if organisation_of(purse) != member.organisation:
        raise DeclarationRefused(f"the purse is of {organisation_of(purse)}, not of {member.organisation}")
    if deal.starts_at_s >= deal.ends_at_s:
        raise DeclarationRefused("the deal has no time of delivery")
    return PrivateTrade(
        party_id=f"{member.organisation}.{member.name}",
        commitment_id=name,
        purse=purse,
        partner=organisation_of(other),
        term=commitment.term,
        energy_wh=paid.energy_wh if said.side is TradeSide.BOUGHT else -paid.energy_wh,
        starts_at_s=deal.starts_at_s,
        ends_at_s=deal.ends_at_s,
        price_nano_per_wh=deal.price_nano_per_wh,
    )
