"""Private bids through a real gateway: many at once, repeated, and on their way during an erasure."""

import os
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from hashlib import sha256

import pytest

from chaincode.api import Private
from chaincode.api.private import seal
from network.client import Client, Refused
from network.transactions import sign
from network.wire import gateway_pb2 as wire
from tests.chaincode.plugins.private_bids import Bid, Lot, Price, Progress, bid_of
from tests.docs.pages import ROOT
from tests.network.private.solo_ledger import ANN, NORTH, START_S, make_ledger, serving
from tests.network.waiting import wait_for


@pytest.fixture(scope="module")
def ledger(tmp_path_factory):
    with serving(make_ledger(tmp_path_factory.mktemp("bids") / "ledger")) as served:
        yield served


def store_without_submitting(ledger, bid):
    arguments, [payload] = seal(bid, function="bids:revise", client_id=ANN.client_id, draw_salt=os.urandom)
    options = {"chain_id": "private", "valid_until_s": int(ledger.now_s()) + 500, "introduce": True}
    tx = sign(ANN, function="bids:revise", arguments=arguments, **options)
    ledger.stub.StorePayload(
        wire.StorePayloadRequest(transaction=tx.raw, readers=["north"], payload=payload.content)
    )
    return tx, payload.payload_id


def test_more_calls_than_places_all_pass_with_the_most_fields(ledger, monkeypatch):
    monkeypatch.setattr("network.private.keeper.MAX_AWAITED_PER_MEMBER", 3)
    before = set(ledger.files.ids())
    with ThreadPoolExecutor(6) as pool:
        list(pool.map(ledger.client.submit, ["bids:store"] * 6, [bid_of(*range(16), salt=None)] * 6))
    burst = set(ledger.files.ids()) - before
    assert len(burst) == 6 * 16
    assert ledger.client.submit("bids:purge", Lot(), Progress).result.is_done
    wait_for(lambda: burst.isdisjoint(ledger.files.ids()), "the erasure")
    with pytest.raises(Refused, match="at most 16 private fields"):
        ledger.client.submit("bids:store", bid_of(*range(17), salt=None))


def test_repeated_bids_stay_readable_and_their_erasure_waits_for_no_expiry(ledger):
    for nano in (100, 100, 110, 100):
        receipt = ledger.client.submit("bids:revise", bid_of(nano, key="bid/r"), Bid, valid_for_s=500)
        assert ledger.client.evaluate("bids:read", Lot(key="bid/r"), Price).nano == nano
    ledger.client.submit("bids:purge", Lot(key="bid/r"))
    wait_for(lambda: not ledger.files.has(receipt.result.prices[0].payload_id), "the erasure")


def test_a_bid_on_its_way_survives_an_erasure_and_a_restart_until_it_expires(tmp_path):
    folder = make_ledger(tmp_path / "ledger")
    with serving(folder) as ledger:
        ledger.client.submit("bids:revise", bid_of(100))
        late, late_id = store_without_submitting(ledger, bid_of(100))
        ledger.client.submit("bids:revise", bid_of(110))
    with serving(folder) as ledger:
        ledger.client.send(late.raw)
        assert ledger.client.evaluate("bids:read", Lot(), Price).nano == 100
        store_without_submitting(ledger, bid_of(110))
        ledger.ahead_s = 600
        wait_for(lambda: ledger.files.ids() == [late_id], "the expiry")


def test_a_receipt_has_the_salt_and_does_not_print_it(ledger):
    price = Private.of(Price(nano=5), readers=["north"])
    receipt = ledger.client.submit("bids:store", {"key": "bid/s", "prices": [price]}, Bid)
    [field] = receipt.result.prices
    assert sha256(receipt.salts[field.hash] + b'{"nano":5}').hexdigest() == field.hash
    assert "salts" not in repr(receipt)


@pytest.mark.parametrize("price", [{"nano": 5}, Price(nano=5), 5])
def test_a_dict_with_an_unwrapped_value_is_not_sent(ledger, price):
    with pytest.raises(ValueError, match=r"nothing was sent, because \$\.prices\[0\]"):
        ledger.client.submit("bids:store", {"prices": [price]})


def test_a_misspelt_contract_and_the_history_of_a_prefix_get_no_silent_answer(ledger):
    with pytest.warns(UserWarning, match="no contract 'bid', only .*bids"):
        assert list(ledger.client.events(1, to_height=1, contract="bid")) == []
    auditor = NORTH.issue_client("ada", role="auditor", not_before_s=START_S)
    with Client([ledger.address], **ledger.options | {"identity": auditor}) as client:
        assert client.history("bids", "bid/none").items == []
        with pytest.raises(Refused, match="one whole key"):
            client.history("bids", "bid/")


def test_the_manuals_listener_counts_each_event_once_although_it_crashes_within_a_block(ledger):
    guide = (ROOT / "docs/how-to/contract-author/write-a-contract.md").read_text("utf-8")
    listener = {}
    exec(guide.partition("```py\n")[2].partition("```")[0], listener)
    height = ledger.client.submit("bids:store", bid_of(1, 2, 3, key="bid/l")).height
    events = [
        (event.height, event.sequence)
        for event in ledger.client.events(1, to_height=height, contract="ledger")
    ]
    crashes = events[-2:]

    def handle(event):
        database.execute("INSERT INTO seen VALUES (?, ?)", (event.height, event.sequence))
        if (event.height, event.sequence) == crashes[0]:
            raise InterruptedError(crashes.pop(0))

    with closing(sqlite3.connect(":memory:")) as database:
        database.execute("CREATE TABLE seen (height, sequence)")
        while crashes:
            with pytest.raises(InterruptedError):
                listener["follow"](ledger.client, database, handle, "ledger")
        assert database.execute("SELECT * FROM seen").fetchall() == events[:-1]
