"""Plan for hosted homes with real devices in the background, while the ticks go on steering them.

After each tick's readings, the planner looks for homes whose slot, settings, wishes, limits or promises have
changed. Such a home first gets interim targets from its last plan, which needs no solver. Its new plan is
then solved by the executor, and is discarded if one of those things has changed again meanwhile.
"""

import asyncio
import threading
import time
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final
from weakref import WeakKeyDictionary

import numpy as np
from msgspec.structs import replace

from market.agents import main_loop
from market.agents.agent import Agent
from market.agents.appliance_starts import read_runs
from market.agents.grid.envelopes import Envelopes
from market.agents.grid.promise_updates import known_promises, read_promises, weigh_promises
from market.agents.grid.promises import AgentPromise
from market.agents.ledger import Exchange, envelopes_over
from market.agents.plan.plan_task import PlanTask, interim_targets
from market.agents.plan.slot_plans import PlanJob, batches_of, complete_plans, prepare_jobs
from market.agents.store import AgentFault, Plan
from market.executor import Arguments, Executor, Result, TaskKind
from wattloom.errors import WattloomError
from wattloom.health import Part
from wattloom.messages import Message
from wattloom.supervision import Supervisor, Task

HOMES_PER_JOB: Final = 128
"""The most homes that are prepared in one step, for which a tick may have to wait."""

PLANS_WITHIN_S: Final = 300
"""A plan that takes longer is late, s: the check warns, and the slot's orders are placed without it."""

PLANNING: Final = Task(
    Part.MARKET,
    "planning",
    "Homes whose devices the market steers: they follow their last plan for up to an hour.",
    "Remove the cause that the check names. If plans are only late, give the service more cores or workers.",
    does="hosted agents get their plans in time",
)


class BesideTicks(Executor):
    """Passes tasks on to another executor, and lets ticks and other work use the agents in turns."""

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._using_agents = threading.Lock()
        self._next_step = asyncio.Lock()

    @property
    def width(self) -> int:
        """The width of the other executor."""
        return self._executor.width

    async def run(
        self, kind: TaskKind, task: Callable[[*Arguments], Result], /, *arguments: *Arguments
    ) -> Result:
        """Run a task on the other executor."""
        return await self._executor.run(kind, task, *arguments)

    async def between_ticks(self, work: Callable[[*Arguments], Result], /, *arguments: *Arguments) -> Result:
        """Run a step in a thread. Steps queue up here, so that a tick waits for only one of them."""
        async with self._next_step:
            return await self.in_tick(work, *arguments)

    async def in_tick(self, work: Callable[[*Arguments], Result], /, *arguments: *Arguments) -> Result:
        """Run a part of a tick in a thread, ahead of the steps that wait."""

        def locked() -> Result:
            with self._using_agents:
                return work(*arguments)

        return await asyncio.to_thread(locked)


@dataclass(slots=True, eq=False)
class _Request:
    """What a home's next plan is made for.

    Attributes
    ----------
    circumstances : see `Agent.circumstances`; empty if the request must be made again
    limits : a hash of the home's share of the grid's limits; 0 without any
    since_s : the monotonic time since which the home waits for a plan; None once it has one
    followed : the last plan that was made with telemetry; one that is made during a gap has no devices
    """

    circumstances: tuple[object, ...]
    limits: int
    promises: list[AgentPromise]
    since_s: float | None
    followed: Plan | None


_Requests = dict[Agent, _Request]


