"""Checks whether the nodes are ready for an upgrade, by asking each gateway which rules it supports."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

import msgspec

from chaincode.api.versions import PLUGINS_GUARDED
from chaincode.governance.messages import Support, UpgradeView, Validators
from chaincode.governance.plugins import Build, Builds, Packages
from chaincode.governance.records import InstalledPlugin, Rules, SeatStatus, Software
from network.application.findings import plugin_findings
from network.client import Client, Description, NotAnswered, Refused
from network.consortium.builds import BuildComparison, Digests
from network.consortium.errors import FolderError
from network.consortium.governance import (
    administrator_client,
    administrators,
    any_administrator_client,
    gateway_client,
)
from network.consortium.layout import NetworkFolder, NodeFolder, NodeKind
from network.consortium.markets import MarketReadiness, ask_markets
from network.consortium.plugin_risks import declared_builds, require_loaded, unaccepted_risks
from network.consortium.processes import why_stopped
from network.consortium.runtimes import runtime_warnings

TIMEOUT_S = 3.0
"""How long one gateway may take to answer."""


class NodeReadiness(msgspec.Struct, frozen=True, kw_only=True):
    """One node as its gateway describes it.

    Attributes
    ----------
    validator : whether it has a seat that signs; by its settings where the ledger could not be asked
    version : of its software; empty where it does not answer
    rules_version : that the next block is executed under; 0 where it does not answer
    plugins : the members' own contracts that it has installed, such as `board 1`
    obstacle : why it is not ready for the rules that were asked for; empty if it is
    reason : why it stopped itself, if it does not answer
    """

    node: str
    validator: bool
    answers: bool
    version: str
    rules_version: int
    known_rules: list[int]
    plugins: list[str]
    ready: bool
    obstacle: str
    reason: str


class Readiness(msgspec.Struct, frozen=True, kw_only=True):
    """The readiness of a network's nodes and markets for an upgrade of the rules.

    Attributes
    ----------
    rules : the version that nodes must know to be ready; 0 where no node says any
    plugins : versions of the members' own contracts that nodes must have installed, by name
    planned : the upgrade that the members have voted for, if there is one and the ledger could be asked
    support : which organisations have declared that they have its contracts
    elsewhere : validators whose folders are not here, so that they were not asked
    is_ready : whether a validator was asked, and all that were are ready
    markets : the programs of members' markets, which `is_ready` leaves out; None if they could not be asked
    differences : sentences about builds of a plug-in, Python versions and hash secrets that differ, or could
        not be compared
    findings : what the linter finds in `plugins`, as they are installed on this machine
    """

    rules: int
    plugins: dict[str, int]
    planned: Rules | None
    support: Support | None
    nodes: list[NodeReadiness]
    elsewhere: list[str]
    is_ready: bool
    markets: list[MarketReadiness] | None = None
    differences: Sequence[str] = ()
    findings: Sequence[str] = ()


def network_readiness(
    network: NetworkFolder, rules: int | None = None, accepted: Collection[str] = ()
) -> Readiness:
    """Check the upgrade readiness of every node in the network's folder.

    A planned upgrade says which contracts are needed; without one they are the newest that any node has.

    Parameters
    ----------
    rules : the version meant, in place of that one
    accepted : the names of the new plug-ins whose risks the operator accepts

    Raises
    ------
    FolderError : there is no node
    """
    folders = network.nodes()
    if not folders:
        raise FolderError(f"{network.nodes_path} holds no node that could be ready")
    with ThreadPoolExecutor(max_workers=16) as pool:
        answers = dict(zip(folders, pool.map(lambda node: _describe(network, node), folders), strict=True))
    answering = [node for node, answer in answers.items() if answer]
    upgrade, seated = _ask_ledger(network, answering)
    described = [answer for answer in answers.values() if answer]
    require_loaded(accepted, described)
    planned = upgrade.planned if upgrade else None
    wanted = rules or (planned.version if planned else _newest(described))
    installed = sorted({key for answer in described for key in answer.plugins})
    plugins = planned.plugins if planned else dict(installed)
    declared = _ask_builds(network, answering) if plugins and seated is not None else None
    builds = BuildComparison(plugins, declared)
    risks = {}
    for node, answer in answers.items():
        if answer is not None:
            organisation = node.settings().organisation
            builds.add_node(organisation, answer)
            unaccepted = unaccepted_risks(answer, organisation, declared or (), accepted)
            risks[node] = "; ".join(why for plugin, why in unaccepted.items() if plugin in plugins.items())
    nodes = [
        _readiness(
            node,
            answer,
            _obstacle(answer, wanted, builds) or risks[node],
            is_validator=_is_validator(node, seated),
        )
        for node, answer in answers.items()
    ]
    validators = [node for node in nodes if node.validator]
    return Readiness(
        rules=wanted,
        plugins=plugins,
        planned=planned,
        support=upgrade.support if upgrade else None,
        nodes=nodes,
        elsewhere=sorted((seated or set()) - {node.name for node in folders}),
        is_ready=bool(validators) and all(node.ready for node in validators),
        markets=None if seated is None else ask_markets(network, answering, wanted, patience_s=TIMEOUT_S),
        differences=[*builds.differences(), *(runtime_warnings(network, answering) if plugins else ())],
        findings=plugin_findings(plugins),
    )


def declare_software(network: NetworkFolder, accepted: Collection[str] = ()) -> Iterator[str]:
    """For each local administrator, declare on the ledger what all its validators have installed.

    A new plug-in with risks is left out unless it is `accepted`. Yields a sentence for each organisation.
    """
    described = {node.name: _describe(network, node) for node in network.nodes()}
    require_loaded(accepted, [node for node in described.values() if node])
    for organisation in administrators(network):
        try:
            with administrator_client(network, organisation) as client:
                seats = client.evaluate("governance:read_validators", None, Validators).seats
                found = {
                    seat.node: described.get(seat.node) for seat in seats if seat.organisation == organisation
                }
                yield f"{organisation} {_declare(client, organisation, found, accepted)}"
        except Refused as refused:
            yield f"{organisation} declares nothing: {refused}"


def _declare(
    client: Client, organisation: str, found: Mapping[str, Description | None], accepted: Collection[str]
) -> str:
    answered = [each for each in found.values() if each is not None]
    if not found or len(answered) < len(found):
        silent = [name for name, each in found.items() if each is None]
        return f"declares nothing: no answer of {', '.join(silent) or 'any validator'}"
    return declare_nodes(client, organisation, answered, accepted)


def declare_nodes(
    client: Client, organisation: str, answered: Sequence[Description], accepted: Collection[str]
) -> str:
    """Declare what all of an organisation's nodes have and are ready for, and return a summary."""
    first = answered[0]
    left_out: dict[tuple[str, int], str] = {}
    for node in answered:
        left_out |= unaccepted_risks(node, organisation, declared_builds(client, node), accepted)
    software = Software(
        versions=[each for each in first.known_rules if all(each in node.known_rules for node in answered)],
        plugins=_common([node.plugins for node in answered], left_out),
    )
    client.submit("governance:declare_software", software)
    if (software.plugins or left_out) and first.rules_version >= PLUGINS_GUARDED:
        client.submit(
            "governance:declare_packages",
            Packages(plugins=_common([node.packages for node in answered], left_out)),
        )
    rules = f"rules {', '.join(map(str, software.versions))}"
    plugins = [f"{plugin.name} {plugin.version}" for plugin in software.plugins]
    return "; ".join(["declares " + rules, *plugins, *(f"but {reason}" for reason in left_out.values())])


