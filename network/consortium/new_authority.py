"""Replaces an organisation's CA: makes the request that the other members approve, and installs the new CA.

The new CA waits in a folder of its own until the ledger has accepted it, so each step can be repeated.
"""

import secrets
import shutil
import time
from pathlib import Path
from typing import Final

from chaincode.api import AlreadyExists, NotFound
from chaincode.api.records import MalformedRecord, decode
from chaincode.governance.authorities import NewAuthority
from chaincode.registry.errors import CertificateRefused
from chaincode.registry.records import Binding, OrganisationId, Replacement
from identity import files
from identity.certificates import BACKDATE_S, Authority, PublicAuthority
from identity.credentials import ClientIdentity
from identity.digests import client_id, replacement_statement
from identity.parsing import parse
from network.chain.validator_key import ValidatorKey
from network.client import Client, Refused
from network.consortium.create import ADMIN_ROLE, new_authority
from network.consortium.errors import FolderError, ProposalMalformed
from network.consortium.governance import TIMEOUT_S, gateway_client
from network.consortium.layout import ADMIN_NAME, NetworkFolder, NodeFolder, NodeKind
from wattloom import DAY_S

REQUEST_DAYS: Final = 7
MAX_REQUEST_BYTES: Final = 16_384
FINGERPRINT_DIGITS: Final = 32


def next_path(network: NetworkFolder, organisation: str) -> Path:
    """Return the folder in which an organisation's new CA waits for the members' approval."""
    return network.path / "next-ca" / organisation


def fingerprint(request: NewAuthority) -> str:
    """Return the first half of the new CA's SHA-256, in groups of four digits that people can read out."""
    digits = client_id(request.ca_certificate)
    return "-".join(digits[start : start + 4] for start in range(0, FINGERPRINT_DIGITS, 4))


def request_authority(network: NetworkFolder, organisation: str, *, node: str | None = None) -> NewAuthority:
    """Sign a request for the waiting CA with a validator's key; the CA is created if none is waiting.

    This needs neither the old CA nor a running node. May raise `FolderError`.
    """
    signer = _validator_of(network, organisation, node)
    folder = next_path(network, organisation)
    now_s = int(time.time())
    key = ValidatorKey.load(signer.validator_key_path)
    if not folder.exists():
        draft = folder.with_name(f"{folder.name}.new")
        shutil.rmtree(draft, ignore_errors=True)
        new_authority(organisation, now_s - BACKDATE_S).save(draft)
        files.sync_folder(draft)
        draft.rename(folder)
        files.sync_folder(folder.parent)
    new = PublicAuthority.load(folder)
    if new.organisation != organisation or _has_present_key(network, new):
        raise FolderError(f"{folder}: must hold a CA of {organisation} with a new key; move this one away")
    until_s = now_s + REQUEST_DAYS * DAY_S
    statement = replacement_statement(
        network.genesis().chain_id, organisation=organisation, ca_certificate=new.certificate, until_s=until_s
    )
    return NewAuthority(
        organisation=organisation,
        ca_certificate=new.certificate,
        node=signer.name,
        until_s=until_s,
        signature=key.sign(statement),
    )


def read_request(path: Path) -> NewAuthority:
    """Read a request's file; raise `ProposalMalformed` if it is not one."""
    try:
        with path.open("rb") as file:
            return decode(file.read(MAX_REQUEST_BYTES).strip(), NewAuthority)
    except OSError as error:
        raise ProposalMalformed(f"{path}: cannot be read: {error.strerror}") from error
    except MalformedRecord as error:
        raise ProposalMalformed(f"{path}: is not a file of `wattloom network replace-ca`: {error}") from error


def adopt_authority(network: NetworkFolder, organisation: str, *, password: str | None = None) -> None:
    """Give the administrator a key under the approved CA, and put that CA in the old one's place.

    Raises
    ------
    FolderError : no new CA is waiting, or the members have not approved it yet
    ClientError : the ledger does not answer
    """
    folder = next_path(network, organisation)
    if not folder.is_dir():
        raise FolderError(f"{folder}: no new CA is waiting here; begin with `wattloom network replace-ca`")
    new = Authority.load(folder, password=password)
    since_s = max(int(time.time()) - BACKDATE_S, parse(new.certificate).not_before_s)
    # The name is new, because a thief may have bound any known party to a certificate of the old CA.
    registrar = new.issue_client(
        f"renewal-{secrets.token_hex(6)}", role="registrar", not_before_s=since_s, days=1
    )
    with gateway_client(network, network.nodes(), identity=registrar, patience_s=TIMEOUT_S) as client:
        replacement = _approved(client, new)
        admin = new.issue_client(ADMIN_NAME, role=ADMIN_ROLE, not_before_s=since_s)
        shutil.rmtree(folder / ADMIN_NAME, ignore_errors=True)
        admin.save(folder / ADMIN_NAME)
        bind_administrator(client, organisation, admin)
    present = network.organisation_path(organisation)
    replaced = network.path / "replaced-ca"
    if present.exists():
        files.make_folder(replaced)
        present.rename(replaced / f"{organisation}-{replacement.generation}")
    files.make_folder(present.parent)
    folder.rename(present)
    files.sync_folder(present.parent)


def _validator_of(network: NetworkFolder, organisation: str, name: str | None) -> NodeFolder:
    for node in network.nodes() if name is None else [network.node(name)]:
        settings = node.settings()
        if settings.organisation == organisation and settings.kind is NodeKind.VALIDATOR:
            return node
    where = f"{network.nodes_path} holds no" if name is None else f"{name} is not a"
    raise FolderError(
        f"{where} validator of {organisation[:80]!a}, whose key must sign the new CA: run this on that "
        "validator's machine. The CA of a member without a validator cannot be replaced"
    )


def _has_present_key(network: NetworkFolder, new: PublicAuthority) -> bool:
    present = network.organisation_path(new.organisation)
    if not (present / "ca.pem").exists():
        return False
    return parse(PublicAuthority.load(present).certificate).spki == parse(new.certificate).spki


def find_replacement(client: Client, organisation: str, ca_certificate: bytes) -> Replacement | None:
    """Return an organisation's last replacement by vote, if it has installed this CA."""
    try:
        asked = OrganisationId(organisation=organisation)
        found = client.evaluate("registry:read_replacement", asked, Replacement)
    except Refused as refusal:
        if refusal.code not in (CertificateRefused.code, NotFound.code):
            raise
        return None
    return found if found.certificate_id == client_id(ca_certificate) else None


def _approved(client: Client, new: Authority) -> Replacement:
    """Return the replacement that installed a CA. It is not enough that a thief has rotated to that CA."""
    if found := find_replacement(client, new.organisation, new.certificate):
        return found
    raise FolderError(
        f"the members have not approved the new CA of {new.organisation} yet: each of them runs "
        "`wattloom network approve-ca`"
    )


def bind_administrator(registrar: Client, organisation: str, admin: ClientIdentity) -> None:
    """Make the ledger accept only this certificate for an organisation's administrator; safe to repeat."""
    binding = Binding(party_id=f"{organisation}.{ADMIN_NAME}", client_id=admin.client_id)
    try:
        registrar.submit("registry:replace_client", binding)
    except Refused as refusal:
        # A party that has never acted is bound by its first transaction.
        if refusal.code not in (NotFound.code, AlreadyExists.code):
            raise
