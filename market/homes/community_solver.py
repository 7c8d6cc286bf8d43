"""Solvers for a community: each home separately at given prices, or all homes as one problem.

The optimum of that one problem is what every coordination is measured against.
"""

import warnings
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from typing import TYPE_CHECKING

import cvxpy as cp
import numpy as np

from market.homes.checks import FloatArray, SolveFailed
from market.homes.devices.loads_and_renewables import MustRun
from market.homes.home import Home, Schedule, SlotTariff
from market.homes.model import HomeModel
from market.homes.solver import HomeSolver, solve_or_explain
from market.homes.warm_up import is_batch_solver_ready

if TYPE_CHECKING:
    from market.homes.batch.batches import ExchangeBatch


class CommunitySolver:
    """Solves the problems of N homes with T slots and any devices, in the order given. Not thread-safe.

    Solves are warm-started from the last answers, which is quicker and moves them by about 1e-10 kWh.

    Parameters
    ----------
    uses_batches : whether to use the numba batch solver; an agent at home uses PIQP instead, to save memory
    """

    def __init__(self, solvers: Sequence[HomeSolver], *, uses_batches: bool = True) -> None:
        self.homes = tuple(solver.home for solver in solvers)
        self._solvers = tuple(solvers)
        self._uses_batches = uses_batches

    @cached_property
    def _batch(self) -> "ExchangeBatch":
        from market.homes.batch.batches import ExchangeBatch  # loads numba; see `uses_batches`

        return ExchangeBatch([solver.standard for solver in self._solvers], warm=True)

    @classmethod
    def of(cls, homes: Sequence[Home], *, uses_batches: bool = True) -> "CommunitySolver":
        """Build a community solver, with a new `HomeSolver` for each home."""
        return cls([HomeSolver(home) for home in homes], uses_batches=uses_batches)

    @property
    def shape(self) -> tuple[int, int]:
        """Homes and slots, (N, T)."""
        return len(self.homes), self.homes[0].slots

    def solve_exchange(self, prices_per_kwh: FloatArray, anchors_kwh: FloatArray, rho: float) -> FloatArray:
        """Return each home's argmin F(x) + price.x + (rho/2) ||x - anchor||^2, (N, T), kWh per slot.

        Parameters
        ----------
        prices_per_kwh : (T,), or (N, T) for each home its own; $/kWh
        anchors_kwh : (N, T)
        rho : $/kWh^2, above 0

        Raises
        ------
        SolveFailed : no solver proved a home's optimum; names the home and, without any plan, the reason
        """
        trades = np.zeros(self.shape)
        proven = np.zeros(len(self.homes), dtype=np.bool_)
        if self._uses_batches and is_batch_solver_ready():
            trades, proven = self._batch.solve(prices_per_kwh, anchors_kwh, rho)
        own_prices = np.broadcast_to(prices_per_kwh, anchors_kwh.shape)
        for i in np.flatnonzero(~proven):
            trades[i] = self._solvers[i].solve_exchange_otherwise(own_prices[i], anchors_kwh[i], rho)
        return trades

    def sensitivity(self) -> FloatArray:
        """Return -dx/dprice of the last answers, (N, T, T); see `ExchangeBatch.sensitivity`."""
        return self._batch.sensitivity()

    def stand_alone(self) -> list[Schedule]:
        """Return each home's plan without trade.

        Raises
        ------
        SolveFailed : a home has none; names home, device and slot
        """
        return [plan() for plan in self._plans(np.zeros(self.shape))]

    def keep(self, trade_kwh: FloatArray, *, exact: bool = True) -> list[Schedule | None]:
        """Return each home's cheapest schedule for a fixed trade, (N, T); None where that is infeasible.

        Unless `exact`, plans are good to about a Wh, which takes less than half the time.
        """
        return [_if_any(plan) for plan in self._plans(trade_kwh, exact=exact)]

    def _plans(self, trade_kwh: FloatArray, *, exact: bool = True) -> list[Callable[[], Schedule]]:
        """Return for each home a function that gives its plan for a fixed trade, or raises `SolveFailed`."""
        asked = list(zip(self._solvers, trade_kwh, strict=True))
        if not (self._uses_batches and is_batch_solver_ready()):
            return [partial(solver.solve_fixed_otherwise, trade) for solver, trade in asked]
        from market.homes.batch.batches import optima  # as in `_batch`

        plans, proven = optima([solver.keeping(trade) for solver, trade in asked], exact=exact)
        return [
            partial(solver.schedule, plan) if is_proven else partial(solver.solve_fixed_otherwise, trade)
            for (solver, trade), plan, is_proven in zip(asked, plans, proven, strict=True)
        ]


