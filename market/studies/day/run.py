"""A market day: make a ledger, run a session on it, and check the result.

Homes find their trades by ADMM on the ledger, or before the session by second-order coordination.
"""

import asyncio
import time
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, tzinfo
from enum import StrEnum
from pathlib import Path

from chaincode.transactive.terms import Terms
from identity.certificates import BACKDATE_S
from market.homes.community_solver import CentralOptimum, compile_solvers, solve_central
from market.homes.home import Community, Schedule
from market.homes.solver import HomeSolver
from market.local_time import day_after
from market.studies.day.ledgers import DayLedger, EngineName, create_day_ledger
from market.studies.day.planning import OffLedgerPlan, plan_off_ledger
from market.studies.day.result import (
    Array,
    DayResult,
    HomeDayResult,
    LedgerDay,
    PlanningDay,
    Residual,
    check_day,
)
from market.studies.day.trading import Members, Progress, Traded, enrol, trade
from market.transactive.agent import HomeSessionResult
from market.transactive.terms import offered_terms, rounding_bound, whole_wh_terms
from market.units import NANO, from_pico
from wattloom.errors import WattloomError

TRADING_S = 6 * 3600
"""Least time from a session's terms to its delivery, s: the ledger stops iterating just before delivery."""


class CoordinationName(StrEnum):
    """How homes find their trades."""

    ADMM = "admm"
    SECOND_ORDER = "second-order"


Tell = Callable[[str], None]


class SessionVoid(WattloomError):
    """The session ended without trades; the message gives the reason."""

    exit_code = 1


def run_day(
    community: Community,
    folder: Path,
    *,
    engine: EngineName = EngineName.SOLO,
    coordination: CoordinationName = CoordinationName.ADMM,
    tell: Tell,
    progress: Progress,
) -> DayResult:
    """Trade one day of a community on a new ledger in `folder`, and check the result.

    By the ledger's clock the day is still to come, whenever its data were measured. `tell` is called with
    each step in words, `progress` with the session after each of its events.

    Raises
    ------
    SessionVoid : the session ended without trades
    LedgerFolderError, ConsortiumError : the folder is not empty, or the network does not start
    EngineMissing : the stock engine is not installed
    LedgerRejected : the ledger does not verify
    """
    started = time.perf_counter()
    tell("the home solver is loaded; the first time it is compiled")
    compile_solvers()
    tell("every home plans alone")
    solvers = [HomeSolver(home) for home in community.homes]
    alone = [solver.stand_alone() for solver in solvers]
    central = solve_central(community.homes)
    tell("the ledger and its members are made")
    ledger = create_day_ledger(engine, folder)
    terms = offered_terms(community, slot_start_s=tomorrow_s(community.zone))
    plan = plan_off_ledger(community) if coordination is CoordinationName.SECOND_ORDER else None
    if plan is None:
        gain = sum(schedule.objective for schedule in alone) - central.objective
        terms = whole_wh_terms(terms, community, gain=gain)
    traded = trade_on(ledger, community, solvers, terms, plan=plan, tell=tell, progress=progress)
    if any(outcome.bill is None for outcome in traded.outcomes):
        raise SessionVoid(f"the session ended without trades: {traded.view.progress.reason}")
    tell("the whole ledger is executed again and compared")
    ledger_day = LedgerDay.of(ledger.verify(), engine=engine.value)
    day = _result(community, solvers, alone, central, traded, ledger_day, time.perf_counter() - started)
    return replace(day, checks=check_day(day), planning=None if plan is None else _planning_day(plan))


def trade_on(
    ledger: DayLedger,
    community: Community,
    solvers: list[HomeSolver],
    terms: Terms,
    *,
    plan: OffLedgerPlan | None = None,
    tell: Tell,
    progress: Progress,
) -> Traded:
    """Certify the community's members, register them on a new ledger and run one session there."""
    members = Members.certify(community, ledger.authority, not_before_s=int(time.time()) - BACKDATE_S)
    with ledger.running() as endpoint:

        async def steps() -> Traded:
            tell("homes are registered and pay in their collateral")
            await enrol(community, members, endpoint, terms)
            tell("homes trade")
            return await trade(solvers, members, endpoint, terms, progress, plan=plan)

        return asyncio.run(steps())


def tomorrow_s(zone: tzinfo = UTC) -> int:
    """Return the first midnight in a time zone that leaves a session `TRADING_S`, Unix seconds."""
    return day_after(int(time.time()) + TRADING_S, zone)


def _result(
    community: Community,
    solvers: list[HomeSolver],
    alone: list[Schedule],
    central: CentralOptimum,
    traded: Traded,
    ledger: LedgerDay,
    seconds: float,
) -> DayResult:
    price = from_pico(traded.view.mu_pico_per_kwh)
    tariff = community.homes[0].tariff
    by_home = list(zip(solvers, alone, traded.outcomes, strict=True))
    return DayResult(
        community=community.name,
        description=community.description,
        synthetic=community.synthetic,
        slot_start_s=community.slot_start_s,
        slot_s=community.slot_s,
        homes=tuple(_home_day(*each, price) for each in by_home),
        price=price,
        grid_price=tariff.energy_prices(community.slots),
        feed_in_price=tariff.feed_in_prices(community.slots),
        neighbour_charge=tariff.neighbour_charges(community.slots),
        residuals=tuple(
            Residual(each.iteration, each.primal_nano_kwh / NANO, each.dual_nano_per_kwh / NANO)
            for each in traded.residuals
        ),
        optimum=central.objective,
        paid_at_optimum=sum(plan.payment for plan in central.schedules),
        before_rounding=sum(outcome.objective_before_rounding for outcome in traded.outcomes),
        ledger=ledger,
        seconds=seconds,
    )


def _planning_day(plan: OffLedgerPlan) -> PlanningDay:
    return PlanningDay(
        homes=len(plan.anchors_kwh),
        rounds=len(plan.outcome.rounds),
        exchanges=plan.outcome.exchanges,
        seconds=plan.seconds,
    )


def _home_day(solver: HomeSolver, alone: Schedule, outcome: HomeSessionResult, price: Array) -> HomeDayResult:
    bill = outcome.bill
    assert bill is not None  # noqa: S101 - for the type checker: a void session was raised before
    return HomeDayResult(
        home=solver.home.home_id,
        alone=alone,
        trading=outcome.plan,
        bill_nano=bill.amount_nano,
        rounding_bound=rounding_bound(solver.home, price),
        trade_wh=bill.trades_wh.values,
    )
