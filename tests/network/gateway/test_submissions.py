import queue
import time
from functools import partial

import grpc
import pytest
from google.rpc.error_details_pb2 import ErrorInfo
from google.rpc.status_pb2 import Status

from chaincode.accounts.records import Party
from network.gateway import GatewayThread, Limits
from network.transactions import decode
from network.wire import gateway_pb2 as wire
from network.wire.gateway_pb2_grpc import GatewayStub
from network.wire.transaction_pb2 import Transaction
from tests.network.waiting import TIMEOUT_S

from ..community import submit
from ..notes import Note
from .conftest import LIMITS
from .refused_calls import refused_call

COMMITTED = wire.CommitStatusResponse.STATE_COMMITTED
PENDING = wire.CommitStatusResponse.STATE_PENDING
UNKNOWN = wire.CommitStatusResponse.STATE_UNKNOWN


@pytest.fixture
def note(community):
    def sign(name="n", *, member="anna", function="notes:write", **options):
        return community.sign(member, function, Note(name=name), **options)

    return sign


def submission(tx):
    return wire.SubmitRequest(transaction=tx.raw)


def test_a_transaction_is_answered_once_its_block_is_durable(stub, engine, note):
    tx = note()
    committed = stub.Submit(submission(tx), timeout=TIMEOUT_S).committed
    assert (committed.tx_id, committed.status) == (tx.tx_id, 0)
    assert engine.block(committed.height).results[committed.index].tx_id == tx.tx_id
    assert committed.data == b'{"name":"n","text":""}'
    assert abs(committed.block_time_s - time.time()) < 10


def test_a_refusal_by_the_rules_is_an_answer_with_place_code_and_sentence(stub, note):
    committed = stub.Submit(submission(note(function="notes:forbid")), timeout=TIMEOUT_S).committed
    assert committed.status == 1
    assert committed.data == b'{"code":"FORBIDDEN","details":{"needed":"what nobody has"}}'
    assert committed.height > 0
    assert "what nobody has" in committed.sentence


def test_refused_bytes_sent_again_are_refused_with_the_same_record(stub, note):
    tx = note(function="notes:forbid")
    first = stub.Submit(submission(tx), timeout=TIMEOUT_S).committed
    again = stub.Submit(submission(tx), timeout=TIMEOUT_S).committed
    again.sentence = first.sentence
    assert again == first


def test_the_same_bytes_sent_again_while_pending_join_the_same_waiting(stub, engine, note):
    engine.holds = True
    tx = note()
    calls = [stub.Submit.future(submission(tx), timeout=TIMEOUT_S) for _ in range(3)]
    engine.wait_held(1)
    assert stub.CommitStatus(wire.CommitStatusRequest(tx_id=tx.tx_id)).state == PENDING
    engine.release()
    answers = [call.result(timeout=TIMEOUT_S).committed for call in calls]
    assert answers[0] == answers[1] == answers[2]
    assert answers[0].status == 0


def test_a_copy_signed_again_has_the_same_id_and_the_same_answer(stub, community, note):
    tx = note()
    first = stub.Submit(submission(tx), timeout=TIMEOUT_S).committed
    copy = Transaction(body=tx.body, signature=community.member("anna").sign(tx.body)).SerializeToString()
    assert copy != tx.raw
    assert stub.Submit(wire.SubmitRequest(transaction=copy), timeout=TIMEOUT_S).committed == first


def test_bytes_committed_before_the_gateway_started_are_answered_from_the_record(stub, engine, note):
    tx = note()
    recorded = submit(engine, tx)
    assert stub.Submit(submission(tx), timeout=TIMEOUT_S).committed == recorded


def test_an_abandoned_wait_leaves_the_transaction_ordered(stub, engine, note):
    engine.holds = True
    tx = note()
    with refused_call() as deadline:
        stub.Submit(submission(tx), timeout=0.2)
    assert deadline.code is grpc.StatusCode.DEADLINE_EXCEEDED
    engine.wait_held(1)
    engine.release()
    status = stub.CommitStatus(wire.CommitStatusRequest(tx_id=tx.tx_id, wait_ms=10_000), timeout=TIMEOUT_S)
    assert (status.state, status.committed.status) == (COMMITTED, 0)


