"""The day's joint session: the service enters it with its homes, and answers for those that it hosts."""

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import date

from msgspec.structs import replace

from chaincode.api import NotFound
from chaincode.api.records import organisation_of
from chaincode.metering.joint_records import Community
from chaincode.metering.records import Period, PeriodRef, is_peer_to_peer
from chaincode.transactive import congestion
from chaincode.transactive.circle_records import MAX_CIRCLE_AGENTS, CircleSeat, Fate
from chaincode.transactive.errors import CannotEnter
from chaincode.transactive.joint_records import EnterJoint, is_joint_id
from chaincode.transactive.joint_terms import entry_window
from chaincode.transactive.masked_records import MAX_MASKED_HOMES
from chaincode.transactive.records import Phase
from market.agents.forecast.community import find_record, planners
from market.grid.limits import read_limits
from market.homes.home import Home
from market.homes.many_homes import ManyHomes
from market.households.consent import Purpose
from market.local_time import local_time
from market.office.partners.charter_words import spot_session_time
from market.office.partners.charters import CharterError, require_same_units
from market.service.duties.masked_session import (
    answer_for_hosted,
    describe,
    first_terms,
    passing_deadlines,
    prepares_plans,
)
from market.service.health.moment import all_of
from market.service.market import Market
from market.storage.agenda import DutyResult, NoteKind
from market.transactive.hosted_plan import Beginning, begin_joint
from market.transactive.sessions import circle_seats, enter_joint, read_joint
from market.transactive.waiting import read_circle, until_ended
from network.client import ClientError, Refused, whole
from wattloom.messages import Message, TranslatedError, message_of


class SessionAwaited(TranslatedError):
    """A session cannot begin yet, because the joint session opens later."""


class PlansAlone(Exception):
    """A member of a joint community does not take part in the joint session of a day."""

    def result(self) -> DutyResult:
        """Return the note for the journal."""
        return DutyResult(message_of(self))


class _Missed(PlansAlone):
    """The member should have taken part, so the health check warns."""

    def result(self) -> DutyResult:
        return DutyResult.fault(message_of(self), NoteKind.MISSED_JOINT_SESSION)


async def community_to_plan_with(market: Market, period: Period) -> Community | None:
    """Return the utility's joint community on a day, unless it has begun a session of its own for that day.

    Returns once the joint session is open.

    Raises
    ------
    SessionAwaited : the joint session opens after the next slot has begun
    """
    if period.session_id == market.town.session_of(market.day(period.slot_start_s)):
        return None
    ref = PeriodRef(organisation=market.settings.organisation, slot_start_s=period.slot_start_s)
    try:
        community: Community = await market.utility.evaluate("metering:read_community", ref, whole(Community))
    except Refused as refusal:
        if refusal.code != NotFound.code:
            raise
        return None
    opens_s = period.slot_start_s - community.charter.planning.lead_s
    if opens_s >= market.settings.calendar.start_of(int(market.clock.seconds())) + period.slot_s:
        raise SessionAwaited(
            "the session waits until the joint session opens at %(time)s", time=_time_of_day(market, opens_s)
        )
    if opens_s > market.clock.seconds():
        await market.clock.wait_until(opens_s)
    return community


