"""Homes with nothing to steer answer without a solver, as they would with one."""

import numpy as np
import pytest

from market.homes.community_solver import CommunitySolver
from market.homes.flows import FlowSolver
from market.homes.home import SlotTariff
from market.homes.many_homes import ManyHomes, is_fixed
from tests.market.homes.support import SLOTS, TARIFF, home_of


@pytest.mark.parametrize(
    ("tariff", "curtailable"),
    [
        (TARIFF, True),
        (SlotTariff(0.3, 0.0, None, grid_limit_kw=1.6), True),
        (SlotTariff(0.3, 0.0, -0.05), True),
        (SlotTariff(0.3, 0.0, -0.05), False),
    ],
)
def test_answers_to_any_prices_are_the_solvers(tariff, curtailable):
    homes, chance = [home_of(n, tariff, curtailable=curtailable) for n in range(8)], np.random.default_rng(0)
    many = ManyHomes(homes)
    assert many.fixed_rows.size == 8
    for rho in (0.02, 0.5):
        asked = chance.uniform(-0.2, 0.6, SLOTS), chance.normal(0, 1, (8, SLOTS)), rho
        assert many.solve_exchange(*asked) == pytest.approx(
            CommunitySolver.of(homes).solve_exchange(*asked), abs=1e-6
        )


def test_a_peak_of_the_grids_energy_or_a_price_below_the_feed_in_price_needs_a_solver():
    assert is_fixed(home_of(1, SlotTariff(0.3, 1.0, peak_at_meter=True)))
    assert not is_fixed(home_of(1, SlotTariff(0.3, 1.0)))
    assert not is_fixed(home_of(1, SlotTariff(-0.1, 0.0)))


def test_homes_of_both_kinds_answer_with_their_flows_in_their_order():
    homes, chance = [home_of(n, steers=n % 3 == 0) for n in range(6)], np.random.default_rng(0)
    asked = chance.uniform(0, 0.3, (6, 2 * SLOTS)), chance.normal(0, 1, (6, 2 * SLOTS)), 0.1
    many = ManyHomes(homes)
    assert many.solve_with_flows(*asked) == pytest.approx(FlowSolver(homes).solve_exchange(*asked), abs=1e-6)
    assert many.alone_kwh == pytest.approx(FlowSolver(homes).alone_kwh, abs=1e-4)


@pytest.mark.parametrize(("but", "held"), [(0, [0, 1, 2, 3, 4]), (2, [1, 3]), (9, [])])
def test_held_homes_keep_their_plan(but, held):
    many, plan_kwh = ManyHomes([home_of(n, steers=n < 4) for n in range(5)]), np.full((5, SLOTS), 0.123)
    many.hold(plan_kwh, plan_kwh, but=but)
    answers = many.solve_exchange(np.zeros(SLOTS), plan_kwh, 0.1)
    assert np.flatnonzero((answers == plan_kwh).all(axis=1)).tolist() == held


def test_without_batches_homes_answer_alike_and_never_use_the_batch_solver(monkeypatch):
    homes, prices = [home_of(0, steers=True)], np.linspace(0.1, 0.3, SLOTS)

    def answers(many):
        trades = many.solve_exchange(prices, np.zeros((1, SLOTS)), 0.1)
        with_flows = many.solve_with_flows(np.tile(prices, (1, 2)), np.zeros((1, 2 * SLOTS)), 0.1)
        return np.hstack([trades, with_flows, many.alone_kwh.sum(axis=1, keepdims=True)])

    usual = answers(ManyHomes(homes))
    monkeypatch.delattr("market.homes.batch.batches.optima")
    monkeypatch.delattr("market.homes.batch.batches.ExchangeBatch")
    assert answers(ManyHomes(homes, uses_batches=False)) == pytest.approx(usual, abs=5e-3)
