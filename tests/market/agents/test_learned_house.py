# ruff: noqa: F811 - fixtures of other files
"""An agent learns its house from its own readings, if its family wants that."""

import numpy as np
import pytest
from msgspec import UNSET
from msgspec.structs import replace

from benchmarks import learned_house
from market.agents.forecast.house_fit import fit_house
from market.agents.forecast.outlook import day_problems, forecast_homes
from market.agents.main_loop import plan_slot
from market.agents.simulated_house import OneMassHouse, TwoMassHouse
from market.agents.store import MemoryStore
from market.households.devices import HeatPump
from market.households.house import FitVerdict, HouseFit
from market.households.household import Household
from market.households.readings import Source
from market.meter_files.curves.quality import Quality
from tests.market.agents.house_days import TWO_WEEKS, days_in
from tests.market.agents.support import CALENDAR, HOUR_S, at, ledger, started  # noqa: F401 - a fixture


def fit(days):
    return fit_house(days, TWO_WEEKS, CALENDAR.zone)


def each_day(days, **rows):
    return {midnight: replace(day, **rows) for midnight, day in days.items()}


@pytest.fixture(scope="module")
def leaky():
    return days_in(OneMassHouse(20.0, heat_loss=2))


@pytest.mark.parametrize("season", [{}, {"mean_c": 32, "cools": True}])
def test_the_fit_finds_the_capacity_and_the_losses_of_a_house_with_one_mass(season):
    model = fit(days_in(OneMassHouse(22.0, heat_loss=2), **season)).model
    assert (model.whole_kwh_per_k, model.resistance_k_per_kw) == pytest.approx((8, 3.5), rel=0.1)
    assert model.gain_kw(0.5, 1.0) == pytest.approx(0, abs=0.1)


@pytest.mark.parametrize("seed", [0, 1], ids=["with panels", "without panels"])
def test_the_fit_finds_the_sun_in_a_house_that_it_does_not_describe(seed):
    shaded, sunny = (
        fit(days_in(TwoMassHouse(20.0, heat_loss=1.7, sun_gain_kw=kw), seed=seed)) for kw in (0, 3)
    )
    assert sunny.error_k < 0.6 * sunny.average_error_k
    assert sunny.model.sun_gain_kw > shaded.model.sun_gain_kw + 0.8


def test_hot_water_on_the_power_sensor_does_not_change_the_learned_house():
    days = days_in(OneMassHouse(20.0, heat_loss=2), hot_water_hours=(10, 19))
    model = fit(days).model
    assert (model.whole_kwh_per_k, model.resistance_k_per_kw) == pytest.approx((8, 3.5), rel=0.1)


def test_gaps_are_left_out_whatever_stands_in_them(leaky):
    quality = [Quality.MISSING if 12 <= hour < 16 else Quality.ESTIMATED for hour in range(24)]
    days = {
        midnight: replace(day, indoor_c=day.indoor_c[:12] + [0.0] * 4 + day.indoor_c[16:22], quality=quality)
        for midnight, day in leaky.items()
    }
    found = fit(days)
    assert found.hours == 14 * ((12 - 3) + (6 - 3))
    assert found.model.resistance_k_per_kw == pytest.approx(3.5, rel=0.05)


def test_the_average_house_stays_until_the_fit_is_good_and_whenever_it_is_implausible(leaky):
    noise_c = np.random.default_rng(0).normal(20, 2, (14, 24)).tolist()
    cases = [
        ({}, FitVerdict.TOO_FEW_READINGS),
        (dict(list(leaky.items())[-4:]), FitVerdict.TOO_FEW_READINGS),
        (each_day(leaky, heat_pump_wh=[]), FitVerdict.TOO_FEW_READINGS),
        (each_day(leaky, heat_pump_wh=[10] * 24), FitVerdict.TOO_STEADY),
        (each_day(leaky, indoor_c=[20.0] * 24), FitVerdict.TOO_STEADY),  # a sensor that is stuck
        (each_day(leaky, heat_pump_wh=[90_000] * 24), FitVerdict.IMPLAUSIBLE),  # a wrong unit
        (days_in(OneMassHouse(20.0)), FitVerdict.NO_BETTER),
    ]
    assert [(fit(days).verdict, fit(days).model) for days, _ in cases] == [(each, None) for _, each in cases]
    noisy = {
        at_s: replace(day, indoor_c=row) for (at_s, day), row in zip(leaky.items(), noise_c, strict=True)
    }
    assert fit(noisy).model is None


