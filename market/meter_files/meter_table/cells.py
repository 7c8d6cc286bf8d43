"""The numbers and quality codes of a table's rows; each different text is read once."""

from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import Any, TypeVar

import numpy as np
import numpy.typing as npt

from market.homes.checks import FloatArray
from market.local_time import Ints
from market.meter_files.columns import Channel
from market.meter_files.curves.quality import UNREADABLE, ZERO_WORDS, Quality, quality_in
from market.meter_files.curves.recording import Recording, read_options
from market.meter_files.meter_table.header import Header
from market.meter_files.meter_table.layouts import key_for
from market.meter_files.meter_table.roles import Roles, ValueColumn
from market.meter_files.meter_table.vocabulary import fold
from market.meter_files.tables.coded import Coded
from market.meter_files.tables.numbers import EITHER, GAPS, NotANumber
from market.meter_files.tables.table import DataError, clean
from market.meter_files.tables.times import Samples
from wattloom.messages import Message

ZERO = 4
"""A quality code in addition to those of `Quality`, which means that a blank cell is a measured zero."""
MAX_REMEMBERED = 100_000

KeyT = TypeVar("KeyT", bound=Hashable)


class Memo(dict[KeyT, Any]):
    """A cache that parses each distinct cell once."""

    def __init__(self, work: Callable[[KeyT], object]) -> None:
        self._work = work

    def __missing__(self, key: KeyT) -> object:
        found = self[key] = self._work(key)
        return found

    def of(self, cells: Iterable[KeyT], count: int, kind: type[np.generic]) -> npt.NDArray[Any]:
        """Return the parsed value of each cell, as an array."""
        if isinstance(cells, Coded):
            return self.of(cells.cells, len(cells.cells), kind).take(cells.codes)
        return np.fromiter(map(self.__getitem__, cells), kind, count)


class Cells:
    """Parses the numbers and quality codes in a table's P value columns, whose indices are `places`."""

    def __init__(
        self, recording: Recording, header: Header, roles: Roles, columns: Sequence[ValueColumn]
    ) -> None:
        self._recording = recording
        self._header = header
        self._roles = roles
        self.places = [at for column in columns for at in column.places]
        self._quality_places = [column.quality for column in columns for _ in column.places]
        self._number_of = Memo(self._number)
        self._quality_of = Memo(self._quality)
        self._bad: dict[tuple[int, int], tuple[int, int, str]] = {}

    def read(self, columns: Samples, groups: Ints, lines: Ints) -> tuple[FloatArray, npt.NDArray[np.int8]]:
        """Return values and qualities, (R, P); non-numeric cells become gaps, which `fault` reports."""
        count = len(lines)
        roles = self._roles
        if len(self._number_of) > MAX_REMEMBERED:
            self._number_of.clear()
        values = np.array([self._number_of.of(columns[at], count, np.float64) for at in self.places]).T
        is_bad = np.isinf(values)
        bad_places = np.argwhere(is_bad).tolist() if is_bad.any() else []
        for row, place in bad_places:
            at = self.places[place]
            self._bad.setdefault((int(groups[row]), at), (int(lines[row]), at, clean(columns[at][row])))
            values[row, place] = np.nan
        codes = {at: self._quality_of.of(columns[at], count, np.int8) for at in roles.qualities}
        measured = np.full(count, Quality.MEASURED, dtype=np.int8)
        marks = np.array([measured if at is None else codes[at] for at in self._quality_places]).T
        if codes:
            values[(marks == ZERO) & np.isnan(values)] = 0.0
            values[marks == Quality.MISSING] = np.nan
        if roles.substitute is not None:
            given = self._number_of.of(columns[roles.substitute], count, np.float64)[:, None]
            marks = np.where(np.isnan(given), marks, np.clip(marks, Quality.ESTIMATED, Quality.PROVISIONAL))
            if len(self.places) == 1:
                values = np.where(np.isnan(values) & np.isfinite(given), given, values)
        marks = np.minimum(marks, Quality.MEASURED.value).astype(np.int8)
        if bad_places:
            marks[is_bad & np.isnan(values)] = UNREADABLE
        return values, marks

    def fault(self, column: ValueColumn, group: int) -> DataError | None:
        """Return the error for the first non-numeric cell of a column within a group of rows, if any."""
        found = [self._bad.pop((group, at)) for at in column.places if (group, at) in self._bad]
        if not found:
            return None
        line, at, cell = min(found)
        try:
            self._recording.number(line, self._header.names[at], cell)
        except DataError as fault:
            if column.fixed is not None or len(column.places) > 1 or not EITHER.fullmatch(cell):
                return fault
            if column.name.net:
                role = "net"
            elif column.described:
                role = "use" if column.name.channel is Channel.LOAD else "generation"
            else:
                role = "energy"
            options = read_options(column.label, f"{role}, decimal point", f"{role}, decimal comma")
            return self._recording.ask(line, column.label, fault.problem, options)
        problem = Message("%(cell)s is too large", cell=repr(cell))
        remedy = Message("correct it")
        return self._recording.fail(line, self._header.names[at], problem, remedy)

    def _number(self, cell: str) -> float:
        text = clean(cell)
        try:
            return self._recording.notation.read(text)
        except NotANumber:
            return np.nan if text.lower() in GAPS else np.inf

    def _quality(self, cell: str) -> int:
        codes = self._header.layout.quality or {}
        text = clean(cell)
        said = None if (key := key_for(codes, text)) is None else codes[key]
        if said == "zero" or (said is None and fold(text) in ZERO_WORDS):
            return ZERO
        return quality_in(text) if said is None else Quality[said.upper()]
