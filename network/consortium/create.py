"""Creates a network's folder atomically, with its keys, certificates, genesis and configuration."""

import shutil
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from types import MappingProxyType
from typing import Any

import msgspec
import yaml
from msgspec import UNSET

from chaincode.api.context import MarketClock
from chaincode.api.records import encode
from chaincode.api.versions import NAMED_PARAMETERS_ONLY, NEWEST_RULES
from chaincode.genesis import GenesisEntry, GenesisParameters, GenesisSeat, GenesisState, clock_entries
from chaincode.governance.consensus import voting_power
from chaincode.governance.keys import OBSERVERS, observer
from chaincode.governance.records import ConsensusLimits, Observer, Observers
from chaincode.governance.seats import GOVERNANCE
from chaincode.registry.records import Organisation
from identity import files
from identity.certificates import BACKDATE_S, Authority, PublicAuthority
from identity.tls import TlsAuthority
from network.chain.encoding import Timestamp
from network.chain.genesis import ConsensusParams, Genesis, GenesisValidator
from network.consortium import topology
from network.consortium.errors import FolderError
from network.consortium.hash_seed import new_secret, write_secret
from network.consortium.layout import ADMIN_NAME, NetworkFolder, NodeFolder, NodeKind, NodeSettings
from network.consortium.new_node import KnownNode, NodeKeys, write_node
from network.consortium.spec import NetworkSpec, PlannedNode
from wattloom.ports import LOOPBACK

ADMIN_ROLE = "consortium-admin"
ANYWHERE = "0.0.0.0"  # noqa: S104 - nodes on several machines must reach each other

Progress = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class Predecessor:
    """What a new network takes over from a ledger before it.

    Attributes
    ----------
    carried : its state, key by key
    organisations : those that the state knows already
    authorities : the CAs of these whose keys are at hand
    """

    carried: Sequence[GenesisEntry] = ()
    organisations: frozenset[str] = frozenset()
    authorities: Mapping[str, Authority] = field(default_factory=dict)


NO_PREDECESSOR = Predecessor()
NO_PLUGINS: Mapping[str, int] = MappingProxyType({})


@dataclass(frozen=True, slots=True)
class _Made:
    """The CAs, node keys and genesis of a new network, before they are written to disk."""

    authorities: Mapping[str, Authority]
    keys: Mapping[str, NodeKeys]
    genesis: Genesis


def create_network(
    spec: NetworkSpec,
    path: Path,
    *,
    predecessor: Predecessor = NO_PREDECESSOR,
    plugins: Mapping[str, int] = NO_PLUGINS,
    tell: Progress = lambda _: None,
    now_ns: int | None = None,
    rules_version: int = NEWEST_RULES,
    complete: Callable[[NetworkFolder], None] = lambda _: None,
) -> NetworkFolder:
    """Make the folder of a new network.

    An organisation of `predecessor` keeps its CA. It gets a folder only if the CA's key is at hand.
    `plugins` are the members' own contracts that it begins with, by name and version. `complete` does the
    caller's further steps before the folder gets its name, so that no interruption can skip them.

    Raises
    ------
    FolderError : something stands there already, or it cannot be made
    """
    now_ns = time.time_ns() if now_ns is None else now_ns
    start_s = now_ns // 1_000_000_000 - BACKDATE_S
    final = NetworkFolder(path)
    with new_folder(final.path) as scratch:
        tell("making keys and certificates")
        authorities = _authorities(spec, predecessor, start_s)
        keys = {node.name: NodeKeys.generate() for node in spec.nodes()}
        genesis = make_genesis(
            spec,
            authorities=authorities,
            keys=keys,
            predecessor=predecessor,
            plugins=plugins,
            now_ns=now_ns,
            rules_version=rules_version,
        )
        _write(spec, NetworkFolder(scratch), final, _Made(authorities, keys, genesis), start_s=start_s)
        complete(NetworkFolder(scratch))
    return final


