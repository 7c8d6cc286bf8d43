"""Read the certificates that manufacturers issue: ordinary X.509 on P-256, including that of IEEE 2030.5.

Names and extensions are read here, and only as far as they are needed. The X.509 library would decode every
extension that its version knows, and warn about odd names, so two validators could judge differently.
Source: RFC 5280, 4.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import lru_cache
from typing import Final

import msgspec

from identity import der, digests
from identity.certificate_profile import ECDSA_WITH_SHA256, MEMBERSHIP_OID, encode_signed
from identity.errors import Code, IdentityRejected
from identity.parsing import MAX_CERTIFICATE_BYTES, load_certificate, to_seconds, with_positive_serial
from identity.signatures import VerifyingKey, low_s

_COMMON_NAME: Final = "2.5.4.3"
_SERIAL_NUMBER: Final = "2.5.4.5"
_ORGANISATION: Final = "2.5.4.10"
_HARDWARE_MODULE_NAME: Final = "1.3.6.1.5.5.7.8.4"
_CODECS: Final = {0x14: "latin-1", 0x1C: "utf-32-be", 0x1E: "utf-16-be"}
"""The encodings of TeletexString, UniversalString and BMPString. The other strings are UTF-8 or ASCII."""

_KEY_USAGE: Final = "2.5.29.15"
_ALTERNATIVE_NAME: Final = "2.5.29.17"
_BASIC_CONSTRAINTS: Final = "2.5.29.19"
_POLICIES: Final = "2.5.29.32"
_EXTENDED_KEY_USAGE: Final = "2.5.29.37"
_MAY_BE_CRITICAL: Final = {
    _BASIC_CONSTRAINTS: "basicConstraints",
    _KEY_USAGE: "keyUsage",
    _EXTENDED_KEY_USAGE: "extendedKeyUsage",
    _ALTERNATIVE_NAME: "subjectAltName",
    # No policy is required, so these three cannot make a chain invalid without policyConstraints.
    _POLICIES: "certificatePolicies",
    "2.5.29.33": "policyMappings",
    "2.5.29.54": "inhibitAnyPolicy",
}
_NOT_ENFORCED: Final = {"2.5.29.30": "nameConstraints", "2.5.29.36": "policyConstraints"}
"""Limits that a CA can set and that we do not check. Ignoring them would accept what the CA has forbidden."""

_TAG_0: Final = 0xA0
_TAG_3: Final = 0xA3
_TRUE: Final = der.Value(der.BOOLEAN, b"\xff")


class DeviceCertificate(msgspec.Struct, frozen=True, kw_only=True):
    """The contents of a certificate in a meter's chain; nothing in it has been verified.

    Attributes
    ----------
    signature : r then s, in the low-s form
    serial : the device's serial number: from its hardware module name, its serialNumber or its CN
    usage : the first byte of keyUsage, or None if it is absent
    purposes : the OIDs of extendedKeyUsage, or None if it is absent
    encoded_policies : certificatePolicies, or None if it is absent; see `policies_of`
    """

    tbs: bytes
    signature: bytes
    subject: bytes
    issuer: bytes
    common_name: str
    organisation: str
    serial: str
    not_before_s: int
    not_after_s: int
    spki: bytes
    is_authority: bool
    path_length: int | None
    usage: int | None
    purposes: tuple[str, ...] | None
    encoded_policies: bytes | None

    @property
    def is_self_issued(self) -> bool:
        """Whether it names itself as its issuer, as a root does."""
        return self.issuer == self.subject


@lru_cache(maxsize=512)
def parse_device(certificate: bytes, *, is_rules_5: bool = False) -> DeviceCertificate:
    """Read one DER certificate; raise `IdentityRejected`, which names the field and what is accepted."""
    if len(certificate) > MAX_CERTIFICATE_BYTES:
        problem = f"size: is {len(certificate)} bytes, and must be at most {MAX_CERTIFICATE_BYTES}"
        raise IdentityRejected(Code.CERTIFICATE_LIMIT, problem)
    with _reading("encoding"):
        tbs, outer_algorithm, signature = der.read(certificate).parts()
        fields = [field for field in tbs.parts() if field.tag != _TAG_0]  # without the optional version
        number, algorithm, issuer, _, subject, key, *optional = fields
        _check_algorithms(algorithm, outer_algorithm, key)
        if number.integer() < 0 or (is_rules_5 and number.integer() == 0):
            raise IdentityRejected(Code.CERTIFICATE_MALFORMED, "serial number: must be positive")
        loaded = load_certificate(with_positive_serial(certificate))
        names = _names(subject)
        extensions = _extensions(optional)
        is_authority, path_length = _constraints(extensions.get(_BASIC_CONSTRAINTS))
        hardware_serial = _hardware_serial(extensions.get(_ALTERNATIVE_NAME))
        return DeviceCertificate(
            tbs=tbs.encoded,
            signature=_signature(certificate, tbs, signature),
            subject=subject.encoded,
            issuer=issuer.encoded,
            common_name=names.get(_COMMON_NAME, ""),
            organisation=names.get(_ORGANISATION, ""),
            serial=hardware_serial or names.get(_SERIAL_NUMBER) or names.get(_COMMON_NAME, ""),
            not_before_s=to_seconds(loaded.not_valid_before_utc),
            not_after_s=to_seconds(loaded.not_valid_after_utc),
            spki=key.encoded,
            is_authority=is_authority,
            path_length=path_length,
            usage=_usage(extensions.get(_KEY_USAGE)),
            purposes=_purposes(extensions.get(_EXTENDED_KEY_USAGE)),
            encoded_policies=extensions.get(_POLICIES),
        )


def policies_of(certificate: DeviceCertificate) -> list[str]:
    """Return the OIDs of a certificate's policies. Rules 5 never read them, so `parse_device` must not."""
    if certificate.encoded_policies is None:
        return []
    with _reading("certificatePolicies"):
        return [policy.parts()[0].oid() for policy in der.read(certificate.encoded_policies).parts()]


