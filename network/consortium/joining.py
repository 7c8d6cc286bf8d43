"""How an organisation joins a running network, without any private key leaving its machine.

A member writes an invitation with the genesis, the TLS roots and the nodes' addresses. The newcomer makes its
keys and answers with a signed application. Once the members have admitted it (see `admitting`), it completes
its folder. As in a founding, its node waits in `unconfirmed` until then.
"""

import time
from hashlib import sha256
from pathlib import Path
from typing import Annotated, ClassVar, Final

from msgspec import Meta

from chaincode.api.records import HexDigest
from chaincode.governance.messages import Validators
from chaincode.registry.errors import UnknownOrganisation
from identity import files
from identity.certificates import BACKDATE_S
from identity.credentials import to_pem
from identity.errors import IdentityError
from identity.parsing import load_certificate
from identity.tls import TlsAuthority
from network.chain.errors import ChainError
from network.chain.genesis import Genesis
from network.client import Client, Refused
from network.consortium.addresses import Host, NodeAddress, address_of, other_nodes, record_addresses
from network.consortium.create import ANYWHERE, new_authority, new_folder, sync_tree, write_organisation
from network.consortium.errors import FolderError, JoiningRefused
from network.consortium.gateways import root_certificates
from network.consortium.governance import TIMEOUT_S, administrator
from network.consortium.layout import (
    NetworkFolder,
    NodeFolder,
    NodeKind,
    NodeSettings,
    Port,
    Ports,
    write_whole,
)
from network.consortium.new_node import NodeKeys, write_keys, write_place
from network.consortium.parts import (
    FORMAT,
    Certificate,
    Document,
    Form,
    SignedFounder,
    digest,
    file_text,
    read_file,
    sign_founder,
    tls_root_name,
)
from network.consortium.snapshot_start import fetch_snapshot_start
from network.consortium.spec import Parameters, check_host, check_name
from wattloom.ports import LOOPBACK

APPLICATION_SUFFIX: Final = ".application.json"
FINGERPRINT_BYTES: Final = 16
MAX_KNOWN: Final = 1_100
"""The most nodes and TLS roots in an invitation: as many as a ledger has validators and listed observers."""


class Invitation(Document, frozen=True, kw_only=True, tag="invitation"):
    """What a newcomer needs to know about a network."""

    WHAT: ClassVar[str] = "an invitation of `wattloom network invite`"
    MAX_BYTES: ClassVar[int] = 256 << 20  # the genesis may hold the state of a solo ledger

    format: int = FORMAT
    genesis: bytes
    tls_roots: Annotated[list[Certificate], Meta(min_length=1, max_length=MAX_KNOWN)]
    nodes: Annotated[list[NodeAddress], Meta(min_length=1, max_length=MAX_KNOWN)]
    parameters: Parameters


class JoiningTerms(Form, frozen=True, kw_only=True):
    """The network that a newcomer means to join, with the SHA-256 of its TLS roots, and its own address."""

    genesis_hash: HexDigest
    tls_roots: Annotated[list[HexDigest], Meta(max_length=MAX_KNOWN)]
    host: Host
    first_port: Port


class Application(Document, frozen=True, kw_only=True, tag="application"):
    """A newcomer's public keys, each of which has signed the terms."""

    WHAT: ClassVar[str] = "an application of `wattloom network apply`"

    format: int = FORMAT
    terms: JoiningTerms
    signed: SignedFounder

    @property
    def fingerprint(self) -> str:
        """The hash that the newcomer and the members compare, in groups of four digits."""
        return digest(self.terms, self.signed.founder)[:FINGERPRINT_BYTES].hex("-", 2)

    @property
    def address(self) -> NodeAddress:
        """Where the newcomer's node will be reached."""
        founder = self.signed.founder
        ports = Ports.from_base(self.terms.first_port)
        return NodeAddress(
            node=founder.nodes[0].name,
            organisation=founder.organisation,
            node_id=founder.nodes[0].node_id,
            host=self.terms.host,
            gateway_port=ports.gateway,
            peer_port=ports.peer,
        )


def invite(network: NetworkFolder) -> Invitation:
    """Return an invitation to the network of a member's folder. May raise `FolderError`."""
    if not (nodes := network.nodes()):
        raise FolderError(f"{network.nodes_path} holds no node: invite on the machine of a node")
    model = nodes[0].settings()
    return Invitation(
        genesis=network.genesis().encode(),
        tls_roots=list(root_certificates(network)),
        nodes=[*map(address_of, nodes), *other_nodes(network)],
        parameters=Parameters(
            heartbeat_s=model.heartbeat_s,
            snapshot_every_blocks=model.snapshot_every_blocks,
            keep_blocks=model.keep_blocks,
        ),
    )


