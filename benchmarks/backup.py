"""What a market's backup costs, by the real commands: taking it, verifying it, and restoring it.

Each home has random quarter hours from its devices and its meter, a statement for each day, and a file of an
invoice's size for each month. The ledger has empty blocks, as most of a real one's are.
"""

import os
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import closing
from datetime import date, timedelta
from pathlib import Path
from typing import Any

import numpy as np

from chaincode.metering.records import PeriodRef
from market.billing.bills.settlement import make_statements
from market.households.household import Household
from market.households.readings import Reading, Source
from market.storage.folder import Town
from network.solo.sequencer import SteppedEngine

DAYS, BLOCKS, INVOICE_BYTES = 90, 10_000, 30_000


def run(sizes: Sequence[int] = (100, 1_000)) -> list[dict[str, Any]]:
    """Measure; return one figure per number of homes."""
    figures = []
    for homes in sizes:
        with tempfile.TemporaryDirectory(prefix="wattloom-bench-") as name:
            town = Path(name, "town")
            file = Path(name, "town.tar.gz")
            fill(town, homes)
            figures.append(
                {
                    "homes": homes,
                    "market_mb": sum(each.stat().st_blocks for each in town.rglob("*")) * 512 // 10**6,
                    "backup_cpu_s": _cpu_s("backup", town, "--to", file),
                    "file_mb": file.stat().st_size // 10**6,
                    "verify_cpu_s": _cpu_s("verify-backup", file),
                    "restore_cpu_s": _cpu_s("restore", file, Path(name, "restored"), "--take-over"),
                }
            )
    return figures


def fill(path: Path, homes: int) -> None:
    """Make a market with its own ledger, and a past."""
    _cpu_s("init", path)
    settings = path / "market.toml"
    settings.write_text(settings.read_text().replace("127.0.0.1:7460", "127.0.0.1:0"))  # nobody is asked
    town = Town(path)
    names = [f"home{each:04d}" for each in range(homes)]
    chance = np.random.default_rng(1)
    town.add_homes([Household(home=name, meter=name) for name in names], now_s=int(time.time()))
    with closing(town.records()) as records:
        for day in (date(2026, 1, 1) + timedelta(days=more) for more in range(DAYS)):
            slots = town.settings.slots_of(day)
            load, sun, stored = chance.integers(0, 900, (3, homes, len(slots))).tolist()
            net = np.subtract(load, sun)
            live = {
                name: Reading(net_wh=row, load_wh=load[at], sun_wh=sun[at], stored_wh=stored[at])
                for at, (name, row) in enumerate(zip(names, net.tolist(), strict=True))
            }
            records.put_readings(slots.start, live, source=Source.LIVE)
            metered = {name: Reading(net_wh=each.net_wh) for name, each in live.items()}
            records.put_readings(slots.start, metered, source=Source.METER)
            period = PeriodRef(organisation="town", slot_start_s=slots.start)
            records.put_statements(make_statements(period, list(map(town.party, names)), net))
            if day.day == 1:
                (month := path / "invoices" / f"{day:%Y-%m}").mkdir(parents=True)
                for name in names:
                    (month / f"{name}.pdf").write_bytes(os.urandom(INVOICE_BYTES))
    engine = SteppedEngine(town.ledger())
    now_s = int(time.time())
    for _ in range(BLOCKS):
        engine.make_blocks([], time_s=now_s)
    engine.stop()


def _cpu_s(*words: object) -> float:
    """Run a command of `wattloom market`; return its CPU time."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    command = [sys.executable, "-m", "wattloom", "market", *map(str, words)]
    subprocess.run(command, check=True, capture_output=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
