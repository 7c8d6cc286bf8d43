from unittest.mock import patch

import pytest
from msgspec.structs import replace

from chaincode.accounts.errors import InsufficientFunds
from chaincode.api import Forbidden, InvalidArgument, NotFound, execution
from chaincode.auction import offers, turns
from chaincode.auction.errors import (
    BiddingClosed,
    BookFull,
    OwnRequest,
    PriceOutOfBounds,
    TooLateToBid,
    TooManyOrders,
)
from chaincode.auction.messages import RequestRef
from chaincode.auction.records import MAX_OFFERS, MAX_ORDERS_OF_HOME, RequestStatus, Zone
from chaincode.metering.errors import BeyondCapacity
from chaincode.testing import caller
from tests.chaincode.auction.neighbourhood import (
    DAY_S,
    FEED_IN,
    GATE_S,
    GRID,
    MARKET,
    SLOT_S,
    START_S,
    UTILITY,
    Neighbourhood,
)


@pytest.fixture
def asked(street):
    """What the first home asks for: 1,000 Wh at no more than 250."""
    return street.ask_for(street.homes[0], 1_000, max_price_nano_per_wh=250)


def test_a_request_without_bidding_is_supplied_by_the_grid_at_once(street):
    anna = street.homes[0]
    done = street.ask_for(anna, 1_000, bidding=False)
    assert (done.status, done.grid_wh, done.amount_nano) == (RequestStatus.SETTLED, 1_000, 300_000)
    assert (street.spent_nano(anna), street.account(UTILITY).free_nano) == (300_000, 300_000)
    assert street.metered_trade_wh(anna) == 1_000


@pytest.fixture
def guest(street):
    """A home of another organisation than the market's utility."""
    home = caller("south.h00", "home")
    street.let_issue("south")
    officers = caller("south.office", "registrar"), caller("south.bank", "settlement-agent")
    street.register(home, registrar=officers[0], bank=officers[1])
    return home


def test_the_grid_supplies_homes_of_its_own_organisation_alone(street, guest, refused):
    refused(Forbidden, street.ask_for, guest, 1_000, bidding=False)
    asked = street.ask_for(guest, 1_000)
    street.offer(street.homes[0], asked, 400, 150)
    street.time_out(asked)
    done = street.request(asked)
    assert (done.status, done.neighbours_wh, done.grid_wh) == (RequestStatus.SETTLED, 400, 0)
    assert street.account(guest).free_nano == street.money_nano - 400 * 150
    assert street.account(guest).locked_nano == 0
    assert (street.exposure(guest).buying_wh, street.metered_trade_wh(guest)) == (400, 400)
    street.ask_for(guest, 9_600)


def test_a_request_locks_what_the_grid_would_charge(street, asked):
    assert street.account(street.homes[0]).locked_nano == 1_000 * GRID
    assert street.slot().demand_wh == 1_000


def test_the_cheapest_offers_are_taken_and_the_grid_supplies_the_rest(street, asked):
    anna, bert, cleo = street.homes
    dear, cheap = street.offer(bert, asked, 600, 240), street.offer(cleo, asked, 300, 120)
    street.time_out(asked)
    done = street.request(asked)
    assert (done.status, done.neighbours_wh, done.grid_wh) == (RequestStatus.SETTLED, 900, 100)
    assert done.amount_nano == 600 * 240 + 300 * 120 + 100 * GRID == street.spent_nano(anna)
    assert (street.spent_nano(bert), street.spent_nano(cleo)) == (-600 * 240, -300 * 120)
    assert street.account(UTILITY).free_nano == 100 * GRID
    assert [street.metered_trade_wh(home) for home in street.homes] == [1_000, -600, -300]
    sold = {offer.offer_id: (offer.accepted_wh, offer.amount_nano) for offer in street.offers(asked)}
    assert sold == {dear.offer_id: (600, 144_000), cheap.offer_id: (300, 36_000)}
    assert street.locked_nano() == 0


