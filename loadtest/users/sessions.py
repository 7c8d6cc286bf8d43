"""Home agents in day-ahead sessions: each reads the prices, and answers with a day's trades."""

import random
from itertools import cycle

from locust import task

from chaincode.api import Int64Array
from chaincode.transactive.messages import Join, OpenSession, Receipt, SessionId, SessionView, SubmitDecision
from chaincode.transactive.records import Phase
from chaincode.transactive.terms import Absent, Terms
from loadtest.generator.ledger_user import LedgerUser
from loadtest.generator.traffic import SLOT_S

HOMES, SLOTS = 4, 96
KWH = 10**9


class HomeAgent(LedgerUser):
    """Acts for each home of one session in turn; an organisation may have 100 sessions open.

    Their trades are random, so they never agree, and the generator solves no models.
    """

    def prepare(self) -> None:
        """Open a session of new homes, and let them join."""
        homes = [self.community.add_home() for _ in range(HOMES)]
        self.session_id, self.turns = self.community.new_name(), cycle(homes)
        terms = Terms(
            slot_start_s=self.community.open_day_s(),
            slot_s=SLOT_S,
            slots=SLOTS,
            rho_nano=10**6,
            primal_tolerance_nano_kwh=1_000,
            dual_tolerance_nano_per_kwh=1_000,
            max_iterations=10_000,
            join_s=600,
            round_s=600,
            confirm_s=600,
            price_cap_nano_per_wh=self.community.prices.grid_nano_per_wh,
            repair_limit_wh=0,
            absent=Absent.ZERO,
        )
        parties = sorted(home.party_id for home in homes)
        session = OpenSession(session_id=self.session_id, homes=parties, terms=terms)
        self.community.add_member("coordinator").client.submit("transactive:open_session", session)
        for home in homes:
            home.client.submit("transactive:join", Join(session_id=self.session_id))
        self.iteration = 1

    @task
    def answer_prices(self) -> None:
        """Read the session's prices and submit trades; the last answer makes the ledger update the prices."""
        self.member, session_id = next(self.turns), self.session_id
        with self.evaluate("transactive:read_session", SessionId(session_id=session_id), SessionView) as view:
            assert len(view.mu_pico_per_kwh) == SLOTS, "the session has no price for each slot"
        iteration = max(self.iteration, view.progress.iteration)  # this home's gateway may be a block behind
        trades = Int64Array(random.choices(range(-KWH, KWH), k=SLOTS))
        decision = SubmitDecision(session_id=session_id, iteration=iteration, trades_nano_kwh=trades)
        with self.submit("transactive:submit_decision", decision, Receipt) as receipt:
            self.iteration = receipt.progress.iteration
        if receipt.progress.phase is not Phase.ITERATING:
            self.prepare()
