"""What happens to calls while they are under way: a sender loses its standing, a connection dies."""

import asyncio
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from chaincode.api.context import Mandate
from chaincode.api.records import encode
from chaincode.registry.errors import ClientRevoked
from chaincode.registry.records import AgentKey, Binding, ClientId
from identity.credentials import AgentIdentity, SigningKey
from network.client import AsyncClient, Client, Refused, _sync
from network.client._failover import OPTIONS
from network.gateway.load import MAX_REQUEST_BYTES
from network.transactions import sign
from tests.network.faults.links import Wire
from tests.network.waiting import TIMEOUT_S, wait_for
from wattloom import DAY_S

from ..community import CHAIN_ID, running, submit
from ..notes import WITH_NOTES, Note


@pytest.fixture
def background():
    with ThreadPoolExecutor(max_workers=1) as pool:
        yield pool.submit


@pytest.fixture
def whole():
    """Return what holds while a wire carries."""
    carries = threading.Event()
    carries.set()
    yield carries
    carries.set()


def port_of(gateway):
    return int(gateway.address.rpartition(":")[2])


@pytest.fixture
def register(engine, community):
    """Let the registrar act, past what is held back."""

    def register(function, argument):
        tx = community.sign("office", f"registry:{function}", argument, role="registrar")
        assert submit(engine._engine, tx).status == 0

    return register


def test_a_transaction_whose_certificate_is_revoked_meanwhile_is_refused_and_never_executed(
    engine, background, connect, gateway, community, register
):
    engine.holds = True  # as a mempool that drops it without a word
    client = connect(gateway.address, patience_s=TIMEOUT_S)
    sent = background(client.submit, "notes:write", Note(name="n"), valid_for_s=500)
    engine.wait_held(1)
    (tx,) = engine.held
    register("revoke_client", ClientId(client_id=community.member("anna").client_id))
    refused = sent.exception(TIMEOUT_S)
    assert isinstance(refused, Refused)
    assert (refused.code, refused.tx_id) == ("CLIENT_REVOKED", tx.tx_id.hex())
    engine.release()
    register("revoke_client", ClientId(client_id="0" * 64))  # stands in the queue behind it
    assert engine.committed(tx.tx_id) is None


def test_after_a_lost_answer_another_gateway_tells_a_refusal_from_a_result(
    engine, background, start, ca_pem, community, register, whole
):
    first, second, anna = start(), start(), community.member("anna")
    executed = community.sign("anna", "notes:write", Note(name="before"))
    submit(engine, executed)
    engine.holds = True
    wire = Wire(port_of(first), whole)
    with Client(
        [f"127.0.0.1:{wire.port}", second.address],
        ca_certificate=ca_pem,
        identity=anna,
        patience_s=TIMEOUT_S,
    ) as client:
        sent = background(client.submit, "notes:write", Note(name="n"), valid_for_s=500)
        engine.wait_held(1)
        whole.clear()
        register("revoke_client", ClientId(client_id=anna.client_id))
        wire.close()
        assert sent.exception(TIMEOUT_S).code == "CLIENT_REVOKED"
        assert client.send(executed.raw).tx_id == executed.tx_id.hex()


def test_a_transaction_that_may_become_admissible_again_is_not_refused(
    engine, background, ca_pem, gateway, community, register
):
    anna = community.member("anna")
    with Client([gateway.address], ca_certificate=ca_pem, identity=anna, patience_s=TIMEOUT_S) as client:
        client.submit("notes:write", Note(name="first"))
        engine.holds = True
        sent = background(client.submit, "notes:write", Note(name="n"), valid_for_s=500)
        engine.wait_held(1)
        register("replace_client", Binding(party_id="hills.anna", client_id="0" * 64))
        replaced_s = engine.latest()[1]
        wait_for(lambda: engine.latest()[1] > replaced_s + 2, "the gateway has judged it again")
        register("replace_client", Binding(party_id="hills.anna", client_id=anna.client_id))
        engine.release()
        assert sent.result(TIMEOUT_S).height > 0


def test_a_revoked_agent_is_not_refused_for_good_because_its_home_can_authorise_it_again(engine, community):
    agent = AgentIdentity(SigningKey.generate(), "hills.home")
    mandate = Mandate(limit_wh=1, highest_nano_per_wh=1, lowest_nano_per_wh=0)
    key = AgentKey(public_key=agent.key.public_key.spki, mandate=mandate, until_s=int(time.time()) + DAY_S)
    for function, argument in (
        ("authorise_agent", key),
        ("revoke_agent", ClientId(client_id=agent.client_id)),
    ):
        assert (
            submit(engine, community.sign("home", f"registry:{function}", argument, role="home")).status == 0
        )
    tx = note_of(agent, int(time.time()))
    with pytest.raises(ClientRevoked):
        engine.check(tx.raw)
    assert engine.lasting_refusal(tx) is None


def test_a_certificate_that_has_ended_is_refused_for_good(folder, community):
    ahead_s = 0
    brief = community.authority.issue_client(
        "brief", role="participant", not_before_s=community.start_s, days=1
    )
    with running(folder, rules=WITH_NOTES, clock=lambda: time.time_ns() + ahead_s * 10**9) as engine:
        submit(engine, note_of(brief, int(time.time())))
        late = note_of(brief, int(time.time()) + DAY_S)
        assert engine.lasting_refusal(late) is None
        ahead_s = DAY_S
        engine.notice_time()
        assert (
            wait_for(lambda: engine.lasting_refusal(late), "a day has passed").code == "CERTIFICATE_EXPIRED"
        )


def note_of(signer, now_s):
    arguments = encode(Note(name="n"))
    return sign(
        signer,
        chain_id=CHAIN_ID,
        function="notes:write",
        arguments=arguments,
        valid_until_s=now_s + 300,
        introduce=True,
    )


def test_submissions_that_wait_together_are_split_below_the_gateways_limit(gateway, ca_pem, community):
    notes = [Note(name=f"n{number}", text="x" * (MAX_REQUEST_BYTES // 16)) for number in range(40)]

    async def main():
        anna = community.member("anna")
        async with AsyncClient(
            [gateway.address], ca_certificate=ca_pem, identity=anna, chain_id=CHAIN_ID
        ) as client:
            await client.submit("notes:write", Note(name="first"))
            stream = client._streams[0]
            receipts = await asyncio.gather(*(client.submit("notes:write", note) for note in notes))
            assert not stream.ended
            return [(receipt.height, receipt.index) for receipt in receipts]

    places = asyncio.run(main())
    assert places == sorted(set(places))


def test_a_stream_leaves_a_connection_that_has_died_without_a_word(
    background, gateway, ca_pem, community, monkeypatch, whole
):
    options = dict(OPTIONS)
    assert options["grpc.keepalive_time_ms"] + options["grpc.http2.ping_timeout_ms"] < 40_000
    hurried = [
        (name, value // 25 if "keepalive" in name or "ping_timeout" in name else value)
        for name, value in OPTIONS
    ]
    monkeypatch.setattr(_sync, "OPTIONS", hurried)
    with closing(Wire(port_of(gateway), whole)) as wire:
        addresses = [f"127.0.0.1:{wire.port}", gateway.address]
        with Client(addresses, ca_certificate=ca_pem, identity=community.member("anna")) as client:
            blocks = client.blocks()
            wanted = next(blocks).height + 5
            whole.clear()
            followed = background(lambda: next(block for block in blocks if block.height == wanted))
            assert followed.result(45).height == wanted  # gRPC by itself gives a ping a minute
