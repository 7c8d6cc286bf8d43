"""Day-ahead sessions, in which homes plan the next day together."""

import asyncio
import dataclasses
from collections.abc import Mapping, Sequence
from datetime import date
from typing import Final

from chaincode.api import Mandate
from chaincode.metering.joint_records import Community
from chaincode.metering.records import Period, is_peer_to_peer
from chaincode.registry.records import AgentIds, Mandates
from chaincode.transactive.errors import GateClosed, PriceCapTooHigh
from identity.errors import KeyFileError
from market.agents.forecast.outlook import day_problems_between_ticks
from market.executor import Executor
from market.homes.home import Home
from market.homes.many_homes import BATCH, faults_alone, is_fixed
from market.households.aliases import with_name
from market.households.household import Household
from market.service.duties.joint_session import PlansAlone, community_to_plan_with, plan_jointly
from market.service.duties.masked_session import plan_day
from market.service.health.moment import some_of
from market.service.market import Market
from market.storage.agenda import DutyResult, Event, NoteKind
from market.storage.key_faults import UNREADABLE_KEY
from market.units import WH_PER_KWH
from network.client import Refused
from wattloom.logs import log
from wattloom.messages import Message

ASKED_AT_ONCE: Final = 1_000

NOTHING_KNOWN: Final = DutyResult(Message("no session: nothing is known of the homes yet"))
TOO_FEW: Final = DutyResult(Message("no session: fewer than two homes trade"))
UNDER_RULES_1: Final = DutyResult(Message("no session: neighbours share after delivery"))
"""The note for a day that was opened under rules 1, which have no session that only plans."""


async def agree_on_day(market: Market, event: Event) -> DutyResult:
    """Let homes plan the next day; return a note for the journal, which names the homes left out."""
    left_out: dict[str, str] = {}
    without_key: dict[str, str] = {}
    try:
        results = [await _agree(market, event, left_out, without_key)]
    except Refused as refusal:
        results = [_refused_by_vote(refusal)]
    for home, reason in (left_out | without_key).items():
        log.warning("home stays out of the session", party_id=market.town.party(home), reason=reason)
    for cause, homes in ((Message("no plan is found"), left_out), (UNREADABLE_KEY, without_key)):
        results += (
            [
                DutyResult(
                    Message(
                        "left out, because %(reason)s: %(homes)s", reason=cause, homes=some_of(sorted(homes))
                    )
                )
            ]
            if homes
            else []
        )
    return DutyResult.join(results)


def _refused_by_vote(refusal: Refused) -> DutyResult:
    """Return the note for a session that the members' rules forbid; raise refusals that a retry may cure."""
    if refusal.code == PriceCapTooHigh.code:
        highest = str(refusal.details["highest_nano_per_wh"])
        note = Message("no session: the members allow no price above %(price)s nano per Wh", price=highest)
        return DutyResult(note, kind=NoteKind.PRICE_CAP, detail=highest)
    if refusal.code == GateClosed.code and (closure_s := refusal.details["gate_closure_s"]):
        return DutyResult(
            Message("no session: the members' gate closes %(seconds)s s before the day", seconds=closure_s)
        )
    raise refusal


async def _agree(
    market: Market, event: Event, left_out: dict[str, str], without_key: dict[str, str]
) -> DutyResult:
    if market.settings.trading.coordination == "none":
        if market.settings.trading.kind == "sharing":
            return DutyResult(Message("no session: neighbours share after delivery"))
        return DutyResult(Message("no session: neighbours trade in the order book"))
    day = market.day(event.subject_s)
    period = await market.period(day)
    if period is None:
        return NOTHING_KNOWN
    if not period.by_meter:
        return UNDER_RULES_1
    # This may have to wait, so it comes before the costly forecasts and solves.
    community = await community_to_plan_with(market, period)
    willing = [each for each in market.homes if each.is_hosted and _takes_part(each, day, period)]
    client_ids, faults = await asyncio.to_thread(client_ids_of, market, [each.home for each in willing])
    mandates = await mandates_of(market, client_ids)
    without_key |= faults
    at_home = _agents_at_home(market, day, period)
    homes = await _day_problems(market, event, willing, mandates, left_out)
    if homes is None:
        if len(at_home) < 2:
            return NOTHING_KNOWN
        return await _plan(market, period, community, [], at_home, left_out)
    left_out |= await _unsolvable(market.executor, homes)
    homes = [each for each in homes if each.home_id not in left_out]
    return await _plan(market, period, community, homes, at_home, left_out)


