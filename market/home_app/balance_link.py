"""The live balance for an agent at home: it sends its report to the portal and gets the signal back."""

import asyncio
from collections.abc import Callable, Sequence
from enum import StrEnum
from typing import TYPE_CHECKING, Final

from market.agents.control.live_balance import BalanceAnswer, BalanceReport, Signal
from market.households.consent import Purpose

if TYPE_CHECKING:  # `wattloom home status` loads no solver
    from market.agents.agent import Agent

BALANCE_S: Final = 15
"""Interval between two reports to the live balance, s."""

OLDEST_S: Final = 90
"""Maximum age of the telemetry that is reported, s."""


class BalanceStatus(StrEnum):
    """The state of the live balance for one home: off, without a signal, or the signal's direction."""

    OFF = "off"
    NO_SIGNAL = "no-signal"
    LESS = "less"
    MORE = "more"
    EVEN = "even"

    @property
    def sentence(self) -> str:
        """The state as a sentence for the family; the portal's catalogue has the German."""
        return _SENTENCES[self]


_SENTENCES: Final = {
    BalanceStatus.OFF: "Your devices do not follow the live balance. You can allow that in the portal.",
    BalanceStatus.NO_SIGNAL: "The live balance has no signal now, so your home looks after itself.",
    BalanceStatus.LESS: "Neighbours lack energy now, so your devices may draw less than planned.",
    BalanceStatus.MORE: "Neighbours have energy to spare now, so your devices may take more than planned.",
    BalanceStatus.EVEN: "The community is in balance now.",
}


class BalanceLink:
    """Caches the newest signal, so that no tick waits for the portal; `ask` sends a signed report."""

    def __init__(self, ask: Callable[[BalanceReport], BalanceAnswer]) -> None:
        self._ask = ask
        self._signal: Signal | None = None

    def signal_of(self, _agents: Sequence["Agent"], _at_s: int) -> Signal | None:
        """Return the newest signal; the control ignores it once it is stale."""
        return self._signal

    def status(self, agent: "Agent", at_s: int) -> BalanceStatus:
        """Return the state of the live balance for this agent."""
        if not agent.household.allows(Purpose.BALANCE):
            return BalanceStatus.OFF
        if self._signal is None or not self._signal.is_fresh(at_s):
            return BalanceStatus.NO_SIGNAL
        share = self._signal.share
        if share > 0:
            return BalanceStatus.MORE
        return BalanceStatus.LESS if share < 0 else BalanceStatus.EVEN

    async def exchange(self, agent: "Agent", at_s: int) -> bool:
        """Send the agent's balance report and cache the signal; return False if consent was withdrawn.

        Errors of `ask` are passed on.
        """
        seen, report = agent.telemetry, agent.report
        if seen is None or report is None or abs(at_s - seen.at_s) > OLDEST_S:
            self._signal = None
            return True
        answer = await asyncio.to_thread(self._ask, report)
        self._signal = answer.signal
        return answer.has_consent
