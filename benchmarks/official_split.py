"""A quarter by the official split, from the grid operator's workbook to invoices: time and memory.

`python -m benchmarks.official_split 500`. It runs the treasurer's commands beside `market serve`, on the last
quarter, and compares the invoices' energy with the workbook's. One metering point in five generates.
"""

import json
import socket
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import psutil
import typer

from market.billing.invoicing.documents import read_issued
from market.billing.invoicing.months import months_later
from tests.market.data.splits.samples import community, write_workbook

LOOK_S = 0.2
UTILITY = (
    "utility: {name: Community, address: [Square 1], iban: AT611904300234573201, contact: the treasurer}\n"
)
MARKET = [sys.executable, "-m", "wattloom", "market"]


def measure(arguments: list[str], beside: int | None = None) -> dict[str, float]:
    """Run a command; return its time, and CPU and peak memory of all its processes and of another one."""
    began_s, cpu_s, peak_bytes = time.monotonic(), dict[int, list[float]](), 0
    with subprocess.Popen([*MARKET, *arguments], stdout=subprocess.DEVNULL) as command:
        while command.poll() is None:
            with suppress(psutil.NoSuchProcess):
                tops = [psutil.Process(each) for each in (command.pid, beside) if each]
                processes = [*tops, *(child for each in tops for child in each.children(recursive=True))]
                peak_bytes = max(peak_bytes, sum(each.memory_info().rss for each in processes))
                for each in processes:
                    cpu_s.setdefault(each.pid, []).append(sum(each.cpu_times()[:2]))
            time.sleep(LOOK_S)
    if command.returncode:
        raise typer.Exit(command.returncode)
    used_s = sum(each[-1] - each[0] for each in cpu_s.values())
    return {"wall_s": round(time.monotonic() - began_s), "cpu_s": round(used_s), "peak_mb": peak_bytes >> 20}


def write_files(folder: Path, points: int) -> dict[str, int]:
    """Write the workbook and a member for each metering point; return each point's shared mWh."""
    today = datetime.now(UTC).date()
    first = months_later(today, -3 - (today.month - 1) % 3)
    factors = {"consumers": [100, 50] * (points * 2 // 5), "producers": [100] * (points // 5)}
    made = community(first, (months_later(first, 3) - first).days, **factors)  # type: ignore[no-untyped-call]
    write_workbook(folder / "report.xlsx", made)  # type: ignore[no-untyped-call]
    rows = [f"{each.id};{each.direction};{first};{each.name};Street 1;de" for each in made]
    (folder / "members.csv").write_text("\n".join(["meter;direction;since;name;address;language", *rows]))
    return {each.id: sum(each.shared) for each in made}


def main(points: int) -> None:
    """Print the figures of each step as JSON."""
    with tempfile.TemporaryDirectory() as name, socket.socket() as free:
        folder, town = Path(name), f"{name}/eeg"
        official, figures = write_files(folder, points), {}
        measure(["init", town, "--official-split"])
        (folder / "eeg/customers.yaml").write_text(UTILITY)
        free.bind(("127.0.0.1", 0))
        settings = folder / "eeg/market.toml"
        settings.write_text(settings.read_text().replace(":7460", f":{free.getsockname()[1]}"))
        free.close()
        figures["members"] = measure(["import-homes", town, f"{name}/members.csv", "--apply"])
        figures["readings"] = measure(["readings", town, f"{name}/report.xlsx"])
        with subprocess.Popen([*MARKET, "serve", town], stderr=subprocess.PIPE, text=True) as service:
            try:
                next(line for line in service.stderr or () if "its ledger is at" in line)
                figures["invoices"] = measure(["invoices", town, "--write"], beside=service.pid)
            finally:
                service.terminate()
        billed = Counter[str]()
        for each in read_issued(folder / "eeg/invoices"):
            for line in (*each.invoice.charges, *each.invoice.income):
                billed[line.name.rpartition(", ")[2]] += int(line.quantity * 10**6)
        size_mb = (folder / "report.xlsx").stat().st_size >> 20
        typer.echo(json.dumps({"workbook_mb": size_mb, **figures, "billed_is_official": billed == official}))


if __name__ == "__main__":
    typer.run(main)
