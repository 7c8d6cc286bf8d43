"""Voting keys, with which an administrator proposes and votes in a browser.

Only the organisation's root CA certifies one. `chaincode.api.context.require_within_vote` limits its calls.
"""

from hashlib import sha256
from typing import Annotated

from msgspec import Meta

from chaincode.api import Context, Forbidden, InvalidArgument, Record
from chaincode.api.context import VOTER_ROLE
from chaincode.api.records import PartyId, organisation_of
from chaincode.registry import clients, keys, membership, origins
from chaincode.registry.errors import ClientRevoked
from chaincode.registry.records import Binding, Certificate, Client, ClientId, ClientStatus, OrganisationId
from identity.digests import client_id


class VotingCertificate(Record, frozen=True, kw_only=True):
    """A voting key's party, and its certificate followed by that of the root CA."""

    party_id: PartyId
    chain: Annotated[list[Certificate], Meta(min_length=2, max_length=2)]


class VotingKeys(Record, frozen=True, kw_only=True):
    """The voting keys of an organisation that are neither revoked nor replaced; they may have expired."""

    keys: list[Client]


def enrol_voting_key(ctx: Context, request: VotingCertificate) -> None:
    """Record a voting key of the caller's organisation. It replaces the party's earlier one.

    Raises
    ------
    Forbidden : a market's issuing CA has certified the caller, or the party is of another organisation
    InvalidArgument : the certificate is not this party's voting key, or the party has another role
    CertificateRefused, ClientRevoked : the root CA has not issued it, or its key was revoked or replaced
    """
    # READ
    binding = Binding(party_id=request.party_id, client_id=client_id(request.chain[0]))
    before = clients.acting_client(ctx, request.party_id)
    # CHECK
    if origins.is_limited(ctx):
        raise Forbidden(needed="a registrar of the root CA")
    clients.require_own(ctx, organisation_of(request.party_id))
    if before is not None and before.role != VOTER_ROLE:
        raise InvalidArgument(reason=f"{request.party_id} has the role {before.role}: choose another name")
    clients.check_bindable(ctx, binding)
    # WRITE
    clients.bind(ctx, binding)
    # This verifies the chain, and needs the binding. A refusal undoes the whole transaction.
    client = membership.admit(
        ctx.overlay,
        bytes.fromhex(binding.client_id),
        request.chain,
        at_s=ctx.block.machine_s(ctx.block_time_s),
        rules_version=ctx.rules_version,
    )
    if (client.party_id, client.role) != (request.party_id, VOTER_ROLE):
        raise InvalidArgument(reason=f"the certificate must be that of {request.party_id} as {VOTER_ROLE}")
    _record_key(ctx, client, renewed=before)
    ctx.state.put(keys.voter(client.organisation, client.party_id), binding)
    ctx.emit("voting_key_enrolled", binding)


def _record_key(ctx: Context, client: Client, *, renewed: Client | None) -> None:
    """Remember a public key. Refuse one that was enrolled before, unless it is still active for this holder.

    The command that has certified a stolen key may be repeated by mistake, and then makes a new certificate.
    """
    name = keys.voting_key(client.organisation, sha256(client.public_key).hexdigest())
    earlier = ctx.state.find(name, ClientId)
    is_renewal = renewed and renewed.public_key == client.public_key and renewed.status is ClientStatus.ACTIVE
    if earlier and not is_renewal:
        raise ClientRevoked(client_id=earlier.client_id)
    ctx.state.put(name, ClientId(client_id=client.client_id))


def list_voting_keys(ctx: Context, request: OrganisationId) -> VotingKeys:
    """Show an organisation's voting keys."""
    found = []
    for _, binding in ctx.state.range(Binding, "voter", request.organisation):
        client = ctx.state.get(keys.client(binding.client_id), Client)
        is_outdated = origins.is_outdated(ctx.state, client.organisation, client.client_id)
        if client.status is ClientStatus.ACTIVE and not is_outdated:
            found.append(client)
    return VotingKeys(keys=found)
