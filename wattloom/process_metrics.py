"""Prometheus metrics of what a server uses together with its child processes, from Linux's `/proc`.

The usual `process_*` metrics leave out a node's engine and a service's workers, which do much of the work.
"""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

CPU: Final = "wattloom_process_cpu_seconds_total"
MEMORY: Final = "wattloom_process_memory_bytes"
WRITTEN: Final = "wattloom_process_written_bytes_total"

MAIN, CHILDREN = "main", "children"
"""The values of the label `process`."""


class _Use(NamedTuple):
    """What one process has used. `ended_cpu_s` is the CPU time of its children that have ended."""

    cpu_s: float
    ended_cpu_s: float
    memory_bytes: int
    written_bytes: int


class ProcessMetrics(Collector):
    """Reports CPU time, resident memory and disk writes of this process, and of all its descendants."""

    def describe(self) -> Iterator[Metric]:
        """Yield the metrics without values, so that a scrape can ask for them by name."""
        yield CounterMetricFamily(CPU, "CPU time, user and system.", labels=["process"])
        yield GaugeMetricFamily(MEMORY, "Resident memory.", labels=["process"])
        yield CounterMetricFamily(WRITTEN, "Bytes written to disks.", labels=["process"])

    def collect(self) -> Iterator[Metric]:
        """Yield the metrics; there are none on a system without `/proc`."""
        main = _read_use(os.getpid())
        if main is None:
            return
        children = list(filter(None, map(_read_use, _descendants(os.getpid()))))
        children_cpu_s = main.ended_cpu_s + sum(each.cpu_s + each.ended_cpu_s for each in children)
        values = (
            (main.cpu_s, children_cpu_s),
            (main.memory_bytes, sum(each.memory_bytes for each in children)),
            (main.written_bytes, sum(each.written_bytes for each in children)),
        )
        for metric, (own, others) in zip(self.describe(), values, strict=True):
            name = f"{metric.name}_total" if metric.type == "counter" else metric.name
            metric.add_sample(name, {"process": MAIN}, own)
            metric.add_sample(name, {"process": CHILDREN}, others)
            yield metric


def _descendants(pid: int) -> list[int]:
    children: list[int] = []
    with suppress(OSError):  # the process has just ended
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with suppress(OSError):
                children += map(int, (thread / "children").read_text().split())
    return [each for child in children for each in (child, *_descendants(child))]


def _read_use(pid: int) -> _Use | None:
    """Return what a process has used, or None if it has ended. Source: proc_pid_stat(5), proc_pid_io(5)."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    except OSError:
        return None
    user, system, ended_user, ended_system = (int(each) / os.sysconf("SC_CLK_TCK") for each in fields[11:15])
    written_bytes = 0
    with suppress(OSError):  # some kernels and containers do not count them
        counts = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
        written_bytes = int(counts["write_bytes"])
    memory_bytes = int(fields[21]) * os.sysconf("SC_PAGE_SIZE")
    return _Use(user + system, ended_user + ended_system, memory_bytes, written_bytes)
