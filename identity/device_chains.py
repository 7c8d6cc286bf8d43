"""Verify a meter's certificates back to a trusted CA of its manufacturer, as the ledger does from rules 5 on.

`docs/reference/operation/meter-certificates.md` states the profile. Earlier rules use `verify.verify_meter`,
which accepts only the strict profile of our own certificates. With `is_rules_5`, only a root can be trusted,
and a serial number must not be 0. Every function that refuses raises `IdentityRejected`, and names the
certificate, the field and what is accepted.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import timedelta
from hashlib import sha256
from typing import Final

from identity import digests
from identity.certificate_profile import name_problem
from identity.device_certificates import DeviceCertificate, parse_device, policies_of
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
_NO_METERS: Final = {
    "1.3.6.1.4.1.40732.2.1": "a test certificate",
    "1.3.6.1.4.1.40732.2.3": "a service provider's certificate",
}
"""The policies of certificates that belong to no real meter. Source: IEEE 2030.5-2018, 6.11.7.3."""
_SERIAL = re.compile(r"[^\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]{1,64}")


def verify_root(certificate: bytes, *, is_rules_5: bool = False) -> str:
    """Verify a manufacturer's root or intermediate CA, which may have expired; return its ledger name."""
    with _naming(_ROOT):
        # (1) strict DER, P-256, no unknown critical extension
        authority = parse_device(certificate, is_rules_5=is_rules_5)
        # (2) a root is named and signed by itself
        if is_rules_5 or authority.is_self_issued:
            _check_issued(authority, authority, "the root itself")
        # (3) a CA that may sign
        _check_authority(authority, authorities_below=0)
    return _ledger_name(authority)


def claimed_manufacturer(
    chain: Sequence[bytes], is_known: Callable[[str], bool] = lambda _: False, *, is_rules_5: bool = False
) -> str:
    """Return the name of the known CA that is nearest to the meter, or else of the root; verify no signature.

    The nearest CA decides, so that one manufacturer below a shared root can be trusted or removed by itself.
    """
    certificates = _parse_chain(chain, is_rules_5=is_rules_5)
    for name in map(_ledger_name, certificates[1:]):
        if is_known(name):
            return name
    _check_ends_in_root(certificates)
    return _ledger_name(certificates[-1])


def authority_names(chain: Sequence[bytes]) -> list[str]:
    """Return the names that a chain's CAs would have as manufacturers, the nearest to the meter first."""
    return [_ledger_name(authority) for authority in _parse_chain(chain)[1:]]


def valid_from_s(chain: Sequence[bytes]) -> int:
    """Return when all certificates of a chain had become valid, which is the default time of manufacture."""
    return max(0, *(certificate.not_before_s for certificate in _parse_chain(chain)))


def verify_device(
    chain: Sequence[bytes],
    root: bytes,
    *,
    manufactured_at_s: int,
    enrols_at_s: int | None = None,
    is_rules_5: bool = False,
) -> Meter:
    """Verify a chain from a meter to the trusted CA `root`, which may be an intermediate one.

    Parameters
    ----------
    enrols_at_s : the present time, if the meter is enrolling
    """
    # (1) sizes, strict DER, P-256, no unknown critical extension
    certificates = _parse_chain(chain, is_rules_5=is_rules_5)
    leaf = certificates[0]
    # (2) it has the trusted CA, with either form of its signature
    trusted = _find_trusted(chain, certificates, root, is_rules_5=is_rules_5)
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
        manufacturer=_ledger_name(trusted),
        serial=leaf.serial,
        not_before_s=leaf.not_before_s,
        not_after_s=leaf.not_after_s,
        public_key=leaf.spki,
    )


def refuse_other_devices(certificate: bytes) -> None:
    """Refuse a test or service certificate. Call this for a meter that has not been enrolled before.

    The policies of its CAs do not count, because a CA lists all the policies that it may issue.
    """
    with _naming(_METER):
        for policy in policies_of(parse_device(certificate)):
            if policy in _NO_METERS:
                problem = f"certificatePolicies: {policy} marks {_NO_METERS[policy]}, and must be absent"
                raise IdentityRejected(Code.CERTIFICATE_USAGE, problem)


def needs_rules_6(chain: Sequence[bytes]) -> bool:
    """Tell whether a verified chain, or a CA alone, has a serial number 0 or ends in an intermediate CA."""
    try:
        certificates = [parse_device(certificate, is_rules_5=True) for certificate in chain]
    except IdentityRejected:
        return True
    return not certificates[-1].is_self_issued


def is_strict(chain: Sequence[bytes]) -> bool:
    """Tell whether a meter's chain, or a root alone, has the only profile that rules 1 to 4 accept."""
    try:
        verify_anchor(chain[-1], at_s=parse_device(chain[-1]).not_before_s)
        if len(chain) > 1:
            verify_meter(chain, chain[-1], manufactured_at_s=valid_from_s(chain))
    except IdentityRejected:
        return False
    return True


def _ledger_name(authority: DeviceCertificate) -> str:
    """Return a root's O if that is a valid name. Otherwise add a hash of the key, so names stay unique."""
    if authority.is_self_issued and name_problem("O", authority.organisation) is None:
        return authority.organisation
    words = re.findall(r"[A-Za-z0-9]+", authority.organisation or authority.common_name)
    stem = "-".join(words).lower()[:50].rstrip("-") or "manufacturer"
    return f"{stem}-{sha256(authority.spki).hexdigest()[:8]}"


def _find_trusted(
    chain: Sequence[bytes], certificates: Sequence[DeviceCertificate], trusted: bytes, *, is_rules_5: bool
) -> DeviceCertificate:
    """Return the trusted CA among a chain's certificates. A chain ends in that CA, or in its root."""
    forms = [digests.canonical_certificate(certificate) for certificate in chain]
    wanted = digests.canonical_certificate(trusted)
    if forms[-1] == wanted:
        return certificates[-1]
    _check_ends_in_root(certificates)
    if not is_rules_5 and wanted in forms[1:]:
        return certificates[forms.index(wanted, 1)]
    if is_rules_5 or parse_device(trusted).is_self_issued:
        problem = f"{_ROOT}: must be the one that is trusted for {_ledger_name(certificates[-1])}"
    else:
        problem = f"chain: must have the CA that is trusted for {_ledger_name(parse_device(trusted))}"
    raise IdentityRejected(Code.CERTIFICATE_UNTRUSTED, problem)


def _parse_chain(chain: Sequence[bytes], *, is_rules_5: bool = False) -> list[DeviceCertificate]:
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
            certificates.insert(0, parse_device(chain[place], is_rules_5=is_rules_5))
    if is_rules_5 or not certificates[-1].is_authority:  # it may be in the wrong order
        _check_ends_in_root(certificates)
    return certificates


def _check_ends_in_root(certificates: Sequence[DeviceCertificate]) -> None:
    if not certificates[-1].is_self_issued:
        problem = "chain: must begin with the meter's certificate, and end with the self-signed root"
        raise IdentityRejected(Code.CERTIFICATE_LIMIT, problem)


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