async def plan_jointly(
    market: Market,
    period: Period,
    community: Community,
    hosted: Sequence[Home],
    at_home: Sequence[str],
    failed: dict[str, str],
) -> DutyResult:
    """Let the utility's homes plan a day with those of the other members; return a note for the journal.

    `failed` gets each hosted home whose solve fails on the way, with the reason.

    Raises
    ------
    PlansAlone : the utility cannot enter the session, and has changed nothing on the ledger
    """
    party = market.town.party
    coordinator = market.member("coordinator")
    members = len(community.members)
    count = len(hosted) + len(at_home)
    in_circles = market.settings.trading.mask_in_circles
    agents = sorted(map(party, at_home))[: MAX_CIRCLE_AGENTS // members] if in_circles else []
    hosted = hosted[: MAX_MASKED_HOMES // members - len(agents)]
    parties = [party(each.home_id) for each in hosted]
    session_id = period.session_id
    homes = sorted([*agents, *parties])
    if not session_id:
        await _require_can_enter(market, period, community, homes)
    if not session_id or not market.records.day_plans(period.slot_start_s):  # else a crash came after the end
        start = Beginning(await first_terms(market, period, homes=len(homes)))
        many = await asyncio.to_thread(ManyHomes, hosted, failed=failed) if hosted else None
        if many is not None and prepares_plans(market, many):
            keeps_peak = not community.charter.planning.may_raise_peak
            start = await begin_joint(
                many, parties, start.terms, keeps_peak=keeps_peak, executor=market.executor
            )
        session_id = session_id or await _enter(market, start, homes, agents)
        if many is not None:
            await answer_for_hosted(market, session_id, many, start)
    await until_ended(coordinator, session_id, pass_deadline=passing_deadlines(market))
    results = await _describe(market, session_id, shares=not is_peer_to_peer(period))
    notes = []
    if at_home and not in_circles:
        notes += [
            Message(
                "agents at home only follow the price, because a joint session needs mask_in_circles = true"
            )
        ]
    elif count > len(homes):
        notes += [
            Message(
                "the joint session has no room for %(count)s homes: they only follow the price",
                count=count - len(homes),
            )
        ]
    return DutyResult.join([*results, *map(DutyResult, notes)])


async def _require_can_enter(market: Market, period: Period, community: Community, homes: list[str]) -> None:
    """Raise `PlansAlone` for the usual reasons of a refusal, before the costly solve of the hosted homes."""
    window = entry_window(community.charter.planning, period.slot_start_s, pace=market.clock.pace)
    try:
        require_same_units(market.town, community.charter)
    except CharterError as error:
        raise _Missed(Message("did not join the joint session, because %(reason)s", reason=error)) from error
    for name in community.members:
        ref = PeriodRef(organisation=name, slot_start_s=period.slot_start_s)
        other = await find_record(market.utility, "metering:read_period", ref, Period)
        if other is not None and is_peer_to_peer(other) != is_peer_to_peer(period):
            reason = Message(
                "%(name)s runs another kind of market; all members need the same kind under [trading]",
                name=name,
            )
            raise _Missed(Message("did not join the joint session, because %(reason)s", reason=reason))
    if not homes:
        raise PlansAlone(Message("no home can take part in the joint session"))
    if market.clock.seconds() > window.closes_s:
        opens, closes = (_time_of_day(market, each) for each in (window.opens_s, window.closes_s))
        raise _Missed(_too_late(market, market.day(period.slot_start_s), opens, closes))
    slots = market.slots_of(market.day(period.slot_start_s))
    limits = await read_limits(market.utility, market.settings.organisation, slots)
    if congestion.among([each.limits for each in limits.groups], homes):
        raise PlansAlone(
            Message("the homes plan without the other utilities, because the grid has limits that day")
        )


def _too_late(market: Market, day: date, opens: str, closes: str) -> Message:
    """Say that the joint session had closed, and how to be in time from now on."""
    missed = Message(
        "did not join the joint session, which was open from %(opens)s to %(closes)s",
        opens=opens,
        closes=closes,
    )
    advised = spot_session_time(market.settings, day)
    if opens < advised and market.town.tariff().follows_spot(day):
        return Message(
            "%(missed)s, so agree on a new charter with a session from %(time)s on, when spot "
            "prices are known",
            missed=missed,
            time=advised,
        )
    if opens < market.settings.day.session:
        return Message('%(missed)s, so set session = "%(time)s" in market.toml', missed=missed, time=opens)
    return missed


async def _enter(market: Market, start: Beginning, homes: list[str], agents: list[str]) -> str:
    entry = EnterJoint(
        slot_start_s=start.terms.slot_start_s,
        homes=homes,
        agents=agents,
        start_price_pico_per_kwh=start.terms.start_price_pico_per_kwh,
        price_cap_nano_per_wh=start.terms.price_cap_nano_per_wh,
    )
    try:
        return await enter_joint(market.member("coordinator"), entry)
    except Refused as refusal:
        if refusal.code != CannotEnter.code:
            raise
        reason = message_of(str(refusal.details["reason"]))
        raise _Missed(
            Message("did not join the joint session, because %(reason)s", reason=reason)
        ) from refusal


async def pause_live_balance(market: Market, days: Iterable[date]) -> None:
    """Pause the live balance on those of `days` that other utilities' homes have planned with ours.

    The balance knows only this utility's homes, so it would tell batteries to store the energy that is meant
    for the others. It still runs in slots with a grid limit, which it helps to keep.
    """
    if any(each.allows(Purpose.BALANCE) for each in market.homes):
        with suppress(ClientError):  # the known pauses stay, and the slot's other work reports the ledger
            pauses = [slot for day in days for slot in await _joint_slots_without_limits(market, day)]
            market.hosting.balance.pauses = pauses


async def _joint_slots_without_limits(market: Market, day: date) -> list[range]:
    period = await market.period(day)
    slots = market.slots_of(day)
    own = market.settings.organisation
    if period is None or not is_joint_id(period.session_id or "") or not period.plan_nano_per_wh:
        return []
    _, utilities = await planners(market.member("coordinator"), own, slots.start)
    if len(utilities) < 2:
        return []
    groups = (await read_limits(market.reader, own, slots)).groups
    rows = [row for each in groups for row in (each.limits.import_wh, each.limits.export_wh)]
    return [
        range(at_s, at_s + slots.step)
        for slot, at_s in enumerate(slots)
        if all(row[slot] is None for row in rows)
    ]


async def _describe(market: Market, session_id: str, *, shares: bool) -> list[DutyResult]:
    """Return notes on the session's result, on the other utilities, and on the utility's own participants."""
    coordinator = market.member("coordinator")
    own = market.settings.organisation
    joint = await read_joint(coordinator, session_id)
    seats = await circle_seats(coordinator, session_id)
    view = (await read_circle(coordinator, session_id)).view
    assert view is not None  # noqa: S101 - a joint session is always in circles
    own_seats = [each for each in seats if organisation_of(each.party_id) == own]
    too_few = any(_is_agent_among_too_few(each, view.session.coordinator) for each in own_seats)
    own_view = replace(view, masking=replace(view.masking, too_few_agents=too_few))
    result, *notes = describe(own_view, own_seats, shares=shares)
    if view.progress.phase is Phase.VOID:
        return [result, *notes]
    planning = {organisation_of(each.party_id) for each in seats if each.fate is Fate.COUNTED}
    note = Message(
        "%(plans)s in the joint session of %(utilities)s",
        plans=result.note,
        utilities=all_of(sorted(planning)),
    )
    if missing := [each for each in joint.members if each not in planning]:
        note = Message("%(plans)s, without %(utilities)s", plans=note, utilities=all_of(missing))
    return [DutyResult(note), *notes]


def _is_agent_among_too_few(seat: CircleSeat, host: str) -> bool:
    return seat.fate is Fate.TOO_FEW and seat.party_id != host


def _time_of_day(market: Market, at_s: int) -> str:
    return f"{local_time(at_s, market.settings.zone):%H:%M}"
