"""The ledger's time goes on while nobody does anything, and every deadline with it."""

import time
from itertools import islice

from chaincode.accounts.records import Account, Party
from network.client import State
from tests.network.waiting import wait_for

REST_S = 4

VALID_S = 10
"""A transaction needs a block of its own time; on a busy machine that takes seconds."""


def rested(client):
    """Return the ledger's description once its time is well past its newest block."""

    def look():
        found = client.describe()
        return found if found.block_time_s >= found.newest_block_s + REST_S else None

    return wait_for(look, "the ledger rests")


def test_a_member_who_waits_for_blocks_gets_empty_ones_whose_time_goes_on(town):
    blocks = town.client().blocks()
    seen = list(islice(blocks, 4))
    blocks.close()
    assert [block.results for block in seen] == [()] * 4
    times = [block.block_time_s for block in seen]
    assert times == sorted(times)
    assert times[0] < times[-1]


def test_the_first_transaction_after_a_rest_is_judged_at_the_present(town):
    before = rested(town.client())
    anna = town.member("anna")
    sent_s = time.time()
    receipt = anna.submit("accounts:open", Party(party_id=anna.party_id), Account, valid_for_s=590)
    assert max(before.block_time_s, int(sent_s) - 1) <= receipt.block_time_s <= time.time()


def test_an_id_is_known_for_good_also_after_its_validity(town):
    anna = town.member("anna")
    receipt = anna.submit("accounts:open", Party(party_id=anna.party_id), Account, valid_for_s=VALID_S)
    end_s = time.time() + VALID_S
    past = next(block for block in town.client().blocks(receipt.height) if block.block_time_s > end_s)
    town.saw(past.height)
    status = anna.client.status(receipt.tx_id)
    assert (status.state, status.height, status.data) == (State.COMMITTED, receipt.height, receipt.data)
