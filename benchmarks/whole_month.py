"""A whole month of a sharing market, from a list of customers to invoices, a correction and a backup.

    python -m benchmarks.whole_month 10000 FOLDER [--days 30]

The homes have only a meter, in quarter hours. The service runs on a simulated clock with a solo ledger, and
finds a meter file in its inbox each morning. Slots and sessions change no bill of such homes, so they run
only on the day before the invoices. After a stop, the same command goes on with the first unfinished step.

Each step prints a line of JSON. CPU time and memory are those of this process, which is the service, and of
its children. `child_mb` is the largest child, such as the invoice run. Making up files is not counted.
"""

import asyncio
import json
import os
import subprocess
import sys
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import date, timedelta
from functools import partial
from pathlib import Path
from typing import Annotated, Any, Final, Self

import psutil
import typer

from benchmarks import whole_month_homes as homes
from benchmarks.invoices import FIRST, Kind, make_town
from benchmarks.long_market import SIZES, megabytes
from benchmarks.outcome import require_no_failed_timers
from benchmarks.processes import usage_of
from market.billing.invoicing.months import days_of, months_later
from market.office.customers.lookup import CUSTOMERS
from market.office.invoice_runs.process import Invoicing
from market.service.duties.monthly_invoices import write_held_back, write_invoices
from market.service.hosting import SilentHouses
from market.service.schedule import events_of
from market.service.serving import collect_garbage_rarely
from market.simulation.replay.practice.customers import UTILITY
from market.simulation.replay.run import Simulation, simulating
from market.storage.agenda import DONE, Duty, Event
from market.storage.folder import Town
from wattloom import logs

DAY: Final = timedelta(days=1)
LOOK_S: Final = 1.0

BACKUPS: Final = "backups"
MORE_SIZES: Final = {"meter_files": "readings/**/*", "backup": f"../{BACKUPS}/*.age"}

Figures = dict[str, Any]


