"""Compares the Python versions and hash seeds of all nodes, on which the results of plug-ins may depend."""

from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import Final

from chaincode.governance.consensus import rules_at
from network.client import Client, ClientError, Description
from network.consortium.addresses import other_nodes
from network.consortium.gateways import gateway_roots
from network.consortium.governance import gateway_client
from network.consortium.layout import NetworkFolder, NodeFolder
from network.state.history import StateReader
from network.state.store import Store
from wattloom.errors import MachineFault

_FAR_HEIGHT: Final = 10**10
TIMEOUT_S: Final = 3.0
SHARE_SECRET: Final = "share one with `wattloom network hash-secret`, and restart the nodes"  # noqa: S105


def uses_plugins(node: NodeFolder) -> bool:
    """Tell whether a node's ledger has plug-ins, or has planned to take some in."""
    with suppress(MachineFault), Store(node.state_path, read_only=True) as store, store.snapshot() as view:
        return bool(rules_at(StateReader(view), _FAR_HEIGHT).plugins)
    return False


def describe_all(network: NetworkFolder, local: Sequence[NodeFolder]) -> dict[str, Description]:
    """Ask these nodes and those of the other members. Leave out those that do not name their Python."""
    clients = {node.name: gateway_client(network, [node], patience_s=TIMEOUT_S) for node in local}
    if others := other_nodes(network):
        connect = partial(Client, ca_certificate=gateway_roots(network), patience_s=TIMEOUT_S)
        clients |= {node.node: connect([node.gateway]) for node in others}
    with ThreadPoolExecutor(max_workers=16) as pool:
        answers = zip(clients, pool.map(_describe, clients.values()), strict=True)
        return {name: answer for name, answer in answers if answer and answer.python}


def _describe(client: Client) -> Description | None:
    with client:
        try:
            return client.describe()
        except ClientError:
            return None


def runtime_alarms(nodes: Mapping[str, Description]) -> Iterator[str]:
    """Yield a sentence if the nodes run different versions of Python, and one if their seeds differ."""
    if found := _differences({name: node.python.rpartition(".")[0] for name, node in nodes.items()}):
        yield (
            f"the nodes run different versions of Python, so a plug-in can split them ({found}); "
            'see "Change Python" in the manual'
        )
    if found := _differences({name: node.hash_secret or "none" for name, node in nodes.items()}):
        yield f"the nodes have different hash secrets ({found}); {SHARE_SECRET}"


def runtime_warnings(network: NetworkFolder, local: Sequence[NodeFolder]) -> Iterator[str]:
    """Yield the alarms, and a sentence if no node has a secret or if some could not be compared."""
    nodes = describe_all(network, local)
    yield from runtime_alarms(nodes)
    if nodes and not any(node.hash_secret for node in nodes.values()):
        yield f"the nodes run without a hash secret; {SHARE_SECRET}"
    names = [*(node.name for node in local), *(node.node for node in other_nodes(network))]
    if unknown := [name for name in names if name not in nodes]:
        yield f"the Python version of {', '.join(unknown)} is unknown, because there is no answer"


def _differences(values: Mapping[str, str]) -> str:
    """Say which nodes have which value; return nothing if all have the same."""
    groups: dict[str, list[str]] = {}
    for name, value in sorted(values.items()):
        groups.setdefault(value, []).append(name)
    if len(groups) < 2:
        return ""
    return "; ".join(f"{value} at {', '.join(names)}" for value, names in sorted(groups.items()))
