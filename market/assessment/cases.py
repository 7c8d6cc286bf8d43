"""Simulate each month in each kind of market.

Every month begins afresh from its own days of history. The simulations can therefore run side by side, and
their results do not depend on the number of cores.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from itertools import count, product
from pathlib import Path
from typing import Final, NamedTuple

import loky

from market.assessment.invoices import Outcome, join_outcomes
from market.assessment.months import StoredMonth
from market.assessment.simulation import KINDS, Simulation
from market.assessment.workers import Task, Workers, in_words
from market.meter_files.large.parsing import Progress
from market.storage.settings import MarketKind
from market.tariffs.home_choices import TariffChoices

FEW_HOME_DAYS: Final = 20_000
"""With fewer days of homes and no batteries, starting worker processes takes longer than the work itself."""

METER_HOME_CPU_MS: Final = 0.2
"""The CPU time of a home's day in quarter hours without batteries, in both kinds of market."""
AREA_CPU_MS, BATTERY_HOME_CPU_MS, OTHER_HOME_CPU_MS = 2_200, 340, 12
"""The same with batteries, for an area itself and for each of its homes. Measured on a 2-core server."""
KIND_SHARES: Final = {"sharing": 0.4, "peer-to-peer": 0.6}
"""How these times are divided between the two kinds of market."""
SET_UP_AREA_CPU_MS, SET_UP_HOME_CPU_MS = 300, 15
"""The CPU time before the first day of one kind of market with batteries, for the area and for each home."""
START_WORKER_S, LOAD_SOLVER_S, COMPILE_SOLVER_S = 4, 2, 21
"""What a process needs before its first simulation. The solver is compiled once for each version and user."""
LONG_RUN_S: Final = 600


class _Run(NamedTuple):
    """Some homes of a month to simulate, and the expected CPU times of a day and of setting up a market."""

    month: StoredMonth
    battery_kwh: float
    area: str | None
    daily_cpu_ms: float
    set_up_cpu_ms: float = 0

    def cpu_ms(self, kinds: Sequence[MarketKind]) -> int:
        """Return the expected CPU time of the month in some kinds of market."""
        days = len(self.month.days) * 900 / self.month.calendar.slot_s
        share = sum(KIND_SHARES[kind] for kind in kinds)
        return round(self.daily_cpu_ms * days * share + self.set_up_cpu_ms * len(kinds))


def simulate_cases(
    months: Sequence[StoredMonth],
    tariff: str,
    *,
    choices: Mapping[str, TariffChoices],
    battery_kwh: float,
    scratch: Path,
    workers: Workers,
    announce: Callable[[str], None],
) -> dict[str, list[Outcome]]:
    """Simulate all cases, beginning with today's, and return one outcome for each calendar month of each."""
    runs = [_Run(month, 0.0, None, METER_HOME_CPU_MS * month.homes) for month in months]
    if battery_kwh:
        runs += [run for month in months for run in _battery_runs(month, battery_kwh)]
    # A month's two markets share its forecasts, so they run apart only to keep more cores busy.
    groups = [KINDS] if len(months) >= workers.jobs else [(kind,) for kind in KINDS]
    tasks: list[Task[list[Outcome]]] = []
    cpu_ms = []
    for run, kinds in product(runs, groups):
        folder = scratch / f"simulation-{len(tasks)}"
        simulation = Simulation(run.month, tariff, kinds, run.battery_kwh, folder, run.area, choices)
        tasks.append(partial(_simulate, simulation))
        cpu_ms.append(run.cpu_ms(kinds))
    if battery_kwh:
        announce(_battery_forecast(cpu_ms, workers.jobs))
    is_small = not battery_kwh and sum(month.homes * len(month.days) for month in months) < FEW_HOME_DAYS
    parts = defaultdict[str, dict[int, list[Outcome]]](dict)
    step = "simulating the markets (step 3 of 3)"
    for outcomes in workers.run(step, tasks, is_small=is_small, sizes=cpu_ms):
        for outcome in outcomes:
            parts[outcome.case].setdefault(outcome.slots.stop, []).append(outcome)
    return {case: list(map(join_outcomes, by_month.values())) for case, by_month in parts.items()}


def _battery_runs(month: StoredMonth, battery_kwh: float) -> Iterator[_Run]:
    loaded = month.load()
    batteries_by_area = loaded.areas.sums(loaded.has_surplus).tolist()
    for (area, homes), batteries in zip(month.homes_by_area.items(), batteries_by_area, strict=True):
        if not batteries:
            yield _Run(month, battery_kwh, area, METER_HOME_CPU_MS * homes)
            continue
        daily_cpu_ms = AREA_CPU_MS + BATTERY_HOME_CPU_MS * batteries + OTHER_HOME_CPU_MS * (homes - batteries)
        yield _Run(month, battery_kwh, area, daily_cpu_ms, SET_UP_AREA_CPU_MS + SET_UP_HOME_CPU_MS * homes)


def _battery_forecast(cpu_ms: Sequence[int], jobs: int) -> str:
    """Say how long some simulations will take. A single one cannot use several cores."""
    from market.homes.batch.background import is_compiled  # it loads numba, which only batteries need

    cores = min(jobs, loky.cpu_count())
    duration_s = max(sum(cpu_ms) / cores, *cpu_ms) / 1_000
    duration_s += LOAD_SOLVER_S if is_compiled(is_admm_only=True) else LOAD_SOLVER_S + COMPILE_SOLVER_S
    if jobs > 1:
        duration_s += START_WORKER_S
    text = f"with batteries, the simulation will take roughly {in_words(duration_s)} with --jobs {jobs}"
    if duration_s > LONG_RUN_S:
        text += "; to shorten it, press Ctrl+C, and choose areas with --areas and --only-area"
    return text


def _simulate(simulation: Simulation, progress: Progress) -> list[Outcome]:
    days_done = count(1)
    days = len(simulation.month.days) * len(simulation.kinds)
    return simulation.run(lambda: progress(min(next(days_done) / days, 1.0)))
