"""What certified meters cost: a replayed day of homes with batteries, with files and with all meters signing.

    python -m benchmarks signed_meters

The process has the service, its ledger and identity service, and all simulated meters. A replay of one day
runs for 47 hours, in which each meter enrols, signs one day, and has its trees of two epochs certified.
"""

import json
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from functools import wraps
from inspect import iscoroutinefunction
from pathlib import Path
from typing import Any

from benchmarks.mixed_town import is_every_third, write_homes
from benchmarks.processes import HERE, call
from benchmarks.town import WARM_UP
from market.agents.forecast.forecasts import LOAD_DAYS
from network.solo.folder import LedgerFolder


def run(homes: int = 1_000) -> list[dict[str, Any]]:
    """Measure both at the same time, so under the same load; return a figure for each."""
    with tempfile.TemporaryDirectory(prefix="wattloom-bench-") as scratch:
        call(HERE.parent, WARM_UP, log=Path(scratch, "warm-up.log"))
        write_homes(file := Path(scratch, "homes.csv"), homes, days=LOAD_DAYS + 2, has_sun=is_every_third)
        towns = {signed: Path(scratch, f"town-{signed}") for signed in (0, homes)}
        children = []
        for signed, town in towns.items():
            words = ["--data", file, "--to", town, "--homes", homes, "--days", 1, "--signed-meters", signed]
            command = [sys.executable, "-m", "benchmarks.signed_meters", f"{town}.json", *map(str, words)]
            children.append(subprocess.Popen(command, cwd=HERE.parent, stdout=subprocess.DEVNULL))
        if any([child.wait() for child in children]):  # noqa: C419 - wait for both
            raise RuntimeError("a replay has failed")
        return [{"homes": homes} | _figure(town) for town in towns.values()]


def _figure(town: Path) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(Path(f"{town}.json").read_text(encoding="utf-8"))
    with LedgerFolder(town / "ledger").read_store() as store:
        tables = {"blocks": ("blocks", "transactions"), "state": ("state",)}
        return found | {f"{name}_kb": sum(map(store.table_bytes, of)) // 1_000 for name, of in tables.items()}


def _replay(out: Path, words: list[str]) -> None:
    """Run the command, and write the CPU time of the whole process during each part of the meters' work."""
    from market.service.duties import bills, morning
    from market.service.meters.simulated import SimulatedMeters
    from market.simulation.replay import town
    from wattloom.cli import app

    cpu_s = Counter[str]()
    counts = Counter[str]()

    def timed(name: str, step: Callable[..., Any]) -> Callable[..., Any]:
        @wraps(step)
        def blocking(*arguments: Any, **options: Any) -> Any:  # noqa: ANN401 - the step's own
            began_s = time.process_time()
            result = step(*arguments, **options)
            cpu_s[name] += time.process_time() - began_s  # type: ignore[assignment]
            return result

        async def awaited(*arguments: Any) -> Any:  # noqa: ANN401 - the step's own
            began_s = time.process_time()
            result = await step(*arguments)
            cpu_s[name] += time.process_time() - began_s  # type: ignore[assignment]
            counts["signed_bills"] += len(result.salts)
            return result

        return awaited if iscoroutinefunction(step) else blocking

    for owner, step, name in (
        (town, "certify_homes", "enrolment"),
        (SimulatedMeters, "enrol", "enrolment"),
        (SimulatedMeters, "sign_days", "signing"),
        (morning, "apply_signed", "signing"),
        (bills, "commit_signed", "signing"),
        (SimulatedMeters, "certify", "existence"),
    ):
        setattr(owner, step, timed(name, getattr(owner, step)))
    app(["market", "replay", *words], standalone_mode=False)
    parts = {f"{name}_cpu_s": round(cpu_s[name], 1) for name in ("enrolment", "signing", "existence")}
    figure = {"signed_bills": counts["signed_bills"], "cpu_s": round(time.process_time(), 1), **parts}
    out.write_text(json.dumps(figure), encoding="utf-8")


if __name__ == "__main__":
    _replay(Path(sys.argv[1]), sys.argv[2:])
