"""`wattloom simulate homes`: communities of any size, coordinated in process, beside one central solve."""

import json
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import msgspec
import typer
from rich.table import Table

from chaincode.transactive.terms import MAX_HOMES, MIN_HOMES
from market.homes.checks import FloatArray
from market.pages import number_table
from market.second_order.homes import Homes, run_in_process
from market.second_order.questions import QuestionKind, answer_fields, question_fields
from market.studies import admm
from market.studies.admm import repair
from market.studies.benchmark import (
    BYTES_PER_NUMBER,
    MASKED_BYTES_PER_NUMBER,
    MASKED_BYTES_PER_VETO,
    BenchmarkCase,
    Measurement,
    Target,
    memory_mb,
    prepare_case,
)
from market.studies.papers.models import MODELS
from market.studies.reporting import ReportStep
from market.transactive.terms import offered_terms
from wattloom.terminal import Commands, progress_of, require_figures, show, whole_numbers

TIGHT = "residuals 1e-6"
SURPLUS_TARGET = 1e-3
"""Largest share of the possible saving that a result may miss and still count as usable."""


@dataclass(frozen=True, slots=True, eq=False)
class TimedRound:
    """A round's end: trades (N, T), kWh, the exchanges so far, and the seconds from the first question."""

    trade_kwh: FloatArray
    exchanges: int
    seconds: float


def share_lost(case: BenchmarkCase, point: TimedRound) -> float:
    """Return the share of the possible saving that is lost if this round's trades are repaired and used."""
    return case.lost(repair(case.solver, point.trade_kwh).objective)


def first_usable(case: BenchmarkCase, points: Sequence[TimedRound]) -> Target:
    """Find by bisection the first round whose repaired trades lose at most `SURPLUS_TARGET` of the surplus.

    The last round must meet the target. The seconds include one repair: each home's plan at a fixed trade.
    """
    low = 0
    high = len(points)
    repair_s = 0.0
    while high - low > 1:
        middle = (low + high) // 2
        started = time.perf_counter()
        good = share_lost(case, points[middle - 1]) <= SURPLUS_TARGET
        repair_s = time.perf_counter() - started
        low, high = (low, middle) if good else (middle, high)
    return target_met(f"{100 * SURPLUS_TARGET:g} % lost, repaired", case, points, high, repair_s)


def target_met(
    name: str, case: BenchmarkCase, points: Sequence[TimedRound], rounds: int, repair_s: float = 0.0
) -> Target:
    """Return the `Target` record for a target first met in round `rounds`, counted from 1."""
    point = points[rounds - 1]
    seconds = point.seconds + repair_s
    return Target(
        target=name,
        rounds=rounds,
        exchanges=point.exchanges,
        seconds=seconds,
        ratio=seconds / case.central.seconds,
    )


def targets_met(
    case: BenchmarkCase, points: Sequence[TimedRound], *, converged: bool, lost_at_end: float
) -> list[Target]:
    """Return the targets that a run has met."""
    met = [target_met(TIGHT, case, points, len(points))] if converged else []
    return [*met, first_usable(case, points)] if lost_at_end <= SURPLUS_TARGET else met


def measure_admm(case: BenchmarkCase, *, max_iterations: int, report_step: ReportStep) -> Measurement:
    """Run ADMM on a benchmark case, and measure rounds, time, traffic and the surplus lost.

    Raises
    ------
    SolveFailed : some home has no feasible plan
    NobodyCanBalance : an iteration cannot be repaired
    """
    points, converged = _run_admm(case, max_iterations, report_step)
    report_step("looking for the first iteration that repair makes good enough")
    homes, slots = case.solver.shape
    lost_at_end = share_lost(case, points[-1])
    return Measurement(
        model=case.model,
        homes=homes,
        slots=slots,
        method="admm",
        converged=converged,
        rounds=len(points),
        exchanges=len(points),
        set_up_s=case.set_up_s,
        seconds=points[-1].seconds,
        bytes_up=homes * slots * BYTES_PER_NUMBER,
        bytes_down=slots * BYTES_PER_NUMBER,
        bytes_up_masked=None,
        surplus_lost_percent=100 * lost_at_end,
        targets=targets_met(case, points, converged=converged, lost_at_end=lost_at_end),
        central=case.central,
        memory_mb=memory_mb(),
    )


