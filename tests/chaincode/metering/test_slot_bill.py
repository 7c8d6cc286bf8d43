"""Single slots whose bills are worked by hand. The utility sells a Wh for 30 nano, and buys it for 10."""

import numpy as np
import pytest

from chaincode.api import Int64Array
from chaincode.metering.billing import costs
from chaincode.metering.by_meter import HomeSlot, Shortage, TradeItems, delivered_nano_kwh, sum_up_agreed
from chaincode.metering.firm_trades import Trade
from chaincode.metering.prices import Prices
from chaincode.metering.records import AcrossSums, GainCap, Rule
from chaincode.metering.sharing import NANO_KWH_PER_WH, share_terms, sum_up
from chaincode.metering.slot_bill import SlotBill, SlotTerms, itemise
from chaincode.metering.stand_ins import Pools, PoolTerms, floor_nano, position_of
from market.billing.bills.exact_array import ExactArray

PRICE = Prices(shortfall=30, surplus=10, inside=20, fee=0)
PLAIN = SlotTerms(PRICE)
[PLENTY_TO_SHARE] = share_terms(sum_up([[1_000], [-1_000]], [0, 0], [Rule.USE]), [Rule.USE])


def capped_gain_nano(metered_wh, firm_wh, private_wh=0, *, margin=0, terms=PLAIN):
    """Return what a home gains from its trades under a cap, if a friend pays a fortune for the firm one."""
    home = HomeSlot(metered_wh, firm=Trade(firm_wh, -(10**6)), private=Trade(private_wh, 0))
    bill = itemise(home, terms, GainCap(margin_nano_per_wh=margin))
    return bill.tariff_nano - bill.rebate_nano - bill.total_nano


def test_under_a_cap_only_the_delivered_part_of_a_firm_trade_gains_the_spread():
    terms = PLAIN._replace(short=Shortage(missed_by_partners_wh=40, kept_wh=100, missed_wh=40))
    assert capped_gain_nano(100, 100, terms=terms) == 60 * 20


@pytest.mark.parametrize(
    ("firm_wh", "private_wh", "margin", "gain_nano"),
    [
        (30, 20, 0, 30 * 20 + 20 * 30),
        (30, 20, 50, 30 * 70 + 20 * 30),
        (80, 80, 50, 80 * 70 + 20 * 30),
        (80, 80, 0, 80 * 30 + 20 * 20),
    ],
)
def test_under_a_cap_each_of_100_metered_wh_counts_once_for_the_trade_with_the_higher_limit(
    firm_wh, private_wh, margin, gain_nano
):
    assert capped_gain_nano(100, firm_wh, private_wh, margin=margin) == gain_nano


def test_under_a_cap_a_private_sale_does_not_lower_the_limit_of_a_firm_sale():
    assert capped_gain_nano(-100, -50, -50) == 50 * 20


def test_under_a_cap_energy_that_has_earned_a_rebate_gains_nothing_from_a_private_trade():
    assert capped_gain_nano(100, -60, 100, terms=PLAIN._replace(sharing=PLENTY_TO_SHARE)) == 40 * 30


def test_under_a_cap_energy_that_has_earned_a_rebate_gains_nothing_from_standing_in():
    pools = Pools(PoolTerms(missed_wh=60, spare_wh=60, covered_wh=60), PoolTerms(), at_usual_price=False)
    terms = PLAIN._replace(sharing=PLENTY_TO_SHARE, pools=pools)
    assert capped_gain_nano(100, 40, margin=50, terms=terms) == 40 * 70


def test_a_cap_cuts_the_gain_of_a_delivered_trade_and_shows_no_charge():
    bill = itemise(HomeSlot(-100, firm=Trade(-100, -100 * 90)), PLAIN, GainCap())
    assert bill.gain_nano == 100 * 20
    assert bill.charge_nano == 0


@pytest.mark.parametrize(("official_wh", "shared_wh"), [(40, 40), (500, 100), (-40, 0)])
def test_the_grid_operators_share_counts_as_far_as_the_meter_shows_it(official_wh, shared_wh):
    bill = itemise(HomeSlot(100, official_nano_kwh=official_wh * NANO_KWH_PER_WH), PLAIN)
    assert bill.rebate_nano == shared_wh * 10


