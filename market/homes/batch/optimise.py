"""Solve each home to optimality, with a warm start if possible.

An interior-point method comes near the optimum, and an active-set method finishes: guess which inequalities
bind, solve the resulting equations, correct the guess. With the binding rows a as equations, the optimum
solves P z + c + A'lam + C_a'y_a = 0, A z = b, C_a z = d_a. That system is often singular: a home may have
several best plans, and binding rows may depend on each other. So each pass solves it with proximal terms
around the last pass, rho ||dz||^2 / 2 and ||dy||^2 / (2 w), which vanish as the passes converge. A guess is
corrected as in a semismooth Newton method: rows with a negative multiplier leave the active set, and violated
rows enter it. It is accepted only when the optimality conditions hold for the home's own problem, without
proximal terms: so an answer is proven, wherever the guess came from. One home at a time: arrays are (rows,
1).

Source: Hintermueller, Ito, Kunisch: The primal-dual active set strategy as a semismooth Newton method, SIAM
J. Optim. 13, 2002; Rockafellar: Augmented Lagrangians and applications of the proximal point algorithm in
convex programming, Math. Oper. Res. 1, 1976.
"""

from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from market.homes.batch.compiled import ALONE, compiled, inner
from market.homes.batch.interior_point import LEAST_RHO, Point, Work, approach, new_point, new_work, start
from market.homes.batch.linear_algebra import factor, gradient, inequality_residual, of_group, solve
from market.homes.batch.pattern import BatchValues, Pattern
from market.homes.checks import FloatArray

RHO, BINDING = 1e-6, 1e5
"""The proximal terms: rho, and w of a binding row. Weaker ones take fewer passes, but lose precision."""

GUESSES, PASSES = 8, 8
EXACT = 1e-13
"""Tolerance of the optimality conditions, relative to the largest number in q and d, or to one."""


@inner
def finish(
    pattern: Pattern,
    values: BatchValues,
    u: FloatArray,
    y: FloatArray,
    binding: FloatArray,
    work: Work,
    ready: bool,
) -> bool:
    """Move u (m, 1) and y (k, 1) to the optimum from a guess of `binding` rows (k, 1), one or zero each.

    Return whether the optimum is proven; if not, all three arrays are garbage. `ready` means that `work`
    already holds the factors for this guess.
    """
    allowed = EXACT * max(1.0, _largest(values.q), _largest(values.d))
    for guess in range(GUESSES):
        for i in range(y.shape[0]):
            y[i, 0] *= binding[i, 0]
            work.w[i, 0] = BINDING * binding[i, 0]
        if guess > 0 or not ready:
            factor(work.factors, pattern, values, work.w, RHO, 1.0 / BINDING, ALONE)
        solved = False
        for _ in range(PASSES):
            solved = _missed(pattern, values, u, y, work) <= allowed
            if solved:
                break
            _step(pattern, values, u, y, work)
        if _mend(y, binding, work, allowed) == 0 and solved:
            return True
    return False


@inner
def _largest(numbers: FloatArray) -> float:
    largest = 0.0
    for i in range(numbers.shape[0]):
        largest = max(largest, abs(numbers[i, 0]))
    return largest


@inner
def _missed(pattern: Pattern, values: BatchValues, u: FloatArray, y: FloatArray, work: Work) -> float:
    """Write the residuals into `work`, and return the largest residual of the active equations."""
    gradient(work.r, pattern, values, u, y, ALONE)
    inequality_residual(work.rc, pattern, values, u, ALONE)
    largest = 0.0
    for i in range(u.shape[0]):
        largest = max(largest, abs(work.r[i, 0]))
    for i in range(y.shape[0]):
        if work.w[i, 0] > 0.0:
            largest = max(largest, abs(work.rc[i, 0]))
    return largest


@inner
def _step(pattern: Pattern, values: BatchValues, u: FloatArray, y: FloatArray, work: Work) -> None:
    """Solve the equations once, around u and y."""
    step = work.step.u
    for i in range(u.shape[0]):
        step[i, 0] = -work.r[i, 0]
    for i in range(y.shape[0]):
        if work.w[i, 0] > 0.0:
            for entry in range(pattern.C_start[i], pattern.C_start[i + 1]):
                step[pattern.C_column[entry], 0] -= values.C[entry, 0] * work.w[i, 0] * work.rc[i, 0]
    solve(step, work.factors, pattern, ALONE)
    for i in range(u.shape[0]):
        u[i, 0] += step[i, 0]
    for i in range(y.shape[0]):
        if work.w[i, 0] > 0.0:
            over = work.rc[i, 0]
            for entry in range(pattern.C_start[i], pattern.C_start[i + 1]):
                over += values.C[entry, 0] * step[pattern.C_column[entry], 0]
            y[i, 0] += work.w[i, 0] * over


@inner
def _mend(y: FloatArray, binding: FloatArray, work: Work, allowed: float) -> int:
    """Update the active set; return how many rows have entered or left it."""
    mended = 0
    for i in range(y.shape[0]):
        if binding[i, 0] > 0.0 and y[i, 0] < -allowed:
            binding[i, 0] = 0.0
            mended += 1
        elif binding[i, 0] == 0.0 and work.rc[i, 0] > allowed:
            binding[i, 0] = 1.0
            mended += 1
    return mended


