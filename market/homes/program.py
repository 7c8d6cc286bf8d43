"""A home's problem as plain matrices.

cvxpy compiles the homes of one form once; every home then fills in its own numbers.
"""

from collections.abc import Hashable, Sequence
from copy import copy
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import pairwise
from typing import Generic, TypeVar

import cvxpy as cp
import numpy as np
import numpy.typing as npt
import scipy.sparse as sp
from cvxpy.reductions.dcp2cone.cone_matrix_stuffing import ParamConeProg

from market.homes.checks import FloatArray
from market.homes.devices.device import Data, Weight
from market.homes.home import Home, Schedule
from market.homes.model import HomeModel, data_of, is_number

IndexArray = npt.NDArray[np.int64]

MAX_FORMS = 256
"""Size of the LRU cache of compiled problems: 0.6 MB each for a day, 2 MB for a week."""


Example = TypeVar("Example")


@dataclass(frozen=True, slots=True)
class Alike(Generic[Example]):
    """A cache key that compares by `form` only, and carries an example to build the cached value from."""

    form: Hashable
    example: Example = field(compare=False)


@dataclass(frozen=True, slots=True, eq=False)
class QuadraticProgram:
    """minimise z'Pz / 2 + c.z  subject to  A z = b,  G z <= h,  lower <= z <= upper.

    For n variables, p equalities and k inequalities: P (n, n) with its whole diagonal, A (p, n), G (k, n),
    sparse by row. Homes of one form have the same entries; some may be zero.
    """

    P: sp.csr_matrix
    c: FloatArray
    A: sp.csr_matrix
    b: FloatArray
    G: sp.csr_matrix
    h: FloatArray
    lower: FloatArray
    upper: FloatArray


def with_fixed(program: QuadraticProgram, block: slice, values: FloatArray) -> QuadraticProgram:
    """Return the programme with the variables in `block` fixed at `values`; they must not appear in P."""
    keep = np.r_[: block.start, block.stop : program.c.size]
    return QuadraticProgram(
        P=program.P[keep][:, keep],
        c=program.c[keep],
        A=program.A[:, keep],
        b=program.b - program.A[:, block] @ values,
        G=program.G[:, keep],
        h=program.h - program.G[:, block] @ values,
        lower=program.lower[keep],
        upper=program.upper[keep],
    )


class CompiledModel:
    """A problem that cvxpy compiles once for all homes of one form, which differ only in their numbers.

    Every number of the programme is affine in those of the home: one sparse product gives them all.

    Attributes
    ----------
    trade, flow : where the trade and the flow at the meter stand in z; the flow only with an envelope
    """

    def __init__(self, home: Home) -> None:
        given = data_of(home)
        self._parameters = [_parameters(data) for data in given]
        self._stated = HomeModel(
            home, [{**data, **own} for data, own in zip(given, self._parameters, strict=True)]
        )
        self._hold(given)  # cvxpy wants to see values, but compiles for any
        problem = self._stated.problem()
        compiled = problem.get_problem_data(cp.PIQP, enforce_dpp=True)[0]["param_prob"]
        starts = compiled.var_id_to_col
        self._variables = [
            (each, slice(starts[each.id], starts[each.id] + each.size)) for each in problem.variables()
        ]
        self.trade = next(at for variable, at in self._variables if variable is self._stated.trade_kwh)
        flows = (at for variable, at in self._variables if variable is self._stated.flow_kwh)
        self.flow = next(flows, slice(0, 0))
        self._places = [
            (part, name, slice(start, start + parameter.size))
            for part, parameters in enumerate(self._parameters)
            for name, parameter in parameters.items()
            if (start := compiled.param_id_to_col.get(parameter.id)) is not None
        ]
        self._read(compiled)

    def program(self, data: Sequence[Data]) -> QuadraticProgram:
        """Fill a home's parameters into the compiled problem, and return its quadratic programme."""
        numbers = np.ones(self._affine.shape[1])  # the last one stands for what is the same for all homes
        for part, name, at in self._places:
            numbers[at] = data[part][name]
        values = self._affine @ numbers
        *entries, c, b, h, limits = (values[first:end] for first, end in pairwise(self._ends))
        lower = np.full(c.size, -np.inf)
        upper = np.full(c.size, np.inf)
        np.maximum.at(lower, self._bounded[self._from_below], limits[self._from_below])
        np.minimum.at(upper, self._bounded[~self._from_below], limits[~self._from_below])
        matrices = dict(zip("PAG", map(_filled, self._patterns, entries), strict=True))
        return QuadraticProgram(**matrices, c=c, b=b, h=h, lower=lower, upper=upper)

    def schedule(self, home: Home, data: Sequence[Data], z: FloatArray) -> Schedule:
        """Convert the solution vector `z` of a home's programme into its `Schedule`."""
        leaves = {variable.id: z[at].reshape(variable.shape) for variable, at in self._variables}
        for parameters, known in zip(self._parameters, data, strict=True):
            for name, parameter in parameters.items():
                leaves[parameter.id] = np.asarray(known[name], dtype=np.float64)
        return self._stated.schedule(home, leaves)

    def _hold(self, data: Sequence[Data]) -> None:
        for parameters, known in zip(self._parameters, data, strict=True):
            for name, parameter in parameters.items():
                parameter.save_value(np.asarray(known[name], dtype=np.float64))

    def _read(self, compiled: ParamConeProg) -> None:
        """Extract from cvxpy's compiled problem the affine map from parameters to the programme's entries.

        cvxpy's constraints are K z + k = 0, then K z + k >= 0. Its tensors have a row for each entry of
        (K k), column by column, and a column for each number; the last one is constant.
        """
        n, rows, equal = compiled.x.size, compiled.constr_size, compiled.cone_dims.zero
        row, column, factors = _entries(compiled.A, rows)
        last = column == n
        scattered = sp.csr_matrix(
            (np.ones(last.sum()), (row[last], np.arange(last.sum()))), (rows, last.sum())
        )
        offsets = scattered @ factors[last]
        row, column, factors = row[~last], column[~last], factors[~last]
        same = np.diff(factors[:, :-1].indptr) == 0
        of_one = (row >= equal) & (np.bincount(row, minlength=rows)[row] == 1) & same  # bound one variable
        factor = factors[of_one, -1].toarray().ravel()
        self._bounded, self._from_below = column[of_one], factor > 0
        others = np.setdiff1d(np.arange(equal, rows), row[of_one])
        equalities, inequalities = row < equal, (row >= equal) & ~of_one
        curved_row, curved_column, curvature = _entries(compiled.P, n, also=np.arange(n) * (n + 1))
        self._patterns = (
            _pattern(curved_row, curved_column, (n, n)),
            _pattern(row[equalities], column[equalities], (equal, n)),
            _pattern(np.searchsorted(others, row[inequalities]), column[inequalities], (others.size, n)),
        )
        parts = [
            curvature,
            factors[equalities],
            -factors[inequalities],
            sp.csr_matrix(compiled.q)[:n],
            -offsets[:equal],
            offsets[others],
            sp.diags(-1.0 / factor) @ offsets[row[of_one]],
        ]
        self._affine = sp.csr_matrix(sp.vstack(parts))
        self._ends = np.cumsum([0, *(part.shape[0] for part in parts)]).tolist()