class Planner:
    """Keeps the plans of agents up to date.

    Attributes
    ----------
    waiting, longest_wait_s : the homes that waited for a plan at the last tick, and the longest wait
    """

    def __init__(self, executor: BesideTicks, tasks: Supervisor) -> None:
        self.waiting = 0
        self.longest_wait_s = 0.0
        self._executor = executor
        self._tasks = tasks
        self._requests = WeakKeyDictionary[Agent, _Request]()
        self._refreshing = asyncio.Lock()
        self._background: set[asyncio.Task[None]] = set()
        self._read_s = 0
        self._start_s = 0
        self._has_failed = False
        self._has_saved_since = True

    async def after_reading(self, agents: Sequence[Agent], at_s: int, *, within_s: float) -> None:
        """Begin a `refresh` for agents that have just read their devices, and give it some time to finish."""
        self._read_s = at_s
        if not agents:
            return
        if not self._refreshing.locked():
            self._begin(self.refresh(agents))
            await self.wait(within_s)
        self._report(agents)

    async def refresh(self, agents: Sequence[Agent]) -> None:
        """Give interim targets to the agents that need a new plan, and begin to solve these plans."""
        if not agents:
            return
        async with self._refreshing:
            start_s = agents[0].ledger.calendar.start_of(self._read_s)
            if start_s != self._start_s:
                self.stop()  # the results would be discarded
                self._start_s = start_s
            envelopes, promises = await _read_grid(agents, start_s)
            requests = await self._executor.between_ticks(self._find_due, agents, envelopes, promises)
            if not requests:
                return
            due = sorted(requests, key=lambda agent: _urgency(agent, requests[agent]))
            exchange, faults = await main_loop.read_exchange(due, start_s)
            for first in range(0, len(due), HOMES_PER_JOB):
                some = {agent: requests[agent] for agent in due[first : first + HOMES_PER_JOB]}
                own = exchange.of(list(range(first, first + len(some))))
                for job in await self._executor.between_ticks(self._prepare, some, start_s, own, faults):
                    self._begin(self._plan(job, some))

    async def wait(self, timeout_s: float) -> None:
        """Wait until all plans are ready, or until the timeout."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while self._background:
                    await asyncio.wait(self._background)

    def stop(self) -> None:
        """Cancel the work in the background."""
        for task in self._background:
            if task is not asyncio.current_task():
                task.cancel()

    def _begin(self, work: Coroutine[object, None, None]) -> None:
        task = asyncio.create_task(work)
        self._background.add(task)
        task.add_done_callback(self._on_end)

    def _on_end(self, task: asyncio.Task[None]) -> None:
        self._background.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self._has_failed = True
            self._has_saved_since = False
            self._tasks.fails(PLANNING, error)

    def _report(self, agents: Sequence[Agent]) -> None:
        now_s = time.monotonic()
        requests = filter(None, map(self._requests.get, agents))
        waits_s = [now_s - since_s for request in requests if (since_s := request.since_s) is not None]
        self.waiting = len(waits_s)
        self.longest_wait_s = max(waits_s, default=0.0)
        if self._has_failed or (waits_s and not self._has_saved_since):
            self._has_failed = False  # a failure stays in the check for a tick, and until plans are stored
        elif late := sum(wait_s > PLANS_WITHIN_S for wait_s in waits_s):
            self._tasks.report(
                PLANNING.warning(
                    Message(
                        "%(count)s homes have waited over %(seconds)s s for a plan",
                        count=late,
                        seconds=PLANS_WITHIN_S,
                    )
                )
            )
        else:
            self._tasks.works(PLANNING)

    def _find_due(
        self, agents: Sequence[Agent], envelopes: Envelopes, promises: Sequence[list[AgentPromise]]
    ) -> _Requests:
        """Make a new request for each agent whose last one is out of date, and return these requests."""
        due = {}
        for agent, limits, own in zip(agents, _limit_hashes(envelopes), promises, strict=True):
            last = self._requests.get(agent)
            if (
                last is None
                or last.limits != limits
                or _terms(last.promises) != _terms(own)
                or not self._holds(agent, last)
            ):
                since_s = time.monotonic() if last is None or last.since_s is None else last.since_s
                followed = agent.plan if last is None else last.followed
                due[agent] = _Request((), limits, own, since_s, followed)
        self._requests.update(due)
        return due

    def _holds(self, agent: Agent, request: _Request) -> bool:
        return self._requests.get(agent) is request and request.circumstances == agent.circumstances(
            self._start_s
        )

    def _prepare(
        self, requests: _Requests, start_s: int, exchange: Exchange, faults: Sequence[AgentFault]
    ) -> list[PlanJob]:
        """Store the finished slots, forecast, and set interim targets; return the jobs for the new plans."""
        agents = list(requests)
        promises = [request.promises for request in requests.values()]
        main_loop.close_slots(agents, start_s)
        try:
            slot = main_loop.planning_inputs(agents, start_s, exchange, faults, promises)
        except WattloomError as error:  # such as a tariff that has ended
            main_loop.save_failure(agents, start_s, promises, error)
            jobs = []
        else:
            jobs = [job for inputs in batches_of(slot) for job in prepare_jobs(inputs)]
        for job in jobs:
            _set_interim_targets(job, requests)
        for agent, request in requests.items():
            request.circumstances = agent.circumstances(start_s)  # with the appliances' new starts
            if not jobs:
                request.since_s = None
        return jobs

    async def _plan(self, job: PlanJob, requests: _Requests) -> None:
        """Weigh the promises that are due, and then solve and save the plans."""
        slot = job.slot
        jobs = [job]
        try:
            if not slot.faults:
                unchanged = partial(self._unchanged, requests)
                promises = await weigh_promises(
                    slot.agents, slot.promises, slot.starts.start, self._executor, unchanged=unchanged
                )
                if promises != slot.promises:
                    jobs = await self._executor.between_ticks(self._prepare_again, job, requests, promises)
            for weighed in jobs:
                plans = await weighed.solve_on(self._executor)
                await self._executor.between_ticks(self._save, weighed, requests, plans)
        finally:
            for agent in slot.agents:
                if requests[agent].since_s is not None:  # its plan has failed, or was discarded
                    requests[agent].circumstances = ()

    def _prepare_again(
        self, job: PlanJob, requests: _Requests, promises: Sequence[list[AgentPromise]]
    ) -> list[PlanJob]:
        slot = job.slot
        rows = []
        for row, agent in enumerate(slot.agents):
            if self._holds(agent, requests[agent]):
                requests[agent].promises = promises[row]
                rows.append(row)
        if not rows:
            return []
        current = {slot.agents[row]: requests[slot.agents[row]] for row in rows}
        exchange = slot.exchange._replace(envelopes=slot.envelopes).of(rows)
        return self._prepare(current, slot.starts.start, exchange, slot.faults)

    def _unchanged(self, requests: _Requests, agents: Sequence[Agent]) -> set[Agent]:
        """Return the agents whose requests still hold, also against changes since the last tick."""
        main_loop.reload_households(agents)
        read_runs(agents, self._read_s)
        return {
            agent for agent in agents if agent.devices is not None and self._holds(agent, requests[agent])
        }

    def _save(self, job: PlanJob, requests: _Requests, plans: Sequence[Plan]) -> None:
        unchanged = self._unchanged(requests, job.slot.agents)
        completed = complete_plans(job.slot, plans)
        main_loop.save_plans({agent: plan for agent, plan in completed.items() if agent in unchanged})
        self._has_saved_since |= bool(unchanged)
        for agent in unchanged:
            requests[agent].since_s = None
            if agent.telemetry is not None:
                requests[agent].followed = agent.plan


async def _read_grid(agents: Sequence[Agent], start_s: int) -> tuple[Envelopes, list[list[AgentPromise]]]:
    """Return the homes' envelopes and promises. While the ledger is away, the known ones apply."""
    ledger = agents[0].ledger
    homes = [agent.household for agent in agents]
    starts = main_loop.slots_ahead(agents, start_s)
    with suppress(WattloomError, TimeoutError):
        async with asyncio.timeout(main_loop.LEDGER_WITHIN_S):
            envelopes = await envelopes_over(ledger, homes, starts, ask=True)
            return envelopes, await read_promises(agents, start_s)
    envelopes = await envelopes_over(ledger, homes, starts, ask=False)
    return envelopes, [known_promises(agent, start_s) for agent in agents]