def _takes_part(home: Household, day: date, period: Period) -> bool:
    """Tell whether a home joins a day's session. Without sharing, only orders can make its plan come true."""
    return home.trades_on(day) and (home.agent_orders or not is_peer_to_peer(period))


def _agents_at_home(market: Market, day: date, period: Period) -> list[str]:
    """Return the homes that take part in a day's session with an agent of their own."""
    unhosted = [home for home in market.homes if not home.is_hosted and _takes_part(home, day, period)]
    return [home.home for home in unhosted if home.home in market.on_ledger]


async def _day_problems(
    market: Market,
    event: Event,
    willing: Sequence[Household],
    mandates: Mapping[str, Mandate],
    left_out: dict[str, str],
) -> list[Home] | None:
    """Return the problems of the hosted homes within their mandates, and add faulty homes to `left_out`.

    Return None if some homes would trade, but nothing is known of any of them yet.
    """
    slots = market.slots_of(market.day(event.subject_s))
    limits_wh = {home: mandate.limit_wh * slots.step // 3_600 for home, mandate in mandates.items()}
    trading = [home for home in willing if limits_wh.get(home.home)]
    agents = market.hosting.agents_of(trading)
    left_out |= {agent.household.home: str(agent.model_fault) for agent in agents if agent.model_fault}
    agents = [agent for agent in agents if not agent.model_fault]
    unlimited = await day_problems_between_ticks(
        market.hosting.executor, agents, slots, at_s=event.at_s, left_out=left_out
    )
    if not unlimited and any(home.home not in left_out for home in trading):
        return None
    limited = (_within(home, limits_wh[home.home_id] / WH_PER_KWH) for home in unlimited)
    return await asyncio.to_thread(list, limited)


async def _plan(
    market: Market,
    period: Period,
    community: Community | None,
    hosted: Sequence[Home],
    at_home: Sequence[str],
    failed: dict[str, str],
) -> DutyResult:
    """Plan in the community's joint session if that is possible, and otherwise in the utility's own."""
    results = []
    if community is not None:
        try:
            return await plan_jointly(market, period, community, hosted, at_home, failed)
        except PlansAlone as reason:
            results.append(reason.result())
    is_too_few = len(hosted) + len(at_home) < 2
    own = TOO_FEW if is_too_few else await plan_day(market, period, hosted, at_home, failed)
    return DutyResult.join([own, *results])


async def _unsolvable(executor: Executor, homes: Sequence[Home]) -> dict[str, str]:
    """Return the homes that cannot be planned alone, with reasons; they would break the joint solve."""
    solved = [each for each in homes if not is_fixed(each)]
    found = dict[str, str]()

    async def check(first: int) -> None:
        some = solved[first : first + BATCH]
        reasons = await executor.run("session", faults_alone, some)
        for home, reason in zip(some, reasons, strict=True):
            if reason:
                found[home.home_id] = with_name(reason, home.home_id)

    await executor.for_each(range(0, len(solved), BATCH), check)
    return found


def _within(home: Home, limit_kwh: float) -> Home:
    return home if home.trade_limit_kwh <= limit_kwh else dataclasses.replace(home, trade_limit_kwh=limit_kwh)


def client_ids_of(market: Market, homes: Sequence[str]) -> tuple[dict[str, str], dict[str, str]]:
    """Return two dicts by home: the hosted agents' client IDs, and the errors of unreadable agent keys."""
    client_ids, faults = {}, {}
    for home in homes:
        try:
            client_ids[home] = market.agent_key(home).client_id
        except KeyFileError as fault:
            faults[home] = str(fault)
    return client_ids, faults


async def mandates_of(market: Market, client_ids: Mapping[str, str]) -> dict[str, Mandate]:
    """Return the mandate of each home's hosted agent that has one."""
    homes = list(client_ids)
    mandates = list[Mandate | None]()
    for first in range(0, len(homes), ASKED_AT_ONCE):
        some = homes[first : first + ASKED_AT_ONCE]
        asked = AgentIds(client_ids=[client_ids[home] for home in some])
        mandates += (await market.utility.evaluate("registry:read_mandates", asked, Mandates)).mandates
    return {home: mandate for home, mandate in zip(homes, mandates, strict=True) if mandate is not None}