def test_among_equal_offers_the_first_on_the_ledger_is_taken(street, asked):
    _, bert, cleo = street.homes
    street.offer(cleo, asked, 800, 150)
    street.offer(bert, asked, 800, 150)
    street.time_out(asked)
    assert [offer.accepted_wh for offer in street.offers(asked)] == [800, 200]


def test_offered_energy_that_was_not_accepted_no_longer_counts_towards_a_homes_limit(street, asked):
    _, bert, cleo = street.homes
    street.offer(cleo, asked, 900, 150)
    street.offer(bert, asked, 800, 160)
    assert street.slot().supply_wh == 1_700
    street.time_out(asked)
    assert [street.exposure(home).selling_wh for home in (cleo, bert)] == [900, 100]
    assert (street.slot().demand_wh, street.slot().supply_wh) == (0, 0)


def test_a_withdrawn_offer_is_not_taken(street, asked, refused):
    _, bert, cleo = street.homes
    offer = street.offer(bert, asked, 800, 150)
    refused(Forbidden, street.withdraw, cleo, asked, offer)
    street.withdraw(bert, asked, offer)
    refused(NotFound, street.withdraw, bert, asked, offer)
    assert street.exposure(bert).selling_wh == 0
    street.time_out(asked)
    assert street.request(asked).grid_wh == 1_000


def test_withdrawing_a_losing_offer_changes_nothing_for_anybody():
    def spent(*, withdrawn):
        street = Neighbourhood(3)
        asked = street.ask_for(street.homes[0], 500)
        street.offer(street.homes[1], asked, 500, 150)
        losing = street.offer(street.homes[2], asked, 500, 151)
        if withdrawn:
            street.withdraw(street.homes[2], asked, losing)
        street.time_out(asked)
        return [street.spent_nano(home) for home in street.homes]

    assert spent(withdrawn=True) == spent(withdrawn=False)


def test_offers_are_accepted_until_the_timeout_and_refused_after_it(street, asked, refused):
    _, bert, cleo = street.homes
    offer = street.offer(bert, asked, 10, 150)
    street.advance_to(asked.until_s)
    street.offer(cleo, asked, 10, 150)
    street.time_out(asked)
    refusal = refused(BiddingClosed, street.offer, bert, asked, 10, 150)
    assert refusal.details == {"until_s": asked.until_s, "block_time_s": asked.until_s + 1}
    refused(BiddingClosed, street.withdraw, bert, asked, offer)


def test_nobody_sells_to_itself(street, asked, refused):
    refusal = refused(OwnRequest, street.offer, street.homes[0], asked, 10, 150)
    assert refusal.details == {"request_id": asked.request_id}


@pytest.mark.parametrize("energy_wh", [0, -1, 10**6 + 1])
def test_a_request_or_offer_for_no_energy_or_too_much_energy_is_refused(street, asked, refused, energy_wh):
    refused(InvalidArgument, street.offer, street.homes[1], asked, energy_wh, 150)
    refused(InvalidArgument, street.ask_for, street.homes[1], energy_wh)


def test_an_offer_below_the_feed_in_price_or_above_the_buyers_maximum_is_refused(street, asked, refused):
    for price in (FEED_IN - 1, 251):
        refusal = refused(PriceOutOfBounds, street.offer, street.homes[1], asked, 10, price)
        assert refusal.details == {"lowest_nano_per_wh": FEED_IN, "highest_nano_per_wh": 250}


@pytest.mark.parametrize("price", [FEED_IN - 1, GRID + 1])
def test_a_request_with_a_maximum_price_outside_the_grid_prices_is_refused(street, refused, price):
    refused(PriceOutOfBounds, street.ask_for, street.homes[0], 10, max_price_nano_per_wh=price)


def test_a_home_promises_no_more_than_its_registered_limit(street, asked, refused):
    anna, bert, _ = street.homes
    street.offer(bert, asked, 9_000, 150)
    refusal = refused(BeyondCapacity, street.offer, bert, asked, 1_001, 150)
    assert refusal.details == {"limit_wh": 10_000, "promised_wh": 9_000}
    refused(BeyondCapacity, street.ask, bert, 1_001, 150)
    refused(BeyondCapacity, street.ask_for, anna, 9_001)


