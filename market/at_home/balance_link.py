"""An agent at home and the live balance: its report goes to the portal, whose answer has the signal."""

import asyncio
from collections.abc import Callable, Sequence
from enum import StrEnum
from typing import TYPE_CHECKING, Final

from market.agents.consent import Purpose
from market.agents.control.balance import Answer, Report, Signal

if TYPE_CHECKING:  # `wattloom home status` loads no solver
    from market.agents.agent import Agent

BALANCE_S: Final = 15
"""Pause between two reports."""

OLDEST_S: Final = 90
"""Older telemetry is not reported."""


class Following(StrEnum):
    """What the live balance asks of a home now."""

    OFF = "off"
    NO_SIGNAL = "no-signal"
    LESS = "less"
    MORE = "more"
    EVEN = "even"

    @property
    def sentence(self) -> str:
        """The same for the family; the portal's catalogue has its German."""
        return _SENTENCES[self]


_SENTENCES: Final = {
    Following.OFF: "Your devices do not follow the live balance. You can allow that in the portal.",
    Following.NO_SIGNAL: "The live balance has no signal now, so your home looks after itself.",
    Following.LESS: "Neighbours lack energy now, so your devices may draw less than planned.",
    Following.MORE: "Neighbours have energy to spare now, so your devices may take more than planned.",
    Following.EVEN: "The community is in balance now.",
}


class BalanceLink:
    """Keeps the newest signal, so that no tick waits for the portal; `ask` sends a signed report."""

    def __init__(self, ask: Callable[[Report], Answer]) -> None:
        self._ask = ask
        self._signal: Signal | None = None

    def signal_of(self, _agents: Sequence["Agent"], _at_s: int) -> Signal | None:
        """Return the newest signal; the control ignores it once it is stale."""
        return self._signal

    def following(self, agent: "Agent", at_s: int) -> Following:
        """Tell what the agent's control makes of the signal."""
        if not agent.household.allows(Purpose.BALANCE):
            return Following.OFF
        if self._signal is None or not self._signal.is_fresh(at_s):
            return Following.NO_SIGNAL
        share = self._signal.share
        return Following.MORE if share > 0 else Following.LESS if share < 0 else Following.EVEN

    async def exchange(self, agent: "Agent", at_s: int) -> bool:
        """Report, if the home consents; return False if the portal knows that it has withdrawn its consent.

        Raises what `ask` raises.
        """
        seen, report = agent.telemetry, agent.report
        if seen is None or report is None or abs(at_s - seen.at_s) > OLDEST_S:
            self._signal = None
            return True
        answer = await asyncio.to_thread(self._ask, report)
        self._signal = answer.signal
        return answer.has_consent
