"""Let PIQP solve a process's problems while the batch solver is compiled in the background."""

import os
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

LOWEST_PRIORITY: Final = 19

_readiness_checks: list[Callable[[], bool]] = []


def is_batch_solver_ready() -> bool:
    """Tell whether the batch solver may be used; it always may outside `warming_up`."""
    return all(is_ready() for is_ready in _readiness_checks)


@contextmanager
def warming_up() -> Iterator[subprocess.Popen[bytes] | None]:
    """Compile the batch solver in a child process if necessary, and yield that process.

    Within the context, a community's plans and ADMM steps never wait for the compiler. PIQP solves them until
    the process has ended, or throughout if the solver's cache is not writable. Second-order coordination has
    no such substitute, and must not run in this context.
    """
    from market.homes.batch.background import compiling_in_background  # these load numba
    from market.homes.batch.compiled import cache_of_sources

    with compiling_in_background(is_admm_only=True) as compiler:
        if compiler is not None:  # nobody waits for it, so it should not slow those that are waited for
            os.setpriority(os.PRIO_PROCESS, compiler.pid, LOWEST_PRIORITY)
        can_cache = os.access(cache_of_sources(), os.W_OK)

        def is_ready() -> bool:
            return can_cache if compiler is None else compiler.poll() is not None

        _readiness_checks.append(is_ready)
        try:
            yield compiler
        finally:
            _readiness_checks.remove(is_ready)
