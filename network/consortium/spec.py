"""A network as its YAML file describes it; every mistake is reported with its field."""

import re
from collections.abc import Iterator, Sequence
from datetime import datetime
from ipaddress import ip_address
from itertools import accumulate
from pathlib import Path
from typing import Annotated, Any

import msgspec
from msgspec import Meta, field

from chaincode.api.context import FASTEST
from chaincode.api.records import Name
from chaincode.genesis import GenesisAccount
from chaincode.governance.records import Admission
from identity.digests import CHAIN_ID, CHAIN_ID_RULE
from network.consortium.layout import MAX_PORT, RETIRED_PARAMETER, SAFE_VALIDATORS, NodeKind, Port, Ports
from wattloom.ports import LOOPBACK
from wattloom.yaml_form import FieldError, as_record, parse_yaml, read_yaml

DEFAULT_ORGANISATIONS = ("north", "east", "south", "west")
PORTS_PER_NODE = 10
MAX_NODES = 100
EVIDENCE_BLOCKS = 1_000
"""The minimum number of blocks that a node keeps, so that evidence and light clients can be checked."""

SNAPSHOT_AGE_S = 6 * 86_400
"""The recommended maximum age of a snapshot, s: a day less than a joining node trusts a header."""


class SomePorts(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Ports that override a node's automatically numbered ones."""

    gateway: Port | None = None
    peer: Port | None = None
    rpc: Port | None = None
    metrics: Port | None = None
    engine_metrics: Port | None = None


class OrganisationSpec(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """One organisation, the nodes that it runs, and the host on which other nodes reach them.

    Fields
    ------
    name : the organisation's name on the ledger
    validators : the number of its nodes that vote on blocks
    observers : the number of its nodes that only follow the ledger
    archive : whether one node keeps every block: the first observer, or else the first validator
    host : the address at which other nodes reach its nodes
    """

    name: Name
    validators: Annotated[int, Meta(ge=0, le=MAX_NODES)] = 1
    observers: Annotated[int, Meta(ge=0, le=MAX_NODES)] = 0
    archive: bool = True
    host: str = LOOPBACK


class Parameters(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The parameters that apply to all nodes of a network.

    Fields
    ------
    heartbeat_s : seconds between the blocks of an idle network
    block_max_bytes : the largest size of an encoded block
    snapshot_every_blocks : blocks between snapshots, or 0 for no snapshots. This number times `heartbeat_s`
        must be at most six days
    keep_blocks : blocks that a pruned node keeps
    """

    heartbeat_s: Annotated[int, Meta(ge=1, le=3_600)] = 300
    block_max_bytes: Annotated[int, Meta(ge=1 << 20, le=16 << 20)] = 4 << 20
    snapshot_every_blocks: Annotated[int, Meta(ge=0, le=1_000_000)] = 1_000
    keep_blocks: Annotated[int, Meta(ge=EVIDENCE_BLOCKS)] = 100_000


class ClockSpec(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A test ledger's clock.

    Fields
    ------
    start : the time that contracts see at the start, such as `2012-11-10T09:00:00+10:00`
    speed : how many times as fast as real time the clock runs
    """

    start: Annotated[datetime, Meta(tz=True)]
    speed: Annotated[int, Meta(ge=1, le=FASTEST)] = 1


class PlannedNode(msgspec.Struct, frozen=True, kw_only=True):
    """A node as planned by the network's YAML file."""

    name: str
    organisation: str
    kind: NodeKind
    archive: bool
    host: str
    ports: Ports


class NetworkSpec(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A network as its file describes it; `reading.load_spec` gives only those that can be made.

    Fields
    ------
    chain_id : the ledger's name, which is part of every signature
    organisations : the members, each as a name or as a mapping
    base_port : each node takes ten ports from here on, in the order of the file
    ports : other ports for single nodes, by the node's name: `gateway`, `peer`, `rpc`, `metrics` and
        `engine_metrics`
    rpc_host : where the RPC of all nodes listens: loopback, or an address in the members' own network
    observers : With `listed`, only the nodes of this file and nodes admitted by a vote may follow the ledger,
        and gateways serve only members. With `open`, everybody may follow the ledger and read at gateways
    accounts : accounts that are open from the start, for development
    market_clock : makes this a test ledger, whose contracts live in a time of their own
    """

    chain_id: str = "wattloom"
    organisations: list[str | OrganisationSpec] = field(default_factory=lambda: [*DEFAULT_ORGANISATIONS])
    base_port: Port = 7_500
    ports: dict[str, SomePorts] = field(default_factory=dict)
    rpc_host: str = LOOPBACK
    parameters: Parameters = Parameters()
    observers: Admission = Admission.LISTED
    accounts: list[GenesisAccount] = field(default_factory=list)
    market_clock: ClockSpec | None = None

    @property
    def members(self) -> list[OrganisationSpec]:
        """The organisations, with defaults filled in for those that are given only by name."""
        return [OrganisationSpec(name=each) if isinstance(each, str) else each for each in self.organisations]

    @property
    def on_one_machine(self) -> bool:
        """Whether every node is reached on loopback."""
        return all(member.host == LOOPBACK for member in self.members)

    def nodes(self) -> list[PlannedNode]:
        """Return the nodes in the order of the file, validators of an organisation first."""
        return [self._planned(index, *one) for index, one in enumerate(self._named())]

    def fewest_stoppers(self) -> int:
        """Return how many organisations together can stop the ledger, by having a third of the validators."""
        counts = sorted((member.validators for member in self.members), reverse=True)
        return next(number for number, held in enumerate(accumulate(counts), 1) if 3 * held >= sum(counts))

    def warnings(self) -> list[str]:
        """Return warnings about settings that are acceptable only in development."""
        validators = sum(member.validators for member in self.members)
        found = []
        if validators < SAFE_VALIDATORS:
            found.append(
                f"organisations: {validators} validator{'s' * (validators != 1)}: the network stops "
                f"when one fails; have at least {SAFE_VALIDATORS} outside of development"
            )
        most_blocks = SNAPSHOT_AGE_S // self.parameters.heartbeat_s
        if self.parameters.snapshot_every_blocks > most_blocks:
            found.append(
                "parameters.snapshot_every_blocks: at rest the newest snapshot gets older than six days, and "
                f"a new node trusts none older than a week; with this heartbeat write at most {most_blocks}"
            )
        return found

    def _named(self) -> Iterator[tuple[OrganisationSpec, str, NodeKind, bool]]:
        for member in self.members:
            for number in range(1, member.validators + 1):
                keeps_all = member.archive and number == 1 and not member.observers
                yield member, f"{member.name}-{number}", NodeKind.VALIDATOR, keeps_all
            for number in range(1, member.observers + 1):
                keeps_all = member.archive and number == 1
                yield member, f"{member.name}-observer-{number}", NodeKind.OBSERVER, keeps_all

    def _planned(
        self, index: int, member: OrganisationSpec, name: str, kind: NodeKind, archive: bool
    ) -> PlannedNode:
        ports = Ports.from_base(self.base_port + PORTS_PER_NODE * index)
        chosen = msgspec.structs.asdict(self.ports.get(name, SomePorts()))
        ports = msgspec.structs.replace(ports, **{use: port for use, port in chosen.items() if port})
        return PlannedNode(
            name=name, organisation=member.name, kind=kind, archive=archive, host=member.host, ports=ports
        )


HOST = re.compile(r"[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?")


def load_spec(path: Path | None) -> NetworkSpec:
    """Read a YAML file, or take the defaults without one; raise `FieldError` naming the field."""
    return spec_of(None if path is None else read_yaml(path))


def spec_for(organisations: Sequence[str]) -> NetworkSpec:
    """Describe a network whose members have equally many validators, and at least four together."""
    each = -(-SAFE_VALIDATORS // len(organisations))
    return spec_of({"organisations": [{"name": name, "validators": each} for name in organisations]})


def parse_spec(text: str) -> NetworkSpec:
    """Read YAML; raise `FieldError` naming the field."""
    return spec_of(parse_yaml(text))


def spec_of(tree: Any) -> NetworkSpec:  # noqa: ANN401 - YAML
    """Validate a parsed YAML document as a network; raise `FieldError`, naming the field."""
    spec = as_record(_without_retired(tree), NetworkSpec)
    _check_names(spec)
    _check_hosts(spec)
    _check_ports(spec)
    return spec


def _without_retired(tree: Any) -> Any:  # noqa: ANN401 - YAML
    if not isinstance(tree, dict) or not isinstance(tree.get("parameters"), dict):
        return tree
    parameters = {name: value for name, value in tree["parameters"].items() if name != RETIRED_PARAMETER}
    return {**tree, "parameters": parameters}


def check_name(field: str, name: str) -> None:
    """Raise `FieldError` unless this names an organisation or a node."""
    try:
        msgspec.convert(name, Name)
    except msgspec.ValidationError:
        raise FieldError(field, f"{name[:80]!r} must be 1 to 64 of a-z, 0-9 and '-', no '-' first") from None


def check_host(field: str, host: str) -> None:
    """Raise `FieldError` unless `host` is a DNS name or an IPv4 address."""
    if not HOST.fullmatch(host):
        raise FieldError(field, f"{host[:80]!r} is not a DNS name or IPv4 address")


def _check_names(spec: NetworkSpec) -> None:
    if not CHAIN_ID.fullmatch(spec.chain_id):
        raise FieldError("chain_id", CHAIN_ID_RULE)
    seen: set[str] = set()
    for index, member in enumerate(spec.members):
        place = f"organisations[{index}]"
        check_name(f"{place}.name", member.name)
        if member.name in seen:
            raise FieldError(
                f"{place}.name", f"{member.name} is named twice; give its number of nodes instead"
            )
        seen.add(member.name)
    if not any(member.validators for member in spec.members):
        raise FieldError("organisations", "there is no validator; give at least one organisation a validator")
    _check_node_names(spec)


def _check_node_names(spec: NetworkSpec) -> None:
    names = [node.name for node in spec.nodes()]
    if len(names) > MAX_NODES:
        raise FieldError("organisations", f"{len(names)} nodes are requested; the limit is {MAX_NODES}")
    for name in names:
        if names.count(name) > 1:
            raise FieldError("organisations", f"two nodes would be called {name}; rename an organisation")
        if len(name) > 64:
            raise FieldError("organisations", f"node {name} has more than 64 characters; shorten the name")


def _check_hosts(spec: NetworkSpec) -> None:
    for index, member in enumerate(spec.members):
        check_host(f"organisations[{index}].host", member.host)
    _check_rpc_host(spec.rpc_host)
    if not spec.on_one_machine and any(member.host == LOOPBACK for member in spec.members):
        raise FieldError(
            "organisations",
            f"some hosts are {LOOPBACK} and some are not: nodes on other machines could not "
            "reach those; give every organisation its host, or none",
        )


def _check_rpc_host(host: str) -> None:
    """Refuse a public or wildcard RPC address, because the RPC has no authentication."""
    try:
        address = ip_address(host)
    except ValueError:
        raise FieldError("rpc_host", f"{host[:80]!r} is not an IP address") from None
    if address.is_global or address.is_unspecified:
        raise FieldError(
            "rpc_host",
            f"on {host} anybody could read: take {LOOPBACK}, or an address of the members' private network",
        )


def _check_ports(spec: NetworkSpec) -> None:
    names = [node.name for node in spec.nodes()]
    for name in spec.ports:
        if name not in names:
            raise FieldError(f"ports.{name}", f"there is no such node; the nodes are {', '.join(names)}")
    taken: dict[tuple[str, int], str] = {}
    for node in spec.nodes():
        for use in Ports.__struct_fields__:
            port = getattr(node.ports, use)
            place = f"ports.{node.name}.{use}"
            if port > MAX_PORT:
                raise FieldError(
                    "base_port", f"{place} would be {port}; choose one that leaves all below {MAX_PORT}"
                )
            other = taken.setdefault((node.host, port), place)
            if other != place:
                raise FieldError(place, f"{port} is the port of {other} too; give each its own")
