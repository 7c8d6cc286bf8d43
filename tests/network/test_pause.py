from concurrent.futures import ThreadPoolExecutor

import pytest

from network import pause as module
from network.pause import LONGEST_PAUSE_S, RESTING_BLOCKS, Pause
from tests.network.community import Community


class Chain:
    """A pause whose blocks and clock are moved by hand."""

    def __init__(self):
        self.now_s = 0.0
        self.pause = Pause(blocks=2, clock=lambda: self.now_s)
        self._community = Community()

    def send(self, name):
        tx = self._community.sign(name, "accounts:transfer")
        self.pause.note_arrival(tx)
        return tx

    def block(self, *names, takes_s=0.01):
        tx_ids = [self.send(name).tx_id for name in names]
        self.pause.note_proposal()
        self.now_s += takes_s
        self.pause.note_commit(tx_ids)


@pytest.fixture
def chain():
    return Chain()


@pytest.mark.parametrize("takes_s", [0.001, 0.05])
def test_the_pause_follows_the_time_that_blocks_take_and_not_the_pauses_before(chain, takes_s):
    for _ in range(3):
        chain.now_s += chain.pause.left_s()
        chain.block("ann", takes_s=takes_s)
        assert chain.pause.left_s() == pytest.approx(2 * takes_s)


def test_slow_blocks_cannot_stretch_the_pause_beyond_its_limit(chain):
    chain.block("ann", takes_s=60)
    assert chain.pause.left_s() == pytest.approx(LONGEST_PAUSE_S)


def test_no_pause_follows_an_empty_block(chain):
    chain.block("ann")
    chain.block()
    assert chain.pause.left_s() == 0


def test_nobody_waits_for_a_sender_who_came_once(chain):
    chain.block("ann")
    chain.send("bob")
    assert chain.pause.left_s() == 0


def test_senders_who_take_turns_are_brought_into_one_block(chain):
    for name in ("ann", "bob", "ann"):
        chain.block(name)
    chain.send("bob")
    assert chain.pause.left_s() > 0
    chain.send("ann")
    assert chain.pause.left_s() == 0


def test_a_sender_who_stays_away_costs_one_pause_that_no_arrival_lengthens(chain):
    chain.block("ann", "bob")
    chain.block("ann", "bob")
    chain.now_s += chain.pause.left_s()
    sent = chain.send("bob")
    assert chain.pause.left_s() == pytest.approx(0)
    assert chain.pause.wait() == [sent.raw]
    chain.block("bob")
    chain.send("bob")
    assert chain.pause.left_s() == 0


def test_senders_who_wait_for_each_other_are_seldom_delayed(chain):
    delayed = 0
    for name in ("ann", "bob") * RESTING_BLOCKS:
        chain.send(name)
        delayed += chain.pause.left_s() > 0
        chain.block(name)
    assert delayed == 3


def test_a_full_block_ends_the_pause_and_nothing_more_is_kept(chain, monkeypatch):
    chain.block("ann")
    chain.block("ann")
    monkeypatch.setattr(module, "MAX_BLOCK_BYTES", 1)
    first, _ = chain.send("bob"), chain.send("bob")
    assert chain.pause.left_s() == 0
    assert chain.pause.wait() == [first.raw]


def test_the_awaited_transaction_wakes_the_proposer(chain, monkeypatch):
    monkeypatch.setattr(module, "LONGEST_PAUSE_S", 120)
    chain.block("ann", takes_s=120)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(chain.pause.wait)
        sent = chain.send("ann")
        assert waiting.result(timeout=60) == [sent.raw]
