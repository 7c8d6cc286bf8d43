"""Read a table's rows in blocks and by column, so that millions of rows take only seconds."""

from collections.abc import Iterable, Sequence
from itertools import compress, pairwise, repeat
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from market.meter_files.columns import Channel, Value
from market.meter_files.curves.recording import NO_OFFSET, Recording
from market.meter_files.findings import WarningKind
from market.meter_files.meter_table.cells import Cells, Memo
from market.meter_files.meter_table.header import Header
from market.meter_files.meter_table.meanings import Meanings, ValueSource
from market.meter_files.meter_table.odd_rows import SUMS_OF_INTERVALS, OddRows
from market.meter_files.meter_table.roles import SUMS, Roles
from market.meter_files.meter_table.row_times import WHOLE_DAY, RowTimes, When
from market.meter_files.tables.coded import Coded, row_keys
from market.meter_files.tables.moments import Moment
from market.meter_files.tables.numbers import GAPS
from market.meter_files.tables.table import MAX_KEY, Block, clean
from market.meter_files.tables.times import Samples
from market.meter_files.tables.zones import Bools
from wattloom.messages import Message, figure

MAX_GROUPS = 200_000
"""Most combinations of home, kind and unit in a table."""

Column = npt.NDArray[Any]


class _Batch(NamedTuple):
    """Parsed rows as arrays of length R; `values` and `qualities` have one column per value column."""

    groups: Column
    lines: Column
    clock_s: Column
    offset_s: Column
    length_s: Column
    values: Column
    qualities: Column


def _rows_of(column: Sequence[str], is_kept: Bools) -> Sequence[str]:
    if is_kept.all():
        return column
    return column.where(is_kept) if isinstance(column, Coded) else list(compress(column, is_kept.tolist()))


