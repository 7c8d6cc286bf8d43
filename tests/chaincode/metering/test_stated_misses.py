"""Each step from a utility's sums to its debts for missed trades, on numbers that are checked by hand."""

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.governance.records import MarketRules
from chaincode.metering import counted_misses, missed_debts, net_trades
from chaincode.metering.billing import counted_as_missed, sums_of
from chaincode.metering.counted_misses import Statement, _Position
from chaincode.metering.missed_debts import MAX_NANO, LetDownDay
from chaincode.metering.records import AcrossSums, StateSums
from chaincode.testing import MemoryLedger
from tests.chaincode.metering.support import TOP, home, period_of
from tests.chaincode.metering.world import UTILITY

RATE = TOP - MarketRules().exchange_nano_per_wh
"""What a sellers' utility owes for a missed Wh."""


@pytest.fixture
def ctx():
    ledger = MemoryLedger([])
    return ledger._context(UTILITY, ledger._next_block()).within("metering")


def period_with(*, spread=200_000, **changes):
    """Return an hour on the first day of 1970, in which neighbours stand in."""
    return replace(period_of(), stand_ins=True, surplus_nano_per_wh=Int64Array([TOP - spread]), **changes)


def sums_with(agreed_wh, missed_wh, by_partners_wh, *, waived_nano=0):
    sums = sums_of(period_with(), [home("ann", 0)])
    across = AcrossSums(
        agreed_wh=Int64Array([agreed_wh]),
        missed_wh=Int64Array([missed_wh]),
        let_down_wh=Int64Array([by_partners_wh]),
    )
    return replace(
        sums, across=across, stand_ins=replace(sums.stand_ins, waived_nano=Int64Array([waived_nano]))
    )


def statement(ctx, sums, *, private_wh=UNSET, **terms):
    request = StateSums(slot_start_s=0, sums=sums, private_wh=private_wh)
    [stated] = counted_misses._statements(ctx, period_with(**terms), request)
    return stated


@pytest.mark.parametrize(("agreed_wh", "missed_wh", "counted_wh"), [(-150, -80, -30), (-40, -10, -10)])
def test_a_miss_counts_only_as_far_as_a_recorded_sale_of_100_wh_lacks_energy(
    ctx, agreed_wh, missed_wh, counted_wh
):
    net_trades.record(ctx, period_with().starts(), {"north": [-100]})
    stated = statement(ctx, sums_with(agreed_wh, missed_wh, 0), private_wh=Int64Array([0]))
    assert stated.missed_wh == counted_wh


@pytest.mark.parametrize(("claimed_wh", "private_wh"), [(-30, -30), (-500, -100)])
def test_a_private_trade_counts_as_far_as_both_the_sums_and_the_utility_state_it(ctx, claimed_wh, private_wh):
    assert statement(ctx, sums_with(-100, 0, 0), private_wh=Int64Array([claimed_wh])).private_wh == private_wh


def test_a_buyers_utility_owes_and_waives_nothing_for_its_missed_purchases(ctx):
    stated = statement(ctx, sums_with(100, 100, 100, waived_nano=10**15))
    assert stated.owed_nano == 0
    assert stated.waived_nano == 0


def test_the_amount_owed_for_a_slot_is_limited_so_that_no_sum_overflows(ctx):
    assert statement(ctx, sums_with(-(10**12), -(10**12), 0)).owed_nano == MAX_NANO


@pytest.mark.parametrize(
    ("missed_wh", "by_partners_wh", "spread", "waived_nano"),
    [(-100, -40, 200_000, 40 * 200_000), (-40, -100, 200_000, 40 * 200_000), (-40, -40, TOP, 40 * RATE)],
)
def test_a_waiver_is_at_most_the_spread_on_what_both_ends_missed_and_at_most_the_debt(
    ctx, missed_wh, by_partners_wh, spread, waived_nano
):
    sums = sums_with(-100, missed_wh, by_partners_wh, waived_nano=10**15)
    assert statement(ctx, sums, spread=spread).waived_nano == waived_nano


def test_a_miss_counts_no_further_than_a_position_that_has_shrunk_since_the_statement():
    quarter = counted_misses._count({"north": (100, Statement(missed_wh=150))})
    assert quarter.firm["north"] == _Position(energy_wh=100, missed_wh=100)


