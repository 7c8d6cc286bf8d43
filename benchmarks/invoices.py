"""Invoice runs as a live service writes them: their CPU time and memory, and the size of their documents.

`python -m benchmarks.invoices 200 [--tariffs 20] [--against CHECKOUT]`. The service bills made-up readings in
quarter hours on a solo ledger. A sharing market invoices three months, and then one corrected reading. Its
invoices are compared with amounts that are computed here, in floats. A peer-to-peer market invoices its first
month, and its invoices are compared with the readings.

With `--against`, this file runs again on another checkout's code, so it may use only what both of them have.
"""

import asyncio
import hashlib
import json
import os
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, closing, suppress
from datetime import date, timedelta
from enum import StrEnum
from itertools import cycle
from pathlib import Path
from typing import Annotated, Any

import psutil
import typer

from benchmarks.billing import MOST_OFF_NANO, SLOTS, TARIFF, expected_nano, made_up_wh, register
from market.billing.invoicing.documents import read_issued
from market.billing.invoicing.issued import IssuedInvoice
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
from market.simulation.replay.run import simulating
from market.storage.agenda import Duty, moment_s
from market.storage.clock import ReplayClock
from market.storage.folder import SIMULATED, Town
from market.storage.heartbeat import Heartbeat, file_of, write_note
from market.storage.ledger import running_ledger
from market.storage.settings import TEMPLATE
from wattloom import logs

FIRST = date(2024, 6, 1)
LOOK_S = 0.25

CORRECTED_WH = 500
"""What the correction adds to each slot of the first home, on the 20th of the last month."""

FORECAST_DAYS = 8
"""Agents order by their forecasts, so their readings begin so many days before the first month."""

Figures = dict[str, Any]


class Kind(StrEnum):
    """The kinds of market."""

    SHARING = "sharing"
    PEER_TO_PEER = "peer-to-peer"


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


def make_town(folder: Path, names: list[str], tariffs: int, kind: Kind) -> Town:
    """Return a town with customers, whose market opens on the day before `FIRST`."""
    trading: dict[str, Any] = (
        {} if kind is Kind.SHARING else {"kind": kind.value, "coordination": "none", "bills": "07:30"}
    )
    settings = TEMPLATE.substitute(
        organisation="town",
        chain_id=SIMULATED,
        time_zone="+01:00",
        tariff="tariff.yaml",
        slot_minutes=15,
        address="127.0.0.1:0",
        **trading,
    )
    town = Town.create(folder, settings, now_s=day_start_s(FIRST - timedelta(days=1), time_zone("+01:00")))
    named = "".join(map(NAMED_TARIFF.format, range(1, tariffs)))
    (folder / "tariff.yaml").write_text(TARIFF + (named and f"tariffs:\n{named}"), encoding="utf-8")
    choices = ["", *(f", tariffs: [{{name: T{number}}}]" for number in range(1, tariffs))]
    customers = map(CUSTOMER.format, names, cycle(choices))
    (folder / "customers.yaml").write_text("".join([UTILITY, *customers]), encoding="utf-8")
    return town


def _net_wh(homes: int, day: date, kind: Kind) -> Ints:
    own_wh = made_up_wh(homes, seed=day.toordinal())
    # Agents order little unless the days resemble each other.
    return own_wh if kind is Kind.SHARING else (own_wh + 3 * made_up_wh(homes)) // 4


def _put_readings(market: Market, names: Sequence[str], day: date, net_wh: Ints) -> None:
    rows = zip(names, net_wh.tolist(), strict=True)
    readings = {name: Reading(net_wh=row, quality=[Quality.MEASURED] * SLOTS) for name, row in rows}
    market.records.put_readings(market.slots_of(day).start, readings, source=Source.METER)


@asynccontextmanager
async def _serving(town: Town, now_s: int) -> AsyncIterator[tuple[Market, Invoicing]]:
    clock = ReplayClock(now_s)
    with closing(town.records()) as records:
        async with running_ledger(town, clock) as endpoint:
            market = Market(town, records, endpoint, clock, SilentHouses())
            try:
                yield market, Invoicing(town, endpoint.addresses)
            finally:
                await market.close()


def _document_bytes(town: Town) -> int:
    """Return the size of all PDFs, tables of slots and JSON records."""
    files = (*town.invoices.glob("????-??/*"), *town.invoices.glob("issued/*"))
    return sum(file.stat().st_size for file in files)


