import pytest
from hypothesis import given
from hypothesis import strategies as st

from chaincode.accounts.records import Debt
from chaincode.governance.records import MarketRules
from chaincode.metering import firm_trades, keys
from chaincode.metering.records import GainCap, Traded
from chaincode.testing import MemoryLedger, caller
from tests.chaincode.metering.world import DELIVERY_S, World
from wattloom import DAY_S

HOUR_S = 3_600


class Book:
    """Firm trades of one home, without a market around them."""

    def __init__(self):
        self.ledger = MemoryLedger([])

    def record(self, slot_start_s, slot_s, trades_wh):
        overlay = self.ledger._next_block()
        ctx = self.ledger._context(caller("north.h00", "home"), overlay)
        slots = range(slot_start_s, slot_start_s + slot_s * len(trades_wh), slot_s)
        paid_nano = [3 * energy for energy in trades_wh]
        firm_trades.record(ctx, "north.h00", slots, trades_wh=trades_wh, paid_nano=paid_nano)
        self.ledger._commit(overlay)

    def energy_wh(self, start_s, slot_s, slots):
        ctx = self.ledger._context(caller("north.h00", "home"), self.ledger._next_block())
        starts = range(start_s, start_s + slot_s * slots, slot_s)
        trades = firm_trades.in_slots(ctx.within("metering"), "north.h00", starts)
        return [trade.energy_wh for trade in trades]


def test_trades_are_read_back_slot_by_slot():
    book = Book()
    book.record(DELIVERY_S, HOUR_S, [500, -301])
    assert book.energy_wh(DELIVERY_S, HOUR_S, 3) == [500, -301, 0]


def test_a_trade_is_spread_evenly_over_shorter_slots_with_odd_watt_hours_last():
    book = Book()
    book.record(DELIVERY_S, HOUR_S, [10, -10])
    assert book.energy_wh(DELIVERY_S, 900, 8) == [2, 3, 2, 3, -2, -3, -2, -3]
    assert book.energy_wh(DELIVERY_S, 1800, 4) == [5, 5, -5, -5]


def test_shorter_trades_and_trades_of_several_sessions_add_up():
    book = Book()
    book.record(DELIVERY_S, 900, [1, 2, 3, 4])
    book.record(DELIVERY_S, HOUR_S, [-4])
    assert book.energy_wh(DELIVERY_S, HOUR_S, 1) == [6]
    assert book.energy_wh(DELIVERY_S - HOUR_S, HOUR_S, 3) == [0, 6, 0]


@given(
    st.integers(0, 2 * 86_400),
    st.sampled_from([900, 1800, 3600]),
    st.lists(st.integers(-(10**6), 10**6), min_size=1, max_size=40),
    st.sampled_from([60, 300, 900, 1800, 3600]),
    st.integers(0, 3_599),
)
def test_the_slots_of_a_trade_add_up_to_its_energy_for_any_slot_length(
    late_s, slot_s, trades, cut_s, shift_s
):
    book = Book()
    start_s = DELIVERY_S + late_s
    book.record(start_s, slot_s, trades)
    first = start_s - 7_200 + shift_s
    slots = (slot_s * len(trades) + 4 * 3_600) // cut_s
    assert sum(book.energy_wh(first, cut_s, slots)) == sum(trades)


def test_a_settled_session_records_its_trades_in_metering():
    world = World(3)
    world.trade([500, 0], [-300, 0], [-200, 0])
    book = Book()
    book.ledger = world
    assert book.energy_wh(DELIVERY_S, HOUR_S, 2) == [500, 0]
    assert {key for key in world.state()["metering"] if "h01" in key} == {
        f"{kind}/north.h01/{DELIVERY_S // 86_400:010d}" for kind in ("promised", "traded")
    }


def test_what_a_home_paid_is_read_back_with_its_energy():
    book = Book()
    book.record(DELIVERY_S, HOUR_S, [500, -300])
    ctx = book.ledger._context(caller("north.h00", "home"), book.ledger._next_block()).within("metering")
    slots = range(DELIVERY_S, DELIVERY_S + 2 * HOUR_S, HOUR_S)
    assert firm_trades.in_slots(ctx, "north.h00", slots) == [(500, 1_500), (-300, -900)]


def test_each_sellers_organisation_owes_each_buyers_for_no_more_than_both_have_traded(world):
    ctx = world.context()
    firm_trades.exchange(ctx, {"a": 30, "b": 70, "c": -50, "d": -50})
    price = MarketRules().exchange_nano_per_wh
    debts = ctx.within("accounts").state.range(Debt, "debt")
    owed_wh = {(debt.creditor, debt.debtor): -debt.amount_nano // price for _, debt in debts}
    assert owed_wh == {("c", "a"): 30, ("c", "b"): 20, ("d", "b"): 50}


def held_nano(ctx, party_id, at_s):
    return (ctx.state.find(keys.traded(party_id, at_s // DAY_S), Traded) or Traded()).held_nano


@pytest.mark.parametrize(("earned_nano", "held"), [(100, [60, 40]), (50, [50, 0])])
def test_earnings_are_held_on_the_days_of_their_delivery_and_no_more_than_was_earned(
    world, earned_nano, held
):
    ctx, seller = world.context(), world.homes[0].party_id
    around_midnight = range(DELIVERY_S - HOUR_S, DELIVERY_S + HOUR_S, HOUR_S)
    firm_trades.hold_earnings(ctx, seller, around_midnight, paid_nano=[-60, -40], earned_nano=earned_nano)
    assert [held_nano(ctx, seller, at_s) for at_s in around_midnight] == held


def test_earnings_that_are_paid_late_are_still_held_for_the_whole_waiting_time(world):
    world.advance_to(DELIVERY_S + 9 * DAY_S)
    ctx, slot = world.context(), range(DELIVERY_S, DELIVERY_S + HOUR_S, HOUR_S)
    firm_trades.hold_earnings(ctx, world.homes[0].party_id, slot, paid_nano=[-60], earned_nano=60)
    assert ctx.scheduled[0].at_s == world.time_s + MarketRules().hold_s


@pytest.mark.parametrize(("refund_nano", "held"), [(40, 40), (500, 100)])
def test_a_refund_is_held_as_far_as_the_days_sales_have_earned(world, refund_nano, held):
    slots = world.open_period(slots=2, gain_cap=GainCap()).starts()
    ctx, home = world.context(), world.homes[0].party_id
    firm_trades.record(ctx, home, slots, trades_wh=[-10, 7], paid_nano=[-100, 70])
    firm_trades.hold_refund(ctx, home, slots, refund_nano)
    assert held_nano(ctx, home, DELIVERY_S) == held
