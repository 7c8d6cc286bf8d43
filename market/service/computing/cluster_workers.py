"""Judge a Dask cluster's workers by the scheduler's report: which ones take tasks, and which are stuck."""

import time
from collections.abc import Mapping
from typing import Any, Final

from wattloom.messages import Message, Text

SILENT_S: Final = 20
"""A worker that has sent no heartbeat for this long gets no further task, s. Dask removes it later."""

STUCK_S: Final = 5
"""A worker is restarted once it has been stuck for this long, s. Most abandoned tasks end sooner."""


class WorkerWatch:
    """Follows the workers from report to report.

    Attributes
    ----------
    threads : the number of threads of each worker that takes tasks
    faults : why each other worker does not
    may_recover : whether a worker still computes a task that is wanted, or is about to be restarted
    """

    def __init__(self) -> None:
        self.threads: dict[str, int] = {}
        self.faults: dict[str, Message] = {}
        self.may_recover = False
        self._heard: dict[str, tuple[float, float]] = {}
        self._stuck_since_s: dict[str, float] = {}

    def update(self, workers: Mapping[str, Mapping[str, Any]]) -> list[str]:
        """Take the workers of the scheduler's `identity`, and return those that need a restart."""
        now_s = time.monotonic()
        heard = {}
        stuck_since_s = {}
        self.threads = {}
        self.faults = {}
        is_computing = False
        for address, worker in workers.items():
            last_seen, heard_s = self._heard.get(address, (None, now_s))  # the scheduler has its own clock
            heard_s = heard_s if worker["last_seen"] == last_seen else now_s
            heard[address] = worker["last_seen"], heard_s
            counts = worker["metrics"].get("task_counts", {})
            # Dask cannot stop a thread, and its scheduler takes such a worker for idle.
            has_abandoned = bool(counts.get("cancelled"))
            if now_s - heard_s > SILENT_S:
                self.faults[address] = Message("the worker %(worker)s does not answer", worker=address)
            elif has_abandoned:
                self.faults[address] = Message("the worker %(worker)s runs an abandoned task", worker=address)
            elif worker["status"] != "running":
                self.faults[address] = Message(
                    "the worker %(worker)s is %(status)s", worker=address, status=worker["status"]
                )
            else:
                self.threads[address] = worker["nthreads"]
            is_computing |= bool(counts.get("executing"))
            is_paused_for_good = worker["status"] == "paused" and not counts.get("executing")
            if (has_abandoned or is_paused_for_good) and worker["nanny"]:
                stuck_since_s[address] = self._stuck_since_s.get(address, now_s)
        self.may_recover = is_computing or bool(stuck_since_s)
        self._heard = heard
        self._stuck_since_s = stuck_since_s
        return [address for address, since_s in stuck_since_s.items() if now_s - since_s >= STUCK_S]

    def first_fault(self) -> Text:
        """Describe one worker that takes no tasks; empty if there is none."""
        return next(iter(self.faults.values()), "")
