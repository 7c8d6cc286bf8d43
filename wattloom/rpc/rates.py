"""Rate limits for the callers of a gRPC server."""

import math
import time
from collections import OrderedDict
from typing import Final

from grpc import StatusCode

from wattloom.rpc.calls import CALL, CallRefusal

_MAX_CALLERS: Final = 10_000


class RateLimiter:
    """A token bucket for each caller; the least recently seen callers are forgotten first.

    Parameters
    ----------
    per_second, burst : calls of one caller: how many go on, and at once
    """

    def __init__(self, *, per_second: float, burst: int) -> None:
        self._per_second = per_second
        self._burst = burst
        self._buckets: OrderedDict[str, tuple[float, float]] = OrderedDict()

    def take(self, caller: str) -> float:
        """Take one of the caller's tokens and return 0, or return the seconds until one is available."""
        now = time.monotonic()
        tokens, since = self._buckets.pop(caller, (float(self._burst), now))
        tokens = min(self._burst, tokens + (now - since) * self._per_second)
        taken = tokens >= 1
        self._buckets[caller] = (tokens - 1 if taken else tokens, now)
        if len(self._buckets) > _MAX_CALLERS:
            self._buckets.popitem(last=False)
        return 0.0 if taken else math.ceil((1 - tokens) / self._per_second * 10) / 10

    def require(self) -> None:
        """Take a token of the address that calls; raise `TooOften` if there is none."""
        if self.take(CALL.get().host):
            raise TooOften(per_second=self._per_second)


class TooOften(CallRefusal):
    """The address calls too often."""

    code, status, retry_after_s = "TOO_OFTEN", StatusCode.RESOURCE_EXHAUSTED, 1.0

    def __init__(self, *, per_second: float) -> None:
        super().__init__(
            f"rate limit exceeded, more than {per_second:g} calls per second from your address: retry later"
        )
