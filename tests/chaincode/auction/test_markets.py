import pytest
from hypothesis import given
from hypothesis import strategies as st

from chaincode.api import AlreadyExists, Forbidden, InvalidArgument, NotFound
from chaincode.api.records import encode
from chaincode.auction import keys, prices
from chaincode.auction.errors import NoTariff, NotConnected, TariffTooHigh
from chaincode.auction.messages import SlotRef
from chaincode.auction.prices import REMEMBERED_DAYS, START_WH, mean_price
from chaincode.auction.records import Paid, Sealing, Zone
from chaincode.governance.errors import TooFarAhead
from chaincode.governance.records import MarketRules
from chaincode.metering import firm_trades
from chaincode.registry import keys as registry_keys
from chaincode.registry.records import Home, Organisation
from chaincode.testing import caller
from tests.chaincode.auction.neighbourhood import (
    AUDITOR,
    DAY_S,
    FEED_IN,
    GRID,
    MARKET,
    REGISTRAR,
    SLOT_S,
    UTILITY,
    Neighbourhood,
)
from tests.chaincode.auction.order_books import unhurried

TOMORROW_S = DAY_S + 86_400


def test_only_a_utility_opens_a_market(street, refused):
    refused(Forbidden, street.open_market, market_id="other", who=street.homes[0])
    refused(AlreadyExists, street.open_market)
    stranger = caller("north.newgrid", "utility")
    refused(NotFound, street.open_market, market_id="other", who=stranger)


def test_no_market_takes_the_name_of_another_organisation():
    street, before = Neighbourhood(), Neighbourhood(rules=2)
    for name in ("north", "south"):
        member = {
            registry_keys.organisation(name): encode(Organisation(organisation=name, ca_certificate=b"ca"))
        }
        for each in (street, before):
            each.committed.apply({"registry": member})
    with pytest.raises(Forbidden):
        street.open_market(market_id="south")
    street.open_market(market_id="north")
    before.open_market(market_id="south")


def test_a_zone_is_named_once(street, refused):
    twice = [Zone(name="east", fee_nano_per_wh=1), Zone(name="east", fee_nano_per_wh=2)]
    refused(InvalidArgument, street.open_market, market_id="other", zones=twice)


def test_a_days_tariff_can_be_corrected_until_a_home_has_acted_by_it(street, refused):
    street.set_tariff((GRID + 1,))
    street.bid(street.homes[0], 100, GRID + 1)
    refused(AlreadyExists, street.set_tariff)


def test_a_tariff_is_stated_by_the_markets_utility_for_a_day_within_the_horizon(street, refused):
    refused(TooFarAhead, street.set_tariff, day_start_s=DAY_S + 61 * 86_400)
    refused(Forbidden, street.set_tariff, day_start_s=TOMORROW_S, who=caller("south.grid", "utility"))
    refused(InvalidArgument, street.set_tariff, day_start_s=TOMORROW_S + 1)


@pytest.mark.parametrize("hours", [23, 25])
def test_a_tariff_can_cover_a_day_of_23_or_25_hours(street, refused, hours):
    ends_s = TOMORROW_S + hours * 3_600
    street.set_tariff([*[200] * (hours - 1), 250], day_start_s=TOMORROW_S, day_s=hours * 3_600)
    refused(AlreadyExists, street.set_tariff, day_start_s=ends_s - 3_600)
    street.set_tariff((280,), day_start_s=ends_s)
    found = [
        street.suggestion(start_s=at_s).grid_nano_per_wh for at_s in (TOMORROW_S, ends_s - 3_600, ends_s)
    ]
    assert found == [200, 250, 280]


def test_hourly_slots_can_begin_at_the_half_hour_for_such_time_zones(street, refused):
    street.open_market(market_id="india", offset_s=1_800)
    street.set_tariff(market_id="india", day_start_s=TOMORROW_S - 19_800)
    refused(InvalidArgument, street.set_tariff, market_id="india", day_start_s=TOMORROW_S + 86_400)
    refused(InvalidArgument, street.open_market, market_id="other", slot_s=1_800, offset_s=1_800)


