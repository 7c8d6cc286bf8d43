"""Before each plan, agents read the events that invite their homes, and update their promises.

An event is weighed (its best power is chosen) before its day's session, then every few hours in its last
24 hours, and just before its gate closes. While the ledger is away, agents keep the promises that their last
plan knows.
"""

import asyncio
from collections.abc import Callable, Collection, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from chaincode.services.messages import SetPromise
from chaincode.services.records import GridEvent
from market.agents.agent import Agent
from market.agents.forecast.outlook import BatchForecast, forecast_homes
from market.agents.grid.promised_power import PromiseCandidate, weigh
from market.agents.grid.promises import AgentPromise, PromiseVerdict
from market.agents.grid.services import Services
from market.agents.ledger import Exchange, exchange_over
from market.agents.plan.peak_prices import own_tariffs
from market.executor import INLINE, Executor
from market.homes.home import SlotTariff
from market.homes.isolation import each_apart
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.logs import log

AGAIN_S: Final = 3 * 3600
LAST_SLOTS: Final = 2

BEFORE_SESSION_S: Final = 13 * 3600
"""How long before its day an event is first weighed, s: at 11:00, an hour before the usual session."""

WEIGHED_TOGETHER: Final = 64
"""Batch size for weighing: it is small, because each home is solved for several powers."""

WITHIN_S: Final = 20
"""Timeout of a call to ledger or utility, s. Set points must not expire meanwhile."""


def known_promises(agent: Agent, at_s: int) -> list[AgentPromise]:
    """Return the promises in an agent's last plan whose events are not over."""
    return [] if agent.plan is None else [each for each in agent.plan.pledges if each.event.end_s > at_s]


class _WeighingTask(NamedTuple):
    """The arguments of `weigh`."""

    candidates: Sequence[PromiseCandidate]
    tariffs: Sequence[SlotTariff]
    forecast: BatchForecast
    exchange: Exchange
    starts: range
    may_resell: bool
    uses_batches: bool


async def update_promises(
    agents: Sequence[Agent], start_s: int, executor: Executor = INLINE
) -> list[list[AgentPromise]]:
    """Return each agent's promises at the start of a slot, after updating those that are due."""
    try:
        promises = await read_promises(agents, start_s)
    except (WattloomError, TimeoutError) as error:
        log.warning("homes keep the promises that they know", reason=str(error) or "no answer")
        return [known_promises(agent, start_s) for agent in agents]
    return await weigh_promises(agents, promises, start_s, executor)


async def read_promises(agents: Sequence[Agent], start_s: int) -> list[list[AgentPromise]]:
    """Return each agent's promises as the ledger has them. Raises `WattloomError` or `TimeoutError`."""
    services = agents[0].ledger.services
    if services is None:
        return [known_promises(agent, start_s) for agent in agents]
    async with asyncio.timeout(WITHIN_S):
        invited = await services.invitations([agent.household for agent in agents], start_s)
    return [
        [invitation.merged(known_promises(agent, start_s)) for invitation in invitations]
        for agent, invitations in zip(agents, invited, strict=True)
    ]


async def weigh_promises(
    agents: Sequence[Agent],
    known: Sequence[list[AgentPromise]],
    start_s: int,
    executor: Executor,
    *,
    unchanged: Callable[[Sequence[Agent]], Collection[Agent]] = set,
) -> list[list[AgentPromise]]:
    """Weigh the promises that are due, submit their new powers, and return all promises of each agent.

    Weighing can take minutes, so a power is submitted only for the agents that `unchanged` then returns.
    """
    found = [list(promises) for promises in known]
    services = agents[0].ledger.services
    if services is None:
        return found
    events = {(each.event.start_s, each.event.programme_id): each.event for parts in known for each in parts}
    for _, event in sorted(events.items()):
        places = {
            row: at
            for row, promises in enumerate(found)
            for at, each in enumerate(promises)
            if each.event.ref == event.ref
            if _is_due(each, start_s) or (each.power_w and not _is_there(agents[row], event))
        }
        if not places:
            continue
        candidates = [
            PromiseCandidate(found[row][at], found[row][:at] + found[row][at + 1 :])
            for row, at in places.items()
        ]
        due = [agents[row] for row in places]
        try:
            weighed = await _weigh(due, candidates, services, start_s, executor)
        except (WattloomError, TimeoutError) as error:
            log.warning("an event is not weighed", programme=event.programme_id, reason=str(error))
            continue
        current = await executor.between_ticks(unchanged, due)
        valid = {row: promise for row, promise in zip(places, weighed, strict=True) if agents[row] in current}
        submitted = await asyncio.gather(*(_submit(services, agents[row], valid[row]) for row in valid))
        for row, promise in zip(valid, submitted, strict=True):
            found[row][places[row]] = promise
    return found


def _is_due(promise: AgentPromise, start_s: int) -> bool:
    event = promise.event
    if promise.verdict is PromiseVerdict.SKIPPED:
        return False
    is_stale = promise.verdict is PromiseVerdict.NOT_WEIGHED or promise.weighed_w != promise.power_w
    if start_s >= event.gate_s:
        return is_stale and promise.power_w > 0
    if event.gate_s - start_s <= LAST_SLOTS * event.slot_s:
        return True
    if event.end_s <= start_s + DAY_S:
        return is_stale or start_s - promise.weighed_s >= AGAIN_S
    return is_stale and start_s >= event.period_start_s - BEFORE_SESSION_S


