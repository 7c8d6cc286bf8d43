"""Run `wattloom` with a stopwatch on each duty of a replay; `benchmarks.town` starts it, in any release.

Usage: python -P town_probe.py FIGURES.json LEDGER_FOLDER ARGUMENTS...
"""

import json
import resource
import sqlite3
import sys
import time
from collections.abc import Awaitable, Callable
from contextlib import closing, suppress
from itertools import chain
from pathlib import Path
from typing import Any

import lmdb

from market.replay import run as replay
from market.service import run as service
from wattloom.cli import main

TABLES = {
    "blocks": (b"blocks", b"transactions"),
    "state": (b"state", b"buckets"),
    "undo": (b"undo",),
    "dropped": (b"dropped", b"dropped_kept"),
}

stores: list[lmdb.Environment] = []
"""Those that the command has opened; a process must not open one twice."""


def cpu_s() -> float:
    """Return the CPU time of this process, and of its children that have ended."""
    both = map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    return sum(each.ru_utime + each.ru_stime for each in both)


def database_bytes(file: Path) -> int:
    """Return the size of an SQLite database, with the pages that are still in its log."""
    with closing(sqlite3.connect(file)) as database:
        [(size,)] = database.execute("SELECT page_count * page_size FROM pragma_page_count, pragma_page_size")
    return int(size)


def table_bytes() -> dict[str, int]:
    """Return what the ledger's tables take of its file, which also has free pages."""
    store = stores[-1]
    handles = {}
    for table in chain.from_iterable(TABLES.values()):
        with suppress(lmdb.NotFoundError):  # an earlier release has fewer
            handles[table] = store.open_db(table, create=False)
    with store.begin() as view:
        found = {table: view.stat(handle) for table, handle in handles.items()}
    used = {
        table: each["psize"] * (each["branch_pages"] + each["leaf_pages"] + each["overflow_pages"])
        for table, each in found.items()
    }
    return {name: sum(used.get(table, 0) for table in tables) for name, tables in TABLES.items()}


def sizes(ledger: Path) -> dict[str, Any]:
    """Return what a town has on disk."""
    return {
        "ledger_bytes": sum(512 * each.stat().st_blocks for each in ledger.rglob("*")),
        "table_bytes": table_bytes(),
        "records_bytes": database_bytes(ledger.with_name("records.db")),
        "views_bytes": database_bytes(ledger.with_name("views.db")),
    }


def timed(
    name: str, work: Callable[..., Awaitable[Any]], steps: list[dict[str, Any]], ledger: Path
) -> Callable[..., Awaitable[Any]]:
    """Return `work`, which adds to `steps` what each call has cost."""

    async def measured(*arguments: object) -> object:
        began_s = time.perf_counter()
        began_cpu_s = cpu_s()
        try:
            return await work(*arguments)
        finally:
            step = {
                "name": name,
                "began_cpu_s": began_cpu_s,
                "cpu_s": cpu_s() - began_cpu_s,
                "wall_s": time.perf_counter() - began_s,
                "peak_kib": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss,
            }
            steps.append(step if name == "slot" else step | sizes(ledger))

    return measured


def probe(figures: Path, ledger: Path) -> None:
    """Run the command, and write its steps even if it fails."""
    steps: list[dict[str, Any]] = []
    open_store = lmdb.open

    def opened(*arguments: Any, **options: Any) -> lmdb.Environment:  # noqa: ANN401
        stores.append(open_store(*arguments, **options))
        return stores[-1]

    setattr(lmdb, "open", opened)  # noqa: B010 - it is a class to the type checker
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
