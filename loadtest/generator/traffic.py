"""What a town asks of its servers: rates follow from the number of homes and two stated shares."""

import math
from collections.abc import Mapping
from enum import StrEnum
from random import Random
from typing import Annotated, Final

from msgspec import Meta, Struct

from chaincode.transactive.masked_records import MAX_AGENTS
from wattloom import DAY_S

REPORT_S, NEWS_S, TICK_S, SLOT_S = 15, 600, 20, 900
"""The pauses of `wattloom home run`; all agents notice a new slot within one tick."""

AT_HOME_PERCENT, VIEWS_A_DAY = 10, 5
PEAK_HOUR_SHARE: Final = 0.2
"""Of a day's page views."""


class Activity(StrEnum):
    """One thing that a home does; it may take several requests."""

    REPORT = "report"
    """An agent at home reports to the live balance."""
    NEWS = "news"
    """It asks the portal for the market's facts and its bills, and the ledger for the time."""
    SLOT = "slot"
    """It asks the ledger for trades, prices, limits and events, to plan a new slot."""
    VIEW = "view"
    """A person reads a page of the portal."""
    ANSWER = "answer"
    """An agent at home, or the service, answers a round of the session."""
    LOOK = "look"
    """An agent that the session has no room for reads a round's price."""
    HOSTED = "hosted"
    """The service takes part in a round for a hosted home."""
    BLOCK = "block"
    """The ledger makes a block."""


Rates = Mapping[Activity, float]
"""Activities in a second."""


class Traffic(Struct, frozen=True, kw_only=True):
    """A town. All agents at home follow the live balance; `views_a_day` is for each home."""

    homes: Annotated[int, Meta(gt=0)]
    at_home_percent: float = AT_HOME_PERCENT
    views_a_day: float = VIEWS_A_DAY

    @property
    def agents(self) -> int:
        """How many homes run their own agent."""
        return round(self.homes * self.at_home_percent / 100)

    @property
    def invited(self) -> int:
        """How many of them a session takes."""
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
        """Return the rates as a slot of that hour begins."""
        return {**self.steady(), Activity.SLOT: self.agents / TICK_S}

    def in_session(self, rounds: int) -> dict[Activity, float]:
        """Return how much a session of so many rounds has of each of its activities."""
        return {
            Activity.ANSWER: (self.invited + 1) * rounds,
            Activity.LOOK: (self.agents - self.invited) * rounds,
            Activity.HOSTED: (self.homes - self.agents) * rounds,
        }


def schedule(rates: Rates, from_s: float, until_s: float) -> list[tuple[float, Activity]]:
    """Return what is due in a part of a step, in order.

    Each action has an interval of its own, and comes at random within it. So chance does not lighten a short
    step, and no rare activity is left out.
    """
    due: list[tuple[float, Activity]] = []
    for activity, per_s in rates.items():
        for number in range(math.ceil(from_s * per_s), math.ceil(until_s * per_s)):
            start_s = number / per_s
            due.append(
                (Random(f"{activity}{number}").uniform(start_s, min(start_s + 1 / per_s, until_s)), activity)
            )
    return sorted(due)
