"""How meters sign each other's trees, through the identity service.

The ledger draws witnesses among the meters; a witness signs blindly for meters that requested trees. A
meter never queries the ledger for its own trees or receipts, which would reveal them: it follows the events
of all meters.
"""

import time
from collections.abc import Callable, Iterable, Sequence
from functools import cache, partial
from hashlib import sha256
from itertools import islice
from pathlib import Path
from typing import Final, TypeVar

from chaincode.api import NotFound
from chaincode.existence.errors import SignersChosen
from chaincode.existence.records import (
    Epoch,
    EpochRef,
    MeterRef,
    Received,
    Tally,
    TreeRequestRef,
    TreeRequestView,
    VouchedTree,
    Witness,
)
from identity.client import IdentityClient
from identity.client import Refused as RefusedByService
from identity.credentials import MeterIdentity
from identity.errors import IdentityRejected
from identity.existence.witness_keys import WitnessKey
from identity.service.statements import QUESTIONS_IN_A_CALL, answering
from identity.signatures import VerifyingKey
from identity.wire import identity_pb2 as wire
from market.smart_meter.errors import NotVouched
from market.smart_meter.meter import BlindQuestion, Meter
from network.client import Client, Event, Refused, whole
from wattloom.formats import SqliteFormat

R = TypeVar("R")

Outcome = bytes | NotVouched | IdentityRejected
"""A witness's blind signature, or why it gives none."""

SignAll = Callable[[Sequence[BlindQuestion]], list[Outcome]]

CONTRACT = "existence"
PUBLISHED, RECEIVED = "tree_published", "received"


def newest_epoch(client: Client) -> Epoch:
    """Return the epoch that was opened last; raise `Refused` if there is none."""
    return client.evaluate("existence:newest_epoch", None, whole(Epoch))


def read_epoch(client: Client, number: int) -> Epoch:
    """Return an epoch; raise `Refused` if there is none."""
    return client.evaluate("existence:read_epoch", EpochRef(number=number), whole(Epoch))


def read_requested_trees(client: Client, number: int, lfdi: str) -> TreeRequestView:
    """Return a meter's request for key trees in an epoch; raise `Refused` if it has made none."""
    return client.evaluate(
        "existence:read_tree_request", TreeRequestRef(epoch=number, lfdi=lfdi), TreeRequestView
    )


def has_requested_trees(client: Client, number: int, lfdi: str) -> bool:
    """Tell whether the ledger has a meter's request for key trees in an epoch."""
    return _found_or_none(lambda: read_requested_trees(client, number, lfdi)) is not None


def waiting_key(client: Client, lfdi: str) -> bytes | None:
    """Return the key with which a meter has enlisted as a witness; None if there is none or it was drawn."""
    witness = _found_or_none(lambda: client.evaluate("existence:read_witness", MeterRef(lfdi=lfdi), Witness))
    newest = _found_or_none(lambda: newest_epoch(client))
    served = {drawn.blind_key for drawn in newest.witnesses} if newest else set()
    return witness.blind_key if witness and witness.blind_key not in served else None


def published_roots(client: Client, of: Epoch) -> list[str]:
    """Return the roots of all trees of an epoch that the ledger has taken so far.

    After a move to a network, the earlier ledger's roots are missing, and `drawn_height` may be its height.
    """
    tally = client.evaluate("existence:read_tally", EpochRef(number=of.number), whole(Tally))
    if not tally.published:
        return []
    newest = client.describe().height
    first = of.drawn_height if of.drawn_height <= newest else 1
    events = client.events(first, to_height=newest, contract=CONTRACT, name=PUBLISHED)
    trees = (event.read(whole(VouchedTree)) for event in events)
    try:
        ours = (tree.root for tree in trees if tree.epoch == of.number)
        return list(islice(ours, tally.published))
    finally:
        events.close()  # type: ignore[attr-defined] # it is a generator


def follow_ledger(meter: Meter, events: Iterable[Event]) -> int:
    """Pass the ledger's events to a meter until they end; return how many trees it discarded."""
    discarded = 0
    for event in events:
        if event.name == PUBLISHED:
            meter.mark_published(event.read(VouchedTree).root)
        if event.name == RECEIVED:
            discarded += meter.heed([event.read(Received)])
    return discarded


def _found_or_none(read: Callable[[], R]) -> R | None:
    try:
        return read()
    except Refused as refusal:
        if refusal.code == NotFound.code:
            return None
        raise


