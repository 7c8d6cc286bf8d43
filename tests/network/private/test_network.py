"""Private data on four validators, through outages, a late join, an erasure and a restored backup."""

import json
import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest

from identity.certificates import Authority
from network.client import Client, NotSubmitted, Refused
from network.consortium import processes
from network.consortium.add_node import add_observer, find_state_sync
from network.consortium.addresses import address_of
from network.consortium.checks import with_free_ports
from network.consortium.create import create_network
from network.consortium.gateways import gateway_roots
from network.consortium.new_node import NodeKey
from network.consortium.private_data import declare_readers, private_data_alarms
from network.consortium.probe import snapshot_heights
from network.consortium.spec import parse_spec
from network.private.exchange import Exchange
from network.wire.gateway_pb2_grpc import GatewayStub
from tests.chaincode.plugins import private_assets
from tests.chaincode.plugins.private_assets import Asset, AssetId, Properties
from tests.network.consortium.shell import assert_mistake, run
from tests.network.packages import install
from tests.network.private.support import files_with, new_asset, properties, refusal_of, store_request
from tests.network.waiting import TIMEOUT_S, wait_for

SPEC = """
organisations: [north, south, west, east]
observers: open
parameters: {heartbeat_s: 1, snapshot_every_blocks: 5}
"""
ONE = AssetId(asset_id="one")


@pytest.fixture
def network(engine_program, tmp_path, monkeypatch):
    install(tmp_path / "site", "assets", board=Path(private_assets.__file__).read_text() + "board = assets\n")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "site"), prepend=os.pathsep)
    network = create_network(with_free_ports(parse_spec(SPEC)), tmp_path / "valley", plugins={"assets": 1})
    try:
        processes.start(network.nodes(), ready_s=TIMEOUT_S)
        yield network
    finally:
        processes.stop(network.nodes())


def trader(network, organisation):
    authority = Authority.load(network.organisation_path(organisation))
    return authority.issue_client("trader", role="trader", not_before_s=int(time.time()) - 60)


def connect(network, identity, *nodes):
    addresses = [address_of(node).gateway for node in nodes]
    return Client(addresses, ca_certificate=gateway_roots(network), identity=identity, patience_s=TIMEOUT_S)


def states(network, payload_id):
    """Return the exit code of `private-data`, and each node's answer."""
    shown = run("private-data", network.path, payload_id, "--as", "east", "--json")
    return shown.exit_code, {each["node"]: each["state"] for each in json.loads(shown.stdout)}


def fetch_as(network, node, peer, ids):
    settings = node.settings()
    key = NodeKey.load(node.node_key_path)
    exchange = Exchange(settings.chain_id, settings.organisation, settings.node, key)
    return exchange.fetch(peer, ids, time_s=int(time.time()))


