"""The state of one node: from its RPC, or from its folder if it does not answer."""

import base64
import re
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from chaincode.api.state import Overlay, State
from chaincode.escrow.hold_nodes import newest_term
from chaincode.governance.records import Seat
from chaincode.registry.keys import former_organisation
from network.chain.encoding import Timestamp
from network.cometbft.rpc import RpcClient, RpcError
from network.cometbft.survey import Survey, Surveyor, read_seats
from network.consortium.layout import NodeFolder, NodeSettings
from network.consortium.plugin_alarms import disagreement_at
from network.consortium.processes import Stopped, process_of, why_stopped
from network.state.errors import StorageDamaged
from network.state.history import StateReader, StateVersion, read_version, steps_back
from network.state.store import Store
from wattloom.errors import MachineFault

TIMEOUT_S = 2.0

DIALLING_S = 15
"""A node that has just started gets this many seconds to connect to its peers."""

_SNAPSHOT = re.compile(r"[0-9]+")


class StateRoot(msgspec.Struct, frozen=True):
    """The height of a node's state, and its state root in hexadecimal."""

    height: int
    root: str


class Answer(msgspec.Struct, frozen=True, kw_only=True):
    """What a running node's RPC reports.

    Attributes
    ----------
    block_time_s : time of its newest block, Unix seconds
    time_s : the ledger's time, which goes on at rest; None from a release whose nodes never rest
    catching_up : the engine's own flag; see `Probe.is_catching_up`
    power : its weight among those that sign; 0 for one that only follows
    """

    height: int
    block_time_s: int
    time_s: int | None = None
    catching_up: bool
    power: int
    peers: int
    state_root: StateRoot | None


class Probe(msgspec.Struct, frozen=True, kw_only=True):
    """The observed state of one node at one moment.

    Attributes
    ----------
    state_roots : of the last height and of the one before, as far as they are known
    quiet_s : seconds since it wrote a block, or was started
    running_s : seconds since it was started
    seats, survey : the active validators, and its view of the others; only `survey_node` fills these in
    hold_nodes : the organisations that have a hold node in the newest term, likewise
    is_removed : whether the members have removed the node's organisation, likewise
    is_disputed : whether a proposer has other results of this node's last block
    damage : what is wrong with its store's file, and the remedy; empty if nothing is
    """

    settings: NodeSettings
    running: bool
    answer: Answer | None
    state_roots: list[StateRoot]
    quiet_s: int
    stopped: Stopped | None
    snapshots: list[int]
    running_s: int = 0
    seats: Sequence[Seat] = ()
    survey: Survey | None = None
    hold_nodes: Sequence[str] = ()
    is_removed: bool = False
    is_disputed: bool = False
    damage: str = ""

    @property
    def name(self) -> str:
        """The node's name."""
        return self.settings.node

    @property
    def overdue_s(self) -> int:
        """How many seconds the node's next block is overdue; an idle node gives one or two."""
        if self.answer is None or self.answer.time_s is None:
            return self.quiet_s - self.settings.heartbeat_s
        return min(self.quiet_s, int(time.time()) - self.answer.time_s)

    @property
    def is_catching_up(self) -> bool:
        """Whether a surveyed node lacks many blocks, or has just started and cannot know that yet."""
        if self.answer is None:
            return False
        if self.answer.catching_up or not self.answer.height:
            return True
        if self.survey is None:
            return False
        return self.survey.is_catching_up or (self.survey.is_alone and self.running_s < DIALLING_S)


def probe_node(node: NodeFolder) -> Probe:
    """Ask a node, and read its folder where it does not answer."""
    settings = node.settings()
    stored: list[StateRoot] = []
    damage = ""
    try:
        stored = _stored(node)  # first, so that the answer is of a height whose header covers it
    except StorageDamaged as error:
        damage = str(error)
    answer = _ask(settings)
    running = answer is not None or process_of(node) is not None
    return Probe(
        settings=settings,
        running=running,
        answer=answer,
        state_roots=stored or ([answer.state_root] if answer and answer.state_root else []),
        quiet_s=_unchanged_s(node.state_path / "data.mdb", node.pid_path),  # each block is written there
        running_s=_unchanged_s(node.pid_path),
        stopped=why_stopped(node),
        snapshots=snapshot_heights(node),
        is_disputed=bool(stored and disagreement_at(node, stored[0].height)),
        damage=damage,
    )


