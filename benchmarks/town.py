"""What a town costs: a replay of `benchmarks.mixed_town` in quarter hours, on a solo ledger.

    python -m benchmarks.town 100 1000 10000
    python -m benchmarks.town 300 --against ../earlier-release

A replay of one day runs for 47 hours: from the morning before the day until its bills. So it has two sessions
and 188 slots, and its CPU per home counts all of that, with start and registration. The figures for a day
count from the first morning's end to the last one's. CPU time and memory include child processes, but not the
workers of a cluster; `service_cpu_s` is the service's process alone.

The ledger's file first fills pages that are free, so its growth can hide that of the tables, which is given
for the last day. A day is paid three days after its end: with `--days 4` the last day has every duty.

    python -m benchmarks.town 60 --days 4 --slot-minutes 30
"""

import json
import tempfile
import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Any, Final

import typer

from benchmarks import mixed_town
from benchmarks.outcome import require_no_failed_timers
from benchmarks.processes import HERE, call, calling, end_of, usage_of
from market.agents.forecast.forecasts import LOAD_DAYS
from market.storage.settings import MarketKind
from network.solo.folder import LedgerFolder

WARM_UP: Final = "market.homes.community_solver.compile_solvers"
"""A machine compiles the solvers once, which is not the town's cost."""


def run(
    sizes: Sequence[int] = (100, 1_000),
    *,
    days: int = 1,
    slot_minutes: int = 15,
    against: Path | None = None,
    settings: Path | None = None,
    keep: Path | None = None,
    kind: MarketKind = "sharing",
) -> list[dict[str, Any]]:
    """Measure; return one figure for each size and release."""
    releases = {"this": HERE.parent} | ({} if against is None else {"against": against.resolve()})
    more_settings = "" if settings is None else settings.read_text(encoding="utf-8")
    figures = []
    with tempfile.TemporaryDirectory(prefix="wattloom-bench-") as scratch:
        folder = (keep or Path(scratch)).resolve()
        for homes in sizes:
            data = folder / f"data-{homes}"
            _write_data(data, homes, days=LOAD_DAYS + 2 + days, slot_minutes=slot_minutes)
            for name, source in releases.items():
                town = folder / f"{name}-{homes}"
                appended = more_settings if name == "this" else ""  # an earlier release may refuse them
                measured = _replay(source, data, town, appended, homes=homes, days=days, kind=kind)
                figures.append({"release": name, "homes": homes} | measured)
    return figures


def _write_data(folder: Path, homes: int, *, days: int, slot_minutes: int) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    mixed_town.write_homes(folder / "homes.csv", homes, days=days, slot_minutes=slot_minutes)
    mixed_town.write_weather(folder / "weather.csv", days=days, slot_minutes=slot_minutes)
    mixed_town.write_tariff(folder, days=days + 2)


def _replay(
    source: Path, data: Path, town: Path, more_settings: str, *, homes: int, days: int, kind: MarketKind
) -> dict[str, Any]:
    """Replay a town with the release in a folder, and return what it has cost."""
    if town.exists():
        raise typer.BadParameter(f"{town} exists; name another folder with --keep")
    log = Path(f"{town}.log")
    call(source, WARM_UP, log=log)
    peak_mb = 0
    arguments = str(town), str(data), homes, days, more_settings, kind
    with calling(source, "benchmarks.town_probe.replay", *arguments, log=log) as child:
        while child.poll() is None:
            peak_mb = max(peak_mb, usage_of(child.pid).memory_mb)
            time.sleep(0.5)
    if child.returncode:
        return {"peak_mb": peak_mb, "failed": end_of(log) or child.returncode}
    require_no_failed_timers(LedgerFolder(town / "ledger"))
    probed = json.loads(Path(f"{town}.steps.json").read_bytes())
    steps = probed["steps"]
    return {
        "cpu_s": round(probed["cpu_s"], 1),
        "service_cpu_s": round(probed["service_cpu_s"], 1),
        "cpu_s_per_home": round(probed["cpu_s"] / homes, 4),
        "peak_mb": max(peak_mb, steps[-1]["peak_kib"] * 1024 // 10**6),  # samples may miss a short peak
        **_of_steps(steps, probed["cpu_s"], probed["service_cpu_s"], homes=homes, days=days),
        **probed["results"],
    }


def _of_steps(
    steps: list[dict[str, Any]], cpu_s: float, service_cpu_s: float, *, homes: int, days: int
) -> dict[str, Any]:
    spent = Counter[str]({"start": steps[0]["began_cpu_s"]})
    for step in steps:
        spent[step["name"]] += step["cpu_s"]
    spent["between"] = cpu_s - spent.total()  # type: ignore[assignment]  # a counter adds floats as well
    slots, bills = ([each for each in steps if each["name"] == name] for name in ("slot", "bill"))
    # The first bills are those of the day before the first; from there to the last, whole days pass.
    first, last = bills[0], bills[-1]
    days_cpu_s = cpu_s - first["began_cpu_s"] - first["cpu_s"]
    days_service_cpu_s = service_cpu_s - first["ended_service_cpu_s"]
    return {
        **{f"{name}_cpu_s": round(each, 1) for name, each in spent.items()},
        "longest_slot_cpu_s": round(max(each["cpu_s"] for each in slots), 2),
        "longest_slot_s": round(max(each["wall_s"] for each in slots), 2),
        "ledger_bytes_per_home_at_start": steps[0]["ledger_bytes"] // homes,
        "cpu_s_per_home_and_day": round(days_cpu_s / (homes * days), 4),
        "service_cpu_s_per_home_and_day": round(days_service_cpu_s / (homes * days), 4),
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
    *,
    days: Annotated[int, typer.Option(min=1, help="Number of days to trade.")] = 1,
    slot_minutes: Annotated[int, typer.Option(help="Length of a slot: 15, 30 or 60.")] = 15,
    against: Annotated[
        Path | None, typer.Option(exists=True, file_okay=False, help="Checkout of a release to compare with.")
    ] = None,
    settings: Annotated[
        Path | None,
        typer.Option(exists=True, dir_okay=False, help="TOML file to append to this release's market.toml."),
    ] = None,
    keep: Annotated[
        Path | None,
        typer.Option(help="Folder in which to keep meter files, towns and the cost of each step."),
    ] = None,
    kind: Annotated[MarketKind, typer.Option(help="Kind of market; orders are sent in batches.")] = "sharing",
) -> None:
    """Replay towns, and print what each has cost as a line of JSON."""
    if slot_minutes not in (15, 30, 60):
        raise typer.BadParameter("must be 15, 30 or 60", param_hint="--slot-minutes")
    for homes in sizes:
        figures = run(
            [homes],
            days=days,
            slot_minutes=slot_minutes,
            against=against,
            settings=settings,
            keep=keep,
            kind=kind,
        )
        for figure in figures:
            print(json.dumps(figure), flush=True)


if __name__ == "__main__":
    typer.run(main)
