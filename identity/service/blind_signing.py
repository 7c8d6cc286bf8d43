"""Relay between meters that ask for blind signatures and the witnesses that give them.

The service cannot read the messages. Meter and witness check each other's rights on the ledger; the
service only checks that both are enrolled meters.
"""

from typing import Final

from sqlalchemy import ColumnElement, Connection, delete, func, insert, select, update

from identity.digests import LFDI_BYTES
from identity.existence import receipts
from identity.existence.receipts import MODULUS_BYTES
from identity.parsing import parse
from identity.service.batch import known_meters
from identity.service.database import Database
from identity.service.database import existence_questions as questions
from identity.service.enrolment import check_possession, require_length
from identity.service.errors import BadRequest, NotFound, TooOften
from identity.service.nonces import Challenges, use_nonce
from identity.service.statements import answering
from identity.wire import identity_pb2 as wire
from wattloom import DAY_S

KEPT_S: Final = 60 * 86_400
"""How long a letter is kept: longer than any epoch's time to ask and to publish."""

ASKED_IN_A_DAY: Final = 5_000
"""Most questions of one meter in 24 hours: a thousand trees for five witnesses."""

ASKED_AT_ONCE: Final = 100
MAX_TREE: Final = 999
_MAX_NUMBER: Final = 10**10


def request_blind_signature(
    database: Database, request: wire.RequestExistenceRequest, *, now_s: int, witness_key: bytes | None = None
) -> bytes:
    """Take a question, or find it again, and return its answer (empty until there is one).

    With a `witness_key` from the ledger, the witness may be another organisation's.

    Raises
    ------
    BadRequest : a field has not its length, or the question was asked with other words before
    NotFound : one of the two meters is not enrolled
    NotPossessed : it is not signed by the meter that it names
    TooOften : the meter has asked too many questions today
    """
    _check_form(request)
    with database.writing() as connection:
        # READ
        keys = _keys(connection, request.lfdi.hex(), *(() if witness_key else (request.witness.hex(),)))
        before = connection.execute(select(questions).where(*_meant(request))).one_or_none()
        today = questions.c.lfdi == request.lfdi.hex(), questions.c.asked_at_s > now_s - DAY_S
        asked = connection.execute(select(func.count()).where(*today)).scalar_one()
        # CHECK
        check_possession(keys[request.lfdi.hex()], request.signature, _statement(request), "signature")
        if before is not None:
            if before.blinded != request.blinded:
                raise BadRequest(field="blinded", reason="differs from the first request for this tree")
            return before.blind_signature or b""
        if asked >= ASKED_IN_A_DAY:
            raise TooOften(limit=f"{ASKED_IN_A_DAY} questions of one meter in a day", retry_after_s=3_600)
        # WRITE
        connection.execute(delete(questions).where(questions.c.asked_at_s < now_s - KEPT_S))
        connection.execute(
            insert(questions).values(
                epoch=request.epoch,
                lfdi=request.lfdi.hex(),
                witness=request.witness.hex(),
                tree=request.tree,
                blinded=request.blinded,
                signature=request.signature,
                asked_at_s=now_s,
            )
        )
        return b""


def submit_blind_signatures(
    database: Database,
    request: wire.SignExistenceRequest,
    challenges: Challenges,
    *,
    now_s: int,
    witness_key: bytes | None = None,
) -> list[wire.RequestExistenceRequest]:
    """Store a witness's answers, and return the requests that it has not answered, by epoch, oldest first.

    An empty answer means that the witness refuses. The request is not repeated, so it cannot hold up others;
    nor can one for an epoch whose witnesses are not drawn yet, which stays, because it comes last.

    Raises
    ------
    BadRequest : a field has not its length
    NonceRefused, NotFound, NotPossessed : it is not a call of this witness
    """
    require_length("lfdi", request.lfdi, LFDI_BYTES)
    witness = request.lfdi.hex()
    nonce = challenges.check(request.nonce, now_s=now_s)
    with database.writing() as connection:
        # CHECK
        key = witness_key or _keys(connection, witness)[witness]
        check_possession(key, request.signature, answering(request.nonce, request), "signature")
        for signed in request.signed:
            if signed.blind_signature:
                require_length("blind_signature", signed.blind_signature, MODULUS_BYTES)
            _check_numbers(signed.epoch, signed.tree)
        # WRITE
        use_nonce(connection, nonce)
        for signed in request.signed:
            meant = _meant(signed, witness=witness)
            connection.execute(update(questions).where(*meant).values(blind_signature=signed.blind_signature))
        waiting = select(questions).where(
            questions.c.witness == witness, questions.c.blind_signature.is_(None)
        )
        order = questions.c.epoch, questions.c.asked_at_s, questions.c.lfdi, questions.c.tree
        ordered = waiting.order_by(*order)
        found = connection.execute(ordered.limit(ASKED_AT_ONCE)).all()
    return [
        wire.RequestExistenceRequest(
            epoch=row.epoch,
            lfdi=bytes.fromhex(row.lfdi),
            witness=request.lfdi,
            tree=row.tree,
            blinded=row.blinded,
            signature=row.signature,
        )
        for row in found
    ]


def _statement(request: wire.RequestExistenceRequest) -> bytes:
    return receipts.question_statement(
        epoch=request.epoch,
        lfdi=request.lfdi.hex(),
        witness=request.witness.hex(),
        tree=request.tree,
        blinded=request.blinded,
    )


def _meant(
    named: wire.RequestExistenceRequest | wire.BlindSigned, *, witness: str | None = None
) -> tuple[ColumnElement[bool], ...]:
    if isinstance(named, wire.RequestExistenceRequest):
        witness = named.witness.hex()
    return (
        questions.c.epoch == named.epoch,
        questions.c.lfdi == named.lfdi.hex(),
        questions.c.tree == named.tree,
        questions.c.witness == witness,
    )


def _keys(connection: Connection, *lfdis: str) -> dict[str, bytes]:
    """Return the manufacturer keys of enrolled meters (SubjectPublicKeyInfo); raise `NotFound`."""
    known = known_meters(connection, lfdis)
    for lfdi in lfdis:
        if lfdi not in known:
            raise NotFound(what=f"enrolled meter {lfdi}")
    return {lfdi: parse(meter.facts.chain[0]).spki for lfdi, meter in known.items()}


def _check_form(request: wire.RequestExistenceRequest) -> None:
    require_length("lfdi", request.lfdi, LFDI_BYTES)
    require_length("witness", request.witness, LFDI_BYTES)
    require_length("blinded", request.blinded, MODULUS_BYTES)
    _check_numbers(request.epoch, request.tree)


def _check_numbers(epoch: int, tree: int) -> None:
    if not 1 <= epoch < _MAX_NUMBER:
        raise BadRequest(field="epoch", reason=f"must be between 1 and {_MAX_NUMBER - 1}")
    if tree > MAX_TREE:
        raise BadRequest(field="tree", reason=f"is above {MAX_TREE}")
