"""The parts of a file: the file itself, the sheets of a workbook, or the members of a zip file."""

import re
import sys
import zipfile
from collections.abc import Iterator
from functools import partial
from itertools import chain, islice
from pathlib import Path, PurePosixPath
from typing import IO, NamedTuple

from market.meter_files.meter_table.part_names import paired
from market.meter_files.tables import table
from market.meter_files.tables.code_pages import code_page_of
from market.meter_files.tables.large_tables import PARQUET, read_large_blocks, read_parquet
from market.meter_files.tables.table import (
    Block,
    DataError,
    NoReadings,
    Opener,
    open_text,
    read_blocks,
    reading,
    too_long,
)
from market.meter_files.tables.wide_sheets import Streaming, streamed_book
from market.meter_files.tables.workbooks import sheets_of
from wattloom.messages import Message, figure
from wattloom.text import read_characters

ZIP, OLD_WORKBOOK = b"PK\x03\x04", b"\xd0\xcf\x11\xe0"
WORKBOOK_HAS = {"xl/workbook.xml", "xl/workbook.bin", "content.xml"}
JSON = re.compile(r'\s*(\{\s*["}]|\[\s*[\[{\]])')
MAX_NAMES_BYTES = 64 << 20
"""The part of a table with names that shows its encoding; the longest list of homes is shorter."""
MAX_MEMBERS = 10_000
MAX_SHEET_CELLS = 20_000_000
"""Rows times columns of a sheet, which is in memory as a whole."""


class FilePart(NamedTuple):
    """One readable part of a file: a text file, a member of a zip file, or a sheet.

    Attributes
    ----------
    name : within the file; empty if the file is this part
    home : the home of values that name none
    sheet : the name of its sheet, if it is one
    beside_use : whether another part has the same name, but for a word for use
    content : its rows, its XML or JSON, or why it has neither
    source : opens its bytes, for formats that are neither; None for a sheet
    created_s : when a streamed workbook says that it was made; else 0
    file, folder : if it is a file of a folder, or a sheet of that file, the file and the folder's name
    """

    name: str
    home: str
    content: Iterator[Block] | str | NoReadings
    sheet: str = ""
    beside_use: bool = False
    source: Opener | None = None
    created_s: int = 0
    file: Path | None = None
    folder: str = ""


class Member(NamedTuple):
    """A file of a folder, which is read as the same member of a zip file would be.

    Attributes
    ----------
    path, beside_use : its path below the folder; as in `FilePart`
    folder : the folder's name, which names the home of values if nothing else does
    """

    path: str
    beside_use: bool
    folder: str


class Intake(NamedTuple):
    """Options that say which content a reader accepts, and in what form.

    Attributes
    ----------
    most_bytes : after unpacking; default `MAX_BYTES`
    json : whether JSON is given as one text, like XML
    as_shown : whether the cells of sheets that hold no text are `TypedCell`s
    streaming : sheets that may be of any size; a workbook that has one is read for these alone
    large : whether Parquet files are read, and text files that are not XML may be of any length
    is_glance : whether only the first rows will be read
    code_page : for a table with names, the encoding that a person has chosen, or else an empty text
    """

    most_bytes: int | None = None
    json: bool = False
    as_shown: bool = False
    streaming: Streaming | None = None
    large: bool = False
    is_glance: bool = False
    code_page: str | None = None


def parts_of(file: Path, intake: Intake | None = None, content: Opener | None = None) -> Iterator[FilePart]:
    """Yield a file's parts, each valid until the next is requested. Call this inside `reading`."""
    return _parts(
        file, content or table.opener(file), "", file.name.split(".")[0], intake or Intake(), is_in_zip=False
    )


def member_parts(file: Path, member: Member, intake: Intake, content: Opener) -> Iterator[FilePart]:
    """Yield the parts of a folder's file under their paths in the folder. A zip file has paths of its own."""
    home = file.name.split(".")[0]
    with reading(file):
        for part in _parts(file, content, member.path, home, intake, is_in_zip=False):
            is_own = part.name.removesuffix(part.sheet).rstrip("/") == member.path
            rows = part.content if isinstance(part.content, str | NoReadings) else _read(file, part.content)
            beside_use = part.beside_use or member.beside_use
            yield part._replace(content=rows, beside_use=beside_use, file=file, folder=member.folder * is_own)


def _read(file: Path, blocks: Iterator[Block]) -> Iterator[Block]:
    """Yield a file's blocks, so that an error names this file and not the first one of its table."""
    with reading(file):
        yield from blocks


def is_left_by_program(name: str) -> bool:
    """Tell whether a file or folder is hidden, or holds the bookkeeping of macOS, Office or Spark."""
    return name.startswith((".", "~$", "__MACOSX")) or name in ("_SUCCESS", "_metadata", "_common_metadata")


