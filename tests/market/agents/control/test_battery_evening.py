"""A battery shaves a peak that it can foresee, and does not flip between its modes."""

import pytest
from msgspec.structs import replace

from market.agents.control import mode_stay
from market.agents.control.mode_stay import ModeStay
from market.agents.control.targets import CarTargets, PowerBounds, SlotTargets
from market.agents.ports import SetPoints, Telemetry
from tests.market.agents.control.battery_evening import BATTERY, Evening

PEAK_CHARGE = {"peak_per_kw_month": 4.5, "peak_least_kw": 2.5}


@pytest.mark.parametrize(
    "changes",
    [{}, {"noise_w": 300}, {"from_h": 17}, {"battery": replace(BATTERY, reserve_share=0.1)}],
    ids=["steady", "restless", "an hour earlier", "with a reserve"],
)
def test_a_battery_that_holds_enough_keeps_the_daily_peak_at_the_tariffs_minimum(changes):
    evening = Evening(stored_wh=4_700, **PEAK_CHARGE, **changes).lived()
    assert evening.quarters_w.max() <= 2_500 * 1.01


@pytest.mark.parametrize("has_timeout", [True, False])
@pytest.mark.parametrize("reserve_share", [0, 0.1])
def test_a_battery_that_buys_for_a_peak_buys_enough_to_keep_its_power_to_the_end(has_timeout, reserve_share):
    battery = replace(BATTERY, reserve_share=reserve_share)
    start = {"stored_wh": 10_000 * reserve_share, "from_h": 14, "tick_s": 60}
    evening = Evening(battery=battery, has_timeout=has_timeout, **start, **PEAK_CHARGE).lived()
    assert evening.quarters_w.max() == pytest.approx(2_500, abs=5)


@pytest.mark.long
def test_the_peak_does_not_rise_from_day_to_day():
    days = Evening(stored_wh=0, from_h=1, until_h=5 * 24, tick_s=90, has_timeout=False, **PEAK_CHARGE).lived()
    assert days.quarters_w.max() == pytest.approx(2_500, abs=5)


def test_a_restless_load_changes_the_mode_of_a_battery_at_most_once_a_minute(monkeypatch):
    def shortest_stay_s():
        battery = replace(BATTERY, reserve_share=0.3)
        evening = Evening(stored_wh=3_050, battery=battery, from_h=12, until_h=13, tick_s=10, noise_w=350)
        return min(evening.lived().stays_s)

    assert shortest_stay_s() >= 60
    monkeypatch.setattr(mode_stay, "STAY_S", 0)
    assert shortest_stay_s() == 10


CAR = CarTargets(planned_w=0, with_sun_w=4_000, with_neighbours_w=0)
TARGETS = SlotTargets(start_s=900, end_s=1_800, connection_w=10_000, peak_w=10_000, car=CAR)
LIMIT = PowerBounds(lower_w=-4_200, upper_w=4_200, groups=1)


@pytest.mark.parametrize(
    ("after_s", "targets", "car_w"),
    [
        (20, TARGETS, 4_000),
        (60, TARGETS, 0),
        (20, replace(TARGETS, bounds=LIMIT), 0),
        (20, replace(TARGETS, peak_w=2_500), 0),
        (20, replace(TARGETS, car=None), 0),
    ],
    ids=["a cloud", "a minute later", "a grid limit", "the month's peak", "no plan"],
)
def test_a_charger_that_has_just_started_pauses_at_once_only_if_it_must(after_s, targets, car_w):
    stay = ModeStay()
    started = stay.delayed(
        SetPoints(until_s=1_200, car_w=4_000), None, TARGETS, Telemetry(at_s=900, grid_w=0)
    )
    seen = Telemetry(at_s=900 + after_s, grid_w=4_000)
    assert stay.delayed(SetPoints(until_s=1_200, car_w=0), started, targets, seen).car_w == car_w