def ask_witnesses(
    meter: Meter, questions: Iterable[BlindQuestion], service: IdentityClient
) -> tuple[int, list[str]]:
    """Request the witnesses' blind signatures, and store those ready; return the count missing, and refusals.

    The service refuses a question about another tree than before: the meter was restored since it asked.
    """
    awaited = 0
    refused = []
    unasked = iter(questions)
    while batch := list(islice(unasked, QUESTIONS_IN_A_CALL)):
        if (answers := _ask_together(batch, service)) is not None:
            awaited += len(batch) - meter.take_answers(zip(batch, answers, strict=True))
            continue
        for question in batch:
            try:
                answer = service.call(service.stub.RequestExistence, _to_wire(question)).blind_signature
                awaited += 1 - meter.take_answers([(question, answer)])
            except RefusedByService as refusal:
                refused.append(f"tree {question.tree}, witness {question.witness}: {refusal}")
    return awaited, refused


def _ask_together(batch: Sequence[BlindQuestion], service: IdentityClient) -> Sequence[bytes] | None:
    """Send all questions in one request; return the answers, or None if the service refuses."""
    request = wire.AskWitnessesRequest(questions=map(_to_wire, batch))
    try:
        answers = service.call(service.stub.AskWitnesses, request).blind_signatures
    except RefusedByService:
        return None
    return answers if len(answers) == len(batch) else None


def report_silence(meter: Meter, epoch: Epoch, asked: TreeRequestView, client: Client) -> None:
    """Tell the ledger which witnesses have not answered, while it can still choose others."""
    report = meter.report_silence(epoch)
    news = report.silent != (asked.silent or [])
    if news and not epoch.signers and len(report.silent) < len(epoch.witnesses):
        try:
            client.submit("existence:report_silence", report)
        except Refused as refusal:
            if refusal.code != SignersChosen.code:
                raise


def answer_questions(
    identity: MeterIdentity, sign: SignAll, service: IdentityClient
) -> tuple[int, list[str]]:
    """Blind-sign all requests that wait for this witness; return how many it signed, and its refusals."""
    signed, refused = 0, []
    asked = _fetch(identity, [], service)
    while asked:
        answers: list[wire.BlindSigned] = []
        for request, outcome in zip(asked, sign(list(map(_from_wire, asked))), strict=True):
            if isinstance(outcome, bytes):
                answers.append(_to_answer(request, outcome))
                signed += 1
            else:
                refused.append(str(outcome))
                if isinstance(outcome, IdentityRejected) or outcome.final:
                    answers.append(_to_answer(request, b""))
        asked = _fetch(identity, answers, service) if answers else []
    return signed, refused


def _to_answer(request: wire.RequestExistenceRequest, blind_signature: bytes) -> wire.BlindSigned:
    return wire.BlindSigned(
        epoch=request.epoch, lfdi=request.lfdi, tree=request.tree, blind_signature=blind_signature
    )


def _fetch(
    identity: MeterIdentity, signed: list[wire.BlindSigned], service: IdentityClient
) -> list[wire.RequestExistenceRequest]:
    nonce = service.call(service.stub.Challenge, wire.ChallengeRequest()).nonce
    request = wire.SignExistenceRequest(nonce=nonce, lfdi=bytes.fromhex(identity.lfdi), signed=signed)
    request.signature = identity.sign(answering(nonce, request))
    return list(service.call(service.stub.SignExistence, request).asked)


def _to_wire(question: BlindQuestion) -> wire.RequestExistenceRequest:
    return wire.RequestExistenceRequest(
        epoch=question.epoch,
        lfdi=bytes.fromhex(question.lfdi),
        witness=bytes.fromhex(question.witness),
        tree=question.tree,
        blinded=question.blinded,
        signature=question.signature,
    )


def _from_wire(request: wire.RequestExistenceRequest) -> BlindQuestion:
    return BlindQuestion(
        request.epoch,
        request.lfdi.hex(),
        request.witness.hex(),
        request.tree,
        request.blinded,
        request.signature,
    )


STATE_FILE: Final = "witness.db"
WITNESS_FORMAT: Final = SqliteFormat("""
CREATE TABLE signed (
  epoch INTEGER NOT NULL, lfdi TEXT NOT NULL, tree INTEGER NOT NULL, blinded BLOB NOT NULL,
  PRIMARY KEY (epoch, lfdi, tree));
""")