@pytest.mark.parametrize(
    ("grid", "feed_in", "fee"),
    [
        ((1, 2), (0,), (0,)),
        ((), (0,), (0,)),
        ((10,), (0,), (-1,)),
        ((10,), (0,), (1, 2)),
    ],
)
def test_prices_that_do_not_fit_are_refused(street, refused, grid, feed_in, fee):
    refused(InvalidArgument, street.set_tariff, grid, feed_in, fee, day_start_s=TOMORROW_S)


def test_a_tariff_above_the_voted_price_cap_is_refused(street, refused):
    refusal = refused(TariffTooHigh, street.set_tariff, (10**9 + 1,), (0,), day_start_s=TOMORROW_S)
    assert refusal.details == {"highest_nano_per_wh": 10**9}


def test_nobody_trades_where_no_tariff_is_stated(street, refused):
    refused(NoTariff, street.bid, street.homes[0], 1, GRID, slot_start_s=TOMORROW_S)
    refused(NoTariff, street.ask_for, street.homes[0], 1, start_s=TOMORROW_S)


def test_a_market_with_zones_takes_orders_of_connected_homes_alone():
    street = Neighbourhood(2, zones=[Zone(name="east", fee_nano_per_wh=7)])
    anna, bert = street.homes
    street.connect(anna, "east")
    assert street.bid(anna, 1, GRID).fee_nano_per_wh == 7
    with pytest.raises(NotConnected):
        street.bid(bert, 1, GRID)
    with pytest.raises(InvalidArgument):
        street.connect(bert, "west")
    with pytest.raises(InvalidArgument):
        street.connect(bert)


def test_only_the_markets_utility_connects_homes_that_are_known(street, refused):
    refused(Forbidden, street.connect, street.homes[0], who=caller("south.grid", "utility"))
    refused(NotFound, street.connect, caller("north.nobody", "home"))
    refused(Forbidden, street.connect, street.homes[0], who=AUDITOR)


def test_a_utility_does_not_trade_in_its_own_market(street, refused):
    as_home = caller(UTILITY.party_id, "home")
    street.submit(REGISTRAR, "registry:register_home", Home(party_id=UTILITY.party_id, limit_wh=1_000))
    asked = street.ask_for(street.homes[0], 10)
    refused(Forbidden, street.ask, as_home, 10, 200)
    refused(Forbidden, street.offer, as_home, asked, 10, 200)
    refused(Forbidden, street.ask_for, as_home, 10, bidding=False)


def test_a_sealed_book_closes_earlier_by_its_time_for_revealing(street):
    market = street.open_market(market_id="other", sealing=Sealing(reveal_s=60, forfeit_nano=5))
    assert market.utility == UTILITY.party_id
    assert (market.clears_s(10_000), market.closes_s(10_000)) == (9_400, 9_340)


