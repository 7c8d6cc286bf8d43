"""A home's agent in an ADMM session: it joins, submits trades, answers proposals, and reads its bill.

The home only sends what `chaincode.transactive.messages` describes: that it takes part, one trade per slot
(or partner and slot) and iteration, yes or no to its whole trade, and under `bargaining` its saving.
"""

import math
from dataclasses import dataclass

import numpy as np

from chaincode.api import Int64Array
from chaincode.transactive.errors import (
    AlreadyJoined,
    AlreadySubmitted,
    ClosedProposal,
    ClosedRound,
    NotAwaited,
    WrongPhase,
)
from chaincode.transactive.messages import BillRef, Confirm, Join, SessionId, SessionView, SubmitDecision
from chaincode.transactive.records import Bill, Phase, TradeStatus
from chaincode.transactive.rounding import own_wh
from chaincode.transactive.terms import Billing, Form, Terms
from market.homes.checks import SolveFailed
from market.homes.home import Schedule
from market.homes.solver import HomeSolver
from market.transactive.terms import ROUNDING_KWH, check_offer, registered_limit_wh, rounding_bound
from market.transactive.waiting import ENDED
from market.units import NANO, Array, from_nano, from_pico, from_wh, to_nano, to_nano_kwh
from network.client import AsyncClient, Refused
from wattloom.logs import log

DECISION_ERROR_KWH = 1e-6
"""Tolerance within which a home keeps its own decision: solver error, and rounding to 1e-9 kWh."""


def plan_to_keep(solver: HomeSolver, trade_kwh: Array, *, decided_kwh: Array) -> Schedule:
    """Return the home's best schedule that delivers a fixed trade, (T,) kWh.

    A home without any flexible device cannot use a watt-hour more than its load, and rounding may sell it
    one. Such a home leaves unused what its own decision (T,) had no use for, as far as rounding moves trades.

    Raises
    ------
    SolveFailed : the home cannot keep the trade
    """
    try:
        return solver.solve_fixed(trade_kwh)
    except SolveFailed:
        usable_kwh = decided_kwh - DECISION_ERROR_KWH
        return solver.solve_fixed(np.clip(usable_kwh, trade_kwh - ROUNDING_KWH, trade_kwh))


LEDGER_MOVED_ON = {
    refusal.code
    for refusal in (AlreadyJoined, AlreadySubmitted, ClosedProposal, ClosedRound, NotAwaited, WrongPhase)
}
"""Refusals after which the agent reads the session again, because it has moved on."""


@dataclass(frozen=True, slots=True)
class HomeSessionResult:
    """The outcome of a session for one home: its final plan, and its bill unless void or metered.

    `objective_before_rounding` is the cost of the home's last decision at the final prices, before the ledger
    balanced and rounded it to whole watt-hours. The homes' payments cancel, except for the imbalance.
    """

    bill: Bill | None
    plan: Schedule
    objective_before_rounding: float


