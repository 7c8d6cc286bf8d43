"""The parts of a meter file: the file itself, the sheets of a workbook, or the members of a zip file."""

import io
import re
import zipfile
from collections.abc import Iterator, Sequence
from datetime import date, datetime, time, timedelta
from functools import partial
from itertools import chain, islice
from pathlib import Path, PurePosixPath
from typing import IO, NamedTuple

from market.data.meter_table.part_names import paired
from market.data.tables import table
from market.data.tables.numbers import EITHER
from market.data.tables.table import Block, DataError, NoReadings, Opener, open_text, read_blocks, too_long

ZIP, OLD_WORKBOOK = b"PK\x03\x04", b"\xd0\xcf\x11\xe0"
WORKBOOK_HAS = {"xl/workbook.xml", "xl/workbook.bin", "content.xml"}
MAX_MEMBERS = 10_000
MAX_SHEET_CELLS = 20_000_000
"""Rows times columns of a sheet, which is in memory as a whole."""


class FilePart(NamedTuple):
    """One text or sheet.

    Attributes
    ----------
    name : within the file; empty if the file is this part
    home : the home of values that name none
    sheet : the name of its sheet, if it is one
    beside_use : whether another part has the same name, but for a word for use
    content : its rows, its XML, or why it has neither
    source : opens its bytes, for formats that are neither; None for a sheet
    """

    name: str
    home: str
    content: Iterator[Block] | str | NoReadings
    sheet: str = ""
    beside_use: bool = False
    source: Opener | None = None


def parts_of(file: Path) -> Iterator[FilePart]:
    """Yield the parts of a file; each can be read until the next is asked for. Call it within `reading`."""
    return _parts(file, table.opener(file), "", file.name.split(".")[0])


def _parts(file: Path, content: Opener, name: str, home: str) -> Iterator[FilePart]:
    with content() as stream:
        start = stream.read(4)
    if start == OLD_WORKBOOK:
        yield from _sheets(file, content, name, home)
    elif start == ZIP:
        with content() as stream, zipfile.ZipFile(stream) as archive:
            if sum(member.file_size for member in archive.infolist()) > table.MAX_BYTES:
                raise too_long(file, table.MAX_BYTES)
            if not WORKBOOK_HAS.isdisjoint(archive.namelist()):
                _require_small_sheets(file, archive)
                yield from _sheets(file, content, name, home)
            elif name:
                raise DataError(
                    file=file, part=name, problem="is a zip file in a zip file", remedy="unpack it"
                )
            else:
                yield from _members(file, archive)
    else:
        part = partial(FilePart, name, home, source=content)
        try:
            text = open_text(file, content)
        except NoReadings as reason:
            yield part(NoReadings(file=file, part=name, problem=reason.problem, remedy=reason.remedy))
            return
        with text:
            head = list(islice(text, 5))
            start_text = "".join(head)
            if re.match(r"\s*<(!doctype )?html", start_text, re.IGNORECASE):
                remedy = "download the readings as CSV or as a workbook"
                yield part(NoReadings(file=file, part=name, problem="is a web page", remedy=remedy))
            elif start_text.lstrip().startswith("<"):
                yield part(start_text + text.read())
            else:
                yield part(read_blocks(file, chain(head, text)))


def _members(file: Path, archive: zipfile.ZipFile) -> Iterator[FilePart]:
    """Yield the parts of each member; nothing is unpacked to the disk."""
    members = sorted(
        (each for each in archive.infolist() if not each.is_dir()), key=lambda each: each.filename
    )
    if len(members) > MAX_MEMBERS:
        raise DataError(file=file, problem=f"holds more than {MAX_MEMBERS:,} files", remedy="split it")
    pairs = paired([member.filename for member in members])
    for member in members:
        path = PurePosixPath(member.filename.replace("\\", "/"))
        if not path.name.startswith(".") and "__MACOSX" not in path.parts:
            content = partial(_open, file, archive, member)
            for part in _parts(file, content, str(path), path.name.split(".")[0]):
                yield part._replace(beside_use=part.beside_use or member.filename in pairs)


def _open(file: Path, archive: zipfile.ZipFile, member: zipfile.ZipInfo) -> IO[bytes]:
    try:
        return archive.open(member)
    except RuntimeError:  # also an unknown method of compression
        problem, remedy = "needs a password or another program", "unpack it, and give its files"
        raise DataError(file=file, part=member.filename, problem=problem, remedy=remedy) from None


def _require_small_sheets(file: Path, archive: zipfile.ZipFile) -> None:
    """Refuse a sheet that says it is too large, before it is loaded."""
    for member in archive.infolist():
        if member.filename.startswith("xl/worksheets/"):
            with _open(file, archive, member) as stream:
                corner = re.search(rb'dimension ref="\w+:([A-Z]{1,3})(\d{1,9})"', stream.read(4_096))
            columns = sum((sign - 64) * 26**at for at, sign in enumerate(corner[1][::-1])) if corner else 0
            if corner and columns * int(corner[2]) > MAX_SHEET_CELLS:
                problem = f"has a sheet of more than {MAX_SHEET_CELLS:,} cells"
                raise DataError(file=file, problem=problem, remedy="save that sheet as CSV")


def _sheets(file: Path, content: Opener, name: str, home: str) -> Iterator[FilePart]:
    from python_calamine import CalamineError, CalamineWorkbook

    try:
        with content() as stream:
            workbook = CalamineWorkbook.from_filelike(io.BytesIO(stream.read()))
        pairs = paired(workbook.sheet_names)
        for sheet in workbook.sheet_names:
            cells = workbook.get_sheet_by_name(sheet)
            rows = cells.iter_rows() if cells.height else iter(())
            yield FilePart(
                f"{name}/{sheet}" if name else sheet, home, _blocks(rows, cells.width), sheet, sheet in pairs
            )
    except CalamineError as failure:
        remedy = "save it as xlsx without a password, or as CSV"
        problem = f"is a workbook that cannot be read: {failure}"
        raise DataError(file=file, part=name, problem=problem, remedy=remedy) from failure


def _blocks(rows: Iterator[Sequence[object]], width: int) -> Iterator[Block]:
    first, size = 1, max(table.LOOK_AT_LINES, table.BLOCK_CELLS // max(width, 1))
    while block := [list(map(_text, cells)) for cells in islice(rows, size)]:
        yield Block(range(first, first + len(block)), block)
        first += len(block)


def _text(cell: object) -> str:
    """Return a cell as a text file would have it."""
    if isinstance(cell, float):
        text = str(int(cell)) if cell.is_integer() else f"{cell:.15g}"
        return f"{text}e0" if EITHER.fullmatch(text) else text  # 1.234 is no thousand here
    if isinstance(cell, time):
        cell = datetime.combine(date.min, cell) - datetime.min  # noqa: DTZ901 - a length of time
    if isinstance(cell, timedelta):
        minutes, seconds = divmod(round(cell.total_seconds()), 60)
        return f"{minutes // 60:02d}:{minutes % 60:02d}:{seconds:02d}"
    if isinstance(cell, datetime) and cell.year < date.max.year:
        return f"{cell + timedelta(seconds=0.5):%Y-%m-%d %H:%M:%S}"  # fractions of days are not exact
    return str(cell)
