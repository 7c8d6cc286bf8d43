"""Barring: a registrar stops a stolen meter from enrolling again with its manufacturer's key."""

from collections.abc import Collection

import msgspec
from sqlalchemy import Connection, delete, insert, select

from identity.digests import LFDI_BYTES, high_s_lfdi
from identity.service import statements
from identity.service.batch import barred_among, known_meters
from identity.service.database import Database, audit, barred_meters, certificates, meters
from identity.service.enrolment import require_length
from identity.service.errors import NotFound
from identity.service.nonces import Challenges, Nonce, use_nonce
from identity.service.revocation import Registrar, RevocationPermit, record_revocation, verify_registrar
from identity.wire import identity_pb2 as wire


class BarPermit(msgspec.Struct, frozen=True):
    """A verified request to bar a meter, or to lift its bar."""

    actor: Registrar
    nonce: Nonce
    lfdi: str
    lift: bool


def check_bar(
    request: wire.BarRequest, challenges: Challenges, roots: Collection[bytes], *, now_s: int
) -> BarPermit:
    """Verify a request. May raise `NonceRefused`, `NotAllowed`, `NotPossessed` or `BadRequest`."""
    require_length("lfdi", request.lfdi, LFDI_BYTES)
    nonce = challenges.check(request.operator.nonce, now_s=now_s)
    statement = statements.barring(request.operator.nonce, request.lfdi, lift=request.lift)
    actor = verify_registrar(request.operator, statement, roots, now_s=now_s)
    return BarPermit(actor, nonce, request.lfdi.hex(), request.lift)


def apply_bar(database: Database, permit: BarPermit, *, now_s: int) -> wire.BarResponse:
    """Bar a meter and revoke its certificate, or lift the bar. May raise `NonceRefused` or `NotFound`."""
    unrevoked = select(certificates.c.certificate_id).where(certificates.c.revoked_at_s.is_(None))
    with database.writing() as connection:
        # READ
        enrolled_as = _find_enrolled(connection, permit.lfdi)
        lfdi = enrolled_as or permit.lfdi
        is_barred = lfdi in barred_among(connection, [lfdi])
        certificate_id = connection.scalar(unrevoked.where(certificates.c.lfdi == lfdi))
        # CHECK
        use_nonce(connection, permit.nonce)
        if permit.lift and not is_barred:
            raise NotFound(what=f"barred meter {lfdi}")
        # WRITE
        if permit.lift:
            connection.execute(delete(barred_meters).where(barred_meters.c.lfdi == lfdi))
        elif not is_barred:
            connection.execute(insert(barred_meters).values(lfdi=lfdi, barred_at_s=now_s))
        if certificate_id is not None:
            revocation = RevocationPermit(
                permit.actor, permit.nonce, certificate_id, wire.REASON_KEY_COMPROMISE
            )
            record_revocation(connection, revocation, lfdi, now_s=now_s)
        action = "bar lifted" if permit.lift else "barred"
        connection.execute(
            insert(audit).values(
                at_s=now_s, action=action, subject=lfdi, actor=permit.actor.party_id, detail=""
            )
        )
    return wire.BarResponse(has_enrolled=bool(enrolled_as), revoked_certificate_id=certificate_id or b"")


def _find_enrolled(connection: Connection, lfdi: str) -> str | None:
    """Return the ID of the enrolled meter that has this LFDI, either as its ID or on its label."""
    if known_meters(connection, [lfdi]):
        return lfdi
    for meter in connection.execute(select(meters.c.lfdi, meters.c.chain)).all():
        chain = msgspec.msgpack.decode(meter.chain, type=tuple[bytes, ...])
        if high_s_lfdi(chain[0]) == lfdi:
            return str(meter.lfdi)
    return None
