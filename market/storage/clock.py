"""The clocks that a market can run on: real time, a test ledger's fast time, or a replay's jumping time."""

import asyncio
import time
from collections.abc import Callable
from typing import Protocol

from chaincode.api.context import MarketClock
from network.solo.sequencer import SoloEngine
from wattloom.clock_guard import ClockGuard

NS = 1_000_000_000
POLL_S, ASK_AGAIN_S = 0.002, 0.1

NOTICE_SKIP_S = 0.1
"""A simulated clock that waits notices a request to skip within this real time, s."""

LONGEST_HOLD_S = 3.0
"""A replay's jump waits at most this real time for `ReplayClock.is_held`, s."""


class Clock(Protocol):
    """Tells the time, and lets the service wait for it.

    Attributes
    ----------
    pace : market seconds per real second while the service works
    """

    pace: int

    def seconds(self) -> float:
        """Return Unix seconds."""
        ...

    def machine_s(self, time_s: int) -> int:
        """Convert a market time to the time by which the ledger checks the validity of transactions."""
        ...

    async def wait_until(self, time_s: int) -> None:
        """Return once it is `time_s`."""
        ...


class LiveClock:
    """Real time, from the machine's clock. With a `guard`, it does not follow a leap of that clock."""

    pace = 1

    def __init__(self, guard: ClockGuard | None = None) -> None:
        self.guard = guard

    def seconds(self) -> float:
        """Return Unix seconds."""
        return time.time() if self.guard is None else self.guard.seconds()

    def machine_s(self, time_s: int) -> int:
        """Return `time_s` unchanged, because the ledger uses this same clock."""
        return time_s

    async def wait_until(self, time_s: int) -> None:
        """Sleep until `time_s`, and for as long as the clock has leapt."""
        while True:
            if self.guard is not None and self.guard.has_leapt():
                await asyncio.sleep(1.0)
            elif (left_s := time_s - self.seconds()) > 0:
                await asyncio.sleep(min(left_s, 1.0))  # the machine's time may be set, or it may have slept
            else:
                return


class LedgerClock:
    """The accelerated time of a test ledger; it runs on even while the service is busy."""

    def __init__(self, clock: MarketClock) -> None:
        self.rule = clock
        self.pace = clock.speed

    def seconds(self) -> float:
        """Return Unix seconds."""
        return self.rule.market_s(int(time.time()))

    def machine_s(self, time_s: int) -> int:
        """Convert a time of the test ledger to the time on the machine's clock."""
        return self.rule.machine_s(time_s)

    async def wait_until(self, time_s: int) -> None:
        """Sleep until `time_s`."""
        while self.seconds() < time_s:
            await asyncio.sleep(min(max(self.rule.machine_s(time_s) - time.time(), 0.1), 60.0))


class ReplayClock:
    """A simulated clock that stands still during work, and then jumps to the next event.

    Parameters
    ----------
    speed : multiple of real time; 0: as fast as possible
    slow_from_s : before this time it runs as fast as possible in any case
    rest_s : a jump makes no block unless a timer is due, or the newest block would be older than this.
        At a speed each jump makes one: agents at home may follow, and they take their time from the blocks

    Attributes
    ----------
    is_held : tells whether a jump at full speed should wait, because it would expire queries on their way
    """

    pace = 1

    def __init__(self, start_s: int, *, speed: float = 0.0, slow_from_s: int = 0, rest_s: int = 0) -> None:
        self._now_ns = start_s * NS
        self._slow_from_s = self._followed_from_s = slow_from_s
        self._speed = speed
        self._rest_s = rest_s
        self._engine: SoloEngine | None = None
        self.is_held: Callable[[], bool] = lambda: False

    async def drive(self, engine: SoloEngine) -> None:
        """Attach a solo ledger that follows each jump; after a restart, skip ahead to its time."""
        self._engine = engine
        self._now_ns = max(self._now_ns, engine.resumed_at_s * NS)
        await self.wait_until(engine.resumed_at_s)

    def height(self) -> int:
        """Return the height of the ledger that it drives; 0 if there is none."""
        return 0 if self._engine is None else self._engine.latest()[0]

    def ns(self) -> int:
        """Return the simulated time in Unix nanoseconds, as the solo engine reads it."""
        return self._now_ns

    def seconds(self) -> float:
        """Return Unix seconds."""
        return self._now_ns / NS

    def machine_s(self, time_s: int) -> int:
        """Return `time_s` unchanged, because the ledger uses this same clock."""
        return time_s

    def skip_to(self, time_s: int) -> None:
        """Run as fast as possible up to `time_s`, and at the usual speed afterwards."""
        self._slow_from_s = max(self._slow_from_s, time_s)

    async def wait_until(self, time_s: int) -> None:
        """Advance the clock to `time_s`, never back, and wait until the ledger has run its due timers."""
        ahead_s = time_s - self.seconds()
        if ahead_s > 0:
            due_s = time.monotonic() + (ahead_s / self._speed if self._speed else 0)
            while time_s > self._slow_from_s and (left_s := due_s - time.monotonic()) > 0:
                await asyncio.sleep(min(left_s, NOTICE_SKIP_S))
            held_until_s = time.monotonic() + LONGEST_HOLD_S
            while time_s <= self._slow_from_s and self.is_held() and time.monotonic() < held_until_s:
                await asyncio.sleep(NOTICE_SKIP_S)
            self._now_ns = time_s * NS
        engine, again_s = self._engine, 0.0
        rest_s = 0 if self._speed and time_s >= self._followed_from_s else self._rest_s
        # The ledger's time follows a jump only if it rests, and no timer is due on the way.
        if engine is None or (engine.time_s() >= time_s and engine.latest()[1] >= time_s - rest_s):
            await asyncio.sleep(0)
            return
        while engine.latest()[1] < time_s:
            if time.monotonic() >= again_s:  # each request costs a block
                engine.notice_time()
                again_s = time.monotonic() + ASK_AGAIN_S
            await asyncio.sleep(POLL_S)