def compiled_model(home: Home, data: Sequence[Data]) -> CompiledModel:
    """Return the compiled problem of homes like this one, whose data is `data`; compile it on first use."""
    feeds_in = home.tariff.feed_in_price_per_kwh is not None
    form = (home.slots, home.slot_s, feeds_in, home.tariff.peak_at_meter)
    devices = tuple((device.name, type(device)) for device in home.devices)
    return _compiled(Alike((form, devices, tuple(map(_form, data))), home))


@lru_cache(MAX_FORMS)
def _compiled(homes: Alike[Home]) -> CompiledModel:
    return CompiledModel(homes.example)


def _form(data: Data) -> Hashable:
    """Return the part of this data that homes must share to use one compiled problem."""
    return tuple(
        (name, getattr(value, "shape", ()) if is_number(value) else value) for name, value in data.items()
    )


def _parameters(data: Data) -> dict[str, cp.Parameter]:
    """Return a parameter for each number of the data."""
    return {
        name: cp.Parameter(np.shape(value), nonneg=isinstance(value, Weight))
        for name, value in data.items()
        if is_number(value) and np.size(value)
    }


def _entries(
    tensor: sp.spmatrix, rows: int, *, also: IndexArray | tuple[()] = ()
) -> tuple[IndexArray, IndexArray, sp.csr_matrix]:
    """Return row and column of a matrix's entries, by row, and how their values follow from the numbers.

    `also` are the tensor's rows of entries that there are even if they are always zero.
    """
    filled = sp.coo_matrix(tensor)  # CSR would need memory for every position of the matrix
    place = np.concatenate([filled.row, also]).astype(np.int64)
    number = np.concatenate([filled.col, np.zeros_like(also)]).astype(np.int64)
    factor = np.concatenate([filled.data, np.zeros(len(also))])
    column, row = np.divmod(place, rows)
    width = filled.shape[0] // rows
    entries, entry = np.unique(row * width + column, return_inverse=True)
    values = sp.csr_matrix((factor, (entry, number)), shape=(entries.size, filled.shape[1]))
    return *np.divmod(entries, width), values


def _pattern(row: IndexArray, column: IndexArray, shape: tuple[int, int]) -> sp.csr_matrix:
    """Return a sparse matrix with zeros in these entries, which are ordered by row."""
    starts = np.searchsorted(row, np.arange(shape[0] + 1))
    return sp.csr_matrix((np.zeros(row.size), column.astype(np.int32), starts.astype(np.int32)), shape=shape)


def _filled(pattern: sp.csr_matrix, values: FloatArray) -> sp.csr_matrix:
    """Return a pattern with values in its entries; SciPy's constructor would check the pattern again."""
    matrix = copy(pattern)
    matrix.data = values
    return matrix
