"""Find a table's header, the title lines around it, and the layout that matches it.

The rows are found first, by their dates. The header is then the line above them that names their time, so a
title can never be taken for it.
"""

import re
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from market.meter_files.curves.recording import Recording
from market.meter_files.meter_table.layouts import Layout, built_in, described_in, recognise
from market.meter_files.meter_table.vocabulary import fold, read_name
from market.meter_files.tables.moments import is_clock, is_day_number, is_moment, is_unix_time
from market.meter_files.tables.table import HEADER_WITHIN_LINES, Line, NoReadings
from market.meter_files.tables.times import TIME
from wattloom.messages import Message

DATED_TITLES = 4
"""Maximum number of title lines with a date in the date column."""
CLOCKS_IN_HEADER, MOMENTS_IN_HEADER = 23, 6
"""A line with this many distinct times is a header whose columns are intervals."""


class Header(NamedTuple):
    """A table's header row, with its title lines and its recognised layout.

    Attributes
    ----------
    line, names : the header's number and cells
    titles : all other lines before the first row
    first_line : the number of the first row
    timed : the columns that are named by a time; empty if each row has one time
    """

    line: int
    names: list[str]
    titles: list[Line]
    first_line: int
    layout: Layout
    timed: tuple[int, ...] = ()

    @property
    def labels(self) -> list[str]:
        """A unique label for each column; the column's number is added if its name is blank or repeated."""
        counts = Counter(self.names)
        return [
            name if name and counts[name] == 1 else f"{name} (number {at + 1})".strip()
            for at, name in enumerate(self.names)
        ]


def find_header(recording: Recording, head: Sequence[Line]) -> Header:
    """Find the header among a table's first lines; raise `NoReadings` if there is none."""
    timed: tuple[int, ...] = ()
    for place, (_, cells) in enumerate(head[:HEADER_WITHIN_LINES]):
        if timed := _timed(cells):
            first, candidates = place + 1, [place]
            break
    else:
        first, candidates = _first_row(recording, head)
    if first >= len(head):
        raise _no_rows(recording)
    titles = [cell for _, cells in head[:first] for cell in cells[:2] if cell]
    place = candidates[0]
    layout = Layout()
    for layouts in (list(described_in(recording.answers.layouts)), built_in()):
        found = ((at, recognise(layouts, head[at][1], titles)) for at in candidates)
        if known := [(at, each) for at, each in found if each is not None]:
            # A line of IDs is the last choice.
            place, layout = min(known, key=lambda each: each[1].home_columns)
            recording.has_own_layout = layouts is not built_in()
            break
    others = [line for at, line in enumerate(head[:first]) if at != place]
    return Header(*head[place], others, head[first][0], layout, timed)


def _timed(cells: Sequence[str]) -> tuple[int, ...]:
    for is_time, least in ((is_clock, CLOCKS_IN_HEADER), (is_moment, MOMENTS_IN_HEADER)):
        places = tuple(at for at, cell in enumerate(cells) if is_time(cell))
        if len({cells[at] for at in places}) >= max(least, len(places) - 4) and 2 * len(places) > len(cells):
            return places
    return ()


def _first_row(recording: Recording, head: Sequence[Line]) -> tuple[int, list[int]]:
    """Return the index of the first data row, and those of possible headers, the most likely first."""
    if len(head) < 2:
        raise _no_rows(recording)
    dated, column = _dated(head)
    named = [
        at
        for at, (_, cells) in enumerate(head[:HEADER_WITHIN_LINES])
        if TIME.search(fold(_cell(cells, column))) and at not in dated and _is_text(cells)
    ]
    last = max((at for at in named if sum(row < at for row in dated) <= DATED_TITLES), default=-1)
    first = next((at for at in dated if at > last and at > 0), 0)
    if not dated or not 0 < first <= HEADER_WITHIN_LINES:
        line, cells = max(head[:HEADER_WITHIN_LINES], key=lambda each: len(each[1]))
        problem = Message(
            "no header names a time and energy; this line has %(cells)s", cells=", ".join(cells)[:200]
        )
        remedy = Message(
            "give a table with dates and times, such as the columns slot_start, home_id and load_kwh"
        )
        raise NoReadings(file=recording.file, part=recording.part, line=line, problem=problem, remedy=remedy)
    texts = [at for at in range(first) if _is_text(head[at][1])]
    if not texts:
        problem = Message("has no header above its rows")
        remedy = Message("add a line such as slot_start,load_kwh")
        raise NoReadings(
            file=recording.file, part=recording.part, line=head[0][0], problem=problem, remedy=remedy
        )

    def likelihood(at: int) -> tuple[bool, bool, bool, int]:
        cells = head[at][1]
        is_wide = len(cells) >= max(place for place, cell in enumerate(head[first][1], 1) if cell)
        is_units = all(
            read_name(cell).unit and len(cell) < 7
            for place, cell in enumerate(cells)
            if cell and place != column
        )
        return is_wide, at in named, not is_units or (at == texts[-1] == last and len(named) == 1), at

    return first, sorted(texts, key=likelihood, reverse=True)


def _dated(head: Sequence[Line]) -> tuple[list[int], int]:
    """Find the column with the most dates; return the indices of its dated lines, and its own index."""
    for is_date in (is_moment, is_day_number, is_unix_time):
        counts = Counter(at for _, cells in head for at, cell in enumerate(cells[:50]) if is_date(cell))
        if counts and (max(counts.values()) > DATED_TITLES or len(head) <= 2 * DATED_TITLES + 2):
            column = min(counts, key=lambda at: (-counts[at], at))
            return [at for at, (_, cells) in enumerate(head) if is_date(_cell(cells, column))], column
    return [], 0


def _cell(cells: Sequence[str], column: int) -> str:
    return cells[column] if column < len(cells) else ""


def _is_text(cells: Sequence[str]) -> bool:
    return (
        sum(map(bool, cells)) > (cells[0] != "")
        and not any(map(is_moment, cells))
        and not all(re.fullmatch(r"[-+\d.,]*", cell) for cell in cells)
    )


def _no_rows(recording: Recording) -> NoReadings:
    remedy = Message("give a table with a header and measurements")
    return NoReadings(file=recording.file, part=recording.part, problem=Message("has no rows"), remedy=remedy)
