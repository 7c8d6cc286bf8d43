"""Load-tests a whole town on new servers: a day-ahead session, a slot's start, and each activity alone."""

import asyncio
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextlib import AsyncExitStack
from itertools import cycle
from pathlib import Path
from typing import Any, Final

from chaincode.accounts.records import CreditLimit
from chaincode.transactive.masked_records import MAX_MASKED_HOMES, MIN_AGENTS
from loadtest.generator.arrivals import LoadError
from loadtest.generator.process import Generator, Load, RunFailed, running_locust
from loadtest.generator.tally import Counts, Tally
from loadtest.generator.traffic import TICK_S, Activity, Rates, Traffic, schedule
from loadtest.report.records import Kind, Setup, TownRun, TownStep
from loadtest.testbed.agents import HomeAgent
from loadtest.testbed.servers import HOMES_OF, Servers
from loadtest.testbed.speed import verification_us
from loadtest.testbed.town import NoonTown, make_town, start_portal
from loadtest.testbed.usage import UsageMeter
from market.homes.community_solver import compile_solvers
from market.storage.agenda import Duty
from market.transactive.participant import Standing
from market.transactive.waiting import await_session
from market.units import NANO
from wattloom.supervision import running

RESIDENTS: Final = Path(__file__).parents[1] / "users" / "town.py"

PART_S: Final = 2.0
"""A step of unknown duration is run in parts of this many seconds."""

ALONE_PER_S: Final = 5.0
"""The rate for measuring one activity alone. It is that of about 1,000 homes, as rare requests cost more."""

REPORTS_ALONE: Final = 6
"""The most reports that each agent sends in a step, since the portal accepts twelve per minute."""

AT_PORTAL: Final = (Activity.REPORT, Activity.NEWS, Activity.VIEW)
LOOK_S: Final = 0.5


def check_traffic(traffic: Traffic) -> None:
    """Raise `LoadError` if the town has too many homes or too few agents for a masked session."""
    if traffic.homes > MAX_MASKED_HOMES:
        raise LoadError(f"--homes {traffic.homes}: a session takes at most {MAX_MASKED_HOMES:,} homes")
    if traffic.agents < MIN_AGENTS:
        raise LoadError(
            f"--homes {traffic.homes}: a masked session needs {MIN_AGENTS} agents at home, and this town has "
            f"{traffic.agents}; raise --homes or --at-home-percent"
        )


def run_town(setup: Setup, traffic: Traffic, *, seconds: float, tell: Callable[[str], None]) -> TownRun:
    """Start ledger, service and portal, and measure them under a town's load.

    Raises
    ------
    RunFailed, NodeFailed, ClientError : a process does not start, or ends
    """
    with Servers() as servers:
        tell("the ledger starts")
        servers.start_ledger(setup.validators)
        tell(f"{traffic.homes:,} homes get keys and a week of readings")
        made = make_town(servers, traffic)
        compile_solvers()
        tell("the portal starts")
        start_portal(servers, made)
        log = servers.path / "locust.log"
        with running_locust(RESIDENTS, servers.locust_options, users=setup.users, log=log) as generator:
            return asyncio.run(_Day(servers, made, generator, setup, tell).measure(traffic, seconds))


