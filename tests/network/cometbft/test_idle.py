"""A node at rest, under a clock and an engine that the test moves by hand."""

import json
from datetime import UTC, datetime

import pytest

from network.abci import abci_pb2 as wire
from network.cometbft.adapter import LedgerApplication
from network.cometbft.idle import PROBING_BLOCKS, IdleController, marker
from network.cometbft.rpc import RpcUnavailable
from network.transactions import READING
from tests.network.application.bench import Bench
from tests.network.application.trials import Alarm, Note
from tests.network.cometbft.rpc_answers import consensus_dump
from tests.network.community import Community

ACCEPT = wire.ResponseProcessProposal.PROPOSAL_STATUS_ACCEPT
VOTE = "Vote{0:AB 5/00/SIGNED_MSG_TYPE_PREVOTE(Prevote) 000000000000}"


class Node:
    """A node's application, its clock, and what its engine's RPC answers."""

    def __init__(self, bench):
        self.bench, self.now_s = bench, float(bench.time_s)
        self.peers, self.power, self.catching_up, self.answers = ["b", "c", "d"], 1, False, True
        self.prevotes, self.step, self.unsettled, self.offered = ["nil-Vote"] * 4, 2, False, []
        self.lead = 0
        self.rest = IdleController(
            bench.application,
            self,
            peers=[f"{name}@host:1" for name in self.peers],
            has_unsettled=lambda: self.unsettled,
            clock=lambda: self.now_s,
        )
        bench.application.rested_until_s = self.rest.rested_until_s
        self.abci = LedgerApplication(bench.application, bench.store, None, rest=self.rest)

    @property
    def height(self):
        return self.bench.application.info().height

    def call(self, method):
        if not self.answers:
            raise RpcUnavailable("unix:///rpc.sock", "no such file")
        if method == "net_info":
            return {"peers": [{"node_info": {"id": name}} for name in self.peers]}
        return {
            "validator_info": {"voting_power": self.power},
            "sync_info": {
                "catching_up": self.catching_up,
                "latest_block_height": str(self.height),
                "latest_block_time": f"{datetime.fromtimestamp(self.bench.time_s, UTC):%Y-%m-%dT%H:%M:%SZ}",
            },
        }

    def raw(self, method, tx=None):
        if method == "broadcast_tx_async":
            return self.offered.append(tx)
        if method == "dump_consensus_state":
            return consensus_dump(self.height, dict.fromkeys(self.peers, self.height + self.lead))
        place, votes = f"{self.height + 1}/0/{self.step}", [{"prevotes": self.prevotes}]
        return json.dumps({"round_state": {"height/round/step": place, "height_vote_set": votes}})

    def block(self, *transactions):
        self.bench.block(*transactions, after_s=int(self.now_s) - self.bench.time_s)
        self.rest.note_commit()

    def wanted_blocks(self):
        """Make blocks for as long as the node asks for them, and count them."""
        self.rest.look()
        for count in range(100):
            self.offered.clear()
            self.rest.wake()
            if not self.offered:
                return count
            assert self.admits(*self.offered)
            self.prevotes = ["nil-Vote"] * 4
            self.block()
        raise AssertionError("it never rests")

    def admits(self, raw):
        return not self.abci.check_tx(wire.RequestCheckTx(tx=raw)).code

    def lag_after(self, seconds):
        """Return how far the ledger's time is behind the clock, so long after a look at the engine."""
        self.rest.look()
        self.now_s += seconds
        self.rest.look()
        return self.now_s - self.bench.application.time_s()

    def sign(self, name="a"):
        return self.bench.sign(
            "ann", "trials:write", Note(name=name), valid_until_s=int(self.now_s) + 200
        ).raw

    def proposes(self, *raws, time_s):
        request = wire.RequestPrepareProposal(txs=raws, max_tx_bytes=1 << 20, time={"seconds": int(time_s)})
        return list(self.abci.prepare_proposal(request).txs)

    def accepts(self, *raws, time_s):
        request = wire.RequestProcessProposal(
            txs=raws, time={"seconds": int(time_s)}, proposed_last_commit={"votes": [{}] * 4}
        )
        return self.abci.process_proposal(request).status == ACCEPT


@pytest.fixture
def starting(tmp_path):
    bench = Bench(tmp_path / "data", Community())
    yield Node(bench)
    bench.store.close()


@pytest.fixture
def node(starting):
    assert starting.wanted_blocks() == PROBING_BLOCKS
    starting.lag_after(10)
    return starting


def test_at_rest_the_ledgers_time_goes_on_and_no_marker_is_admitted(node):
    assert node.lag_after(250) == 1
    assert node.wanted_blocks() == 0
    assert not node.admits(marker(node.height))


