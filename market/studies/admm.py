"""Run ADMM in one process, with the homes' solvers and the ledger contract's own integer updates.

What the contract `transactive` does with decisions, prices and anchors is done here by the same functions, in
the same units, so that iterations, residuals and prices are those of a session on the ledger on time.

Repair makes trades that balance exactly of any iteration's decisions. Every home's trade is moved by its
even share of the imbalance, as in the ledger's first proposal, and the home plans again with its trade
fixed. A home that cannot keep its moved trade stays at what it decided, and the others share the rest. The
ledger then rounds to whole watt-hours, which is not done here.

Source: Yang and Wang (2020), Algorithm 1 (pairwise); Boyd et al. 2011, 7.3.2 (exchange),
doi:10.1561/2200000016.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import count
from math import sqrt

import numpy as np

from chaincode.transactive import admm
from chaincode.transactive.admm import Residuals
from chaincode.transactive.terms import Form, Terms
from market.homes.checks import FloatArray
from market.homes.community_solver import CommunitySolver
from market.homes.home import Schedule
from market.transactive.terms import registered_limit_wh
from market.units import NANO, PICO, from_pico, to_nano_kwh
from wattloom.errors import WattloomError


@dataclass(frozen=True, slots=True, eq=False)
class Iterate:
    """The result of one iteration.

    Attributes
    ----------
    number : k, from 1
    trade_kwh : (N, T), net trades that the homes decided, positive buys; they need not balance
    price_per_kwh : (T,), $, the dual price after the update
    """

    number: int
    rho: float
    trade_kwh: FloatArray
    price_per_kwh: FloatArray
    residuals: Residuals

    @property
    def primal_kwh(self) -> float:
        """Primal residual: ||sum_i x_i|| over slots; pairwise ||p_hat - p|| over ordered pairs and slots."""
        return sqrt(self.residuals.primal_squared) / NANO

    @property
    def dual(self) -> float:
        """Dual residual, $/kWh: rho ||p_hat' - p_hat||."""
        return sqrt(self.residuals.dual_squared) / NANO**2


@dataclass(frozen=True, slots=True, eq=False)
class AdmmRun:
    """All iterations of a session, and whether the last one met the tolerances."""

    iterates: tuple[Iterate, ...]
    converged: bool

    @property
    def last(self) -> Iterate:
        """The last iteration."""
        return self.iterates[-1]


def run(
    solver: CommunitySolver, terms: Terms, *, start_kwh: FloatArray | None = None, primal_only: bool = False
) -> AdmmRun:
    """Iterate until the terms' tolerances are met or their iterations are used up.

    Parameters
    ----------
    start_kwh : starting trades (N, T) in exchange form, as homes state them when they join; None: zero
    primal_only : stop as the papers' Algorithm 1 does, whatever the dual residual. Unsafe: a large rho meets
        that with no trade at all

    Raises
    ------
    SolveFailed : some home has no feasible plan
    """
    iterates: list[Iterate] = []
    for iterate in iterations(solver, terms, start_kwh=start_kwh):
        iterates.append(iterate)
        if meets_tolerances(iterate.residuals, terms, primal_only=primal_only):
            return AdmmRun(tuple(iterates), converged=True)
        if len(iterates) == terms.max_iterations:
            break
    return AdmmRun(tuple(iterates), converged=False)


def meets_tolerances(residuals: Residuals, terms: Terms, *, primal_only: bool = False) -> bool:
    """Tell whether an iteration meets the terms' tolerances, or with `primal_only` their first one."""
    if primal_only:
        return residuals.primal_squared <= terms.primal_tolerance_nano_kwh**2
    return residuals.within(
        primal_nano_kwh=terms.primal_tolerance_nano_kwh, dual_nano_per_kwh=terms.dual_tolerance_nano_per_kwh
    )


def iterations(
    solver: CommunitySolver, terms: Terms, *, start_kwh: FloatArray | None = None
) -> Iterator[Iterate]:
    """Yield one iteration after the other, without end; the parameters are those of `run`."""
    if terms.form is Form.PAIRWISE:
        return _pairwise(solver, terms)
    return _exchange(solver, terms, np.zeros(solver.shape) if start_kwh is None else start_kwh)


def _exchange(solver: CommunitySolver, terms: Terms, start_kwh: FloatArray) -> Iterator[Iterate]:
    mu = terms.start_prices()
    anchors = admm.balance_exchange(_as_submitted(solver, start_kwh))
    for number in count(1):
        rho_nano = terms.rho_at(number)
        held = np.array(anchors, dtype=np.float64) / NANO
        decisions = _as_submitted(solver, solver.solve_exchange(from_pico(mu), held, rho_nano / NANO))
        after = admm.update_exchange(
            decisions, anchors, mu, rho_nano=rho_nano, fifths=terms.relaxation_fifths
        )
        mu, anchors = after.mu, after.anchors
        yield Iterate(
            number=number,
            rho=rho_nano / NANO,
            trade_kwh=np.array(decisions) / NANO,
            price_per_kwh=from_pico(mu),
            residuals=_residuals(after, rho_nano),
        )


