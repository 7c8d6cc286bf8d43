"""A stream whose node lacks old blocks continues at a gateway that has them."""

import pytest

from network.client import NotAnswered, Refused
from network.gateway import GatewayThread, Limits

from ..held_engine import HeldEngine
from ..notes import Note


@pytest.fixture
def old_height(client):
    return client.submit("notes:write", Note(name="old")).height


@pytest.fixture
def pruned(engine, tls, old_height):
    """The address of a node whose blocks begin after `old_height`."""
    node = HeldEngine(engine)
    node.name = "pruned"
    node.block = lambda height: engine.block(height) if height > old_height else None
    node.results = lambda height: engine.results(height) if height > old_height else None
    with GatewayThread(node, tls=tls, limits=Limits(grace_s=0.05)) as gateway:
        yield gateway.address


@pytest.fixture
def stopped(start):
    gateway = start()
    gateway.stop()
    return gateway.address


def test_only_the_streams_move_to_the_archive(connect, pruned, stopped, gateway, old_height):
    client = connect(pruned, stopped, pruned, gateway.address)
    assert next(client.events(old_height, contract="notes")).height == old_height
    assert next(client.blocks(old_height)).height == old_height
    assert client.describe().engine == "pruned"


def test_a_stream_returns_to_its_own_node_when_the_archive_stops(connect, pruned, gateway, old_height):
    client = connect(pruned, gateway.address)
    blocks = client.blocks(old_height)
    heights = [next(blocks).height]
    gateway.stop()
    last = client.submit("notes:write", Note(name="new")).height
    while heights[-1] < last:
        heights.append(next(blocks).height)
    assert heights == list(range(old_height, last + 1))


def test_a_block_that_no_gateway_keeps_is_refused(connect, pruned, old_height):
    with pytest.raises(Refused, match="HEIGHT_NOT_KEPT") as refusal:
        next(connect(pruned, pruned).blocks(old_height))
    assert refusal.value.__cause__ is None


def test_the_refusal_tells_if_a_gateway_did_not_answer(connect, client, pruned, stopped, old_height):
    hurried = connect(pruned, stopped, patience_s=0.2, chain_id=client.describe().chain_id)
    with pytest.raises(Refused, match="HEIGHT_NOT_KEPT") as refusal:
        next(hurried.blocks(old_height))
    assert isinstance(refusal.value.__cause__, NotAnswered)
