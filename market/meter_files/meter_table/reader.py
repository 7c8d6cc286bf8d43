"""Read a table of times and values: interpret its head, then pass its rows to `table_rows`."""

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice

from market.meter_files.columns import Channel, Label
from market.meter_files.curves.recording import Recording
from market.meter_files.findings import WarningKind
from market.meter_files.meter_table.factors_and_zones import follow_stated_zone
from market.meter_files.meter_table.header import Header, find_header
from market.meter_files.meter_table.home_column import HomeColumnFinder
from market.meter_files.meter_table.layouts import Meaning
from market.meter_files.meter_table.look_ahead import look_ahead
from market.meter_files.meter_table.meanings import Meanings, said_of
from market.meter_files.meter_table.part_names import PartName, suggested
from market.meter_files.meter_table.roles import Columns
from market.meter_files.meter_table.row_times import RowTimes
from market.meter_files.meter_table.table_rows import RowReader
from market.meter_files.meter_table.time_columns import find_time_columns, time_candidates
from market.meter_files.meter_table.titles import Titles
from market.meter_files.meter_table.vocabulary import METER_ID
from market.meter_files.tables import table
from market.meter_files.tables.numbers import Notation, shown_mark
from market.meter_files.tables.table import LOOK_AT_LINES, Block, NoReadings, clean, lines_of
from wattloom.messages import Message

NO_NAME = PartName()
LOOK_AT_BLOCKS = 2
"""Number of blocks sampled to detect column roles and the formats of numbers and dates."""
NEGATIVE = re.compile(r"[-\N{MINUS SIGN}][0.,]*[1-9]")
WITH_OFFSET = re.compile(r"\d{4}.*\d:\d\d(:\d\d[.\d]*)? ?(Z|\+\d\d:?\d\d)$|T[\d:.]+-\d\d:?\d\d$")


def record_table(
    recording: Recording, blocks: Iterator[Block], *, sheet: str = "", named: PartName = NO_NAME
) -> None:
    """Record a table with homes in rows or columns, and times in rows or columns.

    Raises
    ------
    NoReadings : no header with times and values
    DataError : a cell is not what its column holds
    """
    first = _first_blocks(blocks)
    header = find_header(recording, list(islice(lines_of(first), LOOK_AT_LINES)))
    names = header.names
    if starts := _repeated_header_starts(names):
        _side_by_side(recording, [*first, *blocks], starts, sheet, named)
        return
    first = [from_line(block, header.first_line) for block in first]
    cells = [list(chain(*each)) for each in zip(*(block.columns(len(names)) for block in first), strict=True)]
    samples = [_distinct_values(column, name) for name, column in zip(names, cells, strict=True)]
    recording.follow(header.layout)
    said = _described(recording, header)
    _draft(recording, header)

    said_roles = {at: each.role for at, each in said.items()}
    candidates = time_candidates(header, samples, said_roles)
    if not header.timed and (again := look_ahead(blocks, cells, samples, candidates)):
        blocks = again
        samples = [_distinct_values(column, name) for name, column in zip(names, cells, strict=True)]
    places = find_time_columns(recording, header, samples, said_roles)
    has_offsets = any(WITH_OFFSET.search(cell) for at in places.start for cell in samples[at][:1])
    zones = {} if has_offsets else follow_stated_zone(recording, header, places)
    times = RowTimes(recording, header, places, samples, cells)
    _choose_time_label(recording, times)

    titles = Titles(header, recording.findings, sheet=sheet, named=named, zones=zones)
    titles.hint_generation |= Channel.PV in suggested(recording.file.name)
    roles = Columns(recording, header, titles, samples, said).roles(times)
    recording.possible_kinds = roles.possible_kinds
    if not roles.values:
        raise _no_values_error(recording, header)
    numbers = (cell for each in roles.values for at in each.places for cell in samples[at])
    mark = next((each.mark for each in said.values() if each.mark), None)
    recording.notation = Notation(mark or shown_mark(numbers), is_stated=bool(mark))
    rows: Iterator[Block] = chain(_taken(first), blocks)
    if roles.home is None:
        rows = HomeColumnFinder(recording, header, times, roles, said.keys(), cells).watch(rows)
    meanings = Meanings(recording, header, titles, roles)
    for column in roles.values:
        if any(NEGATIVE.match(cell) for cell in samples[column.places[0]]):
            meanings.note_negative(column)
    del cells
    RowReader(recording, header, times, roles, meanings, titles.home, samples).record(rows)
    meanings.ask_open_questions()
    if not all(column.name.counter or column.fixed for column in roles.values):
        times.doubt_midnight()


