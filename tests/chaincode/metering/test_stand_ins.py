"""Neighbours stand in for missed trades, and the homes that missed compensate their partners."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.accounts.records import CreditLimit
from chaincode.api import Int64Array, InvalidArgument
from chaincode.metering.billing import Billing, HomeEnergy, counted_as_missed, leave_out, sums_of
from chaincode.metering.firm_trades import Trade
from chaincode.metering.records import MAX_STAND_IN_SLOTS, GainCap, Missed, Rule, StateSums
from tests.chaincode.metering.stand_ins_by_hand import gains_by_hand, missed_abroad
from tests.chaincode.metering.support import PRICE, SELL, TOP, home, period_of, settled, trade_at
from tests.chaincode.metering.world import DELIVERY_S, SHORTFALL, SURPLUS, UTILITY, World, key

PLAIN = period_of(rounds=[Rule.FIXED])
POOLED = replace(PLAIN, stand_ins=True)
NO_PARTS = key(inside=150_000, rounds=[Rule.FIXED])
SPREAD, BUYERS_MARGIN, SELLERS_MARGIN = TOP - SELL, TOP - PRICE, PRICE - SELL
ROUNDING_NANO = 100
FAIR_PRICES = st.integers(SELL, TOP)
many = settings(max_examples=150, deadline=None)


@st.composite
def streets(draw, prices, *, fewest=1, any_side=False, with_private=False):
    """Draw eight homes with balanced trades. Unless `any_side` is set, the first four are the buyers."""
    buyers, sellers = (st.integers(0, 7),) * 2 if any_side else (st.integers(0, 3), st.integers(4, 7))
    pairs = [(row, 4 + row) for row in range(fewest)] + draw(st.lists(st.tuples(buyers, sellers), max_size=6))
    firm, private = [Trade(0, 0)] * 8, [Trade(0, 0)] * 8
    for buyer, seller in pairs:
        trades = private if with_private and draw(st.integers(0, 2)) == 0 else firm
        energy_wh, price = draw(st.integers(1, 1_500)), draw(prices)
        for row, wh in (buyer, energy_wh), (seller, -energy_wh):
            trades[row] = Trade(trades[row].energy_wh + wh, trades[row].paid_nano + wh * price)
    return [
        HomeEnergy(
            f"north.h{row}",
            [draw(st.integers(-500, 3_000)) * (1 if row < 4 else -1)],
            [firm[row]],
            private_wh=[private[row].energy_wh],
            private_nano=[private[row].paid_nano],
        )
        for row in range(8)
    ]


def gains(homes, others=None):
    billing = Billing(POOLED, sums_of(POOLED, homes, others))
    bills = [billing.slots(energy)[0] for energy in homes]
    return [bill.gain_nano + bill.compensation_nano - bill.charge_nano for bill in bills]


def pooled_items(homes):
    billing = Billing(POOLED, sums_of(POOLED, homes))
    return [billing.slots(energy)[0].pooled for energy in homes]


def delivered_wh(homes, side=1):
    return sum(max(side * bill.delivered_nano_kwh, 0) for bill in settled(POOLED, *homes)) / 10**6


def pairs_of(homes):
    return [(energy.metered_wh[0], energy.trades[0].energy_wh) for energy in homes]


def three_sellers(*fed_in_wh):
    """Return three homes that have each sold 1 kWh, and their buyer, which keeps its trade."""
    return [*(home(f"s{row}", -wh, -1_000) for row, wh in enumerate(fed_in_wh)), home("b", 3_000, 3_000)]


def test_sellers_cover_a_missed_sale_in_proportion_to_their_spare_energy():
    absent, small, large, buyer = pooled_items(three_sellers(0, 1_500, 2_500))
    assert (small.stood_in_nano_kwh, large.stood_in_nano_kwh) == (-250 * 10**6, -750 * 10**6)
    assert absent.covered_nano_kwh == -1_000 * 10**6
    assert absent.charge_nano == 1_000 * BUYERS_MARGIN // 4
    assert buyer.missed_by_partners_nano_kwh == 0


def test_a_buyer_is_compensated_for_what_nobody_covers():
    buyer = pooled_items(three_sellers(0, 1_000, 1_400))[-1]
    assert buyer.missed_by_partners_nano_kwh == 600 * 10**6
    assert buyer.compensation_nano == 600 * BUYERS_MARGIN


@many
@given(streets(st.just(PRICE)))
def test_gains_at_one_price_equal_an_independent_calculation(homes):
    by_hand = gains_by_hand(pairs_of(homes), buyers_margin=BUYERS_MARGIN, sellers_margin=SELLERS_MARGIN)
    assert gains(homes) == pytest.approx(by_hand, abs=10)


@many
@given(streets(st.just(PRICE), fewest=4), st.sets(st.integers(0, 7), min_size=1, max_size=7))
def test_two_utilities_together_keep_no_charge(homes, northern):
    north = [energy for row, energy in enumerate(homes) if row in northern]
    south = [energy for row, energy in enumerate(homes) if row not in northern]
    gained = bought_wh = 0
    for own, partner in (north, south), (south, north):
        across = sums_of(POOLED, partner).across
        wh = across.missed_wh[0] if across else 0
        others = Missed(purchases_wh=Int64Array([max(wh, 0)]), sales_wh=Int64Array([max(-wh, 0)]))
        by_hand = gains_by_hand(
            pairs_of(own),
            buyers_margin=BUYERS_MARGIN,
            sellers_margin=SELLERS_MARGIN,
            partner_missed=missed_abroad(pairs_of(partner)),
        )
        assert gains(own, others) == pytest.approx(by_hand, abs=10)
        sums = sums_of(POOLED, own, others)
        assert sums_of(POOLED, own, counted_as_missed(sums)) == sums
        gained += sum(by_hand)
        bills = [Billing(POOLED, sums).slots(energy)[0] for energy in own]
        bought_wh += sum(max(bill.delivered_nano_kwh, 0) for bill in bills) / 10**6
    assert gained == pytest.approx(bought_wh * SPREAD, abs=ROUNDING_NANO)


@many
@given(streets(FAIR_PRICES, fewest=3))
def test_gains_at_different_prices_add_up_to_the_spread_on_the_delivered_energy(homes):
    assert sum(gains(homes)) == pytest.approx(delivered_wh(homes) * SPREAD, abs=ROUNDING_NANO)


@many
@given(streets(FAIR_PRICES))
def test_a_home_that_keeps_its_trade_gets_its_whole_gain_from_the_charges(homes):
    found = pooled_items(homes)
    for energy, gain, delivery in zip(homes, gains(homes), found, strict=True):
        [trade] = energy.trades
        if delivery.agreed_wh and not delivery.missed_wh:
            assert gain >= trade.energy_wh * (TOP if trade.energy_wh > 0 else SELL) - trade.paid_nano - 10
    assert sum(delivery.charge_nano - delivery.compensation_nano for delivery in found) >= 0


@many
@given(streets(st.integers(0, 3 * TOP) | FAIR_PRICES, any_side=True, with_private=True))
def test_no_prices_make_the_utility_pay_or_strangers_pay_more_than_the_spread(homes):
    assert delivered_wh(homes) == pytest.approx(delivered_wh(homes, -1), abs=0.001)
    assert sum(gains(homes)) <= delivered_wh(homes) * SPREAD + ROUNDING_NANO
    sums = sums_of(POOLED, homes).stand_ins
    for pool in sums.buyers, sums.sellers:
        assert 0 <= pool.charge_nano_per_kwh[0] <= 1_000 * SPREAD
    for energy, bill in zip(homes, settled(POOLED, *homes), strict=True):
        assert abs(bill.delivered_nano_kwh) <= abs(energy.metered_wh[0]) * 10**6


@many
@given(streets(st.integers(0, 3 * TOP), any_side=True))
def test_the_cap_allows_the_spread_on_each_wh_that_was_kept_or_covered(homes):
    capped = [energy._replace(gain_cap=GainCap()) for energy in homes]
    for free, gain, delivery in zip(gains(homes), gains(capped), pooled_items(homes), strict=True):
        most = abs(delivery.metered_nano_kwh) * SPREAD // 10**6
        assert gain == min(free, most)


@pytest.mark.parametrize("neighbours_wh", [0, 1_000, 1_200, 9_000])
def test_selling_energy_that_a_home_does_not_have_loses_money(neighbours_wh):
    assert gains(three_sellers(0, neighbours_wh, neighbours_wh))[0] < 0


@pytest.mark.parametrize(("drawn_wh", "fed_in_wh"), [(1_000, 300), (200, 2_000), (0, 0)])
def test_private_trades_are_billed_as_without_the_rule(drawn_wh, fed_in_wh):
    homes = [
        home(name, metered_wh, private_wh=[wh], private_nano=[wh * PRICE])
        for name, metered_wh, wh in (("a", drawn_wh, 1_000), ("b", -fed_in_wh, -1_000))
    ]
    assert settled(POOLED, *homes) == settled(PLAIN, *homes)


def test_energy_that_was_sold_in_private_covers_nothing():
    homes = [*three_sellers(0, 1_000, 1_700), home("p", 500, private_wh=[500])]
    homes[2] = homes[2]._replace(private_wh=[-500])
    assert pooled_items(homes)[2].stood_in_nano_kwh == -200 * 10**6


def test_a_slot_without_a_spread_is_billed_as_without_the_rule():
    cheap = period_of(SELL, rounds=[Rule.FIXED])
    homes = three_sellers(0, 1_500, 2_500)
    assert settled(replace(cheap, stand_ins=True), *homes) == settled(cheap, *homes)


def test_the_sums_do_not_tell_the_two_homes_of_a_small_pool_apart():
    def sums(first_wh, second_wh):
        buyers = home("a", first_wh, 1_000, PRICE - 9_000), home("b", second_wh, 1_000, PRICE + 9_000)
        return sums_of(POOLED, [*buyers, home("s", -2_000, -2_000)])

    assert sums(200, 5_000) == sums(1_000, 200) == sums(600, 600)


def test_the_difference_of_the_sums_does_not_reveal_a_producer_outside_the_pool():
    pool = three_sellers(0, 1_500, 2_500)
    assert sums_of(POOLED, [*pool, home("x", -777)]) == sums_of(POOLED, pool)


def test_a_home_notices_sums_that_lack_its_spare_energy():
    sums = sums_of(POOLED, three_sellers(0, 1_000, 1_500))
    assert not leave_out(sums, home("s", -1_500, -1_000), POOLED)
    assert leave_out(sums, home("s", -1_501, -1_000), POOLED)


@pytest.mark.parametrize(
    "changes", [{"sharing": key(inside=150_000)}, {"slots": MAX_STAND_IN_SLOTS + 1, "slot_s": 60}]
)
def test_a_period_that_shares_or_is_too_long_cannot_choose_the_rule(world, changes):
    with pytest.raises(InvalidArgument, match="stand_ins needs a peer-to-peer period"):
        world.open_period(stand_ins=True, **changes)


def test_rules_6_refuse_the_rule():
    with pytest.raises(InvalidArgument, match="stand_ins needs rules 7"):
        World(rules_version=6).open_period(sharing=NO_PARTS, stand_ins=True)


@pytest.mark.parametrize(
    ("row", "values", "reason"),
    [
        ("covered_wh", [1_001], "more is covered"),
        ("spare_wh", [], "has 1 numbers"),
        ("gain_nano_per_kwh", [-1], "negative"),
        ("charge_nano_per_kwh", [1_000 * (SHORTFALL - SURPLUS) + 1], "exceeds"),
        (None, None, "if, and only if"),
    ],
)
def test_impossible_sums_are_refused(world, row, values, reason):
    period = world.open_period(sharing=NO_PARTS, stand_ins=True)
    world.deliver(period)
    sums = sums_of(period, three_sellers(0, 1_500, 2_500))
    wrong = UNSET
    if row:
        wrong = replace(sums.stand_ins, sellers=replace(sums.stand_ins.sellers, **{row: Int64Array(values)}))
    request = StateSums(slot_start_s=DELIVERY_S, sums=replace(sums, stand_ins=wrong))
    with pytest.raises(InvalidArgument, match=reason):
        world.submit(UTILITY, "metering:state_sums", request)


@pytest.mark.parametrize("fed_in_wh", [0, 400])
def test_the_friend_of_a_buyer_who_never_pays_gets_only_the_spread_on_measured_energy_and_must_wait(
    fed_in_wh,
):
    world = World(2, money_nano=0)
    debtor, friend = world.homes
    for party in world.homes:
        limit = CreditLimit(party_id=party.party_id, limit_nano=10**13)
        world.submit(UTILITY, "accounts:set_credit_limit", limit)
    period = world.open_period(sharing=NO_PARTS, stand_ins=True, gain_cap=GainCap())
    trade_at(world, SHORTFALL, [[5_000], [-5_000]])
    world.deliver(period)
    world.vouch(friend, [-fed_in_wh])
    world.settle({debtor.party_id: [0], friend.party_id: [-fed_in_wh]})
    world.end_waiting(period)
    account = world.account(friend)
    assert account.held_nano == fed_in_wh * SHORTFALL
    assert account.free_nano == account.credit_limit_nano
