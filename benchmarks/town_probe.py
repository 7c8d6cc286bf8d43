"""Run `wattloom` with a stopwatch on each duty of a replay; `benchmarks.town` starts it, in any release.

Usage: python -P town_probe.py FIGURES.json LEDGER_FOLDER ARGUMENTS...
"""

import json
import resource
import sqlite3
import sys
import time
from collections.abc import Awaitable, Callable
from contextlib import closing
from pathlib import Path
from typing import Any

from market.replay import run as replay
from market.service import run as service
from wattloom.cli import main


def cpu_s() -> float:
    """Return the CPU time of this process, and of its children that have ended."""
    both = map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    return sum(each.ru_utime + each.ru_stime for each in both)


def database_bytes(file: Path) -> int:
    """Return the size of an SQLite database, with the pages that are still in its log."""
    with closing(sqlite3.connect(file)) as database:
        [(size,)] = database.execute("SELECT page_count * page_size FROM pragma_page_count, pragma_page_size")
    return int(size)


def timed(
    name: str, work: Callable[..., Awaitable[Any]], steps: list[dict[str, Any]], ledger: Path
) -> Callable[..., Awaitable[Any]]:
    """Return `work`, which adds to `steps` what each call has cost."""

    async def measured(*arguments: object) -> object:
        began_s, began_cpu_s = time.perf_counter(), cpu_s()
        try:
            return await work(*arguments)
        finally:
            steps.append(
                {
                    "name": name,
                    "began_cpu_s": began_cpu_s,
                    "cpu_s": cpu_s() - began_cpu_s,
                    "wall_s": time.perf_counter() - began_s,
                    "peak_kib": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss,
                    "ledger_bytes": sum(512 * each.stat().st_blocks for each in ledger.rglob("*")),
                    "records_bytes": database_bytes(ledger.with_name("records.db")),
                    "views_bytes": database_bytes(ledger.with_name("views.db")),
                }
            )

    return measured


def probe(figures: Path, ledger: Path) -> None:
    """Run the command, and write its steps even if it fails."""
    steps: list[dict[str, Any]] = []
    for duty, work in service.DUTIES.items():
        service.DUTIES[duty] = timed(duty.name.lower(), work, steps, ledger)
    for module, function, name in ((service, "prepare", "registration"), (replay, "result_of", "comparison")):
        setattr(module, function, timed(name, getattr(module, function), steps, ledger))
    try:
        main()
    finally:
        figures.write_text(json.dumps(steps), encoding="utf-8")


if __name__ == "__main__":
    probe(Path(sys.argv.pop(1)), Path(sys.argv.pop(1)))
