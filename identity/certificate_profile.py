"""Our certificate profile: names, extensions, and the few DER encodings that we write ourselves.

A client certificate says its holder's role and attributes in one non-critical extension, as canonical JSON
(keys sorted, no white space) inside a DER UTF8String: `{"attributes":{"k":"v"},"role":"..."}`. Source: ITU-T
X.690, 8 and 10.
"""

import re
from collections.abc import Mapping
from typing import Final

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from cryptography.x509.oid import ExtensionOID

from identity.der import BIT_STRING, SEQUENCE, UTF8_STRING, tlv
from identity.errors import Code, IdentityError, IdentityRejected, InvalidRequest

ECDSA_WITH_SHA256 = bytes.fromhex("300a06082a8648ce3d040302")
"""AlgorithmIdentifier of ecdsa-with-SHA256, without parameters. Source: RFC 5758, 3.2."""


def utf8_string(text: bytes) -> bytes:
    """Encode UTF-8 bytes as a DER UTF8String."""
    return tlv(UTF8_STRING, text)


def utf8_content(encoded: bytes) -> bytes | None:
    """Return the text of one strictly encoded UTF8String, or None."""
    for header in (2, 3, 4):
        content = encoded[header:]
        if tlv(UTF8_STRING, content) == encoded:
            return content
    return None


def encode_signed(tbs: bytes, r: int, s: int) -> bytes:
    """Assemble signed bytes and their ECDSA-SHA256 signature into the DER of a certificate or CRL."""
    signature = encode_dss_signature(r, s)
    return tlv(SEQUENCE, tbs + ECDSA_WITH_SHA256 + tlv(BIT_STRING, b"\x00" + signature))


ARC: Final = "2.25.64369179690955253556100162950088638404"
"""The root of our object identifiers: UUID 306d0d95-bfdc-4678-af8f-db3e60003fc4 under the arc 2.25."""
MEMBERSHIP_OID: Final = f"{ARC}.1"

MAX_ATTRIBUTES: Final = 16
_NAME = re.compile(r"[a-z0-9-]{1,64}")
_ROLE = re.compile(r"[a-z0-9-]{1,32}")
_ATTRIBUTE_NAME = re.compile(r"[a-z0-9._-]{1,32}")
_ATTRIBUTE_VALUE = re.compile(r"[ -~]{0,64}")


