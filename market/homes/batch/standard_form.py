"""A home's programme in the form that batches solve, and the order in which its matrix is eliminated.

Variables that have only one possible value are taken out, because an interior-point method needs room on both
sides; bounds become inequalities.
"""

from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple, cast

import numpy as np
import numpy.typing as npt
import scipy.sparse as sp
from scipy.sparse.linalg import splu

from market.homes.checks import FloatArray
from market.homes.program import MAX_FORMS, Alike, QuadraticProgram

IntArray = npt.NDArray[np.int64]


@dataclass(frozen=True, slots=True)
class Elimination:
    """The pattern of L in L D L' of a matrix (m, m) whose unknown i is eliminated as number place[i].

    Values live in one array of m + nnz numbers: the diagonal, then L below it column by column, rows
    below[start[j] : start[j + 1]], ascending, in column j.
    """

    place: IntArray
    start: IntArray
    below: IntArray

    @property
    def size(self) -> int:
        """The number of entries in the diagonal and L."""
        return self.place.size + self.below.size

    def where(self, rows: IntArray, columns: IntArray) -> IntArray:
        """Return where the array of values holds the entries (rows, columns), given by unknown."""
        return self._find(self.place[rows], self.place[columns])

    def updates(self) -> tuple[IntArray, IntArray, IntArray]:
        """Return each two entries of a column of L, and the position from which their product is subtracted.

        They are in order of elimination. For a column with rows r0 < r1 < ..., the positions are those of
        (r0, r0), (r1, r0), ..., then (r1, r1), (r2, r1), ...
        """
        counts = np.diff(self.start)
        pairs = {count: np.array(np.triu_indices(count)) for count in set(counts)}
        columns = zip(self.start, counts, strict=False)
        first, second = np.concatenate([at + pairs[count] for at, count in columns], axis=1)
        return first, second, self._find(self.below[second], self.below[first])

    def stages(self) -> IntArray:
        """Return the first column of each run of columns that do not update each other, and then m."""
        size = self.place.size
        firsts = [0]
        first_updated = size
        for column in range(size):
            if column == first_updated:
                firsts.append(column)
                first_updated = size
            if self.start[column] < self.start[column + 1]:
                first_updated = min(first_updated, self.below[self.start[column]])
        return np.array([*firsts, size])

    def _find(self, rows: IntArray, columns: IntArray) -> IntArray:
        m = self.place.size
        keys = np.repeat(np.arange(m), np.diff(self.start)) * m + self.below
        low = np.minimum(rows, columns)
        high = np.maximum(rows, columns)
        return np.where(low == high, low, m + np.searchsorted(keys, low * m + high))


def eliminate(rows: IntArray, columns: IntArray, size: int) -> Elimination:
    """Return the elimination of a symmetric matrix with these entries, ordered by minimum degree.

    Entries may be given twice, and of (i, j) and (j, i) either or both. Source of the elimination tree:
    Davis: Direct Methods for Sparse Linear Systems, SIAM 2006, chapter 4.
    """
    place = _minimum_degree(rows, columns, size)
    low = np.minimum(place[rows], place[columns])
    high = np.maximum(place[rows], place[columns])
    structure: list[set[int]] = [set() for _ in range(size)]
    for column, row in zip(low.tolist(), high.tolist(), strict=True):
        if row > column:
            structure[column].add(row)
    for column in range(size):
        if structure[column]:
            parent = min(structure[column])
            structure[parent] |= structure[column] - {parent}
    counts = [len(entries) for entries in structure]
    below = np.array([row for entries in structure for row in sorted(entries)], dtype=np.int64)
    return Elimination(place=place, start=np.concatenate([[0], np.cumsum(counts)]), below=below)


def _minimum_degree(rows: IntArray, columns: IntArray, size: int) -> IntArray:
    """Return the place of each unknown in SuperLU's multiple minimum degree ordering, (m,)."""
    entries = sp.csc_matrix((np.ones(rows.size), (rows, columns)), shape=(size, size))
    full = entries + entries.T
    dominant = sp.csc_matrix(full + sp.diags(np.asarray(full.sum(axis=0)).ravel() + 1.0))
    factors = splu(
        dominant, permc_spec="MMD_AT_PLUS_A", diag_pivot_thresh=0.0, options={"SymmetricMode": True}
    )
    return np.asarray(factors.perm_c, dtype=np.int64)


@dataclass(frozen=True, slots=True, eq=False)
class Entries:
    """The positions of a sparse matrix's entries: row and column of each, ordered by row and column."""

    row: IntArray
    column: IntArray


FORCING_TOLERANCE = 1e-12
"""Relative tolerance within which a row's least possible value counts as equal to its limit."""


