"""Four validators follow the manual's recovery after a timer's slip, and are not ready for a risky version.

The tests share one network, and run in their order.
"""

import json

import pytest

from tests.network.consortium.shell import assert_mistake, run
from tests.network.faults.examination import Examiner
from tests.network.faults.load import End, Load, Sent, send
from tests.network.packages import install, with_plugin
from tests.network.waiting import wait_for

AUCTION = """
from chaincode.api import Context, Contract, Record
board = Contract("board", summary="An auction that closes by itself once it has a bid.")

class Bid(Record, frozen=True, kw_only=True):
    name: str = ""

@board.transaction()
def begin(ctx: Context) -> None:
    ctx.schedule(ctx.block_time_s + 1, "close", Bid())

@board.transaction()
def bid(ctx: Context, request: Bid) -> None:
    ctx.state.put("bid", request)

@board.timer
def close(ctx: Context, due: Bid) -> None:
    if best := ctx.state.find("bid", Bid):
        ctx.state.put("winner", Bid(name=f"won by {best.name.title}"))
    else:
        begin(ctx)

@board.query()
def winner(ctx: Context) -> Bid:
    return ctx.state.get("winner", Bid)
"""
VERSION_2 = """
import random, tender
board = tender.board.next_version()

@board.transaction()
def draw(ctx) -> None: ...
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    install(folder, "town-board", tender=AUCTION, tender_2=VERSION_2)
    return folder


@pytest.fixture(scope="module")
def network(make_network, site):
    network = make_network(plugins={"board": 1})
    for node in network.nodes:
        node.environment = {"PYTHONPATH": str(site)}
    return network.start()


def test_the_guide_recovers_the_network_and_no_payment_is_lost(network, site, tmp_path):
    folder = network.folder.path
    member = network.community.member("home-5")
    payment = {"payee": "hills.home-0", "amount_nano": 7}
    in_halt = Sent(network.community.sign("home-5", "accounts:transfer", payment, valid_for_s=590))
    with Load(network, 1) as load, network.client(identity=member, patience_s=120) as client:
        load.wait_acknowledged(4)
        client.submit("board:begin", {})
        client.submit("board:bid", {"name": "hill farm"})
        network.wait_status(
            lambda found: sum("board:close" in alarm for alarm in found.alarms) == 4, "all name the timer"
        )
    with network.client(patience_s=2) as client:
        send(client, in_halt)

    assert run("down", folder, "--grace", "3").exit_code == 0
    (site / "tender.py").write_text(AUCTION.replace("title}", "title()}"))
    for node in network.nodes:
        node.wait_ended()
        assert run("backup", folder, node.name, "--out", tmp_path / f"{node.name}.tar.gz").exit_code == 0
        with_plugin(site, "network", "rollback", folder, node.name)
    assert json.loads(with_plugin(site, "ledger", "verify", folder, "--json"))["clean"]
    network.start()
    assert sum("board 1 was edited" in warning for warning in network.status().warnings) == 4
    for node in network.nodes:
        (node.folder.path / "plugin_builds.json").unlink()

    with network.client(identity=member, patience_s=120) as client:
        assert send(client, in_halt).end is End.COMMITTED
        assert client.evaluate("board:winner", None, dict) == {"name": "won by Hill Farm"}
    Examiner(network).examine([*load.sent, in_halt])
    wait_for((network.nodes[0].folder.path / "plugin_builds.json").exists, "the accepted build")
    assert network.status().warnings == []


def test_a_risky_version_is_declared_only_once_it_is_accepted_by_name(network):
    folder = network.folder.path

    def declared_versions():
        network.wait_blocks(1)
        with network.client(identity=network.community.member("home-5")) as client:
            builds = client.evaluate("governance:read_builds", None, dict)["builds"]
        return {plugin["version"] for build in builds for plugin in build["plugins"]}

    refused = run("readiness", folder, "--declare", "--json")
    assert refused.exit_code == 1
    assert "--accept board: the linter finds random" in json.loads(refused.stdout)["nodes"][0]["obstacle"]
    assert declared_versions() == {1}
    assert_mistake(run("readiness", folder, "--declare", "--accept", "bord"), "there are board")
    assert run("readiness", folder, "--declare", "--accept", "board").exit_code == 0
    assert run("readiness", folder, "--declare").exit_code == 0
    assert declared_versions() == {1, 2}

    action = json.dumps({"type": "upgrade", "plugins": {"board": 2}, "from_height": 10**6})
    assert "trusted code" in run("propose", folder, "-", "--as", "east", stdin=action).stderr
    assert "trusted code" in run("proposals", folder).stderr
    assert "trusted code" in run("vote", folder, "1", "--as", "east").stderr
