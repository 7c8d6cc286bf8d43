"""A new node's folder: keys, certificates, genesis, and CometBFT's `config.toml` with measured settings."""

import json
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

import msgspec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from identity import files
from identity.errors import KeyFileError
from identity.tls import LOOPBACK, TlsAuthority
from network.chain.encoding import PrivateKeyForm, base64_bytes
from network.chain.genesis import Genesis
from network.chain.validator_key import ValidatorKey
from network.chain.validators import address
from network.consortium.layout import NODE_FOLDER, NodeFolder, NodeSettings, write_whole
from network.transactions import MAX_TRANSACTION_BYTES

if TYPE_CHECKING:
    from jinja2 import Environment

SEED_BYTES = 32


class NodeKey:
    """The Ed25519 key that identifies a node to its peers. It does not sign blocks."""

    def __init__(self, private_key: Ed25519PrivateKey) -> None:
        self._private_key = private_key
        self.public_key = private_key.public_key().public_bytes_raw()

    @classmethod
    def generate(cls) -> "NodeKey":
        """Draw a new key from the operating system's randomness."""
        return cls(Ed25519PrivateKey.generate())

    @property
    def node_id(self) -> str:
        """The ID by which peers know the node: 40 lower-case hexadecimal digits."""
        return address(self.public_key).hex()

    def sign(self, message: bytes) -> bytes:
        """Return the 64-byte signature of these bytes."""
        return self._private_key.sign(message)

    def save(self, path: Path) -> None:
        """Write a new key file that its owner alone can read; raise `KeyFileError` if one exists."""
        tree = PrivateKeyForm.tree(self._private_key.private_bytes_raw(), self.public_key)
        files.write_new(path, json.dumps({"priv_key": tree}).encode(), mode=files.PRIVATE)

    @classmethod
    def load(cls, path: Path) -> "NodeKey":
        """Read a key file; raise `KeyFileError` if it is exposed or no key."""
        try:
            document = msgspec.json.decode(files.read_private(path), type=_Document)
            secret = base64_bytes(document.priv_key)
        except (msgspec.MsgspecError, ValueError) as error:
            raise KeyFileError(f"{path}: is not a node key file: {error}") from error
        key = cls(Ed25519PrivateKey.from_private_bytes(secret[:SEED_BYTES].ljust(SEED_BYTES, b"\0")))
        if secret[SEED_BYTES:] != key.public_key:
            raise KeyFileError(
                f"{path}: is not an Ed25519 key pair; restore the node's own file from a backup"
            )
        return key


class _Document(msgspec.Struct, forbid_unknown_fields=True):
    priv_key: PrivateKeyForm


ENGINE_SETTINGS: dict[str, int | str | bool] = {
    # A lone transaction waits for every hop of votes: gossip sleeps cost more than all else.
    "peer_gossip_sleep": "2ms",
    "flush_throttle": "1ms",
    # With all votes in, the engine goes on at once: the application makes the pause before a block.
    "skip_timeout_commit": True,
    # How long a dead proposer, or votes that do not come, hold the others up.
    "timeout_propose": "1s",
    "timeout_propose_delta": "500ms",
    "timeout_vote": "500ms",
    "timeout_vote_delta": "500ms",
    # The gateway sends what it has in one JSON-RPC batch; one beyond these is refused whole.
    "rpc_batch_requests": 4_096,
    "rpc_body_bytes": 64 << 20,
    "rpc_connections": 900,
    "mempool_transactions": 20_000,
    "mempool_bytes": 256 << 20,
    "mempool_cache": 50_000,
    "recheck": True,
    "recheck_timeout": "5s",
    # Every peer is named, none is found by gossip, so the limits only keep strangers from crowding a node.
    "inbound_peers": 128,
    "redial_max": "2s",
    "peer_bytes_per_s": 20 << 20,
    # Above 0 a plain restart would be refused too, until so many blocks have passed without the validator.
    # `restore` never brings back an older signing state, and evidence answers a key that is used twice.
    "double_sign_check_height": 0,
    "block_time_tolerance": "1m",
    "state_sync_discovery": "5s",
    "state_sync_trust_period": "168h",
    "log_level": "error",
}

LATE_VOTES_MS = 24
LATE_VOTES_MS_PER_SHARING = 6


def timeout_commit(sharing: int) -> str:
    """Return how long a decided block waits for missing votes, where `sharing` validators share a machine.

    Governance tells by the votes in blocks which validators are alive. On a shared machine votes take longer.
    """
    return f"{max(LATE_VOTES_MS, LATE_VOTES_MS_PER_SHARING * sharing)}ms"


