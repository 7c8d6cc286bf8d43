"""Assembles a genesis from the founders' signed parts; the result does not depend on who does it or when."""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from chaincode.api.errors import ChaincodeError
from chaincode.api.execution import LEDGER
from chaincode.api.records import decode, encode
from chaincode.api.state import MemoryReader, Overlay
from chaincode.genesis import GenesisEntry, GenesisState, write_genesis
from identity import files
from identity.certificates import PublicAuthority
from identity.credentials import to_pem
from network.chain.genesis import Genesis
from network.consortium.create import NO_PREDECESSOR, make_genesis
from network.consortium.errors import FoundingRefused
from network.consortium.parts import (
    Founder,
    FoundingFile,
    Part,
    PublicNode,
    SignedFounder,
    Terms,
    digest,
    read_file,
    verify_part,
)
from network.consortium.spec import NetworkSpec

FOUNDING: Final = "founding"
"""The ledger key for the hash of terms and parts, through which the genesis covers hosts and TLS roots."""

DIFFERENCES_SHOWN: Final = 3


@dataclass(frozen=True, slots=True)
class Founding:
    """A verified founding: its file, and the network and genesis that follow from it."""

    file: FoundingFile
    spec: NetworkSpec
    genesis: Genesis

    @property
    def founders(self) -> dict[str, Founder]:
        """The founders by name, in the order of the network file."""
        return {each.founder.organisation: each.founder for each in self.file.founders}

    @property
    def nodes(self) -> dict[str, PublicNode]:
        """The public keys of all nodes, by name."""
        return {node.name: node for founder in self.founders.values() for node in founder.nodes}


def assemble(paths: Sequence[Path]) -> Founding:
    """Read and verify each organisation's part, and build the genesis. May raise `FoundingRefused`."""
    parts = [(path, read_file(path, Part)) for path in paths]
    for path, part in parts:
        try:
            verify_part(part.terms, part.signed)
            part.terms.spec()
        except FoundingRefused as error:
            raise FoundingRefused(f"{path}: {error}") from error
    agreeing = Counter(digest(part.terms) for _, part in parts)
    usual_path, usual = max(parts, key=lambda each: agreeing[digest(each[1].terms)])
    for path, part in parts:
        if digest(part.terms) != digest(usual.terms):
            raise FoundingRefused(
                f"{path} was prepared under other terms than {usual_path}: "
                f"{told_differences(usual.terms, part.terms)}; agree on one network file, release and set of "
                "plug-ins, and prepare again"
            )
    return _found(usual.terms, [part.signed for _, part in parts])


def read_founding(path: Path) -> Founding:
    """Read a founding file, and compute its genesis again. May raise `FoundingRefused`."""
    stated = read_file(path, FoundingFile)
    try:
        for signed in stated.founders:
            verify_part(stated.terms, signed)
        found = _found(stated.terms, stated.founders)
    except FoundingRefused as error:
        raise FoundingRefused(f"{path}: {error}") from error
    if found.file.genesis_hash != stated.genesis_hash:
        raise FoundingRefused(
            f"{path}: its parts do not make the genesis that it names: it was altered, or assembled by "
            "another release of Wattloom; assemble the parts again"
        )
    return found


def tls_roots(founders: Iterable[Founder]) -> bytes:
    """Return the founders' TLS root certificates as PEM, to verify their gateways with."""
    return to_pem(tuple(founder.tls_root for founder in founders))


def told_differences(ours: Terms, theirs: Terms) -> str:
    """Return a one-line description of how `theirs` differs from `ours`."""
    found = ours.differences(theirs)
    more = [f"{len(found) - DIFFERENCES_SHOWN} more"] if len(found) > DIFFERENCES_SHOWN else []
    return "; ".join([*found[:DIFFERENCES_SHOWN], *more]) or "they are written differently"


def _found(terms: Terms, handed_in: Sequence[SignedFounder]) -> Founding:
    """Make the genesis of parts whose signatures are verified."""
    spec = terms.spec()
    signed = _one_of_each(spec, handed_in)
    founders = [each.founder for each in signed]
    _require_own_nodes(spec, founders)
    if len(tls_roots(founders)) > files.MAX_FILE_BYTES:
        raise FoundingRefused(
            f"the founders' TLS roots have more than the {files.MAX_FILE_BYTES} bytes that clients read: "
            "shorten the organisations' names, or let some join later by a vote"
        )
    genesis = make_genesis(
        spec,
        authorities={
            each.organisation: PublicAuthority(each.organisation, each.ca_certificate) for each in founders
        },
        keys={node.name: node for each in founders for node in each.nodes},
        predecessor=NO_PREDECESSOR,
        plugins=terms.plugins,
        now_ns=max(each.made_at_s for each in founders) * 10**9,
        rules_version=terms.rules_version,
        noted=[GenesisEntry(contract=LEDGER, key=FOUNDING, value=encode(digest(terms, founders).hex()))],
    )
    try:
        write_genesis(Overlay(MemoryReader()), decode(genesis.app_state, GenesisState))
    except ChaincodeError as error:
        raise FoundingRefused(f"no node could start from this genesis: {error}") from error
    return Founding(
        FoundingFile(genesis_hash=genesis.hash.hex(), terms=terms, founders=signed), spec, genesis
    )


def _one_of_each(spec: NetworkSpec, handed_in: Sequence[SignedFounder]) -> list[SignedFounder]:
    """Return the parts in the order of the network file."""
    names = [member.name for member in spec.members]
    found: dict[str, SignedFounder] = {}
    for part in handed_in:
        name = part.founder.organisation
        if name not in names:
            raise FoundingRefused(f"{name} is no organisation of the network file: leave its part out")
        if found.setdefault(name, part) != part:
            raise FoundingRefused(f"there are two different parts of {name}: ask {name} which is its own")
    if missing := [name for name in names if name not in found]:
        raise FoundingRefused(f"no part of {', '.join(missing)}: every organisation hands in one")
    return [found[name] for name in names]


def _require_own_nodes(spec: NetworkSpec, founders: Sequence[Founder]) -> None:
    planned = spec.nodes()
    owners = dict[bytes, str]()
    for founder in founders:
        name = founder.organisation
        wanted = [node.name for node in planned if node.organisation == name]
        if [node.name for node in founder.nodes] != wanted:
            raise FoundingRefused(f"the part of {name} has other nodes than the network file gives it")
        for node in founder.nodes:
            for key in (node.node_key, node.validator_key):
                if key in owners:
                    raise FoundingRefused(f"{node.name} has a key of {owners[key]}: each needs its own")
                owners[key] = node.name