def test_plans_and_sessions_use_the_learned_house_only_while_the_family_wants_that(ledger, leaky):
    home = Household(home="ann", meter="AT1", heat_pump=HeatPump(power_kw=3))
    store = MemoryStore([home])
    for midnight, day in leaky.items():
        store.put_readings(midnight, {"ann": day}, source=Source.LIVE)

    def planned(agent, learns_house):
        agent.household = replace(home, learns_house=learns_house)
        agent.observe(at(0))
        plan_slot([agent], at(0))
        (problem,) = day_problems([agent], range(at(24), at(48), HOUR_S), at_s=at(0))
        plan = store.plans()["ann"]
        return plan.house, sum(plan.heat_pump_wh), problem.devices[-1].resistance_k_per_kw

    agent = started(ledger, store, 0)
    average, learned = planned(agent, UNSET), planned(agent, True)
    assert (average[0], average[2]) == (None, 7)
    assert learned[0].verdict is FitVerdict.LEARNED
    assert learned[1:] == pytest.approx((2 * average[1], 3.5), rel=0.05)
    assert planned(started(ledger, store, 0), True)[0] == learned[0]  # after a restart
    assert planned(agent, UNSET)[::2] == (None, 7)


@pytest.mark.filterwarnings("ignore::RuntimeWarning")
def test_readings_on_which_the_fit_fails_leave_a_session_with_the_average_house(ledger, leaky):
    store = MemoryStore([Household(home="ann", meter="AT1", heat_pump=HeatPump(), learns_house=True)])
    for midnight, day in leaky.items():
        wild = replace(day, indoor_c=[1e308, -1e308] * 12) if midnight < at(-48) else day
        store.put_readings(midnight, {"ann": wild}, source=Source.LIVE)
    agent = started(ledger, store, 0)
    assert day_problems([agent], range(at(24), at(48), HOUR_S), at_s=at(0))
    assert agent.house == HouseFit(verdict=FitVerdict.IMPLAUSIBLE)


def test_a_plan_warms_the_rooms_exactly_as_the_learned_model_predicts(ledger):
    store = MemoryStore([Household(home="ann", meter="AT1", heat_pump=HeatPump(), learns_house=True)])
    days = days_in(TwoMassHouse(20.0, heat_loss=1.5))
    for midnight, day in days.items():
        store.put_readings(midnight, {"ann": day}, source=Source.LIVE)
    agent, starts = started(ledger, store, 0), range(at(0), at(24), HOUR_S)
    agent.observe(at(0))
    plan_slot([agent], at(0))
    (outlook,), plan = forecast_homes([agent], starts).outlooks, agent.plan
    heat_kw = 3 * np.array([plan.heat_pump_wh]) / 1_000 + outlook.gain_kw
    predicted_c = plan.house.model.predicted_c(
        np.array([days[at(-24)].indoor_c]), outlook.outdoor_c, heat_kw, 1
    )
    assert plan.house.model.wall_kw_per_k > 0.5
    assert max(plan.indoor_c) > 21  # ahead of the evening's price
    assert plan.indoor_c == pytest.approx(predicted_c[0], abs=0.01)


@pytest.mark.long
def test_after_two_weeks_the_error_is_less_than_half_that_of_the_average_house():
    figures = learned_house.run("cooling", houses=1, days=1, slot_minutes=60)
    assert figures["verdicts"] == ["learned"]
    assert figures["error_shares"][0] < 0.5
