"""The table of the CPU time that each file's long tests take.

`python -m tools.cpu_times LOG...` merges the times that CI has printed into the table.
"""

import argparse
import re
from collections import defaultdict
from collections.abc import Mapping
from pathlib import Path, PurePosixPath

from tools.lanes import ROOT

TABLE = ROOT / "tests" / "cpu_times.txt"
HEADER = "# CPU seconds of each file's long tests; see CONTRIBUTING.md. Unmeasured files are missing."

_PRINTED_LINE = re.compile(r"CPU seconds in (\S+):((?: \w+=\d+\.\d)+)")


def load_times(table: Path = TABLE) -> dict[str, float]:
    """Return the CPU seconds by file."""
    lines = table.read_text("utf-8").splitlines()
    rows = [line.split() for line in lines if line and not line.startswith("#")]
    return {file: float(cpu_s) for cpu_s, file in rows}


def merge_times(measured_s: Mapping[str, float], table: Path = TABLE) -> None:
    """Store new times, keep those of other files, and drop the files that no longer exist."""
    times_s = {**load_times(table), **measured_s}
    rows = [f"{cpu_s:7.1f}  {file}" for file, cpu_s in sorted(times_s.items()) if (ROOT / file).is_file()]
    table.write_text("\n".join([HEADER, *rows, ""]), "utf-8")
    print(f"{table.name}: {len(measured_s)} files were measured, and {len(rows)} have a time now")


def format_times(times_s: Mapping[str, float]) -> str:
    """Return one line for each folder, such as `CPU seconds in tests/docs: pages=1.5 site=20.0`."""
    by_folder = defaultdict(list)
    for file, cpu_s in sorted(times_s.items()):
        path = PurePosixPath(file)
        by_folder[path.parent].append(f"{path.stem.removeprefix('test_')}={cpu_s:.1f}")
    return "\n".join(f"CPU seconds in {folder}: {' '.join(entries)}" for folder, entries in by_folder.items())


def parse_times(log: str) -> dict[str, float]:
    """Return the times from the lines of `format_times` in a log."""
    times_s = {}
    for folder, entries in _PRINTED_LINE.findall(log):
        for entry in entries.split():
            name, cpu_s = entry.split("=")
            times_s[f"{folder}/test_{name}.py"] = float(cpu_s)
    return times_s


def main() -> None:
    """Merge the logs that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("logs", nargs="+", type=Path, metavar="LOG", help="the output of a CI run")
    try:
        logs = [file.read_text("utf-8", errors="replace") for file in parser.parse_args().logs]
    except OSError as error:
        parser.error(str(error))
    measured_s = parse_times("\n".join(logs))
    if not measured_s:
        parser.error("the logs have no line with `CPU seconds in FOLDER:`")
    merge_times(measured_s)


if __name__ == "__main__":
    main()
