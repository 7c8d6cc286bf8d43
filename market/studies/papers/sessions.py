"""Set up the experiments' communities and terms, and run each session on a new ledger, timed and verified."""

import time
from dataclasses import dataclass, field
from datetime import date
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import numpy as np
from msgspec import structs

from chaincode.api import Int64Array
from chaincode.transactive.messages import SessionView
from chaincode.transactive.records import Bill, Phase
from chaincode.transactive.terms import Billing, RhoSchedule, Terms
from market.homes.home import Community, Schedule
from market.homes.solver import HomeSolver
from market.meter_files.tables.table import NotMeasured
from market.studies.day.ledgers import EngineName, create_day_ledger
from market.studies.day.planning import OffLedgerPlan
from market.studies.day.run import tomorrow_s, trade_on
from market.studies.day.trading import Progress, Traded
from market.studies.papers.models import Admm, Configuration, measured_community, random_community
from market.studies.reporting import ReportStep
from market.transactive.terms import offered_terms
from market.units import NANO, WH_PER_KWH, Array, from_nano, to_nano
from network.replay import Verified

WEEKS = (date(2012, 11, 5), date(2016, 9, 6))
"""First days of the weeks to use: one for New South Wales, and the papers' own week for Fontana."""

SEED = 1


def experiment_communities(
    configuration: Configuration, folder: Path | None, *, homes: int, days: int, report_step: ReportStep
) -> list[Community]:
    """Return a community for each of `WEEKS` that a folder holds, else for the first days that it does.

    `report_step` is given the reason where it holds one of them only.

    Raises
    ------
    DataError : the folder holds no such days, or faulty files
    """
    if folder is None:
        return [random_community(configuration, homes=homes, slots=24 * days, seed=SEED)]
    found, missing = [], []
    for week in WEEKS:
        try:
            found.append(measured_community(configuration, folder, homes=homes, first_day=week, days=days))
        except NotMeasured as error:
            missing.append(str(error))
    if not found:
        return [measured_community(configuration, folder, homes=homes, days=days)]
    for reason in missing:
        report_step(f"{configuration.name}: a week is left out: {reason}")
    return found


EVERY_DUAL = 10**15
"""A dual tolerance, in nano, so large that it is always met: the papers check only the primal residual."""


class IterationLimits(NamedTuple):
    """How many iterations a session by the printed algorithm, and one by ours, may take."""

    printed: int
    ours: int