def _fixed_values(program: QuadraticProgram, at_most: Entries, equal: Entries) -> FloatArray:
    """Return the value of each variable that has only one, (n,), and not-a-number for the others.

    A variable is fixed by equal bounds, or by a row whose least value under the bounds is already its limit,
    such as used + fed_in <= 0 at night. Source: Andersen and Andersen: Presolving in linear programming,
    Mathematical Programming 71, 1995: forcing constraints.
    """
    limit = np.concatenate([program.h, program.b, -program.b])
    p, k = program.b.size, program.h.size
    row = np.concatenate([at_most.row, equal.row + k, equal.row + (k + p)])
    column = np.concatenate([at_most.column, equal.column, equal.column])
    factor = np.concatenate([program.G.data, program.A.data, -program.A.data])
    counts = factor != 0.0
    row, column, factor = row[counts], column[counts], factor[counts]
    bounds = np.concatenate([program.lower, program.upper])
    lower, upper = bounds.reshape(2, -1)
    least_at = column + lower.size * (factor < 0)
    tolerance = FORCING_TOLERANCE * (1.0 + np.abs(limit))
    while True:
        least = bounds[least_at]
        activity = np.bincount(row, factor * least, limit.size)
        is_at_limit = np.abs(activity - limit) <= tolerance
        entries = np.flatnonzero(is_at_limit[row])
        is_open = (lower < upper)[column[entries]]
        if not is_open.any():
            return np.where(lower == upper, lower, np.nan)
        forcing = np.bincount(row[entries], is_open, limit.size) > 0
        held = entries[forcing[row[entries]]]
        lower[column[held]] = upper[column[held]] = least[held]


@dataclass(frozen=True, slots=True, eq=False)
class StandardForm:
    """minimise z'Pz / 2 + c.z  subject to  A z = b,  C z <= d; the programme's solution is z + fixed.

    C stacks G, the lower and the upper bounds. A variable that has only one value is fixed: its columns are
    zero here, and P holds it at zero. A row that fixing leaves empty has the limit one. So homes with more or
    less sun, wind or events keep one structure.

    Attributes
    ----------
    sizes : n variables, p equalities, k inequalities
    entries : of P (n, n), with its whole diagonal, A (p, n) and C (k, n)
    P, A, C : their values, entry by entry
    fixed, free : (n,), the values of fixed variables, zero elsewhere; whether a variable is not fixed
    trade : (T,), which variables are the trade
    structure : the key that homes must share to be solved in one batch
    """

    sizes: tuple[int, int, int]
    entries: tuple[Entries, Entries, Entries]
    P: FloatArray
    A: FloatArray
    C: FloatArray
    c: FloatArray
    b: FloatArray
    d: FloatArray
    fixed: FloatArray
    free: npt.NDArray[np.bool_]
    trade: IntArray
    structure: bytes


class _Layout(NamedTuple):
    """What programmes of one sparsity share: see `StandardForm`; and the variables with a finite bound."""

    entries: tuple[Entries, Entries, Entries]
    structure: bytes
    G: Entries
    below: IntArray
    above: IntArray


def _structure_key(program: QuadraticProgram, trade: IntArray) -> bytes:
    """Return the positions of a programme's trade, finite bounds and entries."""
    parts = [trade, np.isfinite(program.lower), np.isfinite(program.upper)]
    for matrix in (program.P, program.A, program.G):
        parts += [matrix.indptr, matrix.indices]
    sizes = np.array([part.size for part in parts])
    return b"".join(part.tobytes() for part in (sizes, *parts))


@lru_cache(MAX_FORMS)
def _layout_of(programs: Alike[QuadraticProgram]) -> _Layout:
    program = programs.example
    below = np.flatnonzero(np.isfinite(program.lower))
    above = np.flatnonzero(np.isfinite(program.upper))
    P, A, G = map(_entries, (program.P, program.A, program.G))
    bound_rows = program.h.size + np.arange(below.size + above.size)
    C = Entries(np.concatenate([G.row, bound_rows]), np.concatenate([G.column, below, above]))
    return _Layout((P, A, C), cast("bytes", programs.form), G, below, above)


def standardise(program: QuadraticProgram, trade: slice | IntArray) -> StandardForm:
    """Return the standard form of a home's programme, whose trade stands in the columns `trade`."""
    n = program.c.size
    trade = np.arange(n)[trade]
    key = _structure_key(program, trade)
    (P, A, C), structure, G, below, above = _layout_of(Alike(key, program))
    C_values = np.concatenate([program.G.data, np.full(below.size, -1.0), np.ones(above.size)])
    d = np.concatenate([program.h, -program.lower[below], program.upper[above]])
    value = _fixed_values(program, G, A)
    free = np.isnan(value)
    fixed = np.where(free, 0.0, value)
    used = np.bincount(C.row, free[C.column], d.size) > 0
    held = np.bincount(C.row, C_values * fixed[C.column], d.size)
    return StandardForm(
        sizes=(n, program.b.size, d.size),
        entries=(P, A, C),
        P=np.where((P.row == P.column) & ~free[P.row], 1.0, program.P.data * (free[P.row] & free[P.column])),
        A=program.A.data * free[A.column],
        C=C_values * free[C.column],
        c=np.where(free, program.c + program.P @ fixed, 0.0),
        b=program.b - program.A @ fixed,
        d=np.where(used, d - held, 1.0),
        fixed=fixed,
        free=free,
        trade=trade,
        structure=structure,
    )


def _entries(matrix: sp.csr_matrix) -> Entries:
    rows = np.repeat(np.arange(matrix.shape[0]), np.diff(matrix.indptr))
    return Entries(row=rows, column=matrix.indices.astype(np.int64))
