"""What a day costs in a market whose homes have only a meter, in quarter hours on a solo ledger.

    python -m benchmarks.meter_town 30000
    python -m benchmarks.meter_town 200 --kind peer-to-peer

The real service registers the homes, and plans a day. It then runs that day's 96 slots and the next session,
imports the day's meter file from its inbox, and bills the day. A third of the homes have solar panels.
CPU times include the ledger and child processes. So does `peak_mb`, but not `service_peak_mb`.
"""

import asyncio
import json
import os
import resource
import tempfile
import threading
import time
import zlib
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import timedelta
from pathlib import Path
from typing import Annotated, Any, Final

import typer

from benchmarks import mixed_town, town_probe
from benchmarks.outcome import require_no_failed_timers
from benchmarks.processes import usage_of
from chaincode.metering.records import HomeBill
from market.agents.forecast.forecasts import LOAD_DAYS
from market.agents.forecast.history import in_chunks
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import local_time
from market.meter_files.curves.quality import Quality
from market.service.hosting import SilentHouses
from market.service.schedule import events_of
from market.service.serving import collect_garbage_rarely
from market.simulation.replay.generated import FIRST
from market.simulation.replay.run import simulating
from market.storage.agenda import Duty, Event
from market.storage.folder import Town
from market.storage.settings import TEMPLATE, MarketKind
from market.units import to_wh
from network.client import AsyncClient
from wattloom import logs

DAY: Final = FIRST + timedelta(days=LOAD_DAYS + 1)
"""The day that is measured. The days before it are history."""

OPENS_BEFORE_S: Final = 15 * 3_600
DAY_FILE: Final = "day.csv"


def create_town(folder: Path, homes: int, kind: MarketKind) -> Town:
    """Create a market in `folder/town` with its homes' history, and beside it the day's meter file."""
    settings = TEMPLATE.substitute(
        organisation="town",
        chain_id="town",
        time_zone=mixed_town.REPLAY_ZONE,
        tariff="tariff.yaml",
        slot_minutes=15,
        address="127.0.0.1:0",
        kind=kind,
    )
    first_s = int(time.mktime(FIRST.timetuple()))
    town = Town.create(folder / "town", settings, now_s=first_s)
    mixed_town.write_tariff(town.path, days=LOAD_DAYS + 14)
    names = [f"home{number:06d}" for number in range(homes)]
    has_orders = kind == "peer-to-peer"
    town.add_homes(
        [Household(home=name, meter=name, agent_orders=has_orders) for name in names], now_s=first_s
    )
    load_kwh, sun_kwh = mixed_town.load_and_sun_kwh(
        homes, days=LOAD_DAYS + 2, has_sun=mixed_town.is_every_third
    )
    load_kwh -= sun_kwh
    net_kwh = load_kwh.reshape(homes, LOAD_DAYS + 2, -1)
    quality = [Quality.MEASURED.value] * net_kwh.shape[2]
    with closing(town.records()) as records:
        for number in range(LOAD_DAYS + 1):
            start_s = town.settings.slots_of(FIRST + timedelta(days=number)).start
            for rows in in_chunks(range(homes)):
                day = {
                    names[row]: Reading(net_wh=to_wh(net_kwh[row, number]).tolist(), quality=quality)
                    for row in rows
                }
                records.put_readings(start_s, day, source=Source.METER)
    times = [local_time(at_s, town.settings.zone).isoformat() for at_s in town.settings.slots_of(DAY)]
    with (folder / DAY_FILE).open("w", encoding="utf-8") as file:
        file.write("meter,start,import_kwh,export_kwh\n")
        for name, day_kwh in zip(names, net_kwh[:, -1], strict=True):
            slots = zip(times, day_kwh.tolist(), strict=True)
            file.writelines(f"{name},{at},{max(0, kwh):.3f},{max(0, -kwh):.3f}\n" for at, kwh in slots)
    return town


@contextmanager
def watching_memory(figures: dict[str, Any]) -> Iterator[None]:
    """Keep the most memory that this process and its children have used together in `figures`."""
    has_ended = threading.Event()
    figures["peak_mb"] = usage_of(os.getpid()).memory_mb

    def watch() -> None:
        while not has_ended.wait(1):
            figures["peak_mb"] = max(figures["peak_mb"], usage_of(os.getpid()).memory_mb)

    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield
    finally:
        has_ended.set()
        watcher.join()


