"""Batteries that follow the live balance keep the peak rule, and help only where that pays their owners."""

import numpy as np
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from market.agents.control.alone_battery import AloneBattery, Follower
from market.agents.control.levels import Levels
from market.agents.control.live_balance import BalanceAggregator, BalanceReport, Room, Signal, UsualSlot
from market.agents.control.set_points import report_of, set_points
from market.agents.control.targets import PowerBounds, targets_of
from market.agents.forecast.community import UsualFlow
from market.agents.grid.envelopes import Envelopes
from market.agents.plan.solved_plan import SolvedPlan
from market.agents.ports import Telemetry
from market.homes.home import SlotTariff
from market.households.devices import DeviceState
from market.households.household import HomeBattery, Household
from tests.market.agents.control.support import ANYTHING, FULL, WILLING

BATTERY = HomeBattery(capacity_kwh=20, power_kw=2.5, efficiency=1.0)
HOLDS = Levels(0.0, 20_000.0)
CHARGES_1_KW = AloneBattery(stored_wh=4_000, buying=Levels(5_000.0, 20_000.0), feeding_in=FULL)
SUPPLIES_HOME = AloneBattery(stored_wh=5_000, buying=ANYTHING, feeding_in=FULL)


def follower(alone, *, buying, giving=HOLDS, peak_need_wh=0.0, peak=None):
    """Return an hour's targets of a home whose share of the planned peak is 1.5 kW."""
    battery = replace(
        WILLING.battery,
        battery=BATTERY,
        buying=buying,
        giving=giving,
        alone=alone,
        peak_need_wh=peak_need_wh,
        peak=peak,
    )
    bounds = PowerBounds(lower_w=-28_000, upper_w=1_500, groups=0)
    return replace(WILLING, end_s=3_600, battery=battery, bounds=bounds)


def battery_w(targets, load_w, signal, *, stored_wh=4_000):
    seen = Telemetry(at_s=0, grid_w=load_w, battery_w=0.0, stored_wh=stored_wh)
    asked_w = set_points(targets, seen, signal, until_s=60).battery_w
    return -load_w if asked_w is None else asked_w


def street_w(targets, load_w, *, usual=None, stored_wh=4_000, lie=None):
    """Return the draw of four equal homes that follow their signal."""
    balance = BalanceAggregator()
    balance.usual = usual
    seen = Telemetry(at_s=0, grid_w=load_w, battery_w=0.0, stored_wh=stored_wh)
    for home in "abcd":
        balance.tell(home, report_of(targets, seen), at_s=0, connection_kw=14)
    if lie is not None:
        balance.tell("liar", lie, at_s=0, connection_kw=2)
    return 4 * (load_w + battery_w(targets, load_w, balance.signal(0), stored_wh=stored_wh))


@pytest.mark.parametrize(
    ("load_w", "usual", "draw_w"),
    [
        pytest.param(1_000, UsualSlot(4, 20_000, 0), 14_000, id="far below the peak"),
        pytest.param(1_000, UsualSlot(4, 10_000, 0), 10_000, id="up to the usual peak"),
        pytest.param(3_000, UsualSlot(4, 10_000, 0), 16_000, id="a new peak, but only as alone"),
        pytest.param(200, None, 6_000, id="up to the planned peak in the first days"),
        pytest.param(1_000, UsualSlot(8, 20_000, 0, 0, 2_750), 9_000, id="less what other homes may draw"),
        pytest.param(1_000, UsualSlot(5, 12_500, 0), 10_000, id="less an unknown home's equal share"),
    ],
)
def test_batteries_charge_up_to_the_usual_peak_or_to_what_the_homes_would_draw_alone(load_w, usual, draw_w):
    assert street_w(follower(CHARGES_1_KW, buying=FULL), load_w, usual=usual) == pytest.approx(draw_w, abs=25)


@pytest.mark.parametrize("usual", [None, UsualSlot(5, 6_000, 0)])
def test_batteries_that_report_no_power_alone_keep_their_envelopes_beside_one_that_does(usual):
    """Agents of release 0.6.0 report none, and neither do batteries with a firm trade."""
    targets = follower(None, buying=FULL)
    room = Room(groups=0, lower_w=-2_000, upper_w=0, lowest_w=0, highest_w=0, alone_w=0)
    idle = BalanceReport(draw_w=0, room=room)
    assert street_w(targets, 1_000, usual=usual, lie=idle) == pytest.approx(4 * 1_500, abs=25)


def test_batteries_that_would_rather_hold_their_energy_cut_a_peak_as_they_would_alone():
    targets = follower(SUPPLIES_HOME, buying=HOLDS)
    assert street_w(targets, 2_000, usual=UsualSlot(4, 9_000, 0)) == 8_000
    assert street_w(targets, 3_000, usual=UsualSlot(4, 9_000, 0)) == pytest.approx(9_000, abs=25)


def test_the_energy_for_a_peak_is_kept_from_neighbours_and_given_at_the_peak():
    targets = follower(SUPPLIES_HOME, buying=ANYTHING, giving=ANYTHING, peak_need_wh=1_000)
    lacking = Signal(at_s=0, share=-1, relief={0: 0.0}, keeps_peak=True)
    assert battery_w(targets, 0, lacking, stored_wh=1_500) == -500
    peak = UsualSlot(4, 9_000, 0)
    assert street_w(targets, 2_000, usual=peak, stored_wh=1_000) == 8_000
    assert street_w(targets, 3_000, usual=peak, stored_wh=1_000) == pytest.approx(9_000, abs=25)


