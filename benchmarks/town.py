"""What a town costs: `wattloom market replay` in quarter hours on solo, a third of the homes with batteries.

    python -m benchmarks.town 100 1000 10000
    python -m benchmarks.town 300 --against ../earlier-release

A replay of one day runs for 47 hours: from the morning before the day until its bills. So it has two sessions
and 188 slots, and its CPU per home counts all of that, with start, registration and the closing comparison.

The ledger's file first fills pages that are free, so its growth can hide that of the tables, which is given
for the last day. A day is paid three days after its end: with `--days 4` the last day has every duty.

    python -m benchmarks.town 60 --days 4 --slot-minutes 30
"""

import json
import os
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Sequence
from datetime import datetime, time, timedelta
from pathlib import Path
from typing import Annotated, Any, Final

import numpy as np
import typer

from market.agents.forecast.forecasts import LOAD_DAYS
from market.communities.synthetic import LOAD_KWH, SUN_KWH
from market.replay.generated import FIRST

HERE: Final = Path(__file__).resolve().parent

WARM_UP: Final = "from market.homes.community_solver import compile_solvers; compile_solvers()"
"""A machine compiles the solvers once, which is not the town's cost."""


def run(
    sizes: Sequence[int] = (100, 1_000),
    *,
    days: int = 1,
    slot_minutes: int = 15,
    against: Path | None = None,
    keep: Path | None = None,
) -> list[dict[str, Any]]:
    """Measure; return one figure for each size and release."""
    releases = {"this": HERE.parent} | ({} if against is None else {"against": against.resolve()})
    figures = []
    with tempfile.TemporaryDirectory(prefix="wattloom-bench-") as scratch:
        folder = (keep or Path(scratch)).resolve()
        folder.mkdir(parents=True, exist_ok=True)
        for homes in sizes:
            file = folder / f"homes-{homes}.csv"
            write_homes(file, homes, days=LOAD_DAYS + 1 + days, slot_minutes=slot_minutes)
            for name, source in releases.items():
                measured = _replay(source, file, folder / f"{name}-{homes}", homes=homes, days=days)
                figures.append({"release": name, "homes": homes} | measured)
    return figures


def write_homes(file: Path, homes: int, *, days: int, slot_minutes: int = 15) -> None:
    """Write slots after `market.communities.synthetic`; every third home has sun, and so gets a battery."""
    per_hour = 60 // slot_minutes
    chance = np.random.default_rng(1)
    hours = np.arange(days * 24 * per_hour) // per_hour
    sky = chance.uniform(0.8, 1.2, days).repeat(24 * per_hour) * chance.uniform(0.7, 1.3, len(hours))
    midnight = datetime.combine(FIRST, time())
    starts = (midnight + timedelta(minutes=slot_minutes * slot) for slot in range(len(hours)))
    times = [f"{each:%Y-%m-%dT%H:%M}+02:00" for each in starts]
    with file.open("w", encoding="utf-8") as out:
        out.write("slot_start,home_id,load_kwh,pv_kwh\n")
        for number in range(homes):
            usual = chance.uniform(0.6, 1.4) * LOAD_KWH[(hours + chance.integers(-2, 3)) % 24] / per_hour
            load = usual * chance.lognormal(-(0.45**2) / 2, 0.45, len(hours))
            sun = (number % 3 == 0) * chance.uniform(4, 9) * SUN_KWH[hours % 24] * sky / per_hour
            rows = zip(times, load.round(3).tolist(), sun.round(3).tolist(), strict=True)
            out.writelines(f"{at},m{number:05d},{used},{shone}\n" for at, used, shone in rows)


