"""How long a visitor of `make serve` waits for its address, its first stops and its whole tour.

    python -m benchmarks.demo_start
    python -m benchmarks.demo_start --kind sharing --engine cometbft --against ../earlier-release

It measures a first start, which replays the past, and a later one, which copies it. The modules and the home
solver are compiled beforehand. Each demo must then show a billed day, a joint plan and every home's invoice.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from http.cookiejar import CookieJar
from pathlib import Path
from typing import Annotated, Any, Final, NamedTuple
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener

import typer

from benchmarks.processes import HERE, usage_of
from market.commands.market.demo import LATER_MODULES
from market.commands.market.example import PASSWORD, STAFF
from wattloom.ports import free_address
from wattloom.processes import cache_folder
from wattloom.terminal import show_table

TIMEOUT_S: Final = 300

COPIED, ADDRESS = "copied from the cache", "watch them at"
FIRST_STOPS, READY = "first stops are open", "the demo is ready"
"""The words with which the demo announces each stage of its start."""

WARM_UP: Final = f"""
import {", ".join(LATER_MODULES)}, market.commands.market.demo, market.commands.market.showing
import market.billing.pdf.invoice_pdf, market.portal.app
from market.homes.community_solver import compile_solvers
compile_solvers(is_admm_only=True)
"""


class Wait(NamedTuple):
    """The CPU time of a demo and its children until a stage, and the time on the clock, s."""

    cpu_s: float
    wall_s: float


def environment_of(source: Path, cache: Path) -> dict[str, str]:
    """Return the variables with which a checkout's demo saves its past in `cache`."""
    ignored = ("WATTLOOM_DEMO_CACHE", "PYTHONDONTWRITEBYTECODE")
    environment = {name: value for name, value in os.environ.items() if name not in ignored}
    environment.setdefault("NUMBA_CACHE_DIR", str(cache_folder() / "compiled"))
    (cache / "wattloom").mkdir()
    (cache / "wattloom/engine").symlink_to(cache_folder() / "engine")
    return environment | {"XDG_CACHE_HOME": str(cache), "PYTHONPATH": str(source)}


def measure(options: list[str], address: str, environment: dict[str, str]) -> dict[str, Wait]:
    """Run a demo until it is ready, and return the waits by the words of their stages."""
    command = [sys.executable, "-P", "-m", "wattloom", "market", "demo", "--address", address, *options]
    with subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True) as demo:
        try:
            waits = _follow(demo.pid, demo.stderr or ())
            _check_outcome(address)
        finally:
            demo.terminate()
            demo.communicate()
    return waits


def _follow(process_id: int, lines: Iterable[str]) -> dict[str, Wait]:
    """Read a demo's output until it is ready."""
    began_s = time.monotonic()
    waits = {}
    said = ""
    for line in lines:
        said += line
        for words in (COPIED, ADDRESS, FIRST_STOPS, READY):
            if words in line:
                waits[words] = Wait(usage_of(process_id).cpu_s, time.monotonic() - began_s)
        if READY in waits:
            waits.setdefault(FIRST_STOPS, waits[READY])  # a copied past opens all stops at once
            return waits
    raise RuntimeError(f"the demo has ended before it was ready:\n{said}")


def _check_outcome(address: str) -> None:
    """Refuse the figures of a demo whose past has left work undone."""
    browser = build_opener(ProxyHandler({}), HTTPCookieProcessor(CookieJar()))
    form = urlencode({"name": STAFF, "password": PASSWORD}).encode()
    browser.open(f"http://{address}/sign-in", form, TIMEOUT_S).close()

    def read(path: str) -> dict[str, Any]:
        with browser.open(f"http://{address}{path}", timeout=TIMEOUT_S) as answer:
            return dict(json.load(answer))

    street = read("/demo.json")["neighbourhood"]
    if not (street["result"]["day"] and street["result"]["energy_wh"]):
        raise RuntimeError("the tour has opened without a billed day on which neighbours exchanged energy")
    if not read("/console/session.json")["iterations"]:
        raise RuntimeError("the tour has opened without a joint plan")
    invoiced = {invoice["home"] for invoice in read("/office/invoices.json")["listed"]}
    if invoiced != {home["home"] for home in street["homes"]}:
        raise RuntimeError("the tour has opened without an invoice for each home")


def main(
    engine: Annotated[str, typer.Option(help="Ledger engine: solo or cometbft.")] = "solo",
    kind: Annotated[str, typer.Option(help="Kind of market: peer-to-peer or sharing.")] = "peer-to-peer",
    against: Annotated[
        Path | None, typer.Option(exists=True, file_okay=False, help="Checkout of a release to compare with.")
    ] = None,
) -> None:
    """Measure the demo's starts, and print their times. A network has no cache, so it starts only once."""
    sources = [HERE.parent] if against is None else [HERE.parent, against.resolve()]
    starts = ("first", "later") if engine == "solo" else ("first",)
    rows = []
    with ExitStack() as stack:
        caches = [stack.enter_context(tempfile.TemporaryDirectory(prefix="wattloom-bench-")) for _ in sources]
        environments = [environment_of(*each) for each in zip(sources, map(Path, caches), strict=True)]
        for environment in environments:
            subprocess.run([sys.executable, "-P", "-c", WARM_UP], env=environment, check=True)
        addresses = [free_address() for _ in sources]  # a past is saved for one address
        start_demo = partial(measure, ["--engine", engine, "--kind", kind])
        # The releases run side by side, because the speed of a shared machine changes within minutes.
        pool = stack.enter_context(ThreadPoolExecutor(len(sources)))
        for start in starts:
            for source, waits in zip(sources, pool.map(start_demo, addresses, environments), strict=True):
                if start == "later" and COPIED not in waits:
                    raise RuntimeError(f"{source}: the later start has not copied its past")
                cpu = [f"{waits[words].cpu_s:.1f}" for words in (ADDRESS, FIRST_STOPS, READY)]
                rows.append([source.name, start, *cpu, f"{waits[READY].wall_s:.1f}"])
    columns = ["address, CPU s", "first stops, CPU s", "ready, CPU s", "ready, s"]
    show_table(["release", "start", *columns], rows)


if __name__ == "__main__":
    typer.run(main)
