"""Join the files of one table, because its intervals, gaps and columns can be judged only as a whole.

Files belong together if they have the same columns, and their titles and names say the same about them.
"""

import re
from collections.abc import Callable, Hashable, Iterator, Sequence
from itertools import chain, groupby, islice
from typing import NamedTuple

from market.meter_files.curves.recording import JoinedPart, Recording
from market.meter_files.findings import FileFindings
from market.meter_files.meter_table.header import Header, find_header
from market.meter_files.meter_table.layouts import ColumnRole
from market.meter_files.meter_table.meanings import said_of
from market.meter_files.meter_table.part_names import PartName, is_numbered_part
from market.meter_files.meter_table.partitions import HEAD_BLOCKS, with_partition_columns
from market.meter_files.meter_table.reader import WITH_OFFSET, from_line
from market.meter_files.meter_table.roles import OWN_FORM
from market.meter_files.meter_table.titles import Titles
from market.meter_files.meter_table.vocabulary import home_rank, read_name
from market.meter_files.splits.eda_report import is_eda_report
from market.meter_files.standards.nem12 import is_nem12
from market.meter_files.tables.coded import CodedRows
from market.meter_files.tables.moments import is_moment
from market.meter_files.tables.sources import FilePart
from market.meter_files.tables.table import HEADER_WITHIN_LINES, Block, Line, NoReadings, lines_of
from market.meter_files.tables.zones import zone_titles

HEAD_LINES = HEADER_WITHIN_LINES + 10
MIDNIGHT = re.compile(r"[^:]*|[^:]*(?<!\d)0?0:00(:00)?(\.0+)? ?(Z|[-+]\d\d(:?\d\d)?)?")
"""Matches a date that has no time, or the time 00:00."""

Describe = Callable[[FilePart], PartName | None]
"""Returns what a part's name says about it, or None if the part must be read by itself."""


class TablePart(NamedTuple):
    """A part with its partitions' columns. Those of one table have the same `key`; None: it stands alone."""

    part: FilePart
    key: Hashable = None
    header: Header | None = None
    first_rows: Sequence[Line] = ()
    is_needless: bool = False
    """Whether it is an empty file, such as Spark writes for a task without rows."""


def join_tables(recording: Recording, parts: Iterator[FilePart], describe: Describe) -> Iterator[FilePart]:
    """Return the parts, with the consecutive parts of a table as one. Note these in `recording.joined`."""
    inspected = (inspect_part(recording, part, describe) for part in parts)
    needed = (each for each in inspected if not each.is_needless)
    runs = groupby(needed, key=lambda each: each.key or object())
    return (_as_one_part(recording, run) for _, run in runs)


def _as_one_part(recording: Recording, run: Iterator[TablePart]) -> FilePart:
    first = next(run)
    return first.part._replace(content=_rows_of(recording, first, run)) if first.key else first.part


def inspect_part(recording: Recording, part: FilePart, describe: Describe) -> TablePart:
    """Look at a part's first lines to find the table that it belongs to."""
    if isinstance(part.content, str | NoReadings) or (named := describe(part)) is None:
        return TablePart(part)
    recording = recording.with_same_settings()  # the part before may still be being read
    first = list(islice(part.content, 1))
    blocks: Iterator[Block] = chain(iter(first), part.content)
    if is_eda_report(first) or is_nem12(list(islice(lines_of(first), HEADER_WITHIN_LINES))):
        return TablePart(part._replace(content=blocks))
    blocks = with_partition_columns(recording, part.name, blocks)
    first = list(islice(blocks, HEAD_BLOCKS))
    part = part._replace(content=chain(iter(first), blocks))
    head = list(islice(lines_of(first), HEAD_LINES))
    is_numbered = is_numbered_part(part.name)
    try:
        header = find_header(recording, head)
    except NoReadings:
        return TablePart(part, is_needless=is_numbered and len(head) < 2)
    rows = [line for line in head if line[0] >= header.first_line]
    home_column = _home_column(recording, header)
    # A file that names its home only in its first row, or has sums of days, would spoil the others.
    has_blank_homes = home_column is not None and not all(_column(rows, home_column))
    if not is_numbered and (has_blank_homes or _has_only_days(header, rows)):
        return TablePart(part)
    if home_column is not None or _has_home_columns(recording, header):
        named = named._replace(home="")
    has_offsets = any(map(WITH_OFFSET.search, rows[0][1]))
    may_reorder = not header.titles and len(set(header.names)) == len(header.names)
    columns = frozenset(header.names) if may_reorder else tuple(header.names)
    return TablePart(part, (columns, _meaning_of_titles(header), has_offsets, named), header, rows)


