"""Worker processes on the market's own machine."""

import asyncio
import os
import signal
from contextlib import suppress
from typing import Final

import loky
import msgspec

from market.service.computing.packing import WorkersFailed, run_packed
from wattloom import logs
from wattloom.messages import Message, with_detail
from wattloom.processes import STARTERS, ProcessIdentity, end_with_starters
from wattloom.release import release

MIN_PROCESSES: Final = 2
"""A session's joint plan occupies one process for minutes, so the slots' plans need another."""

MAX_PROCESSES: Final = 4
"""Each process takes several hundred megabytes. A cluster can use more cores, also on the same machine."""


class Processes:
    """A pool of processes, which starts with the first task, and again after a failure."""

    def __init__(self) -> None:
        self.width: int = min(max(loky.cpu_count(), MIN_PROCESSES), MAX_PROCESSES)
        self._free = asyncio.Semaphore(self.width)
        self._pool: loky.ProcessPoolExecutor | None = None

    async def run(self, packed: bytes, timeout_s: float) -> bytes:
        """Return the result of a packed task, or raise `WorkersFailed`."""
        async with self._free:
            pool = self._pool
            try:
                pool = self._pool = pool or new_pool(self.width)
                result = asyncio.wrap_future(pool.submit(run_packed, release(), packed))
                result.add_done_callback(asyncio.Future.exception)  # after a stop, nobody else reads it
                # The shield keeps loky's future alive, because loky fails on a cancelled one when it stops.
                return await asyncio.wait_for(asyncio.shield(result), timeout_s)
            except (OSError, RuntimeError) as error:  # with a timeout, and a broken or closed pool
                if self._pool is pool:
                    await self.close()
                if isinstance(error, TimeoutError):
                    reason = Message("a task has not ended within %(seconds)s s", seconds=f"{timeout_s:.0f}")
                else:
                    reason = Message("a worker process has ended or cannot start")
                raise WorkersFailed(with_detail(reason, str(error).partition(". ")[0])) from error

    async def close(self) -> None:
        """Kill the processes. Tasks write nothing, so nothing is lost."""
        pool = self._pool
        self._pool = None
        if pool is not None:
            await asyncio.to_thread(pool.shutdown, kill_workers=True)


def new_pool(processes: int, *, niceness: int = 5) -> loky.ProcessPoolExecutor:
    """Return a pool of single-threaded workers that end with this process. By default, ticks come first."""
    environment = dict.fromkeys(("NUMBA_NUM_THREADS", "OPENBLAS_NUM_THREADS", "OMP_NUM_THREADS"), "1")
    environment[STARTERS] = msgspec.json.encode([ProcessIdentity.of(os.getpid())]).decode()
    return loky.ProcessPoolExecutor(
        processes, initializer=_start_worker, initargs=(niceness,), env=environment
    )


def _start_worker(niceness: int) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C reaches all processes, and the service ends these
    end_with_starters()
    logs.configure()
    with suppress(OSError):  # a sandbox may forbid it
        os.nice(niceness)
