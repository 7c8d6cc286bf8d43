"""Analysis of sessions and plans: convergence, surplus lost, and the energies of every home."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import numpy as np
from msgspec.structs import replace

from chaincode.transactive.terms import RhoSchedule, Terms
from market.homes.checks import FloatArray
from market.homes.community_solver import CommunitySolver
from market.homes.devices.device import Device
from market.homes.devices.hvac import Hvac
from market.homes.devices.loads_and_renewables import Renewable, Shiftable
from market.homes.home import Home, Schedule
from market.studies import admm
from market.studies.admm import NobodyCanBalance, repair, surplus_lost
from market.studies.papers.findings import Criterion, PlanningResult, PlanSeries, Row, SessionResult, User
from market.studies.papers.sessions import EVERY_DUAL, HeldSession, rho_label
from market.studies.rationality import saving_percent
from market.units import NANO, Array

THRESHOLDS = ("0.1", "1e-2", "1e-3", "1e-6")
"""kWh of primal residual; the first and the last are the two that Yang and Wang (2020) name."""


@dataclass(frozen=True, slots=True)
class CostBounds:
    """The community's cost with everybody alone, and at the central optimum, $."""

    alone: float
    optimum: float

    def lost_percent(self, cost: float) -> float:
        """Return the percentage of the possible saving that a community cost fails to reach."""
        return 100 * surplus_lost(cost, alone=self.alone, optimum=self.optimum)


def session_result(
    session: HeldSession,
    bounds: CostBounds,
    *,
    missed_at_count_percent: float | None = None,
) -> SessionResult:
    """Summarise a session as a `SessionResult`: convergence, saving, timings and ledger size."""
    terms = session.terms
    primal_only = terms.dual_tolerance_nano_per_kwh == EVERY_DUAL
    return SessionResult(
        form=terms.form.value,
        rho=rho_label(terms),
        relaxation=terms.relaxation_fifths / 5,
        criterion="primal residual" if primal_only else "primal and dual residual",
        iterations=session.iterations,
        converged=session.converged,
        reached={threshold: _first_within(session.primal_kwh, float(threshold)) for threshold in THRESHOLDS},
        primal_kwh=session.primal_kwh.tolist(),
        dual_per_kwh=session.dual_per_kwh.tolist(),
        settled=session.settled,
        cost=session.cost,
        saving_percent=saving_percent(bounds.alone, session.cost),
        surplus_lost_percent=bounds.lost_percent(session.cost),
        missed_at_count_percent=missed_at_count_percent,
        planned=_planned(session),
        iteration_s=session.iterating_s / session.iterations,
        seconds=session.seconds,
        blocks=session.ledger.height,
        transactions=session.ledger.transactions,
    )


def _planned(session: HeldSession) -> PlanningResult | None:
    plan = session.plan
    if plan is None:
        return None
    return PlanningResult(
        homes=len(plan.anchors_kwh),
        rounds=len(plan.outcome.rounds),
        exchanges=plan.outcome.exchanges,
        imbalance_kwh=[each.imbalance_kwh for each in plan.outcome.rounds],
        seconds=plan.seconds,
    )


def _first_within(primal_kwh: Array, threshold: float) -> int | None:
    """Return the first iteration, from 1, whose residual is within a threshold."""
    within = np.flatnonzero(primal_kwh <= threshold)
    return int(within[0]) + 1 if within.size else None


LARGE_RHO = 10_000
"""A deliberately large rho, $/kWh^2: ten times the most that a session on the ledger accepts."""

MAX_ITERATIONS = 10


def accepted_by_the_criterion(solver: CommunitySolver, printed: Terms, bounds: CostBounds) -> Criterion:
    """Run the paper's algorithm with a large constant rho, until the paper's stopping criterion is met.

    The primal residual can be small because nothing moves.
    """
    terms = replace(
        printed, rho_schedule=RhoSchedule.CONSTANT, rho_nano=LARGE_RHO * NANO, max_iterations=MAX_ITERATIONS
    )
    run = admm.run(solver, terms, primal_only=True)
    return Criterion(
        rho=float(LARGE_RHO),
        iterations=len(run.iterates),
        converged=run.converged,
        primal_kwh=run.last.primal_kwh,
        dual_per_kwh=run.last.dual,
        surplus_lost_percent=bounds.lost_percent(repair(solver, run.last.trade_kwh).objective),
    )


