"""The areas within which homes share and trade. In all arrays, the rows of an area's homes are adjacent."""

from collections.abc import Mapping
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

ONE_POOL: Final = ""
"""The name of the only area if the user has named no column of areas."""


class Areas:
    """A areas of N homes in all. `sizes` has each area's number of homes, in the order of the rows.

    Attributes
    ----------
    starts : (A,), the row of each area's first home
    of_home : (N,), the index of each home's area
    """

    def __init__(self, sizes: Mapping[str, int]) -> None:
        self.sizes = sizes
        counts = np.array(list(sizes.values()))
        self.starts = counts.cumsum() - counts
        self.of_home = np.repeat(np.arange(len(counts)), counts)

    def __len__(self) -> int:
        return len(self.sizes)

    def rows(self, name: str) -> slice:
        """Return the rows of an area's homes."""
        start = int(self.starts[list(self.sizes).index(name)])
        return slice(start, start + self.sizes[name])

    def sums(self, values: NDArray[Any]) -> NDArray[Any]:
        """Add up the rows of each area's homes: (N, ...) becomes (A, ...). Truth values are counted."""
        return np.add.reduceat(values, self.starts, dtype=np.result_type(values, np.int64))

    def for_homes(self, values: NDArray[Any], homes: slice = slice(None)) -> NDArray[Any]:
        """Return the row of each home's area; a single row, which broadcasts, if all are in one area."""
        areas = self.of_home[homes]
        return values[areas[:1] if areas[0] == areas[-1] else areas]
