"""The agent's clock, with a check of the system time: a small computer may have no battery-backed clock."""

import asyncio
import time
from contextlib import suppress
from typing import Final

from chaincode.api.context import MarketClock
from market.agents.pairing import MAX_SKEW_S
from market.home_app.utility import clock_sentence
from wattloom.messages import Text

OLDEST_BLOCK_S: Final = 120
"""Maximum age of a running ledger's newest block, s; an idle ledger makes blocks too."""

SHORTEST_PAUSE_S: Final = 0.25

REPLAY_PACE: Final = 60
"""Assumed speed of a replay, whose clock jumps. It is the usual speed of `wattloom market demo`."""


class HomeClock:
    """A clock that shows the market's time, which is this machine's time unless the market is simulated.

    Attributes
    ----------
    fast : the clock of a test ledger
    is_replayed : time is that of the ledger's newest block, and stands still in between
    not_before_s : a time that this machine has seen confirmed before
    """

    def __init__(
        self, *, fast: MarketClock | None = None, is_replayed: bool = False, not_before_s: int = 0
    ) -> None:
        self.fast = fast
        self.is_replayed = is_replayed
        self.not_before_s = not_before_s
        self._block_time_s = 0
        self._moved_s = time.monotonic()
        self._moved = asyncio.Event()
        self._witnesses: dict[str, float] = {}  # their time minus our monotonic clock, which is never reset

    @property
    def pace(self) -> int:
        """Market seconds per real second."""
        if self.is_replayed:
            return REPLAY_PACE
        return 1 if self.fast is None else self.fast.speed

    @property
    def is_known(self) -> bool:
        """Whether the time is known. In a replay it is unknown until the first block is seen."""
        return not self.is_replayed or self._block_time_s > 0

    @property
    def still_s(self) -> float:
        """The real seconds for which a replay's time has stood still."""
        return time.monotonic() - self._moved_s if self.is_replayed else 0.0

    @property
    def is_confirmed(self) -> bool:
        """Whether the portal or the ledger agrees with this machine's clock."""
        return bool(self._witnesses) and not self.problem()

    def now_s(self) -> int:
        """Return the market's Unix seconds."""
        if self.is_replayed:
            return self._block_time_s
        if self.fast is None:
            return int(time.time())
        return int(self.fast.start_s + (time.time() - self.fast.since_s) * self.fast.speed)

    def signing_s(self) -> float:
        """Return the time to use when signing transactions, in Unix seconds."""
        return self._block_time_s if self.is_replayed else time.time()

    async def sleep(self, seconds: float) -> None:
        """Sleep for `seconds` of market time, and at least for `SHORTEST_PAUSE_S` of real time."""
        if not self.is_replayed:
            await asyncio.sleep(max(seconds / self.pace, SHORTEST_PAUSE_S))
            return
        until_s = self._block_time_s + seconds
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):  # the simulation may stand still
                await asyncio.sleep(SHORTEST_PAUSE_S)
                while self._block_time_s < until_s:
                    await self._moved.wait()

    def see_block(self, block_time_s: int) -> None:
        """Use the newest block's time: as the clock in a replay, else to check this machine's clock."""
        if self.is_replayed:
            if block_time_s > self._block_time_s:
                self._block_time_s = block_time_s
                self._moved_s = time.monotonic()
                self._moved.set()
                self._moved.clear()
            return
        made_s = block_time_s if self.fast is None else self.fast.machine_s(block_time_s)
        if made_s > time.time() - OLDEST_BLOCK_S:  # an older one may be of a ledger that stands still
            self.witness("ledger", max(made_s, time.time()))

    def witness(self, name: str, now_s: float) -> None:
        """Record another machine's time, to check our clock against it."""
        self._witnesses[name] = now_s - time.monotonic()

    def problem(self) -> Text:
        """Describe this machine's clock error; "" if another machine agrees with it, or none disagrees."""
        offsets_s = [time.time() - time.monotonic() - each for each in self._witnesses.values()]
        ahead_s = min(offsets_s, key=abs, default=min(time.time() - self.not_before_s, 0.0))
        return clock_sentence(ahead_s) if abs(ahead_s) > MAX_SKEW_S else ""