@contextmanager
def timed(figures: dict[str, Any], step: str) -> Iterator[None]:
    """Add a step's CPU time to `figures`, and show it."""
    began_s = usage_of(os.getpid()).cpu_s
    yield
    usage = usage_of(os.getpid())
    figures[f"{step}_cpu_s"] = round(usage.cpu_s - began_s, 1)
    typer.echo(f"{step}: {usage.cpu_s - began_s:.1f} s of CPU time, {usage.memory_mb} MB", err=True)


async def digest_of_bills(auditor: AsyncClient) -> str:
    """Return a checksum of all homes' amounts, which tells whether two runs have billed the same."""
    height = (await auditor.describe()).height
    events = auditor.events(1, to_height=height, contract="metering", name="billed")
    bills = [event.read(HomeBill) async for event in events]
    amounts = sorted((bill.party_id, bill.amount_nano) for bill in bills)
    return f"{zlib.crc32(json.dumps(amounts).encode()):08x}"


async def run_day(town: Town, figures: dict[str, Any]) -> None:
    """Run the day and its bills, and add what they cost to `figures`."""
    slots = town.settings.slots_of(DAY)
    morning = events_of(town.settings, DAY + timedelta(days=1))
    bills_s = next(event.at_s for event in morning if event.duty is Duty.BILL)
    opens_s = slots.start - OPENS_BEFORE_S

    def show(event: Event, note: str) -> None:
        if note and event.duty is not Duty.SLOT:
            typer.echo(note, err=True)

    async with simulating(town, SilentHouses(), start_s=opens_s) as simulation:
        with timed(figures, "registration"):
            await simulation.run_until(opens_s + 1, show)
        with timed(figures, "first_session"):
            await simulation.run_until(slots.start - 1, show, only=lambda event: event.duty is Duty.SESSION)
        before = town_probe.sizes(town.path / "ledger")
        with timed(figures, "slots_and_session"):
            await simulation.run_until(
                slots.stop - 1,
                show,
                only=lambda event: event.duty is not Duty.BILL and event.at_s >= slots.start,
            )
        town.path.with_name(DAY_FILE).rename(town.inbox / DAY_FILE)
        with timed(figures, "import_and_bills"):
            await simulation.run_until(bills_s, show, only=lambda event: event.at_s >= bills_s)
        after = town_probe.sizes(town.path / "ledger")
        figures["bills"] = len(simulation.market.records.billed_homes(slots.start))
        figures["bills_digest"] = await digest_of_bills(simulation.market.member("auditor"))
        if town.settings.trading.kind == "peer-to-peer":
            traded_wh = await simulation.market.trades(DAY)
            figures["traded_kwh"] = int(traded_wh.clip(0).sum()) / 1_000
            figures["trades_digest"] = f"{zlib.crc32(traded_wh.tobytes()):08x}"
    for sizes in (before, after):
        sizes |= {f"{table}_bytes": size for table, size in sizes.pop("table_bytes").items()}
    for name in ("blocks_bytes", "state_bytes", "undo_bytes", "records_bytes", "views_bytes"):
        figures[f"{name}_per_home"] = (after[name] - before[name]) // figures["homes"]


def run(homes: int, kind: MarketKind = "sharing") -> dict[str, Any]:
    """Measure a day, and return its figures."""
    figures: dict[str, Any] = {"homes": homes, "kind": kind, "idle_mb": usage_of(os.getpid()).memory_mb}
    with tempfile.TemporaryDirectory(prefix="wattloom-bench-") as scratch:
        with timed(figures, "set_up"):
            town = create_town(Path(scratch), homes, kind)
        with watching_memory(figures), town_probe.noting_stores():
            asyncio.run(run_day(town, figures))
        require_no_failed_timers(town.ledger())
    if figures["bills"] != homes:
        raise RuntimeError(f"only {figures['bills']} of {homes} homes were billed")
    day_cpu_s = figures["slots_and_session_cpu_s"] + figures["import_and_bills_cpu_s"]
    figures["cpu_s_per_home_and_day"] = round(day_cpu_s / homes, 4)
    figures["service_peak_mb"] = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1_024 // 10**6
    return figures


def main(
    homes: Annotated[int, typer.Argument(min=2, help="Number of homes, such as 30000.")],
    *,
    kind: Annotated[MarketKind, typer.Option(help="Kind of market; orders are sent in batches.")] = "sharing",
) -> None:
    """Run a day of homes with only a meter, and print what it has cost as a line of JSON."""
    logs.configure("warning")
    collect_garbage_rarely()
    print(json.dumps(run(homes, kind)))


if __name__ == "__main__":
    typer.run(main)
