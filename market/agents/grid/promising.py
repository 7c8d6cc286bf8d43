"""Before each plan, agents read the events that invite their homes, and change promises that no longer fit.

An event is weighed once it is within a day, every few hours after that, and in the last slots before its gate
closes. While the ledger is away, agents keep the promises that their last plan knows.
"""

import asyncio
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from chaincode.services.messages import SetPromise
from chaincode.services.records import GridEvent
from market.agents.agent import Agent
from market.agents.forecast.outlook import foresee
from market.agents.grid.pledges import Pledge, Verdict
from market.agents.grid.services import Services
from market.agents.grid.weighing import Case, weigh
from market.agents.ledger import exchange_over
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.logs import log

AGAIN_S: Final = 3 * 3600
LAST_SLOTS: Final = 2

WEIGHED_TOGETHER: Final = 64
"""Each home is solved for several powers; other tasks run after so many homes."""

WITHIN_S: Final = 20
"""So long an answer is awaited; set points must not expire meanwhile."""


def known_pledges(agent: Agent, at_s: int) -> list[Pledge]:
    """Return the pledges of an agent's last plan whose events are not over."""
    return [] if agent.plan is None else [each for each in agent.plan.pledges if each.event.end_s > at_s]


async def pledges_of(agents: Sequence[Agent], start_s: int) -> list[list[Pledge]]:
    """Return each agent's pledges as a slot begins, after changing the promises that need it."""
    found, services = [known_pledges(each, start_s) for each in agents], agents[0].ledger.services
    if services is None:
        return found
    try:
        async with asyncio.timeout(WITHIN_S):
            invited = await services.invitations([each.household for each in agents], start_s)
    except (WattloomError, TimeoutError) as error:
        log.warning("homes keep the promises that they know", reason=str(error) or "no answer")
        return found
    found = [[each.pledge(known) for each in parts] for parts, known in zip(invited, found, strict=True)]
    events = {
        (each.event.start_s, each.event.programme_id): each.event for parts in invited for each in parts
    }
    for _, event in sorted(events.items()):
        places = {
            row: at
            for row, pledges in enumerate(found)
            for at, each in enumerate(pledges)
            if each.event.ref == event.ref and _is_due(each, start_s)
        }
        if not places:
            continue
        cases = [Case(found[row][at], found[row][:at] + found[row][at + 1 :]) for row, at in places.items()]
        due = [agents[row] for row in places]
        try:
            weighed = await _weigh(due, cases, services, start_s)
        except (WattloomError, TimeoutError) as error:
            log.warning("an event is not weighed", programme=event.programme_id, reason=str(error))
            continue
        told = await asyncio.gather(*(_tell(services, *both) for both in zip(due, weighed, strict=True)))
        for (row, at), pledge in zip(places.items(), told, strict=True):
            found[row][at] = pledge
    return found


def _is_due(pledge: Pledge, start_s: int) -> bool:
    event = pledge.event
    if pledge.verdict is Verdict.SKIPPED:
        return False
    is_stale = pledge.verdict is Verdict.NOT_WEIGHED or pledge.weighed_w != pledge.power_w
    if start_s >= event.gate_s:
        return is_stale and pledge.power_w > 0
    if event.gate_s - start_s <= LAST_SLOTS * event.slot_s:
        return True
    return event.end_s <= start_s + DAY_S and (is_stale or start_s - pledge.weighed_s >= AGAIN_S)


async def _weigh(
    agents: Sequence[Agent], cases: Sequence[Case], services: Services, start_s: int
) -> list[Pledge]:
    """Return the weighed pledges of one event; a home that cannot be weighed is to promise nothing."""
    event, ledger = cases[0].pledge.event, agents[0].ledger
    pledges = await _with_baselines(agents, [each.pledge for each in cases], services, event)
    found = [
        each.declined(Verdict.NO_DEVICES if each.baseline_wh else Verdict.NO_BASELINE) for each in pledges
    ]
    steerable = [row for row, each in enumerate(agents) if pledges[row].baseline_wh and _can_steer(each)]
    for first in range(0, len(steerable), WEIGHED_TOGETHER):
        rows = steerable[first : first + WEIGHED_TOGETHER]
        able, days = [agents[row] for row in rows], -((start_s - event.end_s) // DAY_S)
        starts = range(start_s, start_s + days * DAY_S, event.slot_s)
        async with asyncio.timeout(WITHIN_S):
            exchange = await exchange_over(ledger, [each.household for each in able], starts)
        asked = [Case(pledges[row], cases[row].others) for row in rows]
        for row, each in zip(
            rows, weigh(asked, ledger, foresee(able, starts), exchange, starts), strict=True
        ):
            found[row] = each
        await asyncio.sleep(0)
    return [replace(each, weighed_s=start_s) for each in found]


async def _with_baselines(
    agents: Sequence[Agent], pledges: Sequence[Pledge], services: Services, event: GridEvent
) -> list[Pledge]:
    """Return pledges with their baselines, as far as the utility tells them."""
    found, calendar = list(pledges), agents[0].ledger.calendar
    if not (rows := [row for row, each in enumerate(pledges) if not each.baseline_wh]):
        return found
    try:
        async with asyncio.timeout(WITHIN_S):
            told = await services.baselines([agents[row].household for row in rows], event)
    except (WattloomError, TimeoutError) as error:
        log.warning("baselines are not known", reason=str(error) or "no answer")
        return found
    first, end = ((at_s - event.period_start_s) // event.slot_s for at_s in (event.start_s, event.end_s))
    for row, baseline in zip(rows, told, strict=True):
        if baseline is not None:
            found[row] = replace(
                found[row], baseline_wh=baseline.baseline_wh(event, calendar.zone, end)[first:]
            )
    return found


def _can_steer(agent: Agent) -> bool:
    return agent.telemetry is not None and not agent.telemetry.by_hand and agent.answering().is_flexible


async def _tell(services: Services, agent: Agent, pledge: Pledge) -> Pledge:
    """Put a weighed power on the ledger; if that fails, the old one holds, and is weighed again."""
    if pledge.weighed_w == pledge.power_w or pledge.weighed_s >= pledge.event.gate_s:
        return pledge
    try:
        async with asyncio.timeout(WITHIN_S):
            await services.promise(
                agent.household, SetPromise(event=pledge.event.ref, power_w=pledge.weighed_w)
            )
    except (WattloomError, TimeoutError) as error:
        log.warning("a promise is not changed", home=agent.household.home, reason=str(error) or "no answer")
        return replace(pledge, verdict=Verdict.NOT_WEIGHED)
    return replace(pledge, power_w=pledge.weighed_w)
