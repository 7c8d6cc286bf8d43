"""Find the column that tells a table's homes apart, if no heading says so, and ask the user about it."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final

from market.meter_files.curves.recording import Recording, read_options
from market.meter_files.meter_table.header import Header
from market.meter_files.meter_table.roles import Roles
from market.meter_files.meter_table.row_times import RowTimes
from market.meter_files.tables.moments import is_moment
from market.meter_files.tables.table import Block
from wattloom.messages import Message

FEWEST_CONFLICTS: Final = 3
MANY_CONFLICTS: Final = 120
"""Fewer repeated times than this may be the repeated hour of autumn, unless they are a quarter of all."""

Cells = Sequence[Sequence[str]]


class HomeColumnFinder:
    """Looks for rows that have the same time and kind but other values, and for a column that explains them.

    `sample` has the table's first rows by column. The user has described the columns `described`.
    """

    def __init__(
        self,
        recording: Recording,
        header: Header,
        times: RowTimes,
        roles: Roles,
        described: Collection[int],
        sample: Cells,
    ) -> None:
        self._recording = recording
        self._header = header
        self._roles = roles
        self._sample = sample
        self._keys = [*times.start, *times.zones, *roles.kinds, *([] if roles.unit is None else [roles.unit])]
        self._values = [column.places[0] for column in roles.values if column.fixed is None]
        known = {*self._keys, *times.end, *header.timed, *roles.qualities, *described}
        for column in roles.values:
            has_meaning = column.fixed or column.home or column.name.unit or column.name.directions
            if has_meaning or column.name.energy or not all(map(str.isdecimal, sample[column.places[0]])):
                known.update(column.places)
        self._candidates = [
            at for at, cells in enumerate(sample) if at not in known and cells and not is_moment(cells[0])
        ]

    def watch(self, blocks: Iterable[Block]) -> Iterator[Block]:
        """Ask about the sample, and return the blocks. One home may fill it, so they are watched too."""
        if self._ask(self._sample, self._candidates):
            return iter(blocks)
        seen = {at: cells for at in self._candidates if len(cells := set(self._sample[at])) == 1}
        return self._watched(blocks, seen) if seen else iter(blocks)

    def _watched(self, blocks: Iterable[Block], seen: dict[int, set[str]]) -> Iterator[Block]:
        for block in blocks:
            columns = block.columns(len(self._sample)) if seen else []
            if changed := [at for at, cells in seen.items() if not cells.issuperset(columns[at])]:
                both = [[*first, *later] for first, later in zip(self._sample, columns, strict=True)]
                if self._ask(both, changed):
                    seen.clear()
                else:
                    for at in changed:
                        seen[at].update(columns[at])
            yield block

    def _ask(self, columns: Cells, candidates: Sequence[int]) -> bool:
        """Ask about the candidate with the fewest different cells that resolves nearly all conflicts."""
        rows = len(columns[0])
        fewest = max(min(rows // 4, MANY_CONFLICTS), FEWEST_CONFLICTS)
        if not candidates or (conflicts := self._conflicts(columns, self._keys, candidates)) < fewest:
            return False
        different = {at: len(set(columns[at])) for at in candidates}
        for at in sorted(candidates, key=different.__getitem__):
            is_row_number = different[at] > 0.9 * rows and conflicts < 0.9 * rows
            if not is_row_number and 10 * self._conflicts(columns, [*self._keys, at], candidates) < conflicts:
                label = self._header.labels[at]
                meanings = ["home", "kind"] if label in self._roles.possible_kinds else ["home"]
                problem = Message("tells apart rows with the same time; it may name their meters")
                options = read_options(label, *meanings)
                self._recording.question(
                    Message("column %(column)s", column=label),
                    self._header.line,
                    label,
                    problem,
                    options,
                    ("columns", label),
                )
                return True
        return False

    def _conflicts(self, columns: Cells, keys: Sequence[int], candidates: Sequence[int]) -> int:
        """Count the further values that rows with the same keys have, in the value column that has most."""
        row_keys = list(zip(*(columns[at] for at in keys), strict=True)) or [()] * len(columns[0])
        if len(set(row_keys)) == len(row_keys):
            return 0
        counts = [0]
        for at in set(self._values).difference(candidates) or self._values:
            pairs = {(key, cell) for key, cell in zip(row_keys, columns[at], strict=True) if cell.strip()}
            counts.append(len(pairs) - len({key for key, _ in pairs}))
        return max(counts)
