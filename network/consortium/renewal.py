"""Renews the certificates in a network's folder, whether they are about to expire or have expired."""

import secrets
import time
from collections.abc import Callable
from pathlib import Path

from identity import files
from identity.certificates import BACKDATE_S, Authority
from identity.credentials import ClientIdentity, load_pem, to_pem
from identity.parsing import describe, load_certificate, parse
from identity.tls import TlsAuthority, TlsIdentity
from network.client import Client
from network.consortium.create import ADMIN_ROLE
from network.consortium.errors import FolderError
from network.consortium.expiry import end_of, is_due
from network.consortium.gateways import gateway_addresses, gateway_roots
from network.consortium.governance import TIMEOUT_S, administrator
from network.consortium.layout import ADMIN_NAME, NetworkFolder
from network.consortium.new_authority import bind_administrator
from wattloom.health import NOTICE_DAYS

Progress = Callable[[str], None]


def renew_gateways(network: NetworkFolder, *, everything: bool, tell: Progress) -> None:
    """Renew the TLS root if it is due, and the nodes' TLS certificates that are due, or all of them.

    The keys stay, so that one file changes at a time. A running gateway loads its new certificate by itself.
    """
    now_s = int(time.time())
    root_path = network.tls_path / "tls-ca.pem"
    if root_path.exists() and is_due(end_of(root_path), now_s, NOTICE_DAYS):
        _renew_root(network, now_s)
        tell(f"renewed the TLS root: send {root_path} to all members, to append to their copies of the roots")
    for node in network.nodes():
        present = TlsIdentity.load(node.tls_path)
        has_old_root = root_path.exists() and present.chain[-1] != load_pem(root_path)[0]
        if not (everything or has_old_root or is_due(end_of(node.tls_path / "tls.pem"), now_s)):
            continue
        root = TlsAuthority.load(network.tls_path)
        if (
            load_certificate(present.chain[-1]).public_key()
            != load_certificate(root.certificate).public_key()
        ):
            raise FolderError(
                f"{root_path} has not issued the certificate of {node.name}: renew it where it was"
            )
        hosts = describe(present.certificate).hosts
        renewed = root.issue_server(hosts, not_before_s=now_s - BACKDATE_S, key=present.key)
        files.replace(node.tls_path / "tls-ca.pem", root.ca_pem, mode=files.PUBLIC)
        files.replace(node.tls_path / "tls.pem", to_pem(renewed.chain), mode=files.PUBLIC)
        tell(f"renewed the TLS certificate of {node.name}")


def _renew_root(network: NetworkFolder, now_s: int) -> None:
    """Renew the TLS root with the same name and key, so that clients can use the old one until it expires."""
    old = TlsAuthority.load(network.tls_path)
    [name] = load_certificate(old.certificate).subject
    root = TlsAuthority.create(str(name.value), not_before_s=now_s - BACKDATE_S, key=old.key)
    if network.gateway_roots_path.exists():
        others = tuple(each for each in load_pem(network.gateway_roots_path) if each != old.certificate)
        files.replace(network.gateway_roots_path, to_pem((*others, root.certificate)), mode=files.PUBLIC)
    files.replace(network.tls_path / "tls-ca.pem", root.ca_pem, mode=files.PUBLIC)


def is_administrator_due(network: NetworkFolder, organisation: str) -> bool:
    """Tell whether an administrator's certificate ends soon, or its last renewal was interrupted."""
    end_s = end_of(network.admin_path(organisation) / "client.pem")
    return is_due(end_s, int(time.time())) or _pending_path(network, organisation).exists()


def renew_administrator(network: NetworkFolder, authority: Authority) -> None:
    """Give an organisation's administrator a new certificate for its key, and tell the ledger.

    Only a registrar may bind a member to a new certificate. So the CA certifies one for this transaction, and
    its key is never stored. The old certificate is not needed, and may have expired. It is safe to repeat.

    Raises
    ------
    FolderError : the CA itself is about to expire
    ClientError : the ledger has not confirmed the change; the folder keeps both certificates
    """
    organisation = authority.organisation
    now_s = int(time.time())
    if is_due(int(load_certificate(authority.certificate).not_valid_after_utc.timestamp()), now_s):
        raise FolderError(f"the CA of {organisation} is about to expire or has expired: replace it first")
    key = administrator(network, organisation).key
    pending = _pending_path(network, organisation)
    start_s = now_s - BACKDATE_S
    if is_due(end_of(pending), now_s) or load_pem(pending)[1:] != authority.chain:
        chain = authority.certify_client(key.public_key, ADMIN_NAME, role=ADMIN_ROLE, not_before_s=start_s)
        files.replace(pending, to_pem(chain), mode=files.PUBLIC)
        files.sync_folder(pending.parent)
    renewed = ClientIdentity(key=key, chain=load_pem(pending))
    with registrar_client(network, authority) as client:
        bind_administrator(client, organisation, renewed)
    pending.replace(pending.with_name("client.pem"))
    files.sync_folder(pending.parent)


def registrar_client(network: NetworkFolder, authority: Authority) -> Client:
    """Return a client that signs as a new registrar of a CA. Its key lasts a day, and is never stored."""
    start_s = max(int(time.time()) - BACKDATE_S, parse(authority.certificate).not_before_s)
    name = f"renewal-{secrets.token_hex(6)}"
    return Client(
        gateway_addresses(network, authority.organisation),
        ca_certificate=gateway_roots(network),
        identity=authority.issue_client(name, role="registrar", not_before_s=start_s, days=1),
        chain_id=network.genesis().chain_id,
        patience_s=TIMEOUT_S,
    )


def _pending_path(network: NetworkFolder, organisation: str) -> Path:
    """Return the file of a new certificate that the ledger may not know yet."""
    return network.admin_path(organisation) / "renewed.pem"
