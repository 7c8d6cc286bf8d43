"""Run the steps of an assessment on all cores, and show how long each step will still take."""

import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, wait
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Final, TypeVar

import loky
import numpy as np

from market.meter_files.large.parsing import Progress
from market.meter_files.tables.table import DataError
from market.service.computing.processes import new_pool
from wattloom.errors import WattloomError

ResultT = TypeVar("ResultT")
Task = Callable[[Progress], ResultT]

ESTIMATE_AFTER_S: Final = 3
TASKS_AHEAD: Final = 2
"""Number of tasks that are submitted for each process. This limits the results that wait in memory."""


class AssessmentFailed(WattloomError):
    """A step of an assessment could not be finished."""


class Workers:
    """Runs tasks in `jobs` processes, which start when first needed; by default, one for each core."""

    def __init__(self, jobs: int | None, scratch: Path, show: Callable[[str], None]) -> None:
        self.jobs: int = jobs or loky.cpu_count()
        self._is_default = jobs is None
        self._shares_file = scratch / "progress"
        self._show = show
        self._pool: loky.ProcessPoolExecutor | None = None

    def run(
        self, step: str, tasks: Sequence[Task[ResultT]], *, is_small: bool, sizes: Sequence[int] = ()
    ) -> Iterator[ResultT]:
        """Yield the results of tasks, in their order. `sizes` are in proportion to their run times.

        By default, a small step runs in this process, because starting others would take longer.
        """
        if not tasks:
            return
        # Each task writes the share that it has done into this file.
        shares = np.memmap(self._shares_file, np.float64, "w+", shape=len(tasks))
        weights = np.maximum(sizes or np.ones(len(tasks)), 1)
        began_s = time.monotonic()

        def note(number: int, share: float) -> None:
            shares[number] = share
            show()

        def show() -> None:
            self._show(
                describe_progress(
                    step, float(np.average(shares, weights=weights)), time.monotonic() - began_s
                )
            )

        show()
        results: Iterator[ResultT]
        if self.jobs == 1 or len(tasks) == 1 or (is_small and self._is_default):
            results = (task(partial(note, number)) for number, task in enumerate(tasks))
        else:
            results = self._run_in_pool(tasks, show)
        for number, result in enumerate(results):
            note(number, 1.0)
            yield result

    def close(self) -> None:
        """End the processes, even if they are still working."""
        if self._pool is not None:
            self._pool.shutdown(kill_workers=True)

    def _run_in_pool(self, tasks: Sequence[Task[ResultT]], show: Callable[[], None]) -> Iterator[ResultT]:
        pool = self._pool = self._pool or new_pool(self.jobs, niceness=0)
        submitted = (
            pool.submit(_run_in_worker, task, self._shares_file, number) for number, task in enumerate(tasks)
        )
        try:
            futures: deque[Future[ResultT]] = deque(islice(submitted, TASKS_AHEAD * self.jobs))
            while futures:
                while not wait([futures[0]], timeout=1).done:
                    for future in futures:
                        if future.done():
                            future.result()  # raises an error without waiting for the earlier tasks
                    show()
                yield futures.popleft().result()
                futures.extend(islice(submitted, 1))
        except loky.BrokenProcessPool as error:
            raise AssessmentFailed(
                "a worker process was killed, probably for lack of memory; try fewer --jobs"
            ) from error


def describe_progress(step: str, share: float, elapsed_s: float) -> str:
    """Return a line such as `reading: 40 %, about 3 min left in this step`."""
    text = f"{step}: {int(100 * share)} %"
    if elapsed_s < ESTIMATE_AFTER_S or not 0 < share < 1:
        return text
    left_s = elapsed_s * (1 - share) / share
    return f"{text}, about {in_words(left_s)} left in this step"


def in_words(duration_s: float) -> str:
    """Return a rough duration, such as `40 s`, `3 min` or `15 h`."""
    if duration_s > 2 * 3_600:
        return f"{duration_s / 3_600:.0f} h"
    return f"{duration_s / 60:.0f} min" if duration_s > 90 else f"{duration_s:.0f} s"


def _run_in_worker(task: Task[ResultT], shares_file: Path, number: int) -> ResultT:
    shares = np.memmap(shares_file, np.float64, "r+")
    try:
        return task(partial(shares.__setitem__, number))
    except DataError:
        raise
    except WattloomError as error:  # other errors with keyword arguments cannot be unpickled
        raise AssessmentFailed(str(error)) from error