@contextmanager
def _reading(field: str) -> Iterator[None]:
    try:
        yield
    except (ValueError, IndexError):
        raise IdentityRejected(Code.CERTIFICATE_MALFORMED, f"{field}: must be X.509 in strict DER") from None


def _check_algorithms(inner: der.Value, outer: der.Value, key: der.Value) -> None:
    try:
        VerifyingKey(key.encoded)
    except IdentityRejected:
        problem = "public key: must be an uncompressed point on the named curve P-256 (prime256v1)"
        raise IdentityRejected(Code.CERTIFICATE_ALGORITHM, problem) from None
    if inner.content == der.read(ECDSA_WITH_SHA256).content + b"\x05\x00":
        problem = "signature algorithm: must be ecdsa-with-SHA256 without the NULL parameter (RFC 5758, 3.2)"
        raise IdentityRejected(Code.CERTIFICATE_ALGORITHM, problem)
    if inner != outer or inner.encoded != ECDSA_WITH_SHA256:
        raise IdentityRejected(Code.CERTIFICATE_ALGORITHM, "signature algorithm: must be ecdsa-with-SHA256")


@_reading("signature")
def _signature(certificate: bytes, tbs: der.Value, signature: der.Value) -> bytes:
    r, s = digests.signature_numbers(signature)
    if encode_signed(tbs.encoded, r, s) != certificate:
        raise ValueError("the signature is not in its shortest form")
    return b"".join(number.to_bytes(32, "big") for number in low_s(r, s))


@_reading("subject")
def _names(subject: der.Value) -> dict[str, str]:
    """Return the subject's CN, O and serialNumber. Of a repeated attribute, the last is the most specific."""
    names = {}
    for group in subject.parts():
        for attribute in group.parts(der.SET):
            kind, text = attribute.parts()
            if kind.oid() in (_COMMON_NAME, _ORGANISATION, _SERIAL_NUMBER):
                names[kind.oid()] = text.content.decode(_CODECS.get(text.tag, "utf-8"))
    return names


@_reading("extensions")
def _extensions(optional: list[der.Value]) -> dict[str, bytes]:
    """Return the encoded value of each extension by its OID, and refuse those that must not be ignored."""
    found: dict[str, bytes] = {}
    if not optional or optional[-1].tag != _TAG_3:
        return found
    for extension in der.read(optional[-1].content).parts():
        kind, *critical, value = extension.parts()
        oid = kind.oid()
        if oid in found:
            raise IdentityRejected(Code.CERTIFICATE_MALFORMED, f"extension {oid}: must appear only once")
        if oid == MEMBERSHIP_OID:
            problem = "membership extension: marks a member's certificate, and must be absent"
            raise IdentityRejected(Code.CERTIFICATE_MEMBERSHIP, problem)
        if oid in _NOT_ENFORCED:
            problem = f"{_NOT_ENFORCED[oid]}: is not supported, and must be absent"
            raise IdentityRejected(Code.CERTIFICATE_PATH, problem)
        if critical and oid not in _MAY_BE_CRITICAL:
            problem = f"extension {oid}: is critical; only {', '.join(_MAY_BE_CRITICAL.values())} may be"
            raise IdentityRejected(Code.CERTIFICATE_MALFORMED, problem)
        found[oid] = value.expect(der.OCTET_STRING)
    return found


@_reading("basicConstraints")
def _constraints(extension: bytes | None) -> tuple[bool, int | None]:
    """Return whether the certificate is a CA, and its path length, which is None if there is no limit."""
    fields = [] if extension is None else der.read(extension).parts()
    if fields[:1] != [_TRUE]:
        return False, None
    if len(fields) == 1:
        return True, None
    _, path_length = fields
    return True, path_length.integer()


@_reading("keyUsage")
def _usage(extension: bytes | None) -> int | None:
    return None if extension is None else der.read(extension).expect(der.BIT_STRING)[1]


@_reading("extendedKeyUsage")
def _purposes(extension: bytes | None) -> tuple[str, ...] | None:
    return None if extension is None else tuple(purpose.oid() for purpose in der.read(extension).parts())


@_reading("subjectAltName")
def _hardware_serial(extension: bytes | None) -> str:
    """Return a hardware module name's serial number, in hexadecimal unless it is text, or an empty string."""
    names = [] if extension is None else der.read(extension).parts()
    for kind, module in (name.parts(_TAG_0) for name in names if name.tag == _TAG_0):
        if kind.oid() == _HARDWARE_MODULE_NAME:
            _, number = der.read(module.expect(_TAG_0)).parts()
            serial = number.expect(der.OCTET_STRING)
            is_text = serial.isascii() and serial.decode().isprintable()
            return serial.decode() if is_text else serial.hex().upper()
    return ""
