"""Members first: what strangers and greedy members can take from a gateway, and what not."""

import asyncio
import contextlib
import time

import grpc
import pytest
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection_pb2_grpc

from chaincode.api import Mandate
from chaincode.api.records import encode
from chaincode.registry.errors import ClientRevoked
from chaincode.registry.records import AgentKey, ClientId
from chaincode.services.messages import ProgrammeId
from identity.credentials import AgentIdentity, SigningKey
from network.gateway import GatewayThread, Limits, callers
from network.transactions import READING, sign
from network.wire import gateway_pb2 as wire
from network.wire.gateway_pb2_grpc import GatewayStub
from tests.network.waiting import TIMEOUT_S
from wattloom.rpc.calls import Turns

from ..community import CHAIN_ID
from ..notes import Name, Note, key
from .refused_calls import refused_call

SUBMIT = "/wattloom.gateway.v1.Gateway/Submit"


def silence():
    """Requests that never come."""

    async def never():
        await asyncio.Event().wait()
        yield b""

    return never()


OPENINGS = {
    "SubmitStream": lambda channel: GatewayStub(channel).SubmitStream(silence()),
    "a call without its request": lambda channel: channel.stream_unary(SUBMIT)(silence()),
    "CommitStatus": lambda channel: GatewayStub(channel).CommitStatus(
        wire.CommitStatusRequest(tx_id=bytes(32), wait_ms=30_000)
    ),
    "health": lambda channel: health_pb2_grpc.HealthStub(channel).Watch(health_pb2.HealthCheckRequest()),
    "reflection": lambda channel: reflection_pb2_grpc.ServerReflectionStub(channel).ServerReflectionInfo(
        silence()
    ),
}
"""Calls that anybody may open, and that then wait."""


@pytest.fixture
def connect(ca_pem):
    return lambda gateway: grpc.aio.secure_channel(gateway.address, grpc.ssl_channel_credentials(ca_pem))


@pytest.fixture
def act(community):
    """Submit, query, read events and prove, as a member who has just come."""

    async def act(channel, member):
        stub, reader = GatewayStub(channel), community.reader(member)
        tx = community.sign(member, "notes:write", Note(name=member))
        committed = (await stub.Submit(wire.SubmitRequest(transaction=tx.raw), timeout=TIMEOUT_S)).committed
        query = community.sign(member, "notes:read", Name(name=member))
        found = await stub.Evaluate(wire.EvaluateRequest(transaction=query.raw), timeout=TIMEOUT_S)
        events = stub.Events(
            wire.EventsRequest(from_height=committed.height, name="written", reader=reader),
            timeout=TIMEOUT_S,
        )
        event = await events.read()
        events.cancel()
        return found.data == event.payload == committed.data

    return act


async def open_calls(channel, opening, count):
    """Open calls as a stranger, and return them once the gateway has them all."""
    calls = [OPENINGS[opening](channel) for _ in range(count)]
    health = health_pb2_grpc.HealthStub(channel)
    await health.Check(health_pb2.HealthCheckRequest(), timeout=TIMEOUT_S)
    return calls


async def ending(call):
    """Read whatever a call brings, and return how it ends."""
    with contextlib.suppress(grpc.aio.AioRpcError, AttributeError):
        while await call.read() is not grpc.aio.EOF:
            pass
    return await call.code()


@pytest.mark.parametrize("opening", OPENINGS)
async def test_strangers_calls_make_room_for_each_other_and_members_act_all_the_while(
    engine, tls, connect, act, opening
):
    limits = Limits(idle_calls=10, grace_s=0.05)
    with GatewayThread(engine, tls=tls, limits=limits) as gateway:
        async with connect(gateway) as strangers, connect(gateway) as members:
            calls = await open_calls(strangers, opening, 30)
            assert await act(members, "anna")
            ends = asyncio.as_completed([ending(call) for call in calls])
            assert {await next(ends) for _ in range(20)} == {grpc.StatusCode.RESOURCE_EXHAUSTED}
            assert any(not call.done() for call in calls)
            for call in calls:
                call.cancel()


@pytest.mark.long
async def test_a_thousand_strangers_with_streams_of_every_kind_keep_no_member_out(engine, tls, connect, act):
    with GatewayThread(engine, tls=tls, limits=Limits(grace_s=0.05)) as gateway:
        async with connect(gateway) as members:
            channels = [connect(gateway) for _ in range(20)]
            calls = []
            for opening in OPENINGS:
                for channel in channels:
                    calls += await open_calls(channel, opening, 50)
                assert await act(members, "anna")
            assert len(calls) == 5_000
            assert await act(members, "bert")
            for channel in channels:
                await channel.close()


