import time

import pytest

from chaincode.api.context import MarketClock
from market.agents.wording import as_english
from market.home_app.clock import HomeClock


@pytest.fixture
def set_clock(monkeypatch):
    """Return a function that sets this machine's clock forward by seconds."""
    true = time.time
    return lambda seconds: monkeypatch.setattr(time, "time", lambda: true() + seconds)


def test_a_clock_that_is_set_wrong_is_noticed_at_once_and_trusted_again_once_it_is_right(set_clock):
    clock = HomeClock()
    clock.witness("portal", time.time())
    assert clock.is_confirmed
    set_clock(3 * 3_600)
    assert "clock is 3 hours ahead of the market's" in as_english(clock.problem())
    set_clock(0)
    assert clock.problem() == ""


def test_a_ledger_that_stands_still_proves_nothing_and_one_that_is_ahead_does():
    clock = HomeClock()
    clock.see_block(int(time.time()) - 3_600)
    assert (clock.problem(), clock.is_confirmed) == ("", False)
    clock.see_block(int(time.time()) + 5 * 86_400)
    assert "5 days behind" in as_english(clock.problem())


def test_the_ledger_outvotes_a_portal_with_a_wrong_clock():
    clock = HomeClock()
    clock.witness("portal", time.time() + 3_600)
    assert clock.problem()
    clock.see_block(int(time.time()))
    assert clock.problem() == ""


def test_without_a_network_a_clock_is_wrong_if_it_is_behind_what_it_has_seen():
    clock = HomeClock(not_before_s=int(time.time()) + 30 * 86_400)
    assert "30 days behind" in as_english(clock.problem())
    clock.witness("portal", time.time())
    assert clock.problem() == ""


def test_simulated_markets_have_their_own_time():
    fast = HomeClock(fast=MarketClock(start_s=1_000_000, speed=60, since_s=int(time.time()) - 3_600))
    fast.see_block(fast.now_s())
    assert (fast.now_s() - 1_000_000) // 86_400 == 2
    assert fast.is_confirmed
    replayed = HomeClock(is_replayed=True)
    assert not replayed.is_known
    for block_time_s in (2_000, 1_000):
        replayed.see_block(block_time_s)
    assert (replayed.now_s(), replayed.signing_s()) == (2_000, 2_000)
