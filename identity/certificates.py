"""Issue certificates of organisations and manufacturers, of members and meters."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import ClassVar, Final

from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from identity.certificate_profile import MARKET_CA, MEMBERSHIP_OID, encode_membership, name_problem
from identity.credentials import ClientIdentity, Credential, MeterIdentity, SigningKey, load_pem
from identity.errors import InvalidRequest
from identity.parsing import EPOCH, MAX_CERTIFICATE_BYTES, parse
from identity.signatures import VerifyingKey
from wattloom import DAY_S

BACKDATE_S: Final = 3_600
"""Certificates are backdated by this many seconds, because the ledger's time lags behind real time."""

Draft = Sequence[tuple[x509.ExtensionType, bool]]
"""The extensions of a certificate to be issued, each with whether it is marked critical."""


def distinguished_name(common_name: str, organisation: str | None = None) -> x509.Name:
    """Return an X.509 name with a common name (CN) and an optional organisation (O)."""
    names = [(NameOID.ORGANIZATION_NAME, organisation), (NameOID.COMMON_NAME, common_name)]
    return x509.Name([x509.NameAttribute(oid, value) for oid, value in names if value is not None])


def validity_end_s(not_before_s: int, days: int) -> int:
    """Return the last second of a validity that begins at `not_before_s`."""
    if days < 1:
        raise InvalidRequest(f"days: {days}, must be at least 1")
    return not_before_s + days * DAY_S


def authority_extensions(path_length: int) -> Draft:
    """Return the extensions of an authority with at most `path_length` authorities below it."""
    if path_length < 0:
        raise InvalidRequest(f"path length: {path_length}, must be 0 or more")
    return [
        (x509.BasicConstraints(ca=True, path_length=path_length), True),
        (_usage(key_cert_sign=True, crl_sign=True), True),
    ]


def leaf_extensions(purpose: x509.ObjectIdentifier | None) -> Draft:
    """Return the extensions of a leaf certificate that may sign; `purpose` is None for a device."""
    extensions: list[tuple[x509.ExtensionType, bool]] = [
        (x509.BasicConstraints(ca=False, path_length=None), True),
        (_usage(digital_signature=True), True),
    ]
    if purpose is not None:
        extensions.append((x509.ExtendedKeyUsage([purpose]), False))
    return extensions


def issue_certificate(
    name: x509.Name,
    public_key: VerifyingKey,
    *,
    issuer_name: x509.Name,
    issuer_key: SigningKey,
    extensions: Draft,
    not_before_s: int,
    not_after_s: int,
) -> bytes:
    """Issue a DER certificate; raise `InvalidRequest` if its dates are out of range or it is too large."""
    try:
        builder = (
            x509.CertificateBuilder()
            .subject_name(name)
            .issuer_name(issuer_name)
            .public_key(public_key.native)
            .serial_number(x509.random_serial_number())
            .not_valid_before(EPOCH + timedelta(seconds=not_before_s))
            .not_valid_after(EPOCH + timedelta(seconds=not_after_s))
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(public_key.native), False)
            .add_extension(
                x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer_key.public_key.native), False
            )
        )
    except (ValueError, OverflowError) as error:
        raise InvalidRequest(
            f"validity: {not_before_s} to {not_after_s} s is outside X.509's years"
        ) from error
    for extension, critical in extensions:
        builder = builder.add_extension(extension, critical)
    certificate = issuer_key.sign_certificate(builder)
    if len(certificate) > MAX_CERTIFICATE_BYTES:
        raise InvalidRequest(
            f"certificate: {len(certificate)} bytes, at most {MAX_CERTIFICATE_BYTES} are accepted"
        )
    return certificate


def _usage(
    *, digital_signature: bool = False, key_cert_sign: bool = False, crl_sign: bool = False
) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=digital_signature,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=key_cert_sign,
        crl_sign=crl_sign,
        encipher_only=False,
        decipher_only=False,
    )


CLIENT_DAYS: Final = 365
AUTHORITY_DAYS: Final = 3_650
METER_DAYS: Final = 30 * 365
_AUTHORITY_NAME = re.compile(r"[ -~]{1,64}")


@dataclass(frozen=True)
class PublicAuthority:
    """The public part of a certificate authority: its organisation and its DER certificate."""

    organisation: str
    certificate: bytes

    @classmethod
    def load(cls, folder: Path) -> "PublicAuthority":
        """Read what `Authority.save` wrote, without its key. May raise `KeyFileError`."""
        certificate = load_pem(folder / f"{Authority.STEM}.pem")[0]
        return cls(parse(certificate).organisation, certificate)


