"""Two utilities share energy on four validators, despite a stopped validator and service, and a correction.

Invoices and the statement must equal `joint_by_hand.py`. One form runs both services in this process
on a clock that jumps. The other runs `wattloom market serve` twice.
"""

import asyncio
import json
import os
import re
import time
from contextlib import AsyncExitStack, closing
from datetime import date, datetime, timedelta
from functools import partial

import pytest
from typer.testing import CliRunner

from chaincode.api.context import MarketClock
from chaincode.governance.clock import MoveClock
from chaincode.metering.records import Period, PeriodRef
from market.billing.invoicing.documents import read_issued
from market.households.household import Household
from market.service.hosting import SilentHouses
from market.service.schedule import events_of
from market.simulation.replay.network import JumpingClock, make_network, running_network
from market.simulation.replay.run import simulating
from market.storage.agenda import WAITS, Duty
from market.storage.folder import SIMULATED, Town
from market.storage.ledger import endpoint_of
from market.storage.membership import membership
from market.storage.settings import TEMPLATE
from network.consortium.governance import administrator
from tests.calculations import joint_by_hand as by_hand
from tests.market.home_app.harness import ROOT, Program
from tests.market.service import joint_homes
from tests.market.service.town import ZONE, start_s
from tests.support.forks import ForkServer
from wattloom.cli import app

NAMES = "north", "east"
SERVICE_MODULES = "market.commands.market.serve", "market.service.serving", "market.service.run"
FIRST, LAST, INVOICED = date(2026, 5, 25), date(2026, 5, 31), date(2026, 6, 5)


def at_s(day, hour):
    return start_s(day) + hour * 3_600


def wattloom(*words):
    done = CliRunner().invoke(app, list(map(str, words)))
    assert done.exit_code == 0, done.output
    return done.stdout


def make_town(network, name):
    place = membership(network, name)
    settings = TEMPLATE.substitute(
        organisation=name,
        chain_id=SIMULATED,
        time_zone="+01:00",
        tariff="tariff.yaml",
        slot_minutes=60,
        address="",
        network=place.parameters(),
    )
    now_s = int(time.time())
    town = Town.create(network.parent / name, settings, now_s=now_s, membership=place)
    joint_homes.write_files(town.path, name)
    numbered = enumerate(joint_homes.homes_of(name))
    homes = [Household(home=home, meter=f"AT{number}", since=FIRST) for number, home in numbered]
    town.add_homes(homes, now_s=now_s)
    return town


class InThisProcess:
    """Services that do their sessions, bills and invoices, on a clock that jumps when all of them wait."""

    def __init__(self, admin, rule):
        self.clock, self._running = JumpingClock(rule, admin, slot_s=3_600), {}

    async def start(self, town):
        stack, now_s = AsyncExitStack(), int(self.clock.seconds())
        started = simulating(town, SilentHouses(), start_s=now_s, shared_clock=self.clock)
        self._running[town] = stack, await stack.enter_async_context(started)

    async def stop(self, town):
        if town in self._running:
            await self._running.pop(town)[0].aclose()

    async def run_until(self, until_s):
        def is_done(event):
            is_needless = event.duty is Duty.SESSION and event.subject_s > start_s(LAST)
            return event.duty is not Duty.SLOT and not is_needless

        running = [each for _, each in self._running.values()]
        await asyncio.gather(*(each.run_until(until_s, lambda *_: None, only=is_done) for each in running))
        await self.clock.wait_until(until_s)


class InOwnProcesses:
    """`wattloom market serve` for each utility. The clock jumps, and they are started again each morning."""

    def __init__(self, admin, rule):
        self._admin, self._now_s, self._fork_servers = admin, rule.start_s, {}

    async def start(self, town):
        with closing(town.records()) as records:
            if records.last_entry() is None:  # so that the service has today's duties to make up for
                yesterday = datetime.fromtimestamp(self._now_s, ZONE).date() - timedelta(days=1)
                records.note(events_of(town.settings, yesterday)[-1], "done")
        self._fork_servers[town] = ForkServer(SERVICE_MODULES, os.environ | {"PYTHONPATH": str(ROOT)})
        await asyncio.to_thread(self._catch_up, town)

    async def stop(self, town):
        if town in self._fork_servers:
            self._fork_servers.pop(town).close()

    async def run_until(self, until_s):
        for time_s in range(self._now_s + 3_600, until_s + 1, 3_600):
            if datetime.fromtimestamp(time_s, ZONE).hour == 9:
                await self._move_clock(time_s)
                await asyncio.gather(
                    *(asyncio.to_thread(self._catch_up, town) for town in self._fork_servers)
                )
        await self._move_clock(until_s)

    async def _move_clock(self, to_s):
        request = MoveClock(to_s=to_s)
        while (await self._admin.submit("governance:move_clock", request, MarketClock)).result.start_s < to_s:
            pass  # the clock stops at each timer on the way
        self._now_s = to_s

    def _catch_up(self, town):
        service = Program(town.path.with_suffix(".log"), "market", "serve", town.path)
        service.fork(self._fork_servers[town])
        try:
            with closing(town.records()) as records:
                service.until(lambda: records.last_entry().at_s >= self._now_s, "the duties until now")
                service.until(lambda: Duty.INVOICES not in {each.duty for each in records.entries(WAITS)})
        finally:
            service.kill()


