"""Preflight checks that run for all nodes before any is started, and the choice of free ports."""

import errno
import socket
import time
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

import msgspec
from msgspec.structs import replace

from identity.errors import IdentityError
from identity.parsing import load_certificate, to_seconds
from identity.tls import TlsIdentity
from network.application.rules import installed_rules, require_rules
from network.block_records import read_genesis_hash
from network.chain.errors import ValidatorKeyRejected
from network.chain.validator_key import ValidatorKey
from network.consortium.errors import FolderError, NotReady
from network.consortium.layout import NodeFolder, NodeSettings, Ports, read_signing_state
from network.consortium.new_node import NodeKey
from network.consortium.spec import NetworkSpec, SomePorts
from network.engine_binary import EngineMissing, find_engine
from network.state.store import Store
from wattloom.errors import MachineFault
from wattloom.ports import LOOPBACK, free_ports, try_port


def require_ready(nodes: Sequence[NodeFolder]) -> None:
    """Run the preflight checks for all nodes; raise `NotReady` at the first problem."""
    _require_engine()
    for node in nodes:
        require_node(node)
    _require_ports(nodes)


def require_restartable(node: NodeFolder) -> None:
    """Run the preflight checks for a node that may still be running. May raise `NotReady`."""
    _require_engine()
    require_node(node)
    _require_contracts(node)
    settings = node.settings()
    if not resolves(settings.host):
        raise NotReady(f"{node.name}: its own host {settings.host} cannot be resolved: correct the DNS first")
    try:
        held = msgspec.json.decode(node.held_ports_path.read_bytes(), type=list[int])
    except (OSError, msgspec.MsgspecError):  # an earlier release has started it, so any port may be its own
        return
    for use, host, port in listened(settings):
        if port not in held:
            _require_free(f"{node.name}: ports.{use}", host, port)


def _require_contracts(node: NodeFolder) -> None:
    """Check that the installed plug-ins load, and include all that the node's next block needs."""
    try:
        rules = installed_rules()
        if (node.state_path / "data.mdb").exists():
            with Store(node.state_path, read_only=True) as store:
                require_rules(store, rules)
    except MachineFault as error:
        raise NotReady(f"{node.name} could not start again: {error}") from error


def resolves(host: str) -> bool:
    """Tell whether this machine can resolve a host name. CometBFT does not start without its own."""
    try:
        socket.getaddrinfo(host, None)
    except (OSError, UnicodeError):
        return False
    return True


def _require_engine() -> None:
    try:
        find_engine()
    except EngineMissing as error:
        raise NotReady(str(error)) from error


def require_node(node: NodeFolder) -> None:
    """Check a node's own files: keys, certificates, signing state, one chain. May raise `NotReady`."""
    try:
        _require_files(node)
    except (IdentityError, ValidatorKeyRejected, FolderError, MachineFault) as error:
        raise NotReady(f"{node.name}: {error}") from error


def _require_files(node: NodeFolder) -> None:
    settings = node.settings()
    genesis = node.genesis()
    if settings.chain_id != genesis.chain_id:
        raise NotReady(
            f"{node.name}: chain_id is {settings.chain_id} in {node.settings_path} and {genesis.chain_id} in "
            f"{node.genesis_path}: put the files of one chain there"
        )
    NodeKey.load(node.node_key_path)
    ValidatorKey.load(node.validator_key_path)
    read_signing_state(node)
    _require_certificate(node)
    _require_own_chain(node, genesis.hash)


def _require_certificate(node: NodeFolder) -> None:
    loaded = load_certificate(TlsIdentity.load(node.tls_path).certificate)
    begins_s = to_seconds(loaded.not_valid_before_utc)
    ends_s = to_seconds(loaded.not_valid_after_utc)
    if not begins_s <= time.time() <= ends_s:
        raise NotReady(
            f"{node.name}: tls: {node.tls_path / 'tls.pem'} is valid from {_day(begins_s)} to {_day(ends_s)} "
            "only: run `wattloom network renew`, or set the clock"
        )


def _require_own_chain(node: NodeFolder, genesis_hash: bytes) -> None:
    """Refuse a data folder of another chain."""
    if not (node.state_path / "data.mdb").exists():
        return
    with Store(node.state_path, read_only=True) as store:
        origin = read_genesis_hash(store)
    if origin not in (None, genesis_hash):
        raise NotReady(
            f"{node.name}: {node.state_path} holds another chain's state (genesis {origin.hex()[:16]}...), "
            f"not that of {node.genesis_path}: put that chain's genesis back, or remove `state` and `data`"
        )


def _require_ports(nodes: Sequence[NodeFolder]) -> None:
    taken: dict[tuple[str, int], str] = {}
    for node in nodes:
        settings = node.settings()
        for use, host, port in listened(settings):
            place = f"{node.name}: ports.{use}"
            other = taken.setdefault((host, port), place)
            if other != place:
                raise NotReady(f"{place}: {port} is the port of {other} too; give each its own in node.json")
            _require_free(place, host, port)


def listened(settings: NodeSettings) -> Iterator[tuple[str, str, int]]:
    """Yield the purpose, host and number of each port that a node listens on."""
    hosts = {"gateway": settings.listen_host, "peer": settings.listen_host, "rpc": settings.rpc_host}
    for use in Ports.__struct_fields__:
        yield use, hosts.get(use, LOOPBACK), getattr(settings.ports, use)


def _require_free(place: str, host: str, port: int) -> None:
    try:
        try_port(host, port)
    except OSError as error:
        taken = error.errno == errno.EADDRINUSE
        why = "is in use by another program" if taken else f"cannot be listened on ({error.strerror})"
        raise NotReady(f"{place}: {host}:{port} {why}; stop that, or choose another in node.json") from error


def _day(at_s: int) -> str:
    return datetime.fromtimestamp(at_s, UTC).strftime("%Y-%m-%d %H:%M UTC")


PORT_USES = Ports.__struct_fields__


def with_free_ports(spec: NetworkSpec) -> NetworkSpec:
    """Return a copy of `spec` whose nodes use ports that are currently free on this machine."""
    nodes = spec.nodes()
    found = iter(free_ports(len(PORT_USES) * len(nodes)))
    ports = {node.name: SomePorts(**{use: next(found) for use in PORT_USES}) for node in nodes}
    return replace(spec, ports=ports)
