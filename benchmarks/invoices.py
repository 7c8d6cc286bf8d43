"""A month's invoices as a live service writes them: the run's CPU and memory, and the service's CPU.

`python -m benchmarks.invoices 10000 [--months 3] [--tariffs 20]`. The service bills made-up readings in
quarter hours on a solo ledger. The invoices are then compared with amounts that are computed here, in floats.
"""

import asyncio
import json
import resource
import tempfile
import time
from contextlib import closing, suppress
from datetime import date, timedelta
from itertools import cycle
from pathlib import Path
from typing import Annotated, Any

import psutil
import typer

from benchmarks.billing import MOST_OFF_NANO, SLOTS, TARIFF, expected_nano, made_up_wh, register
from market.billing.invoicing.documents import read_issued
from market.billing.invoicing.months import days_of, months_later
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import Ints, day_start_s, time_zone
from market.meter_files.curves.quality import Quality
from market.office.invoice_runs.process import Invoicing
from market.service.duties.bills import bill_day
from market.service.duties.opening import open_days, prepare
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.storage.clock import ReplayClock
from market.storage.folder import SIMULATED, Town
from market.storage.heartbeat import Heartbeat, file_of, write_note
from market.storage.ledger import running_ledger
from market.storage.settings import TEMPLATE

FIRST = date(2024, 6, 1)
LOOK_S = 0.25

UTILITY = """\
utility: {name: Smalltown, address: [Road 2], iban: AT483200000012345864, creditor_id: AT61ZZZ01234567890}
homes:
"""
CUSTOMER = (
    "  {0}: {{name: {0}, address: [Road 1], iban: AT611904300234573201,"
    " mandate: {{reference: M-{0}, signed_on: 2024-01-05}}{1}}}\n"
)
NAMED_TARIFF = """\
  - name: T{0}
    charges:
      - {{name: Energy, part: energy, energy_from: utility, cents_per_kwh: 5{0}.5}}
      - {{name: Energy, part: energy, energy_from: utility, cents_per_kwh: 5{0}, hours: "22:00-06:00"}}
      - {{name: Local grid, part: grid, energy_from: neighbours, cents_per_kwh: 10}}
"""
"""It is dearer than the main tariff, so the ledger's amounts are the same with any number of tariffs."""


def make_town(folder: Path, names: list[str], tariffs: int = 1) -> Town:
    """Return a town with customers, whose market opens on the day before `FIRST`."""
    settings = TEMPLATE.substitute(
        organisation="town",
        chain_id=SIMULATED,
        time_zone="+01:00",
        tariff="tariff.yaml",
        slot_minutes=15,
        address="127.0.0.1:0",
    )
    town = Town.create(folder, settings, now_s=day_start_s(FIRST - timedelta(days=1), time_zone("+01:00")))
    named = "".join(map(NAMED_TARIFF.format, range(1, tariffs)))
    (folder / "tariff.yaml").write_text(TARIFF + (named and f"tariffs:\n{named}"), encoding="utf-8")
    choices = ["", *(f", tariffs: [{{name: T{number}}}]" for number in range(1, tariffs))]
    customers = map(CUSTOMER.format, names, cycle(choices))
    (folder / "customers.yaml").write_text("".join([UTILITY, *customers]), encoding="utf-8")
    return town


def _net_wh(homes: int, day: date) -> Ints:
    return made_up_wh(homes, seed=day.toordinal())


async def bill_month(market: Market, names: list[str], first: date) -> None:
    """Bill each day of a month."""
    for day in days_of(first):
        slots = market.slots_of(day)
        rows = zip(names, _net_wh(len(names), day).tolist(), strict=True)
        readings = {name: Reading(net_wh=row, quality=[Quality.MEASURED] * SLOTS) for name, row in rows}
        market.records.put_readings(slots.start, readings, source=Source.METER)
        await market.clock.wait_until(slots.stop + 3_600)
        await open_days(market)
        await bill_day(market, slots.start, [])


async def measure_run(market: Market, invoicing: Invoicing, first: date) -> dict[str, Any]:
    """Write a month's invoices, and return what that has cost."""
    now_s = int(market.clock.seconds())
    own_s = time.process_time()
    memory = 0
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    write_note(file_of(market.town, "service"), Heartbeat(at_s=int(time.time()), simulated_s=now_s))
    writing = asyncio.create_task(invoicing.write_run(first, now_s))  # it signs by that heartbeat's time
    children = list[psutil.Process]()
    while not (await asyncio.wait([writing], timeout=LOOK_S))[0]:
        children = children or psutil.Process().children()  # to search again would count as the service's CPU
        with suppress(psutil.NoSuchProcess):  # `ru_maxrss` of a child starts at its parent's
            memory = max([memory, *(each.memory_info().rss for each in children)])
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return {
        "invoices": len(writing.result().invoices),
        "run_cpu_s": round(after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, 1),
        "run_memory_mb": memory // 2**20,
        "service_cpu_s": round(time.process_time() - own_s, 1),
        "files_mb": sum(each.stat().st_size for each in market.town.invoices.glob(f"{first:%Y-%m}/*"))
        // 2**20,
    }


def compare(town: Town, homes: int, months: int) -> None:
    """Stop unless each home has one invoice a month, for what the manual's formulas make of its readings."""
    issued = read_issued(town.invoices)
    firsts = [months_later(FIRST, month) for month in range(months)]
    expected = {first: sum(expected_nano(_net_wh(homes, day)) for day in days_of(first)) for first in firsts}
    if [each.number for each in issued] != list(range(1, homes * months + 1)):
        raise SystemExit(f"{len(issued)} invoices are written, not {homes * months}")
    for invoice in issued:
        own_nano = expected[invoice.first][int(invoice.home.removeprefix("home"))]
        if abs(invoice.reconciliation.ledger_nano - own_nano) > len(invoice.days) * MOST_OFF_NANO:
            raise SystemExit(f"invoice {invoice.number} is not for {own_nano:.0f} nano")


async def _run(folder: Path, homes: int, months: int, tariffs: int) -> None:
    names = [f"home{number:05}" for number in range(homes)]
    town = make_town(folder, names, tariffs)
    clock = ReplayClock(town.settings.slots_of(FIRST).start - 3_600)
    with closing(town.records()) as records:
        async with running_ledger(town, clock) as endpoint:
            market = Market(town, records, endpoint, clock, SilentHouses())
            try:
                await prepare(market)
                await register(market, names)
                records.put_households(Household(home=name, meter=name, since=FIRST) for name in names)
                for month in range(months):
                    before_s = time.process_time()
                    await bill_month(market, names, first := months_later(FIRST, month))
                    day_s = (time.process_time() - before_s) / len(days_of(first))
                    figures = await measure_run(market, Invoicing(town, endpoint.addresses), first)
                    figures |= {"tariffs": tariffs, "day_bills_cpu_s": round(day_s, 3)}
                    typer.echo(json.dumps({"homes": homes, "month": month + 1} | figures))
            finally:
                await market.close()
    compare(town, homes, months)


def main(
    homes: Annotated[int, typer.Argument(min=3, help="Number of homes.")] = 200,
    months: Annotated[int, typer.Option(min=1, help="Months to invoice; a run checks the last three.")] = 1,
    tariffs: Annotated[int, typer.Option(min=1, max=100, help="Number of tariffs that the homes have.")] = 1,
) -> None:
    """Print the figures as JSON, a line for each month."""
    with tempfile.TemporaryDirectory(prefix="wattloom-bench-") as scratch:
        asyncio.run(_run(Path(scratch) / "town", homes, months, tariffs))


if __name__ == "__main__":
    typer.run(main)
