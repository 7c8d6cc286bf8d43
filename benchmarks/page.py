"""Writes a benchmark's figures into the manual, with the command and the machine that measured them."""

import os
import platform
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

PERFORMANCE: Final = Path(__file__).resolve().parent.parent / "docs/reference/models/performance.md"

_PLACE: Final = re.compile(r"(<!-- benchmark: (\w+) -->\n).*?(<!-- end -->)", re.DOTALL)


def places(page: Path) -> list[str]:
    """Return the names of the benchmarks that have a table on a page."""
    return [place[2] for place in _PLACE.finditer(page.read_text("utf-8"))]


def machine() -> str:
    """Describe this machine: cores, processor, system and Python."""
    cpu_info = Path("/proc/cpuinfo")
    model = re.search(r"model name\s*: (.+)", cpu_info.read_text() if cpu_info.exists() else "")
    processor = model[1] if model else platform.machine()
    return f"{os.cpu_count()} cores ({processor}), {platform.system()}, Python {platform.python_version()}"


def markdown(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Return a table."""
    lines = [[column.replace("_", " ") for column in columns], ["---"] * len(columns), *rows]
    return "".join(f"| {' | '.join(cells)} |\n" for cells in lines)


def write_table(
    page: Path, name: str, columns: Sequence[str], rows: Sequence[Sequence[str]], *, command: str
) -> None:
    """Replace the table of one benchmark, and the sentence below it that says how it was measured."""
    write_block(page, name, f"{markdown(columns, rows)}\nMeasured with `{command}` on {machine()}.\n")


def write_block(page: Path, name: str, text: str) -> None:
    """Replace what stands in the place of one benchmark."""

    def replaced(place: re.Match[str]) -> str:
        return f"{place[1]}\n{text}\n{place[3]}" if place[2] == name else place[0]

    page.write_text(_PLACE.sub(replaced, page.read_text("utf-8")), encoding="utf-8")
