"""The day's masked session: the service opens it for all homes, and takes part for those that it hosts."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Final

import numpy as np
from msgspec.structs import replace

from chaincode.metering.billing import prices_of
from chaincode.metering.records import Period, is_peer_to_peer
from chaincode.transactive.circle_records import MAX_CIRCLE_AGENTS, CircleSeat, Fate, OpenCircles
from chaincode.transactive.joint_terms import LONGEST_SESSION_S, LONGEST_STEP_S
from chaincode.transactive.masked_records import (
    MAX_AGENTS,
    MAX_MASKED_HOMES,
    MIN_AGENTS,
    MaskedView,
    OpenMasked,
)
from chaincode.transactive.records import Phase
from chaincode.transactive.terms import Terms
from market.grid.limits import read_limits
from market.homes.checks import FloatArray
from market.homes.home import Home
from market.homes.many_homes import ManyHomes
from market.service.health.moment import some_of
from market.service.market import Market
from market.storage.agenda import DutyResult
from market.storage.records import Records
from market.storage.settings import MOST_ADMM_HOMES
from market.transactive.hosted_plan import Beginning, begin
from market.transactive.participant import Participant
from market.transactive.sessions import circle_seats, open_masked
from market.transactive.terms import masked_terms
from market.transactive.waiting import Deadline, until_ended
from market.units import NANO, WH_PER_KWH
from wattloom.messages import Message, Text, message_of, prefixed

WITHIN_S: Final = 600
"""Time limit for a session's iterations, s; the service's other duties wait for the session."""

TIMEOUT_S: Final = 20.0
"""Real time that agents in other processes get for a step before a replay's clock jumps past it, s."""

TOO_MANY_FOR_ADMM: Final = Message(
    "the service has prepared the plans, because ADMM on the ledger is too slow for more than %(most)s homes "
    "with devices",
    most=MOST_ADMM_HOMES,
)

_FATES: Final = {
    Fate.SILENT: Message("fell out, because no answer came in time"),
    Fate.BESIDE_SILENT: Message("fell out through no fault of their own, in a circle with a silent agent"),
    Fate.IMPOSSIBLE_SUM: Message(
        "fell out with an impossible sum of their circle, by whose fault is not known"
    ),
    Fate.KEPT_OUT: Message("kept out after repeated faults"),
    Fate.WAITING: Message("wait for the rest of their circle, or for three newcomers"),
    Fate.ABSENT: Message("did not join"),
}


@dataclass(frozen=True, slots=True)
class _Memory:
    records: Records

    def load(self) -> bytes | None:
        return self.records.session_memory()

    def save(self, state: bytes) -> None:
        self.records.put_session_memory(state)


async def plan_day(
    market: Market,
    period: Period,
    hosted: Sequence[Home],
    at_home: Sequence[str],
    failed: dict[str, str] | None = None,
) -> DutyResult:
    """Let hosted homes plan a day with the homes that have their own agent; return a note for the journal.

    `failed` gets each hosted home whose solve fails on the way, with the reason.
    """
    day = market.day(period.slot_start_s)
    party = market.town.party
    session_id = market.town.session_of(day)
    coordinator = market.member("coordinator")
    agents = sorted(map(party, at_home))
    in_circles = market.settings.trading.mask_in_circles and len(agents) >= MIN_AGENTS
    most = MAX_CIRCLE_AGENTS if in_circles else MAX_AGENTS
    left_out, agents = agents[most:], agents[:most]
    hosted, beyond = hosted[: MAX_MASKED_HOMES - len(agents)], hosted[MAX_MASKED_HOMES - len(agents) :]
    homes = sorted([*agents, *(party(home.home_id) for home in hosted)])
    notes: list[Text] = []
    if not market.records.day_plans(period.slot_start_s):  # else they were stored just before a crash
        slots = market.slots_of(day)
        terms = await first_terms(market, period, homes=len(homes))
        start = Beginning(terms)
        failed = {} if failed is None else failed
        many = await asyncio.to_thread(ManyHomes, hosted, failed=failed) if hosted else None
        trading = market.settings.trading
        keeps_peak = not trading.may_raise_peak
        if many is not None and prepares_plans(market, many):
            day_limits = await read_limits(coordinator, market.settings.organisation, slots)
            parties = [party(each.home_id) for each in hosted]
            stated = [each.limits for each in day_limits.groups]
            notes += [] if market.plans_off_ledger else [TOO_MANY_FOR_ADMM]
            start = await begin(
                many,
                parties,
                stated,
                terms,
                agents=len(agents),
                keeps_peak=keeps_peak,
                executor=market.executor,
            )
        pace = market.clock.pace
        opening = (OpenCircles if in_circles else OpenMasked)(
            session_id=session_id,
            homes=homes,
            agents=agents,
            terms=replace(
                start.terms,
                join_s=min(terms.join_s * pace, LONGEST_STEP_S),
                round_s=min(terms.round_s * pace, LONGEST_STEP_S),
            ),
            within_s=min((terms.join_s + WITHIN_S) * pace, LONGEST_SESSION_S),
            keeps_peak=keeps_peak,
            start_congestion_pico_per_kwh=start.congestion_pico_per_kwh,
        )
        await open_masked(coordinator, opening)
        if many is not None:
            await answer_for_hosted(market, session_id, many, start)
    view = await until_ended(coordinator, session_id, pass_deadline=passing_deadlines(market))
    seats = await circle_seats(coordinator, session_id) if in_circles else []
    results = describe(view, seats, shares=not is_peer_to_peer(period))
    if left_out:
        notes += [
            Message(
                "a session takes %(most)s agents at home: %(count)s more only follow the price",
                most=most,
                count=len(left_out),
            )
        ]
    if beyond:
        notes += [
            Message(
                "a session takes %(most)s homes: %(count)s more only follow the price",
                most=MAX_MASKED_HOMES,
                count=len(beyond),
            )
        ]
    return DutyResult.join([*results, *map(DutyResult, notes)])


