"""Columns that hold each different text once, so that a reader parses it once for millions of rows."""

from collections.abc import Iterator, Sequence
from typing import Any, TypeVar

import numpy as np
import numpy.typing as npt

from market.meter_files.tables.table import FlatRows

CellT = TypeVar("CellT")


class Coded(Sequence[CellT]):
    """A column as its different `cells`, in the order of their first rows, and each row's index into them."""

    def __init__(self, cells: Sequence[CellT], codes: npt.NDArray[np.integer]) -> None:
        self.cells = cells
        self.codes = codes

    def __len__(self) -> int:
        return self.codes.size

    def __getitem__(self, row: int) -> CellT:  # type: ignore[override]
        return self.cells[int(self.codes[row])]

    def __iter__(self) -> Iterator[CellT]:
        return map(self.cells.__getitem__, self.codes.tolist())

    def where(self, is_kept: npt.NDArray[np.bool_]) -> "Coded[CellT]":
        """Return the column with some of its rows."""
        kept = self.codes[is_kept]
        first_rows, codes = _numbered(kept)
        return Coded([self.cells[code] for code in kept[first_rows].tolist()], codes)


class CodedRows(FlatRows):
    """Rows of equal width, stored as coded columns."""

    def __init__(self, columns: Sequence[Coded[str]]) -> None:
        self._columns = columns
        self.width = len(columns)

    def __len__(self) -> int:
        return len(self._columns[0])

    def __getitem__(self, row: int) -> list[str]:  # type: ignore[override]
        return [column[row] for column in self._columns]

    def __iter__(self) -> Iterator[list[str]]:
        return map(list, zip(*self._columns, strict=True))

    def beside(self, columns: Sequence[Coded[str]]) -> "CodedRows":
        """Return the rows with further columns."""
        return CodedRows([*self._columns, *columns])

    def in_order(self, places: Sequence[int]) -> "CodedRows":
        """Return the rows with the columns of these places."""
        return CodedRows([self._columns[at] for at in places])

    def columns(self) -> list[Sequence[str]]:
        """Return the cells column by column."""
        return list(self._columns)


def row_keys(columns: Sequence[Sequence[str]]) -> Sequence[Any]:
    """Return a key for each row: its cell if there is one column, and otherwise the tuple of its cells."""
    if len(columns) == 1:
        return columns[0]
    coded = [column for column in columns if isinstance(column, Coded)]
    if not coded:
        return list(zip(*columns, strict=True))
    codes = coded[0].codes.astype(np.int64)
    for column in coded[1:]:
        first_rows, codes = _numbered(codes * len(column.cells) + column.codes)
    distinct = [Coded(column.cells, column.codes[first_rows]) for column in coded]
    return Coded(list(zip(*distinct, strict=True)), codes)


def _numbered(values: npt.NDArray[np.integer]) -> tuple[npt.NDArray[np.int64], npt.NDArray[np.int64]]:
    """Return the first row of each different value, in ascending order, and each row's index into these."""
    _, first_rows, ranks = np.unique(values, return_index=True, return_inverse=True)
    order = np.argsort(first_rows)
    return first_rows[order], np.argsort(order)[ranks]
