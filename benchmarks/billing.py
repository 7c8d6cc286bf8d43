"""Billing alone: CPU and bytes of a town's day in quarter hours, its payment, a correction, its archive.

`python -m benchmarks.billing 10000 [--against CHECKOUT]`. The service bills made-up readings on a solo ledger
in this process. Accounts are then compared with bills that are computed here, in floats.
"""

import asyncio
import json
import os
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Awaitable
from datetime import date, timedelta
from pathlib import Path
from typing import Annotated, Any

import numpy as np
import typer

from chaincode.accounts.records import Account, CreditLimit, Party
from chaincode.metering import keys
from chaincode.registry.records import Home
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import Ints, day_start_s, time_zone
from market.meter_files.curves.quality import Quality
from market.service.duties.archive import archive_days
from market.service.duties.bills import bill_day
from market.service.duties.opening import prepare
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from market.storage.ledger import running_ledger
from market.storage.settings import TEMPLATE
from wattloom import DAY_S

OPENS = date(2024, 6, 1)
DAY = date(2024, 6, 2)
SLOTS, AT_ONCE = 96, 50

BUY, SELL = 300_000, 80_000
"""Nano per Wh, as in `TARIFF`."""

TARIFF = """\
name: Flat
currency: EUR
time_zone: "+01:00"
valid_from: 2024-01-01
source: none
vat_percent: 20
charges: [{name: Energy, part: energy, energy_from: utility, cents_per_kwh: 30}]
feed_in: [{cents_per_kwh: 8}]
"""

MOST_OFF_NANO = 100_000
"""The ledger rounds each slot's price to a whole nano per Wh; this is a hundredth of a cent."""


def made_up_wh(homes: int, *, seed: int = 1) -> Ints:
    """Return a day's import less export, (N, T); a third of the homes have solar panels."""
    random = np.random.default_rng(seed)
    sun = np.maximum(np.sin((np.arange(SLOTS) - 24) / 52 * np.pi), 0)
    panels = random.uniform(200, 1_200, homes) * (np.arange(homes) % 3 == 0)
    return (random.integers(20, 250, (homes, SLOTS)) - np.outer(panels, sun)).astype(np.int64)


def expected_nano(net_wh: Ints) -> Any:  # noqa: ANN401 - an array of floats
    """Return each home's bill by the manual's formulas for sharing by use at the community price."""
    drawn = np.maximum(net_wh, 0)
    given = np.maximum(-net_wh, 0)
    demand = drawn.sum(0)
    supply = given.sum(0)
    even = (BUY + SELL) / 2
    shared = np.minimum(demand, supply)
    worth = (even * shared + BUY * (demand - shared) + SELL * (supply - shared)) / np.maximum(demand, supply)
    price = (3 * worth + even) / 4
    pays = BUY - (BUY - price) * shared / np.maximum(demand, 1)
    earns = SELL + (price - SELL) * shared / np.maximum(supply, 1)
    return drawn @ pays - given @ earns


async def register(market: Market, names: list[str]) -> None:
    """Bring homes to records and ledger; billing needs none of their keys."""
    registrar = market.member("registrar")

    async def add(party_id: str) -> None:
        await registrar.submit("accounts:open", Party(party_id=party_id))
        await registrar.submit("registry:register_home", Home(party_id=party_id, limit_wh=11_000))
        limit = CreditLimit(party_id=party_id, limit_nano=100 * 10**9)
        await market.utility.submit("accounts:set_credit_limit", limit)

    for first in range(0, len(names), AT_ONCE):
        await asyncio.gather(*(add(market.town.party(name)) for name in names[first : first + AT_ONCE]))
    market.records.put_households(Household(home=name, meter=name) for name in names)
    market.on_ledger = set(names)


async def _events(market: Market, at_s: int, name: str, count: int) -> None:
    """Let time pass, and return once the ledger has emitted so many events."""
    height = (await market.utility.describe()).height
    await market.clock.wait_until(at_s)
    async for _ in market.utility.events(height + 1, contract="metering", name=name):
        if not (count := count - 1):
            return


async def _archive(market: Market) -> None:
    """Archive the billed day alone, and wait until the ledger has dropped its last row."""
    height = (await market.utility.describe()).height
    await archive_days(market)
    async for _ in market.utility.events(height, contract="metering", name="archived"):
        break
    await market.clock.wait_until(int(market.clock.seconds()) + 31 * DAY_S)
    async for _ in market.utility.blocks(height):
        last = ("metering", keys.versions("town", market.slots_of(DAY).start))
        if not (await market.utility.prove_state([last])).values:
            return