class MemoryWatch(threading.Thread):
    """Samples the peak memory of this process with its children, and that of the largest child."""

    peak_mb = child_mb = 0
    cpu_s = 0.0
    """The cost of sampling, which grows with the elapsed time."""

    def __enter__(self) -> Self:
        self._has_ended = threading.Event()
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._has_ended.set()
        self.join()

    def run(self) -> None:
        """Sample until the block ends."""
        service = psutil.Process()
        while not self._has_ended.is_set():
            with suppress(psutil.NoSuchProcess):
                children_mb = [each.memory_info().rss // 10**6 for each in service.children(recursive=True)]
                self.peak_mb = max(self.peak_mb, service.memory_info().rss // 10**6 + sum(children_mb))
                self.child_mb = max([self.child_mb, *children_mb])
            self._has_ended.wait(LOOK_S)
        self.cpu_s = time.thread_time()


class Progress:
    """The figures of the finished steps, which are stored in the benchmark's folder."""

    def __init__(self, folder: Path) -> None:
        self._town = folder / "town"
        self._file = folder / "figures.jsonl"
        self._begun = folder / "begun"
        lines = self._file.read_text(encoding="utf-8").splitlines() if self._file.exists() else []
        self.steps: dict[str, Figures] = {figures["step"]: figures for figures in map(json.loads, lines)}

    @contextmanager
    def measuring(self, step: str) -> Iterator[None]:
        """Measure a step, and store its figures unless it fails. Sizes are those at its end."""
        figures: Figures = {"step": step}
        if self._begun.exists():
            figures["lacks_work_before_a_stop"] = True
        self._begun.touch()
        before = usage_of(os.getpid())
        with MemoryWatch() as watch:
            yield
        after = usage_of(os.getpid())
        figures["cpu_s"] = round(after.cpu_s - before.cpu_s - watch.cpu_s, 1)
        figures["service_cpu_s"] = round(after.own_cpu_s - before.own_cpu_s - watch.cpu_s, 1)
        figures |= {"peak_mb": watch.peak_mb, "child_mb": watch.child_mb}
        for name, files in (SIZES | MORE_SIZES).items():
            figures[f"{name}_mb"] = round(megabytes(self._town.glob(files)), 1)
        with self._file.open("a", encoding="utf-8") as file:
            print(json.dumps(figures), file=file)
        self._begun.unlink()
        self.steps[step] = figures
        print(json.dumps(figures), flush=True)


@dataclass(frozen=True, slots=True)
class Step:
    """A step of the service: its work is measured, but not the files that `prepare` makes up."""

    name: str
    work: Callable[[], Awaitable[None]]
    prepare: Callable[[], None] = lambda: None


class Service:
    """Does the service's duties one step at a time. Each step may be repeated after a stop."""

    def __init__(self, simulation: Simulation, month: homes.Month) -> None:
        self._simulation = simulation
        self._month = month
        self._market = simulation.market
        self._town = simulation.market.town
        self._invoicing = Invoicing(self._town, simulation.endpoint.addresses)
        self._market.invoicing = self._invoicing

    def steps(self) -> Iterator[Step]:
        """Yield the steps in their order."""
        month, town = self._month, self._town
        invoices_on = months_later(FIRST, 1).replace(day=town.settings.day.invoices_on)
        midnight = self._event(month.days[0], Duty.SLOT)
        # A simulated market's commands take their time from the journal, so it needs an entry first.
        yield Step("first start", partial(self._do, self._event(month.days[0] - DAY, Duty.BILL)))
        customers = town.path.with_name("homes.csv")
        importing = partial(_run_command, "import-homes", town.path, customers, "--write")
        yield Step("import of customers", importing, partial(homes.write_list, customers, month))
        yield Step("registration", partial(self._do, midnight))
        for day in (month.days[0] + more * DAY for more in range((invoices_on - month.days[0]).days)):
            if day + DAY == invoices_on:
                yield Step("slots and a session", partial(self._live, day + DAY))
            send = partial(homes.send_day, town, month, day)
            yield Step(f"bills of {day}", partial(self._bill, day + DAY), send)
        yield Step("invoices", partial(self._invoice, invoices_on))

        def send_with_correction() -> None:
            homes.send_day(town, month, invoices_on)
            homes.send_correction(town, month)

        yield Step("bills with a correction", partial(self._bill, invoices_on + DAY), send_with_correction)
        yield Step("run for the correction", partial(self._correct, invoices_on + DAY))
        backups = town.path.with_name(BACKUPS)
        backups.mkdir(exist_ok=True)
        yield Step("backup", partial(_run_command, "backup", town.path, "--to", backups, "--keep", 1))
        yield Step("verification", partial(_run_command, "verify-backup", *backups.glob("*.age")))

    async def close(self) -> None:
        """End an invoice run that is still under way."""
        await self._invoicing.close()

    def _event(self, day: date, duty: Duty) -> Event:
        return next(event for event in events_of(self._town.settings, day) if event.duty is duty)

    def _require_done(self, event: Event, _note: str = "") -> None:
        entry = self._market.records.entry_of(event)
        if entry is None or entry.outcome != DONE:
            raise SystemExit(f"a duty is not done: {entry or event}")

    async def _do(self, wanted: Event) -> None:
        """Do one duty, and skip earlier ones. Later ones pass the filter, or the agenda would not end."""
        await self._simulation.run_until(
            wanted.at_s, lambda *_: None, only=lambda event: event == wanted or event.at_s > wanted.at_s
        )
        self._require_done(wanted)

    async def _live(self, day: date) -> None:
        """Do the duties between two mornings."""
        await self._simulation.run_until(self._event(day, Duty.BILL).at_s - 1, self._require_done)

    async def _bill(self, day: date) -> None:
        await self._do(self._event(day, Duty.BILL))

    async def _invoice(self, day: date) -> None:
        event = self._event(day, Duty.INVOICES)
        await write_invoices(self._market, event)
        await self._invoicing.ended()
        self._require_done(event)

    async def _correct(self, day: date) -> None:
        if not self._invoicing.is_busy:  # the morning has begun the run, unless a stop came between
            await write_held_back(self._market, self._event(day, Duty.BILL))
        await self._invoicing.ended()


async def _run_command(*arguments: object) -> None:
    """Run a command of `wattloom market` beside the service."""
    command = [sys.executable, "-m", "wattloom", "market", *map(str, arguments)]
    await asyncio.to_thread(subprocess.run, command, check=True, stdout=subprocess.DEVNULL)


async def _serve(town: Town, month: homes.Month, progress: Progress) -> None:
    start_s = town.settings.slots_of(month.days[0] - DAY).start
    async with simulating(town, SilentHouses(), start_s=start_s) as simulation:
        service = Service(simulation, month)
        try:
            for step in service.steps():
                if step.name not in progress.steps:
                    step.prepare()
                    with progress.measuring(step.name):
                        await step.work()
        finally:
            await service.close()


def run(folder: Path, count: int, days: int) -> dict[str, float]:
    """Run the steps that are not finished yet, check the outcome, and return its totals."""
    month = homes.Month(count, days_of(FIRST)[-days:])
    path = folder.resolve() / "town"
    if not path.exists():
        make_town(path, [], 1, Kind.SHARING)
        (path / CUSTOMERS).write_text(UTILITY, encoding="utf-8")
    town = Town(path)
    asyncio.run(_serve(town, month, Progress(folder)))
    require_no_failed_timers(town.ledger())
    return homes.check_outcome(town, month)


def main(
    count: Annotated[int, typer.Argument(min=3, metavar="HOMES", help="Number of homes, such as 10000.")],
    folder: Annotated[Path, typer.Argument(help="Folder that keeps the market and the progress.")],
    days: Annotated[int, typer.Option(min=1, max=30, help="Number of days that are invoiced.")] = 30,
) -> None:
    """Run a month, or go on with it, and print each step's figures as a line of JSON."""
    logs.configure("warning")
    collect_garbage_rarely()
    print(json.dumps(run(folder, count, days)))


if __name__ == "__main__":
    typer.run(main)
