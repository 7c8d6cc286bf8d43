"""CPU time of `wattloom demo` for communities of several sizes, on Linux.

Usage: python -m benchmarks.demo_sizes HOMES...

It fails if a check of the demo fails, or if the homes miss more than 0.1 % of the possible gain.
"""

import json
import sys
import tempfile
from pathlib import Path

from benchmarks.assess import command_cpu_s


def run(homes: int) -> dict[str, float]:
    """Run the demo as a process, and return its figures."""
    with tempfile.TemporaryDirectory() as scratch:
        figures = Path(scratch, "figures.json")
        options = ["--homes", str(homes), "--report", f"{scratch}/report.html", "--figures", str(figures)]
        cpu_s = command_cpu_s([sys.executable, "-m", "wattloom", "demo", *options])
        day = json.loads(figures.read_bytes())
    missed_percent = 100 * (1 - day["gain"] / day["possible_gain"])
    if missed_percent > 0.1:
        raise RuntimeError(f"{homes} homes have missed {missed_percent:.3f} % of the gain")
    return {
        "homes": homes,
        "iterations": day["iterations"],
        "missed_percent": round(missed_percent, 3),
        "cpu_s": round(cpu_s, 1),
        "cpu_s_per_home": round(cpu_s / homes, 2),
    }


if __name__ == "__main__":
    for size in sys.argv[1:]:
        print(json.dumps(run(int(size))), flush=True)