async def measure_run(market: Market, invoicing: Invoicing, first: date) -> Figures:
    """Write the invoices up to a month, and return what that has cost."""
    now_s = int(market.clock.seconds())
    earlier_bytes = _document_bytes(market.town)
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
    service_s = time.process_time() - own_s
    report = writing.result()
    if report.held or report.notes:
        raise SystemExit(f"the run has left work undone: {report.held[:1]} {report.notes[:1]}")
    amounts = [(each.number, each.home, each.month, each.asked_cents) for each in report.invoices]
    amounts += [(0, each.home, each.month, each.cents) for each in report.small]
    return {
        "documents": len(report.invoices),
        "run_cpu_s": round(after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, 1),
        "service_cpu_s": round(service_s, 1),
        "run_memory_mb": memory // 2**20,
        "documents_kb": (_document_bytes(market.town) - earlier_bytes) // 1_000,
        "amounts_hash": hashlib.sha256(repr(amounts).encode()).hexdigest()[:8],
    }


async def _share(town: Town, names: list[str], months: int) -> AsyncIterator[Figures]:
    """Invoice some months of a sharing market, and then a corrected reading."""
    net_wh = dict[date, Ints]()
    async with _serving(town, town.settings.slots_of(FIRST).start - 3_600) as (market, invoicing):
        await prepare(market)
        await register(market, names)
        market.records.put_households(Household(home=name, meter=name, since=FIRST) for name in names)
        for month in range(months):
            first = months_later(FIRST, month)
            before_s = time.process_time()
            net_wh = {day: _net_wh(len(names), day, Kind.SHARING) for day in days_of(first)}
            for day, rows in net_wh.items():
                _put_readings(market, names, day, rows)
                await market.clock.wait_until(market.slots_of(day).stop + 3_600)
                await open_days(market)
                await bill_day(market, market.slots_of(day).start, [])
            day_s = (time.process_time() - before_s) / len(net_wh)
            figures = await measure_run(market, invoicing, first)
            _require_amounts(_newest(town, len(names), names), net_wh)
            yield {"run": f"sharing, month {month + 1}", **figures, "day_bills_cpu_s": round(day_s, 3)}

        day = first.replace(day=20)
        net_wh[day][0] += CORRECTED_WH
        _put_readings(market, names[:1], day, net_wh[day][:1])
        await bill_day(market, market.slots_of(day).start, [])
        figures = await measure_run(market, invoicing, first)
        _require_amounts(_newest(town, figures["documents"], names[:1]), net_wh)
        yield {"run": "sharing, one correction", **figures}


