"""Simulate each month in each kind of market, and compute the homes' invoices.

Every month begins afresh from its own days of history. The simulations can therefore run side by side, and
their results do not depend on the number of cores.
"""

from collections.abc import Callable, Sequence
from concurrent.futures import FIRST_EXCEPTION, wait
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import loky
import numpy as np

from market.billing.invoicing.home_month import bill_month
from market.communities.measurements import MeasuredDays, MeasuredHome
from market.local_time import Ints
from market.replay.assessment.months import Month
from market.replay.in_memory import SharingInMemory
from market.replay.in_memory_trading import TradingInMemory
from market.replay.town import DAYS_BEFORE, open_town
from market.service.computing.processes import new_pool
from market.tariffs.invoice_lines import Delivered, Invoice, make_invoice
from market.tariffs.tariff import Tariff
from market.town.settings import MarketKind
from market.units import WH_PER_KWH
from wattloom.errors import WattloomError

TODAY: Final = "today"
BATTERIES_ALONE: Final = "batteries without a market"
KINDS: Final[tuple[MarketKind, ...]] = ("sharing", "peer-to-peer")

FEW_READINGS: Final = 40_000
"""With fewer readings and no batteries, starting worker processes takes longer than the work itself."""


class AssessmentFailed(WattloomError):
    """A simulation could not be finished."""


@dataclass(frozen=True, slots=True, eq=False)
class Outcome:
    """One month in one case.

    Attributes
    ----------
    invoices : by meter ID
    flow_wh, local_wh : (T,), all homes' import less export, and the energy that they got from neighbours
    wear_nano : the wear of all batteries
    """

    case: str
    slots: range
    invoices: dict[str, Invoice]
    flow_wh: Ints
    local_wh: Ints
    wear_nano: int


@dataclass(frozen=True, slots=True)
class Simulation:
    """One month in one kind of market. `folder` is a scratch folder that does not exist yet."""

    month: Month
    tariff: str
    kind: MarketKind
    battery_kwh: float
    folder: Path

    def run(self, on_day: Callable[[], None] = lambda: None) -> list[Outcome]:
        """Return the market's outcome. With sharing, that of the same homes without a market comes first."""
        market = self._open_market()
        tariff = market.ledger.tariff
        bills_by_day = []
        for day, bills in market.billed_days(also_alone=self.kind == "sharing"):
            bills_by_day.append(bills)
            (self.folder / f"{day}.done").touch()  # the main process counts these files
            on_day()
        delivered = [bill_month(tariff, bills).delivered for bills in zip(*bills_by_day, strict=True)]
        spans = [self.month.calendar.slots_of(day) for day in self.month.days]
        alone = [[market.day_alone(home, span) for span in spans] for home in market.homes]
        case = f"{self.kind} with batteries" if self.battery_kwh else self.kind
        wear_nano = sum(day.real_wear_nano for days in alone for day in days)
        in_market = self._outcome(case, tariff, delivered, wear_nano)
        if self.kind != "sharing":
            return [in_market]

        slots = self.month.slots
        meters_wh = [np.concatenate([day.metered_wh for day in days]) for days in alone]
        delivered = [Delivered.alone(slots.start, slots.step, meter_wh) for meter_wh in meters_wh]
        wear_nano = sum(day.wear_nano for days in alone for day in days)
        case = BATTERIES_ALONE if self.battery_kwh else TODAY
        return [self._outcome(case, tariff, delivered, wear_nano), in_market]

    def _open_market(self) -> SharingInMemory:
        month = self.month
        net_kwh = np.hstack([month.history_wh, month.net_wh]) / WH_PER_KWH
        first = month.days[0] - timedelta(days=DAYS_BEFORE)
        measured = MeasuredDays(
            file=self.folder / "homes.csv",
            day=first,
            days=DAYS_BEFORE + len(month.days),
            slots=net_kwh.shape[1],
            slot_s=month.calendar.slot_s,
            slot_start_s=month.calendar.slots_of(first).start,
            zone=month.calendar.zone,
            homes=tuple(
                MeasuredHome(f"meter{row}", kwh.clip(0), (-kwh).clip(0)) for row, kwh in enumerate(net_kwh)
            ),
        )
        replayed = open_town(
            self.folder,
            measured,
            days=len(month.days),
            tariff=self.tariff,
            most_homes=len(month.meters),
            kind=self.kind,
            batch_orders=self.kind == "peer-to-peer",
            battery_kwh=self.battery_kwh,
            meter_only=True,
        )
        return SharingInMemory(replayed) if self.kind == "sharing" else TradingInMemory(replayed)

    def _outcome(self, case: str, tariff: Tariff, delivered: Sequence[Delivered], wear_nano: int) -> Outcome:
        homes = zip(self.month.meters, delivered, self.month.two_way_wh, strict=True)
        invoices = {
            meter: make_invoice(tariff, energy.with_two_way(tariff, two_way_wh))
            for meter, energy, two_way_wh in homes
        }
        flow_wh = np.sum([energy.metered_wh for energy in delivered], axis=0)
        local_wh = np.sum([energy.neighbours_wh.clip(0) for energy in delivered], axis=0)
        return Outcome(case, self.month.slots, invoices, flow_wh, local_wh, wear_nano)


