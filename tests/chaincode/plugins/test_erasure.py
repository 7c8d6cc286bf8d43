"""An erasure removes the values that a contract has replaced, and never the one that it stores."""

from itertools import product
from pathlib import Path

import pytest

from chaincode.api import InvalidArgument, Private
from chaincode.api.errors import InvalidValue, PrivateDataErased
from chaincode.api.private import seal
from chaincode.testing import Call, MemoryLedger, caller
from tests.chaincode.plugins.private_bids import Bid, Lot, Price, Progress, bid_of, bids

ANN = caller("north.ann", "home")
DAY_S = 86_400


@pytest.fixture
def ledger():
    return MemoryLedger([bids])


def standing(ledger, key="bid/a"):
    return ledger.evaluate(ANN, "bids:read", Lot(key=key), Price).nano


@pytest.mark.parametrize("function", ["bids:revise", "bids:overwrite"])
def test_only_the_last_bid_is_kept_in_any_order_and_within_one_block(ledger, function):
    for nanos in product([100, 110], repeat=3):
        for nano in nanos:
            ledger.submit(ANN, function, bid_of(nano))
            assert standing(ledger) == nano
            assert len(ledger.payloads) == 1
        ledger.run_block([Call(ANN, function, bid_of(nano)) for nano in nanos], time_s=ledger.time_s)
        assert standing(ledger) == nanos[-1]
        assert len(ledger.payloads) == 1


def test_a_repeated_bid_survives_the_later_erasure_of_the_one_that_it_replaces(ledger):
    for _ in range(2):
        ledger.submit(ANN, "bids:revise", bid_of(100, erase_earlier_at_s=ledger.time_s + DAY_S))
    ledger.advance_to(ledger.time_s + 2 * DAY_S)
    assert standing(ledger) == 100


def test_a_bid_that_returns_before_its_replaced_copy_is_erased_stays(ledger):
    for nano in (100, 110, 100):
        ledger.submit(ANN, "bids:revise", bid_of(nano, erase_earlier_at_s=ledger.time_s + DAY_S))
    ledger.advance_to(ledger.time_s + 2 * DAY_S)
    assert standing(ledger) == 100
    assert len(ledger.payloads) == 1


def test_a_deadline_stays_if_a_record_still_holds_the_value_or_it_is_not_stored_again(ledger):
    ledger.submit(ANN, "bids:store", bid_of(100, erase_at_s=ledger.time_s + DAY_S))
    ledger.submit(ANN, "bids:store", bid_of(110, erase_at_s=ledger.time_s + DAY_S))
    ledger.submit(ANN, "bids:store", bid_of(110, key="bid/b"))
    ledger.submit(ANN, "bids:withdraw", bid_of(100, key="bid/c"))
    assert len(ledger.payloads) == 2
    ledger.advance_to(ledger.time_s + DAY_S)
    assert ledger.payloads == {}


def test_an_overwritten_value_stays_if_the_call_then_stores_it_under_another_key(ledger):
    for nano in (100, 110):
        ledger.submit(ANN, "bids:store", bid_of(nano, salt=None))
    ledger.submit(ANN, "bids:archive", Lot())
    assert standing(ledger, "bid/archived") == 110
    assert len(ledger.payloads) == 1
    ledger.submit(ANN, "bids:purge", Lot(key="bid/archived"))
    assert ledger.payloads == {}


def test_a_repeated_bid_has_its_own_deadline(ledger):
    start_s = ledger.time_s
    for days in (1, 2):
        ledger.submit(ANN, "bids:revise", bid_of(100, erase_at_s=start_s + days * DAY_S))
    ledger.advance_to(start_s + DAY_S)
    assert standing(ledger) == 100
    ledger.advance_to(start_s + 2 * DAY_S)
    assert ledger.payloads == {}


def test_a_value_that_is_sent_again_but_not_stored_is_erased_and_stays_so(ledger):
    ledger.submit(ANN, "bids:store", bid_of(100))
    for _ in range(2):
        ledger.submit(ANN, "bids:withdraw", bid_of(100))
        assert ledger.payloads == {}


@pytest.mark.parametrize("at_s", [0, 30 * DAY_S, 3_650 * DAY_S])
def test_a_duration_is_refused_as_a_time(ledger, at_s):
    with pytest.raises(InvalidArgument, match=f"block_time_s \\+ {at_s}"):
        ledger.submit(ANN, "bids:store", bid_of(100, erase_at_s=at_s))


def test_only_a_version_from_earlier_rules_stores_a_value_that_it_erases_at_once():
    ledger = MemoryLedger([bids], rules_version=6)
    ledger.upgrade(rules_version=7)
    ledger.submit(ANN, "bids:store", bid_of(100, erase_at_s=ledger.time_s - DAY_S))
    assert ledger.payloads == {}
    ledger.upgrade(bids.next_version())
    with pytest.raises(InvalidValue, match="erases the private value that it stores"):
        ledger.submit(ANN, "bids:store", bid_of(110, erase_at_s=ledger.time_s - DAY_S))


def test_rules_6_still_erase_a_repeated_bid():
    ledger = MemoryLedger([bids], rules_version=6)
    for _ in range(2):
        ledger.submit(ANN, "bids:revise", bid_of(100))
    with pytest.raises(PrivateDataErased):
        standing(ledger)


def test_all_overwritten_values_are_erased_except_one_that_another_record_holds(ledger):
    for first in range(0, 512, 16):
        ledger.submit(ANN, "bids:store", bid_of(*range(first, first + 16)))
    ledger.submit(ANN, "bids:store", bid_of(7, key="bid/b"))
    assert [ledger.call(ANN, "bids:purge", Lot(), Progress).is_done for _ in range(2)] == [False, True]
    assert len(ledger.payloads) == 1
    assert standing(ledger, "bid/b") == 7
    ledger.submit(ANN, "bids:purge", Lot(key="bid/b"))
    assert ledger.payloads == {}
    assert not [key for key in ledger.committed.values["ledger"] if key.startswith("private_by")]


def test_a_value_is_proven_with_its_salt(ledger):
    [field] = ledger.call(ANN, "bids:store", bid_of(100, salt=None), Bid).prices
    assert Private.hash_of(Price(nano=100), ledger.salts[field.hash]) == field.hash
    assert Private.hash_of(Price(nano=101), ledger.salts[field.hash]) != field.hash
    with pytest.raises(InvalidArgument, match="32 bytes"):
        Private.hash_of(Price(nano=100), b"short")


def test_the_manuals_test_vector_is_what_a_client_sends():
    guide = (Path(__file__).parents[3] / "docs/how-to/contract-author/private-data.md").read_text("utf-8")
    price = Private.of(Price(nano=5), readers=["south", "north"])
    field, _ = seal(price, function="bids:store", client_id="a" * 64, draw_salt=bytes)
    assert field.decode() in guide.replace("\n ", "")