def _if_any(plan: Callable[[], Schedule]) -> Schedule | None:
    try:
        return plan()
    except SolveFailed:
        return None


@dataclass(frozen=True, slots=True, eq=False)
class CentralOptimum:
    """The community's cheapest plan.

    Attributes
    ----------
    objective : $, sum of the homes'; payments between homes cancel in it
    trade_kwh : (N, T), net purchase of each home from the others; every column sums to zero
    price_per_kwh : (T,), $, the dual price of clearing: at it each home would itself choose this trade
    schedules : one per home, in the order given
    """

    objective: float
    trade_kwh: FloatArray
    price_per_kwh: FloatArray
    schedules: tuple[Schedule, ...]


def solve_central(homes: Sequence[Home]) -> CentralOptimum:
    """Solve CEMP of Yang and Wang (2020) in net trades, with Clarabel.

    minimise sum_i F_i  subject to each home's own constraints and sum_i x_i[t] = 0. Pair trades that
    clear by eq (7) add up to such net trades, and such net trades can be split into pairs: same optimum.

    Raises
    ------
    SolveFailed : Clarabel did not prove optimality, or there is no feasible plan; it then names home and slot
    """
    stated = [HomeModel(home) for home in homes]
    clearing = sum((home.trade_kwh for home in stated[1:]), start=stated[0].trade_kwh) == 0
    with warnings.catch_warnings():
        # For hundreds of homes, cvxpy advises its programmers to vectorise. That is no help to a user.
        warnings.filterwarnings("ignore", ".* contains too many subexpressions")
        problem = cp.Problem(
            cp.Minimize(sum((home.objective for home in stated), start=cp.Constant(0.0))),
            [clearing, *(constraint for home in stated for constraint in home.constraints)],
        )
    solve_or_explain(problem, stated, subject=f"the community of {len(stated)} homes")
    schedules = tuple(home.schedule() for home in stated)
    return CentralOptimum(
        objective=sum(schedule.objective for schedule in schedules),
        trade_kwh=np.array([schedule.trade_kwh for schedule in schedules]),
        price_per_kwh=np.array(clearing.dual_value, dtype=np.float64),
        schedules=schedules,
    )


def compile_solvers(*, is_admm_only: bool = False) -> None:
    """Compile the solvers' numerics now, or load what was compiled before.

    Call this before homes must answer within a deadline: the first call ever takes ten seconds or more.
    `is_admm_only` leaves out the code that only second-order coordination needs.
    """
    from market.homes.batch.batches import KktBatch  # as in `CommunitySolver._batch`

    tariff = SlotTariff(energy_price_per_kwh=0.2, peak_price_per_kw=1.0)
    load = MustRun(np.ones(1))
    homes = 2  # one home and several homes compile separately
    solvers = [HomeSolver(Home(f"home{number}", 1, 3600, tariff, (load,))) for number in range(homes)]
    solvers[0].solve_exchange(np.zeros(1), np.zeros(1), 0.1)
    community = CommunitySolver(solvers)
    community.solve_exchange(np.zeros(1), np.zeros((homes, 1)), 0.1)
    if is_admm_only:
        return
    community.sensitivity()
    for count in (1, homes):
        kkt = KktBatch([solver.standard for solver in solvers[:count]])
        u = np.zeros((count, kkt.n + kkt.p))
        y = np.ones((count, kkt.k))
        kkt.factor(y)
        kkt.solve(kkt.gradient(u, y))
        kkt.inequality_residual(u)
        kkt.sensitivity()
