"""Many homes in a session of firm trades: each is a `HomeAgent` under its own key.

The host wakes them at each step, and solves their answers to prices in one batch.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Protocol, TypeVar

import numpy as np

from chaincode.api import Record
from chaincode.transactive.messages import PageOfRecords, SessionView
from chaincode.transactive.records import Bill, Phase
from chaincode.transactive.terms import Form
from market.homes.checks import FloatArray
from market.homes.community_solver import CommunitySolver
from market.homes.home import Home
from market.homes.isolation import HOME_FAULTS
from market.homes.solver import HomeSolver
from market.transactive.agent import HomeAgent
from market.transactive.sessions import SessionCoordinator
from market.transactive.terms import TermsDeclined
from market.transactive.waiting import ENDED
from market.units import NANO, from_nano, from_pico
from network.client import AsyncClient, Refused, list_all_async
from wattloom.logs import log

PAGE = 1_000
DROPOUTS: Final = (Refused, TermsDeclined, *HOME_FAULTS)
RecordT = TypeVar("RecordT", bound=Record)


class SessionClock(Protocol):
    """The time by which a session's steps end."""

    async def wait_until(self, time_s: int) -> None:
        """Return once it is `time_s`."""
        ...


@dataclass(frozen=True, slots=True)
class HostedHome:
    """One home, the client that acts for it, and the trades (T,) from which it starts, if any are agreed."""

    party_id: str
    home: Home
    client: AsyncClient
    start_kwh: FloatArray | None


class _BatchedAgent(HomeAgent):
    """An agent whose host has solved its answer; it stays out of a step in which the ledger refuses it."""

    def __init__(self, hosted: HostedHome, solver: HomeSolver, session_id: str) -> None:
        super().__init__(
            solver, hosted.client, party_id=hosted.party_id, session_id=session_id, start_kwh=hosted.start_kwh
        )
        self.answer_kwh: FloatArray | None = None

    def _answer_to_anchors(self, view: SessionView) -> FloatArray:
        return super()._answer_to_anchors(view) if self.answer_kwh is None else self.answer_kwh

    async def try_read(self) -> SessionView | None:
        """Return the session, or None if the home has ended its agent's key."""
        try:
            return await self.read()
        except Refused as refusal:
            self._log_dropout(refusal)
            return None

    async def try_act(self, view: SessionView) -> None:
        """Take the home's step; one that lacks money or a plan, or declines the terms, stops no other."""
        try:
            await self.act(view)
        except DROPOUTS as error:
            self._log_dropout(error)

    def _log_dropout(self, error: Exception) -> None:
        log.warning("home stays out of the session", party_id=self._party_id, reason=str(error))


class HostedSession:
    """Takes part in a session for many homes; all that it needs to go on after a stop is on the ledger.

    Parameters
    ----------
    coordinator : sees the bills of all homes
    """

    def __init__(
        self, session_id: str, homes: Sequence[HostedHome], coordinator: AsyncClient, clock: SessionClock
    ) -> None:
        self._id, self._clock, self._client = session_id, clock, coordinator
        self._parties = {each.party_id for each in homes}
        solvers = [HomeSolver(each.home) for each in homes]
        self._batch = CommunitySolver(solvers)
        self._agents = [
            _BatchedAgent(each, solver, session_id) for each, solver in zip(homes, solvers, strict=True)
        ]

    async def run(self) -> list[Bill]:
        """Take part to the end; return the homes' bills, or none if the session was void or metered."""
        session = SessionCoordinator(self._client)
        view = await session.read(self._id)
        while view.progress.phase not in ENDED and self._agents:
            await self._step(view)
            after = await session.read(self._id)
            if after.progress == view.progress:  # others are awaited, until the deadline at most
                await self._clock.wait_until(after.progress.deadline_s + 1)
                after = await session.read(self._id)
            view = after
        asked = PageOfRecords(session_id=self._id, limit=PAGE)
        bills = list_all_async(self._client, "transactive:list_bills", asked, Bill)
        return [bill async for bill in bills if bill.party_id in self._parties]

    async def _step(self, shared: SessionView) -> None:
        views = await asyncio.gather(*(agent.try_read() for agent in self._agents))
        answers = self._answers(shared, views)
        acts = []
        for row, (agent, view) in enumerate(zip(self._agents, views, strict=True)):
            if view is not None:
                has_moved_on = view.progress.iteration != shared.progress.iteration
                agent.answer_kwh = None if answers is None or has_moved_on else answers[row]
                acts.append(agent.try_act(view))
        await asyncio.gather(*acts)

    def _answers(self, shared: SessionView, views: Sequence[SessionView | None]) -> FloatArray | None:
        """Solve all homes' trades for the open ADMM iteration, (N, T) kWh; None unless in exchange form."""
        if shared.progress.phase is not Phase.ITERATING or shared.session.terms.form is not Form.EXCHANGE:
            return None
        anchors = np.zeros(self._batch.shape)
        for row, view in enumerate(views):
            if view is not None and view.own is not None:
                anchors[row] = from_nano(view.own.anchor_nano_kwh)
        prices_per_kwh, rho = from_pico(shared.mu_pico_per_kwh), shared.rho_nano / NANO
        try:
            return self._batch.solve_exchange(prices_per_kwh, anchors, rho)
        except HOME_FAULTS:  # each agent then solves its own, and only the one that fails drops out
            return None
