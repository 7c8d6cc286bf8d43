"""Supervises background tasks: each failure is logged, shown in a health check, and retried."""

import asyncio
import threading
import time
import traceback
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from typing import Final, NoReturn

from msgspec.structs import replace

from wattloom.errors import WattloomError
from wattloom.health import Check, CheckDefinition, State, is_foreseen, reason_of
from wattloom.logs import log
from wattloom.processes import check_stop

FIRST_PAUSE_S, LONGEST_PAUSE_S = 1.0, 15.0
"""The first and the longest delay before a failed task is restarted, s; the delay doubles each time."""

LAST_STEP_S = 3.0
"""How long `stop_threads` waits for running steps, s; one may be waiting for a server that has gone."""

TRACEBACK_FRAMES: Final = -12


@dataclass(frozen=True, slots=True)
class Task(CheckDefinition):
    """A background task's check: `does` is its message while it works, and `fails_as` its state if not.

    Unless it `runs_in_pauses`, a repeated task waits while its supervisor is paused.
    """

    does: str
    fails_as: State = State.FAILING
    runs_in_pauses: bool = False


class Supervisor:
    """Runs the tasks of one process, and keeps a check of each; any thread may use it.

    Attributes
    ----------
    is_paused : tells whether work must wait, as after a leap of the clock
    """

    def __init__(self, is_paused: Callable[[], bool] = lambda: False) -> None:
        self.is_paused = is_paused
        self._checks: dict[str, Check] = {}
        self._threads: list[threading.Thread] = []
        self._stopped = threading.Event()

    def checks(self) -> list[Check]:
        """Return the current health check of each task."""
        return list(self._checks.copy().values())

    def report(self, check: Check) -> bool:
        """Replace the stored check of the same key; tell whether its state or message has changed."""
        known = self._checks.get(check.key)
        since_s = known.since_s if known is not None and known.state is check.state else int(time.time())
        self._checks[check.key] = replace(check, since_s=check.since_s or since_s)
        return known is None or (known.state, known.sentence) != (check.state, check.sentence)

    def is_failing(self, task: Task) -> bool:
        """Tell whether a task's most recent report was a failure."""
        known = self._checks.get(f"{task.part}.{task.name}")
        return known is not None and known.state is not State.OK

    def works(self, task: Task) -> None:
        """Note that a task has done its work."""
        if self.is_failing(task):
            log.info("task works again", task=task.name)
        self.report(task.ok(task.does))

    def fails(self, task: Task, error: BaseException) -> None:
        """Record that a task has failed, and log the reason unless it is the same as last time."""
        while isinstance(error, BaseExceptionGroup):  # the others follow from the first
            error = error.exceptions[0]
        reason = reason_of(error)
        if self.report(task.found(task.fails_as, reason)):
            frames = traceback.format_tb(error.__traceback__, TRACEBACK_FRAMES)
            where = {} if is_foreseen(error) else {"traceback": "".join(frames)}
            details = str(error) if isinstance(error, WattloomError) else reason
            log.error("task fails, and is tried again", task=task.name, reason=details, **where)

    @contextmanager
    def attempt(self, task: Task) -> Iterator[None]:
        """Record whether one run of a task succeeds or fails, and suppress its exception."""
        try:
            yield
        except Exception as error:  # noqa: BLE001 - whatever it is, the task goes on
            check_stop()  # a clean-up that fails hides the cancellation
            if not self._stopped.is_set():  # after the stop, a step's files and servers may be gone
                self.fails(task, error)
        else:
            self.works(task)

    async def wait_while_paused(self) -> None:
        """Return once work may go on."""
        while self.is_paused():
            await asyncio.sleep(FIRST_PAUSE_S)

    async def keep(self, task: Task, work: Callable[[], Awaitable[object]]) -> NoReturn:
        """Run endless work until cancelled, and begin it again whenever it ends.

        After a failure, `work` calls `works` once it has got over the cause: to have begun proves nothing.
        """
        self.works(task)
        pauses = _pauses(LONGEST_PAUSE_S)
        while True:
            began_s = time.monotonic()
            try:
                await work()
            except Exception as error:  # noqa: BLE001 - as above
                check_stop()
                if not self.is_failing(task) and time.monotonic() - began_s > LONGEST_PAUSE_S:
                    pauses = _pauses(LONGEST_PAUSE_S)
                self.fails(task, error)
            await asyncio.sleep(next(pauses))

    async def repeat(self, task: Task, step: Callable[[], Awaitable[object]], *, every_s: float) -> NoReturn:
        """Run `step` every `every_s` seconds until cancelled, and retry sooner after a failure."""
        pauses = _pauses(every_s)
        while True:
            if not task.runs_in_pauses:
                await self.wait_while_paused()
            with self.attempt(task):
                await step()
                pauses = _pauses(every_s)
            await asyncio.sleep(next(pauses) if self.is_failing(task) else every_s)

    def repeat_in_thread(self, task: Task, step: Callable[[], object], *, every_s: float) -> None:
        """Like `repeat`, but run a blocking `step` in a daemon thread until `stop_threads` is called."""

        def repeat() -> None:
            pauses = _pauses(every_s)
            while not self._stopped.is_set():
                if not task.runs_in_pauses and self.is_paused():
                    self._stopped.wait(FIRST_PAUSE_S)
                    continue
                with self.attempt(task):
                    step()
                    pauses = _pauses(every_s)
                _sleep(next(pauses) if self.is_failing(task) else every_s, self._stopped)

        thread = threading.Thread(target=repeat, name=task.name, daemon=True)
        thread.start()
        self._threads.append(thread)

    def stop_threads(self) -> None:
        """End the tasks of `repeat_in_thread`, and wait up to `LAST_STEP_S` for their running steps."""
        self._stopped.set()
        deadline_s = time.monotonic() + LAST_STEP_S
        for thread in self._threads:
            thread.join(max(deadline_s - time.monotonic(), 0))


@asynccontextmanager
async def running(*supervised: Coroutine[object, None, object]) -> AsyncIterator[None]:
    """Run coroutines from `keep` and `repeat` as tasks during the context, and cancel them at its end."""
    tasks = [asyncio.create_task(each) for each in supervised]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)


def _pauses(longest_s: float) -> Iterator[float]:
    pause_s = min(FIRST_PAUSE_S, longest_s)
    while True:
        yield pause_s
        pause_s = min(2 * pause_s, longest_s)


def _sleep(seconds: float, stopped: threading.Event) -> None:
    """Sleep by the wall clock, in short steps: the machine may sleep too, or its clock be set."""
    began_s = time.time()
    while (left_s := seconds - abs(time.time() - began_s)) > 0:
        if stopped.wait(min(left_s, 1.0)):
            return
