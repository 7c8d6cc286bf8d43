"""Revoke on a restored solo ledger the keys that the old ledger has revoked since the backup."""

import asyncio
from contextlib import aclosing, suppress
from typing import NamedTuple

from chaincode.api.records import decode
from chaincode.registry.records import Client, ClientId, ClientStatus, Revocation
from identity.certificates import Authority
from identity.digests import agent_id
from identity.errors import IdentityError
from market.endpoint import Endpoint
from market.households.household import Household
from market.service.key_replacement import end_browser_key, replace_key
from market.service.market import submit_once
from market.service.renewal import KeyRenewal, RenewalRefused, bring_agents, homes_with_keys, officers_of
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from market.storage.ledger import running_ledger
from network.client import Refused
from network.state.history import StateReader, read_version
from wattloom.errors import WattloomError


class _Registry(NamedTuple):
    """The keys that a ledger knows by their IDs, and the IDs of all that it has revoked."""

    height: int
    clients: dict[str, Client]
    revoked: set[str]


def revoke_again(town: Town, old: Town | None) -> list[str]:
    """Repeat the revocations of the ledger in the market's last folder, and return notes for the operator.

    The market's own members and hosted agents get new keys, so that they go on working.
    """
    own = _read_registry(town)
    later = None
    with suppress(WattloomError, OSError):
        later = None if old is None else _read_registry(old)
    if later is None or later.height < own.height:
        return ["keys that were revoked since the backup are valid again; ask families to check under Keys"]
    if not (revoked := later.revoked - own.revoked):
        return []
    owners = {own.clients[each].party_id for each in revoked & own.clients.keys()}
    # An agent's key that is newer than the backup has no mandate here, so there is nothing to revoke.
    revoked -= {each for each in revoked - own.clients.keys() if _is_agent(later.clients.get(each))}
    asyncio.run(_revoke(town, revoked, owners, later))
    names = ", ".join(sorted(each.partition(".")[2] for each in owners))
    return [f"keys that were revoked since the backup are revoked again: {names}"] if names else []


async def _revoke(town: Town, revoked: set[str], owners: set[str], later: _Registry) -> None:
    with town.records() as records:
        homes = homes_with_keys(town, records)
    async with running_ledger(town, ReplayClock(0)) as endpoint:  # it stays at its last block's time
        for name in officers_of(town, homes):
            if town.member(name).client_id in revoked:
                with suppress(RenewalRefused):  # the key is in a hardware token
                    await replace_key(town, endpoint, name)
        for home in homes:
            if town.party(home.home) in owners:
                with suppress(IdentityError):  # a damaged key file; its revoked keys end below
                    revoked -= await _follow_home(town, endpoint, home, revoked, later)
        async with aclosing(KeyRenewal(town, endpoint, Authority.load(town.keys / "ca"))) as renewal:
            for client_id in sorted(revoked):
                await submit_once(renewal.registrar, "registry:revoke_client", ClientId(client_id=client_id))


async def _follow_home(
    town: Town, endpoint: Endpoint, home: Household, revoked: set[str], later: _Registry
) -> set[str]:
    """End a home's revoked browser and agents as the family did; return the IDs that are done."""
    name, party_id = home.home, town.party(home.home)
    member = town.member(name)
    hosted_id = town.agent(name).client_id
    agents = [each for each in later.clients.values() if each.party_id == party_id and _is_agent(each)]
    ended = {each.client_id for each in agents} & revoked
    async with aclosing(KeyRenewal(town, endpoint, Authority.load(town.keys / "ca"))) as renewal:
        client = renewal.registrar.acting_as(member)
        if (browser_id := await renewal.bound_to(name, member)) in revoked:
            await end_browser_key(town, renewal, name)
            await bring_agents(client, str(browser_id))
        if home.own_agent and agent_id(party_id, bytes.fromhex(home.own_agent)) in ended:
            with town.records() as records:  # or the portal could authorise that key again
                records.change_household(name, own_agent="")
        if not await renewal.is_accepted(name):  # a browser keeps the home's key, so the registrar revokes
            return {member.client_id}
        has_successor = any(each.status is ClientStatus.ACTIVE for each in agents)
        if home.is_hosted and hosted_id in ended and has_successor:
            await replace_key(town, endpoint, name)
        for client_id in sorted(ended):
            with suppress(Refused):  # it is revoked already
                await client.submit("registry:revoke_agent", ClientId(client_id=client_id))
    # A home's own key is revoked only if its file was damaged, and nobody else has that key.
    return ended | {member.client_id}


def _is_agent(client: Client | None) -> bool:
    return client is not None and client.mandate is not None


def _read_registry(town: Town) -> _Registry:
    """Read the keys from the store of a market's own ledger."""
    folder = town.ledger()
    if not folder.has_store():
        return _Registry(0, {}, set())
    with folder.read_store() as store, store.snapshot() as view:
        if (version := read_version(view)) is None:
            return _Registry(0, {}, set())
        state = StateReader(view)
        clients = [decode(value, Client) for _, value in state.scan("registry", "client/", "client0")]
        revocations = [
            decode(value, Revocation) for _, value in state.scan("registry", "revocation/", "revocation0")
        ]
    revoked = {each.client_id for each in clients if each.status is ClientStatus.REVOKED}
    revoked |= {each.client_id for each in revocations}
    return _Registry(version.height, {each.client_id: each for each in clients}, revoked)
