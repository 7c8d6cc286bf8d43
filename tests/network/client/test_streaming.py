"""The blocking client whose threads share a stream, over real gateways in front of a real ledger."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from network.client import CommitUnknown, NotSubmitted, Refused, StreamingClient
from tests.network.waiting import TIMEOUT_S, wait_for

from ..community import CHAIN_ID
from ..notes import Note
from .metrics import calls_ended


@pytest.fixture
def threads():
    with ThreadPoolExecutor(8) as pool:
        yield pool


@pytest.fixture
def connect(threads, ca_pem, community):
    """Make clients that are closed before the threads are awaited."""
    with ExitStack() as clients:

        def connect(*addresses, patience_s=TIMEOUT_S):
            client = StreamingClient(
                addresses,
                ca_certificate=ca_pem,
                identity=community.member("anna"),
                chain_id=CHAIN_ID,
                patience_s=patience_s,
            )
            return clients.enter_context(client)

        yield connect


def write(client, name="n"):
    return client.submit("notes:write", Note(name=name), Note)


def test_members_share_one_stream_and_each_gets_its_own_answer(connect, gateway, engine, community, threads):
    host, names = connect(gateway.address), [f"m{number}" for number in range(8)]
    members = [community.member(name) for name in names]
    engine.holds = True
    writing = threads.map(write, map(host.acting_as, members), names)
    engine.wait_held(8)
    assert len(gateway.server._service._senders) == 1
    assert {tx.creator.hex() for tx in engine.held} == {each.client_id for each in members}
    engine.held.reverse()
    engine.release()
    assert [receipt.result.name for receipt in writing] == names
    assert calls_ended(gateway, "Submit") == 0


def test_a_refusal_ends_its_own_transaction_alone(client):
    with pytest.raises(Refused) as raised:
        client.submit("notes:missing")
    assert (raised.value.code, raised.value.height) == ("UNKNOWN_FUNCTION", None)
    assert write(client).result == Note(name="n")


def test_the_same_bytes_go_to_the_next_gateway_when_one_stops(connect, start, engine, threads):
    first, second = start(), start()
    engine.holds = True
    writing = threads.submit(write, connect(first.address, second.address))
    engine.wait_held(1)
    first.stop()
    engine.wait_held(2)
    sent, again = engine.held
    engine.release()
    assert sent.raw == again.raw
    assert writing.result().tx_id == sent.tx_id.hex()


def test_a_stream_that_the_gateway_has_ended_is_opened_again(client, gateway):
    write(client, "before")
    (stream,) = streams = gateway.server._service._senders
    gateway._loop.call_soon_threadsafe(stream.end)
    wait_for(lambda: not streams, "the end of the stream")
    assert write(client, "after").result == Note(name="after")


def test_a_transaction_without_an_answer_in_time_is_unknown(connect, client, gateway, engine):
    engine.holds = True
    with pytest.raises(CommitUnknown) as raised:
        write(connect(gateway.address, patience_s=0.1))
    engine.wait_held(1)
    engine.release()
    assert client.resolve(raised.value).tx_id == raised.value.tx_id


def test_closing_leaves_what_was_sent_in_doubt_and_takes_nothing_more(client, engine, community, threads):
    other = client.acting_as(community.member("bert"))
    engine.holds = True
    writing = threads.submit(write, other)
    engine.wait_held(1)
    client.close()
    with pytest.raises(CommitUnknown):
        writing.result()
    with pytest.raises(NotSubmitted, match="closed"):
        write(other)
