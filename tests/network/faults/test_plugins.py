"""A network of release 0.5.0 takes up rules 5, survives a plug-in's mistakes, and recovers from worse ones.

The tests share one network, and run in their order. If `WATTLOOM_OTHER_PYTHON` names another version of
Python with Wattloom's dependencies, two of the four validators run on it.
"""

import json
import os
import subprocess
import sys
import urllib.request

import pytest

from chaincode.api.records import encode
from network.client import Refused
from tests.network.consortium.shell import run
from tests.network.faults.examination import Examiner
from tests.network.faults.load import Load, Sent, send
from tests.network.faults.nodes import REPOSITORY
from tests.network.packages import install, with_plugin
from tests.network.waiting import wait_for
from tests.releases.installations import export

BOARD = """
import os, re, time
from chaincode.accounts.contract import transfer
from chaincode.accounts.records import Transfer
from chaincode.api import Context, Contract, Record

board = Contract("board", summary="Mistakes.")

class Request(Record, frozen=True, kw_only=True):
    number: int = 0
    labels: set[str] = set()

class Stored(Record, frozen=True, kw_only=True):
    labels: list[str]

@board.transaction()
def split(ctx: Context, request: Request) -> None:
    rest = 1_500
    while rest > 0:
        rest -= request.number

@board.transaction()
def buy(ctx: Context, request: Request) -> None:
    transfer(ctx.within("accounts"), Transfer(payee="hills.home-0", amount_nano=request.number))

@board.transaction()
def label(ctx: Context, request: Request) -> Stored:
    ctx.state.put("labels", Stored(labels=list(request.labels)))
    return ctx.state.get("labels", Stored)

@board.transaction()
def draw(ctx: Context, request: Request) -> None:
    ctx.state.put("drawn", Request(number=os.getpid()))

@board.transaction()
def wait(ctx: Context, request: Request) -> None:
    re.match("(a+)+b", "a" * 99) if "HOLDS_LOCK" in os.environ else time.sleep(3_600)
"""
CHECK_PROOF = """
import sys, msgspec, network.proofs as proofs
proof = msgspec.json.decode(sys.stdin.read(), type=proofs.StateProof)
proofs.verify_state(proof, proof.lineage.genesis_hash)
print(proofs.__file__)
"""
NOTICE_BLOCKS = 50


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    install(folder, "town-board", faulty_board=BOARD)
    return folder


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return export("4bca5c6", tmp_path_factory.mktemp("release"))


@pytest.fixture(scope="module")
def network(make_network, site, release):
    network = make_network(rules_version=4, plugins={"board": 1})
    for number, node in enumerate(network.nodes):
        node.source = release
        node.folder.hash_secret_path.unlink()  # that release made none
        node.environment = {"PYTHONPATH": str(site), "PYTHONHASHSEED": str(number)}
        if number % 2:
            node.python = os.environ.get("WATTLOOM_OTHER_PYTHON") or sys.executable
    network.nodes[-1].environment["HOLDS_LOCK"] = "1"
    network.start()
    for node in network.nodes:
        node.stop()
        node.source = REPOSITORY
        node.start()
    folder = network.folder.path
    run("readiness", folder, "--declare")
    begin = network.height() + NOTICE_BLOCKS
    action = json.dumps({"type": "upgrade", "version": 5, "from_height": begin})
    run("propose", folder, "-", "--as", "east", stdin=action)
    votes = [run("vote", folder, "1", "--as", name) for name in ("east", "hills", "south")]
    assert votes[-1].stdout == "proposal 1 is executed\n", votes[-1].output
    with Load(network, 1) as load:
        while network.height() < begin + 3:
            load.wait_acknowledged(4)
    network.wait_height(begin + 3)
    network.rules_5_height = begin
    return network


@pytest.fixture(scope="module")
def examiner(network):
    return Examiner(network)


def metrics_of(node):
    with urllib.request.urlopen(f"http://127.0.0.1:{node.settings.ports.metrics}/metrics") as answer:
        return answer.read().decode()


