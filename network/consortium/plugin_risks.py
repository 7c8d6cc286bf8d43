"""Decides which new plug-ins an operator must still accept by name, before a node is ready for them."""

from collections.abc import Collection, Iterable, Sequence

from chaincode.api.versions import PLUGIN_RISKS_ACCEPTED
from chaincode.governance.plugins import Build, Builds
from network.client import Client, Description
from wattloom.errors import WattloomError

TRUSTED_CODE = (
    "a member's contract is trusted code: it runs with all rights of each node, and can halt the network"
)


class NoSuchPlugin(WattloomError):
    """An operator has accepted a plug-in that no node has."""


def require_loaded(accepted: Collection[str], nodes: Sequence[Description]) -> None:
    """Raise `NoSuchPlugin` for a misspelt name."""
    loaded = sorted({name for node in nodes for name, _ in node.plugins})
    for name in accepted:
        if nodes and name not in loaded:
            raise NoSuchPlugin(
                f"--accept {name}: name a loaded contract; there are {', '.join(loaded) or 'none'}"
            )


def declared_builds(client: Client, node: Description) -> list[Build]:
    """Return the organisations' declarations, if `unaccepted_risks` needs them for this node."""
    if node.rules_version < PLUGIN_RISKS_ACCEPTED or not node.risks:
        return []
    return client.evaluate("governance:read_builds", None, Builds).builds


def unaccepted_risks(
    node: Description, organisation: str, declared: Iterable[Build], accepted: Collection[str]
) -> dict[tuple[str, int], str]:
    """Return why a node is not ready for new plug-ins, by name and version.

    An acceptance lasts as long as the node's organisation has declared that very build on the ledger.
    """
    if node.rules_version < PLUGIN_RISKS_ACCEPTED:
        return {}
    own = [build for build in declared if build.organisation == organisation]
    packages = {(plugin.name, plugin.version): plugin.digest for build in own for plugin in build.packages}
    return {
        (name, version): f"{name} {version} needs a correction, or --accept {name}: {'; '.join(risks)}"
        for (name, version), risks in node.risks.items()
        if name not in accepted and packages.get((name, version)) != node.packages[name, version]
    }
