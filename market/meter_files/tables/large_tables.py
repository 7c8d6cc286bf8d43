"""Open tables of any length: CSV files, which may be compressed, and Parquet files."""

import bz2
import gzip
import io
import lzma
import zlib
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from importlib.util import find_spec
from itertools import chain, islice
from pathlib import Path
from typing import IO, Final, cast

from market.meter_files.tables.table import (
    LOOK_AT_LINES,
    MAX_LINE,
    READ_BYTES,
    Block,
    DataError,
    Opener,
    opener,
    read_blocks,
    separator_of,
)
from wattloom.messages import Message

PARQUET: Final = b"PAR1"
ZSTANDARD: Final = b"\x28\xb5\x2f\xfd"
HADOOP_SUMS: Final = b"crc\0"
"""Begins a file of Hadoop's ChecksumFileSystem: the size of a chunk follows, and then each one's CRC-32."""
UNPACKERS: Final[dict[bytes, Callable[[IO[bytes]], object]]] = {
    b"\x1f\x8b": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ": lzma.open,
}
INSTALL_PYARROW: Final = Message("install the extra `assess` of Wattloom, or run `pip install pyarrow`")

GLANCE_BYTES: Final = 1 << 14

PLAIN_BLOCKS: Final = 2
"""A table's first blocks show its layout, and are split as those of a small file are."""
BLOCK_CHARACTERS: Final = 8 * 1024 * 1024
MAX_COLUMNAR_WIDTH: Final = 250
"""A block of a wider table has too few rows for pyarrow to be faster."""


def has_pyarrow() -> bool:
    """Tell whether pyarrow is installed."""
    return find_spec("pyarrow") is not None


class LargeFile:
    """Opens a file of any length, unpacks it, and knows how far it has been read. May raise `OSError`."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._piped = None if file.is_file() else opener(file)
        self._streams = list[IO[bytes]]()

    def open(self) -> IO[bytes]:
        """Return the content from its start."""
        if self._piped is not None:
            return self._piped()
        stream = self._file.open("rb")
        self._streams.append(stream)
        start = stream.peek(8)
        if start.startswith(ZSTANDARD):
            _require_pyarrow(self._file, Message("is compressed with Zstandard, which needs pyarrow"))
            from market.meter_files.tables.columnar import open_zstandard

            return open_zstandard(stream)
        unpack = next((each for magic, each in UNPACKERS.items() if start.startswith(magic)), None)
        return stream if unpack is None else cast("IO[bytes]", unpack(stream))

    def open_start(self) -> IO[bytes]:
        """Return the first whole lines of a text. A Parquet file is opened whole."""
        with self.open() as stream:
            start = stream.read(GLANCE_BYTES)
            if start.startswith(PARQUET):
                return self.open()
            for _ in range(3):  # a wide table needs its header and a whole row
                start += stream.readline(MAX_LINE)
            if b"\0" in start:  # UTF-16 has pairs of bytes
                start += stream.read(len(start) % 2)
        return io.BytesIO(start)

    def share_read(self) -> float:
        """Return the share of the file that has been read, from 0 to 1."""
        positions = [stream.tell() for stream in self._streams if not stream.closed]
        return max(positions) / self._file.stat().st_size if positions and not self._piped else 1.0

    def close(self) -> None:
        """Close the file, which an unpacker leaves open."""
        for stream in self._streams:
            stream.close()


def require_hadoop_checksums(file: Path) -> None:
    """Raise `DataError` if a file fails the checksums in the hidden file that Spark has written beside it."""
    hidden = file.with_name(f".{file.name}.crc")
    if not hidden.is_file():
        return
    with hidden.open("rb") as sums, file.open("rb") as stream:
        if sums.read(len(HADOOP_SUMS)) != HADOOP_SUMS:
            return
        chunk_bytes = min(int.from_bytes(sums.read(4)), READ_BYTES) or 1
        chunks = iter(partial(stream.read, chunk_bytes), b"")
        if any(zlib.crc32(chunk).to_bytes(4) != sums.read(4) for chunk in chunks) or sums.read(1):
            remedy = Message(
                "copy it again, or delete %(name)s if you have changed the file on purpose", name=hidden.name
            )
            raise DataError(file=file, problem=Message("does not match its checksums"), remedy=remedy)


def read_parquet(file: Path, content: Opener, *, is_glance: bool) -> Iterator[Block]:
    """Yield the rows of a Parquet file as texts; in short blocks for a glance. May raise `DataError`."""
    _require_pyarrow(file, Message("is a Parquet file, which needs pyarrow"))
    from market.meter_files.tables.columnar import parquet_blocks

    return parquet_blocks(file, content, LOOK_AT_LINES if is_glance else None)


def read_large_blocks(file: Path, head: Sequence[str], text: IO[str]) -> Iterator[Block]:
    """Yield the rows that `read_blocks` finds in the lines of `head` and `text`, but faster."""
    head = [*head, *islice(text, LOOK_AT_LINES - len(head))]
    sign = separator_of(head)
    blocks = read_blocks(file, chain(head, text))
    before = 0
    for block in islice(blocks, PLAIN_BLOCKS):
        before = block.lines[-1]
        yield block
    if not has_pyarrow() or any(line.count(sign) >= MAX_COLUMNAR_WIDTH for line in head):
        yield from blocks
        return
    while some := text.read(BLOCK_CHARACTERS) + text.readline():
        for block in _split(file, some, text, sign, before):
            before = block.lines[-1]
            yield block


def _split(file: Path, some: str, rest: IO[str], sign: str, before: int) -> Iterator[Block]:
    """Yield the rows of some whole lines. A quoted cell may continue in `rest`."""
    from market.meter_files.tables.columnar import split_rows

    if (rows := split_rows(some, sign)) is not None:
        yield Block(range(before + 1, before + 1 + len(rows)), rows)
        return
    lines = list(io.StringIO(some, newline=""))
    # `read_blocks` begins with `LOOK_AT_LINES` lines, and its first block takes all of them.
    for block in read_blocks(file, chain(lines, rest), sign=sign, before=before):
        yield block
        if block.lines[-1] >= before + len(lines):
            return


def _require_pyarrow(file: Path, problem: Message) -> None:
    if not has_pyarrow():
        raise DataError(file=file, problem=problem, remedy=INSTALL_PYARROW)