def prepares_plans(market: Market, hosted: ManyHomes) -> bool:
    """Tell whether the service solves the hosted homes' joint plan first, for the ledger to check."""
    is_too_slow = (
        market.settings.trading.coordination == "auto" and len(hosted.steered_rows) > MOST_ADMM_HOMES
    )
    return market.plans_off_ledger or is_too_slow


async def first_terms(market: Market, period: Period, *, homes: int) -> Terms:
    """Return the terms of a day's session under the utility's tariff, starting from yesterday's prices."""
    day = market.day(period.slot_start_s)
    slots = market.slots_of(day)
    start_price = start_prices(period, await market.period(day - timedelta(days=1)))
    return masked_terms(market.tariffs(slots)[0], slots, homes=homes, start_price_per_kwh=start_price)


async def answer_for_hosted(market: Market, session_id: str, homes: ManyHomes, start: Beginning) -> None:
    """Take part in a session for the hosted homes until it has ended, and store their plans."""
    coordinator = market.member("coordinator")
    party_id = market.town.party("coordinator")
    host = Participant(
        coordinator, party_id, _Memory(market.records), pass_deadline=passing_deadlines(market)
    )
    planned = await host.run(session_id, homes, **start.plans_kwh)
    by_home = planned.by_home(each.home_id for each in homes.homes)
    await asyncio.to_thread(market.records.put_day_plans, start.terms.slot_start_s, *by_home)


def passing_deadlines(market: Market) -> Deadline:
    """Return the callback that lets a replay's clock pass a deadline while others are awaited."""

    async def pass_deadline(deadline_s: int) -> None:
        await asyncio.sleep(TIMEOUT_S)
        await market.clock.wait_until(deadline_s + 1)

    return pass_deadline


def start_prices(period: Period, before: Period | None) -> FloatArray:
    """Return start prices, (T,) $/kWh: yesterday's dual price, clipped to the tariff, or the middle price."""
    prices = prices_of(period)
    start = np.array([price.inside for price in prices])
    if before is not None and before.plan_nano_per_wh:
        known = np.array(before.plan_nano_per_wh.values)
        by_time = known[np.arange(period.slots) * known.size // period.slots]  # a day may have 23 or 25 hours
        start = np.clip(by_time, [price.surplus for price in prices], [price.highest for price in prices])
    return np.asarray(start * WH_PER_KWH / NANO)


def describe(view: MaskedView, seats: Sequence[CircleSeat] = (), *, shares: bool = True) -> list[DutyResult]:
    """Return notes on a session that has ended: first its result, and then who was left out."""
    progress, masking, host = view.progress, view.masking, view.session.coordinator
    counted = [each.party_id for each in seats if each.fate is Fate.COUNTED]
    if progress.phase is Phase.VOID:
        missing = sorted(masking.public_keys.keys() - set(view.answered)) if view.round else []
        reason = (
            prefixed(message_of(progress.reason), some_of(missing))
            if missing
            else message_of(progress.reason)
        )
        if shares:
            notes = [
                Message("no joint plan (%(reason)s): neighbours share at the middle price", reason=reason)
            ]
        else:
            notes = [Message("no joint plan (%(reason)s): agents order without one", reason=reason)]
    else:
        agents = len({*masking.public_keys, *counted} - {host})
        energy = f"{view.bought_wh / WH_PER_KWH:.1f}"
        if shares:
            notes = [
                Message(
                    "%(count)s homes plan to share %(energy)s kWh", count=progress.participants, energy=energy
                )
            ]
        else:
            notes = [
                Message(
                    "%(count)s homes plan to trade %(energy)s kWh", count=progress.participants, energy=energy
                )
            ]
        if agents:
            notes += [
                Message(
                    "%(count)s of them by masked decisions of their own, in %(iteration)s iterations",
                    count=agents,
                    iteration=progress.iteration,
                )
            ]
        if (agents or seats) and not progress.converged:
            notes += [Message("plans have not converged, so their price may be poor")]
    too_few = [each.party_id for each in seats if each.fate is Fate.TOO_FEW]
    if host in too_few:
        notes += [
            Message(
                "fewer than %(count)s hosted homes cannot hide each other: they only follow the price",
                count=MIN_AGENTS,
            )
        ]
    if (alike := len({*masking.too_few_alike, *too_few} - {host})) and not masking.too_few_agents:
        notes += [
            Message(
                "%(count)s agents at home are too few in their groups of the grid: they only follow "
                "the price",
                count=alike,
            )
        ]
    if masking.too_few_agents and all(each.fate is not Fate.WAITING for each in seats):
        notes += [
            Message(
                "fewer than %(count)s agents at home have joined: they only follow the price",
                count=MIN_AGENTS,
            )
        ]
    results = list(map(DutyResult, notes))
    for fate, words in _FATES.items():
        if named := [each.party_id for each in seats if each.fate is fate]:
            note = prefixed(words, some_of(named))
            results.append(DutyResult(note) if fate is Fate.WAITING else DutyResult.fault(note))
    if named := [each.party_id for each in seats if each.kept_out_until_s and each.round]:
        note = Message(
            "kept out from now on for a week, after repeated faults: %(homes)s", homes=some_of(named)
        )
        results.append(DutyResult.fault(note))
    return results