class HomeAgent:
    """Takes part in a session for one home, with its key. After a crash it resumes from the ledger's state.

    `start_kwh` (T,) is a trade found off the ledger, from which the home starts a session of exchange form.
    """

    def __init__(
        self,
        solver: HomeSolver,
        client: AsyncClient,
        *,
        party_id: str,
        session_id: str,
        start_kwh: Array | None = None,
    ) -> None:
        self._solver = solver
        self._client = client
        self._party_id = party_id
        self._session = SessionId(session_id=session_id)
        self._start_kwh = start_kwh
        self._alone = solver.stand_alone()

    async def run(self) -> HomeSessionResult:
        """Take part until the session has ended."""
        height = (await self._client.describe()).height
        view = await self.step()
        if view.progress.phase in ENDED:
            return await self._finish(view)
        async for event in self._client.events(height + 1, contract="transactive"):
            if event.name == "opened":
                continue
            view = await self.step()
            if view.progress.phase in ENDED:
                break
        return await self._finish(view)

    async def step(self) -> SessionView:
        """Read the session and take this home's next step; return the session as read."""
        view = await self.read()
        await self.act(view)
        return view

    async def read(self) -> SessionView:
        """Read the session's state from the ledger, including this home's own decisions and anchors."""
        return await self._client.evaluate("transactive:read_session", self._session, SessionView)

    async def act(self, view: SessionView) -> None:
        """Join, submit a trade or answer a proposal, whichever the session expects from this home now."""
        try:
            if view.own is None and view.progress.phase is Phase.JOINING:
                await self._client.submit("transactive:join", self._joining(view.session.terms))
            elif view.progress.phase is Phase.ITERATING and view.own is not None and not view.own.decided:
                await self._decide(view)
            elif view.progress.phase is Phase.CONFIRMING:
                await self._answer(view)
        except Refused as refusal:
            if refusal.code not in LEDGER_MOVED_ON:
                raise
            log.info("overtaken", party_id=self._party_id, code=refusal.code)

    def _joining(self, terms: Terms) -> Join:
        """Check the session's terms, and return the request to join. May raise `TermsDeclined`."""
        check_offer(terms, self._solver.home)
        if self._start_kwh is None:
            return Join(session_id=self._session.session_id)
        limit_wh = registered_limit_wh(self._solver.home)
        start = to_nano_kwh(self._start_kwh, limit_wh=limit_wh)
        return Join(session_id=self._session.session_id, start_nano_kwh=start)

    async def _decide(self, view: SessionView) -> SubmitDecision:
        own = view.own
        assert own is not None  # noqa: S101 - for the type checker: the caller has looked
        decision = SubmitDecision(
            session_id=self._session.session_id,
            iteration=view.progress.iteration,
            trades_nano_kwh=to_nano_kwh(self._best_trade(view), limit_wh=own.limit_wh),
        )
        await self._client.submit("transactive:submit_decision", decision)
        return decision

    def _best_trade(self, view: SessionView) -> Array:
        """Return the trade that the home submits in this iteration, (T,) or (N-1, T), kWh.

        That is its answer to the iteration's prices and anchors. If the home may be held to it and would pay
        more than alone, it decides from no trade instead, which is never a loss.
        """
        answer = self._answer_to_anchors(view)
        rows = answer.reshape(-1, view.session.terms.slots)
        if not may_bill(view) or self._saving(rows.sum(axis=0), view, decided_kwh=rows.sum(axis=0)) >= 0:
            return answer
        partners = len(rows)
        nothing = np.zeros(view.session.terms.slots)
        prices = from_pico(view.mu_pico_per_kwh)
        rho = view.rho_nano / NANO / partners
        net = self._solver.solve_exchange(prices, nothing, rho)
        return np.broadcast_to(net / partners, answer.shape)

    def _answer_to_anchors(self, view: SessionView) -> Array:
        own, terms = view.own, view.session.terms
        assert own is not None  # noqa: S101
        rho = view.rho_nano / 1e9
        anchor = from_nano(own.anchor_nano_kwh)
        if terms.form is Form.EXCHANGE:
            return self._solver.solve_exchange(from_pico(view.mu_pico_per_kwh), anchor, rho)
        rows = (-1, terms.slots)
        return self._solver.solve_pairwise(
            from_pico(terms.start_prices()),
            anchor.reshape(rows),
            from_pico(own.multipliers_pico_per_kwh).reshape(rows),
            rho,
        )

    async def _answer(self, view: SessionView) -> None:
        own = view.own
        if own is None or own.proposed_wh is None or own.trade_status is not TradeStatus.AWAITED:
            return
        accept = self._accepts(own.proposed_wh, view)
        answer = Confirm(
            session_id=self._session.session_id,
            proposal=view.progress.proposal,
            accept=accept,
            withdraw=not accept and self._withdraws(view),
            saving_nano=self._declared_nano(own.proposed_wh, view) if accept else 0,
        )
        await self._client.submit("transactive:confirm", answer)

    def _accepts(self, proposed_wh: Int64Array, view: SessionView) -> bool:
        """Tell whether the home can deliver a proposed trade and, rounding aside, loses nothing by it."""
        return self._saving(from_wh(proposed_wh), view) >= -self._rounding(view)

    def _withdraws(self, view: SessionView) -> bool:
        """Tell whether paying the withdrawal fee costs the home less than keeping its own decision."""
        own = view.own
        per_wh = view.session.terms.withdrawal_nano_per_wh()
        assert own is not None and own.proposed_wh is not None  # noqa: S101, PT018 - the caller has looked
        leaving = per_wh * sum(map(abs, own.proposed_wh)) / NANO
        return self._saving(self._whole_decision(view), view) < -max(leaving, self._rounding(view))

    def _rounding(self, view: SessionView) -> float:
        return rounding_bound(self._solver.home, from_pico(view.mu_pico_per_kwh))

    def _saving(self, trade_kwh: Array, view: SessionView, *, decided_kwh: Array | None = None) -> float:
        """Return what a trade saves against being alone, $; minus infinity where the home cannot keep it.

        The dual price counts, even if the session bills a fixed one: the home accepted that by joining.
        """
        try:
            plan = self._plan(trade_kwh, view, decided_kwh=decided_kwh)
        except SolveFailed:
            return -math.inf
        return (
            self._alone.objective - plan.objective - float(np.dot(trade_kwh, from_pico(view.mu_pico_per_kwh)))
        )

    def _declared_nano(self, proposed_wh: Int64Array, view: SessionView) -> int:
        """Return what the home declares to save, within what the terms allow (0 but under `bargaining`)."""
        limit_nano = view.session.terms.saving_limit_nano
        if not limit_nano:
            return 0
        saving_nano = math.floor(self._saving(from_wh(proposed_wh), view) * NANO)
        return min(max(0, saving_nano), limit_nano)

    def _whole_decision(self, view: SessionView) -> Array:
        """Return the home's last decision in whole watt-hours, as the ledger would fix it, kWh."""
        return from_wh(own_wh(to_nano(trade)) for trade in self._decided_kwh(view).tolist())

    async def _finish(self, view: SessionView) -> HomeSessionResult:
        settled = view.progress.phase is Phase.SETTLED and view.own is not None
        if not settled:
            return HomeSessionResult(
                bill=None, plan=self._alone, objective_before_rounding=self._alone.objective
            )
        if view.session.terms.metered:
            plan = self._plan(self._decided_kwh(view), view)
            return HomeSessionResult(bill=None, plan=plan, objective_before_rounding=plan.objective)
        asked = BillRef(session_id=self._session.session_id, party_id=self._party_id)
        bill = await self._client.evaluate("transactive:read_bill", asked, Bill)
        decided_kwh = self._decided_kwh(view)
        payment = float(np.dot(decided_kwh, from_pico(view.mu_pico_per_kwh)))
        return HomeSessionResult(
            bill=bill,
            plan=self._plan(from_wh(bill.trades_wh), view),
            objective_before_rounding=self._plan(decided_kwh, view).objective + payment,
        )

    def _plan(self, trade_kwh: Array, view: SessionView, *, decided_kwh: Array | None = None) -> Schedule:
        decided = self._decided_kwh(view) if decided_kwh is None else decided_kwh
        return plan_to_keep(self._solver, trade_kwh, decided_kwh=decided)

    @staticmethod
    def _decided_kwh(view: SessionView) -> Array:
        """Return the home's last decision, (T,): net of all partners in pairwise form."""
        own, slots = view.own, view.session.terms.slots
        assert own is not None  # noqa: S101
        return np.asarray(from_nano(own.trades_nano_kwh).reshape(-1, slots).sum(axis=0))


def may_bill(view: SessionView) -> bool:
    """Tell whether this may be the last iteration, whose prices are billed even without convergence."""
    terms, progress = view.session.terms, view.progress
    latest_s = progress.deadline_s + terms.round_s + terms.confirm_s
    ends = progress.iteration == terms.max_iterations or terms.slot_start_s <= latest_s
    return ends and terms.billing is not Billing.FIXED and not terms.metered
