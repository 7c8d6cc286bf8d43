"""Compiled sparse linear algebra, vectorised over a group of homes, and loops over such groups.

Every number has one value per lane. Arrays of one group are (rows, lanes); those of all are (groups, rows,
lanes), and a call treats groups first..last. `lanes` is a tuple of as many zeros as there are lanes: see
`compiled`. Loops go over a matrix's entries, not over its rows: a row has two or so, and a loop for each
costs more than its arithmetic.
"""

import numpy as np

from market.homes.batch.compiled import Lanes, compiled, inlined, inner
from market.homes.batch.pattern import BatchValues, IndexArray, Pattern
from market.homes.checks import FloatArray

LEAST_PIVOT = 1e-14
"""Minimum magnitude of a pivot. A pivot that rounding has made smaller is replaced by this value."""


@inlined
def _check_width(array: FloatArray, lanes: Lanes) -> None:
    """Check an array's width. The compiler then knows it, which saves a multiplication in each access."""
    if array.shape[1] != len(lanes):
        raise ValueError("the array needs one column for each lane")


@inner
def gradient(
    out: FloatArray, pattern: Pattern, values: BatchValues, u: FloatArray, y: FloatArray, lanes: Lanes
) -> None:
    """Set out = K0 u + q + C'y with K0 = [P, A'; A, 0]: by place, P z + c + A'lam + C'y and A z - b."""
    _check_width(out, lanes)
    _check_width(u, lanes)
    _check_width(y, lanes)
    for i in range(u.shape[0]):
        for lane in range(len(lanes)):
            out[i, lane] = values.q[i, lane] + values.diagonal[i, lane] * u[i, lane]
    for entry in range(pattern.row.size):
        i, j = pattern.row[entry], pattern.column[entry]
        for lane in range(len(lanes)):
            value = values.off[entry, lane]
            out[i, lane] += value * u[j, lane]
            out[j, lane] += value * u[i, lane]
    for entry in range(pattern.C_row.size):
        i, j = pattern.C_row[entry], pattern.C_column[entry]
        for lane in range(len(lanes)):
            out[j, lane] += values.C[entry, lane] * y[i, lane]


@inner
def inequality_residual(
    out: FloatArray, pattern: Pattern, values: BatchValues, u: FloatArray, lanes: Lanes
) -> None:
    """Set out = C z - d, by how much each inequality is violated."""
    _check_width(out, lanes)
    _check_width(u, lanes)
    for i in range(out.shape[0]):
        for lane in range(len(lanes)):
            out[i, lane] = -values.d[i, lane]
    for entry in range(pattern.C_row.size):
        i, j = pattern.C_row[entry], pattern.C_column[entry]
        for lane in range(len(lanes)):
            out[i, lane] += values.C[entry, lane] * u[j, lane]


@inner
def factor(
    K: FloatArray,
    pattern: Pattern,
    values: BatchValues,
    w: FloatArray,
    rho: float,
    delta: float,
    lanes: Lanes,
) -> None:
    """Write 1/D and L of K = [P + rho I + C'WC, A'; A, -delta I] = L D L', laid out by position.

    K is quasi-definite, so pivots need no exchange. Source: Vanderbei: Symmetric quasidefinite matrices, SIAM
    J. Optim. 5, 1995; the elimination is right-looking. It takes a stage of independent columns at a time,
    because one column has too few entries to be worth a loop.
    """
    _assemble(K, pattern, values, w, rho, delta, lanes)
    _check_width(K, lanes)
    L = K[pattern.sign.size :]
    scaled = np.empty((pattern.below.size, len(lanes)))
    for stage in range(pattern.stage_column.size - 1):
        first, end = pattern.stage_column[stage], pattern.stage_column[stage + 1]
        for column in range(first, end):
            sign = pattern.sign[column]
            for lane in range(len(lanes)):
                K[column, lane] = sign / max(sign * K[column, lane], LEAST_PIVOT)
        for entry in range(pattern.start[first], pattern.start[end]):
            column = pattern.L_column[entry]
            for lane in range(len(lanes)):
                scaled[entry, lane] = L[entry, lane] * K[column, lane]
        for update in range(pattern.stage_update[stage], pattern.stage_update[stage + 1]):
            left, right, position = pattern.left[update], pattern.right[update], pattern.target[update]
            for lane in range(len(lanes)):
                K[position, lane] -= scaled[left, lane] * L[right, lane]
    for entry in range(pattern.below.size):
        for lane in range(len(lanes)):
            L[entry, lane] = scaled[entry, lane]