def _replay(source: Path, file: Path, town: Path, *, homes: int, days: int) -> dict[str, Any]:
    """Run the command of the release in a folder, and return what it has cost."""
    if town.exists():
        raise typer.BadParameter(f"{town} exists; name another folder with --keep")
    steps, out, errors = (town.with_name(f"{town.name}.{end}") for end in ("steps.json", "out", "err"))
    words = ["market", "replay", "--data", file, "--to", town, "--homes", homes, "--days", days, "--json"]
    command = [sys.executable, "-P", HERE / "town_probe.py", steps, town / "ledger", *words]
    environment = os.environ | {"PYTHONPATH": str(source)}
    subprocess.run(
        [sys.executable, "-c", WARM_UP], cwd=source, env=environment, check=True, capture_output=True
    )
    with out.open("wb") as stdout, errors.open("wb") as stderr:
        child = subprocess.Popen(
            [*map(str, command)], cwd=source, env=environment, stdout=stdout, stderr=stderr
        )
        _, status, usage = os.wait4(child.pid, 0)
        child.returncode = os.waitstatus_to_exitcode(status)
    cpu_s = usage.ru_utime + usage.ru_stime
    found = {
        "cpu_s": round(cpu_s, 1),
        "cpu_s_per_home": round(cpu_s / homes, 4),
        "peak_mb": usage.ru_maxrss * 1024 // 10**6,
    }
    if child.returncode:
        return found | {"failed": errors.read_text(encoding="utf-8")[-2_000:] or child.returncode}
    printed = out.read_text(encoding="utf-8")
    result = json.loads(printed[printed.index("{\n") :])  # the log of imports may stand before it
    by_steps = _of_steps(json.loads(steps.read_text(encoding="utf-8")), cpu_s, homes=homes, days=days)
    return found | by_steps | {"paid": result["paid"], "kept_percent": result.get("kept_percent")}


def _of_steps(steps: list[dict[str, Any]], cpu_s: float, *, homes: int, days: int) -> dict[str, Any]:
    spent = Counter[str]({"start": steps[0]["began_cpu_s"]})
    for step in steps:
        spent[step["name"]] += step["cpu_s"]
    spent["between"] = cpu_s - spent.total()  # type: ignore[assignment]  # a counter adds floats as well
    slots, bills = ([each for each in steps if each["name"] == name] for name in ("slot", "bill"))
    # The first bills are those of the day before the first; from there to the last, whole days pass.
    first, last = bills[0], bills[-1]
    days_cpu_s = last["began_cpu_s"] + last["cpu_s"] - first["began_cpu_s"] - first["cpu_s"]
    return {
        **{f"{name}_cpu_s": round(each, 1) for name, each in spent.items()},
        "longest_slot_cpu_s": round(max(each["cpu_s"] for each in slots), 2),
        "longest_slot_s": round(max(each["wall_s"] for each in slots), 2),
        "ledger_bytes_per_home_at_start": steps[0]["ledger_bytes"] // homes,
        "cpu_s_per_home_and_day": round(days_cpu_s / (homes * days), 4),
        **{
            f"{name}_per_home_and_day": (last[name] - first[name]) // (homes * days)
            for name in ("ledger_bytes", "records_bytes", "views_bytes")
        },
        "last_day_table_bytes_per_home": {
            name: (size - bills[-2]["table_bytes"][name]) // homes
            for name, size in last["table_bytes"].items()
        },
    }


def main(
    sizes: Annotated[list[int], typer.Argument(min=2, help="Numbers of homes, such as 100 1000.")],
    days: Annotated[int, typer.Option(min=1, help="Number of days to trade.")] = 1,
    slot_minutes: Annotated[int, typer.Option(help="Length of a slot: 15, 30 or 60.")] = 15,
    against: Annotated[
        Path | None, typer.Option(exists=True, file_okay=False, help="Checkout of a release to compare with.")
    ] = None,
    keep: Annotated[
        Path | None,
        typer.Option(help="Folder in which to keep meter files, towns and the cost of each step."),
    ] = None,
) -> None:
    """Replay towns, and print what each has cost as a line of JSON."""
    if slot_minutes not in (15, 30, 60):
        raise typer.BadParameter("must be 15, 30 or 60", param_hint="--slot-minutes")
    for homes in sizes:
        for figure in run([homes], days=days, slot_minutes=slot_minutes, against=against, keep=keep):
            print(json.dumps(figure), flush=True)


if __name__ == "__main__":
    typer.run(main)