async def _trade(town: Town, names: list[str]) -> Figures:
    """Invoice the first month of a peer-to-peer market, whose agents order once a day."""
    now_s = town.settings.slots_of(FIRST).start - 13 * 3_600
    homes = [Household(home=name, meter=name, since=FIRST, agent_orders=True) for name in names]
    town.add_homes(homes, now_s=now_s)
    days = [FIRST - timedelta(days=back) for back in range(FORECAST_DAYS, 0, -1)] + days_of(FIRST)
    net_wh = {day: _net_wh(len(names), day, Kind.PEER_TO_PEER) for day in days}
    async with simulating(town, SilentHouses(), start_s=now_s) as simulation:
        for day, rows in net_wh.items():
            _put_readings(simulation.market, names, day, rows)
            if (next_day := day + timedelta(days=1)) >= FIRST:
                await simulation.run_until(
                    moment_s(next_day, "12:00", town.settings),
                    lambda *_: None,
                    only=lambda event: event.duty not in (Duty.SLOT, Duty.INVOICES),
                )
        now_s = int(simulation.market.clock.seconds()) + 1
    async with _serving(town, now_s) as (market, invoicing):
        figures = await measure_run(market, invoicing, FIRST)
    invoices = _newest(town, len(names), names)
    return {"run": "peer-to-peer, month 1", **figures, "traded_kwh": _traded_wh(invoices, net_wh) // 1_000}


def _newest(town: Town, count: int, homes: Sequence[str]) -> list[IssuedInvoice]:
    """Return the newest invoices; stop if a number is missing, or if one of some homes is not among them."""
    issued = read_issued(town.invoices)
    if [each.number for each in issued] != list(range(1, len(issued) + 1)):
        raise SystemExit("the numbers of the invoices have a gap")
    newest = issued[len(issued) - count :]
    if lacking := set(homes) - {each.home for each in newest}:
        raise SystemExit(f"{len(lacking)} homes have no new invoice")
    return newest


def _row_of(invoice: IssuedInvoice) -> int:
    return int(invoice.home.removeprefix("home"))


def _require_amounts(invoices: Sequence[IssuedInvoice], net_wh: dict[date, Ints]) -> None:
    """Stop unless each invoice is for what the manual's formulas make of a month's readings."""
    expected = sum(map(expected_nano, net_wh.values()))
    for invoice in invoices:
        own_nano = expected[_row_of(invoice)]
        invoiced_nano = invoice.reconciliation.ledger_nano + invoice.reconciliation.late_sums_nano
        if abs(invoiced_nano - own_nano) > len(net_wh) * MOST_OFF_NANO:
            raise SystemExit(f"invoice {invoice.number} is not for {own_nano:.0f} nano")


def _traded_wh(invoices: Sequence[IssuedInvoice], net_wh: dict[date, Ints]) -> int:
    """Return the energy bought from neighbours; stop unless as much was sold, and all readings are billed."""
    for invoice in invoices:
        read_wh = [net_wh[day][_row_of(invoice)].sum() for day in days_of(FIRST)]
        if [day.metered_wh for day in invoice.days] != read_wh:
            raise SystemExit(f"invoice {invoice.number} is not for its home's readings")
    days = [day for invoice in invoices for day in invoice.days]
    bought_wh = sum(day.from_neighbours_wh for day in days)
    sold_wh = sum(day.to_neighbours_wh for day in days)
    if not bought_wh or abs(bought_wh - sold_wh) > len(days):  # each home's day is rounded to whole Wh
        raise SystemExit(f"homes have bought {bought_wh} Wh, and sold {sold_wh} Wh")
    return bought_wh


async def _run(kinds: Sequence[Kind], homes: int, months: int, tariffs: int) -> list[Figures]:
    names = [f"home{number:05}" for number in range(homes)]
    runs = list[Figures]()
    for kind in kinds:
        with tempfile.TemporaryDirectory(prefix="wattloom-bench-") as scratch:
            town = make_town(Path(scratch) / "town", names, tariffs, kind)
            if kind is Kind.SHARING:
                runs += [figures async for figures in _share(town, names, months)]
            else:
                runs.append(await _trade(town, names))
    return runs


def _run_on(checkout: Path, arguments: Sequence[str]) -> list[Figures]:
    """Return this benchmark's figures with another checkout's code, which its child processes use too."""
    environment = os.environ | {"PYTHONPATH": str(checkout.resolve())}
    command = [sys.executable, "-P", __file__, *arguments]
    printed = subprocess.run(command, env=environment, check=True, stdout=subprocess.PIPE).stdout
    return [json.loads(line) for line in printed.splitlines()]


def _ratios(own: Figures, other: Figures) -> Figures:
    cpu_s, other_cpu_s = (each["run_cpu_s"] + each["service_cpu_s"] for each in (own, other))
    return {
        "run": own["run"],
        "has_equal_amounts": own["amounts_hash"] == other["amounts_hash"],
        "run_cpu_ratio": round(own["run_cpu_s"] / other["run_cpu_s"], 2),
        "with_service_ratio": round(cpu_s / other_cpu_s, 2),
        "bytes_ratio": round(own["documents_kb"] / other["documents_kb"], 2),
    }


def main(
    homes: Annotated[int, typer.Argument(min=3, help="Number of homes.")] = 200,
    months: Annotated[int, typer.Option(min=1, help="Months that the sharing market invoices.")] = 3,
    tariffs: Annotated[int, typer.Option(min=1, max=100, help="Number of tariffs that the homes have.")] = 1,
    kind: Annotated[Kind | None, typer.Option(help="The only kind of market to measure.")] = None,
    against: Annotated[
        Path | None, typer.Option(help="Checkout of another release, which is measured too.")
    ] = None,
) -> None:
    """Print each run's figures as a line of JSON, and then those of the other release, and the ratios."""
    logs.configure("error")
    own = asyncio.run(_run([kind] if kind else list(Kind), homes, months, tariffs))
    typer.echo("\n".join(map(json.dumps, own)))
    if against is None:
        return
    arguments = [
        str(homes),
        f"--months={months}",
        f"--tariffs={tariffs}",
        *([f"--kind={kind}"] if kind else []),
    ]
    other = _run_on(against, arguments)
    ratios = list(map(_ratios, own, other))
    typer.echo("\n".join(map(json.dumps, [*other, *ratios])))
    if not all(each["has_equal_amounts"] for each in ratios):
        raise SystemExit("the releases have invoiced different amounts")


if __name__ == "__main__":
    typer.run(main)
