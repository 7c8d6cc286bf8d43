"""Give a table the columns that Hive, Spark and DuckDB move into folder names such as `meter=ann`."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, islice
from typing import Final

import numpy as np

from market.meter_files.curves.recording import Recording
from market.meter_files.meter_table.header import find_header
from market.meter_files.meter_table.part_names import partitions_of
from market.meter_files.tables.coded import Coded, CodedRows
from market.meter_files.tables.table import LOOK_AT_LINES, Block, Line, NoReadings, lines_of

HEAD_BLOCKS: Final = 2
"""The header of a Parquet file is a block of its own."""


def with_partition_columns(recording: Recording, path: str, blocks: Iterator[Block]) -> Iterator[Block]:
    """Return a table's blocks with a column for each partition of its path, unless it has that column."""
    cells = partitions_of(path)
    if not cells:
        return blocks
    first = list(islice(blocks, HEAD_BLOCKS))
    blocks = chain(first, blocks)
    head = list(islice(lines_of(first), LOOK_AT_LINES))
    if not head:
        return blocks
    header, first_line = _header_and_first_line(recording, head)
    known = {name.casefold() for name in header[1]}
    cells = {key: text for key, text in cells.items() if key.casefold() not in known}
    return (_widened(block, header, first_line, cells) for block in blocks) if cells else blocks


def _header_and_first_line(recording: Recording, head: Sequence[Line]) -> tuple[Line, int]:
    try:
        header = find_header(recording, head)
    except NoReadings:  # the dates may be in the path
        return head[0], head[0][0] + 1
    return (header.line, header.names), header.first_line


def _widened(block: Block, header: Line, first_line: int, cells: Mapping[str, str]) -> Block:
    header_line, names = header
    width = len(names)
    if isinstance(block.rows, CodedRows) and block.rows.width == width:
        codes = np.zeros(len(block.rows), dtype=np.int32)
        return Block(block.lines, block.rows.beside([Coded([text], codes) for text in cells.values()]))
    rows = []
    for line, row in zip(*block, strict=True):
        if line == header_line:
            rows.append([*row, *cells])
        elif line < first_line or not any(row):
            rows.append(row)
        else:
            padding = [""] * (width - len(row))
            rows.append([*row[:width], *padding, *cells.values(), *row[width:]])
    return Block(block.lines, rows)
