"""Hands out due times to the users of one process.

A free user takes the next due time and sleeps until then. If all users are busy, due times pass; an action
then begins late, and its latency includes that wait. So a slow server cannot hide behind fewer requests.
"""

import sys
import time
from collections.abc import Iterator

import gevent
from gevent.event import Event

from loadtest.generator.tally import LATE, Tally

AT_ONCE = 0.0
"""A special due time, which means that the action starts as soon as a user is free."""


class Pace:
    """Hands out the times at which users must act, as values of `time.perf_counter`.

    Attributes
    ----------
    is_on : whether users follow it; else they keep Locust's own `wait_time`
    """

    def __init__(self, tally: Tally) -> None:
        self.is_on = False
        self._tally = tally
        self._due: Iterator[float] = iter(())
        self._busy = self._most = self._waiting = 0
        self._began = Event()
        self._ended = Event()

    @property
    def users(self) -> int:
        """The number of users that are waiting for an action or performing one."""
        return self._busy + self._waiting

    def play(self, due: Iterator[float], *, users: int = sys.maxsize) -> None:
        """Run actions at the `due` times, at most `users` at once; return when all have ended."""
        self._due, self._most = due, users
        self._ended.clear()
        began = self._began
        self._began = Event()
        began.set()
        self._ended.wait()

    def stop(self) -> None:
        """Hand out no more due times."""
        self._due = iter(())

    def take(self) -> float:
        """Wait until the caller's next action is due, and return that time; call `release` after it."""
        while self._busy >= self._most or (due_s := next(self._due, None)) is None:
            self._wait_for_play()
        self._busy += 1
        now_s = time.perf_counter()
        if due_s == AT_ONCE:
            return now_s
        if due_s < now_s:
            self._tally.queued += 1
            return due_s
        try:
            while (left_s := due_s - time.perf_counter()) > 0:  # gevent's timers may end early
                gevent.sleep(left_s)
        except gevent.GreenletExit:
            self.release()
            raise
        self._tally.record(LATE, -left_s)
        return due_s

    def release(self) -> None:
        """Note that an action has ended."""
        self._busy -= 1

    def _wait_for_play(self) -> None:
        if not self._busy:
            self._ended.set()
        self._waiting += 1
        try:
            self._began.wait()
        finally:
            self._waiting -= 1
