"""Split CSV text and Parquet files into cells with pyarrow, which the extra `assess` installs.

pyarrow interprets nothing: it returns texts, and the same reader as for a small file decides what they mean.
Import this module only when it is needed.
"""

import io
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Final, cast
from uuid import UUID

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray
from pyarrow import compute, csv, parquet

from market.meter_files.tables.coded import Coded, CodedRows
from market.meter_files.tables.numbers import EITHER
from market.meter_files.tables.table import BLOCK_CELLS, MAX_KEY, Block, DataError, Opener
from wattloom.messages import Message, figure

PARQUET_CELLS: Final = 1_000_000
"""Number of a Parquet file's cells that are in memory at one time."""
PROBED_ROWS: Final = 128
"""Number of cells whose length is checked at one time, if they cannot be read as a dictionary."""


def split_rows(text: str, sign: str) -> CodedRows | None:
    """Return a row for each line; None if the widths differ, or if quotes might not be read as by `csv`."""
    has_quotes = '"' in text
    if text.startswith("\ufeff") or (has_quotes and (' "' in text or not text.endswith("\n"))):
        return None
    data = text.encode()
    first_line = text[: text.find("\n") + 1] or text
    unquoted = "".join(first_line.split('"')[::2])
    names = list(map(str, range(unquoted.count(sign) + 1)))
    try:
        table = csv.read_csv(
            pa.BufferReader(data),
            csv.ReadOptions(use_threads=False, block_size=len(data) + 1, column_names=names),
            csv.ParseOptions(delimiter=sign, newlines_in_values=has_quotes, ignore_empty_lines=False),
            csv.ConvertOptions(
                column_types=dict.fromkeys(names, pa.dictionary(pa.int32(), pa.string())), check_utf8=False
            ),
        )
    except pa.ArrowInvalid:
        return None
    arrays = [column.combine_chunks() for column in table.columns]
    columns = [Coded(array.dictionary.to_pylist(), _codes(array)) for array in arrays]
    if has_quotes:
        cells = "".join("".join(column.cells) for column in columns)
        if "\n" in cells or "\r" in cells:  # a row has several lines
            return None
    return CodedRows(columns)


def parquet_blocks(file: Path, content: Opener, block_rows: int | None = None) -> Iterator[Block]:
    """Yield a Parquet file's header and rows, numbered as the lines of a CSV file. May raise `DataError`."""
    try:
        with content() as stream:
            source, names = _open_parquet(file, stream)
            yield Block([1], [names])
            before = 1
            size = block_rows or max(PARQUET_CELLS // max(len(names), 1), BLOCK_CELLS // 100)
            for batch in source.iter_batches(size, columns=names, use_threads=False) if names else ():
                rows = CodedRows([_as_text(column) for column in batch.columns])
                yield Block(range(before + 1, before + 1 + len(rows)), rows)
                before += len(rows)
    except (pa.ArrowException, OSError) as failure:  # a wrong checksum is an `OSError`
        remedy = Message("check that it is a whole Parquet file")
        problem = Message("cannot be read: %(reason)s", reason=failure)  # no page reads Parquet
        raise DataError(file=file, problem=problem, remedy=remedy) from failure


def _open_parquet(file: Path, stream: IO[bytes]) -> tuple[parquet.ParquetFile, list[str]]:
    """Open a Parquet file so that a long text is not copied for each row; return its readable columns too."""
    plain = parquet.ParquetFile(stream, buffer_size=1 << 20, pre_buffer=False)
    groups = [plain.metadata.row_group(number) for number in range(plain.num_row_groups)]
    names = [field.name for field in plain.schema_arrow if _is_data(field)]
    as_dictionary = []
    for at, column in enumerate(plain.schema):
        if column.path not in names:
            continue
        if column.length > MAX_KEY:  # bytes of a fixed length, which are neither an ID nor a value
            names.remove(column.path)
        elif column.physical_type == "BYTE_ARRAY":
            if any(each.startswith("DELTA") for group in groups for each in group.column(at).encodings):
                _require_short_cells(file, plain, column.path)
            else:
                as_dictionary.append(column.path)
    source = parquet.ParquetFile(
        stream,
        buffer_size=1 << 20,
        pre_buffer=False,
        read_dictionary=as_dictionary,
        arrow_extensions_enabled=False,
        page_checksum_verification=True,
    )
    return source, names


def _require_short_cells(file: Path, source: parquet.ParquetFile, name: str) -> None:
    for batch in source.iter_batches(PROBED_ROWS, columns=[name], use_threads=False):
        if batch.nbytes > 2 * PROBED_ROWS * MAX_KEY:
            problem = Message("has a cell of more than %(count)s characters", count=figure(MAX_KEY, ","))
            raise DataError(file=file, column=name, problem=problem, remedy=Message("correct it"))


def open_zstandard(stream: IO[bytes]) -> IO[bytes]:
    """Return the unpacked content of a Zstandard file."""
    return cast("IO[bytes]", io.BufferedReader(pa.CompressedInputStream(stream, "zstd")))


def _codes(array: pa.DictionaryArray) -> NDArray[np.int32]:
    # `to_numpy` would import pandas, if that is installed.
    return np.asarray(np.from_dlpack(array.indices), dtype=np.int32)


def _is_data(field: pa.Field) -> bool:
    is_row_number = field.name.startswith("__index_level_") and pa.types.is_integer(field.type)  # from pandas
    return not is_row_number and not pa.types.is_nested(getattr(field.type, "storage_type", field.type))


def _as_text(column: pa.Array) -> Coded[str]:
    """Return a column's cells as texts. A type that has no text gives its name, which no reader accepts."""
    try:
        return _encoded(column)
    except (pa.ArrowInvalid, pa.ArrowNotImplementedError):
        return Coded([f"({column.type})"], np.zeros(len(column), dtype=np.int32))


def _encoded(column: pa.Array) -> Coded[str]:
    if isinstance(column, pa.ExtensionArray):
        column = column.storage
    if pa.types.is_dictionary(column.type):
        used = column.indices.dictionary_encode(null_encoding="encode")
        distinct = _encoded(column.dictionary.take(used.dictionary))
        return Coded(distinct.cells, distinct.codes[_codes(used)])
    if pa.types.is_timestamp(column.type):
        column = column.cast(pa.timestamp("s", column.type.tz), safe=False)
    elif pa.types.is_time(column.type):
        column = column.cast(pa.time32("s"), safe=False)
    encoded = column.dictionary_encode(null_encoding="encode")
    cells = _texts(encoded.dictionary)
    if pa.types.is_floating(column.type) or pa.types.is_decimal(column.type):
        # In a text file, 1.234 may mean 1234. Here it cannot.
        cells = [cell + "0" if EITHER.fullmatch(cell) else cell for cell in cells]
    return Coded(cells, _codes(encoded))


def _texts(values: pa.Array) -> list[str]:
    """Return values as texts. A long one is cut, but stays too long for a meter ID."""
    if values.type == pa.binary(16):
        return [str(UUID(bytes=cell)) if cell else "" for cell in values.to_pylist()]
    if pa.types.is_primitive(values.type) or pa.types.is_decimal(values.type):
        return [cell or "" for cell in values.cast(pa.string()).to_pylist()]
    # A character has up to four bytes.
    starts = compute.binary_slice(values.cast(pa.large_binary()), 0, 4 * (MAX_KEY + 1))
    return [(cell or b"").decode(errors="backslashreplace") for cell in starts.to_pylist()]
