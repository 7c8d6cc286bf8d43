"""A node that is cut off keeps its gateway up, with an old state. Clients go to one that is current."""

import pytest

from network.gateway import GatewayThread, Limits

from ..community import running
from ..held_engine import HeldEngine
from ..notes import WITH_NOTES, Name, Note


@pytest.fixture
def cut_off(tmp_path, community, tls, monkeypatch):
    """The address of a stalled node, which has none of the other ledger's notes."""
    monkeypatch.setattr("network.gateway.service.STALL_LOOK_S", 0.01, raising=False)
    with running(community.create_ledger(tmp_path / "old", accounts=("anna",)), rules=WITH_NOTES) as engine:
        stalled = HeldEngine(engine)
        stalled.is_stalled = lambda: True
        with GatewayThread(stalled, tls=tls, limits=Limits(grace_s=0.05)) as gateway:
            yield gateway.address


def test_queries_and_streams_leave_a_stalled_node(client, connect, gateway, cut_off):
    note = Note(name="n", text="new")
    height = client.submit("notes:write", note).height
    assert connect(cut_off, gateway.address).evaluate("notes:read", Name(name="n"), Note) == note
    assert connect(cut_off, gateway.address).describe().height >= height
    follower = connect(cut_off, gateway.address, chain_id=client.describe().chain_id)
    assert next(follower.events(height, contract="notes")).height == height


def test_a_stalled_node_answers_if_no_other_is_current(client, connect, start, engine):
    note = Note(name="n", text="old")
    client.submit("notes:write", note)
    engine.is_stalled, stopped = lambda: True, start()
    stopped.stop()
    for addresses in ([start().address], [stopped.address, start().address, start().address]):
        assert connect(*addresses).evaluate("notes:read", Name(name="n"), Note) == note
