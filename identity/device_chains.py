"""Verify a meter's certificates back to its manufacturer's root, as the ledger does from rules 5 on.

`docs/reference/meter-certificates.md` states the profile. Earlier rules use `verify.verify_meter`, which
accepts only the strict profile of our own certificates. Every function that refuses raises
`IdentityRejected`, and names the certificate, the field and what is accepted.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import timedelta
from hashlib import sha256
from typing import Final

from identity import digests
from identity.certificate_profile import name_problem
from identity.device_certificates import DeviceCertificate, parse_device
from identity.errors import Code, IdentityRejected
from identity.parsing import EPOCH
from identity.verify import Meter, verify_anchor, verify_certificate_signature, verify_meter

MIN_CHAIN: Final = 2
MAX_CHAIN: Final = 4

_ROOT: Final = "the root certificate"
_METER: Final = "the meter's certificate"
_DIGITAL_SIGNATURE: Final = 0x80
_KEY_CERT_SIGN: Final = 0x04
_PURPOSES: Final = ("1.3.6.1.5.5.7.3.2", "2.5.29.37.0")
"""The OIDs of clientAuth and anyExtendedKeyUsage."""
_SERIAL = re.compile(r"[^\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]{1,64}")


def verify_root(certificate: bytes) -> str:
    """Verify a manufacturer's root certificate, which may have expired, and return its name on the ledger."""
    with _naming(_ROOT):
        root = parse_device(certificate)  # (1) strict DER, P-256, no unknown critical extension
        _check_issued(root, root, "the root itself")  # (2) named and signed by itself
        _check_authority(root, authorities_below=0)  # (3) a CA that may sign
    return _ledger_name(root)


def claimed_manufacturer(chain: Sequence[bytes]) -> str:
    """Return the name of the manufacturer in whose root a chain ends; no signature has been verified."""
    return _ledger_name(_parse_chain(chain)[-1])


def valid_from_s(chain: Sequence[bytes]) -> int:
    """Return when all certificates of a chain had become valid, which is the default time of manufacture."""
    return max(0, *(certificate.not_before_s for certificate in _parse_chain(chain)))


def verify_device(
    chain: Sequence[bytes], root: bytes, *, manufactured_at_s: int, enrols_at_s: int | None = None
) -> Meter:
    """Verify a chain from a meter to the trusted `root`, and return the `Meter`.

    Parameters
    ----------
    enrols_at_s : the present time, if the meter is enrolling
    """
    # (1) sizes, strict DER, P-256, no unknown critical extension
    certificates = _parse_chain(chain)
    leaf = certificates[0]
    # (2) it ends in the trusted root, with either form of its signature
    if digests.canonical_certificate(chain[-1]) != digests.canonical_certificate(root):
        problem = f"{_ROOT}: must be the one that is trusted for {_ledger_name(certificates[-1])}"
        raise IdentityRejected(Code.CERTIFICATE_UNTRUSTED, problem)
    for place, certificate in enumerate(certificates):
        with _naming(_role(place, len(chain))):
            # (3) each is named and signed by the next
            if place + 1 < len(chain):
                _check_issued(certificate, certificates[place + 1], "the next certificate in the chain")
            # (4) all were valid when the meter was made, because a meter outlives its CAs
            _check_validity(certificate, at_s=manufactured_at_s)
            # (5) the issuers are CAs, within their path lengths
            if place:
                _check_authority(certificate, authorities_below=place - 1)
    with _naming(_METER):
        # (6) a device that may sign, and has a serial number
        _check_leaf(leaf)
        # (7) which has not expired; released rules accept that in the strict profile, so we still do
        if enrols_at_s is not None and enrols_at_s > leaf.not_after_s and not is_strict(chain):
            problem = f"notAfter: is {_iso(leaf.not_after_s)}, and must not have passed at enrolment"
            raise IdentityRejected(Code.CERTIFICATE_EXPIRED, problem)
    return Meter(
        lfdi=digests.lfdi(chain[0]),
        manufacturer=_ledger_name(certificates[-1]),
        serial=leaf.serial,
        not_before_s=leaf.not_before_s,
        not_after_s=leaf.not_after_s,
        public_key=leaf.spki,
    )


def is_strict(chain: Sequence[bytes]) -> bool:
    """Tell whether a meter's chain, or a root alone, has the only profile that rules 1 to 4 accept."""
    try:
        verify_anchor(chain[-1], at_s=parse_device(chain[-1]).not_before_s)
        if len(chain) > 1:
            verify_meter(chain, chain[-1], manufactured_at_s=valid_from_s(chain))
    except IdentityRejected:
        return False
    return True


