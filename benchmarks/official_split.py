"""A quarter by the official split, from the upload of the grid operator's workbook to invoices.

`python -m benchmarks.official_split 500`. It runs `market serve` and `market portal`, does the treasurer's
steps in the console for the last quarter, and compares the invoices' energy with the workbook's. Each
metering point is a member, and one in five generates. Memory is the sum of all processes' resident sets.
"""

import json
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import psutil
import requests
import typer

from market.billing.invoicing.documents import read_issued
from market.billing.invoicing.months import months_later
from tests.market.meter_files.splits.samples import community, write_workbook
from wattloom.ports import LOOPBACK, free_ports

LOOK_S = 0.2
UTILITY = (
    "utility: {name: Community, address: [Square 1], iban: AT611904300234573201, contact: the treasurer}\n"
)
MARKET = [sys.executable, "-m", "wattloom", "market"]


def used(tops: Sequence[int]) -> tuple[float, int]:
    """Return the CPU seconds so far, and the bytes of memory, of some processes and all their children."""
    cpu_s, size_bytes = 0.0, 0
    for top in map(psutil.Process, tops):
        for process in (top, *top.children(recursive=True)):
            with suppress(psutil.NoSuchProcess):
                cpu_s, size_bytes = (
                    cpu_s + sum(process.cpu_times()[:4]),
                    size_bytes + process.memory_info().rss,
                )
    return cpu_s, size_bytes


def measure(step: Callable[[], object], tops: Sequence[int]) -> dict[str, int]:
    """Do a step; return its time, and the CPU and peak memory of the processes that serve it."""
    began_s = time.monotonic()
    before_s, peak_bytes = used(tops)
    with ThreadPoolExecutor(1) as thread:
        doing = thread.submit(step)
        while wait([doing], LOOK_S).not_done:
            peak_bytes = max(peak_bytes, used(tops)[1])
        doing.result()
    wall_s = time.monotonic() - began_s
    cpu_s = used(tops)[0] - before_s
    return {"wall_s": round(wall_s), "cpu_s": round(cpu_s), "peak_mb": peak_bytes >> 20}


def write_files(folder: Path, points: int) -> dict[str, int]:
    """Write the workbook and the members, unless they are there; return each point's shared mWh."""
    if not (sums := folder / "official.json").exists():
        today = datetime.now(UTC).date()
        first = months_later(today, -3 - (today.month - 1) % 3)
        factors = {"consumers": [100, 50] * (points * 2 // 5), "producers": [100] * (points // 5)}
        made = community(first, (months_later(first, 3) - first).days, **factors)  # type: ignore[no-untyped-call]
        folder.mkdir(parents=True, exist_ok=True)
        write_workbook(folder / "report.xlsx", made)  # type: ignore[no-untyped-call]
        rows = [f"{each.id};{each.direction};{first};{each.name};Street 1;de" for each in made]
        (folder / "members.csv").write_text("\n".join(["meter;direction;since;name;address;language", *rows]))
        sums.write_text(json.dumps({each.id: sum(each.shared) for each in made}))
    return dict(json.loads(sums.read_text()))


def command(*arguments: object) -> str:
    """Run a command of `wattloom market`, and return what it prints."""
    return subprocess.check_output([*MARKET, *map(str, arguments)], text=True)


@contextmanager
def running(log: Path, is_ready: Callable[[], bool], *arguments: object) -> Iterator[int]:
    """Run a server of `wattloom market`; yield its process ID once it is ready."""
    with log.open("w") as told, subprocess.Popen([*MARKET, *map(str, arguments)], stderr=told) as server:
        try:
            while not is_ready():
                if server.poll() is not None:
                    raise RuntimeError(log.read_text())
                time.sleep(LOOK_S)
            yield server.pid
        finally:
            server.terminate()


class Treasurer:
    """A browser on the portal at `url`."""

    def __init__(self, url: str) -> None:
        self.url = url
        self.session = requests.Session()
        self.session.trust_env = False

    def ask(self, method: str, path: str, **content: Any) -> requests.Response:  # noqa: ANN401
        """Return a page; one that says that work goes on is reloaded until that is done."""
        page = self.session.request(method, self.url + path, **content)
        while "Refresh" in page.headers:
            time.sleep(int(page.headers["Refresh"]))
            page = self.session.get(page.url)
        page.raise_for_status()
        return page

    def is_answered(self) -> bool:
        """Tell whether the portal listens."""
        with suppress(requests.ConnectionError):
            return self.ask("GET", "/sign-in").ok
        return False

    def upload(self, file: Path) -> None:
        """Import a file on the page Readings."""
        with file.open("rb") as content:
            self.ask("POST", "/office/readings", files={"file": content})


def quarter(points: int, folder: Path, files: Path) -> dict[str, Any]:
    """Bill a quarter in a new market in `folder`; return the figures of each step."""
    official = write_files(files, points)
    town = folder / "eeg"
    ledger_port, port = free_ports(2)
    command("init", town, "--official-split", "--time-zone", "Europe/Vienna")
    (town / "tariff.yaml").write_text((town / "tariff.yaml").read_text() + "confirmed_cents: [11]\n")
    (town / "customers.yaml").write_text(UTILITY)
    (town / "market.toml").write_text((town / "market.toml").read_text().replace(":7460", f":{ledger_port}"))
    command("import-homes", town, files / "members.csv", "--write")
    address, log = f"{LOOPBACK}:{port}", folder / "serve.log"
    browser = Treasurer(f"http://{address}")
    with (
        running(log, lambda: "its ledger is at" in log.read_text(), "serve", town) as service,
        running(folder / "portal.log", browser.is_answered, "portal", town, "--address", address) as portal,
        browser.session,
    ):
        link = command("invite", town, "--role", "staff", "--url", browser.url).strip()
        browser.ask(
            "POST", link.removeprefix(browser.url), data={"name": "tina", "password": "three plain words"}
        )
        tops = (service, portal)
        press = partial(browser.ask, "POST", "/office/invoices")
        figures = {
            "idle_mb": used(tops)[1] >> 20,
            "upload": measure(partial(browser.upload, files / "report.xlsx"), tops),
            "preview": measure(press, tops),
            "invoices": measure(partial(press, data={"write": "1"}), tops),
        }
    billed = Counter[str]()
    for document in read_issued(town / "invoices"):
        for line in (*document.invoice.charges, *document.invoice.income):
            billed[line.name.rpartition(", ")[2]] += int(line.quantity * 10**6)
    size_mb = (files / "report.xlsx").stat().st_size >> 20
    return {"workbook_mb": size_mb, **figures, "billed_is_official": billed == official}


def main(
    points: int,
    keep: Annotated[Path | None, typer.Option(help="Folder that keeps the workbook for later runs.")] = None,
) -> None:
    """Print the figures of each step as JSON."""
    with tempfile.TemporaryDirectory() as name:
        typer.echo(json.dumps(quarter(points, Path(name), (keep or Path(name)) / str(points))))


if __name__ == "__main__":
    typer.run(main)
