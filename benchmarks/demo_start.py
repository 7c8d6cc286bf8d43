"""How long a visitor of `make serve` waits for its address, its first trades and its whole tour.

    python -m benchmarks.demo_start
    python -m benchmarks.demo_start --commit 8be2667 --kind sharing --engine cometbft

It clones a commit and installs its packages. It then measures a first start with an empty cache, and a later
one. Both are watched as a browser does, by one request for `/demo.json` a second.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Any, Final, NamedTuple
from urllib.request import ProxyHandler, build_opener

import typer

from wattloom.ports import free_address
from wattloom.processes import cache_folder
from wattloom.terminal import show_table, tell

POLL_S: Final = 1.0
TIMEOUT_S: Final = 60


class Waits(NamedTuple):
    """The time until the address answers, a stop is open, and all are open, s."""

    address_s: float
    first_stop_s: float
    tour_s: float


def measure(clone: Path, variables: list[str], address: str, cache: Path) -> Waits:
    """Run `make serve` in a clone until its tour is open."""
    ignored = ("NUMBA_CACHE_DIR", "WATTLOOM_DEMO_CACHE", "PYTHONPYCACHEPREFIX", "PYTHONPATH")
    environment = {name: value for name, value in os.environ.items() if name not in ignored}
    environment["XDG_CACHE_HOME"] = str(cache)
    command = ["make", "serve", f"ADDRESS={address}", *variables]
    address_s = first_stop_s = 0.0
    began_s = time.monotonic()
    with subprocess.Popen(command, cwd=clone, env=environment, process_group=0) as demo:
        try:
            while demo.poll() is None:
                page = _read_page(address)
                elapsed_s = time.monotonic() - began_s
                if page is not None:
                    address_s = address_s or elapsed_s
                    if page["phase"] == "running":
                        _check_result(page)
                        return Waits(address_s, first_stop_s or elapsed_s, elapsed_s)
                    if page.get("open_paths"):
                        first_stop_s = first_stop_s or elapsed_s
                time.sleep(POLL_S)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(demo.pid, signal.SIGINT)
    raise RuntimeError(f"the demo has ended with exit code {demo.returncode} before its tour was open")


def _check_result(page: dict[str, Any]) -> None:
    """Require bills with energy between neighbours."""
    result = page["neighbourhood"].get("result")
    if result is not None and not (result["day"] and result["energy_wh"]):
        raise RuntimeError("the tour has opened without a billed day on which neighbours exchanged energy")


def _read_page(address: str) -> dict[str, Any] | None:
    """Return the figures of the start page; None if the portal does not listen yet."""
    try:
        with build_opener(ProxyHandler({})).open(f"http://{address}/demo.json", timeout=TIMEOUT_S) as answer:
            return dict(json.load(answer))
    except OSError:
        return None


def main(
    commit: Annotated[str, typer.Option(help="Commit whose demo is measured.")] = "HEAD",
    engine: Annotated[str, typer.Option(help="Ledger engine: solo or cometbft.")] = "solo",
    kind: Annotated[str, typer.Option(help="Kind of market: peer-to-peer or sharing.")] = "peer-to-peer",
) -> None:
    """Measure the demo's starts, and print their times. A network has no cache, so it starts only once."""
    address = free_address()
    rows = []
    with tempfile.TemporaryDirectory(prefix="wattloom-bench-") as scratch:
        clone = Path(scratch, "clone")
        cache = Path(scratch, "cache")
        (cache / "wattloom").mkdir(parents=True)
        (cache / "wattloom/engine").symlink_to(cache_folder() / "engine")
        for command in (
            ["git", "clone", "--quiet", "--no-checkout", ".", str(clone)],
            ["git", "-C", str(clone), "checkout", "--quiet", "--detach", commit],
        ):
            subprocess.run(command, check=True)
        install = ["make", "-C", str(clone), f"PYTHON={sys.executable}", ".venv/.run"]
        began_s = time.monotonic()
        subprocess.run(install, check=True)
        tell(f"the installation has taken {time.monotonic() - began_s:.0f} s")
        for start in ("first", "later") if engine == "solo" else ("first",):
            waits = measure(clone, [f"ENGINE={engine}", f"MARKET={kind}"], address, cache)
            rows.append([start, *(f"{seconds:.1f}" for seconds in waits)])
    show_table(["start", "address answers, s", "first stop is open, s", "whole tour is open, s"], rows)


if __name__ == "__main__":
    typer.run(main)
