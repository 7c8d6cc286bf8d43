"""Run a session of firm trades for many hosted homes, each as a `HomeAgent` with its own key.

At each step, the host wakes the agents and computes their answers to the prices in one batch. A home's own
key can also submit decisions, which can keep the session from converging. In that case the host stops
answering, so that the session becomes void, and reports which home was the cause.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Protocol, TypeVar

import numpy as np

from chaincode.api import Int64Array, Mandate, Record
from chaincode.transactive.messages import PageOfRecords, SessionView, SubmitDecision
from chaincode.transactive.money import money_prices
from chaincode.transactive.records import Bill, Phase, Prices, TradeStatus
from chaincode.transactive.terms import Form, whole_decision
from market.agents.plan.day_ahead import beyond_mandate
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
    """The clock that decides when the steps of a session time out."""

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
    mandate: Mandate | None = None


class _BatchedAgent(HomeAgent):
    """An agent whose answers the host computes in a batch. It skips a step if the ledger refuses it."""

    def __init__(self, hosted: HostedHome, solver: HomeSolver, session_id: str, *, is_new: bool) -> None:
        super().__init__(
            solver, hosted.client, party_id=hosted.party_id, session_id=session_id, start_kwh=hosted.start_kwh
        )
        self.hosted = hosted
        self.answer_kwh: FloatArray | None = None
        self._is_overruled = self._is_stuck = False
        self._last_decision: tuple[int, Int64Array] | None = None
        self._is_new = is_new

    @property
    def is_displaced(self) -> bool:
        """Tell whether another key has submitted a decision for the home, or the agent cannot submit one."""
        return self._is_overruled or self._is_stuck

    async def _decide(self, view: SessionView) -> SubmitDecision:
        decision = await super()._decide(view)
        self._last_decision = decision.iteration, decision.trades_nano_kwh
        self._is_stuck = False
        return decision

    def _best_trade(self, view: SessionView) -> FloatArray:
        """Return the best trade, with zero in the slots whose price the mandate forbids.

        This check is needed because prices overshoot while ADMM iterates.
        """
        trade_kwh = super()._best_trade(view)
        duals = Prices(mu_pico_per_kwh=view.mu_pico_per_kwh, pooled_nano_kwh=Int64Array(()))
        prices = money_prices(view.session.terms, duals)
        return np.where(beyond_mandate(self.hosted.mandate, trade_kwh, prices), 0.0, trade_kwh)

    def _answer_to_anchors(self, view: SessionView) -> FloatArray:
        return super()._answer_to_anchors(view) if self.answer_kwh is None else self.answer_kwh

    async def try_read(self, shared: SessionView) -> SessionView | None:
        """Return the home's view of the session, or None if the home has revoked its agent's key."""
        # If a home is missing from a plan that was agreed in advance, the other homes need about a thousand
        # iterations to balance their trades.
        if self._is_new and self.hosted.start_kwh is not None and self._party_id not in shared.homes:
            self._is_stuck = True
        try:
            view = await self.read()
            self._check_decision(view)
        except (Refused, TermsDeclined) as error:
            self._drop_out(error, shared)
            return None
        return view

    def _check_decision(self, view: SessionView) -> None:
        """Detect whether another key has submitted a decision for the home.

        After a restart, the agent treats the decision that it finds on the ledger as its own.
        """
        own, progress = view.own, view.progress
        if progress.phase is Phase.JOINING or own is None:
            return
        if self._last_decision is None:
            self._last_decision = progress.iteration, own.trades_nano_kwh
            if self._is_new:
                start = self._joining(view.session.terms).start_nano_kwh
                self._last_decision = 0, start if len(start) else Int64Array.zeros(len(own.trades_nano_kwh))
        iteration, trades = self._last_decision
        is_early = progress.phase is Phase.ITERATING and own.decided and iteration < progress.iteration
        self._is_overruled |= is_early or own.trades_nano_kwh != trades

    async def try_act(self, view: SessionView) -> None:
        """Take the home's step. A home that lacks money or a plan, or declines the terms, drops out alone."""
        try:
            await self.act(view)
        except DROPOUTS as error:
            self._drop_out(error, view)

    def _drop_out(self, error: Exception, view: SessionView) -> None:
        self._is_stuck |= view.progress.phase is Phase.ITERATING and self._party_id in view.homes
        log.warning("home stays out of the session", party_id=self._party_id, reason=str(error))


