"""Before each plan, agents read the events that invite their homes, and update their promises.

An event is weighed (its best power is chosen) before its day's session, then every few hours in its last
24 hours, and just before its gate closes. While the ledger is away, agents keep the promises that their last
plan knows.
"""

import asyncio
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from chaincode.services.messages import SetPromise
from chaincode.services.records import GridEvent
from market.agents.agent import Agent
from market.agents.forecast.outlook import forecast_homes
from market.agents.grid.promised_power import PromiseCandidate, weigh
from market.agents.grid.promises import AgentPromise, PromiseVerdict
from market.agents.grid.services import Services
from market.agents.ledger import Exchange, exchange_over
from market.homes.isolation import each_apart
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.logs import log

AGAIN_S: Final = 3 * 3600
LAST_SLOTS: Final = 2

BEFORE_SESSION_S: Final = 13 * 3600
"""How long before its day an event is first weighed, s: at 11:00, an hour before the usual session."""

WEIGHED_TOGETHER: Final = 64
"""Batch size for weighing: each home is solved for several powers, and other tasks run between batches."""

WITHIN_S: Final = 20
"""Timeout of a call to ledger or utility, s. Set points must not expire meanwhile."""


def known_promises(agent: Agent, at_s: int) -> list[AgentPromise]:
    """Return the promises in an agent's last plan whose events are not over."""
    return [] if agent.plan is None else [each for each in agent.plan.pledges if each.event.end_s > at_s]


async def update_promises(agents: Sequence[Agent], start_s: int) -> list[list[AgentPromise]]:
    """Return each agent's promises at the start of a slot, after updating those that are due."""
    found = [known_promises(each, start_s) for each in agents]
    services = agents[0].ledger.services
    if services is None:
        return found
    try:
        async with asyncio.timeout(WITHIN_S):
            invited = await services.invitations([each.household for each in agents], start_s)
    except (WattloomError, TimeoutError) as error:
        log.warning("homes keep the promises that they know", reason=str(error) or "no answer")
        return found
    found = [[each.merged(known) for each in parts] for parts, known in zip(invited, found, strict=True)]
    events = {
        (each.event.start_s, each.event.programme_id): each.event for parts in invited for each in parts
    }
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
            weighed = await _weigh(due, candidates, services, start_s)
        except (WattloomError, TimeoutError) as error:
            log.warning("an event is not weighed", programme=event.programme_id, reason=str(error))
            continue
        submitted = await asyncio.gather(
            *(_submit(services, *both) for both in zip(due, weighed, strict=True))
        )
        for (row, at), promise in zip(places.items(), submitted, strict=True):
            found[row][at] = promise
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
    agents: Sequence[Agent], candidates: Sequence[PromiseCandidate], services: Services, start_s: int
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
        for row, each in zip(rows, _weigh_apart(able, asked, exchange, starts), strict=True):
            found[row] = each
        await asyncio.sleep(0)
    return [replace(each, weighed_s=start_s) for each in found]


def _weigh_apart(
    agents: Sequence[Agent], asked: Sequence[PromiseCandidate], exchange: Exchange, starts: range
) -> list[AgentPromise]:
    """Weigh an event for a batch of homes. A home whose computation fails promises nothing."""

    def weighed(rows: Sequence[int]) -> list[AgentPromise]:
        forecast = forecast_homes([agents[row] for row in rows], starts)
        return weigh(
            [asked[row] for row in rows],
            agents[0].ledger,
            forecast,
            exchange.of(list(rows)),
            starts,
            uses_batches=agents[0].uses_batches,
        )

    def declined(row: int, reason: str) -> AgentPromise:
        log.warning("a home promises nothing", home=agents[row].household.home, reason=reason)
        return asked[row].promise.declined(PromiseVerdict.NO_DEVICES)

    return each_apart(range(len(agents)), weighed, declined)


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
    return agent.telemetry is not None and not agent.telemetry.by_hand and agent.answering().is_flexible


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
