"""Compile the solver in a child process, which uses another core and can be stopped at any moment."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager

from market.homes.batch.compiled import cache_of_sources
from wattloom.processes import tied_to_this_thread


@contextmanager
def compiling_in_background(*, is_admm_only: bool) -> Iterator[subprocess.Popen[bytes] | None]:
    """Yield a process that fills the solver's cache, or None if that is unnecessary or impossible.

    Wait for the process, and then call `compile_solvers`. That loads the result, or else compiles what is
    missing and reports any error. The process is killed when the context ends.
    """
    if not _can_fill_cache(is_admm_only=is_admm_only):
        yield None
        return
    program = f"from market.homes.community_solver import compile_solvers; compile_solvers({is_admm_only=})"
    with subprocess.Popen(  # noqa: S603 - our own interpreter and program
        tied_to_this_thread(sys.executable, "-P", "-c", program),
        env=os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)},  # it must compile the same sources
        stderr=subprocess.DEVNULL,
    ) as process:
        try:
            yield process
        finally:
            process.kill()
            process.wait()


def is_compiled(*, is_admm_only: bool) -> bool:
    """Tell whether the cache has the solver for this Python version."""
    function = "optimise" if is_admm_only else "inequality_residuals"
    version = f"py{sys.version_info.major}{sys.version_info.minor}"
    return any(cache_of_sources().rglob(f"*.{function}-*.{version}.*.nbc"))


def _can_fill_cache(*, is_admm_only: bool) -> bool:
    """Create the cache folder; tell whether it is writable, and lacks the solver."""
    folder = cache_of_sources()
    try:
        folder.mkdir(parents=True, exist_ok=True)
    except OSError:
        return False
    return os.access(folder, os.W_OK) and not is_compiled(is_admm_only=is_admm_only)
