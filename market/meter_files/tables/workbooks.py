"""The sheets of a workbook (xlsx, xlsb, xls, ods) as rows of text."""

import io
import pickle
import subprocess
import sys
from collections.abc import Iterable, Iterator
from datetime import date, datetime, time, timedelta
from itertools import groupby
from operator import itemgetter
from pathlib import Path
from typing import IO, Any, NamedTuple

from market.meter_files.tables import table, workbook_process
from market.meter_files.tables.numbers import EITHER
from market.meter_files.tables.table import Block, DataError
from wattloom.messages import Message, figure

MEGABYTE = 1 << 20
LEAST_MEMORY_BYTES, MAX_MEMORY_BYTES = 512 * MEGABYTE, 4_096 * MEGABYTE
MEMORY_PER_BYTE = 100
"""Memory allowed for each byte of a workbook, in addition to `LEAST_MEMORY_BYTES`."""
LEAST_CPU_S, CPU_S_PER_MEGABYTE = 60, 20


class TypedCell(str):
    """A number, date or time cell; as a string, it is the cell's unformatted value.

    Attributes
    ----------
    shown : a number as the sheet shows it, such as with leading zeros; None if that is unknown
    """

    __slots__ = ("shown", "value")
    value: object
    shown: str | None


class Sheet(NamedTuple):
    """A sheet's name, the names of all sheets, and its rows."""

    name: str
    names: list[str]
    blocks: Iterator[Block]


def sheets_of(file: Path, part: str, data: bytes, *, most_cells: int, as_shown: bool) -> Iterator[Sheet]:
    """Yield a workbook's sheets, each valid until the next is requested. May raise `DataError`.

    With `as_shown`, a cell that holds no text is a `TypedCell`.
    """
    memory_bytes = min(LEAST_MEMORY_BYTES + MEMORY_PER_BYTE * len(data), MAX_MEMORY_BYTES)
    cpu_s = LEAST_CPU_S + CPU_S_PER_MEGABYTE * len(data) // MEGABYTE
    limits = (memory_bytes, cpu_s, min(table.MAX_BYTES, memory_bytes // 8), most_cells, int(as_shown))
    command = [sys.executable, "-P", workbook_process.__file__, *map(str, limits)]
    # Use a pipe. With a temporary file, a full disk would be reported as a damaged workbook.
    ended = subprocess.run(command, input=data, capture_output=True, check=False)  # noqa: S603
    if ended.returncode:
        remedy = Message("delete stray cells far from the table, or save the sheet as CSV")
        problem = Message("is a workbook that is damaged, or needs too much memory or time for its size")
        if ended.returncode == workbook_process.TOO_MANY_CELLS:
            problem = Message("has a sheet of more than %(count)s cells", count=figure(most_cells, ","))
        elif ended.returncode == workbook_process.REFUSED:
            problem = Message("is a workbook that cannot be read")
            remedy = Message("save it as xlsx without a password, or as CSV")
        raise DataError(file=file, part=part, problem=problem, remedy=remedy)
    records = _records(io.BytesIO(ended.stdout))
    names = next(records)
    for name, blocks in groupby(records, itemgetter(0)):
        yield Sheet(name, names, _blocks(file, map(itemgetter(1), blocks)))


def _records(output: IO[bytes]) -> Iterator[Any]:
    while True:
        try:
            yield pickle.load(output)  # noqa: S301 - written by our own process
        except EOFError:
            return


def _blocks(file: Path, blocks: Iterable[list[list[object]]]) -> Iterator[Block]:
    first = 1
    for rows in filter(None, blocks):
        table.require_few_columns(file, first, max(map(len, rows)))
        yield Block(range(first, first + len(rows)), [list(map(_text, cells)) for cells in rows])
        first += len(rows)


def _text(cell: object) -> str:
    """Convert a workbook cell to the text that a CSV file would contain."""
    if isinstance(cell, float):
        text = str(int(cell)) if cell.is_integer() else f"{cell:.15g}"
        return f"{text}e0" if EITHER.fullmatch(text) else text  # so that 1.234 is not read as 1234
    if isinstance(cell, tuple):
        typed = TypedCell(_text(cell[0]))
        typed.value, typed.shown = cell
        return typed
    if isinstance(cell, time):
        cell = datetime.combine(date.min, cell) - datetime.min  # noqa: DTZ901 - a length of time
    if isinstance(cell, timedelta):
        minutes, seconds = divmod(round(cell.total_seconds()), 60)
        return f"{minutes // 60:02d}:{minutes % 60:02d}:{seconds:02d}"
    if isinstance(cell, datetime) and cell.year < date.max.year:
        return f"{cell + timedelta(seconds=0.5):%Y-%m-%d %H:%M:%S}"  # fractions of days are not exact
    return str(cell)