async def _weigh(
    agents: Sequence[Agent],
    candidates: Sequence[PromiseCandidate],
    services: Services,
    start_s: int,
    executor: Executor,
) -> list[AgentPromise]:
    """Choose each home's best power for one event. Homes without a baseline or devices promise nothing."""
    event, ledger = candidates[0].promise.event, agents[0].ledger
    promises = await _with_baselines(agents, [each.promise for each in candidates], services, event)
    found = [
        each.declined(PromiseVerdict.NO_DEVICES if each.baseline_wh else PromiseVerdict.NO_BASELINE)
        for each in promises
    ]
    steerable = [
        row
        for row, each in enumerate(agents)
        if promises[row].baseline_wh and _can_steer(each) and _is_there(each, event)
    ]
    for first in range(0, len(steerable), WEIGHED_TOGETHER):
        rows = steerable[first : first + WEIGHED_TOGETHER]
        able = [agents[row] for row in rows]
        days = -((start_s - event.end_s) // DAY_S)
        starts = range(start_s, start_s + days * DAY_S, event.slot_s)
        async with asyncio.timeout(WITHIN_S):
            exchange = await exchange_over(ledger, [each.household for each in able], starts)
        asked = [PromiseCandidate(promises[row], candidates[row].others) for row in rows]
        weighed: list[AgentPromise] = []
        for work in await executor.between_ticks(_weighing_tasks, able, asked, exchange, starts):
            if isinstance(work, AgentPromise):
                weighed.append(work)
            else:
                weighed += await executor.run("promises", _weigh_apart, work)
        for row, promise in zip(rows, weighed, strict=True):
            found[row] = promise
    return [replace(each, weighed_s=start_s) for each in found]


def _weighing_tasks(
    agents: Sequence[Agent], asked: Sequence[PromiseCandidate], exchange: Exchange, starts: range
) -> list[_WeighingTask | AgentPromise]:
    """Forecast a batch of homes. A home whose forecast fails gets a declined promise instead of a task."""
    ledger = agents[0].ledger

    def prepared(rows: Sequence[int]) -> list[_WeighingTask]:
        forecast = forecast_homes([agents[row] for row in rows], starts)
        task = _WeighingTask(
            [asked[row] for row in rows],
            own_tariffs([agents[row] for row in rows], starts),
            forecast,
            exchange.of(list(rows)),
            starts,
            ledger.resale,
            agents[0].uses_batches,
        )
        return [task]

    def declined(row: int, reason: str) -> AgentPromise:
        return _declined(agents[row].household.home, asked[row], reason)

    return each_apart(range(len(agents)), prepared, declined)


def _weigh_apart(task: _WeighingTask) -> list[AgentPromise]:
    """Weigh an event for a batch of homes. A home whose computation fails promises nothing."""

    def weighed(rows: Sequence[int]) -> list[AgentPromise]:
        return weigh(
            [task.candidates[row] for row in rows],
            [task.tariffs[row] for row in rows],
            task.forecast.of(list(rows)),
            task.exchange.of(list(rows)),
            task.starts,
            may_resell=task.may_resell,
            uses_batches=task.uses_batches,
        )

    def declined(row: int, reason: str) -> AgentPromise:
        return _declined(task.forecast.homes[row].home, task.candidates[row], reason)

    return each_apart(range(len(task.candidates)), weighed, declined)


def _declined(home: str, candidate: PromiseCandidate, reason: str) -> AgentPromise:
    log.warning("a home promises nothing", home=home, reason=reason)
    return candidate.promise.declined(PromiseVerdict.NO_DEVICES)


async def _with_baselines(
    agents: Sequence[Agent], promises: Sequence[AgentPromise], services: Services, event: GridEvent
) -> list[AgentPromise]:
    """Return the promises with their baselines, where the utility provides them."""
    found = list(promises)
    calendar = agents[0].ledger.calendar
    if not (rows := [row for row, each in enumerate(promises) if not each.baseline_wh]):
        return found
    try:
        async with asyncio.timeout(WITHIN_S):
            baselines = await services.baselines([agents[row].household for row in rows], event)
    except (WattloomError, TimeoutError) as error:
        log.warning("baselines are not known", reason=str(error) or "no answer")
        return found
    first, end = ((at_s - event.period_start_s) // event.slot_s for at_s in (event.start_s, event.end_s))
    for row, baseline in zip(rows, baselines, strict=True):
        if baseline is not None:
            found[row] = replace(
                found[row], baseline_wh=baseline.baseline_wh(event, calendar.zone, end)[first:]
            )
    return found


def _is_there(agent: Agent, event: GridEvent) -> bool:
    """Tell whether the home takes part in the market on an event's day, and no button overrules its agent.

    The ledger keeps inviting a home that has left until the home is closed on the ledger.
    """
    if agent.override is not None and agent.override.overlaps(event.start_s, event.end_s):
        return False
    return agent.household.takes_part(agent.ledger.calendar.day(event.start_s))


def _can_steer(agent: Agent) -> bool:
    seen = agent.telemetry  # a tick may replace it
    return seen is not None and not seen.by_hand and agent.answering().is_flexible


async def _submit(services: Services, agent: Agent, promise: AgentPromise) -> AgentPromise:
    """Submit the chosen power to the ledger. On failure the old promise stays, and is evaluated again."""
    if promise.weighed_w == promise.power_w or promise.weighed_s >= promise.event.gate_s:
        return promise
    try:
        async with asyncio.timeout(WITHIN_S):
            await services.promise(
                agent.household, SetPromise(event=promise.event.ref, power_w=promise.weighed_w)
            )
    except (WattloomError, TimeoutError) as error:
        log.warning("a promise is not changed", home=agent.household.home, reason=str(error) or "no answer")
        return replace(promise, verdict=PromiseVerdict.NOT_WEIGHED)
    return replace(promise, power_w=promise.weighed_w)
