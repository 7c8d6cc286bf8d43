"""The homes' side of the interior-point method: iterates and Newton steps of N homes of one structure.

    minimise z'Pz / 2 + q.z + price.x   subject to   A z = b,   C z + s = d,   s >= 0

with multipliers lam of the equalities and y >= 0 of the inequalities; the trades x are among the variables z.
A Newton step towards s y = target solves K [dz; dlam] = r with K = [P + rho on x + C'WC, A'; A, 0] and
W = diag(y / s). Source: Nocedal and Wright: Numerical Optimization, 2006, chapters 14 and 16.6. rho, and the
small terms that keep K factorable, are proximal: they shorten steps and do not move the optimum.
"""

from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from market.homes.batch.batches import KktBatch
from market.homes.checks import FloatArray

LEAST_REGULARISATION, MAX_REGULARISATION = 1e-8, 1e-6
"""Bounds on the regularisation of K, which is otherwise a hundredth of the barrier. With a lower bound of
1e-11, a home in one of 60 communities reached no better residual than 1e-8."""


@dataclass(frozen=True, slots=True, eq=False)
class NewtonStep:
    """A Newton step of N homes: u (N, m) of variables and equality multipliers, s and y (N, k)."""

    u: FloatArray
    s: FloatArray
    y: FloatArray


class InteriorPoint:
    """The iterates of N homes of one structure: u = (z, lam), (N, m), s and y, (N, k), both above zero.

    Call `linearise` before `residual`, `sensitivity`, `step` and `centring`: they use its residuals and
    factors.
    """

    def __init__(self, kkt: KktBatch) -> None:
        self._kkt = kkt
        self.u = np.zeros_like(kkt.q)
        self.s = np.ones_like(kkt.d)
        self.y = np.ones_like(kkt.d)
        self._gradient = self.u
        self._inequality_residual = self.s
        self._weights = self.y
        self._free = np.array([home.free[kkt.trade] for home in kkt.homes], dtype=np.float64)
        self._fixed_kwh = np.array([home.fixed[kkt.trade] for home in kkt.homes])

    @property
    def trade_kwh(self) -> FloatArray:
        """The trades of the homes, (N, T)."""
        return np.asarray(self.u[:, self._kkt.trade] + self._fixed_kwh)

    @property
    def complementarity(self) -> FloatArray:
        """s.y of each home, (N,), $: its remaining duality gap."""
        return np.asarray((self.s * self.y).sum(axis=1))

    @property
    def inequalities(self) -> int:
        """The number k of inequalities of each home."""
        return self._kkt.k

    def begin(self, barrier: float, chosen: NDArray[np.bool_] | None = None) -> None:
        """Reset the chosen homes, or all: u = 0, s large enough to be feasible, s y = barrier."""
        s = np.maximum(-self._kkt.inequality_residual(np.zeros_like(self.u)), 1.0)
        rows = slice(None) if chosen is None else chosen
        self.u[rows], self.s[rows], self.y[rows] = 0.0, s[rows], barrier / s[rows]

    def linearise(self, price: FloatArray, *, anchor: FloatArray, rho: float) -> None:
        """Compute residuals and factors at prices (T,), with rho/2 ||x - anchor||^2, anchor (N, T)."""
        kkt = self._kkt
        self._gradient = kkt.gradient(self.u, self.y)
        self._gradient[:, kkt.trade] += self._free * (price + rho * (self.trade_kwh - anchor))
        self._inequality_residual = kkt.inequality_residual(self.u) + self.s
        self._weights = self.y / self.s
        barrier = float(self.complementarity.max()) / kkt.k
        regularisation = min(MAX_REGULARISATION, max(1e-2 * barrier, LEAST_REGULARISATION))
        kkt.factor(self._weights, rho=rho, reg=regularisation)

    def residual(self) -> FloatArray:
        """Return the largest residual of each home's optimality conditions, complementarity apart, (N,)."""
        return np.asarray(
            np.maximum(np.abs(self._gradient).max(axis=1), np.abs(self._inequality_residual).max(axis=1))
        )

    def sensitivity(self) -> FloatArray:
        """Return -dx/dprice of a Newton step, (N, T, T)."""
        return np.asarray(self._kkt.sensitivity() * self._free[:, :, None] * self._free[:, None, :])

    def step(
        self, change: FloatArray | float, target: FloatArray | float, correction: FloatArray | float = 0.0
    ) -> NewtonStep:
        """Return the step to s y = target - correction, (N, 1) and (N, k), as prices change by (T,)."""
        push = (target - correction) / self.s - self.y
        rhs = -self._gradient - self._pushed(push + self._weights * self._inequality_residual)
        rhs[:, self._kkt.trade] -= self._free * change
        u = self._kkt.solve(rhs)
        s = -self._inequality_residual - self._kkt.multiply_inequalities(u)
        return NewtonStep(u=u, s=s, y=push - self._weights * s)

    def trades(self, step: NewtonStep) -> FloatArray:
        """Return a step's trades, (N, T)."""
        return np.asarray(step.u[:, self._kkt.trade])

    def centring(self) -> FloatArray:
        """Return the derivative of a step's trades with respect to its target barrier, (N, T)."""
        return np.asarray(self._kkt.solve(-self._pushed(1.0 / self.s))[:, self._kkt.trade])

    def reach(self, step: NewtonStep) -> FloatArray:
        """Return each home's largest step length that keeps s and y non-negative, (N, 1)."""
        shrink = np.maximum((-step.s / self.s).max(axis=1), (-step.y / self.y).max(axis=1))
        return np.asarray(1.0 / np.maximum(shrink, 1e-9))[:, None]

    def move(self, step: NewtonStep, length: FloatArray) -> None:
        """Move the iterates along the step, scaled by each home's `length`, (N, 1)."""
        self.u = self.u + length * step.u
        self.s = self.s + length * step.s
        self.y = self.y + length * step.y

    def _pushed(self, v: FloatArray) -> FloatArray:
        """Return C'v, (N, m), for v (N, k)."""
        return self._kkt.multiply(np.zeros_like(self.u), v)


