"""Revocation: registrars revoke and list certificates; each issuing authority signs its revocation list.

Source of the lists: RFC 5280, 5.
"""

from collections.abc import Collection
from datetime import datetime, timedelta
from typing import Any, Final

import msgspec
from cryptography import x509
from sqlalchemy import Connection, func, insert, select, update

from identity.certificates import Authority
from identity.digests import client_id
from identity.errors import Code, IdentityRejected
from identity.parsing import EPOCH, load_certificate
from identity.service import statements
from identity.service.announcements import Event, Publisher
from identity.service.batch import SUPERSEDED, announcement, known_meters, outbox_row
from identity.service.database import Database, audit, certificates, crls, outbox
from identity.service.enrolment import check_possession, require_id
from identity.service.errors import BadRequest, NotAllowed, NotFound, NotValid
from identity.service.nonces import Challenges, Nonce, use_nonce
from identity.service.register import Register
from identity.verify import verify_client
from identity.wire import identity_pb2 as wire

REGISTRAR: Final = "registrar"


class Registrar(msgspec.Struct, frozen=True):
    """A registrar of the organisation, and the SHA-256 of the certificate that proves it (hexadecimal)."""

    party_id: str
    certificate_id: str


class RevocationPermit(msgspec.Struct, frozen=True):
    """A revocation request that has been verified and may be carried out."""

    actor: Registrar
    nonce: Nonce
    certificate_id: bytes
    reason: int


class ListingPermit(msgspec.Struct, frozen=True):
    """A verified request for a page of certificates, starting at the log index `after_index`."""

    actor: Registrar
    after_index: int
    limit: int
    only_valid: bool


def judge_revocation(
    request: wire.RevokeRequest, challenges: Challenges, roots: Collection[bytes], *, now_s: int
) -> RevocationPermit:
    """Check a revocation. May raise `NonceRefused`, `NotAllowed`, `NotPossessed`, `BadRequest`."""
    require_id("certificate_id", request.certificate_id)
    if request.reason not in wire.Reason.values():
        raise BadRequest(
            field="reason", reason=f"{request.reason} is not a reason of RFC 5280 that the service takes"
        )
    nonce = challenges.check(request.operator.nonce, now_s=now_s)
    statement = statements.revocation(request.operator.nonce, request.certificate_id, request.reason)
    actor = verify_registrar(request.operator, statement, roots, now_s=now_s)
    return RevocationPermit(actor, nonce, request.certificate_id, request.reason)


def judge_listing(
    request: wire.ListRequest, challenges: Challenges, roots: Collection[bytes], *, now_s: int
) -> ListingPermit:
    """Check a listing; raise as `judge_revocation` does. Its nonce may be used again."""
    if request.after_index >= 1 << 63:
        raise BadRequest(field="after_index", reason="is beyond any log")
    challenges.check(request.operator.nonce, now_s=now_s)
    statement = statements.listing(
        request.operator.nonce, request.after_index, request.limit, only_valid=request.only_valid
    )
    actor = verify_registrar(request.operator, statement, roots, now_s=now_s)
    return ListingPermit(actor, request.after_index, request.limit, request.only_valid)


async def require_accepted(actor: Registrar, publisher: Publisher | None) -> None:
    """Raise `NotAllowed` if the ledger refuses the registrar's certificate, `LedgerSilent` without an answer.

    A registrar who has left may still hold a valid certificate. Without a ledger the service cannot tell.
    """
    if publisher is not None and not await publisher.accepts(actor.party_id, actor.certificate_id):
        raise NotAllowed(needed=f"a certificate that the ledger accepts for {actor.party_id}")


def revoke(database: Database, permit: RevocationPermit, *, now_s: int) -> None:
    """Revoke a certificate. May raise `NonceRefused`, `NotFound` or `NotValid`."""
    certificate_id, columns = permit.certificate_id, (certificates.c.lfdi, certificates.c.revoked_at_s)
    with database.writing() as connection:
        # READ
        row = connection.execute(
            select(*columns).where(certificates.c.certificate_id == certificate_id)
        ).one_or_none()
        # CHECK
        use_nonce(connection, permit.nonce)
        if row is None:
            raise NotFound(what=f"certificate {certificate_id.hex()}")
        if row.revoked_at_s is not None:
            raise NotValid(certificate_id=certificate_id.hex(), state="revoked or replaced already")
        # WRITE
        record_revocation(connection, permit, row.lfdi, now_s=now_s)


def record_revocation(connection: Connection, permit: RevocationPermit, lfdi: str, *, now_s: int) -> None:
    """Mark a meter's certificate as revoked, queue the announcement, and write the audit log."""
    certificate_id = permit.certificate_id
    ended = update(certificates).where(certificates.c.certificate_id == certificate_id)
    connection.execute(ended.values(revoked_at_s=now_s, reason=permit.reason))
    meter = known_meters(connection, [lfdi])[lfdi]
    revocation = announcement(Event.REVOKED, meter.facts, certificate_id)
    connection.execute(insert(outbox).values(outbox_row(revocation, now_s)))
    connection.execute(
        insert(audit).values(
            at_s=now_s,
            action=Event.REVOKED,
            subject=certificate_id.hex(),
            actor=permit.actor.party_id,
            detail=f"reason {permit.reason}",
        )
    )