def test_a_request_without_money_is_refused():
    poor = Neighbourhood(1, money_nano=2_999)
    before = poor.state()
    with pytest.raises(InsufficientFunds):
        poor.ask_for(poor.homes[0], 10)
    assert poor.state() == before


def test_a_request_is_refused_if_its_bidding_would_not_end_before_delivery(street, refused):
    anna = street.homes[0]
    refusal = refused(TooLateToBid, street.ask_for, anna, 10, start_s=START_S + 60, offers_s=60)
    assert refusal.details == {"start_s": START_S + 60, "earliest_s": START_S + 61}
    street.ask_for(anna, 10, start_s=START_S + 61, offers_s=60)
    refused(TooLateToBid, street.ask_for, anna, 10, start_s=START_S, bidding=False)


def test_a_request_that_can_be_closed_only_after_delivery_has_begun_is_void(street, asked):
    anna, bert, _ = street.homes
    street.offer(bert, asked, 10, 150)
    street.advance_to(SLOT_S)
    assert street.request(asked).status is RequestStatus.VOID
    assert (street.spent_nano(anna), street.locked_nano()) == (0, 0)
    assert (street.exposure(anna).buying_wh, street.exposure(bert).selling_wh) == (0, 0)
    assert (street.slot().demand_wh, street.slot().supply_wh) == (0, 0)


def test_a_home_makes_a_limited_number_of_offers_to_a_request(street, asked, refused):
    for _ in range(MAX_ORDERS_OF_HOME):
        street.offer(street.homes[1], asked, 1, 150)
    refused(TooManyOrders, street.offer, street.homes[1], asked, 100, 120)
    street.offer(street.homes[2], asked, 1, 150)