class _Day:
    """Runs each step of the test: Locust's requests and the agents' ledger calls at the same time."""

    def __init__(
        self,
        servers: Servers,
        made: NoonTown,
        generator: Generator,
        setup: Setup,
        tell: Callable[[str], None],
    ) -> None:
        self._servers = servers
        self._made = made
        self._generator = generator
        self._setup = setup
        self._tell = tell
        self._tally = Tally()

    async def measure(self, traffic: Traffic, seconds: float) -> TownRun:
        turn = asyncio.Lock()
        tally = self._tally
        agents = [HomeAgent(self._servers, self._made, each, tally, turn) for each in self._made.at_home]
        self._agents = cycle(agents)
        self._utility = self._servers.async_client(self._made.town.member("utility"))
        async with AsyncExitStack() as stack:
            for agent in agents:
                await stack.enter_async_context(agent.client)
            await stack.enter_async_context(self._utility)
            await self._open_session()
            await self._play("warm-up", {Activity.REPORT: 1, Activity.NEWS: 1, Activity.VIEW: 5}, 2)
            tally.clear()
            plans = asyncio.gather(*(each.take_part() for each in agents))
            session = await self._play("session", traffic.steady(), None, until=plans)
            planned = [each for each in await plans if each and each.standing is Standing.PLANNED]
            await self._end_session()
            await stack.enter_async_context(running(*(each.await_next_session() for each in agents)))
            await self._play("agents wait for the next session", {}, 1 + traffic.agents / 100, keeps=True)
            tally.received.clear()
            idle = await self._play("idle", {}, seconds)
            busiest = await self._play("new slot", traffic.busiest(), TICK_S)
            alone = {}
            for activity in (*traffic.busiest(), Activity.BLOCK):
                most_per_s = (
                    REPORTS_ALONE * len(agents) / seconds if activity is Activity.REPORT else ALONE_PER_S
                )
                rates = {activity: min(ALONE_PER_S, most_per_s)}
                alone[activity] = await self._play(f"{activity} alone", rates, seconds)
        return TownRun(
            setup=self._setup,
            traffic=traffic,
            planned=len(planned),
            rounds=1 + max((each.iterations for each in planned), default=0),
            session=session,
            busiest=busiest,
            idle=idle,
            alone=alone,
        )

    async def _open_session(self) -> None:
        """Start the service, and wait until it has opened the session."""
        self._tell("the service registers the homes, plans a slot, and opens the session")
        servers, town = self._servers, self._made.town
        servers.start(HOMES_OF, Kind.SERVICE, "market", "serve", str(town.path))
        start_s = self._made.tomorrow.start
        opened = asyncio.ensure_future(await_session(self._utility, town.party("utility"), start_s))
        with town.records() as records:
            try:
                while not (await asyncio.wait([opened], timeout=LOOK_S))[0]:
                    servers.require_running(HOMES_OF, Kind.SERVICE)
                    if entry := records.last_of(Duty.SESSION):
                        raise RunFailed(f"the service has opened no session: {entry.note}")
            finally:
                opened.cancel()
        opened.result()

    async def _end_session(self) -> None:
        """Wait until the service has stored its plans, so this work is not counted in the next step."""
        with self._made.town.records() as records:
            while records.last_of(Duty.SESSION) is None:
                self._servers.require_running(HOMES_OF, Kind.SERVICE)
                await asyncio.sleep(LOOK_S)

    async def _play(
        self,
        name: str,
        rates: Rates,
        seconds: float | None,
        *,
        until: asyncio.Future[Any] | None = None,
        keeps: bool = False,
    ) -> TownStep:
        self._tell(name)
        meter = UsageMeter(self._servers, self._generator.pid, has_agents=True)
        done = Counter[Activity]()
        loop = asyncio.get_running_loop()
        calls = list[Future[None]]()

        def steer() -> Counts:
            """Run the step's parts in order; a thread keeps busy agents from delaying them."""
            began_s = time.perf_counter()
            part_s = seconds or PART_S
            part = 0
            while True:
                due = schedule(rates, part * part_s, (part + 1) * part_s)
                done.update(activity for _, activity in due)
                asking = (self._ask_ledger(began_s + at_s, activity) for at_s, activity in due)
                calls.extend(asyncio.run_coroutine_threadsafe(each, loop) for each in asking)
                ours = [(at_s, activity) for at_s, activity in due if activity in AT_PORTAL]
                load = Load(
                    users=self._setup.users,
                    seconds=part_s,
                    due_s=[at_s for at_s, _ in ours],
                    script=[activity for _, activity in ours],
                    goes_on=part > 0,
                )
                counts = self._generator.play(load)
                part = part + 1
                time.sleep(max(0.0, began_s + part * part_s - time.perf_counter()))
                if until is None or until.done():
                    return counts

        try:
            counts = await asyncio.to_thread(steer)
        finally:
            if until is not None:
                until.cancel()  # after Ctrl-C or a fault, this ends agents and thread
        await asyncio.gather(*map(asyncio.wrap_future, calls))
        counts = counts.with_requests_of(self._tally.counts())
        if not keeps:
            self._tally.clear()
        usage = await asyncio.to_thread(meter.read)
        return TownStep(
            name=name,
            due_per_s=round(sum(rates.values()), 2),
            counts=counts,
            usage=usage,
            verification_us=verification_us(),
            done=dict(done),
        )

    async def _ask_ledger(self, due_s: float, activity: Activity) -> None:
        await _sleep_until(due_s)
        if activity is Activity.SLOT:
            await next(self._agents).begin_slot(due_s)
        elif activity is Activity.NEWS:
            await next(self._agents).ask_time()
        elif activity is Activity.BLOCK:  # with a small transaction that changes nothing
            home = self._made.town.party(self._made.names[0])
            limit = CreditLimit(party_id=home, limit_nano=self._made.town.settings.credit * NANO)
            await self._utility.submit("accounts:set_credit_limit", limit)


def _sleep_until(time_s: float) -> Awaitable[None]:
    return asyncio.sleep(time_s - time.perf_counter())
