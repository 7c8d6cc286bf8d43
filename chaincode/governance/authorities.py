"""Replacing an organisation's CA without the old key, which may be lost or stolen.

The organisation's validator key signs the new CA, and the other members approve it. The organisation itself
sends no transaction, because a thief of its CA key can lock its administrators out. This is no `Action` of a
proposal, since released programs could not read a proposal of a new kind.
"""

from typing import Annotated, Final

from msgspec import Meta

from chaincode.api import Context, InvalidArgument, Record
from chaincode.api.records import HexDigest, Name, TimeS
from chaincode.api.versions import CA_APPROVALS_BY_CERTIFICATE
from chaincode.governance import keys, seats
from chaincode.governance.errors import AuthorityNotSigned
from chaincode.governance.messages import ProposalNumber
from chaincode.governance.records import Seat, SeatStatus
from chaincode.registry import organisations
from chaincode.registry.records import Certificate, Organisation
from identity.digests import client_id, replacement_statement
from identity.errors import IdentityRejected
from identity.signatures import verify_ed25519
from wattloom import DAY_S

LONGEST_REQUEST_S: Final = 30 * DAY_S


class NewAuthority(Record, frozen=True, kw_only=True):
    """An organisation's request for a new CA, signed by one of its active validators.

    Fields
    ------
    until_s : when the request and its approvals expire, in real time; at most 30 days ahead
    signature : of the node's validator key over `identity.digests.replacement_statement`
    """

    organisation: Name
    ca_certificate: Certificate
    node: Name
    until_s: TimeS
    signature: Annotated[bytes, Meta(min_length=64, max_length=64, description="Ed25519 signature, base64")]


class Approval(Record, frozen=True, kw_only=True):
    """A member's approval of another member's new CA, which is named by its SHA-256."""

    certificate_id: HexDigest
    until_s: TimeS


class AuthorityVotes(Record, frozen=True, kw_only=True):
    """The votes for an organisation's new CA. The CA is replaced when `yes` reaches `needed`."""

    organisation: Name
    certificate_id: HexDigest
    approved_by: list[str]
    yes: int
    needed: int


def approve_authority(ctx: Context, request: NewAuthority) -> AuthorityVotes:
    """Approve another organisation's new CA. The approval that completes the majority replaces the old CA.

    More than two thirds of the other organisations' votes are needed. If no other organisation has a vote,
    any administrator may submit the request. A member's later approval replaces its earlier one.

    Raises
    ------
    AuthorityNotSigned : no active validator of the organisation has signed this request
    InvalidArgument : the request has expired or lasts too long, or the caller is of that organisation
    NotAnElector : the caller's organisation has no vote
    CertificateRefused : it is no CA of this organisation, is not valid now, or was its CA before
    """
    # READ
    name = request.organisation
    now_s = ctx.block.machine_s(ctx.block_time_s)
    others = {each: votes for each, votes in seats.electorate(ctx.overlay).items() if each != name}
    new = Organisation(organisation=name, ca_certificate=request.ca_certificate)
    # CHECK
    _require_signed(ctx, request)
    if not now_s <= request.until_s <= now_s + LONGEST_REQUEST_S:
        raise InvalidArgument(reason="the request has expired, or lasts more than 30 days: ask for a new one")
    if others:
        seats.require_elector(ctx)
        if ctx.caller.organisation == name:
            raise InvalidArgument(reason=f"{name} has no vote on its own CA: the other members approve it")
    organisations.check_replacement(ctx, new)
    # WRITE
    approval = Approval(certificate_id=client_id(request.ca_certificate), until_s=request.until_s)
    if others:
        ctx.state.put(keys.approval(name, ctx.caller.organisation), approval)
    approvers = [member for member in others if _has_approved(ctx, member, name, approval)]
    votes = AuthorityVotes(
        organisation=name,
        certificate_id=approval.certificate_id,
        approved_by=approvers,
        yes=sum(others[each] for each in approvers),
        needed=seats.majority(sum(others.values())) if others else 0,
    )
    ctx.emit("authority_approved", votes)
    if votes.yes >= votes.needed:
        organisations.replace_authority(ctx, new)
        _forget_votes(ctx, name)
    return votes


def _has_approved(ctx: Context, member: str, organisation: str, approval: Approval) -> bool:
    """Tell whether a member's stored approval counts together with `approval`."""
    stored = ctx.state.find(keys.approval(organisation, member), Approval)
    if stored is None or ctx.rules_version < CA_APPROVALS_BY_CERTIFICATE:
        return stored == approval
    has_expired = stored.until_s < ctx.block.machine_s(ctx.block_time_s)
    return stored.certificate_id == approval.certificate_id and not has_expired


def _require_signed(ctx: Context, request: NewAuthority) -> None:
    seat = ctx.state.find(keys.seat(request.node), Seat)
    refusal = AuthorityNotSigned(organisation=request.organisation, node=request.node)
    # (1) a validator of this organisation; a suspended one's key may be stolen too
    if seat is None or seat.organisation != request.organisation or seat.status is not SeatStatus.ACTIVE:
        raise refusal
    # (2) which has signed this CA, for this ledger and until this time
    statement = replacement_statement(
        ctx.block.chain_id,
        organisation=request.organisation,
        ca_certificate=request.ca_certificate,
        until_s=request.until_s,
    )
    try:
        verify_ed25519(seat.public_key, request.signature, statement)
    except IdentityRejected:
        raise refusal from None


def _forget_votes(ctx: Context, name: str) -> None:
    """Delete the used approvals, and the organisation's undecided votes, which a thief may have cast."""
    members = seats.member_organisations(ctx.overlay)
    stale = [keys.vote(each.number, name) for _, each in ctx.state.range(ProposalNumber, "open")]
    stale += [key for each in members for key in (keys.approval(name, each), keys.approval(each, name))]
    for key in stale:
        if ctx.state.exists(key):
            ctx.state.delete(key)
