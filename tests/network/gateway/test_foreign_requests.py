"""Whatever a stranger asks of a gateway, it answers in its own words, and goes on serving."""

import grpc
import pytest
from google.protobuf.message_factory import GetMessageClass
from hypothesis import strategies as st

from identity.tls import TlsAuthority, TlsIdentity
from network.gateway import GatewayThread
from network.gateway.server import SERVICE
from network.wire import gateway_pb2 as wire
from tests.chaincode.foreign_calls import explore
from tests.network.application.foreign_bytes import damaged, messages
from tests.network.community import Community, running

COMMUNITY = Community()
BRIEFLY_S = 0.05
"""Some answers take as long as the caller wants to wait."""

FAULTS = {grpc.StatusCode[name] for name in ("INTERNAL", "UNKNOWN", "UNAVAILABLE", "UNIMPLEMENTED")}


@pytest.fixture(scope="module")
def channel(tmp_path_factory):
    folder = COMMUNITY.create_ledger(tmp_path_factory.mktemp("ledger") / "ledger", accounts=("ann",))
    root = grpc.ssl_channel_credentials(TlsAuthority.load(folder.tls_path).ca_pem)
    with (
        running(folder) as engine,
        GatewayThread(engine, tls=TlsIdentity.load(folder.tls_path)) as gateway,
        grpc.secure_channel(gateway.address, root) as channel,
    ):
        yield channel


def code_of(channel, method, request):
    """Send bytes to a method and return the code of its first answer."""
    path = f"/{SERVICE.full_name}/{method.name}"
    try:
        if method.client_streaming:
            next(channel.stream_stream(path)(iter([request]), timeout=BRIEFLY_S), None)
        elif method.server_streaming:
            next(channel.unary_stream(path)(request, timeout=BRIEFLY_S), None)
        else:
            channel.unary_unary(path)(request, timeout=BRIEFLY_S)
    except grpc.RpcError as error:
        return error.code()
    return grpc.StatusCode.OK


def ask(data, channel):
    """Send one request of any method: a message, or one that is damaged."""
    method = data.draw(st.sampled_from(list(SERVICE.methods)))
    raw = COMMUNITY.sign("ann", "accounts:total").raw
    texts = st.sampled_from(["accounts", "account/hills.ann", "a\0b", "x" * 600]) | st.text(max_size=9)
    pieces = st.sampled_from([b"", raw, bytes(32), b"\xff" * 9]) | damaged(st.just(raw))
    asked = messages(GetMessageClass(method.input_type), texts, pieces)
    encoded = asked.map(lambda message: message.SerializeToString())
    request = data.draw(encoded | damaged(encoded))
    assert code_of(channel, method, request) not in FAULTS, method.name


@pytest.mark.long
def test_every_request_is_answered_and_the_gateway_goes_on(channel):
    explore(lambda data: ask(data, channel))
    describe = channel.unary_unary(f"/{SERVICE.full_name}/Describe")
    assert wire.DescribeResponse.FromString(describe(b"")).chain_id