@cache
def templates() -> "Environment":
    """Return the templates of the files that are written for engines and service managers."""
    from jinja2 import Environment, PackageLoader, StrictUndefined

    return Environment(
        loader=PackageLoader("network.consortium"),
        autoescape=False,  # noqa: S701 - TOML, whose strings `quoted` makes
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
    )


def write_config(folder: NodeFolder) -> None:
    """Write a node's `config.toml`, with paths for the folder's current location."""
    write_whole(folder.config_path, config_toml(folder.settings(), folder).encode())


def config_toml(settings: NodeSettings, folder: NodeFolder) -> str:
    """Return the text of a node's `config.toml`, with paths that refer to `folder`."""
    return (
        templates()
        .get_template("config.toml")
        .render(
            ENGINE_SETTINGS,
            timeout_commit=timeout_commit(settings.sharing),
            node=settings,
            app_socket=folder.app_socket,
            rpc_socket=folder.rpc_socket,
            header_servers=_header_servers(settings, folder),
            run_folder=str(folder.run_path),
            peer_ids=[peer.partition("@")[0] for peer in settings.peers],
            max_transaction_bytes=MAX_TRANSACTION_BYTES,
            quoted=quoted,
            on=lambda holds: "true" if holds else "false",
        )
    )


def _header_servers(settings: NodeSettings, folder: NodeFolder) -> tuple[str, ...]:
    """Return the RPC servers from which state sync gets its headers; the engine wants at least two."""
    if settings.state_sync is None:
        return ()
    own = (f"unix://{folder.headers_socket}",) * 2 if folder.snapshot_headers_path.exists() else ()
    return settings.state_sync.rpc_servers or own


def quoted(text: str) -> str:
    """Return a TOML basic string, whose escapes are JSON's."""
    return json.dumps(text, ensure_ascii=False).replace("\x7f", "\\u007f")


NOTHING_SIGNED = b'{\n  "height": "0",\n  "round": 0,\n  "step": 0\n}'
"""The signing state of a validator's key that has signed nothing yet."""


class KnownNode(Protocol):
    """The public side of a node's keys: its node ID and its validator key."""

    @property
    def node_id(self) -> str:
        """The ID by which peers know the node."""
        ...

    @property
    def validator_key(self) -> bytes:
        """The public key that verifies its votes."""
        ...


@dataclass(frozen=True, slots=True)
class NodeKeys:
    """A node's private keys: one identifies it to peers, and one signs blocks if it is a validator."""

    node: NodeKey
    validator: ValidatorKey

    @classmethod
    def generate(cls) -> "NodeKeys":
        """Generate a new node key and validator key."""
        return cls(NodeKey.generate(), ValidatorKey.generate())

    @property
    def node_id(self) -> str:
        """The ID by which peers know the node."""
        return self.node.node_id

    @property
    def validator_key(self) -> bytes:
        """The public key that verifies its votes."""
        return self.validator.public_key


def write_node(
    path: Path,
    final_path: Path,
    *,
    settings: NodeSettings,
    keys: NodeKeys,
    genesis: Genesis,
    tls: TlsAuthority,
    start_s: int,
) -> None:
    """Write a node's folder at `path`, which is going to be moved to `final_path`."""
    write_keys(NodeFolder(path), keys=keys, host=settings.host, tls=tls, start_s=start_s)
    write_place(NodeFolder(path), NodeFolder(final_path), settings=settings, genesis=genesis)


def write_keys(folder: NodeFolder, *, keys: NodeKeys, host: str, tls: TlsAuthority, start_s: int) -> None:
    """Make a node's folder with what needs no genesis: its keys and its TLS certificate."""
    for made in (folder.engine_data_path, folder.config_path.parent, folder.run_path):
        made.mkdir(mode=0o700, parents=True)
    folder.path.chmod(0o700)
    NODE_FOLDER.write(folder.path)
    keys.node.save(folder.node_key_path)
    keys.validator.save(folder.validator_key_path)
    files.write_new(folder.signing_state_path, NOTHING_SIGNED, mode=files.PRIVATE)
    tls.issue_server(list(dict.fromkeys((*LOOPBACK, host))), not_before_s=start_s).save(folder.tls_path)
    files.write_new(folder.tls_path / "tls-ca.pem", tls.ca_pem, mode=files.PUBLIC)


def write_place(folder: NodeFolder, final: NodeFolder, *, settings: NodeSettings, genesis: Genesis) -> None:
    """Write a node's genesis and settings to `folder`, with paths that refer to `final`."""
    write_whole(folder.genesis_path, genesis.encode())
    write_whole(folder.config_path, config_toml(settings, final).encode())
    folder.write_settings(settings)
