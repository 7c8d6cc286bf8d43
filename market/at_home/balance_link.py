"""An agent at home and the live balance: its report goes to the portal, whose answer has the signal."""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from market.agents.agent import Agent
from market.agents.balance import Answer, Report, Signal

BALANCE_S: Final = 15
"""Pause between two reports."""

OLDEST_S: Final = 90
"""Older telemetry is not reported."""


class BalanceLink:
    """Keeps the newest signal, so that no tick waits for the portal; `ask` sends a signed report."""

    def __init__(self, ask: Callable[[Report], Answer]) -> None:
        self._ask = ask
        self._signal: Signal | None = None

    def signal_of(self, _agents: Sequence[Agent], _at_s: int) -> Signal | None:
        """Return the newest signal; the control ignores it once it is stale."""
        return self._signal

    async def exchange(self, agent: Agent, at_s: int) -> bool:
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