def make_genesis(
    spec: NetworkSpec,
    *,
    authorities: Mapping[str, Authority | PublicAuthority],
    keys: Mapping[str, KnownNode],
    predecessor: Predecessor,
    plugins: Mapping[str, int] = NO_PLUGINS,
    now_ns: int,
    rules_version: int = NEWEST_RULES,
    noted: Sequence[GenesisEntry] = (),
) -> Genesis:
    """Return the document that every node starts from; `noted` are further entries of its state."""
    seated = [node for node in spec.nodes() if node.kind is NodeKind.VALIDATOR]
    state = GenesisState(
        organisations=[
            Organisation(organisation=name, ca_certificate=authority.certificate)
            for name, authority in sorted(authorities.items())
            if name not in predecessor.organisations
        ],
        accounts=sorted(spec.accounts, key=lambda account: account.party_id),
        validators=[
            GenesisSeat(
                organisation=node.organisation,
                node=node.name,
                public_key=keys[node.name].validator_key,
                node_id=keys[node.name].node_id,
            )
            for node in seated
        ],
        carried=[*predecessor.carried, *_admission(spec, keys), *clock_entries(_clock(spec, now_ns)), *noted],
        parameters=_parameters(spec, rules_version),
        plugins=dict(plugins),
        rules_version=UNSET if predecessor.carried else rules_version,  # a carried state names its own
    )
    return Genesis(
        chain_id=spec.chain_id,
        genesis_time=Timestamp.of_ns(now_ns),
        validators=tuple(
            GenesisValidator(keys[node.name].validator_key, voting_power(rules_version), name=node.name)
            for node in seated
        ),
        params=ConsensusParams(
            block_max_bytes=spec.parameters.block_max_bytes,
            evidence_max_bytes=ConsensusLimits().evidence_max_bytes,
            app_version=rules_version,
        ),
        app_state=encode(state),
    )


def _parameters(spec: NetworkSpec, rules_version: int) -> GenesisParameters:
    """Return the first parameters. The contract must know an unusual block size, so that votes keep it."""
    limits = ConsensusLimits(block_max_bytes=spec.parameters.block_max_bytes)
    if rules_version < NAMED_PARAMETERS_ONLY or limits == ConsensusLimits():
        return GenesisParameters()
    return GenesisParameters(consensus=limits)


def _authorities(spec: NetworkSpec, predecessor: Predecessor, start_s: int) -> dict[str, Authority]:
    """Return the organisations' CAs: the predecessor's if we have their keys, and new ones for the rest."""
    found = {
        name: predecessor.authorities[name]
        for name in (member.name for member in spec.members)
        if name in predecessor.authorities
    }
    for member in spec.members:
        if member.name not in predecessor.organisations:
            found[member.name] = new_authority(member.name, start_s)
    return found


def new_authority(organisation: str, start_s: int) -> Authority:
    """Make the CA of a founding organisation."""
    name = f"{organisation[:60]} CA"  # X.509 allows 64 characters
    return Authority.create(name, organisation=organisation, not_before_s=start_s, path_length=1)


def write_organisation(folder: NetworkFolder, authority: Authority, start_s: int) -> None:
    """Save an organisation's CA, and issue and save its administrator's identity."""
    authority.save(folder.organisation_path(authority.organisation))
    admin = authority.issue_client(ADMIN_NAME, role=ADMIN_ROLE, not_before_s=start_s)
    admin.save(folder.admin_path(authority.organisation))


def _admission(spec: NetworkSpec, keys: Mapping[str, KnownNode]) -> list[GenesisEntry]:
    """Return the genesis entries that list the allowed observers and set the admission policy."""
    named = [keys[node.name].node_id for node in spec.nodes() if node.kind is NodeKind.OBSERVER]
    records = {observer(node_id): encode(Observer(node_id=node_id)) for node_id in named}
    records[OBSERVERS] = encode(Observers(admission=spec.observers, listed=len(named)))
    return [GenesisEntry(contract=GOVERNANCE, key=key, value=records[key]) for key in sorted(records)]


def _clock(spec: NetworkSpec, now_ns: int) -> MarketClock | None:
    """Return the clock of a test ledger that begins now; None for any other."""
    if spec.market_clock is None:
        return None
    return MarketClock(
        start_s=int(spec.market_clock.start.timestamp()),
        speed=spec.market_clock.speed,
        since_s=now_ns // 1_000_000_000,
    )


