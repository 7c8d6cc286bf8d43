"""A remaining member's side of a removal: it votes, and then stops trusting the former member's nodes."""

from chaincode.api.versions import MEMBERS_LEAVE_IN_ORDER
from chaincode.governance.messages import (
    PageRequest,
    RemoveOrganisation,
    RemoveValidator,
    SetObservers,
    Validators,
)
from chaincode.governance.records import Observer, ObserverOwners
from chaincode.governance.seats import majority
from chaincode.registry.errors import UnknownOrganisation
from identity import files
from identity.credentials import to_pem
from identity.parsing import describe
from network.client import Client, Refused, list_all
from network.consortium.addresses import NodeAddress, address_of, forget_member, other_nodes
from network.consortium.checklist import active_seats, read_departure, replacement_needed
from network.consortium.errors import LeavingRefused
from network.consortium.gateways import root_certificates
from network.consortium.governance import Progress, support
from network.consortium.layout import NetworkFolder, write_whole
from network.consortium.parameter_votes import present_parameters
from network.consortium.parts import tls_root_name


def known_nodes(network: NetworkFolder) -> list[NodeAddress]:
    """Return the nodes in a network's folder, and those elsewhere whose addresses it has."""
    return [*map(address_of, network.nodes()), *other_nodes(network)]


def name_observers(client: Client, network: NetworkFolder) -> None:
    """Tell the ledger who runs the nodes that this folder knows, so that a removal ends the right ones."""
    if client.describe().rules_version < MEMBERS_LEAVE_IN_ORDER:
        return
    named = client.evaluate("governance:read_observer_owners", None, ObserverOwners).owners
    # The folder's own nodes may be listed later, by a vote in which this member takes no part.
    relevant = _listed(client) | {address_of(node).node_id for node in network.nodes()}
    owners = {
        node.node_id: node.organisation
        for node in known_nodes(network)
        if node.node_id in relevant and node.node_id not in named
    }
    if owners:
        client.submit("governance:name_observers", ObserverOwners(owners=owners))


def vote_for_removal(client: Client, network: NetworkFolder, organisation: str, tell: Progress) -> bool:
    """Vote for the next steps of a member's removal, and return whether all are done; safe to repeat.

    Raises
    ------
    LeavingRefused : too few validators would remain
    """
    reason = f"{organisation} leaves"
    while read_departure(client, organisation).is_member:
        if not support(client, _next_step(client, organisation), reason, tell):
            return False
    # A removal under earlier rules has left the member's observers on the list.
    theirs = {node.node_id for node in known_nodes(network) if node.organisation == organisation}
    if left := sorted(theirs & _listed(client)):
        action = SetObservers(admission=present_parameters(client).observers.admission, remove=left)
        return support(client, action, reason, tell)
    return True


def vote_for_own_removal(client: Client, network: NetworkFolder, organisation: str, tell: Progress) -> None:
    """Vote as the member that leaves. If its own vote passes the removal, the gateways stop answering it."""
    try:
        vote_for_removal(client, network, organisation, tell)
    except Refused as refusal:
        if refusal.code != UnknownOrganisation.code:
            raise
        tell(f"{organisation} is removed")


def _next_step(client: Client, organisation: str) -> RemoveValidator | RemoveOrganisation:
    validators = client.evaluate("governance:read_validators", None, Validators)
    if replacement := replacement_needed(validators, organisation):
        raise LeavingRefused(replacement)
    own, others = active_seats(validators, organisation)
    # The validators that stay must be a majority of the present ones, so several seats go one by one.
    if own and len(others) < majority(len(own) + len(others)):
        return RemoveValidator(node=own[-1].node)
    return RemoveOrganisation(organisation=organisation)


def stop_trusting(network: NetworkFolder, organisation: str) -> None:
    """Take a former member's nodes and TLS root out of a folder, so that no client or node calls them."""
    if network.has_other_members:
        subject = f"CN={tls_root_name(organisation)}"
        roots = tuple(root for root in root_certificates(network) if describe(root).subject != subject)
        write_whole(network.gateway_roots_path, to_pem(roots), mode=files.PUBLIC)
    forget_member(network, organisation)


def _listed(client: Client) -> set[str]:
    listed = list_all(client, "governance:list_observers", PageRequest(limit=50), Observer)
    return {each.node_id for each in listed}