def test_one_member_cannot_take_every_place(stub, engine, note):
    engine.holds = True
    calls = [stub.Submit.future(submission(note(str(i))), timeout=TIMEOUT_S) for i in range(3)]
    engine.wait_held(3)
    with refused_call() as refusal:
        stub.Submit(submission(note("one more")), timeout=TIMEOUT_S)
    assert (refusal.code, refusal.reason) == (grpc.StatusCode.RESOURCE_EXHAUSTED, "MEMBER_BUSY")
    assert refusal.retry_after_s > 0
    other = stub.Submit.future(submission(note("other", member="bert")), timeout=TIMEOUT_S)
    engine.wait_held(4)
    engine.release()
    assert [call.result(timeout=TIMEOUT_S).committed.status for call in [*calls, other]] == [0, 0, 0, 0]


def test_places_are_free_again_once_blocks_hold_their_transactions(stub, note):
    statuses = [stub.Submit(submission(note(str(i))), timeout=TIMEOUT_S).committed.status for i in range(12)]
    assert statuses == [0] * 12


def test_a_full_gateway_says_when_to_come_back(stub, engine, note):
    engine.holds = True
    members = ["anna"] * 3 + ["bert"] * 3
    calls = [stub.Submit.future(submission(note(member=member)), timeout=TIMEOUT_S) for member in members]
    engine.wait_held(len(calls))
    with refused_call() as refusal:
        stub.Submit(submission(note("late", member="late")), timeout=TIMEOUT_S)
    assert (refusal.code, refusal.reason) == (grpc.StatusCode.RESOURCE_EXHAUSTED, "BUSY")
    assert refusal.retry_after_s > 0
    assert refusal.domain == "wattloom"
    engine.release()
    assert [call.result(timeout=TIMEOUT_S).committed.status for call in calls] == [0] * 6


def test_a_full_engine_takes_nothing_and_the_same_bytes_go_through_later(stub, engine, note):
    engine.holds, engine.room = True, 0
    tx = note()
    with refused_call() as refusal:
        stub.Submit(submission(tx), timeout=TIMEOUT_S)
    assert (refusal.code, refusal.reason) == (grpc.StatusCode.RESOURCE_EXHAUSTED, "BUSY")
    assert stub.CommitStatus(wire.CommitStatusRequest(tx_id=tx.tx_id)).state == UNKNOWN
    engine.holds = False
    assert stub.Submit(submission(tx), timeout=TIMEOUT_S).committed.status == 0


def test_a_stopped_engine_is_unavailable_and_waiting_callers_get_an_unknown_outcome(stub, engine, note):
    engine.holds = True
    waiting = stub.Submit.future(submission(note("waits")), timeout=TIMEOUT_S)
    engine.wait_held(1)
    engine.stopped = True
    with refused_call() as refusal:
        stub.Submit(submission(note("late")), timeout=TIMEOUT_S)
    assert (refusal.code, refusal.reason) == (grpc.StatusCode.UNAVAILABLE, "STOPPING")
    with refused_call() as lost:
        waiting.result(timeout=TIMEOUT_S)
    assert lost.reason == "OUTCOME_UNKNOWN"


def test_a_transaction_whose_validity_passes_in_the_queue_is_refused_at_last(stub, engine, note):
    engine.holds = True
    call = stub.Submit.future(submission(note(valid_for_s=1)), timeout=TIMEOUT_S)
    engine.wait_held(1)
    while not call.done():  # the ledger knows nothing of what is held, and would rest
        engine.notice_time()
        time.sleep(0.1)
    with refused_call() as refusal:
        call.result(timeout=TIMEOUT_S)
    assert (refusal.code, refusal.reason) == (grpc.StatusCode.FAILED_PRECONDITION, "TRANSACTION_EXPIRED")


def test_status_of_a_transaction_that_nobody_sent_is_unknown_with_the_time_that_makes_it_never(stub, engine):
    status = stub.CommitStatus(wire.CommitStatusRequest(tx_id=bytes(32), wait_ms=10), timeout=TIMEOUT_S)
    assert status.state == UNKNOWN
    assert status.latest_block_time_s == pytest.approx(engine.latest()[1], abs=3)


def test_status_can_wait_for_a_transaction_that_another_sends(stub, engine, note):
    tx = note()
    waiting = stub.CommitStatus.future(
        wire.CommitStatusRequest(tx_id=tx.tx_id, wait_ms=10_000), timeout=TIMEOUT_S
    )
    stub.Submit(submission(tx), timeout=TIMEOUT_S)
    assert waiting.result(timeout=TIMEOUT_S).committed.tx_id == tx.tx_id


