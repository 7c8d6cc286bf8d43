"""The quick ways to a home's bills give what the contract's own functions give."""

from dataclasses import replace

import numpy as np
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace as changed

from chaincode.api import Int64Array
from chaincode.metering.billing import Billing, leave_out
from chaincode.metering.sharing import NANO_KWH_PER_WH
from market.billing.bills.itemised import itemised_bills, whole_wh
from market.tariffs.private_energy import Shortfall
from tests.market.billing.metered_day import NOON, billed_day, example_tariff

TARIFF = example_tariff()
ENERGY = st.integers(-9_000, 9_000)
HOURS = st.sampled_from([3, NOON, 18])
METERED = st.dictionaries(HOURS, st.tuples(ENERGY))
TRADING = st.dictionaries(HOURS, st.tuples(ENERGY, ENERGY, ENERGY))
PRICES = st.lists(st.integers(-100_000, 500_000), min_size=24, max_size=24).map(Int64Array)


@settings(max_examples=60, deadline=None)
@given(st.lists(METERED, min_size=2, max_size=3), TRADING, PRICES)
def test_homes_with_and_without_trades_get_the_bills_of_the_contract(homes, trading, feed_in_prices):
    for each in billed_day(TARIFF, *homes, trading, surplus_nano_per_wh=feed_in_prices):
        home, billing = each.statement.energy(each.trades), Billing(each.period, each.sums)
        found = itemised_bills(each.period, each.sums, home)
        assert found.cost_nano.tolist() == billing.costs_nano(home)


def test_a_private_sale_that_a_purchase_by_order_cancels_is_not_blamed_on_any_meter():
    home, *_ = billed_day(TARIFF, {NOON: (-300, 200, -500)}, {NOON: (500, 0, 500)}, {NOON: (-200, -200, 0)})
    slots = itemised_bills(home.period, home.sums, home.statement.energy(home.trades)).private_slots(
        np.arange(24)
    )
    found = Shortfall.of(slots, is_purchase=False)
    assert (found.missed_wh, found.unmatched_wh, found.offset_wh, found.returned_nano) == (0, 0, 200, 0)


def test_a_private_purchase_bears_its_share_of_what_the_home_has_also_ordered_and_not_drawn():
    home, _ = billed_day(TARIFF, {NOON: (600, 600, 400)}, {NOON: (-1_000, -600, -400)})
    bills = itemised_bills(home.period, home.sums, home.statement.energy(home.trades))
    found = Shortfall.of(bills.private_slots(np.arange(24)), is_purchase=True)
    assert (found.missed_wh, found.unmatched_wh, found.offset_wh) == (400 * 400 // 1_000, 0, 0)


def test_corrected_sums_of_the_same_period_are_not_taken_from_the_cache():
    before, _ = billed_day(TARIFF, {NOON: (1_000,)}, {NOON: (-400,)})
    after, _ = billed_day(TARIFF, {NOON: (1_000,)}, {NOON: (-700,)})
    home = before.statement.energy(before.trades)
    assert [itemised_bills(before.period, each.sums, home).shared_wh[NOON] for each in (before, after)] == [
        400,
        700,
    ]


@settings(max_examples=60, deadline=None)
@given(TRADING, st.integers(-10, 9_000), st.booleans())
def test_sums_that_leave_a_home_out_are_found_as_by_the_contract(hours, surplus_wh, by_meter):
    [billed] = billed_day(TARIFF, hours, by_meter=by_meter)
    billed = replace(billed, sums=changed(billed.sums, surplus_wh=Int64Array([surplus_wh] * 24)))
    expected = leave_out(billed.sums, billed.statement.energy(billed.trades), billed.period)
    assert bool(billed.mismatch()) == expected


@given(st.lists(st.integers(-(10**13), 10**13), min_size=1, max_size=20))
def test_whole_wh_round_the_running_totals_of_each_direction(shared):
    found = whole_wh(shared).tolist()
    for end in range(1, len(shared) + 1):
        for sign in (1, -1):
            exact, counted = (sum(max(sign * each, 0) for each in row[:end]) for row in (shared, found))
            assert counted == (exact + NANO_KWH_PER_WH // 2) // NANO_KWH_PER_WH


@settings(max_examples=60, deadline=None)
@given(st.lists(TRADING, min_size=4, max_size=8))
def test_the_energy_and_money_of_pooled_trades_add_up_in_whole_wh(homes):
    for billed in billed_day(TARIFF, *homes, sharing=None, stand_ins=True):
        bills = itemised_bills(billed.period, billed.sums, billed.statement.energy(billed.trades))
        kept_wh = bills.agreed_wh - bills.missed_wh + bills.stood_in_wh
        assert bills.delivered_wh.tolist() == (kept_wh - bills.missed_by_partners_wh).tolist()
        price = np.where(bills.metered_wh > 0, bills.shortfall_nano_per_wh, bills.surplus_nano_per_wh)
        undelivered_nano = bills.charge_nano + bills.returned_nano - bills.compensation_nano
        named_nano = bills.utility_wh * price + bills.delivered_nano + undelivered_nano
        assert (abs(bills.total_nano - named_nano) <= price).all()  # the price of one rounded Wh
