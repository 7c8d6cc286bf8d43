"""Four validators with the slow heartbeat: what wakes them, and what they make of losses."""

import time

import pytest

from chaincode.escrow.agreements import Deploy
from network.cometbft.idle import marker
from tests.network.faults.network import ACCOUNTS
from tests.network.waiting import wait_for

pytestmark = pytest.mark.long

QUIET_S = 4


@pytest.fixture(scope="module")
def network(make_network):
    return make_network(heartbeat_s=3_600).start()


@pytest.fixture
def home(network):
    with network.client(identity=network.community.member(ACCOUNTS[0]), patience_s=240) as client:
        yield client


def at_rest(client):
    """Return the ledger's description once its time has gone on without a block."""
    found = client.describe()
    while True:
        height, since_s = found.height, max(found.block_time_s, time.time())
        found = wait_for(
            lambda: (now := client.describe()).block_time_s > since_s + QUIET_S and now,  # noqa: B023
            "the ledger's time goes on",
        )
        if found.height == height:
            return found


def deploy(client, *, for_s):
    last_s = int(time.time()) + for_s
    return client.submit("escrow:deploy", Deploy(energy_wh=1, amount_nano=1, expires_at_s=last_s))


def test_a_transaction_and_a_timer_wake_a_network_that_a_strangers_marker_does_not(network, home):
    rested = at_rest(home)
    assert network.nodes[0].ask("broadcast_tx_sync", tx=marker(rested.height))["code"]
    made = deploy(home, for_s=15)
    assert made.height >= rested.height + 2
    assert made.block_time_s >= rested.block_time_s
    expired = next(home.events(made.height, contract="escrow", name="agreement_expired"))
    blocks = home.blocks(rested.height + 1, to_height=expired.height)
    assert sum(len(block.results) for block in blocks) == 1
    at_rest(home)
    assert {node.ask("num_unconfirmed_txs")["total"] for node in network.nodes} == {"0"}
    # A node may be repairing a link, but any other alarm is wrong at once.
    assert [alarm for alarm in network.status().alarms if "no connection to" not in alarm] == []
    network.wait_status(lambda found: found.alarms == [], "all nodes are linked")


def test_events_up_to_a_height_to_come_wake_the_network(home):
    height = at_rest(home).height + 3
    assert list(home.events(height - 2, to_height=height, contract="escrow")) == []
    assert home.describe().height >= height


def test_a_lost_quorum_shows_without_a_transaction_and_one_lost_validator_is_no_stall(network, home):
    height = network.height()
    network.nodes[3].kill()
    network.wait_height(height + 3, network.nodes[:3])
    at_rest(home)
    assert [node.state for node in network.status().nodes] == ["running"] * 3 + ["stopped"]
    network.nodes[2].kill()
    network.wait_status(
        lambda found: {node.state for node in found.nodes[:2]} == {"stalled"}, "a stall shows"
    )
    network.nodes[2].start()
    assert deploy(home, for_s=3_600).height > height