READS = {
    "Events": lambda stub, **reader: next(stub.Events(wire.EventsRequest(from_height=1, **reader))),
    "Blocks": lambda stub, **reader: next(stub.Blocks(wire.BlocksRequest(from_height=1, **reader))),
    "Signers": lambda stub, **reader: stub.Signers(wire.SignersRequest(height=1, **reader)),
    "Prove": lambda stub, **reader: stub.Prove(wire.ProveRequest(contract="notes", key=key("n"), **reader)),
}


@pytest.fixture
def written(stub, community, engine):
    """A note in a height that can be proven."""
    tx = community.sign("anna", "notes:write", Note(name="n"))
    height = stub.Submit(wire.SubmitRequest(transaction=tx.raw), timeout=TIMEOUT_S).committed.height
    while engine.latest()[0] <= height:
        time.sleep(0.01)


@pytest.mark.parametrize("method", READS)
def test_members_read_and_strangers_do_not(stub, community, written, method):
    read = READS[method]
    with refused_call() as refusal:
        read(stub)
    assert (refusal.code, refusal.reason) == (grpc.StatusCode.UNAUTHENTICATED, "READER_UNKNOWN")
    assert read(stub, reader=community.reader("newcomer"))


@pytest.mark.parametrize("method", READS)
def test_everybody_reads_where_the_gateway_or_the_consortium_says_so(
    engine, tls, ca_pem, stub, written, method
):
    with (
        GatewayThread(engine, tls=tls, open_reading=True) as gateway,
        grpc.secure_channel(gateway.address, grpc.ssl_channel_credentials(ca_pem)) as channel,
    ):
        assert READS[method](GatewayStub(channel))
    engine.anybody_may_read = lambda: True
    assert READS[method](stub)


def test_a_reader_signs_for_reading_now_on_this_ledger(stub, community):
    other = community.sign("anna", "notes:read", Name(name="n")).raw
    cases = [
        (other, "INVALID_ARGUMENT"),
        (community.reader(chain_id="another"), "WRONG_CHAIN"),
        (community.reader(valid_for_s=-60), "TRANSACTION_EXPIRED"),
        (community.reader(valid_for_s=5_000), "VALIDITY_TOO_FAR"),
        (community.reader("stranger", introduce=False), "UNKNOWN_CREATOR"),
        (community.reader()[:-1] + b"\0", "SIGNATURE_REFUSED"),
    ]
    for reader, code in cases:
        with refused_call() as refusal:
            READS["Events"](stub, reader=reader)
        assert refusal.reason == code


def test_a_request_to_read_is_neither_a_transaction_nor_a_query(stub, community):
    for call, kind in ((stub.Submit, wire.SubmitRequest), (stub.Evaluate, wire.EvaluateRequest)):
        with refused_call() as refusal:
            call(kind(transaction=community.reader()), timeout=TIMEOUT_S)
        assert refusal.reason == "UNKNOWN_FUNCTION"


def test_who_is_no_member_any_more_reads_no_further_block(stub, community, engine, monkeypatch):
    monkeypatch.setattr(callers, "CHECK_AGAIN_S", 0.0)
    blocks = stub.Blocks(wire.BlocksRequest(reader=community.reader()), timeout=TIMEOUT_S)
    next(blocks)

    def refuse(reader):
        raise ClientRevoked(client_id=reader.creator.hex())

    engine.require_member = refuse
    with refused_call() as refusal:
        list(blocks)
    assert refusal.reason == "CLIENT_REVOKED"


def test_one_members_streams_leave_places_for_others(stub, community):
    """The limits of these tests are four streams of a caller, and six in all."""
    greedy = [
        stub.Blocks(wire.BlocksRequest(from_height=1, reader=community.reader("anna")), timeout=TIMEOUT_S)
        for _ in range(4)
    ]
    for stream in greedy:
        next(stream)
    with refused_call() as refusal:
        READS["Blocks"](stub, reader=community.reader("anna"))
    assert (refusal.code, refusal.reason) == (grpc.StatusCode.RESOURCE_EXHAUSTED, "TOO_MANY_STREAMS")
    assert refusal.metadata == {"limit": "4", "whose": "this caller"}
    assert READS["Blocks"](stub, reader=community.reader("bert"))
    for stream in greedy:
        stream.cancel()


async def test_one_members_queries_delay_anothers_by_one_and_are_limited(engine, tls, connect, community):
    """Each query of a greedy member waits for a turn; the engine notes in which order they run."""
    ran, admit = [], engine.admit_query

    def noted(raw, **options):
        question = admit(raw, **options)
        return type(question)(question.creator, lambda: ran.append(question.creator) or question.run())

    engine.admit_query = noted

    def ask(channel, member):
        query = community.sign(member, "governance:read_validators")
        request = wire.EvaluateRequest(transaction=query.raw)
        return GatewayStub(channel).Evaluate(request, timeout=TIMEOUT_S)

    with GatewayThread(engine, tls=tls, limits=Limits(questions_per_caller=50, grace_s=0.05)) as gateway:
        async with connect(gateway) as channel:
            answers = await asyncio.gather(
                *(ask(channel, "anna") for _ in range(200)), ask(channel, "bert"), return_exceptions=True
            )
    refused = [each for each in answers if isinstance(each, grpc.aio.AioRpcError)]
    assert {each.code() for each in refused} <= {grpc.StatusCode.RESOURCE_EXHAUSTED}
    assert not isinstance(answers[-1], Exception)
    assert bytes.fromhex(community.member("bert").client_id) in ran


