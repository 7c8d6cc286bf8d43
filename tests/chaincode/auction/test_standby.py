"""Bids on standby touch no home unless somebody sells, and then trade as if they had been in the book."""

import pytest

from chaincode.api import Forbidden, InvalidArgument
from chaincode.api.errors import UnknownFunction
from chaincode.auction import batch_orders, standby
from chaincode.auction.batch_records import PlaceBatch
from chaincode.auction.errors import BookClosed, BookFull
from chaincode.auction.records import Side
from chaincode.registry.records import ClientId
from tests.chaincode.auction.hosted import EAST, HostedStreet, add_guests, seen
from tests.chaincode.auction.neighbourhood import GATE_S, MARKET, SLOT_S, UTILITY

CLOSES_S = SLOT_S - GATE_S
BIDS = {"h00": [(400, 250), (100, 130)], "h01": [(300, 250)]}


@pytest.fixture
def street():
    hosted = HostedStreet(money_nano=1_000_000)
    yield hosted
    hosted.assert_timers_never_fail()


def stand_by(street, rows, *, who=UTILITY):
    request = PlaceBatch(market_id=MARKET, slot_start_s=SLOT_S, rows=list(rows.items()))
    street.submit(who, "auction:place_standby_batch", request)


def waiting(street):
    return [key for key in street.state()["auction"] if key.startswith("standby/")]


def test_without_a_seller_no_homes_record_changes_and_nothing_stays(street):
    street.place(street.homes[2], Side.BUY, 100, 200)
    street.batch({"h03": [(100, 200)]})
    accounts = street.state()["accounts"]
    stand_by(street, BIDS)
    assert street.state()["accounts"] == accounts
    street.clear()
    assert (street.slot().status, street.slot().orders) == ("settled", 2)
    assert waiting(street) == []


SELLERS = {
    "family": lambda street: street.place(street.homes[2], Side.SELL, 600, 150),
    "agent at home": lambda street: street.place(street.agents[2], Side.SELL, 600, 150),
    "later batch": lambda street: street.batch({"h02": [(-600, 150)]}),
    "guest": lambda street: street.place(street.homes[4], Side.SELL, 600, 150),
    "guests' batch": lambda street: street.batch({"h00": [(-600, 150)]}, who=EAST),
}


@pytest.mark.parametrize("seller", SELLERS)
@pytest.mark.parametrize("rows_in_a_block", [1, 1_000])
def test_an_ask_of_the_last_second_trades_as_with_bids_in_the_book(seller, rows_in_a_block, monkeypatch):
    monkeypatch.setattr(standby, "MAX_ROWS", rows_in_a_block)
    usual, saving = HostedStreet(money_nano=1_000_000), HostedStreet(money_nano=1_000_000)
    for street, send in ((usual, HostedStreet.batch), (saving, stand_by)):
        add_guests(street, 1)
        for name, orders in BIDS.items():
            send(street, {name: orders})
        street.place(street.homes[3], Side.BUY, 500, 250)  # the same price, but later
        street.advance_to(CLOSES_S)
        SELLERS[seller](street)
        for more_s in (1, 2, 3):
            street.advance_to(CLOSES_S + more_s)
        street.assert_timers_never_fail()
    assert seen(saving) == seen(usual)
    price = saving.slot().price_nano_per_wh
    assert [saving.spent_nano(saving.homes[number]) for number in (0, 1, 3)] == [400 * price, 200 * price, 0]
    assert (saving.locked_nano(), waiting(saving)) == (0, [])


def test_a_block_places_only_so_many_rows(street, monkeypatch):
    monkeypatch.setattr(standby, "MAX_ROWS", 1)
    for name, orders in BIDS.items():
        stand_by(street, {name: orders})
    street.place(street.homes[2], Side.SELL, 600, 150)
    street.advance_to(CLOSES_S + 1)
    assert (len(waiting(street)), street.slot().status) == (1, "open")


def test_a_batch_that_is_sent_again_after_a_restart_buys_once(street):
    stand_by(street, BIDS)
    street.advance_to(CLOSES_S - 1)
    stand_by(street, BIDS)
    street.batch({"h01": BIDS["h01"], "h02": [(-5_000, 120)]})
    street.clear()
    assert street.slot().volume_wh == 400 + 100 + 300


