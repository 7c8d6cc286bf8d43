"""Locust users for all of a town's portal traffic, scheduled by `wattloom loadtest run town`."""

import random
from argparse import ArgumentParser
from collections.abc import Iterator
from functools import cache
from itertools import cycle
from pathlib import Path
from typing import TypeVar

import msgspec
from locust import events, task

from identity.credentials import SigningKey
from loadtest.generator.browser import new_browser, read_page
from loadtest.generator.measured_user import MeasuredUser
from loadtest.generator.plugin import script, tally
from loadtest.generator.process import Residents
from loadtest.generator.traffic import Activity
from market.agents import pairing
from market.agents.control.balance import BalanceAnswer, BalanceReport
from market.home_app.utility import PortalClient

RecordT = TypeVar("RecordT", bound=msgspec.Struct)

PAGES = ("/today", "/market", "/today", "/today", "/today", "/today", "/money", "/today", "/today", "/today")


class Turns:
    """Cycles through the homes for each activity, so that no request hits a cache or a rate limit."""

    def __init__(self, residents: Residents) -> None:
        agents = [
            PortalClient(residents.portal, SigningKey.load(Path(file)), home=home)
            for home, file in residents.agent_keys.items()
        ]
        self.portal = residents.portal
        self.reporting: Iterator[PortalClient] = cycle(agents)
        self.asking: Iterator[PortalClient] = cycle(agents)
        self.cookies = cycle(residents.cookies)
        self.pages = cycle(PAGES)


@cache
def _turns(file: str) -> Turns:
    return Turns(msgspec.json.decode(Path(file).read_bytes(), type=Residents))


class Resident(MeasuredUser):
    """Sends portal requests for each home in turn, using the client code of `wattloom home run`."""

    def prepare(self) -> None:
        """Read the homes' keys and cookies."""
        self.turns = _turns(self.environment.parsed_options.residents)

    @task
    def act(self) -> None:
        """Do what is due next."""
        tasks = {Activity.REPORT: self._report, Activity.NEWS: self._ask_for_news, Activity.VIEW: self._view}
        tasks[Activity(script.popleft())]()

    def _report(self) -> None:
        report = BalanceReport(draw_w=random.uniform(-3_000, 3_000), less_w=1_000, more_w=1_000)
        self._call(next(self.turns.reporting), pairing.BALANCE, report, BalanceAnswer)

    def _ask_for_news(self) -> None:
        utility = next(self.turns.asking)
        self._call(utility, pairing.MARKET, pairing.Nothing(), pairing.MarketFacts)
        self._call(utility, pairing.BILLS, pairing.KnownBills(marks={}), pairing.NewBills)

    def _view(self) -> None:
        path = next(self.turns.pages)
        with new_browser() as browser:
            browser.cookies.set("session", next(self.turns.cookies))
            size = read_page(self, browser, self.turns.portal, path)
        tally.received[path] += size

    def _call(self, utility: PortalClient, path: str, asked: msgspec.Struct, kind: type[RecordT]) -> None:
        with self.measure("POST", path, lambda: utility.call(path, asked, kind)) as answer:
            assert not isinstance(answer, BalanceAnswer) or answer.has_consent, (
                "the portal has not taken the report"
            )
        tally.received[path] += len(msgspec.json.encode(answer))


def _add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--residents", help="File of homes that `wattloom loadtest run town` has written.")


events.init_command_line_parser.add_listener(_add_options)
