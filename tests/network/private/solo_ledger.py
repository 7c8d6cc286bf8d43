"""A solo ledger with the plug-ins of private assets and bids, behind a real gateway."""

import time
from contextlib import contextmanager
from types import SimpleNamespace

import grpc

from identity.certificates import Authority
from identity.tls import TlsIdentity
from network.application.rules import RuleBook
from network.client import Client
from network.gateway import GatewayThread
from network.private.files import PayloadFiles
from network.solo.sequencer import SoloEngine
from network.solo.start import create_ledger
from network.wire.gateway_pb2_grpc import GatewayStub
from tests.chaincode.plugins.private_assets import Asset, assets
from tests.chaincode.plugins.private_bids import bids
from tests.network.private.support import new_asset

BOOK = RuleBook(plugins=[assets, bids])


START_S = int(time.time()) - 3_600


NORTH, SOUTH = (
    Authority.create(name, organisation=name, not_before_s=START_S) for name in ("north", "south")
)


ANN = NORTH.issue_client("ann", role="trader", not_before_s=START_S)


def make_ledger(path):
    return create_ledger(
        path, chain_id="private", organisations=[NORTH, SOUTH], plugins={"assets": 1, "bids": 1}
    )


@contextmanager
def serving(folder, *, ahead_s=0):
    """Serve a ledger, whose clock a test can move forward through `ahead_s`."""
    served = SimpleNamespace(folder=folder, ahead_s=ahead_s, files=PayloadFiles(folder.payloads_path))
    tls = TlsIdentity.load(folder.tls_path)
    served.now_s = lambda: time.time() + served.ahead_s
    served.options = {"ca_certificate": tls.ca_pem, "identity": ANN, "clock": served.now_s}
    with (
        SoloEngine(
            folder, rules=BOOK, clock=lambda: int(served.now_s() * 1e9), heartbeat_s=300
        ) as served.engine,
        GatewayThread(served.engine, tls=tls) as gateway,
        Client([gateway.address], patience_s=120, **served.options) as served.client,
        grpc.secure_channel(gateway.address, grpc.ssl_channel_credentials(tls.ca_pem)) as channel,
    ):
        served.address = gateway.address
        served.stub = GatewayStub(channel)
        yield served


def create(ledger, asset_id):
    return ledger.client.submit("assets:create", new_asset(asset_id), Asset).result