def survey_node(node: NodeFolder, probe: Probe) -> Probe:
    """Add to the probe of a running node what the node knows about its peers and the validators."""
    if probe.answer is None or not (node.state_path / "data.mdb").exists():
        return probe
    try:
        with Store(node.state_path, read_only=True) as store:
            seats = read_seats(store)
            hold_nodes = _read_hold_nodes(store)
            is_removed = _is_removed(store, probe.settings.organisation)
        with RpcClient(probe.settings.rpc_url, timeout_s=TIMEOUT_S) as rpc:
            survey = Surveyor(rpc).survey(seats, peers=probe.settings.peers, overdue_s=probe.overdue_s)
    except (RpcError, MachineFault):
        return probe
    return msgspec.structs.replace(
        probe, seats=seats, survey=survey, hold_nodes=hold_nodes, is_removed=is_removed
    )


def _is_removed(store: Store, organisation: str) -> bool:
    with store.snapshot() as view:
        registry = State(Overlay(StateReader(view)), "registry", read_only=True)
        return registry.exists(former_organisation(organisation))


def _read_hold_nodes(store: Store) -> list[str]:
    with store.snapshot() as view:
        term = newest_term(State(Overlay(StateReader(view)), "escrow", read_only=True))
    return [] if term is None else [node.organisation for node in term.nodes]


def app_hash_of(settings: NodeSettings, height: int) -> str | None:
    """Return the state root (hexadecimal) that a node's chain holds for a height, or None."""
    try:
        with RpcClient(settings.rpc_url, timeout_s=TIMEOUT_S) as rpc:
            header = rpc.call("commit", height=height + 1)["signed_header"]["header"]
    except (RpcError, KeyError, TypeError):
        return None
    return str(header["app_hash"]).lower()


def active_validators(settings: NodeSettings) -> int | None:
    """Return the number of active validators that a node reports, or None if it does not answer."""
    try:
        with RpcClient(settings.rpc_url, timeout_s=TIMEOUT_S) as rpc:
            return int(rpc.call("validators", per_page=100)["total"])
    except (RpcError, KeyError, TypeError, ValueError):
        return None


def snapshot_heights(node: NodeFolder) -> list[int]:
    """Return the heights at which a node keeps a snapshot for others."""
    try:
        names = [path.name for path in node.snapshots_path.iterdir()]
    except FileNotFoundError:
        return []
    return sorted({int(found[0]) for name in names if (found := _SNAPSHOT.fullmatch(name))})


def _ask(settings: NodeSettings) -> Answer | None:
    try:
        with RpcClient(settings.rpc_url, timeout_s=TIMEOUT_S) as rpc:
            status, network, info = (rpc.call(method) for method in ("status", "net_info", "abci_info"))
            told = status["node_info"]
            if (told["network"], told["moniker"]) != (settings.chain_id, settings.node):
                return None  # another node has taken the port
            return _read(status, network, info["response"], rpc.call("abci_query", path="/time")["response"])
    except (RpcError, KeyError, TypeError, ValueError):
        return None


def _read(
    status: dict[str, Any], network: dict[str, Any], info: dict[str, Any], told: dict[str, Any]
) -> Answer:
    sync = status["sync_info"]
    height = int(info.get("last_block_height", "0"))
    root = base64.b64decode(info.get("last_block_app_hash") or "").hex()
    return Answer(
        height=int(sync["latest_block_height"]),
        block_time_s=max(0, Timestamp.from_rfc3339(sync["latest_block_time"]).seconds),
        time_s=None if told["code"] else int(base64.b64decode(told["value"])),
        catching_up=bool(sync["catching_up"]),
        power=int(status["validator_info"]["voting_power"]),
        peers=int(network["n_peers"]),
        state_root=StateRoot(height, root) if height else None,
    )


def _stored(node: NodeFolder) -> list[StateRoot]:
    """Return the state roots of the last two heights in a node's store."""
    if not (node.state_path / "data.mdb").exists():
        return []
    found: list[StateVersion] = []
    try:
        with Store(node.state_path, read_only=True) as store, store.snapshot() as view:
            if version := read_version(view):
                found.append(version)
                found += [undo.before for _, undo in steps_back(view, version.height, version.height - 1)]
    except StorageDamaged:
        raise
    except MachineFault:  # also where there is no height before
        pass
    return [StateRoot(version.height, version.root.hex()) for version in found if found[0].height]


def _unchanged_s(*paths: Path) -> int:
    """Return for how many seconds none of these files has changed."""
    changed_s = 0.0
    for path in paths:
        with suppress(FileNotFoundError):
            changed_s = max(changed_s, path.stat().st_mtime)
    return max(0, int(time.time() - changed_s))
