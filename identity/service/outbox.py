"""Announces certificates on the ledger, in order for each meter, and retries until it succeeds.

A meter has one announcement under way, and those that were tried least come first, so that no meter and no
manufacturer can hold up the others.

An announcement stays in the database until the ledger has it, so that no crash loses one. How the ledger is
reached is up to a `Publisher`.
"""

import asyncio
import time
from collections.abc import Sequence
from typing import Final

import msgspec
from sqlalchemy import bindparam, func, select, update

from identity.service.announcements import Announcement, NotPublished, Publisher
from identity.service.database import Database, certificates, outbox
from wattloom.health import Part
from wattloom.logs import log
from wattloom.messages import Message
from wattloom.supervision import Supervisor, Task

MAX_BATCH: Final = 256
RETRY_S: Final = 5.0
"""How long to wait after the ledger could not be reached."""

ANNOUNCING: Final = Task(
    Part.IDENTITY,
    "announcements",
    "Meters that have enrolled, renewed or been revoked: the ledger does not know of it yet.",
    "See that the gateways in identity.yaml answer. The announcements then leave by themselves.",
    does="the ledger knows every certificate",
)

_NEXT: Final = (
    select(func.min(outbox.c.number))
    .join(certificates, certificates.c.certificate_id == outbox.c.certificate_id)
    .where(outbox.c.done_at_s.is_(None))
    .group_by(certificates.c.lfdi)
)
_WAITING: Final = (
    select(outbox.c.number, outbox.c.announcement)
    .where(outbox.c.number.in_(_NEXT))
    .order_by(outbox.c.attempts, outbox.c.number)
    .limit(MAX_BATCH)
)
_TRIED: Final = (
    update(outbox)
    .where(outbox.c.number == bindparam("b_number"))
    .values(
        done_at_s=bindparam("b_done_at_s"), last_error=bindparam("b_error"), attempts=outbox.c.attempts + 1
    )
)


class _Entry(msgspec.Struct, frozen=True):
    number: int
    announcement: Announcement


class _Result(msgspec.Struct, frozen=True):
    number: int
    error: str | None
    done: bool


class Outbox:
    """Sends pending announcements to the ledger when woken. Without a publisher, they stay pending.

    A final refusal is recorded with its reason, logged as an error, and not retried.
    """

    def __init__(self, database: Database, publisher: Publisher | None, *, retry_s: float = RETRY_S) -> None:
        self._database = database
        self._publisher = publisher
        self._retry_s = retry_s
        self.tasks: Final = Supervisor()
        self._woken = asyncio.Event()
        self._idle = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Start the background task, which first sends the announcements left by an earlier run."""
        if self._publisher is not None:
            self.wake()
            self._task = asyncio.create_task(self._run(self._publisher))

    def wake(self) -> None:
        """Tell the background task that there are announcements to send."""
        self._idle.clear()
        self._woken.set()

    def waiting(self) -> int:
        """Return how many announcements the ledger does not know yet."""
        with self._database.reading() as connection:
            undone = select(func.count()).select_from(outbox).where(outbox.c.done_at_s.is_(None))
            return int(connection.execute(undone).scalar_one())

    async def drained(self) -> None:
        """Wait until all pending announcements have been sent."""
        await self._idle.wait()

    async def stop(self) -> None:
        """Stop the background task. Pending announcements are sent by the next run."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])
        if self._publisher is not None:
            await self._publisher.close()

    async def _run(self, publisher: Publisher) -> None:
        while True:
            await self._woken.wait()
            self._woken.clear()
            try:
                again = await self._send_all(publisher)
            except Exception as error:  # noqa: BLE001 - whatever it is, the outbox goes on
                self.tasks.fails(ANNOUNCING, error)
                again = True
            if again:
                await asyncio.sleep(self._retry_s)
                self._woken.set()
            elif not self._woken.is_set():
                self._idle.set()

    async def _send_all(self, publisher: Publisher) -> bool:
        """Send announcements until none is left or none succeeds; return whether some are still pending."""
        while entries := await asyncio.to_thread(self._read):
            results = await asyncio.gather(*(_send(publisher, entry) for entry in entries))
            await asyncio.to_thread(self._mark, results)
            if not any(result.done for result in results):
                self.tasks.report(
                    ANNOUNCING.failing(Message("announcements wait: %(reason)s", reason=results[0].error))
                )
                return True
        self.tasks.works(ANNOUNCING)
        return False

    def _read(self) -> list[_Entry]:
        with self._database.reading() as connection:
            rows = connection.execute(_WAITING).all()
        return [
            _Entry(row.number, msgspec.msgpack.decode(row.announcement, type=Announcement)) for row in rows
        ]

    def _mark(self, results: Sequence[_Result]) -> None:
        now_s = int(time.time())
        rows = [
            {
                "b_number": each.number,
                "b_error": each.error,
                "b_done_at_s": now_s if each.done else None,
            }
            for each in results
        ]
        with self._database.writing() as connection:
            connection.execute(_TRIED, rows)


async def _send(publisher: Publisher, entry: _Entry) -> _Result:
    try:
        await publisher.publish(entry.announcement)
    except NotPublished as refusal:
        note = log.error if refusal.final else log.warning
        note("not published", certificate_id=entry.announcement.certificate_id, reason=str(refusal))
        return _Result(entry.number, str(refusal)[:500], done=refusal.final)
    except Exception as error:
        log.exception("not published", certificate_id=entry.announcement.certificate_id)
        return _Result(entry.number, repr(error)[:500], done=False)
    return _Result(entry.number, None, done=True)
