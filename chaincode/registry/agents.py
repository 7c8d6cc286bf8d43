"""Agent keys: a home authorises a key to trade for it within limits, and can revoke the key.

The key needs no certificate: the home vouches for it, and can end it without its organisation's help.
"""

from msgspec.structs import replace

from chaincode.api import AlreadyExists, Context, Forbidden, InvalidArgument, Mandate, Page
from chaincode.api.versions import CAS_REPLACEABLE
from chaincode.registry import keys
from chaincode.registry.delegations import end_delegation
from chaincode.registry.errors import CertificateRefused, MembershipRefusal
from chaincode.registry.membership import admit, rejections_as
from chaincode.registry.records import (
    AgentIds,
    AgentKey,
    Client,
    ClientId,
    ClientStatus,
    Mandates,
    PageOfAgents,
)
from identity.digests import agent_id
from identity.signatures import VerifyingKey

MAX_AGENTS = 10
"""Maximum number of agent keys that one home can have at a time."""


def authorise_agent(ctx: Context, request: AgentKey) -> Client:
    """Authorise a key to trade for the calling home, or change its mandate.

    Raises
    ------
    CertificateRefused : it is no public key on P-256
    InvalidArgument : it would end in the past, or the home has the maximum number of agents
    """
    # READ
    home = ctx.caller
    client_id = agent_id(home.party_id, request.public_key)
    others = [
        each for _, each in ctx.state.range(ClientId, "agent", home.party_id) if each.client_id != client_id
    ]
    # CHECK
    with rejections_as(CertificateRefused):
        VerifyingKey.from_spki(request.public_key)
    if request.until_s <= ctx.block_time_s:
        raise InvalidArgument(reason="until_s must lie in the future")
    if len(others) >= MAX_AGENTS:
        raise InvalidArgument(reason=f"a home has at most {MAX_AGENTS} agents: revoke one")
    # WRITE
    agent = Client(
        client_id=client_id,
        party_id=home.party_id,
        organisation=home.organisation,
        role=home.role,
        attributes={},
        not_before_s=ctx.block.machine_s(ctx.block_time_s),
        not_after_s=ctx.block.machine_s(request.until_s),
        public_key=request.public_key,
        mandate=request.mandate,
        authorised_by=home.client_id,
    )
    ctx.state.put(keys.client(client_id), agent)
    ctx.state.put(keys.agent(home.party_id, client_id), ClientId(client_id=client_id))
    end_delegation(ctx, home.party_id)  # pairing may revoke the previous key only in a later transaction
    ctx.emit("agent_authorised", agent)
    return agent


def revoke_agent(ctx: Context, request: ClientId) -> None:
    """Revoke an agent's key of the calling home; its open orders stay until the home cancels them.

    Raises
    ------
    NotFound : no such key
    Forbidden : it is another home's agent
    AlreadyExists : it is revoked already
    """
    # READ
    agent = ctx.state.get(keys.client(request.client_id), Client)
    # One that a registrar has revoked stays in the list, which a thief of the CA could fill with them.
    is_listed = ctx.rules_version >= CAS_REPLACEABLE and ctx.state.exists(
        keys.agent(agent.party_id, agent.client_id)
    )
    # CHECK
    if agent.mandate is None or agent.party_id != ctx.caller.party_id:
        raise Forbidden(needed="the home that has authorised it")
    if agent.status is ClientStatus.REVOKED and not is_listed:
        raise AlreadyExists(key=f"registry:{keys.revocation(agent.organisation, agent.client_id)}")
    # WRITE
    ctx.state.put(keys.client(agent.client_id), replace(agent, status=ClientStatus.REVOKED))
    ctx.state.delete(keys.agent(agent.party_id, agent.client_id))
    ctx.emit("agent_revoked", request)


def list_agents(ctx: Context, request: PageOfAgents) -> Page[Client]:
    """Show the keys that may trade for the calling home, page by page."""
    page = ctx.state.page(
        ClientId, "agent", ctx.caller.party_id, limit=request.limit, bookmark=request.bookmark
    )
    agents = [ctx.state.get(keys.client(each.client_id), Client) for each in page.items]
    return Page(items=agents, bookmark=page.bookmark)


def read_mandates(ctx: Context, request: AgentIds) -> Mandates:
    """Show a utility the current trading limits (mandates) of the listed agent keys of its homes."""
    return Mandates(mandates=[_mandate_in_force(ctx, client_id) for client_id in request.client_ids])


def _mandate_in_force(ctx: Context, client_id: str) -> Mandate | None:
    try:
        agent = admit(ctx.overlay, bytes.fromhex(client_id), (), at_s=ctx.block.machine_s(ctx.block_time_s))
    except MembershipRefusal:
        return None
    return agent.mandate if agent.organisation == ctx.caller.organisation else None