def verify_registrar(
    operator: wire.Operator, statement: bytes, roots: Collection[bytes], *, now_s: int
) -> Registrar:
    """Return the caller; raise unless a registrar of the organisation has signed the statement."""
    root = operator.chain[-1] if operator.chain else b""
    if root not in roots:
        raise IdentityRejected(
            Code.CERTIFICATE_UNTRUSTED, "operator: the chain does not end in a root of this organisation"
        )
    member = verify_client(tuple(operator.chain), root, at_s=now_s)
    check_possession(member.public_key, operator.signature, statement, "operator.signature")
    if member.role != REGISTRAR:
        raise NotAllowed(needed=f"the role {REGISTRAR}")
    return Registrar(f"{member.organisation}.{member.name}", client_id(operator.chain[0]))


VALID_FOR_S: Final = 24 * 3_600
"""How long a revocation list is valid: the time from its `thisUpdate` to its `nextUpdate`."""

REFRESHED_AFTER_S: Final = 3_600
"""The age at which a revocation list is renewed. A replaced certificate may be missing from it this long."""

_REASONS: Final = {
    1: x509.ReasonFlags.key_compromise,
    3: x509.ReasonFlags.affiliation_changed,
    4: x509.ReasonFlags.superseded,
    5: x509.ReasonFlags.cessation_of_operation,
}


class CrlKeeper:
    """Provides revocation lists (CRLs), and signs a new one after a revocation or when one gets old."""

    def __init__(self, register: Register) -> None:
        self._register = register

    def newest(self, of: bytes, *, now_s: int) -> tuple[bytes, int]:
        """Return an issuing CA's current revocation list and its next update time. May raise `NotFound`."""
        with self._register.database.reading() as connection:
            found = _fresh(connection, of, now_s)
        if found is not None:
            return found
        authority = self._register.issuers.find(of)
        if authority is None:
            raise NotFound(what=f"issuing authority {of.hex()}")
        with self._register.database.writing() as connection:
            return _fresh(connection, of, now_s) or _publish(connection, authority, of, now_s)


def _fresh(connection: Connection, of: bytes, now_s: int) -> tuple[bytes, int] | None:
    """Return the newest stored revocation list, or None if it is too old or lacks a revocation."""
    newest = select(crls).where(crls.c.issuer_id == of).order_by(crls.c.number.desc()).limit(1)
    row = connection.execute(newest).one_or_none()
    if row is None or now_s - row.this_update_s >= REFRESHED_AFTER_S:
        return None
    known = row.revocations == _revocations(connection, of)
    return (row.der, row.next_update_s) if known else None


def _revocations(connection: Connection, of: bytes) -> int:
    """Count revoked certificates, without those that were only replaced."""
    taken = certificates.c.revoked_at_s.is_not(None), certificates.c.reason != SUPERSEDED
    counted = select(func.count()).where(certificates.c.issuer_id == of, *taken)
    return int(connection.execute(counted).scalar_one())


def _publish(connection: Connection, authority: Authority, of: bytes, now_s: int) -> tuple[bytes, int]:
    last = connection.execute(select(func.max(crls.c.number)).where(crls.c.issuer_id == of)).scalar_one()
    number = (last or 0) + 1
    next_update_s = now_s + VALID_FOR_S
    builder = _draft(authority, number, now_s, next_update_s)
    for row in connection.execute(_revoked(of, now_s)):
        builder = builder.add_revoked_certificate(_entry(row))
    der = authority.key.sign_crl(builder)
    connection.execute(
        insert(crls).values(
            issuer_id=of,
            number=number,
            der=der,
            this_update_s=now_s,
            next_update_s=next_update_s,
            revocations=_revocations(connection, of),
        )
    )
    return der, next_update_s


def _draft(
    authority: Authority, number: int, now_s: int, next_update_s: int
) -> x509.CertificateRevocationListBuilder:
    key = authority.public_key.native
    return (
        x509.CertificateRevocationListBuilder()
        .issuer_name(load_certificate(authority.certificate).subject)
        .last_update(_moment(now_s))
        .next_update(_moment(next_update_s))
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(key), False)
        .add_extension(x509.CRLNumber(number), False)
    )


def _revoked(of: bytes, now_s: int) -> Any:  # noqa: ANN401 - a SQLAlchemy statement
    """Select revoked certificates that have not expired."""
    columns = certificates.c.der, certificates.c.revoked_at_s, certificates.c.reason
    valid = certificates.c.revoked_at_s.is_not(None), certificates.c.not_after_s >= now_s
    return select(*columns).where(certificates.c.issuer_id == of, *valid).order_by(certificates.c.leaf_index)


def _entry(row: Any) -> x509.RevokedCertificate:  # noqa: ANN401 - a row of SQLAlchemy's
    builder = (
        x509.RevokedCertificateBuilder()
        .serial_number(load_certificate(row.der).serial_number)
        .revocation_date(_moment(row.revoked_at_s))
    )
    if row.reason in _REASONS:
        builder = builder.add_extension(x509.CRLReason(_REASONS[row.reason]), False)
    return builder.build()


def _moment(seconds: int) -> datetime:
    return EPOCH + timedelta(seconds=seconds)