class HostedSession:
    """Takes part in a session for many homes. After a restart, it can continue from the ledger's state.

    Parameters
    ----------
    coordinator : a client that may read the bills of all homes
    is_new : the caller has just opened the session, so no step in it is from before a restart
    needs_all : let the session become void unless all homes have joined it; the caller can then open another
        session
    """

    def __init__(
        self,
        session_id: str,
        homes: Sequence[HostedHome],
        coordinator: AsyncClient,
        clock: SessionClock,
        *,
        is_new: bool = False,
        needs_all: bool = False,
    ) -> None:
        self._id = session_id
        self._clock = clock
        self._client = coordinator
        self._parties = {each.party_id for each in homes}
        solvers = [HomeSolver(each.home) for each in homes]
        self._batch = CommunitySolver(solvers)
        self._is_new = is_new
        self._needs_all = needs_all
        self.has_given_up = False
        self._agents = [
            _BatchedAgent(each, solver, session_id, is_new=is_new)
            for each, solver in zip(homes, solvers, strict=True)
        ]

    async def run(self) -> list[Bill]:
        """Take part until the session ends or the host gives up; return the bills that the homes have."""
        session = SessionCoordinator(self._client)
        view = await session.read(self._id)
        while view.progress.phase not in ENDED and self._agents:
            await self._step(view)
            if self.has_given_up:
                return []
            after = await session.read(self._id)
            if after.progress == view.progress:  # others are awaited, until the deadline at most
                await self._clock.wait_until(after.progress.deadline_s + 1)
                after = await session.read(self._id)
            view = after
        return [bill for bill in await read_bills(self._client, self._id) if bill.party_id in self._parties]

    async def homes_at_fault(self) -> list[str]:
        """Return the homes whose agents were displaced, or if there are none, the homes that withdrew."""
        shared = await SessionCoordinator(self._client).read(self._id)
        if displaced := [each.hosted.home.home_id for each in self._agents if each.is_displaced]:
            return displaced
        views = await asyncio.gather(*(agent.try_read(shared) for agent in self._agents))
        return [
            agent.hosted.home.home_id
            for agent, view in zip(self._agents, views, strict=True)
            if (agent.hosted.party_id in shared.homes if view is None else _has_withdrawn(view))
        ]

    async def has_left_out_a_home(self) -> bool:
        """Tell whether the ledger has cancelled a home's trades so that the other homes' trades balance."""
        shared = await SessionCoordinator(self._client).read(self._id)
        views = await asyncio.gather(*(agent.try_read(shared) for agent in self._agents))
        return any(view is not None and _is_left_out(view) for view in views)

    async def _step(self, shared: SessionView) -> None:
        """Take the next step for all homes, or give up the session if an agent has been displaced.

        A session cannot be cancelled, but it becomes void if the homes stop answering. A silent home may be
        bound to its last decision, so no home answers to prices or anchors that another key has influenced.
        """
        if self._needs_all and self._begins_without_a_home(shared):
            return
        views = await asyncio.gather(*(agent.try_read(shared) for agent in self._agents))
        is_first = shared.progress.iteration <= 1 and not self._is_new  # homes may have joined by themselves
        iterates = any(view is not None and view.progress.phase is Phase.ITERATING for view in views)
        if iterates and not is_first and any(agent.is_displaced for agent in self._agents):
            self.has_given_up = True
            return
        answers = self._answers(shared, views)
        acts = []
        for row, (agent, view) in enumerate(zip(self._agents, views, strict=True)):
            if view is not None and view.progress.phase is shared.progress.phase:
                has_moved_on = view.progress.iteration != shared.progress.iteration
                agent.answer_kwh = None if answers is None or has_moved_on else answers[row]
                acts.append(agent.try_act(view))
        await asyncio.gather(*acts)

    def _begins_without_a_home(self, shared: SessionView) -> bool:
        """Tell whether joining has ended without one of the homes, and nobody has decided yet."""
        progress = shared.progress
        begins = progress.phase is Phase.ITERATING and progress.iteration == 1 and not progress.present
        return begins and not self._parties.issubset(shared.homes)

    def _answers(self, shared: SessionView, views: Sequence[SessionView | None]) -> FloatArray | None:
        """Solve all homes' trades for the open ADMM iteration, (N, T) kWh; None unless in exchange form."""
        if shared.progress.phase is not Phase.ITERATING or shared.session.terms.form is not Form.EXCHANGE:
            return None
        anchors = np.zeros(self._batch.shape)
        for row, view in enumerate(views):
            if view is not None and view.own is not None:
                anchors[row] = from_nano(view.own.anchor_nano_kwh)
        prices_per_kwh = from_pico(shared.mu_pico_per_kwh)
        rho = shared.rho_nano / NANO
        try:
            return self._batch.solve_exchange(prices_per_kwh, anchors, rho)
        except HOME_FAULTS:  # each agent then solves its own, and only the one that fails drops out
            return None


async def read_bills(coordinator: AsyncClient, session_id: str) -> list[Bill]:
    """Return the bills of a session. The list is empty unless the session has settled firm trades."""
    asked = PageOfRecords(session_id=session_id, limit=PAGE)
    return [bill async for bill in list_all_async(coordinator, "transactive:list_bills", asked, Bill)]


def _is_left_out(view: SessionView) -> bool:
    own = view.own
    if own is None or own.trade_status is not TradeStatus.FIXED or any(own.proposed_wh or ()):
        return False
    return any(whole_decision(own.trades_nano_kwh.values, view.session.terms))


def _has_withdrawn(view: SessionView) -> bool:
    return view.own is not None and view.own.trade_status is TradeStatus.WITHDRAWN
