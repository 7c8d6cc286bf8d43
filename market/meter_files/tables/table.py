"""Read a table from a text file saved by a device, an office or a spreadsheet; errors name the line.

Plain or gzipped; UTF-8, UTF-16 or Windows-1252; cells separated by commas, semicolons, tabs or bars.

DataError
├── NotMeasured  the file may be correct, but lacks the requested days, homes or slots
├── NoReadings   the file, or a sheet of it, is no table of times and values
│   └── UnreadEdifact
├── TooLarge     the file exceeds the limits of a reader that holds it in memory
└── Unclear      the file may be correct, but only a person can say what it means
"""

import csv
import gzip
import io
import lzma
import re
import unicodedata
import zipfile
import zlib
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from copy import copy
from itertools import chain, islice, repeat
from pathlib import Path
from types import MappingProxyType
from typing import IO, Final, NamedTuple, Self, cast

from market.meter_files.findings import FileFindings
from wattloom.errors import WattloomError
from wattloom.messages import (
    Message,
    Text,
    figure,
    join_messages,
    joined,
    prefixed,
    raised_message,
    system_reason,
    with_values,
)
from wattloom.text import UTF_8, encoding_of, is_plain_ascii, read_characters

MAX_SENTENCE_CHARACTERS: Final = 4_000


def shortened(sentence: str) -> str:
    """Cut the middle out of a long text about a file, which may quote a cell of any length."""
    half = MAX_SENTENCE_CHARACTERS // 2
    return sentence if len(sentence) <= 2 * half else f"{sentence[: half - 1]}…{sentence[-half:]}"


def with_short_values(text: Text) -> Text:
    """Shorten each value of a message."""
    return shortened(text) if isinstance(text, str) else with_values(text, shortened)


class DataError(WattloomError):
    """A file cannot be used as it is.

    Attributes
    ----------
    file : the file or folder
    line : line in the file, the first is 1; None when no single line is to blame
    column : name from the header; None when no single column is to blame
    part : the sheet, or the member of a zip file; empty if the file has none
    problem, remedy : as in the message
    """

    def __init__(
        self,
        *,
        file: Path,
        problem: Text,
        remedy: Text,
        line: int | None = None,
        column: str | None = None,
        part: str = "",
    ) -> None:
        if f"/{file.as_posix()}".endswith(f"/{part}"):  # a file of a folder is its own part
            part = ""
        problem = with_short_values(problem)
        remedy = with_short_values(remedy)
        place = with_short_values(joined([file, *_place(part, line, column)]))
        super().__init__(prefixed(place, join_messages([problem, remedy])))
        self.file = file
        self.line = line
        self.column = column
        self.problem = problem
        self.remedy = remedy
        self.part = part

    @classmethod
    def of(cls, file: Path, message: Message) -> Self:
        """Return the error for a whole file, with a message that pages can translate."""
        error = cls(file=file, problem=message, remedy="")
        error.args = (prefixed(file.name, message),)
        return error

    def with_remedy(self, remedy: Text) -> Self:
        """Return the same error with another remedy."""
        other = copy(self)
        DataError.__init__(
            other,
            file=self.file,
            problem=self.problem,
            remedy=remedy,
            line=self.line,
            column=self.column,
            part=self.part,
        )
        return other

    def __reduce__(self) -> tuple[object, ...]:
        """Pickle the error by its attributes, so that it can leave a worker process."""
        return type(self).__new__, (type(self), *self.args), vars(self)

    def within_file(self) -> Text:
        """Return the problem and its place in the file, without the file's name and the remedy."""
        place = _place(self.part, self.line, self.column)
        return prefixed(joined(place), self.problem) if place else self.problem


def _place(part: str, line: int | None, column: str | None) -> list[Text]:
    place: list[Text] = [part] if part else []
    if line is not None:
        place.append(Message("line %(line)s", line=line))
    if column is not None:
        place.append(Message("column %(column)s", column=column))
    return place


class NotMeasured(DataError):
    """The file may be correct, but lacks the requested days, homes or slots."""


class Unclear(DataError):
    """The file is ambiguous and the user must answer a question; `findings` has what is known so far."""

    findings: FileFindings | None = None
    concerns_one_day: bool = False
    """Whether a single day's values have raised the question, so that the other days may be clear."""
    choices: Mapping[str, list[str]] = MappingProxyType({})
    """The values that would answer the question by themselves, by the name of their field in `Answers`."""


