"""Periodic jobs. A job that fails leaves a message for the family, and blocks no other job."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from market.devices.remedies import in_addon
from market.holds.errors import HoldError, NodeSilent
from market.home_app.clock import HomeClock
from market.home_app.link import LedgerAway
from market.home_app.utility import NotAdmitted
from market.negotiation.errors import BackboneError, NegotiationError
from market.transactive.terms import MASKED_ROUND_S
from network.client import CommitUnknown, NotAnswered, NotSubmitted
from network.client.release import find_too_old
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

PRIVATE_FAULTS: Final = {
    NodeSilent: Message("a hold node does not answer, so private trades wait; the agent keeps trying"),
    BackboneError: Message(
        "the servers for private trades do not take the agent's messages; the agent keeps "
        "trying, and logs why"
    ),
    HoldError: Message("a private trade's payment cannot go on now; the agent keeps trying, and logs why"),
    NegotiationError: Message("a private trade cannot go on now; the agent keeps trying, and logs why"),
}
"""What the family reads instead of the words of other servers, by the first type that fits."""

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
            elif is_new and message in PRIVATE_FAULTS.values():
                log.info("a step of private trades has failed", reason=str(error))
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
        return message_of(error) if isinstance(error, LedgerAway) else NO_ANSWER
    for kind, sentence in PRIVATE_FAULTS.items():
        if isinstance(error, kind):
            return raised_message(error) or sentence
    message = message_of(error)
    if too_old := find_too_old([message], has_newer_rules=False):
        update = Message(
            "%(release)s is too old to read %(what)s; choose “Update” on the add-on's page",
            release=too_old.parts["release"],
            what=too_old.parts["what"],
        )
        return in_addon(update, otherwise=message)
    return message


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