MAX_CENTRING = 400
"""Largest number of Newton steps in `move_to_central_path`; a heat pump that is too weak needs over 100."""
CENTRED, FEASIBLE = 0.5, 1e-8
"""Largest relative distance of s y from the barrier, and largest residual, of a centred home."""
HELPFUL = 0.95
"""A corrected step is used if its length is at least this share of the plain one's."""


def move_to_central_path(point: InteriorPoint, price: FloatArray, barrier: float, rho: float) -> None:
    """Move homes to their optimum for the barrier at prices (T,); reset those that do not converge."""
    point.begin(barrier)
    for _ in range(MAX_CENTRING):
        point.linearise(price, anchor=point.trade_kwh, rho=rho)
        off = ~_centred(point, barrier)
        if not off.any():
            return
        step = point.step(0.0, barrier)
        point.move(step, np.where(off[:, None], np.minimum(1.0, 0.9 * point.reach(step)), 0.0))
    point.begin(barrier, off)


def corrected_step(point: InteriorPoint, change: FloatArray, target: float) -> NewtonStep:
    """Return homes' steps to a barrier as prices change by (T,), corrected for terms of second order.

    The correction estimates the products ds dy that Newton's method neglects by those of the plain step,
    times the square of its length. It is left out for homes whose step it would shorten.
    """
    plain = point.step(change, target)
    length = np.minimum(1.0, point.reach(plain))
    better = point.step(change, target, length**2 * plain.s * plain.y)
    helps = np.minimum(1.0, point.reach(better)) >= HELPFUL * length
    return NewtonStep(
        u=np.where(helps, better.u, plain.u),
        s=np.where(helps, better.s, plain.s),
        y=np.where(helps, better.y, plain.y),
    )


def _centred(point: InteriorPoint, barrier: float) -> NDArray[np.bool_]:
    near = (np.abs(point.s * point.y / barrier - 1.0) < CENTRED).all(axis=1)
    return np.asarray(near & (point.residual() < FEASIBLE))