def test_there_is_no_spread_where_feeding_in_earns_more_than_energy_costs():
    assert PRICE._replace(surplus=35).spread == 0


def test_a_floor_promises_no_more_than_the_spread_however_good_the_price():
    rounding_nano = 6
    assert floor_nano(Trade(-100, -100 * 90), 0, PRICE) == 100 * 20 - rounding_nano


@pytest.mark.parametrize(
    ("deviation_wh", "trade", "cost_nano"),
    [
        pytest.param(50, Trade(100, 100 * 20), 50 * 30, id="draws more than it bought"),
        pytest.param(30, Trade(-100, -100 * 40), 30 * 40, id="delivers less than it sold"),
        pytest.param(-50, Trade(-100, -100 * 20), -50 * 10, id="feeds in more than it sold"),
        pytest.param(-30, Trade(100, 100 * 5), -30 * 5, id="draws less than it bought"),
    ],
)
def test_under_rules_1_only_the_part_of_a_trade_that_was_not_kept_is_reversed(deviation_wh, trade, cost_nano):
    assert costs([deviation_wh], [trade], [0], [PRICE]) == [cost_nano]


def test_in_an_array_of_slots_one_without_a_shortage_delivers_all_that_was_kept():
    by_partners_wh, kept_wh = ExactArray(np.array([40, 0])), ExactArray(np.array([100, 0]))
    delivered = delivered_nano_kwh(
        ExactArray(np.array([100, 100])), Shortage(by_partners_wh, kept_wh, by_partners_wh)
    )
    assert delivered.to_numpy().tolist() == [60, 100]


@pytest.mark.parametrize(("deviation_wh", "cost_nano"), [(50, 20 * 20 + 30 * 40), (-50, -20 * 20 - 30 * 5)])
def test_under_rules_1_shared_energy_earns_no_rebate_on_the_part_of_a_trade_that_was_not_kept(
    deviation_wh, cost_nano
):
    trade = Trade(-30, -30 * 40) if deviation_wh > 0 else Trade(30, 30 * 5)
    assert costs([deviation_wh], [trade], [deviation_wh * NANO_KWH_PER_WH], [PRICE]) == [cost_nano]


@pytest.mark.parametrize(
    ("metered_wh", "private"), [(100, Trade(100, 100 * 20)), (0, Trade(-100, -100 * 20))]
)
def test_a_cap_leaves_the_reversal_of_an_ordinary_private_trade_alone(metered_wh, private):
    home = HomeSlot(metered_wh, private=private)
    terms = PLAIN._replace(short=Shortage(missed_by_partners_wh=100, kept_wh=100, missed_wh=100))
    assert itemise(home, terms, GainCap()) == itemise(home, terms)


@pytest.mark.parametrize(("price", "margin_nano_per_kwh"), [(90, 20_000), (5, 0)])
def test_a_sellers_margin_lies_between_zero_and_the_spread(price, margin_nano_per_kwh):
    assert position_of(-100, Trade(-100, -100 * price), PRICE).margin == margin_nano_per_kwh


@pytest.mark.parametrize(
    ("metered_wh", "sold_wh", "by_partners_wh", "missed_wh"),
    [((80, -30), 100, 0, 70), ((100, 0), 200, -40, 200)],
)
def test_a_shortage_of_sales_counts_only_the_sales_that_were_missed(
    metered_wh, sold_wh, by_partners_wh, missed_wh
):
    """One home has bought 100 Wh. What buyers have missed, here or at other utilities, is no missed sale."""
    across = AcrossSums(
        agreed_wh=Int64Array([0]), missed_wh=Int64Array([0]), let_down_wh=Int64Array([by_partners_wh])
    )
    agreed = sum_up_agreed([[wh] for wh in metered_wh], [[100], [-sold_wh]], across)
    assert list(agreed.missed_wh) == [missed_wh]


def test_a_bill_still_has_the_released_names_of_its_delivered_energy_and_its_charge():
    bill = SlotBill(tariff_nano=0, pooled=TradeItems(agreed_wh=3, missed_wh=1, charge_nano=7))
    assert bill.flowed_nano_kwh == 2_000_000
    assert bill.unkept_nano == 7
