"""Tracks a gRPC server's open calls, and ends idle or stalled ones to stay within its limits.

CallRefusal             the server does not serve the call, whatever its method
|-- BadRequest          the request is no message of the method
|-- TooManyCalls        the call idled, and had to make room
+-- AnswerUnread        the caller left an answer unread for too long
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import ExitStack, asynccontextmanager
from contextvars import ContextVar
from typing import Any, ClassVar, Final

from google.protobuf.message import Message
from grpc import StatusCode

STALL_S: Final = 20.0
"""How long a caller may leave an answer unread."""


class CallRefusal(Exception):
    """The server does not serve the call; `retry_after_s` hints when it may."""

    code: ClassVar[str]
    status: ClassVar[StatusCode]
    retry_after_s: ClassVar[float | None] = None


class BadRequest(CallRefusal):
    """The request is not a valid protobuf message for this method."""

    code, status = "BAD_REQUEST", StatusCode.INVALID_ARGUMENT

    def __init__(self) -> None:
        super().__init__("the request is not a protobuf message of this method")


class TooManyCalls(CallRefusal):
    """The call was idle, and was ended to make room for a newer one."""

    code, status, retry_after_s = "TOO_MANY_CALLS", StatusCode.RESOURCE_EXHAUSTED, 0.1

    def __init__(self, *, limit: int) -> None:
        super().__init__(f"{limit} newer calls idle, so this one had to make room: call again")


class AnswerUnread(CallRefusal):
    """The caller left an answer unread for too long."""

    code, status = "ANSWER_UNREAD", StatusCode.RESOURCE_EXHAUSTED

    def __init__(self, *, stall_s: float) -> None:
        super().__init__(f"the answer was not read for {stall_s:g} s: ask again, and read faster")


class Sender:
    """Sends the messages of one call, one at a time, and gives up on one that stays unread for `stall_s`.

    One timer serves many messages: `asyncio.timeout` would set and cancel one for each.
    """

    def __init__(self, write: Callable[[Message], Awaitable[None]], *, stall_s: float) -> None:
        self._write = write
        self._stall_s = stall_s
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._writer: asyncio.Task[object] | None = None
        self._due_s = 0.0
        self._stalled = False

    async def send(self, message: Message) -> None:
        """Send a message, waiting until the caller has room for it; raise `AnswerUnread` on timeout."""
        self._writer, self._due_s = asyncio.current_task(self._loop), self._loop.time() + self._stall_s
        if self._timer is None:
            self._timer = self._loop.call_at(self._due_s, self._check)
        try:
            await self._write(message)
        except asyncio.CancelledError:
            if self._stalled and self._writer is not None and not self._writer.uncancel():
                raise AnswerUnread(stall_s=self._stall_s) from None
            raise
        finally:
            self._writer, self._stalled = None, False

    def close(self) -> None:
        """End the timer."""
        if self._timer is not None:
            self._timer.cancel()

    def _check(self) -> None:
        self._timer = None
        if self._writer is None:
            return
        if self._loop.time() < self._due_s:
            self._timer = self._loop.call_at(self._due_s, self._check)
        else:
            self._stalled = True
            self._writer.cancel()


class Turns:
    """A queue that runs at most one piece of work per iteration of the event loop.

    With a queue for each caller, a thousand queries from one caller delay another caller by only one query.
    """

    def __init__(self) -> None:
        self._lock = asyncio.Lock()

    @asynccontextmanager
    async def next(self) -> AsyncIterator[None]:
        """Wait for this queue's turn; release it in the next loop iteration, so other callers can run."""
        await self._lock.acquire()
        try:
            yield
        finally:
            asyncio.get_running_loop().call_soon(self._lock.release)


class IdleCalls:
    """Limits the calls that are waiting for their client, or whose client is not yet authenticated.

    Strangers can open any number of them. So at most `limit` may idle, and the one that has idled longest
    makes room for a newer one.
    """

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self._calls: dict[Call, None] = {}

    def add(self, call: "Call") -> None:
        """Mark a call as idle; if that exceeds the limit, end the call that has been idle longest."""
        self._calls[call] = None
        if len(self._calls) > self.limit:
            longest = next(iter(self._calls))
            del self._calls[longest]
            longest.make_room()

    def remove(self, call: "Call") -> None:
        """Remove a call from the idle ones."""
        self._calls.pop(call, None)


class Call(ExitStack):
    """The context of one gRPC call, entered by the task that serves it; it releases resources at the end."""

    def __init__(self, peer: Callable[[], str], idle: IdleCalls, task: "asyncio.Task[object]") -> None:
        super().__init__()
        self._peer = peer
        self._idle = idle
        self._task = task
        self._made_room = self._ended = False
        self.idles()

    @property
    def host(self) -> str:
        """The caller's network address, without the port, which differs for each connection."""
        return self._peer().rpartition(":")[0]

    def works(self) -> None:
        """Mark the call as active for a known caller, so that it no longer counts as idle."""
        self._idle.remove(self)

    def idles(self) -> None:
        """Mark the call as idle, waiting for its caller; every call starts that way."""
        if not self._ended:
            self._idle.add(self)

    def make_room(self) -> None:
        """Cancel the call with `TooManyCalls`, to make room for a newer one."""
        self._made_room = True
        self._task.cancel()

    def __exit__(self, *raised: Any) -> bool | None:  # noqa: ANN401 - type, error and trace, if any
        self._ended = True
        self._idle.remove(self)
        super().__exit__(*raised)
        if self._made_room and isinstance(raised[1], asyncio.CancelledError) and not self._task.uncancel():
            raise TooManyCalls(limit=self._idle.limit) from None
        return None


CALL: Final[ContextVar[Call]] = ContextVar("call")
"""The call that is being served."""
