"""Trades between organisations count as far as the meters of both sides show them."""

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Debt, Party
from chaincode.api import Int64Array, InvalidArgument, Page
from chaincode.governance.records import MarketRules
from chaincode.metering.billing import HomeEnergy, counted_as_missed, sums_of
from chaincode.metering.firm_trades import Trade
from chaincode.metering.records import Missed, PeriodRef, StateSums
from chaincode.testing import caller
from tests.chaincode.metering.slot_bills import settle_slots
from tests.chaincode.metering.world import DELIVERY_S, SHORTFALL, UTILITY, World, key

SOUTH = caller("south.utility", "utility")
PRICE, FEE = 200_000, 45_000


@pytest.fixture
def valley():
    """North bills one hour; south bills it in quarters, and asks more."""
    world = World()
    world.submit(SOUTH, "accounts:open", Party(party_id=SOUTH.party_id))
    sharing, dearer = key(inside=150_000, fee=FEE), Int64Array([SHORTFALL + 100_000])
    world.periods = {
        "north": world.open_period(sharing=sharing),
        "south": world.open_period(SOUTH, slot_s=900, slots=4, shortfall_nano_per_wh=dearer, sharing=sharing),
    }
    world.deliver(world.periods["north"])
    return world


def missed_by_others(world, utility):
    ref = PeriodRef(organisation=utility.organisation, slot_start_s=DELIVERY_S)
    return world.evaluate(utility, "metering:read_missed", ref, Missed)


def state(world, utility, metered_wh, agreed_wh):
    """State the sums of a community of one home; return them, and the home's slots."""
    period = world.periods[utility.organisation]
    home = HomeEnergy("home", metered_wh, [Trade(wh, wh * PRICE) for wh in agreed_wh])
    sums = sums_of(period, [home], missed_by_others(world, utility))
    world.submit(utility, "metering:state_sums", StateSums(slot_start_s=DELIVERY_S, sums=sums))
    assert sums_of(period, [home], counted_as_missed(sums)) == sums
    return sums, settle_slots(period, sums, home)


@pytest.mark.parametrize("delivered_wh", [0, 800, 2_000])
def test_a_buyer_pays_the_trade_price_only_for_what_another_utilitys_seller_delivered(valley, delivered_wh):
    state(valley, SOUTH, [500] * 4, [500] * 4)
    state(valley, UTILITY, [-delivered_wh], [-2_000])
    assert missed_by_others(valley, SOUTH).changes_bills == (delivered_wh < 2_000)
    _, slots = state(valley, SOUTH, [500] * 4, [500] * 4)
    by_hand = delivered_wh * (PRICE + FEE) + (2_000 - delivered_wh) * (SHORTFALL + 100_000)
    assert sum(slot.total_nano for slot in slots) == by_hand
    assert not any(missed_by_others(valley, each).changes_bills for each in (SOUTH, UTILITY))


def test_a_seller_earns_nothing_by_a_buyer_that_draws_nothing(valley):
    state(valley, SOUTH, [500, 0, 0, 0], [500] * 4)
    _, [slot] = state(valley, UTILITY, [-2_000], [-2_000])
    assert slot.delivered_nano_kwh == -500 * 10**6


def test_a_corrected_reading_reverses_a_missed_delivery(valley):
    state(valley, UTILITY, [0], [-2_000])
    state(valley, SOUTH, [500] * 4, [500] * 4)
    state(valley, UTILITY, [-2_000], [-2_000])
    none = Int64Array([0] * 4)
    assert missed_by_others(valley, SOUTH) == Missed(purchases_wh=none, sales_wh=none, changes_bills=True)


@pytest.mark.parametrize(
    "rows", [{"missed_wh": [-2_001]}, {"let_down_wh": [1]}, {"missed_wh": []}, {"agreed_wh": [-(2**62)]}]
)
def test_impossible_misses_are_refused(valley, rows):
    sums, _ = state(valley, UTILITY, [0], [-2_000])
    across = replace(sums.across, **{name: Int64Array(row) for name, row in rows.items()})
    request = StateSums(slot_start_s=DELIVERY_S, sums=replace(sums, across=across))
    with pytest.raises(InvalidArgument):
        valley.submit(UTILITY, "metering:state_sums", request)


@pytest.mark.parametrize(("drawn_wh", "passed_on_price"), [(2_000, SHORTFALL), (0, PRICE)])
def test_a_sellers_charge_reaches_the_other_utility_only_for_a_buyer_that_was_harmed(
    world, drawn_wh, passed_on_price
):
    world.submit(SOUTH, "accounts:open", Party(party_id=SOUTH.party_id))
    world.periods = {
        utility.organisation: world.open_period(utility, stand_ins=True) for utility in (UTILITY, SOUTH)
    }
    world.deliver(world.periods["north"])
    for _ in range(2):  # the second time, each knows what the other has missed
        _, [seller] = state(world, UTILITY, [0], [-2_000])
        _, [buyer] = state(world, SOUTH, [drawn_wh], [2_000])
    assert seller.charge_nano == buyer.trade_gain_nano == drawn_wh * (SHORTFALL - PRICE)
    assert buyer.charge_nano == 0
    [debt] = world.evaluate(caller("north.audit", "auditor"), "accounts:list_debts", {}, Page[Debt]).items
    assert debt.amount_nano == 2_000 * (passed_on_price - MarketRules().exchange_nano_per_wh)
