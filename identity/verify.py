"""Verify certificates at a time that the caller states, and certificates of existence. Source: RFC 5280, 6.

A chain runs from the leaf to the trusted certificate, which closes it byte for byte. What is accepted depends
on the arguments alone: on no clock, no certificate store, no locale; so every validator judges alike. Each
check raises `IdentityRejected`; none returns a verdict.
"""

from collections.abc import Sequence
from functools import lru_cache
from itertools import pairwise
from typing import Final

import msgspec
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID

from identity import digests
from identity.certificate_profile import MARKET_CA, decode_membership, name_problem
from identity.errors import Code, IdentityRejected
from identity.existence import receipts
from identity.existence.receipts import EXPONENT, MODULUS_BYTES, PSS_SALT_BYTES, Receipt, check_path, modulus
from identity.parsing import ParsedCertificate, parse
from identity.signatures import VerifyingKey

_REMEMBERED: Final = 512


def check_length(chain: Sequence[bytes], lengths: tuple[int, ...]) -> None:
    """Raise unless the chain has one of the allowed lengths."""
    if len(chain) not in lengths:
        wanted = " or ".join(map(str, lengths))
        raise IdentityRejected(
            Code.CERTIFICATE_LIMIT, f"chain: {len(chain)} certificates, must be {wanted}, from leaf to root"
        )


def check_anchor(certificates: Sequence[ParsedCertificate], trusted: bytes) -> None:
    """Raise unless the chain ends in exactly the trusted certificate."""
    if certificates[-1].der != trusted:
        raise IdentityRejected(
            Code.CERTIFICATE_UNTRUSTED, "chain: does not end in the certificate that is trusted"
        )


def check_links(certificates: Sequence[ParsedCertificate]) -> None:
    """Raise unless each certificate names the next as its issuer, by name and key, and is signed by it."""
    for certificate, issuer in pairwise(certificates):
        key_id = issuer.extensions.subject_key_id
        if key_id is None or certificate.extensions.authority_key_id != key_id:
            raise _untrusted(certificate, "its authority key identifier is not the issuer's key identifier")
        check_signed(certificate, issuer)


@lru_cache(maxsize=_REMEMBERED)
def verify_certificate_signature(spki: bytes, signature: bytes, tbs: bytes) -> None:
    """Raise unless the key has signed; valid signatures are cached, as all chains share authorities."""
    VerifyingKey(spki).verify(signature, tbs)


def check_signed(certificate: ParsedCertificate, issuer: ParsedCertificate) -> None:
    """Raise unless `certificate` bears the issuer's name and low-s signature."""
    if certificate.issuer != issuer.subject:
        raise _untrusted(certificate, "it names another issuer than the next certificate")
    try:
        verify_certificate_signature(issuer.spki, certificate.signature, certificate.tbs)
    except IdentityRejected as rejected:
        if rejected.code is Code.SIGNATURE_INVALID:
            raise _untrusted(certificate, "it is not signed by the next certificate's key") from None
        raise IdentityRejected(Code.CERTIFICATE_MALFORMED, f"{_name(certificate)}: {rejected}") from None


def check_validity(certificates: Sequence[ParsedCertificate], *, at_s: int) -> None:
    """Raise unless every certificate is valid at `at_s`, both its bounds included."""
    for certificate in certificates:
        if at_s < certificate.not_before_s:
            raise IdentityRejected(
                Code.CERTIFICATE_NOT_YET_VALID,
                f"{_name(certificate)}: valid from {certificate.not_before_s} s, judged at {at_s} s",
            )
        if at_s > certificate.not_after_s:
            raise IdentityRejected(
                Code.CERTIFICATE_EXPIRED,
                f"{_name(certificate)}: valid until {certificate.not_after_s} s, judged at {at_s} s",
            )


def check_authorities(certificates: Sequence[ParsedCertificate]) -> None:
    """Raise unless all but the leaf are authorities, each with no more authorities below than it allows."""
    for authorities_below, certificate in enumerate(certificates[1:]):
        check_authority(certificate, authorities_below=authorities_below)


def check_authority(certificate: ParsedCertificate, *, authorities_below: int) -> None:
    """Raise unless the certificate is a CA that may sign, and allows `authorities_below` CAs under it."""
    extensions = certificate.extensions
    if not extensions.is_authority:
        raise IdentityRejected(
            Code.CERTIFICATE_PATH, f"{_name(certificate)}: is no authority, yet it issued one"
        )
    if extensions.path_length is not None and extensions.path_length < authorities_below:
        raise IdentityRejected(
            Code.CERTIFICATE_PATH,
            f"{_name(certificate)}: allows {extensions.path_length} below it, not {authorities_below}",
        )
    if "key_cert_sign" not in extensions.usages or extensions.purposes:
        raise IdentityRejected(Code.CERTIFICATE_USAGE, f"{_name(certificate)}: may not sign certificates")


