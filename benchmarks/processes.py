"""Run a benchmark's function on the code of any release, and measure a process with all its children."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

import psutil

HERE: Final = Path(__file__).resolve().parent

STOP_WITHIN_S: Final = 30


class Usage(NamedTuple):
    """The CPU time so far and the resident memory of a process and its children; `own_cpu_s` is without them.

    Pages that the processes share count once for each, so the memory is an upper bound.
    """

    cpu_s: float
    own_cpu_s: float
    memory_mb: int


def usage_of(process_id: int) -> Usage:
    """Measure a process and all its descendants. The CPU time includes those that have ended."""
    parent = psutil.Process(process_id)
    children = parent.children(recursive=True)
    own = parent.cpu_times()
    cpu_s = 0.0
    memory_bytes = 0
    for process in (parent, *children):
        with suppress(psutil.NoSuchProcess):
            times = process.cpu_times()
            cpu_s += times.user + times.system + times.children_user + times.children_system
            memory_bytes += process.memory_info().rss
    return Usage(cpu_s, own.user + own.system, memory_bytes // 10**6)


@contextmanager
def running(
    command: list[str], log: Path, environment: dict[str, str] | None = None
) -> Iterator[subprocess.Popen[bytes]]:
    """Run a command until the block ends, and append its output to `log`."""
    with log.open("ab") as out, subprocess.Popen(command, env=environment, stdout=out, stderr=out) as process:
        try:
            yield process
        finally:
            process.terminate()
            with suppress(subprocess.TimeoutExpired):
                process.wait(STOP_WITHIN_S)
            process.kill()


@contextmanager
def calling(
    source: Path, function: str, *arguments: str | int, log: Path
) -> Iterator[subprocess.Popen[bytes]]:
    """Call a function in a new process, with the benchmarks and all other packages from `source`."""
    module = function.rpartition(".")[0]
    # With `-m`, each worker process of the service would import the benchmark too.
    command = [sys.executable, "-P", "-c", f"import {module}; {function}(*{arguments!r})"]
    with running(command, log, os.environ | {"PYTHONPATH": str(source)}) as process:
        yield process


def call(source: Path, function: str, *arguments: str | int, log: Path) -> None:
    """Call a function as `calling` does, and wait for it. Raise `ChildProcessError` if it fails."""
    with calling(source, function, *arguments, log=log) as process:
        if process.wait():
            raise ChildProcessError(end_of(log))


def end_of(log: Path) -> str:
    """Return the last lines of a log."""
    return log.read_text(encoding="utf-8")[-3_000:]