class RowReader:
    """Parses the rows below one header, and appends their values to the recording's series."""

    def __init__(
        self,
        recording: Recording,
        header: Header,
        times: RowTimes,
        roles: Roles,
        meanings: Meanings,
        home: str,
        samples: Samples,
    ) -> None:
        self._recording = recording
        self._header = header
        self._times = times
        self._roles = roles
        self._meanings = meanings
        self._home = home
        self._columns = meanings.columns
        self._cells = Cells(recording, header, roles, self._columns)
        self._keys = [at for at in (roles.home, roles.unit) if at is not None] + roles.kinds
        self._one_home = (
            samples[roles.home][0] if roles.home is not None and len(samples[roles.home]) == 1 else ""
        )
        self._groups: list[tuple[str, str, tuple[str, ...]]] = []
        self._group_of = Memo(self._new_group)
        self._is_wanted = Memo(self._wants_cell)
        has_home_columns = any(column.home for column in self._columns)
        self._chosen_by = roles.home if recording.chooses_homes and not has_home_columns else None
        self._odd_rows = OddRows(
            recording, header, times, keys=self._keys, values=self._cells.places, home=roles.home
        )

    def record(self, blocks: Iterable[Block]) -> None:
        """Record every row."""
        batches = list[_Batch]()
        count = 0
        kept_per_row = sum(len(each.places) for each in self._columns if each.fixed is None)
        for block in blocks:
            if (batch := self._batch(block)) is not None:
                self._recording.count(len(batch.lines) * kept_per_row)
                batches.append(batch)
                count += len(batch.lines)
            if batches and self._recording.is_due(count, len(self._groups)):
                self._add(batches)
                self._recording.spill()
                count = 0
        if batches:
            self._add(batches)

    def _batch(self, block: Block) -> _Batch | None:
        """Parse the rows of a block that have a timestamp and may fall in the requested days."""
        numbers = block.lines
        lines = np.arange(numbers.start, numbers.stop) if isinstance(numbers, range) else np.array(numbers)
        width = len(self._header.names)
        if not lines.size:
            return None
        columns = block.columns(width)
        when = self._times.read(columns, lines.size)
        wanted = when.is_time.copy() if self._times.start else np.array([any(row) for row in block.rows])
        self._odd_rows.check(block, wanted)
        if (sums := wanted & (when.length_s == WHOLE_DAY)).any():
            self._recording.findings.ignored(Message("rows of a day or more"), SUMS_OF_INTERVALS)
            wanted &= ~sums
        if self._chosen_by is not None:
            wanted[wanted] = self._are_wanted(_rows_of(columns[self._chosen_by], wanted))
        self._note_extent(when, wanted)
        wanted &= self._recording.wanted(when.clock_s) if self._times.start else True
        count = int(wanted.sum())
        if not count or not self._cells.places:
            return None
        if count < lines.size:
            columns = [_rows_of(column, wanted) for column in columns]
            lines = lines[wanted]
        keys = [columns[at] for at in self._keys]
        groups = self._group_of.of(row_keys(keys) if keys else repeat((), count), count, np.int64)
        times = when.clock_s[wanted], when.offset_s[wanted], when.length_s[wanted]
        return _Batch(groups, lines, *times, *self._cells.read(columns, groups, lines))

    def _are_wanted(self, home_cells: Sequence[str]) -> Bools:
        """Tell which rows belong to wanted homes, so that the other rows count for no limit."""
        return self._is_wanted.of(home_cells, len(home_cells), np.bool_)

    def _wants_cell(self, cell: str) -> bool:
        home = clean(cell)
        if not home or len(home) > MAX_KEY or SUMS.fullmatch(home.lower()):  # these are reported later
            return True
        if home != self._one_home:
            self._one_home = ""
        return self._recording.wants_home(self._header.layout.home_prefix + home)

    def _note_extent(self, when: When, is_time: Bools) -> None:
        clock_s, offset_s = when.clock_s[is_time], when.offset_s[is_time]
        if clock_s.size and self._times.shifts is None:
            ends = [
                Moment(int(clock_s[at]), None if offset_s[at] == NO_OFFSET else int(offset_s[at]))
                for at in (clock_s.argmin(), clock_s.argmax())
            ]
            ends = sorted([*ends, *self._recording.extent], key=lambda each: each.clock_s)
            self._recording.extent = ends[0], ends[-1]

    def _new_group(self, key: Sequence[str]) -> int:
        """Register a new combination of home, unit and row kinds, and return its index."""
        cells = dict(zip(self._keys, map(clean, (key,) if isinstance(key, str) else key), strict=True))
        if (at := next((at for at, cell in cells.items() if len(cell) > MAX_KEY), None)) is not None:
            problem = Message("has a cell of more than %(limit)s characters", limit=figure(MAX_KEY, ","))
            raise self._recording.fail(None, self._header.names[at], problem, Message("correct it"))
        if len(self._groups) >= MAX_GROUPS:
            problem = Message(
                "has more than %(limit)s homes and kinds of rows", limit=figure(MAX_GROUPS, ",")
            )
            raise self._recording.fail(None, None, problem, Message("split it into files of fewer homes"))
        home, unit = ("" if at is None else cells[at] for at in (self._roles.home, self._roles.unit))
        self._groups.append(
            (home, "" if unit.lower() in GAPS else unit, tuple(cells[at] for at in self._roles.kinds))
        )
        return len(self._groups) - 1

    def _add(self, batches: list[_Batch]) -> None:
        """Append the buffered rows to their series, by home, kind and interval length; clear `batches`."""
        batch = _Batch(*map(np.concatenate, zip(*batches, strict=True)))
        batches.clear()
        keys = batch.groups * 4_096 + batch.length_s
        if (keys[1:] < keys[:-1]).any():
            order = np.argsort(keys, kind="stable")
            batch = _Batch(*(each[order] for each in batch))
            keys = keys[order]
        edges = np.flatnonzero(keys[1:] != keys[:-1]) + 1
        for begin, end in pairwise([0, *edges.tolist(), keys.size]):
            rows = _Batch(*(each[begin:end] for each in batch))
            home, unit, kinds = self._groups[rows.groups[0]]
            line = int(rows.lines[0])
            first = 0
            if (home := self._home_of(home, line, end - begin)) is None:
                continue
            home_name = home or self._recording.default_home
            for column in self._columns:
                cut = slice(first, first := first + len(column.places))
                own = rows._replace(values=rows.values[:, cut], qualities=rows.qualities[:, cut])
                if (source := self._meanings.source(column, kinds, unit, line, home_name)) is not None:
                    self._add_series(source, column.home or home, own)
                elif (own.values < 0).any():
                    self._meanings.note_negative(column)

    def _home_of(self, cell: str, line: int, rows: int) -> str | None:
        """Return the home of some rows, or None to skip them. If there is one home, its cell may be blank."""
        if self._roles.home is None:
            return self._home
        if not cell and not self._one_home:
            fault = self._recording.fail(
                line, self._header.names[self._roles.home], Message("is blank"), Message("name the home")
            )
            self._recording.skip_rows("", fault, rows)
            return None
        if cell and cell != self._one_home:
            self._one_home = ""
        if SUMS.fullmatch(cell.lower()):
            subject = Message("rows of %(cell)s", cell=cell)
            reason = Message("the sum of the homes")
            self._recording.findings.ignored(subject, reason)
            warning = Message(
                "rows of %(cell)s are taken for the sum of the homes, and do not count", cell=repr(cell)
            )
            self._recording.findings.warn(warning, WarningKind.NOT_COUNTED)
            return None
        return cell or self._one_home

    def _add_series(self, source: ValueSource, home: str, rows: _Batch) -> None:
        name, column, recording = source.name, source.column, self._recording
        home_answer = (home or recording.default_home) if source.follows_home else ""
        home = self._header.layout.home_prefix + home if home else ""
        clock_s = rows.clock_s
        offset_s = rows.offset_s
        lines = rows.lines
        values = rows.values.ravel()
        qualities = rows.qualities.ravel()
        line = int(rows.lines[0])
        length_s = int(rows.length_s[0])
        if len(column.places) > 1 and self._times.shifts is not None:
            clock_s = (clock_s[:, None] + self._times.shifts[0]).ravel()
            lines = lines.repeat(len(column.places))
            offset_s = np.tile(self._times.shifts[1], len(rows.lines))
        channels = {column.fixed or name.channel or Channel.LOAD: values}
        if name.net and not name.counter:
            channels = {Channel.LOAD: np.maximum(values, 0.0), Channel.PV: np.maximum(-values, 0.0)}
        for channel, numbers in channels.items():
            cells = [clock_s, offset_s, numbers, lines, qualities]
            if channel in (Channel.RATING, Channel.CONNECTION):  # constants, so keep only the first value
                cells = [each[~np.isnan(numbers)][:1] for each in cells]
                length_s = 0
            fault = self._cells.fault(column, int(rows.groups[0]))
            if column.fixed is not None and fault is not None:
                recording.leave_out(home or recording.default_home, fault)
            if not cells[0].size:
                continue
            value = Value(column.places[0], column.label, channel, unit=name.unit, counter=name.counter)
            raw = recording.raw_series(line, value, home=home, register=source.register, length_s=length_s)
            raw.extend(*cells)
            if column.fixed is None:
                raw.name, raw.kind, raw.fault = name, source.kind, raw.fault or fault
                raw.home_answer = home_answer
                raw.subject = source.subject
                raw.alternates = any(family != "phase" for family, _ in name.register)