def test_a_due_timer_gets_a_marker_that_no_block_holds_and_the_next_check_removes(node):
    node.block(node.bench.sign("ann", "trials:set_alarm", Alarm(name="a", at_s=int(node.now_s) + 40)))
    node.now_s += 40.9
    assert node.wanted_blocks() == 0
    node.now_s += 0.1
    asking = marker(node.height)
    assert node.admits(asking)
    assert not node.admits(asking + b"0")
    assert node.proposes(asking, time_s=node.now_s) == []
    assert not node.accepts(asking, time_s=node.now_s)
    node.bench.block(after_s=0)  # the first block after a rest has an old time
    assert not node.admits(asking)
    assert node.wanted_blocks() == 1
    assert node.bench.timers() == 0


def test_a_node_joins_a_validator_that_has_voted_alone(node):
    node.prevotes[2] = VOTE
    assert node.wanted_blocks() == 1


def test_a_lost_peer_makes_a_validator_probe_and_a_stranger_does_not(node):
    node.peers.append("stranger")
    assert node.wanted_blocks() == 0
    node.peers.remove("c")
    assert node.lag_after(20) == 21
    assert node.wanted_blocks() == PROBING_BLOCKS
    assert node.lag_after(20) == 1


@pytest.mark.parametrize(
    "trouble", [{"step": 4}, {"answers": False}, {"unsettled": True}, {"peers": [], "power": 0}], ids=str
)
def test_the_ledgers_time_stands_still_while_a_block_is_owed(node, trouble):
    vars(node).update(trouble)
    assert node.lag_after(30) == 31


def test_a_waiting_transaction_holds_the_ledgers_time_at_once(node):
    assert node.admits(node.sign())
    assert node.lag_after(30) == 31


def test_a_node_that_catches_up_tells_the_time_of_its_blocks(starting):
    starting.catching_up = True
    starting.rest.look()
    starting.block()
    assert starting.lag_after(3_600) == 3_600


def test_a_validator_far_behind_tells_the_time_of_its_blocks_although_its_engine_says_nothing(node):
    node.now_s += 600
    node.lead = 1_600
    node.peers = ["b", "c"]
    node.rest.look()
    assert node.rest.behind_blocks == 1_600
    assert node.bench.application.time_s() == node.bench.time_s
    node.lead = 0
    node.rest.look()
    assert node.rest.behind_blocks == 0


def test_an_observer_asks_for_no_block_that_nobody_would_make(starting):
    starting.power, starting.unsettled = 0, True
    starting.rest.look()
    starting.rest.want_present()
    assert (starting.wanted_blocks(), starting.lag_after(30)) == (0, 1)


def test_an_observer_asks_for_two_blocks_in_the_name_of_a_member_who_waits(starting):
    node, until_s = starting, int(starting.now_s) + 200
    node.power = 0
    node.rest.look()
    reader = node.bench.sign("ann", READING, None, valid_until_s=until_s).raw
    node.rest.want_present(reader)
    node.rest.wake()
    node.rest.wake()
    [asking] = node.offered
    assert node.proposes(asking, time_s=node.now_s) == []
    for _ in range(2):
        assert node.admits(asking)
        node.block()
    assert not node.admits(asking)
    assert node.admits(marker(node.height + 2, reader))
    assert not node.admits(marker(node.height + 3, reader))
    assert not any(node.admits(marker(node.height, each)) for each in (b"junk", reader[:-1], node.sign()))
    assert node.lag_after(300) == 1
    assert not node.admits(marker(node.height, reader))


def test_a_transaction_waits_for_a_block_of_its_own_time_however_slow_blocks_are(node):
    old_s = node.now_s
    node.lag_after(250)
    first = node.sign()
    assert node.admits(first)
    assert node.proposes(first, time_s=old_s) == []
    voted_s = node.now_s
    node.bench.block(after_s=0)
    node.rest.note_commit()
    node.now_s += 30
    second = node.sign("b")
    assert node.admits(first)
    assert node.admits(second)
    assert node.proposes(first, second, time_s=voted_s) == [first]
    assert node.accepts(first, time_s=voted_s)


def test_a_late_transaction_is_voted_down_until_an_honest_proposer_has_had_its_turn(node):
    old_s = node.now_s
    node.lag_after(250)
    late = node.sign()
    assert node.accepts(time_s=old_s)
    assert node.accepts(late, time_s=node.now_s - 4)
    assert [node.accepts(late, time_s=old_s) for _ in range(3)] == [False, False, True]
    node.block()
    assert not node.accepts(late, time_s=node.now_s - 6)


@pytest.mark.parametrize(("blocks", "is_proposed"), [(4, False), (5, True)])
def test_a_clock_that_is_ahead_of_block_after_block_holds_no_transaction_back(node, blocks, is_proposed):
    for _ in range(blocks):
        assert node.accepts(time_s=node.now_s - 30)
        node.block()
    raw = node.sign()
    assert node.admits(raw)
    assert bool(node.proposes(raw, time_s=node.now_s - 30)) is is_proposed
    assert not node.proposes(raw, time_s=node.now_s - 32)
