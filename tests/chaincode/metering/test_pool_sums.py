"""The limits of a pool's charge, bonus and waiver. The utility sells a Wh for 30 nano, and buys it for 10."""

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering import pool_sums
from chaincode.metering.billing import Billing, sums_of
from chaincode.metering.by_meter import HomeSlot
from chaincode.metering.firm_trades import Trade
from chaincode.metering.prices import prices_of
from chaincode.metering.records import Missed
from chaincode.metering.stand_ins import SELLERS, PoolTerms, cover_wh, position_of
from market.billing.bills.exact_array import ExactArray
from tests.chaincode.metering.support import home, period_of

PRICES = {"shortfall_nano_per_wh": Int64Array([30]), "surplus_nano_per_wh": Int64Array([10])}
PERIOD = replace(period_of(), sharing=None, stand_ins=True, **PRICES)
BUYERS_ELSEWHERE_MISSED = Missed(purchases_wh=Int64Array([100]), sales_wh=Int64Array([0]))


@pytest.mark.parametrize(("firm_wh", "private_wh", "waived_nano"), [(-100, 0, 100 * 10), (0, -100, 0)])
def test_a_sale_that_is_missed_at_both_ends_is_waived_only_in_a_pool(firm_wh, private_wh, waived_nano):
    seller = home("ann", 0, firm_wh, 20, private_wh=[private_wh])
    sums = sums_of(PERIOD, [seller], BUYERS_ELSEWHERE_MISSED)
    assert list(sums.stand_ins.waived_nano) == [waived_nano]


def test_a_charge_is_never_negative_if_the_side_that_misses_most_also_has_partners_who_miss_elsewhere():
    homes = [home("ann", -100, -100, 30, private_wh=[-100]), home("bob", 50, 100, 20)]
    sums = sums_of(PERIOD, homes, BUYERS_ELSEWHERE_MISSED)
    assert list(sums.stand_ins.sellers.charge_nano_per_kwh) == [0]


def test_a_charge_and_the_forfeited_usual_margin_are_together_at_most_the_spread():
    pool = pool_sums._Total(kept_wh=0, missed_wh=3, spare_wh=0, kept_pico=0, missed_pico=0)
    sellers = pool_sums._Side(SELLERS, pool, unpooled=pool, covered_wh=0).at_margin(40)
    assert pool_sums._terms(sellers, charges_pico=3 * 60 + 1, spread=100).charge_nano_per_kwh == 60


@pytest.mark.parametrize(("delivered_wh", "bonus"), [([10, 0], 3), ([10, 10], 5)])
def test_a_bonus_stays_within_the_limit_of_the_pools_that_have_delivered(delivered_wh, bonus):
    assert pool_sums._bonus(1_000, delivered_wh, limits=[3, 5]) == bonus


def test_a_bonus_does_not_lift_a_home_that_stands_in_above_the_spread():
    assert PoolTerms(gain_nano_per_kwh=70, usual_margin=40).most_bonus(100) == 30


def test_in_an_array_of_homes_one_without_a_trade_has_no_margin():
    trades = Trade(ExactArray(np.array([100, 0])), ExactArray(np.array([100 * 25, 0])))
    position = position_of(ExactArray(np.array([100, 100])), trades, prices_of(PERIOD)[0])
    assert position.margin.to_numpy().tolist() == [5_000, 0]


def terms_of(ann_wh, bob_wh, sold_wh):
    """Return a slot's terms. Three homes have each bought 100 Wh from Dan, and Cat draws nothing."""
    buyers = [home("ann", ann_wh, 100, 18), home("bob", bob_wh, 100, 18), home("cat", 0, 100, 18)]
    sums = sums_of(PERIOD, [*buyers, home("dan", -sold_wh, -300, 18)])
    return Billing(PERIOD, sums).terms[0]


@pytest.mark.parametrize(
    ("billed_wh", "changed_wh", "bob_wh", "sold_wh", "covered_wh"),
    [
        pytest.param(100, 130, 100, 300, 30, id="the first cover"),
        pytest.param(110, 150, 120, 300, 70, id="more cover"),
        pytest.param(110, 400, 120, 300, 100, id="no more than was missed"),
        pytest.param(110, 60, 120, 300, 20, id="a miss of its own"),
        pytest.param(150, 190, 140, 260, 60, id="no more than the seller can match"),
    ],
)
def test_an_estimated_pool_covers_as_the_sums_of_the_changed_reading_do(
    billed_wh, changed_wh, bob_wh, sold_wh, covered_wh
):
    billed = terms_of(billed_wh, bob_wh, sold_wh)
    ann = HomeSlot(changed_wh, Trade(100, 100 * 18))

    estimated = pool_sums.estimate_pools(
        billed.pools, ann, billed_wh=billed_wh, short=billed.short, price=billed.price
    ).buyers

    exact = terms_of(changed_wh, bob_wh, sold_wh).pools.buyers
    assert estimated.covered_wh == exact.covered_wh == covered_wh
    assert estimated.missed_wh == exact.missed_wh
    assert estimated.spare_wh == exact.spare_wh
    assert estimated.gain_nano_per_kwh == exact.gain_nano_per_kwh


def test_an_estimate_does_not_set_the_sellers_misses_off_against_a_buyers_own():
    billed = terms_of(100, 100, sold_wh=100)
    ann = HomeSlot(60, Trade(100, 100 * 18))
    pools = pool_sums.estimate_pools(billed.pools, ann, billed_wh=100, short=billed.short, price=billed.price)
    assert pools.buyers.missed_wh == 40


def test_no_side_covers_more_than_it_has_missed():
    assert cover_wh([10, 20], spare_wh=[50, 50]) == [10, 20]


def test_a_pool_does_not_stand_in_for_a_private_trade():
    pool = [home("ann", 90, 100, 18), home("bob", 200, 100, 18), home("cat", 100, 100, 18)]
    others = [home("dan", 0, private_wh=[50]), home("eve", -350, -350, 18)]
    sums = sums_of(PERIOD, [*pool, *others])
    assert list(sums.stand_ins.buyers.covered_wh) == [10]
