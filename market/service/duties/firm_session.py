"""Agree on a day's firm trades. If a home makes the session fail, the others try again without it."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

import numpy as np
from msgspec.structs import replace

from chaincode.api import Mandate
from chaincode.metering.billing import prices_of
from chaincode.metering.records import Period
from chaincode.transactive.conduct import KEPT_OUT_S, MAX_FAULTS, REMEMBERED_S
from chaincode.transactive.records import Bill
from chaincode.transactive.terms import Terms
from market.agents.plan.day_ahead import STALLED, Opening, limited_at_clearing, open_by_admm, plan_together
from market.agents.plan.session import HostedHome, HostedSession, read_bills
from market.coordination.questions import NotConverged
from market.homes.home import Community, Home
from market.service.health.moment import some_of
from market.service.market import Market
from market.town.agenda import DutyResult
from market.town.records.plans import SessionFault
from market.transactive.sessions import SessionCoordinator
from market.transactive.waiting import ENDED
from market.units import NANO, WH_PER_KWH
from wattloom.errors import WattloomError

LONGEST_STEP_S: Final = 3 * 3_600
"""Maximum duration of a session's step on an accelerated test ledger, s. The whole session must fit between
noon and midnight.
"""

MAX_ATTEMPTS: Final = 3
"""Maximum number of sessions for one day."""

TOO_FEW: Final = "no session: fewer than two homes trade"
AT_FAULT: Final = "fell out by withdrawing, or because the hosted agent could not act for them"


class SessionAwaited(WattloomError):
    """A session cannot begin yet: a failed one still locks its homes' money, or a joint one opens later."""

    left_out = ""
    """The part of the message that names the homes which made the session fail."""


@dataclass(slots=True)
class _TradingDay:
    """The state that all sessions for one day share. For `left_out` and `limited`, see `plan_together`."""

    market: Market
    period: Period
    mandates: Mapping[str, Mandate]
    left_out: dict[str, str]
    limited: set[str] = field(default_factory=set)


async def trade_firmly(
    market: Market,
    period: Period,
    homes: list[Home],
    left_out: dict[str, str],
    mandates: Mapping[str, Mandate],
) -> DutyResult:
    """Let hosted homes agree on a day's trades. Return a journal note that names any homes at fault.

    Raises
    ------
    SessionAwaited : a failed session is still open; call again later, and the work continues where it stopped
    """
    day = _TradingDay(market, period, mandates, left_out)
    start_s = period.slot_start_s
    market.records.forget_session_faults(before_s=start_s - REMEMBERED_S - KEPT_OUT_S)
    barred = kept_out(market.records.session_faults(), start_s) & {each.home_id for each in homes}
    note = None
    for attempt in range(max(_faults(market, start_s).values(), default=0) + 1, MAX_ATTEMPTS + 1):
        out = {*barred, *_faults(market, start_s), *left_out, *await _bound(day, homes)}
        note = await _meet(day, [each for each in homes if each.home_id not in out], attempt)
        if note is not None:
            break
    bound = await _bound(day, homes)
    causes = (
        (DutyResult.fault, AT_FAULT, set(_faults(market, start_s))),
        (DutyResult, "bound by their trades in a failed session", bound),
        (DutyResult.fault, "kept out after repeated faults", barred),
        (DutyResult, "left out by their own price limits", day.limited),
    )
    named = (result(f"{why}: {some_of(sorted(names))}") for result, why, names in causes if names)
    failed = "every session has failed" if bound else "no trades: every session has failed"
    if note and bound:
        note = note.replace("no session", "no further session")
    return DutyResult.join([DutyResult(note or failed), *named])


async def require_ended(market: Market, day_start_s: int) -> None:
    """Raise `SessionAwaited` while the day's last failed session is still open, which can last hours."""
    if not (at_fault := _faults(market, day_start_s)):
        return
    session_id = market.town.session_of(market.day(day_start_s), max(at_fault.values()))
    view = await SessionCoordinator(market.member("coordinator")).read(session_id)
    if view.progress.phase not in ENDED:
        left_out = f"{AT_FAULT}: {some_of(sorted(at_fault))}"
        awaited = SessionAwaited(f"the session waits until the failed one has ended; {left_out}")
        awaited.left_out = left_out
        raise awaited


def _faults(market: Market, day_start_s: int) -> dict[str, int]:
    """Return, for each home that made one of a day's sessions fail, the number of that attempt."""
    faults = market.records.session_faults()
    return {each.home: each.attempt for each in faults if each.day_start_s == day_start_s}


def kept_out(faults: Sequence[SessionFault], day_start_s: int) -> set[str]:
    """Return the homes that are excluded from a day's sessions because of repeated faults.

    The rule is the same that the ledger applies to agents in circles.
    """
    days_s: dict[str, list[int]] = {}
    for fault in sorted(faults):
        if fault.day_start_s < day_start_s:
            days_s.setdefault(fault.home, []).append(fault.day_start_s)
    return {
        home
        for home, days in days_s.items()
        if len(days) >= MAX_FAULTS
        and days[-1] - days[-MAX_FAULTS] < REMEMBERED_S
        and day_start_s - days[-1] < KEPT_OUT_S + 12 * 3_600  # a day may have 25 hours
    }


