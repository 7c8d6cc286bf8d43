"""One limit for all the time that a request or a health check waits for the locks of databases."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Final

from sqlalchemy.exc import OperationalError

REQUEST_S, CHECK_S = 30, 2
"""How long a request and a health check may wait in all, s."""

LEAST_S: Final = 0.3
"""A write may wait this long even after the limit is used up, so that it survives ordinary contention, s."""


class WriterAtWork(OperationalError):
    """A write has timed out while it waited for another write of Wattloom, and not for another program."""


@dataclass(slots=True)
class _Limit:
    left_s: float


_LIMIT: Final = ContextVar[_Limit | None]("lock_wait", default=None)


@contextmanager
def waiting_at_most(seconds: float) -> Iterator[None]:
    """Limit the sum of the block's waits for write locks. The time for the work itself does not count."""
    token = _LIMIT.set(_Limit(seconds))
    try:
        yield
    finally:
        _LIMIT.reset(token)


@contextmanager
def counted_wait() -> Iterator[float | None]:
    """Yield how long the caller may wait, or None if no limit is set, and count the block's time."""
    limit, began_s = _LIMIT.get(), time.monotonic()
    try:
        yield None if limit is None else max(limit.left_s, LEAST_S)
    finally:
        if limit is not None:
            limit.left_s -= time.monotonic() - began_s
