"""The status of a network: each node's health, whether their states agree, and alarms for the operator."""

import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

import msgspec

from chaincode.api.context import MarketClock
from identity.backups.recovery_code import RecoveryCode
from network.application.build_log import plugin_warnings
from network.cometbft.survey import BACKLOG, BUSY_FOR_S, STALLED_AFTER_S
from network.consortium.expiry import certificate_ends, end_of
from network.consortium.layout import SAFE_VALIDATORS, NetworkFolder, NodeFolder, NodeKind
from network.consortium.link_alarms import link_alarms
from network.consortium.plugin_alarms import plugin_alarms
from network.consortium.private_data import private_data_alarms
from network.consortium.probe import Probe, active_validators, app_hash_of, probe_node, survey_node
from network.consortium.runtimes import describe_all, runtime_alarms, uses_plugins
from network.consortium.upgrade_alarms import upgrade_alarms
from network.signing import ValidatorHealth, describe_signing, single_points_of_failure, spare_validators

LOOK_AGAIN_S = 1.0


class NodeStatus(msgspec.Struct, frozen=True, kw_only=True):
    """One node as operators see it.

    Attributes
    ----------
    state : running (also at rest), catching up, stalled (a block is owed and does not come), silent (a
        process that does not answer), stopped, or failed (stopped by itself)
    agrees : whether its newest state that a signed header covers is the chain's; None where there is none.
        It is also False while nodes disagree about the results of its last block.
    certificate_ends_s : end of its TLS certificate, Unix seconds; 0 where it has none
    behind_blocks : how many blocks it lacks if it is far behind its peers, and otherwise 0
    waiting : the number of transactions in its mempool
    """

    node: str
    organisation: str
    kind: NodeKind
    archive: bool
    state: str
    signs: bool
    height: int
    block_time_s: int
    peers: int
    app_hash: str
    agrees: bool | None
    quiet_s: int
    reason: str
    certificate_ends_s: int
    snapshots: list[int]
    behind_blocks: int = 0
    waiting: int = 0


class NetworkStatus(msgspec.Struct, frozen=True, kw_only=True):
    """A network as operators see it; only a test ledger has a `market_clock`.

    Attributes
    ----------
    validators : how many are active; 0 if no node answers
    seats, signing : each active validator as the node `seen_by` sees it, and a sentence that sums them up;
        empty if no node here is up to date
    unheard : the validators among the peers of `seen_by` that it does not hear from. One that has just
        stopped still counts as signing for some blocks.
    warnings : about a backlog, members that can stop all others, and risky or edited plug-ins; unlike
        alarms, they do not change the exit code
    """

    chain_id: str
    market_clock: MarketClock | None
    validators: int
    nodes: list[NodeStatus]
    alarms: list[str]
    seats: Sequence[ValidatorHealth] = ()
    signing: str = ""
    seen_by: str = ""
    warnings: Sequence[str] = ()
    unheard: Sequence[str] = ()

    def obstacle(self) -> str:
        """Say why no further node should be stopped now; empty if all nodes here keep up, and all sign."""
        for node in self.nodes:
            if node.state == "failed":
                return f"{node.node} has failed"
            if node.state != "running":
                lacking = f", {node.behind_blocks} blocks behind" if node.behind_blocks else ""
                return f"{node.node} is {node.state}{lacking}"
            if not node.agrees:
                return f"{node.node} has not shown that it agrees with the others"
        if not self.seats:
            return "no node here knows yet which validators sign"
        if not all(each.signs for each in self.seats):
            return self.signing
        return f"{self.seen_by} does not hear from {', '.join(self.unheard)}" if self.unheard else ""


def network_status(network: NetworkFolder) -> NetworkStatus:
    """Probe every node of a network, and return their status with any alarms."""
    folders = network.nodes()
    with ThreadPoolExecutor(max_workers=16) as pool:
        probes = list(pool.map(_examine, folders))
    roots = _roots(probes)
    ends_s = {folder.name: end_of(folder.tls_path / "tls.pem") for folder in folders}
    nodes = [_status(probe, roots, ends_s[probe.name]) for probe in probes]
    answering = [probe.settings for probe in probes if probe.answer is not None]
    validators = next(filter(None, map(active_validators, answering)), 0)
    witness = max(probes, key=_knowledge, default=None)
    # A former member's node is cut off, so its view of the validators is outdated.
    seats = witness.survey.validators if witness and witness.survey and not witness.is_removed else ()
    members = [probe for probe in probes if not probe.is_removed]
    down = {probe.name for probe in probes if probe.answer is None}  # they have an alarm of their own
    answering_folders = [folder for folder in folders if folder.name not in down]
    risks = {warning for folder in folders for warning in plugin_warnings(folder.path)}
    expiring = (each.alarm(int(time.time())) for each in certificate_ends(network, folders))
    return NetworkStatus(
        chain_id=network.genesis().chain_id,
        market_clock=network.market_clock(),
        validators=validators,
        nodes=nodes,
        alarms=[
            *_plugin_alarms(folders, probes),
            *(alarm for folder in answering_folders for alarm in upgrade_alarms(network, folder)),
            *_node_alarms(nodes, probes),
            *([] if all(each.signs for each in seats) else [str(describe_signing(seats))]),
            *(alarm for probe in members for alarm in link_alarms(probe, except_nodes=down)),
            *(alarm for folder in folders for alarm in private_data_alarms(folder)),
            *_chain_alarms(validators),
            *_runtime_alarms(network, answering_folders),
            *_backup_alarms(network),
            *filter(None, expiring),
        ],
        seats=seats,
        signing=str(describe_signing(seats)) if seats else "",
        seen_by=witness.name if witness and seats else "",
        warnings=[*_backlog_warnings(nodes), *_weaknesses(witness), *sorted(risks)],
        unheard=_unheard(witness) if witness else (),
    )