@dataclass(frozen=True)
class Authority(Credential):
    """A certificate authority: its key, and its certificates up to the root.

    All times are Unix seconds, UTC. Certificates expire with their issuer at the latest, except those of
    meters, which are checked at their time of manufacture.
    """

    STEM: ClassVar[str] = "ca"

    @classmethod
    def create(
        cls,
        common_name: str,
        *,
        organisation: str,
        not_before_s: int,
        days: int = AUTHORITY_DAYS,
        path_length: int = 0,
        key: SigningKey | None = None,
    ) -> "Authority":
        """Create a self-signed root CA; `path_length` is the number of CAs allowed below it.

        Parameters
        ----------
        key : an existing key, such as one in a hardware token; by default a new one is generated
        """
        _require_authority_name(common_name)
        _require_name("organisation", organisation)
        key = key or SigningKey.generate()
        name = distinguished_name(common_name, organisation)
        certificate = issue_certificate(
            name,
            key.public_key,
            issuer_name=name,
            issuer_key=key,
            extensions=authority_extensions(path_length),
            not_before_s=not_before_s,
            not_after_s=validity_end_s(not_before_s, days),
        )
        return cls(key=key, chain=(certificate,))

    @property
    def organisation(self) -> str:
        """The organisation (or manufacturer) that it vouches for."""
        return parse(self.certificate).organisation

    def issue_intermediate(
        self,
        common_name: str,
        *,
        not_before_s: int,
        days: int = AUTHORITY_DAYS,
        key: SigningKey | None = None,
    ) -> "Authority":
        """Create an intermediate CA that issues only leaf certificates; `key` is as in `create`."""
        _require_authority_name(common_name)
        self._require_room_below()
        key = key or SigningKey.generate()
        chain = self._certify(
            common_name,
            key.public_key,
            extensions=authority_extensions(0),
            not_before_s=not_before_s,
            not_after_s=self._end_within(not_before_s, days),
        )
        return Authority(key=key, chain=chain)

    def issue_market_authority(self, key: SigningKey | None = None) -> "Authority":
        """Create a market's issuing CA, which is valid exactly as long as this root; `key` is as in `create`.

        From rules 4 on, the ledger accepts its certificates only for officers, homes and meters.
        """
        self._require_room_below()
        own = parse(self.certificate)
        key = key or SigningKey.generate()
        mark = x509.UnrecognizedExtension(x509.ObjectIdentifier(MEMBERSHIP_OID), MARKET_CA)
        chain = self._certify(
            "market CA",
            key.public_key,
            extensions=[*authority_extensions(0), (mark, False)],
            not_before_s=own.not_before_s,
            not_after_s=own.not_after_s,
        )
        return Authority(key=key, chain=chain)

    @property
    def allows_intermediate(self) -> bool:
        """Whether its certificate allows a CA below it."""
        return bool(parse(self.certificate).extensions.path_length)

    def _require_room_below(self) -> None:
        if not self.allows_intermediate:
            raise InvalidRequest(
                "path length: this authority allows none below it; create it with path_length=1"
            )

    def issue_client(
        self,
        name: str,
        *,
        role: str,
        attributes: Mapping[str, str] | None = None,
        not_before_s: int,
        days: int = CLIENT_DAYS,
    ) -> ClientIdentity:
        """Make a member's key and certificate; `name` is a pseudonym, its link to a person stays outside."""
        key = SigningKey.generate()
        chain = self.certify_client(
            key.public_key, name, role=role, attributes=attributes, not_before_s=not_before_s, days=days
        )
        return ClientIdentity(key=key, chain=chain)

    def certify_client(
        self,
        public_key: VerifyingKey,
        name: str,
        *,
        role: str,
        attributes: Mapping[str, str] | None = None,
        not_before_s: int,
        days: int = CLIENT_DAYS,
    ) -> tuple[bytes, ...]:
        """Return the certificate chain for a key that is kept elsewhere, such as in a browser."""
        _require_name("name", name)
        membership = x509.UnrecognizedExtension(
            x509.ObjectIdentifier(MEMBERSHIP_OID), encode_membership(role, attributes or {})
        )
        return self._certify(
            name,
            public_key,
            extensions=[*leaf_extensions(ExtendedKeyUsageOID.CLIENT_AUTH), (membership, False)],
            not_before_s=not_before_s,
            not_after_s=self._end_within(not_before_s, days),
        )

    def issue_meter(self, serial: str, *, manufactured_at_s: int, days: int = METER_DAYS) -> MeterIdentity:
        """Create a meter's key and certificate. Only an intermediate CA may, so the chain has three."""
        _require_name("serial", serial)
        if len(self.chain) != 2:
            raise InvalidRequest(
                "issuer: a meter is issued by a manufacturer's intermediate, not by its root"
            )
        key = SigningKey.generate()
        chain = self._certify(
            serial,
            key.public_key,
            extensions=leaf_extensions(None),
            not_before_s=manufactured_at_s,
            not_after_s=validity_end_s(manufactured_at_s, days),
        )
        return MeterIdentity(key=key, chain=chain)

    def _certify(
        self,
        common_name: str,
        public_key: VerifyingKey,
        *,
        extensions: Draft,
        not_before_s: int,
        not_after_s: int,
    ) -> tuple[bytes, ...]:
        own = parse(self.certificate)
        if not own.not_before_s <= not_before_s <= own.not_after_s:
            raise InvalidRequest(
                f"validity: begins at {not_before_s} s, while its issuer is valid from {own.not_before_s}"
                f" to {own.not_after_s} s"
            )
        certificate = issue_certificate(
            distinguished_name(common_name, own.organisation),
            public_key,
            issuer_name=distinguished_name(own.common_name, own.organisation),
            issuer_key=self.key,
            extensions=extensions,
            not_before_s=not_before_s,
            not_after_s=not_after_s,
        )
        return (certificate, *self.chain)

    def _end_within(self, not_before_s: int, days: int) -> int:
        """Return when a new certificate expires, which is no later than this authority's own expiry."""
        return min(validity_end_s(not_before_s, days), parse(self.certificate).not_after_s)


def _require_name(field: str, name: str) -> None:
    if problem := name_problem(field, name):
        raise InvalidRequest(problem)


def _require_authority_name(common_name: str) -> None:
    if not _AUTHORITY_NAME.fullmatch(common_name):
        raise InvalidRequest(f"common name: {common_name[:80]!a} must be 1 to 64 printable ASCII characters")
