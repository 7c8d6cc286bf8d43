"""Load-tests a rehearsal's town: a session, a slot's start, each activity alone, a gate and the bills."""

import asyncio
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextlib import AsyncExitStack, suppress
from itertools import cycle
from types import NoneType
from typing import Any, Final

from msgspec.structs import replace

from chaincode.accounts.records import CreditLimit
from chaincode.metering.records import HomeBill, PageOfPeriod
from loadtest.generator.process import Generator, Load, Master, RunFailed, running_locust
from loadtest.generator.tally import Counts, Tally
from loadtest.generator.traffic import AT_PORTAL, TICK_S, Activity, Rates, Traffic, schedule
from loadtest.report.records import Check, ProcessUsage, Setup, TownRun, TownStep
from loadtest.runs.gate import trade_at_gate
from loadtest.runs.scenario import TOWN, locustfile_of
from loadtest.testbed.agents import HomeAgent
from loadtest.testbed.rehearsal import Rehearsal
from loadtest.testbed.stage import LOOK_S, Stage, running_stage
from loadtest.testbed.usage import UsageMeter
from market.homes.community_solver import compile_solvers
from market.storage.agenda import Duty
from market.transactive.participant import Standing
from market.transactive.waiting import await_session
from market.units import NANO
from network.client import AsyncClient, Refused, list_all_async, whole
from wattloom.supervision import running

PART_S: Final = 2.0
"""A step of unknown duration is run in parts of this many seconds."""

ALONE_PER_S: Final = 5.0
"""The rate for measuring one activity alone. It is that of about 1,000 homes, as rare requests cost more."""

REPORTS_ALONE: Final = 6
"""The most reports that each agent sends in a step, since the portal accepts twelve per minute."""

VISITS_S: Final = 4
"""The shortest step of visits alone, in which each kind of visit occurs, s."""


def run_town(
    setup: Setup,
    rehearsal: Rehearsal,
    *,
    views_a_day: float,
    seconds: float,
    tell: Callable[[str], None],
    master: Master | None = None,
) -> TownRun:
    """Start a rehearsal's ledger, service and portal, and measure them under the load of its homes.

    Raises
    ------
    RunFailed, ClientError : a process does not start, or ends
    """
    with running_stage(rehearsal, tell, has_session=True) as stage:
        compile_solvers()
        homes = len(stage.plan.homes)
        at_home_percent = 100 * len(stage.plan.agents) / homes
        traffic = Traffic(homes=homes, at_home_percent=at_home_percent, views_a_day=views_a_day)
        tell(f"{'the workers connect, and ' if master else ''}{setup.users} users get ready")
        log = stage.path / "locust.log"
        file = locustfile_of(TOWN)
        with running_locust(
            file, stage.locust_options, users=setup.users, log=log, master=master
        ) as generator:
            return asyncio.run(_Day(stage, generator, setup, tell).measure(traffic, seconds))