def test_payloads_reach_only_their_readers_and_are_erased_everywhere(network, tmp_path):
    north, south, west, east = (network.node(f"{name}-1") for name in ("north", "south", "west", "east"))
    ann = trader(network, "north")
    sam = trader(network, "south")

    # A client sends nothing to a node that is not declared, or that is no reader's.
    with connect(network, ann, north) as client, pytest.raises(NotSubmitted, match="declare-readers"):
        client.submit("assets:create", new_asset("one"))
    for organisation in ("south", "west", "east"):
        assert run("declare-readers", network.path, "--as", organisation).exit_code == 0
    [declared_north] = declare_readers(network, "north")
    with connect(network, ann, west, east) as client, pytest.raises(NotSubmitted, match="reads for north"):
        client.submit("assets:create", new_asset("one"))
    assert files_with(network.path, "one") == []
    _, request = store_request(ann, network.genesis().chain_id, valid_until_s=int(time.time()) + 300)
    credentials = grpc.ssl_channel_credentials(gateway_roots(network))
    with grpc.secure_channel(address_of(west).gateway, credentials) as channel:
        assert refusal_of(GatewayStub(channel).StorePayload, request).code == "NOT_A_READER"

    # South is down. North acknowledges the transaction, and crashes with the only copy.
    processes.stop([south])
    with connect(network, ann, west, north) as client:
        receipt = client.submit("assets:create", new_asset("one"), Asset)
    processes.kill(north)
    asset = receipt.result
    payload_id = asset.properties.payload_id
    processes.start([south], ready_s=TIMEOUT_S)
    [alarm] = wait_for(lambda: private_data_alarms(south), "the alarm")
    assert alarm.startswith(f"south-1: it lacks private data (payloads: 1, such as {payload_id}")
    assert alarm in json.loads(run("status", network.path, "--json").stdout)["alarms"]
    with connect(network, sam, south) as client:
        client.submit("assets:create", new_asset("two", "south"))  # this block needs south's vote
        with pytest.raises(Refused, match="PRIVATE_DATA_UNAVAILABLE"):
            client.evaluate("assets:read_properties", ONE, Properties)

    # Both catch up from each other, and a query finds its way past a node that is no reader.
    processes.start([north], ready_s=TIMEOUT_S)
    held = {"north-1": "held", "south-1": "held", "west-1": "not a reader", "east-1": "not a reader"}
    wait_for(lambda: states(network, payload_id) == (0, held), "the delivery to south")
    wait_for(lambda: files_with(north.payloads_path, "two"), "the delivery to north")
    with connect(network, sam, west, south) as client:
        assert client.evaluate("assets:read_properties", ONE, Properties) == properties("one")
    assert files_with(network.path, "one") == [
        north.payloads_path / payload_id,
        south.payloads_path / payload_id,
    ]
    ids = [payload_id, asset.appraisal.payload_id]
    assert list(fetch_as(network, south, declared_north, ids)) == [payload_id]
    assert fetch_as(network, west, declared_north, ids) == {}

    # A reader that uses only its own gateway can read a value as soon as it sees its event.
    with (
        connect(network, ann, north) as seller,
        connect(network, sam, south) as buyer,
        ThreadPoolExecutor(1) as pool,
    ):
        events = buyer.events(buyer.describe().height + 1, contract="assets")
        for name in ("a", "b", "c", "d"):
            pool.submit(seller.submit, "assets:create", new_asset(name))
            assert buyer.evaluate(
                "assets:read_properties", next(events).read(AssetId), Properties
            ) == properties(name)

    # A node that joins from a snapshot gets the payload, although it never sees its block.
    for node in network.nodes():
        wait_for(lambda node=node: min(snapshot_heights(node), default=0) > receipt.height, "later snapshots")
    wait_for(lambda: find_state_sync(network), "its headers")
    late = add_observer(network, "south").node
    declare_readers(network, "south")
    processes.start([late], ready_s=TIMEOUT_S)
    wait_for(lambda: files_with(late.payloads_path, "one"), "the delivery to the new node")

    # South is down during the erasure, and comes back from a backup that has the payload.
    assert run("backup", network.path, "south-1", "--out", tmp_path / "south.tar.gz").exit_code == 0
    processes.stop([south])
    with connect(network, ann, north) as client:
        client.submit("assets:purge", ONE)
    erased = dict.fromkeys([*held, late.name], "erased")
    wait_for(lambda: states(network, payload_id) == (1, erased | {"south-1": "no answer"}), "the erasure")
    assert run("restore", network.path, tmp_path / "south.tar.gz", "--keep-signing-state").exit_code == 0
    assert files_with(network.path, "one") == [south.payloads_path / payload_id]
    processes.start([south], ready_s=TIMEOUT_S)
    wait_for(lambda: states(network, payload_id) == (0, erased), "south's confirmation")
    assert files_with(south.payloads_path, "two")
    wait_for(lambda: not any(map(private_data_alarms, network.nodes())), "the end of all alarms")

    assert_mistake(run("private-data", network.path, "f00", "--as", "east"), "64 hexadecimal digits")
    assert run("declare-readers", network.path, "--as", "south", "--withdraw", late.name).exit_code == 0
    processes.stop(network.nodes())
    assert files_with(network.path, "one") == []
    command = [sys.executable, "-m", "wattloom", "ledger", "verify", network.path]
    audit = subprocess.run(command, capture_output=True, text=True, check=False)
    assert audit.returncode == 0, audit.stderr
