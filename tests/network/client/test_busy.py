"""A `Client` sends over a stream while it is busy, and its callers see the same outcomes as with calls."""

import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from itertools import count

import pytest
from grpc import StatusCode

from network.client import Client, CommitUnknown, NotSubmitted, Refused, _submitter
from network.client._failover import RetryBudget
from network.gateway import GatewayThread, Limits
from network.gateway.service import GatewayService
from tests.network.waiting import TIMEOUT_S, wait_for
from wattloom.rpc.calls import CallRefusal

from ..community import CHAIN_ID
from ..notes import Note
from .metrics import calls_ended

NAMES = (f"n{number}" for number in count())


@pytest.fixture
def threads():
    with ThreadPoolExecutor(8) as pool:
        yield pool


@pytest.fixture
def connect(threads, ca_pem, community, monkeypatch):
    """Make clients that count as busy from their second transaction on, however slow the machine is."""
    monkeypatch.setattr("network.client._failover.ATTEMPT_S", TIMEOUT_S)
    monkeypatch.setattr(_submitter, "AFTER_FAILURE_S", 10 * TIMEOUT_S)
    with ExitStack() as clients:

        def connect(*addresses, own_calls=False, **policy):
            policy = {"opens_within_s": TIMEOUT_S, "closes_after_s": TIMEOUT_S, **policy}
            monkeypatch.setattr(Client, "_stream_policy", replace(_submitter.WHILE_BUSY, **policy))
            options = {"ca_certificate": ca_pem, "identity": community.member("anna"), "chain_id": CHAIN_ID}
            return clients.enter_context(
                Client(addresses, patience_s=TIMEOUT_S, own_calls=own_calls, **options)
            )

        yield connect


def write(client, times=1):
    for _ in range(times):
        note = Note(name=next(NAMES))
        assert client.submit("notes:write", note, Note).result == note


def streams(gateway):
    return gateway.server._service._senders


def give_up_at_first_failure(monkeypatch):
    monkeypatch.setattr(RetryBudget, "pause_s", lambda *_: None)


@pytest.mark.parametrize(
    ("options", "calls"), [({}, 1), ({"own_calls": True}, 4), ({"opens_within_s": 0}, 4)], ids=str
)
def test_only_transactions_that_follow_closely_go_over_a_stream(connect, gateway, options, calls):
    write(connect(gateway.address, **options), 4)
    assert calls_ended(gateway, "Submit") == calls
    assert len(streams(gateway)) == (calls == 1)


def test_a_client_whose_transactions_each_take_long_is_not_busy(connect, gateway, engine, threads):
    client = connect(gateway.address, opens_within_s=0.05)
    engine.holds = True
    writing = threads.submit(write, client, 2)
    engine.wait_held(1)
    time.sleep(0.06)
    engine.release()
    writing.result()
    assert calls_ended(gateway, "Submit") == 2


def test_an_idle_stream_ends_with_its_threads_but_not_while_it_awaits_an_answer(
    connect, gateway, engine, threads
):
    before, client = set(threading.enumerate()), connect(gateway.address)
    write(client)
    engine.holds = True
    writing = threads.submit(write, client)
    engine.wait_held(1)
    started = [each for each in set(threading.enumerate()) - before if each.daemon]
    stream = client._submitters[0]._stream
    # The idle time is shortened only now, because the stream could otherwise close before it is used.
    stream._policy = replace(stream._policy, closes_after_s=0.02)
    stream._news.put(None)
    wait_for(stream._news.empty, "the stream has woken up")
    time.sleep(0.1)
    assert len(stream._waiting) == 1
    assert stream.is_open
    engine.release()
    writing.result()
    assert calls_ended(gateway, "Submit") == 1
    wait_for(lambda: not streams(gateway) and not any(each.is_alive() for each in started), "the end")


def test_no_transaction_is_lost_or_tried_again_while_streams_close_and_open(
    connect, gateway, threads, monkeypatch
):
    give_up_at_first_failure(monkeypatch)
    client = connect(gateway.address, closes_after_s=0.001)
    names = [next(NAMES) for _ in range(60)]
    for first in range(0, len(names), 3):
        notes = [Note(name=name) for name in names[first : first + 3]]
        receipts = threads.map(lambda note: client.submit("notes:write", note, Note), notes)
        assert [receipt.result for receipt in receipts] == notes