def _meaning_of_titles(header: Header) -> Hashable:
    """Return all that a table's titles say about its values. The day of the export says nothing."""
    findings = FileFindings()
    titles = Titles(header, findings, sheet="", named=PartName(), zones={})
    zones = (text for _, text in zone_titles(header.titles))
    of_whole = header.layout.name, titles.whole, titles.home, titles.unclear, frozenset(titles.hints)
    return *of_whole, *titles.above, *titles.homes, *zones, *(warning.text for warning in findings.warnings)


def _home_column(recording: Recording, header: Header) -> int | None:
    """Return the column that the user, the layout or its own name declares to be the home."""
    ranks = {}
    for at, name in enumerate(header.names):
        said = said_of(recording, header.layout.columns, name)
        if said is not None and said.role is ColumnRole.HOME:
            return at
        if said is None and (rank := home_rank(name)) is not None:
            ranks[at] = rank
    return min(ranks, key=ranks.__getitem__, default=None)


def _has_home_columns(recording: Recording, header: Header) -> bool:
    """Tell whether the columns are named after homes, so that the file's name is none."""
    homes = {match[1] for name in header.names if (match := OWN_FORM.fullmatch(name))}
    is_stated = recording.given.home_columns or header.layout.home_columns
    return is_stated or len(homes) > 1 or any(read_name(name).meter_id for name in header.names)


def _has_only_days(header: Header, rows: Sequence[Line]) -> bool:
    """Tell whether each of several rows has another day, and none has a time of day."""
    cells = rows[0][1]
    dated = next((at for at, cell in enumerate(cells) if is_moment(cell)), None)
    if header.timed or dated is None or len(set(_column(rows, dated))) < 2:
        return False
    return all(MIDNIGHT.fullmatch(cell) for _, row in rows for cell in row if cell[:1].isdigit())


def _column(rows: Sequence[Line], at: int) -> list[str]:
    return [cells[at] for _, cells in rows if at < len(cells)]


def _rows_of(recording: Recording, first: TablePart, others: Iterator[TablePart]) -> Iterator[Block]:
    """Yield the first part's blocks, and then the rows of the others, with lines that go on counting."""
    assert first.header is not None  # noqa: S101 - only tables are joined
    parts = recording.joined[first.part.name] = []
    last_line = 0
    for part, _, header, *_ in chain([first], others):
        assert header is not None  # noqa: S101
        assert not isinstance(part.content, str | NoReadings)  # noqa: S101
        before = last_line
        parts.append(JoinedPart(before, part.file or recording.file, part.name))
        for block in part.content:
            has_head = before and block.lines and block.lines[0] < header.first_line
            lines, rows = from_line(block, header.first_line) if has_head else block
            if header.names != first.header.names:
                rows = _reordered(rows, [header.names.index(name) for name in first.header.names])
            if lines:
                last_line = before + lines[-1]
                yield Block(_shifted(lines, before), rows)


def _shifted(lines: Sequence[int], before: int) -> Sequence[int]:
    if isinstance(lines, range):
        return range(before + lines.start, before + lines.stop)
    return [before + line for line in lines]


def _reordered(rows: Sequence[list[str]], places: Sequence[int]) -> Sequence[list[str]]:
    """Return rows with the cells of these places first. A short row gets blanks."""
    if isinstance(rows, CodedRows) and rows.width == len(places):
        return rows.in_order(places)
    padded = (row + [""] * (len(places) - len(row)) for row in rows)
    return [[row[at] for at in places] + row[len(places) :] for row in padded]
