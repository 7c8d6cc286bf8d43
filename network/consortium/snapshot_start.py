"""Lets a node start from a snapshot, whose header it gets from a member's gateway and verifies itself."""

import time
from collections.abc import Sequence
from typing import Final

import msgspec

from identity.credentials import ClientIdentity
from network.chain.encoding import sha256
from network.chain.errors import ChainError
from network.chain.genesis import Genesis
from network.client import Client, ClientError
from network.consortium.errors import FolderError, NotReady
from network.consortium.gateways import ASK_S, gateway_addresses, gateway_roots
from network.consortium.governance import administrator
from network.consortium.layout import NetworkFolder, NodeFolder, StateSync, write_whole
from network.consortium.probe import probe_node
from network.proofs import public_genesis, verify_state
from wattloom import DAY_S

OLDEST_HEADER_S: Final = 7 * DAY_S - 3_600
"""The engine trusts a header for a week. This leaves an hour to start the node."""


def use_snapshot(network: NetworkFolder, name: str) -> int:
    """Set up a stopped node without a state to start from the newest snapshot, and return its height.

    Raises
    ------
    FolderError : the node runs, or has a state
    NotReady : no gateway offers a snapshot
    """
    node = network.node(name)
    probe = probe_node(node)
    if probe.running:
        raise FolderError(f"{name} is running: stop it first")
    if probe.state_roots:
        raise FolderError(
            f"{name} has the state of block {probe.state_roots[0].height}, and only an empty node can start "
            'from a snapshot: see "Resync a node" in the manual'
        )
    organisation = probe.settings.organisation
    gateways = gateway_addresses(network, organisation)
    identity = administrator(network, organisation)
    height = fetch_snapshot_start(node, gateways, gateway_roots(network), identity)
    if height is None:
        raise NotReady("no node has a snapshot from the last week: this node needs an archive node as a peer")
    return height


def fetch_snapshot_start(
    node: NodeFolder, gateways: Sequence[str], roots: bytes, identity: ClientIdentity
) -> int | None:
    """Write a snapshot's headers into a node's folder; return its height, or None if there is no snapshot.

    Raises
    ------
    NotReady : no gateway gave a valid answer
    """
    genesis = node.genesis()
    failures = []
    for gateway in gateways:
        with Client(
            [gateway], ca_certificate=roots, identity=identity, chain_id=genesis.chain_id, patience_s=ASK_S
        ) as client:
            try:
                found = _verified_start(client, genesis)
            except (ClientError, ChainError) as error:
                failures.append(f"{gateway}: {error}")
                continue
        if found is not None:
            state_sync, headers = found
            write_whole(node.snapshot_headers_path, headers)
            node.write_settings(msgspec.structs.replace(node.settings(), state_sync=state_sync))
            return state_sync.trust_height
    if len(failures) == len(gateways):
        raise NotReady(f"no gateway could be asked for a snapshot: {'; '.join(failures)}")
    return None


def _verified_start(client: Client, genesis: Genesis) -> tuple[StateSync, bytes] | None:
    """Return the settings and headers for a gateway's snapshot, once its header follows from the genesis."""
    found = client.snapshot_headers()
    if found is None:
        return None
    proof, headers = found
    header = verify_state(proof, sha256(public_genesis(genesis).encode()))
    if header.time.seconds < time.time() - OLDEST_HEADER_S:
        return None
    return StateSync(rpc_servers=(), trust_height=header.height, trust_hash=header.hash.hex()), headers
