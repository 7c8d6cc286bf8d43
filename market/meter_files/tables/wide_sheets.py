"""Read a sheet of an xlsx file row by row, where it is too large to be in memory as a whole.

A quarter's report on 500 metering points has 43 million cells. calamine holds them all, and openpyxl takes
minutes. Here each row is split into its texts and its markup, which mostly is that of the row before.
Formats are not read, so a date is its number. Source: ECMA-376, part 1, sections 18.3 and 18.4.
"""

import html
import io
import posixpath
import re
import zipfile
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from functools import lru_cache
from itertools import chain, islice
from typing import Final, NamedTuple

import numpy as np
import numpy.typing as npt

from market.meter_files.tables.table import BLOCK_CELLS, HEADER_WITHIN_LINES, READ_BYTES, Block
from wattloom.messages import Message, figure

MAX_SHEET_BYTES, MAX_OTHER_BYTES, MAX_ROW_BYTES = 8 << 30, 32 << 20, 8 << 20
"""Size limits after unpacking: for a sheet, for the shared strings and sheet lists, and for a row."""
MAX_COLUMNS, MAX_SHEETS = 16_384, 50
TEXT: Final = re.compile(r"<[vt](?: [^<>]*[^<>/])?>([^<]*)")
ATTRIBUTE: Final = re.compile(r"""\s(?:\w+:)?(\w+)\s*=\s*["']([^"'<]*)["']""")
MARK: Final = "\0"
"""Placeholder for a text inside markup. This character cannot occur in XML."""


class DamagedSheet(OSError):
    """A sheet is cut off, or is no spreadsheet's XML."""


class Streaming(NamedTuple):
    """Selects the sheets to stream: those whose first rows `wanted` accepts, or only `named` among them."""

    wanted: Callable[[Sequence[Block]], bool]
    named: str


class StreamedBook(NamedTuple):
    """Each sheet's rows (None if it is not wanted), and the workbook's stated creation time (or 0)."""

    sheets: dict[str, Iterator[Block] | None]
    created_s: int


def streamed_book(archive: zipfile.ZipFile, streaming: Streaming) -> StreamedBook | None:
    """Open a workbook for streaming; None if it is faulty or has no wanted sheet, so calamine reads it."""
    try:
        book = _small(archive, "xl/workbook.xml")
        if re.search("""date1904=["'](1|true)""", book):
            return None
        links = _small(archive, "xl/_rels/workbook.xml.rels")
        paths = {
            each["Id"]: posixpath.normpath(posixpath.join("/xl", each["Target"]))[1:]
            for each in _elements(links, "Relationship")
        }
        strings = _strings(archive)
        sheets = dict[str, Iterator[Block] | None]()
        for sheet in islice(_elements(book, "sheet"), MAX_SHEETS):
            blocks = _blocks(_rows(archive, paths[sheet["id"]], strings))
            first = list(islice(blocks, 1))
            sheets[html.unescape(sheet["name"])] = chain(first, blocks) if streaming.wanted(first) else None
    except (KeyError, UnicodeError, DamagedSheet):
        return None
    if sheets.get(streaming.named):
        sheets = {name: rows if name == streaming.named else None for name, rows in sheets.items()}
    return StreamedBook(sheets, _created_s(archive)) if any(sheets.values()) else None


def _small(archive: zipfile.ZipFile, name: str) -> str:
    if archive.getinfo(name).file_size > MAX_OTHER_BYTES:
        raise DamagedSheet(Message("%(name)s is too large", name=name))
    return re.sub(r"<(/?)\w+:", r"<\1", _opened(archive, name).read())


def _opened(archive: zipfile.ZipFile, name: str) -> io.TextIOWrapper:
    try:
        return io.TextIOWrapper(archive.open(name), encoding="utf-8", newline="")
    except RuntimeError as failure:  # a password, or an unknown method of compression
        raise DamagedSheet(str(failure)) from None


def _elements(text: str, name: str) -> Iterator[dict[str, str]]:
    return (dict(ATTRIBUTE.findall(each[1])) for each in re.finditer(rf"<{name}(\s[^<>]*)>", text))


def _strings(archive: zipfile.ZipFile) -> dict[str, str]:
    """Return the shared strings, by their numbers as cells write them."""
    name = "xl/sharedStrings.xml"
    items = re.split(r"<si\b", _small(archive, name))[1:] if name in archive.namelist() else []
    texts = ("".join(TEXT.findall(each.partition("<rPh")[0])) for each in items)
    return {str(number): html.unescape(text) for number, text in enumerate(texts)} | {"": ""}


def _created_s(archive: zipfile.ZipFile) -> int:
    with suppress(KeyError, ValueError, OSError):
        if stated := re.search(r"<created\b[^<>]*>([^<]+Z)<", _small(archive, "docProps/core.xml")):
            return int(datetime.fromisoformat(stated[1]).timestamp())
    return 0


