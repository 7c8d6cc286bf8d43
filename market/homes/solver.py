"""One home's fast solver: between solves only the linear term of its programme changes.

Where a problem has no solution, the diagnosis names the home, the device and the first slot whose need
cannot be met. The baseline of demand response is the home's draw without the event.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import TYPE_CHECKING

import cvxpy as cp
import numpy as np
import piqp
import scipy.sparse as sp

from market.homes.batch.standard_form import StandardForm, standardise
from market.homes.checks import FloatArray, SolveFailed
from market.homes.devices.device import DeviceModel
from market.homes.home import Home, Schedule
from market.homes.model import HomeModel, data_of, solve_with_clarabel, value_of
from market.homes.program import QuadraticProgram, compiled_model, with_fixed

if TYPE_CHECKING:
    from market.homes.batch.batches import ExchangeBatch

MISSING_KWH = 1e-6
"""Missing energy below this, kWh, is treated as numerical error of the solver."""


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """The first need that cannot be met: of which home and device, in which slot, and why in words."""

    home: str
    device: str | None
    slot: int | None
    reason: str


def solve_or_explain(problem: cp.Problem, homes: Sequence[HomeModel], *, subject: str) -> float:
    """Solve a problem over these homes tightly and return the optimum.

    Raises
    ------
    SolveFailed : Clarabel did not prove optimality; without any solution, it names home, device and slot
    """
    try:
        return solve_with_clarabel(problem, subject=subject)
    except SolveFailed as failure:
        if failure.status not in (cp.INFEASIBLE, cp.INFEASIBLE_INACCURATE):
            raise
        found = diagnose(problem, homes)
        if found is None:
            raise
        raise SolveFailed(
            engine=failure.engine,
            status=failure.status,
            subject=subject,
            reason=found.reason,
            home=found.home,
            device=found.device,
            slot=found.slot,
        ) from failure


def diagnose(problem: cp.Problem, homes: Sequence[HomeModel]) -> Diagnosis | None:
    """Return why a problem over these homes has no solution, or None if the reason is unknown.

    It is solved in its elastic form: the least energy, over homes and slots, by which supply and demand miss
    each other. Where even that has no solution, some device's own constraints contradict each other.
    """
    balanced = {stated.balanced.id for stated in homes}
    rest = [constraint for constraint in problem.constraints if constraint.id not in balanced]
    missing = sum((cp.norm1(stated.balance) for stated in homes), start=cp.Constant(0.0))
    if not _solves(missing, rest):
        return _contradiction(homes)
    found = [
        (first, stated) for stated in homes if (first := _first_gap(value_of(stated.balance))) is not None
    ]
    return _imbalance(*min(found, key=lambda each: each[0])) if found else None


def _contradiction(homes: Sequence[HomeModel]) -> Diagnosis | None:
    """Return the first device that has no plan even on its own."""
    for stated in homes:
        for device, part in stated.parts.items():
            if not _solves(cp.Constant(0.0), part.constraints):
                home = stated.home.home_id
                slot = _violated(part, stated.home.slots)
                where = "" if slot is None else f" in slot {slot}"
                reason = f"home {home}: device {device} cannot keep its own constraints{where}"
                return Diagnosis(home, device, slot, reason)
    return None


def _violated(part: DeviceModel, slots: int) -> int | None:
    """Return the first slot in which a device's constraints must be violated; None if there is none."""
    if not _solves(sum(map(_violation, part.constraints), start=cp.Constant(0.0)), ()):
        return None
    rows = [np.ravel(constraint.violation()) for constraint in part.constraints]
    first = [_first_gap(each) for each in rows if each.size == slots]
    return min((slot for slot in first if slot is not None), default=None)


def _imbalance(slot: int, stated: HomeModel) -> Diagnosis:
    """Diagnose a slot: a surplus, which the trade causes, or a shortage and the device that needs most."""
    home = stated.home.home_id
    gap_kwh = float(value_of(stated.balance)[slot])
    trade_kwh = float(value_of(stated.trade_kwh)[slot])
    grid_kwh = float(value_of(stated.grid_kwh)[slot])
    if gap_kwh > 0:
        reason = (
            f"home {home} has {gap_kwh:.4g} kWh too much in slot {slot}, with a trade of {trade_kwh:.4g} kWh"
        )
        return Diagnosis(home, None, slot, reason)
    demand = {name: float(value_of(part.net_demand_kwh)[slot]) for name, part in stated.parts.items()}
    device, kwh = max(demand.items(), key=lambda each: each[1], default=(None, 0.0))
    reason = (
        f"home {home} lacks {-gap_kwh:.4g} kWh in slot {slot}: {device} takes {kwh:.4g} kWh, "
        f"the grid gives {grid_kwh:.4g} kWh, the trade {trade_kwh:.4g} kWh"
    )
    return Diagnosis(home, device, slot, reason)


