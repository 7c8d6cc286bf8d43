"""Simulate each month in each kind of market.

Every month begins afresh from its own days of history. The simulations can therefore run side by side, and
their results do not depend on the number of cores.
"""

from collections.abc import Sequence
from functools import partial
from itertools import count
from pathlib import Path
from typing import Final

from market.assessment.invoices import Outcome
from market.assessment.months import StoredMonth
from market.assessment.simulation import KINDS, Simulation
from market.assessment.workers import Workers
from market.data.large.parsing import Progress

FEW_HOME_DAYS: Final = 20_000
"""With fewer days of homes and no batteries, starting worker processes takes longer than the work itself."""

BATTERY_COST: Final = 1_000
"""About how many times as long a simulation takes with batteries."""


def simulate_cases(
    months: Sequence[StoredMonth], tariff: str, *, battery_kwh: float, scratch: Path, workers: Workers
) -> dict[str, list[Outcome]]:
    """Return the months of each case, beginning with today's."""
    # A month's two markets share its forecasts, so they run apart only to keep more cores busy.
    groups = [KINDS] if len(months) >= workers.jobs else [(kind,) for kind in KINDS]
    simulations = [
        Simulation(month, tariff, kinds, kwh, scratch / f"{month.days[0]}-{kinds[0]}-{kwh}")
        for kwh in sorted({0.0, battery_kwh})
        for kinds in groups
        for month in months
    ]
    tasks = [partial(_simulate, simulation) for simulation in simulations]
    sizes = [_size(simulation) for simulation in simulations]
    is_small = not battery_kwh and sum(month.homes * len(month.days) for month in months) < FEW_HOME_DAYS
    cases: dict[str, list[Outcome]] = {}
    for outcomes in workers.run(
        "simulating the markets (step 3 of 3)", tasks, is_small=is_small, sizes=sizes
    ):
        for outcome in outcomes:
            cases.setdefault(outcome.case, []).append(outcome)
    return cases


def _size(simulation: Simulation) -> int:
    """Return a number that is in proportion to a simulation's run time."""
    home_days = simulation.month.homes * len(simulation.month.days)
    return home_days * (BATTERY_COST if simulation.battery_kwh else 1)


def _simulate(simulation: Simulation, progress: Progress) -> list[Outcome]:
    days_done = count(1)
    days = len(simulation.month.days) * len(simulation.kinds)
    return simulation.run(lambda: progress(min(next(days_done) / days, 1.0)))