def _common(
    digests_by_node: Sequence[Digests], left_out: Collection[tuple[str, int]]
) -> list[InstalledPlugin]:
    """Return the plug-ins for which all nodes have the same digest."""
    return [
        InstalledPlugin(name=name, version=version, digest=digest)
        for (name, version), digest in digests_by_node[0].items()
        if (name, version) not in left_out
        and all(digests.get((name, version)) == digest for digests in digests_by_node)
    ]


def readiness_row(node: NodeReadiness) -> tuple[str, ...]:
    """Return a node's row in the table of `wattloom network readiness`."""
    kind = str(NodeKind.VALIDATOR if node.validator else NodeKind.OBSERVER)
    ready = f"NO: {node.obstacle}" if node.obstacle else "yes"
    if not node.answers:
        return node.node, kind, "", "", "", ready
    known = ", ".join(map(str, node.known_rules))
    return node.node, kind, node.version, str(node.rules_version), known, ready


def _describe(network: NetworkFolder, node: NodeFolder) -> Description | None:
    with gateway_client(network, [node], patience_s=TIMEOUT_S) as client:
        try:
            return client.describe()
        except NotAnswered:
            return None


def _ask_ledger(
    network: NetworkFolder, answering: Sequence[NodeFolder]
) -> tuple[UpgradeView | None, set[str] | None]:
    """Return the planned upgrade and the active validators; None for each if we cannot query them."""
    if not answering:
        return None, None
    try:
        client = any_administrator_client(network, answering, patience_s=TIMEOUT_S)
        if client is None:
            return None, None
        with client:
            return client.evaluate("governance:read_upgrade", None, UpgradeView), _seated(client)
    except NotAnswered:
        return None, None


def _seated(client: Client) -> set[str]:
    seats = client.evaluate("governance:read_validators", None, Validators).seats
    return {seat.node for seat in seats if seat.status is SeatStatus.ACTIVE}


def _newest(described: Sequence[Description]) -> int:
    return max((max(each.known_rules) for each in described), default=0)


def _ask_builds(network: NetworkFolder, answering: Sequence[NodeFolder]) -> list[Build] | None:
    """Return the builds that organisations have declared, or None if the ledger cannot be asked."""
    try:
        client = any_administrator_client(network, answering, patience_s=TIMEOUT_S)
        if client is None:
            return None
        with client:
            return client.evaluate("governance:read_builds", None, Builds).builds
    except (NotAnswered, Refused):
        return None


def _is_validator(node: NodeFolder, seated: set[str] | None) -> bool:
    if seated is None:
        return node.settings().kind is NodeKind.VALIDATOR
    return node.name in seated


def _readiness(
    node: NodeFolder, answer: Description | None, obstacle: str, *, is_validator: bool
) -> NodeReadiness:
    stopped = None if answer else why_stopped(node)
    return NodeReadiness(
        node=node.name,
        validator=is_validator,
        answers=answer is not None,
        version=answer.version if answer else "",
        rules_version=answer.rules_version if answer else 0,
        known_rules=list(answer.known_rules) if answer else [],
        plugins=[f"{name} {version}" for name, version in answer.plugins] if answer else [],
        ready=not obstacle,
        obstacle=obstacle,
        reason=stopped.reason if stopped else "",
    )


def _obstacle(answer: Description | None, wanted: int, builds: BuildComparison) -> str:
    """Return why a node cannot execute blocks under these rules; empty if it can."""
    if answer is None:
        return "it does not answer"
    if wanted not in answer.known_rules:
        return f"it does not know rules {wanted}"
    return builds.obstacle(answer)
