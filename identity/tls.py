"""Issuing and renewing TLS certificates, with a CA that is separate from the ledger's CAs."""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_address
from pathlib import Path
from typing import ClassVar, Final

from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from identity import certificates, files
from identity.credentials import Credential, SigningKey, to_pem
from identity.errors import InvalidRequest, KeyFileError
from identity.parsing import describe, load_certificate, to_seconds
from wattloom import DAY_S

LOOPBACK: Final = ("localhost", "127.0.0.1", "::1")
TLS_AUTHORITY_DAYS: Final = 3_650
TLS_DAYS: Final = 365
EXTEND_WITHIN_S: Final = 30 * DAY_S
MAX_DNS_NAME: Final = 253
_DNS_NAME = re.compile(r"[A-Za-z0-9_]([A-Za-z0-9_.-]*[A-Za-z0-9_])?")


@dataclass(frozen=True)
class TlsIdentity(Credential):
    """A server's or client's TLS key and certificate, as the PEM that gRPC takes."""

    STEM: ClassVar[str] = "tls"

    @property
    def key_pem(self) -> bytes:
        """The private key, PKCS #8."""
        return self.key.to_pem()

    @property
    def certificate_pem(self) -> bytes:
        """The server's own certificate, without its issuer's."""
        return to_pem(self.chain[:1])

    def pair(self) -> tuple[bytes, bytes]:
        """Return the private key and the certificate as PEM, in the form that a server needs."""
        return self.key_pem, self.certificate_pem

    @property
    def ca_pem(self) -> bytes:
        """The CA certificate (PEM) that the peer's certificate is verified against."""
        return to_pem(self.chain[-1:])


class TlsFolder:
    """A server's TLS key and certificate, reloaded when renewed; raises `KeyFileError` if missing."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._stamp = self._changed_ns()
        self._identity = TlsIdentity.load(path)

    def pair(self) -> tuple[bytes, bytes]:
        """Return the current key and certificate, or the previous pair if the files do not match."""
        stamp = self._changed_ns()
        if stamp != self._stamp:
            with suppress(KeyFileError):
                self._identity = TlsIdentity.load(self._path)
                self._stamp = stamp
        return self._identity.pair()

    def _changed_ns(self) -> int:
        with suppress(OSError):
            return (self._path / f"{TlsIdentity.STEM}.pem").stat().st_mtime_ns
        return 0


@dataclass(frozen=True)
class TlsAuthority(Credential):
    """The root of one deployment's TLS certificates."""

    STEM: ClassVar[str] = "tls-ca"

    @classmethod
    def create(
        cls,
        common_name: str,
        *,
        not_before_s: int,
        days: int = TLS_AUTHORITY_DAYS,
        key: SigningKey | None = None,
    ) -> "TlsAuthority":
        """Make a self-signed root (times: Unix seconds, UTC), by default with a new key."""
        key = key or SigningKey.generate()
        certificate = certificates.issue_certificate(
            _subject(common_name),
            key.public_key,
            issuer_name=_subject(common_name),
            issuer_key=key,
            extensions=certificates.authority_extensions(0),
            not_before_s=not_before_s,
            not_after_s=certificates.validity_end_s(not_before_s, days),
        )
        return cls(key=key, chain=(certificate,))

    @property
    def ca_pem(self) -> bytes:
        """The root certificate (PEM) by which clients verify servers."""
        return to_pem(self.chain)

    def issue_server(
        self,
        hosts: Sequence[str] = LOOPBACK,
        *,
        not_before_s: int,
        days: int = TLS_DAYS,
        key: SigningKey | None = None,
    ) -> TlsIdentity:
        """Make a server's certificate for these DNS names and IP addresses, by default with a new key."""
        if not hosts:
            raise InvalidRequest("hosts: name at least one DNS name or IP address that clients will use")
        names = x509.SubjectAlternativeName([_general_name(host) for host in hosts])
        extensions = [*certificates.leaf_extensions(ExtendedKeyUsageOID.SERVER_AUTH), (names, False)]
        return self._issue("server", extensions, not_before_s, days, key)

    def issue_client(self, common_name: str, *, not_before_s: int, days: int = TLS_DAYS) -> TlsIdentity:
        """Make a client's key and certificate, for servers that ask for one."""
        return self._issue(
            common_name, certificates.leaf_extensions(ExtendedKeyUsageOID.CLIENT_AUTH), not_before_s, days
        )

    def _issue(
        self,
        common_name: str,
        extensions: certificates.Draft,
        not_before_s: int,
        days: int,
        key: SigningKey | None = None,
    ) -> TlsIdentity:
        key = key or SigningKey.generate()
        certificate = certificates.issue_certificate(
            _subject(common_name),
            key.public_key,
            issuer_name=load_certificate(self.certificate).subject,
            issuer_key=self.key,
            extensions=extensions,
            not_before_s=not_before_s,
            not_after_s=certificates.validity_end_s(not_before_s, days),
        )
        return TlsIdentity(key=key, chain=(certificate, *self.chain))


