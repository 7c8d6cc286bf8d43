"""What the live balance and its batteries learn from the last two weeks."""

from datetime import UTC, date, timedelta

import numpy as np
import pytest
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.control.balance_history import BalanceHistory, DayFlow
from market.agents.control.live_balance import BalanceAggregator, BalanceReport, UsualSlot
from market.agents.forecast.community import UsualFlow
from market.agents.forecast.followers import followers_of
from market.agents.ledger import NoCommunity
from market.agents.store import MemoryStore
from market.households.consent import WITH_BALANCE
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar

CALENDAR, TODAY = SlotCalendar(UTC, 3_600), date(2026, 1, 20)
MIDNIGHT_S = CALENDAR.slots_of(TODAY).start


def day_of(other_wh, *, others=3, alone_wh=2_000):
    """Three homes report and draw nothing. At 18:00 the others draw `other_wh` each."""
    meters_wh = np.zeros((3 + others, 24), dtype=np.int64)
    meters_wh[3:, 18] = other_wh
    has_reported = [True] * 3 + [False] * others
    return DayFlow.of(meters_wh, np.full_like(meters_wh, alone_wh), has_reported=has_reported)


def evening(days):
    return BalanceHistory(CALENDAR, lambda _: days).at(MIDNIGHT_S + 18 * 3_600 + 60)


@pytest.mark.parametrize(
    ("others_wh", "sure_w"),
    [
        ([100, 400, 500, 600, 900], 400),
        ([-900, -600, -500, -400, 100], -400),
        ([-500, -100, 200, 600, 900], 0),
    ],
)
def test_batteries_count_on_what_the_other_homes_have_done_on_three_days_in_four(others_wh, sure_w):
    usual = evening([day_of(each) for each in others_wh])
    assert usual.unreported_w(reports=3) == 3 * sure_w
    assert usual.unreported_w(reports=6) == 0
    assert usual.peak_left_w(reports=3) == 12_000 - 3 * max(others_wh)
    assert usual.flow_w == pytest.approx(3 * np.mean(others_wh))


def test_the_usual_peak_needs_three_days_and_ignores_a_single_high_one():
    days = [day_of(0, alone_wh=each) for each in (1_000, 9_000, 1_200, 1_100, 1_300)]
    assert evening(days[:2]) is None
    assert evening(days).peak_w == 6 * 1_300


def test_the_curve_of_fewer_than_three_other_homes_is_not_stored():
    day = day_of(500, others=2)
    assert day.other_wh == []
    assert evening([day] * 3).unreported_w(reports=3) == 0


@pytest.mark.parametrize("reporters", [1, 2])
def test_the_curve_of_fewer_than_three_reporting_homes_cannot_be_worked_out(reporters):
    meters_wh = np.array([[700]] * reporters + [[100]] * (6 - reporters))
    day = DayFlow.of(meters_wh, meters_wh, has_reported=[row < reporters for row in range(6)])
    assert day == DayFlow.of(meters_wh, meters_wh, has_reported=[False] * 6)


def reporting(usual, at_s, *, draw_w, balance=None):
    balance = balance or BalanceAggregator()
    balance.usual = usual
    for home in "abc":
        balance.tell(home, BalanceReport(draw_w=draw_w), at_s=at_s, connection_kw=14)
    return balance


def test_a_meter_at_the_transformer_takes_the_place_of_the_other_homes_history():
    balance = reporting(UsualSlot(6, 12_000, 0, 400, 900), 0, draw_w=0)
    assert balance.signal(0).share == -1
    balance.meter(0, at_s=0)
    assert balance.signal(0).share == 0


@pytest.mark.parametrize(("draw_w", "excess_w"), [(2_000, 630), (1_000, 0), (0, 0)])
def test_the_signal_says_how_much_more_than_usual_homes_have_drawn_in_about_a_day(draw_w, excess_w):
    usual, balance = UsualSlot(3, 12_000, 3_000), BalanceAggregator()
    for at_s in range(0, 20 * 3_600 + 1, 900):
        signal = reporting(usual, at_s, draw_w=draw_w, balance=balance).signal(at_s)
    assert signal.excess_w == excess_w
    week_s = 7 * 86_400
    assert reporting(usual, week_s, draw_w=draw_w, balance=balance).signal(week_s).excess_w <= 50


def test_a_battery_learns_what_peaks_have_needed_of_it_and_keeps_that_in_the_hours_before():
    battery = HomeBattery(capacity_kwh=5, power_kw=2.5)
    home = Household(home="ann", meter="1", battery=battery, consents=WITH_BALANCE)
    store, headroom_kwh = MemoryStore([home]), {}
    # At 22:00 the real battery gave 1 kWh each day. The community was near its peak only on the first two.
    for ago, left_kwh, alone_wh in [(2, 0.1, 2_000), (3, -0.5, 600), (4, 0.9, 2_000)]:
        day = TODAY - timedelta(days=ago)
        headroom_kwh[day] = np.full(24, left_kwh)
        for source, given_wh in (Source.LIVE, 1_000), (Source.ALONE, alone_wh):
            net_wh = [2_000] * 22 + [2_000 - given_wh, 2_000]
            reading = Reading(net_wh=net_wh, load_wh=[2_000] * 24, sun_wh=[0] * 24)
            store.put_readings(CALENDAR.slots_of(day).start, {"ann": reading}, source=source)
    agents = [Agent(each, NoCommunity(CALENDAR), store) for each in (home, replace(home, consents=()))]
    usual = UsualFlow(*np.zeros((3, 24)), headroom_kwh)
    found = {
        hour: followers_of(agents, range(MIDNIGHT_S + 3_600 * hour, MIDNIGHT_S + 86_400, 3_600), usual)
        for hour in (13, 14, 21, 22)
    }
    assert [each[0].peak_need_wh for each in found.values()] == pytest.approx([0, 800, 800, 0])
    assert found[21][1] is None
