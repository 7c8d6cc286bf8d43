"""A community to measure on, its central optimum, and the record of one measurement."""

import resource
import time
from collections.abc import Sequence
from dataclasses import dataclass

import clarabel
import msgspec
import numpy as np
import scipy.sparse as sp

from market.homes.checks import SolveFailed
from market.homes.community_solver import CommunitySolver
from market.homes.home import Community, Home
from market.homes.model import CLARABEL_TIGHT
from market.homes.program import QuadraticProgram
from market.homes.solver import HomeSolver
from market.studies.admm import surplus_lost
from market.studies.papers.models import random_community
from market.studies.reporting import ReportStep


@dataclass(frozen=True, slots=True)
class TimedOptimum:
    """The community's least cost, $, and the seconds that Clarabel took to set up and solve."""

    objective: float
    seconds: float


class CentralProgram:
    """The community's central quadratic programme: least total cost, with each slot's trades summing to zero.

    Its variables are those of the homes' programmes, one home after the other; clearing is T rows.
    """

    def __init__(self, homes: Sequence[Home]) -> None:
        solvers = [HomeSolver(home) for home in homes]
        programs = [s.program for s in solvers]
        trades = [s.trade for s in solvers]
        self._quadratic = sp.triu(sp.block_diag([p.P for p in programs]), format="csc")
        self._linear = np.concatenate([p.c for p in programs])
        lower, upper = (np.concatenate([getattr(p, side) for p in programs]) for side in ("lower", "upper"))
        unit = sp.identity(self._linear.size, format="csr")
        below = np.isfinite(lower)
        above = np.isfinite(upper)
        clearing = sp.hstack([_selection(p, trade) for p, trade in zip(programs, trades, strict=True)])
        equal = sp.vstack([sp.block_diag([p.A for p in programs]), clearing])
        at_most = sp.vstack([sp.block_diag([p.G for p in programs]), unit[above], -unit[below]])
        self._rows = sp.vstack([equal, at_most], format="csc")
        self._right = np.concatenate(
            [
                *(p.b for p in programs),
                np.zeros(homes[0].slots),
                *(p.h for p in programs),
                upper[above],
                -lower[below],
            ]
        )
        self._cones = [clarabel.ZeroConeT(equal.shape[0]), clarabel.NonnegativeConeT(at_most.shape[0])]

    def solve(self) -> TimedOptimum:
        """Return the optimum; raise `SolveFailed` unless Clarabel proves it."""
        settings = clarabel.DefaultSettings()
        settings.verbose = False
        for name, tolerance in CLARABEL_TIGHT.items():
            setattr(settings, name, tolerance)
        started = time.perf_counter()
        problem = (self._quadratic, self._linear, self._rows, self._right, self._cones)
        found = clarabel.DefaultSolver(*problem, settings).solve()
        seconds = time.perf_counter() - started
        if found.status != clarabel.SolverStatus.Solved:
            raise SolveFailed(engine="clarabel", status=str(found.status), subject="the whole community")
        return TimedOptimum(objective=found.obj_val, seconds=seconds)


def _selection(program: QuadraticProgram, trade: slice) -> sp.csr_matrix:
    """Return the rows (T, n) that pick the trade out of a home's variables."""
    columns = np.arange(trade.start, trade.stop)
    shape = (columns.size, program.c.size)
    return sp.csr_matrix((np.ones(columns.size), (np.arange(columns.size), columns)), shape=shape)


BYTES_PER_NUMBER = 8
MASKED_BYTES_PER_NUMBER = 16
MASKED_BYTES_PER_VETO = 8


class CentralResult(msgspec.Struct, frozen=True, kw_only=True):
    """The central solve's least cost and the sum of stand-alone costs, $, and its run time, s."""

    objective: float
    alone: float
    seconds: float


class Target(msgspec.Struct, frozen=True, kw_only=True):
    """The round in which a method first met an accuracy target; `ratio` is its time over the central solve's.

    Attributes
    ----------
    target : in words
    rounds : iterations of ADMM; prices that went out and were answered
    exchanges : question to every home and answer back
    """

    target: str
    rounds: int
    exchanges: int
    seconds: float
    ratio: float


class Measurement(msgspec.Struct, frozen=True, kw_only=True):
    """The rounds, time, traffic and accuracy of one coordination method on one community.

    Attributes
    ----------
    set_up_s : stating every home's problem and extracting its matrices; in no other time here
    rounds, exchanges, seconds : until both residuals were within 1e-6, or no more iterations were left
    bytes_up, bytes_down : of one round on average, from all homes together, and broadcast to them
    bytes_up_masked : the same with every number masked; None where nothing is masked
    surplus_lost_percent : after that, with the trades balanced
    memory_mb : the largest that this process had been by then
    """

    model: str
    homes: int
    slots: int
    method: str
    converged: bool
    rounds: int
    exchanges: int
    set_up_s: float
    seconds: float
    bytes_up: int
    bytes_down: int
    bytes_up_masked: int | None
    surplus_lost_percent: float
    targets: list[Target]
    central: CentralResult
    memory_mb: float


def memory_mb() -> float:
    """Return the largest resident size that this process has had."""
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024


@dataclass(frozen=True, slots=True, eq=False)
class BenchmarkCase:
    """One community; `set_up_s` is what stating its homes and extracting their matrices took."""

    model: str
    community: Community
    solver: CommunitySolver
    central: CentralResult
    set_up_s: float

    def lost(self, cost: float) -> float:
        """Return the share of the possible saving that the community misses at this total cost."""
        return surplus_lost(cost, alone=self.central.alone, optimum=self.central.objective)


def prepare_case(model: str, *, homes: int, slots: int, seed: int, report_step: ReportStep) -> BenchmarkCase:
    """Return a generated community, solved centrally and alone.

    Raises
    ------
    ConfigurationError : no such model
    SolveFailed : some home has no feasible plan
    """
    report_step("homes are drawn and stated")
    community = random_community(model, homes=homes, slots=slots, seed=seed)
    started = time.perf_counter()
    solver = CommunitySolver.of(community.homes)
    set_up_s = time.perf_counter() - started
    report_step("every home plans alone")
    alone = sum(plan.objective for plan in solver.stand_alone())
    report_step("one solver plans for all")
    best = CentralProgram(community.homes).solve()
    central = CentralResult(objective=best.objective, alone=alone, seconds=best.seconds)
    return BenchmarkCase(model, community, solver, central, set_up_s)
