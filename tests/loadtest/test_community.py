"""A test community on a ledger whose members have voted for other market rules."""

from contextlib import closing

import pytest

from chaincode.auction.batch_records import BatchResult
from chaincode.auction.records import Side
from loadtest.generator.arrivals import LoadError
from loadtest.generator.tally import Tally
from loadtest.testbed.community import Community, random_batch, random_order
from loadtest.testbed.servers import HOMES_OF, Servers
from network.client._attempts import LATE
from network.client._submitter import Submitter
from tests.loadtest.votes import vote_for
from wattloom import DAY_S


@pytest.fixture(scope="module")
def servers():
    with Servers() as running:
        running.start_ledger(1)
        yield running


@pytest.mark.parametrize(
    ("rules", "slots"),
    [
        ({}, 96),
        ({"gate_closure_s": 3_600}, 96),
        ({"gate_closure_s": 7 * DAY_S}, 96),
        ({"horizon_s": DAY_S}, 47),
        ({"horizon_s": DAY_S, "gate_closure_s": DAY_S - 1_800}, 1),
        ({"highest_price_cap_nano_per_wh": 1}, 96),
    ],
)
def test_the_first_and_the_last_slot_take_orders_under_any_rules(servers, rules, slots):
    vote_for(servers, **rules)
    community = servers.community()
    assert community.slots == slots
    first = community.open_market()
    home = community.add_hosted_home()
    names = [community.add_delegating_home() for _ in range(2)]
    for later in {0, slots - 1}:
        order = random_order(first, Side.BUY, slots_later=later, prices=community.prices)
        home.client.submit("auction:place_order", order)
        batch = random_batch(first, names, slots_later=later, prices=community.prices)
        assert community.utility.client.submit("auction:place_batch", batch, BatchResult).result.placed == 6


def test_a_transaction_that_is_sent_again_counts_as_a_retry(servers, monkeypatch):
    tally = Tally()
    authority = servers.authorities[HOMES_OF]
    submit = Submitter.submit
    lost = [LATE] * 2
    monkeypatch.setattr(Submitter, "submit", lambda *arguments: lost.pop() if lost else submit(*arguments))
    with closing(Community(servers.addresses, ca_pem=servers.ca_pem, authority=authority, tally=tally)):
        assert tally.retries >= 2  # a slow machine may add more


def test_rules_that_leave_no_slot_open_are_named(servers):
    vote_for(servers, horizon_s=DAY_S, gate_closure_s=DAY_S - 1)
    community = servers.community()
    with pytest.raises(LoadError, match="horizon_s of 86400 and gate_closure_s of 86399"):
        community.open_market()
