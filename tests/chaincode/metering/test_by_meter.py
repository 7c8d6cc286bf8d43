"""Worked examples of a slot's money; prices in nano per Wh, of which 10,000 are a cent per kWh."""

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import Int64Array, InvalidArgument
from chaincode.metering.billing import HomeEnergy, costs_of, prices_of, sums_of
from chaincode.metering.firm_trades import Prepaid, Trade
from chaincode.metering.records import AgreedSums, Part, Rule, StateSums
from tests.chaincode.metering.support import BUY, FEE, PRICE, SELL, TOP, home, period_of, settled, totals
from tests.chaincode.metering.world import DELIVERY_S, UTILITY, key

EVEN = (TOP + SELL) // 2


@pytest.mark.parametrize(
    ("buy", "plan", "metered_wh", "price", "paid_nano"),
    [
        (240_000, 110_000, (-4_000, 1_000, 1_000), 100_625, [-341_250_000, 145_625_000, 145_625_000]),
        (360_000, 255_000, (1_000, -2_000, 2_000), 254_375, [319_583_334, -508_749_999, 639_166_667]),
        (360_000, None, (1_000, -1_000), EVEN, [1_000 * (EVEN + FEE), -1_000 * EVEN]),
        (360_000, -(10**6), (1_000, -1_000), 100_625, [145_625_000, -100_625_000]),
    ],
)
def test_the_community_price_follows_the_plan_and_scarcity(buy, plan, metered_wh, price, paid_nano):
    period = period_of(buy, plan=plan, community=True)
    homes = [home(at, wh) for at, wh in enumerate(metered_wh)]
    assert prices_of(period, sums_of(period, homes))[0].inside == price
    assert totals(period, *homes) == paid_nano


def test_a_stated_price_ignores_the_plan():
    paid = totals(period_of(plan=TOP, inside=100_000), home("a", 1_000), home("b", -4_000))
    assert paid == [1_000 * (100_000 + FEE), -1_000 * 100_000 - 3_000 * SELL]