def _solves(objective: cp.Expression, constraints: Sequence[cp.Constraint]) -> bool:
    try:
        problem = cp.Problem(cp.Minimize(objective), list(constraints))
        solve_with_clarabel(problem, subject="the elastic form")
    except SolveFailed:
        return False
    return True


def _violation(constraint: cp.Constraint) -> cp.Expression:
    one_sided = isinstance(constraint, cp.constraints.Inequality)
    return cp.sum(cp.pos(constraint.expr) if one_sided else cp.abs(constraint.expr))


def _first_gap(gaps: FloatArray) -> int | None:
    """Return the first index of a gap that is more than a tolerance."""
    wrong = np.flatnonzero(np.abs(gaps) > MISSING_KWH)
    return int(wrong[0]) if wrong.size else None


PIQP_TOLERANCE = 1e-12
"""Residuals and gap that PIQP must reach. The trade is known to about the root of the gap: 1e-8 leaves errors
of 1e-3 kWh, and an outer ADMM then takes two to four times the iterations; 1e-12 leaves 1e-7 as quickly."""


class HomeSolver:
    """Solves one home's problem repeatedly, for changing prices, anchors or fixed trades.

    The problem is that of `HomeModel`, and the tests hold the two together. `batch` solves exchange
    problems; if it proves no optimum, PIQP tries, then Clarabel, which can also diagnose infeasibility.
    Answers do not depend on earlier ones, to the last bit. Not for use by several threads.
    """

    def __init__(self, home: Home) -> None:
        self.home = home
        self._data = data_of(home)
        self._compiled = compiled_model(home, self._data)
        self.program = self._compiled.program(self._data)
        self.trade = self._compiled.trade
        self.flow = self._compiled.flow

    @cached_property
    def standard(self) -> StandardForm:
        """The home's programme in the standard form of the batch solver."""
        return standardise(self.program, self.trade)

    @cached_property
    def _stated(self) -> HomeModel:
        """The home's problem for Clarabel."""
        return HomeModel(self.home)

    @cached_property
    def _batch(self) -> "ExchangeBatch":
        from market.homes.batch.batches import ExchangeBatch  # loads numba, which a home's own process avoids

        return ExchangeBatch([self.standard], warm=False)

    def stand_alone(self) -> Schedule:
        """Return the plan without trade; its cost is C-bar of Yang and Wang (2020)."""
        return self.solve_fixed(np.zeros(self.home.slots))

    def solve_exchange(self, price_per_kwh: FloatArray, anchor_kwh: FloatArray, rho: float) -> FloatArray:
        """Return argmin F(x) + price.x + (rho/2) ||x - anchor||^2, (T,), kWh per slot.

        Parameters
        ----------
        price_per_kwh : (T,), $/kWh that a bought kWh costs
        anchor_kwh : (T,), where the quadratic term holds the trade
        rho : $/kWh^2, above 0

        Raises
        ------
        SolveFailed : no solver proved optimality
        """
        trades, proven = self._batch.solve(price_per_kwh, anchor_kwh[None, :], rho)
        if proven[0]:
            return np.asarray(trades[0])
        return self.solve_exchange_otherwise(price_per_kwh, anchor_kwh, rho)

    def solve_exchange_otherwise(
        self, price_per_kwh: FloatArray, anchor_kwh: FloatArray, rho: float
    ) -> FloatArray:
        """Solve the problem of `solve_exchange` without the batch solver: by PIQP, or else by Clarabel.

        Source: Schwan, Jiang, Kuhn, Jones: PIQP, IEEE CDC 2023; Goulart and Chen: Clarabel, 2024.
        """
        weights = np.zeros(self.program.c.size)
        linear = np.zeros(self.program.c.size)
        weights[self.trade], linear[self.trade] = rho, price_per_kwh - rho * anchor_kwh
        solver = set_up_piqp(self.program, extra_weights=weights, extra_linear=linear)
        if solver.solve() == piqp.PIQP_SOLVED:
            return np.array(solver.result.x[self.trade])
        problem, q = self._stated.exchange_problem(rho)
        q.value = -linear[self.trade]
        self._ask_clarabel(problem)
        return value_of(self._stated.trade_kwh)

    def solve_pairwise(
        self, price_per_kwh: FloatArray, pair_hat_kwh: FloatArray, dual_per_kwh: FloatArray, rho: float
    ) -> FloatArray:
        """Return the pair trades p (N-1, T) of LLP1 in Yang and Wang (2020), by one exchange solve.

        min F(s) + pi.s + sum_j [(rho/2) ||p_hat_j - p_j||^2 - lambda_j.p_j]  with s = sum_j p_j.
        Given s the best p_j = w_j + (s - z)/n, where n = N-1, w_j = p_hat_j + lambda_j/rho, z = sum_j w_j:
        that leaves min F(s) + pi.s + rho/(2n) ||s - z||^2: an exchange problem anchored at z.

        Parameters
        ----------
        price_per_kwh : pi (T,), the trading price
        pair_hat_kwh, dual_per_kwh : p_hat and lambda (N-1, T), one row per partner
        rho : $/kWh^2, above 0, the penalty of one pair
        """
        wanted = pair_hat_kwh + dual_per_kwh / rho
        anchor = wanted.sum(axis=0)
        partners = len(wanted)
        net = self.solve_exchange(price_per_kwh, anchor, rho / partners)
        return np.asarray(wanted + (net - anchor) / partners)

    def solve_fixed(self, trade_kwh: FloatArray) -> Schedule:
        """Return the cheapest plan that keeps an agreed trade (T,).

        Raises
        ------
        SolveFailed : no plan keeps this trade, or no solver proved optimality
        """
        from market.homes.batch.batches import optima  # as in `_batch`

        (plan,), (proven,) = optima([self.keeping(trade_kwh)])
        return self.schedule(plan) if proven else self.solve_fixed_otherwise(trade_kwh)

    def solve_fixed_otherwise(self, trade_kwh: FloatArray) -> Schedule:
        """Solve the problem of `solve_fixed` without the batch solver: by PIQP, or else by Clarabel.

        A trade that leaves a home no choice, such as the sale of all its sun, is one for PIQP.
        """
        solver = set_up_piqp(with_fixed(self.program, self.trade, trade_kwh))
        if solver.solve() == piqp.PIQP_SOLVED:
            return self.schedule(np.insert(solver.result.x, self.trade.start, trade_kwh))
        self._ask_clarabel(self._stated.fixed_problem(trade_kwh))
        return self._stated.schedule()

    def keeping(self, trade_kwh: FloatArray) -> StandardForm:
        """Return the home's programme with its trade (T,) fixed, in the batch solver's standard form."""
        lower = self.program.lower.copy()
        upper = self.program.upper.copy()
        lower[self.trade] = upper[self.trade] = trade_kwh
        return standardise(replace(self.program, lower=lower, upper=upper), self.trade)

    def schedule(self, plan: FloatArray) -> Schedule:
        """Return the schedule of a plan (n,), which is a solution of the home's programme."""
        return self._compiled.schedule(self.home, self._data, plan)

    def _ask_clarabel(self, problem: cp.Problem) -> None:
        """Solve with Clarabel, which detects infeasibility where PIQP does not."""
        solve_or_explain(problem, [self._stated], subject=f"home {self.home.home_id}")


