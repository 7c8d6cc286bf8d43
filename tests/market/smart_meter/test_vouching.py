"""A witness works its letters off in batches; what it does not sign keeps nobody waiting."""

import sqlite3
from contextlib import closing
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from chaincode.existence.records import Drawn, MeterRef, TreeRequestRef, TreeRequestView
from identity.client import Refused
from identity.errors import Code, IdentityRejected, KeyFileError
from identity.existence.receipts import modulus
from identity.wire import identity_pb2 as wire
from market.smart_meter import vouching
from market.smart_meter.errors import NotVouched
from market.smart_meter.meter import Meter
from market.smart_meter.vouching import WitnessMeter
from network.client import NotAnswered
from tests.chaincode.existence import world
from tests.chaincode.existence.world import RELAYER, World
from tests.market.smart_meter.fleet import InMemory, prepared

WITNESS = world.meter(1)


class LetterBox:
    """The identity service's part of it, in memory: at most two letters at a time."""

    def __init__(self, trees):
        self.waiting = {tree: _letter(tree) for tree in trees}
        self.answers = {}
        self.stub = SimpleNamespace(Challenge=self._challenge, SignExistence=self._sign)

    def call(self, method, request):
        return method(request)

    def _challenge(self, _):
        return wire.ChallengeResponse(nonce=bytes(64))

    def _sign(self, request):
        for signed in request.signed:
            self.answers[signed.tree] = signed.blind_signature
            del self.waiting[signed.tree]
        return wire.SignExistenceResponse(asked=list(self.waiting.values())[:2])


def _letter(tree):
    names = {"lfdi": bytes(20), "witness": bytes.fromhex(WITNESS.lfdi)}
    return wire.RequestExistenceRequest(
        epoch=1, tree=tree, blinded=b"\x01" * 256, signature=bytes(64), **names
    )


def sign(questions):
    refusals = {1: NotVouched("not asked"), 2: IdentityRejected(Code.SIGNATURE_INVALID, "forged")}
    return [refusals.get(each.tree, bytes([each.tree]) * 256) for each in questions]


def test_letters_are_answered_until_none_is_left():
    box = LetterBox([3, 1, 2, 4, 5])
    assert vouching.answer_questions(WITNESS, sign, box) == (3, ["not asked", "forged"])
    assert box.answers == {1: b"", 2: b"", **{tree: bytes([tree]) * 256 for tree in (3, 4, 5)}}
    assert box.waiting == {}


def test_what_may_be_signed_later_stays(monkeypatch):
    def early(questions):
        return [NotVouched("not drawn yet", final=False) for _ in questions]

    box = LetterBox([1, 2])
    assert vouching.answer_questions(WITNESS, early, box) == (0, ["not drawn yet"] * 2)
    assert set(box.waiting) == {1, 2}


ALONE = replace(world.RULES, witnesses=1, needed=1)


@pytest.fixture
def ledger():
    return World(witnesses=0, rules=ALONE)


@pytest.fixture
def witness(tmp_path, ledger):
    """Meter 1, which is on the roll alone and so is drawn."""
    folder = prepared(tmp_path / "witness", 1)
    witness = WitnessMeter(folder, world.meter(1).lfdi)
    with Meter(folder) as meter:
        ledger.submit(RELAYER, "existence:enlist", meter.enlist(witness.new_key().blind_key, version=1))
    yield witness
    witness.close()


@pytest.fixture
def meter(folder):
    with Meter(folder) as meter:
        yield meter


@pytest.fixture
def epoch(ledger, witness, meter):
    opened = ledger.open()
    ledger.submit(RELAYER, "existence:request_trees", meter.ask(1, 2))
    ledger.advance_to(opened.requests_until_s + 1)
    return ledger.epoch()


@pytest.fixture
def asked(ledger, epoch, meter):
    return ledger.evaluate(
        RELAYER, "existence:read_tree_request", TreeRequestRef(epoch=1, lfdi=meter.lfdi), TreeRequestView
    )


@pytest.fixture
def question(meter, epoch):
    return next(iter(meter.questions(epoch, 2)))


def signed_again(question, number=0, **changes):
    """Return the question with other words, signed by a meter."""
    changed = question._replace(**changes)
    return changed._replace(signature=world.meter(number).sign(changed.statement))


