"""The day's firm trades. If a home makes the session fail, the others meet again without it."""

from collections.abc import Sequence
from typing import Final

import numpy as np
from msgspec.structs import replace

from chaincode.metering.billing import prices_of
from chaincode.metering.records import Period
from chaincode.transactive.conduct import KEPT_OUT_S, MOST_FAULTS, REMEMBERED_S
from chaincode.transactive.terms import Terms
from market.agents.plan.day_ahead import Opening, open_by_admm, plan_together
from market.agents.plan.session import HostedHome, HostedSession
from market.homes.home import Community, Home
from market.service.health.moment import some_of
from market.service.health.work import FELL_OUT, KEPT_OUT
from market.service.market import Market
from market.town.records.plans import SessionFault
from market.transactive.sessions import SessionCoordinator
from market.units import NANO, WH_PER_KWH

LONGEST_STEP_S: Final = 3 * 3_600
"""Upper limit of one step on an accelerated test ledger, s; a session has from noon to midnight."""

MOST_ATTEMPTS: Final = 3
"""Sessions for one day. One that fails can hold up the service's other duties for an hour."""

TOO_FEW: Final = "no session: fewer than two homes trade"


async def trade_firmly(market: Market, period: Period, homes: list[Home], left_out: dict[str, str]) -> str:
    """Let hosted homes agree on a day's trades; return a note for the journal, which names those at fault."""
    start_s = period.slot_start_s
    market.records.forget_session_faults(before_s=start_s - REMEMBERED_S - KEPT_OUT_S)
    barred = kept_out(market.records.session_faults(), start_s) & {each.home_id for each in homes}
    earlier = [each for each in market.records.session_faults() if each.day_start_s == start_s]
    at_fault, note = {each.home for each in earlier}, None
    for attempt in range(max((each.attempt for each in earlier), default=0) + 1, MOST_ATTEMPTS + 1):
        out = {*barred, *at_fault, *left_out}
        others = [each for each in homes if each.home_id not in out]
        note, failed_by = await _meet(market, period, others, left_out, attempt=attempt)
        failed = attempt if note is None else attempt - 1  # a restart must not repeat a session with trades
        market.records.put_session_faults([SessionFault(home, start_s, failed) for home in failed_by])
        at_fault.update(failed_by)
        if note is not None:
            break
    note = note or "no trades: every session has failed"
    causes = {
        f"{FELL_OUT} by withdrawing, or because the hosted agent could not act for them": at_fault,
        f"{KEPT_OUT} after repeated faults": barred,
    }
    return "; ".join([note, *(f"{why}: {some_of(sorted(named))}" for why, named in causes.items() if named)])


def kept_out(faults: Sequence[SessionFault], day_start_s: int) -> set[str]:
    """Return the repeated offenders of a day, by the rule that the ledger has for agents in circles."""
    days_s: dict[str, list[int]] = {}
    for fault in sorted(faults):
        if fault.day_start_s < day_start_s:
            days_s.setdefault(fault.home, []).append(fault.day_start_s)
    return {
        home
        for home, days in days_s.items()
        if len(days) >= MOST_FAULTS
        and days[-1] - days[-MOST_FAULTS] < REMEMBERED_S
        and day_start_s - days[-1] < KEPT_OUT_S + 12 * 3_600  # a day may have 25 hours
    }


async def _meet(
    market: Market, period: Period, homes: list[Home], left_out: dict[str, str], *, attempt: int
) -> tuple[str | None, list[str]]:
    """Hold one session; return its note, and the homes at fault. The note is None if another is worth it."""
    if len(homes) < 2:
        return TOO_FEW, []
    opening = _opening(market, period, homes, left_out)
    if opening is None:
        return "no session: nobody would gain", []
    session_id = market.town.session_of(market.day(period.slot_start_s), attempt)
    coordinator = SessionCoordinator(market.member("coordinator"))
    hosted = [
        HostedHome(
            market.town.party(homes[at].home_id),
            homes[at],
            market.agent(homes[at].home_id),
            None if opening.anchors_kwh is None else opening.anchors_kwh[row],
        )
        for row, at in enumerate(opening.homes)
    ]
    terms = _at_pace(opening.terms, market.clock.pace)
    is_new = await coordinator.open(session_id, homes=[each.party_id for each in hosted], terms=terms)
    session = HostedSession(session_id, hosted, market.member("coordinator"), market.clock, is_new=is_new)
    bills = await session.run()
    traded_wh = sum(max(wh, 0) for bill in bills for wh in bill.trades_wh)
    note = f"{len(bills)} homes trade {traded_wh / WH_PER_KWH:.1f} kWh"
    at_fault = await session.homes_at_fault() if session.has_given_up or not traded_wh else []
    parties = set(map(market.town.party, at_fault))
    if any(any(bill.trades_wh) for bill in bills if bill.party_id not in parties):
        return note, at_fault
    reason = (await coordinator.read(session_id)).progress.reason
    if at_fault or (reason and not is_new):  # or void by an outage
        return None, at_fault
    return f"{note}: the session is void ({reason})" if reason else note, []


def _opening(market: Market, period: Period, homes: list[Home], left_out: dict[str, str]) -> Opening | None:
    slots = market.slots_of(market.day(period.slot_start_s))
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
    if market.settings.trading.coordination == "admm":
        return open_by_admm(community, slot_start_s=slots.start)
    inside = np.array([price.inside for price in prices_of(period)]) * WH_PER_KWH / NANO
    return plan_together(homes, community, slot_start_s=slots.start, inside_per_kwh=inside, failed=left_out)


def _at_pace(terms: Terms, pace: int) -> Terms:
    """Stretch a session's timeouts on an accelerated test ledger, so that they last as long in real time."""
    wait_s = min(terms.round_s * pace, max(terms.round_s, LONGEST_STEP_S))
    return replace(terms, join_s=wait_s, round_s=wait_s, confirm_s=wait_s)