async def _measure(market: Market, homes: int) -> dict[str, Any]:
    names = [f"home{number:05}" for number in range(homes)]
    net_wh = made_up_wh(homes)
    slots = market.slots_of(DAY)
    file = next(market.town.ledger().path.rglob("data.mdb"))
    figures: dict[str, Any] = {"homes": homes}

    def read(rows: range) -> None:
        told = {
            names[at]: Reading(net_wh=net_wh[at].tolist(), quality=[Quality.MEASURED] * SLOTS) for at in rows
        }
        market.records.put_readings(slots.start, told, source=Source.METER)

    async def step(name: str, work: Awaitable[object]) -> None:
        cpu_s = time.process_time()
        size = file.stat().st_size
        await work
        figures[f"{name}_cpu_ms_per_home"] = round((time.process_time() - cpu_s) / homes * 1e3, 2)
        figures[f"{name}_bytes_per_home"] = (file.stat().st_size - size) // homes

    await register(market, names)
    read(range(homes))
    await market.clock.wait_until(slots.stop + 3_600)
    await step("bill", bill_day(market, slots.start, []))
    pays_s = market.slots_of(DAY + timedelta(days=5)).start
    await step("pay", _events(market, pays_s, "reconciled", homes))
    net_wh[0] += 100
    read(range(1))
    await step("correct", bill_day(market, slots.start, []))
    await _events(market, pays_s + 60, "reconciled", homes)
    await market.clock.wait_until(slots.stop + 60 * DAY_S + 3_600)
    await step("archive", _archive(market))
    return figures | await _compare(market, names, expected_nano(net_wh))


async def _compare(market: Market, names: list[str], expected: Any) -> dict[str, Any]:  # noqa: ANN401
    """Compare the utility's account, and a hundred homes', with the expected bills."""

    async def paid_nano(name: str) -> int:
        asked = Party(party_id=market.town.party(name))
        account = await market.member("auditor").evaluate("accounts:statement", asked, Account)
        return account.credit_limit_nano - account.total_nano

    some = range(0, len(names), -(-len(names) // 100))
    off = [abs(await paid_nano(names[at]) - expected[at]) for at in some]
    earned_nano = -await paid_nano("utility")
    if max(*off, abs(earned_nano - expected.sum()) / len(names)) > MOST_OFF_NANO:
        raise SystemExit(
            f"the utility has earned {earned_nano} nano, not {expected.sum():.0f}; off: {max(off)}"
        )
    return {
        "earned_nano": earned_nano,
        "expected_nano": round(expected.sum()),
        "most_off_nano": round(max(off)),
    }


async def _run(folder: Path, homes: int) -> dict[str, Any]:
    now_s = day_start_s(OPENS, time_zone("+01:00"))
    settings = TEMPLATE.substitute(
        organisation="town",
        chain_id="town",
        time_zone="+01:00",
        tariff="tariff.yaml",
        slot_minutes=15,
        address="127.0.0.1:0",
    )
    town = Town.create(folder, settings, now_s=now_s)
    clock = ReplayClock(now_s + 3_600)
    (folder / "tariff.yaml").write_text(TARIFF, encoding="utf-8")
    records = town.records()
    async with running_ledger(town, clock) as endpoint:
        market = Market(town, records, endpoint, clock, SilentHouses())
        try:
            await prepare(market)
            return await _measure(market, homes)
        finally:
            await market.close()
            records.close()


def run(homes: int = 1_000) -> list[dict[str, Any]]:
    """Return what billing, paying and correcting a day cost service and ledger together."""
    with tempfile.TemporaryDirectory(prefix="wattloom-bench-") as scratch:
        figures = asyncio.run(_run(Path(scratch) / "town", homes))
    return [figures | {"most_memory_mb": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1_024}]


def main(
    homes: Annotated[int, typer.Argument(min=3, help="Number of homes.")] = 1_000,
    against: Annotated[
        Path | None, typer.Option(help="Checkout of another release whose own benchmark runs too.")
    ] = None,
) -> None:
    """Print the figures as JSON, a line for each release."""
    typer.echo(json.dumps(run(homes)[0]))
    if against is not None:
        other = [sys.executable, "-P", "-m", "benchmarks.billing", str(homes)]
        subprocess.run(other, env=os.environ | {"PYTHONPATH": str(against.resolve())}, check=True)


if __name__ == "__main__":
    typer.run(main)
