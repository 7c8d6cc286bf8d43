"""TLS between homes and hold nodes, in which the only trust root is the node's key on the ledger.

A node makes a TLS key for each start, and certifies it with the key that signs its votes. A home takes the
certificate that the server shows, checks that signature, and trusts this one certificate.
"""

import socket
import ssl
import time
from typing import Final

from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from identity import certificates
from identity.credentials import SigningKey, to_pem
from identity.errors import IdentityRejected
from identity.parsing import load_certificate
from identity.signatures import VerifyingKey, to_wire
from market.holds.errors import NodeRefused, NodeSilent

NAME: Final = "hold-node"
"""The host name in every node's certificate. Nodes are identified by their keys, not by this name."""
DAYS: Final = 30
RENEW_S: Final = 15 * 86_400
CONNECT_S: Final = 5.0
OTHER_KEY: Final = "OTHER_KEY"
"""The code of the refusal if another server answers at a node's address, such as the node's successor."""


class NodeTls:
    """A node's TLS key and certificate, renewed halfway through their validity and never written to disk."""

    def __init__(self, key: SigningKey) -> None:
        self._key = key
        self._renew_at_s = 0.0
        self._pair = (b"", b"")

    def pair(self) -> tuple[bytes, bytes]:
        """Return private key and certificate, PEM."""
        if time.time() >= self._renew_at_s:
            self._renew_at_s, self._pair = time.time() + RENEW_S, self._issue()
        return self._pair

    def _issue(self) -> tuple[bytes, bytes]:
        tls = SigningKey.generate()
        start_s = int(time.time()) - certificates.BACKDATE_S
        names = x509.SubjectAlternativeName([x509.DNSName(NAME)])
        certificate = certificates.issue_certificate(
            certificates.distinguished_name(NAME),
            tls.public_key,
            issuer_name=certificates.distinguished_name(f"{NAME} key"),
            issuer_key=self._key,
            extensions=[*certificates.leaf_extensions(ExtendedKeyUsageOID.SERVER_AUTH), (names, False)],
            not_before_s=start_s,
            not_after_s=certificates.validity_end_s(start_s, DAYS),
        )
        return tls.to_pem(), to_pem((certificate,))


def certificate_of(address: str, public_key: bytes) -> bytes:
    """Return the PEM certificate that a node shows, if the key that the ledger names has signed it.

    Raises
    ------
    NodeSilent : nobody answers at the address
    NodeRefused : somebody else does
    """
    host, _, port = address.rpartition(":")
    looking = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    looking.check_hostname, looking.verify_mode = False, ssl.CERT_NONE  # it is checked below
    try:  # under gevent, `ssl.get_server_certificate` takes no timeout
        with (
            socket.create_connection((host.strip("[]"), int(port)), CONNECT_S) as connection,
            looking.wrap_socket(connection, server_hostname=host.strip("[]")) as secured,
        ):
            der = secured.getpeercert(binary_form=True) or b""
    except (OSError, ValueError) as error:
        raise NodeSilent(f"hold node {address}: {error}") from error
    try:
        shown = load_certificate(der)
        VerifyingKey(public_key).verify(to_wire(shown.signature), shown.tbs_certificate_bytes)
    except IdentityRejected as error:
        raise NodeRefused(
            OTHER_KEY, f"hold node {address}: its TLS certificate is not for its registered key"
        ) from error
    return ssl.DER_cert_to_PEM_cert(der).encode()