def test_a_battery_that_would_be_empty_alone_keeps_nothing_for_a_peak():
    empty = replace(SUPPLIES_HOME, stored_wh=0)
    targets = follower(empty, buying=ANYTHING, giving=ANYTHING, peak_need_wh=1_000)
    lacking = Signal(at_s=0, share=-1, relief={0: 0.0}, keeps_peak=True)
    assert battery_w(targets, 0, lacking, stored_wh=1_500) == -1_500


@pytest.mark.parametrize(
    "signal", [None, Signal(at_s=0, share=0), Signal(at_s=-999, share=0, keeps_peak=True)]
)
def test_a_battery_keeps_to_its_habit_unless_the_signal_keeps_the_peak(signal):
    targets = follower(CHARGES_1_KW, buying=FULL, peak=(700, 0.0))
    assert battery_w(targets, 0, signal) == 700
    assert battery_w(targets, 0, Signal(at_s=0, share=0, relief={0: 0.0}, keeps_peak=True)) == 2_500


POWERS = st.sampled_from([-2e6, 0.0, 2e6]) | st.floats(-3_000, 3_000)
ROOMS = st.builds(
    Room, groups=st.just(0), lower_w=POWERS, upper_w=POWERS, lowest_w=POWERS, highest_w=POWERS, alone_w=POWERS
)


FALSE_RANGE = Room(groups=0, lower_w=-2e6, upper_w=-2e6, lowest_w=-2e6, highest_w=-2e6, alone_w=2e6)


@settings(max_examples=60)
@example(BalanceReport(draw_w=0, room=FALSE_RANGE), 542, False)
@given(st.builds(BalanceReport, draw_w=POWERS, room=ROOMS), st.integers(0, 3_000), st.booleans())
def test_a_false_power_alone_moves_neighbours_by_no_more_than_the_liars_connection(lie, load_w, is_known):
    targets, usual = follower(CHARGES_1_KW, buying=FULL), UsualSlot(4, 10_000, 0) if is_known else None
    moved_w = street_w(targets, load_w, usual=usual, lie=lie) - street_w(targets, load_w, usual=usual)
    assert abs(moved_w) <= 2_000 + 4 * 25


HOME = Household(home="ann", meter="1", battery=replace(BATTERY, efficiency=0.9, wear_per_kwh=0.02))


def planned(follows, *, buy, need_kwh, shared=None, envelopes=None, usual=None):
    """Return the targets of a home that has stored 2 kWh of its sun, for four hours."""
    [targets] = targets_of(
        [HOME],
        [SolvedPlan(start=DeviceState(stored_wh=2_000, own_sun_wh=2_000), beyond_wh=[0] * 4, stored_wh=[])],
        [SlotTariff(buy, 0.0, 0.07, neighbour_charge_per_kwh=0.045)],
        range(0, 4 * 3_600, 3_600),
        net_kwh=np.array([need_kwh], dtype=float),
        aims_wh=np.array([[1, 0, 0, 0]]),
        trades_wh=np.zeros((1, 4), dtype=np.int64),
        shared_per_kwh=shared,
        may_resell=True,
        envelopes=envelopes or Envelopes.wide(1, 4),
        obligations=[None],
        usual=usual,
        followers=[follows],
    )
    return targets


@pytest.mark.parametrize(("shared", "gives"), [(0.235, False), (0.245, True)])
def test_a_battery_gives_only_for_more_than_its_owner_would_pay_for_the_energy_later(shared, gives):
    """Either way the kWh is discharged once, so losses and wear are the same."""
    targets = planned(Follower(), buy=[0.36, 0.24, 0.24, 0.24], need_kwh=[0, 2, 2, 2], shared=shared)
    assert (battery_w(targets, 0, Signal(at_s=0, share=-1), stored_wh=2_000) < 0) == gives


@pytest.mark.parametrize(("cheaper", "takes"), [(-0.002, False), (0.002, True)])
def test_a_battery_takes_only_if_the_later_price_covers_fee_losses_and_wear_both_ways(cheaper, takes):
    even = (0.24 - 0.02) * 0.9 * 0.9 - 0.02 - 0.045
    targets = planned(Follower(), buy=[0.24] * 4, need_kwh=[0, 2, 2, 2], shared=even - cheaper)
    assert (battery_w(targets, 0, Signal(at_s=0, share=1), stored_wh=2_000) > 0) == takes


def test_a_battery_buys_more_at_night_after_the_community_has_drawn_more_than_usual():
    usual = UsualFlow(np.zeros(4), np.full(4, 0.1), np.zeros(4))
    ordinary, hot = (
        planned(Follower(excess_w=each), buy=[0.16, 0.36, 0.36, 0.36], need_kwh=[0, 1, 1, 1], usual=usual)
        for each in (0.0, 500.0)
    )
    assert hot.battery.buying.fill_wh > ordinary.battery.buying.fill_wh + 1_000


def test_a_battery_is_simulated_alone_only_under_the_peak_rule():
    day = {"buy": [0.24] * 4, "need_kwh": [1] * 4}
    rule = Envelopes.wide(1, 4)._replace(upper_wh=np.full((1, 4), 1_500.0))
    assert planned(Follower(), **day).battery.alone is None
    assert planned(None, envelopes=rule, **day).battery.alone is None
    assert planned(Follower(), envelopes=rule, **day).battery.alone.stored_wh == 2_000
    assert planned(Follower(alone_wh=700), envelopes=rule, **day).battery.alone.stored_wh == 700
