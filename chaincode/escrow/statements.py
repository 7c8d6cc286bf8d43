"""The messages that purses and hold nodes sign, and the checks shared by ledger, nodes and payees.

The protocol is FastPay's (M. Baudet, G. Danezis, A. Sonnino 2020, arXiv 2003.11506): an account's orders are
numbered, and a number has one certificate at most, because two quorums share an honest node that signs once.
"""

from hashlib import sha256
from itertools import pairwise
from typing import Final

from chaincode.api import Record
from chaincode.api.records import encode, organisation_of
from chaincode.escrow.errors import TooFewVotes
from chaincode.escrow.records import Commitment, Held, Opening, Series, Term
from chaincode.existence.errors import ProofRefused
from chaincode.registry.membership import rejections_as
from identity.digests import with_lengths
from identity.signatures import VerifyingKey
from identity.verify import verify_voucher

_LABEL: Final = "wattloom/escrow/{}/v1"


def purse_id(organisation: str, public_key: bytes, *, term: int) -> str:
    """Return a purse's ID from its organisation, its public key (DER SubjectPublicKeyInfo) and its term.

    It has the form of a party's name, but no certificate may carry it, so nobody acts as a purse.
    """
    return f"{organisation}.{sha256(_statement('key', term.to_bytes(8, 'big'), public_key)).hexdigest()}"


def purse_statement(chain_id: str, *, purse: str, amount_nano: int) -> bytes:
    """Return what an organisation signs blindly to fill a purse with an amount."""
    return _statement("purse", chain_id.encode(), purse.encode(), amount_nano.to_bytes(8, "big"))


def commitment_statement(chain_id: str, commitment: Commitment) -> bytes:
    """Return what a purse's key signs to commit money."""
    return _statement("commitment", chain_id.encode(), encode(commitment))


def commitment_id(chain_id: str, commitment: Commitment) -> str:
    """Return a commitment's ID: the SHA-256 of its signed message. Meter receipts refer to this ID."""
    return sha256(commitment_statement(chain_id, commitment)).hexdigest()


def hold_statement(commitment_id: str) -> bytes:
    """Return what a hold node signs to hold a commitment's money."""
    return _statement("hold", bytes.fromhex(commitment_id))


def reclaim_statement(chain_id: str, *, purse: str, purpose: str, until_s: int) -> bytes:
    """Return the message that a purse signs to reclaim its remaining money. It is valid until `until_s`."""
    where = bytes.fromhex(purpose)
    return _statement("reclaim", chain_id.encode(), purse.encode(), where, until_s.to_bytes(8, "big"))


def offer_statement(chain_id: str, *, offer_id: str, unsold_wh: int) -> bytes:
    """Return the message that a purse signs to state how much of an offer's energy is still for sale."""
    return _statement("offer", chain_id.encode(), bytes.fromhex(offer_id), unsold_wh.to_bytes(8, "big"))


def publication_statement(chain_id: str, *, offer_id: str, negotiation_key: bytes) -> bytes:
    """Return the message that both a purse and a negotiation key sign to publish an offer."""
    return _statement("publication", chain_id.encode(), bytes.fromhex(offer_id), negotiation_key)


def sale_statement(commitment_id: str) -> bytes:
    """Return the message that a payee's purse signs to agree that a deal counts against its offer."""
    return _statement("sale", bytes.fromhex(commitment_id))


def purpose_of(record: Record) -> str:
    """Return the hash that names a record, such as the `Deal` or `Exit` that a commitment is for."""
    return sha256(_statement(type(record).__name__.lower(), encode(record))).hexdigest()


def _statement(kind: str, *fields: bytes) -> bytes:
    return with_lengths(_LABEL.format(kind).encode(), *fields)


def verify_commitment(chain_id: str, commitment: Commitment, *, public_key: bytes, signature: bytes) -> None:
    """Raise `ProofRefused` unless the purse's own key has signed the commitment."""
    statement = commitment_statement(chain_id, commitment)
    verify_own(commitment.purse, commitment.term, statement, public_key=public_key, signature=signature)


def verify_own(purse: str, term: int, statement: bytes, *, public_key: bytes, signature: bytes) -> None:
    """Raise `ProofRefused` unless the public key is the purse's, and has signed the statement."""
    require_own_key(purse, term, public_key)
    with rejections_as(ProofRefused):
        VerifyingKey(public_key).verify(signature, statement)


def require_own_key(purse: str, term: int, public_key: bytes) -> None:
    """Raise `ProofRefused` unless the purse's ID is derived from this public key."""
    if purse_id(organisation_of(purse), public_key, term=term) != purse:
        raise ProofRefused(reason="PURSE_KEY", sentence="the public key is not the purse's")


def verify_votes(chain_id: str, held: Held, term: Term) -> None:
    """Raise unless the purse has signed the commitment, and a quorum of its term's nodes holds it.

    Raises
    ------
    ProofRefused : a signature is invalid, or a vote is of no node of the term
    TooFewVotes : fewer than a quorum of different nodes
    """
    verify_commitment(chain_id, held.commitment, public_key=held.public_key, signature=held.signature)
    statement = hold_statement(commitment_id(chain_id, held.commitment))
    voters = [vote.node for vote in held.votes]
    if any(first >= second for first, second in pairwise(voters)):
        raise ProofRefused(reason="VOTES_ORDER", sentence="votes must be sorted by node, one of each")
    if len(voters) < term.quorum:
        raise TooFewVotes(votes=len(voters), needed=term.quorum)
    if voters[-1] >= len(term.nodes):
        raise ProofRefused(reason="VOTES_NODE", sentence=f"term {term.number} has no node {voters[-1]}")
    with rejections_as(ProofRefused):
        for vote in held.votes:
            VerifyingKey(term.nodes[vote.node].public_key).verify(vote.signature, statement)


def verify_opening(chain_id: str, purse: str, opening: Opening, series: Series) -> None:
    """Raise `ProofRefused` unless the purse's organisation has signed it for this amount."""
    statement = purse_statement(chain_id, purse=purse, amount_nano=opening.amount_nano)
    with rejections_as(ProofRefused):
        verify_voucher(series.blind_key, statement, opening.signature)