def found_community(north, east, first):
    proposed = wattloom(
        "market", "propose-charter", north.path, "valley", "--with", "east", "--first-day", first, "--write"
    )
    [charter_id] = re.findall(r"^([0-9a-f]{12}) ", proposed, re.MULTILINE)
    assert f"It begins on {first}" in wattloom("market", "sign-charter", east.path, charter_id, "--write")


async def live(services, network, towns, days, *, down):
    """Run the days until their invoices; return the final readings by day, and those that were matched.

    East's service is down from the end of the day `down` for 86 hours, and so misses that day's match. The
    readings of north for the day after it are corrected once they are matched.
    """
    north, east = towns
    meters = {day: {name: joint_homes.meters_of(name, day) for name in NAMES} for day in days}
    offered = {day: dict(own) for day, own in meters.items()} | {down: {"north": meters[down]["north"]}}
    corrected = down + timedelta(days=1)

    async def deliver(day):
        for town in towns:
            joint_homes.deliver(town, day, meters[day][town.settings.organisation])

    async def correct():
        sunny, *others = meters[corrected]["north"]
        meters[corrected]["north"] = [[max(wh, 0) for wh in sunny], *others]
        joint_homes.deliver(north, corrected, meters[corrected]["north"])

    async def deliver_nothing(day):
        for town in towns:
            rows = meters[LAST][town.settings.organisation]
            joint_homes.deliver(town, day, [[0] * len(row) for row in rows])

    # Days without readings would be estimated and shared, and so add to the debt while the invoices wait.
    waited = [LAST + timedelta(days=more) for more in range(1, (INVOICED - LAST).days)]
    steps = [(at_s(day, 24), partial(deliver, day)) for day in days]
    steps += [(at_s(day, 24), partial(deliver_nothing, day)) for day in waited]
    steps += [
        (at_s(down, 24), partial(services.stop, east)),
        (at_s(down, 24 + 86), partial(services.start, east)),
        (at_s(down, 24 * 7), correct),
        (at_s(LAST, 24), partial(asyncio.to_thread, wattloom, "network", "stop", network, "south-1")),
    ]
    for town in towns:
        await services.start(town)
    for due_s, step in sorted(steps, key=lambda each: each[0]):
        await services.run_until(due_s)
        await step()
    await services.run_until(at_s(INVOICED, 9))
    return meters, offered


async def plans_of(client, day):
    """Return each utility's session and its prices; they are an input of the calculation."""
    asked = {name: PeriodRef(organisation=name, slot_start_s=start_s(day)) for name in NAMES}
    periods = {
        name: await client.evaluate("metering:read_period", ref, Period) for name, ref in asked.items()
    }
    return {
        name: (each.session_id, each.plan_nano_per_wh)
        for name, each in periods.items()
        if each.plan_nano_per_wh
    }


@pytest.mark.parametrize(("kind", "opens_days_before"), [(InThisProcess, 1), (InOwnProcesses, 2)])
async def test_invoices_and_the_statement_of_a_joint_community_equal_the_calculation(
    engine_program, tmp_path, kind, opens_days_before
):
    down = FIRST + timedelta(days=1)
    days = [FIRST + timedelta(days=more) for more in range((LAST - FIRST).days + 1)]
    opens = datetime.fromtimestamp(at_s(FIRST - timedelta(days=opens_days_before), 9), ZONE)
    network = make_network(tmp_path / "network", start=opens, speed=1, members=[*NAMES, "south", "west"])
    north, east = towns = [make_town(network.path, name) for name in NAMES]
    books, plans = joint_homes.Books(), {}
    async with AsyncExitStack() as stack:
        stack.enter_context(running_network(network.path, lambda _: None))
        admin = await stack.enter_async_context(endpoint_of(north).client(administrator(network, "north")))
        await asyncio.to_thread(found_community, north, east, FIRST)
        services = kind(admin, network.market_clock())
        for town in towns:
            stack.push_async_callback(services.stop, town)
        meters, offered = await live(services, network.path, towns, days, down=down)
        for day in days:
            plans[day] = await plans_of(admin, day)
            books.add_day(meters[day], offered[day], plans[day])
        statements = [
            json.loads(await asyncio.to_thread(wattloom, "market", "utilities", town.path, "--json"))
            for town in towns
        ]

    for name, town in zip(NAMES, towns, strict=True):
        issued = {each.party_id.partition(".")[2]: each for each in read_issued(town.invoices)}
        totals = {home: each.invoice.total_cents for home, each in issued.items()}
        assert totals == {home: books.invoice_cents(name, home) for home in joint_homes.homes_of(name)}
        for home, each in issued.items():
            taken_wh = sum(day.from_other_utilities_wh or 0 for day in each.days)
            given_wh = sum(day.to_other_utilities_wh or 0 for day in each.days)
            expected = books.taken_wh[name, home], books.given_wh[name, home]
            assert (taken_wh, given_wh) == pytest.approx(expected, abs=2 * len(days))
    if kind is InThisProcess:  # the other form jumps over the sessions
        assert plans[down + timedelta(days=1)]["north"] == plans[down + timedelta(days=1)]["east"]
    owed_nano = by_hand.net_debt(books.debts, "east", "north")
    assert owed_nano > 10**9
    assert [each["statements"][0]["closing_nano"] for each in statements] == [owed_nano, -owed_nano]
    with closing(east.records()) as records:
        notes = " ".join(each.note for each in records.entries("incomplete"))
    assert f"{down}: not shared with other utilities" in notes
