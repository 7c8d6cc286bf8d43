"""The throughput and confirmation time that a gateway measures, in real time even on a simulated ledger."""

import time
from collections import deque
from collections.abc import Callable
from math import ceil
from typing import Final

from network.wire import gateway_pb2 as wire

WINDOW_S: Final = 300
SAMPLES: Final = 1_000
"""Number of the latest confirmation times that are kept."""


class RecentActivity:
    """Counts the transactions of new blocks, and times those that were submitted at this gateway."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._started_s = clock()
        self._counts = deque[tuple[int, int]](maxlen=WINDOW_S)  # a second since the start, and its count
        self._waits_s = deque[float](maxlen=SAMPLES)

    def count_block(self, transactions: int) -> None:
        """Count the transactions of a block that has just become durable."""
        second = self._second()
        if self._counts and self._counts[-1][0] == second:
            transactions += self._counts.pop()[1]
        self._counts.append((second, transactions))

    def time_confirmation(self, seconds: float) -> None:
        """Record the time from receiving a transaction to its durable block."""
        self._waits_s.append(seconds)

    def summary(self) -> wire.Activity:
        """Return the measurements; percentiles are by nearest rank."""
        second = self._second()
        waits_s = sorted(self._waits_s)
        counts = [count for at, count in self._counts if at > second - WINDOW_S]

        def percentile_us(percent: int) -> int:
            return round(1e6 * waits_s[ceil(len(waits_s) * percent / 100) - 1]) if waits_s else 0

        return wire.Activity(
            window_s=min(second + 1, WINDOW_S),
            transactions=sum(counts),
            peak_per_s=max(counts, default=0),
            timed=len(waits_s),
            median_us=percentile_us(50),
            p95_us=percentile_us(95),
        )

    def _second(self) -> int:
        return int(self._clock() - self._started_s)
