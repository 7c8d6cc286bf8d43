"""Locust users for all of a town's portal traffic, scheduled by `wattloom loadtest run town`."""

import random
from collections.abc import Iterator
from functools import cache
from itertools import cycle
from typing import TypeVar

import msgspec
from locust import task

from identity.credentials import SigningKey
from loadtest.generator.arrivals import LoadError
from loadtest.generator.measured_user import MeasuredUser
from loadtest.generator.plugin import script, tally
from loadtest.generator.traffic import Activity
from loadtest.generator.visits import Visits, visits_of
from market.agents import pairing
from market.agents.control.live_balance import BalanceAnswer, BalanceReport
from market.home_app.utility import PortalClient

RecordT = TypeVar("RecordT", bound=msgspec.Struct)


class Agents:
    """Cycles through the agents at home for each activity, so that no request hits a rate limit."""

    def __init__(self, visits: Visits) -> None:
        keys = visits.rehearsal.market_path / "keys"
        homes = random.sample(visits.plan.agents, len(visits.plan.agents))  # each worker has its own order
        agents = [
            PortalClient(visits.plan.portal, SigningKey.load(keys / home / "agent.key"), home=home)
            for home in homes
        ]
        self.reporting: Iterator[PortalClient] = cycle(agents)
        self.asking: Iterator[PortalClient] = cycle(agents)


_agents_of = cache(Agents)


class Resident(MeasuredUser):
    """Sends portal requests for each home in turn, using the client code of `wattloom home run`."""

    def prepare(self) -> None:
        """Read the homes' keys and cookies."""
        visits = visits_of(self.environment)
        if visits is None:
            raise LoadError("this file runs only through `wattloom loadtest run town`")
        self.visits = visits
        self.agents = _agents_of(visits)

    @task
    def act(self) -> None:
        """Do what is due next."""
        tasks = {Activity.REPORT: self._report, Activity.NEWS: self._ask_for_news, Activity.VIEW: self._view}
        tasks[Activity(script.popleft())]()

    def _report(self) -> None:
        report = BalanceReport(draw_w=random.uniform(-3_000, 3_000), less_w=1_000, more_w=1_000)
        self._call(next(self.agents.reporting), pairing.BALANCE, report, BalanceAnswer)

    def _ask_for_news(self) -> None:
        utility = next(self.agents.asking)
        self._call(utility, pairing.MARKET, pairing.Nothing(), pairing.MarketFacts)
        self._call(utility, pairing.BILLS, pairing.KnownBills(marks={}), pairing.NewBills)

    def _view(self) -> None:
        self.visits.visit(self)

    def _call(self, utility: PortalClient, path: str, asked: msgspec.Struct, kind: type[RecordT]) -> None:
        with self.measure("POST", path, lambda: utility.call(path, asked, kind)) as answer:
            assert not isinstance(answer, BalanceAnswer) or answer.has_consent, (
                "the portal has not taken the report"
            )
        tally.received[path] += len(msgspec.json.encode(answer))
