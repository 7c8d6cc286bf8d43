"""The estimate of what sharing pays, against figures worked out by hand and against the contract's bills."""

from datetime import date
from zoneinfo import ZoneInfo

import pytest
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering.billing import NO_TRADE, HomeEnergy, costs_of, sums_of
from chaincode.metering.records import JointSums, Period, Rule, Sharing
from market.agents.forecast.sharing_prices import SharingEstimate, estimate_sharing
from market.local_time import SlotCalendar

CALENDAR = SlotCalendar(ZoneInfo("Europe/Vienna"), 3_600)
CENT = 10_000
KEY = Sharing(
    inside_nano_per_wh=Int64Array([12 * CENT]), fee_nano_per_wh=Int64Array([4 * CENT]), rounds=[Rule.USE]
)


def period_of(day=date(2026, 6, 1), sharing=KEY):
    """Return a day on which the utility asks 30 ct and pays 6 ct."""
    slots = CALENDAR.slots_of(day)
    return Period(
        organisation="town",
        utility="town.utility",
        slot_start_s=slots.start,
        slot_s=slots.step,
        slots=len(slots),
        shortfall_nano_per_wh=Int64Array([30 * CENT]),
        surplus_nano_per_wh=Int64Array([6 * CENT]),
        sharing=sharing,
        wait_s=1,
        correct_s=1,
        by_meter=True,
    )


def homes_of(period, *noon_wh):
    """Return homes that meter some energy in the 13th slot, and draw 100 Wh in all others."""
    return [
        HomeEnergy(f"town.h{at}", [100] * 12 + [wh] + [100] * (period.slots - 13), [NO_TRADE] * period.slots)
        for at, wh in enumerate(noon_wh)
    ]


def cents(period, days, slot=12):
    estimate = estimate_sharing(period, days, CALENDAR)[period.starts()[slot]]
    return estimate.sell_nano_per_wh / CENT, estimate.buy_nano_per_wh / CENT


def test_the_estimate_is_the_mean_of_what_sharing_paid_on_the_earlier_days():
    period = period_of()
    sunny, dull = (sums_of(period, homes_of(period, wh, 1_000)) for wh in (-4_000, -500))
    assert cents(period, [sunny]) == (7.5, 16)  # neighbours take a quarter at 12 ct, the utility the rest
    assert cents(period, [dull]) == (12, 23)  # half comes from neighbours at 16 ct
    assert cents(period, [sunny, dull]) == (9.75, 19.5)
    assert cents(period, [sunny, dull], slot=0) == (12, 30), "at night, a seller has every neighbour"
    assert cents(period, []) == (12, 16)
    assert cents(period_of(sharing=None), [sunny]) == (6, 30)
    to_others = JointSums(energy_wh=Int64Array([-2_000] * 24), rebate_nano=Int64Array([8_000 * CENT] * 24))
    assert cents(period, [replace(sunny, joint=to_others)]) == (9.5, 16)


@pytest.mark.parametrize("fed_in_wh", [300, 1_700, 5_000])
def test_a_day_like_the_one_before_is_billed_at_the_estimated_community_price(fed_in_wh):
    period = period_of(sharing=replace(KEY, community_price=True))
    period = replace(period, plan_nano_per_wh=Int64Array([19 * CENT] * 24))
    seller, buyer, _ = homes = homes_of(period, -fed_in_wh, 1_000, 700)
    sums = sums_of(period, homes)
    billed = [costs_of(period, sums, home)[12] / home.metered_wh[12] / CENT for home in (seller, buyer)]
    assert cents(period, [sums]) == pytest.approx(billed, abs=0.006)


def test_days_are_compared_by_the_time_on_the_clock():
    usual, short = period_of(date(2026, 3, 28)), period_of(date(2026, 3, 29))
    days = [sums_of(each, homes_of(each, -4_000, 1_000)) for each in (usual, short)]
    assert cents(short, days, slot=11) == (7.5, 16)


def test_a_trade_loses_if_its_price_with_the_fee_is_worse_than_sharing():
    estimate = SharingEstimate(sell_nano_per_wh=100, buy_nano_per_wh=200, fee_nano_per_wh=40, days=1)
    prices = (90, 130, 170)
    assert [estimate.loss_nano_per_wh(each, buys=False) for each in prices] == [10, 0, 0]
    assert [estimate.loss_nano_per_wh(each, buys=True) for each in prices] == [0, 0, 10]
    assert [estimate.without_loss(each, buys=False) for each in prices] == [100, 130, 170]
    assert [estimate.without_loss(each, buys=True) for each in prices] == [90, 130, 160]
