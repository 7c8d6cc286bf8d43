"""Batch solvers for homes: their best trades at given prices and anchors, and their KKT systems.

`ExchangeBatch` takes homes of any structures: matrices stay, only prices and anchors change. `KktBatch` takes
homes of one structure: one pattern, one factor per home, many right-hand sides.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import lru_cache

import numpy as np
import numpy.typing as npt

from market.homes.batch import linear_algebra
from market.homes.batch.compiled import ALONE, from_lanes, lanes_for, over_groups, to_lanes
from market.homes.batch.interior_point import Point
from market.homes.batch.linear_algebra import sensitivities
from market.homes.batch.optimise import Optima, optimise
from market.homes.batch.pattern import BatchValues, Structure
from market.homes.batch.standard_form import IntArray, StandardForm
from market.homes.checks import FloatArray
from market.homes.program import MAX_FORMS, Alike

UNKNOWNS_WORTH_THREADS = 10_000
"""Total number of unknowns above which using threads is worth their overhead."""

BoolArray = npt.NDArray[np.bool_]


class ExchangeBatch:
    """Solves the ADMM step of N homes with T slots: their best trades at given prices and anchors.

    Homes of one structure share its pattern; every home has its own memory, so homes go on all cores. A solve
    begins at the last one's optimum when `warm`, which is much quicker while an iteration settles, and moves
    answers by about 1e-10 kWh; otherwise the result is bit for bit independent of earlier solves. Not for use
    by several threads.
    """

    def __init__(self, homes: Sequence[StandardForm], *, warm: bool, exact: bool = True) -> None:
        """Group homes by structure. Unless `exact`, results are good to about 1 Wh, without `sensitivity`."""
        by_structure: defaultdict[bytes, list[int]] = defaultdict(list)
        for at, home in enumerate(homes):
            by_structure[home.structure].append(at)
        self._warm = warm and exact
        self._exact = exact
        self._parts = [(np.array(at), _SameStructure([homes[i] for i in at])) for at in by_structure.values()]
        self._starts = np.cumsum([0, *(len(at) for at, _ in self._parts)]).tolist()
        self._shape = (len(homes), homes[0].trade.size)
        self._unknowns = sum(len(at) * part.unknowns for at, part in self._parts)

    def solve(
        self, prices_per_kwh: FloatArray, anchors_kwh: FloatArray, rho: float
    ) -> tuple[FloatArray, BoolArray]:
        """Return each home's argmin F(x) + price.x + (rho/2) ||x - anchor||^2, (N, T), and which are proven.

        Parameters
        ----------
        prices_per_kwh : (T,) or (N, T), $/kWh
        anchors_kwh : (N, T)
        rho : $/kWh^2, above 0
        """
        trades = np.empty(self._shape)
        proven = np.empty(self._shape[0], dtype=bool)
        linear = prices_per_kwh - rho * anchors_kwh
        for at, part in self._parts:
            part.ask(linear[at], rho, warm=self._warm)
        if self._unknowns < UNKNOWNS_WORTH_THREADS:
            self._optimise(0, self._shape[0])
        else:
            over_groups(self._optimise, self._shape[0])
        for at, part in self._parts:
            trades[at], proven[at] = part.answer()
        return trades, proven

    def plans(self) -> list[FloatArray]:
        """Return the whole plan of each home's last answer, (n,), in the order of its programme."""
        plans = [np.empty(0)] * self._shape[0]
        for at, part in self._parts:
            for home, plan in zip(at, part.plans(), strict=True):
                plans[home] = plan
        return plans

    def sensitivity(self) -> FloatArray:
        """Return the price sensitivity of the last trades, -dx/dprice, (N, T, T); symmetric.

        Answers are piecewise linear in prices; this is the slope while the active set stays the same.
        """
        slots = self._shape[1]
        found = np.empty((self._shape[0], slots, slots))
        for at, part in self._parts:
            found[at] = part.sensitivity()
        return found

    def _optimise(self, first: int, last: int) -> None:
        """Solve homes first..last, numbered consecutively across the groups of equal structure."""
        for start, (at, part) in zip(self._starts, self._parts, strict=False):
            low = max(first - start, 0)
            high = min(last - start, len(at))
            if low < high:
                part.optimise(low, high, exact=self._exact)


def optima(homes: Sequence[StandardForm], *, exact: bool = True) -> tuple[list[FloatArray], BoolArray]:
    """Return each home's cheapest plan (n,) for its fixed trade, and which plans are proven optimal."""
    batch = ExchangeBatch(homes, warm=False, exact=exact)
    nothing = np.zeros((len(homes), homes[0].trade.size))
    _, proven = batch.solve(nothing, nothing, 0.0)
    return batch.plans(), proven