def apply(path: Path, invitation_path: Path, organisation: str, *, host: str, first_port: int) -> Application:
    """Make a newcomer's keys in a new folder, and write its application there.

    Raises
    ------
    FieldError, FolderError, FoundingRefused, JoiningRefused : an argument is unusable; nothing was written
    """
    invitation, genesis = _read_invitation(invitation_path)
    name = f"{organisation}-1"
    now_s = int(time.time())
    check_name("--organisation", organisation)
    check_name("--organisation", name)
    check_host("--host", host)
    if any(organisation == each.organisation or name == each.node for each in invitation.nodes):
        raise JoiningRefused(
            f"{genesis.chain_id} already has an organisation {organisation} or a node {name}"
        )
    if host != LOOPBACK and all(each.host == LOOPBACK for each in invitation.nodes):
        raise JoiningRefused(
            f"the nodes of {genesis.chain_id} listen only on {LOOPBACK}, so {host} could not reach them: "
            "ask the members to run `wattloom network set-host`, and to invite you again"
        )
    terms = JoiningTerms(
        genesis_hash=genesis.hash.hex(),
        tls_roots=[sha256(root).hexdigest() for root in invitation.tls_roots],
        host=host,
        first_port=first_port,
    )
    with new_folder(path.absolute()) as scratch:
        folder = NetworkFolder(scratch)
        start_s = now_s - BACKDATE_S
        keys = NodeKeys.generate()
        authority = new_authority(organisation, start_s)
        write_organisation(folder, authority, start_s)
        tls = TlsAuthority.create(tls_root_name(organisation), not_before_s=start_s)
        tls.save(folder.tls_path)
        write_keys(NodeFolder(folder.unconfirmed_path / name), keys=keys, host=host, tls=tls, start_s=start_s)
        signed = sign_founder(terms, authority=authority, tls=tls, keys={name: keys}, now_s=now_s)
        application = Application(terms=terms, signed=signed)
        written = scratch / f"{organisation}{APPLICATION_SUFFIX}"
        files.write_new(written, file_text(application), mode=files.PUBLIC)
        files.write_new(folder.invitation_path, file_text(invitation), mode=files.PRIVATE)
    return application


def join(path: Path, *, genesis_hash: str, from_genesis: bool = False) -> NetworkFolder:
    """Turn an admitted newcomer's folder into a network's folder; safe to repeat.

    Raises
    ------
    FolderError, JoiningRefused : nothing has applied here, the hash differs, or the vote has not passed
    ClientError, NotReady : the members' gateways do not answer
    """
    folder = NetworkFolder(path)
    application = _own_application(path)
    invitation, genesis = _read_invitation(folder.invitation_path)
    if "".join(genesis_hash.split()).lower() != genesis.hash.hex():
        raise JoiningRefused(
            "the invitation does not have the genesis hash that you gave: check all 64 digits; if they are "
            "right, the invitation is to another network, so ask for a new one and apply again"
        )
    if not folder.unconfirmed_path.is_dir():
        return folder
    own = application.address
    roots = to_pem((*invitation.tls_roots, application.signed.founder.tls_root))
    gateways = [each.gateway for each in invitation.nodes]
    identity = administrator(folder, own.organisation)
    with Client(
        gateways, ca_certificate=roots, identity=identity, chain_id=genesis.chain_id, patience_s=TIMEOUT_S
    ) as client:
        validator_ids = _validator_ids(client, own.organisation)
    # Any node may be the archive that has the first blocks.
    peers = [each for each in invitation.nodes if from_genesis or each.node_id in validator_ids]
    settings = _settings(application, invitation, genesis, peers or invitation.nodes, archive=from_genesis)
    waiting, final = (NodeFolder(each / own.node) for each in (folder.unconfirmed_path, folder.nodes_path))
    write_place(waiting, final, settings=settings, genesis=genesis)
    if not from_genesis:
        fetch_snapshot_start(waiting, gateways, roots, identity)
    write_whole(folder.gateway_roots_path, roots, mode=files.PUBLIC)
    record_addresses(folder, invitation.nodes)
    write_whole(folder.genesis_path, genesis.encode())
    sync_tree(folder.path)
    folder.unconfirmed_path.rename(folder.nodes_path)
    files.sync_folder(folder.path)
    return folder


def _validator_ids(client: Client, organisation: str) -> set[str | None]:
    """Return the validators' node IDs, which only a member can read. May raise `JoiningRefused`."""
    try:
        seats = client.evaluate("governance:read_validators", None, Validators).seats
    except Refused as refused:
        if refused.code != UnknownOrganisation.code:
            raise
        raise JoiningRefused(
            f"{organisation} is not a member yet: wait until enough members have run `wattloom network admit`"
        ) from refused
    return {seat.node_id for seat in seats}


def _settings(
    application: Application,
    invitation: Invitation,
    genesis: Genesis,
    peers: list[NodeAddress],
    *,
    archive: bool,
) -> NodeSettings:
    own = application.address
    return NodeSettings(
        node=own.node,
        chain_id=genesis.chain_id,
        organisation=own.organisation,
        kind=NodeKind.OBSERVER,
        archive=archive,
        host=own.host,
        listen_host=LOOPBACK if own.host == LOOPBACK else ANYWHERE,
        rpc_host=LOOPBACK,
        ports=Ports.from_base(application.terms.first_port),
        peers=tuple(each.peer for each in peers),
        heartbeat_s=invitation.parameters.heartbeat_s,
        sharing=1 + sum(each.host == own.host for each in peers),
        keep_blocks=invitation.parameters.keep_blocks,
        snapshot_every_blocks=invitation.parameters.snapshot_every_blocks,
    )


def _read_invitation(path: Path) -> tuple[Invitation, Genesis]:
    invitation = read_file(path, Invitation)
    try:
        for root in invitation.tls_roots:
            load_certificate(root)
        return invitation, Genesis.decode(invitation.genesis)
    except (ChainError, IdentityError) as error:
        raise JoiningRefused(f"{path} is damaged, so ask for it again: {error}") from error


def _own_application(path: Path) -> Application:
    for authority in path.glob("organisations/*/ca.pem"):
        if (found := path / f"{authority.parent.name}{APPLICATION_SUFFIX}").is_file():
            return read_file(found, Application)
    raise FolderError(f"{path} holds no application: name the folder that `wattloom network apply` made")