async def _meet(day: _TradingDay, homes: list[Home], attempt: int) -> str | None:
    """Run one session, and store which homes were at fault.

    Returns the note for the journal, or None if another session should be tried.
    """
    market, start_s = day.market, day.period.slot_start_s
    if by_admm := market.settings.trading.coordination == "admm":
        day.limited |= await asyncio.to_thread(limited_at_clearing, homes, day.mandates)
    homes = [each for each in homes if each.home_id not in day.limited]
    if len(homes) < 2:
        return TOO_FEW
    # Use a thread: this can take minutes if prices do not converge, and devices must be controlled meanwhile.
    try:
        opening = await asyncio.to_thread(_opening, day, homes, by_admm=by_admm)
    except NotConverged:
        for home in [home for home, why in day.left_out.items() if why == STALLED]:
            del day.left_out[home]  # prices do not converge without this home either
        return "no session: prices do not converge"
    if opening is None:
        return "no session: nobody would gain"
    session_id = market.town.session_of(market.day(start_s), attempt)
    coordinator = SessionCoordinator(market.member("coordinator"))
    hosted = [
        HostedHome(
            market.town.party(homes[at].home_id),
            homes[at],
            market.agent(homes[at].home_id),
            None if opening.anchors_kwh is None else opening.anchors_kwh[row],
            day.mandates[homes[at].home_id],
        )
        for row, at in enumerate(opening.homes)
    ]
    terms = _at_pace(opening.terms, market.clock.pace)
    is_new = await coordinator.open(session_id, homes=[each.party_id for each in hosted], terms=terms)
    needs_all = not is_new and attempt < MAX_ATTEMPTS  # an outage may have kept some homes from joining
    session = HostedSession(
        session_id, hosted, market.member("coordinator"), market.clock, is_new=is_new, needs_all=needs_all
    )
    bills = await session.run()
    if at_fault := await _at_fault(market, session, bills):
        market.records.put_session_faults([SessionFault(home, start_s, attempt) for home in at_fault])
        await require_ended(market, start_s)
        return None
    if not (reason := (await coordinator.read(session_id)).progress.reason):
        return _summary(bills)
    # A session that was not new has become void because of an outage, so try again.
    return f"{_summary(bills)}: the session is void ({reason})" if is_new else None


async def _at_fault(market: Market, session: HostedSession, bills: Sequence[Bill]) -> list[str]:
    """Return the homes that caused at least one other home to lose its trades."""
    trading = {bill.party_id for bill in bills if any(bill.trades_wh)}
    if trading and (len(trading) == len(bills) or not await session.has_left_out_a_home()):
        return []
    return [home for home in await session.homes_at_fault() if market.town.party(home) not in trading]


async def _bound(day: _TradingDay, homes: list[Home]) -> set[str]:
    """Return the homes that are bound to trades from the day's failed sessions.

    A failed session can still settle trades after its host has given up.
    """
    market = day.market
    start_s = day.period.slot_start_s
    parties = set[str]()
    for attempt in set(_faults(market, start_s).values()):
        session_id = market.town.session_of(market.day(start_s), attempt)
        bills = await read_bills(market.member("coordinator"), session_id)
        parties |= {bill.party_id for bill in bills if any(bill.trades_wh)}
    return {each.home_id for each in homes if market.town.party(each.home_id) in parties}


def _summary(bills: Sequence[Bill]) -> str:
    traded_wh = sum(max(wh, 0) for bill in bills for wh in bill.trades_wh)
    return f"{len(bills)} homes trade {traded_wh / WH_PER_KWH:.1f} kWh"


def _opening(day: _TradingDay, homes: list[Home], *, by_admm: bool) -> Opening | None:
    market = day.market
    slots = market.slots_of(market.day(day.period.slot_start_s))
    community = Community(
        name=market.settings.organisation,
        slots=len(slots),
        slot_s=slots.step,
        slot_start_s=slots.start,
        homes=tuple(sorted(homes, key=lambda home: home.home_id)),
        synthetic=False,
        description="",
        zone=market.settings.zone,
    )
    if by_admm:
        return open_by_admm(community, slot_start_s=slots.start)
    return plan_together(
        homes,
        community,
        slot_start_s=slots.start,
        inside_per_kwh=np.array([price.inside for price in prices_of(day.period)]) * WH_PER_KWH / NANO,
        failed=day.left_out,
        mandates=day.mandates,
        limited=day.limited,
    )


def _at_pace(terms: Terms, pace: int) -> Terms:
    """Stretch a session's timeouts on an accelerated test ledger, so that they last as long in real time."""
    wait_s = min(terms.round_s * pace, max(terms.round_s, LONGEST_STEP_S))
    return replace(terms, join_s=wait_s, round_s=wait_s, confirm_s=wait_s)
