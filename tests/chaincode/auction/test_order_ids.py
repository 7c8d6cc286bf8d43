"""Heights begin again after a move to a network. No new record may then replace one that holds money."""

import pytest

from chaincode.api import InvalidArgument
from chaincode.auction.batch_records import PlaceBatch
from chaincode.auction.records import OrderTerms, Sealing, Side
from chaincode.testing import Call
from tests.chaincode.auction.hosted import HostedStreet
from tests.chaincode.auction.neighbourhood import MARKET, SLOT_S, UTILITY

BID = OrderTerms(side=Side.BUY, energy_wh=100, price_nano_per_wh=200)


def refuses_at_the_same_height(street, send):
    """Send for two homes at the same position, and return the IDs or results of both."""
    height = street.height
    first = send(0)
    street.height = height
    before = street.locked_nano()
    with pytest.raises(InvalidArgument, match="send the transaction again"):
        send(1)
    assert street.locked_nano() == before
    street.height = height + 1
    return first, send(1)


def test_an_open_order_is_not_replaced():
    street = HostedStreet()
    first, second = refuses_at_the_same_height(street, lambda home: street.bid(street.homes[home], 100, 200))
    assert street.order_by_id(first.order_id) == first != second


def test_a_sealed_order_is_not_replaced():
    street = HostedStreet(sealing=Sealing(reveal_s=600, forfeit_nano=1_000))
    first, second = refuses_at_the_same_height(street, lambda home: street.commit(street.homes[home], BID))
    assert first.order_id != second.order_id


def test_a_request_and_an_offer_are_not_replaced():
    street = HostedStreet()
    asked, _ = refuses_at_the_same_height(street, lambda home: street.ask_for(street.homes[home], 100))
    offers = refuses_at_the_same_height(
        street, lambda home: street.offer(street.homes[2 + home], asked, 50, 150)
    )
    assert street.offers(asked) == list(offers)


def test_a_batch_is_not_replaced():
    street = HostedStreet()
    results = refuses_at_the_same_height(street, lambda home: street.batch({f"h{home:02d}": [(100, 200)]}))
    assert [each.placed for each in results] == [1, 1]


def test_a_batch_at_another_position_does_not_get_the_order_ids_of_an_earlier_one():
    street = HostedStreet()
    height = street.height
    for home in ("h00", "h01"):
        street.batch({home: [(100, 200)]})
    street.height = height
    batch = PlaceBatch(market_id=MARKET, slot_start_s=SLOT_S, rows=[("h02", [(100, 200)])])
    calls = [Call(UTILITY, "auction:unknown"), Call(UTILITY, "auction:place_batch", batch)]
    _, outcome = street.run_block(calls, time_s=street.time_s)
    assert outcome.code == InvalidArgument.code
    assert street.account(street.homes[2]).locked_nano == 0
