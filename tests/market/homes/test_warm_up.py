import signal

import numba
import numpy as np
import pytest

from market.homes.community_solver import CommunitySolver, compile_solvers
from market.homes.flows import FlowSolver
from market.homes.warm_up import is_batch_solver_ready, warming_up
from market.simulation.sample_homes.synthetic import synthetic_community


def test_homes_get_the_same_answers_while_the_compiler_runs_and_afterwards(tmp_path, monkeypatch):
    compile_solvers(is_admm_only=True)
    homes = synthetic_community(homes=3, slots=24, slot_s=3_600).homes
    solver = CommunitySolver.of(homes)
    flows = FlowSolver(homes)

    def answers():
        trades_kwh = solver.solve_exchange(np.full(24, 0.15), np.zeros((3, 24)), 0.1)
        decisions_kwh = flows.solve_exchange(np.full((3, 48), 0.05), np.zeros((3, 48)), 0.1)
        return [*trades_kwh.flat, *decisions_kwh.flat, *(plan.objective for plan in solver.stand_alone())]

    monkeypatch.setattr("market.homes.batch.background.cache_of_sources", lambda: tmp_path)
    with warming_up() as compiler:
        compiler.send_signal(signal.SIGSTOP)
        with monkeypatch.context() as patched:
            patched.delattr("market.homes.batch.batches.optimise")
            early = answers()
            assert flows.alone_kwh.shape == (3, 24)
        compiler.kill()
        compiler.wait()
        monkeypatch.delattr("market.homes.solver.HomeSolver.solve_exchange_otherwise")
        assert answers() == pytest.approx(early, abs=5e-3)


def test_a_compiled_solver_is_used_at_once():
    compile_solvers(is_admm_only=True)
    with warming_up():
        assert is_batch_solver_ready()


def test_piqp_solves_throughout_if_the_cache_cannot_be_made(tmp_path, monkeypatch):
    (tmp_path / "file").touch()
    monkeypatch.setitem(vars(numba.config), "CACHE_DIR", str(tmp_path / "file"))
    with warming_up():
        assert not is_batch_solver_ready()
    assert is_batch_solver_ready()