def _first_blocks(blocks: Iterator[Block]) -> list[Block]:
    """Take the blocks of the sample. It needs more of them if a table comes in many short files."""
    first = list(islice(blocks, LOOK_AT_BLOCKS))
    width = max((len(block.rows[-1]) for block in first if block.lines), default=1)
    missing_rows = table.BLOCK_CELLS // max(width, 1) - sum(len(block.lines) for block in first)
    while missing_rows > 0 and (block := next(blocks, None)) is not None:
        first.append(block)
        missing_rows -= len(block.lines)
    return first


def _repeated_header_starts(names: Sequence[str]) -> list[int]:
    """Return the first column of each table, if the header is the same one several times side by side."""
    starts = [at for at, name in enumerate(names) if name and name == names[0]]
    if len(starts) < 2:
        return []
    headers = {tuple(names[at : at + starts[1]]) for at in starts}
    return starts if len(headers) == 1 else []


def _distinct_values(column: Sequence[str], name: str) -> list[str]:
    """Return a column's different cells, without empty ones and repetitions of its name."""
    return [cell for cell in map(clean, dict.fromkeys(column)) if cell and cell != name]


def _choose_time_label(recording: Recording, times: RowTimes) -> None:
    """Decide whether times name the start or the end of an interval, and warn if the user says otherwise."""
    if times.is_certain or not recording.label:
        recording.label = times.label
    given = recording.given.label
    if given and times.label not in (None, given):
        edge = Message("the start") if times.label is Label.START else Message("the end")
        if times.is_certain:
            text = Message(
                "--label %(label)s has no effect, because the file says that times name %(edge)s",
                label=given,
                edge=edge,
            )
        else:
            text = Message(
                "--label %(label)s is followed, although the file says that times name %(edge)s",
                label=given,
                edge=edge,
            )
        recording.findings.warn(text, WarningKind.CLOCK)


def _no_values_error(recording: Recording, header: Header) -> NoReadings:
    names = ", ".join(header.names)[:200]
    if recording.weather:
        problem = Message("holds no temperature; its header has %(names)s", names=names)
    else:
        problem = Message("holds no electric energy; its header has %(names)s", names=names)
    example = "temp_c" if recording.weather else "load_kwh"
    return NoReadings(
        file=recording.file,
        part=recording.part,
        line=header.line,
        problem=problem,
        remedy=Message("name a column such as %(example)s", example=example),
    )


def _described(recording: Recording, header: Header) -> dict[int, Meaning]:
    """Return the meanings that the user or the layout gives to columns, by column index."""
    found = {}
    timed = set(header.timed)
    for at, (name, label) in enumerate(zip(header.names, header.labels, strict=True)):
        if at not in timed and (meaning := said_of(recording, header.layout.columns, label, name)):
            found[at] = meaning
    return found


def _taken(blocks: list[Block]) -> Iterator[Block]:
    while blocks:
        yield blocks.pop(0)


def from_line(block: Block, line: int) -> Block:
    """Return the rows of a block from a line on."""
    before = sum(number < line for number in block.lines[: 50 * LOOK_AT_LINES])
    return Block(block.lines[before:], list(block.rows)[before:] if before else block.rows)


def _side_by_side(
    recording: Recording, blocks: Sequence[Block], starts: Sequence[int], sheet: str, named: PartName
) -> None:
    """Record tables that stand beside each other, such as one of days and one of quarter hours."""
    reasons = []
    for start in starts:
        cut = (Block(lines, [row[start : start + starts[1]] for row in rows]) for lines, rows in blocks)
        try:
            record_table(recording, cut, sheet=sheet, named=named)
        except NoReadings as reason:
            subject = Message("columns %(first)s to %(last)s", first=start + 1, last=start + starts[1])
            recording.findings.ignored(subject, reason.problem)
            reasons.append(reason)
    if len(reasons) == len(starts):
        raise reasons[0]


def _draft(recording: Recording, header: Header) -> None:
    """Start a draft layout for this table from the recognised layout and the user's answers."""
    layout, answers = header.layout, recording.answers
    timed = set(header.timed)
    names: Iterable[str] = (name for at, name in enumerate(header.names) if name and at not in timed)
    has_homes = answers.home_columns or layout.home_columns
    columns = {name: said for name, said in recording.meanings.items() if name in header.labels}
    recording.findings.draft |= {
        "name": layout.name or recording.default_home,
        "header": list(dict.fromkeys(METER_ID.sub("*", name) for name in names))[: 3 if has_homes else None],
        "titles": list(layout.titles),
        "time_zone": recording.zone,
        "clock": answers.clock,
        "label": recording.label,
        "unit": answers.unit,
        "dates": answers.dates,
        "direction": answers.direction,
        "usual_direction": layout.usual_direction,
        "home_columns": has_homes,
        "home_prefix": layout.home_prefix,
        "sums_repeated_hour": layout.sums_repeated_hour,
        "columns": (layout.columns or {}) | dict.fromkeys(answers.counter, "energy, counter") | columns,
        "rows": (layout.rows or {})
        | {name: said for name, said in recording.meanings.items() if name not in columns},
        "quality": layout.quality,
    }