def check_leaf_usage(leaf: ParsedCertificate, *, purposes: tuple[str, ...]) -> None:
    """Raise unless the leaf may sign messages, is no authority, and serves exactly these purposes."""
    extensions = leaf.extensions
    if extensions.is_authority or "key_cert_sign" in extensions.usages:
        raise IdentityRejected(
            Code.CERTIFICATE_USAGE, f"{_name(leaf)}: is an authority; present one that it issued"
        )
    if "digital_signature" not in extensions.usages or extensions.purposes != purposes:
        raise IdentityRejected(
            Code.CERTIFICATE_USAGE,
            f"{_name(leaf)}: must allow digital signatures and the purposes {list(purposes)}, no others",
        )


def check_subject(certificates: Sequence[ParsedCertificate]) -> None:
    """Raise unless the leaf's name is a valid pseudonym and the whole chain has one organisation."""
    leaf = certificates[0]
    if problem := name_problem("CN", leaf.common_name):
        raise IdentityRejected(Code.CERTIFICATE_SUBJECT, problem)
    for certificate in certificates[1:]:
        if certificate.organisation != leaf.organisation:
            raise IdentityRejected(
                Code.CERTIFICATE_SUBJECT,
                f"{_name(leaf)}: of {leaf.organisation}, but its issuer is of {certificate.organisation}",
            )


def _name(certificate: ParsedCertificate) -> str:
    return f"certificate {certificate.common_name!a}"


def _untrusted(certificate: ParsedCertificate, problem: str) -> IdentityRejected:
    return IdentityRejected(Code.CERTIFICATE_UNTRUSTED, f"{_name(certificate)}: {problem}")


CLIENT_CHAIN_LENGTHS: Final = (2, 3)
METER_CHAIN_LENGTHS: Final = (3,)
_CLIENT_AUTH = ExtendedKeyUsageOID.CLIENT_AUTH.dotted_string


class Member(msgspec.Struct, frozen=True):
    """A verified member of an organisation, as described by its certificate.

    `client_id` is the SHA-256 of the leaf, `public_key` DER SubjectPublicKeyInfo; both times are included and
    bound the window in which the whole chain is valid (Unix seconds, UTC).
    """

    client_id: str
    organisation: str
    name: str
    role: str
    attributes: dict[str, str]
    not_before_s: int
    not_after_s: int
    public_key: bytes


class Meter(msgspec.Struct, frozen=True):
    """A meter that a manufacturer vouches for; the times are those of its own certificate."""

    lfdi: str
    manufacturer: str
    serial: str
    not_before_s: int
    not_after_s: int
    public_key: bytes


class Anchor(msgspec.Struct, frozen=True):
    """A trust anchor: the root certificate of an organisation or a manufacturer."""

    certificate_id: str
    organisation: str
    common_name: str
    path_length: int | None
    not_before_s: int
    not_after_s: int
    public_key: bytes


def verify_client(chain: Sequence[bytes], organisation_ca: bytes, *, at_s: int) -> Member:
    """Verify a client's chain (leaf first) and return the `Member`; raise `IdentityRejected` if invalid."""
    check_length(chain, CLIENT_CHAIN_LENGTHS)  # (1) sizes, before anything is read
    certificates = [parse(der) for der in chain]  # (2) strict DER, P-256, ECDSA-SHA256, nothing unknown
    check_anchor(certificates, organisation_ca)  # (3) ends in exactly the trusted certificate
    check_links(certificates)  # (4) each named, keyed and signed by the next
    check_validity(certificates, at_s=at_s)  # (5) all valid at block time, not at "now"
    check_authorities(certificates)  # (6) issuers are CAs, within their path lengths
    check_leaf_usage(certificates[0], purposes=(_CLIENT_AUTH,))  # (7) a client, and nothing else
    check_subject(certificates)  # (8) a pseudonym, under one organisation
    leaf = certificates[0]
    membership = decode_membership(leaf.extensions.membership or b"")  # (9) role and attributes, canonical
    return Member(
        client_id=digests.client_id(leaf.der),
        organisation=leaf.organisation,
        name=leaf.common_name,
        role=membership.role,
        attributes=membership.attributes,
        not_before_s=max(certificate.not_before_s for certificate in certificates),
        not_after_s=min(certificate.not_after_s for certificate in certificates),
        public_key=leaf.spki,
    )