class NoReadings(DataError):
    """The file, or a sheet of it, is no table of times and values."""


class UnreadEdifact(NoReadings):
    """The file is EDIFACT, but has no load curve that can be read."""


class TooLarge(DataError):
    """The file exceeds the limits of a reader that holds it in memory."""


MAX_BYTES = 512 * 1024 * 1024
"""Longest file that is read, after unpacking; a month of 1,000 homes in quarter hours takes 120 MB."""
MAX_LINE = 4 * 1024 * 1024
"""Longest line of a table, in characters."""
MAX_KEY = 1_000
"""Longest meter ID, unit or kind of row, in characters."""
MAX_COLUMNS = 50_000
"""Most columns of a table; 10,000 meters with two directions and their quality codes need 40,000."""
HEADER_WITHIN_LINES = 40
"""A header may be preceded by this many lines of title."""
SEPARATORS = ";\t|,"
"""The comma is tried last, because it also occurs in numbers."""
LOOK_AT_LINES = 200
BLOCK_CELLS = 100_000
"""Number of cells held in memory as text at one time."""
READ_BYTES = 1 << 20
DAMAGED_ARCHIVE = (EOFError, zlib.error, lzma.LZMAError, zipfile.BadZipFile, NotImplementedError)
"""Exceptions that indicate a damaged archive; a zip file of an unknown version raises the last one."""

SAVE_AS_CSV: Final = Message("save it as CSV in UTF-8")
SPLIT: Final = Message("split it into files of fewer homes or days")

Line = tuple[int, list[str]]
"""A line's number and its cells."""
Opener = Callable[[], IO[bytes]]
"""A function that opens the content again from its start."""


class FlatRows(Sequence[list[str]]):
    """Rows of equal width, stored in one flat list so that columns can be sliced cheaply."""

    def __init__(self, cells: list[str], width: int) -> None:
        self._cells = cells
        self.width = width

    def __len__(self) -> int:
        return len(self._cells) // self.width

    def __getitem__(self, row: int) -> list[str]:  # type: ignore[override]
        first = range(0, len(self._cells), self.width)[row]
        return self._cells[first : first + self.width]

    def columns(self) -> list[Sequence[str]]:
        """Return the cells column by column."""
        return [self._cells[at :: self.width] for at in range(self.width)]


class Block(NamedTuple):
    """Consecutive rows with their line numbers; `clean` has not been applied to the cells yet."""

    lines: Sequence[int]
    rows: Sequence[list[str]]

    def columns(self, width: int) -> list[Sequence[str]]:
        """Return `width` columns; short rows are padded with blanks."""
        if isinstance(self.rows, FlatRows) and self.rows.width == width:
            return self.rows.columns()
        return (
            list(
                zip(
                    *((row + [""] * width)[:width] if len(row) != width else row for row in self.rows),
                    strict=True,
                )
            )
            or [()] * width
        )

    def misfits(self, width: int) -> list[int]:
        """Return the indices of the rows that do not have `width` cells."""
        if isinstance(self.rows, FlatRows) and self.rows.width == width:
            return []
        return [place for place, row in enumerate(self.rows) if len(row) != width]


@contextmanager
def reading(file: Path) -> Iterator[None]:
    """Convert I/O, decoding and memory errors into `DataError`."""
    try:
        yield
    except FileNotFoundError:
        problem = Message("does not exist")
        raise DataError(file=file, problem=problem, remedy=Message("check the path")) from None
    except IsADirectoryError:
        problem = Message("is a folder")
        raise DataError(file=file, problem=problem, remedy=Message("name a file in it")) from None
    except UnicodeError as failure:
        problem = Message("cannot be read: it is not in UTF-8, UTF-16 or Windows-1252")
        raise DataError(file=file, problem=problem, remedy=SAVE_AS_CSV) from failure
    except (*DAMAGED_ARCHIVE, OSError) as failure:
        remedy = Message("check that it is a whole file that may be read")
        raise DataError(file=file, problem=_unreadable(failure), remedy=remedy) from failure
    except MemoryError:
        raise DataError(file=file, problem=Message("needs more memory than there is"), remedy=SPLIT) from None