def test_what_a_witness_signs_becomes_a_signature_over_the_tree(
    ledger, witness, meter, epoch, asked, question
):
    for each in meter.questions(epoch, 2):
        meter.take_answer(each, witness.answer(each, asked, epoch))
    assert list(meter.questions(epoch, 2)) == []
    ledger.advance_to(epoch.answers_until_s + 1)
    assert len(meter.signed_trees(ledger.epoch())) == 2


def service_of(answer, *, accepts_batch=True):
    """Return a stand-in for the identity service, and the names of the methods that were called."""
    called = []

    def call(method, request):
        called.append(method)
        if method == "RequestExistence":
            return wire.RequestExistenceResponse(blind_signature=answer(vouching._from_wire(request)))
        if not accepts_batch:
            raise Refused("BAD_REQUEST", "one of the questions is refused")
        answers = [answer(vouching._from_wire(each)) for each in request.questions]
        return wire.AskWitnessesResponse(blind_signatures=answers)

    stub = SimpleNamespace(RequestExistence="RequestExistence", AskWitnesses="AskWitnesses")
    return SimpleNamespace(stub=stub, call=call), called


@pytest.mark.parametrize("accepts_batch", [True, False])
@pytest.mark.parametrize("wrong", [b"", bytes(256), b"\xff" * 256], ids=["empty", "zero", "large"])
def test_a_wrong_answer_is_no_answer_and_the_others_are_kept(
    witness, meter, epoch, asked, wrong, accepts_batch
):
    service, called = service_of(
        lambda each: witness.answer(each, asked, epoch) if each.tree else wrong, accepts_batch=accepts_batch
    )
    assert vouching.ask_witnesses(meter, meter.questions(epoch, 2), service) == (1, [])
    assert [each.tree for each in meter.questions(epoch, 2)] == [0]
    assert called == ["AskWitnesses"] + ([] if accepts_batch else ["RequestExistence"] * 2)


def test_many_questions_are_asked_in_several_calls(meter, epoch):
    service, called = service_of(lambda _: b"")
    assert vouching.ask_witnesses(meter, meter.questions(epoch, 41), service) == (41, [])
    assert called == ["AskWitnesses"] * 3


def test_a_question_that_the_service_refuses_does_not_keep_the_others_from_being_asked(meter, epoch):
    """A meter that was restored since it asked has other trees than the service has seen."""

    def answer(question):
        if question.tree == 0:
            raise Refused("BAD_REQUEST", "blinded differs from the first request for this tree")
        return b""

    awaited, refused = vouching.ask_witnesses(meter, meter.questions(epoch, 2), service_of(answer)[0])
    assert awaited == 1
    assert refused == [
        f"tree 0, witness {WITNESS.lfdi}: blinded differs from the first request for this tree"
    ]


def test_a_batch_is_on_disk_when_it_is_answered_and_signs_no_tree_twice(tmp_path, ledger, witness, question):
    other = signed_again(question, blinded=b"\x01" * 256)
    stranger = signed_again(question, number=2, lfdi=world.meter(2).lfdi)
    outcomes = witness.answering(InMemory(ledger))([question, other, stranger, signed_again(other, tree=1)])
    assert [type(each) for each in outcomes] == [bytes, NotVouched, NotVouched, bytes]
    with closing(sqlite3.connect(tmp_path / "witness" / vouching.STATE_FILE)) as db:
        stored = db.execute("SELECT tree, blinded FROM signed ORDER BY tree").fetchall()
    assert stored == [(0, question.blinded), (1, other.blinded)]


def test_the_same_question_has_the_same_answer(witness, epoch, asked, question):
    assert witness.answer(question, asked, epoch) == witness.answer(question, asked, epoch)


def test_a_second_tree_in_the_place_of_the_first_is_not_signed(tmp_path, witness, epoch, asked, question):
    witness.answer(question, asked, epoch)
    other = signed_again(question, blinded=b"\x01" * 256)
    with pytest.raises(NotVouched, match="another tree 0"):
        witness.answer(other, asked, epoch)
    witness.close()
    again = WitnessMeter(tmp_path / "witness", world.meter(1).lfdi)
    with pytest.raises(NotVouched, match="another tree 0"):
        again.answer(other, asked, epoch)
    again.close()