def simulate_cases(
    months: Sequence[Month], tariff: str, *, battery_kwh: float, jobs: int | None, show: Callable[[str], None]
) -> dict[str, list[Outcome]]:
    """Return the months of each case, beginning with today's. By default, all cores are used."""
    variants = [(kind, kwh) for kwh in sorted({0.0, battery_kwh}) for kind in KINDS]
    total_days = len(variants) * sum(len(month.days) for month in months)
    if jobs is None:
        is_small = not battery_kwh and sum(month.net_wh.size for month in months) < FEW_READINGS
        jobs = 1 if is_small else loky.cpu_count()
    with TemporaryDirectory(prefix="wattloom-") as scratch:
        simulations = [
            Simulation(month, tariff, kind, kwh, Path(scratch, f"{month.days[0]}-{kind}-{kwh}"))
            for kind, kwh in variants
            for month in months
        ]

        def show_progress() -> None:
            done = sum(len(list(simulation.folder.glob("*.done"))) for simulation in simulations)
            show(f"simulating the markets: {100 * done // total_days} %")

        if jobs == 1:
            results = [simulation.run(show_progress) for simulation in simulations]
        else:
            results = _run_in_workers(simulations, jobs, show_progress)
    cases: dict[str, list[Outcome]] = {}
    for outcomes in results:
        for outcome in outcomes:
            cases.setdefault(outcome.case, []).append(outcome)
    return cases


def _run_in_workers(
    simulations: Sequence[Simulation], jobs: int, show_progress: Callable[[], None]
) -> list[list[Outcome]]:
    pool = new_pool(min(jobs, len(simulations)), niceness=0)
    try:
        # The last simulations take longest, so they start first.
        futures = [pool.submit(_run_in_worker, simulation) for simulation in reversed(simulations)]
        pending = set(futures)
        while pending:
            finished, pending = wait(pending, timeout=1, return_when=FIRST_EXCEPTION)
            for future in finished:
                future.result()  # raises an error without waiting for the other simulations
            show_progress()
        return [future.result() for future in reversed(futures)]
    except loky.BrokenProcessPool as error:
        raise AssessmentFailed(
            "a worker process was killed, probably for lack of memory; try --jobs 1"
        ) from error
    finally:
        pool.shutdown(kill_workers=True)


def _run_in_worker(simulation: Simulation) -> list[Outcome]:
    try:
        return simulation.run()
    except WattloomError as error:  # errors with keyword arguments cannot be unpickled
        raise AssessmentFailed(str(error)) from error