def _run_admm(
    case: BenchmarkCase, max_iterations: int, report_step: ReportStep
) -> tuple[list[TimedRound], bool]:
    terms = offered_terms(
        case.community, slot_start_s=case.community.slot_start_s, max_iterations=max_iterations
    )
    points: list[TimedRound] = []
    started = time.perf_counter()
    for iterate in admm.iterations(case.solver, terms):
        points.append(TimedRound(iterate.trade_kwh, iterate.number, time.perf_counter() - started))
        report_step(
            f"iteration {iterate.number}, residuals {iterate.primal_kwh:.1e} kWh and {iterate.dual:.1e} $"
        )
        if admm.meets_tolerances(iterate.residuals, terms):
            return points, True
        if iterate.number == max_iterations:
            break
    return points, False


@dataclass(slots=True)
class _RoundRecorder:
    """Notes every question that has been answered."""

    report_step: ReportStep
    started: float = field(default_factory=time.perf_counter)
    points: list[TimedRound] = field(default_factory=list)
    asked: Counter[QuestionKind] = field(default_factory=Counter)

    def __call__(self, kind: QuestionKind, trade_kwh: FloatArray) -> None:
        self.asked[kind] += 1
        seconds = time.perf_counter() - self.started
        self.points.append(TimedRound(trade_kwh, self.asked.total(), seconds))
        self.report_step(f"round {len(self.points)}, {kind}")

    def numbers(self, slots: int) -> tuple[int, int, int]:
        """Return the counts of numbers sent to one home, and of numbers and vetoes received from it."""
        down = sum(count * sum(question_fields(kind, slots).values()) for kind, count in self.asked.items())
        up = sum(count * sum(answer_fields(kind, slots).values()) for kind, count in self.asked.items())
        return down, up, self.asked.total()  # each answer has one veto, for numbers that have broken down


def measure_second_order(case: BenchmarkCase, *, report_step: ReportStep) -> Measurement:
    """Run second-order coordination on a benchmark case; measure rounds, time, traffic and surplus lost.

    Raises
    ------
    NotConverged : the method and its fall-back have failed
    NobodyCanBalance : a round cannot be repaired
    """
    started = time.perf_counter()
    homes = Homes(case.community.homes)
    set_up_s = time.perf_counter() - started
    watch = _RoundRecorder(report_step)
    outcome = run_in_process(homes, observe=watch).outcome
    report_step("looking for the first round that repair makes good enough")
    lost_at_end = share_lost(case, watch.points[-1])
    rounds = len(watch.points)
    down, up, vetoes = (count * BYTES_PER_NUMBER for count in watch.numbers(homes.slots))
    masked = (up * MASKED_BYTES_PER_NUMBER + vetoes * MASKED_BYTES_PER_VETO) // BYTES_PER_NUMBER
    return Measurement(
        model=case.model,
        homes=homes.count,
        slots=homes.slots,
        method="second-order, fell back" if outcome.fell_back else "second-order",
        converged=True,
        rounds=rounds,
        exchanges=outcome.exchanges,
        set_up_s=set_up_s,
        seconds=watch.points[-1].seconds,
        bytes_up=homes.count * up // rounds,
        bytes_down=down // rounds,
        bytes_up_masked=homes.count * masked // rounds,
        surplus_lost_percent=100 * lost_at_end,
        targets=targets_met(case, watch.points, converged=True, lost_at_end=lost_at_end),
        central=case.central,
        memory_mb=memory_mb(),
    )