class _SameStructure:
    """The problems and solutions of homes that share one structure, within an `ExchangeBatch`."""

    def __init__(self, homes: Sequence[StandardForm]) -> None:
        self._structure = _structure_of(Alike(homes[0].structure, homes[0]))
        columns = zip(*(self._structure.values(home) for home in homes), strict=True)
        self._values = BatchValues(*(to_lanes(column, ALONE) for column in columns))
        self._places: IntArray = self._structure.place[homes[0].trade]
        self._homes = homes
        self._free = np.array([home.free[home.trade] for home in homes])
        self._fixed = np.array([home.fixed[home.trade] for home in homes])
        self._unpriced = self._values.q[:, self._places, 0].copy()
        self._unweighted = self._values.diagonal[:, self._places, 0].copy()
        self._rho = np.nan
        self._optima = self._nothing_known()
        self.optimise(0, 0)  # compile now, before any caller waits

    @property
    def unknowns(self) -> int:
        """How many unknowns one home has."""
        return self._structure.place.size

    def ask(self, linear: FloatArray, rho: float, *, warm: bool) -> None:
        """Put the linear terms (N, T) and rho into the problems."""
        if rho != self._rho:
            self._values.diagonal[:, self._places, 0] = self._unweighted + rho * self._free
            self._optima.factored[:] = self._optima.begun[:] = False
            self._rho = rho
        self._values.q[:, self._places, 0] = self._unpriced + linear * self._free
        self._optima.proven[:] &= warm

    def optimise(self, first: int, last: int, *, exact: bool = True) -> None:
        """Solve the problems of homes first..last."""
        optimise(first, last, self._structure.pattern, self._values, self._optima, exact)

    def answer(self) -> tuple[FloatArray, BoolArray]:
        """Return the trades (N, T), and which of them are proven optimal."""
        return self._optima.u[:, self._places, 0] + self._fixed, self._optima.proven

    def plans(self) -> list[FloatArray]:
        """Return the last answers of all variables, (n,) for each home."""
        variables = self._structure.place[: self._structure.sizes[0]]
        found = self._optima.u[:, variables, 0]
        return [np.where(home.free, u, home.fixed) for home, u in zip(self._homes, found, strict=True)]

    def sensitivity(self) -> FloatArray:
        """Return the price sensitivity of the last answers, (N, T, T)."""
        homes, slots = self._free.shape
        out = np.empty((homes, slots, slots, 1))
        work = np.empty_like(self._values.q)
        places = self._places.astype(np.uint32)
        over_groups(
            sensitivities, homes, out, work, self._optima.factors, self._structure.pattern, places, ALONE
        )
        return np.asarray(out[..., 0] * self._free[:, :, None] * self._free[:, None, :])

    def _nothing_known(self) -> Optima:
        (homes, k, _), m = self._values.d.shape, self._values.q.shape[1]
        rows = (m, k, k, self._structure.size, m, k, k)
        u, y, binding, factors, *halfway = (np.zeros((homes, count, 1)) for count in rows)
        proven, factored, begun = np.zeros((3, homes), dtype=bool)
        unpriced = self._values.q.copy()
        return Optima(u, y, binding, factors, proven, factored, unpriced, Point(*halfway), begun)


@lru_cache(MAX_FORMS)
def _structure_of(homes: Alike[StandardForm]) -> Structure:
    return Structure.of(homes.example)


FACTORS_WORTH_THREADS = 100_000
"""Size of the factors above which using threads is worth their overhead."""