class Membership(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Role, and up to 16 attributes, of one member."""

    role: str
    attributes: dict[str, str]


def name_problem(field: str, name: str) -> str | None:
    """Return what is wrong with a member's, organisation's or meter's name, or None if it is valid."""
    if _NAME.fullmatch(name):
        return None
    return f"{field}: {name[:80]!a} must be 1 to 64 of a-z, 0-9 and '-'"


def encode_membership(role: str, attributes: Mapping[str, str]) -> bytes:
    """Encode role and attributes as the membership extension; raise `InvalidRequest` if one is invalid."""
    membership = Membership(role=role, attributes=dict(attributes))
    if problem := _problem(membership):
        raise InvalidRequest(problem)
    return utf8_string(_canonical(membership))


def decode_membership(value: bytes) -> Membership:
    """Decode the membership extension; raise `IdentityRejected` unless it is valid and canonical."""
    content = utf8_content(value)
    if content is None:
        raise _rejected("the extension must be one DER UTF8String")
    try:
        membership = msgspec.json.decode(content, type=Membership)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        raise _rejected("the extension must be JSON with a role and text attributes") from None
    if problem := _problem(membership):
        raise _rejected(problem)
    if _canonical(membership) != content:
        raise _rejected("the JSON is not canonical: sort the keys, leave white space out, name nothing twice")
    return membership


def _canonical(membership: Membership) -> bytes:
    return msgspec.json.encode(membership, order="sorted")


def _problem(membership: Membership) -> str | None:
    if not _ROLE.fullmatch(membership.role):
        return f"role: {membership.role[:80]!a} must be 1 to 32 of a-z, 0-9 and '-'"
    if len(membership.attributes) > MAX_ATTRIBUTES:
        return f"attributes: {len(membership.attributes)} of them, at most {MAX_ATTRIBUTES} fit"
    for name, value in sorted(membership.attributes.items()):
        if not _ATTRIBUTE_NAME.fullmatch(name):
            return f"attribute: name {name[:80]!a} must be 1 to 32 of a-z, 0-9, '.', '_' and '-'"
        if not _ATTRIBUTE_VALUE.fullmatch(value):
            return f"attribute {name}: value {value[:80]!a} must be at most 64 printable ASCII characters"
    return None


def _rejected(problem: str) -> IdentityError:
    return IdentityRejected(Code.CERTIFICATE_MEMBERSHIP, f"membership: {problem}")


MARKET_CA: Final = encode_membership("market-ca", {})
"""The membership extension that marks a market's issuing CA, whose powers the ledger limits."""

_CRITICAL: Final = {
    ExtensionOID.BASIC_CONSTRAINTS.dotted_string: True,
    ExtensionOID.KEY_USAGE.dotted_string: True,
    ExtensionOID.EXTENDED_KEY_USAGE.dotted_string: False,
    ExtensionOID.SUBJECT_KEY_IDENTIFIER.dotted_string: False,
    ExtensionOID.AUTHORITY_KEY_IDENTIFIER.dotted_string: False,
    MEMBERSHIP_OID: False,
}
"""Every extension that the profile knows, and whether it is marked critical."""

_USAGES: Final = (
    "digital_signature",
    "content_commitment",
    "key_encipherment",
    "data_encipherment",
    "key_agreement",
    "key_cert_sign",
    "crl_sign",
)


class Extensions(msgspec.Struct, frozen=True):
    """What a certificate's extensions say; None or empty where one is absent."""

    is_authority: bool
    path_length: int | None
    usages: frozenset[str]
    purposes: tuple[str, ...]
    subject_key_id: bytes | None
    authority_key_id: bytes | None
    membership: bytes | None


def read_extensions(loaded: x509.Certificate) -> Extensions:
    """Gather the extensions; raise `IdentityRejected` on one that the profile does not know."""
    found: dict[str, x509.ExtensionType] = {}
    for extension in loaded.extensions:
        oid = extension.oid.dotted_string
        if _CRITICAL.get(oid) is not extension.critical:
            raise IdentityRejected(
                Code.CERTIFICATE_MALFORMED,
                f"certificate: extension {oid} is unknown here, or its criticality is wrong",
            )
        found[oid] = extension.value
    return _gather(found)


def _gather(found: dict[str, x509.ExtensionType]) -> Extensions:
    constraints = found.get(ExtensionOID.BASIC_CONSTRAINTS.dotted_string)
    usage = found.get(ExtensionOID.KEY_USAGE.dotted_string)
    purposes = found.get(ExtensionOID.EXTENDED_KEY_USAGE.dotted_string)
    subject_key = found.get(ExtensionOID.SUBJECT_KEY_IDENTIFIER.dotted_string)
    authority_key = found.get(ExtensionOID.AUTHORITY_KEY_IDENTIFIER.dotted_string)
    membership = found.get(MEMBERSHIP_OID)
    return Extensions(
        is_authority=isinstance(constraints, x509.BasicConstraints) and constraints.ca,
        path_length=constraints.path_length if isinstance(constraints, x509.BasicConstraints) else None,
        usages=_usages(usage) if isinstance(usage, x509.KeyUsage) else frozenset(),
        purposes=tuple(p.dotted_string for p in purposes)
        if isinstance(purposes, x509.ExtendedKeyUsage)
        else (),
        subject_key_id=subject_key.digest if isinstance(subject_key, x509.SubjectKeyIdentifier) else None,
        authority_key_id=authority_key.key_identifier
        if isinstance(authority_key, x509.AuthorityKeyIdentifier)
        else None,
        membership=membership.value if isinstance(membership, x509.UnrecognizedExtension) else None,
    )


def _usages(usage: x509.KeyUsage) -> frozenset[str]:
    return frozenset(name for name in _USAGES if getattr(usage, name))