@pytest.mark.parametrize(
    ("request_", "field"),
    [
        (wire.CommitStatusRequest(tx_id=b"short"), "tx_id"),
        (wire.CommitStatusRequest(tx_id=bytes(32), wait_ms=30_001), "wait_ms"),
    ],
)
def test_status_names_the_field_that_does_not_fit(stub, request_, field):
    with refused_call() as refusal:
        stub.CommitStatus(request_, timeout=TIMEOUT_S)
    assert (refusal.code, refusal.metadata["field"]) == (grpc.StatusCode.INVALID_ARGUMENT, field)


def test_what_is_no_transaction_is_refused_alike_each_time(stub, note):
    tx = note()
    for raw in (b"", b"\xff" * 40, tx.raw + b"\x00", tx.raw[:-1]):
        refusals = []
        for _ in range(2):
            with refused_call() as refusal:
                stub.Submit(wire.SubmitRequest(transaction=raw), timeout=TIMEOUT_S)
            refusals.append(refusal)
        assert refusals[0] == refusals[1]
        assert refusals[0].code is grpc.StatusCode.INVALID_ARGUMENT
        assert refusals[0].reason == "MALFORMED_TRANSACTION"


def test_bad_signatures_strangers_and_wrong_chains_are_told_apart(stub, community, note):
    tx = note()
    other = decode(Transaction(body=tx.body, signature=note().signature).SerializeToString())
    cases = [
        (other, grpc.StatusCode.UNAUTHENTICATED, "SIGNATURE_REFUSED"),
        (note(introduce=False, member="stranger"), grpc.StatusCode.UNAUTHENTICATED, "UNKNOWN_CREATOR"),
        (note(chain_id="another"), grpc.StatusCode.INVALID_ARGUMENT, "WRONG_CHAIN"),
        (note(valid_for_s=-60), grpc.StatusCode.FAILED_PRECONDITION, "TRANSACTION_EXPIRED"),
        (note(valid_for_s=5_000), grpc.StatusCode.FAILED_PRECONDITION, "VALIDITY_TOO_FAR"),
        (note(function="notes:nothing"), grpc.StatusCode.NOT_FOUND, "UNKNOWN_FUNCTION"),
        (note(function="notes:read"), grpc.StatusCode.INVALID_ARGUMENT, "WRONG_KIND"),
    ]
    for tx, code, reason in cases:
        with refused_call() as refusal:
            stub.Submit(submission(tx), timeout=TIMEOUT_S)
        assert (refusal.code, refusal.reason) == (code, reason)
        assert refusal.sentence


class Sender:
    """One SubmitStream call of a stock client: `send` as you like, then read the answers."""

    def __init__(self, stub, timeout_s=TIMEOUT_S):
        self._requests = queue.SimpleQueue()
        self.call = stub.SubmitStream(iter(self._requests.get, None), timeout=timeout_s)

    def send(self, *raws, first=1):
        submissions = [
            wire.Submission(number=number, transaction=raw) for number, raw in enumerate(raws, first)
        ]
        self._requests.put(wire.SubmitStreamRequest(submissions=submissions))

    def end(self):
        self._requests.put(None)

    def answers(self, count):
        found = {}
        while len(found) < count:
            found |= {each.number: each for each in next(self.call).submitted}
        return found


@pytest.fixture
def sender(stub):
    sender = Sender(stub)
    yield sender
    sender.end()
    sender.call.cancel()


def reason(submitted):
    status, info = Status.FromString(submitted.refusal), ErrorInfo()
    assert any(detail.Unpack(info) for detail in status.details)
    return info.reason


def test_every_transaction_of_a_call_is_answered_under_its_number(sender, engine, note):
    txs = [note(f"n{index}") for index in range(3)]
    sender.send(*(tx.raw for tx in txs), first=7)
    answers = sender.answers(3)
    for number, tx in enumerate(txs, 7):
        committed = answers[number].committed
        assert (committed.tx_id, committed.status) == (tx.tx_id, 0)
        assert engine.block(committed.height).results[committed.index].tx_id == tx.tx_id


def test_transactions_of_one_block_are_answered_in_one_message(sender, engine, note):
    engine.holds = True
    sender.send(*(note(f"n{index}").raw for index in range(3)))
    engine.wait_held(3)
    engine.release()
    heights = [each.committed.height for each in sender.answers(3).values()]
    assert len(set(heights)) <= 2


def test_one_refused_transaction_leaves_the_others_under_way(sender, note):
    good, altered = note("good"), note("bad").raw[:-1] + b"\x00"
    sender.send(altered, good.raw, b"no transaction")
    answers = sender.answers(3)
    assert reason(answers[1]).startswith("SIGNATURE")
    assert answers[2].committed.tx_id == good.tx_id
    assert reason(answers[3]) == "MALFORMED_TRANSACTION"