def measured_table(found: Sequence[Measurement]) -> Table:
    """Return a table of each measurement's rounds, time, traffic, surplus lost and memory."""
    columns = ("homes", "rounds", "exchanges", "s", "kB up", "masked", "kB down", "lost %", "MB")
    rows = (
        (
            f"{each.homes}, {each.method}",
            f"{each.rounds}" if each.converged else f"> {each.rounds}",
            str(each.exchanges),
            f"{each.seconds:.2f}",
            _kilobytes(each.bytes_up),
            None if each.bytes_up_masked is None else _kilobytes(each.bytes_up_masked),
            _kilobytes(each.bytes_down),
            f"{each.surplus_lost_percent:.2g}",
            f"{each.memory_mb:.0f}",
        )
        for each in found
    )
    return number_table("Coordination in process", columns, rows)


def target_table(found: Sequence[Measurement]) -> Table:
    """Return when each target was reached, and how long that took as a multiple of the central solve."""
    columns = ("homes and target", "rounds", "exchanges", "s", "central s", "ratio")
    rows = (
        (
            f"{each.homes}, {each.method}: {target.target}",
            str(target.rounds),
            str(target.exchanges),
            f"{target.seconds:.2f}",
            f"{each.central.seconds:.2f}",
            f"{target.ratio:.2f}",
        )
        for each in found
        for target in each.targets
    )
    return number_table("Targets", columns, rows)


def _kilobytes(count: int) -> str:
    return f"{count / 1000:,.1f}"


app = Commands()


FIRST_HOMES = 10
"""Maximum size of an untimed warm-up run, which compiles the solver."""


class Method(StrEnum):
    """How trades are found: by relaxed ADMM, by second-order coordination, or each on its own."""

    ADMM = "admm"
    SECOND_ORDER = "second-order"
    BOTH = "both"


@app.command("homes")
def simulate(
    homes: Annotated[
        str,
        typer.Option(
            metavar="N,N,...", help="Community sizes to run one after the other, as numbers of homes."
        ),
    ] = "10,100",
    model: Annotated[str, typer.Option(help=f"Home model: {', '.join(MODELS)}.")] = MODELS[0],
    slots: Annotated[int, typer.Option(min=1, max=672, help="Planning horizon, in slots of one hour.")] = 24,
    method: Annotated[Method, typer.Option(help="Coordination method that finds the trades.")] = Method.BOTH,
    seed: Annotated[int, typer.Option(min=0, help="Random seed of the synthetic community.")] = 1,
    max_iterations: Annotated[
        int, typer.Option("--iterations", min=1, max=10_000, help="Maximum number of ADMM iterations.")
    ] = 500,
    json_file: Annotated[
        Path | None,
        typer.Option(
            "--json", help="JSON file for the results, such as scaling.json. Default: only print them."
        ),
    ] = None,
) -> None:
    """Simulate communities of several sizes, to measure how coordination scales."""
    numbers = whole_numbers("--homes", homes, low=MIN_HOMES, high=MAX_HOMES)
    found = list[Measurement]()
    if json_file is not None:
        require_figures("--json", json_file)
    with progress_of("loading compiled code") as report_step:
        smallest = min(numbers[-1], FIRST_HOMES)
        case = prepare_case(model, homes=smallest, slots=slots, seed=seed, report_step=report_step)
        list(_measure(case, method, 1, report_step))
    for number in numbers:
        with progress_of(f"{number} homes") as report_step:
            case = prepare_case(model, homes=number, slots=slots, seed=seed, report_step=report_step)
            found += _measure(case, method, max_iterations, report_step)
    if json_file is not None:
        json_file.write_text(json.dumps(msgspec.to_builtins(found), indent=2) + "\n", encoding="utf-8")
    show(measured_table(found))
    show(target_table(found))


def _measure(
    case: BenchmarkCase, method: Method, max_iterations: int, report_step: ReportStep
) -> Iterator[Measurement]:
    if method is not Method.SECOND_ORDER:
        yield measure_admm(case, max_iterations=max_iterations, report_step=report_step)
    if method is not Method.ADMM:
        yield measure_second_order(case, report_step=report_step)