async def test_turns_let_others_go_ahead_between_two_pieces_of_work():
    done, greedy, other = [], Turns(), Turns()

    async def work(turns, name):
        async with turns.next():
            done.append(name)

    await asyncio.gather(*(work(greedy, "greedy") for _ in range(10)), work(other, "other"))
    assert done.index("other") < 2


async def test_refused_transactions_of_a_stream_leave_the_loop_to_others(engine, tls, connect, act):
    junk = wire.SubmitStreamRequest(submissions=[wire.Submission(number=n) for n in range(20_000)])
    with GatewayThread(engine, tls=tls, limits=Limits(grace_s=0.05)) as gateway:
        async with connect(gateway) as strangers, connect(gateway) as members:
            stream = GatewayStub(strangers).SubmitStream()
            await stream.write(junk)
            await stream.read()
            assert await act(members, "anna")
            assert not stream.done()
            stream.cancel()


def test_a_request_that_would_expand_is_refused(gateway, ca_pem):
    credentials = grpc.ssl_channel_credentials(ca_pem)
    with (
        grpc.secure_channel(gateway.address, credentials, compression=grpc.Compression.Gzip) as channel,
        refused_call() as refusal,
    ):
        GatewayStub(channel).Submit(wire.SubmitRequest(transaction=bytes(100 << 20)), timeout=TIMEOUT_S)
    assert refusal.code is grpc.StatusCode.UNIMPLEMENTED


async def test_a_watcher_that_reads_nothing_does_not_hold_up_the_end(engine, tls, connect):
    with GatewayThread(engine, tls=tls, limits=Limits(grace_s=0.05)) as gateway:
        channel = connect(gateway)
        calls = await open_calls(channel, "health", 3)
    assert all([await ending(call) for call in calls])
    await channel.close()


@pytest.fixture
def agents(stub, community):
    """Three keys that one home has authorised."""

    def submit(name, role, function, argument):
        tx = community.sign(name, function, argument, role=role)
        stub.Submit(wire.SubmitRequest(transaction=tx.raw), timeout=TIMEOUT_S)

    party_id, keys = community.party("greedy"), [SigningKey.generate() for _ in range(3)]
    mandate = Mandate(limit_wh=1, highest_nano_per_wh=0, lowest_nano_per_wh=0)
    for each in keys:
        agent = AgentKey(public_key=each.public_key.spki, mandate=mandate, until_s=int(time.time()) + 3_600)
        submit("greedy", "home", "registry:authorise_agent", agent)
    return [AgentIdentity(each, party_id) for each in keys]


def signed_by(agent, function, arguments=b""):
    until_s = int(time.time()) + 60
    return sign(
        agent,
        chain_id=CHAIN_ID,
        function=function,
        arguments=arguments,
        valid_until_s=until_s,
        introduce=False,
    ).raw


def test_a_home_gets_no_more_streams_by_making_keys(stub, community, agents):
    streams = [
        stub.Blocks(wire.BlocksRequest(from_height=1, reader=signed_by(each, READING)), timeout=TIMEOUT_S)
        for each in agents[:2] * 2
    ]
    for stream in streams:
        next(stream)
    with refused_call() as refusal:
        READS["Blocks"](stub, reader=signed_by(agents[2], READING))
    assert refusal.metadata == {"limit": "4", "whose": "this caller"}
    assert READS["Blocks"](stub, reader=community.reader("greedy", role="home"))
    for stream in streams:
        stream.cancel()


def test_a_home_gets_no_more_pending_transactions_by_making_keys_and_can_still_revoke_them(
    stub, community, engine, agents
):
    def submit(raw):
        return stub.Submit.future(wire.SubmitRequest(transaction=raw), timeout=TIMEOUT_S)

    engine.holds, leaving = True, encode(ProgrammeId(programme_id="evening"))
    waiting = [submit(signed_by(each, "services:opt_out", leaving)) for each in agents]
    engine.wait_held(3)
    with refused_call() as refusal:
        stub.Submit(
            wire.SubmitRequest(transaction=signed_by(agents[0], "services:opt_out", leaving)), timeout=5
        )
    assert refusal.reason == "MEMBER_BUSY"
    revocation = ClientId(client_id=agents[0].client_id)
    waiting.append(submit(community.sign("greedy", "registry:revoke_agent", revocation, role="home").raw))
    engine.wait_held(4)
    engine.release()
    assert all(each.result().committed.height for each in waiting)