def _parts(
    file: Path, content: Opener, name: str, home: str, intake: Intake, *, is_in_zip: bool
) -> Iterator[FilePart]:
    most_bytes = intake.most_bytes or table.MAX_BYTES
    with content() as stream:
        start = stream.read(4)
    if start == OLD_WORKBOOK:
        yield from _sheets(file, content, name, home, as_shown=intake.as_shown)
    elif start == ZIP:
        with content() as stream, zipfile.ZipFile(stream) as archive:
            if intake.streaming and (book := streamed_book(archive, intake.streaming)):
                for sheet, blocks in book.sheets.items():
                    path = f"{name}/{sheet}" if name else sheet
                    problem = Message("stands beside the sheet with the readings")
                    remedy = Message("give it as a file of its own")
                    content_of = blocks or NoReadings(file=file, part=path, problem=problem, remedy=remedy)
                    yield FilePart(path, home, content_of, sheet, created_s=book.created_s)
                return
            is_workbook = not WORKBOOK_HAS.isdisjoint(archive.namelist())
            is_limited = is_workbook or not intake.large
            if is_limited and sum(member.file_size for member in archive.infolist()) > most_bytes:
                raise too_long(file, most_bytes)
            if is_workbook:
                for member in archive.infolist():
                    _verify_checksum(partial(_open, file, archive, member))
                yield from _sheets(file, content, name, home, as_shown=intake.as_shown)
            elif is_in_zip:
                problem = Message("is a zip file in a zip file")
                raise DataError(file=file, part=name, problem=problem, remedy=Message("unpack it"))
            else:
                yield from _members(file, archive, intake)
    elif start == PARQUET and intake.large:
        if is_in_zip:
            _verify_checksum(content)
        yield FilePart(name, home, read_parquet(file, content, is_glance=intake.is_glance))
    else:
        yield from _text(file, content, name, home, intake)


def _verify_checksum(member: Opener) -> None:
    """Read a zip file's member to its end, where `zipfile` compares its CRC. Other readers stop early."""
    with member() as stream:
        while stream.read(table.READ_BYTES):
            pass


def _text(file: Path, content: Opener, name: str, home: str, intake: Intake) -> Iterator[FilePart]:
    most_bytes = intake.most_bytes or table.MAX_BYTES
    part = partial(FilePart, name, home, source=content)
    encoding = ""
    if intake.code_page is not None:
        with content() as stream:
            encoding = code_page_of(file, read_characters(stream, MAX_NAMES_BYTES), intake.code_page)
    try:
        text = open_text(
            file, content, most_bytes=sys.maxsize if intake.large else most_bytes, encoding=encoding
        )
    except NoReadings as reason:
        yield part(NoReadings(file=file, part=name, problem=reason.problem, remedy=reason.remedy))
        return
    with text:
        head = list(islice(iter(partial(text.readline, most_bytes + 1), ""), 5))
        start_text = "".join(head)
        if re.match(r"\s*<(!doctype )?html", start_text, re.IGNORECASE):
            remedy = Message("download the readings as CSV or as a workbook")
            yield part(NoReadings(file=file, part=name, problem=Message("is a web page"), remedy=remedy))
        elif start_text.lstrip().startswith("<") or (intake.json and JSON.match(start_text)):
            whole = start_text + "".join(
                islice(iter(partial(text.read, 1 << 20), ""), (most_bytes >> 20) + 1)
            )
            if len(whole) > most_bytes:
                raise too_long(file, most_bytes)
            yield part(whole)
        else:
            yield part(
                read_large_blocks(file, head, text) if intake.large else read_blocks(file, chain(head, text))
            )


def _members(file: Path, archive: zipfile.ZipFile, intake: Intake) -> Iterator[FilePart]:
    """Yield the parts of each member; nothing is unpacked to the disk."""
    members = sorted(
        (each for each in archive.infolist() if not each.is_dir()), key=lambda each: each.filename
    )
    if len(members) > MAX_MEMBERS:
        problem = Message("holds more than %(count)s files", count=figure(MAX_MEMBERS, ","))
        raise DataError(file=file, problem=problem, remedy=Message("split it"))
    pairs = paired([member.filename for member in members])
    for member in members:
        path = PurePosixPath(member.filename.replace("\\", "/"))
        if not is_left_by_program(path.name) and "__MACOSX" not in path.parts:
            content = partial(_open, file, archive, member)
            for part in _parts(file, content, str(path), path.name.split(".")[0], intake, is_in_zip=True):
                yield part._replace(beside_use=part.beside_use or member.filename in pairs)


def _open(file: Path, archive: zipfile.ZipFile, member: zipfile.ZipInfo) -> IO[bytes]:
    try:
        return archive.open(member)
    except RuntimeError:  # also an unknown method of compression
        problem = Message("needs a password or another program")
        remedy = Message("unpack it, and give its files")
        raise DataError(file=file, part=member.filename, problem=problem, remedy=remedy) from None


def _sheets(file: Path, content: Opener, name: str, home: str, *, as_shown: bool) -> Iterator[FilePart]:
    with content() as stream:
        data = stream.read(table.MAX_BYTES + 1)
    if len(data) > table.MAX_BYTES:
        raise too_long(file, table.MAX_BYTES)
    pairs = None
    for sheet in sheets_of(file, name, data, most_cells=MAX_SHEET_CELLS, as_shown=as_shown):
        pairs = paired(sheet.names) if pairs is None else pairs
        path = f"{name}/{sheet.name}" if name else sheet.name
        yield FilePart(path, home, sheet.blocks, sheet.name, sheet.name in pairs)
