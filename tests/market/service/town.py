"""A market of two homes on a solo ledger, whose time the tests move; nobody trades."""

import asyncio
from contextlib import asynccontextmanager
from datetime import date, timedelta

from chaincode.metering.records import HomeBill, HomePeriod
from market.billing.bills.billed import read_billed
from market.households.household import Household
from market.local_time import day_start_s, time_zone
from market.service.duties.morning import run_morning
from market.service.duties.opening import open_days, prepare
from market.service.duties.registration import gather
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.schedule import events_of
from market.storage.agenda import Duty
from market.storage.clock import LiveClock, ReplayClock
from market.storage.folder import Town
from market.storage.ledger import running_ledger
from market.storage.settings import TEMPLATE
from tests.market.simulation.replay.days import TARIFF

ZONE = time_zone("+01:00")
OPENS, FIRST = date(2024, 6, 1), date(2024, 6, 2)
HOMES = (Household(home="ann", meter="AT1"), Household(home="bob", meter="AT2"))


def start_s(day):
    return day_start_s(day, ZONE)


def make_town(path, homes=HOMES, *, chain_id="town"):
    settings = TEMPLATE.substitute(
        organisation="town",
        chain_id=chain_id,
        time_zone="+01:00",
        tariff="tariff.yaml",
        slot_minutes=60,
        address="127.0.0.1:0",
    )
    town = Town.create(path, settings, now_s=start_s(OPENS))
    (path / "tariff.yaml").write_text(TARIFF)
    town.add_homes(homes, now_s=start_s(OPENS))
    return town


def write_readings(file, day=FIRST, *, meters=("AT1", "AT2"), kwh="0.5", status="L1", hours=24):
    """Write what each meter counted in the hours of a day."""
    rows = [f"{day}T{hour:02d}:00+01:00,{meter},{kwh},{status}" for meter in meters for hour in range(hours)]
    file.parent.mkdir(exist_ok=True)
    file.write_text("\n".join(["slot_start,home_id,load_kwh,status", *rows]) + "\n")
    return file


def write_registers(file, day, columns="import_kwh,export_kwh", **noon_kwh):
    """Write a day on which each meter counted a pair of import and export at noon, and nothing else."""
    rows = [
        f"{day}T{hour:02d}:00+01:00,{meter},{drawn * (hour == 12):.1f},{fed_in * (hour == 12):.1f}"
        for meter, (drawn, fed_in) in noon_kwh.items()
        for hour in range(24)
    ]
    file.write_text("\n".join([f"slot_start,home_id,{columns}", *rows]) + "\n")
    return file


class FollowingClock(LiveClock):
    """Waits as a live clock does, for a time that only the test moves."""

    def __init__(self, moved):
        super().__init__()
        self.seconds = moved.seconds

    async def wait_until(self, time_s):
        while self.seconds() < time_s:
            await asyncio.sleep(0.01)


@asynccontextmanager
async def opened(town, clock=None, houses=None):
    """Run the town's ledger, and open its first days."""
    clock, records = clock or ReplayClock(start_s(OPENS) + 3_600), town.records()
    async with running_ledger(town, clock, asks_directly=True) as endpoint:
        market = Market(town, records, endpoint, clock, houses or SilentHouses())
        market.endpoint = endpoint  # for a portal
        await prepare(market)
        try:
            yield market
        finally:
            await market.close()
            records.close()


async def morning_after(market, day):
    """Do what is due on the morning after a day; return the journal's note."""
    return str((await result_of_morning_after(market, day)).note)


async def result_of_morning_after(market, day):
    event = next(
        each for each in events_of(market.settings, day + timedelta(days=1)) if each.duty is Duty.BILL
    )
    await market.clock.wait_until(event.at_s)
    await gather(market, day)
    await open_days(market)
    return await run_morning(market, event)


async def bill_of(market, home, day=FIRST):
    """Return a home's bill of a day."""
    ref = HomePeriod(party_id=market.town.party(home), slot_start_s=start_s(day))
    return await market.utility.evaluate("metering:read_bill", ref, HomeBill)


async def final_amount_nano(market, home, day=FIRST):
    """Return what a home's invoice takes for a day: its bill, plus what newer sums than the bill's add."""
    party_id = market.town.party(home)
    statements = market.records.statements(start_s(day), start_s(day) + 1)
    [billed] = await read_billed(market.utility, [each for each in statements if each.party_id == party_id])
    return billed.bill.amount_nano + billed.late_sums_nano()


def open_days_without_cap(monkeypatch):
    """Let the market open its days as an earlier release did, whose settings had no cap on gains."""

    async def unchanged(_market, period):
        return period

    monkeypatch.setattr("market.service.duties.opening.with_gain_cap", unchanged)
