"""Exports a network as a Compose file, systemd units and a diagram of its connections."""

import getpass
import os
from collections.abc import Mapping
from pathlib import Path

from identity import files
from network.consortium import topology
from network.consortium.create import new_folder
from network.consortium.layout import NetworkFolder, NodeSettings
from network.consortium.new_node import NodeKey, quoted, templates
from network.consortium.processes import STOP_S
from network.engine_binary import ENGINE_VERSION
from wattloom.systemd import Unit

STOP_MARGIN_S = 15
"""Extra seconds that a service manager waits, beyond the node's own stop timeout, before killing it."""


def export(network: NetworkFolder, out: Path) -> list[Path]:
    """Write `compose.yaml`, one systemd unit per node and `topology.mmd` into a new folder.

    Raises
    ------
    FolderError : the folder holds something already
    """
    written = {
        "compose.yaml": compose(network),
        "topology.mmd": mermaid(network),
        **{f"systemd/{name}": text for name, text in systemd_units(network).items()},
    }
    with new_folder(out.absolute()) as scratch:
        for name, text in written.items():
            files.write_new(scratch / name, text.encode(), mode=files.PUBLIC)
    return [out / name for name in written]


def compose(network: NetworkFolder) -> str:
    """Return a compose file with a service for each node."""
    nodes = [{"settings": node.settings(), "path": str(node.path)} for node in network.nodes()]
    return (
        templates()
        .get_template("compose.yaml")
        .render(
            chain_id=network.genesis().chain_id,
            nodes=nodes,
            uid=os.getuid(),
            gid=os.getgid(),
            stop_s=_stop_s(),
            engine_version=ENGINE_VERSION,
            quoted=quoted,
        )
    )


def systemd_units(network: NetworkFolder) -> Mapping[str, str]:
    """Return a hardened unit for each node, by its file's name."""
    found: dict[str, str] = {}
    for node in network.nodes():
        found |= Unit(
            name=f"wattloom-{node.name}",
            description=f"Wattloom node {node.name} of {node.settings().chain_id}",
            user=getpass.getuser(),
            words=("network", "node", node.path),
            writes=[node.path],
            stop_s=_stop_s(),
            gives_up=True,
            system_calls=["pidfd_getfd"],  # see `network.cometbft.socket_timeouts`
        ).files()
    return found


def mermaid(network: NetworkFolder) -> str:
    """Return a picture of the nodes and their connections."""
    names = {NodeKey.load(node.node_key_path).node_id: node.name for node in network.nodes()}
    nodes = [node.settings() for node in network.nodes()]
    return topology.mermaid(nodes, {node.node: _connected(node, names) for node in nodes})


def _connected(node: NodeSettings, names: Mapping[str, str]) -> list[str]:
    ids = [peer.partition("@")[0] for peer in node.peers]
    return [names[peer] for peer in ids if peer in names]


def _stop_s() -> int:
    return int(STOP_S) + STOP_MARGIN_S
