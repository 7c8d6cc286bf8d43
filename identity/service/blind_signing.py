"""Relay between meters that ask for blind signatures and the witnesses that give them.

The service cannot read the messages. Meter and witness check each other's rights on the ledger; the
service only checks that both are enrolled meters.
"""

from collections.abc import Collection, Sequence
from typing import Final

from sqlalchemy import Connection, bindparam, delete, func, insert, select, update

from identity.device_certificates import parse_device
from identity.digests import LFDI_BYTES
from identity.existence import receipts
from identity.existence.receipts import MODULUS_BYTES
from identity.service.batch import known_meters
from identity.service.database import Database
from identity.service.database import existence_questions as questions
from identity.service.enrolment import check_possession, require_length
from identity.service.errors import BadRequest, NotFound, TooOften
from identity.service.nonces import Challenges, use_nonce
from identity.service.statements import QUESTIONS_IN_A_CALL, answering
from identity.wire import identity_pb2 as wire
from wattloom import DAY_S

KEPT_S: Final = 60 * 86_400
"""How long a request for a blind signature is kept, s. This outlasts any epoch's deadlines."""

ASKED_IN_A_DAY: Final = 5_000
"""Maximum signature requests per meter in 24 hours: enough for 1,000 trees and five witnesses."""

ASKED_AT_ONCE: Final = 100
MAX_TREE: Final = 999
_MAX_NUMBER: Final = 10**10

_OF_METER: Final = questions.c.lfdi == bindparam("meter")
_IN_EPOCH: Final = questions.c.epoch == bindparam("in_epoch")
_ASKED_BEFORE: Final = select(questions).where(
    _OF_METER, _IN_EPOCH, questions.c.tree.in_(bindparam("trees", expanding=True))
)
_COUNT_SINCE: Final = select(func.count()).where(_OF_METER, questions.c.asked_at_s > bindparam("since_s"))
_DELETE_OLD: Final = delete(questions).where(questions.c.asked_at_s < bindparam("before_s"))
_STORE_ANSWER: Final = (
    update(questions)
    .where(
        _OF_METER, _IN_EPOCH, questions.c.tree == bindparam("of_tree"), questions.c.witness == bindparam("by")
    )
    .values(blind_signature=bindparam("answer"))
)


def check_questions(asked: Sequence[wire.RequestExistenceRequest]) -> None:
    """Raise `BadRequest` unless these are different, well-formed questions of one meter and epoch."""
    if not 1 <= len(asked) <= QUESTIONS_IN_A_CALL:
        raise BadRequest(field="questions", reason=f"must be between 1 and {QUESTIONS_IN_A_CALL}")
    for request in asked:
        require_length("lfdi", request.lfdi, LFDI_BYTES)
        require_length("witness", request.witness, LFDI_BYTES)
        require_length("blinded", request.blinded, MODULUS_BYTES)
        _check_numbers(request.epoch, request.tree)
    if len({(each.lfdi, each.epoch) for each in asked}) > 1:
        raise BadRequest(field="questions", reason="must be of one meter and one epoch")
    if len({(each.tree, each.witness) for each in asked}) < len(asked):
        raise BadRequest(field="questions", reason="must not ask a witness twice about one tree")


def request_blind_signatures(
    database: Database,
    asked: Sequence[wire.RequestExistenceRequest],
    *,
    now_s: int,
    on_ledger: Collection[bytes] = (),
) -> list[bytes]:
    """Store new requests for blind signatures atomically; return each answer, empty while pending.

    The questions have passed `check_questions`. A witness that is `on_ledger` may be another organisation's.

    Raises
    ------
    BadRequest : a question was asked with other words before
    NotFound : the meter or a witness is not enrolled
    NotPossessed : a question is not signed by the meter that it names
    TooOften : the meter has asked too many questions today
    """
    lfdi = asked[0].lfdi.hex()
    epoch = asked[0].epoch
    with database.writing() as connection:
        # READ
        key = _key_of(
            connection, lfdi, [each.witness.hex() for each in asked if each.witness not in on_ledger]
        )
        trees = sorted({each.tree for each in asked})
        rows = connection.execute(_ASKED_BEFORE, {"meter": lfdi, "in_epoch": epoch, "trees": trees})
        stored = {(row.tree, row.witness): row for row in rows}
        earlier = [stored.get((each.tree, each.witness.hex())) for each in asked]
        # CHECK
        for each, before in zip(asked, earlier, strict=True):
            check_possession(key, each.signature, _statement(each), "signature")
            if before is not None and before.blinded != each.blinded:
                raise BadRequest(field="blinded", reason="differs from the first request for this tree")
        # WRITE
        if new := [each for each, before in zip(asked, earlier, strict=True) if before is None]:
            _store_questions(connection, new, now_s=now_s)
    return [b"" if before is None else before.blind_signature or b"" for before in earlier]


def _store_questions(
    connection: Connection, new: Sequence[wire.RequestExistenceRequest], *, now_s: int
) -> None:
    lfdi = new[0].lfdi.hex()
    today = connection.execute(_COUNT_SINCE, {"meter": lfdi, "since_s": now_s - DAY_S}).scalar_one()
    if today + len(new) > ASKED_IN_A_DAY:
        raise TooOften(limit=f"{ASKED_IN_A_DAY} questions of one meter in a day", retry_after_s=3_600)
    connection.execute(_DELETE_OLD, {"before_s": now_s - KEPT_S})
    rows = [
        {
            "epoch": each.epoch,
            "lfdi": lfdi,
            "witness": each.witness.hex(),
            "tree": each.tree,
            "blinded": each.blinded,
            "signature": each.signature,
            "asked_at_s": now_s,
        }
        for each in new
    ]
    connection.execute(insert(questions), rows)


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
        key = witness_key or _key_of(connection, witness)
        check_possession(key, request.signature, answering(request.nonce, request), "signature")
        for signed in request.signed:
            if signed.blind_signature:
                require_length("blind_signature", signed.blind_signature, MODULUS_BYTES)
            _check_numbers(signed.epoch, signed.tree)
        # WRITE
        use_nonce(connection, nonce)
        if request.signed:
            connection.execute(_STORE_ANSWER, [_answer_row(signed, witness) for signed in request.signed])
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


def _answer_row(signed: wire.BlindSigned, witness: str) -> dict[str, object]:
    return {
        "meter": signed.lfdi.hex(),
        "in_epoch": signed.epoch,
        "of_tree": signed.tree,
        "by": witness,
        "answer": signed.blind_signature,
    }


def _key_of(connection: Connection, lfdi: str, others: Sequence[str] = ()) -> bytes:
    """Return a meter's manufacturer key (DER); raise `NotFound` unless it and the others are enrolled."""
    known = known_meters(connection, {lfdi, *others})
    for meter_id in (lfdi, *others):
        if meter_id not in known:
            raise NotFound(what=f"enrolled meter {meter_id}")
    return parse_device(known[lfdi].facts.chain[0]).spki


def _check_numbers(epoch: int, tree: int) -> None:
    if not 1 <= epoch < _MAX_NUMBER:
        raise BadRequest(field="epoch", reason=f"must be between 1 and {_MAX_NUMBER - 1}")
    if tree > MAX_TREE:
        raise BadRequest(field="tree", reason=f"is above {MAX_TREE}")
