"""A member's side of a joining: it checks the application, votes, and records the newcomer's address."""

from collections.abc import Sequence
from hashlib import sha256
from pathlib import Path

from chaincode.governance.messages import (
    Action,
    AddOrganisation,
    AddValidator,
    PageRequest,
    Parameters,
    Proposal,
    RemoveOrganisation,
    SetObservers,
    Status,
    Validators,
)
from chaincode.governance.records import Admission
from identity import files
from identity.credentials import to_pem
from network.client import Client, list_all
from network.consortium.addresses import NodeAddress, other_nodes, record_addresses, set_peer
from network.consortium.errors import JoiningRefused
from network.consortium.gateways import root_certificates
from network.consortium.governance import (
    Progress,
    administrator_client,
    is_same_fingerprint,
    proposals_of,
    support,
)
from network.consortium.joining import Application
from network.consortium.layout import MAX_PORT, NetworkFolder, write_whole
from network.consortium.parts import read_file, verify_part
from network.consortium.removing import known_nodes, name_observers
from network.consortium.spec import PORTS_PER_NODE


def read_application(network: NetworkFolder, path: Path, *, fingerprint: str) -> Application:
    """Read and verify an application. May raise `JoiningRefused` or `FoundingRefused`."""
    application = read_file(path, Application)
    known = known_nodes(network)
    verify_application(application, fingerprint=fingerprint, genesis_hash=network.genesis().hash, known=known)
    return application


def verify_application(
    application: Application, *, fingerprint: str, genesis_hash: bytes, known: Sequence[NodeAddress]
) -> None:
    """Raise `JoiningRefused` or `FoundingRefused` unless an application is the newcomer's, and fits."""
    name = application.signed.founder.organisation
    verify_part(application.terms, application.signed)  # (1) signed by every key that it names
    if not is_same_fingerprint(fingerprint, application.fingerprint):  # (2) made by the newcomer
        raise JoiningRefused(
            "the application does not have the fingerprint that you gave: check all 32 digits; if they are "
            "right, this file is not from %(name)s, so warn the other members",
            name=name,
        )
    if application.terms.genesis_hash != genesis_hash.hex():  # (3) for this network
        raise JoiningRefused(
            "%(name)s has applied to a network with another genesis: send it a new invitation", name=name
        )
    if len(application.signed.founder.nodes) != 1 or application.terms.first_port > MAX_PORT - PORTS_PER_NODE:
        raise JoiningRefused("the application must name exactly one node, with valid ports")
    new = application.address
    for other in known:  # (4) in nobody else's name
        if other.node == new.node and other.node_id != new.node_id:
            raise JoiningRefused(
                "another node is already called %(node)s: %(name)s must choose another name",
                node=new.node,
                name=name,
            )


def unknown_roots(network: NetworkFolder, application: Application) -> int:
    """Count the TLS roots that the newcomer will trust although this member does not."""
    known = {sha256(root).hexdigest() for root in root_certificates(network)}
    return len(set(application.terms.tls_roots) - known)


def admit(network: NetworkFolder, application: Application, voter: str, *, tell: Progress) -> bool:
    """Vote to admit the newcomer and its node, and return whether it is a member now; safe to repeat.

    Only a member's gateway and TLS root are recorded in the folder, because clients will trust them.
    Raises `JoiningRefused` if the members have voted the organisation out.
    """
    founder = application.signed.founder
    actions: list[Action] = [
        AddOrganisation(organisation=founder.organisation, ca_certificate=founder.ca_certificate)
    ]
    with administrator_client(network, voter) as client:
        _require_not_removed(client, founder.organisation)
        observers = client.evaluate("governance:read_parameters", None, Parameters).observers
        if observers.admission is Admission.LISTED:
            actions.append(SetObservers(admission=Admission.LISTED, add=[application.address.node_id]))
        passed = [
            bool(proposals_of(client, action, Status.EXECUTED))
            or support(client, action, _reason(application), tell)
            for action in actions
        ]
    if not all(passed):
        return False
    roots = dict.fromkeys((*root_certificates(network), founder.tls_root))
    write_whole(network.gateway_roots_path, to_pem(tuple(roots)), mode=files.PUBLIC)
    if all(each.node != application.address.node for each in other_nodes(network)):  # it may have moved since
        record_addresses(network, [application.address])
    with administrator_client(network, voter) as client:
        name_observers(client, network)
    return True


def offer_seat(
    network: NetworkFolder,
    application: Application,
    voter: str,
    *,
    instead_of: str | None = None,
    tell: Progress,
) -> bool:
    """Vote to make a newcomer's node a validator, and return whether the vote has passed."""
    founder, node = application.signed.founder, application.signed.founder.nodes[0]
    action = AddValidator(
        organisation=founder.organisation,
        node=node.name,
        public_key=node.validator_key,
        node_id=node.node_id,
        instead_of=instead_of,
    )
    with administrator_client(network, voter) as client:
        known = client.evaluate("governance:read_validators", None, Validators)
        seats = (*known.seats, *(offer.seat for offer in known.offers))
        is_offered = any(seat.public_key == node.validator_key for seat in seats)
        is_offered = is_offered or support(client, action, _reason(application), tell)
    for address in other_nodes(network):
        if address.node == node.name:
            set_peer(network, address, add=True)
    return is_offered


def _reason(application: Application) -> str:
    return f"application {application.fingerprint}"


def _require_not_removed(client: Client, organisation: str) -> None:
    """Refuse an organisation that was voted out, because its earlier admission would still seem to count."""
    removal = None
    for proposal in list_all(client, "governance:list_proposals", PageRequest(limit=50), Proposal):
        action = proposal.action
        if proposal.status is not Status.EXECUTED or not isinstance(
            action, AddOrganisation | RemoveOrganisation
        ):
            continue
        if action.organisation == organisation:
            removal = proposal.number if isinstance(action, RemoveOrganisation) else None
    if removal is not None:
        raise JoiningRefused(
            "%(name)s was removed by proposal %(number)s: to readmit it, propose `add_organisation` with "
            "the CA that it had, or let it apply under another name",
            name=organisation,
            number=removal,
        )