def _unreadable(failure: Exception) -> Message:
    """Say why a file cannot be read. A library's own words are English, and tell a user nothing more."""
    if isinstance(failure, zipfile.BadZipFile):
        return Message("is a damaged ZIP archive")
    if isinstance(failure, OSError) and failure.errno:
        reason = system_reason(failure)
    else:
        reason = raised_message(failure) or Message("it is damaged or cut off")
    return Message("cannot be read: %(reason)s", reason=reason)


def too_long(file: Path, most_bytes: int) -> DataError:
    """Return the error for a file that is longer than `most_bytes`."""
    problem = Message("is longer than %(count)s bytes", count=figure(most_bytes, ","))
    return TooLarge(file=file, problem=problem, remedy=SPLIT)


def require_few_columns(file: Path, line: int, columns: int) -> None:
    """Raise `DataError` if a row has more than `MAX_COLUMNS` cells."""
    if columns > MAX_COLUMNS:
        problem = Message("has more than %(count)s columns", count=figure(MAX_COLUMNS, ","))
        raise DataError(file=file, line=line, problem=problem, remedy=SPLIT)


def opener(file: Path) -> Opener:
    """Return a function that opens a file and unpacks gzip; raise `OSError`, or `DataError` if too long."""
    if file.stat().st_size > MAX_BYTES:
        raise too_long(file, MAX_BYTES)
    with file.open("rb") as start:
        data = start.read(2)
        if not start.seekable():  # a pipe can be read only once
            data += start.read(MAX_BYTES)
            return lambda: _unpacked(io.BytesIO(data), data)
    return lambda: cast("IO[bytes]", gzip.open(file)) if data == b"\x1f\x8b" else file.open("rb")


def _unpacked(content: IO[bytes], start: bytes) -> IO[bytes]:
    return cast("IO[bytes]", gzip.open(content)) if start.startswith(b"\x1f\x8b") else content


def open_text(file: Path, content: Opener, *, most_bytes: int | None = None, encoding: str = "") -> IO[str]:
    """Open content as text, after a first pass that checks its length and finds any missing `encoding`.

    May raise `DataError`.
    """
    size = 0
    unbroken = 0
    most_bytes = most_bytes or MAX_BYTES
    with content() as stream:
        data = read_characters(stream, READ_BYTES)
        is_markup = data.replace(b"\0", b"").lstrip(b"\xef\xbb\xbf\xff\xfe \r\n\t")[:1] in (b"<", b"{")
        while data:
            size += len(data)
            unbroken = 0 if is_markup or b"\n" in data or b"\r" in data else unbroken + len(data)
            if size > most_bytes:
                raise too_long(file, most_bytes)
            if not encoding and not is_plain_ascii(data):  # the first umlaut may be far from the start
                encoding = encoding_of(data)
            if unbroken > MAX_LINE:
                raise NoReadings(file=file, problem=Message("has a line without end"), remedy=SAVE_AS_CSV)
            if b"\0" in data and not encoding.startswith("utf_16"):
                problem = Message("is not text: it holds NUL bytes")
                raise NoReadings(file=file, problem=problem, remedy=SAVE_AS_CSV)
            data = read_characters(stream, READ_BYTES)
    return io.TextIOWrapper(content(), encoding=encoding or UTF_8, newline="")


def read_text(file: Path, *, most_bytes: int | None = None) -> str:
    """Return the text of a file.

    Raises
    ------
    DataError : no such file, unreadable, too long, or not text
    """
    with reading(file), open_text(file, opener(file), most_bytes=most_bytes) as text:
        return text.read()