def _pairwise(solver: CommunitySolver, terms: Terms) -> Iterator[Iterate]:
    homes, slots = solver.shape
    p_hat = multipliers = [0] * (homes * (homes - 1) // 2 * slots)
    for number in count(1):
        rho_nano = terms.rho_at(number)
        rows = _as_submitted(solver, _best_pairs(solver, terms, p_hat, multipliers, rho_nano / NANO))
        after = admm.update_pairwise(
            rows, p_hat, multipliers, slots=slots, rho_nano=rho_nano, fifths=terms.relaxation_fifths
        )
        p_hat, multipliers = after.p_hat, after.multipliers
        yield Iterate(
            number=number,
            rho=rho_nano / NANO,
            trade_kwh=np.array([admm.net_trades(row, slots=slots) for row in rows]) / NANO,
            price_per_kwh=from_pico(admm.effective_prices(terms.start_prices(), multipliers, slots=slots)),
            residuals=_residuals(after, rho_nano),
        )


def _best_pairs(
    solver: CommunitySolver, terms: Terms, p_hat: list[int], multipliers: list[int], rho: float
) -> FloatArray:
    """Return all homes' bilateral trades (N, N-1, T), kWh, as `HomeSolver.solve_pairwise` finds them."""
    homes, slots = solver.shape

    def rows(values: list[int], mirrored: int, scale: int) -> FloatArray:
        flat = [
            admm.row_of(values, home, homes=homes, slots=slots, mirrored=mirrored) for home in range(homes)
        ]
        return np.array(flat, dtype=np.float64).reshape(homes, homes - 1, slots) / scale

    wanted = rows(p_hat, -1, NANO) + rows(multipliers, 1, PICO) / rho
    anchors = wanted.sum(axis=1)
    partners = homes - 1
    net = solver.solve_exchange(from_pico(terms.start_prices()), anchors, rho / partners)
    return np.asarray(wanted + ((net - anchors) / partners)[:, None, :])


def _as_submitted(solver: CommunitySolver, trades_kwh: FloatArray) -> list[tuple[int, ...]]:
    """Return decisions as the homes' agents submit them, nano_kwh."""
    return [
        to_nano_kwh(trade, limit_wh=registered_limit_wh(home)).values
        for home, trade in zip(solver.homes, trades_kwh, strict=True)
    ]


def _residuals(after: admm.ExchangeUpdate | admm.PairwiseUpdate, rho_nano: int) -> Residuals:
    return Residuals.of(
        primal_squared=after.primal_squared, moves_squared=after.moves_squared, rho_nano=rho_nano
    )


class NobodyCanBalance(WattloomError):
    """Trades cannot be balanced, because no home can take a share of the remaining imbalance."""

    exit_code = 1

    def __init__(self) -> None:
        super().__init__("no home can take its share of what is left over")


@dataclass(frozen=True, slots=True, eq=False)
class Repaired:
    """Balanced trades (N, T), the plans that deliver them, and the indices of homes that were not moved."""

    trade_kwh: FloatArray
    schedules: tuple[Schedule, ...]
    fixed: tuple[int, ...]

    @property
    def objective(self) -> float:
        """The total cost of the community's plans, $."""
        return sum(schedule.objective for schedule in self.schedules)


def repair(solver: CommunitySolver, trade_kwh: FloatArray) -> Repaired:
    """Balance the homes' decided trades (N, T) by sharing out the imbalance, and re-solve their plans.

    Raises
    ------
    NobodyCanBalance : every home is held at its own decision, and these do not balance
    """
    movable = np.ones(len(solver.homes), dtype=bool)
    while movable.any():
        moved = np.where(movable[:, None], trade_kwh - trade_kwh.sum(axis=0) / movable.sum(), trade_kwh)
        plans = solver.keep(moved)
        stuck = np.array([plan is None for plan in plans])
        if not stuck.any():
            kept = tuple(plan for plan in plans if plan is not None)
            return Repaired(moved, kept, tuple(np.flatnonzero(~movable).tolist()))
        if not (stuck & movable).any():
            break
        movable &= ~stuck
    raise NobodyCanBalance


def surplus_lost(cost: float, *, alone: float, optimum: float) -> float:
    """Return the share of the possible saving that a cost misses: 0 at the optimum, 1 without trade."""
    return (cost - optimum) / (alone - optimum)
