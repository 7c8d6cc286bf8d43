"""What planning costs: `python -m benchmarks.planning --homes 300 --against FOLDER`.

Homes, a third with batteries, live a replayed day in memory: 39 hours in quarter hours with a session, and
the day again alone. Only the CPU time of `begin_slot` and `relive_alone` is counted.
"""

import json
import os
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Any
from unittest.mock import patch

import numpy as np
import typer

from benchmarks import savings
from benchmarks.mixed_town import is_every_third, write_homes
from market.agents.agent import Agent
from market.agents.forecast.forecasts import LOAD_DAYS
from market.agents.main_loop import begin_slot
from market.agents.without_community import relive_alone
from market.homes.community_solver import compile_solvers
from market.simulation.replay.town import EXAMPLE_TARIFF, open_town


def measure(file: Path, homes: int) -> dict[str, float]:
    """Return the CPU time for each home of the town, and that of a usual and of the dearest slot for all."""
    compile_solvers()
    slots_s: list[float] = []
    alone_s: list[float] = []

    async def timed_slot(agents: Sequence[Agent], start_s: int) -> None:
        began_s = time.process_time()
        await begin_slot(agents, start_s)
        slots_s.append(time.process_time() - began_s)

    def timed_alone(*arguments: Any) -> None:  # noqa: ANN401 - passed on
        began_s = time.process_time()
        relive_alone(*arguments)
        alone_s.append(time.process_time() - began_s)

    # An older checkout has the loop over the slots in another module.
    loop_module = savings.TownInMemory.live_slot.__module__
    with (
        tempfile.TemporaryDirectory(prefix="wattloom-") as scratch,
        patch.multiple(loop_module, begin_slot=timed_slot, relive_alone=timed_alone),
    ):
        replayed = open_town(
            Path(scratch, "town"), file, days=1, tariff=str(EXAMPLE_TARIFF), most_homes=homes
        )
        [(_, result)] = savings.TownInMemory(replayed).months()
    return {
        "homes": homes,
        "slots_cpu_s_per_home": round(sum(slots_s) / homes, 4),
        "alone_cpu_s_per_home": round(sum(alone_s) / homes, 4),
        "usual_slot_cpu_s": round(float(np.median(slots_s)), 3),
        "dearest_slot_cpu_s": round(max(slots_s), 3),
        "paid": round(float(result.paid.sum()), 2),
        "peak_mb": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024,
    }


def main(
    homes: Annotated[int, typer.Option(min=3, help="Number of homes.")] = 60,
    against: Annotated[
        Path | None, typer.Option(help="Checkout of another release, whose own benchmark runs too.")
    ] = None,
    data: Annotated[Path | None, typer.Option(help="Meter file. Default: generated homes.")] = None,
) -> None:
    """Print a line of JSON, and one for the other release."""
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        if data is None:
            write_homes(data := Path(scratch, "homes.csv"), homes, days=LOAD_DAYS + 2, has_sun=is_every_third)
        print(json.dumps(measure(data, homes)), flush=True)
        if against is not None:
            command = [sys.executable, "-P", "-m", "benchmarks.planning"]
            command += ["--homes", str(homes), "--data", str(data)]
            subprocess.run(command, env=os.environ | {"PYTHONPATH": str(against.resolve())}, check=True)


if __name__ == "__main__":
    typer.run(main)