class _Day:
    """Runs each step of the test: Locust's requests and the agents' ledger calls at the same time."""

    def __init__(self, stage: Stage, generator: Generator, setup: Setup, tell: Callable[[str], None]) -> None:
        self._stage = stage
        self._made = stage.made
        self._generator = generator
        self._setup = setup
        self._tell = tell
        self._tally = Tally()

    async def measure(self, traffic: Traffic, seconds: float) -> TownRun:
        turn = asyncio.Lock()
        stage, tally, town = self._stage, self._tally, self._made.town
        agents = [HomeAgent(stage, each, tally, turn) for each in self._made.houses[: traffic.agents]]
        self._agents = cycle(agents)
        self._utility = AsyncClient(
            stage.plan.gateways,
            ca_certificate=stage.roots,
            identity=town.member("utility"),
            chain_id=stage.plan.chain_id,
        )
        async with AsyncExitStack() as stack:
            for agent in agents:
                await stack.enter_async_context(agent.client)
            await stack.enter_async_context(self._utility)
            await self._open_session()
            warm_up = {Activity.REPORT: 1, Activity.NEWS: 1, Activity.VIEW: ALONE_PER_S}
            await self._play("warm-up", warm_up, VISITS_S)
            tally.clear()
            plans = asyncio.gather(*(each.take_part() for each in agents))
            session = await self._play("session", traffic.steady(), None, until=plans)
            planned = [each for each in await plans if each and each.standing is Standing.PLANNED]
            await asyncio.to_thread(stage.wait_for, Duty.SESSION)  # or storing the plans would count next
            await stack.enter_async_context(running(*(each.await_next_session() for each in agents)))
            await self._play("agents wait for the next session", {}, 1 + traffic.agents / 100, keeps=True)
            tally.received.clear()
            idle = await self._play("idle", {}, seconds)
            busiest = await self._play("new slot", traffic.busiest(), TICK_S)
            alone = {
                activity: await self._play_alone(activity, traffic, seconds)
                for activity in (*traffic.busiest(), Activity.BLOCK)
            }
            trading = asyncio.ensure_future(trade_at_gate(stage, self._utility, tally))
            gate = await self._play("gate", traffic.steady(), None, until=trading)
            billing = asyncio.ensure_future(asyncio.to_thread(stage.bill_yesterday))
            bills = await self._play("bills", traffic.steady(), None, until=billing)
            outcomes = [await trading, await self._check_bills(await billing)]
        return TownRun(
            setup=self._setup,
            traffic=traffic,
            planned=len(planned),
            rounds=1 + max((each.iterations for each in planned), default=0),
            session=session,
            busiest=busiest,
            idle=idle,
            alone=alone,
            gate=gate,
            bills=bills,
            outcomes=outcomes,
            kind=town.settings.trading.kind,
            machines=stage.read_machines() if self._setup.hosts else [],
        )

    async def _open_session(self) -> None:
        """Start the service, and wait until it has opened the session."""
        self._tell("the service registers the homes, plans a slot, and opens the session")
        await asyncio.to_thread(self._stage.ask_market, "start_service", NoneType)
        utility = self._made.town.party("utility")
        opened = asyncio.ensure_future(await_session(self._utility, utility, self._made.tomorrow.start))
        try:
            while not (await asyncio.wait([opened], timeout=LOOK_S))[0]:
                note = await asyncio.to_thread(self._stage.read_note, Duty.SESSION)
                if note is not None:
                    raise RunFailed(f"the service has opened no session: {note}")
        finally:
            opened.cancel()
            await asyncio.gather(opened, return_exceptions=True)  # else asyncio logs a cancelled call
        opened.result()

    async def _check_bills(self, note: str) -> Check:
        """Check that the ledger has a bill of yesterday for each home; `note` is from the journal."""
        settings = self._made.town.settings
        start_s = settings.slots_of(self._made.yesterday).start
        asked = PageOfPeriod(organisation=settings.organisation, slot_start_s=start_s, limit=1_000)
        billed = set()
        with suppress(Refused):  # the day was not opened
            listed = list_all_async(self._utility, "metering:list_bills", asked, whole(HomeBill))
            billed = {bill.party_id async for bill in listed}
        homes = {self._made.town.party(each.name) for each in self._stage.plan.homes}
        detail = f"the ledger has the bills of {len(billed)} of {len(homes)} homes"
        is_complete = billed == homes
        return Check(
            name="the bills", holds=is_complete, detail=detail if is_complete else f"{detail}: {note}"
        )

    async def _play_alone(self, activity: Activity, traffic: Traffic, seconds: float) -> TownStep:
        per_s = ALONE_PER_S
        if activity is Activity.REPORT:
            per_s = min(per_s, REPORTS_ALONE * traffic.agents / seconds)
        elif activity is Activity.VIEW:
            seconds = max(seconds, VISITS_S * max(1, self._setup.workers))  # each worker has its own turns
        return await self._play(f"{activity} alone", {activity: per_s}, seconds)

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
        meter = UsageMeter(self._stage, self._generator.pid, has_agents=True)
        done = Counter[Activity]()
        loop = asyncio.get_running_loop()
        calls = list[Future[None]]()
        workers: dict[str, ProcessUsage] = {}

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
                for worker in self._generator.workers:
                    before_s = workers[worker.node].cpu_s if part else 0.0
                    workers[worker.node] = replace(worker, cpu_s=before_s + worker.cpu_s)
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
            usage=usage.with_workers(list(workers.values())),
            verification_us=await asyncio.to_thread(self._stage.ask_market, "read_speed", float),
            done=dict(done),
        )

    async def _ask_ledger(self, due_s: float, activity: Activity) -> None:
        await _sleep_until(due_s)
        if activity is Activity.SLOT:
            await next(self._agents).begin_slot(due_s)
        elif activity is Activity.NEWS:
            await next(self._agents).ask_time()
        elif activity is Activity.BLOCK:  # with a small transaction that changes nothing
            home = self._made.town.party(self._stage.plan.agents[0])
            limit = CreditLimit(party_id=home, limit_nano=self._made.town.settings.credit * NANO)
            await self._utility.submit("accounts:set_credit_limit", limit)


def _sleep_until(time_s: float) -> Awaitable[None]:
    return asyncio.sleep(time_s - time.perf_counter())