def verify_meter(chain: Sequence[bytes], manufacturer_root: bytes, *, manufactured_at_s: int) -> Meter:
    """Verify a meter's chain as rules 1 to 4 do; raise `IdentityRejected`. See also `device_chains`."""
    check_length(chain, METER_CHAIN_LENGTHS)  # (1) exactly three
    certificates = [parse(der) for der in chain]  # (2) strict DER, P-256, ECDSA-SHA256, nothing unknown
    check_anchor(certificates, manufacturer_root)  # (3) ends in exactly the trusted certificate
    check_links(certificates)  # (4) each named, keyed and signed by the next
    check_validity(
        certificates, at_s=manufactured_at_s
    )  # (5) valid when made: a meter outlives its authorities
    check_authorities(certificates)  # (6) issuers are CAs, within their path lengths
    check_leaf_usage(certificates[0], purposes=())  # (7) a device signs, for no narrower purpose
    check_subject(certificates)  # (8) a serial, under one manufacturer
    leaf = certificates[0]
    if leaf.extensions.membership is not None:  # (9) a meter has no membership extension
        raise IdentityRejected(Code.CERTIFICATE_MEMBERSHIP, "membership: a meter's certificate carries none")
    return Meter(
        lfdi=digests.lfdi(leaf.der),
        manufacturer=leaf.organisation,
        serial=leaf.common_name,
        not_before_s=leaf.not_before_s,
        not_after_s=leaf.not_after_s,
        public_key=leaf.spki,
    )


def verify_anchor(certificate: bytes, *, at_s: int) -> Anchor:
    """Return a self-signed CA's contents, before it is trusted; raise `IdentityRejected` if it is unfit."""
    root = parse(certificate)  # (1) strict DER, P-256, ECDSA-SHA256, nothing unknown
    check_signed(root, root)  # (2) named and signed by itself
    check_validity([root], at_s=at_s)  # (3) valid at the stated time
    check_authority(root, authorities_below=0)  # (4) an authority that may sign
    return Anchor(
        certificate_id=digests.client_id(certificate),
        organisation=root.organisation,
        common_name=root.common_name,
        path_length=root.extensions.path_length,
        not_before_s=root.not_before_s,
        not_after_s=root.not_after_s,
        public_key=root.spki,
    )


def is_market_authority(certificate: bytes) -> bool:
    """Tell whether a certificate is marked as a market's issuing CA; its chain is not verified."""
    extensions = parse(certificate).extensions
    return extensions.is_authority and extensions.membership == MARKET_CA


def unsafe_organisation(leaf: bytes) -> str:
    """Return the organisation that a certificate claims, to look its CA up by; nothing has been verified."""
    return parse(leaf).organisation


_SHA384 = hashes.SHA384()
_PSS: Final = padding.PSS(mgf=padding.MGF1(_SHA384), salt_length=PSS_SALT_BYTES)


def verify_voucher(blind_key: bytes, message: bytes, signature: bytes) -> None:
    """Raise `IdentityRejected` unless the witness with this key (256-byte modulus) has signed the message."""
    if len(signature) != MODULUS_BYTES:
        raise IdentityRejected(Code.SIGNATURE_LENGTH, f"voucher: must be {MODULUS_BYTES} bytes")
    try:
        key = rsa.RSAPublicNumbers(EXPONENT, modulus(blind_key)).public_key()
        key.verify(signature, message, _PSS, _SHA384)
    except ValueError:
        raise IdentityRejected(Code.KEY_MALFORMED, "blind key: is no RSA modulus") from None
    except InvalidSignature:
        raise IdentityRejected(Code.SIGNATURE_INVALID, "voucher: not this witness's over this tree") from None


def verify_blind_signature(blind_key: bytes, blinded: bytes, signature: bytes) -> None:
    """Raise `IdentityRejected` unless the key has signed just these blinded bytes. Source: RFC 9474, 4.3."""
    n = modulus(blind_key)
    s = int.from_bytes(signature, "big")
    if s >= n or pow(s, EXPONENT, n) != int.from_bytes(blinded, "big"):
        raise IdentityRejected(Code.SIGNATURE_INVALID, "blind signature: not this key's over these bytes")


def verify_receipt(receipt: Receipt, *, chain_id: str, contract: str, root: bytes, depth: int) -> None:
    """Verify a receipt against the tree's `root` and `depth` from the ledger; raise `IdentityRejected`."""
    # (1) The Merkle path proves that the one-time key is a leaf of the tree.
    check_path(receipt.public_key, receipt.index, receipt.path, root=root, depth=depth)
    # (2) That key has signed this subject and energy, for this ledger and contract.
    statement = receipts.receipt_statement(
        chain_id, contract=contract, root=root, subject=receipt.subject, energy_wh=receipt.energy_wh
    )
    VerifyingKey(receipt.public_key).verify(receipt.signature, statement)
