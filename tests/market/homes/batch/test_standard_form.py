from dataclasses import replace

import numpy as np
import pytest

from market.homes.batch.standard_form import Elimination, _entries, _fixed_values, standardise
from market.homes.devices.loads_and_renewables import MustRun, Renewable
from market.homes.solver import HomeSolver
from tests.market.homes.samples import SUN, home, hvac


def fixed_values(program):
    return _fixed_values(program, _entries(program.G), _entries(program.A))


def test_what_the_sun_cannot_give_at_night_is_fixed_and_nothing_else():
    program = HomeSolver(home(MustRun(np.ones(24)), Renewable("pv", 3.0 * SUN))).program
    fixed = np.flatnonzero(~np.isnan(fixed_values(program)))
    assert fixed.size == 2 * np.count_nonzero(SUN < 1e-12)
    assert np.all(fixed_values(program)[fixed] == 0.0)


def test_fixing_one_variable_may_fix_another():
    program = HomeSolver(home(hvac(power_kw=0.0))).program
    assert np.count_nonzero(~np.isnan(fixed_values(program))) == 48


def test_homes_share_a_structure_however_much_sun_they_have():
    sunny, shady = (home(MustRun(np.ones(24)), Renewable("pv", kw * SUN)) for kw in (3.0, 0.0))
    assert HomeSolver(sunny).standard.structure == HomeSolver(shady).standard.structure


def test_fixed_variables_come_back_in_the_answer():
    still = home(MustRun(np.ones(24)), trade_limit_kwh=0.5)
    trade = HomeSolver(still).solve_exchange(np.full(24, -1.0), np.zeros(24), 0.01)
    assert trade == pytest.approx(np.full(24, 0.5), abs=1e-12)


def test_programmes_that_differ_only_in_a_missing_bound_have_different_structures():
    solver = HomeSolver(home(MustRun(np.ones(24))))
    unbounded = replace(solver.program, upper=solver.program.upper + np.inf)
    assert solver.standard.structure != standardise(unbounded, solver.trade).structure


def test_a_stage_ends_before_the_first_column_that_it_updates():
    # Column 0 updates column 2, and columns 1 and 2 update column 4.
    elimination = Elimination(np.arange(5), start=np.array([0, 1, 2, 3, 3, 3]), below=np.array([2, 4, 4]))
    assert elimination.stages().tolist() == [0, 2, 4, 5]