def _subject(common_name: str) -> x509.Name:
    try:
        return certificates.distinguished_name(common_name)
    except ValueError as error:
        raise InvalidRequest(f"common name: {common_name[:80]!a} must be 1 to 64 characters") from error


def _general_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(host))
    except ValueError:
        pass
    if not (_DNS_NAME.fullmatch(host) and len(host) <= MAX_DNS_NAME):
        raise InvalidRequest(f"host: {host[:80]!a} is neither an IP address nor an ASCII DNS name")
    return x509.DNSName(host)


def renew_tls(
    folder: Path, authority: TlsAuthority, *, hosts: Sequence[str] = (), not_before_s: int, days: int
) -> tuple[str, ...]:
    """Replace key and certificate of `folder`, and return the hosts that they are for.

    Parameters
    ----------
    hosts : to be added to those that the present certificate names

    Raises
    ------
    InvalidRequest : the authority is not the one that clients of this server trust, or a host is malformed
    KeyFileError : a file cannot be used
    """
    present = TlsIdentity.load(folder)
    _require_issuer(authority, present, folder)
    names = tuple(dict.fromkeys((*describe(present.certificate).hosts, *hosts)))
    renewed = authority.issue_server(names, not_before_s=not_before_s, days=days)
    # The key first: until the certificate follows, the two do not match, and a server keeps what it has.
    files.replace(folder / "tls.key", renewed.key_pem, mode=files.PRIVATE)
    files.replace(folder / "tls.pem", to_pem(renewed.chain), mode=files.PUBLIC)
    return names


def extend_tls(folder: Path, *, now_s: int) -> None:
    """Renew a server's certificate for a year if it expires within a month, using the CA in its folder.

    The key is kept, so only one file changes and a crash cannot leave a mismatch. Raises as `renew_tls` does.
    """
    present = TlsIdentity.load(folder)
    if to_seconds(load_certificate(present.certificate).not_valid_after_utc) > now_s + EXTEND_WITHIN_S:
        return
    authority = TlsAuthority.load(folder)
    hosts = describe(present.certificate).hosts
    _require_issuer(authority, present, folder)
    extended = authority.issue_server(hosts, not_before_s=now_s - certificates.BACKDATE_S, key=present.key)
    files.replace(folder / "tls.pem", to_pem(extended.chain), mode=files.PUBLIC)


def renew_tls_authority(folder: Path, *, now_s: int) -> None:
    """Renew a TLS root and its server's certificate. Clients can use the old root until it expires."""
    old = TlsAuthority.load(folder)
    server = TlsIdentity.load(folder)
    since_s = now_s - certificates.BACKDATE_S
    [name] = load_certificate(old.certificate).subject
    root = TlsAuthority.create(str(name.value), not_before_s=since_s, key=old.key)
    renewed = root.issue_server(describe(server.certificate).hosts, not_before_s=since_s, key=server.key)
    files.replace(folder / "tls-ca.pem", root.ca_pem, mode=files.PUBLIC)
    files.replace(folder / "tls.pem", to_pem(renewed.chain), mode=files.PUBLIC)
    files.sync_folder(folder)


def _require_issuer(authority: TlsAuthority, present: TlsIdentity, folder: Path) -> None:
    if authority.certificate != present.chain[-1]:
        raise InvalidRequest(
            f"authority: is not the CA that issued {folder / 'tls.pem'}, so clients would reject it"
        )