def test_a_gateway_without_streams_is_asked_for_one_once(connect, start, monkeypatch):
    class Unimplemented(CallRefusal):
        code, status = "UNIMPLEMENTED", StatusCode.UNIMPLEMENTED

    async def refuse(_service, requests, _send):
        await anext(requests)  # so that the client has certainly sent the transaction
        raise Unimplemented

    monkeypatch.setattr(GatewayService, "SubmitStream", refuse)
    give_up_at_first_failure(monkeypatch)
    gateway = start()
    write(connect(gateway.address), 4)
    assert (calls_ended(gateway, "Submit"), calls_ended(gateway, "SubmitStream")) == (4, 1)


def test_what_a_stream_ends_without_taking_is_not_in_doubt(connect, start, monkeypatch):
    async def end_in_order(_service, requests, _send):
        await anext(requests)

    monkeypatch.setattr(GatewayService, "SubmitStream", end_in_order)
    give_up_at_first_failure(monkeypatch)
    client = connect(start().address)
    write(client)
    with pytest.raises(Refused, match="UNKNOWN_FUNCTION"):
        client.submit("notes:missing")


def test_the_same_bytes_go_to_the_next_gateway_when_a_stream_breaks(connect, start, engine, threads):
    first, second = start(), start()
    client = connect(first.address, second.address)
    write(client, 2)
    engine.holds = True
    writing = threads.submit(write, client)
    engine.wait_held(1)
    first.stop()
    engine.wait_held(2)
    sent, again = engine.held
    engine.release()
    writing.result()
    assert sent.raw == again.raw


def test_a_timeout_ends_the_stream_and_leaves_the_outcome_unknown(connect, gateway, engine, monkeypatch):
    client = connect(gateway.address)
    write(client, 2)
    engine.holds = True
    with monkeypatch.context() as hurried:
        give_up_at_first_failure(hurried)
        hurried.setattr(client._steps, "_patience_s", 0.05)
        with pytest.raises(CommitUnknown, match="DEADLINE_EXCEEDED") as raised:
            write(client)
    wait_for(lambda: not streams(gateway), "the end of the stream")
    engine.release()
    assert client.send(raised.value.raw).tx_id == raised.value.tx_id
    assert calls_ended(gateway, "Submit") == 2


def test_a_member_over_its_limit_is_refused_and_not_kept_waiting(connect, engine, tls, threads, monkeypatch):
    assert _submitter.WHILE_BUSY.max_under_way < Limits().pending_per_member
    give_up_at_first_failure(monkeypatch)
    with GatewayThread(engine, tls=tls, limits=Limits(pending_per_member=3, grace_s=0.05)) as gateway:
        client = connect(gateway.address, max_under_way=2)
        write(client)
        engine.holds = True
        writing = [threads.submit(write, client) for _ in range(3)]
        engine.wait_held(3)
        with pytest.raises(NotSubmitted, match="MEMBER_BUSY"):
            write(client)
        assert calls_ended(gateway, "Submit") == 2
        engine.release()
        assert [each.result() for each in writing] == [None] * 3


def test_closing_leaves_what_was_sent_in_doubt_and_takes_nothing_more(client, engine, threads):
    write(client)
    engine.holds = True
    writing = threads.submit(write, client)
    engine.wait_held(1)
    client.close()
    with pytest.raises(CommitUnknown):
        writing.result()
    with pytest.raises(NotSubmitted, match="closed"):
        write(client)


PROGRAM = """
import sys
from network.client import Client, _submitter

class Closing(Client):
    _stream_policy = _submitter.StreamPolicy(opens_within_s=999, closes_after_s=999, max_under_way=9)

    def __del__(self):
        self.close()

client = Closing([sys.argv[1]], ca_certificate=sys.argv[2].encode())
for raw in sys.argv[3:]:
    client.send(bytes.fromhex(raw))
assert client._submitters[0]._stream.is_open
"""


def test_a_program_exits_while_its_stream_is_open(gateway, ca_pem, community):
    signed = [community.sign("anna", "notes:write", Note(name=name)).raw.hex() for name in "ab"]
    command = [sys.executable, "-c", PROGRAM, gateway.address, ca_pem.decode(), *signed]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert ended.returncode == 0, ended.stderr
