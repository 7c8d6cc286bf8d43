"""Measures a machine's speed as the CPU time of one ECDSA verification, to compare machines."""

import statistics
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

from identity.credentials import SigningKey

T = TypeVar("T")

PROBES, PAUSE_S = 10, 0.1
"""During other work, `PROBES` verifications run after each pause, which uses about 1 % of a core."""


def verification_us() -> float:
    """Return the median time of one verification, now."""
    probe_us = _new_probe()
    return round(statistics.median(probe_us(100) for _ in range(9)), 1)


def with_verification_us(work: Callable[[], T]) -> tuple[T, float]:
    """Run `work`; return its result, and the mean time of an ECDSA verification while it ran, µs.

    Shared cores change speed within seconds, so a measurement after the work could be misleading.
    """
    probe_us = _new_probe()
    ended = threading.Event()

    def watch() -> float:
        times_us = [probe_us(PROBES)]
        while not ended.wait(PAUSE_S):
            times_us.append(probe_us(PROBES))
        return round(statistics.mean(times_us), 1)

    with ThreadPoolExecutor(1) as thread:
        watching = thread.submit(watch)
        try:
            result = work()
        finally:
            ended.set()
    return result, watching.result()


def _new_probe() -> Callable[[int], float]:
    key = SigningKey.generate()
    message = bytes(200)
    signature = key.sign(message)
    public_key = key.public_key

    def probe_us(count: int) -> float:
        public_key.verify(signature, message)  # fills the processor's caches
        began_s = time.thread_time()
        for _ in range(count):
            public_key.verify(signature, message)
        return (time.thread_time() - began_s) * 1e6 / count

    return probe_us
