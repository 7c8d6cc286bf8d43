import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from market.homes.checks import SolveFailed
from market.homes.community_solver import CommunitySolver, solve_central
from market.homes.devices.loads_and_renewables import MustRun, Renewable
from market.homes.home import SlotTariff
from market.homes.solver import HomeSolver
from tests.market.homes.samples import home, homes, hvac, prosumer


def three_homes():
    cool = home(MustRun(np.full(24, 1.0)), hvac(reference_c=22.0), home_id="cool")
    return [cool, prosumer("sunny", sun_kw=6.0), prosumer("plain", sun_kw=0.0)]


def test_trades_clear_and_cost_less_than_living_alone():
    neighbours = three_homes()
    optimum = solve_central(neighbours)
    assert optimum.trade_kwh.shape == (3, 24)
    assert optimum.trade_kwh.sum(axis=0) == pytest.approx(np.zeros(24), abs=1e-8)
    assert optimum.objective < 0.95 * sum(HomeSolver(one).stand_alone().objective for one in neighbours)


def test_at_the_dual_price_each_home_chooses_its_part_of_the_optimum():
    neighbours, rho = three_homes(), 0.1
    optimum = solve_central(neighbours)
    for one, trade_kwh in zip(neighbours, optimum.trade_kwh, strict=True):
        own_choice = HomeSolver(one).solve_exchange(optimum.price_per_kwh, trade_kwh, rho)
        assert own_choice == pytest.approx(trade_kwh, abs=1e-5)


def test_settled_at_the_dual_price_nobody_pays_more_than_alone():
    neighbours = three_homes()
    optimum = solve_central(neighbours)
    for one, plan in zip(neighbours, optimum.schedules, strict=True):
        with_trading = plan.objective + optimum.price_per_kwh @ plan.trade_kwh
        assert with_trading <= HomeSolver(one).stand_alone().objective + 1e-7


@settings(max_examples=10, deadline=None)
@given(neighbours=st.lists(homes(slots=6), min_size=2, max_size=3))
def test_together_is_never_dearer_than_alone(neighbours):
    by_slot_length = [one for one in neighbours if one.slot_s == neighbours[0].slot_s]
    alone = sum(HomeSolver(one).stand_alone().objective for one in by_slot_length)
    assert solve_central(by_slot_length).objective <= alone + 1e-6


def test_homes_that_are_planned_together_get_the_bits_that_they_get_alone():
    neighbours, trades = three_homes(), np.linspace(-0.2, 0.3, 72).reshape(3, 24)
    together = CommunitySolver.of(neighbours).keep(trades)
    for one, trade_kwh, plan in zip(neighbours, trades, together, strict=True):
        alone = HomeSolver(one).solve_fixed(trade_kwh)
        assert (plan.home_id, plan.objective) == (one.home_id, alone.objective)
        assert np.array_equal(plan.grid_kwh, alone.grid_kwh)
        assert np.array_equal(plan.trade_kwh, trade_kwh)


def test_a_home_that_cannot_keep_its_trade_leaves_the_others_their_plans():
    idle, fed = home(MustRun(np.full(24, 0.1)), home_id="idle"), prosumer("fed")
    plans = CommunitySolver.of([idle, fed]).keep(np.full((2, 24), 0.2))
    assert plans[0] is None
    assert plans[1].trade_kwh.sum() == pytest.approx(24 * 0.2)


def test_a_home_that_sells_all_its_sun_has_a_plan():
    """Nothing is left to decide, and rounding may ask for a little more than there is."""
    sun_kwh = np.linspace(0.1, 0.9, 24)
    plant = home(Renewable("pv", sun_kwh), tariff=SlotTariff(0.2, 1.0))
    for missing_kwh in (0.0, 1e-13):
        (plan,) = CommunitySolver.of([plant]).keep(-sun_kwh[None, :] - missing_kwh)
        assert plan.grid_kwh == pytest.approx(np.zeros(24), abs=1e-6)


def test_neighbours_rescue_a_home_that_cannot_live_alone():
    starved = home(
        MustRun(np.full(24, 3.0)), home_id="starved", tariff=SlotTariff(0.2, 1.0, grid_limit_kw=2.0)
    )
    helper = home(MustRun(np.full(24, 0.5)), home_id="helper", tariff=SlotTariff(0.2, 1.0, grid_limit_kw=2.0))
    assert solve_central([helper, starved]).trade_kwh[1].min() >= 1.0 - 1e-7
    with pytest.raises(SolveFailed, match="community of 2 homes"):
        solve_central([starved, starved])


def test_without_batches_homes_get_the_same_answers(monkeypatch):
    def answers(**options):
        solver = CommunitySolver.of([prosumer()], **options)
        prices, nothing = np.linspace(0.1, 0.3, solver.shape[1]), np.zeros(solver.shape)
        [kept], [refused] = solver.keep(nothing), solver.keep(nothing - 1e3)
        return [*solver.solve_exchange(prices, nothing, 0.1)[0], kept.objective, float(refused is None)]

    usual = answers()
    monkeypatch.delattr("market.homes.batch.batches.optima")
    monkeypatch.delattr("market.homes.batch.batches.ExchangeBatch")
    assert answers(uses_batches=False) == pytest.approx(usual, abs=1e-5)