def test_fixed_parts_share_at_the_community_price():
    parts = [Part(party_id="north.a", parts=3), Part(party_id="north.b", parts=1)]
    period = period_of(community=True, rounds=[Rule.FIXED], parts=parts)
    bills = settled(period, home("a", 1_000), home("b", 1_000), home("c", -2_000))
    assert [bill.shared_nano_kwh // 10**6 for bill in bills] == [1_000, 500, -1_500]
    assert bills[0].total_nano == 1_000 * (EVEN + FEE)


def test_an_official_split_shares_at_the_community_price():
    homes = home("a", 1_000, official_nano_kwh=[4 * 10**8]), home("b", -1_000, official_nano_kwh=[-4 * 10**8])
    paid = totals(period_of(community=True, plan=TOP), *homes)
    price = (3 * TOP + EVEN) // 4
    assert paid == [400 * (price + FEE) + 600 * BUY, -400 * price - 600 * SELL]


@pytest.mark.parametrize("buy", [SELL + FEE, SELL, -50_000])
def test_nothing_is_shared_if_the_tariff_leaves_no_gain_from_sharing(buy):
    paid = totals(period_of(buy, community=True), home("a", 1_000), home("b", -500))
    assert paid == [1_000 * buy, -500 * SELL]


def test_a_kept_trade_has_its_price_and_no_rebate():
    a, b, c = settled(period_of(), home("a", 2_000, 2_000), home("b", -3_000, -2_000), home("c", 500))
    assert (a.total_nano, a.rebate_nano) == (2_000 * (PRICE + FEE), 0)
    assert b.total_nano == -2_000 * PRICE - 500 * EVEN - 500 * SELL
    assert c.total_nano == 500 * (EVEN + FEE)


def test_a_seller_that_does_not_deliver_pays_for_it_and_its_buyer_pays_the_tariff():
    seller, buyer = settled(period_of(), home("a", 0, -2_000), home("b", 2_000, 2_000))
    assert (seller.total_nano, seller.charge_nano) == (2_000 * (TOP - PRICE),) * 2
    assert (buyer.total_nano, buyer.delivered_nano_kwh) == (2_000 * BUY, 0)


def test_a_buyer_that_draws_nothing_pays_the_difference_and_its_seller_gets_the_feed_in_price():
    seller, buyer = totals(period_of(), home("a", -2_000, -2_000), home("b", 0, 2_000))
    assert seller == -2_000 * SELL
    assert buyer == 2_000 * (PRICE - SELL)


@pytest.mark.parametrize(("price", "lost"), [(PRICE, 0), (100_000, EVEN - 100_000)])
def test_a_seller_gains_nothing_when_a_neighbour_covers_its_missed_sale(price, lost):
    paid = totals(period_of(), home("a", 0, -1_000, price), home("b", 1_000, 1_000, price), home("c", -1_000))
    assert paid == [1_000 * lost, 1_000 * (price + FEE), -1_000 * EVEN]


def test_energy_that_a_buyer_does_not_draw_is_shared_with_a_neighbour():
    paid = totals(period_of(), home("a", -1_000, -1_000), home("b", 0, 1_000), home("c", 1_000))
    assert paid == [-1_000 * PRICE, 1_000 * (PRICE - EVEN), 1_000 * (EVEN + FEE)]


def test_opposite_trades_can_cost_money_but_earn_none():
    lucky, unlucky = (HomeEnergy("north.a", [0], [Trade(0, nano)]) for nano in (-7, 7))
    assert totals(period_of(), lucky, unlucky) == [0, 7]


def test_a_trade_with_another_organisation_counts_only_as_far_as_the_homes_meter_shows_it():
    [bill] = settled(period_of(), home("a", 600, 1_000))
    assert bill.total_nano == 600 * (PRICE + FEE) + 400 * (PRICE - SELL)


def test_money_that_was_prepaid_to_the_utility_is_deducted_from_the_bill():
    period, away = period_of(), home("a", 0, 3_000, BUY, prepaid=[Prepaid(3_000, 3_000 * BUY)])
    assert costs_of(period, sums_of(period, [away]), away) == [-3_000 * BUY]
    ordered = home("a", 1_000, 1_000, PRICE + FEE, prepaid=[Prepaid(0, 1_000 * FEE)])
    assert totals(period, ordered, home("b", -1_000, -1_000))[0] == 1_000 * (PRICE + FEE)


def test_a_private_trade_pays_the_fee_on_delivered_energy_and_the_remainder_is_reversed():
    buyer, seller = settled(
        period_of(), home("a", 1_000, private_wh=[1_000]), home("b", -600, private_wh=[-1_000])
    )
    assert (buyer.total_nano, buyer.private_nano) == (600 * FEE + 400 * (BUY - EVEN), -400 * EVEN)
    assert (seller.total_nano, seller.charge_nano) == (400 * TOP, 400 * (TOP - EVEN))


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"shortfall_wh": UNSET}, "if, and only if"),
        ({"shortfall_wh": Int64Array([-1])}, "none of them negative"),
        (
            {"agreed": AgreedSums(**dict.fromkeys(AgreedSums.__struct_fields__, Int64Array(())))},
            "has 1 numbers",
        ),
        (
            {
                "agreed": AgreedSums(
                    unmatched_wh=Int64Array([-2]), kept_wh=Int64Array([2]), missed_wh=Int64Array([1])
                )
            },
            "more is unmatched",
        ),
    ],
)
def test_impossible_sums_are_refused_with_the_reason(world, changes, reason):
    period = world.open_period(sharing=replace(key(inside=100_000), community_price=True))
    world.deliver(period)
    sums = replace(sums_of(period, [home("a", 5)]), **changes)
    with pytest.raises(InvalidArgument, match=reason):
        world.submit(UTILITY, "metering:state_sums", StateSums(slot_start_s=DELIVERY_S, sums=sums))