def settings_of(spec: NetworkSpec, keys: Mapping[str, KnownNode]) -> list[NodeSettings]:
    """Return the settings of every node that the file asks for."""
    nodes = {node.name: node for node in spec.nodes()}
    connections = topology.peers(list(nodes.values()))
    addresses = {name: _peer_address(node, keys[name]) for name, node in nodes.items()}
    return [
        NodeSettings(
            node=node.name,
            chain_id=spec.chain_id,
            organisation=node.organisation,
            kind=node.kind,
            archive=node.archive,
            host=node.host,
            listen_host=LOOPBACK if spec.on_one_machine else ANYWHERE,
            rpc_host=spec.rpc_host,
            ports=node.ports,
            peers=tuple(addresses[name] for name in connections[node.name]),
            sharing=sum(
                other.host == node.host and other.kind is NodeKind.VALIDATOR for other in spec.nodes()
            ),
            heartbeat_s=spec.parameters.heartbeat_s,
            keep_blocks=spec.parameters.keep_blocks,
            snapshot_every_blocks=spec.parameters.snapshot_every_blocks,
        )
        for node in nodes.values()
    ]


def _write(
    spec: NetworkSpec, folder: NetworkFolder, final: NetworkFolder, made: _Made, *, start_s: int
) -> None:
    """Write the network's files to a temporary folder, with paths that refer to `final`."""
    tls = TlsAuthority.create(f"{spec.chain_id} TLS", not_before_s=start_s)
    tls.save(folder.tls_path)
    for authority in made.authorities.values():
        write_organisation(folder, authority, start_s)
    hash_secret = new_secret()
    for settings in settings_of(spec, made.keys):
        write_node(
            folder.nodes_path / settings.node,
            final.nodes_path / settings.node,
            settings=settings,
            keys=made.keys[settings.node],
            genesis=made.genesis,
            tls=tls,
            start_s=start_s,
        )
        write_secret(NodeFolder(folder.nodes_path / settings.node).hash_secret_path, hash_secret)
    files.write_new(folder.genesis_path, made.genesis.encode(), mode=files.PRIVATE)
    files.write_new(folder.spec_path, spec_text(spec), mode=files.PRIVATE)


def spec_text(spec: NetworkSpec) -> bytes:
    """Return the network's YAML file with all defaults filled in."""
    return yaml.safe_dump(spec_tree(spec), sort_keys=False, allow_unicode=True).encode()


def spec_tree(spec: NetworkSpec) -> dict[str, Any]:
    """Return the network's specification as plain JSON values, with all defaults filled in."""
    full = msgspec.structs.replace(spec, organisations=list(spec.members))
    tree: dict[str, Any] = msgspec.to_builtins(full)
    tree["ports"] = {node.name: msgspec.to_builtins(node.ports) for node in spec.nodes()}
    return tree


def _peer_address(node: PlannedNode, keys: KnownNode) -> str:
    return f"{keys.node_id}@{node.host}:{node.ports.peer}"


@contextmanager
def new_folder(path: Path) -> Iterator[Path]:
    """Yield a private temporary folder; rename it to `path` on success, and delete it on an error."""
    if path.is_file() or (path.exists() and any(path.iterdir())):
        raise FolderError(f"{path} is not empty: choose a new folder")
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        scratch = Path(tempfile.mkdtemp(prefix=f".{path.name}.", dir=path.parent))
    except OSError as error:
        raise FolderError(f"{path} cannot be made: {error.strerror}") from error
    try:
        yield scratch
        for folder in filter(Path.is_dir, scratch.rglob("*")):
            folder.chmod(0o700)  # parents that were made on the way have the umask's mode
        sync_tree(scratch)
        scratch.rename(path)
    except OSError as error:
        raise FolderError(f"{path} cannot be made: {error.strerror}") from error
    finally:
        shutil.rmtree(scratch, ignore_errors=True)
    files.sync_folder(path.parent)


def sync_tree(path: Path) -> None:
    """Sync a folder and all its subfolders, so that their entries survive a crash."""
    for folder in (*filter(Path.is_dir, path.rglob("*")), path):
        files.sync_folder(folder)