def test_no_more_trees_are_signed_than_were_asked_for(witness, epoch, asked, question):
    with pytest.raises(NotVouched, match="asked for 2 trees, not for number 2"):
        witness.answer(signed_again(question, tree=2), asked, epoch)


def test_a_meter_that_has_not_asked_is_not_vouched_for(witness, epoch, asked, question):
    stranger = signed_again(question, number=2, lfdi=world.meter(2).lfdi)
    with pytest.raises(NotVouched, match="has not asked"):
        witness.answer(stranger, asked, epoch)


def test_a_question_before_the_draw_may_be_asked_again(witness, epoch, asked, question):
    early = replace(epoch, drawn_height=0, witnesses=[])
    with pytest.raises(NotVouched, match="not drawn yet") as refused:
        witness.answer(question, asked, early)
    assert not refused.value.final
    witness.answer(question, asked, epoch)


def test_a_question_that_its_meter_has_not_signed_is_refused(witness, epoch, asked, question):
    for forged in (question._replace(tree=1), signed_again(question, number=2)):
        with pytest.raises(IdentityRejected):
            witness.answer(forged, asked, epoch)


def test_who_was_not_drawn_does_not_sign(witness, epoch, asked, question):
    for other in (
        signed_again(question, witness=world.meter(3).lfdi),
        signed_again(question, epoch=2),
    ):
        with pytest.raises(NotVouched, match="not among its witnesses"):
            witness.answer(other, asked, epoch)
    stranger = Drawn(lfdi=world.meter(3).lfdi, organisation="north", blind_key=b"\xff" * 256)
    elsewhere = replace(epoch, witnesses=[stranger])
    with pytest.raises(NotVouched, match="not among its witnesses"):
        witness.answer(question, asked, elsewhere)


def test_a_witness_that_has_lost_its_key_says_so(tmp_path, witness, epoch, asked, question):
    for path in (tmp_path / "witness").glob("witness-*.key"):
        path.unlink()
    with pytest.raises(KeyFileError):
        witness.answer(question, asked, epoch)


def test_the_key_that_was_drawn_signs_and_not_a_newer_one(witness, meter, epoch, asked, question):
    witness.new_key()
    answer = witness.answer(question, asked, epoch)
    n = modulus(epoch.witnesses[0].blind_key)
    assert pow(int.from_bytes(answer, "big"), 65_537, n) == int.from_bytes(question.blinded, "big")


class TestOnTheRoll:
    @pytest.fixture
    def client(self, ledger):
        return InMemory(ledger)

    @pytest.fixture
    def own(self, tmp_path, witness):
        with Meter(tmp_path / "witness") as own:
            yield own

    def test_a_key_that_waits_to_be_drawn_stays(self, witness, own, client):
        assert not witness.enlist(own, client)
        assert client.calls == []

    def test_a_key_that_was_drawn_is_followed_by_another(self, witness, own, client, epoch):
        """Under the same key a signature of one epoch would do in the next: nobody sees what it is."""
        assert witness.enlist(own, client)
        ((_, request),) = client.calls
        assert request.blind_key != epoch.witnesses[0].blind_key
        assert not witness.enlist(own, client)

    def test_who_was_dismissed_enlists_again(self, witness, own, client, ledger):
        ledger.submit(world.DESK, "existence:dismiss", MeterRef(lfdi=own.lfdi))
        assert witness.enlist(own, client)
        assert ledger.roll() == [own.lfdi]

    def test_an_enlistment_that_did_not_arrive_is_tried_again(self, witness, own, client, ledger, epoch):
        def lost(*_):
            raise NotAnswered("gone")

        working, client.submit = client.submit, lost
        with pytest.raises(NotAnswered):
            witness.enlist(own, client)
        client.submit = working
        assert witness.enlist(own, client)

    def test_a_witness_whose_folder_was_emptied_enlists_again(self, tmp_path, witness, own, client):
        for path in (tmp_path / "witness").glob("witness-*.key"):
            path.unlink()
        assert witness.enlist(own, client)
