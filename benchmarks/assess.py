"""CPU time, memory and report size of `wattloom market assess`, for generated monthly files, on Linux.

Usage: python -m benchmarks.assess HOMES DAYS [JOBS [AREAS [BATTERY_KWH]]]

With AREAS, the same homes are assessed a second time, in so many areas; 0 leaves that out.
"""

import json
import resource
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pyarrow as pa
from pyarrow import csv

from tests.market.assessment.monthly_files import ZONE, write_customers, write_town


def parsing_cpu_s(files: list[Path]) -> float:
    """Return the CPU time in which pyarrow parses the files, without any check."""
    texts = dict.fromkeys(("meter", "start"), pa.dictionary(pa.int32(), pa.string()))
    began_s = time.process_time()
    for file in files:
        options = csv.ReadOptions(use_threads=False, block_size=1 << 23)
        for batch in csv.open_csv(file, options, convert_options=csv.ConvertOptions(column_types=texts)):
            for name in texts:
                batch[name].dictionary.to_pylist()
    return time.process_time() - began_s


def command_cpu_s(command: list[str]) -> float:
    """Run a command, and return the CPU time of all its processes."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run(command, check=True, stdout=sys.stderr)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def peak_mb() -> int:
    """Return the memory of the largest process that has ended so far."""
    return resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss // 1_000


def run(homes: int, days: int, jobs: int = 1, areas: int = 0, battery_kwh: int = 0) -> dict[str, float]:
    """Assess a town. The CPU time is that of all processes, and the memory that of the largest."""
    with tempfile.TemporaryDirectory() as scratch:
        meters = Path(scratch, "meters")
        report = Path(scratch, "report")
        meters.mkdir()
        write_town(meters, homes, days)
        wattloom = Path(sys.executable).with_name("wattloom")
        options = ["--to", str(report), "--jobs", str(jobs), "--time-zone", ZONE.key]
        options += ["--battery-kwh", str(battery_kwh)]
        command = [str(wattloom), "market", "assess", str(meters), *options]
        cpu_s = command_cpu_s(command)
        result = json.loads((report / "assessment.json").read_bytes())
        if (result["homes"], result["days"], result["readings_used_percent"]) != (homes, days - 8, 100):
            raise RuntimeError("homes or days were left out")
        files = sorted(meters.iterdir())
        floor_s = parsing_cpu_s(files)
        found = {
            "homes": homes,
            "days": days,
            "files_mb": sum(file.stat().st_size for file in files) // 10**6,
            "cpu_s": round(cpu_s, 1),
            "parsing_cpu_s": round(floor_s, 1),
            "times_parsing": round(cpu_s / floor_s, 1),
            "peak_mb": peak_mb(),
        } | {f"{file.suffix[1:]}_kb": file.stat().st_size // 1_000 for file in sorted(report.iterdir())}
        found |= {f"saving of {name}": case["total"]["saving"] for name, case in result["cases"].items()}
        if areas:
            customers = Path(scratch, "customers.csv")
            write_customers(customers, homes, areas)
            areas_s = command_cpu_s([*command, "--customers", str(customers), "--areas", "transformer"])
            if len(json.loads((report / "assessment.json").read_bytes())["areas"]) != areas:
                raise RuntimeError("areas were left out")
            found |= {
                "areas_cpu_s": round(areas_s, 1),
                "times_one_pool": round(areas_s / cpu_s, 2),
                "areas_peak_mb": peak_mb(),
            }
        return found


if __name__ == "__main__":
    sys.stdout.write(json.dumps(run(*map(int, sys.argv[1:]))) + "\n")