@pytest.mark.parametrize("price", [FEED_IN, GRID])
def test_many_small_offers_do_not_shut_out_a_better_one(price):
    street = Neighbourhood(2 + MAX_OFFERS // MAX_ORDERS_OF_HOME)
    buyer, honest, *crowd = street.homes
    asked = street.ask_for(buyer, 5_000)
    for number in range(MAX_OFFERS):
        last = street.offer(crowd[number % len(crowd)], asked, 1, price)
    with pytest.raises(BookFull):
        street.offer(honest, asked, 1, price)
    street.offer(honest, asked, 4_000, 150)
    assert street.event_names()[-1] == "offer_displaced"
    assert last.offer_id not in [offer.offer_id for offer in street.offers(asked)]
    assert street.exposure(crowd[-1]).selling_wh == MAX_ORDERS_OF_HOME - 1
    assert street.request(asked).offers == MAX_OFFERS
    street.time_out(asked)
    assert street.request(asked).neighbours_wh == 4_000 + MAX_OFFERS - 1
    street.assert_timers_never_fail()


def test_an_unknown_home_can_neither_request_nor_offer_energy(street, asked, refused):
    refused(NotFound, street.ask_for, caller("north.nobody", "home"), 10)
    refused(NotFound, street.offer, caller("north.nobody", "home"), asked, 10, 150)
    elsewhere = replace(asked, request_id="0000000001.000000")
    refused(NotFound, street.offer, street.homes[1], elsewhere, 10, 150)


def test_an_interval_across_slots_is_priced_by_the_time_in_each(street, refused):
    street.set_tariff([*[100] * 10, *[401] * 14], (7,), day_start_s=DAY_S + 86_400)
    start_s = DAY_S + 86_400 + 10 * 3_600 - 600
    asked = street.ask_for(street.homes[0], 10, start_s=start_s, duration_s=900, bidding=False)
    assert asked.grid_nano_per_wh == (600 * 100 + 300 * 401) // 900
    refused(InvalidArgument, street.ask_for, street.homes[0], 10, duration_s=3_601)


def test_the_fee_of_the_buyers_zone_is_part_of_what_it_pays():
    street = Neighbourhood(2, zones=[Zone(name="far", fee_nano_per_wh=40)])
    anna, bert = street.homes
    street.connect(anna, "far")
    asked = street.ask_for(anna, 100, max_price_nano_per_wh=200)
    with pytest.raises(PriceOutOfBounds):
        street.offer(bert, asked, 100, 161)
    street.offer(bert, asked, 100, 160)
    street.time_out(asked)
    assert street.spent_nano(anna) == 100 * 200
    assert street.account(UTILITY).free_nano == 100 * 40


def test_neighbours_learn_what_is_needed_and_not_by_whom(street, asked):
    [event] = [event for event in street.events if event.name == "energy_requested"]
    assert b'"need_wh":1000' in event.payload
    assert street.homes[0].party_id.encode() not in event.payload


def test_a_homes_many_requests_delay_neither_a_book_nor_a_neighbours_request(street):
    anna, bert, cleo = street.homes
    waits_s = SLOT_S - GATE_S - START_S - 1
    many = [street.ask_for(anna, 1, offers_s=waits_s) for _ in range(100)]
    own = street.ask_for(bert, 500, offers_s=waits_s)
    street.bid(bert, 100, 200)
    street.ask(cleo, 100, 200)
    with patch.object(execution, "TIMERS_PER_BLOCK", 30):
        street.advance_to(SLOT_S - GATE_S + 1)
        assert (street.request(own).status, street.slot().volume_wh) == (RequestStatus.SETTLED, 100)
        for _ in range(4):
            street.advance_to(street.time_s)
    assert {street.request(each).status for each in many} == {RequestStatus.SETTLED}
    assert street.locked_nano() == 0


def test_a_homes_many_requests_close_on_time_if_few_are_due_at_once(street):
    waits_s = [60 * (1 + number * 7 % 10) for number in range(150)]
    many = [street.ask_for(street.homes[0], 1, offers_s=each) for each in waits_s]
    for time_s in range(START_S + 1, START_S + 602, 60):
        street.advance_to(time_s)
        is_open = [street.request(each).status is RequestStatus.BIDDING for each in many]
        assert is_open == [time_s <= each.until_s for each in many]
    assert not [key for key in street.state()["auction"] if key.startswith(("timed/", "queued/"))]


def test_earlier_short_requests_do_not_let_a_home_close_more_requests_in_one_block(street):
    anna = street.homes[0]
    many = [street.ask_for(anna, 1, offers_s=600) for _ in range(40)]
    for _ in range(10):
        street.time_out(street.ask_for(anna, 1, offers_s=1))
    street.time_out(many[0])
    assert sum(street.request(each).status is RequestStatus.SETTLED for each in many) == 20


def test_a_request_without_bidding_must_still_come_before_the_members_gate(street, refused):
    street.vote_for(gate_closure_s=300)
    refused(TooLateToBid, street.ask_for, street.homes[0], 100, start_s=street.time_s + 300, bidding=False)


def test_energy_beyond_the_need_does_not_help_a_dearer_offer_to_displace_a_cheaper_one(monkeypatch):
    monkeypatch.setattr(offers, "MAX_OFFERS", 1)
    monkeypatch.setattr(offers, "MAX_ORDERS_OF_HOME", 1)
    street = Neighbourhood()
    buyer, cheap, dear = street.homes
    asked = street.ask_for(buyer, 100)
    street.offer(cheap, asked, 100, 150)
    with pytest.raises(BookFull):
        street.offer(dear, asked, 5_000, 200)


def test_a_request_whose_turn_comes_late_does_not_overtake_the_timers_that_are_due(street, asked):
    ctx = street.context()
    due = RequestRef(market_id=MARKET, slot_start_s=SLOT_S, request_id=asked.request_id)
    turns.schedule_closing(ctx, replace(asked, until_s=street.time_s - 600), due)
    assert ctx.scheduled[0].at_s == street.time_s - 1