def test_without_trades_the_suggested_price_is_the_middle_of_the_grid_prices(street):
    said = street.suggestion()
    assert (said.price_nano_per_wh, said.energy_wh) == ((GRID + FEED_IN) // 2, 0)


def sell(street, seller, buyer, energy_wh, price):
    asked = street.ask_for(buyer, energy_wh)
    street.offer(seller, asked, energy_wh, price)
    street.time_out(asked)


def test_the_suggested_price_follows_the_energy_delivered_in_recent_days(street):
    anna, bert, cleo = street.homes
    sell(street, bert, anna, 9_000, 120)
    street.ask(cleo, 1_000, 180)
    street.bid(anna, 1_000, 250)
    street.clear()
    assert street.suggestion().energy_wh == 0
    street.advance_to(SLOT_S + 3_601)
    said, paid_nano = street.suggestion(), 9_000 * 120 + 1_000 * 180
    assert (said.price_nano_per_wh, said.energy_wh) == ((START_WH * 200 + paid_nano) // 20_000, 10_000)
    street.advance_to(DAY_S + REMEMBERED_DAYS * 86_400 - 1)
    assert street.suggestion().energy_wh == 10_000
    street.advance_to(DAY_S + REMEMBERED_DAYS * 86_400)
    assert street.suggestion().energy_wh == 0


def test_open_orders_do_not_move_the_suggested_price(street):
    before = street.suggestion()
    street.bid(street.homes[0], 10_000, GRID)
    street.ask(street.homes[1], 10, FEED_IN)
    assert street.suggestion() == before


def test_energy_sold_back_and_forth_does_not_move_the_suggested_price(street):
    anna, bert, cleo = street.homes
    sell(street, anna, bert, 5_000, GRID)
    sell(street, bert, anna, 4_990, FEED_IN)
    sell(street, cleo, anna, 1_000, 150)
    street.advance_to(SLOT_S + 3_601)
    said = street.suggestion()
    assert said.energy_wh == 1_000
    assert said.price_nano_per_wh == (START_WH * 200 + 1_000 * 150) // 11_000


def test_the_suggested_price_stays_between_the_grid_prices(street):
    street.set_tariff((150,), (140,), day_start_s=TOMORROW_S)
    assert street.suggestion(start_s=TOMORROW_S).price_nano_per_wh == 145
    sell(street, street.homes[1], street.homes[0], 10_000, GRID)
    street.advance_to(SLOT_S + 3_601)
    assert street.suggestion(start_s=TOMORROW_S).price_nano_per_wh == 150


@unhurried
@given(st.lists(st.tuples(st.integers(0, 100), st.integers(1, 100)), min_size=1))
def test_the_mean_price_lies_between_the_lowest_and_the_highest_price(trades):
    prices = [price for price, _ in trades]
    assert min(prices) <= mean_price(trades) <= max(prices)


def test_a_gate_cannot_close_later_than_the_members_allow(street, refused):
    street.vote_for(gate_closure_s=300)
    refusal = refused(InvalidArgument, street.open_market, market_id="other", gate_closure_s=299)
    assert "gate_closure_s must be at least 300" in str(refusal)


def test_a_fee_cannot_exceed_the_members_highest_price(street, refused):
    refused(TariffTooHigh, street.set_tariff, fee=(MarketRules().highest_price_cap_nano_per_wh + 1,))


def test_a_price_is_suggested_for_no_longer_interval_than_a_slot():
    with pytest.raises(InvalidArgument, match="at most 900 fit in a slot"):
        Neighbourhood(slot_s=900).suggestion(duration_s=1_800)


def test_an_interval_within_a_slot_has_that_slots_prices(street):
    street.set_tariff([300] * 13 + [400] * 11)
    assert street.suggestion(start_s=SLOT_S + 600, duration_s=600).grid_nano_per_wh == 300
    assert street.suggestion(start_s=SLOT_S + 3_000, duration_s=1_200).grid_nano_per_wh == 350


def test_a_tariff_can_be_set_and_read_on_the_first_day_of_1970(street):
    street.time_s = 0
    street.set_tariff((280,), day_start_s=3_600)
    street.time_s = DAY_S
    assert street.suggestion(start_s=7_200).grid_nano_per_wh == 280


def test_the_suggested_price_is_never_below_the_feed_in_price(street):
    sell(street, *street.homes[:2], 9_000, 120)
    street.advance_to(SLOT_S + 3_601)
    street.set_tariff(feed_in=(250,), day_start_s=TOMORROW_S)
    assert street.suggestion(start_s=TOMORROW_S).price_nano_per_wh == 250


@pytest.mark.parametrize(
    ("other_wh", "other_nano", "counted"),
    [
        (600, 600 * 200, Paid(energy_wh=400, amount_nano=400 * 200)),
        (-600, -600 * 200, Paid(energy_wh=1_000, amount_nano=1_000 * 200)),
        (900, 900 * GRID, Paid(energy_wh=100, amount_nano=100 * FEED_IN)),
        (900, 900 * FEED_IN, Paid(energy_wh=100, amount_nano=100 * GRID)),
    ],
)
def test_only_a_net_sale_in_this_market_counts_for_the_suggestion_and_at_a_price_within_the_tariff(
    street, other_wh, other_nano, counted
):
    """The home has sold 1,000 Wh at 200 here, and has another trade elsewhere."""
    seller, buyer, _ = street.homes
    sell(street, seller, buyer, 1_000, 200)
    ctx = street.context()
    slot = range(SLOT_S, SLOT_S + 3_600, 3_600)
    firm_trades.record(ctx, seller.party_id, slot, trades_wh=[other_wh], paid_nano=[other_nano])
    prices.count_paid(ctx, SlotRef(market_id=MARKET, slot_start_s=SLOT_S))
    assert ctx.state.get(keys.paid(MARKET, SLOT_S), Paid) == counted
