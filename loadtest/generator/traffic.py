"""The request rates of a town, derived from its number of homes, own agents and page views."""

import math
from collections.abc import Mapping
from enum import StrEnum
from random import Random
from typing import Annotated, Final

from msgspec import Meta, Struct

from chaincode.transactive.masked_records import MAX_AGENTS
from wattloom import DAY_S

SLOT_S: Final = 900
REPORT_S, NEWS_S, TICK_S = 15, 600, 20
"""The polling intervals of `wattloom home run`, s. All agents notice a new slot within one tick."""

TOWN_HOMES, AT_HOME_PERCENT, VIEWS_A_DAY = 100, 10, 5
PEAK_HOUR_SHARE: Final = 0.2
"""The share of a day's page views that falls in the busiest hour."""


class Activity(StrEnum):
    """One thing that a home does; it may take several requests."""

    REPORT = "report"
    """An agent at home reports to the live balance."""
    NEWS = "news"
    """An agent asks the portal for the market's settings and its bills, and the ledger for the time."""
    SLOT = "slot"
    """An agent asks the ledger for trades, prices, limits and events, to plan a new slot."""
    VIEW = "view"
    """A person visits the portal: mostly to read a page, sometimes to sign in, order or search."""
    ANSWER = "answer"
    """An agent at home, or the service, answers a round of the session."""
    LOOK = "look"
    """An agent reads a round's price without taking part, because the session is full."""
    HOSTED = "hosted"
    """The service takes part in a round for a hosted home."""
    BLOCK = "block"
    """The ledger makes a block."""


AT_PORTAL: Final = (Activity.REPORT, Activity.NEWS, Activity.VIEW)
"""The activities that Locust's users perform."""

Rates = Mapping[Activity, float]
"""The rate of each activity, per second."""


class Traffic(Struct, frozen=True, kw_only=True):
    """The load of a town. All agents at home report to the live balance; `views_a_day` is per home."""

    homes: Annotated[int, Meta(gt=0)]
    at_home_percent: float = AT_HOME_PERCENT
    views_a_day: float = VIEWS_A_DAY

    @property
    def agents(self) -> int:
        """How many homes run their own agent."""
        return round(self.homes * self.at_home_percent / 100)

    @property
    def invited(self) -> int:
        """The number of agents at home that a day-ahead session has room for."""
        return min(self.agents, MAX_AGENTS)

    def mean(self) -> Rates:
        """Return the rates over a day, without its session."""
        return {
            **self.steady(),
            Activity.SLOT: self.agents / SLOT_S,
            Activity.VIEW: self.homes * self.views_a_day / DAY_S,
        }

    def steady(self) -> Rates:
        """Return the rates within a slot of the portal's peak hour."""
        return {
            Activity.REPORT: self.agents / REPORT_S,
            Activity.NEWS: self.agents / NEWS_S,
            Activity.VIEW: self.homes * self.views_a_day * PEAK_HOUR_SHARE / 3_600,
        }

    def busiest(self) -> Rates:
        """Return the rates at the start of a slot in the portal's peak hour."""
        return {**self.steady(), Activity.SLOT: self.agents / TICK_S}

    def in_session(self, rounds: int) -> dict[Activity, float]:
        """Return how often each session activity occurs in a session of `rounds` rounds."""
        return {
            Activity.ANSWER: (self.invited + 1) * rounds,
            Activity.LOOK: (self.agents - self.invited) * rounds,
            Activity.HOSTED: (self.homes - self.agents) * rounds,
        }


def schedule(rates: Rates, from_s: float, until_s: float) -> list[tuple[float, Activity]]:
    """Return the activities that are due between `from_s` and `until_s`, with their times, in order.

    Each action is due at a random time within its own interval. This gives a short step its full load, and
    includes even rare activities.
    """
    due: list[tuple[float, Activity]] = []
    for activity, per_s in rates.items():
        for number in range(math.ceil(from_s * per_s), math.ceil(until_s * per_s)):
            start_s = number / per_s
            due.append(
                (Random(f"{activity}{number}").uniform(start_s, min(start_s + 1 / per_s, until_s)), activity)
            )
    return sorted(due)