class KktBatch:
    """The KKT systems of N homes of one structure, with n variables, p equalities and k inequalities.

    See `StandardForm`. A vector of unknowns u is (N, m) with m = n + p: a row holds z, then lam. Not for use
    by several threads.

    Attributes
    ----------
    q : (N, m), c for variables and -b for equalities
    d : (N, k), the right-hand sides of the inequalities
    trade : (T,), which of the variables are the trade
    """

    def __init__(self, homes: Sequence[StandardForm]) -> None:
        if len({home.structure for home in homes}) != 1:
            raise ValueError("homes of one structure only: group them by `structure` first")
        self.homes = tuple(homes)
        self.n, self.p, self.k = homes[0].sizes
        self.q = np.array([np.r_[home.c, -home.b] for home in homes])
        self.d = np.array([home.d for home in homes])
        self.trade = homes[0].trade
        self._lanes = lanes_for(len(homes))
        self._structure = _structure_of(Alike(homes[0].structure, homes[0]))
        rows = zip(*(self._structure.values(home) for home in homes), strict=True)
        self._values = BatchValues(*(to_lanes(part, self._lanes) for part in rows))
        zeros = {"q": np.zeros_like(self._values.q), "d": np.zeros_like(self._values.d)}
        self._linear = self._values._replace(**zeros)
        self._groups = len(self._values.d)
        self._factors = np.zeros((self._groups, self._structure.size, len(self._lanes)))

    def gradient(self, u: FloatArray, y: FloatArray) -> FloatArray:
        """Return (P z + c + A'lam + C'y, A z - b), (N, m), for u (N, m) and y (N, k)."""
        return self._gradient(self._values, u, y)

    def multiply(self, u: FloatArray, y: FloatArray) -> FloatArray:
        """Return (P z + A'lam + C'y, A z), (N, m): what `gradient` adds for a step of u and y."""
        return self._gradient(self._linear, u, y)

    def inequality_residual(self, u: FloatArray) -> FloatArray:
        """Return C z - d, (N, k), for u (N, m): nowhere positive for a feasible plan."""
        return self._inequality_residual(self._values, u)

    def multiply_inequalities(self, u: FloatArray) -> FloatArray:
        """Return C z, (N, k), for u (N, m)."""
        return self._inequality_residual(self._linear, u)

    def factor(self, weights: FloatArray, *, rho: float = 0.0, reg: float = 1e-12) -> None:
        """Factor K = [P + rho E E' + reg I + C'diag(w)C, A'; A, -reg I] for the weights w (N, k), >= 0."""
        diagonal = self._values.diagonal.copy()
        diagonal[:, self._structure.place[self.trade]] += rho
        values = self._values._replace(diagonal=diagonal)
        w = to_lanes(weights, self._lanes)
        self._over(linear_algebra.factors, self._factors, self._structure.pattern, values, w, reg, reg)

    def solve(self, rhs: FloatArray) -> FloatArray:
        """Return K^-1 rhs for rhs (N, m), or (N, m, r) for r right-hand sides, by the last factors."""
        sides = np.atleast_3d(rhs).swapaxes(1, 2)
        x = np.stack([self._placed(sides[:, side]) for side in range(sides.shape[1])], axis=1)
        self._over(linear_algebra.solves, x, self._factors, self._structure.pattern)
        answers = [self._unplaced(x[:, side]) for side in range(sides.shape[1])]
        return np.stack(answers, axis=2).reshape(rhs.shape)

    def sensitivity(self) -> FloatArray:
        """Return E'K^-1 E, (N, T, T), E the unit vectors of the trades: how trades answer to lower prices."""
        slots = self.trade.size
        width = len(self._lanes)
        out = np.empty((self._groups, slots, slots, width))
        work = np.empty((self._groups, self.n + self.p, width))
        places = self._structure.place[self.trade].astype(np.uint32)
        self._over(linear_algebra.sensitivities, out, work, self._factors, self._structure.pattern, places)
        by_home = out.transpose(0, 3, 1, 2).reshape(-1, slots, slots)
        return by_home[: len(self.homes)]

    def _gradient(self, values: BatchValues, u: FloatArray, y: FloatArray) -> FloatArray:
        out = np.empty_like(values.q)
        placed = self._placed(u)
        multipliers = to_lanes(y, self._lanes)
        self._over(linear_algebra.gradients, out, self._structure.pattern, values, placed, multipliers)
        return self._unplaced(out)

    def _inequality_residual(self, values: BatchValues, u: FloatArray) -> FloatArray:
        out = np.empty_like(values.d)
        self._over(linear_algebra.inequality_residuals, out, self._structure.pattern, values, self._placed(u))
        return from_lanes(out, len(self.homes))

    def _over(self, work: Callable[..., None], *arguments: object) -> None:
        if self._factors.size < FACTORS_WORTH_THREADS:
            work(0, self._groups, *arguments, self._lanes)
        else:
            over_groups(work, self._groups, *arguments, self._lanes)

    def _placed(self, u: FloatArray) -> FloatArray:
        placed = np.empty_like(u)
        placed[:, self._structure.place] = u
        return to_lanes(placed, self._lanes)

    def _unplaced(self, placed: FloatArray) -> FloatArray:
        return np.ascontiguousarray(from_lanes(placed, len(self.homes))[:, self._structure.place])
