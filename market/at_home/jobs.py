"""Periodic jobs. A job that fails leaves a message for the family, and blocks no other job."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from market.at_home.clock import HomeClock
from market.at_home.utility import NotAdmitted
from market.transactive.terms import MASKED_ROUND_S
from network.client import CommitUnknown, NotAnswered, NotSubmitted
from wattloom.errors import WattloomError
from wattloom.logs import log
from wattloom.messages import Message, message_of, raised_message

RETRY_S: Final = 10
"""First retry delay of a failed job, s. It doubles each time, up to the job's normal interval."""

LONGEST_ABSENCE_S: Final = MASKED_ROUND_S // 2
"""Longest retry delay of a long-running job, s: a session breaks off if the home stays away."""

WELL_AFTER_S: Final = 15
"""A long-running job's fault is cleared once the job has run for this many real seconds without failing."""

UNANSWERED: Final = (NotAnswered, NotSubmitted, CommitUnknown)
NO_ANSWER: Final = Message(
    "the ledger does not take the agent's requests now; the agent keeps trying, and logs why"
)

Job = Callable[[], Awaitable[None]]


class Jobs:
    """Runs periodic jobs. `faults` maps the name of each failing job to its error message."""

    def __init__(self, clock: HomeClock) -> None:
        self._clock = clock
        self.faults: dict[str, Message] = {}

    async def repeat(self, name: str, job: Job, pause_s: int, *, waits: bool = False) -> None:
        """Repeat a job at intervals of market time. `waits` marks a job that may block for hours."""
        retry_s = RETRY_S
        longest_s = LONGEST_ABSENCE_S if waits else pause_s
        while True:
            healing = asyncio.get_running_loop().call_later(WELL_AFTER_S, self.faults.pop, name, "")
            if not waits:
                healing.cancel()
            is_done = await self.attempt(name, job)
            healing.cancel()
            await self._clock.sleep(pause_s if is_done else retry_s)
            retry_s = RETRY_S if is_done else min(2 * retry_s, longest_s)

    async def attempt(self, name: str, job: Job) -> bool:
        """Run a job once, and return whether it succeeded. Raise only `NotAdmitted`, which ends the agent."""
        try:
            await job()
        except NotAdmitted:
            raise
        except Exception as error:  # a flaw in one job must not end the others
            is_foreseen = isinstance(error, WattloomError | OSError)
            message = _message_of(name, error, is_foreseen=is_foreseen)
            is_new = self.faults.get(name) != message
            if is_new and not is_foreseen:
                log.exception("a job of the agent has a flaw", job=name)
            elif is_new and isinstance(error, UNANSWERED):  # the page leaves out the library's words
                log.info("a request to the ledger has failed", job=name, reason=str(error.__cause__ or error))
            self.faults[name] = message
            return False
        self.faults.pop(name, None)
        return True


def _message_of(job: str, error: Exception, *, is_foreseen: bool) -> Message:
    if not is_foreseen:
        return Message(
            "the job “%(job)s” has a flaw (%(kind)s); the agent's log has the details",
            job=job,
            kind=type(error).__name__,
        )
    if isinstance(error, UNANSWERED):
        return raised_message(error) or NO_ANSWER
    return message_of(error)


async def until_first(*jobs: Awaitable[object]) -> None:
    """Run jobs until the first one ends, cancel the others, and raise its error if it had one."""
    tasks = [asyncio.ensure_future(each) for each in jobs]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    for task in done:
        task.result()