def _blocks(rows: Iterator[tuple[int, list[str]]]) -> Iterator[Block]:
    some = list(islice(rows, HEADER_WITHIN_LINES))
    while some:
        yield Block([line for line, _ in some], [cells for _, cells in some])
        some = list(islice(rows, max(1, BLOCK_CELLS // max(len(cells) for _, cells in some) // 4)))


def _row_texts(archive: zipfile.ZipFile, name: str) -> Iterator[str]:
    """Yield the XML of each row of a sheet, without the leading `<row`."""
    if archive.getinfo(name).file_size > MAX_SHEET_BYTES:
        raise DamagedSheet(
            Message("a sheet has more than %(count)s bytes", count=figure(MAX_SHEET_BYTES, ","))
        )
    with _opened(archive, name) as stream:
        text = stream.read(READ_BYTES)
        if (start := re.search(r"<(\w+:)?sheetData\s*(/?)>", text)) is None:
            raise DamagedSheet(Message("a sheet has no data"))
        prefix = start[1]
        text = text[start.end() :]
        is_whole = bool(start[2])
        while not is_whole:
            text = text.replace(f"<{prefix}", "<").replace(f"</{prefix}", "</") if prefix else text
            text, end, _ = text.partition("</sheetData>")
            is_whole = bool(end)
            rows = text.split("<row")
            text = "" if is_whole else "<row" * (len(rows) > 1) + rows.pop()
            yield from rows[1:]
            if not is_whole and (len(text) > MAX_ROW_BYTES or not (more := stream.read(READ_BYTES))):
                raise DamagedSheet(Message("a sheet is cut off, or has a row without end"))
            text += "" if is_whole else more
        while stream.read(READ_BYTES):  # `zipfile` compares the CRC only at the end
            pass


def _rows(archive: zipfile.ZipFile, name: str, strings: dict[str, str]) -> Iterator[tuple[int, list[str]]]:
    """Yield number and cells of each row that holds a text."""
    line = 0
    markup = ""
    places = _places("")
    for row in _row_texts(archive, name):
        attributes, _, row = row.partition(">")
        number = re.search(r"""\sr=["']([0-9]{1,9})""", attributes)
        line = int(number[1]) if number else line + 1
        if len(parts := TEXT.split(row)) == 1:
            continue
        texts = np.array(
            [*(map(html.unescape, parts[1::2]) if "&" in row else parts[1::2]), ""], dtype=object
        )
        if (own := MARK.join(parts[::2]).replace(f'{line}"', '"')) != markup:
            markup = own
            places = _places(own)
        try:
            texts[places.shared] = list(map(strings.__getitem__, texts[places.shared].tolist()))
            for first, count in places.runs:
                texts[first] = "".join(texts[first : first + count])
            yield line, texts[places.of_columns].tolist()
        except (KeyError, IndexError):
            raise DamagedSheet(Message("row %(line)s of a sheet is damaged", line=line)) from None


class _TextPlaces(NamedTuple):
    """Indices into a row's texts: for each column (-1 if blank), for shared strings, and for text runs."""

    of_columns: npt.NDArray[np.intp]
    shared: npt.NDArray[np.intp]
    runs: Iterable[tuple[int, int]]


def _places(markup: str) -> _TextPlaces:
    of_columns = [-1] * MAX_COLUMNS
    shared = list[int]()
    runs = list[tuple[int, int]]()
    column, at, width = -1, 0, 1
    for cell in markup.replace("<color", "").replace("<charset", "").split("<c")[1:]:
        stated, is_shared, count = _cell(cell) if len(cell) < 100 else _cell.__wrapped__(cell)
        column = column + 1 if stated is None else stated
        if column >= MAX_COLUMNS:
            raise DamagedSheet(
                Message("a sheet has more than %(count)s columns", count=figure(MAX_COLUMNS, ","))
            )
        if count:
            of_columns[column] = at
            if is_shared:
                shared.append(at)
            if count > 1:
                runs.append((at, count))
            at = at + count
            width = max(width, column + 1)
    return _TextPlaces(np.array(of_columns[:width], np.intp), np.array(shared, np.intp), runs)


@lru_cache(maxsize=4 * MAX_COLUMNS)
def _cell(markup: str) -> tuple[int | None, bool, int]:
    """Return a cell's zero-based column, whether it refers to a shared string, and its number of texts."""
    attributes = dict(ATTRIBUTE.findall(markup.partition(">")[0]))
    column = 0
    for letter in re.sub("[^A-Z]", "", attributes.get("r", ""))[:4]:
        column = 26 * column + ord(letter) - ord("A") + 1
    return column - 1 if column else None, attributes.get("t") == "s", markup.count(MARK)