def wait_for_status(network: NetworkFolder, *, within_s: float, tell: Callable[[str], None]) -> NetworkStatus:
    """Return the first status without an obstacle, or the last one when the time is up."""
    deadline_s = time.monotonic() + within_s
    last_obstacle = ""
    while True:
        status = network_status(network)
        obstacle = status.obstacle()
        if not obstacle or time.monotonic() >= deadline_s:
            return status
        if obstacle != last_obstacle:
            tell(f"waiting: {obstacle}")
        last_obstacle = obstacle
        time.sleep(LOOK_AGAIN_S)


def _examine(node: NodeFolder) -> Probe:
    return survey_node(node, probe_node(node))


def _knowledge(probe: Probe) -> tuple[bool, bool, int]:
    """Rank a node by how well it knows the present state of the validators."""
    has_view = bool(probe.survey and probe.survey.validators)
    return has_view, _state(probe) == "running", probe.answer.height if probe.answer else 0


def _unheard(probe: Probe) -> list[str]:
    """Return the validators among a node's peers that it does not hear from."""
    if probe.survey is None:
        return []
    peer_ids = {peer.partition("@")[0] for peer in probe.settings.peers}
    lost_ids = {node_id for node_id in peer_ids if not probe.survey.hears(node_id)}
    return [seat.node for seat in probe.seats if seat.node_id in lost_ids]


def seat_row(seat: ValidatorHealth, *, seen_by: str) -> tuple[str, ...]:
    """Return a validator's row in the second table of `wattloom network status`."""
    heard = "no connection" if seat.quiet_s is None else f"{seat.quiet_s} s ago"
    age_s = max(0, int(time.time()) - seat.last_signed_s)
    signed = f"block {seat.last_signed_height}, {age_s} s ago" if seat.last_signed_height else "none recently"
    signs = "yes" if seat.signs else "NO"
    return seat.node, seat.organisation, signs, "this node" if seat.node == seen_by else heard, signed


def status_row(node: NodeStatus) -> tuple[str, ...]:
    """Return a node's row in the table of `wattloom network status`."""
    kind = str(node.kind)
    if node.kind is NodeKind.VALIDATOR and node.state == "running" and not node.signs:
        kind += ", signs nothing"
    age = f"{max(0, int(time.time()) - node.block_time_s)} s" if node.block_time_s else ""
    agrees = {True: "yes", False: "NO", None: ""}[node.agrees]
    height = str(node.height)
    peers = str(node.peers)
    return node.node, kind, node.state, height, age, peers, agrees, node.app_hash[:8]


def _status(probe: Probe, roots: Mapping[int, str], ends_s: int) -> NodeStatus:
    answer = probe.answer
    height, root = next(((reached.height, reached.root) for reached in probe.state_roots), (0, ""))
    signed = [each.root == roots[each.height] for each in probe.state_roots if each.height in roots]
    if probe.is_disputed and height not in roots:
        signed = [False]
    return NodeStatus(
        node=probe.name,
        organisation=probe.settings.organisation,
        kind=probe.settings.kind,
        archive=probe.settings.archive,
        state=_state(probe),
        signs=bool(answer and answer.power),
        height=answer.height if answer else height,
        block_time_s=answer.block_time_s if answer else 0,
        peers=answer.peers if answer else 0,
        app_hash=root,
        agrees=signed[0] if signed else None,
        quiet_s=probe.quiet_s,
        reason=probe.stopped.reason if probe.stopped else "",
        certificate_ends_s=ends_s,
        snapshots=probe.snapshots,
        behind_blocks=probe.survey.heights.behind_blocks if probe.survey else 0,
        waiting=probe.survey.waiting if probe.survey else 0,
    )


def _state(probe: Probe) -> str:
    if probe.answer is None:
        if probe.stopped:
            return "failed"
        return "silent" if probe.running else "stopped"
    if probe.overdue_s > STALLED_AFTER_S:
        return "stalled"
    return "catching up" if probe.is_catching_up else "running"


