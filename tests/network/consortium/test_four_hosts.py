"""Four organisations found a network on four hosts, and each works from its own folder alone."""

import json
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from chaincode.accounts import keys
from network.cometbft.rpc import RpcClient, RpcError
from network.consortium import processes
from network.consortium.layout import NodeFolder, read_signing_state
from network.consortium.status import STALLED_AFTER_S
from network.state.history import StateReader
from network.state.store import Store
from tests.network.consortium.hosts import hosts
from tests.network.consortium.shell import run
from tests.network.waiting import TIMEOUT_S, wait_for

pytestmark = pytest.mark.long

NAMES = ("north", "east", "south", "west")
PROPOSAL = '{"type": "set_observers", "admission": "listed", "add": ["%s"]}'


def node_of(host):
    return NodeFolder(host.home / "valley" / "nodes" / f"{host.name}-1")


def ask(host, method, **arguments):
    """Ask a node by its socket, which is a file and so is reached from outside its host."""
    with RpcClient(f"unix://{node_of(host).rpc_socket}", timeout_s=TIMEOUT_S) as rpc:
        return rpc.call(method, **arguments)


def height(host):
    with suppress(RpcError):
        return int(ask(host, "status")["sync_info"]["latest_block_height"])
    return 0


def wait_for_blocks(*some):
    wanted = max(map(height, some)) + 2
    wait_for(lambda: min(map(height, some)) >= wanted, f"block {wanted}")


def status(host):
    return json.loads(host.run("network", "status", "valley", "--json", exit_codes=(0, 1)))


def printed(*words):
    shown = run(*words, "--json")
    assert shown.exit_code == 0, shown.output
    return json.loads(shown.stdout)


def found_network(four, post):
    """Go through the founding, which needs no connection: only public files travel, by `post`."""
    members = [{"name": host.name, "host": host.address} for host in four]
    spec, founding = post / "consortium.yaml", post / "founding.json"
    spec.write_text(
        json.dumps({"chain_id": "valley", "organisations": members, "parameters": {"heartbeat_s": 1}})
    )
    for host in four:
        shutil.copy(
            printed("prepare", host.home / "valley", "--spec", spec, "--organisation", host.name)["part"],
            post,
        )
    printed("assemble", *post.glob("*.part.json"), "--out", founding)
    (told,) = {printed("review", host.home / "valley", founding)["genesis_hash"] for host in four}
    for host in four:
        printed("confirm", host.home / "valley", founding, "--genesis-hash", told)


@pytest.fixture(scope="module")
def four(engine_program, tmp_path_factory):
    with hosts(NAMES, tmp_path_factory.mktemp("hosts")) as made:
        found_network(made, tmp_path_factory.mktemp("post"))
        try:
            with ThreadPoolExecutor() as pool:
                list(
                    pool.map(
                        lambda host: host.run("network", "up", "valley", "--ready-within", TIMEOUT_S), made
                    )
                )
            wait_for_blocks(*made)
            yield made
        finally:
            processes.stop([node_of(host) for host in made])


def test_half_of_the_hosts_decide_nothing_and_all_go_on_as_one_when_the_partition_heals(four):
    north, east, south, west = four
    north.run("network", "propose", "valley", "-", "--as", "north", stdin=PROPOSAL % ("1" * 40))
    wait_for_blocks(*four)
    for host in (north, east):
        host.run("network", "vote", "valley", 1, "--as", host.name)

    for host in (south, west):
        host.plug_into("right")
    try:
        cut_at = max(map(height, four))
        wait_for(lambda: all(stands_still(host) for host in four), "no host makes blocks")
        assert "no block for" in status(north)["alarms"][0]
        assert max(map(height, four)) <= cut_at + 2  # votes for the next one may have been under way
    finally:
        for host in (south, west):
            host.plug_into("left")

    wait_for_blocks(*four)
    assert "proposal 1 is executed" in west.run("network", "vote", "valley", 1, "--as", "west")
    wait_for_blocks(*four)
    common = min(map(height, four))
    assert len({ask(host, "block", height=common)["block_id"]["hash"] for host in four}) == 1
    healed = wait_for(lambda: not (found := status(south))["alarms"] and found, "every link is back")
    assert (healed["validators"], healed["nodes"][0]["agrees"]) == (4, True)


def stands_still(host):
    return time.time() - (node_of(host).state_path / "data.mdb").stat().st_mtime > STALLED_AFTER_S + 5


@pytest.mark.soak  # it needs root; `test_restore.py` does this on one host
def test_a_town_runs_on_the_others_gateways_while_its_own_node_is_restored(four):
    north, east, _, _ = four
    north.run("market", "init", "town", "--network", "valley", "--organisation", "north")
    north.run("network", "down", "valley")
    north.run("network", "backup", "valley", "north-1", "--out", "north-1.backup", "--with-keys")
    shutil.rmtree(node_of(north).path)
    with subprocess.Popen(north.command("market", "serve", "town"), cwd=north.home) as served:
        try:
            wait_for(lambda: served.poll() is not None or has_town(east), "the town opens its market")
            assert served.poll() is None
        finally:
            served.kill()
    lost_at = height(east)
    north.run("network", "restore", "valley", "north-1.backup")
    assert read_signing_state(node_of(north)).place[0] > lost_at
    north.run("network", "up", "valley", "--ready-within", TIMEOUT_S)
    abstains_until = read_signing_state(node_of(north)).place[0]
    address = bytes.fromhex(ask(north, "status")["validator_info"]["address"])
    wait_for(lambda: last_vote_at(east, address) > abstains_until, "it signs again")

    north.run("network", "down", "valley")
    shutil.rmtree(node_of(north).path)
    assert "has its vote for height" in north.run(
        "network", "restore", "valley", "north-1.backup", exit_codes=[2]
    )


def has_town(host):
    with Store(node_of(host).state_path, read_only=True) as store, store.snapshot() as view:
        return StateReader(view).get("accounts", keys.account("north.utility")) is not None


def last_vote_at(host, address):
    """Return the height before the newest if its commit holds a validator's vote, else 0."""
    commit = ask(host, "block")["block"]["last_commit"]
    voters = {each["validator_address"] for each in commit["signatures"]}
    return int(commit["height"]) if address.hex().upper() in voters else 0
