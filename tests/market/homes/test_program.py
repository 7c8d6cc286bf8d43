"""Matrices of a home: what cvxpy compiles for one home of a form, filled with the numbers of another."""

from dataclasses import fields, replace

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from market.homes.devices.loads_and_renewables import MustRun, Renewable
from market.homes.devices.storage import Battery
from market.homes.home import SlotTariff
from market.homes.model import HomeModel, data_of, solve_with_clarabel
from market.homes.program import CompiledModel, compiled_model, with_fixed
from market.homes.solver import HomeSolver
from tests.market.homes.samples import SUN, batteries, heat_pumps, home, homes, numbers, prosumer, series

SLOTS = 6


def solved():
    stated = HomeModel(prosumer())
    cost = solve_with_clarabel(stated.fixed_problem(np.full(24, 0.1)), subject="the home")
    z = np.concatenate([np.ravel(variable.value) for variable in stated.problem().variables()])
    return HomeSolver(stated.home).program, z, cost


def test_matrices_give_the_stated_cost_and_constraints():
    program, z, cost = solved()
    assert z @ program.P @ z / 2 + program.c @ z == pytest.approx(cost, abs=1e-8)
    assert program.A @ z == pytest.approx(program.b, abs=1e-8)
    assert np.all(program.G @ z <= program.h + 1e-8)
    assert np.all((program.lower - 1e-8 <= z) & (z <= program.upper + 1e-8))


def test_rows_with_one_entry_have_become_bounds():
    program, _, _ = solved()
    assert np.diff(program.G.indptr).min() > 1
    assert np.isfinite(program.lower).sum() >= 24 * 6
    assert not np.isnan(program.lower).any()


def test_a_block_put_in_as_data_leaves_the_same_equations():
    program, z, _ = solved()
    block = HomeSolver(prosumer()).trade
    rest, others = with_fixed(program, block, z[block]), np.delete(z, np.r_[block])
    assert rest.A @ others - rest.b == pytest.approx(program.A @ z - program.b)
    assert rest.G @ others - rest.h == pytest.approx(program.G @ z - program.h)


def bits(program):
    parts = [getattr(program, field.name) for field in fields(program)]
    return [array.tobytes() for part in parts for array in _arrays(part)]


def _arrays(part):
    return [part] if isinstance(part, np.ndarray) else [part.data, part.indices, part.indptr]


@settings(max_examples=15, deadline=None)
@given(draw=st.data())
def test_the_home_that_was_compiled_first_leaves_no_trace(draw):
    """So a restarted process, which compiles another home first, gets the same bits."""

    def any_home():
        devices = [
            MustRun(draw.draw(series(0.0, 4.0, SLOTS))),
            draw.draw(heat_pumps(SLOTS)),
            replace(draw.draw(batteries(SLOTS)), reserve_price_per_kwh=None),
            Renewable("pv", draw.draw(series(0.0, 5.0, SLOTS))),
        ]
        tariff = SlotTariff(draw.draw(series(0.05, 0.6, SLOTS)), draw.draw(numbers(0.0, 2.0)), 0.08)
        return home(*devices, slots=SLOTS, tariff=tariff)

    one, other = any_home(), any_home()
    data = data_of(one)
    assert compiled_model(one, data) is compiled_model(other, data_of(other))
    assert bits(CompiledModel(one).program(data)) == bits(CompiledModel(other).program(data))


@settings(max_examples=25, deadline=None)
@given(any_home=homes(SLOTS))
def test_any_home_of_a_form_costs_what_its_own_statement_says(any_home):
    """Most examples meet a problem that an earlier one has compiled."""
    solver, stated = HomeSolver(any_home), HomeModel(any_home)
    cost = solve_with_clarabel(stated.fixed_problem(np.zeros(SLOTS)), subject="the home")
    z = np.concatenate([np.ravel(variable.value) for variable in stated.problem().variables()])
    program = solver.program
    assert program.A @ z == pytest.approx(program.b, abs=1e-7)
    assert np.all(program.G @ z <= program.h + 1e-7)
    assert solver.schedule(z).objective == pytest.approx(stated.schedule().objective, abs=1e-9)
    assert solver.schedule(z).objective == pytest.approx(cost, abs=1e-6)


def test_night_an_empty_battery_and_other_prices_change_no_form():
    def of(sun_kwh, end_share, price):
        devices = MustRun(np.ones(24)), Renewable("pv", sun_kwh), Battery(10.0, 3.0, end_share=end_share)
        one = home(*devices, tariff=SlotTariff(price, 1.0, 0.08))
        return compiled_model(one, data_of(one))

    assert of(SUN, 0.1, 0.2) is of(np.roll(SUN, 7), None, np.linspace(0.0, 0.4, 24))
