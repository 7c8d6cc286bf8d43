"""The market's executor, which runs each task in the best place that works."""

import asyncio
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from prometheus_client import CollectorRegistry, Gauge, Summary

from market.executor import Arguments, Executor, Result, TaskKind
from market.households.household import Household
from market.service.computing.packing import WorkersFailed, pack, result_of
from market.storage.folder import Town
from wattloom.health import Part, State
from wattloom.processes import check_stop
from wattloom.release import release
from wattloom.supervision import Supervisor, Task

if TYPE_CHECKING:
    from market.service.computing.cluster import Cluster
    from market.service.computing.processes import Processes

SMALL_MARKET: Final = 250
"""A market with at most this many hosted homes that have devices starts no process."""

TIMEOUTS_S: Final[dict[TaskKind, float]] = {
    "plans": 120,
    "promises": 120,
    "session": 120,
    "estimate": 600,
    "joint_plan": 1_800,
}
"""The time after which a task counts as hanging. It includes compiling the solver in a new worker."""

LOCAL_TIMEOUT_FACTOR: Final = 4
"""Local processes get more time, because they share their cores, and the service would be no faster."""

WORKERS: Final = Task(
    Part.MARKET,
    "workers",
    "Hosted homes: the service computes in its own process, so plans come later and ticks take longer.",
    "See whether the machine lacks memory. After an upgrade, restart the service.",
    does="worker processes compute plans and estimates",
    fails_as=State.WARNING,
)


class MarketExecutor(Executor):
    """Tries the cluster if there is one, then local processes if the market is large, and last a thread.

    Parameters
    ----------
    homes : returns the market's present homes
    """

    def __init__(self, town: Town, tasks: Supervisor, homes: Callable[[], Sequence[Household]]) -> None:
        self._tasks = tasks
        self._homes = homes
        self._cluster: Cluster | None = None
        self._processes: Processes | None = None
        self._threads = asyncio.Semaphore(3)  # for plans, a session and an estimate
        self._packing = asyncio.Lock()
        self._durations = Summary(
            "wattloom_task_seconds",
            "Duration of tasks, with their wait for a worker.",
            ["kind", "place"],
            registry=None,
        )
        if (settings := town.settings.cluster) is not None:
            from market.service.computing import cluster  # it needs the extra `cluster`

            self._cluster = cluster.Cluster(settings, town.path, tasks)

    @property
    def width(self) -> int:
        """The number of tasks that keeps all workers busy."""
        if self._cluster is not None and self._cluster.width:
            return self._cluster.width
        processes = self._local_processes()
        return 1 if processes is None else processes.width

    def start(self, registry: CollectorRegistry) -> None:
        """Export metrics, and connect to the cluster before the first task, so that its check is known."""
        release()  # before an upgrade can replace the files
        registry.register(self._durations)
        if (cluster := self._cluster) is not None:
            threads = Gauge("wattloom_cluster_threads", "Usable threads of the cluster.", registry=registry)
            threads.set_function(lambda: cluster.width)
            cluster.start()

    async def run(
        self, kind: TaskKind, task: Callable[[*Arguments], Result], /, *arguments: *Arguments
    ) -> Result:
        """Return a task's result. Only errors of the task itself are raised, and no faults of workers."""
        began_s = time.monotonic()
        place, result = await self._run(kind, partial(task, *arguments))
        self._durations.labels(kind, place).observe(time.monotonic() - began_s)
        return result

    async def close(self) -> None:
        """Leave the cluster, and end the processes."""
        for workers in (self._cluster, self._processes):
            if workers is not None:
                await workers.close()

    async def _run(self, kind: TaskKind, task: Callable[[], Result]) -> tuple[str, Result]:
        if self._cluster is not None and await self._cluster.is_usable():
            with suppress(WorkersFailed):  # the cluster's check reports it
                return "cluster", result_of(await self._run_on(self._cluster, task, TIMEOUTS_S[kind]))
        if (processes := self._local_processes()) is not None:
            for _ in range(2):  # a killed process also ends the tasks of the others
                outcome = None
                with self._tasks.attempt(WORKERS):
                    outcome = await self._run_on(processes, task, LOCAL_TIMEOUT_FACTOR * TIMEOUTS_S[kind])
                if outcome is not None:
                    return "process", result_of(outcome)
        async with self._threads:
            check_stop()
            return "service", await asyncio.to_thread(task)

    async def _run_on(
        self, workers: "Cluster | Processes", task: Callable[[], object], timeout_s: float
    ) -> bytes:
        async with self._packing:  # many threads at once would take the interpreter from the ticks
            packed = await asyncio.to_thread(pack, task, is_anonymous=workers is self._cluster)
        return await workers.run(packed, timeout_s)

    def _local_processes(self) -> "Processes | None":
        if (
            self._processes is None
            and sum(home.is_hosted and home.is_flexible for home in self._homes()) > SMALL_MARKET
        ):
            from market.service.computing.processes import Processes  # the extra `billing` lacks loky

            self._processes = Processes()
        return self._processes
