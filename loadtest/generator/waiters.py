"""Make gRPC work under gevent, with native threads that wait for its events.

gRPC passes each wait to gevent's thread pool, twice for each transaction. That pool makes a watcher, a timer
and several locks for each task, which cost Locust more CPU time than signing the transaction does.
"""

from _queue import SimpleQueue  # gevent replaces `queue.SimpleQueue` by a class for greenlets
from collections import deque
from collections.abc import Callable
from typing import Any, NamedTuple

import gevent
from gevent.hub import Waiter
from gevent.monkey import get_original
from grpc.experimental.gevent import init_gevent

start_native_thread, native_thread_id = get_original("_thread", ["start_new_thread", "get_ident"])


class Wait(NamedTuple):
    """A blocking call, and the greenlet that needs its result."""

    function: Callable[..., object]
    arguments: tuple[object, ...]
    waiter: Any


class WaitingThreads:
    """Runs blocking calls for greenlets. It starts a thread whenever none is idle, so no call queues."""

    def __init__(self) -> None:
        self._home_thread = native_thread_id()
        self._waits: SimpleQueue[Wait] = SimpleQueue()
        self._ended: deque[tuple[Callable[[Any], None], object]] = deque()
        self._idle = 0  # only the greenlets' thread changes it
        self._alarm = gevent.get_hub().loop.async_()
        self._alarm.start(self._resume_greenlets)

    def apply(self, function: Callable[..., object], arguments: tuple[object, ...] = ()) -> object:
        """Return the result of a blocking call, or raise its error; other greenlets run meanwhile."""
        if native_thread_id() != self._home_thread:
            return function(*arguments)
        if self._idle:
            self._idle -= 1
        else:
            start_native_thread(self._work, ())
        waiter = Waiter()
        self._waits.put(Wait(function, arguments, waiter))
        return waiter.get()

    def _work(self) -> None:
        while True:
            function, arguments, waiter = self._waits.get()
            try:
                self._ended.append((waiter.switch, function(*arguments)))
            except BaseException as error:  # noqa: BLE001 - the greenlet raises it
                self._ended.append((waiter.throw, error))
            self._alarm.send()

    def _resume_greenlets(self) -> None:
        for _ in range(len(self._ended)):  # later results ring the alarm again, so timers get their turn
            resume, outcome = self._ended.popleft()
            self._idle += 1
            resume(outcome)


def init_grpc() -> None:
    """Let gRPC's blocking calls yield to other greenlets. Call it after Locust has forked its workers."""
    hub = gevent.get_hub()
    usual = hub.threadpool
    hub.threadpool = WaitingThreads()
    try:
        init_gevent()  # gRPC keeps the pool that the hub has now
    finally:
        hub.threadpool = usual