def read_blocks(file: Path, text: Iterable[str], *, sign: str = "", before: int = 0) -> Iterator[Block]:
    """Yield the rows of a text's lines, a block at a time; raise `DataError` for broken quotes.

    To continue a table, give its separator as `sign`, and the number of lines `before` the text.
    """
    lines = iter(text)
    head = list(islice(lines, LOOK_AT_LINES))
    sign = sign or separator_of(head)
    width = max((line.count(sign) + 1 for line in head), default=1)
    lines = chain(head, lines)
    while some := list(islice(lines, max(LOOK_AT_LINES, BLOCK_CELLS // width))):
        joined = "".join(some).replace("\r\n", "\n")
        counts = set(map(str.count, some, repeat(sign)))
        if len(counts) == 1 and '"' not in joined and "\r" not in joined:
            require_few_columns(file, before + 1, max(counts) + 1)
            cells = joined.removesuffix("\n").replace("\n", sign).split(sign)
            block = Block(range(before + 1, before + 1 + len(some)), FlatRows(cells, counts.pop() + 1))
        else:
            block = _quoted(file, chain(some, lines), sign, before=before, least=len(some))
        before = block.lines[-1]
        yield block


def _quoted(file: Path, lines: Iterator[str], sign: str, *, before: int, least: int) -> Block:
    """Parse at least `least` lines with the full CSV rules, which allow line breaks inside quotes."""
    lines_of_row = list[str]()

    def noting_lines() -> Iterator[str]:
        for line in lines:
            lines_of_row.append(line)
            yield line

    reader = csv.reader(noting_lines(), delimiter=sign, skipinitialspace=True)
    numbers = []
    rows = list[list[str]]()
    first_line = before + 1
    try:
        for row in reader:
            last_line = before + reader.line_num
            # The reader takes all lines after a stray quote for one cell, up to the next quote or the end.
            if last_line > first_line:
                widths = {len(row), len(rows[-1]) if rows else 0}  # the row before it may be blank
                hides_rows = any(_are_rows(lines_of_row, sign, cells=width) for width in widths)
                if hides_rows or _is_malformed(lines_of_row, sign):
                    problem = Message("has a stray quote")
                    remedy = Message("delete the quote, or close it within its cell")
                    raise DataError(file=file, line=first_line, problem=problem, remedy=remedy)
            require_few_columns(file, last_line, len(row))
            rows.append(row)
            numbers.append(last_line)
            first_line = last_line + 1
            lines_of_row.clear()
            if reader.line_num >= least:
                break
    except csv.Error as failure:
        problem = Message("cannot be read: a quote is not closed, or a cell is too long")
        remedy = Message("check that it is a whole CSV file")
        raise DataError(file=file, line=first_line, problem=problem, remedy=remedy) from failure
    return Block(numbers, rows)


def _is_malformed(lines: Sequence[str], sign: str) -> bool:
    """Tell whether a row's quote is never closed, or is closed in the middle of a cell."""
    try:
        next(csv.reader(lines, delimiter=sign, skipinitialspace=True, strict=True))
    except csv.Error:
        return True
    return False


def _are_rows(lines: Sequence[str], sign: str, *, cells: int) -> bool:
    """Tell whether all lines, or an inner one, have a whole row's separators, unlike those of an address."""
    is_row = [line.count(sign) == cells - 1 for line in lines]
    return cells > 2 and (all(is_row) or any(is_row[1:-1]))


def lines_of(blocks: Iterable[Block]) -> Iterator[Line]:
    """Yield the line number and the cleaned cells of every line that is not blank."""
    for block in blocks:
        for line, row in zip(*block, strict=True):
            if any(cells := [clean(cell) for cell in row]):
                yield line, cells


def clean(cell: str) -> str:
    """Strip whitespace from a cell, and Excel's `="..."` wrapper."""
    cell = cell.strip()
    if not cell.isascii():
        cell = cell.replace("\N{NO-BREAK SPACE}", " ").strip("\ufeff\u200b ")
        cell = unicodedata.normalize("NFC", cell)  # macOS stores accents as separate characters
    return cell[2:-1] if cell.startswith('="') and cell.endswith('"') else cell


def separator_of(head: Sequence[str]) -> str:
    """Detect the separator: the one that gives at least half of the first lines a consistent width."""
    lines = [line for line in head if line.strip()]
    if lines and (said := re.match(rf"(?:sep=|100(?=.NEM1))([{SEPARATORS}])", lines[0])):
        return said[1]
    lines = [re.sub(r'"[^"]*"', "", line) for line in lines]
    counts = {sign: Counter(line.count(sign) for line in lines if sign in line) for sign in SEPARATORS}
    has_even_commas = list(counts[","].values()) == [len(lines)]
    for sign, widths in counts.items():
        if sign == "|" and max(counts[","].values(), default=0) > widths.total():
            continue  # within a cell, as in ENTSO-E's BZN|NL
        if has_even_commas and sign not in lines[0] and (len(lines) == 2 or lines[0].count(",") > 1):
            continue  # within the cells of a short table, as in two e-mail addresses
        if widths and 2 * sum(count for _, count in widths.most_common(3)) >= len(lines):
            return sign
    return ","
