"""A paper's experiment on one community: hold three sessions, and collect the findings."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

import numpy as np

from chaincode.transactive.messages import SessionView
from chaincode.transactive.terms import Terms
from market.homes.community_solver import CommunitySolver, compile_solvers, solve_central
from market.homes.devices.loads_and_renewables import Renewable
from market.homes.home import Community, Home, Schedule
from market.homes.solver import HomeSolver
from market.studies.day.planning import plan_off_ledger
from market.studies.papers import analysis, sessions
from market.studies.papers.analysis import (
    CostBounds,
    accepted_by_the_criterion,
    missed_when_stopped,
    session_result,
)
from market.studies.papers.comparison import compare_settlements
from market.studies.papers.findings import Findings, Sensitivity, SessionResult
from market.studies.papers.models import Configuration
from market.studies.papers.sessions import HeldSession, IterationLimits, hold_session
from market.studies.rationality import saving_percent
from market.studies.reporting import ReportStep


def sensitivities(homes: Sequence[Home]) -> Iterator[Sensitivity]:
    """Yield the total saving at the central optimum, with one value changed for every home."""
    for what, change, factors in (
        ("peak price", with_peak_price, (3.0, 10.0)),
        ("renewable supply", with_renewables, (0.5, 2.0)),
    ):
        for factor in factors:
            yield Sensitivity(what=what, factor=factor, saving_percent=_best_saving(homes, change, factor))


def with_peak_price(home: Home, factor: float) -> Home:
    """Return the home with its peak price multiplied."""
    price = factor * home.tariff.peak_price_per_kw
    return replace(home, tariff=replace(home.tariff, peak_price_per_kw=price))


def with_renewables(home: Home, factor: float) -> Home:
    """Return the home with what its sun and wind yield multiplied."""
    devices = tuple(
        replace(device, available_kwh=factor * device.available_kwh)
        if isinstance(device, Renewable)
        else device
        for device in home.devices
    )
    return replace(home, devices=devices)


def _best_saving(homes: Sequence[Home], change: Callable[[Home, float], Home], factor: float) -> float:
    changed = [change(home, factor) for home in homes]
    alone = sum(plan.objective for plan in CommunitySolver.of(changed).stand_alone())
    return saving_percent(alone, solve_central(changed).objective)


def run_experiment(
    configuration: Configuration, community: Community, *, limits: IterationLimits, report_step: ReportStep
) -> Findings:
    """Run a paper's experiment by its printed ADMM, our ADMM, and second-order coordination.

    Parameters
    ----------
    limits : of each session's iterations; one that needs more is repaired there
    report_step : is given each step in words

    Raises
    ------
    SolveFailed, LedgerRejected, ClientError : a home has no plan; a ledger or its gateway fails
    """
    compile_solvers()
    report_step("every home plans alone, and one solver plans for all")
    study = _Study.begin(configuration, community)
    printed_terms = sessions.terms_as_printed(configuration, community, max_iterations=limits.printed)
    our_terms = sessions.terms_as_offered(configuration, community, max_iterations=limits.ours)
    printed = study.hold(printed_terms, how="as printed", report_step=report_step)
    ours = study.hold(our_terms, how="as we do it", report_step=report_step)
    second_order = study.plan_and_hold(our_terms, report_step=report_step)
    report_step("what else is asked")
    return study.findings(printed, ours, second_order)


@dataclass(frozen=True, slots=True, eq=False)
class _Held:
    """A session that was run on the ledger, and its summary."""

    session: HeldSession
    run: SessionResult


@dataclass(frozen=True, slots=True, eq=False)
class _Study:
    """The references against which the sessions are judged."""

    configuration: Configuration
    community: Community
    solver: CommunitySolver
    solvers: list[HomeSolver]
    alone: list[Schedule]
    bounds: CostBounds

    @classmethod
    def begin(cls, configuration: Configuration, community: Community) -> "_Study":
        solver = CommunitySolver.of(community.homes)
        alone = solver.stand_alone()
        cost_alone = sum(plan.objective for plan in alone)
        bounds = CostBounds(alone=cost_alone, optimum=solve_central(community.homes).objective)
        solvers = [HomeSolver(home) for home in community.homes]
        return cls(configuration, community, solver, solvers, alone, bounds)

    def hold(self, terms: Terms, *, how: str, report_step: ReportStep) -> _Held:
        """Run a session on the ledger; also measure, in process, the loss at the paper's iteration count."""
        session = hold_session(
            self.community,
            self.solvers,
            terms,
            report_step=report_step,
            progress=_progress_of(report_step, how),
        )
        count = self.configuration.as_printed.reported.iterations
        missed = (
            None if count is None else missed_when_stopped(self.solver, terms, self.bounds, iterations=count)
        )
        return _Held(session, session_result(session, self.bounds, missed_at_count_percent=missed))

    def plan_and_hold(self, terms: Terms, *, report_step: ReportStep) -> _Held:
        """Plan by second-order coordination, then run a session on the ledger that starts from the result."""
        report_step("homes plan in second-order rounds")
        session = hold_session(
            self.community,
            self.solvers,
            terms,
            plan=plan_off_ledger(self.community),
            report_step=report_step,
            progress=_progress_of(report_step, "from what they planned"),
        )
        return _Held(session, session_result(session, self.bounds))

    def findings(self, printed: _Held, ours: _Held, second_order: _Held) -> Findings:
        community, price = self.community, self.configuration.trading_price_per_kwh
        together = ours.session.plans
        net_kwh = np.array([plan.trade_kwh.sum() for plan in together])
        reports_saving = self.configuration.as_printed.reported.cost_reduction is not None
        return Findings(
            model=self.configuration.name,
            name=community.name,
            description=community.description,
            synthetic=community.synthetic,
            slots=community.slots,
            slot_s=community.slot_s,
            fixed_price_per_kwh=price,
            alone=self.bounds.alone,
            central=self.bounds.optimum,
            best_saving_percent=saving_percent(self.bounds.alone, self.bounds.optimum),
            printed=printed.run,
            ours=ours.run,
            second_order=second_order.run,
            criterion=accepted_by_the_criterion(self.solver, printed.session.terms, self.bounds),
            sensitivities=list(sensitivities(community.homes)) if reports_saving else [],
            gains=compare_settlements(
                community,
                self.alone,
                printed.session,
                ours.session,
                second_order.session,
                price_per_kwh=price,
            ),
            users=analysis.user_energies(community.homes, self.alone, together),
            seller=int(net_kwh.argmin()),
            buyer=int(net_kwh.argmax()),
            series=analysis.plan_series(community.homes, self.alone, together),
        )


def _progress_of(report_step: ReportStep, how: str) -> Callable[[SessionView], None]:
    def progress(view: SessionView) -> None:
        at = view.progress
        report_step(f"homes trade {how}: {at.phase.value}, iteration {at.iteration}")

    return progress