def test_a_private_sale_reduces_a_larger_firm_purchase_and_is_no_position_of_its_own():
    trades = {"north": (100, Statement(private_wh=-40)), "south": (-100, Statement(private_wh=40))}
    quarter = counted_misses._count(trades)
    assert quarter.firm["north"].energy_wh == 60
    assert quarter.private["north"].energy_wh == 0


def test_a_miss_beyond_a_private_trade_takes_nothing_from_the_matching_of_other_private_trades():
    statements = {
        "east": Statement(private_wh=40, missed_wh=90),
        "north": Statement(private_wh=-20),
        "west": Statement(private_wh=40),
    }
    assert counted_misses._matched_private_wh(statements) == {"east": 0, "north": -20, "west": 20}


@pytest.mark.parametrize(
    ("stated_wh", "void_wh", "counted_wh", "buyers_missed_wh", "owed_nano"),
    [
        pytest.param(100, 40, 100, 100, 1_000 - 400, id="buyers missed more than the waiver is for"),
        pytest.param(100, 40, 100, 20, 1_000 - 200, id="buyers missed half of that"),
        pytest.param(40, 100, 40, 40, 1_000 - 400, id="sellers missed less than their buyers"),
        pytest.param(100, 100, 20, 100, 200 - 80, id="a fifth of the miss counts"),
        pytest.param(100, 20, 20, 100, 0, id="the waiver exceeds what counts"),
    ],
)
def test_a_waiver_of_400_reduces_a_debt_of_1000_by_the_part_that_both_sides_confirm(
    stated_wh, void_wh, counted_wh, buyers_missed_wh, owed_nano
):
    positions = {"north": _Position(-100, -counted_wh), "south": _Position(100, buyers_missed_wh)}
    statements = {
        "north": Statement(
            missed_wh=-stated_wh, missed_by_partners_wh=-void_wh, owed_nano=1_000, waived_nano=400
        ),
        "south": Statement(missed_wh=buyers_missed_wh, missed_by_partners_wh=100),
    }
    assert list(counted_misses._owed(positions, statements)) == [(("north", "south"), counted_wh, owed_nano)]


@pytest.mark.parametrize(("by_partners_wh", "purchases_wh", "sales_wh"), [(30, 0, 30), (-30, 30, 0)])
def test_sums_tell_which_missed_sales_or_purchases_of_others_they_have_counted(
    by_partners_wh, purchases_wh, sales_wh
):
    counted = counted_as_missed(sums_with(by_partners_wh, 0, by_partners_wh))
    assert list(counted.purchases_wh) == [purchases_wh]
    assert list(counted.sales_wh) == [sales_wh]


@pytest.mark.parametrize(
    ("across_wh", "waived_nano", "stored"),
    [
        pytest.param((100, 30, 20), 0, (0, 0, 20), id="a buyer"),
        pytest.param((-100, -30, -20), 0, (30, 30 * RATE, 0), id="a seller"),
        pytest.param((-100, -30, -20), 10**15, (30, 0, 0), id="a waiver above the debt"),
        pytest.param((-(10**12), -(10**12), 0), 0, (10**12, MAX_NANO, 0), id="the largest miss"),
    ],
)
def test_before_rules_8_missed_sales_their_price_and_unserved_purchases_are_never_negative(
    ctx, across_wh, waived_nano, stored
):
    missed_debts.record_debts(ctx, period_with(), sums_with(*across_wh, waived_nano=waived_nano))
    [(_, day)] = ctx.state.range(LetDownDay, missed_debts.KIND)
    assert (sum(day.sales_wh), sum(day.sales_nano), sum(day.purchases_wh)) == stored


def test_a_utility_whose_price_is_below_the_members_price_owes_nothing_for_a_missed_sale(ctx):
    assert missed_debts.rates_nano_per_wh(ctx, period_with(shortfall_nano_per_wh=Int64Array([50_000]))) == [0]


def test_a_private_sale_without_a_partner_does_not_make_a_kept_purchase_missed():
    quarter = counted_misses._count({"north": (100, Statement(private_wh=-40))})
    assert quarter.firm["north"] == _Position(energy_wh=100, missed_wh=0)
