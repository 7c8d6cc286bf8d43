"""A home without a signal, over four hours; in the evening it has planned to give 1 kWh in the first."""

from datetime import UTC, date, timedelta

import numpy as np
import pytest

from chaincode.api import Int64Array
from chaincode.metering.records import Sums
from market.agents.control.expected_price import FLOW_SHARES, ExpectedPrice
from market.agents.control.peak_rule import Habit
from market.agents.control.set_points import set_points
from market.agents.control.targets import targets_of
from market.agents.forecast.community import UsualFlow, usual_flow_of
from market.agents.grid.envelopes import Envelopes
from market.agents.grid.promises import Obligation
from market.agents.plan.solved_plan import SolvedPlan
from market.agents.ports import Telemetry
from market.homes.home import SlotTariff
from market.households.devices import DeviceState
from market.households.household import HomeBattery, Household
from market.local_time import SlotCalendar

HOME = Household(home="ann", meter="1", battery=HomeBattery(capacity_kwh=5, power_kw=2.5, efficiency=1.0))
EVENING, NIGHT = [0.36, 0.36, 0.16, 0.16], [0.16, 0.36, 0.36, 0.36]


def usual(mean_kwh, *, spread_kwh=0.1, room_kwh=0.0):
    return UsualFlow(*(np.broadcast_to(each, 4).astype(float) for each in (mean_kwh, spread_kwh, room_kwh)))


def habit_of(*, charge_kwh=0.0, cover_share=0.0, spare_kwh=0.0):
    return Habit(*(np.broadcast_to(each, 4).astype(float) for each in (charge_kwh, cover_share, spare_kwh)))


def battery_w(
    flow,
    *,
    buy=EVENING,
    need=(0, 0, 1, 1),
    stored_wh=2_000,
    habit=None,
    firm_wh=0,
    rule=True,
    upper_wh=9_000.0,
    obligation=None,
):
    aims_wh, envelopes = np.array([[1 if buy == NIGHT else -1_000, 0, 0, 0]]), Envelopes.wide(1, 4)
    [targets] = targets_of(
        [HOME],
        [SolvedPlan(start=DeviceState(own_sun_wh=stored_wh), beyond_wh=[0] * 4, stored_wh=[])],
        [SlotTariff(buy, 0.0, 0.07, neighbour_charge_per_kwh=0.045)],
        range(0, 4 * 3_600, 3_600),
        net_kwh=np.array([need], dtype=float),
        aims_wh=aims_wh,
        trades_wh=np.array([[firm_wh, 0, 0, 0]]),
        shared_per_kwh=None,
        may_resell=False,
        envelopes=envelopes._replace(upper_wh=np.full((1, 4), upper_wh)) if rule else envelopes,
        obligations=[obligation],
        usual=flow,
        habits=[habit],
    )
    now = Telemetry(at_s=0, grid_w=1_000.0 * need[0], battery_w=0.0, stored_wh=stored_wh)
    found_w = set_points(targets, now, None, until_s=60).battery_w
    return -min(now.grid_w, stored_wh) if found_w is None else found_w


def test_a_battery_gives_more_than_planned_if_neighbours_have_lacked_more_and_else_less():
    lacking, as_planned, spare = (battery_w(usual([each, -9, 9, 9])) for each in (0.5, 0.0, -2.0))
    assert as_planned == pytest.approx(-1_000, abs=150)
    assert lacking == pytest.approx(-1_000 - 500 * FLOW_SHARES, abs=200)
    assert spare == 0


def test_a_battery_risks_less_of_what_its_home_may_need_if_the_neighbours_flow_varies():
    dear = {"buy": [0.36, 0.24, 0.24, 0.24], "need": (0, 2, 2, 2)}
    steady_w, restless_w = (battery_w(usual([0, 9, 9, 9], spread_kwh=each), **dear) for each in (0.0, 1.0))
    assert steady_w == -1_000 < -950 < restless_w < 0