def set_up_piqp(
    program: QuadraticProgram,
    *,
    extra_weights: FloatArray | float = 0.0,
    extra_linear: FloatArray | float = 0.0,
) -> piqp.SparseSolver:
    """Set up a PIQP solver for a programme, adding `extra_weights` to P's diagonal, `extra_linear` to c."""
    solver = piqp.SparseSolver()
    for name in ("eps_abs", "eps_rel", "eps_duality_gap_abs", "eps_duality_gap_rel"):
        setattr(solver.settings, name, PIQP_TOLERANCE)
    n = program.c.size
    quadratic = sp.csc_matrix(program.P + sp.diags(np.broadcast_to(extra_weights, n)))
    linear = (quadratic, program.c + extra_linear, program.A.tocsc(), program.b, program.G.tocsc())
    solver.setup(*linear, h_l=None, h_u=program.h, x_l=program.lower, x_u=program.upper)
    return solver


def baseline_kwh(home: Home) -> FloatArray:
    """Return the draw of the home's stand-alone plan without demand response, (T,), kWh per slot.

    It follows from the home's own data alone, so neither a reward nor a trade can move it.

    Raises
    ------
    SolveFailed : the home cannot live on its own, or no solver proved optimality
    """
    usual = HomeSolver(replace(home, demand_response=None)).stand_alone()
    return np.maximum(0.0, usual.grid_kwh)