@pytest.mark.parametrize(("own_wh", "bought_wh"), [(10, 500), (400, 500), (450, 500), (500, 500), (700, 700)])
def test_a_family_that_bids_beside_its_unseen_bids_does_not_buy_twice(street, own_wh, bought_wh):
    stand_by(street, {"h00": BIDS["h00"]})
    street.place(street.homes[0], Side.BUY, own_wh, 250)
    street.place(street.homes[2], Side.SELL, 3_000, 120)
    street.clear()
    assert street.slot().volume_wh == bought_wh
    assert street.locked_nano() == 0


def test_a_bid_that_the_agent_knew_of_takes_nothing_from_its_row(street):
    street.place(street.homes[0], Side.BUY, 300, 250)
    stand_by(street, {"h00": BIDS["h00"]})
    street.place(street.homes[2], Side.SELL, 3_000, 120)
    street.clear()
    assert street.slot().volume_wh == 300 + 500


def test_bids_are_checked_when_they_enter_the_book(street):
    stand_by(street, {"h00": [(5_000, 250)], "h01": [(300, 250)], "h02": [(200, 290)], "h03": [(70, 250)]})
    street.submit(street.homes[1], "registry:revoke_agent", ClientId(client_id=street.agents[1].client_id))
    street.place(street.homes[3], Side.SELL, 600, 150)
    street.clear()  # no money, no delegation, beyond the mandate, and on the other side
    assert (street.slot().status, street.slot().orders, street.slot().volume_wh) == ("settled", 1, 0)


def test_another_utility_cannot_buy_for_our_homes(street):
    add_guests(street, 0)
    stand_by(street, BIDS, who=EAST)
    street.place(street.homes[2], Side.SELL, 600, 150)
    street.clear()
    assert street.slot().volume_wh == 0


def test_a_batch_that_is_refused_as_a_whole_does_not_stop_the_book(street, monkeypatch):
    def refuse(*_):
        raise InvalidArgument(reason="the IDs are taken")

    stand_by(street, BIDS)
    street.place(street.homes[2], Side.SELL, 600, 150)
    street.place(street.homes[3], Side.BUY, 50, 250)
    monkeypatch.setattr(standby.order_ids, "require_unused_in_batch", refuse)
    street.clear()
    assert (street.slot().volume_wh, waiting(street)) == (50, [])


def test_a_book_that_clears_too_late_places_nothing(street):
    stand_by(street, BIDS)
    street.place(street.homes[2], Side.SELL, 600, 150)
    street.advance_to(SLOT_S)
    assert (street.slot().status, street.slot().orders, waiting(street)) == ("void", 1, [])


@pytest.mark.parametrize("orders", [[], [(0, 150)], [(100, 200), (-100, 150)], [(100, 200)] * 4])
def test_only_one_to_three_bids_of_a_home_can_stand_by(street, orders):
    with pytest.raises(InvalidArgument, match="1 to 3 bids"):
        stand_by(street, {"h00": orders})


def test_a_name_that_would_stop_the_books_timer_cannot_stand_by(street):
    with pytest.raises(InvalidArgument, match="a home's name"):
        stand_by(street, {"h00/1": [(100, 200)]})


def test_each_organisation_has_its_own_limits(street, monkeypatch):
    monkeypatch.setattr(standby, "MAX_BATCHED_ORDERS", 4)
    monkeypatch.setattr(batch_orders, "MAX_BATCHES", 2)
    add_guests(street, 1)
    stand_by(street, BIDS)
    with pytest.raises(BookFull, match="4"):
        stand_by(street, {"h02": [(1, 200), (1, 210)]})
    stand_by(street, {"h02": [(1, 200)]})
    with pytest.raises(BookFull, match="2"):
        stand_by(street, {"h03": [(1, 200)]})
    stand_by(street, BIDS, who=EAST)


def test_a_batch_cannot_stand_by_after_the_gate_for_a_home_or_under_earlier_rules(street):
    with pytest.raises(Forbidden):
        stand_by(street, BIDS, who=street.homes[0])
    street.advance_to(CLOSES_S + 1)
    with pytest.raises(BookClosed):
        stand_by(street, BIDS)
    with pytest.raises(UnknownFunction):
        stand_by(HostedStreet(0, rules=8), BIDS)