def test_the_expected_price_rises_with_the_meter_and_has_the_fee_at_zero():
    curve = ExpectedPrice.of(
        np.array([[1e-9]]), np.zeros((1, 1)), UsualFlow(*np.array([[0.0], [1.0], [0.0]]))
    )
    prices = np.array([[0.08, 0.15, 0.1926, 0.2374, 0.28, 0.35]])
    [meters_kwh] = curve.meter_kwh(prices, *map(np.array, (0.36, 0.07, 0.045)))
    assert meters_kwh[0] < meters_kwh[1] < meters_kwh[2] == 0 == meters_kwh[3] < meters_kwh[4] < meters_kwh[5]
    share = 1 / (1 + np.exp(-meters_kwh[1] / curve.width_kwh[0, 0]))
    assert 0.07 + share * (0.36 - 0.045 - 0.07) == pytest.approx(0.15)


def test_a_firm_trade_is_kept_whatever_neighbours_have_done():
    assert battery_w(usual(-2.0), firm_wh=-1_000) == battery_w(None, firm_wh=-1_000) == pytest.approx(-1_000)


def test_a_battery_keeps_from_neighbours_what_it_would_cover_alone_at_the_peak():
    lacking, covers = usual(9.0), habit_of(cover_share=[0, 0, 1, 0])
    evening = {"need": (0, 0, 1, 0), "stored_wh": 1_500}
    free_w, ruled_w = (
        battery_w(usual([9, -9, 9, 9]), habit=covers, rule=each, **evening) for each in (False, True)
    )
    assert (free_w, ruled_w) == pytest.approx((-1_500, -500), abs=5)
    peak = {"buy": NIGHT, "need": (1, 1, 1, 1), "stored_wh": 3_000}
    assert battery_w(lacking, habit=habit_of(cover_share=1), **peak) == -1_000
    assert battery_w(lacking, habit=habit_of(cover_share=1), rule=False, **peak) >= 0


def test_a_battery_that_stands_ready_feeds_in_what_the_sessions_envelope_asks():
    ready = Obligation(np.full(4, np.inf), np.zeros(4), np.zeros(4), np.ones(4, bool), 500.0, 3_600)
    how = {"habit": habit_of(cover_share=1), "need": (0, 0, 0, 0), "stored_wh": 5_000}
    found_w = [battery_w(usual(9.0), upper_wh=each, obligation=ready, **how) for each in (9_000.0, -600.0)]
    assert found_w == pytest.approx([0, -600])


@pytest.mark.parametrize(("room_kwh", "charge_w"), [(0.0, 300), (0.5, 1_300), (5.0, 2_500)])
def test_a_battery_charges_as_alone_and_with_its_share_of_the_room_below_the_peak(room_kwh, charge_w):
    habit, empty = habit_of(charge_kwh=0.3), {"buy": NIGHT, "need": (0, 1, 1, 1), "stored_wh": 0}
    assert battery_w(usual(9.0, room_kwh=room_kwh), habit=habit, **empty) == pytest.approx(charge_w)


@pytest.mark.parametrize(("spare_kwh", "charge_w"), [(0.0, 1_300), (1.0, 800), (4.0, 300)])
def test_a_battery_takes_less_of_the_room_where_its_usual_sun_is_missing(spare_kwh, charge_w):
    habit = habit_of(charge_kwh=0.3, spare_kwh=spare_kwh)
    empty = {"buy": NIGHT, "need": (0, 1, 1, 1), "stored_wh": 0}
    assert battery_w(usual(9.0, room_kwh=0.5), habit=habit, **empty) == pytest.approx(charge_w)


def sums_of(*days_wh):
    return {
        date(2026, 1, 1) + timedelta(days=more): Sums(
            surplus_wh=Int64Array([1_000] * len(wh)), rounds=[], shortfall_wh=Int64Array(wh)
        )
        for more, wh in enumerate(days_wh)
    }


def test_the_usual_flow_needs_three_whole_days_and_is_for_each_home():
    calendar, days = SlotCalendar(UTC, 3_600), [[each, 9_000, *[0] * 22] for each in (1_000, 3_000, 5_000)]
    assert usual_flow_of(sums_of(*days[:2], [0] * 23), calendar, homes=2) is None
    found = usual_flow_of(sums_of(*days), calendar, homes=2)
    assert found.mean_kwh[:3].tolist() == [1.0, 4.0, -0.5]
    assert found.spread_kwh[:2] == pytest.approx([(2 / 3) ** 0.5, 0.0])
    assert found.room_kwh[:3].tolist() == [2.5, 0.0, 4.5]
