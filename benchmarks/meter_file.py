"""CPU time and memory of `wattloom readings check` for a month of quarter hours, on Linux."""

import random
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import pairwise, product
from pathlib import Path
from typing import Any

HOMES = (250, 1_000, 2_000)
FIRST = datetime.fromisoformat("2025-07-01T00:00+02:00")
CHECK = """
import atexit, pathlib, time
from wattloom.cli import main
atexit.register(lambda: print(pathlib.Path("/proc/self/status").read_text(), time.process_time()))
main()
"""
"""The command, which reports its own peak: that of `getrusage` includes the process that started it."""


def write_month(file: Path, homes: int) -> None:
    """Write 31 days of use and generation, home after home."""
    times = [(FIRST + timedelta(minutes=15 * at)).isoformat(timespec="minutes") for at in range(31 * 96)]
    numbers = [f"{wh / 1000:.3f}" for wh in range(900)]
    draw = random.Random(1).choice  # noqa: S311 - test data
    with file.open("w", encoding="utf-8") as out:
        out.write("slot_start,home_id,load_kwh,pv_kwh\n")
        for home in range(homes):
            out.write("".join(f"{time},h{home:03d},{draw(numbers)},{draw(numbers)}\n" for time in times))


def write_mscons(file: Path, homes: int, *, days_per_message: int = 31) -> None:
    """Write as many values as MSCONS, in one line, with a message for each meter, direction and period."""
    first = FIRST.astimezone(UTC)
    size = 96 * days_per_message
    edges = [f"{first + timedelta(minutes=15 * at):%Y%m%d%H%M}?+00:303'" for at in range(31 * 96 + 1)]
    times = [f"'DTM+163:{start}DTM+164:{end}" for start, end in pairwise(edges)]
    numbers = [f"{wh / 1000:.3f}" for wh in range(900)]
    draw = random.Random(1).choice  # noqa: S311 - test data
    messages = list(product(range(0, len(times), size), range(homes), (1, 2)))
    with file.open("w", encoding="latin-1") as out:
        out.write("UNA:+.? 'UNB+UNOC:3+9900000000003:500+9900000000010:500+250801:0600+R1++TL'")
        for number, (at, home, direction) in enumerate(messages, start=1):
            out.write(
                f"UNH+{number}+MSCONS:D:04B:UN:2.4c'BGM+7+D{number}+9'DTM+137:202508010600?+00:303'"
                "RFF+Z13:13025'NAD+MS+9900000000003::293'NAD+MR+9900000000010::293'UNS+D'NAD+DP'"
                f"LOC+172+DE{home:031d}'DTM+163:{edges[at]}DTM+164:{edges[at + size]}"
                f"LIN+1'PIA+5+1-1?:{direction}.29.0:SRW'"
            )
            out.write("".join(f"QTY+220:{draw(numbers)}{time}" for time in times[at : at + size]))
            out.write(f"UNT+{14 + 3 * size}+{number}'")
        out.write(f"UNZ+{len(messages)}+R1'")


def run() -> list[dict[str, Any]]:
    """Return the figures of the whole process for each format and number of homes."""
    rows = []
    cases: list[tuple[str, int, Callable[[Path, int], None]]] = [("CSV", each, write_month) for each in HOMES]
    cases += [("MSCONS, monthly messages", 1_000, write_mscons)]
    cases += [("MSCONS, daily messages", 1_000, partial(write_mscons, days_per_message=1))]
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "homes.txt"
        for name, homes, write in cases:
            write(file, homes)
            command = [sys.executable, "-c", CHECK, "readings", "check", str(file)]
            said = subprocess.run(command, capture_output=True, text=True, check=True).stdout
            peak_kb = int(re.findall(r"VmHWM:\s*(\d+)", said)[0])
            figures = {
                "CPU_s": round(float(said.split()[-1]), 1),
                "peak_memory_MB": round(peak_kb * 1.024e-3),
            }
            rows.append(
                {"format": name, "homes": homes, "file_MB": round(file.stat().st_size / 1e6), **figures}
            )
    return rows
