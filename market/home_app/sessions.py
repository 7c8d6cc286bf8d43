"""Day-ahead sessions at home: the home's own agent takes part, and stores the resulting plan."""

import asyncio
from collections.abc import Sequence
from datetime import date, timedelta
from functools import partial
from typing import Final

import msgspec

from market.agents.agent import Agent
from market.agents.forecast.outlook import day_problems
from market.home_app.checks.keys import prove_keys
from market.home_app.link import MarketLink
from market.home_app.page.status import SessionDay
from market.home_app.store import HomeStore
from market.homes.many_homes import ManyHomes
from market.transactive.participant import Participant
from market.transactive.waiting import await_session
from wattloom.logs import log

KEPT_DAYS: Final = 3
LOOK_S: Final = 300
"""Interval at which a home that waits for a session checks whether the day has begun without one, s."""


class PlannedDay(msgspec.Struct, frozen=True, kw_only=True):
    """A session's outcome for a day, with the planned energy from neighbours and net import, (T,) Wh."""

    session: SessionDay
    plan_wh: list[int]
    flow_wh: list[int] = []


class OwnSessions:
    """A home's recent sessions. It also serves as the `Memory` of its participant."""

    def __init__(self, store: HomeStore) -> None:
        self._store = store
        self.days = store.note("sessions", list[PlannedDay]) or []

    def load(self) -> bytes | None:
        """Return the participant's state."""
        return self._store.note("participant", bytes)

    def save(self, state: bytes) -> None:
        """Replace the participant's state, durably."""
        self._store.put_note("participant", state)

    def planned(self, day: date) -> Sequence[int] | None:
        """Return the home's plan of a day; None if it has none."""
        return next((each.plan_wh for each in self.days if each.session.day == day), None)

    def flows(self, day: date) -> Sequence[int] | None:
        """Return a day's planned net import per slot, Wh; empty unless it is included in a group's sum."""
        return next((each.flow_wh for each in self.days if each.session.day == day), None)

    async def take_part(self, link: MarketLink, agent: Agent) -> None:
        """Join tomorrow's session if the home trades then; return when the session or today is over."""
        calendar, clock = link.facts.calendar, link.clock
        day = calendar.day(clock.now_s()) + timedelta(days=1)
        if self.planned(day) is not None or not link.store.known.trades_on(day):
            return
        slots = calendar.slots_of(day)
        session = asyncio.ensure_future(await_session(link.client, link.facts.party_id, slots.start))
        try:
            while not session.done():
                if calendar.day(clock.now_s()) != day - timedelta(days=1):
                    return
                pause = asyncio.ensure_future(clock.sleep(LOOK_S))
                try:
                    await asyncio.wait({session, pause}, return_when=asyncio.FIRST_COMPLETED)
                finally:
                    pause.cancel()
        finally:
            session.cancel()
        session_id = session.result()
        if agent.model_fault:
            return  # it could not follow a plan; its status says why
        if not (problems := day_problems([agent], slots, at_s=clock.now_s())):
            return  # the home has no history to forecast from yet
        can_prove = bool(link.checker.report.genesis_hash)
        prover = partial(prove_keys, link.client, link.checker.prove) if can_prove else None
        participant = Participant(link.client, link.facts.party_id, self, prove_keys=prover)
        found = await participant.run(session_id, ManyHomes(problems, uses_batches=agent.uses_batches))
        prices = [] if found.prices_per_kwh is None else found.prices_per_kwh.tolist()
        ended = SessionDay(day=day, standing=found.standing, prices_per_kwh=prices)
        flow_wh = [] if found.flows_wh is None else found.flows_wh[0].tolist()
        planned = PlannedDay(session=ended, plan_wh=found.plans_wh[0].tolist(), flow_wh=flow_wh)
        self.days = [*self.days, planned][-KEPT_DAYS:]
        self._store.put_note("sessions", self.days)
        log.info(
            found.standing.sentence, day=str(day), standing=found.standing.value, rounds=found.iterations
        )