def _roots(probes: Sequence[Probe]) -> dict[int, str]:
    """Return the chain's state root for each height that a node has, read from the next header."""
    answering = [(probe.settings, probe.answer.height) for probe in probes if probe.answer is not None]
    found: dict[int, str] = {}
    for height in {reached.height for probe in probes for reached in probe.state_roots}:
        able = (settings for settings, newest in answering if newest > height)
        root = next(filter(None, (app_hash_of(settings, height) for settings in able)), None)
        if root:
            found[height] = root
    return found


def _plugin_alarms(folders: Sequence[NodeFolder], probes: Sequence[Probe]) -> list[str]:
    alarms: list[str] = []
    for folder, probe in zip(folders, probes, strict=True):
        alarms += plugin_alarms(folder, is_running=probe.running)
    return list(dict.fromkeys(alarms))  # all nodes have the same suspended timers


def _backup_alarms(network: NetworkFolder) -> list[str]:
    if not RecoveryCode(network.path).awaits_confirmation():
        return []
    return [
        "nobody has confirmed the recovery code, without which no backup can be restored: print it with "
        "`wattloom network recovery-code`, and type it back with --confirm"
    ]


def _backlog_warnings(nodes: Sequence[NodeStatus]) -> list[str]:
    fullest = max(nodes, key=lambda node: node.waiting, default=None)
    if fullest is None or fullest.waiting < BACKLOG:
        return []
    return [
        f"{fullest.waiting} transactions wait at {fullest.node}; if that grows, the network is overloaded"
    ]


def _weaknesses(witness: Probe | None) -> list[str]:
    if witness is None:
        return []
    validators = Counter(seat.organisation for seat in witness.seats)
    return list(map(str, single_points_of_failure(validators, hold_nodes=witness.hold_nodes)))


def _runtime_alarms(network: NetworkFolder, answering: Sequence[NodeFolder]) -> list[str]:
    if not any(map(uses_plugins, answering)):
        return []
    return list(runtime_alarms(describe_all(network, answering)))


def _node_alarms(nodes: Sequence[NodeStatus], probes: Sequence[Probe]) -> list[str]:
    diverged = [
        f"{node.node}: its state at height {node.height} is not the chain's: other rules, or a damaged store"
        for node, probe in zip(nodes, probes, strict=True)
        if node.agrees is False and not (probe.is_disputed and probe.running)
    ]
    troubles = map(_trouble, nodes, probes)
    return diverged + [f"{node.node}: {what}" for node, what in zip(nodes, troubles, strict=True) if what]


def _trouble(node: NodeStatus, probe: Probe) -> str:
    """Return the alarm text for an unhealthy node; empty if it is healthy."""
    if probe.damage:
        return probe.damage
    if probe.is_removed:
        return f"{node.organisation} has been removed, so it gets no further block, and serves only old ones"
    match node.state:
        case "failed":
            return f"stopped by itself: {node.reason}"
        case "stopped":
            return "is stopped"
        case "silent":
            return "runs but does not answer"
        case "stalled":
            return f"no block for {node.quiet_s} s: {_cause_of_stall(node, probe)}"
        case "catching up" if node.kind is NodeKind.VALIDATOR and node.behind_blocks:
            return f"is catching up, and signs nothing until then: it lacks {node.behind_blocks} blocks"
        case "running" if node.kind is NodeKind.VALIDATOR and not node.signs:
            return "signs nothing: it has no active seat"
    return ""


def _cause_of_stall(node: NodeStatus, probe: Probe) -> str:
    survey = probe.survey
    if probe.is_disputed:
        return "the validators disagree about the results of the last block"
    if survey is None:
        return "its engine does not say why; see `wattloom network logs --engine`"
    if not any(map(survey.hears, survey.quiet_s)):
        return "it hears from none of its peers"
    if survey.heights.peers > node.height + 1:
        if not node.height and probe.settings.state_sync:
            return (
                "it waits for a snapshot; if its log shows no progress, stop it and run "
                "`wattloom network use-snapshot` again"
            )
        return (
            f"its peers are at block {survey.heights.peers}, but no peer has block {node.height + 1} for it; "
            "add an archive node to its peers, or start from a snapshot with `wattloom network use-snapshot`"
        )
    if survey.validators and spare_validators(survey.validators) < 0:
        return "too few validators' votes reach it"
    if survey.waiting >= BACKLOG and probe.overdue_s < BUSY_FOR_S:
        return f"the validators are busy, and {survey.waiting} transactions wait"
    return "it has peers, but they agree on no block; check the validators' clocks and logs"


def _chain_alarms(validators: int) -> list[str]:
    if not 0 < validators < SAFE_VALIDATORS:
        return []
    sign = "1 validator signs" if validators == 1 else f"{validators} validators sign"
    return [f"{sign}: below {SAFE_VALIDATORS} the chain stops when one of them fails"]