def missed_when_stopped(
    solver: CommunitySolver, terms: Terms, bounds: CostBounds, *, iterations: int
) -> float | None:
    """Return the percentage of the possible saving that is missed by stopping early and repairing.

    None where the homes could not keep any repaired trade.
    """
    run = admm.run(solver, replace(terms, max_iterations=iterations))
    try:
        return bounds.lost_percent(repair(solver, run.last.trade_kwh).objective)
    except NobodyCanBalance:
        return None


DIGITS = 6
"""Decimals of a kWh in a reported series: a thousandth of a watt-hour."""


def plan_series(homes: Sequence[Home], alone: Sequence[Schedule], together: Sequence[Schedule]) -> PlanSeries:
    """Return what the plans alone and together draw, use, store and trade, one row per home."""
    pairs = list(zip(homes, together, strict=True))
    return PlanSeries(
        grid_alone=[_row(plan.grid_kwh) for plan in alone],
        grid=[_row(plan.grid_kwh) for plan in together],
        renewable=[_row(device_total_kwh(home, plan, Renewable, "used_kwh")) for home, plan in pairs],
        fed_in=[_row(plan.fed_in_kwh) for plan in together],
        hvac=[_row(device_total_kwh(home, plan, Hvac, "heating_kwh", "cooling_kwh")) for home, plan in pairs],
        shiftable=[_row(device_total_kwh(home, plan, Shiftable, "used_kwh")) for home, plan in pairs],
        reduced=[_row(plan.reduced_kwh) for plan in together],
        trade=[_row(plan.trade_kwh) for plan in together],
    )


def user_energies(
    homes: Sequence[Home], alone: Sequence[Schedule], together: Sequence[Schedule]
) -> list[User]:
    """Return every home's energies and peaks."""
    return [
        User(
            home=home.home_id,
            bought_kwh=bought_kwh(plan.trade_kwh),
            sold_kwh=bought_kwh(-plan.trade_kwh),
            peak_alone_kw=before.peak_kw,
            peak_trading_kw=plan.peak_kw,
            outside_comfort_kh=outside_comfort_kh(home, plan),
        )
        for home, before, plan in zip(homes, alone, together, strict=True)
    ]


def device_total_kwh(home: Home, plan: Schedule, kind: type[Device], *labels: str) -> FloatArray:
    """Return the sum of these series over a home's devices of one kind, (T,); zero without any."""
    rows = [
        row for device in home.devices if isinstance(device, kind) for row in _named(plan, device, labels)
    ]
    return np.asarray(np.sum([np.zeros(home.slots), *rows], axis=0))


def outside_comfort_kh(home: Home, plan: Schedule) -> float:
    """Return by how many kelvins, and for how many hours, rooms are outside their comfort bands: K h."""
    hours = home.slot_s / 3600
    return sum(
        float(np.maximum(indoor_c - unit.high_c, 0).sum() + np.maximum(unit.low_c - indoor_c, 0).sum())
        * hours
        for unit in home.devices
        if isinstance(unit, Hvac)
        for indoor_c in _named(plan, unit, ["indoor_c"])
    )


def bought_kwh(trade_kwh: FloatArray) -> float:
    """Return the sum of a trade's positive slots, kWh; pass the negated trade to get its sales."""
    return float(np.maximum(trade_kwh, 0).sum())


def _named(plan: Schedule, device: Device, labels: Sequence[str]) -> Iterator[FloatArray]:
    """Yield those of the series that the device has; some, such as a reserve, only some devices have."""
    of_device = plan.devices[device.name]
    return (of_device[label] for label in labels if label in of_device)


def _row(values: FloatArray) -> Row:
    return [round(float(value), DIGITS) + 0.0 for value in values]
