"""Handle rows that lack a time or have the wrong width: ignore them with a reason, or refuse them."""

import re
from collections.abc import Sequence

import numpy as np

from market.meter_files.curves.recording import Recording
from market.meter_files.meter_table.factors_and_zones import check_factors
from market.meter_files.meter_table.header import Header
from market.meter_files.meter_table.roles import NUMBER
from market.meter_files.meter_table.row_times import RowTimes
from market.meter_files.meter_table.vocabulary import fold
from market.meter_files.tables.table import Block, DataError, Unclear, clean
from market.meter_files.tables.zones import Bools
from wattloom.messages import Message, prefixed

TOTAL = re.compile(r"\b(total\w*|sum|summe|gesamt\w*|totaal|average|mean|mittelwert|max(imum)?|min(imum)?)\b")
"""Words that mark a row of totals."""
ROWS_OF_TOTALS = Message("rows of totals")
SUMS_OF_INTERVALS = Message("sums of the intervals")


class OddRows:
    """Checks a table's irregular rows; `keys` are the indices of the home, unit and kind columns."""

    def __init__(
        self,
        recording: Recording,
        header: Header,
        times: RowTimes,
        *,
        keys: Sequence[int],
        values: Sequence[int],
        home: int | None,
    ) -> None:
        self._recording = recording
        self._times = times
        self._keys = keys
        self._values = values
        self._width = len(header.names)
        self._home = home
        self._prefix = header.layout.home_prefix
        heads = (header.names, *(cells for _, cells in header.titles))
        self._heads = {tuple(filter(None, cells)) for cells in heads}
        self._footer: DataError | None = None
        self._footer_row: Sequence[str] = ()
        self._footer_line = 0

    def check(self, block: Block, is_time: Bools) -> None:
        """Report the irregular rows of the next block; raise `DataError` unless they can be skipped.

        A skipped row is set to false in `is_time`.
        """
        last = int(np.flatnonzero(is_time)[-1]) if is_time.any() else -1
        if self._recording.part_of(block.lines[0]).lines_before >= self._footer_line:
            self._footer = None  # it was the end of an earlier file of the table
        if self._footer is not None and last >= 0:
            self._skip(self._footer_row, self._footer)
            self._footer = None
        for place in sorted({*block.misfits(self._width), *np.flatnonzero(~is_time).tolist()}):
            line, row = block.lines[place], block.rows[place]
            try:
                if is_time[place]:
                    self._require_width(line, row)
                else:
                    self._without_time(line, row, is_below=place > last)
            except DataError as fault:
                self._skip(row, fault)
                is_time[place] = False

    def _skip(self, row: Sequence[str], fault: DataError) -> None:
        home = self._home_of(row)
        # A row without a home or values may be the header of another table.
        has_values = any(NUMBER.fullmatch(clean(row[at])) for at in self._values if at < len(row))
        if has_values and self._home is not None and len(row) == self._width:
            named = clean(row[self._home])
            if named and not self._recording.wants_home(self._prefix + named):
                return
        if isinstance(fault, Unclear) or not (home or has_values):
            raise fault
        self._recording.skip_rows(home, fault)

    def _home_of(self, row: Sequence[str]) -> str:
        """Return the home of a faulty data row, or an empty string if its home cell cannot be trusted."""
        time = next(iter(self._times.start), 0)
        if self._home is None or max(time, self._home + 1) >= len(row) or not clean(row[time])[:1].isdigit():
            return ""
        if len(row) != self._width and any(
            at < self._home for at in self._values
        ):  # its cells may have moved
            return ""
        return (home := clean(row[self._home])) and self._prefix + home

    def _without_time(self, line: int, row: Sequence[str], *, is_below: bool) -> None:
        cells = [*map(clean, row), *[""] * (self._width - len(row))]
        findings = self._recording.findings
        filled = tuple(filter(None, cells))
        if not filled or filled in self._heads:  # blank, or a repeated header of concatenated files
            return
        time = "".join(cells[at] for at in self._times.start)
        has_values = any(NUMBER.fullmatch(cells[at]) for at in self._values)
        if not time[:1].isdigit() and any(TOTAL.search(fold(cell)) for cell in filled):
            findings.ignored(ROWS_OF_TOTALS, SUMS_OF_INTERVALS)
        elif time[:1].isdigit() or not is_below or (has_values and (time or self._footer)):
            if len(row) > self._width:
                self._require_width(line, row)
            raise self._times.fault(line, cells)
        else:
            if self._footer is None:
                self._footer = self._times.fault(line, cells)
                self._footer_row = row
                self._footer_line = line
            place = self._recording.line_name(line)
            findings.ignored(prefixed(place, "; ".join(filled)[:40]), Message("a remark below the table"))
            if not check_factors(findings, place, filled) and has_values:
                warning = Message("%(place)s has values but no time, and is taken for a sum", place=place)
                findings.warn(warning)

    def _require_width(self, line: int, row: Sequence[str]) -> None:
        """Raise `DataError` if a row has extra cells, or lacks a key cell or some of its values."""
        has_values = any(row[at].strip() for at in self._values if at < len(row))
        needed = max((*self._keys, *(self._values if has_values else ())), default=-1)
        if len(row) <= needed or any(cell.strip() for cell in row[self._width :]):
            problem = Message(
                "has %(count)s cells where the header has %(width)s", count=len(row), width=self._width
            )
            remedy = Message(
                "give every row one cell per column, and write decimals with a point between commas"
            )
            raise self._recording.fail(line, None, problem, remedy)