def terms_as_printed(configuration: Configuration, community: Community, *, max_iterations: int) -> Terms:
    """Return the terms of the paper's algorithm, billed at its fixed price."""
    terms = _terms(configuration.as_printed.admm, community, max_iterations=max_iterations)
    price = to_nano(configuration.trading_price_per_kwh)
    return structs.replace(
        terms, billing=Billing.FIXED, fixed_price_nano_per_wh=Int64Array([price // WH_PER_KWH])
    )


def terms_as_offered(configuration: Configuration, community: Community, *, max_iterations: int) -> Terms:
    """Return the terms that the product offers, billed at the clearing price."""
    return _terms(configuration.admm, community, max_iterations=max_iterations)


def rho_label(terms: Terms) -> str:
    """Return a label for a session's rho, $/kWh^2, such as "0.1" or, where it shrinks, "1/k"."""
    rho = f"{terms.rho_nano / NANO:g}"
    return f"{rho}/k" if terms.rho_schedule is RhoSchedule.PAPER else rho


def _terms(admm: Admm, community: Community, *, max_iterations: int) -> Terms:
    dual = EVERY_DUAL if admm.dual_tolerance is None else to_nano(admm.dual_tolerance)
    offered = offered_terms(
        community, slot_start_s=tomorrow_s(), form=admm.form, max_iterations=max_iterations
    )
    return structs.replace(
        offered,
        rho_schedule=admm.rho_schedule,
        rho_nano=to_nano(admm.rho),
        relaxation_fifths=round(5 * admm.relaxation),
        primal_tolerance_nano_kwh=to_nano(admm.tolerance),
        dual_tolerance_nano_per_kwh=dual,
    )


@dataclass(frozen=True, slots=True, eq=False)
class HeldSession:
    """The record of a finished session. If it ended without trades, each home plans alone and has no bill.

    Attributes
    ----------
    terms : under which it was held
    primal_kwh, dual_per_kwh : the residuals of each iteration as the ledger logged them
    converged : the last iteration met both tolerances
    settled : whether it ended with trades
    bills : (N,), $, positive pays
    prices_per_kwh : (T,), $, what trades were billed at
    plans : one per home, keeping its trade
    iterating_s, seconds : wall time of the iterations, and of everything from opening to settlement
    plan : what homes agreed on off the ledger before, if they did
    ledger : what verifying the whole ledger found
    """

    terms: Terms
    primal_kwh: Array
    dual_per_kwh: Array
    converged: bool
    settled: bool
    bills: Array
    prices_per_kwh: Array
    plans: tuple[Schedule, ...]
    iterating_s: float
    seconds: float
    plan: OffLedgerPlan | None
    ledger: Verified

    @property
    def iterations(self) -> int:
        """How many iterations it took."""
        return self.primal_kwh.size

    @property
    def cost(self) -> float:
        """The community's cost, $; payments between homes cancel in it."""
        return sum(plan.objective for plan in self.plans)

    @property
    def costs(self) -> list[float]:
        """Each home's cost, $: its plan and its bill."""
        return [plan.objective + float(bill) for plan, bill in zip(self.plans, self.bills, strict=True)]


@dataclass(slots=True)
class _PhaseTimes:
    """Notes when the phases of a session begin."""

    progress: Progress
    began: dict[Phase, float] = field(default_factory=dict)

    def __call__(self, view: SessionView) -> None:
        self.began.setdefault(view.progress.phase, time.perf_counter())
        self.progress(view)

    def between(self, one: Phase, other: Phase) -> float:
        """Return the seconds from the beginning of one phase to that of another."""
        return self.began[other] - self.began[one]


def hold_session(
    community: Community,
    solvers: list[HomeSolver],
    terms: Terms,
    *,
    plan: OffLedgerPlan | None = None,
    report_step: ReportStep,
    progress: Progress,
) -> HeldSession:
    """Run a session on a new solo ledger; `progress` is called with the session after each event.

    Raises
    ------
    LedgerRejected : the ledger does not verify
    """
    watch = _PhaseTimes(progress)
    with TemporaryDirectory(prefix="wattloom-reproduce-") as folder:
        ledger = create_day_ledger(EngineName.SOLO, Path(folder) / "ledger")
        traded = trade_on(ledger, community, solvers, terms, plan=plan, tell=report_step, progress=watch)
        report_step("the whole ledger is executed again and compared")
        return _session(traded, plan, watch, ledger.verify())


def _session(traded: Traded, plan: OffLedgerPlan | None, watch: _PhaseTimes, ledger: Verified) -> HeldSession:
    terms = traded.view.session.terms
    bills = [outcome.bill for outcome in traded.outcomes if outcome.bill is not None]
    settled = bool(bills)
    return HeldSession(
        terms=terms,
        primal_kwh=from_nano(residual.primal_nano_kwh for residual in traded.residuals),
        dual_per_kwh=from_nano(residual.dual_nano_per_kwh for residual in traded.residuals),
        converged=traded.view.progress.converged,
        settled=settled,
        bills=from_nano(bill.amount_nano for bill in bills) if settled else np.zeros(len(traded.outcomes)),
        prices_per_kwh=_per_kwh(bills[0]) if settled else np.zeros(terms.slots),
        plans=tuple(outcome.plan for outcome in traded.outcomes),
        iterating_s=watch.between(Phase.ITERATING, Phase.CONFIRMING),
        seconds=watch.between(Phase.JOINING, Phase.SETTLED if settled else Phase.VOID),
        plan=plan,
        ledger=ledger,
    )


def _per_kwh(bill: Bill) -> Array:
    return from_nano(price * WH_PER_KWH for price in bill.prices_nano_per_wh)
