"""The folder layout of a network and of a node, with a node's settings and its signing state."""

import hashlib
import os
import stat
import tempfile
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import msgspec

from chaincode.api.context import MarketClock
from chaincode.api.records import decode
from chaincode.genesis import GenesisState, stated_clock
from network.chain.errors import ChainError
from network.chain.genesis import Genesis
from network.cometbft.rpc import NO_SOCKET_PATH, SOCKET_PATH
from network.consortium.errors import FolderError
from wattloom.atomic_files import replacing
from wattloom.formats import FolderFormat
from wattloom.ports import LOOPBACK

ADMIN_NAME = "admin"
"""The name of the ledger member that casts an organisation's votes."""

SAFE_VALIDATORS = 4
"""The smallest number of validators with which a network continues when one of them fails."""

NODE_FOLDER = FolderFormat("node")

MAX_PORT = 65_535
Port = Annotated[int, msgspec.Meta(ge=1, le=MAX_PORT)]

RETIRED_PARAMETER = "closed_to_homes"
"""Network files and nodes' settings of release 0.10.0 may have this parameter. It is ignored."""


class NodeKind(StrEnum):
    """Whether a node signs blocks, or follows them."""

    VALIDATOR = "validator"
    OBSERVER = "observer"


class Ports(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Where a node listens.

    Attributes
    ----------
    gateway : clients, gRPC over TLS
    peer : other nodes
    rpc : CometBFT's RPC, for the node's own machine
    metrics, engine_metrics : Prometheus, of node and engine, on loopback
    """

    gateway: Port
    peer: Port
    rpc: Port
    metrics: Port
    engine_metrics: Port

    @classmethod
    def from_base(cls, first: int) -> "Ports":
        """Return five consecutive ports, starting at `first`."""
        return cls(gateway=first, peer=first + 1, rpc=first + 2, metrics=first + 3, engine_metrics=first + 4)


class StateSync(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Settings with which a new node restores a peer's snapshot instead of replaying every block.

    `trust_hash` is the header's hash, hexadecimal, at `trust_height`, from a source that the operator trusts.
    Without `rpc_servers`, the node takes the headers from `config/snapshot_headers.json`.
    """

    rpc_servers: tuple[str, ...]
    trust_height: int
    trust_hash: str


class NodeSettings(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The settings in a node's `node.json`, from which CometBFT's configuration is generated.

    Attributes
    ----------
    host : where others reach it; the name in its TLS certificate
    listen_host, rpc_host : addresses that gateway and peers, and the RPC, listen on
    peers : `id@host:port` of the nodes that it stays connected to
    archive : whether it keeps every block, with results and an index of transactions
    heartbeat_s : an idle chain makes an empty block after so many seconds
    sharing : how many validators compute on the same machine, this one included
    keep_blocks, snapshot_every_blocks : see `spec.Parameters`
    """

    node: str
    chain_id: str
    organisation: str
    kind: NodeKind
    archive: bool
    host: str
    listen_host: str
    rpc_host: str
    ports: Ports
    peers: tuple[str, ...]
    heartbeat_s: int
    sharing: int
    keep_blocks: int
    snapshot_every_blocks: int
    state_sync: StateSync | None = None

    @property
    def name(self) -> str:
        """The node's name."""
        return self.node

    @property
    def gateway_address(self) -> str:
        """Where its gateway listens."""
        return f"{self.listen_host}:{self.ports.gateway}"

    @property
    def is_rpc_local(self) -> bool:
        """Whether only this machine can reach its RPC."""
        return self.rpc_host == LOOPBACK

    @property
    def rpc_url(self) -> str:
        """Where its RPC answers on this machine."""
        return f"http://{self.rpc_host}:{self.ports.rpc}"


class NodeFolder:
    """Paths and contents of one node's folder."""

    def __init__(self, path: Path) -> None:
        self.path = path.absolute()
        self.name = self.path.name
        self.settings_path = self.path / "node.json"
        self.config_path = self.path / "config" / "config.toml"
        self.genesis_path = self.path / "config" / "genesis.json"
        self.snapshot_headers_path = self.path / "config" / "snapshot_headers.json"
        self.node_key_path = self.path / "config" / "node_key.json"
        self.validator_key_path = self.path / "config" / "priv_validator_key.json"
        self.hash_secret_path = self.path / "config" / "hash_secret"
        self.engine_data_path = self.path / "data"
        self.signing_state_path = self.engine_data_path / "priv_validator_state.json"
        self.state_path = self.path / "state"
        self.payloads_path = self.path / "private"
        self.snapshots_path = self.path / "snapshots"
        self.tls_path = self.path / "tls"
        self.run_path = self.path / "run"
        self.pid_path = self.run_path / "node.pid"
        self.held_ports_path = self.run_path / "ports.json"
        self.log_path = self.run_path / "node.log"
        self.engine_log_path = self.run_path / "engine.log"
        self.stopped_path = self.run_path / "stopped.json"
        self.calls_path = self.run_path / "calls"
        self.disagreement_path = self.run_path / "disagreement.json"
        self.plugins_path = self.run_path / "plugins.json"
        self.refused_snapshot_path = self.run_path / "refused-snapshot"

    @property
    def sockets_path(self) -> Path:
        """Folder of the Unix sockets: `run`, or a short private one if that path is too long."""
        if SOCKET_PATH.fullmatch(str(self.run_path / "app.sock")):
            return self.run_path
        handle = hashlib.sha256(os.fsencode(self.path)).hexdigest()[:12]
        return Path(tempfile.gettempdir()) / f"wattloom-{os.getuid()}-{handle}"

    @property
    def app_socket(self) -> Path:
        """The ABCI socket on which the application serves its engine."""
        return self.sockets_path / "app.sock"

    @property
    def rpc_socket(self) -> Path:
        """The socket of the engine's RPC, for the node's own process."""
        return self.sockets_path / "rpc.sock"

    @property
    def headers_socket(self) -> Path:
        """The socket on which the node gives its engine the headers for a snapshot."""
        return self.sockets_path / "hdr.sock"

    def settings(self) -> NodeSettings:
        """Read the node's settings; raise `FolderError` naming the field."""
        NODE_FOLDER.require(self.path)
        return _read_settings(self.settings_path)

    def write_settings(self, settings: NodeSettings) -> None:
        """Write the node's settings atomically."""
        write_whole(self.settings_path, msgspec.json.format(msgspec.json.encode(settings)) + b"\n")

    def genesis(self) -> Genesis:
        """Read the genesis document that the node starts from."""
        return read_genesis(self.genesis_path)

    def make_run_folders(self) -> None:
        """Create the private folders for the PID file, logs and sockets. May raise `FolderError`."""
        for path in (self.run_path, self.sockets_path):
            path.mkdir(mode=0o700, parents=True, exist_ok=True)
            facts = path.lstat()
            if not stat.S_ISDIR(facts.st_mode) or facts.st_uid != os.getuid():
                raise FolderError(f"{path} is not a folder of this user: remove it, it is for sockets")
            path.chmod(0o700)
        if not SOCKET_PATH.fullmatch(str(self.app_socket)):
            raise FolderError(f"{self.app_socket}: {NO_SOCKET_PATH}")


class NetworkFolder:
    """Paths and contents of a network's folder."""

    def __init__(self, path: Path) -> None:
        self.path = path.absolute()
        self.spec_path = self.path / "network.yaml"
        self.genesis_path = self.path / "genesis.json"
        self.organisations_path = self.path / "organisations"
        self.tls_path = self.path / "tls"
        self.nodes_path = self.path / "nodes"
        self.unconfirmed_path = self.path / "unconfirmed"
        self.founding_path = self.path / "founding.json"
        self.invitation_path = self.path / "invitation.json"
        self.addresses_path = self.path / "addresses.json"
        self.former_members_path = self.path / "former-members.txt"
        self.gateway_roots_path = self.tls_path / "gateways.pem"

    @classmethod
    def open(cls, path: Path) -> "NetworkFolder":
        """Return the network in a folder; raise `FolderError` if there is no network."""
        folder = cls(path)
        if folder.genesis_path.is_file() and folder.nodes_path.is_dir():
            return folder
        if folder.unconfirmed_path.is_dir() and folder.invitation_path.exists():
            raise FolderError(f"{path} has not joined its network yet: go on with `wattloom network join`")
        if folder.unconfirmed_path.is_dir():
            raise FolderError(
                f"{path} has keys and no confirmed genesis yet: go on with `wattloom network review` "
                "and `wattloom network confirm`"
            )
        if (path / "node.json").is_file():
            raise FolderError(
                f"{path} holds one node: name the folder of its network, which has `nodes` in it"
            )
        if (path / "validator_key.json").is_file():
            raise FolderError(f"{path} holds a solo ledger: its commands are those of `wattloom ledger`")
        raise FolderError(
            f"{path} holds no network: name the folder that has genesis.json and `nodes` in it. A new one "
            "begins with `wattloom network prepare`, or for a trial with `wattloom network init`"
        )

    @property
    def has_other_members(self) -> bool:
        """Whether other organisations have nodes elsewhere, with TLS roots of their own."""
        return self.founding_path.exists() or self.addresses_path.exists()

    def genesis(self) -> Genesis:
        """Read the genesis document."""
        return read_genesis(self.genesis_path)

    def market_clock(self) -> MarketClock | None:
        """Return the adjustable clock of a test ledger; None if contracts use real time."""
        return stated_clock(decode(self.genesis().app_state, GenesisState))

    def nodes(self) -> list[NodeFolder]:
        """Return the nodes whose folders are here, by name."""
        return [NodeFolder(path.parent) for path in sorted(self.nodes_path.glob("*/node.json"))]

    def node(self, name: str) -> NodeFolder:
        """Return a node by its name; raise `FolderError` if there is no such node."""
        nodes = {node.name: node for node in self.nodes()}
        if name not in nodes:
            raise FolderError(f"there is no node {name}: the nodes are {', '.join(nodes)}")
        return nodes[name]

    def organisation_path(self, name: str) -> Path:
        """Return the folder of an organisation's certificate authority."""
        return self.organisations_path / name

    def admin_path(self, organisation: str) -> Path:
        """Return the folder that holds the key and certificate of an organisation's administrator."""
        return self.organisation_path(organisation) / ADMIN_NAME


def read_genesis(path: Path) -> Genesis:
    """Read a genesis document. May raise `FolderError`."""
    try:
        return Genesis.decode(path.read_bytes())
    except OSError as error:
        raise _unreadable(path, error) from error
    except ChainError as error:
        raise FolderError(f"{path}: {error}") from error


def write_whole(path: Path, content: bytes, *, mode: int = 0o600) -> None:
    """Replace a file atomically, so that a crash leaves either the old or the new content.

    Raises
    ------
    FolderError : it cannot be written, and the older one stands as it was
    """
    try:
        with replacing(path, draft_name=f".{path.name}.new", mode=mode) as file:
            file.write(content)
    except OSError as error:
        raise FolderError(f"{path} cannot be written: {error.strerror}") from error


def _read_settings(path: Path) -> NodeSettings:
    try:
        stored = msgspec.json.decode(path.read_bytes(), type=dict[str, msgspec.Raw])
        stored.pop(RETIRED_PARAMETER, None)
        return msgspec.json.decode(msgspec.json.encode(stored), type=NodeSettings)
    except OSError as error:
        raise _unreadable(path, error) from error
    except msgspec.MsgspecError as error:
        raise FolderError(f"{path}: {error}; put the file back as it was made") from error


def _unreadable(path: Path, error: OSError) -> FolderError:
    missing = isinstance(error, FileNotFoundError)
    hint = "; name a folder that `wattloom network init` made" if missing else ""
    return FolderError(f"{path} cannot be read: {error.strerror}{hint}")


class SigningState(msgspec.Struct, frozen=True):
    """Height, round and step of the last vote; a later one is greater. CometBFT writes the height as text."""

    height: Annotated[str, msgspec.Meta(pattern=r"^[0-9]{1,19}$")]
    round: int
    step: int

    @property
    def place(self) -> tuple[int, int, int]:
        """The height, round and step as a tuple, for comparing votes by age."""
        return int(self.height), self.round, self.step

    def __str__(self) -> str:
        return f"height {self.height}, round {self.round}, step {self.step}"


def parse_signing_state(data: bytes) -> SigningState:
    """Parse the content of `priv_validator_state.json`. May raise `FolderError`."""
    try:
        return msgspec.json.decode(data, type=SigningState)
    except msgspec.MsgspecError as error:
        raise FolderError(f"priv_validator_state.json cannot be read: {error}") from error


def read_signing_state(node: NodeFolder) -> SigningState:
    """Return what a node's key signed last; raise `FolderError` where that is not known."""
    return parse_signing_state(read_signing_bytes(node))


def read_signing_bytes(node: NodeFolder) -> bytes:
    """Return the content of a node's signing state file; raise `FolderError` if it is missing."""
    try:
        return node.signing_state_path.read_bytes()
    except OSError as error:
        raise FolderError(
            f"{node.signing_state_path} cannot be read ({error.strerror}): without it the node could sign "
            "twice; put it back, or give the node a new validator key"
        ) from error
