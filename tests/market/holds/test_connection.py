import asyncio

import grpc
import pytest

from chaincode.escrow.records import HoldNode
from identity.credentials import SigningKey
from market.holds.errors import NodeSilent
from market.holds.holds_pb2 import HoldRequest, RelayRequest
from market.holds.holds_pb2_grpc import HoldNodeServicer, add_HoldNodeServicer_to_server
from market.holds.nodes import NodeConnection
from market.holds.tls import NodeTls


class Overloaded(HoldNodeServicer):
    def __init__(self):
        self.asked = asyncio.Event()

    async def Relay(self, request, context):  # noqa: N802
        self.asked.set()
        await asyncio.Event().wait()

    async def Hold(self, request, context):  # noqa: N802
        await context.abort(grpc.StatusCode.DEADLINE_EXCEEDED)


@pytest.fixture
async def waiting():
    """Give a connection, and a call on it that the node has not answered."""
    key, node, server = SigningKey.generate(), Overloaded(), grpc.aio.server()
    add_HoldNodeServicer_to_server(node, server)
    port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([NodeTls(key).pair()]))
    await server.start()
    connection = NodeConnection(
        HoldNode(organisation="vale", public_key=key.public_key.spki, address=f"127.0.0.1:{port}")
    )
    call = asyncio.create_task(connection.call("Relay", RelayRequest()))
    await node.asked.wait()
    yield connection, call
    await connection.close()
    await server.stop(None)


async def test_when_one_call_times_out_the_others_learn_that_the_node_is_silent(waiting):
    connection, call = waiting
    ended = await asyncio.gather(call, connection.call("Hold", HoldRequest()), return_exceptions=True)
    assert list(map(type, ended)) == [NodeSilent, NodeSilent]


async def test_a_caller_can_still_cancel_its_own_call(waiting):
    _, call = waiting
    call.cancel()
    await asyncio.wait([call])
    assert call.cancelled()
