"""Keeps each validator within a quarter of a core and 1 GB, as on a small computer.

A guard pauses a validator that has used its CPU time, and kills one that takes more memory. Control groups
do the same, but need privileges. The guard is a process of its own, so that no validator stays paused when
the load test is killed.
"""

import json
import select
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

import psutil

CORES, MEMORY_BYTES = 0.25, 10**9
PERIOD_S = 0.1
"""Unused CPU time carries over for this many seconds, as in the Linux scheduler."""
POLLING_S = 0.02


def cpu_s(process: psutil.Process) -> float:
    """Return the CPU seconds that a process has used, user and system."""
    times = process.cpu_times()
    return times.user + times.system


@contextmanager
def within_quota(groups: Sequence[Sequence[int]]) -> Iterator[None]:
    """Limit each group of processes, given by their ids, until the context ends."""
    command = [sys.executable, "-m", __name__, json.dumps(groups)]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True
    ) as guard:
        assert guard.stdout is not None
        guard.stdout.readline()
        yield


class Quota:
    """The CPU time that one group of processes has left."""

    def __init__(self, pids: Sequence[int]) -> None:
        self._processes = [psutil.Process(pid) for pid in pids]
        self._at_s = time.monotonic()
        self._used_s = sum(map(cpu_s, self._processes))
        self._left_s = CORES * PERIOD_S

    def enforce(self) -> None:
        """Pause, resume or kill the group."""
        at_s = time.monotonic()
        used_s = sum(map(cpu_s, self._processes))
        was_paused = self._left_s < 0
        earned_s = CORES * (at_s - self._at_s) - (used_s - self._used_s)
        self._at_s, self._used_s, self._left_s = at_s, used_s, min(self._left_s + earned_s, CORES * PERIOD_S)
        if sum(each.memory_info().rss for each in self._processes) > MEMORY_BYTES:
            self.send(signal.SIGKILL)
        elif was_paused != (self._left_s < 0):
            self.send(signal.SIGCONT if was_paused else signal.SIGSTOP)

    def send(self, number: signal.Signals) -> None:
        """Send a signal to each process that still runs."""
        for process in self._processes:
            with suppress(psutil.NoSuchProcess):
                process.send_signal(number)


def _guard(quotas: Sequence[Quota]) -> None:
    """Enforce quotas until standard input closes, or a process has ended."""
    sys.stdout.write("ready\n")
    sys.stdout.flush()
    with suppress(psutil.NoSuchProcess):
        while not select.select([sys.stdin], [], [], POLLING_S)[0]:
            for quota in quotas:
                quota.enforce()
    for quota in quotas:
        quota.send(signal.SIGCONT)


if __name__ == "__main__":
    _guard([Quota(pids) for pids in json.loads(sys.argv[1])])
