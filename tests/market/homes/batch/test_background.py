import signal

import pytest

from market.homes.batch.background import compiling_in_background
from market.homes.community_solver import compile_solvers


def test_the_compiler_ends_with_its_context(tmp_path, monkeypatch):
    monkeypatch.setattr("market.homes.batch.background.cache_of_sources", lambda: tmp_path)
    with compiling_in_background(is_admm_only=True) as compiler:
        pass
    assert compiler.returncode == -signal.SIGKILL


@pytest.mark.parametrize("is_admm_only", [True, False])
def test_no_compiler_starts_if_the_solver_is_in_the_cache(is_admm_only):
    compile_solvers(is_admm_only=is_admm_only)
    with compiling_in_background(is_admm_only=is_admm_only) as compiler:
        assert compiler is None


def test_no_compiler_starts_if_the_cache_cannot_be_made(tmp_path, monkeypatch):
    (tmp_path / "file").touch()
    monkeypatch.setattr("market.homes.batch.background.cache_of_sources", lambda: tmp_path / "file" / "cache")
    with compiling_in_background(is_admm_only=True) as compiler:
        assert compiler is None
