"""Delegations: a home's agent key lets its utility send the home's orders, within that key's mandate.

A delegation grants nothing of its own. Each use checks the key as if it had signed the order itself.
"""

from typing import Annotated

from msgspec import Meta

from chaincode.api import Context, Forbidden, Record
from chaincode.api.records import HexDigest, PartyId, organisation_of
from chaincode.api.versions import ORDER_BATCHES
from chaincode.registry import keys
from chaincode.registry.errors import MembershipRefusal
from chaincode.registry.membership import admit
from chaincode.registry.records import Client, Mandates


class DelegateOrders(Record, frozen=True, kw_only=True):
    """The utility that may send a home's orders."""

    utility: PartyId


class OrderDelegation(Record, frozen=True, kw_only=True):
    """The utility that may send a home's orders, and the agent key that has allowed it."""

    utility: PartyId
    client_id: HexDigest


class HomeIds(Record, frozen=True, kw_only=True):
    """Reference to up to 1,000 homes.

    Fields
    ------
    party_ids : the homes
    """

    party_ids: Annotated[list[PartyId], Meta(max_length=1_000)]


def delegate_orders(ctx: Context, request: DelegateOrders) -> None:
    """Let a utility order for the calling agent's home, until the key ends or the home authorises any key.

    Raises
    ------
    Forbidden : the caller is no agent key, or the utility belongs to another organisation
    """
    # CHECK
    if ctx.caller.mandate is None:
        raise Forbidden(needed="the key of the home's agent")
    if organisation_of(request.utility) != ctx.caller.organisation:
        raise Forbidden(needed="a utility of the home's own organisation")
    # WRITE
    delegation = OrderDelegation(utility=request.utility, client_id=ctx.caller.client_id)
    ctx.state.put(keys.order_delegation(ctx.caller.party_id), delegation)


def end_delegation(ctx: Context, party_id: str) -> None:
    """End a home's delegation, if it has one."""
    key = keys.order_delegation(party_id)
    if ctx.rules_version >= ORDER_BATCHES and ctx.state.exists(key):
        ctx.state.delete(key)


def find_delegating_agent(ctx: Context, party_id: str) -> Client | None:
    """Return the valid agent key that has delegated a home's orders to the caller; for any contract."""
    delegation = ctx.within("registry").state.find(keys.order_delegation(party_id), OrderDelegation)
    if delegation is None or delegation.utility != ctx.caller.party_id:
        return None
    now_s = ctx.block.machine_s(ctx.block_time_s)
    try:
        return admit(ctx.overlay, bytes.fromhex(delegation.client_id), (), at_s=now_s)
    except MembershipRefusal:
        return None


def read_delegations(ctx: Context, request: HomeIds) -> Mandates:
    """Show a utility the mandate within which it may order for each listed home, or null if it may not."""
    agents = [find_delegating_agent(ctx, party_id) for party_id in request.party_ids]
    return Mandates(mandates=[None if agent is None else agent.mandate for agent in agents])
