"""Who keeps a place in a full book."""

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from chaincode.api.records import decode
from chaincode.auction import keys, places
from chaincode.auction.errors import BookFull
from chaincode.auction.records import OrderTerms, Sealing, Side, WorstPlaces
from tests.chaincode.auction.neighbourhood import FEED_IN, GRID, MARKET, SLOT_S, Neighbourhood

ROOM = 4


@pytest.fixture(autouse=True)
def small_books(monkeypatch):
    """Books of four places, of which two are on the list of the worst."""
    monkeypatch.setattr(places, "MAX_ORDERS", ROOM)
    monkeypatch.setattr(places, "LISTED", 2)


def test_a_better_order_takes_the_place_of_the_worst(street, refused):
    anna, bert, cleo = street.homes
    kept, lost = street.bid(anna, 100, 250), street.bid(anna, 100, 150)
    for price in (200, 150):
        street.bid(bert, 100, price)
    refused(BookFull, street.bid, cleo, 100, 150)
    better = street.bid(cleo, 100, 151)
    assert street.event_names()[-1] == "order_displaced"
    assert street.exposure(bert).orders != []
    assert street.exposure(bert).buying_wh == 100
    assert street.account(bert).locked_nano == 20_000
    assert street.slot().orders == ROOM
    assert street.slot().demand_wh == 400
    for order in (kept, lost, better):
        assert street.order(order).order is not None


def test_many_small_orders_at_the_best_price_do_not_shut_out_a_large_one(street):
    anna, bert, _ = street.homes
    for _ in range(ROOM):
        street.bid(anna, 1, GRID)
    assert street.bid(bert, 1_000, 200).order_id in street.exposure(bert).orders


def test_in_a_full_book_each_side_can_claim_half_of_the_places(street, refused):
    anna, bert, cleo = street.homes
    for _ in range(ROOM):
        street.bid(anna, 1_000, GRID)
    for _ in range(ROOM // 2):
        street.ask(bert, 1, GRID)
    assert (street.slot().orders, street.slot().bids) == (ROOM, ROOM // 2)
    refused(BookFull, street.ask, cleo, 1, GRID)
    refused(BookFull, street.bid, cleo, 1, GRID)


def test_in_a_full_sealed_book_the_home_with_most_orders_loses_one():
    street = Neighbourhood(3, sealing=Sealing(reveal_s=60, forfeit_nano=5))
    anna, bert, cleo = street.homes
    terms = OrderTerms(side=Side.SELL, energy_wh=1, price_nano_per_wh=FEED_IN)
    for home in (bert, anna, anna, anna):
        last = street.commit(home, terms)
    street.commit(cleo, terms)
    assert last.order_id not in street.exposure(anna).orders
    assert street.account(anna).locked_nano == 2 * 5
    with pytest.raises(BookFull):
        street.commit(cleo, terms)


steps = st.lists(
    st.tuples(
        st.sampled_from(["place", "place", "amend", "cancel"]),
        st.integers(0, 3),
        st.integers(1, 3),
        st.integers(FEED_IN, FEED_IN + 4),
    ),
    max_size=25,
)


@settings(max_examples=60, deadline=None, suppress_health_check=list(HealthCheck))
@given(steps=steps)
def test_the_stored_list_of_worst_orders_matches_the_book_after_any_changes(steps):
    street = Neighbourhood(4)
    for step, at, energy_wh, price in steps:
        home = street.homes[at]
        side = Side.SELL if at == 3 else Side.BUY
        own = street.exposure(home).orders
        if step == "place" or not own:
            try:
                street.place(home, side, energy_wh, price)
            except BookFull:
                assert street.slot().orders == ROOM
        else:
            order = street.order_by_id(own[0])
            if step == "amend":
                street.amend(home, order, energy_wh, price)
            else:
                street.cancel(home, order)
        assert street.slot().orders == len(book(street)) <= ROOM
        listed = street.state()["auction"].get(keys.worst(MARKET, SLOT_S))
        for group, found in decode(listed, WorstPlaces).places.items() if listed else ():
            own = [order for order in book(street) if order.terms.side == group]
            ranked = sorted((-offers(order), order.position) for order in own)
            assert bool(found) == bool(ranked)
            assert [(-place.offers, place.position) for place in found] == ranked[len(ranked) - len(found) :]


def book(street):
    return [street.order_by_id(id_) for home in street.homes for id_ in street.exposure(home).orders]


def offers(order):
    """Say independently of the product what an order offers the other side."""
    price = order.terms.price_nano_per_wh
    return order.terms.energy_wh * (GRID - price if order.terms.side is Side.SELL else price - FEED_IN)


def test_of_bids_that_offer_a_seller_nothing_after_the_fee_the_latest_loses_its_place(street):
    anna, bert, cleo = street.homes
    street.set_tariff(fee=(20,))
    street.bid(anna, 1_000, FEED_IN)
    for _ in range(ROOM - 1):
        street.bid(bert, 1, FEED_IN)
    street.bid(cleo, 1, GRID)
    assert street.exposure(anna).buying_wh == 1_000
    assert street.exposure(bert).buying_wh == ROOM - 2
