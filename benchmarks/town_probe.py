"""Replay the mixed town with a stopwatch on each duty; `benchmarks.town` starts this, in any release."""

import asyncio
import json
import os
import resource
import sqlite3
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractContextManager, closing, suppress
from dataclasses import replace
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any
from unittest.mock import patch

import lmdb

from benchmarks.mixed_town import devices_of
from benchmarks.processes import Usage, usage_of
from market.billing.bills.archive import WithArchive
from market.billing.bills.billed import read_billed
from market.homes.community_solver import compile_solvers
from market.households.readings import Reading, Source
from market.service import run as service
from market.service.market import Market
from market.service.serving import collect_garbage_rarely
from market.simulation.replay.run import replaying
from market.simulation.replay.town import Replayed, open_town
from market.storage.folder import SETTINGS, Town
from market.storage.records import Records
from market.units import NANO
from wattloom import logs

TABLES = {
    "blocks": (b"blocks", b"transactions"),
    "state": (b"state", b"buckets"),
    "undo": (b"undo",),
    "dropped": (b"dropped", b"dropped_kept"),
}

stores: list[lmdb.Environment] = []
"""Those that the replay has opened; a process must not open one twice."""


def wrap(owner: object, name: str, wrapper: Callable[..., object]) -> None:
    """Replace a function or method by `wrapper`, which gets the original before the other arguments."""
    original = getattr(owner, name)
    setattr(owner, name, lambda *arguments, **options: wrapper(original, *arguments, **options))


class EstimateWatch:
    """Times the saving's estimate, from the start of the morning until its last result is stored.

    It watches the records, so it does not matter in which task or process a release computes the estimate.
    """

    def __init__(self) -> None:
        self.begin()
        wrap(Records, "put_readings", self._put_readings)

    def begin(self) -> None:
        """Note that a morning begins."""
        self._began_s = self._stored_s = time.monotonic()
        self._homes: set[str] = set()

    def figures(self) -> dict[str, float]:
        """Return the last morning's number of estimates so far, and their wall time."""
        return {"estimated_homes": len(self._homes), "estimate_s": round(self._stored_s - self._began_s, 2)}

    def _put_readings(
        self,
        put: Callable[..., None],
        records: Records,
        day_s: int,
        found: Mapping[str, Reading],
        *,
        source: Source,
    ) -> None:
        put(records, day_s, found, source=source)
        if source is Source.ALONE:
            self._homes.update(found)
            self._stored_s = time.monotonic()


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


class Probe:
    """Records what each step of a replay has cost, with the CPU time of child processes."""

    def __init__(self, ledger: Path) -> None:
        self.steps: list[dict[str, Any]] = []
        self.estimate = EstimateWatch()
        self._ledger = ledger
        self._overhead_s = 0.0

    def usage(self) -> Usage:
        """Return the usage so far, without the milliseconds that each search for child processes takes."""
        began_s = time.thread_time()
        found = usage_of(os.getpid())
        self._overhead_s += time.thread_time() - began_s
        return Usage(found.cpu_s - self._overhead_s, found.own_cpu_s - self._overhead_s, found.memory_mb)

    def timed(self, name: str, work: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
        """Return `work`, which adds each call to the steps."""

        async def measured(*arguments: object) -> object:
            began_s = time.perf_counter()
            before = self.usage()
            if name == "bill":
                self.estimate.begin()
            try:
                return await work(*arguments)
            finally:
                after = self.usage()
                step = {
                    "name": name,
                    "began_cpu_s": before.cpu_s,
                    "cpu_s": after.cpu_s - before.cpu_s,
                    "ended_service_cpu_s": after.own_cpu_s,
                    "wall_s": time.perf_counter() - began_s,
                    "peak_kib": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss,
                }
                self.steps.append(step if name == "slot" else step | sizes(self._ledger))

        return measured


def replay(town: str, data: str, homes: int, days: int, more_settings: str, kind: str = "sharing") -> None:
    """Create and replay a town, and write the figures beside its folder, even if the replay fails."""
    logs.configure("warning")
    collect_garbage_rarely()
    compile_solvers()
    probe = Probe(Path(town, "ledger"))
    wrap(lmdb, "open", _open_store)
    for duty, work in service.DUTIES.items():
        service.DUTIES[duty] = probe.timed(duty.name.lower(), work)
    vars(service)["prepare"] = probe.timed("registration", vars(service)["prepare"])
    figures: dict[str, Any] = {"steps": probe.steps}
    try:
        replayed = _create_town(Path(town), Path(data), homes, days, more_settings, kind)
        figures |= asyncio.run(_run(replayed, probe))
        figures["results"] |= probe.estimate.figures()
    finally:
        Path(f"{town}.steps.json").write_text(json.dumps(figures), encoding="utf-8")


def noting_stores() -> AbstractContextManager[object]:
    """Add each store that is opened within the context to `stores`."""
    return patch("lmdb.open", partial(_open_store, lmdb.open))


def _open_store(
    open_store: Callable[..., lmdb.Environment], *arguments: object, **options: object
) -> lmdb.Environment:
    stores.append(open_store(*arguments, **options))
    return stores[-1]


def _create_town(
    path: Path, data: Path, homes: int, days: int, more_settings: str, kind: str = "sharing"
) -> Replayed:
    # Earlier releases lack these options.
    options: dict[str, Any] = {} if kind == "sharing" else {"kind": kind}
    # Devices stop where the data end, so the morning of the last bills needs a further day.
    replayed = open_town(
        path, data, days=days + 1, tariff=str(data / "tariff.yaml"), most_homes=homes, **options
    )
    with closing(replayed.town.records()) as records:
        for number, home in enumerate(records.households()):
            if devices := devices_of(number):
                records.change_household(home.home, **devices)
    with (path / SETTINGS).open("a", encoding="utf-8") as settings:
        settings.write(f"\n{more_settings}")
    return replace(replayed, town=Town(path), days=days)


async def _run(replayed: Replayed, probe: Probe) -> dict[str, Any]:
    """Replay all days. Return the bills, and the CPU time at the end, while worker processes still run."""
    async with replaying(replayed) as simulation:
        await simulation.run_until(replayed.end_s, lambda *_: None)
        usage = probe.usage()
        bills = await _bills(simulation.market, replayed)
    return {"cpu_s": usage.cpu_s, "service_cpu_s": usage.own_cpu_s, "results": bills}


async def _bills(market: Market, replayed: Replayed) -> dict[str, float]:
    """Return the number of bills and their total, and the homes' costs with battery wear, also if alone."""
    first_s = market.slots_of(replayed.first).start
    statements = market.records.statements(first_s, replayed.end_s)
    billed = await read_billed(WithArchive(market.utility, market.records), statements)
    days = market.records.community_days(first_s).values()
    return {
        "bills": len(billed),
        "paid": sum(each.bill.amount_nano for each in billed) / NANO,
        "cost_with_wear": sum(each.actual_nano for each in days) / NANO,
        "cost_alone": sum(each.alone_nano for each in days) / NANO,
    }