def _ledger_name(root: DeviceCertificate) -> str:
    """Return the root's O if that is a valid name. Otherwise add a hash of the key, so names stay unique."""
    if name_problem("O", root.organisation) is None:
        return root.organisation
    words = re.findall(r"[A-Za-z0-9]+", root.organisation or root.common_name)
    stem = "-".join(words).lower()[:50].rstrip("-") or "manufacturer"
    return f"{stem}-{sha256(root.spki).hexdigest()[:8]}"


def _parse_chain(chain: Sequence[bytes]) -> list[DeviceCertificate]:
    if not MIN_CHAIN <= len(chain) <= MAX_CHAIN:
        problem = (
            f"chain: must have {MIN_CHAIN} to {MAX_CHAIN} certificates from meter to root, not {len(chain)}"
        )
        raise IdentityRejected(Code.CERTIFICATE_LIMIT, problem)
    if len(set(chain)) < len(chain):
        raise IdentityRejected(Code.CERTIFICATE_LIMIT, "chain: must hold each certificate only once")
    certificates: list[DeviceCertificate] = []
    # From the root down, because a CA's key on another curve also spoils the signature below it.
    for place in reversed(range(len(chain))):
        with _naming(_role(place, len(chain))):
            certificates.insert(0, parse_device(chain[place]))
    if certificates[-1].issuer != certificates[-1].subject:
        problem = "chain: must begin with the meter's certificate, and end with the self-signed root"
        raise IdentityRejected(Code.CERTIFICATE_LIMIT, problem)
    return certificates


def _check_issued(certificate: DeviceCertificate, issuer: DeviceCertificate, which: str) -> None:
    if certificate.issuer != issuer.subject:
        raise IdentityRejected(Code.CERTIFICATE_UNTRUSTED, f"issuer: must be the subject of {which}")
    try:
        verify_certificate_signature(issuer.spki, certificate.signature, certificate.tbs)
    except IdentityRejected:
        problem = f"signature: must be made with the key of {which}"
        raise IdentityRejected(Code.CERTIFICATE_UNTRUSTED, problem) from None


def _check_validity(certificate: DeviceCertificate, *, at_s: int) -> None:
    if at_s < certificate.not_before_s:
        problem = f"notBefore: is {_iso(certificate.not_before_s)}, and must not be after the manufacture"
        raise IdentityRejected(Code.CERTIFICATE_NOT_YET_VALID, f"{problem} at {_iso(at_s)}")
    if at_s > certificate.not_after_s:
        problem = f"notAfter: is {_iso(certificate.not_after_s)}, and must not be before the manufacture"
        raise IdentityRejected(Code.CERTIFICATE_EXPIRED, f"{problem} at {_iso(at_s)}")


def _check_authority(certificate: DeviceCertificate, *, authorities_below: int) -> None:
    if not certificate.is_authority:
        raise IdentityRejected(Code.CERTIFICATE_PATH, "basicConstraints: must have CA:TRUE")
    if certificate.path_length is not None and certificate.path_length < authorities_below:
        problem = f"basicConstraints: pathlen must be absent or at least {authorities_below}"
        raise IdentityRejected(Code.CERTIFICATE_PATH, problem)
    _check_usage(certificate, _KEY_CERT_SIGN, "keyCertSign")


def _check_leaf(leaf: DeviceCertificate) -> None:
    if leaf.is_authority:
        raise IdentityRejected(Code.CERTIFICATE_USAGE, "basicConstraints: must be absent or have CA:FALSE")
    _check_usage(leaf, _DIGITAL_SIGNATURE, "digitalSignature")
    if leaf.usage is not None and leaf.usage & _KEY_CERT_SIGN:
        raise IdentityRejected(Code.CERTIFICATE_USAGE, "keyUsage: must not include keyCertSign")
    if not _SERIAL.fullmatch(leaf.serial):
        problem = "subject: needs a CN, serialNumber or hardware module name of 1 to 64 printable characters"
        raise IdentityRejected(Code.CERTIFICATE_SUBJECT, problem)


def _check_usage(certificate: DeviceCertificate, bit: int, name: str) -> None:
    if certificate.usage is not None and not certificate.usage & bit:
        raise IdentityRejected(Code.CERTIFICATE_USAGE, f"keyUsage: must be absent or include {name}")
    if certificate.purposes is not None and not any(oid in _PURPOSES for oid in certificate.purposes):
        problem = "extendedKeyUsage: must be absent, or include clientAuth or anyExtendedKeyUsage"
        raise IdentityRejected(Code.CERTIFICATE_USAGE, problem)


def _role(place: int, length: int) -> str:
    if place == 0:
        return _METER
    return _ROOT if place == length - 1 else f"intermediate certificate {place}"


@contextmanager
def _naming(role: str) -> Iterator[None]:
    try:
        yield
    except IdentityRejected as rejected:
        raise IdentityRejected(rejected.code, f"{role}: {rejected}") from None


def _iso(time_s: int) -> str:
    return (EPOCH + timedelta(seconds=time_s)).isoformat().replace("+00:00", "Z")
