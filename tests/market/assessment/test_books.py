"""The books of several areas clear together as the contract clears each of them."""

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from chaincode.auction import matching
from chaincode.auction.merit import Quote
from chaincode.auction.records import MAX_ORDER_WH, Side
from market.agents.forecast.book_prices import expected_levels
from market.agents.orders.ladder import Orders
from market.assessment.areas import Areas
from market.assessment.books import clear_books, ration
from market.assessment.meter_market import expected_area_levels
from wattloom import DAY_S

FEE = 3
ENERGY_WH = st.integers(1, 12) | st.integers(1, MAX_ORDER_WH)
LADDER = st.tuples(
    st.booleans(),
    st.lists(st.integers(0, 9), min_size=3, max_size=3, unique=True),
    st.lists(st.just(0) | ENERGY_WH, min_size=3, max_size=3),
)


@settings(max_examples=300, deadline=None)
@given(st.lists(st.tuples(st.lists(ENERGY_WH, max_size=30), st.floats(0, 1)), min_size=1, max_size=3))
def test_arrays_are_rationed_as_lists_are(books):
    lists = [(claims, round(share * sum(claims))) for claims, share in books]
    claims = np.array([claim for own, _ in lists for claim in own], dtype=np.int64)
    numbers = np.repeat(np.arange(len(lists)), [len(own) for own, _ in lists])
    expected = [share for own, total in lists if own for share in matching.ration(own, total)]
    assert ration(claims, numbers, np.array([total for _, total in lists])).tolist() == expected


def as_orders(ladders):
    buys, limits, energy_wh = map(np.array, zip(*ladders, strict=True))
    return Orders(buys, limits.T, energy_wh.T)


def cleared_by_contract(ladders):
    orders = as_orders(ladders)
    quotes = {Side.BUY: [], Side.SELL: []}
    for row, own in enumerate(orders.terms()):
        for step, terms in enumerate(own):
            price = terms.price_nano_per_wh - FEE * (terms.side is Side.BUY)
            quotes[terms.side].append(Quote(price, terms.energy_wh, f"{row:02d}.{step}", str(row)))
    bids, asks = quotes.values()
    trades = matching.match_orders(bids, asks, matching.Pricing.UNIFORM)
    traded_wh = [0] * len(ladders)
    for trade in trades:
        traded_wh[int(bids[trade.bid].party_id)] += trade.energy_wh
        traded_wh[int(asks[trade.ask].party_id)] -= trade.energy_wh
    return trades[0].price_nano_per_wh if trades else None, traded_wh


@settings(max_examples=300, deadline=None)
@given(st.lists(st.lists(LADDER, min_size=1, max_size=12), min_size=1, max_size=3))
def test_each_home_trades_the_energy_and_at_the_price_of_the_contract(books):
    areas = Areas({str(number): len(ladders) for number, ladders in enumerate(books)})
    cleared = clear_books(as_orders([ladder for ladders in books for ladder in ladders]), FEE, areas)
    for number, ladders in enumerate(books):
        price = cleared.price_nano_per_wh[number] if cleared.has_traded[number] else None
        traded_wh = cleared.traded_wh[areas.rows(str(number))].tolist()
        assert (price, traded_wh) == cleared_by_contract(ladders)


@pytest.mark.parametrize("planned_slots", [1, 2])
def test_each_area_expects_the_price_that_its_agents_would(planned_slots):
    chance = np.random.default_rng(1)
    start_s = 10 * DAY_S
    earlier_s = [start_s - days * DAY_S - ago_s for days in range(10) for ago_s in (0, 900)][1:]
    cleared = {at_s: np.where(chance.random(50) < 0.7, chance.random(50), np.nan) for at_s in earlier_s}
    planned = {start_s - 900 * ago: chance.random(50) for ago in range(planned_slots)}
    for area, level in enumerate(expected_area_levels(cleared, planned, start_s, 900)):
        own_cleared = {at_s: row[area] for at_s, row in cleared.items() if not np.isnan(row[area])}
        own_planned = {at_s: row[area] for at_s, row in planned.items()}
        [expected] = expected_levels(own_cleared, own_planned, range(start_s, start_s + 900, 900))
        assert level == pytest.approx(expected, abs=1e-12)