def _limit_hashes(envelopes: Envelopes) -> list[int]:
    """Return a hash of each home's limits. The peak rule forces nothing, and can wait for the next slot."""
    hashes = [0] * len(envelopes.groups)
    for row in np.flatnonzero(envelopes.groups.any(axis=1)).tolist():
        hashes[row] = hash(tuple(bound.tobytes() for bound in envelopes.of(row)))
    return hashes


def _terms(promises: Sequence[AgentPromise]) -> list[object]:
    """Return what binds a home in its promises. The rest of an event changes with other homes' promises."""
    return [(promise.event.ref, promise.event.calls, promise.power_w) for promise in promises]


def _urgency(agent: Agent, request: _Request) -> tuple[bool, int]:
    """Sort homes with limits, promises or orders first, and then those with the oldest plans."""
    is_urgent = request.limits or request.promises or agent.household.agent_orders
    return not is_urgent, 0 if agent.plan is None else agent.plan.from_s


def _set_interim_targets(job: PlanJob, requests: _Requests) -> None:
    """Put this slot's targets and promises into the agents' last plans. The store keeps those unchanged."""
    followed = [requests[agent].followed for agent in job.slot.agents]
    if isinstance(job.work, PlanTask):
        all_targets = interim_targets(job.work, followed)
    else:
        all_targets = [plan.course for plan in job.work]
    for agent, last, targets in zip(job.slot.agents, followed, all_targets, strict=True):
        if agent.plan is not None:
            is_cooling = (
                last or agent.plan
            ).is_cooling  # the mode for which the thermostat's target is meant
            promises = requests[agent].promises
            agent.plan = replace(agent.plan, course=targets, pledges=promises, is_cooling=is_cooling)
