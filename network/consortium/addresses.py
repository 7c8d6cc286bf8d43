"""Where the nodes of a network are reached, and how a folder learns of a node that joins or moves."""

import time
from collections.abc import Sequence
from typing import Annotated

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from chaincode.api.records import Name
from chaincode.governance.records import NodeId
from identity.certificates import BACKDATE_S
from identity.tls import TLS_DAYS, TlsAuthority, renew_tls
from network.consortium.create import ANYWHERE
from network.consortium.errors import FolderError
from network.consortium.layout import NetworkFolder, NodeFolder, Port, write_whole
from network.consortium.new_node import NodeKey
from network.consortium.parts import Form, FoundingFile, read_file
from network.consortium.spec import HOST, check_host, load_spec
from wattloom.ports import LOOPBACK
from wattloom.yaml_form import FieldError

Host = Annotated[str, Meta(pattern=rf"\A{HOST.pattern}\Z")]


class NodeAddress(Form, frozen=True, kw_only=True):
    """A node's name and ID, and the host and ports at which others reach it."""

    node: Name
    organisation: Name
    node_id: NodeId
    host: Host
    gateway_port: Port
    peer_port: Port

    @property
    def gateway(self) -> str:
        """The address for clients."""
        return f"{self.host}:{self.gateway_port}"

    @property
    def peer(self) -> str:
        """The address for other nodes."""
        return f"{self.node_id}@{self.host}:{self.peer_port}"


def address_of(node: NodeFolder) -> NodeAddress:
    """Return the address of a node whose folder is here."""
    settings = node.settings()
    return NodeAddress(
        node=settings.node,
        organisation=settings.organisation,
        node_id=NodeKey.load(node.node_key_path).node_id,
        host=settings.host,
        gateway_port=settings.ports.gateway,
        peer_port=settings.ports.peer,
    )


def other_nodes(network: NetworkFolder) -> list[NodeAddress]:
    """Return the known nodes whose folders are elsewhere. May raise `FolderError`."""
    found = {each.node: each for each in (*_founders_nodes(network), *_recorded(network))}
    here = {node.name for node in network.nodes()}
    former = _former_members(network)
    return [each for name, each in found.items() if name not in here and each.organisation not in former]


def forget_member(network: NetworkFolder, organisation: str) -> None:
    """Stop dialling a former member's nodes, and leave them out of the known ones from now on."""
    known = (*map(address_of, network.nodes()), *other_nodes(network))
    theirs = {node.node_id for node in known if node.organisation == organisation}
    for node in network.nodes():
        settings = node.settings()
        peers = tuple(peer for peer in settings.peers if peer.partition("@")[0] not in theirs)
        if peers != settings.peers:
            node.write_settings(replace(settings, peers=peers))
    # The founding file cannot change, because all founders have confirmed it.
    _write_former_members(network, _former_members(network) | {organisation})


def _former_members(network: NetworkFolder) -> set[str]:
    path = network.former_members_path
    return set(path.read_text().split()) if path.exists() else set()


def _write_former_members(network: NetworkFolder, names: set[str]) -> None:
    write_whole(network.former_members_path, "".join(f"{name}\n" for name in sorted(names)).encode())


def record_addresses(network: NetworkFolder, addresses: Sequence[NodeAddress]) -> None:
    """Add nodes to `addresses.json`, or replace their entries."""
    found = {each.node: each for each in (*_recorded(network), *addresses)}
    write_whole(network.addresses_path, msgspec.json.format(msgspec.json.encode([*found.values()])) + b"\n")
    returned = _former_members(network) & {each.organisation for each in addresses}
    if returned:
        _write_former_members(network, _former_members(network) - returned)


def set_peer(network: NetworkFolder, address: NodeAddress, *, add: bool) -> None:
    """Update a peer's address in this folder's nodes; with `add`, also where it is not a peer yet."""
    for node in network.nodes():
        settings = node.settings()
        peers = {peer.partition("@")[0]: peer for peer in settings.peers}
        if add or address.node_id in peers:
            peers[address.node_id] = address.peer
            node.write_settings(replace(settings, peers=tuple(peers.values())))


def set_host(network: NetworkFolder, name: str, host: str) -> bool:
    """Record a node's new host. Return whether its folder is here; it then gets a new TLS certificate.

    Raises
    ------
    FieldError, FolderError : the host is malformed, or the node is unknown
    KeyFileError : the node is here, but the key of its TLS root is not
    """
    check_host("host", host)
    here = {node.name: node for node in network.nodes()}
    others = {each.node: each for each in other_nodes(network)}
    if name in here:
        node = here[name]
        start_s = int(time.time()) - BACKDATE_S
        authority = TlsAuthority.load(network.tls_path)
        settings = node.settings()
        renew_tls(node.tls_path, authority, hosts=[host], not_before_s=start_s, days=TLS_DAYS)
        node.write_settings(
            replace(settings, host=host, listen_host=LOOPBACK if host == LOOPBACK else ANYWHERE)
        )
        moved = address_of(node)
    elif name in others:
        moved = replace(others[name], host=host)
        record_addresses(network, [moved])
    else:
        raise FolderError(f"there is no node {name[:80]!a}: the nodes are {', '.join([*here, *others])}")
    set_peer(network, moved, add=False)
    return name in here


def _recorded(network: NetworkFolder) -> list[NodeAddress]:
    try:
        return msgspec.json.decode(network.addresses_path.read_bytes(), type=list[NodeAddress])
    except FileNotFoundError:
        return []
    except (OSError, msgspec.MsgspecError) as error:
        raise FolderError(f"{network.addresses_path} cannot be read: {error}") from error


def _founders_nodes(network: NetworkFolder) -> list[NodeAddress]:
    """Return the founders' nodes, with the hosts of `network.yaml`, which an operator may have corrected."""
    if not network.founding_path.exists():
        return []
    try:
        planned = load_spec(network.spec_path).nodes()
    except FieldError as error:
        raise FolderError(error.in_file(network.spec_path)) from error
    founders = read_file(network.founding_path, FoundingFile).founders
    ids = {node.name: node.node_id for each in founders for node in each.founder.nodes}
    return [
        NodeAddress(
            node=node.name,
            organisation=node.organisation,
            node_id=ids[node.name],
            host=node.host,
            gateway_port=node.ports.gateway,
            peer_port=node.ports.peer,
        )
        for node in planned
        if node.name in ids
    ]