def test_all_powers_double_in_one_block_and_the_release_verifies_later_proofs(network, release):
    for blocks_later, power in ((1, "1"), (2, "2")):  # the engine applies a change two blocks later
        found = network.nodes[0].ask("validators", height=network.rules_5_height + blocks_later)
        assert [validator["voting_power"] for validator in found["validators"]] == [power] * 4
    with network.client(identity=network.community.member("home-5")) as client:
        proof = client.prove_state([("accounts", "account/hills.home-5")])
        genesis_set = network.folder.genesis().validator_set
        assert client.prove("accounts", "supply", validators=genesis_set).height > network.rules_5_height
    assert len(proof.lineage.handovers) == 1
    checked_by = subprocess.check_output(
        [sys.executable, "-c", CHECK_PROOF], input=encode(proof), cwd=release
    )
    assert checked_by.decode().startswith(str(release))


def test_validators_meet_three_mistakes_stay_in_agreement_and_lose_no_payment(network, examiner):
    labels = ["solar", "roof", "local", "new", "small", "private"]
    with Load(network, 2) as load, network.client(identity=network.community.member("home-5")) as client:
        with pytest.raises(Refused, match="PLUGIN_BUDGET_EXCEEDED"):
            client.submit("board:split", {"number": 0})
        with pytest.raises(Refused, match="PLUGIN_INVALID_VALUE"):
            client.submit("board:buy", {"number": -(10**16)})
        assert client.submit("board:label", {"labels": labels}, dict).result == {"labels": sorted(labels)}
        load.wait_acknowledged(10)
    examiner.examine(load.sent)


def test_members_declare_their_packages_and_a_restart_without_the_plugin_stops_no_node(network):
    assert run("readiness", network.folder.path, "--declare").exit_code == 0
    with network.client(identity=network.community.member("home-5")) as client:
        network.wait_blocks(1)
        builds = client.evaluate("governance:read_builds", None, dict)["builds"]
        digest = client.describe().packages["board", 1]
        assert client.evaluate("governance:read_plugin_budget", None, dict)["call_depth"] == 100
    assert [build["packages"][0]["digest"] for build in builds] == [digest] * 4
    refused = run("restart", network.folder.path, network.nodes[0].name)
    assert "needs contract board 1" in refused.output
    assert network.nodes[0].is_running


@pytest.mark.parametrize(
    ("function", "mistake", "metric", "logged"),
    [
        ("board:draw", "os.getpid()", "wattloom_results_differ", "other nodes have different results"),
        ("board:wait", BOARD.splitlines()[-1].strip(), "wattloom_plugin_call_stuck", "does not end"),
    ],
    ids=["disagreement", "long call"],
)
def test_a_call_that_halts_the_network_is_named_and_a_corrected_build_recovers(
    network, examiner, site, function, mistake, metric, logged
):
    first = network.nodes[0]
    sent = Sent(network.community.sign("home-5", function, {}, valid_for_s=500))
    with network.client(first, patience_s=10) as client:
        send(client, sent)
    status = network.wait_status(
        lambda found: sum(function in alarm for alarm in found.alarms) == 4, "all nodes name the call"
    )
    height = wait_for(first.height, "its height")
    block_hash = wait_for(lambda: first.block_hash(height), "its last block")
    assert f"block {height}" in status.alarms[0]
    if function == "board:draw":
        # Ask again, because a node may have raised its alarm just after it was probed.
        assert [node.agrees for node in network.status().nodes] == [False] * 4
    assert f'{metric}{{function="{function}",height="{height}"}} 1.0' in metrics_of(first)
    lines = wait_for(
        lambda: [line for line in network.nodes[-1].log().splitlines() if logged in line], logged
    )
    assert function in lines[0]
    assert str(height) in lines[0]

    assert run("down", network.folder.path, "--grace", "3").exit_code == 0
    source = site / "faulty_board.py"
    source.write_text(source.read_text().replace(mistake, "7"))
    for node in (first, *network.nodes):  # repeating it changes nothing
        node.wait_ended()
        assert f"block {height} " in with_plugin(site, "network", "rollback", network.folder.path, node.name)
    assert (
        json.loads(with_plugin(site, "ledger", "verify", network.folder.path, "--json"))["height"] == height
    )
    network.start()
    with Load(network, 3) as load:
        load.wait_acknowledged(4)
    examiner.examine([sent, *load.sent])
    assert first.block_hash(height) == block_hash
    assert not any(function in alarm for alarm in network.status().alarms)


def test_an_audit_passes_with_the_corrected_build(network, site):
    run("down", network.folder.path)
    assert json.loads(with_plugin(site, "ledger", "verify", network.folder.path, "--json"))["clean"]