@inner
def _assemble(
    K: FloatArray,
    pattern: Pattern,
    values: BatchValues,
    w: FloatArray,
    rho: float,
    delta: float,
    lanes: Lanes,
) -> None:
    m = pattern.sign.size
    _check_width(K, lanes)
    _check_width(w, lanes)
    for i in range(m):
        shift = rho if pattern.sign[i] > 0 else -delta
        for lane in range(len(lanes)):
            K[i, lane] = values.diagonal[i, lane] + shift
    L = K[m:].ravel()
    for entry in range(L.size):  # numba assigns to a slice slowly
        L[entry] = 0.0
    for entry in range(pattern.at.size):
        position = pattern.at[entry]
        for lane in range(len(lanes)):
            K[position, lane] += values.off[entry, lane]
    for pair in range(pattern.pair_at.size):
        position, row = pattern.pair_at[pair], pattern.pair_row[pair]
        for lane in range(len(lanes)):
            K[position, lane] += w[row, lane] * values.products[pair, lane]


@inner
def solve(x: FloatArray, K: FloatArray, pattern: Pattern, lanes: Lanes) -> None:
    """Turn the right-hand side x (m, lanes), by place, into K^-1 x, in place."""
    m, below, L_column = pattern.sign.size, pattern.below, pattern.L_column
    _check_width(K, lanes)
    _check_width(x, lanes)
    L = K[m:]
    for entry in range(below.size):
        row, column = below[entry], L_column[entry]
        for lane in range(len(lanes)):
            x[row, lane] -= L[entry, lane] * x[column, lane]
    for column in range(m):
        for lane in range(len(lanes)):
            x[column, lane] *= K[column, lane]
    for entry in pattern.backwards:
        row, column = below[entry], L_column[entry]
        for lane in range(len(lanes)):
            x[column, lane] -= L[entry, lane] * x[row, lane]


@inner
def of_group(values: BatchValues, group: int) -> BatchValues:
    """Return the numbers of one group."""
    return BatchValues(
        values.diagonal[group],
        values.off[group],
        values.C[group],
        values.products[group],
        values.q[group],
        values.d[group],
    )


@compiled
def gradients(
    first: int,
    last: int,
    out: FloatArray,
    pattern: Pattern,
    values: BatchValues,
    u: FloatArray,
    y: FloatArray,
    lanes: Lanes,
) -> None:
    """Call `gradient` for each group."""
    for group in range(first, last):
        gradient(out[group], pattern, of_group(values, group), u[group], y[group], lanes)


@compiled
def inequality_residuals(
    first: int, last: int, out: FloatArray, pattern: Pattern, values: BatchValues, u: FloatArray, lanes: Lanes
) -> None:
    """Call `inequality_residual` for each group."""
    for group in range(first, last):
        inequality_residual(out[group], pattern, of_group(values, group), u[group], lanes)


@compiled
def factors(
    first: int,
    last: int,
    K: FloatArray,
    pattern: Pattern,
    values: BatchValues,
    w: FloatArray,
    rho: float,
    delta: float,
    lanes: Lanes,
) -> None:
    """Call `factor` for each group."""
    for group in range(first, last):
        factor(K[group], pattern, of_group(values, group), w[group], rho, delta, lanes)


@compiled
def solves(first: int, last: int, x: FloatArray, K: FloatArray, pattern: Pattern, lanes: Lanes) -> None:
    """Call `solve` for each group, for the right-hand sides x (groups, r, m, lanes)."""
    for group in range(first, last):
        for side in range(x.shape[1]):
            solve(x[group, side], K[group], pattern, lanes)


@compiled
def sensitivities(
    first: int,
    last: int,
    out: FloatArray,
    work: FloatArray,
    K: FloatArray,
    pattern: Pattern,
    trade: IndexArray,
    lanes: Lanes,
) -> None:
    """Set out (groups, T, T, lanes) = E'K^-1 E for unit vectors E of trades; work is (groups, m, lanes)."""
    for group in range(first, last):
        x = work[group]
        for slot in range(trade.size):
            x[:] = 0.0
            for lane in range(len(lanes)):
                x[trade[slot], lane] = 1.0
            solve(x, K[group], pattern, lanes)
            for other in range(trade.size):
                for lane in range(len(lanes)):
                    out[group, slot, other, lane] = x[trade[other], lane]
