"""A block's events come in bundles, but only to a client that asks for them."""

import grpc
import pytest

from chaincode.api import Context, Contract, Record
from chaincode.installed import RULES
from network.application.rules import RuleBook
from network.client import Client
from network.client._streams import EventCursor
from network.gateway import GatewayThread, Limits
from network.gateway.load import BUNDLE_BYTES
from network.wire import gateway_pb2 as wire
from network.wire.gateway_pb2_grpc import GatewayStub
from tests.network.waiting import TIMEOUT_S, wait_for

from ..community import running
from .refused_calls import refused_call

post = Contract("post", summary="Letters, for tests.")
WITH_POST = RuleBook({version: {**own, post.name: post} for version, own in RULES.items()})


class Letter(Record, frozen=True, kw_only=True):
    party_id: str
    text: str


class Mailing(Record, frozen=True, kw_only=True):
    party_ids: list[str]
    lengths: list[int]


@post.transaction()
def send(ctx: Context, mailing: Mailing) -> None:
    """Emit a letter of each length to each party."""
    for length in mailing.lengths:
        for party_id in mailing.party_ids:
            ctx.emit("letter", Letter(party_id=party_id, text="x" * length))


@pytest.fixture
def engine(folder):
    with running(folder, rules=WITH_POST) as engine:
        yield engine


@pytest.fixture
def mail(stub, community):
    """Return a function that sends letters to zora and bert in one block, and returns its height."""

    def mail(lengths):
        mailing = Mailing(party_ids=[community.party("zora"), community.party("bert")], lengths=lengths)
        signed = community.sign("anna", "post:send", mailing)
        return stub.Submit(wire.SubmitRequest(transaction=signed.raw), timeout=TIMEOUT_S).committed.height

    return mail


def messages_of(stub, community, first, last, **fields):
    request = wire.EventsRequest(reader=community.reader(), from_height=first, to_height=last, **fields)
    return stub.Events(request, timeout=TIMEOUT_S)


def test_bundles_hold_the_same_events_that_an_older_client_gets_one_by_one(stub, community, mail):
    height = mail([5_000] * 10 + [BUNDLE_BYTES] + [10] * 5)
    single = list(messages_of(stub, community, height, height))
    bundles = list(messages_of(stub, community, height, height, accepts_bundles=True))
    assert len(single) == 32
    assert not any(message.more for message in single)
    assert [1 + len(bundle.more) for bundle in bundles] == [12, 8, 1, 1, 10]
    events = [event for bundle in bundles for event in (bundle, *bundle.more)]
    for bundle in bundles:
        bundle.ClearField("more")
    assert [(each.sequence, each.payload, each.is_last) for each in events] == [
        (each.sequence, each.payload, each.is_last) for each in single
    ]


def test_a_homes_bundle_has_no_events_of_its_neighbour(gateway, ca_pem, community, mail):
    height = mail([1, 2, 3])
    with Client([gateway.address], ca_certificate=ca_pem, identity=community.member("zora", "home")) as zora:
        events = list(zora.events(height, to_height=height))
    assert [event.read(Letter).party_id for event in events] == [community.party("zora")] * 3
    assert [event.is_last for event in events] == [False, False, True]
    assert not any(event.tx_id for event in events)


def test_a_stream_that_resumes_within_a_bundle_repeats_no_event():
    def bundle(*sequences):
        first, *more = (wire.EventsResponse(height=7, sequence=each) for each in sequences)
        first.more.extend(more)
        return first

    cursor = EventCursor(7, to_height=0, contract="", name="")
    assert [event.sequence for event in cursor.accept(bundle(0, 1))] == [0, 1]
    assert cursor.accept(bundle(0)) == []
    assert [event.sequence for event in cursor.accept(bundle(0, 1, 2, 3))] == [2, 3]


def test_a_follower_that_reads_no_bundles_is_disconnected_without_a_gap(engine, tls, ca_pem, community, mail):
    heights = [mail([5_000 + number] * 15) for number in range(10)]
    small_window = [("grpc.http2.bdp_probe", 0), ("grpc.http2.lookahead_bytes", 1 << 16)]
    with (
        GatewayThread(engine, tls=tls, limits=Limits(streams=1, stall_s=0.3)) as gateway,
        grpc.secure_channel(gateway.address, grpc.ssl_channel_credentials(ca_pem), small_window) as channel,
    ):
        stub = GatewayStub(channel)
        stream = messages_of(stub, community, heights[0], heights[-1], accepts_bundles=True)
        bundles = [next(stream)]
        wait_for(lambda: has_a_free_stream(stub, community), "the gateway ends the slow stream")
        with refused_call() as refusal:
            bundles.extend(stream)
    assert refusal.reason == "FOLLOWER_TOO_SLOW"
    seen = [(event.height, event.sequence) for bundle in bundles for event in (bundle, *bundle.more)]
    assert seen == [(height, sequence) for height in heights for sequence in range(30)][: len(seen)]


def has_a_free_stream(stub, community):
    try:
        list(messages_of(stub, community, 1, 1))
    except grpc.RpcError:
        return False
    return True