class WitnessMeter:
    """A meter's role as a witness: its witness keys, and what it has signed.

    A key that was drawn serves its one epoch, and the ledger takes it off the roll before the next.
    """

    def __init__(self, folder: Path, lfdi: str, *, password: str | None = None) -> None:
        self._folder = folder
        self._lfdi = lfdi
        self._password = password
        self._load_key = cache(partial(WitnessKey.load, password=password))  # checking one takes 50 ms
        path = folder / STATE_FILE
        path.touch(mode=0o600, exist_ok=True)
        self._db = WITNESS_FORMAT.open(path)
        self._db.execute("PRAGMA synchronous = FULL")

    def close(self) -> None:
        """Close the witness's database."""
        self._db.close()

    def new_key(self) -> WitnessKey:
        """Make a key, to be enlisted with; it is on the disk when this returns."""
        key = WitnessKey.generate()
        key.save(self._path(key.blind_key), password=self._password)
        return key

    def enlist(self, meter: Meter, client: Client) -> bool:
        """Enlist as a witness with a new key, unless a key still waits to be drawn; tell whether it did."""
        waiting = waiting_key(client, self._lfdi)
        if waiting is not None and self._path(waiting).exists():
            return False
        client.submit("existence:enlist", meter.enlist(self.new_key().blind_key, version=_now_ms()))
        return True

    def answering(self, client: Client) -> SignAll:
        """Return a function that reads the questions' meters and epochs from the ledger, and answers them."""
        drawn: dict[int, Epoch] = {}  # their witnesses do not change

        def look_up(question: BlindQuestion) -> tuple[TreeRequestView, Epoch] | NotVouched:
            try:
                epoch = drawn.get(question.epoch) or read_epoch(client, question.epoch)
                asked = read_requested_trees(client, question.epoch, question.lfdi)
            except Refused as refusal:
                return NotVouched(f"meter {question.lfdi}, epoch {question.epoch}: {refusal}")
            if epoch.drawn:
                drawn[epoch.number] = epoch
            return asked, epoch

        def answer_all(questions: Sequence[BlindQuestion]) -> list[Outcome]:
            records = [look_up(each) for each in questions]  # first, so that no lock waits for the ledger
            outcomes: list[Outcome] = []
            with self._db:  # one commit, before any signature leaves this function
                self._db.execute("BEGIN IMMEDIATE")
                for question, found in zip(questions, records, strict=True):
                    try:
                        outcomes.append(
                            found if isinstance(found, NotVouched) else self.answer(question, *found)
                        )
                    except (NotVouched, IdentityRejected) as error:
                        outcomes.append(error)
            return outcomes

        return answer_all

    def drawn_at(self, epoch: Epoch) -> int | None:
        """Return this meter's position among an epoch's witnesses, or None."""
        positions = [place for place, drawn in enumerate(epoch.witnesses) if drawn.lfdi == self._lfdi]
        return positions[0] if positions else None

    def answer(self, question: BlindQuestion, asked: TreeRequestView, epoch: Epoch) -> bytes:
        """Check another meter's request against the ledger's records, and blind-sign its key tree.

        Parameters
        ----------
        asked : the ledger's record of the asking meter's request
        epoch : as the ledger has it

        Raises
        ------
        NotVouched : this meter was not drawn, or the tree was not requested
        IdentityRejected : the question is not signed by the meter that it names, or cannot be signed
        KeyFileError : the key that was drawn is not in the folder
        """
        # (1) we were drawn for this epoch, and this epoch alone
        if not epoch.drawn:
            raise NotVouched(f"epoch {epoch.number}: its witnesses are not drawn yet", final=False)
        position = self.drawn_at(epoch)
        if position is None or question.witness != self._lfdi or question.epoch != epoch.number:
            raise NotVouched(f"epoch {epoch.number}: this meter is not among its witnesses")
        # (2) by a meter that has asked on the ledger, for a tree within the number that it asked for
        if (asked.epoch, asked.lfdi) != (question.epoch, question.lfdi):
            raise NotVouched(f"meter {question.lfdi} has not asked for trees of epoch {question.epoch}")
        if not 0 <= question.tree < asked.trees:
            raise NotVouched(
                f"meter {question.lfdi} asked for {asked.trees} trees, not for number {question.tree}"
            )
        # (3) which has signed just this question
        VerifyingKey(asked.public_key).verify(question.signature, question.statement)
        # (4) once for each tree; the same question has the same answer
        self._remember(question)
        drawn = epoch.witnesses[position].blind_key
        return self._load_key(self._path(drawn)).blind_sign(question.blinded)

    def _remember(self, question: BlindQuestion) -> None:
        row = (question.epoch, question.lfdi, question.tree)
        self._db.execute("INSERT OR IGNORE INTO signed VALUES (?, ?, ?, ?)", (*row, question.blinded))
        query = "SELECT blinded FROM signed WHERE epoch = ? AND lfdi = ? AND tree = ?"
        if self._db.execute(query, row).fetchone()[0] != question.blinded:
            raise NotVouched(f"meter {question.lfdi} has had another tree {question.tree} signed")

    def _path(self, blind_key: bytes) -> Path:
        return self._folder / f"witness-{sha256(blind_key).hexdigest()[:16]}.key"


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