HALFWAY = 0.1
NEAR = (1e-6, 1e-8, 1e-10)
"""Targets for the mean of slack times multiplier: at the cold-start point, and before each active-set try."""


class Optima(NamedTuple):
    """Each home's last solution for warm starts, and its cached point for cold starts.

    Attributes
    ----------
    u, y, binding : (N, rows, 1), the unknowns by place, the multipliers, and one for each row that binds
    factors : (N, size, 1), of the equations with the binding rows
    proven : (N,), whether u, y and binding are an optimum
    factored : (N,), whether `factors` still are those of `binding`
    unpriced : (N, m, 1), q without prices and anchors
    halfway : (N, rows, 1), a point on the way to the optimum for `unpriced`, whatever is asked
    begun : (N,), whether `halfway` is known
    """

    u: FloatArray
    y: FloatArray
    binding: FloatArray
    factors: FloatArray
    proven: npt.NDArray[np.bool_]
    factored: npt.NDArray[np.bool_]
    unpriced: FloatArray
    halfway: Point
    begun: npt.NDArray[np.bool_]


CLOSE_GAP, CLOSE_RESIDUAL = 1e-8, 1e-6
"""Tolerances of an inexact answer: the mean of slack times multiplier, and the largest residual."""

STABLE_RHO = 1e-8
"""The least proximal term of a second try. With `LEAST_RHO`, rounding spoils the last steps of about one plan
in 200, and the other solvers take up to fifty times as long."""


@compiled
def optimise(
    first: int, last: int, pattern: Pattern, values: BatchValues, optima: Optima, exact: bool
) -> None:
    """Solve homes first..last; `proven` records which of the solutions are proven optimal.

    Unless `exact`, a close interior point is accepted, and only `u` is written. That saves the active-set
    phase, which takes the most time where a home has many best plans.
    """
    m, k = values.q.shape[1], values.d.shape[1]
    at = new_point(m, k)
    memory = new_work(pattern, m, k)
    for home in range(first, last):
        own = of_group(values, home)
        u, y, binding = optima.u[home], optima.y[home], optima.binding[home]
        work = Work(optima.factors[home], memory.r, memory.rc, memory.w, memory.shift, memory.step)
        if not exact and _close(pattern, own, u, at, work):
            optima.proven[home] = True
            continue
        done = optima.proven[home] and finish(pattern, own, u, y, binding, work, optima.factored[home])
        if not done and _halfway(pattern, own, optima, home, at, work):
            done = _onwards(pattern, own, u, y, binding, at, work)
        if not done:
            start(pattern, own, at, work)
            done = _onwards(pattern, own, u, y, binding, at, work)
        optima.proven[home] = optima.factored[home] = done


@inner
def _close(pattern: Pattern, values: BatchValues, u: FloatArray, at: Point, work: Work) -> bool:
    """Write an interior point into `u`; tell whether it is close to the optimum."""
    for least_rho in (LEAST_RHO, STABLE_RHO):
        start(pattern, values, at, work)
        is_near = approach(pattern, values, at, work, CLOSE_GAP, least_rho)
        for i in range(u.shape[0]):
            u[i, 0] = at.u[i, 0]
        if is_near and max(_largest(work.r), _largest(work.rc)) <= CLOSE_RESIDUAL:
            return True
    return False


@inner
def _halfway(pattern: Pattern, values: BatchValues, optima: Optima, home: int, at: Point, work: Work) -> bool:
    """Write the home's cold-start point into `at`, computing it if needed; return whether there is one."""
    halfway = Point(optima.halfway.u[home], optima.halfway.s[home], optima.halfway.y[home])
    if not optima.begun[home]:
        unpriced = BatchValues(
            values.diagonal, values.off, values.C, values.products, optima.unpriced[home], values.d
        )
        start(pattern, unpriced, halfway, work)
        optima.begun[home] = approach(pattern, unpriced, halfway, work, HALFWAY, LEAST_RHO)
    for i in range(at.u.shape[0]):
        at.u[i, 0] = halfway.u[i, 0]
    for i in range(at.s.shape[0]):
        at.s[i, 0], at.y[i, 0] = halfway.s[i, 0], halfway.y[i, 0]
    return bool(optima.begun[home])


@inner
def _onwards(
    pattern: Pattern,
    values: BatchValues,
    u: FloatArray,
    y: FloatArray,
    binding: FloatArray,
    at: Point,
    work: Work,
) -> bool:
    """Approach the optimum by the interior-point method, then call `finish`; return whether it is proven."""
    for goal in NEAR:
        if not approach(pattern, values, at, work, goal, LEAST_RHO):
            return False
        for i in range(u.shape[0]):
            u[i, 0] = at.u[i, 0]
        for i in range(y.shape[0]):
            y[i, 0] = at.y[i, 0]
            binding[i, 0] = 1.0 if at.s[i, 0] < at.y[i, 0] else 0.0
        if finish(pattern, values, u, y, binding, work, False):
            return True
    return False
