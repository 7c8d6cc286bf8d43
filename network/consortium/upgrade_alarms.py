"""Finds the planned rules and plug-ins that a node lacks, before it stops at their first block."""

from collections.abc import Container, Iterator
from contextlib import suppress
from typing import Final

from chaincode.governance.consensus import rules_at
from chaincode.governance.records import Rules
from network.client import ClientError
from network.consortium.governance import gateway_client
from network.consortium.layout import NetworkFolder, NodeFolder
from network.state.history import StateReader, read_version
from network.state.store import Store
from wattloom.errors import MachineFault

_FAR_HEIGHT: Final = 10**10
TIMEOUT_S: Final = 3.0


def planned_upgrade(store: Store) -> Rules | None:
    """Return the rules that begin after a node's last block, if any. May raise `MachineFault`."""
    with store.snapshot() as view:
        version = read_version(view)
        newest = rules_at(StateReader(view), _FAR_HEIGHT)
    return newest if version is not None and newest.from_height > version.height else None


def lacking(plan: Rules, *, versions: Container[int], plugins: Container[tuple[str, int]]) -> Iterator[str]:
    """Yield each part of an upgrade that a node does not have, such as `rules 9` or `board 2`."""
    if plan.version not in versions:
        yield f"rules {plan.version}"
    for name, version in plan.plugins.items():
        if (name, version) not in plugins:
            yield f"{name} {version}"


def upgrade_alarms(network: NetworkFolder, node: NodeFolder) -> Iterator[str]:
    """Yield an alarm if a running node does not know the planned rules.

    The node itself is asked, because it may run another release than this command.
    """
    plan = None
    with suppress(MachineFault), Store(node.state_path, read_only=True) as store:
        plan = planned_upgrade(store)
    if plan is None:
        return
    with suppress(ClientError), gateway_client(network, [node], patience_s=TIMEOUT_S) as client:
        if plan.version not in client.describe().known_rules:
            yield (
                f"{node.name}: it does not know rules {plan.version}, and stops at block {plan.from_height}; "
                "install a release that has them, and restart the node"
            )