def test_a_member_over_its_quota_is_told_so_on_another_call(sender, stub, engine, note):
    engine.holds = True
    sender.send(*(note(f"n{index}").raw for index in range(LIMITS.pending_per_member)))
    engine.wait_held(LIMITS.pending_per_member)
    other = Sender(stub)
    other.send(note("one too many").raw)
    assert reason(other.answers(1)[1]) == "MEMBER_BUSY"
    other.end()
    engine.release()
    assert all(each.committed.height for each in sender.answers(LIMITS.pending_per_member).values())


def test_a_sender_with_too_many_open_answers_is_not_read_from_until_they_are_answered(sender, engine, note):
    engine.holds = True
    txs = [note(f"n{index}") for index in range(LIMITS.pending_per_member + 2)]
    sender.send(*(tx.raw for tx in txs))
    engine.wait_held(LIMITS.pending_per_member)
    assert len(engine.held) == LIMITS.pending_per_member
    engine.release()
    assert {each.committed.tx_id for each in sender.answers(len(txs)).values()} == {tx.tx_id for tx in txs}


def test_what_was_taken_is_answered_after_the_sender_has_ended(sender, engine, note):
    engine.holds = True
    tx = note()
    sender.send(tx.raw)
    sender.end()
    engine.wait_held(1)
    engine.release()
    assert sender.answers(1)[1].committed.tx_id == tx.tx_id
    with pytest.raises(StopIteration):
        next(sender.call)


def test_a_sender_that_goes_away_leaves_its_transaction_ordered(sender, stub, engine, note):
    engine.holds = True
    tx = note()
    sender.send(tx.raw)
    engine.wait_held(1)
    sender.call.cancel()
    engine.release()
    status = stub.CommitStatus(wire.CommitStatusRequest(tx_id=tx.tx_id, wait_ms=10_000), timeout=TIMEOUT_S)
    assert status.committed.status == 0
    assert status.committed.tx_id == tx.tx_id


def test_bytes_that_are_no_message_end_the_call(channel):
    call = channel.stream_stream(
        "/wattloom.gateway.v1.Gateway/SubmitStream", lambda raw: raw, lambda raw: raw
    )
    with refused_call() as refusal:
        list(call(iter([b"\xff\xff"]), timeout=TIMEOUT_S))
    assert (refusal.code, refusal.reason) == (grpc.StatusCode.INVALID_ARGUMENT, "BAD_REQUEST")


def test_a_gateway_that_stops_answers_what_it_took_and_takes_nothing_more(engine, tls, ca_pem, note):
    tx = note()
    with GatewayThread(engine, tls=tls, limits=LIMITS) as gateway:
        channel = grpc.secure_channel(gateway.address, grpc.ssl_channel_credentials(ca_pem))
        sender = Sender(GatewayStub(channel))
        sender.send(tx.raw)
        assert sender.answers(1)[1].committed.tx_id == tx.tx_id
    with pytest.raises((StopIteration, grpc.RpcError)):
        next(sender.call)
    sender.end()
    channel.close()


@pytest.mark.parametrize(
    ("organisation", "role", "places"),
    [("hills", "utility", 4), ("hills", "home", 2), ("coast", "utility", 0), ("", "utility", 0)],
    ids=["officer", "own home", "another member's officer", "solo ledger"],
)
def test_a_full_gateway_keeps_places_for_its_own_organisation(
    engine, tls, ca_pem, community, organisation, role, places
):
    sign = partial(community.sign, function="accounts:open", argument=Party(party_id="hills.x"))
    engine.organisation, engine.holds = organisation, True
    limits = Limits(pending=2, pending_per_member=9, reserved=4, grace_s=0.05)
    with (
        GatewayThread(engine, tls=tls, limits=limits) as gateway,
        grpc.secure_channel(gateway.address, grpc.ssl_channel_credentials(ca_pem)) as channel,
    ):
        stub = GatewayStub(channel)
        late = [sign(f"late-{role}", role=role) for _ in range(places + 1)]
        calls = []
        for tx in [sign("anna"), sign("anna"), *late[:-1]]:
            calls.append(stub.Submit.future(submission(tx), timeout=TIMEOUT_S))
            engine.wait_held(len(calls))
        with pytest.raises(grpc.RpcError, match="queue is full"):
            stub.Submit(submission(late[-1]), timeout=TIMEOUT_S)
